use std::fs;

use tempfile::TempDir;
use tokio::net::TcpListener;

use super::*;
use crate::authority::{self, Authority, Issued, Revocation, Subject, Validity};

const OLD: &str = "the-old-secret-of-the-test-cluster";
const NEW: &str = "the-new-secret-of-the-test-cluster";
const HOST: &str = "127.0.0.1";

/// A node that echoes the bytes of every admitted connection.
struct Node {
    directory: TempDir,
    transport: Arc<Transport>,
    port: u16,
}

impl Node {
    fn start(authority: &Authority, mode: Mode, secret: &str) -> Node {
        Node::with(authority, &issue(authority, Validity::days(1)), mode, secret)
    }

    fn with(authority: &Authority, issued: &Issued, mode: Mode, secret: &str) -> Node {
        let directory = TempDir::new().unwrap();
        let file = |name: &str, text: &str| {
            fs::write(directory.path().join(name), text).unwrap();
            directory.path().join(name)
        };
        let tls = TlsFiles {
            cert_file: file("crt", &issued.certificate_pem),
            key_file: file("key", &issued.key_pem),
            ca_file: Some(file("ca", authority.certificate_pem())),
            crl_file: Some(file("crl", &authority.revocation_list(&[]).unwrap())),
            ..TlsFiles::default()
        };
        let transport = Arc::new(match mode {
            Mode::Plain => Transport::default(),
            _ => Transport::open(&NodeSecurity { mode, tls, secret_file: file("secret", secret) }).unwrap(),
        });
        let listener = std::net::TcpListener::bind((HOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut incoming = Incoming::new(&transport, listener).unwrap();
        tokio::spawn(async move {
            loop {
                let (mut reader, mut writer) = tokio::io::split(incoming.accept().await.unwrap());
                tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
            }
        });
        Node { directory, transport, port }
    }

    async fn reach(&self, other: &Node) -> io::Result<NodeStream> {
        let mut stream = self.transport.connect(HOST, other.port).await?;
        echo(&mut stream).await.map(|()| stream)
    }

    /// Returns the error, once both sides have counted the refusal.
    async fn is_refused(&self, other: &Node, reason: Reason) -> String {
        let counts = || [self.transport.refusals(Direction::Outgoing, reason), other.refused(reason)];
        let before = counts();
        let error = self.reach(other).await.err().expect("a refusal").to_string();
        eventually(async || counts() == before.map(|count| count + 1), &error).await;
        error
    }

    fn refused(&self, reason: Reason) -> u64 {
        self.transport.refusals(Direction::Incoming, reason)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.directory.path().join(name), text).unwrap();
    }

    fn certificates(&self) -> &Certificates {
        &self.transport.credentials.as_ref().unwrap().certificates
    }
}

fn new_authority() -> Authority {
    Authority::generate("test").unwrap()
}

fn issue(authority: &Authority, validity: Validity) -> Issued {
    authority.issue(&Subject::node("node", &["node.test"]), validity).unwrap()
}

async fn echo(stream: &mut NodeStream) -> io::Result<()> {
    stream.write_u8(b'W').await?;
    stream.flush().await?;
    stream.read_u8().await.map(|byte| assert_eq!(byte, b'W'))
}

async fn eventually(mut condition: impl AsyncFnMut() -> bool, what: &str) {
    let waiting = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(60), waiting).await.expect(what);
}

#[tokio::test]
async fn neighbouring_modes_connect_and_no_node_falls_back_to_plain_text() {
    let authority = new_authority();
    let modes = [Mode::Plain, Mode::Accept, Mode::Connect, Mode::Require];
    let expected = [
        ["plain", "plain", "plain", "requires TLS"],
        ["plain", "plain", "plain", "requires TLS"],
        ["TLS is off", "secured", "secured", "secured"],
        ["TLS is off", "secured", "secured", "secured"],
    ];
    for (from, row) in modes.into_iter().zip(expected) {
        for (to, outcome) in modes.into_iter().zip(row) {
            let [from, to] = [from, to].map(|mode| Node::start(&authority, mode, OLD));
            if outcome.contains("TLS") {
                assert!(from.is_refused(&to, Reason::Mode).await.contains(outcome));
            } else {
                let _open = from.reach(&to).await.unwrap();
                assert_eq!(to.transport.connections(outcome == "secured"), 1);
            }
        }
    }
}

#[tokio::test]
async fn a_node_needs_both_the_secret_and_a_valid_node_certificate() {
    let authority = new_authority();
    let member = Node::start(&authority, Mode::Require, OLD);
    let other_secret = Node::start(&authority, Mode::Require, NEW);
    other_secret.is_refused(&member, Reason::Secret).await;
    let expired = Validity { not_before: authority::now() - 200, not_after: authority::now() - 100 };
    for issued in [issue(&new_authority(), Validity::days(1)), issue(&authority, expired)] {
        let node = Node::with(&authority, &issued, Mode::Require, OLD);
        assert!(node.is_refused(&member, Reason::Certificate).await.contains("certificate of this node"));
        assert!(member.is_refused(&node, Reason::Certificate).await.contains("certificate of the other node"));
    }
    let of_client = authority.issue(&Subject::client("alice"), Validity::days(1)).unwrap();
    Node::with(&authority, &of_client, Mode::Require, NEW).is_refused(&member, Reason::Secret).await;
    Node::with(&authority, &of_client, Mode::Require, OLD).is_refused(&member, Reason::Certificate).await;
}

