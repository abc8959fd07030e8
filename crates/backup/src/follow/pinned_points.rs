//! The points that restores into other clusters have pinned.

use chronik_state::backup::journal::Head;
use chronik_state::backup::sources::RestoreSources;
use chronik_tier::backup::journal::Journal;
use chronik_tier::backup::{Pin, Pinned, Repository};
use chronik_units::text::harmless;
use chronik_units::time::{now_ms, rfc3339};

use crate::chain::Chain;
use crate::error::Error;

pub(super) struct PinnedPoints {
    /// Each with the number of its entry and the time at which it was written.
    valid: Vec<(Pin, u64, i64)>,
    expired: Vec<Pin>,
}

/// A pinned point that would have expired.
pub(super) struct Hold {
    pub(super) number: u64,
    /// For the status.
    pub(super) text: String,
}

impl PinnedPoints {
    pub(super) async fn load(repository: &Repository) -> Result<PinnedPoints, Error> {
        let mut points = PinnedPoints { valid: Vec::new(), expired: Vec::new() };
        let pins = Pin::list(&repository.store).await?.pins;
        if !pins.iter().any(|(pin, _)| matches!(pin.source, Pinned::Point(_))) {
            return Ok(points);
        }
        let store_ms = store_time_ms(repository).await?;
        for (pin, written_ms) in pins {
            match pin.source {
                Pinned::Point(number) if store_ms < pin.end_ms(written_ms) => {
                    points.valid.push((pin, number, written_ms))
                }
                Pinned::Point(_) => points.expired.push(pin),
                Pinned::Backup(_) => {}
            }
        }
        Ok(points)
    }

    /// Returns the earliest pin that keeps the journal of `head` from expiring up to the `oldest` point.
    pub(super) fn hold_of_expiry(&self, head: &Head, oldest: Option<&Head>) -> Option<Hold> {
        self.earliest(|source| source.hold_expiry(head, oldest, &[]))
    }

    /// Returns the earliest pin of a point that `head` has given up.
    pub(super) fn hold_of_deletion(&self, head: &Head) -> Option<Hold> {
        self.earliest(|source| source.hold_deletion(head))
    }

    /// A pin that cannot be deleted has no effect any more.
    pub(super) async fn remove_expired(self, repository: &Repository) {
        for pin in self.expired {
            _ = pin.remove(&repository.store).await;
        }
    }

    fn earliest(&self, holds: impl Fn(&RestoreSources) -> bool) -> Option<Hold> {
        let holding = self.valid.iter().filter(|(_, number, _)| {
            let mut source = RestoreSources::default();
            source.add_point(*number);
            holds(&source)
        });
        let (pin, number, written_ms) = holding.min_by_key(|(_, number, _)| *number)?;
        let (written, end) = (rfc3339(*written_ms), rfc3339(pin.end_ms(*written_ms)));
        let text = format!("a restore that ran at {written} has pinned its point until {end}, with {}", pin.key);
        Some(Hold { number: *number, text: harmless(&text) })
    }
}

/// The writer's date may be wrong. So it only measures the time since the last entry, which is long in a full store.
async fn store_time_ms(repository: &Repository) -> Result<i64, Error> {
    let last = Chain::new(repository).last_readable().await?.1.entry.head;
    let stored_ms = repository.store.head(&Journal::key(last.number)).await?.modified_ms;
    Ok(stored_ms.saturating_add(now_ms().saturating_sub(last.time_ms).max(0)))
}
