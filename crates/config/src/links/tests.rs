use super::*;
use crate::check_text;

const SITES: &str = "[cluster.datacenters]\nlocal = \"west\"\nremotes = [\"east\"]\nreplication_mode = \"async\"\n";
const LINK: &str = "[cluster.datacenters.links.east]\nbootstrap = [\"east1:9092\"]\n";
const PEERS: &str = "node_id = 1\npeers = [{ id = 1, kafka = \"a:1\", wal = \"a:2\", raft = \"a:3\" }, { id = 2, kafka = \"b:1\", wal = \"b:2\", raft = \"b:3\" }]\n";
const ALL_KEYS: &str = "client_config = \"east.properties\"\ntopics = [\"orders-?\"]\nexclude = [\"*-tmp\"]\n\
                        prefix = \"east.\"\nskip = [\"acls\", \"schemas\"]\nthrottle = \"50MiB\"\n\
                        sync_interval = \"1s\"\nmax_partitions = 7\n";

fn links(text: &str) -> Vec<LinkConfig> {
    let checked = check_text(text);
    assert!(checked.is_valid, "{:?}", checked.problems);
    checked.node.links
}

fn defaults() -> LinkConfig {
    LinkConfig {
        name: "east".into(),
        bootstrap: vec!["east1:9092".into()],
        client_config: None,
        selection: Selection {
            topics: vec!["*".into()],
            has_schemas: true,
            partitions_max: 50_000,
            ..Selection::default()
        },
        has_groups: true,
        has_acls: true,
        has_quotas: true,
        throttle_bytes_per_second: None,
        sync_interval: Duration::from_secs(5),
    }
}

#[test]
fn a_single_node_has_a_link_with_its_defaults_or_none() {
    assert_eq!(links(&format!("{SITES}{LINK}")), [defaults()]);
    assert_eq!(links(&format!("{SITES}{LINK}prefix = \"\"\nexclude = []\nskip = []\n")), [defaults()]);
    assert_eq!(links(&format!("cluster.max_level = 9\n{}", written_out(&format!("{SITES}{LINK}")))), [defaults()]);
    assert_eq!(links(SITES), []);
}

#[test]
fn every_key_reaches_the_link() {
    let expected = LinkConfig {
        client_config: Some("east.properties".into()),
        selection: Selection {
            topics: vec!["orders-?".into()],
            exclude: vec!["*-tmp".into()],
            prefix: "east.".into(),
            has_schemas: false,
            partitions_max: 7,
        },
        has_acls: false,
        throttle_bytes_per_second: Some(50 << 20),
        sync_interval: Duration::from_secs(1),
        ..defaults()
    };
    assert_eq!(links(&format!("{SITES}{LINK}{ALL_KEYS}")), [expected]);
    let skipping = links(&format!("{SITES}{LINK}skip = [\"groups\", \"quotas\"]\n"));
    assert_eq!(skipping, [LinkConfig { has_groups: false, has_quotas: false, ..defaults() }]);
}

/// Returns the values of `[cluster.datacenters]` as `check_text` writes them.
fn written_out(text: &str) -> String {
    let values = check_text(text).values.into_iter().filter(|(table, ..)| *table == "cluster.datacenters");
    values.map(|(table, name, value)| format!("{table}.{name} = {value}\n")).collect()
}

#[test]
fn a_cluster_with_links_has_no_site_and_hands_them_to_new_nodes() {
    let node = check_text(&format!("{PEERS}{SITES}{LINK}{ALL_KEYS}")).node;
    let cluster = node.cluster.expect("peers are listed");
    assert!(cluster.site.is_none() && !node.kafka.contains_key("chronik.commit"));
    assert_eq!(node.links.len(), 1);
    assert_eq!(links(&cluster.shared_settings), node.links);
}

#[test]
fn each_mistake_has_one_error_with_its_fix() {
    let with = |line: &str| format!("{SITES}{LINK}{line}\n");
    let changed = |from: &str, to: &str| with("").replace(from, to);
    let sync = changed("async", "sync").replace("[\"east\"]", "[\"east\", \"north\"]");
    let mistakes = [
        (with("topcs = []"), "unknown key `cluster.datacenters.links.east.topcs`", "rename it to `topics`"),
        (with("sasl_password = \"x\""), "unknown key", "name it in `client_config`"),
        (changed("bootstrap", "bootstrap_servers"), "unknown key", "rename it to `bootstrap`"),
        (changed("links", "link"), "unknown table", "rename it to `links`"),
        (changed("bootstrap = [\"east1:9092\"]", ""), "link `east` lacks `bootstrap`", "bootstrap = ["),
        (changed("links.east", "links"), "must be the table of a link", "one table for each link"),
        (format!("{SITES}links = 1\n"), "must be a table", "one table for each link"),
        (changed(":9092", ""), "has no port", "host:port"),
        (changed("east1", "0.0.0.0"), "cannot connect to 0.0.0.0:9092", "reaches a broker"),
        (changed("links.east", "links.eats"), "link `eats` is not among `remotes`", "add eats to `remotes`"),
        (changed("\"west\"", "\"east\""), "which is `local`", "correct `local`"),
        (changed("\"async\"", "\"asink\""), "is not one of sync, async", "async"),
        (SITES.replace("\"east\"", ""), "`remotes` is empty", "list the other"),
        (LINK.to_owned(), "needs `local`", "replication_mode = \"async\""),
        (format!("{PEERS}{sync}"), "links need `replication_mode = \"async\"`", "remove the links"),
        (with("prefix = \"east/\""), "cannot be part of a topic's name", "use letters"),
        (with("prefix = \"__e\""), "for internal topics", "begin it with a letter"),
        (with(&format!("prefix = \"{}\"", "e".repeat(101))), "has 101 characters", "at most 100"),
        (with("topics = [\".*\"]"), "not regular expressions", "write \"*\""),
        (with("exclude = [\"a,b\"]"), "cannot match the name of a topic", "an item of its own"),
        (with("skip = [\"group\"]"), "is not one of groups, acls", "did you mean `groups`?"),
        (with("throttle = 50"), "`throttle` of a link", "has no unit"),
        (with("max_partitions = 0"), "outside the range", "from 1 to"),
        (with("[cluster]\nmax_level = 8"), "`max_level` is 8", "raise it to 9"),
        (with("[replication]\nfollowers = [\"127.0.0.1:1\"]"), "one configured leader", "[[peers]]"),
    ];
    for (text, cause, fix) in mistakes {
        let mut errors = check_text(&text).problems;
        errors.retain(|problem| problem.starts_with("error["));
        assert!(matches!(&errors[..], [one] if one.contains(cause) && one.contains(fix)), "{text}\n{errors:#?}");
    }
}
