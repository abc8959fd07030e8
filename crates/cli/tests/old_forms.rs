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

#[test]
fn start_with_cluster_needs_peers() {
    Workplace::new()
        .run(&["start", "--cluster"], &[])
        .says(3, &["error[CHK0302]: `start --cluster` cannot start: no peers are listed"]);
    // The node starts, and fails at a port that is in use.
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("binds");
    let address = taken.local_addr().expect("bound").to_string();
    let warning = "warning[CHK0301]: `start --cluster` is an old name of `start`; it still works";
    Workplace::new()
        .run(&["start", "--cluster", "--bind", &address], &PEERS)
        .says(1, &[warning, &format!("cannot listen on {address}")]);
}

#[test]
fn file_metadata_is_refused_with_the_reason() {
    let workplace = Workplace::new();
    for arguments in [["start", "--file-metadata"], ["--file-metadata", "standalone"]] {
        let texts = ["error[CHK0302]: --file-metadata is not supported", "write-ahead log", "remove --file-metadata"];
        workplace.run(&arguments, &[]).says(3, &texts);
    }
    assert!(!workplace.path().join("data").exists());
}

#[test]
fn a_number_is_the_port_of_a_receiver() {
    let show =
        |flags: &[&str], variables: &[(&str, &str)]| Workplace::new().run(&[&SHOW[..], flags].concat(), variables);
    let by_flag = show(&["--wal-receiver", "9192"], &[]);
    assert_eq!(shown(&by_flag)["replication"]["receiver"], "0.0.0.0:9192");
    by_flag.says(0, &["--wal-receiver is an old name", "`receiver` in [replication]"]);
    assert_eq!(shown(&show(&[], &[("CHRONIK_WAL_RECEIVER_ADDR", "9192")]))["replication"]["receiver"], "0.0.0.0:9192");
    assert_eq!(shown(&show(&["--wal-receiver", "127.0.0.1"], &[]))["replication"]["receiver"], "127.0.0.1:9291");
    show(&["--wal-receiver", "91920"], &[]).says(3, &["`91920` is not a port"]);

    let with_peers = shown(&show(&["--wal-receiver", "9192", "--raft-addr", "5005"], &PEERS));
    assert_eq!(with_peers["node"]["addresses"]["wal"], "0.0.0.0:9192");
    assert_eq!(with_peers["node"]["addresses"]["raft"], "0.0.0.0:5005");
}

#[test]
fn add_node_refuses_incomplete_addresses() {
    let add = |arguments: &[&str]| Workplace::new().run(&[&["cluster", "add-node", "4"], arguments].concat(), &[]);
    add(&["node4:9092:9291"]).says(2, &["must end in three ports", "give --kafka HOST:PORT"]);
    add(&["5@node4:9092:9291:5001"]).says(2, &["must begin with a host"]);
    add(&["0.0.0.0:9092:9291:5001"]).says(2, &["other nodes cannot connect to it"]);
    add(&["node4:9092:9291:5001", "--wal", "node4:1"]).says(2, &["cannot be used with"]);
    add(&["--kafka", "node4:9092"]).says(2, &["required arguments", "--wal <HOST:PORT>", "--raft <HOST:PORT>"]);
}

#[test]
fn nodes_on_one_host_have_separate_data_directories() {
    let workplace = Workplace::new();
    let show = |flags: &[&str]| {
        shown(&workplace.run(&[&SHOW[..], &["--node-id", "1", "--raft-addr", "0.0.0.0:5001"], flags].concat(), &[]))
    };
    let local = show(&["--peers", "2@localhost:5002"]);
    assert_eq!(local["data_dir"], "./data/node-1");
    assert_eq!(local["node"]["advertise"]["raft"], "localhost:5001");
    assert_eq!(show(&["--peers", "2@localhost:5002", "--data-dir", "own"])["data_dir"], "own");
    assert_eq!(show(&["--peers", "2@b:5001", "--advertise", "localhost"])["data_dir"], "./data");

    drop(common::server::Server::start(&workplace, &[], &[]));
    assert_eq!(show(&["--peers", "2@localhost:5002"])["data_dir"], "./data", "stored data stays in use");

    let data = workplace.path().join("data");
    std::fs::create_dir(data.join("node-1")).unwrap();
    std::fs::copy(data.join("node.properties"), data.join("node-1/node.properties")).unwrap();
    assert_eq!(show(&["--peers", "2@localhost:5002"])["data_dir"], "./data/node-1", "beside a later single node");
    std::fs::remove_file(data.join("node.properties")).unwrap();
    assert_eq!(show(&["--peers", "2@b:5001", "--advertise", "localhost"])["data_dir"], "./data/node-1", "alone");
}

