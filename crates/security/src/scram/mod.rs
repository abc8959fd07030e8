//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677). As in Kafka, there is no channel binding and no SASLprep.

mod client;
mod server;
#[cfg(test)]
mod tests;

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};

use crate::sasl::LoginError;
pub use crate::scram_hash::Hash;
use crate::{Secret, is_equal_in_constant_time, random_bytes};

pub use client::{ScramClient, ServerSignature};
pub use server::{ClientFirst, ScramServer};

/// The default and the minimum of Kafka and of RFC 7677.
pub const ITERATIONS: u32 = 4096;
const SALT_LETTERS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
const SALT_BYTES: usize = 25;

/// The data by which a server checks a password. It is not enough for a login.
#[derive(Clone, Default)]
pub struct Verifier {
    /// Sent to every client that names the user.
    pub salt: Vec<u8>,
    /// Rounds of PBKDF2.
    pub iterations: u32,
    /// Checks the client's proof.
    pub stored_key: Vec<u8>,
    /// Proves the server to the client.
    pub server_key: Vec<u8>,
}

impl Verifier {
    /// Derives the keys from a salted password.
    pub fn new(hash: Hash, salted_password: &[u8], salt: &[u8], iterations: u32) -> Verifier {
        let stored_key = hash.digest(&hash.hmac(salted_password, b"Client Key"));
        Verifier { salt: salt.to_vec(), iterations, stored_key, server_key: hash.hmac(salted_password, b"Server Key") }
    }

    /// Derives the keys from a password. This takes milliseconds.
    pub fn of_password(hash: Hash, password: &Secret, salt: &[u8], iterations: u32) -> Verifier {
        Verifier::new(hash, &hash.salted_password(password, salt, iterations), salt, iterations)
    }

    /// Returns a verifier for an unknown user, which no password fits. Its salt depends on the secret `key` and on the
    /// name. Salt and iterations have the form of `model`, the verifier of a real user.
    pub fn decoy(hash: Hash, key: &[u8], user: &str, model: Option<&Verifier>) -> Verifier {
        let seed = hash.hmac(key, user.as_bytes());
        let bytes = (0..=u8::MAX).flat_map(|block| hash.hmac(&seed, &[block]));
        let bytes = bytes.take(model.map_or(SALT_BYTES, |model| model.salt.len()));
        let is_text = model.is_none_or(|model| model.salt.iter().all(|byte| SALT_LETTERS.contains(byte)));
        Verifier {
            salt: if is_text { bytes.map(salt_letter).collect() } else { bytes.collect() },
            iterations: model.map_or(ITERATIONS, |model| model.iterations),
            // A login would need a preimage of this hash value.
            stored_key: hash.hmac(&seed, b"stored"),
            server_key: hash.hmac(&seed, b"server"),
        }
    }

    /// Checks a password. This takes milliseconds.
    pub fn accepts(&self, hash: Hash, password: &Secret) -> bool {
        let derived = Verifier::of_password(hash, password, &self.salt, self.iterations);
        is_equal_in_constant_time(&derived.stored_key, &self.stored_key)
    }
}

/// Returns a random salt in the form of Kafka's Java client.
pub fn new_salt() -> Vec<u8> {
    random_bytes::<SALT_BYTES>().map(salt_letter).to_vec()
}

/// Returns a random nonce.
pub fn new_nonce() -> String {
    BASE64_URL_SAFE_NO_PAD.encode(random_bytes::<18>())
}

fn salt_letter(byte: u8) -> u8 {
    SALT_LETTERS[usize::from(byte) % SALT_LETTERS.len()]
}

/// Returns the value of the next attribute, which must start with `prefix`.
fn attribute<'a>(attributes: &mut impl Iterator<Item = &'a str>, prefix: &str) -> Result<&'a str, LoginError> {
    let value = attributes.next().and_then(|attribute| attribute.strip_prefix(prefix));
    value.filter(|value| !value.is_empty()).ok_or(LoginError::Malformed)
}

fn decode(base64: &str) -> Result<Vec<u8>, LoginError> {
    BASE64_STANDARD.decode(base64).map_err(|_| LoginError::Malformed)
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}
