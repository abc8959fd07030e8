//! A node from start to stop: the card, what clients are told, signals, and why a start fails.

mod common;

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::time::Duration;

use chronik_client::messages::MetadataRequest;
use common::{Run, Workplace};
use common::server::Server;

/// Host and port of the only broker, as a client on `address` is told.
fn told(server: &Server, address: &str) -> (String, i32) {
    let metadata = server.ask(address, &MetadataRequest::default(), 9);
    let broker = metadata.brokers.first().expect("one broker");
    (broker.host.to_string(), broker.port)
}

#[test]
fn the_card_says_where_the_node_is() {
    let workplace = Workplace::with_file("log_level = \"warn\"\n");
    let server = Server::start(&workplace, &["-c", "chronik.toml", "-d", "records"], &[]);
    let port = server.port;
    let data = workplace.path().canonicalize().expect("it exists").join("records");
    for text in [
        concat!("Chronik ", env!("CARGO_PKG_VERSION"), "  single node 1, cluster "),
        &format!(
            "kafka   localhost:{port}  (listening on 127.0.0.1:{port}; advertised: the address that each client connected to)"
        ),
        &format!("{}  (acknowledged records are on disk)", data.display()),
        "http    off",
        "config  file chronik.toml, 1 environment variable, 2 flags",
        &format!("try     echo hello | chronik-server produce greetings -b localhost:{port}"),
        &format!("chronik-server consume greetings --exit -b localhost:{port}"),
    ] {
        assert!(server.card.contains(text), "not on the card: {text}\n{}", server.card);
    }
    assert!(!server.card.contains('\u{1b}'), "plain where it is no terminal");
}

#[test]
fn a_card_for_machines_is_one_line_of_the_log() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &[], &[("CHRONIK_LOG_FORMAT", "json")]);
    let last = server.card.lines().last().expect("a line");
    let line: serde_json::Value = serde_json::from_str(last).expect("JSON");
    assert_eq!(line["message"], "ready");
    assert_eq!(line["listening"], format!("127.0.0.1:{}", server.port));
    assert_eq!(line["advertised"], "the address that each client connected to");
    assert_eq!(line["config"], "2 environment variables, 1 flag");
}

#[test]
fn without_advertise_each_client_is_told_the_address_it_came_in_on() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &["--bind", "0.0.0.0:0"], &[]);
    for address in ["127.0.0.1", "127.0.0.2"] {
        assert_eq!(told(&server, address), (address.to_owned(), i32::from(server.port)));
    }
}

#[test]
fn a_client_on_ipv4_of_a_node_on_ipv6_is_told_ipv4() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &["--bind", "[::]:0"], &[]);
    assert_eq!(told(&server, "127.0.0.1"), ("127.0.0.1".to_owned(), i32::from(server.port)));
    assert!(server.card.contains(&format!("localhost:{}  (listening on [::]:{};", server.port, server.port)));
}

#[test]
fn with_advertise_every_client_is_told_the_same() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &["--advertise", "localhost:19092"], &[]);
    assert_eq!(told(&server, "127.0.0.1"), ("localhost".to_owned(), 19092));
    assert!(server.card.contains("localhost:19092"));
}

#[test]
fn what_many_connections_do_is_logged_once() {
    let client_hello = [22, 3, 1, 0, 5, 1, 0, 0, 1, 3];
    for (held, bytes, line) in [
        (0, &client_hello[..], "this looks like TLS, but this port does not support TLS. Fix: "),
        (2, &[][..], "connection refused: the limit of connections is reached"),
    ] {
        let workplace = Workplace::new();
        let server = Server::start(&workplace, &[], &[("CHRONIK_LIMITS__MAX_CONNECTIONS", "2")]);
        let connect = || TcpStream::connect(("127.0.0.1", server.port)).expect("it listens");
        let _held: Vec<_> = (0..held).map(|_| connect()).collect();
        for _ in 0..5 {
            let mut client = connect();
            client.write_all(bytes).expect("it reads");
            // Until the node has ended it; a connection that is refused may be reset.
            let _ = client.read_to_end(&mut Vec::new());
        }
        server.signal("TERM");
        let (log, _) = server.wait();
        assert_eq!(log.matches(line).count(), 1, "{line}\n{log}");
    }
}

