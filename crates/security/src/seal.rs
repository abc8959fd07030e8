//! Encrypts and authenticates the state that a browser keeps for a node, such as a session cookie.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::{digest, hmac};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};

use crate::{Secret, random_bytes};

/// A key for AES-256-GCM with random nonces.
#[derive(Clone)]
pub struct SealingKey([u8; 32]);

impl SealingKey {
    /// Returns a key that no other process has.
    pub fn random() -> SealingKey {
        SealingKey(random_bytes())
    }

    /// Returns the same key in every process that has `secret`. The key does not reveal the secret.
    pub fn derive(secret: &Secret) -> SealingKey {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes()), b"chronik sealing key 1");
        SealingKey(tag.as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// Returns `content` as text that is safe in a URL or a cookie. It opens only for the same `purpose`.
    pub fn seal(&self, purpose: &str, content: &[u8]) -> String {
        let (nonce, mut sealed) = (random_bytes::<NONCE_LEN>(), content.to_vec());
        self.cipher()
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(purpose), &mut sealed)
            .expect("AES-GCM accepts up to 64 GiB");
        BASE64_URL_SAFE_NO_PAD.encode([&nonce[..], &sealed].concat())
    }

    /// Returns none if `text` was changed, or sealed with another key or for another purpose.
    pub fn open(&self, purpose: &str, text: &str) -> Option<Vec<u8>> {
        let mut bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let content = self.cipher().open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(purpose), sealed);
        Some(content.ok()?.to_vec())
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.0).expect("the key has 32 bytes"))
    }
}

/// Returns the SHA-256 digest of `bytes`.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    digest::digest(&digest::SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_key_and_purpose_open_an_unchanged_text() {
        let key = || SealingKey::derive(&Secret::new("secret"));
        let text = key().seal("session", b"alice");
        assert_eq!(key().open("session", &text).as_deref(), Some(&b"alice"[..]));
        assert_eq!(key().open("login", &text), None);
        assert_eq!(SealingKey::random().open("session", &text), None);
        assert!((0..text.len()).all(|length| key().open("session", &text[..length]).is_none()));
        assert_ne!(key().seal("session", b"alice"), text);
    }
}
