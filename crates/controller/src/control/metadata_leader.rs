//! The metadata leader's work for other nodes: registration, heartbeats, fencing of silent nodes, and their requests.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, Instant};

use chronik_metadata_raft::index_at;
use chronik_state::ids::{BrokerId, LogId, Offset, TopicId};
use chronik_state::metadata::alter_partition::{AlterPartitions, outcome_of};
use chronik_state::metadata::fitness::LastCopies;
use chronik_state::metadata::record::Room;
use chronik_state::metadata::{
    BrokerRegistration, ClusterStart, Decision, Image, LastRun, MetadataError, Partition, Restart, SupportedFeature,
    members,
};
use chronik_state::partition::leader::{Outcome, Proposal};
use futures_util::future::join_all;
use tracing::{debug, info, warn};

use super::{give_way, log_reports, peer_request};
use crate::bootstrap::endpoints;
use crate::control::Control;
use crate::messages::*;
use crate::metadata::{SubmitError, offset_of};

/// How often the leader looks for brokers that are silent.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Gives a process its broker epoch (KIP-631).
pub(super) async fn register(control: &Control, request: RegisterRequest) -> RegisterResponse {
    let refuse =
        |refusal: Refusal| RegisterResponse { refusal: refusal.into(), broker_epoch: -1, reason: String::new() };
    let Some(registration) = registration(&request) else { return refuse(Refusal::OtherCluster) };
    if request.cluster_id != control.cluster.cluster_id {
        return refuse(Refusal::OtherCluster);
    }
    let (id, now, timeout) = (registration.id, Instant::now(), control.session_timeout());
    let lives = |epoch| control.cluster.sessions.lock().is_alive(id, epoch, timeout, now);
    let start =
        ClusterStart { cluster_id: control.cluster.cluster_id.clone(), features: SupportedFeature::levels_at_birth() };
    let levels = Levels::of_sender(request.from.as_ref().and_then(|from| from.levels));
    let last_run = LastRun { stopped_epoch: request.stopped_epoch, metadata_end_offset: request.metadata_end_offset };
    let (site, mut reason) = (request.from.as_ref().and_then(Introduction::site), String::new());
    let set_back = Vec::from_iter(request.set_back.iter().filter_map(StoredReplica::log));
    let lost_ends = Vec::from_iter(request.lost_ends.iter().filter_map(StoredReplica::log));
    let decided = control.metadata.submit_at(&control.reactor, |controller, offset| {
        if !controller.image().is_member(id, registration.directory_id) {
            let refusal = if levels.contains(members::LEVEL) { Refusal::NoMember } else { Refusal::Duplicate };
            return Decision { records: Vec::new(), reply: Err(refusal) };
        }
        if controller.is_taken(&registration, lives) {
            return Decision { records: Vec::new(), reply: Err(Refusal::Duplicate) };
        }
        // Another one may have been finalized since the node was let through. It asks again, and hears so.
        if controller.image().check_levels(levels, "").is_err() {
            return Decision { records: Vec::new(), reply: Err(Refusal::NotCommitted) };
        }
        if let Err(refusal) = controller.image().check_site(id, site.as_ref()) {
            reason = refusal.to_string();
            return Decision { records: Vec::new(), reply: Err(Refusal::OtherSites) };
        }
        let mut admitted = controller.admit_broker(&start, &registration, last_run, offset);
        if admitted.reply.is_ok() {
            controller.declare_set_back(id, &set_back, &mut admitted.records);
            controller.declare_lost_ends(id, &lost_ends, &mut admitted.records);
        }
        let reply = admitted.reply.map_err(|error| {
            warn!(node = id, "broker registration rejected: {error}");
            if matches!(error, MetadataError::StaleDirectory(_)) {
                Refusal::StaleDirectory
            } else {
                Refusal::OtherCluster
            }
        });
        Decision { records: admitted.records, reply }
    });
    match decided.await {
        Ok(Ok(broker_epoch)) => {
            info!(node = id, broker_epoch, "broker registered");
            warn_of_minimums(&control.cluster.known());
            control.cluster.sessions.lock().heard(id, broker_epoch, 0, Instant::now());
            control.versions.record(
                id,
                broker_epoch,
                levels,
                request.from.map(|from| from.program).unwrap_or_default(),
            );
            RegisterResponse { refusal: Refusal::None.into(), broker_epoch, reason: String::new() }
        }
        Ok(Err(refusal)) => RegisterResponse { reason, ..refuse(refusal) },
        Err(error) => refuse(refusal(&error)),
    }
}

