//! Finds the closed topics of which a point has all records, and the deleted ones of which the journal lacks some.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::deletion::{is_drained, is_undecided};
use chronik_state::backup::reach::Shortfall;
use chronik_tier::backup::Contents;
use chronik_tier::backup::journal::{Entry, Snapshot};
use chronik_units::time::rfc3339;

use super::context::Context;
use super::drain::Wanted;
use super::log_copy::LogCopy;
use crate::point::{Point, deletion_gap, parse_id};

/// The last time at which each topic was copied in full, by its ID, while another topic keeps the journal from catching up.
#[derive(Default)]
pub(super) struct Deletions(BTreeMap<u128, i64>);

impl Deletions {
    /// Enters the gaps of the topics that are gone `now` into the successor of `last`, whose topics are `stored`.
    pub(super) fn enter_gaps(
        &self,
        context: &Context<'_>,
        entry: &mut Entry,
        (last, stored): (&Entry, &Contents),
        now: &Contents,
    ) {
        let present = BTreeSet::from_iter(now.topics.iter().map(|topic| parse_id(&topic.id)));
        let counted = enter_unsaved(context, entry, &present);
        let (time_ms, interval_ms) = (entry.head.time_ms, context.options.interval_ms);
        // The ends of the others are unknown: the cluster is another broker or below level 13, or a link has replaced them.
        for topic in stored.topics.iter().filter(|topic| !last.drained.contains(&topic.id)) {
            let id = parse_id(&topic.id);
            let copied_ms = self.0.get(&id).map_or(last.caught_up_ms, |ms| last.caught_up_ms.max(*ms));
            let is_late = !Shortfall::is_recent(copied_ms, time_ms, interval_ms);
            if is_late && !present.contains(&id) && !counted.contains(&id) {
                entry.gaps.push(format!("{} any records after {}", deletion_gap(&topic.name), rfc3339(copied_ms)));
            }
        }
        entry.drained = last.drained.iter().filter(|id| present.contains(&parse_id(id))).cloned().collect();
        entry.undecided = last.undecided.intersection(&entry.drained).cloned().collect();
    }

    /// The store has the `copies` of the point that was begun at `began_ms`.
    pub(super) fn on_stored(&mut self, copies: &[LogCopy<'_>], began_ms: i64) {
        if copies.iter().all(LogCopy::is_complete) {
            return self.0.clear();
        }
        let topics = copies.chunk_by(|one, next| one.key.0 == next.key.0);
        self.0.extend(
            topics.filter(|copies| copies.iter().all(LogCopy::is_complete)).map(|copies| (copies[0].key.0, began_ms)),
        );
    }
}

/// Enters the closed topics that the point has in full. `wanted` was known before the point began.
pub(super) fn enter_drained(entry: &mut Entry, wanted: &Wanted, point: &Point, copies: &[LogCopy<'_>]) {
    if entry.head.base_id.is_none() || entry.damage.is_some() {
        return;
    }
    for copies in copies.chunk_by(|one, next| one.key.0 == next.key.0) {
        // Compaction overtakes no later point, because the topic gets no more records.
        let is_overtaken = copies.iter().any(|copy| copy.is_overtaken);
        let Some(ends) = wanted.get(&copies[0].key.0).filter(|_| !is_overtaken) else { continue };
        let copied_ends = Vec::from_iter(copies.iter().map(|copy| copy.log.end_offset));
        if is_drained(ends, &copied_ends, entry.inexact.is_none())
            && let Some(is_undecided) = is_undecided(ends, point.closed_offsets(copies[0].key.0))
        {
            let id = format!("{:032x}", copies[0].key.0);
            if is_undecided {
                entry.undecided.insert(id.clone());
            }
            entry.drained.insert(id);
        }
    }
}

/// Tells the waiting deletions and the status what the store has.
pub(super) fn publish(context: &Context<'_>, last: &Entry, snapshot: &Snapshot) {
    let ends = snapshot.logs.iter().map(|(id, logs)| (parse_id(id), logs.iter().map(|log| log.end_offset).collect()));
    let copied_ends = (last.head.base_id.is_some() && last.damage.is_none()).then(|| ends.collect());
    let drained = last.drained.iter().map(|id| parse_id(id));
    context.monitor.drains.send_modify(|drains| {
        drains.on_entry(
            last.head.time_ms,
            last.inexact.is_some(),
            drained,
            copied_ends,
            last.deletion_number.unwrap_or(0),
        );
    });
}

/// Enters the gaps of the cluster's unsaved deletions, and returns the IDs of their topics.
fn enter_unsaved(context: &Context<'_>, entry: &mut Entry, present: &BTreeSet<u128>) -> BTreeSet<u128> {
    let (deletions, mut counted) = (context.monitor.unsaved_deletions(), BTreeSet::new());
    let mut number = match entry.deletion_number.unwrap_or(0) {
        // A new journal owes nothing to the time before it.
        _ if entry.head.number == 1 => deletions.last_number(),
        // A downgrade has dropped the count.
        number if number > deletions.last_number() => 0,
        number => number,
    };
    for deletion in deletions.after(number) {
        let id = u128::from_be_bytes(deletion.topic_id.0);
        // The deletion is later than the point.
        if present.contains(&id) {
            break;
        }
        if deletion.number > number + 1 {
            let count = deletion.number - number - 1;
            entry.gaps.push(format!("{count} more topics were deleted while the journal was behind"));
        }
        entry.gaps.extend(context.monitor.drains.borrow().gap(deletion));
        counted.insert(id);
        number = deletion.number;
    }
    entry.deletion_number = (number > 0).then_some(number);
    counted
}
