//! `start --dev`: a whole cluster by one command, and what is left of it afterwards.

mod common;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use common::Workplace;
use common::dev::{Dev, runs, signal};
use serde_json::Value;

#[test]
fn a_cluster_lives_loses_a_node_and_is_gone_with_its_data() {
    let workplace = Workplace::new();
    let mut dev = Dev::start(&workplace, &[]);
    assert_eq!(dev.nodes.len(), 3, "{}", dev.said);
    assert!(dev.said.contains("cluster of 3 on this machine"), "{}", dev.said);
    assert!(dev.said.contains("1 | ") && dev.said.contains("3 | "), "each node's log has its number: {}", dev.said);
    let directory = dev.nodes[0].data.parent().expect("it is within another").to_owned();
    assert!(directory.starts_with(workplace.path()) && directory.join("cluster.toml").exists());

    // Any of them tells, also through the file, also where the first of the list is dead.
    for node in &dev.nodes {
        let run = workplace.run(&["cluster", "status", "-b", &node.kafka], &[]);
        run.says(0, &[]);
        assert!(run.stdout.starts_with("HEALTHY  cluster "), "{}", run.stdout);
    }
    let file = directory.join("cluster.toml");
    workplace.run(&["cluster", "status", "--config", &file.display().to_string()], &[]).says(0, &[]);

    signal("KILL", dev.nodes[2].pid);
    dev.until_said("node 3 has stopped: signal: 9");
    dev.until_said("the other nodes continue. To start node 3 again: CHRONIK_NODE_ID=3 ");
    let run = status_when(&workplace, &dev.addresses(), "down");
    let file_run = workplace.run(&["cluster", "status", "-c", &file.display().to_string()], &[]);
    file_run.says(10, &[&format!("{} (node 3) cannot be reached: connection refused", dev.nodes[2].kafka)]);
    for text in ["DEGRADED  cluster ", "3 nodes, 1 not up", "DOWN", "PROBLEMS\n ! node 3 is down", "   -> start node 3"]
    {
        assert!(file_run.stdout.contains(text), "not said: {text}\n{}", file_run.stdout);
    }
    let third = &run["nodes"][2];
    assert_eq!((&third["id"], &third["leaders"], &third["log_bytes"]), (&3.into(), &0.into(), &Value::Null));
    assert_eq!(run["problems"][0]["code"], "NODE_DOWN");

    // The terminal is closed; Ctrl-C and SIGTERM do the same.
    signal("HUP", dev.process.id());
    let nodes: Vec<u32> = dev.nodes.iter().map(|node| node.pid).collect();
    let (status, rest) = dev.wait();
    assert_eq!(status.code(), Some(0), "{rest}");
    assert!(!directory.exists(), "the data are gone");
    assert!(!nodes.into_iter().any(runs), "nobody is left");
}

#[test]
fn what_is_left_of_a_cluster_is_found_and_says_how_much_that_is() {
    let workplace = Workplace::new();
    let dev = Dev::start(&workplace, &[]);
    signal("KILL", dev.nodes[0].pid);
    // Its port takes connections until the last of its threads has ended.
    while runs(dev.nodes[0].pid) {
        std::thread::sleep(Duration::from_millis(5));
    }
    // The node of the only address that would be asked is dead: the others are known by the file that they run with.
    let without_address = [("CHRONIK_BIND", dev.nodes[0].kafka.as_str())];
    let run = workplace.run(&["cluster", "status"], &without_address);
    run.says(10, &[&format!("{} (node 1) cannot be reached: connection refused", dev.nodes[0].kafka)]);

    signal("STOP", dev.nodes[2].pid);
    let begun = Instant::now();
    let is_lost = |document: &Value| {
        assert!(begun.elapsed() < Duration::from_secs(60), "the loss is not told: {document:#}");
        let title = document["problems"][0]["title"].as_str().unwrap_or_default();
        title.starts_with("no metadata leader") && title.contains("1 of 3 nodes available")
    };
    let by_client = loop {
        let run = workplace.run(&["cluster", "status", "-b", &dev.nodes[1].kafka, "-o", "json"], &[]);
        let document: Value = serde_json::from_str(&run.stdout).expect("JSON");
        if is_lost(&document) {
            break document;
        }
    };
    assert_eq!(
        by_client["problems"][0]["fix"],
        "start node 1, and check the log of node 3, which is running but does not answer; 2 of 3 nodes must be up. \
         Only if the disks of a majority are lost: chronik-server cluster recover"
    );
    let by_itself = loop {
        let document = clusterz(&dev.nodes[1].kafka);
        if is_lost(&document) {
            break document;
        }
        std::thread::sleep(Duration::from_millis(50));
    };
    assert_eq!((&by_itself["verdict"], &by_itself["nodes"][1]["state"]), (&"UNAVAILABLE".into(), &"up".into()));
    assert!(by_itself["metadata"]["leaderless_ms"].as_u64().is_some(), "{by_itself:#}");
    signal("CONT", dev.nodes[2].pid);
}

#[test]
fn a_refused_change_and_a_missing_metadata_leader_have_different_codes() {
    let workplace = Workplace::new();
    let dev = Dev::start(&workplace, &[]);
    let first = dev.nodes[0].kafka.as_str();
    let run = workplace.run(&["cluster", "remove-node", "3", "--force", "--yes", "-b", first], &[]);
    run.says(7, &["error[CHK0513]: node 3 cannot be removed"]);

    signal("KILL", dev.nodes[1].pid);
    signal("KILL", dev.nodes[2].pid);
    let begun = Instant::now();
    loop {
        let run = workplace.run(&["cluster", "list-nodes", "--timeout", "2s", "-b", first], &[]);
        if run.exit == Some(10) || begun.elapsed() > Duration::from_secs(60) {
            return run.says(10, &["error[CHK0515]: no metadata leader has answered"]);
        }
    }
}