/// While they are changed one after the other, or because one was forgotten.
fn warn_of_minimums(image: &Image) {
    let said: BTreeSet<i32> =
        image.brokers().map(|broker| broker.min_in_sync_replicas).filter(|said| *said > 0).collect();
    if let Some(highest) = said.last().filter(|_| said.len() > 1) {
        warn!(
            "the configuration files of the nodes have different values of min_insync_replicas: {said:?}. The \
               highest value, {highest}, applies until all files agree, or until a cluster default is set \
               (chronik-server setting set --cluster min.insync.replicas=N)"
        );
    }
}

fn registration(request: &RegisterRequest) -> Option<BrokerRegistration> {
    let from = request.from.as_ref()?;
    Some(BrokerRegistration {
        id: from.node_id,
        incarnation_id: request.incarnation_id.as_slice().try_into().ok()?,
        directory_id: from.directory_id.as_slice().try_into().ok()?,
        endpoints: [endpoints(from)?, super::listeners::endpoints(&request.listeners)?].concat(),
        rack: request.rack.clone(),
        // A node whose disk is damaged does not come so far.
        restart: if request.is_torn { Restart::Torn } else { Restart::Crash },
        confirms_unsynced: !request.syncs_first,
        min_in_sync_replicas: request.min_in_sync_replicas,
        fenced: true,
    })
}

