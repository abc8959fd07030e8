//! The messages of the SASL mechanisms, from a client or from a server. The first byte of an input chooses the exchange.

mod scram;
mod token;

use chronik_security::sasl::parse_plain;
use chronik_security::scram::Hash;

use crate::memory::Limits;

/// A key set is parsed into a tree of JSON values.
pub const LIMITS: Limits = Limits { fixed_bytes: 1 << 20, bytes_per_byte: 512 };
/// Separates the two messages of an exchange. UTF-8 has no such byte.
const SEPARATOR: u8 = 0xff;

struct Exchange {
    name: &'static str,
    run: fn(&[u8]),
    /// Returns an input that succeeds.
    valid: fn() -> Vec<u8>,
}

const EXCHANGES: [Exchange; 7] = [
    Exchange { name: "plain", run: plain, valid: || b"alice\0alice\0secret".to_vec() },
    Exchange {
        name: "scram_sha_256",
        run: |bytes| scram::server(Hash::Sha256, bytes),
        valid: || scram::recorded(Hash::Sha256).of_client,
    },
    Exchange {
        name: "scram_sha_512",
        run: |bytes| scram::server(Hash::Sha512, bytes),
        valid: || scram::recorded(Hash::Sha512).of_client,
    },
    Exchange { name: "scram_client", run: scram::client, valid: || scram::recorded(Hash::Sha256).of_server },
    Exchange { name: "scram_name", run: scram::name, valid: || "a,b=2C=\u{e9}".into() },
    Exchange { name: "bearer", run: token::bearer, valid: token::valid_message },
    Exchange { name: "key_set", run: token::key_set, valid: token::valid_key_set },
];

/// Runs the exchange that the first byte chooses.
///
/// # Panics
/// If a login succeeds without the credentials, or fails with them.
pub fn run(bytes: &[u8]) {
    if let Some((choice, messages)) = bytes.split_first() {
        (EXCHANGES[usize::from(*choice) % EXCHANGES.len()].run)(messages);
    }
}

/// Returns a successful run of each exchange.
pub fn seeds() -> Vec<(String, Vec<u8>)> {
    let seed =
        |(choice, exchange): (u8, &Exchange)| (exchange.name.to_owned(), [vec![choice], (exchange.valid)()].concat());
    (0..).zip(&EXCHANGES).map(seed).collect()
}

/// No byte of an accepted message is ignored.
fn plain(message: &[u8]) {
    let Ok((user, password)) = parse_plain(message) else { return };
    let forms = ["", user].map(|acting_for| format!("{acting_for}\0{user}\0{}", password.expose()));
    assert!(forms.iter().any(|form| form.as_bytes() == message), "the message says more than {user:?} and a password");
}

fn split(bytes: &[u8]) -> (&[u8], &[u8]) {
    bytes.iter().position(|byte| *byte == SEPARATOR).map_or((bytes, &[]), |at| (&bytes[..at], &bytes[at + 1..]))
}

fn join(first: &str, second: &str) -> Vec<u8> {
    [first.as_bytes(), &[SEPARATOR], second.as_bytes()].concat()
}
