//! The sections of PEM text.

use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;

use super::{StoreError, encryption, intact};

/// OpenSSL's headers in the body of an encrypted key, without white space. The library takes them for damage.
const TRADITIONAL: &str = "Proc-Type:4,ENCRYPTEDDEK-Info:";

/// Puts each body on one line. Text from YAML is indented, and text from Java properties has lost its line ends.
pub(super) fn normalized(text: &str) -> String {
    let parts = text.split("-----").map(|part| match part.starts_with("BEGIN ") || part.starts_with("END ") {
        true => format!("\n-----{part}-----\n"),
        false => part.split_whitespace().collect(),
    });
    parts.collect()
}

/// Returns the sections of one kind; none if any section is damaged.
pub(super) fn sections<T: PemObject>(text: &str) -> Option<Vec<T>> {
    let readable: String = text.split_inclusive('\n').filter(|line| !line.starts_with(TRADITIONAL)).collect();
    T::pem_slice_iter(readable.as_bytes()).collect::<Result<_, _>>().ok()
}

/// Returns the first key.
pub(super) fn private_key(text: &str, password: &str) -> Result<Option<PrivateKeyDer<'static>>, StoreError> {
    let plain = intact(sections(text))?;
    let mut lines = text.lines().skip_while(|line| !(line.starts_with("-----BEGIN") && line.contains("PRIVATE KEY")));
    let Some((begin, body)) = lines.next().zip(lines.next()) else { return Ok(None) };
    let decode = |text: &str| intact(BASE64_STANDARD.decode(text).ok());
    if let Some(headers) = body.strip_prefix(TRADITIONAL) {
        let (cipher, rest) = intact(headers.split_once(','))?;
        let (iv, body) = intact(rest.split_at_checked(if cipher.starts_with("AES") { 32 } else { 16 }))?;
        let byte = |index| u8::from_str_radix(iv.get(index..index + 2)?, 16).ok();
        let iv: Vec<u8> = intact((0..iv.len()).step_by(2).map(byte).collect())?;
        return encryption::traditional_key(cipher, &iv, decode(body)?, password).map(Some);
    }
    match begin.contains("ENCRYPTED") {
        true => encryption::private_key(&decode(body)?, password).map(Some),
        false => Ok(plain.into_iter().next()),
    }
}