/// A broker lives. It is let in once it has applied its own registration; it may stop once others lead in its place.
pub(super) async fn heartbeat(control: &Control, request: HeartbeatRequest) -> HeartbeatResponse {
    let refuse = |refusal: Refusal| HeartbeatResponse { refusal: refusal.into(), ..HeartbeatResponse::default() };
    let (id, epoch) = (request.node_id, request.broker_epoch);
    if let Some(silence) = &request.disk_silence {
        return relieve(control, id, silence).await.unwrap_or_else(refuse);
    }
    if !control.cluster.leads() {
        return refuse(Refusal::NotController);
    }
    let image = control.cluster.known();
    let Some(broker) = image.broker(id).filter(|broker| broker.epoch == epoch).cloned() else {
        let is_removed =
            request.directory_id.as_slice().try_into().is_ok_and(|directory_id| !image.is_member(id, directory_id));
        return refuse(if is_removed { Refusal::NoMember } else { Refusal::StaleBrokerEpoch });
    };
    control.versions.record(id, epoch, Levels::of_sender(request.levels), request.program.clone());
    let shortages = {
        let mut sessions = control.cluster.sessions.lock();
        sessions.heard(id, epoch, request.applied_index, Instant::now());
        sessions.note_shortage(id, request.shortage)
    };
    give_way::note_reports(control, &request);
    control.cluster.heard.notify_waiters();
    let metadata = &control.metadata;
    if let Err(error) = super::sites::store(control, &image, &request).await {
        return refuse(refusal(&error));
    }
    if let Some(room) = request.room.map(Room::from_code).filter(|room| image.lacks_room_report(id, *room)) {
        // After an error, as on a full disk, the next heartbeat reports it again.
        let _ = metadata.submit(&control.reactor, |controller| controller.note_room(id, epoch, room)).await;
    }
    let damaged = replicas_to_withdraw(&image, &request);
    if !damaged.is_empty() {
        warn!(
            node = id,
            partitions = damaged.len(),
            "records are damaged on the disk of the node: its affected replicas leave the in-sync sets until they are repaired"
        );
        if let Err(error) =
            metadata.submit(&control.reactor, |controller| controller.withdraw_damaged(id, epoch, &damaged)).await
        {
            return refuse(refusal(&error));
        }
    }
    let changes = Vec::from_iter(request.replica_changes.iter().filter_map(StoredReplica::change));
    if !changes.is_empty()
        && let Err(error) =
            metadata.submit(&control.reactor, |controller| controller.change_replicas(id, epoch, &changes)).await
    {
        return refuse(refusal(&error));
    }
    // Until the metadata knows them all, an election could choose a replica without a disk.
    let has_failed_replicas = changes.iter().any(|change| change.event.takes_offline());
    let done = if request.shuts_down && !broker.shutting_down {
        info!(node = id, "broker is shutting down: its leaderships move to other replicas");
        metadata.submit(&control.reactor, |controller| controller.shut_down_broker(id, epoch)).await
    } else if broker.fenced && !request.shuts_down && !has_failed_replicas {
        let_in(control, &request).await
    } else if broker.shutting_down && request.stays && !request.shuts_down {
        info!(node = id, "the disk of the node answers again: the node can lead partitions");
        metadata.submit(&control.reactor, |controller| controller.restore_broker(id, epoch)).await
    } else if broker.unsynced.as_ref().is_some_and(|unsynced| unsynced.at <= request.synced_offset) {
        metadata.submit(&control.reactor, |controller| controller.note_synced(id, epoch, request.synced_offset)).await
    } else {
        Ok(Ok(()))
    };
    match done {
        Err(error) => refuse(refusal(&error)),
        // The next heartbeat is told that the node was removed.
        Ok(Err(MetadataError::BrokerIdNotRegistered(_))) => refuse(Refusal::NotCommitted),
        Ok(Err(_)) => refuse(Refusal::StaleBrokerEpoch),
        Ok(Ok(())) => {
            log_reports::elect(&control.cluster, metadata, &control.reactor, &request).await;
            let may_stop = request.shuts_down && metadata.may_stop(id).await && is_known_to_leave(control, id);
            let fenced = control.cluster.known().broker(id).is_none_or(|broker| broker.fenced);
            let unsynced_at = broker.unsynced.as_ref().map(|unsynced| unsynced.at);
            let sync_offset = unsynced_at.filter(|at| is_known_to_all(control, &request, *at)).unwrap_or_default();
            let known = known_last_copies(control);
            let own = known.iter().flat_map(|copies| copies.keys()).filter(|(_, node)| *node == id);
            HeartbeatResponse {
                refusal: Refusal::None.into(),
                fenced,
                may_stop,
                sync_offset,
                relief: None,
                shortages,
                last_copies: own.map(|(log, _)| StoredReplica::of_log(*log)).collect(),
                awaits_reports: known.is_none(),
            }
        }
    }
}

/// A broker lives, and its disk or one of its threads does not answer: others lead. It tells everybody, as it may be the one that leads the metadata.
async fn relieve(control: &Control, id: BrokerId, silence: &DiskSilence) -> Result<HeartbeatResponse, Refusal> {
    let (cluster, epoch) = (&control.cluster, silence.broker_epoch);
    let part = if silence.is_thread { "a thread" } else { "the disk" };
    let is_news = {
        let mut sessions = cluster.sessions.lock();
        let is_news = sessions.disk_silent(id, epoch, silence.silent_ms, Instant::now());
        sessions.hanging_threads.extend(silence.is_thread.then_some(id));
        is_news
    };
    if is_news {
        warn!(
            node = id,
            silent_ms = silence.silent_ms,
            "{part} of the node does not answer: in-sync replicas on other nodes become leaders where possible"
        );
    }
    if !cluster.leads() {
        let leader = *cluster.leader.borrow();
        if let Some(leader) = leader.filter(|leader| *leader != cluster.raft_id && cluster.node_of(*leader) == Some(id))
        {
            info!(
                node = id,
                silent_ms = silence.silent_ms,
                "{part} of the metadata leader does not answer: starting an election of another one"
            );
            control.give_up_leader(leader).await;
        }
        return Err(Refusal::NotController);
    }
    let image = cluster.known();
    image.broker(id).filter(|broker| broker.epoch == epoch).ok_or(Refusal::StaleBrokerEpoch)?;
    let relieved = control.metadata.submit(&control.reactor, |controller| controller.relieve_broker(id, epoch)).await;
    let kept = relieved.map_err(|error| refusal(&error))?.map_err(|_| Refusal::StaleBrokerEpoch)?;
    let relief = Relief { kept: kept as u64, applied_index: control.metadata.applied_index() };
    Ok(HeartbeatResponse { relief: Some(relief), ..HeartbeatResponse::default() })
}

