//! File descriptors: a process begins with as many as shells think good (1024), and may take as many as the system lets it.

use chronik_config::schema::MAX_CONNECTIONS;
use chronik_config::{Origin, Settings};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// Descriptors beside those of connections: segments in use, write-ahead log, event queues.
const FOR_FILES: u64 = 2_048;

/// How the descriptors are shared out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Shares {
    pub(crate) connections: usize,
    /// Files of segments that may be open at a time.
    pub(crate) segments: usize,
}

impl Shares {
    /// Returns the most connections that leave the descriptors of segments and other files alone.
    pub(crate) fn connections_ceiling(&self) -> usize {
        let have = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        (have.saturating_sub(FOR_FILES + self.segments as u64) as usize).max(self.connections)
    }

    /// Of `have` descriptors, where `connections` are asked for: those that took the last one would keep a node from opening its next file.
    fn of(have: u64, connections: u64) -> Self {
        let connections = have.saturating_sub(FOR_FILES).max(have / 2).min(connections);
        let segments = (have - connections) / 2;
        Shares { connections: connections as usize, segments: segments as usize }
    }
}

/// Raises the limit as far as it goes, and says when that is not far enough for the connections that were asked for.
pub(crate) fn raise_limit(settings: &Settings) -> Shares {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: chronik_platform::platform().descriptors_max(), maximum: limit.maximum };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        warn!("the limit of file descriptors cannot be raised: {error}");
    }
    let connections = settings.integer(&MAX_CONNECTIONS).unsigned_abs();
    let wanted = connections + FOR_FILES;
    // A limit that is not there is no limit. The default is not worth a warning: nobody asked for as many.
    let asked = settings.entry(&MAX_CONNECTIONS).origin != Origin::Default;
    let have = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if asked && have < wanted {
        warn!(
            have,
            wanted,
            "the limit of file descriptors is too low for max_connections; raise the limit (ulimit -n, LimitNOFILE=) \
             or lower max_connections"
        );
    }
    Shares::of(have, connections)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_connections_fit_together_within_every_limit() {
        for have in [64, 256, 1_024, 4_096, 20_000, 22_048, 1 << 20, u64::MAX] {
            let shares = Shares::of(have, 20_000);
            let taken = (shares.connections + shares.segments) as u64;
            // The rest is for the write-ahead log, event queues and other nodes.
            assert!(taken <= have - have.min(2_048) / 8 && shares.segments > 0 && shares.connections > 0, "of {have}: {shares:?}");
        }
        assert_eq!(Shares::of(1 << 20, 20_000), Shares { connections: 20_000, segments: 514_288 });
    }
}
