//! A node that was started by another process of this program, and does not outlive it.

use std::sync::atomic::{AtomicBool, Ordering};

use chronik_config::{Code, Problem};
use rustix::process::{Pid, getppid};

use crate::exit::Exit;
use crate::print;

static IS_ONE: AtomicBool = AtomicBool::new(false);

/// From here on this process is killed when its parent, `pid`, ends in whatever way.
pub(crate) fn bind_to(pid: i32) -> Result<(), Exit> {
    let bound = chronik_platform::platform().end_with_parent();
    // It may have ended before it was agreed upon.
    let is_parent = getppid().map(Pid::as_raw_pid) == Some(pid);
    IS_ONE.store(true, Ordering::Relaxed);
    match bound {
        Ok(()) if is_parent => Ok(()),
        Ok(()) => Err(Exit::Failed),
        Err(error) => {
            let what = format!("the node cannot be set to end together with the process that started it: {error}");
            print::problems(&[Problem::error(Code::Start, what).fix("start the nodes one by one, without --dev")]);
            Err(Exit::Failed)
        }
    }
}

/// Whether this process is one: its card is told by its parent.
pub(crate) fn is_one() -> bool {
    IS_ONE.load(Ordering::Relaxed)
}
