//! The meaning of SIGHUP to this process: its terminal has closed, or its configuration is to be read again.

use std::env;
use std::fs::File;
use std::io::{self, IsTerminal};
use std::process;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hangup {
    /// Nothing, as `nohup` asked for.
    Ignored,
    /// The node stops in good order.
    Stops,
    /// The node reads its configuration again.
    Reloads,
}

impl Hangup {
    /// What it means to this process, which reads a configuration file if `has_file`.
    pub(crate) fn of_process(has_file: bool) -> Hangup {
        Hangup::of(is_ignored(), has_terminal(), has_file || is_service())
    }

    /// A terminal counts more than a file: it closes without a question. Without either nothing could be read again.
    fn of(is_ignored: bool, has_terminal: bool, may_reload: bool) -> Hangup {
        match (is_ignored, has_terminal, may_reload) {
            (true, ..) => Hangup::Ignored,
            (false, false, true) => Hangup::Reloads,
            (false, ..) => Hangup::Stops,
        }
    }
}

/// Whether this process was started with SIGHUP ignored, as `nohup` does.
pub(crate) fn is_ignored() -> bool {
    chronik_platform::platform().is_hangup_ignored()
}

/// Whether it reads from or writes to a terminal, or belongs to one that it does not use.
fn has_terminal() -> bool {
    io::stdin().is_terminal()
        || io::stdout().is_terminal()
        || io::stderr().is_terminal()
        || File::open("/dev/tty").is_ok()
}

/// Whether systemd started it, or it is the first process of a container.
fn is_service() -> bool {
    env::var_os("NOTIFY_SOCKET").is_some() || env::var_os("INVOCATION_ID").is_some() || process::id() == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_reloads_and_a_closed_terminal_stops_the_node() {
        for (is_ignored, has_terminal, may_reload, expected) in [
            (true, true, true, Hangup::Ignored),
            (true, false, false, Hangup::Ignored),
            (false, true, true, Hangup::Stops),
            (false, true, false, Hangup::Stops),
            (false, false, false, Hangup::Stops),
            (false, false, true, Hangup::Reloads),
        ] {
            assert_eq!(
                Hangup::of(is_ignored, has_terminal, may_reload),
                expected,
                "{is_ignored} {has_terminal} {may_reload}"
            );
        }
    }
}
