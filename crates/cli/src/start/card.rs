//! The start card: where the node is, in the words a newcomer needs next. Then the log begins.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use chronik_config::Address;
use chronik_node::{Advertise, Config, HostPort, OneLeader, Part, SyncPolicy};

use crate::version::VERSION;

/// Facts about a node that is ready.
pub(crate) struct Card {
    /// Where the node listens.
    pub(crate) listening: String,
    /// The address to give to a client.
    pub(crate) connect: String,
    /// The address that clients get from the node.
    pub(crate) advertised: String,
    /// The clients that may connect.
    pub(crate) access: Vec<String>,
    /// The commands to try need a client configuration.
    pub(crate) is_secured: bool,
    /// Where the other nodes find this one; none for a single node.
    pub(crate) nodes: Option<String>,
    /// One line for each link to another cluster.
    pub(crate) links: Vec<String>,
    /// Where health and metrics are, or why not; empty for nothing to tell.
    pub(crate) http: String,
    /// The URL of the console, if it is served.
    pub(crate) console: Option<String>,
    pub(crate) data_dir: String,
    pub(crate) data_dirs: Vec<String>,
    pub(crate) sync: String,
    pub(crate) mode: String,
    /// Nothing can be written here.
    pub(crate) is_read_only: bool,
    pub(crate) source: String,
}

impl Card {
    /// `listening` are the addresses as the system gave them.
    pub(crate) fn new(config: &Config, listening: &[SocketAddr], cluster_id: &str, source: String) -> Card {
        let connect = connect_address(config, listening);
        Card {
            listening: listening.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
            advertised: match &config.advertise {
                Advertise::Fixed { .. } => connect.clone(),
                Advertise::FollowConnection => "the address that each client connected to".to_owned(),
            },
            connect,
            access: super::access::lines(config),
            is_secured: config.security.protocol != chronik_security::Protocol::Plaintext,
            nodes: nodes(config),
            links: links(config),
            http: String::new(),
            console: None,
            data_dir: absolute(&config.data_dir),
            data_dirs: config.data_dirs.iter().map(|directory| absolute(directory)).collect(),
            sync: match config.sync {
                SyncPolicy::Commit => "acknowledged records are on disk".to_owned(),
                SyncPolicy::Interval => format!("synced every {} ms", config.sync_interval_ms),
            },
            mode: match (&config.cluster, &config.one_leader) {
                (Some(cluster), _) if cluster.discovery.is_some() => format!("node {}, cluster {cluster_id}", config.node_id),
                (Some(cluster), _) => format!("node {} of {}, cluster {cluster_id}", config.node_id, cluster.peers.len()),
                (None, None) => format!("single node {}, cluster {cluster_id}", config.node_id),
                (None, Some(OneLeader { part: Part::Leads { .. }, .. })) => format!("leader, node {}, cluster {cluster_id}", config.node_id),
                (None, Some(OneLeader { part: Part::Follows { .. }, .. })) => {
                    format!("read-only follower, node {}, cluster {cluster_id}", config.node_id)
                }
            },
            is_read_only: config.follows(),
            source,
        }
    }

    /// The card as text, one fact per line.
    pub(crate) fn text(&self) -> String {
        let mut text = format!("Chronik {VERSION}  {}\n", self.mode);
        let mut row = |name: &str, value: &str| {
            let _ = writeln!(text, "  {name:<7} {value}");
        };
        row("kafka", &format!("{}  (listening on {}; advertised: {})", self.connect, self.listening, self.advertised));
        if let Some(nodes) = &self.nodes {
            row("nodes", nodes);
        }
        for (index, line) in self.links.iter().enumerate() {
            row(if index == 0 { "links" } else { "" }, line);
        }
        if !self.http.is_empty() {
            row("http", &self.http);
        }
        if let Some(console) = &self.console {
            row("console", console);
        }
        for (index, line) in self.access.iter().enumerate() {
            row(if index == 0 { "access" } else { "" }, line);
        }
        row("data", &format!("{}  ({})", self.data_dir, self.sync));
        for directory in self.data_dirs.iter().filter(|directory| **directory != self.data_dir) {
            row("", directory);
        }
        row("config", &self.source);
        if self.is_secured {
            row("try", &format!("chronik-server topic list -b {} --client-config FILE", self.connect));
        } else if self.is_read_only {
            row("try", &format!("chronik-server topic list -b {}", self.connect));
        } else {
            row("try", &format!("echo hello | chronik-server produce greetings -b {}", self.connect));
            row("", &format!("chronik-server consume greetings --exit -b {}", self.connect));
        }
        text
    }
}

fn links(config: &Config) -> Vec<String> {
    let linked = config.links.iter().map(|link| format!("copies from {} at {}", link.name, link.bootstrap.join(", ")));
    linked.chain(config.unlinked_sites.iter().map(|site| format!("copies NOTHING from {site}: it has no link"))).collect()
}

