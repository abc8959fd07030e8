//! Chooses the side that this process uses, once.

use std::env;
use std::sync::LazyLock;

use crate::interface::Platform;
use crate::portable::Portable;

/// With the value `portable`, this environment variable chooses the portable side on Linux.
pub const PLATFORM_VARIABLE: &str = "CHRONIK_PLATFORM";
/// For the rules of macOS that the portable side does not meet on Linux.
pub const IS_MACOS: bool = cfg!(target_os = "macos");

const PORTABLE: &str = "portable";

/// Returns the side that this process uses.
pub fn platform() -> &'static dyn Platform {
    #[cfg(target_os = "linux")]
    if !is_portable() {
        return &crate::linux::Linux;
    }
    &Portable
}

/// Returns whether this process uses the portable side.
pub fn is_portable() -> bool {
    static IS_CHOSEN: LazyLock<bool> = LazyLock::new(|| choice() == PORTABLE);
    !cfg!(target_os = "linux") || *IS_CHOSEN
}

/// Returns the value of [`PLATFORM_VARIABLE`] if it has no meaning.
pub fn unknown_choice() -> Option<String> {
    Some(choice()).filter(|value| !value.is_empty() && value != PORTABLE)
}

fn choice() -> String {
    env::var_os(PLATFORM_VARIABLE).unwrap_or_default().to_string_lossy().trim().to_owned()
}
