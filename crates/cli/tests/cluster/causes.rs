//! A mistake gives one message, which names its cause.

use chronik_config::check_text;

const JOIN: &str = "replication_factor = 3\nmin_insync_replicas = 2\nrack = \"a\"\n\
                    [node.addresses]\nwal = \"127.0.0.1:9291\"\nraft = \"127.0.0.1:5001\"\n\
                    [cluster.discovery]\nmode = \"join\"\ninsecure = true\njoin = [\"a:5001\", \"b:5001\"]\n";
const SITES: &str = "[cluster.datacenters]\nlocal = \"a\"\nremotes = [\"b\", \"c\"]\nreplication_mode = \"async\"\n";

#[track_caller]
fn has_one_problem(text: &str, is_valid: bool, expected: &str) {
    let checked = check_text(text);
    assert!(matches!(&checked.problems[..], [one] if one.contains(expected)), "{text}\n{}", checked.problems.concat());
    assert_eq!(checked.is_valid, is_valid, "{text}");
}

#[test]
fn a_setting_that_cannot_be_read_causes_no_further_errors() {
    assert_eq!(check_text(JOIN).problems, [""; 0]);
    for (from, to, expected) in [
        ("\"join\"", "\"JOIN\"", "did you mean `join`?"),
        ("\"join\"", "true", "`cluster.discovery.mode`"),
        ("mode =", "mod =", "did you mean `mode`?"),
        ("mode = \"join\"", "", "set `mode` in [cluster.discovery] to \"join\""),
        ("cluster.discovery", "cluster.discovry", "unknown table"),
        ("join =", "joins =", "did you mean `join`?"),
        ("a:5001", "a", "for example `node1.example.com:5001`"),
        ("a:5001", "PLAINTEXT://a:5001", "remove `PLAINTEXT://`"),
        ("127.0.0.1:9291", "127.0.0.1", "for example `node1.example.com:9291`"),
    ] {
        has_one_problem(&JOIN.replace(from, to), false, expected);
    }
    has_one_problem("min_insync_replicas = 2\nreplication.followers = [\"a\"]", false, "has no port");
    has_one_problem(&super::three("node_id = \"1\""), false, "without quotes");
    has_one_problem("rack = \"a\"\n[[peer]]\nid = 1\n", false, "did you mean `peers`?");
}

#[test]
fn join_with_the_port_of_another_service_gets_a_warning() {
    for (address, service) in [("b:9092", "Kafka clients"), ("b:9291", "records"), ("b:6092", "HTTP")] {
        has_one_problem(
            &JOIN.replace("b:5001", address),
            true,
            &format!("{address} in `join` has the port for {service}"),
        );
    }
}

#[test]
fn each_asynchronous_site_without_a_link_is_named() {
    let link = |site| format!("links.{site}.bootstrap = [\"{site}:9092\"]\n");
    has_one_problem(SITES, true, "has no link for b, c: nothing is copied");
    has_one_problem(&format!("{SITES}{}", link("b")), true, "has no link for c:");
    assert_eq!(check_text(&format!("{SITES}{}{}", link("b"), link("c"))).problems, [""; 0]);
}
