use super::*;
use crate::file;
use crate::load::lay;

const JOIN: &str = "mode = \"join\"\njoin = [\"n1:5011\", \"n2:5012\"]";
const AGENT: &str = "mode = \"consul\"\nurl = \"http://127.0.0.1:8500\"";
const REMOTE: &str = "mode = \"etcd\"\nurl = \"http://gone:2379,http://n1:2379\"";

/// The machine `n2`, with the addresses 10.0.0.2 and 172.17.0.1.
fn machine() -> Machine {
    Machine {
        resolve: |host, port| {
            let ip = host.strip_prefix('n').map_or(host.to_owned(), |number| format!("10.0.0.{number}"));
            ip.parse().map(|ip| vec![SocketAddr::new(ip, port)]).map_err(|_| "no such host".to_owned())
        },
        is_local: |ip| ["10.0.0.2", "172.17.0.1"].contains(&ip.to_string().as_str()),
        route: |target| Some(if target.ip().is_loopback() { target.ip() } else { IpAddr::from([10, 0, 0, 2]) }),
        interfaces: ["10.0.0.2", "172.17.0.1"].map(|ip| ip.parse().unwrap()).into(),
        host_name: "chronik-4".to_owned(),
        stored_host: None,
    }
}

fn completed(machine: &Machine, discovery: &str, more: &str) -> Result<Settings, String> {
    let (mut settings, problems) = lay(vec![file::parse("f", &format!("[cluster.discovery]\n{discovery}\n{more}"))]);
    assert!(problems.is_empty(), "{problems:?}");
    complete(&mut settings, machine).map(|()| settings).map_err(|problem| problem.to_string())
}

/// Returns the advertised `kafka`, `wal` and `raft` addresses.
fn advertised(machine: &Machine, discovery: &str, more: &str) -> String {
    let settings = completed(machine, discovery, more).unwrap();
    [&ADVERTISE_KAFKA, &ADVERTISE_WAL, &ADVERTISE_RAFT].map(|key| text(&settings, key).unwrap()).join(" ")
}

#[test]
fn a_founder_takes_its_entry_of_the_list() {
    assert_eq!(advertised(&machine(), JOIN, ""), "n2:9092 n2:9291 n2:5012");
    assert_eq!(text(&completed(&machine(), JOIN, "").unwrap(), &LISTEN_RAFT).unwrap(), "0.0.0.0:5012");
    let for_clients = "[node.advertise]\nkafka = \"localhost:9093\"";
    assert_eq!(advertised(&machine(), JOIN, for_clients), "localhost:9093 n2:9291 n2:5012");
}

#[test]
fn nodes_on_one_machine_are_told_apart_by_their_port() {
    let join = "mode = \"join\"\njoin = [\"n2:1\", \"n2:2\"]";
    assert!(
        completed(&machine(), join, "").unwrap_err().contains("n2:1 and n2:2 in `join` both belong to this machine")
    );
    assert_eq!(advertised(&machine(), join, "[node.addresses]\nraft = \"0.0.0.0:2\""), "n2:9092 n2:9291 n2:2");
}

#[test]
fn any_other_node_takes_the_route_to_a_node_or_a_remote_registry() {
    for discovery in ["mode = \"join\"\njoin = [\"n1:5011\"]", REMOTE] {
        assert_eq!(advertised(&machine(), discovery, ""), "10.0.0.2:9092 10.0.0.2:9291 10.0.0.2:5001");
    }
}

#[test]
fn with_a_local_agent_the_machine_needs_one_address_or_a_setting() {
    assert!(completed(&machine(), AGENT, "").unwrap_err().contains("several addresses: [10.0.0.2, 172.17.0.1]"));
    assert_eq!(advertised(&machine(), AGENT, "[node.advertise]\nkafka = \"n2:1\""), "n2:1 n2:9291 n2:5001");
    let with = |ips: &[&str]| Machine { interfaces: ips.iter().map(|ip| ip.parse().unwrap()).collect(), ..machine() };
    assert!(advertised(&with(&["fd00::2", "10.0.0.2"]), AGENT, "").ends_with(" 10.0.0.2:5001"));
    assert_eq!(text(&completed(&with(&["fd00::2"]), AGENT, "").unwrap(), &LISTEN_RAFT).unwrap(), "[::]:5001");
}

#[test]
fn a_member_keeps_its_host_while_the_machine_has_it() {
    let stored = |host: &str| Machine { stored_host: Some(host.to_owned()), ..machine() };
    for discovery in [AGENT, REMOTE] {
        assert!(advertised(&stored("172.17.0.1"), discovery, "").ends_with(" 172.17.0.1:5001"));
    }
    assert!(advertised(&stored("10.0.0.9"), REMOTE, "").ends_with(" 10.0.0.2:5001"));
    let without_dns = Machine { resolve: |_, _| Err("no answer".to_owned()), ..stored("n2") };
    assert!(advertised(&without_dns, JOIN, "").ends_with(" n2:5012"));
}

#[test]
fn a_moved_member_does_not_take_the_address_for_clients_while_its_registry_does_not_resolve() {
    let (gone, for_clients) = ("mode = \"etcd\"\nurl = \"http://gone:2379\"", "[node.advertise]\nkafka = \"proxy:1\"");
    let moved = Machine { stored_host: Some("10.0.0.9".to_owned()), ..machine() };
    let problem = completed(&moved, gone, for_clients).unwrap_err();
    assert!(problem.contains("gone does not resolve") && problem.contains("set `raft` in"), "{problem}");
    let with_one_address = Machine { interfaces: vec![IpAddr::from([10, 0, 0, 2])], ..moved };
    assert_eq!(advertised(&with_one_address, gone, for_clients), "proxy:1 10.0.0.2:9291 10.0.0.2:5001");
}

#[test]
fn a_pod_has_its_name_and_the_number_after_its_ordinal() {
    let dns = "mode = \"dns\"\ndns_service = \"c.svc.\"";
    assert!(advertised(&machine(), dns, "").ends_with(" chronik-4.c.svc:5001"));
    assert_eq!(completed(&machine(), dns, "").unwrap().integer(&NODE_ID), 5);
    let laptop = Machine { host_name: "laptop".to_owned(), ..machine() };
    assert!(completed(&laptop, dns, "").unwrap_err().contains("laptop.c.svc is not the name of a pod"));
}

#[test]
fn the_route_to_the_peers_gives_the_host() {
    let host = |hosts: &[&str], machine| towards(hosts, &machine).map_err(|problem| problem.to_string());
    assert_eq!(host(&["gone", "127.0.0.1", "n3"], machine()).unwrap(), "10.0.0.2");
    assert_eq!(host(&["a.localhost", "127.0.0.1"], machine()).unwrap(), "127.0.0.1");
    assert!(host(&["gone", "127.0.0.1"], machine()).unwrap_err().contains("--advertise HOST"));
    assert_eq!(host(&["gone"], Machine::example(machine().resolve)).unwrap(), "192.0.2.1");
    let stored = |host: &str| Machine { stored_host: Some(host.to_owned()), ..machine() };
    assert_eq!(host(&["gone"], stored("172.17.0.1")).unwrap(), "172.17.0.1");
    assert_eq!(host(&["n3"], stored("10.0.0.9")).unwrap(), "10.0.0.2", "the machine has a new address");
}
