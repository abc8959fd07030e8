//! One leader and followers without elections: what is configured, by which names, and what is refused.

mod common;

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use common::server::Server;
use common::{Run, Workplace};
use serde_json::{Value, json};

const CHECK: &[&str] = &["config", "check", "-c", "chronik.toml"];

#[track_caller]
fn shown(arguments: &[&str], variables: &[(&str, &str)], warnings: &[&str]) -> Value {
    let run = Workplace::new().run(&[&["config", "show", "-o", "json"], arguments].concat(), variables);
    run.says(0, warnings);
    serde_json::from_str::<Value>(&run.stdout).expect("JSON")["replication"].clone()
}

#[track_caller]
fn refused(file: &str, texts: &[&str]) {
    Workplace::with_file(file).run(CHECK, &[]).says(3, texts);
}

#[test]
fn both_parts_are_said_in_the_file_or_by_a_variable() {
    for file in [
        "min_insync_replicas = 2\n[replication]\nfollowers = [\"a.example:9291\", \"[::1]:9291\"]\nreplica_lag_max_ms = 500\n",
        "[replication]\nreceiver = \"0.0.0.0:9291\"\n",
    ] {
        Workplace::with_file(file).run(CHECK, &[]).says(0, &[]);
    }
    let leader = shown(&[], &[("CHRONIK_REPLICATION__FOLLOWERS", "a:1, b:2")], &[]);
    assert_eq!(leader["followers"], json!(["a:1", "b:2"]));
    let follower = shown(&[], &[("CHRONIK_REPLICATION__RECEIVER", "127.0.0.1:7")], &[]);
    assert_eq!(follower["receiver"], "127.0.0.1:7");
}

#[test]
fn earlier_names_are_honoured_with_a_warning() {
    let old = |name: &str| format!("warning[CHK0301]: {name} is an old name; it still works");
    for (name, value, key, wanted, instead) in [
        (
            "CHRONIK_REPLICATION_FOLLOWERS",
            "a:1,b:2",
            "followers",
            json!(["a:1", "b:2"]),
            "set CHRONIK_REPLICATION__FOLLOWERS=HOST:PORT,… instead",
        ),
        (
            "CHRONIK_WAL_RECEIVER_ADDR",
            "127.0.0.1:7",
            "receiver",
            json!("127.0.0.1:7"),
            "set CHRONIK_REPLICATION__RECEIVER=HOST:PORT",
        ),
        (
            "CHRONIK_WAL_RECEIVER_PORT",
            "7",
            "receiver",
            json!("0.0.0.0:7"),
            "set CHRONIK_REPLICATION__RECEIVER=HOST:PORT",
        ),
    ] {
        assert_eq!(shown(&[], &[(name, value)], &[&old(name), instead])[key], wanted, "{name}");
    }
    for (flag, value, key, wanted) in [
        ("--wal-followers", "a:1,b:2", "followers", json!(["a:1", "b:2"])),
        ("--wal-receiver", "127.0.0.1:7", "receiver", json!("127.0.0.1:7")),
    ] {
        let instead = format!("use `{key}` in [replication] of the file instead");
        assert_eq!(shown(&[flag, value], &[], &[&old(flag), &instead])[key], wanted, "{flag}");
    }
}

/// With peers the old name of a receiver means what it meant there.
#[test]
fn in_a_cluster_nobody_leads_everything() {
    let peers = ("CHRONIK_CLUSTER_PEERS", "localhost:1:2:3,localhost:4:5:6");
    let node_id = ("CHRONIK_NODE_ID", "1");
    let run = |name, value| Workplace::new().run(&["config", "check"], &[peers, node_id, (name, value)]);
    run("CHRONIK_WAL_RECEIVER_PORT", "2").says(0, &["CHRONIK_NODE__ADDRESSES__WAL=HOST:PORT"]);
    for (name, key) in [("CHRONIK_REPLICATION__FOLLOWERS", "followers"), ("CHRONIK_REPLICATION__RECEIVER", "receiver")]
    {
        run(name, "a:1").says(
            3,
            &[
                &format!("error[CHK0113]: `replication.{key}` applies only to a node without peers, but peers are listed"),
                "the nodes of a cluster elect their leaders",
                "remove the setting, or remove the list of peers",
            ],
        );
    }
}

#[test]
fn what_cannot_hold_together_is_refused_with_the_fix() {
    refused(
        "[replication]\nfollowers = [\"a:1\"]\nreceiver = \"0.0.0.0:9291\"\n",
        &[
            "error[CHK0113]: a node can have `replication.followers` or `replication.receiver`, not both",
            "a follower copies its leader and does not replicate further",
            "on the leader, remove `receiver`",
        ],
    );
    refused(
        "replication_factor = 3\n[replication]\nfollowers = [\"a:1\"]\n",
        &[
            "error[CHK0113]: `replication_factor` has no effect on a leader with `followers`",
            "every follower holds a replica of every partition",
        ],
    );
    refused(
        "[kafka]\n\"chronik.commit\" = \"quorum\"\n[replication]\nfollowers = [\"a:1\"]\n",
        &["error[CHK0113]: `chronik.commit` cannot be `quorum` with one configured leader", "[[peers]]"],
    );
    let once = Workplace::with_file("replication_factor = 3\n[replication]\nfollowers = [\"a:1\"]\n").run(CHECK, &[]);
    assert_eq!(once.stderr.matches("error[").count(), 1, "one thing is told once: {}", once.stderr);
    refused(
        "min_insync_replicas = 3\n[replication]\nfollowers = [\"a:1\"]\n",
        &["error[CHK0210]: min_insync_replicas 3 is above the replication factor, which is 2"],
    );
}

