//! An optimised build places the functions that a node calls side by side, by a list that `cargo xtask layout` writes: the kernel then maps
//! less of the program, and reads less of it from the disk at a start. A linker that rejects the list does not get it, so any linker can
//! build the program.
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
const COMMIT: &str = "SOURCE_COMMIT";

fn main() {
    let is = |name: &str, wanted: &str| env::var(name).is_ok_and(|value| value == wanted);
    println!("cargo::rerun-if-env-changed={LAYOUT}");
    if is("PROFILE", "release") && is("CARGO_CFG_TARGET_OS", "linux") && !is(LAYOUT, "none") {
        let folder = env::var("CARGO_MANIFEST_DIR").expect("cargo says where the package is");
        let list = format!("{folder}/layout/{}.ld", if is(LAYOUT, "dist") { "dist" } else { "release" });
        println!("cargo::rerun-if-changed={list}");
        let argument = format!("-Wl,--script,{list}");
        if links_with(&argument).unwrap_or(false) {
            println!("cargo::rustc-link-arg-bin=chronik-server={argument}");
        }
    }
    println!("cargo::rerun-if-env-changed={COMMIT}");
    let told = env::var(COMMIT).ok().filter(|commit| !commit.is_empty());
    let commit = told.or_else(|| is("PROFILE", "release").then(commit).flatten());
    let short: String = commit.unwrap_or_default().chars().filter(char::is_ascii_alphanumeric).take(10).collect();
    println!("cargo::rustc-env=CHRONIK_BUILT_FROM={short}");
}

/// Returns whether this build has the names of the lists, and its linker builds an empty program with `argument`.
fn links_with(argument: &str) -> Option<bool> {
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").ok().filter(|flags| flags.contains(MANGLING))?;
    let folder = PathBuf::from(env::var_os("OUT_DIR")?);
    fs::write(folder.join("empty.rs"), "fn main() {}").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.arg(folder.join("empty.rs")).arg("--out-dir").arg(&folder).args(["--target", &env::var("TARGET").ok()?]);
    rustc.args(flags.split('\x1f')).args(env::var("RUSTC_LINKER").ok().map(|linker| format!("-Clinker={linker}")));
    Some(rustc.arg(format!("-Clink-arg={argument}")).output().ok()?.status.success())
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
