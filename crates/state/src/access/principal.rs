//! The identity of a client.

use alloc::format;
use alloc::sync::Arc;
use core::fmt;

const PREFIX: &str = "User:";
const ANONYMOUS: &str = "User:ANONYMOUS";

/// A client's identity, written `User:NAME`. The default is `User:ANONYMOUS`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal(Option<Arc<str>>);

impl Principal {
    /// Returns the principal of a client that has not authenticated.
    pub const fn anonymous() -> Principal {
        Principal(None)
    }

    /// Returns the principal of a user.
    pub fn user(name: &str) -> Principal {
        Principal(Some(format!("{PREFIX}{name}")).filter(|text| text != ANONYMOUS).map(Arc::from))
    }

    /// Returns `User:NAME`.
    pub fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or(ANONYMOUS)
    }

    /// Returns `NAME`.
    pub fn name(&self) -> &str {
        &self.as_str()[PREFIX.len()..]
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}
