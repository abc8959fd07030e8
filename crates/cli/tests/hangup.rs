//! SIGHUP: a node that has a configuration file reads it again, `nohup` is respected, and any other node stops in good order.

mod common;

use std::net::TcpListener;
use std::process::Command;

use common::Workplace;
use common::server::Server;

/// The server as `before` starts it: `setsid` for a process without a terminal, whatever these tests were started from.
fn start(workplace: &Workplace, before: &[&str], arguments: &[&str]) -> Server {
    Server::spawn(command(workplace, before, arguments))
}

fn command(workplace: &Workplace, before: &[&str], arguments: &[&str]) -> Command {
    let mut command = Command::new(before[0]);
    command
        .args(&before[1..])
        .args([env!("CARGO_BIN_EXE_chronik-server"), "start", "--bind", "127.0.0.1:0"])
        .args(arguments);
    command.current_dir(workplace.path()).env_clear().env("CHRONIK_HTTP__ENABLED", "false");
    command
}

fn write(workplace: &Workplace, text: &str) {
    std::fs::write(workplace.path().join("chronik.toml"), text).expect("a file can be written");
}

#[test]
fn a_node_without_a_file_stops_in_good_order() {
    let workplace = Workplace::new();
    let server = start(&workplace, &["setsid"], &[]);
    server.signal("HUP");
    let (said, exit) = server.wait();
    assert_eq!(exit, Some(0), "{said}");
    assert!(said.contains("SIGHUP: stopping"), "{said}");
}

#[test]
fn under_nohup_a_node_goes_on() {
    let workplace = Workplace::with_file("");
    for arguments in [&[][..], &["-c", "chronik.toml"]] {
        let server = start(&workplace, &["sh", "-c", "trap '' HUP; exec \"$0\" \"$@\""], arguments);
        server.signal("HUP");
        server.signal("TERM");
        let (said, exit) = server.wait();
        assert_eq!(exit, Some(0), "{said}");
        assert!(said.contains("SIGTERM: stopping") && !said.contains("SIGHUP"), "{said}");
    }
}

#[test]
fn a_service_takes_over_what_can_change_and_names_what_cannot() {
    let workplace = Workplace::with_file("log_level = \"warn\"\n");
    let mut server = start(&workplace, &["setsid"], &["-c", "chronik.toml"]);
    write(
        &workplace,
        "log_level = \"debug\"\n[storage]\nwal_file_size = \"32MiB\"\n[limits]\nmax_connections = 100\n[kafka]\n\"log.retention.hours\" = 24\n",
    );
    server.signal("HUP");
    let said = server.until_said("`storage.wal_file_size`");
    for text in [
        "`log_level` changed to debug, it was warn",
        "`limits.max_connections` changed to 100, it was 20000",
        "`kafka.\"log.retention.hours\"` changed to 24, it was 168",
        "`storage.wal_file_size` stays 64MiB until the node restarts; the new value is 32MiB",
    ] {
        assert!(said.contains(text), "not said: {text}\n{said}");
    }
    write(&workplace, "log_level = \"error\"\nnode_ide = 7\n");
    server.signal("HUP");
    let said = server.until_said("invalid");
    assert!(
        said.contains(
            "the settings stay unchanged: chronik.toml:2: unknown key `node_ide` (fix: rename it to `node_id`)"
        ),
        "{said}"
    );
    write(&workplace, "");
    server.signal("HUP");
    server.until_said("the configuration file chronik.toml is empty; the settings stay unchanged");
    write(&workplace, "log_level = \"warn\"\n");
    server.signal("HUP");
    let said = server.until_said("`log_level`");
    assert!(said.contains("`log_level` changed to warn, it was debug"), "the broken file changed nothing\n{said}");
    server.signal("TERM");
    let (said, exit) = server.wait();
    assert_eq!(exit, Some(0), "{said}");
    assert!(!said.contains("stopping"), "the log has the new level\n{said}");
}

#[test]
fn the_log_names_a_change_only_when_it_holds() {
    // The receiver needs a fixed port. This listener keeps other tests from getting the same one.
    let reserved = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = format!("127.0.0.2:{}", reserved.local_addr().expect("it is bound").port());
    let follows = format!("[replication]\nreceiver = \"{address}\"\n");
    let workplace = Workplace::with_file(&follows);
    // A follower cannot finish its start before its leader connects.
    let mut follower = Server::launch(command(&workplace, &["setsid"], &["-c", "chronik.toml"]));
    follower.until_said("waiting for the leader to connect");
    write(&workplace, &format!("{follows}[limits]\nmax_connections = 100\n"));
    follower.signal("HUP");
    let said = follower.until_said("SIGHUP");
    assert!(said.contains("SIGHUP: the node is still starting"), "{said}");
    let elsewhere = Workplace::new();
    let _leader = Server::start(&elsewhere, &[], &[("CHRONIK_REPLICATION__FOLLOWERS", &address)]);
    let said = follower.until_said("SIGHUP");
    assert!(said.contains("`limits.max_connections` changed to 100, it was 20000"), "{said}");
}
