//! The offset that a group gets on a mirror partition.

use super::promotion::copied_group_offset;
use crate::ids::Offset;

/// The offsets of one group for one partition, in both clusters.
#[derive(Debug, Clone, Copy)]
pub struct GroupPosition {
    pub source: Option<Offset>,
    pub here: Option<Offset>,
    /// The offset that the link has committed last. Any other offset here is a client's.
    pub copied: Option<Offset>,
    /// The offset that this metadata leader has found here at first. An earlier leader or a client has committed it.
    pub inherited: Option<Offset>,
    /// Of the mirror.
    pub high_watermark: Offset,
    /// Whether the group has members here. Only they can commit then.
    pub has_members: bool,
}

/// The decision on a [`GroupPosition`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupStep {
    Keep,
    Commit(Offset),
    /// Its members in this cluster have read further than the source's.
    ReadsHere,
    /// A consumer that moves here would skip or repeat records. Only the operator knows which offset is right.
    Conflict,
}

impl GroupPosition {
    /// A copied offset follows the source in both directions. An offset that may be a client's is never set back.
    pub fn step(self) -> GroupStep {
        let is_copy = self.here.is_some() && self.here == self.copied;
        let may_be_copy = is_copy || (self.here.is_some() && self.here == self.inherited);
        // The offset stays: a source also drops it with its topic, and hides it from a user without a right.
        let Some(source) = self.source else { return if may_be_copy { GroupStep::Conflict } else { GroupStep::Keep } };
        let wanted = copied_group_offset(source, self.high_watermark);
        match (self.has_members, !is_copy && self.here > Some(wanted)) {
            (false, false) => GroupStep::Commit(wanted),
            _ if self.here.is_some_and(|here| (wanted..=source).contains(&here)) => GroupStep::Keep,
            (true, true) => GroupStep::ReadsHere,
            _ => GroupStep::Conflict,
        }
    }
}
