//! The interface between the runtime and a state machine that is stored in one partition of an internal topic.

use std::sync::Arc;

use chronik_log::ReadError;
use chronik_log::batch::BatchView;
use chronik_state::group::Ticket;
use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::metadata::Image;
use thiserror::Error;

use super::{Output, Shard};
use crate::internal_topic::InternalTopic;
use crate::thread::ThreadContext;

/// A state machine of `chronik_state`, with the encoding of its records.
pub trait Machine: Send + Sized + 'static {
    const TOPIC: InternalTopic;
    /// The result of an event: records to append and replies to send.
    type Effects;
    type Reply: Send;
    /// The handles that all machines of one coordinator use.
    type Context: Send + Sync;

    /// Returns the machine of an empty log.
    fn create(context: &Self::Context) -> Self;

    /// Applies a stored batch, which may be a control batch or empty.
    fn replay_batch(&mut self, batch: &BatchView<'_>, image: &Image) -> Result<(), LoadError>;

    /// The log was replayed to its end. No request has reached the machine yet.
    fn loaded(&mut self, now: TimestampMs) -> Self::Effects;

    /// The shard accepts requests from now on.
    fn activated(_: &ThreadContext, _: &Arc<Shard<Self>>) {}

    fn deadline(&self) -> Option<TimestampMs>;

    /// Handles one deadline that has passed.
    fn deadline_passed(&mut self, now: TimestampMs) -> Self::Effects;

    /// Appends the records, applies them, and hands over the replies.
    fn carry_out(&mut self, effects: Self::Effects, output: &mut Output<'_, Self>);

    /// The leadership has ended. Waiting requests without a reply here get NOT_COORDINATOR.
    fn resigned(&mut self) -> Vec<(Ticket, Self::Reply)> {
        Vec::new()
    }
}

/// An error in loading a shard from its log.
#[derive(Debug, Error)]
pub enum LoadError {
    #[error("another request is loading the partition")]
    Busy,
    #[error("{0}")]
    Read(#[from] ReadError),
    #[error("offset {offset}: {why}")]
    Content { offset: Offset, why: String },
}

impl LoadError {
    pub(crate) fn content(offset: Offset, why: impl ToString) -> Self {
        LoadError::Content { offset, why: why.to_string() }
    }
}
