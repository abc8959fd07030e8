//! Confluent's wire format: the id of the schema stands in front of the payload, or in a header of the record.
//!
//! ```text
//! 0 | id, 4 bytes, big-endian | message indexes (Protobuf only) | payload
//! 1 | GUID, 16 bytes          | message indexes (Protobuf only) | payload
//! ```
//!
//! A header holds everything before the payload, and the key or value of the record is then the payload alone.

use std::fmt;
use std::str::FromStr;

/// The header that names the schema of a record's key.
pub const KEY_HEADER: &str = "__key_schema_id";
/// The header that names the schema of a record's value.
pub const VALUE_HEADER: &str = "__value_schema_id";

/// The name of a schema in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    Id(i32),
    Guid(Guid),
}

/// The name of a schema in all contexts and registries. It is written like a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Guid(pub [u8; 16]);

/// The messages that the indexes of a Protobuf record count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MessageIndexes {
    /// The `message` blocks of the text, as in Confluent's Java serializers.
    Text,
    /// Also the messages that maps and groups declare, as in `protoc`'s descriptor and below level 10.
    Descriptor,
}

/// The key or value of a record, split into the name of its schema and the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    pub id: SchemaId,
    /// The bytes after the id in a header. Without a header, the message indexes begin `body`.
    pub(crate) header_rest: Option<&'a [u8]>,
    pub(crate) body: &'a [u8],
}

impl<'a> Framed<'a> {
    /// Reads the id from the last [`KEY_HEADER`] or [`VALUE_HEADER`] if the record has one, otherwise from the first bytes
    /// of `data`. Returns `None` for bytes in another format. It allocates nothing and does not read the payload.
    #[inline]
    pub fn read(data: &'a [u8], header: Option<&'a [u8]>) -> Option<Self> {
        let (id, rest) = match header.unwrap_or(data).split_first()? {
            (0, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Id(i32::from_be_bytes(*id)), rest))?,
            (1, rest) => rest.split_first_chunk().map(|(guid, rest)| (SchemaId::Guid(Guid(*guid)), rest))?,
            _ => return None,
        };
        Some(Self { id, header_rest: header.map(|_| rest), body: if header.is_some() { data } else { rest } })
    }

    /// Returns the bytes after the id.
    pub fn body(&self) -> &'a [u8] {
        self.body
    }
}

impl SchemaId {
    pub(crate) fn write(self, out: &mut Vec<u8>) {
        match self {
            Self::Id(id) => out.extend([0].into_iter().chain(id.to_be_bytes())),
            Self::Guid(Guid(bytes)) => out.extend([1].into_iter().chain(bytes)),
        }
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", u128::from_be_bytes(self.0));
        write!(f, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a GUID has groups of 8, 4, 4, 4 and 12 hexadecimal digits, joined by hyphens")]
pub struct InvalidGuid;

impl FromStr for Guid {
    type Err = InvalidGuid;

    fn from_str(text: &str) -> Result<Self, InvalidGuid> {
        let has_groups = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
        let mut digits = text.chars().filter(|&character| character != '-');
        let number = digits.try_fold(0u128, |number, digit| Some(number << 4 | u128::from(digit.to_digit(16)?)));
        number.filter(|_| has_groups).map(|number| Self(number.to_be_bytes())).ok_or(InvalidGuid)
    }
}