#[tokio::test]
async fn a_proof_holds_neither_in_another_session_nor_in_the_other_direction() {
    let authority = new_authority();
    let [first, second, proxy] = [OLD, OLD, NEW].map(|secret| Node::start(&authority, Mode::Require, secret));
    let listener = TcpListener::bind((HOST, 0)).await.unwrap();
    let relay = async {
        let acceptor = TlsAcceptor::from(proxy.certificates().server_config());
        let mut accepted = acceptor.accept(listener.accept().await?.0).await?;
        let mut proof = [0; 33];
        accepted.read_exact(&mut proof).await?;
        accepted.write_all(&proof).await?;
        let connector = TlsConnector::from(proxy.certificates().client_config().unwrap());
        let mut onward =
            connector.connect(HOST.try_into().unwrap(), TcpStream::connect((HOST, second.port)).await?).await?;
        onward.write_all(&proof).await?;
        onward.read_u8().await
    };
    let (connected, tags) = tokio::join!(first.transport.connect(HOST, listener.local_addr().unwrap().port()), relay);
    assert!(connected.err().unwrap().to_string().contains("no cluster secret in common"));
    assert_eq!(tags.unwrap(), 0);
}

#[tokio::test]
async fn a_removed_secret_and_a_revoked_certificate_end_open_connections() {
    let authority = new_authority();
    let issued = issue(&authority, Validity::days(1));
    let [member, old] = [OLD, OLD].map(|secret| Node::start(&authority, Mode::Require, secret));
    let new = Node::with(&authority, &issued, Mode::Require, NEW);
    let mut of_old = old.reach(&member).await.unwrap();

    member.write("secret", &format!("{OLD}\n{NEW}\n"));
    eventually(async || new.reach(&member).await.is_ok(), "the second secret counts").await;
    let mut of_new = member.reach(&new).await.unwrap();
    echo(&mut of_old).await.unwrap();

    member.write("secret", NEW);
    eventually(async || echo(&mut of_old).await.is_err(), "the old secret no longer counts").await;
    echo(&mut of_new).await.unwrap();

    let serial = authority::describe(&issued.certificate_pem).unwrap().remove(0).serial;
    member.write("crl", &authority.revocation_list(&[Revocation { serial, revoked_at: authority::now() }]).unwrap());
    eventually(async || echo(&mut of_new).await.is_err(), "the revocation counts").await;
    assert!(new.is_refused(&member, Reason::Certificate).await.contains("Revoked"));
}

#[tokio::test]
async fn a_wholly_new_secret_replaces_the_old_one_only_once_another_node_has_it() {
    let authority = new_authority();
    let [first, second, last] = [OLD; 3].map(|secret| Node::start(&authority, Mode::Require, secret));
    let mut open = first.reach(&second).await.unwrap();
    first.write("secret", NEW);
    eventually(async || echo(&mut open).await.is_err(), "the node connects again, to offer the new secret").await;
    first.reach(&second).await.unwrap();
    let mut of_last = last.reach(&first).await.unwrap();

    second.write("secret", NEW);
    let is_ended = async || second.reach(&first).await.is_ok() && echo(&mut of_last).await.is_err();
    eventually(is_ended, "the old secret no longer counts").await;
    last.is_refused(&first, Reason::Secret).await;
    last.is_refused(&second, Reason::Secret).await;
}

#[tokio::test]
async fn unfinished_handshakes_are_bounded_and_keep_no_node_out() {
    let node = Node::start(&new_authority(), Mode::Require, OLD);
    let mut idle = Vec::new();
    for number in 0..2 * incoming::HANDSHAKES_MAX {
        let mut socket = TcpStream::connect((HOST, node.port)).await.unwrap();
        socket.write_all(&[TLS_HANDSHAKE, 3, 1][..number % 4]).await.unwrap();
        idle.push(socket);
    }
    node.reach(&node).await.unwrap();
    assert!(node.refused(Reason::Handshake) >= incoming::HANDSHAKES_MAX as u64);
    for mut socket in idle {
        timeout(12 * HANDSHAKE_MAX, socket.read_u8()).await.expect("the node closes it").unwrap_err();
    }
}

#[test]
fn a_secret_file_gives_its_lines_or_the_cause() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let read = |text: &str| {
        fs::write(&file, text).unwrap();
        ClusterSecrets::read(file.path()).map_err(|error| error.why)
    };
    let both = read(&format!("\u{feff}# rotated in May, after the audit of the data centre\r\n{OLD} \r\n\r\n{NEW}"));
    assert_eq!(both.unwrap().of_file, [OLD, NEW].map(crate::Secret::new));
    assert_eq!(read("\n").unwrap_err(), "the file contains no secret");
    assert_eq!(read(&format!("{OLD}\npencil")).unwrap_err(), "a secret has fewer than 32 characters");
    assert_eq!(read(&format!("{OLD}\n").repeat(5)).unwrap_err(), "the file contains more than 4 secrets");
    assert_eq!(read(new_authority().certificate_pem()).unwrap_err(), "the file is a certificate or a key");
}
