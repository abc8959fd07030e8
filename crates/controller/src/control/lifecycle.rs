//! A broker's life in the cluster: it registers, is let in, says that it lives, asks for what only the metadata leader gives, and
//! leaves in good order (KIP-631, KIP-841).

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_log::directories::set_back::{self, Cause};
use chronik_log::{Lsn, mark};
use chronik_runtime::config::SyncPolicy;
use chronik_runtime::metrics::Rpc;
use chronik_runtime::stores::Stores;
use chronik_state::health::Shortage;
use chronik_state::ids::{LogId, Offset};
use chronik_state::metadata::ProducerIdBlock;
use chronik_state::metadata::hearing::Hearing;
use chronik_state::partition::leader::{Outcome, Proposal};
use futures_util::FutureExt;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Response, Status};
use tracing::{info, warn};

use super::members::removal;
use crate::bootstrap::introduction;
use crate::cluster::rpc_timeout;
use crate::control::isolation::IsolationTimer;
use crate::control::{Control, Leader, metadata_leader};
use crate::messages::*;
use crate::versions::check_max_level;
use crate::waiting::Waiting;

/// A metadata leader that stops has at least so long to hand over, however long it took until others led its partitions.
const HANDOVER: Duration = Duration::from_millis(500);
/// Between attempts while nobody leads, or the leader does not answer.
const PAUSE: Duration = Duration::from_millis(50);
/// So many replicas on full disks take about 1 MiB of a heartbeat.
const FULL_REPLICAS_MAX: usize = 40_000;
/// How soon after news of the metadata a heartbeat tells of it: what is applied at once is told together.
const NEWS_AFTER: Duration = Duration::from_millis(5);

/// What such a node would do: it could vote for leaders that lack what it has confirmed, and lead partitions without it.
fn stale_directory(control: &Control) -> String {
    let id = control.node_config.node_id;
    format!(
        "the data directory is older than the last state of this node that the cluster knows\n\n\
         It was restored from a backup, or its disk lost synced data. It lacks records that this node has confirmed, and the other nodes may rely \
         on them.\n\n\
         Fix: restore the data directory as it was when the node last ran. If it is lost with its disk, start this node with an empty one and run: \
         chronik-server cluster replace-node {id}{}",
        control.cluster.known().bootstrap_option(id)
    )
}

/// Registers, then says every now and then that it lives.
pub(super) async fn live(control: Rc<Control>) {
    register(&control).await;
    if control.shutdown.has_failed() {
        // A heartbeat would let it in, and its disk says that it was not.
        return;
    }
    let mut joined = control.cluster.joined();
    // The sender lives as long as the node.
    let _ = joined.wait_for(|joined| *joined).await;
    if control.storage.is_torn() {
        // The node has learnt of lost entries since its registration.
        register(&control).await;
        if control.shutdown.has_failed() {
            return;
        }
    }
    let every = control.session_timeout() / 10;
    let mut applied = control.cluster.applied.subscribe();
    let mut synced = Synced::default();
    let mut isolation = IsolationTimer::after(control.session_timeout(), Instant::now());
    loop {
        let answer = beat(&control, false, &mut synced).await;
        if answer.is_some_and(|answer| answer.refusal() != Refusal::NotController) {
            isolation.answered(Instant::now());
        } else if isolation.is_due(Instant::now()) {
            warn!(
                "no metadata leader answers this node, and other nodes may lead its partitions now: disconnecting \
                   clients so that they reconnect to another node"
            );
            control.cluster.isolations.fetch_add(1, Ordering::Relaxed);
        }
        control.cluster.is_isolated.store(isolation.is_isolated(), Ordering::Relaxed);
        let news = async {
            let _ = applied.changed().await;
            if !control.reporter.is_awaited(&control.metadata.image(), control.node_config.node_id) {
                sleep(NEWS_AFTER).await;
            }
        };
        // With or without news.
        let _ = timeout(every, news).await;
        applied.mark_unchanged();
    }
}

/// What a node says of its disk, where topics were confirmed before they were on it and no longer are. It is asked once everybody knows that: then
/// nothing is confirmed as before, but what had been appended by then.
#[derive(Default)]
struct Synced {
    /// All is on its disk that it had confirmed when it was asked for this place of the metadata log.
    offset: Offset,
    /// The place that it was asked for, and where the log of each store ended.
    asked: Option<(Offset, Vec<Lsn>)>,
}