#[test]
fn followers_that_nobody_could_find_are_refused() {
    let listed = |followers: &str| {
        format!("[node.addresses]\nkafka = \"127.0.0.1:9092\"\n[replication]\nfollowers = [{followers}]\n")
    };
    for (followers, what, fix) in [
        (
            "\"0.0.0.0:9291\"",
            "error[CHK0111]: cannot connect to a follower at 0.0.0.0:9291: 0.0.0.0 is a wildcard",
            "write the name or address of the follower's machine",
        ),
        (
            "\"a:0\"",
            "error[CHK0111]: cannot connect to a follower at a:0: port 0 is not a port to connect to",
            "the port of its `receiver`",
        ),
        ("\"a:1\", \"a:1\"", "error[CHK0206]: the follower a:1 is listed twice", "remove one of them"),
        (
            "\"localhost:9092\"",
            "error[CHK0113]: the follower localhost:9092 is this node itself",
            "on another machine or another port",
        ),
        (
            "",
            "error[CHK0106]: `replication.followers`: the list is empty",
            "give at least one address, or remove the key",
        ),
        ("\"a\"", "error[CHK0106]: `replication.followers`: `a` has no port", "host:port"),
        ("7", "error[CHK0103]: `replication.followers`: expected host:port, found a whole number", "in quotes"),
    ] {
        refused(&listed(followers), &[what, fix]);
    }
}

#[test]
fn a_receiver_has_a_port_of_its_own() {
    refused(
        "[replication]\nreceiver = \"0.0.0.0:0\"\n",
        &[
            "error[CHK0112]: `replication.receiver` needs a fixed port",
            "write the port that `followers` on the leader has for this node",
        ],
    );
    refused(
        "[replication]\nreceiver = \"0.0.0.0:9092\"\n",
        &["error[CHK0205]: port conflict on 9092", "replication.receiver = 0.0.0.0:9092"],
    );
}

#[test]
fn a_follower_that_has_lost_its_leader_says_so() {
    let free_port = || TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("bound");
    let (receiver, http) = (free_port().to_string(), free_port().to_string());
    let (leading, following) = (Workplace::new(), Workplace::new());
    let leader = Server::start(&leading, &[], &[("CHRONIK_REPLICATION__FOLLOWERS", &receiver)]);
    let variables = [
        ("CHRONIK_REPLICATION__RECEIVER", receiver.as_str()),
        ("CHRONIK_HTTP__ENABLED", "true"),
        ("CHRONIK_NODE__ADDRESSES__HTTP", &http),
    ];
    let mut follower = Server::start(&following, &[], &variables);
    let at = format!("127.0.0.1:{}", follower.port);
    let status = || following.run(&["cluster", "status", "-b", &at], &[]);
    let at_leader = format!("127.0.0.1:{}", leader.port);
    leading.run(&["topic", "create", "t", "-b", &at_leader], &[]).says(0, &[]);
    let healthy = until_healthy(status);
    assert!(healthy.stdout.starts_with("HEALTHY") && healthy.stdout.contains("  follower "), "{}", healthy.stdout);

    drop(leader);
    let lost_at = Instant::now();
    let said = follower.until_said("no contact with the leader for 5 s");
    assert!(said.contains("Start the leader"), "{said}");
    assert!(lost_at.elapsed() < Duration::from_secs(20));
    let lost = status();
    lost.says(10, &[]);
    for text in ["UNAVAILABLE", "  follower ", " ! no contact with the leader for ", "-> start the leader"] {
        assert!(lost.stdout.contains(text), "not said: {text}\n{}", lost.stdout);
    }
    let ready = answer(&http, "/readyz");
    assert_eq!((&ready["status"], &ready["warnings"][0]["code"]), (&json!("ready"), &json!("LEADER_UNREACHABLE")));
    let cluster = answer(&http, "/api/v1/cluster");
    assert_eq!((&cluster["verdict"], &cluster["metadata"]["leader"]), (&json!("UNAVAILABLE"), &Value::Null), "{cluster:#}");
    assert_eq!(cluster["problems"][0]["code"], "LEADER_UNREACHABLE", "{cluster:#}");
    assert_eq!(cluster["offline_partitions"], 0, "{cluster:#}");

    let _leader = Server::start(&leading, &[], &[("CHRONIK_REPLICATION__FOLLOWERS", &receiver)]);
    follower.until_said("the leader is back");
    until_healthy(status);
}

/// Waits until the follower has copied the metadata, with its one topic.
#[track_caller]
fn until_healthy(status: impl Fn() -> Run) -> Run {
    let start = Instant::now();
    loop {
        let run = status();
        let is_copied = run.stdout.contains(" 1 topic,");
        if (run.exit == Some(0) && is_copied) || start.elapsed() > Duration::from_secs(20) {
            run.says(0, &[]);
            return run;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn answer(address: &str, path: &str) -> Value {
    let mut connection = TcpStream::connect(address).expect("it listens");
    write!(connection, "GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n").expect("it reads");
    let mut answer = String::new();
    connection.read_to_string(&mut answer).expect("it answers");
    let (_, body) = answer.split_once("\r\n\r\n").expect("a body");
    serde_json::from_str(body).expect("JSON")
}
