//! Says in the log when the node does without the system calls of Linux.

use chronik_platform::{PLATFORM_VARIABLE, is_portable, unknown_choice};
use tracing::{info, warn};

pub(super) fn log_choice() {
    if let Some(value) = unknown_choice() {
        warn!("{PLATFORM_VARIABLE}={value} is ignored; set it to `portable`, or remove it");
    }
    if is_portable() {
        info!("this node uses portable system calls, which are meant for development (docs/operate/platforms.md)");
    }
}
