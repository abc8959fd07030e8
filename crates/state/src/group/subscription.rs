//! The topics of a consumer's subscription, which a classic group reads from its members' metadata.

use alloc::collections::BTreeSet;
use alloc::string::{String, ToString};

/// Topics of `ConsumerProtocolSubscription`: `int16 version, int32 count, count × (int16 length, name), …`.
/// Later versions only add behind this. None if the bytes are something else.
pub(super) fn subscribed_topics(metadata: &[u8]) -> Option<BTreeSet<String>> {
    let mut cursor = Cursor(metadata);
    cursor.version()?;
    cursor.names()
}

/// Reads the fields of the consumer protocol. Each method returns `None` if the bytes do not hold such a field.
pub(super) struct Cursor<'a>(pub(super) &'a [u8]);

impl<'a> Cursor<'a> {
    pub(super) fn version(&mut self) -> Option<i16> {
        self.i16().filter(|version| *version >= 0)
    }

    pub(super) fn names(&mut self) -> Option<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        for _ in 0..u32::try_from(self.i32()?).ok()? {
            names.insert(self.nullable_string()??.to_string());
        }
        Some(names)
    }

    pub(super) fn nullable_string(&mut self) -> Option<Option<&'a str>> {
        let Ok(length) = usize::try_from(self.i16()?) else { return Some(None) };
        core::str::from_utf8(self.0.split_off(..length)?).ok().map(Some)
    }

    /// Reads null as empty.
    pub(super) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.i32()?).unwrap_or(0);
        self.0.split_off(..length)
    }

    pub(super) fn i32(&mut self) -> Option<i32> {
        self.0.split_off(..4)?.try_into().ok().map(i32::from_be_bytes)
    }

    fn i16(&mut self) -> Option<i16> {
        self.0.split_off(..2)?.try_into().ok().map(i16::from_be_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_topics_of_any_version() {
        let bytes = [0, 3, 0, 0, 0, 2, 0, 1, b'b', 0, 1, b'a', 0xff, 0xff, 0xff, 0xff, 9, 9];
        assert_eq!(subscribed_topics(&bytes), Some(BTreeSet::from(["a".into(), "b".into()])));
    }

    #[test]
    fn what_is_no_subscription_says_nothing() {
        for bytes in [&b""[..], b"\0", b"\0\0\0\0\0\x01", b"\0\0\x7f\xff\xff\xff\0\0", b"\0\0\0\0\0\x01\xff\xff", b"\0\0\xff\0\0\0"] {
            assert_eq!(subscribed_topics(bytes), None, "{bytes:?}");
        }
    }
}
