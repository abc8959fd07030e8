//! Older tables, flags and arguments: each has its effect, and a warning names the present form.

mod common;

use common::{Run, Workplace};
use serde_json::Value;

const PEERS: [(&str, &str); 2] = [("CHRONIK_NODE_ID", "1"), ("CHRONIK_CLUSTER_PEERS", "a:1:2:3,b:1:2:3")];
const SHOW: [&str; 4] = ["config", "show", "-o", "json"];

#[track_caller]
fn shown(run: &Run) -> Value {
    run.says(0, &[]);
    serde_json::from_str(&run.stdout).expect("JSON")
}

fn show_file(text: &str) -> Run {
    Workplace::with_file(text).run(&[&SHOW[..], &["--config", "chronik.toml"]].concat(), &PEERS)
}

#[test]
fn the_older_tables_set_the_present_keys() {
    let older = show_file(
        "[raft.snapshots]\nmax_log_size_mb = 7\nmin_interval_entries = 77\n\
         [raft.advanced]\nreplica_lag_max_ms = 4001\nenable_leadership_transfer = false\n\
         leadership_transfer_timeout_ms = 901\nbatch_append_entries = true\nmax_append_entries_size = 4096\n",
    );
    let present = show_file(
        "[raft]\nsnapshot_max_log_size_mb = 7\nsnapshot_min_interval_entries = 77\nmax_append_entries_size = 4096\n\
         [replication]\nreplica_lag_max_ms = 4001\nenable_leadership_transfer = false\n\
         leadership_transfer_timeout_ms = 901\n",
    );
    assert_eq!(shown(&older), shown(&present));
    older.says_together(&[
        "warning[CHK0301]: [raft.snapshots] is an old name; it still works",
        "for `max_log_size_mb`, set `snapshot_max_log_size_mb` in [raft]",
    ]);
    older.says_together(&[
        "warning[CHK0301]: [raft.advanced] is an old name; it still works",
        "for `replica_lag_max_ms`, set `replica_lag_max_ms` in [replication]",
        "remove `batch_append_entries`",
    ]);
}

#[test]
fn without_batching_a_raft_message_has_one_entry() {
    for size in ["", "max_append_entries_size = 4096\n", "[raft]\nmax_append_entries_size = 4096\n"] {
        let run = show_file(&format!("[raft.advanced]\nbatch_append_entries = false\n{size}"));
        assert_eq!(shown(&run)["raft"]["max_append_entries_size"], 0, "{size}");
        run.says(0, &["set `max_append_entries_size = 0` in [raft]"]);
    }
}

#[test]
fn mistakes_in_the_older_tables_are_errors() {
    for (text, expected) in [
        ("[raft.snapshots]\nmax_log_size = 7\n", "did you mean `max_log_size_mb`?"),
        ("[raft.snapshots]\nmax_log_size_mb = 0\n", "`raft.snapshot_max_log_size_mb`"),
        ("[raft.advanced]\nbatch_append_entries = 1\n", "write true or false"),
        ("[raft.advanced]\nsync = \"commit\"\n", "move it to [storage]"),
        ("[raft]\nadvanced = true\n", "`raft.advanced` is a table"),
        (
            "[raft.advanced]\nreplica_lag_max_ms = 500\n[replication]\nreplica_lag_max_ms = 600\n",
            "both set `replication.replica_lag_max_ms`",
        ),
    ] {
        show_file(text).says(3, &[expected]);
    }
}
