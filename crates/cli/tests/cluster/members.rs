//! The configuration of a cluster whose members change: its keys, the detected node ID, and a list that has shrunk.

use chronik_config::check_text;
use chronik_log::Identity;
use chronik_log::disk::RealDisk;

use crate::common::Workplace;
use crate::{CHECK, SHOW, peer, refused, shown, three};

/// Addresses for documentation (RFC 5737), which no machine has.
const ELSEWHERE: [&str; 3] = ["203.0.113.1", "203.0.113.2", "203.0.113.3"];

fn peers_at(hosts: [&str; 3]) -> String {
    [peer(1, hosts[0], 21000), peer(2, hosts[1], 21010), peer(3, hosts[2], 21020)].concat()
}

/// Returns a workplace whose data directory belongs to this node.
fn with_directory(file: &str, node_id: i32, founded_alone: bool) -> Workplace {
    let workplace = Workplace::with_file(file);
    let directory = workplace.path().join("data");
    std::fs::create_dir(&directory).expect("a directory can be made");
    let identity = Identity { cluster_id: "cluster".into(), node_id, directory_id: "directory".into(), founded_alone };
    identity.format(&RealDisk, &directory, true).expect("it is empty");
    workplace
}

#[test]
fn keys_of_membership_reach_the_broker() {
    let values = |keys: &str| {
        let checked = check_text(&three(&format!("node_id = 1\n{keys}")));
        assert_eq!(checked.problems, [""; 0]);
        let cluster = checked.node.cluster.expect("peers are listed");
        (cluster.voters_max, cluster.restore_copies_after_ms, cluster.move_bytes_per_second, cluster.finalize_after_ms)
    };
    assert_eq!(values(""), (5, Some(1_800_000), 64 << 20, None));
    let keys = "[raft]\nvoters = 3\n[replication]\nrestore_copies_after = \"never\"\nmove_throttle = \"2MiB\"\n\
                [cluster]\nfinalize_after = \"2s\"";
    assert_eq!(values(keys), (3, None, 2 << 20, Some(2000)));
}

#[test]
fn a_wrong_delay_is_refused_with_the_word_that_disables_it() {
    for value in ["\"off\"", "false", "0", "-1", "\"0s\""] {
        refused(&three(&format!("node_id = 1\nreplication.restore_copies_after = {value}")), &["\"never\""]);
    }
}

#[test]
fn a_new_node_gets_only_the_settings_that_all_nodes_share() {
    let shared = "replication_factor = 2\nraft.voters = 3\nreplication.restore_copies_after = \"never\"\n\
                  cluster.finalize_after = \"1h\"\ncluster.discovery.dns_service = \"c.svc\"\n\
                  storage.sync = \"interval\"\nkafka.\"num.partitions\" = 4\n";
    let own = "node_id = 1\nrack = \"west\"\ndata_dir = \"/srv\"\nstorage.disk_reserve = \"1GiB\"\n\
               node.addresses.raft = \"127.0.0.1:1\"\n";
    let checked = check_text(&three(&format!("{own}{shared}")));
    assert_eq!(checked.problems, [""; 0]);
    assert_eq!(checked.node.cluster.expect("peers are listed").shared_settings, shared);
}

#[test]
fn a_node_takes_the_id_of_the_peer_with_its_address() {
    let workplace = Workplace::with_file(&peers_at([ELSEWHERE[0], "127.0.0.1", ELSEWHERE[2]]));
    workplace.run(CHECK, &[]).says(0, &["this is node 2: its address 127.0.0.1:21012 belongs to this machine"]);
    assert_eq!(shown(&workplace.run(SHOW, &[]))["node"]["addresses"]["wal"], "0.0.0.0:21011");
    assert_eq!(shown(&workplace.run(SHOW, &[("CHRONIK_NODE_ID", "3")]))["node_id"], 3);
}

#[test]
fn no_peer_has_an_address_of_this_machine() {
    let what = "error[CHK0209]: `node_id` is not set, so this node could be any of [1, 2, 3]";
    let run = refused(&peers_at(ELSEWHERE), &[what, "no peer has a `raft` address", "set CHRONIK_NODE_ID=N"]);
    assert_eq!(run.stderr.matches("error[").count(), 1, "{}", run.stderr);
}

#[test]
fn the_address_to_listen_on_chooses_among_peers_on_one_machine() {
    let workplace = Workplace::with_file(&peers_at([ELSEWHERE[0], "127.0.0.2", "127.0.0.3"]));
    workplace.run(CHECK, &[]).says(3, &["could be any of [2, 3]", "--bind HOST:PORT"]);
    let bound = |address| workplace.run(&[CHECK, &["--bind", address]].concat(), &[]);
    bound("127.0.0.3").says(0, &["this is node 3"]);
    bound("0.0.0.0:21010").says(0, &["this is node 2"]);
    bound("127.0.0.3:21010").says(3, &["could be any of [2, 3]"]);
}

#[test]
fn a_data_directory_keeps_its_id() {
    let file = peers_at([ELSEWHERE[0], "127.0.0.1", ELSEWHERE[2]]);
    assert_eq!(shown(&with_directory(&file, 3, false).run(SHOW, &[]))["node_id"], 3);
    with_directory(&file, 7, false).run(SHOW, &[]).says(3, &["belongs to node 7, which is not among the peers"]);
}

#[test]
fn only_a_member_may_list_fewer_peers_than_a_new_cluster_needs() {
    let file = format!("node_id = 1\nreplication_factor = 3\nmin_insync_replicas = 2\n{}", peer(1, "a", 1));
    shown(&with_directory(&file, 1, false).run(SHOW, &[]));
    shown(&with_directory(&file.replace("replication_factor = 3", ""), 1, false).run(SHOW, &[]));
    with_directory(&file, 1, true).run(SHOW, &[]).says(3, &["has only one node", "above the number of nodes"]);
}
