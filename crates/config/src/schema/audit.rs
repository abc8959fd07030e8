//! The table `[audit]`.

use crate::schema::{Key, key};
use crate::value::Kind;

/// The key `audit.enabled`.
pub const ENABLED: Key = Key {
    default: Some("true"),
    about: "Whether the node writes its [audit trail](audit.md), whatever `log_level` is.",
    ..key("audit", "enabled")
};
/// The key `audit.file`.
pub const FILE: Key = Key {
    kind: Kind::Path,
    unset: "standard error",
    about: "File to which the audit trail is appended. The node creates it again after it was renamed or deleted.",
    ..key("audit", "file")
};
