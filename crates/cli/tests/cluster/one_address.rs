//! Peers that are listed with one address each.

use serde_json::json;

use super::{CHECK, SHOW, Workplace};

#[test]
fn peers_with_one_address_take_the_other_ports_from_the_node() {
    let own = "node_id = 2\n[node.addresses]\nkafka = \"0.0.0.0:19092\"\n";
    let older = |fields: &str| {
        format!("{own}[cluster.peers]\nnodes = [{{ id = 1, addr = \"a:7\" }}, {{ id = 2, {fields} }}]\n")
    };
    for (file, [kafka, raft]) in [
        (format!("{own}[[peers]]\nid = 1\nraft = \"a:7\"\n[[peers]]\nid = 2\nraft = \"b:7\"\n"), ["b:19092", "b:7"]),
        (older("addr = \"b:7\""), ["b:19092", "b:7"]),
        (older("addr = \"b:19092\", raft_port = 8"), ["b:19092", "b:8"]),
        (older("addr = \"b:9092\""), ["b:9092", "b:5001"]),
    ] {
        let run = Workplace::with_file(&file).run(SHOW, &[]);
        run.says(0, &[]);
        let shown: serde_json::Value = serde_json::from_str(&run.stdout).expect("JSON");
        assert_eq!(shown["node"]["advertise"], json!({ "kafka": kafka, "wal": "b:9291", "raft": raft }), "{file}");
        assert_eq!(shown["node"]["addresses"]["wal"], "0.0.0.0:9291");
    }
    Workplace::with_file(&older("addr = \"b:7\""))
        .run(CHECK, &[])
        .says(0, &["[[peers]]\n      id = 1\n      raft = \"a:7\"\n"]);
}
