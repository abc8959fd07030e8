//! The points that restores into other clusters have pinned.

use chronik_state::backup::journal::Head;
use chronik_state::backup::sources::RestoreSources;
use chronik_tier::backup::{Pin, Pinned, Repository};
use chronik_units::text::harmless;
use chronik_units::time::{now_ms, rfc3339};

use crate::error::Error;

pub(super) struct PinnedPoints {
    /// Each with the number of its entry and the time at which it was written.
    valid: Vec<(Pin, u64, i64)>,
    expired: Vec<Pin>,
}

impl PinnedPoints {
    pub(super) async fn load(repository: &Repository) -> Result<PinnedPoints, Error> {
        let mut points = PinnedPoints { valid: Vec::new(), expired: Vec::new() };
        for (pin, written_ms) in Pin::list(&repository.store).await?.pins {
            match pin.source {
                Pinned::Point(number) if now_ms() < pin.end_ms(written_ms) => {
                    points.valid.push((pin, number, written_ms))
                }
                Pinned::Point(_) => points.expired.push(pin),
                Pinned::Backup(_) => {}
            }
        }
        Ok(points)
    }

    /// Describes a pin that keeps the journal of `head` from expiring up to the `oldest` point.
    pub(super) fn hold_of_expiry(&self, head: &Head, oldest: Option<&Head>) -> Option<String> {
        self.describe(|source| source.hold_expiry(head, oldest, &[]))
    }

    /// Describes a pin of a point that `head` has given up.
    pub(super) fn hold_of_deletion(&self, head: &Head) -> Option<String> {
        self.describe(|source| source.hold_deletion(head))
    }

    /// A pin that cannot be deleted has no effect any more.
    pub(super) async fn remove_expired(self, repository: &Repository) {
        for pin in self.expired {
            _ = pin.remove(&repository.store).await;
        }
    }

    fn describe(&self, holds: impl Fn(&RestoreSources) -> bool) -> Option<String> {
        let (pin, _, written_ms) = self.valid.iter().rfind(|(_, number, _)| {
            let mut source = RestoreSources::default();
            source.add_point(*number);
            holds(&source)
        })?;
        let (written, end) = (rfc3339(*written_ms), rfc3339(pin.end_ms(*written_ms)));
        Some(harmless(&format!("a restore that ran at {written} has pinned its point until {end}, with {}", pin.key)))
    }
}
