//! Reports the gaps of an entry, and those that earlier writers of the cluster have stored.

use chronik_tier::backup::journal::{Damage, Entry};
use chronik_units::text::harmless;
use chronik_units::time::now_ms;

use crate::follow::context::{Context, GAP_SHOWN_MS};
use crate::point::{PAUSE_GAP, partition_of_records_gap};
use crate::repairs;

/// The log counts the other gaps of an entry.
const REMARKS_MAX: usize = 20;
/// The status shows fewer gaps than so many entries have.
const ENTRIES_MAX: usize = 16;

/// A base brings no deleted records back, and the later points restore without one. A purge or a retention may skip some at each point.
pub(super) fn needs_base(gap: &str) -> bool {
    gap != PAUSE_GAP && partition_of_records_gap(gap).is_none() && !repairs::is_gap(gap)
}

/// The log names only the first of a partition's series of skipped records.
pub(super) fn report(context: &Context<'_>, stored: &Entry) {
    let (time_ms, mut count) = (stored.head.time_ms, 0_usize);
    for gap in stored.gaps.iter().map(|gap| harmless(gap)) {
        let is_new = !context.monitor.state.borrow().repeats_gap(time_ms, &gap);
        if is_new && count < REMARKS_MAX {
            let base = if needs_base(&gap) { ", and begins a base" } else { "" };
            context.observer.remark(&format!("warning: the backup has a gap{base}: {gap}"));
        }
        count += usize::from(is_new);
        context.monitor.state.send_modify(|state| state.add_gap(time_ms, gap));
    }
    let more = count.saturating_sub(REMARKS_MAX);
    if more > 0 {
        context
            .observer
            .remark(&format!("warning: the backup has {more} more gaps. A restore names those of its topics"));
    }
}

/// Brings the recent gaps up to `last` back into the status of a new writer. An entry that cannot be read stops no backup.
pub(super) async fn recall(context: &Context<'_>, last: &Entry) {
    if !context.monitor.state().gaps.is_empty() {
        return;
    }
    let (since_ms, until_ms) = (now_ms() - GAP_SHOWN_MS, now_ms() + GAP_SHOWN_MS);
    let (mut found, mut earlier) = (vec![of_entry(last)], last.gap_number);
    for _ in 0..ENTRIES_MAX {
        let Some(number) = earlier else { break };
        let Ok(Some(stored)) = context.chain.try_read(number).await else { break };
        if stored.entry.head.time_ms <= since_ms || stored.entry.head.cluster_id != context.cluster_id {
            break;
        }
        earlier = stored.entry.gap_number;
        found.push(of_entry(&stored.entry));
    }
    context.monitor.state.send_modify(|state| {
        // A gap from a clock that was far ahead would be shown until that time has come.
        for (time_ms, gap) in found.into_iter().rev().flatten().filter(|(time_ms, _)| *time_ms < until_ms) {
            state.show_gap(time_ms, gap);
        }
    });
}

pub(super) fn of_damage(damage: &Damage) -> String {
    format!("points before the next base may not restore, because {}", harmless(&damage.cause))
}

fn of_entry(entry: &Entry) -> Vec<(i64, String)> {
    let gaps = entry.new_damage().map(of_damage).into_iter().chain(entry.gaps.iter().map(|gap| harmless(gap)));
    gaps.map(|gap| (entry.head.time_ms, gap)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::follow::context::State;
    use crate::point::records_gap;

    #[test]
    fn a_purge_at_each_point_needs_no_base_and_displaces_no_other_gap() {
        let (truncated, mut state) = ("offers-0 was truncated from offset 3 to 1", State::default());
        assert!(needs_base(truncated));
        state.add_gap(0, truncated.to_owned());
        state.add_gap(0, records_gap("orders-1", 0..1));
        for point in 0..1_000 {
            let gap = records_gap("orders-0", point..point + 1);
            assert_eq!((needs_base(&gap), state.repeats_gap(point, &gap)), (false, point > 0));
            state.add_gap(point, gap);
        }
        let last = records_gap("orders-0", 999..1_000);
        assert!(!state.repeats_gap(999 + GAP_SHOWN_MS, &last) && !state.repeats_gap(0, truncated));
        assert_eq!(state.gaps, [(0, truncated.to_owned()), (0, records_gap("orders-1", 0..1)), (999, last)]);
        assert_eq!(state.gaps_total, 1_002);
    }
}
