//! Makes retention and compaction wait for the table of a topic, and for an operator after a loss.

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::metadata::Image;
use chronik_state::table::Hold;

use super::Partition;

impl Partition {
    /// Returns the offset from which records have to stay; `Offset::MAX` if none have to.
    pub(crate) fn held_from(&self, image: &Image, now_ms: TimestampMs) -> Offset {
        // A single node may also have lost the config that has kept these records.
        if self.log.has_open_loss() && image.brokers().count() == 1 && !self.log.disk_is_filling() {
            return 0;
        }
        let Some(table_offset) = image.table_offset(self.id) else {
            if let Some(used) = self.used.get() {
                *used.table_hold.lock() = Hold::default();
            }
            return Offset::MAX;
        };
        let (stable_offset, is_disk_filling) = (self.last_stable_offset(), self.log.disk_is_filling());
        self.used.get_or_init(Box::default).table_hold.lock().limit(
            table_offset,
            stable_offset,
            is_disk_filling,
            now_ms,
        )
    }
}