#[test]
fn sigterm_and_ctrl_c_stop_it_cleanly_and_it_starts_again() {
    let workplace = Workplace::new();
    let cluster = |server: &Server| {
        server.card.split("cluster ").nth(1).and_then(|rest| rest.split_whitespace().next()).map(str::to_owned)
    };
    let first = Server::start(&workplace, &[], &[]);
    let id = cluster(&first);
    first.signal("TERM");
    let (rest, exit) = first.wait();
    assert_eq!(exit, Some(0), "{rest}");
    let second = Server::start(&workplace, &[], &[]);
    assert_eq!(cluster(&second), id, "the data directory remembers its cluster");
    second.signal("INT");
    let (rest, exit) = second.wait();
    assert_eq!(exit, Some(0), "{rest}");
}

#[test]
fn a_port_that_is_taken_is_said_with_the_fix() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("it has one").to_string();
    let workplace = Workplace::new();
    let run = workplace.run(&["start", "--bind", &address], &[]);
    run.says(
        1,
        &["error[CHK0403]: cannot listen on", &address, "why ", "Another process uses this port", "fix ", "--bind"],
    );
    assert!(!workplace.path().join("data").exists(), "nothing is made before the port is had");
}

#[test]
fn a_data_directory_serves_one_node() {
    let workplace = Workplace::new();
    let _first = Server::start(&workplace, &[], &[]);
    workplace.run(&["start", "--bind", "127.0.0.1:0"], &[]).says(
        1,
        &[
            "error[CHK0404]",
            "is in use by another process",
            "why   two nodes that write to the same log",
            "fix   stop the other node",
        ],
    );
}

#[test]
fn a_data_directory_that_cannot_be_is_said_with_the_fix() {
    let workplace = Workplace::with_file("");
    let run = workplace.run(&["start", "--bind", "127.0.0.1:0", "-d", "chronik.toml"], &[]);
    run.says(1, &["error[CHK0406]", "why   the node stores all of its data", "fix   chronik.toml is not a directory"]);
}

#[test]
fn a_data_directory_belongs_to_one_node_id() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &[], &[]);
    server.signal("TERM");
    assert_eq!(server.wait().1, Some(0));
    let run = workplace.run(&["start", "--bind", "127.0.0.1:0"], &[("CHRONIK_NODE_ID", "5")]);
    run.says(1, &["error[CHK0405]", "belongs to node 1", "why ", "fix   set node_id = 1"]);
}

#[test]
fn a_data_directory_without_its_identity_is_damaged() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &["-d", "data"], &[]);
    server.signal("TERM");
    assert_eq!(server.wait().1, Some(0));
    std::fs::remove_file(workplace.path().join("data/node.properties")).expect("the node wrote it");
    let run = workplace.run(&["start", "--bind", "127.0.0.1:0"], &[]);
    run.says(1, &["error[CHK0407]", "node.properties is missing"]);
}

#[test]
fn a_node_does_not_start_without_its_wal_dir() {
    let (workplace, variables) = (Workplace::new(), [("CHRONIK_STORAGE__WAL_DIR", "second")]);
    std::fs::create_dir(workplace.path().join("second")).expect("the directory is new");
    let server = Server::start(&workplace, &["-d", "data"], &variables);
    server.signal("TERM");
    assert_eq!(server.wait().1, Some(0));
    std::fs::rename(workplace.path().join("second"), workplace.path().join("away")).expect("the node has ended");
    let run = workplace.run(&["start", "-d", "data", "--bind", "127.0.0.1:0"], &variables);
    run.says(1, &["error[CHK0410]", "second", "why ", "fix "]);
}

#[test]
fn a_node_does_not_start_without_its_audit_file() {
    let run = Workplace::new().run(&["start", "--bind", "127.0.0.1:0"], &[("CHRONIK_AUDIT__FILE", "absent/audit.log")]);
    run.says(1, &["error[CHK0401]: cannot open the audit file absent/audit.log"]);
}

