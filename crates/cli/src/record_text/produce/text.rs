//! From a line to a record: the key before a separator, and what is the same for all records.

use chronik_client::records::{Header, Record};

/// Properties that all records of a run share, and how a line is split.
#[derive(Debug, Default)]
pub(crate) struct Shape {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) headers: Vec<(String, Option<String>)>,
    pub(crate) timestamp_ms: Option<i64>,
    /// A line holds the key up to the first of these.
    pub(crate) key_separator: Option<Vec<u8>>,
    /// Keys and values without any byte are null.
    pub(crate) empty_is_null: bool,
}

impl Shape {
    /// Reads `line`, which came at `now_ms`.
    pub(super) fn record<'a>(&'a self, line: &'a [u8], now_ms: i64) -> Result<Record<'a>, String> {
        let (key, value) = match &self.key_separator {
            None => (self.key.as_deref(), line),
            Some(separator) => match memchr::memmem::find(line, separator) {
                Some(at) => (Some(&line[..at]), &line[at + separator.len()..]),
                None => return Err(format!("no `{}` after a key", separator.escape_ascii())),
            },
        };
        let present = |bytes: &[u8]| !self.empty_is_null || !bytes.is_empty();
        Ok(Record {
            offset: 0,
            timestamp_ms: self.timestamp_ms.unwrap_or(now_ms),
            key: key.filter(|key| present(key)),
            value: Some(value).filter(|value| present(value)),
            headers: self.headers(),
        })
    }

    /// The record that deletes the key of this run.
    pub(super) fn tombstone(&self, now_ms: i64) -> Record<'_> {
        let timestamp_ms = self.timestamp_ms.unwrap_or(now_ms);
        Record { offset: 0, timestamp_ms, key: self.key.as_deref(), value: None, headers: self.headers() }
    }

    pub(super) fn headers<'a>(&'a self) -> Vec<Header<'a>> {
        let header = |(key, value): &'a (String, Option<String>)| Header {
            key: key.as_bytes(),
            value: value.as_deref().map(str::as_bytes),
        };
        self.headers.iter().map(header).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_ends_at_the_first_separator() {
        let shape = Shape { key_separator: Some(b": ".to_vec()), ..Shape::default() };
        let record = shape.record(b"k: a: b", 7).unwrap();
        assert_eq!((record.key, record.value, record.timestamp_ms), (Some(&b"k"[..]), Some(&b"a: b"[..]), 7));
        assert_eq!(shape.record(b": v", 7).unwrap().key, Some(&b""[..]));
        assert_eq!(shape.record(b"k:v", 7).unwrap_err(), "no `: ` after a key");
    }

    #[test]
    fn empty_is_null_only_if_that_is_wanted() {
        let mut shape = Shape { key_separator: Some(b":".to_vec()), ..Shape::default() };
        let found = |shape: &Shape, line: &'static [u8]| {
            let record = shape.record(line, 0).unwrap();
            (record.key.is_none(), record.value.is_none())
        };
        assert_eq!(found(&shape, b":"), (false, false));
        shape.empty_is_null = true;
        assert_eq!(found(&shape, b":"), (true, true));
        assert_eq!(found(&shape, b"k:"), (false, true));
    }

    #[test]
    fn all_records_share_key_headers_and_time() {
        let headers = vec![("a".to_owned(), Some("1".to_owned())), ("a".to_owned(), None)];
        let shape = Shape { key: Some(b"k".to_vec()), headers, timestamp_ms: Some(3), ..Shape::default() };
        let record = shape.record(b"v", 9).unwrap();
        assert_eq!((record.key, record.timestamp_ms, record.headers.len()), (Some(&b"k"[..]), 3, 2));
        assert_eq!((record.headers[0].value, record.headers[1].value), (Some(&b"1"[..]), None));
        assert_eq!(shape.tombstone(9), Record { value: None, ..record });
    }
}
