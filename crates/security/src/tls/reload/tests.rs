use std::fs;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use tempfile::TempDir;

use super::*;
use crate::authority::now;
use crate::tls::trust::tests::{DAY, Holder, authority, pem, valid};

/// The files of a node whose certificate is for the host `kafka`.
struct Node {
    _directory: TempDir,
    files: TlsFiles,
    peers: Peers,
    in_use: InUse,
}

impl Node {
    fn start(root: &Holder, chain: &[&Holder], peers: Peers) -> Node {
        let directory = TempDir::new().unwrap();
        let file = |name: &str, text: String| {
            fs::write(directory.path().join(name), text).unwrap();
            directory.path().join(name)
        };
        let files = TlsFiles {
            cert_file: file("crt", pem(chain)),
            key_file: file("key", chain[0].key.serialize_pem()),
            ca_file: Some(file("ca", pem(&[root]))),
            crl_file: Some(file("crl", root.list(-3, &[]))),
            ..TlsFiles::default()
        };
        Node { in_use: InUse::first(&files.read()).unwrap(), _directory: directory, files, peers }
    }

    /// Returns the reasons for which the node keeps previous parts.
    fn write(&mut self, name: &str, text: &str) -> String {
        fs::write(self.files.cert_file.with_file_name(name), text).unwrap();
        let reloaded = self.reload(now());
        self.in_use = reloaded.in_use;
        reloaded.kept.iter().map(ToString::to_string).collect()
    }

    fn renew(&mut self, chain: &[&Holder]) -> String {
        self.write("key", &chain[0].key.serialize_pem());
        self.write("crt", &pem(chain))
    }

    fn reload(&self, now: i64) -> Reloaded {
        self.in_use.reload(&self.files, &self.files.read(), self.peers, now)
    }

    fn shows(&self, holder: &Holder) -> bool {
        self.in_use.identity.chain()[0] == holder.der
    }

    fn accepts(&self, client: &Holder) -> bool {
        let trust = self.in_use.trust.as_ref().unwrap();
        trust.verify(std::slice::from_ref(&client.der), Purpose::Client, unix_time(now())).is_ok()
    }
}

#[test]
fn a_certificate_that_peers_would_refuse_does_not_replace_a_working_one() {
    let root = Holder::new("root", None, authority);
    let issuing = Holder::new("issuing", Some(&root), authority);
    let (first, revoked) = (issuing.issue("kafka"), root.issue("kafka"));
    let only_for = |usage| Holder::new("kafka", Some(&root), |new| new.extended_key_usages = vec![usage]);
    for (peers, new, cause) in [
        (Peers::Clients, &Holder::new("kafka", Some(&root), valid(-9, -1)), "is valid only from"),
        (Peers::Clients, &Holder::new("kafka", Some(&root), valid(1, 9)), "is valid only from"),
        (Peers::Clients, &revoked, "Revoked"),
        (Peers::Clients, &only_for(ClientAuth), "extended key usage"),
        (Peers::Clients, &issuing.issue("kafka"), "UnknownIssuer"),
        (Peers::Clients, &root.issue("other"), "none of the hosts"),
        (Peers::Clients, &only_for(ServerAuth), ""),
        (Peers::Nodes, &only_for(ServerAuth), "extended key usage"),
        (Peers::Nodes, &Holder::new("other", None, authority).issue("kafka"), "UnknownIssuer"),
        (Peers::Nodes, &root.issue("other"), ""),
    ] {
        let mut node = Node::start(&root, &[&first, &issuing], peers);
        assert_eq!(node.write("crl", &root.list(0, &[&revoked])), "");
        let kept = node.renew(&[new]);
        assert!(kept.contains(cause) && node.shows(if cause.is_empty() { new } else { &first }), "{cause}: {kept}");
    }
}

#[test]
fn a_certificate_for_tomorrow_is_taken_tomorrow() {
    let root = Holder::new("root", None, authority);
    let mut node = Node::start(&root, &[&root.issue("kafka")], Peers::Nodes);
    let early = Holder::new("kafka", Some(&root), valid(1, 9));
    node.renew(&[&early]);
    let again = node.reload(now()).again_unix_seconds.unwrap();
    assert!(again <= now() + DAY);
    node.in_use = node.reload(again).in_use;
    assert!(node.shows(&early));
}

#[test]
fn a_revocation_applies_beside_a_broken_file_and_outlasts_a_wrong_list() {
    let root = Holder::new("root", None, authority);
    let (own, client) = (root.issue("kafka"), root.issue("alice"));
    let mut node = Node::start(&root, &[&own], Peers::Clients);
    node.write("key", "");
    node.write("ca", "");
    assert!(node.accepts(&client));
    node.write("crl", &root.list(-1, &[&client]));
    assert!(!node.accepts(&client));
    node.write("ca", &pem(&[&root]));
    assert_eq!(node.renew(&[&own]), "");
    let of_namesake = Holder::new("root", None, authority).list(0, &[]);
    for wrong in [String::new(), root.list(-2, &[]), of_namesake, Holder::new("other", None, authority).list(0, &[])] {
        assert!(node.write("crl", &wrong).contains("revocation list") && !node.accepts(&client), "{wrong}");
    }
    assert_eq!(node.write("crl", &root.list(0, &[&own])), "");
    assert!(node.accepts(&client) && node.in_use.warnings(&node.files, now()).concat().contains("node is revoked"));
}

#[test]
fn a_listener_may_drop_the_authority_of_its_certificate_and_a_node_may_not() {
    let [root, next] = ["root", "next"].map(|name| Holder::new(name, None, authority));
    let (own, peer) = (root.issue("kafka"), root.issue("peer"));
    for peers in [Peers::Clients, Peers::Nodes] {
        let mut node = Node::start(&root, &[&own], peers);
        assert!(node.write("ca", &pem(&[&own])).contains("no authority") && node.accepts(&peer));
        node.write("ca", &pem(&[&next]));
        assert_eq!(node.accepts(&peer), peers == Peers::Nodes);
        assert_eq!(node.renew(&[&next.issue("kafka")]), "");
        assert!(!node.accepts(&peer));
    }
}
