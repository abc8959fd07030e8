//! Loads share partitions from the share coordinator, and creates their state when a group first reads a partition.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_replica::partition::Partition;
use chronik_replica::tier::TimestampSearch;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LeaderEpoch, LogId, Offset, TopicId};
use chronik_state::metadata::Image;
use chronik_state::metadata::configs::OffsetReset;
use chronik_state::share::Progress;
use chronik_state::share::store::{Command, UncleanElection};
use chronik_wire::messages::ShareGroupDescribeRequest;
use chronik_wire::{ApiKey, message};

use super::SharePartitionManager;
use super::coordinator::Query;
use super::group::{LedShare, LocalGroup};
use crate::internal_topic::OFFSETS;
use crate::thread::ThreadContext;

struct Claim {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    /// The high watermark before the coordinators were asked, so that `latest` skips no record that arrives meanwhile.
    end_offset: Option<Offset>,
    initial: Option<Progress>,
}

impl LocalGroup {
    /// Returns the share partition if records may be acquired from it.
    pub(super) fn ready(&self, id: LogId) -> Option<Arc<LedShare>> {
        self.led(id).filter(|led| !led.needs_check.load(Ordering::Acquire))
    }

    /// Tries once to make the share partitions ready. Returns `None` if a coordinator did not answer.
    ///
    /// `admit` decides whether the group gets start offsets in so many further partitions. The result has those that it refused.
    pub(super) async fn load(
        &self,
        manager: &SharePartitionManager,
        thread: &ThreadContext,
        ids: &[LogId],
        admit: impl Fn(&str, usize) -> bool,
    ) -> Option<BTreeSet<LogId>> {
        let _loading = self.loading.lock().await;
        let claims = ids.iter().filter(|id| self.ready(**id).is_none()).filter_map(|id| {
            let partition = manager.find_led(*id).ok()?;
            let leader_epoch = self.led(*id).map(|led| led.epochs.leader).or(partition.epoch_as_leader())?;
            let end_offset = partition.high_watermark_is_known().then(|| partition.high_watermark());
            Some(Claim { partition, leader_epoch, end_offset, initial: None })
        });
        let mut missing = self.claim(manager, thread, claims.collect()).await?;
        if missing.is_empty() {
            return Some(BTreeSet::new());
        }
        // State without a group could be neither listed nor deleted.
        let subscribed = self.subscribed_topics(manager, thread).await?;
        missing.retain(|claim| subscribed.contains(&claim.partition.id.topic));
        if missing.is_empty() || !admit(&self.id, missing.len()) {
            return Some(missing.iter().map(|claim| claim.partition.id).collect());
        }
        let settings = manager.configs.share_group_settings(&self.id);
        for claim in &mut missing {
            let offset = initial_offset(manager, claim, settings.auto_offset_reset).await;
            claim.initial = offset.and_then(|offset| Progress::new(offset, Vec::new()));
        }
        self.claim(manager, thread, missing).await.map(|_| BTreeSet::new())
    }

    /// Returns the claims for which the coordinator has no state.
    async fn claim(
        &self,
        manager: &SharePartitionManager,
        thread: &ThreadContext,
        mut claims: Vec<Claim>,
    ) -> Option<Vec<Claim>> {
        if claims.is_empty() {
            return Some(claims);
        }
        let image = manager.metadata.image();
        let commands = claims.iter().map(|Claim { partition, leader_epoch, initial, .. }| {
            let unclean = unclean_election(&image, partition, *leader_epoch);
            (partition.id, Command::Claim { leader_epoch: *leader_epoch, unclean, initial: initial.clone() })
        });
        let entries = manager.coordinator.ask(thread, &self.id, &Query::Run(commands.collect())).await.ok()?;
        let settings = manager.configs.share_group_settings(&self.id);
        for Claim { partition, leader_epoch, .. } in &claims {
            let entry = entries.get(&partition.id);
            if let Some(led) = self.led(partition.id).filter(|led| led.confirm(entry)) {
                led.needs_check.store(false, Ordering::Release);
            } else if let Some(entry) = entry.filter(|entry| entry.epochs.leader == *leader_epoch) {
                self.partitions
                    .lock()
                    .insert(partition.id, LedShare::new(&self.id, Arc::clone(partition), entry, &settings));
            }
        }
        claims.retain(|claim| !entries.contains_key(&claim.partition.id));
        Some(claims)
    }

    /// Asks the group coordinator.
    async fn subscribed_topics(
        &self,
        manager: &SharePartitionManager,
        thread: &ThreadContext,
    ) -> Option<BTreeSet<TopicId>> {
        let image = manager.metadata.image();
        let request = message!(ShareGroupDescribeRequest { group_ids: vec![self.id.as_str().into()] });
        let version = ApiKey::ShareGroupDescribe.served().min;
        let response =
            thread.ask_node(&manager.client, OFFSETS.leader_of(&image, &self.id)?, &request, version).await?;
        let names = response.groups.first()?.members.iter().flat_map(|member| &member.subscribed_topic_names);
        Some(names.filter_map(|name| Some(image.topic(name)?.id)).collect())
    }
}

/// Returns the last election up to `leader_epoch` whose lost offsets have gone to other records.
fn unclean_election(image: &Image, partition: &Partition, leader_epoch: LeaderEpoch) -> Option<UncleanElection> {
    let unclean_epoch = image.epoch_of_reused_offsets(partition.id);
    (1..=leader_epoch).contains(&unclean_epoch).then(|| {
        let end = partition.epoch_end_offset(unclean_epoch - 1);
        let offset = end.map_or_else(|| partition.log.log_end_offset(), |end| end.end_offset);
        UncleanElection { leader_epoch: unclean_epoch, offset }
    })
}

/// Applies `share.auto.offset.reset`. Returns `None` if the offset cannot be found now.
async fn initial_offset(manager: &SharePartitionManager, claim: &Claim, reset: OffsetReset) -> Option<Offset> {
    let (partition, end_offset) = (&claim.partition, claim.end_offset);
    match reset {
        OffsetReset::Earliest => Some(partition.start_offset()),
        OffsetReset::Latest => end_offset,
        OffsetReset::ByDuration { ms } => {
            let (end_offset, search) = (end_offset?, TimestampSearch::Since(now_ms().saturating_sub(ms).max(0)));
            let found =
                manager.tier.find_by_time(partition, search, end_offset, tokio::time::Instant::now()).await.ok()?;
            Some(found.map_or(end_offset, |record| record.offset))
        }
    }
}
