//! The configuration of a node without `[[peers]]`.

use serde_json::json;

use super::{refused, show, three};

const JOIN: &str = "mode = \"join\"\njoin = [\"127.0.0.1:5001\", \"127.0.0.1:5002\"]";
const CONSUL: &str = "mode = \"consul\"\nurl = \"http://127.0.0.1:8500\"\nservice = \"c\"\nexpect = 3";
const ETCD: &str = "mode = \"etcd\"\nurl = \"http://127.0.0.1:2379\"\nprefix = \"/c\"\nexpect = 3";
const DNS: &str = "mode = \"dns\"\ndns_service = \"c.svc\"\ndns_server = \"127.0.0.1:53\"\nexpect = 3";

fn file(discovery: &str) -> String {
    format!("[node.advertise]\nraft = \"c-1.c.svc:5002\"\n[cluster.discovery]\n{discovery}\n")
}

#[test]
fn a_node_without_peers_completes_its_addresses() {
    for discovery in [JOIN, CONSUL, ETCD, DNS] {
        let shown = show(&file(discovery), &[]);
        let advertised = json!({ "kafka": "c-1.c.svc:9092", "wal": "c-1.c.svc:9291", "raft": "c-1.c.svc:5002" });
        assert_eq!(shown["node"]["advertise"], advertised, "{discovery}");
        assert_eq!(shown["node"]["addresses"]["raft"], "0.0.0.0:5002");
    }
    assert_eq!(show(&file(DNS), &[])["node_id"], 2);
}

#[test]
fn the_default_replicas_follow_the_founders() {
    let factor =
        |discovery: &str| chronik_config::check_text(&file(discovery)).node.kafka["default.replication.factor"].clone();
    assert_eq!([JOIN, CONSUL, "mode = \"join\"\njoin = [\"a:1\"]"].map(factor), ["2", "3", "3"]);
}

#[test]
fn missing_and_unused_keys_are_named() {
    refused(&file("mode = \"join\""), &["error[CHK0115]: `mode = \"join\"` without a peers list needs `join`"]);
    refused(&file("mode = \"etcd\""), &["needs `expect`", "needs `url`", "needs `prefix`"]);
    refused(&file("mode = \"dns\"\ndns_service = \"c.svc\""), &["needs `expect`"]);
    refused(&file(&format!("{JOIN}\nexpect = 3")), &["error[CHK0113]: `cluster.discovery.expect` has no effect with"]);
    refused(&file(&format!("{CONSUL}\nuser = \"u\"")), &["`cluster.discovery.user` has no effect", "the mode etcd"]);
    refused(&file(&format!("{ETCD}\nuser = \"u\"")), &["it needs a password", "set `password_file`"]);
    refused(
        &three(&format!("node_id = 1\n[cluster.discovery]\n{JOIN}")),
        &["finds the nodes, but peers are listed too"],
    );
    refused(
        &three(&format!("node_id = 1\n[cluster.discovery]\n{DNS}")),
        &["has no effect on a node with a peers list"],
    );
    refused(&file(&format!("{JOIN}\n[replication]\nfollowers = [\"a:1\"]")), &["does not apply to a cluster"]);
}

#[test]
fn values_that_cannot_work_are_refused() {
    refused(&file(&JOIN.replace("5002", "5001")), &["127.0.0.1:5001 is listed twice"]);
    refused(&file(&JOIN.replace("127.0.0.1:5002", "0.0.0.0:5002")), &["0.0.0.0:5002 is no address to connect to"]);
    refused(&file(&CONSUL.replace("expect = 3", "expect = 1")), &["error[CHK0105]"]);
    refused(&file(&CONSUL.replace("http://", "")), &["it is not a URL that begins with http://"]);
    refused(&file(&CONSUL.replace("\"c\"", "\"a/b\"")), &["it is not the name of a service"]);
    refused(&file(&format!("{CONSUL}\ntoken_file = \"absent\"")), &["error[CHK0102]: cannot use absent"]);
    refused(&file(&format!("{}\nca_file = \"absent\"", ETCD.replace("http", "https"))), &["cannot use absent"]);
    let wildcard = file("mode = \"join\"\njoin = [\"127.0.0.1:5002\"]").replace("c-1.c.svc", "0.0.0.0");
    refused(&wildcard, &["other nodes cannot connect to 0.0.0.0:5002"]);
    refused(&format!("node_id = 7\n{}", file(DNS)), &["`node_id` is 7, but this is pod 1"]);
    let run = refused(&file(&ETCD.replace("http://", "http://u:pencil@")), &["it has a user or a password"]);
    assert!(!run.stderr.contains("pencil"));
}
