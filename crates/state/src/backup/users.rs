//! Restores users from their stored credentials.

use alloc::vec::Vec;

use crate::access::users::{Key, MECHANISMS, UserChange, UserError};
use crate::metadata::{Controller, Decision};

impl Controller {
    /// Creates all of the users that do not exist, or none. An existing user gets no credential, not even for its other
    /// mechanism: that would make an old password valid again.
    pub fn restore_users(&self, changes: &[UserChange], fresh_key: &Key) -> Decision<Result<(), UserError>> {
        let has_keys = |change: &UserChange| {
            let hash_bytes = if change.mechanism == MECHANISMS[0] { 32 } else { 64 };
            change
                .credential
                .as_ref()
                .is_some_and(|new| [new.stored_key.0.len(), new.server_key.0.len()] == [hash_bytes; 2])
        };
        if !changes.iter().all(has_keys) {
            return Decision { records: Vec::new(), reply: Err(UserError::Unacceptable("A key has the wrong length")) };
        }
        let users = self.image().users();
        let is_new = |change: &&UserChange| {
            MECHANISMS.iter().all(|mechanism| users.credential(&change.name, *mechanism).is_none())
        };
        let Decision { records, reply } =
            self.alter_users(&changes.iter().filter(is_new).cloned().collect::<Vec<_>>(), fresh_key);
        let reply: Result<(), UserError> = reply.into_values().collect();
        Decision { records: if reply.is_ok() { records } else { Vec::new() }, reply }
    }
}
