//! The rules of links, which copy topics from another cluster into read-only mirror topics with the same offsets (ADR 0056).
//!
//! | part | runs on | decides |
//! |---|---|---|
//! | [`Copier`] | the leader of a mirror partition | the next request to the source, and the batches to append |
//! | [`Controller::sync_topics`](crate::metadata::Controller::sync_topics) | the metadata leader | new mirrors, their partitions and configs |
//! | [`Controller::sync_access`](crate::metadata::Controller::sync_access) | the metadata leader | ACLs and quotas |
//! | [`GroupPosition`] | the metadata leader | the offset that a group gets on a mirror |
//! | [`Promotion`] | the metadata leader | when a mirror is complete, and opens |
//! | [`Controller::change_mirror`](crate::metadata::Controller::change_mirror) | the metadata leader | an operator's commands |
//! | [`plan_reversal`] | the command `link reverse` | the records that a former source gives up |

mod aborted;
mod access;
mod authority;
mod command;
mod configs;
mod copier;
mod groups;
mod held_acls;
mod identity;
mod mirror;
mod promotion;
mod restored;
mod reversal;
mod schemas;
mod selection;
#[cfg(test)]
mod tests;
mod topics;

pub use aborted::{AbortedFilter, BatchKind};
pub use access::{SourceAccess, acl_key, is_fence, quota_key};
pub use command::{Command, Kept, Report, Reversal, Successor};
pub use configs::{ConfigFate, INHERITED_CONFIGS, config_fate, modernize_configs};
pub(crate) use configs::{check_link_configs, needs_level_9};
pub use copier::{Copier, Fetched, LocalLog, Plan, SourceBatch, Step, Write};
pub use groups::{GroupPosition, GroupStep};
pub use identity::{derived_id, id_or_derived};
pub use mirror::{Cut, LinkRecord, Links, Mark, Mirror, MirrorPartition, Phase, Source};
pub use promotion::{
    CLOSED_MS_MAX, Closing, Fence, Next, Obstacle, PartitionEnds, Promotion, QUIET_MS, copied_group_offset,
    missing_head,
};
pub use reversal::{FormerPartition, OpenedPartition, PartitionReversal, plan_reversal};
pub use selection::Selection;
pub use topics::{Doubt, Finding, OtherCluster, SourceCluster, SourceTopic};

/// The level of `chronik.version` that links need.
pub const LEVEL: i16 = 9;
/// The config of a mirror topic. Its value is the name of the link.
pub const MIRROR_CONFIG: &str = "chronik.mirror.link";
/// The config of a topic that was a mirror. Its value is the id of the former source, whose links leave the topic out.
pub const ORIGIN_CONFIG: &str = "chronik.mirror.origin";
/// The config of a topic that refuses new records. A promotion sets it at the source.
pub const READ_ONLY_CONFIG: &str = "chronik.read.only";
