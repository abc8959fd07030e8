//! Clients that speak TLS or SASL to a node that has neither.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use chronik_wire::message;
use chronik_wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};

use crate::ask::{Asker, transcript};
use crate::node;

/// The beginning of a ClientHello: a record of 508 bytes, and in it a handshake message of type 1.
const CLIENT_HELLO: [u8; 11] = [22, 3, 1, 1, 252, 1, 0, 1, 248, 3, 3];

#[test]
fn sasl() {
    transcript("sasl", async |asker: &mut Asker| {
        asker.ask("a mechanism", &message!(SaslHandshakeRequest { mechanism: "PLAIN".into() }), 0..=1).await;
        asker.ask("a password", &message!(SaslAuthenticateRequest {}), 0..=2).await;
    });
}

#[test]
fn a_tls_handshake_is_closed_without_an_answer() {
    let node = node::start();
    let mut client = TcpStream::connect(node.address).unwrap();
    client.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    client.write_all(&CLIENT_HELLO).unwrap();
    client.write_all(&[0; 502]).unwrap();
    let mut answer = Vec::new();
    client.read_to_end(&mut answer).expect("the node ends the connection");
    assert_eq!(answer, b"");
}
