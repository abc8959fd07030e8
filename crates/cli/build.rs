//! An optimised program contains the commit that it was built from: of git, or of the variable `SOURCE_COMMIT` where there is no repository.
//! A program for development is not rebuilt with every commit, and contains a commit only if the variable is set.

use std::env;
use std::process::Command;

const COMMIT: &str = "SOURCE_COMMIT";

fn main() {
    println!("cargo::rerun-if-env-changed={COMMIT}");
    let told = env::var(COMMIT).ok().filter(|commit| !commit.is_empty());
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let commit = told.or_else(|| is_release.then(commit).flatten());
    let short: String = commit.unwrap_or_default().chars().filter(char::is_ascii_alphanumeric).take(10).collect();
    println!("cargo::rustc-env=CHRONIK_BUILT_FROM={short}");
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