/// Damaged replicas that are in sync, where the others are enough.
fn replicas_to_withdraw(image: &Image, request: &HeartbeatRequest) -> Vec<LogId> {
    let leaves = |damaged: &DamagedReplica| {
        let partition = damaged.log().and_then(|id| image.partition(id.topic, id.partition));
        let resigns = |partition| {
            chronik_state::partition::damage::resigns(partition, request.node_id, |other| image.is_active(other))
        };
        partition.is_some_and(|partition| {
            partition.can_spare(request.node_id) || (damaged.is_unreplicated && resigns(partition))
        })
    };
    request.damaged.iter().filter(|damaged| leaves(damaged)).filter_map(DamagedReplica::log).collect()
}

/// Once it has applied its own registration.
async fn let_in(control: &Control, request: &HeartbeatRequest) -> Result<Result<(), MetadataError>, SubmitError> {
    let (id, epoch) = (request.node_id, request.broker_epoch);
    let applied_offset = offset_of(request.applied_index);
    let metadata = &control.metadata;
    if !metadata.may_be_let_in(id, epoch, applied_offset).await {
        return Ok(Ok(()));
    }
    info!(node = id, "broker unfenced");
    metadata.submit(&control.reactor, |controller| controller.unfence_broker(id, epoch)).await
}

/// Has everybody applied the metadata log up to here: who asks, this node, and all who may lead?
fn is_known_to_all(control: &Control, request: &HeartbeatRequest, offset: Offset) -> bool {
    let cluster = &control.cluster;
    let index = index_at(offset);
    request.applied_index.min(control.metadata.applied_index()) >= index
        && cluster.sessions.lock().all_applied(&cluster.known(), control.node_config.node_id, index)
}

/// Others lead what it led. Do all who are asked for leaders know?
fn is_known_to_leave(control: &Control, id: BrokerId) -> bool {
    let cluster = &control.cluster;
    let applied_index = control.metadata.applied_index();
    cluster.sessions.lock().is_known_to_leave(&cluster.known(), control.node_config.node_id, id, applied_index)
}

/// Fences brokers that have been silent for too long.
pub(super) async fn watch_sessions(control: Rc<Control>) {
    let mut looks = tokio::time::interval(LOOK_EVERY);
    looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut replaced_at = Instant::now();
    loop {
        let before = Instant::now();
        looks.tick().await;
        if !control.cluster.leads() {
            // No broker reports here. If this node leads on after its disk hung, every broker gets a whole session.
            control.cluster.sessions.lock().forgive();
            continue;
        }
        let now = Instant::now();
        let own = control.node_config.node_id;
        let image = control.cluster.known();
        let silent = {
            let mut sessions = control.cluster.sessions.lock();
            if now.duration_since(before) > 5 * LOOK_EVERY {
                // This process did not run itself: what the others said in that time is still to be read.
                sessions.forgive();
            }
            sessions.silent(&image, control.session_timeout(), now)
        };
        for (id, epoch) in silent.into_iter().filter(|(id, _)| *id != own) {
            if fence(&control, id, epoch).await {
                warn!(
                    node = id,
                    timeout_ms = control.config.session_timeout_ms,
                    "broker fenced: no heartbeat within the session timeout"
                );
            }
        }
        fence_silent_site(&control).await;
        give_way::replace_unfit_leaders(&control, &mut replaced_at).await;
        give_way::transfer_to_better_voter(&control).await;
    }
}

/// Fences the brokers of a site that is cut off, side by side: each commit takes a round trip between sites.
async fn fence_silent_site(control: &Control) {
    if control.config.site.is_none() {
        return;
    }
    let image = control.cluster.known();
    let silent = control.cluster.sessions.lock().silent_site(&image, control.session_timeout(), Instant::now());
    let others = silent.into_iter().filter(|(id, _)| *id != control.node_config.node_id);
    join_all(others.map(async |(id, epoch)| {
        if fence(control, id, epoch).await {
            warn!(node = id, site = image.site_of(id), "broker fenced: no node of its site sends heartbeats");
        }
    }))
    .await;
}

