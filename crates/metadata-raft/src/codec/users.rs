//! The message for the credentials of users, from `chronik.version` 5 on.

use chronik_state::access::users::{Credential, Key, UserChange, UserRecord};
use prost::Message;

use super::{CodecError, narrow};

#[derive(Clone, PartialEq, Message)]
pub(super) struct User {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(int32, tag = "2")]
    mechanism: i32,
    /// Absent if the record deletes the credential.
    #[prost(uint32, optional, tag = "3")]
    iterations: Option<u32>,
    #[prost(bytes = "vec", tag = "4")]
    salt: Vec<u8>,
    #[prost(bytes = "vec", tag = "5")]
    stored_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "6")]
    server_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "7")]
    decoy_key: Vec<u8>,
}

impl From<&UserRecord> for User {
    fn from(UserRecord { change, decoy_key }: &UserRecord) -> Self {
        let Credential { salt, iterations, stored_key, server_key } = change.credential.clone().unwrap_or_default();
        User {
            name: change.name.clone(),
            mechanism: change.mechanism.into(),
            iterations: change.credential.is_some().then_some(iterations),
            salt,
            stored_key: stored_key.0,
            server_key: server_key.0,
            decoy_key: decoy_key.0.clone(),
        }
    }
}

impl TryFrom<User> for UserRecord {
    type Error = CodecError;

    fn try_from(user: User) -> Result<Self, CodecError> {
        let (salt, stored_key, server_key) = (user.salt, Key(user.stored_key), Key(user.server_key));
        let credential = user.iterations.map(|iterations| Credential { salt, iterations, stored_key, server_key });
        let change = UserChange { name: user.name, mechanism: narrow(user.mechanism)?, credential };
        Ok(UserRecord { change, decoy_key: Key(user.decoy_key) })
    }
}