impl Synced {
    fn ask(&mut self, offset: Offset, appended: impl IntoIterator<Item = Lsn>) {
        if offset > self.offset && self.asked.as_ref().is_none_or(|(asked, _)| offset > *asked) {
            self.asked = Some((offset, Vec::from_iter(appended)));
        }
    }

    fn answer(&mut self, durable: impl IntoIterator<Item = Lsn>) -> Offset {
        if let Some((offset, _)) =
            self.asked.take_if(|(_, ends)| durable.into_iter().zip(ends).all(|(durable, end)| durable >= *end))
        {
            self.offset = offset;
        }
        self.offset
    }
}

async fn register(control: &Control) {
    let data_dir = &control.node_config.data_dir;
    let causes = [Cause::Accepted, Cause::LostEnd];
    let (behind, lost_ends) = match causes.map(|cause| set_back::logs(&control.storage, data_dir, cause)) {
        [Ok(behind), Ok(lost_ends)] => (behind, lost_ends),
        [Err(error), _] | [_, Err(error)] => {
            return control.shutdown.fail(&format_args!("the directory metadata in data_dir cannot be read: {error}"));
        }
    };
    let request = RegisterRequest {
        version: VERSION,
        from: Some(introduction(&control.node_config, control.cluster.directory_id)),
        incarnation_id: control.cluster.incarnation_id.to_vec(),
        rack: control.config.rack.clone(),
        stopped_epoch: control.cluster.last_run.stopped_epoch,
        cluster_id: control.cluster.cluster_id.clone(),
        syncs_first: control.node_config.sync == SyncPolicy::Commit,
        metadata_end_offset: control.cluster.last_run.metadata_end_offset,
        min_in_sync_replicas: control.node_config.min_in_sync_replicas(),
        listeners: super::listeners::of_config(&control.node_config),
        is_torn: control.storage.is_torn(),
        set_back: behind.iter().flatten().copied().map(StoredReplica::of_log).collect(),
        lost_ends: lost_ends.iter().flatten().copied().map(StoredReplica::of_log).collect(),
    };
    if request.is_torn {
        warn!(
            "the last writes before this start are incomplete, as after a power cut, or the disk has lost them: until \
             the replicas of this node are in sync again, elections wait for other replicas that may have more records"
        );
    }
    let mut waiting = Waiting::since(Instant::now());
    loop {
        if let Err(error) = check_max_level(&control.cluster.known(), &control.node_config) {
            return control.shutdown.fail(&error);
        }
        let response = match control.leader() {
            Leader::Me => Some(metadata_leader::register(control, request.clone()).await),
            Leader::Other(mut client) => asked(control, Rpc::Register, client.register(request.clone())).await,
            Leader::Nobody => None,
        };
        match response.as_ref().map(|response| response.refusal()) {
            Some(Refusal::None) => {
                // Before the first heartbeat, by which it is let in: from then on its disk has to know of this run.
                let taken = mark::REGISTERS.take(control.storage.disk(), &control.node_config.data_dir);
                let forget = |cause| set_back::forget(control.storage.disk(), data_dir, cause);
                let taken = taken.and_then(|_| causes.into_iter().try_for_each(forget));
                return match taken.and_then(|_| request.is_torn.then(|| control.storage.forget_torn()).transpose()) {
                    Ok(_) => {}
                    Err(error) => control.shutdown.fail(&format_args!(
                        "the file that marks a pending registration could not be removed: {error}"
                    )),
                };
            }
            Some(Refusal::Duplicate) => {
                warn!(
                    "another running process is registered with the node ID of this node; waiting for its session to expire"
                );
                sleep(Duration::from_secs(1)).await;
            }
            Some(Refusal::OtherCluster) => {
                return control.shutdown.fail(&format_args!(
                    "the other nodes belong to a different cluster than this data directory, which belongs to \
                     cluster {}\n\n\
                     Fix: give this node the data directory of that cluster, or an empty one",
                    control.cluster.cluster_id
                ));
            }
            Some(Refusal::StaleDirectory) => {
                // A service manager starts the node again, perhaps before it has got any of the entries that it has lost.
                control.attend(|raft| raft.member.note_confirmed(raft.standing().term, u64::MAX)).await;
                return control.shutdown.fail(&stale_directory(control));
            }
            Some(Refusal::OtherSites) => {
                return control.shutdown.fail(&response.map(|response| response.reason).unwrap_or_default());
            }
            Some(Refusal::NoMember) => return removal::stop(control),
            _ => {}
        }
        let away = control.away();
        let text = match away.is_empty() {
            true => "waiting for the election of a metadata leader".to_owned(),
            false => format!(
                "waiting for a majority of the nodes to elect a metadata leader: nodes {away:?} cannot be reached"
            ),
        };
        if waiting.is_due(&text, Instant::now()) {
            info!("{text}");
        }
        sleep(PAUSE).await;
    }
}

