//! The server's side of a SCRAM exchange.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Hash, Verifier, attribute, decode, xor};
use crate::is_equal_in_constant_time;
use crate::sasl::{LoginError, check_acting_for, split_gs2_header, text, unescape_name};

/// The server keeps several copies of the first message until the second arrives.
const FIRST_BYTES_MAX: usize = 4096;

/// The first message of a client.
pub struct ClientFirst<'a> {
    /// The name that the client claims.
    pub user: String,
    header: &'a str,
    bare: &'a str,
    nonce: &'a str,
}

/// A server that waits for the client's proof.
pub struct ScramServer {
    /// The hash of the mechanism.
    pub hash: Hash,
    header: String,
    nonce: String,
    first_messages: String,
}

impl<'a> ClientFirst<'a> {
    /// # Errors
    /// The message is malformed, names two identities, or names a delegation token.
    pub fn parse(message: &'a [u8]) -> Result<ClientFirst<'a>, LoginError> {
        let message = text(message)?;
        let (acting_for, bare) = split_gs2_header(message)?;
        let attributes = &mut bare.split(',');
        let (user, nonce) = (unescape_name(attribute(attributes, "n=")?)?, attribute(attributes, "r=")?);
        if message.len() > FIRST_BYTES_MAX || !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(LoginError::Malformed);
        }
        if attributes.any(|extension| extension.eq_ignore_ascii_case("tokenauth=true")) {
            return Err(LoginError::DelegationToken);
        }
        check_acting_for(&acting_for, &user)?;
        Ok(ClientFirst { user, header: &message[..message.len() - bare.len()], bare, nonce })
    }

    /// Returns the server's first message. A fresh `server_nonce` makes recorded proofs useless.
    pub fn challenge(&self, hash: Hash, verifier: &Verifier, server_nonce: &str) -> (String, ScramServer) {
        let nonce = format!("{}{server_nonce}", self.nonce);
        let message = format!("r={nonce},s={},i={}", BASE64_STANDARD.encode(&verifier.salt), verifier.iterations);
        let first_messages = format!("{},{message}", self.bare);
        (message, ScramServer { hash, header: self.header.to_owned(), nonce, first_messages })
    }
}

impl ScramServer {
    /// Returns the server's final message.
    ///
    /// # Errors
    /// The message is malformed, or its proof does not fit the verifier and this exchange.
    pub fn check(self, client_final: &[u8], verifier: &Verifier) -> Result<String, LoginError> {
        let (without_proof, proof) = text(client_final)?.rsplit_once(",p=").ok_or(LoginError::Malformed)?;
        let (attributes, proof) = (&mut without_proof.split(','), decode(proof)?);
        let (header, nonce) = (decode(attribute(attributes, "c=")?)?, attribute(attributes, "r=")?);
        let signed = format!("{},{without_proof}", self.first_messages).into_bytes();
        let signature = self.hash.hmac(&verifier.stored_key, &signed);
        let stored_key = self.hash.digest(&xor(&proof, &signature));
        // librdkafka before 2.6.1 repeats its own nonce in front.
        let is_of_exchange = header == self.header.as_bytes() && nonce.ends_with(&self.nonce);
        let is_proven = proof.len() == signature.len() && is_equal_in_constant_time(&stored_key, &verifier.stored_key);
        if !(is_of_exchange && is_proven) {
            return Err(LoginError::Credentials);
        }
        Ok(format!("v={}", BASE64_STANDARD.encode(self.hash.hmac(&verifier.server_key, &signed))))
    }
}
