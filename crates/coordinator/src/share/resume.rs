//! Loads the share partitions that have waiting records or unwritten dead letters, after a restart or a change of the
//! leader, and those whose unfinished records were deleted. No member may be there whose fetch would load them.

use std::sync::Arc;
use std::time::Duration;

use chronik_state::ids::LogId;
use chronik_state::share::store::Entry;
use tokio::time::{sleep, timeout};

use super::SharePartitionManager;
use super::coordinator::Query;
use super::figures::unchecked_offset;
use super::ready::{jobless_from, may_be_jobless};
use crate::internal_topic::SHARE_STATE;
use crate::thread::ThreadContext;

/// Gathers the changes of roles, and separates the attempts while a coordinator is unavailable.
const PAUSE: Duration = Duration::from_secs(1);
/// A former leader may store a change after its successor has looked.
const INTERVAL: Duration = Duration::from_secs(30);

impl SharePartitionManager {
    /// Runs for as long as the node does.
    pub(crate) async fn keep_resuming(self: &Arc<Self>, thread: &ThreadContext) {
        loop {
            sleep(PAUSE).await;
            let (mut group_ids, mut is_complete) = (std::mem::take(&mut *self.overtaken.lock()), true);
            group_ids.extend(self.groups_with_queue_configs());
            for group_id in &group_ids {
                is_complete &= self.resume(thread, group_id).await.is_some();
            }
            if is_complete {
                let _ = timeout(INTERVAL, self.role_changed.notified()).await;
            }
        }
    }

    /// The role of this node in a partition may have changed.
    pub(crate) fn on_role(&self) {
        self.role_changed.notify_one();
    }

    fn groups_with_queue_configs(&self) -> Vec<String> {
        let image = self.metadata.image();
        let may_have_pending = |group_id: &&str| {
            let settings = self.configs.share_group_settings(group_id);
            (settings.backoff.first_ms > 0 || settings.dead_letters.is_some())
                && SHARE_STATE.log_of(&image, group_id).is_some()
        };
        image.configured_groups().filter(may_have_pending).map(str::to_owned).collect()
    }

    /// Returns `None` if a coordinator did not answer.
    async fn resume(self: &Arc<Self>, thread: &ThreadContext, group_id: &str) -> Option<()> {
        let entries = self.coordinator.ask(thread, group_id, &Query::List).await.ok()?;
        let entries = self.coordinator.with_unread(entries);
        let read_committed = self.configs.share_group_settings(group_id).read_committed;
        let image = self.metadata.image();
        let has_work = |id: LogId, Entry { progress, epochs, .. }: &Entry| {
            self.find_led(id).is_ok_and(|led| {
                progress.has_pending()
                    || epochs.leader < image.epoch_of_reused_offsets(id)
                    || progress.first_deliverable().0 < led.start_offset()
                    || may_be_jobless(&led, unchecked_offset(progress), read_committed)
            })
        };
        let pending = entries.iter().filter(|(id, entry)| has_work(**id, entry));
        let ids: Vec<LogId> = pending.map(|(id, _)| *id).collect();
        if ids.is_empty() {
            return Some(());
        }
        let group = self.registry.lock().group(self, thread, group_id);
        // The opening of a mirror keeps its leader, which claims nothing by itself.
        for led in ids.iter().filter_map(|id| group.led(*id)) {
            if led.epochs.leader < image.epoch_of_reused_offsets(led.partition.id) {
                led.confirm(None);
            }
        }
        group.load(self, thread, &ids, |_, _| true).await?;
        // Each change begins with the start of the log. A group without a change to store would retire first.
        for led in ids.iter().filter_map(|id| group.led(*id)) {
            let offset = led.change(self, |machine| machine.unchecked_offset());
            if may_be_jobless(&led.partition, offset, read_committed) {
                let jobless = jobless_from(Arc::clone(&led.partition), offset, read_committed).await;
                led.change(self, |machine| machine.exempt(jobless));
            }
        }
        group.wake.notify_one();
        Some(())
    }
}
