//! SCRAM credentials as the cluster stores them, for backups (docs/format.md).
//!
//! Kafka's APIs never return a credential, and accept only a salted password, which no server keeps. So these travel in a tagged
//! field, for super users only:
//!
//! | API | request | response |
//! |---|---|---|
//! | DescribeUserScramCredentials | empty [`StoredUsers`] | [`StoredUsers`] |
//! | AlterUserScramCredentials | [`StoredUsers`] | one result for all; for an empty request, [`StoredUsers`] with only the names of the nodes' own users |

use kafka_wire_core::TaggedFields;
use prost::Message;

use crate::members;

/// Credentials, ordered by user.
#[derive(Clone, Message)]
#[prost(skip_debug)]
pub struct StoredUsers {
    #[prost(message, repeated, tag = "1")]
    pub credentials: Vec<StoredCredential>,
}

/// The fields of RFC 5802.
#[derive(Clone, Message)]
#[prost(skip_debug)]
pub struct StoredCredential {
    #[prost(string, tag = "1")]
    pub user: String,
    /// Kafka's number of it.
    #[prost(int32, tag = "2")]
    pub mechanism: i32,
    #[prost(uint32, tag = "3")]
    pub iterations: u32,
    #[prost(bytes = "vec", tag = "4")]
    pub salt: Vec<u8>,
    #[prost(bytes = "vec", tag = "5")]
    pub stored_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "6")]
    pub server_key: Vec<u8>,
    /// In a response, by the configuration of the node that answers.
    #[prost(bool, optional, tag = "7")]
    pub is_super_user: Option<bool>,
}

impl StoredUsers {
    pub fn to_fields(&self) -> TaggedFields {
        members::to_fields(self)
    }

    /// Returns none if the field is absent or cannot be decoded.
    pub fn from_fields(fields: &TaggedFields) -> Option<Self> {
        members::from_fields(fields)
    }
}