/// One heartbeat; nothing if nobody heard it.
async fn beat(control: &Control, shuts_down: bool, synced: &mut Synced) -> Option<HeartbeatResponse> {
    if control.cluster.disk.hangs() {
        // It does not live for the others before its disk does (`disk_watch.rs`).
        return None;
    }
    control.leaves.set(control.leaves.get() || shuts_down);
    let (stores, verified) = (control.reactor.stores(), control.replicas.verified());
    let changes = control.replicas.changes().into_iter().chain(verified.iter().map(|report| report.as_change()));
    let request = HeartbeatRequest {
        version: VERSION,
        node_id: control.node_config.node_id,
        broker_epoch: control.metadata.broker_epoch(),
        applied_index: control.metadata.applied_index(),
        shuts_down,
        cluster_id: Some(control.cluster.cluster_id.clone()),
        synced_offset: synced.answer(stores.iter().map(|store| store.storage.durable_lsn())),
        levels: Some(Levels::of_node(&control.node_config)),
        program: control.node_config.program.clone(),
        disk_silence: None,
        stays: !control.leaves.get(),
        hearing: Some(hearing(control)),
        connected: Some(super::give_way::connected_peers(control)),
        damaged: damaged_replicas(stores),
        replica_changes: changes.map(StoredReplica::of_change).collect(),
        full_replicas: full_replicas(stores),
        verified: Some(VerifiedReplicas::of(&verified)),
        last_copies: control.replicas.last_copies().into_iter().map(StoredReplica::of_last_copy).collect(),
        awaits_checks: control.replicas.awaits_checks(&control.metadata.image()),
        old_copies: control.replicas.old_copies().into_iter().map(StoredReplica::of_log).collect(),
        room: Some(stores.room() as u32),
        has_metadata_space: Some(!stores.first().storage.is_scarce()),
        has_follower_space: stores.online().all(|store| !store.storage.is_scarce()),
        directory_id: control.cluster.directory_id.to_vec(),
        sites: Some(SiteSettings::of(control.config.site.as_ref())),
        logs: control
            .reporter
            .next_page(&control.metadata.image(), control.node_config.node_id, |log| control.replicas.report_log(log)),
        shortage: stores.shortage(control.node_config.disk_reserve_bytes).map(
            |Shortage { free_bytes, reserve_bytes, is_wal_disk }| DiskShortage {
                node_id: control.node_config.node_id,
                free_bytes,
                reserve_bytes,
                is_wal_disk,
            },
        ),
    };
    if request.logs.iter().any(|log| log.awaits_sync) {
        // An election among voters waits for the report after the sync.
        control.cluster.hurry_heartbeat();
    }
    let mut leader = control.cluster.leader.subscribe();
    let response = match control.leader() {
        Leader::Me => metadata_leader::heartbeat(control, request).await,
        // Late is as good as not at all: the next one is due.
        Leader::Other(mut client) => {
            let patience = control.session_timeout() / 3;
            let heard = async {
                timeout(patience, client.heartbeat(request))
                    .await
                    .unwrap_or_else(|_| Err(Status::deadline_exceeded("late")))
            };
            tokio::select! {
                biased;
                response = asked(control, Rpc::Heartbeat, heard) => response?,
                // A leader that is cut off never answers, and its successor waits for the next heartbeat.
                _ = leader.changed() => return None,
            }
        }
        Leader::Nobody => return None,
    };
    if response.refusal() == Refusal::StaleBrokerEpoch && !*control.shutdown.stopping().borrow() {
        control.shutdown.fail(&format_args!(
            "another process is registered as node {}\n\nTwo processes were started with the same node_id.\n\nFix: stop one of them",
            control.node_config.node_id
        ));
    }
    if response.refusal() == Refusal::NoMember {
        removal::stop(control);
    }
    if response.refusal() == Refusal::None {
        if !response.awaits_reports {
            let last_copies = response.last_copies.iter().filter_map(StoredReplica::log);
            control.cluster.last_copies.send_replace(Some(last_copies.collect()));
        }
        let said = response.shortages.iter();
        let shortages = said.map(|&DiskShortage { node_id, free_bytes, reserve_bytes, is_wal_disk }| {
            (node_id, Shortage { free_bytes, reserve_bytes, is_wal_disk })
        });
        *control.cluster.shortages.lock() = shortages.collect();
    }
    synced.ask(response.sync_offset, stores.iter().map(|store| store.storage.appended_lsn()));
    Some(response)
}

