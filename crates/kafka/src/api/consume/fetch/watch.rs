//! Records which partitions of a fetch session change between its requests, so that a request reads only those.
//!
//! A request skips a partition only if all of this holds: the last read found the client at the high watermark with nothing
//! to report, the partition has not woken its waiters since, the request does not name it, and the [`Terms`] are the same.

use std::sync::{Arc, Weak};

use chronik_replica::partition::read::FetchedData;
use chronik_replica::partition::{Partition, Waiter};
use chronik_state::fetch_session::{FetchContext, Slot};
use chronik_wire::ErrorCode;

use super::sessions::{Reader, Target};
use crate::authorizer::AccessVersion;

/// All that the result of a read depends on, apart from its partition and its position.
#[derive(PartialEq)]
pub(super) struct Terms {
    /// Includes the metadata, and so the topics, their leaders and configs.
    pub(super) access: AccessVersion,
    pub(super) reader: Reader,
    pub(super) rack: String,
}

/// Stays with its session, and ends with it.
pub(super) struct Watch {
    terms: Terms,
    /// Knows each partition by the number of its slot.
    pub(super) waiter: Arc<Waiter>,
    /// By slot. Weak, because an unused session must not keep a deleted partition.
    partitions: Vec<Weak<Partition>>,
}

impl Watch {
    /// Returns the watch of an incremental request, and the slots that the request has to read.
    pub(super) fn resume(context: &mut FetchContext, terms: Terms) -> (Box<Watch>, Vec<Slot>) {
        let (count, kept) = (context.slot_count(), context.attachment.take());
        let kept = kept.and_then(|kept| kept.downcast::<Watch>().ok()).filter(|kept| count <= kept.partitions.len());
        let Some(mut watch) = kept else {
            let room = count.next_power_of_two();
            let partitions = std::iter::repeat_with(Weak::new).take(room).collect();
            let watch = Watch { terms, waiter: Arc::new(Waiter::of_partitions(room)), partitions };
            return (Box::new(watch), context.slots().collect());
        };
        let due = if watch.terms == terms { context.named().to_vec() } else { context.slots().collect() };
        watch.terms = terms;
        (watch, due)
    }

    /// Makes `partition` the one that is watched in `slot`. Call it before the read, so that no change falls between.
    pub(super) fn set(&mut self, slot: Slot, partition: Option<&Arc<Partition>>) {
        let watched = &mut self.partitions[slot.number()];
        if partition.is_some_and(|partition| Arc::as_ptr(partition) == watched.as_ptr()) {
            return;
        }
        if let Some(former) = std::mem::take(watched).upgrade() {
            former.stop_waiting(&self.waiter, slot.number());
        }
        if let Some(partition) = partition {
            partition.wait(&self.waiter, slot.number());
            *watched = Arc::downgrade(partition);
        }
    }

    /// Keeps the target due for the next request, unless only a change of its partition can alter the result.
    pub(super) fn on_read(&self, target: &Target, result: &Result<FetchedData, ErrorCode>) {
        let is_settled = result.as_ref().is_ok_and(|given| {
            let is_pending = given.is_cold || given.is_loading || target.wanted.is_repair;
            let has_news = given.bytes > 0 || given.diverging.is_some() || given.preferred.is_some();
            target.wanted.offset == given.high_watermark && !is_pending && !has_news
        });
        if !is_settled {
            self.waiter.note(target.slot.number());
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        (0..self.partitions.len()).for_each(|number| self.set(Slot::of_number(number), None));
    }
}
