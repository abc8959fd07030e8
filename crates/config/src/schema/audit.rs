//! The table `[audit]`.

use super::schema::{Key, key};
use super::value::Kind;

pub(crate) const ENABLED: Key = Key {
    default: Some("true"),
    about: "Whether the node writes its [audit trail](audit.md), whatever `log_level` is.",
    ..key("audit", "enabled")
};
pub(crate) const FILE: Key = Key {
    kind: Kind::Path,
    unset: "standard error",
    about: "File to which the audit trail is appended. The node creates it again after it was renamed or deleted.",
    ..key("audit", "file")
};