/// Who else there is, and where they meet.
fn nodes(config: &Config) -> Option<String> {
    if let Some(cluster) = &config.cluster {
        return Some(format!("{}, {}  (listening for records and for metadata)", cluster.wal_listen, cluster.raft_listen));
    }
    Some(match &config.one_leader.as_ref()?.part {
        Part::Leads { followers } => {
            let address = |at: &HostPort| Address { host: Some(at.host.clone()), port: Some(at.port) }.to_string();
            format!("{}  (followers)", followers.iter().map(address).collect::<Vec<_>>().join(", "))
        }
        Part::Follows { listen } => format!("{listen}  (listening for the leader)"),
    })
}

/// The address that works for a client beside the person who reads the card.
fn connect_address(config: &Config, listening: &[SocketAddr]) -> String {
    if let Advertise::Fixed { host, port } = &config.advertise {
        return Address { host: Some(host.clone()), port: Some(*port) }.to_string();
    }
    match listening.first() {
        Some(first) if is_local(first.ip()) => format!("localhost:{}", first.port()),
        Some(first) => first.to_string(),
        None => String::new(),
    }
}

fn is_local(ip: IpAddr) -> bool {
    ip.is_unspecified() || ip == IpAddr::from([127, 0, 0, 1])
}

fn absolute(path: &Path) -> String {
    let whole = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    // `./data` reads better as what it becomes.
    whole.components().collect::<std::path::PathBuf>().display().to_string()
}

#[cfg(test)]
mod tests {
    use chronik_node::{ClusterConfig, Peer};

    use super::*;

    fn config(advertise: Advertise) -> Config {
        Config { advertise, data_dir: "/var/lib/chronik".into(), ..Config::default() }
    }

    #[test]
    fn a_node_on_every_address_names_the_one_next_to_its_reader() {
        let listening = [SocketAddr::from(([0, 0, 0, 0], 9092))];
        let card = Card::new(&config(Advertise::FollowConnection), &listening, "abc", "defaults".to_owned());
        let expected = format!(
            "Chronik {VERSION}  single node 1, cluster abc
  kafka   localhost:9092  (listening on 0.0.0.0:9092; advertised: the address that each client connected to)
  access  kafka: PLAINTEXT, every client
          OPEN to other machines without authentication: kafka. See docs/operate/security.md, or accept it with --insecure
  data    /var/lib/chronik  (acknowledged records are on disk)
  config  defaults
  try     echo hello | chronik-server produce greetings -b localhost:9092
          chronik-server consume greetings --exit -b localhost:9092
"
        );
        assert_eq!(card.text(), expected);
    }

    #[test]
    fn the_card_names_each_directory_once() {
        let data_dirs = vec!["/var/lib/chronik".into(), "/mnt/disk2".into()];
        let config = Config { data_dirs, ..config(Advertise::FollowConnection) };
        let text = Card::new(&config, &[SocketAddr::from(([0, 0, 0, 0], 9092))], "abc", "defaults".to_owned()).text();
        assert!(text.contains("(acknowledged records are on disk)\n          /mnt/disk2\n  config"), "{text}");
    }

    #[test]
    fn a_node_of_a_cluster_says_which_and_where_the_others_find_it() {
        let host_port = |port| HostPort { host: "node1".to_owned(), port };
        let peer = |id| Peer { id, kafka: host_port(9092), wal: host_port(9291), raft: host_port(5001) };
        let listens = [9291, 5001].map(|port| SocketAddr::from(([0, 0, 0, 0], port)));
        let cluster = ClusterConfig::new(vec![peer(1), peer(2)], listens[0], listens[1]);
        let config = Config { node_id: 2, cluster: Some(cluster), ..config(Advertise::FollowConnection) };
        let text = Card::new(&config, &[SocketAddr::from(([0, 0, 0, 0], 9092))], "abc", "defaults".to_owned()).text();
        assert!(text.contains("node 2 of 2, cluster abc\n"), "{text}");
        assert!(text.contains("\n  nodes   0.0.0.0:9291, 0.0.0.0:5001  (listening for records and for metadata)\n"), "{text}");
    }

    #[test]
    fn each_link_has_a_line() {
        let text = "[cluster.datacenters]\nlocal = \"a\"\nremotes = [\"b\", \"c\"]\nreplication_mode = \"async\"\n\
                    links.c.bootstrap = [\"c1:9092\"]\nlinks.b.bootstrap = [\"b1:9092\", \"b2:9092\"]\n";
        let text = Card::new(&chronik_config::check_text(text).node, &[], "abc", "defaults".to_owned()).text();
        assert!(text.contains("\n  links   copies from b at b1:9092, b2:9092\n          copies from c at c1:9092\n"), "{text}");
    }

    #[test]
    fn what_clients_are_told_is_what_the_card_says() {
        let fixed = Advertise::Fixed { host: "broker.example.com".to_owned(), port: 19092 };
        let card = Card::new(&config(fixed), &[SocketAddr::from(([10, 0, 0, 5], 9092))], "abc", "defaults".to_owned());
        assert!(card.text().contains(
            "broker.example.com:19092  (listening on 10.0.0.5:9092; advertised: broker.example.com:19092)"
        ));
    }
}
