//! An optimised build places the functions that a node calls side by side, by a list that `cargo xtask layout` writes: the kernel then maps
//! less of the program, and reads less of it from the disk at a start. A linker that rejects the list does not get it, so any linker can
//! build the program. A program that is not shipped also has packed relocations, if the C library of this machine loads them.
//!
//! An optimised program contains the commit that it was built from: of git, or of the variable `SOURCE_COMMIT` where there is no repository.
//! A program for development is not rebuilt with every commit, and contains a commit only if the variable is set.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

/// Names the list in `layout/`. `cargo ship` sets it to `dist` (.cargo/config.toml); `none` leaves the list out.
const LAYOUT: &str = "CHRONIK_LAYOUT";
/// The lists have the names of functions in this form.
const MANGLING: &str = "-Csymbol-mangling-version=v0";
/// A program with packed relocations needs glibc 2.36, and the shipped one has to run on older systems.
const PACKED_RELOCATIONS: &str = "-Wl,-z,pack-relative-relocs";
const COMMIT: &str = "SOURCE_COMMIT";

fn main() {
    let is = |name: &str, wanted: &str| env::var(name).is_ok_and(|value| value == wanted);
    println!("cargo::rerun-if-env-changed={LAYOUT}");
    if is("PROFILE", "release") && is("CARGO_CFG_TARGET_OS", "linux") && !is(LAYOUT, "none") {
        let folder = env::var("CARGO_MANIFEST_DIR").expect("cargo says where the package is");
        let list = format!("{folder}/layout/{}.ld", if is(LAYOUT, "dist") { "dist" } else { "release" });
        println!("cargo::rerun-if-changed={list}");
        let argument = format!("-Wl,--script,{list}");
        if env::var("CARGO_ENCODED_RUSTFLAGS").is_ok_and(|flags| flags.contains(MANGLING))
            && empty_program(&argument).is_some()
        {
            println!("cargo::rustc-link-arg-bin=chronik-server={argument}");
        }
        if !is(LAYOUT, "dist")
            && env::var("HOST").is_ok_and(|host| is("TARGET", &host))
            && runs_with(PACKED_RELOCATIONS)
        {
            println!("cargo::rustc-link-arg-bin=chronik-server={PACKED_RELOCATIONS}");
        }
    }
    println!("cargo::rerun-if-env-changed={COMMIT}");
    let told = env::var(COMMIT).ok().filter(|commit| !commit.is_empty());
    let commit = told.or_else(|| is("PROFILE", "release").then(commit).flatten());
    let short: String = commit.unwrap_or_default().chars().filter(char::is_ascii_alphanumeric).take(10).collect();
    println!("cargo::rustc-env=CHRONIK_BUILT_FROM={short}");
}

/// Returns whether this machine runs an empty program that is linked with `argument`.
fn runs_with(argument: &str) -> bool {
    empty_program(argument)
        .and_then(|program| Command::new(program).output().ok())
        .is_some_and(|run| run.status.success())
}

/// Builds an empty program with the linker's `argument`, and returns its path. Returns nothing if the linker rejects the argument.
fn empty_program(argument: &str) -> Option<PathBuf> {
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").ok()?;
    let folder = PathBuf::from(env::var_os("OUT_DIR")?);
    fs::write(folder.join("empty.rs"), "fn main() {}").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.arg(folder.join("empty.rs")).arg("--out-dir").arg(&folder).args(["--target", &env::var("TARGET").ok()?]);
    rustc
        .args(flags.split_terminator('\x1f'))
        .args(env::var("RUSTC_LINKER").ok().map(|linker| format!("-Clinker={linker}")));
    rustc.arg(format!("-Clink-arg={argument}")).output().ok()?.status.success().then(|| folder.join("empty"))
}

/// The commit that is checked out; nothing without git, or outside of a repository.
fn commit() -> Option<String> {
    // It changes with every commit and every checkout.
    let log = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    if std::path::Path::new(&log).exists() {
        println!("cargo::rerun-if-changed={log}");
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let run = Command::new("git").args(arguments).output().ok().filter(|run| run.status.success())?;
    Some(String::from_utf8(run.stdout).ok()?.trim().to_owned())
}