/// The process behind a broker is gone for certain: nobody listens where it did.
pub(super) async fn process_ended(control: &Control, id: BrokerId) {
    let image = control.cluster.known();
    let Some(broker) = image.broker(id).filter(|broker| !broker.fenced) else { return };
    if fence(control, id, broker.epoch).await {
        warn!(node = id, "broker fenced: its process has ended");
    }
}

/// Whether that is agreed on. If not, it is tried again at the next look.
async fn fence(control: &Control, id: BrokerId, epoch: i64) -> bool {
    control.cluster.sessions.lock().lost(id);
    let fenced = control.metadata.submit(&control.reactor, |controller| controller.fence_broker(id, epoch)).await;
    if let Err(error) = &fenced {
        // At every look while there is no majority, which other lines tell of.
        debug!(node = id, "broker could not be fenced: {error}");
    }
    fenced.is_ok()
}

/// Leaders ask for other in-sync sets.
pub(super) async fn alter_partitions(control: &Control, request: AlterPartitionsRequest) -> AlterPartitionsResponse {
    let refuse = |refusal: Refusal| AlterPartitionsResponse { refusal: refusal.into(), outcomes: Vec::new() };
    let Some(mut proposals) = request.proposals.iter().map(proposal).collect::<Option<Vec<_>>>() else {
        return refuse(Refusal::StaleBrokerEpoch);
    };
    // A broker whose disk hangs has given its leaderships away; in an in-sync set it could get them back.
    let mut refused = {
        let (sessions, now) = (control.cluster.sessions.lock(), Instant::now());
        let hangs = |id: BrokerId| id != request.node_id && sessions.disk_silent_since(id, now).is_some();
        let has_hung = |(_, _, proposal): &(_, _, Proposal)| proposal.in_sync.iter().any(|(id, _)| hangs(*id));
        proposals.iter().map(has_hung).collect::<Vec<bool>>()
    };
    let last_copies = known_last_copies(control);
    let decided = control.metadata.submit(&control.reactor, |controller| {
        for ((topic, index, proposal), is_refused) in proposals.iter_mut().zip(&mut refused) {
            let log = LogId { topic: *topic, partition: *index };
            match controller.image().proposal_that_keeps_last_copies(log, proposal.clone(), last_copies.as_ref()) {
                Some(allowed) => *proposal = allowed,
                None => *is_refused = true,
            }
            // After a refusal the leader stops waiting for the proposed set, which an earlier copy of this proposal may have made the agreed one.
            let is_current = |held: &Partition| held.partition_epoch == proposal.partition_epoch;
            *is_refused &= controller.image().partition(*topic, *index).is_some_and(is_current);
        }
        let proposals = proposals.into_iter().zip(&refused).filter_map(|(it, is_refused)| (!is_refused).then_some(it));
        let (broker_id, broker_epoch) = (request.node_id, request.broker_epoch);
        controller.alter_partitions(&AlterPartitions { broker_id, broker_epoch, proposals: proposals.collect() })
    });
    match decided.await {
        Ok(Ok(replies)) => {
            let mut decided = replies.iter().map(|reply| altered(outcome_of(reply)));
            let outcome = |is_refused| if is_refused { Some(Altered::Refused) } else { decided.next() };
            let outcomes = refused.into_iter().filter_map(outcome).map(Into::into).collect();
            AlterPartitionsResponse { refusal: Refusal::None.into(), outcomes }
        }
        Ok(Err(_)) => refuse(Refusal::StaleBrokerEpoch),
        Err(error) => refuse(refusal(&error)),
    }
}

/// A new metadata leader knows them once every running node has reported.
pub(super) fn known_last_copies(control: &Control) -> Option<LastCopies> {
    control.cluster.reported_damage().ok().map(|_| control.metadata.last_copies())
}

