//! The client's side of a SCRAM exchange.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Hash, ITERATIONS, Verifier, attribute, decode, xor};
use crate::sasl::{LoginError, text};
use crate::{Secret, is_equal_in_constant_time};

/// Bounds the work that a server can demand.
const ITERATIONS_MAX: u32 = 1_000_000;

/// A client before the server's first message.
pub struct ScramClient {
    hash: Hash,
    nonce: String,
    first_bare: String,
}

/// The signature that a server sends if it knows the user.
pub struct ServerSignature(Vec<u8>);

impl ScramClient {
    /// `nonce` comes from [`new_nonce`](super::new_nonce).
    pub fn new(hash: Hash, user: &str, nonce: String) -> ScramClient {
        let first_bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        ScramClient { hash, nonce, first_bare }
    }

    /// Returns the first message.
    pub fn first(&self) -> String {
        format!("n,,{}", self.first_bare)
    }

    /// Returns the final message.
    ///
    /// # Errors
    /// The server's message is malformed, or asks for too few or too many iterations.
    pub fn prove(&self, server_first: &[u8], password: &Secret) -> Result<(String, ServerSignature), LoginError> {
        self.prove_salted(server_first, |salt, iterations| self.hash.salted_password(password, salt, iterations))
    }

    /// As [`ScramClient::prove`], for a client that keeps the salted password of a salt and a number of iterations.
    ///
    /// # Errors
    /// See there.
    pub fn prove_salted(
        &self,
        server_first: &[u8],
        salted_password: impl FnOnce(&[u8], u32) -> Vec<u8>,
    ) -> Result<(String, ServerSignature), LoginError> {
        let (hash, server_first) = (self.hash, text(server_first)?);
        let attributes = &mut server_first.split(',');
        let (nonce, salt) = (attribute(attributes, "r=")?, decode(attribute(attributes, "s=")?)?);
        let iterations = attribute(attributes, "i=")?.parse().map_err(|_| LoginError::Malformed)?;
        if !nonce.starts_with(&self.nonce) || !(ITERATIONS..=ITERATIONS_MAX).contains(&iterations) {
            return Err(LoginError::Malformed);
        }
        let salted = salted_password(&salt, iterations);
        let verifier = Verifier::new(hash, &salted, &salt, iterations);
        let without_proof = format!("c=biws,r={nonce}");
        let signed = format!("{},{server_first},{without_proof}", self.first_bare).into_bytes();
        let proof = xor(&hash.hmac(&salted, b"Client Key"), &hash.hmac(&verifier.stored_key, &signed));
        let signature = ServerSignature(hash.hmac(&verifier.server_key, &signed));
        Ok((format!("{without_proof},p={}", BASE64_STANDARD.encode(proof)), signature))
    }
}

impl ServerSignature {
    /// # Errors
    /// The server's final message does not prove that it knows the user.
    pub fn check(&self, server_final: &[u8]) -> Result<(), LoginError> {
        let signature = decode(attribute(&mut text(server_final)?.split(','), "v=")?)?;
        is_equal_in_constant_time(&signature, &self.0).then_some(()).ok_or(LoginError::Credentials)
    }
}
