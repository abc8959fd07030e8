//! The results of the last requests for one mirror partition, and the status that follows from them.

use std::ops::Range;

use chronik_state::clock::is_ahead;
use chronik_state::ids::{LeaderEpoch, Offset, TimestampMs};
use chronik_state::link::MirrorPartition;
use chronik_wire::links::{Cause, PartitionState, Trouble};

/// A source that has not answered for so long is unreachable. An election takes less.
const SILENCE_MS: i64 = 5_000;
/// A transaction that holds the copy back for so long is reported.
const TRANSACTION_MS: i64 = 10_000;
/// The longest text of a source that the status shows.
const DETAIL_CHARACTERS_MAX: usize = 600;

/// The view of the partition's leader, in one leader epoch. All times but `reached_ms` are those of the steady clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observation {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) began_ms: TimestampMs,
    /// The source's high watermark in its last answer, and the time of that answer.
    pub(crate) source_end: Option<(Offset, TimestampMs)>,
    /// The source gets no request before this time, so its silence means nothing.
    pub(crate) throttled_until_ms: TimestampMs,
    /// See [`MirrorPartition::reached_ms`].
    pub(crate) reached_ms: TimestampMs,
    pub(crate) checked_epoch: Option<LeaderEpoch>,
    /// The source's last stable offset while the copy waits there, and the start of that wait.
    pub(crate) held: Option<(Offset, TimestampMs)>,
    /// The offsets that the source has, and the mirror has deleted.
    pub(crate) missing_head: Option<Range<Offset>>,
    /// The failure of the last request or append.
    pub(crate) failure: Option<Trouble>,
}

/// Returns a trouble whose detail may contain text of the source.
pub(crate) fn trouble(cause: Cause, detail: impl std::fmt::Display) -> Trouble {
    Trouble { cause: cause.into(), detail: printable(detail) }
}

/// Returns a text of bounded length, without control characters.
pub(crate) fn printable(text: impl std::fmt::Display) -> String {
    let replace = |letter: char| if chronik_units::text::is_unprintable(letter) { ' ' } else { letter };
    text.to_string().chars().take(DETAIL_CHARACTERS_MAX).map(replace).collect()
}

/// Returns the status of a partition. `observed` is `None` while it is not fetched.
pub(crate) fn state(
    stored: &MirrorPartition,
    observed: Option<&Observation>,
    (index, high_watermark): (i32, Offset),
    (now_ms, steady_ms): (TimestampMs, i64),
) -> PartitionState {
    let unsigned = |age_ms: i64| u64::try_from(age_ms).unwrap_or(0);
    let source_end = observed.and_then(|observed| observed.source_end);
    let keeps_up =
        source_end.is_some_and(|(end, answered_ms)| end <= high_watermark && steady_ms - answered_ms < SILENCE_MS);
    let reached = [observed.map_or(0, |observed| observed.reached_ms), stored.reached_ms()];
    let reached_ms = reached.into_iter().filter(|time_ms| !is_ahead(*time_ms, now_ms)).max().unwrap_or(0);
    let troubles = stored_trouble(stored, index)
        .into_iter()
        .chain(observed.and_then(|observed| observed.trouble(index, steady_ms)));
    let mut worst = troubles.min_by_key(Trouble::cause);
    if let Some(worse) = worst.as_mut().filter(|worst| stored.is_stale && worst.cause() != Cause::Stale) {
        worse.detail.push_str(MirrorPartition::ALSO_STALE);
    }
    PartitionState {
        index,
        high_watermark,
        source_end_offset: source_end.map(|(end, _)| end),
        behind_ms: match keeps_up && stored.diverged_at.is_none() {
            true => Some(0),
            false => (reached_ms > MirrorPartition::UNKNOWN_MS).then(|| unsigned(now_ms - reached_ms)),
        },
        silence_ms: source_end.map(|(_, answered_ms)| unsigned(steady_ms - answered_ms)),
        checked_epoch: observed.and_then(|observed| observed.checked_epoch),
        missed_offsets: stored.missed_offsets,
        trouble: worst,
        ..PartitionState::default()
    }
}

/// Returns the worst trouble that stays until an operator acts.
pub(crate) fn stored_trouble(stored: &MirrorPartition, index: i32) -> Option<Trouble> {
    let MirrorPartition { missed_offsets, missed_until, .. } = stored;
    let (cause, detail) = match stored.diverged_at {
        Some(_) if stored.is_doubted => (
            Cause::Diverged,
            "the source may have lost records that the copy has, and has deleted all offsets that would tell".to_owned(),
        ),
        Some(offset) => {
            (Cause::Diverged, format!("the source has other records than the copy from offset {offset} on, or earlier"))
        }
        None if stored.is_stale => (
            Cause::Stale,
            "the copy was further behind than delete.retention.ms is or may have been, and may have keys that the source has deleted. \
             Or it may lack compacted records that a restore has brought back to the source"
                .to_owned(),
        ),
        None if *missed_offsets > 0 => (
            Cause::Overtaken,
            format!("the source has deleted {missed_offsets} offsets below {missed_until} before they were copied"),
        ),
        None => return None,
    };
    Some(trouble(cause, format_args!("partition {index}: {detail}")))
}

/// Describes a [`Cause::Shortened`].
pub(crate) fn lacks_head(offsets: &Range<Offset>) -> String {
    format!("the mirror has deleted offsets {} to {}, which the source still has", offsets.start, offsets.end - 1)
}

impl Observation {
    fn trouble(&self, index: i32, now_ms: TimestampMs) -> Option<Trouble> {
        let silence_ms = now_ms - self.source_end.map_or(self.began_ms, |(_, answered_ms)| answered_ms);
        let (cause, detail) = match (&self.failure, self.held) {
            (Some(failure), _) if failure.cause() != Cause::Unreachable || silence_ms >= SILENCE_MS => {
                (failure.cause(), failure.detail.clone())
            }
            _ if silence_ms.min(now_ms - self.throttled_until_ms) >= 3 * SILENCE_MS => {
                (Cause::Unreachable, "the source's leader does not answer".to_owned())
            }
            (_, Some((offset, since_ms))) if now_ms - since_ms >= TRANSACTION_MS => {
                let seconds = (now_ms - since_ms) / 1000;
                (
                    Cause::OpenTransaction,
                    format!("a transaction of the source has held the copy at offset {offset} for {seconds} s"),
                )
            }
            _ => (Cause::Shortened, lacks_head(self.missing_head.as_ref()?)),
        };
        Some(trouble(cause, format_args!("partition {index}: {detail}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_corrected_date_hides_no_silent_source() {
        let observed = Observation { source_end: Some((5, 0)), reached_ms: 900_000, ..Observation::default() };
        let found = state(&MirrorPartition::default(), Some(&observed), (0, 5), (1_000, 3 * SILENCE_MS));
        assert_eq!((found.behind_ms, found.trouble.map(|trouble| trouble.cause())), (None, Some(Cause::Unreachable)));
    }

    #[test]
    fn a_worse_trouble_does_not_hide_a_stale_copy() {
        let names_both = |(diverged_at, is_stale)| {
            let stored = MirrorPartition { diverged_at, is_stale, ..MirrorPartition::default() };
            state(&stored, None, (0, 0), (0, 0)).trouble.unwrap().detail.ends_with(MirrorPartition::ALSO_STALE)
        };
        assert_eq!([(Some(3), true), (Some(3), false), (None, true)].map(names_both), [true, false, false]);
    }
}
