//! Compares the time that a restore is asked for with the time up to which the store is known to be complete (ADR 0083).

use std::time::Duration;

use chronik_client::Cluster;
use chronik_operations::backup_query::journal_status;
use chronik_state::backup::journal::{CHOICE_MS, Head};
use chronik_state::backup::reach::Shortfall;
use chronik_tier::backup::journal::Entry;
use chronik_tier::backup::{Repository, Summary};
use chronik_units::text::harmless;
use chronik_units::time::{calendar, rfc3339};
use tokio::time::{Instant, sleep};

use crate::chain::Chain;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;

/// A restore waits so long for a time to come, or for the journal to reach it. The clocks of the nodes may be ahead.
const PATIENCE_MS: i64 = 5_000;
const POLL_EVERY: Duration = Duration::from_millis(50);

/// The state that a restore from the journal is asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    /// That of `--until`, or the present of a cluster that writes the journal.
    Time(i64),
    /// The last one with a topic that was deleted since.
    BeforeDeletion,
    /// The last one of a lost cluster.
    End,
}

/// The point that a restore has chosen.
pub(super) struct Candidate<'a> {
    /// The last entry up to the wanted state.
    pub(super) head: &'a Head,
    pub(super) point_ms: i64,
    /// The last entry that has no other records of the wanted topics than the point.
    pub(super) reached_number: u64,
    /// A later point has more records of them.
    pub(super) has_later_records: bool,
    /// One of them was deleted next, so no further point has these records.
    pub(super) precedes_deletion: bool,
    /// See [`await_writer`].
    pub(super) writer_ms: Option<i64>,
    /// That of the journal's last entry.
    pub(super) interval_ms: i64,
}

/// Refuses a time that has not come yet, and says how a time without a zone is read.
pub(super) async fn check_time(options: &RestoreOptions, observer: &dyn Observer) -> Result<(), Error> {
    let Some(until_ms) = options.until_ms else { return Ok(()) };
    let (until, ahead_ms) = (rfc3339(until_ms), until_ms.saturating_sub(options.now_ms()));
    if ahead_ms > PATIENCE_MS {
        return Err(Error::NeedsChoice {
            what: format!("--until {until} lies in the future: it is now {}", rfc3339(options.now_ms())),
            fix: "a time without a zone is read as UTC; add the zone, as in 2026-12-20T10:00:00+01:00, or write -10m"
                .to_owned(),
        });
    }
    if options.until_text.as_deref().is_some_and(lacks_zone) {
        let minutes = ahead_ms.min(0).unsigned_abs() / 60_000;
        observer.remark(&format!(
            "warning: --until names no time zone, and is read as UTC: {until}, which was {} h {} min ago",
            minutes / 60,
            minutes % 60
        ));
    }
    sleep(Duration::from_millis(ahead_ms.max(0).unsigned_abs())).await;
    Ok(())
}

/// If the cluster is set to write this journal, gives it a moment to reach `wanted_ms`. Returns the last time at which it was found
/// in a stored state, which is later than the last entry while it is idle.
/// The second value tells whether that writer is well. One on a copy of the cluster's disks is not.
pub(super) async fn await_writer(
    options: &RestoreOptions,
    cluster: &Cluster,
    repository: &Repository,
    wanted_ms: i64,
) -> Option<(i64, bool)> {
    let (patience, began) = (Duration::from_millis(PATIENCE_MS.unsigned_abs()), Instant::now());
    loop {
        let status = journal_status(&cluster.with_total_timeout(patience)).await;
        cluster.restart_deadline();
        let status = status.filter(|status| status.url == repository.store.url())?;
        let known_ms = status.newest_ms.max(status.lag_ms.map(|lag_ms| options.now_ms() - lag_ms)).unwrap_or(i64::MIN);
        let is_in_vain = status.is_stopped || (status.interval_ms > PATIENCE_MS && known_ms > i64::MIN);
        if known_ms >= wanted_ms || is_in_vain || began.elapsed() >= patience {
            return Some((known_ms, !status.is_stopped && status.trouble.is_none() && status.lag_ms.is_some()));
        }
        sleep(POLL_EVERY).await;
    }
}

/// Fails if the backup `before` is too old for `until_ms`.
pub(super) fn check_backup(before: &Summary, until_ms: i64) -> Result<(), Error> {
    match Shortfall::of(until_ms, before.point_ms, 0) {
        Shortfall::Long => Err(no_point(before, (Some(before), None), until_ms)),
        _ => Ok(()),
    }
}

/// Returns the error for a time long after the `last` backup before it. It offers an `earlier` and a `later` backup.
pub(super) fn no_point(last: &Summary, (earlier, later): (Option<&Summary>, Option<&Summary>), until_ms: i64) -> Error {
    let earlier = earlier.map(|backup| format!("restore that state with --backup {} and without --until", backup.id));
    let later =
        later.map(|backup| format!("add --backup {}, to end each partition by the times of its records", backup.id));
    let (until, point) = (rfc3339(until_ms), rfc3339(last.point_ms));
    Error::NeedsChoice {
        what: format!("the store has no point at {until}: the last one before it is {point}"),
        fix: Vec::from_iter(earlier.into_iter().chain(later)).join("\nor "),
    }
}