fn hearing(control: &Control) -> HearingReport {
    let Hearing { unheard, heard } = control.replicas.hearing();
    HearingReport { unheard, heard: heard as u32 }
}

/// On a node with one store, its shortage says the same.
fn full_replicas(stores: &Stores) -> Vec<StoredReplica> {
    let full = stores.online().filter(|store| !stores.others().is_empty() && store.storage.is_full());
    full.flat_map(|store| store.storage.log_ids()).take(FULL_REPLICAS_MAX).map(StoredReplica::of_log).collect()
}

fn damaged_replicas(stores: &Stores) -> Vec<DamagedReplica> {
    let mut segments = stores.damaged_segments();
    segments.retain(|segment| !segment.is_lost);
    let replica = |of_log: &[chronik_log::DamagedSegment]| {
        let (LogId { topic, partition }, is_unreplicated) =
            (of_log[0].log, of_log.iter().any(|segment| segment.is_unreplicated));
        DamagedReplica { topic_id: topic.0.to_vec(), partition, is_unreplicated }
    };
    segments.chunk_by(|one, next| one.log == next.log).map(replica).collect()
}

/// Leaves in good order: others lead first, the metadata and the partitions.
pub(super) async fn leave(control: &Control) {
    let patience = Duration::from_millis(control.config.leadership_transfer_timeout_ms);
    let deadline = Instant::now() + patience;
    loop {
        if control.lacks_majority() {
            // All are stopped at once, for example.
            return info!("a majority of the nodes is down: stopping without moving leaderships to other nodes");
        }
        match beat(control, true, &mut Synced::default()).await {
            Some(response) if response.may_stop => break,
            _ if Instant::now() >= deadline => {
                warn!(
                    timeout_ms = control.config.leadership_transfer_timeout_ms,
                    "stopping before all leaderships \
                    have moved: no other replica became leader within the timeout, or not all nodes know the new \
                    leaders"
                );
                break;
            }
            _ => sleep(PAUSE).await,
        }
    }
    let voters = control.cluster.quorum().voters.clone();
    if !control.config.enable_leadership_transfer || voters.len() < 2 {
        return;
    }
    let deadline = deadline.max(Instant::now() + HANDOVER);
    while control.cluster.leads() && !control.lacks_majority() && Instant::now() < deadline {
        control
            .attend(|raft| {
                let own = raft.member.id();
                let mut others = raft.member.matched();
                others.retain(|(id, _)| *id != own && voters.contains(id));
                // The one that lacks least.
                if let Some((id, _)) = others.into_iter().max_by_key(|(_, matched)| *matched) {
                    raft.member.transfer_leadership(id);
                }
            })
            .await;
        sleep(PAUSE).await;
    }
}

/// Takes the leaders' proposals to the metadata leader, and what it says back to them.
pub(super) async fn propose_in_sync(control: Rc<Control>) {
    let heard = |altered| match altered {
        Altered::Refused => Some(Outcome::Refused),
        Altered::SeeMetadata => Some(Outcome::Outdated),
        Altered::AskAgain => None,
    };
    let control = &*control;
    let gate = super::drain::ProposalGate::default();
    let alter = move |proposals: &[(LogId, Proposal)]| {
        let may_send = gate.check(control, proposals);
        let sent = proposals.iter().zip(&may_send).filter(|(_, may_send)| **may_send);
        let sent: Vec<_> = sent.map(|((id, proposal), _)| message(*id, proposal)).collect();
        FutureExt::boxed_local(async move {
            let answers = if sent.is_empty() { None } else { ask_for_in_sync(control, sent).await };
            // Under load a leader repeats a refused proposal at once.
            if answers.as_ref().is_some_and(|answers| answers.iter().all(|answer| *answer == Altered::Refused)) {
                sleep(PAUSE).await;
            }
            let mut answers = answers.into_iter().flatten();
            // A leader that still drains proposes again at the next confirmation of a follower.
            let outcome = |is_sent| if is_sent { answers.next().and_then(heard) } else { Some(Outcome::Refused) };
            may_send.into_iter().map(outcome).collect()
        })
    };
    control.replicas.settle_proposals(&alter).await;
}

