//! `cargo xtask macos`: type-checks the program for macOS on any machine. It compiles no C and links nothing.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::process::{self, cache, cargo, root};

const TARGET: &str = "aarch64-apple-darwin";

pub(crate) fn check() -> Result<()> {
    let mut check = cargo();
    check.args(["check", "--locked", "--package", "chronik-cli", "--target", TARGET]);
    // Another compiler must not replace the results of the tests' build.
    check.arg("--target-dir").arg(cache().join("macos")).env_remove("RUSTC_WORKSPACE_WRAPPER");
    for setting in settings(&fs::read_to_string(root().join("Cargo.lock"))?)? {
        check.arg("--config").arg(setting);
    }
    if !has_target() && !add_target() {
        bail!("Rust lacks the standard library of macOS: run `rustup target add {TARGET}`");
    }
    process::run("type-checking for macOS", &mut check)
}

fn has_target() -> bool {
    let printed = Command::new("rustc").args(["--print", "target-libdir", "--target", TARGET]).output();
    printed.is_ok_and(|printed| Path::new(String::from_utf8_lossy(&printed.stdout).trim()).is_dir())
}

fn add_target() -> bool {
    Command::new("rustup").args(["target", "add", TARGET]).output().is_ok() && has_target()
}

/// Returns cargo's settings. They replace the build scripts of the two C libraries, which would need Apple's SDK. Both
/// crates ship their Rust bindings.
fn settings(lock_file: &str) -> Result<[String; 4]> {
    let entry = lock_file.split_once("name = \"aws-lc-sys\"\nversion = \"");
    let (version, _) = entry.and_then(|(_, rest)| rest.split_once('"')).context("Cargo.lock has no aws-lc-sys")?;
    let aws_lc = format!("target.{TARGET}.aws_lc_{}", version.replace('.', "_"));
    Ok([
        format!("{aws_lc}.rustc-cfg=['universal','aws_lc_has_native_private_seed']"),
        format!("{aws_lc}.include=''"),
        format!("target.{TARGET}.zstd.include=''"),
        "profile.dev.package.'*'.opt-level=0".to_owned(),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_follow_the_locked_version() {
        let found = settings("[[package]]\nname = \"aws-lc-sys\"\nversion = \"0.48.1\"\n").unwrap();
        assert_eq!(found[1], "target.aarch64-apple-darwin.aws_lc_0_48_1.include=''");
        assert!(settings("").is_err());
    }
}
