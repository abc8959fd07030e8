//! The keys of a link to another cluster. They have no variables, because each link has its own table.

use super::{GIB, Key, Kind, NO_UNIT, key};

/// The table of the file that holds one table for each link.
pub const LINKS_TABLE: &str = "cluster.datacenters.links";
/// The values of `skip`.
pub(crate) const SKIPPABLE: &[&str] = &["groups", "acls", "quotas", "schemas"];

pub(crate) const LINK_KEYS: [&Key; 9] =
    [&BOOTSTRAP, &CLIENT_CONFIG, &TOPICS, &EXCLUDE, &PREFIX, &SKIP, &THROTTLE, &SYNC_INTERVAL, &MAX_PARTITIONS];

pub(crate) const BOOTSTRAP: Key = Key {
    kind: Kind::Addresses,
    unset: "a link requires it",
    about: "Brokers of the source cluster. The first that answers names all others.",
    ..key(LINKS_TABLE, "bootstrap")
};
pub(crate) const CLIENT_CONFIG: Key = Key {
    kind: Kind::Path,
    unset: "no TLS and no login",
    about: "File with Kafka's client properties for the source, as for `--client-config`. The node reads it at its \
            start. A relative path begins at the working directory.",
    ..key(LINKS_TABLE, "client_config")
};
pub(crate) const TOPICS: Key = Key {
    kind: Kind::Names,
    default: Some("*"),
    about: "Topics of the source to copy: names, and patterns with `*` and `?`. No pattern matches a name that begins \
            with `__`.",
    ..key(LINKS_TABLE, "topics")
};
pub(crate) const EXCLUDE: Key = Key {
    kind: Kind::Names,
    unset: "nothing is excluded",
    about: "Names and patterns of topics that are not copied, even if `topics` matches them.",
    ..key(LINKS_TABLE, "exclude")
};
pub(crate) const PREFIX: Key = Key {
    kind: Kind::Text,
    unset: "mirrors have the names of their source topics",
    about: "Precedes the name of each mirror: up to 100 letters, digits, `-`, `_` and `.`. It cannot begin with `__`.",
    ..key(LINKS_TABLE, "prefix")
};
pub(crate) const SKIP: Key = Key {
    kind: Kind::Names,
    unset: "all four are copied",
    about: "Data that the link does not copy: any of `groups`, `acls`, `quotas` and `schemas`.",
    ..key(LINKS_TABLE, "skip")
};
pub(crate) const THROTTLE: Key = Key {
    kind: Kind::Bytes { min: 1 << 10, max: 1024 * GIB },
    unset: "no limit",
    about: "Bytes per second that each node fetches from the source.",
    ..key(LINKS_TABLE, "throttle")
};
pub(crate) const SYNC_INTERVAL: Key = Key {
    kind: Kind::Duration { min_ms: 100, max_ms: 3_600_000 },
    default: Some("5s"),
    about: "Time between two rounds that copy the list of topics, their configs, group offsets, ACLs and quotas. \
            Records are copied continuously.",
    ..key(LINKS_TABLE, "sync_interval")
};
pub(crate) const MAX_PARTITIONS: Key = Key {
    kind: Kind::Integer { min: 1, max: i32::MAX as i64, unit: NO_UNIT },
    default: Some("50000"),
    about: "Maximum number of partitions in all mirrors of the link.",
    ..key(LINKS_TABLE, "max_partitions")
};
