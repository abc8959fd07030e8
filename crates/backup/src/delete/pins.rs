//! The backups that unfinished restores need.

use std::collections::BTreeMap;

use chronik_tier::backup::{BACKUP_PIN_MS, Pin, PinListing, Pinned, Repository};
use chronik_units::text::harmless;
use chronik_units::time::{now_ms, rfc3339};

use crate::error::Error;
use crate::progress::Observer;

/// The clock by which pins expire.
#[derive(Clone, Copy)]
pub(super) enum Clock<'a> {
    Local,
    /// The earlier of that and the store's, because either may have been ahead. Only the holder of a lease knows the store's.
    Both {
        lease_key: &'a str,
    },
}

pub(super) struct Pins {
    all: Vec<Pin>,
    /// By the ID of a backup, the times of its pins that have not expired, oldest first.
    valid: BTreeMap<String, Vec<i64>>,
}

impl Pins {
    pub(super) async fn load(repository: &Repository, clock: Clock<'_>) -> Result<Pins, Error> {
        let (pins, time_ms) = match clock {
            Clock::Local => (Pin::list(&repository.store).await?.pins, now_ms()),
            Clock::Both { lease_key } => {
                let PinListing { pins, store_ms } = Pin::list_under_lease(&repository.store, lease_key).await?;
                (pins, store_ms.min(now_ms()))
            }
        };
        let mut valid = BTreeMap::<_, Vec<_>>::new();
        for (pin, written_ms) in pins.iter().filter(|(pin, written_ms)| time_ms < pin.end_ms(*written_ms)) {
            if let Pinned::Backup(id) = &pin.source {
                valid.entry(id.clone()).or_default().push(*written_ms);
            }
        }
        Ok(Pins { all: pins.into_iter().map(|(pin, _)| pin).collect(), valid })
    }

    /// Returns whether a restore needs the backup, and says so.
    pub(super) fn spares(&self, id: &str, observer: &dyn Observer) -> bool {
        let Some(times_ms @ [.., last_ms]) = self.valid.get(id).map(Vec::as_slice) else { return false };
        observer.remark(&harmless(&format!(
            "note: backup {id} stays, at most until {}, because {}. If no restore is to go on, run `backup delete {id}`",
            rfc3339(end_ms(*last_ms)),
            describe(times_ms)
        )));
        true
    }

    /// Names the restores that the deletion of these backups would end.
    pub(super) fn warn_of(&self, ids: &[String], observer: &dyn Observer) {
        for (id, times_ms) in ids.iter().filter_map(|id| self.valid.get_key_value(id)) {
            let needs = describe(times_ms);
            observer
                .remark(&harmless(&format!("warning: backup {id} is pinned: {needs}, and cannot go on without it")));
        }
    }

    /// Returns the pins of these backups, also the expired ones.
    pub(super) fn of(&self, ids: &[String]) -> impl Iterator<Item = &Pin> {
        self.all.iter().filter(|pin| matches!(&pin.source, Pinned::Backup(id) if ids.contains(id)))
    }
}

/// Names the pins of points, for which the journal keeps its bases beyond their time.
pub(super) async fn note_points(repository: &Repository, observer: &dyn Observer) -> Result<(), Error> {
    for (pin, written_ms) in Pin::list(&repository.store).await?.pins {
        if matches!(pin.source, Pinned::Point(_)) && now_ms() < pin.end_ms(written_ms) {
            observer.remark(&harmless(&format!(
                "note: a restore has pinned a point until {}, so its base and all later ones stay. If it is given up, delete {}",
                rfc3339(pin.end_ms(written_ms)),
                pin.key
            )));
        }
    }
    Ok(())
}

/// Returns the time until which a restore that was seen at `time_ms` keeps its backups.
pub(super) fn end_ms(time_ms: i64) -> i64 {
    time_ms.saturating_add(BACKUP_PIN_MS)
}

fn describe(times_ms: &[i64]) -> String {
    let times = Vec::from_iter(times_ms.iter().copied().map(rfc3339)).join(", ");
    match times_ms.len() {
        1 => format!("the restore that ran at {times} has not ended"),
        count => format!("the {count} restores that ran at {times} have not ended"),
    }
}