/// The HTTP answer of the node with this address for clients, at the port that `Dev` gives it.
fn clusterz(kafka: &str) -> Value {
    let port: u16 = kafka.rsplit_once(':').expect("an address").1.parse().expect("a port");
    let mut connection = TcpStream::connect(("127.0.0.1", port + 9)).expect("it listens");
    connection.write_all(b"GET /clusterz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").expect("it reads");
    let mut answer = String::new();
    connection.read_to_string(&mut answer).expect("text");
    serde_json::from_str(answer.split_once("\r\n\r\n").expect("headers end").1).expect("JSON")
}

#[test]
fn the_nodes_go_with_the_process_that_started_them_and_kept_data_stay() {
    let workplace = Workplace::new();
    let mut dev = Dev::start(&workplace, &["--data-dir", "kept", "--nodes", "2"]);
    assert!(dev.said.contains("(kept)"), "{}", dev.said);
    let nodes: Vec<u32> = dev.nodes.iter().map(|node| node.pid).collect();
    assert!(nodes.iter().all(|pid| runs(*pid)));
    dev.process.kill().expect("it can be killed");
    let begun = Instant::now();
    while nodes.iter().any(|pid| runs(*pid)) {
        assert!(begun.elapsed() < Duration::from_secs(20), "nodes outlive the process that started them");
        std::thread::sleep(Duration::from_millis(20));
    }
    drop(dev);

    // On the same data it is the same cluster, and it stops in good order.
    let again = Dev::start(&workplace, &["--data-dir", "kept", "--nodes", "2", "--keep"]);
    signal("TERM", again.process.id());
    let (status, rest) = again.wait();
    assert_eq!(status.code(), Some(0), "{rest}");
    assert!(rest.contains("1 | ") && rest.contains(" stopped"), "{rest}");
    assert!(rest.contains("the data is kept in "), "{rest}");
    assert!(workplace.path().join("kept/node-2").exists());
}

#[test]
fn what_does_not_go_together_is_refused() {
    let refused = |arguments: &[&str], exit: i32, texts: &[&str]| {
        Workplace::new().run(&[&["start"], arguments].concat(), &[]).says(exit, texts);
    };
    refused(&["--nodes", "3"], 2, &["--dev"]);
    refused(&["--keep"], 2, &["--dev"]);
    refused(&["--dev", "--nodes", "1"], 2, &["2..=9"]);
    refused(&["--dev", "-c", "x"], 2, &["--config"]);
    refused(&["--dev", "--advertise", "x"], 2, &["--advertise"]);
    refused(
        &["--dev", "--kafka-port", "1"],
        3,
        &["error[CHK0113]: --kafka-port cannot be used with --dev", "--first-ports"],
    );
    refused(
        &["--dev", "--bind", "127.0.0.1:9"],
        3,
        &["error[CHK0112]: --bind 127.0.0.1:9 has a port", "--first-ports"],
    );
    refused(&["--dev", "--bind", "0.0.0.0"], 3, &["error[CHK0112]: --bind 0.0.0.0 is a wildcard"]);
    refused(&["--dev", "--bind", "a:b:c"], 3, &["error[CHK0112]: --bind: `a:b:c` has more than one colon", "give a host without a port"]);
    refused(
        &["--dev", "--data-dir", "/dev/null"],
        1,
        &["error[CHK0406]: cannot create the data directory: ", "give a writable directory: --data-dir DIR"],
    );
    refused(&["--dev", "--first-ports", "1:2:3"], 3, &["error[CHK0106]: --first-ports: `1:2:3` is not four ports"]);
    refused(&["--dev", "--first-ports", "1:2:3:0"], 3, &["KAFKA:WAL:RAFT:HTTP"]);
    refused(&["--dev", "--first-ports", "65534:2:5:9"], 3, &["error[CHK0105]: the port numbers of the last nodes"]);
    refused(
        &["--dev", "--first-ports", "20000:20001:20010:20020"],
        3,
        &["error[CHK0206]: two peers share the address 127.0.0.1:20001"],
    );
}

#[test]
fn a_file_of_somebody_elses_is_not_written_over() {
    let workplace = Workplace::new();
    let file = workplace.path().join("cluster.toml");
    for (text, what) in [
        ("precious = 1\n", "cluster.toml exists and was not created by --dev"),
        (
            "# Made by `chronik-server start --dev`: CHRONIK_NODE_ID says which of the nodes one is.\n[[peers]]\n",
            "belongs to a cluster of 1 nodes",
        ),
    ] {
        std::fs::write(&file, text).expect("a file can be written");
        workplace
            .run(&["start", "--dev", "--data-dir", "."], &[])
            .says(3, &[what, "give another directory: --data-dir DIR"]);
        assert_eq!(std::fs::read_to_string(&file).expect("it is there"), text);
    }
}

/// The document, once a node is in this state.
fn status_when(workplace: &Workplace, addresses: &str, state: &str) -> Value {
    let begun = Instant::now();
    loop {
        let run = workplace.run(&["cluster", "status", "-b", addresses, "-o", "json"], &[]);
        let document: Value = serde_json::from_str(&run.stdout).expect("JSON");
        if document["nodes"].as_array().is_some_and(|nodes| nodes.iter().any(|node| node["state"] == state)) {
            assert_eq!(run.exit, Some(10));
            return document;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "never {state}: {document:#}");
    }
}
