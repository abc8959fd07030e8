//! Records as JSON documents, one a line: `consume -o json` writes them, `produce --json` reads them, and nothing is lost
//! in between.
//!
//! ```json
//! {"topic":"t","partition":0,"offset":7,"timestamp":"2026-12-20T10:00:00.000Z","key":"k","value":"v","headers":[{"key":"h","value":"1"}]}
//! ```
//! Bytes that are not UTF-8 stand as `key_base64` or `value_base64`; null is null, and not the empty string.
//! A key or value that was decoded stands as JSON, and is followed by `key_schema_id` or `value_schema_id`.

mod fields;
mod read;
mod write;

pub(crate) use read::Document;
pub(crate) use write::write;

#[cfg(test)]
mod tests {
    use chronik_client::records::{Header, Record};

    use super::*;

    #[test]
    fn nothing_is_lost_on_the_way() {
        let header = |key, value| Header { key, value };
        let binary: &[u8] = &[0, 0xff, 0xfe, b'"'];
        for (key, value, timestamp_ms, headers) in [
            (None, None, 0, vec![]),
            (Some(&b""[..]), Some(&b""[..]), -1, vec![]),
            (Some(binary), Some(binary), 1_797_761_738_250, vec![header(binary, Some(binary)), header(b"h", None)]),
            (
                Some("ü\"\\\n\0\u{1b}\u{2028}".as_bytes()),
                Some(b"{\"a\":1}"),
                i64::MAX,
                vec![header(b"a", Some(b"1")), header(b"a", Some(b""))],
            ),
        ] {
            let record = Record { offset: 1 << 60, timestamp_ms, key, value, headers };
            let mut line = Vec::new();
            write(&mut line, "t", 3, &record, [None; 2]);
            assert_eq!(line.pop(), Some(b'\n'));
            assert!(!line.contains(&b'\n'));
            let document = Document::read(&line, &Default::default()).unwrap();
            assert_eq!(document.partition, Some(3));
            assert_eq!(document.record(5), Record { offset: 0, ..record });
        }
    }
}
