//! Java's key store. Numbers are big-endian.
//!
//! ```text
//!   file     magic u32, version u32, count u32, entries, SHA-1(password, "Mighty Aphrodite", all bytes before)
//!   entry    kind u32, alias, date u64, then for kind 1: key, count u32, certificates; for kind 2: a certificate
//! ```

use rustls::pki_types::CertificateDer;

use super::encryption::{sha1, utf16};
use super::{Entries, KeyEntry, StoreError, intact};

/// Like Java, skips the checksum if there is no password.
pub(super) fn read(bytes: &[u8], password: Option<&str>) -> Result<Entries, StoreError> {
    if bytes.starts_with(&[0xce]) {
        return Err(StoreError::Jceks);
    }
    let (contents, checksum) = intact(bytes.split_last_chunk::<20>())?;
    let entries = intact(Reader(contents).entries())?;
    match password {
        Some(password) if sha1(&[&utf16(password), b"Mighty Aphrodite", contents]) != checksum => {
            Err(StoreError::StorePassword)
        }
        _ => Ok(entries),
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn entries(&mut self) -> Option<Entries> {
        let (_magic, version, mut entries) = (self.number(4)?, self.number(4)?, Entries::default());
        for _ in 0..self.number(4)? {
            let (kind, _alias, _date) = (self.number(4)?, self.sized(2)?, self.0.split_off(..8)?);
            match kind {
                1 => {
                    let key = self.sized(4)?.to_vec();
                    let chain = (0..self.number(4)?).map(|_| self.certificate(version)).collect::<Option<_>>()?;
                    entries.keys.push(KeyEntry { key, chain });
                }
                2 => entries.trusted.push(self.certificate(version)?),
                _ => return None,
            }
        }
        Some(entries)
    }

    fn certificate(&mut self, version: usize) -> Option<CertificateDer<'static>> {
        if version == 2 {
            let _type_name = self.sized(2)?;
        }
        Some(self.sized(4)?.to_vec().into())
    }

    fn sized(&mut self, length_bytes: usize) -> Option<&'a [u8]> {
        let length = self.number(length_bytes)?;
        self.0.split_off(..length)
    }

    fn number(&mut self, bytes: usize) -> Option<usize> {
        Some(self.0.split_off(..bytes)?.iter().fold(0, |number, digit| number << 8 | usize::from(*digit)))
    }
}