#[test]
fn version_compat_sets_the_level_of_that_version() {
    let show = |version| Workplace::new().run(&[&SHOW[..], &["--version-compat", version]].concat(), &[]);
    let run = show("0.7");
    assert_eq!(shown(&run)["cluster"]["max_level"], 5);
    run.says(0, &["warning[CHK0301]: --version-compat is an old name", "use `max_level` in [cluster]"]);
    show("v1.x").says(3, &["`v1.x` is not a released version; these are 0.1 (level 0), 0.7 (level 5)"]);
}

#[test]
fn version_compat_refuses_newer_data() {
    let workplace = Workplace::new();
    drop(common::server::Server::start(&workplace, &[], &[]));
    workplace
        .run(&["start", "--bind", "127.0.0.1:0", "--version-compat", "0.7"], &[("CHRONIK_HTTP__ENABLED", "false")])
        .says(1, &["limits this node to level 5", "cluster downgrade --level 5"]);
}

#[test]
fn the_list_of_peers_may_have_one_port_for_each_node() {
    let show = |list: &str| Workplace::new().run(&SHOW, &[("CHRONIK_NODE_ID", "2"), ("CHRONIK_CLUSTER_PEERS", list)]);
    let addresses = |run: &Run, table: &str| ["kafka", "wal", "raft"].map(|key| shown(run)["node"][table][key].clone());
    let run = show("a:9092, b:9093");
    assert_eq!(addresses(&run, "advertise"), ["b:9093", "b:9291", "b:5001"]);
    run.says(0, &["warning[CHK0301]", "CHRONIK_CLUSTER_PEERS=1@a:9092:9291:5001,2@b:9093:9291:5001"]);
    assert_eq!(addresses(&show("2@a:5002,7@b:5002"), "advertise"), ["a:9092", "a:9291", "a:5002"]);
    let local = show("127.0.0.1:9092,127.0.0.2:9092");
    assert_eq!(addresses(&local, "addresses"), ["127.0.0.2:9092", "127.0.0.2:9291", "127.0.0.2:5001"]);

    let working = "1@a:9092:9291:5001,2@a:9093:9292:5002";
    show("a:9092,a:9093").says(3, &["several nodes on one host", working]);
    show(working).says(0, &[]);
}

#[test]
fn the_search_port_has_the_host_of_the_admin_port() {
    let workplace = Workplace::with_file("[node.addresses]\nhttp = \"127.0.0.2:1\"\n");
    let ports = |flags: &[&str], variables: &[(&str, &str)]| {
        let all = shown(&workplace.run(&[&SHOW[..], flags].concat(), variables));
        ["http", "search_api"].map(|key| all["node"]["addresses"][key].as_str().unwrap_or("none").to_owned())
    };
    let variables = [("CHRONIK_ADMIN_PORT", "3000"), ("CHRONIK_SEARCH_PORT", "6080")];
    assert_eq!(ports(&["--bind", "127.0.0.1"], &variables), ["127.0.0.1:3000", "127.0.0.1:6080"]);
    assert_eq!(ports(&["-c", "chronik.toml"], &variables), ["127.0.0.2:3000", "127.0.0.2:6080"]);
    assert_eq!(ports(&["--admin-port", "7", "--search-port", "7"], &[]), ["[::]:7", "none"]);
}

#[test]
fn the_old_switches_name_their_replacements() {
    let flags = ["--disable-search", "--enable-backup", "--enable-dynamic-config"];
    let run = Workplace::new().run(&[&flags[..], &SHOW].concat(), &[]);
    run.says(0, &["`search = false` in [http]", "none makes backups by itself", "chronik-server setting set"]);
    assert_eq!(shown(&run)["http"]["search"], false);
}

#[test]
fn each_variable_in_the_help_is_read() {
    let [help, known] = [["start", "--help"], ["config", "env"]].map(|line| Workplace::new().run(&line, &[]).stdout);
    for name in help.split([' ', '\n', ']']).filter(|word| word.starts_with("CHRONIK_") && !word.ends_with('*')) {
        assert!(known.split_whitespace().any(|word| word == name), "{name}");
    }
}
