//! SCRAM with fixed nonces. The fuzzer cannot forge a proof, so only the recorded exchange may succeed.

use chronik_security::scram::{ClientFirst, Hash, ITERATIONS, ScramClient, Verifier};

use super::{join, split};

const USER: &str = "alice";
const SALT: &[u8] = b"salt";
const CLIENT_NONCE: &str = "client";
const SERVER_NONCE: &str = "server";
/// Below the server's limit for a first message, also if each letter is escaped.
const NAME_BYTES_MAX: usize = 1024;

/// The messages of a successful exchange.
pub(super) struct Recorded {
    pub(super) of_client: Vec<u8>,
    pub(super) of_server: Vec<u8>,
}

pub(super) fn recorded(hash: Hash) -> Recorded {
    exchange(hash, USER)
}

/// Takes both messages of a client.
pub(super) fn server(hash: Hash, messages: &[u8]) {
    let (first, last) = split(messages);
    let is_recorded = messages == recorded(hash).of_client;
    let accepts = |verifier: &Verifier, nonce| {
        ClientFirst::parse(first)
            .and_then(|first| first.challenge(hash, verifier, nonce).1.check(last, verifier))
            .is_ok()
    };
    assert_eq!(accepts(&verifier(hash), SERVER_NONCE), is_recorded, "the result of the login");
    assert!(!accepts(&verifier(hash), "later"), "a replayed exchange succeeds");
    assert!(!accepts(&Verifier::decoy(hash, b"key", USER, None), SERVER_NONCE), "an unknown user logs in");
}

/// Takes both messages of a server.
pub(super) fn client(messages: &[u8]) {
    let (hash, (first, last)) = (Hash::Sha256, split(messages));
    let proof = ScramClient::new(hash, USER, CLIENT_NONCE.to_owned()).prove_salted(first, |_, _| salted_password(hash));
    let is_accepted = proof.and_then(|(_, signature)| signature.check(last)).is_ok();
    // Extensions may follow the signature (RFC 5802, section 7).
    let extensions = messages.strip_prefix(&recorded(hash).of_server[..]);
    let is_recorded =
        extensions.is_some_and(|rest| rest.is_empty() || (rest[0] == b',' && str::from_utf8(rest).is_ok()));
    assert_eq!(is_accepted, is_recorded, "the client's trust in the server");
}

/// A user of any name can log in, and keeps that name.
pub(super) fn name(name: &[u8]) {
    if let Ok(name) = str::from_utf8(name)
        && (1..=NAME_BYTES_MAX).contains(&name.len())
    {
        exchange(Hash::Sha256, name);
    }
}

fn exchange(hash: Hash, user: &str) -> Recorded {
    let (client, verifier) = (ScramClient::new(hash, user, CLIENT_NONCE.to_owned()), verifier(hash));
    let client_first = client.first();
    let first = ClientFirst::parse(client_first.as_bytes()).expect("a valid first message");
    assert_eq!(first.user, user);
    let (server_first, server) = first.challenge(hash, &verifier, SERVER_NONCE);
    let (proof, signature) =
        client.prove_salted(server_first.as_bytes(), |_, _| salted_password(hash)).expect("a valid challenge");
    let server_last = server.check(proof.as_bytes(), &verifier).expect("a valid proof");
    signature.check(server_last.as_bytes()).expect("a valid signature");
    Recorded { of_client: join(&client_first, &proof), of_server: join(&server_first, &server_last) }
}

fn verifier(hash: Hash) -> Verifier {
    Verifier::new(hash, &salted_password(hash), SALT, ITERATIONS)
}

/// Stands in for PBKDF2, which would take milliseconds for each input.
fn salted_password(hash: Hash) -> Vec<u8> {
    hash.hmac(b"password", SALT)
}