fn proposal(message: &InSyncProposal) -> Option<(TopicId, i32, Proposal)> {
    let proposal = Proposal {
        leader_epoch: message.leader_epoch,
        partition_epoch: message.partition_epoch,
        in_sync: message.in_sync.iter().map(|member| (member.node_id, member.broker_epoch)).collect(),
        voters: ProposedVoters::parse(message.voters.as_ref()),
    };
    Some((TopicId(message.topic_id.as_slice().try_into().ok()?), message.partition, proposal))
}

fn altered(outcome: Option<Outcome>) -> Altered {
    match outcome {
        Some(Outcome::Agreed(_) | Outcome::Outdated) => Altered::SeeMetadata,
        Some(Outcome::Refused) => Altered::Refused,
        None => Altered::AskAgain,
    }
}

/// Gives a broker a block of producer ids.
pub(super) async fn allocate_producer_ids(
    control: &Control,
    request: AllocateProducerIdsRequest,
) -> AllocateProducerIdsResponse {
    let refuse = |refusal: Refusal| AllocateProducerIdsResponse { refusal: refusal.into(), first: -1, count: 0 };
    let (id, epoch) = (request.node_id, request.broker_epoch);
    let metadata = &control.metadata;
    let random = chronik_runtime::ids::random_u32();
    match metadata.submit(&control.reactor, |controller| controller.allocate_producer_ids(id, epoch, random)).await {
        Ok(Ok(block)) => {
            AllocateProducerIdsResponse { refusal: Refusal::None.into(), first: block.first, count: block.count }
        }
        Ok(Err(MetadataError::StaleBrokerEpoch(_) | MetadataError::BrokerIdNotRegistered(_))) => {
            refuse(Refusal::StaleBrokerEpoch)
        }
        Ok(Err(_)) => refuse(Refusal::NotCommitted),
        Err(error) => refuse(refusal(&error)),
    }
}

/// Serves a client's request that came to another node.
pub(super) async fn forwarded(control: &Control, request: ForwardRequest) -> ForwardResponse {
    if let Some(to) = request.addressee.and_then(|addressee| addressee.node_id) {
        return match request.origin.zip(request.restricted_frame) {
            Some((origin, frame)) => peer_request::answer_relayed(control, to, origin, frame).await,
            None => peer_request::answer(control, to, request.frame).await,
        };
    }
    let refuse = |refusal: Refusal| ForwardResponse { refusal: refusal.into(), ..ForwardResponse::default() };
    if !control.cluster.leads() {
        return refuse(Refusal::NotController);
    }
    // Served by whoever leads: it is not passed on twice.
    let frame = request.restricted_frame.unwrap_or(request.frame);
    match control.serve_request(request.origin.unwrap_or_default(), frame).await {
        Some(frame) => {
            // As for a client of this node's own: who is answered may ask any broker.
            control.cluster.until_applied_by_all(control.node_config.node_id, control.metadata.applied_index()).await;
            let applied_index = control.metadata.applied_index();
            ForwardResponse { refusal: Refusal::None.into(), frame, applied_index, ..ForwardResponse::default() }
        }
        None => refuse(Refusal::NotCommitted),
    }
}

fn refusal(error: &SubmitError) -> Refusal {
    match error {
        SubmitError::NotController | SubmitError::Lost => Refusal::NotController,
        SubmitError::Busy(_)
        | SubmitError::Full
        | SubmitError::TimedOut
        | SubmitError::NodeStops
        | SubmitError::ReadOnly => Refusal::NotCommitted,
    }
}

#[cfg(test)]
mod tests {
    use chronik_state::metadata::record::{BrokerRecord, PartitionRecord, Record, TopicRecord};
    use tokio::sync::oneshot;

    use super::*;
    use crate::cluster::Cluster;
    use crate::cluster::events::{Call, Event};
    use crate::control::testing::on_metadata_leader;
    use crate::testing::MetadataFixture;

    const TOPIC: TopicId = TopicId([7; 16]);
    const HUNG: (BrokerId, i64) = (3, 1000);
    const OTHER: (BrokerId, i64) = (4, 1001);