#[test]
fn descriptors_are_taken_as_far_as_the_system_allows() {
    let workplace = Workplace::new();
    let server = Server::start(&workplace, &[], &[]);
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", server.process.id())).expect("it runs");
    let line = limits.lines().find(|line| line.starts_with("Max open files")).expect("the limit");
    let words: Vec<&str> = line.split_whitespace().collect();
    assert_eq!(words[3], words[4], "the soft limit is the hard one: {line}");
}

/// With four descriptors, three of them taken, nobody gets an event queue.
#[test]
fn a_machine_that_refuses_a_process_its_means_is_told_from_a_broker_that_fails() {
    let workplace = Workplace::new();
    for (arguments, what, fix) in [
        (&["start", "--bind", "127.0.0.1:0"][..], "error[CHK0409]: the system could not create a thread or an event queue: ", "fix   check "),
        (&["start", "--dev", "--data-dir", "dev", "--first-ports", "23801:23811:23821:23831"], "error[CHK0409]: the system could not create a process or an event queue: ", "fix   check "),
        (&["cluster", "status", "-b", "127.0.0.1:1"], "error[CHK0409]: the operating system could not create an event queue: ", "fix   check "),
        (&["bench", "produce", "-b", "127.0.0.1:1"], "error[CHK0409]: ", "fix   check "),
    ] {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "ulimit -n 4 && exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_chronik-server")]).args(arguments);
        let run = Run::from(command.current_dir(workplace.path()).env_clear().output().expect("a shell runs"));
        run.says(1, &[what, "Too many open files", fix, "ulimit -n)"]);
    }
}

#[test]
fn the_service_manager_is_told_when_it_is_ready_and_when_it_stops() {
    let workplace = Workplace::new();
    let path = workplace.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    socket.set_read_timeout(Some(Duration::from_secs(30))).expect("a timeout");
    let told = || {
        let mut buffer = [0; 64];
        let length = socket.recv(&mut buffer).expect("a message");
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    };
    let server = Server::start(&workplace, &[], &[("NOTIFY_SOCKET", path.to_str().expect("text"))]);
    assert_eq!(told(), "READY=1");
    server.signal("TERM");
    assert_eq!(told(), "STOPPING=1");
    assert_eq!(server.wait().1, Some(0));
}

#[test]
fn a_signal_that_comes_during_the_start_is_not_lost() {
    let workplace = Workplace::new();
    let path = workplace.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    // The node says that it is ready before it serves. While nobody takes the message it stands there.
    let full = UnixDatagram::unbound().expect("a socket");
    full.set_nonblocking(true).expect("it can");
    while full.send_to(b"x", &path).is_ok() {}
    let server = Server::start(&workplace, &[], &[("NOTIFY_SOCKET", path.to_str().expect("text"))]);
    server.signal("TERM");
    socket.set_nonblocking(true).expect("it can");
    while socket.recv(&mut [0; 16]).is_ok() {}
    let (said, exit) = server.wait_at_most(Duration::from_secs(20));
    assert_eq!(exit, Some(0), "{said}");
}

#[test]
fn the_address_that_is_suggested_for_a_taken_port_is_accepted() {
    let workplace = Workplace::new();
    for (host, suggested) in [("127.0.0.1", "--bind 127.0.0.1:PORT\n"), ("[::1]", "--bind '[::1]:PORT'\n")] {
        let taken = std::net::TcpListener::bind(format!("{host}:0")).expect("a port");
        let address = taken.local_addr().expect("bound").to_string();
        let run = workplace.run(&["start", "--bind", &address], &[("CHRONIK_HTTP__ENABLED", "false")]);
        run.says(1, &["Another process uses this port", suggested]);
        let suggested = suggested.trim_start_matches("--bind ").trim().trim_matches('\'').replace("PORT", "9999");
        workplace.run(&["config", "check", "--bind", &suggested], &[]).says(0, &[]);
    }
}