async fn ask_for_in_sync(control: &Control, proposals: Vec<InSyncProposal>) -> Option<Vec<Altered>> {
    let request = AlterPartitionsRequest {
        version: VERSION,
        node_id: control.node_config.node_id,
        broker_epoch: control.metadata.broker_epoch(),
        proposals,
    };
    let response = match control.leader() {
        Leader::Me => metadata_leader::alter_partitions(control, request).await,
        Leader::Other(mut client) => asked(control, Rpc::AlterPartitions, client.alter_partitions(request)).await?,
        Leader::Nobody => return None,
    };
    let outcomes =
        response.outcomes.iter().map(|outcome| Altered::try_from(*outcome).unwrap_or(Altered::AskAgain)).collect();
    (response.refusal() == Refusal::None).then_some(outcomes)
}

fn message(id: LogId, proposal: &Proposal) -> InSyncProposal {
    let members = proposal
        .in_sync
        .iter()
        .map(|(node_id, broker_epoch)| InSyncMember { node_id: *node_id, broker_epoch: *broker_epoch });
    InSyncProposal {
        topic_id: id.topic.0.to_vec(),
        partition: id.partition,
        leader_epoch: proposal.leader_epoch,
        partition_epoch: proposal.partition_epoch,
        in_sync: members.collect(),
        voters: ProposedVoters::of(&proposal.voters),
    }
}

/// A client's request for whoever leads. Nothing if nobody answered.
pub(super) async fn forward(control: &Control, request: ForwardRequest) -> Option<ForwardResponse> {
    match control.leader_for_clients() {
        Leader::Me => Some(metadata_leader::forwarded(control, request).await),
        Leader::Other(mut client) => asked(control, Rpc::Forward, client.forward(request)).await,
        Leader::Nobody => None,
    }
}

/// A block of producer ids, as soon as somebody who leads gives one.
pub(super) async fn allocate_producer_ids(control: &Control) -> Option<ProducerIdBlock> {
    let deadline = Instant::now() + rpc_timeout(&control.config);
    while Instant::now() < deadline {
        let request = AllocateProducerIdsRequest {
            version: VERSION,
            node_id: control.node_config.node_id,
            broker_epoch: control.metadata.broker_epoch(),
        };
        let response = match control.leader() {
            Leader::Me => Some(metadata_leader::allocate_producer_ids(control, request).await),
            Leader::Other(mut client) => {
                asked(control, Rpc::AllocateProducerIds, client.allocate_producer_ids(request)).await
            }
            Leader::Nobody => None,
        };
        match response {
            Some(response) if response.refusal() == Refusal::None => {
                return Some(ProducerIdBlock { first: response.first, count: response.count });
            }
            _ => sleep(PAUSE).await,
        }
    }
    None
}

/// The answer of another node, if it gave one.
pub(super) async fn asked<A>(
    control: &Control,
    rpc: Rpc,
    call: impl Future<Output = Result<Response<A>, Status>>,
) -> Option<A> {
    let began = Instant::now();
    let response = call.await;
    control.metrics.rpc(rpc, response.as_ref().map(|_| began.elapsed()).map_err(|status| status.code() as usize));
    response
        .map(Response::into_inner)
        .map_err(|status| tracing::debug!(%status, "a request to another node failed"))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_has_synced_when_all_is_on_the_disk_that_had_been_appended_when_it_was_asked() {
        let mut synced = Synced::default();
        assert_eq!(synced.answer([90]), 0);
        synced.ask(7, [100]);
        synced.ask(7, [120]);
        assert_eq!(synced.answer([99]), 0);
        assert_eq!(synced.answer([100]), 7);
        synced.ask(7, [130]);
        synced.ask(9, [140]);
        assert_eq!(synced.answer([139]), 7);
        assert_eq!(synced.answer([140]), 9);
    }
}
