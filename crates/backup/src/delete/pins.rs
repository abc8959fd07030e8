//! The backups that unfinished restores need.

use std::collections::BTreeMap;

use chronik_tier::backup::{PIN_DURATION, Pin, Repository};
use chronik_units::text::harmless;
use chronik_units::time::{now_ms, rfc3339};

use crate::error::Error;
use crate::progress::Observer;

pub(super) struct Pins {
    all: Vec<(Pin, i64)>,
    /// By the ID of a backup, the time of its last pin that has not expired.
    valid: BTreeMap<String, i64>,
}

impl Pins {
    pub(super) async fn load(repository: &Repository) -> Result<Pins, Error> {
        let mut all = Pin::list(&repository.store).await?;
        all.sort_by_key(|(_, time_ms)| *time_ms);
        let valid = all.iter().filter(|(_, time_ms)| now_ms() < end_ms(*time_ms));
        Ok(Pins { valid: valid.map(|(pin, time_ms)| (pin.backup_id.clone(), *time_ms)).collect(), all })
    }

    /// Returns whether a restore needs the backup, and says so.
    pub(super) fn spares(&self, id: &str, observer: &dyn Observer) -> bool {
        let Some(&time_ms) = self.valid.get(id) else { return false };
        observer.remark(&harmless(&format!(
            "note: backup {id} stays, at most until {}, because a restore from it began at {} and has not ended. If that restore is \
             given up, run `backup delete {id}`",
            rfc3339(end_ms(time_ms)),
            rfc3339(time_ms)
        )));
        true
    }

    /// Names the restores that the deletion of these backups would end.
    pub(super) fn warn_of(&self, ids: &[String], observer: &dyn Observer) {
        for (id, time_ms) in ids.iter().filter_map(|id| self.valid.get_key_value(id)) {
            observer.remark(&harmless(&format!(
                "warning: a restore from backup {id} began at {} and has not ended. Without that backup it cannot go on",
                rfc3339(*time_ms)
            )));
        }
    }

    /// Returns the pins of these backups, also the expired ones.
    pub(super) fn of(&self, ids: &[String]) -> impl Iterator<Item = &Pin> {
        self.all.iter().map(|(pin, _)| pin).filter(|pin| ids.contains(&pin.backup_id))
    }
}

fn end_ms(time_ms: i64) -> i64 {
    time_ms.saturating_add(PIN_DURATION.as_millis() as i64)
}
