//! The keys of `[backup]`.

use chronik_state::backup::hold::HOLD_MS_MAX;

use crate::schema::{Key, key};
use crate::value::Kind;

const DAY_MS: u64 = 86_400_000;

pub(crate) const CONTINUOUS: Key = Key {
    kind: Kind::Boolean,
    default: Some("false"),
    about: "Keeps a journal of the whole cluster in the object store. See [continuous-backup.md](continuous-backup.md).",
    ..key("backup", "continuous")
};
pub(crate) const URL: Key = Key {
    kind: Kind::Text,
    unset: "`tier.url`",
    about: "Object store of the journal and of the `backup` commands. The endpoint and the credentials are those of `[tier]`.",
    ..key("backup", "url")
};
pub(crate) const INTERVAL: Key = Key {
    kind: Kind::Duration { min_ms: 10, max_ms: 60_000 },
    default: Some("1s"),
    about: "Time between two points of the journal. Each point with a change costs a request to the store.",
    ..key("backup", "interval")
};
pub(crate) const BASE_INTERVAL: Key = Key {
    kind: Kind::Duration { min_ms: 1_000, max_ms: 7 * DAY_MS },
    default: Some("1h"),
    about: "Time between two bases. Each reads compacted topics in full; a restore reads the journal since the last one.",
    ..key("backup", "base_interval")
};
pub(crate) const KEEP: Key = Key {
    kind: Kind::Duration { min_ms: 1_000, max_ms: 36_500 * DAY_MS },
    default: Some("7d"),
    about: "Time for which bases are kept. The points between them are kept for a day, or for this time if it is shorter.",
    ..key("backup", "keep")
};
pub(crate) const HOLD: Key = Key {
    kind: Kind::Duration { min_ms: 1, max_ms: HOLD_MS_MAX as u64 },
    default: Some("100ms"),
    about: "Longest time for which a point delays the commit markers of transactions. It has to cover six round trips between nodes.",
    ..key("backup", "hold")
};
pub(crate) const RESTORE_IF_EMPTY: Key = Key {
    kind: Kind::Boolean,
    default: Some("false"),
    about: "Lets a cluster without topics take over the journal of a lost one, and restore it before it serves clients.",
    ..key("backup", "restore_if_empty")
};
pub(crate) const NEVER_START_EMPTY: Key = Key {
    kind: Kind::Boolean,
    default: Some("false"),
    about: "Makes a node with `restore_if_empty` end with an error if the cluster has no topics, and the store has none to restore.",
    ..key("backup", "never_start_empty")
};
pub(crate) const RESTORE_FROM: Key = Key {
    kind: Kind::Text,
    unset: "none",
    about: "Journal of another cluster, which a cluster without topics restores before it serves clients. The node only reads it.",
    ..key("backup", "restore_from")
};
pub(crate) const ALLOW_WIDER_ACCESS: Key = Key {
    kind: Kind::Boolean,
    default: Some("false"),
    about: "Lets `restore_if_empty` or `restore_from` go on with a warning if a weaker `[acl]` opens topics, groups or the cluster to more users, or gives a saved user all rights.",
    ..key("backup", "allow_wider_access")
};
pub(crate) const CHECK_INTERVAL: Key = Key {
    kind: Kind::Duration { min_ms: 1_000, max_ms: 365 * DAY_MS },
    default: Some("1d"),
    about: "Longest time between two checks, in which the writer reads all that the newest point needs. It checks a small backup more often.",
    ..key("backup", "check_interval")
};