impl Candidate<'_> {
    /// Fails if the point cannot stand for the wanted state. Returns a line for [`Summary::lacks`] if no other point is better.
    pub(super) async fn check(
        &self,
        wanted: Wanted,
        chain: &Chain<'_>,
        options: &RestoreOptions,
        observer: &dyn Observer,
    ) -> Result<Option<String>, Error> {
        let (head, next) = (self.head, chain.try_read(self.head.number + 1).await?.map(|stored| stored.entry));
        let wanted_ms = if let Wanted::Time(time_ms) = wanted { time_ms } else { head.last_change_ms() };
        let known_ms = match &next {
            _ if self.reached_number < head.number && head.exact_number == Some(self.reached_number) => head.exact_ms,
            _ if self.reached_number < head.number => head.newest_ms,
            // A writer before version 0.14 has not said whether the cluster was idle.
            Some(next) => next.previous_ms.unwrap_or(wanted_ms),
            None => head.time_ms.max(self.writer_ms.unwrap_or(i64::MIN)),
        };
        // A longer interval of today does not make an earlier pause usual.
        let then = chain.try_read(head.number).await?.map(|stored| stored.entry);
        let interval_ms = then.map_or(self.interval_ms, |entry| entry.point_interval_ms.unwrap_or(entry.interval_ms));
        let is_unproven = next.as_ref().is_some_and(|next| next.previous_ms.is_none());
        if is_unproven && Shortfall::of(wanted_ms, head.time_ms, interval_ms) == Shortfall::Long {
            observer.remark(&format!(
                "warning: the journal has no point from {} to {}, and version 0.13 has not stored whether the cluster was idle \
                 or cut off from the store",
                rfc3339(head.time_ms),
                rfc3339(wanted_ms)
            ));
        }
        let shortfall = Shortfall::of(wanted_ms, known_ms, interval_ms);
        let stops = match wanted {
            _ if self.has_later_records => self.precedes_deletion || shortfall != Shortfall::Usual,
            Wanted::End => shortfall == Shortfall::Long && wanted_ms.saturating_sub(known_ms) > CHOICE_MS,
            _ => shortfall == Shortfall::Long,
        };
        // The journal of this cluster has not reached that time during the wait.
        let is_behind = matches!(wanted, Wanted::Time(_))
            && self.interval_ms <= PATIENCE_MS
            && next.is_none()
            && self.writer_ms.is_some_and(|ms| ms.max(known_ms) < wanted_ms);
        if !stops && !is_behind && shortfall == Shortfall::Usual {
            return Ok(None);
        }
        let (known, wanted, why) = (rfc3339(known_ms), rfc3339(wanted_ms), self.reason(next.as_ref(), chain).await);
        let missing = harmless(&format!("the changes from {known} to {wanted}: {why}"));
        if !stops || (options.newest && options.until_ms.is_none()) {
            return Ok(Some(missing));
        }
        let mut fix = format!("restore the last point before them with --until {}", rfc3339(self.point_ms));
        if self.has_inexact_points() {
            fix.push_str("\nor add --newest, which may restore parts of transactions");
        }
        let after = next.filter(|next| options.until_ms.is_some() && next.head.is_exact());
        fix.extend(
            after.map(|next| format!("\nor the first point after them with --until {}", rfc3339(next.head.time_ms))),
        );
        Err(Error::NeedsChoice { what: format!("the restore may lack {missing}"), fix })
    }

    fn has_inexact_points(&self) -> bool {
        self.head.newest_number > Some(self.reached_number)
    }

    async fn reason(&self, next: Option<&Entry>, chain: &Chain<'_>) -> String {
        match (self.head.newest_number, next) {
            (Some(newest), _) if self.has_inexact_points() => {
                let reason = chain.journal.read(newest).await.ok().and_then(|stored| stored.entry.inexact);
                format!("the points of that time are not exact ({})", reason.unwrap_or_default())
            }
            _ if self.reached_number < self.head.number => "the journal has no base for that time".to_owned(),
            (_, Some(next)) => {
                let until = format!("the journal has no point until {}", rfc3339(next.head.time_ms));
                next.gaps.iter().take(3).fold(until, |text, gap| format!("{text}; {gap}"))
            }
            (_, None) if self.writer_ms.is_some() => "the continuous backup of this cluster is behind".to_owned(),
            (_, None) => {
                "the journal ends before them, because its cluster was lost, cut off from the store, or idle".to_owned()
            }
        }
    }
}

/// Returns whether the text is a date, or a time of day to which a zone could be added.
fn lacks_zone(text: &str) -> bool {
    let text = text.strip_prefix('@').unwrap_or(text);
    calendar(text).is_some() && (!text.contains(['T', ' ']) || calendar(&format!("{text}Z")).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calendar_times_can_lack_a_zone() {
        assert!(["2026-12-20", "2026-12-20 10:00", "@2026-12-20T10:00:00.5"].into_iter().all(lacks_zone));
        let others = ["2026-12-20T10:00:00Z", "2026-12-20 10:00:00+01:00", "-2h", "1797760800000"];
        assert!(!others.into_iter().any(lacks_zone));
    }
}
