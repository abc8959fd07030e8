//! Commands of earlier servers: answered with what to use instead.

use chronik_config::{Code, Place, Problem};

use crate::exit::Exit;
use crate::print;

/// `standalone` is `start`.
pub(crate) fn warn_standalone() {
    let warning = Problem::warning(Code::OldName, "`standalone` is an old name; it still works")
        .at(Place::flag("standalone", ""))
        .why("`start` runs a single node unless peers are configured")
        .fix("use `chronik-server start`");
    print::problems(&[warning]);
}

/// `cluster` without a command, `raft-cluster` and `start --cluster` are `start` with peers.
pub(crate) fn warn_old_cluster(command: &str) {
    let warning = Problem::warning(Code::OldName, format!("`{command}` is an old name of `start`; it still works"))
        .at(Place::flag(command, ""))
        .why("`start` runs a node of a cluster if the peers are listed")
        .fix("use `chronik-server start --config FILE`, the same on every node");
    print::problems(&[warning]);
}

/// The same where no peers are listed: a node on its own is not what was asked for.
pub(crate) fn no_peers(command: &str) -> Exit {
    let problem = Problem::error(Code::OldNameRefused, format!("`{command}` cannot start: no peers are listed"))
        .at(Place::flag(command, ""))
        .why("the command starts a node of a cluster, and without peers this would be a single node")
        .fix(
            "list the nodes as [[peers]] in a file that is the same on all nodes: CHRONIK_NODE_ID=1 chronik-server \
             start --config FILE\n\
             or in one variable: CHRONIK_NODE_ID=1 CHRONIK_CLUSTER_PEERS=host:kafka:wal:raft,… chronik-server \
             start\n\
             to see the status of a cluster: chronik-server cluster status",
        );
    print::problems(&[problem]);
    Exit::Configuration
}

/// A command that `start` has replaced.
pub(crate) fn gone(command: &str) -> Exit {
    let problem = Problem::error(Code::OldNameRefused, format!("`{command}` no longer exists"))
        .at(Place::flag(command, ""))
        .why("every node has all roles")
        .fix("use `chronik-server start`");
    print::problems(&[problem]);
    Exit::Configuration
}
