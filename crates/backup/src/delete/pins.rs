//! The backups that unfinished restores need.

use std::collections::BTreeMap;

use chronik_tier::backup::{PIN_DURATION, Pin, Repository};
use chronik_units::text::harmless;
use chronik_units::time::{now_ms, rfc3339};

use crate::error::Error;
use crate::progress::Observer;

pub(super) struct Pins {
    all: Vec<Pin>,
    /// By the ID of a backup, the times of its pins that have not expired, oldest first.
    valid: BTreeMap<String, Vec<i64>>,
}

impl Pins {
    pub(super) async fn load(repository: &Repository) -> Result<Pins, Error> {
        let (mut found, mut valid) = (Pin::list(&repository.store).await?, BTreeMap::<_, Vec<_>>::new());
        found.sort_by_key(|(_, time_ms)| *time_ms);
        for (pin, time_ms) in found.iter().filter(|(_, time_ms)| now_ms() < end_ms(*time_ms)) {
            valid.entry(pin.backup_id.clone()).or_default().push(*time_ms);
        }
        Ok(Pins { all: found.into_iter().map(|(pin, _)| pin).collect(), valid })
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
        self.all.iter().filter(|pin| ids.contains(&pin.backup_id))
    }
}

/// Returns the time until which a restore that was seen at `time_ms` keeps its backups.
pub(super) fn end_ms(time_ms: i64) -> i64 {
    time_ms.saturating_add(PIN_DURATION.as_millis() as i64)
}

fn describe(times_ms: &[i64]) -> String {
    let times = Vec::from_iter(times_ms.iter().copied().map(rfc3339)).join(", ");
    match times_ms.len() {
        1 => format!("the restore that began at {times} has not ended"),
        count => format!("the {count} restores that began at {times} have not ended"),
    }
}
