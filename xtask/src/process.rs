//! Running other programs: every step is said before it is taken, and its failure names it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

/// The steps that have ended, with their durations.
static STEPS: Mutex<Vec<(String, Duration)>> = Mutex::new(Vec::new());

/// The root of the source tree.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask lies in the workspace")
}

/// Where everything that is fetched or built for tests is kept: below `target`, so that `cargo clean` takes it away.
pub(crate) fn cache() -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from);
    target.join("xtask")
}

/// The cargo that started this program.
pub(crate) fn cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root());
    command
}

/// Prints what is done, does it, prints the seconds it took, and fails unless it ends well.
pub(crate) fn run(what: &str, command: &mut Command) -> Result<()> {
    let status =
        timed(what, || command.status().with_context(|| format!("{what}: {} does not start", program(command))))?;
    if !status.success() {
        bail!("{what}: {} ended with {status}", program(command));
    }
    Ok(())
}

/// Lets clippy compile the workspace, with every finding an error. It builds what rustc does, so the lints cost no second compilation. All builds
/// that share their results have to ask for it.
pub(crate) fn linted(command: &mut Command) -> &mut Command {
    command.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver").env("CLIPPY_ARGS", "-Dwarnings__CLIPPY_HACKERY__")
}

/// Prints the seconds that `work` took.
pub(crate) fn timed<T>(what: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
    eprintln!("== {what}");
    let began = Instant::now();
    let outcome = work();
    let duration = began.elapsed();
    eprintln!("== {what}: {:.0} s", duration.as_secs_f64());
    STEPS.lock().expect("no thread panics with this lock").push((what.to_owned(), duration));
    outcome
}

/// Prints the seconds of each step that took at least one, and the time since `began`.
pub(crate) fn print_steps(began: Instant) {
    eprintln!("the parts (fetching and building the clients overlaps with compiling):");
    for (what, duration) in STEPS.lock().expect("no thread panics with this lock").iter() {
        if duration.as_secs() > 0 {
            eprintln!("{:7.0} s  {what}", duration.as_secs_f64());
        }
    }
    eprintln!("{:7.0} s  in all", began.elapsed().as_secs_f64());
}

fn program(command: &Command) -> String {
    command.get_program().to_string_lossy().into_owned()
}
