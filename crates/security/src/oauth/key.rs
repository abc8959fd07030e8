//! One JSON Web Key (RFC 7517, 7518), in the spellings that Kafka's library accepts.

use aws_lc_rs::signature::{self as lc, ParsedPublicKey, RsaParameters, RsaPublicKeyComponents, VerificationAlgorithm};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::Value;

const RSA: [(&str, &RsaParameters); 6] = [
    ("RS256", &lc::RSA_PKCS1_2048_8192_SHA256),
    ("RS384", &lc::RSA_PKCS1_2048_8192_SHA384),
    ("RS512", &lc::RSA_PKCS1_2048_8192_SHA512),
    ("PS256", &lc::RSA_PSS_2048_8192_SHA256),
    ("PS384", &lc::RSA_PSS_2048_8192_SHA384),
    ("PS512", &lc::RSA_PSS_2048_8192_SHA512),
];

/// A public key for signatures.
pub(super) struct Key {
    pub(super) id: Option<String>,
    /// A token chooses only among these algorithms, so that it cannot turn a public key into an HMAC secret.
    algorithms: Algorithms,
}

type Algorithms = Vec<(&'static str, ParsedPublicKey)>;

impl Key {
    /// Returns none for a key that is meant for encryption.
    ///
    /// # Errors
    /// The reason why a key for signatures cannot be used.
    pub(super) fn parse(json: &Value) -> Result<Option<Key>, &'static str> {
        if !is_for_signatures(json) {
            return Ok(None);
        }
        let mut algorithms = match (json["kty"].as_str(), json["crv"].as_str()) {
            (Some("RSA"), _) => rsa(json)?,
            (Some("EC"), Some("P-256")) => on_curve(json, "ES256", &lc::ECDSA_P256_SHA256_FIXED, 32)?,
            (Some("EC"), Some("P-384")) => on_curve(json, "ES384", &lc::ECDSA_P384_SHA384_FIXED, 48)?,
            (Some("EC"), Some("P-521")) => on_curve(json, "ES512", &lc::ECDSA_P521_SHA512_FIXED, 66)?,
            (Some("OKP"), Some("Ed25519")) => {
                let key = bytes(&json["x"]).and_then(|x| ParsedPublicKey::new(&lc::ED25519, x).ok());
                vec![("EdDSA", key.ok_or("its `x` is missing or malformed")?)]
            }
            (Some("EC" | "OKP"), _) => return Err("its curve is none of P-256, P-384, P-521 and Ed25519"),
            (Some("oct"), _) => return Err("it is a shared secret, with which every reader of the keys could sign"),
            _ => return Err("its `kty` is none of RSA, EC and OKP"),
        };
        // Providers also write labels such as `RSA` or `Ed25519`, which select no algorithm.
        if algorithms.iter().any(|(name, _)| json["alg"] == *name) {
            algorithms.retain(|(name, _)| json["alg"] == *name);
        }
        Ok(Some(Key { id: json["kid"].as_str().map(str::to_owned), algorithms }))
    }

    pub(super) fn has_signed(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        self.algorithms.iter().any(|(name, key)| *name == algorithm && key.verify_sig(message, signature).is_ok())
    }
}

fn is_for_signatures(json: &Value) -> bool {
    let encrypts = |name: &str| ["RSA-OAEP", "RSA1_5", "ECDH-"].iter().any(|prefix| name.starts_with(prefix));
    let usage = json["use"].as_str().filter(|usage| !usage.is_empty());
    let by_use = usage.map_or(!json["alg"].as_str().is_some_and(encrypts), |usage| usage == "sig");
    // Providers also write an empty list, or the operation of the private key.
    let operations = json["key_ops"].as_array().filter(|operations| !operations.is_empty());
    by_use && operations.is_none_or(|operations| operations.iter().any(|found| found == "verify" || found == "sign"))
}

fn rsa(json: &Value) -> Result<Algorithms, &'static str> {
    let (n, e) = number(&json["n"]).zip(number(&json["e"])).ok_or("its `n` or `e` is missing or malformed")?;
    let bits = n.len() * 8 - n.first().map_or(0, |digit| digit.leading_zeros() as usize);
    if !(2048..=8192).contains(&bits) {
        return Err("an RSA key needs 2048 to 8192 bits");
    }
    let is_odd = |number: &[u8]| number.last().is_some_and(|digit| digit % 2 == 1);
    let components = Some(RsaPublicKeyComponents { n, e }).filter(|key| is_odd(&key.n) && is_odd(&key.e));
    let parsed =
        RSA.map(|(name, parameters)| Some((name, components.as_ref()?.to_parsed_public_key(parameters).ok()?)));
    parsed.into_iter().collect::<Option<_>>().ok_or("its `n` and `e` are not an RSA key")
}

fn on_curve(
    json: &Value,
    name: &'static str,
    algorithm: &'static dyn VerificationAlgorithm,
    coordinate_bytes: usize,
) -> Result<Algorithms, &'static str> {
    let padded = |field: &str| {
        let digits = number(&json[field])?;
        Some([vec![0; coordinate_bytes.checked_sub(digits.len())?], digits].concat())
    };
    let (x, y) = padded("x").zip(padded("y")).ok_or("its `x` or `y` is missing or malformed")?;
    let key = ParsedPublicKey::new(algorithm, [vec![4], x, y].concat());
    Ok(vec![(name, key.map_err(|_| "its point is not on its curve")?)])
}

/// Drops leading zeros: Java's `BigInteger` writes one for the sign, and other libraries pad to a fixed size.
fn number(field: &Value) -> Option<Vec<u8>> {
    Some(bytes(field)?.into_iter().skip_while(|digit| *digit == 0).collect())
}

/// Reads both alphabets of Base64, with or without padding and line ends.
fn bytes(field: &Value) -> Option<Vec<u8>> {
    let text = field.as_str()?.replace('+', "-").replace('/', "_");
    BASE64_URL_SAFE_NO_PAD.decode(text.replace(|letter: char| letter == '=' || letter.is_whitespace(), "")).ok()
}
