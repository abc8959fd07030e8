//! Records that left the log before their share group had finished them. The leader counts them, and the share coordinator
//! keeps the count and reports it until an operator accepts the loss.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_controller::messages::{ShareStateItem, ShareStateRequest};
use chronik_runtime::turn::Turns;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::share::store::{Command, Entry};
use chronik_wire::ErrorCode;
use tokio::time::{sleep, timeout};

use super::coordinator::Query;
use super::figures::{ANSWERED_WITHIN, STATUS_LINES_MAX, item_of, status_line, unchecked_offset};
use super::ready::may_be_jobless;
use super::remote::id_of;
use super::{ShareCoordinator, SharePartitionManager};
use crate::thread::ThreadContext;

const OFFER_INTERVAL: Duration = Duration::from_secs(10);

impl SharePartitionManager {
    /// Returns the deleted offsets that no operator has accepted, by group and topic, for the groups that this node coordinates.
    pub fn losses(&self) -> BTreeMap<(String, String), i64> {
        let image = self.metadata.image();
        let of_partition = |(group_id, id, entry): (&str, LogId, &Entry)| {
            let offsets = Some(entry.progress.loss().unaccepted()).filter(|offsets| *offsets > 0)?;
            Some(((group_id.to_owned(), image.topic_by_id(id.topic)?.name.to_string()), offsets))
        };
        let mut losses: BTreeMap<(String, String), i64> = BTreeMap::new();
        for (key, offsets) in self.coordinator.filter_map_entries(of_partition) {
            let sum = losses.entry(key).or_default();
            *sum = sum.saturating_add(offsets);
        }
        losses
    }

    /// Returns the first of [`SharePartitionManager::losses`] as lines of the status.
    pub fn deleted_jobs(&self) -> Vec<String> {
        let lines = self.losses().into_iter().map(|((group_id, topic), offsets)| {
            let noun = if offsets == 1 { "record was" } else { "records were" };
            status_line(&group_id, &format!("{offsets} unfinished {noun} deleted from topic {topic:?}"))
        });
        lines.take(STATUS_LINES_MAX).collect()
    }

    /// Sends the first unfinished offsets of this node's groups to the leaders, for as long as the node runs. A leader does not
    /// know a group whose members have all stopped, and such a group is the one that retention overtakes.
    pub(crate) async fn keep_offering_offsets(&self) {
        let mut turns = Turns::default();
        loop {
            sleep(OFFER_INTERVAL).await;
            let mut silent = BTreeSet::new();
            for ((leader, group_id), commands) in self.first_offsets() {
                let request = ShareStateRequest { group_id, asks_leader: true, commands, ..Default::default() };
                if leader == self.client.node_id() {
                    self.note_overtaken(&request);
                } else if !silent.contains(&leader) {
                    let answer = timeout(ANSWERED_WITHIN, self.client.ask_share_state(leader, request)).await;
                    silent.extend(answer.ok().flatten().is_none().then_some(leader));
                }
                turns.step().await;
            }
        }
    }

    /// Has the group loaded if a log that this node leads starts after the offset in the request, or goes on with
    /// offsets without a job. Those are noted while the leader can still tell them from jobs. The leader also loads a
    /// group whose progress is older than an unclean election, before another election follows.
    pub(super) fn note_overtaken(&self, request: &ShareStateRequest) {
        let read_committed = self.configs.share_group_settings(&request.group_id).read_committed;
        let is_overtaken = |item: &ShareStateItem| {
            let Some(partition) = id_of(item).and_then(|id| self.find_led(id).ok()) else { return false };
            item.first_offset.is_some_and(|offset| offset < partition.start_offset())
                || item.unclean_epoch > 0
                || item.unchecked_offset.is_some_and(|offset| may_be_jobless(&partition, offset, read_committed))
        };
        if request.commands.iter().any(is_overtaken) {
            self.overtaken.lock().insert(request.group_id.clone());
            self.role_changed.notify_one();
        }
    }

    /// Returns nothing below level 13, which cannot store a loss.
    fn first_offsets(&self) -> BTreeMap<(BrokerId, String), Vec<ShareStateItem>> {
        let image = self.metadata.image();
        let mut by_leader: BTreeMap<(BrokerId, String), Vec<ShareStateItem>> = BTreeMap::new();
        if !image.is_level_13() {
            return by_leader;
        }
        let of_partition = |(group_id, id, entry): (&str, LogId, &Entry)| {
            let leader = Some(image.partition(id.topic, id.partition)?.leader).filter(|leader| *leader >= 0)?;
            let first_offset = Some(entry.progress.first_deliverable().0);
            let unclean_epoch = Some(image.epoch_of_reused_offsets(id)).filter(|epoch| entry.epochs.leader < *epoch);
            let item = ShareStateItem {
                first_offset,
                unclean_epoch: unclean_epoch.unwrap_or(0),
                unchecked_offset: Some(unchecked_offset(&entry.progress)),
                ..item_of(&id)
            };
            Some(((leader, group_id.to_owned()), item))
        };
        for (key, item) in self.coordinator.filter_map_positions(of_partition) {
            by_leader.entry(key).or_default().push(item);
        }
        by_leader
    }
}

impl ShareCoordinator {
    /// Accepts the present loss of a group, which may have members. Returns the number of its offsets.
    pub async fn accept_loss(&self, thread: &ThreadContext, group_id: &str) -> Result<i64, ErrorCode> {
        let mut entries = self.ask(thread, group_id, &Query::List).await?;
        entries.retain(|_, entry| entry.progress.loss().unaccepted() > 0);
        let writes = entries.iter().map(|(id, entry)| {
            (*id, Command::Write { epochs: entry.epochs, progress: entry.progress.clone().with_accepted_loss() })
        });
        let query = Query::Run(writes.collect());
        let stored = self.ask(thread, group_id, &query).await?;
        // A new leader's claim fences the write, and the client repeats its request.
        if stored.iter().any(|(id, after)| entries.get(id).is_some_and(|before| before.epochs != after.epochs)) {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        Ok(entries.values().map(|entry| entry.progress.loss().unaccepted()).fold(0, i64::saturating_add))
    }
}