    /// The cluster knows it as unfenced, as one that also has partitions without another replica stays.
    #[test]
    fn a_broker_whose_disk_hangs_is_not_added_to_an_in_sync_set() {
        on_metadata_leader(async |fixture, cluster, reactor| {
            let own = fixture.config.node_id;
            let submitted = fixture
                .metadata
                .submit(reactor, |controller| Decision { records: records(controller.image(), own), reply: () });
            submitted.await.unwrap();
            cluster.sessions.lock().disk_silent(HUNG.0, HUNG.1, 5000, Instant::now());
            let outcomes = propose(fixture, cluster, &[HUNG, OTHER, HUNG]).await;
            assert_eq!(outcomes, [Altered::Refused, Altered::SeeMetadata, Altered::Refused]);
            assert_eq!(in_sync(fixture), [vec![own], vec![own, OTHER.0], vec![own]]);
            // A heartbeat says that the disk answers again.
            cluster.sessions.lock().heard(HUNG.0, HUNG.1, 0, Instant::now());
            assert_eq!(propose(fixture, cluster, &[HUNG]).await, [Altered::SeeMetadata]);
            assert_eq!(in_sync(fixture)[0], [own, HUNG.0]);
            // The answer was lost, and the leader repeats its proposal when the disk hangs again.
            cluster.sessions.lock().disk_silent(HUNG.0, HUNG.1, 5000, Instant::now());
            assert_eq!(propose(fixture, cluster, &[HUNG]).await, [Altered::SeeMetadata]);
        });
    }

    /// Two more brokers, and three partitions that this node leads and has alone.
    fn records(image: &Image, own: BrokerId) -> Vec<Record> {
        let known = image.broker(own).unwrap();
        let broker = |(id, epoch)| {
            Record::Broker(BrokerRecord {
                id,
                epoch,
                directory_id: [id as u8; 16],
                endpoints: Vec::new(),
                ..(**known).clone()
            })
        };
        let partition = |partition| {
            Record::Partition(PartitionRecord {
                topic_id: TOPIC,
                partition,
                replicas: vec![own, HUNG.0, OTHER.0],
                in_sync: vec![own],
                leader: own,
                leader_epoch: 0,
                partition_epoch: 0,
                eligible_leaders: Vec::new(),
                last_known_leader: -1,
                recovering: false,
                crashed: Default::default(),
                offline: Default::default(),
                unclean_epoch: 0,
                quorum: Default::default(),
                min_in_sync_replicas: 1,
                adding: Vec::new(),
                removing: Vec::new(),
            })
        };
        let topic = Record::Topic(TopicRecord { topic_id: TOPIC, name: "t".to_owned() });
        [broker(HUNG), broker(OTHER), topic].into_iter().chain((0..3).map(partition)).collect()
    }

    /// The leader of each partition asks for one broker more than at partition epoch 0.
    async fn propose(fixture: &MetadataFixture, cluster: &Cluster, added: &[(BrokerId, i64)]) -> Vec<Altered> {
        let own = (fixture.config.node_id, fixture.metadata.broker_epoch());
        let member = |(node_id, broker_epoch)| InSyncMember { node_id, broker_epoch };
        let proposals = (0..).zip(added).map(|(partition, added)| InSyncProposal {
            topic_id: TOPIC.0.to_vec(),
            partition,
            leader_epoch: 0,
            partition_epoch: 0,
            in_sync: vec![member(own), member(*added)],
            voters: None,
        });
        let request = AlterPartitionsRequest {
            version: VERSION,
            node_id: own.0,
            broker_epoch: own.1,
            proposals: proposals.collect(),
        };
        let (answer, answered) = oneshot::channel();
        let sent = cluster.events.send(Event::AlterPartitions(Call { request, answer }));
        assert!(sent.is_ok());
        let response = answered.await.unwrap();
        assert_eq!(response.refusal(), Refusal::None);
        response.outcomes().collect()
    }

    fn in_sync(fixture: &MetadataFixture) -> [Vec<BrokerId>; 3] {
        let image = fixture.metadata.image();
        [0, 1, 2].map(|partition| image.partition(TOPIC, partition).unwrap().in_sync.to_vec())
    }
}
