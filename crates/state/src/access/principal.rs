//! The identity of a client.

use alloc::format;
use alloc::sync::Arc;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

use super::Groups;

const PREFIX: &str = "User:";
/// The principal of the clients without a login.
pub const ANONYMOUS: &str = "User:ANONYMOUS";

/// A client's identity, written `User:NAME`. The default is `User:ANONYMOUS`.
///
/// It carries the groups of its login, which comparisons ignore: a user stays the same when a new token names other groups. A cache
/// of rights therefore has to compare [`Principal::groups`] too.
#[derive(Clone, Debug, Default)]
pub struct Principal {
    text: Option<Arc<str>>,
    groups: Groups,
}

impl Principal {
    /// Returns the principal of a client that has not authenticated.
    pub const fn anonymous() -> Principal {
        Principal { text: None, groups: Groups::None }
    }

    /// Returns the principal of a user.
    pub fn user(name: &str) -> Principal {
        let text = Some(format!("{PREFIX}{name}")).filter(|text| text != ANONYMOUS).map(Arc::from);
        Principal { text, groups: Groups::None }
    }

    /// Returns the same user as a member of these groups.
    #[must_use]
    pub fn with_groups(self, groups: Groups) -> Principal {
        Principal { groups, ..self }
    }

    /// Returns the groups of the login. Only a token has some.
    pub fn groups(&self) -> &Groups {
        &self.groups
    }

    /// Returns `User:NAME`.
    pub fn as_str(&self) -> &str {
        self.text.as_deref().unwrap_or(ANONYMOUS)
    }

    /// Returns `NAME`.
    pub fn name(&self) -> &str {
        &self.as_str()[PREFIX.len()..]
    }
}

impl PartialEq for Principal {
    fn eq(&self, other: &Principal) -> bool {
        self.text == other.text
    }
}

impl Eq for Principal {}

impl PartialOrd for Principal {
    fn partial_cmp(&self, other: &Principal) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Principal {
    fn cmp(&self, other: &Principal) -> Ordering {
        self.text.cmp(&other.text)
    }
}

impl Hash for Principal {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}
