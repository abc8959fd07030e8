//! `compact`: of a node that runs, of one that was killed, and where it is refused.

mod common;

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::{chown, symlink};

use common::Workplace;
use common::server::Server;
use serde_json::Value;

fn server(workplace: &Workplace) -> Server {
    Server::start(workplace, &["-d", "data"], &[])
}

/// Some megabytes of records.
fn produce(workplace: &Workplace, server: &Server) {
    let address = format!("127.0.0.1:{}", server.port);
    let arguments = ["bench", "produce", "-b", &address, "--record-size", "10000", "--records", "1000", "--topic", "filled"];
    workplace.run(&arguments, &[]).says(0, &[]);
}

fn compact(workplace: &Workplace) -> Value {
    let run = workplace.run(&["compact", "-d", "data", "-o", "json"], &[]);
    run.says(0, &[]);
    serde_json::from_str(&run.stdout).expect("a document")
}

fn number(document: &Value, pointer: &str) -> u64 {
    document.pointer(pointer).and_then(Value::as_u64).unwrap_or_else(|| panic!("no {pointer} in {document}"))
}

#[test]
fn a_node_that_runs_compacts_and_goes_on() {
    let workplace = Workplace::new();
    let server = server(&workplace);
    // Every ten seconds it does the same by itself, and may have been quicker.
    let attempts = std::iter::repeat_with(|| {
        produce(&workplace, &server);
        compact(&workplace)
    });
    let done = attempts.take(10).find(|done| number(done, "/before/replay_bytes") > 0).expect("something is left to be put away");
    assert_eq!((&done["was_running"], number(&done, "/node_id")), (&Value::Bool(true), 1));
    assert_eq!(number(&done, "/after/replay_bytes"), 0, "{done}");
    assert!(number(&done, "/after/file_bytes") <= number(&done, "/before/file_bytes"), "{done}");
    produce(&workplace, &server);
    let run = workplace.run(&["compact", "-d", "data"], &[]);
    run.says(0, &[]);
    assert!(run.stdout.starts_with("WRITE-AHEAD LOG") && run.stdout.contains("\nnode 1 (running), compacted in "), "{}", run.stdout);
    server.signal("TERM");
    assert_eq!(server.wait().1, Some(0));
}

#[test]
fn the_log_of_a_node_that_was_killed_is_compacted_in_its_place() {
    let workplace = Workplace::new();
    let attempts = std::iter::repeat_with(|| {
        let killed = server(&workplace);
        produce(&workplace, &killed);
        killed.signal("KILL");
        killed.wait();
        assert!(workplace.path().join("data/node.sock").exists(), "it was left there");
        compact(&workplace)
    });
    let done = attempts.take(10).find(|done| number(done, "/before/replay_bytes") > 0).expect("something is left to be put away");
    assert_eq!(done["was_running"], Value::Bool(false));
    assert_eq!((number(&done, "/after/replay_bytes"), number(&done, "/after/file_bytes")), (0, 64 << 20), "{done}");
    let again = server(&workplace);
    assert!(!again.card.contains("recovered"), "there is nothing to be replayed: {}", again.card);
    again.signal("TERM");
    let (said, exit) = again.wait();
    assert!(!said.contains("recovered"), "{said}");
    assert_eq!(exit, Some(0));
}

#[test]
fn what_is_no_node_or_is_in_use_is_not_touched() {
    let workplace = Workplace::new();
    workplace.run(&["compact"], &[]).says(6, &["[CHK0408]", "data is not the data directory of a node"]);
    assert!(!workplace.path().join("data").exists(), "nothing was made");
    let ended = server(&workplace);
    ended.signal("TERM");
    ended.wait();
    // As a node that opens its log: it has the directory, and does not listen yet.
    let lock = File::open(workplace.path().join("data/lock")).expect("the node left it");
    lock.lock().expect("nobody has it");
    workplace.run(&["compact"], &[]).says(7, &["[CHK0404]", "data is in use by a process that does not accept commands"]);
    drop(lock);
    workplace.run(&["compact"], &[]).says(0, &[]);
}

/// Files that root makes would keep the node of another user from starting. Whose the directory is does not tell: volumes belong to
/// root, and who runs the node may write there.
#[test]
fn the_files_of_another_user_are_left_to_him() {
    let workplace = Workplace::new();
    let ended = server(&workplace);
    ended.signal("TERM");
    ended.wait();
    let data = workplace.path().join("data");
    let identity = data.join("node.properties");
    if chown(&identity, Some(65_534), None).is_err() {
        // Who is not root cannot give anything away, but what is root's is there.
        std::fs::remove_file(&identity).expect("it is ours");
        symlink("/etc/passwd", &identity).expect("a link can be made");
    }
    let names = || std::fs::read_dir(data.join("wal")).expect("it is there").map(|entry| entry.expect("a name").file_name()).collect::<BTreeSet<_>>();
    let before = names();
    workplace.run(&["compact"], &[]).says(5, &["error[CHK0402]: ", "belongs to user ", "compact as that user: sudo -u"]);
    assert_eq!(names(), before, "nothing was touched");
}
