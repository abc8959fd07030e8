//! Holds back planned handovers until their leaders have drained (ADR 0064).

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use chronik_runtime::turn::Turns;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::handover::Handover;
use chronik_state::partition::leader::{Proposal, drain_timeout_ms};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tonic::Code;
use tracing::warn;

use super::Control;
use crate::messages::{DrainRequest, DrainResponse, Leadership, VERSION};

const ASK_EVERY: Duration = Duration::from_millis(20);

/// On the metadata leader: returns when these leaders have drained, have been replaced, or have failed to drain in time.
pub(super) async fn wait(control: &Control, mut handovers: Vec<Handover>) {
    let timeout_ms = drain_timeout_ms(control.config.replica_lag_max_ms);
    let deadline = Instant::now() + Duration::from_millis(timeout_ms);
    loop {
        let by_leader = handovers.chunk_by(|one, next| one.leader == next.leader);
        let asked = by_leader.map(async |led| (!ask(control, led).await).then_some(led[0].leader));
        let nodes: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        if nodes.is_empty() || !control.cluster.leads() {
            return;
        }
        if Instant::now() >= deadline {
            return warn!(
                ?nodes,
                timeout_ms,
                "leaders have not copied their records to their followers in time, and are replaced as if they had failed: \
                 records with acks=1 may be lost. Check their disks and the network"
            );
        }
        sleep(ASK_EVERY).await;
        let image = control.cluster.known();
        handovers.retain(|Handover { leader, log, leader_epoch }| {
            let partition = image.partition(log.topic, log.partition);
            nodes.contains(leader) && partition.is_some_and(|partition| partition.leader_epoch <= *leader_epoch)
        });
    }
}

/// Returns whether the one leader of these partitions has drained them.
async fn ask(control: &Control, led: &[Handover]) -> bool {
    let leaderships = led.iter().map(|Handover { log, leader_epoch, .. }| Leadership {
        topic_id: log.topic.0.to_vec(),
        partition: log.partition,
        leader_epoch: *leader_epoch,
    });
    let cluster_id = control.cluster.cluster_id.clone();
    let request = DrainRequest { version: VERSION, cluster_id, leaderships: leaderships.collect() };
    if led[0].leader == control.node_config.node_id {
        return answer(control, request).await.is_drained;
    }
    let Some(mut client) = control.peer(led[0].leader) else { return false };
    match timeout(control.session_timeout(), client.drain(request)).await {
        Ok(Ok(response)) => response.into_inner().is_drained,
        // An older version cannot drain.
        Ok(Err(status)) => status.code() == Code::Unimplemented,
        Err(_) => false,
    }
}

/// Begins or continues to drain each partition of the request.
pub(super) async fn answer(control: &Control, request: DrainRequest) -> DrainResponse {
    let (mut is_drained, mut turns) = (true, Turns::default());
    for Leadership { topic_id, partition, leader_epoch } in request.leaderships {
        let log = topic_id.try_into().map(|topic| LogId { topic: TopicId(topic), partition });
        is_drained &= log.is_ok_and(|log| control.replicas.drain(log, leader_epoch, None));
        turns.step().await;
    }
    DrainResponse { is_drained }
}

/// Holds back the proposals with which leaders on this node end their own leadership.
#[derive(Default)]
pub(super) struct ProposalGate {
    /// By partition epoch. These may have been agreed, so their repetition must not be refused.
    sent: RefCell<BTreeSet<(LogId, i32, Vec<i32>)>>,
}

impl ProposalGate {
    /// Returns for each proposal whether it may be sent now.
    pub(super) fn check(&self, control: &Control, proposals: &[(LogId, Proposal)]) -> Vec<bool> {
        let (image, mut sent) = (control.cluster.known(), self.sent.borrow_mut());
        let agreed = |log: &LogId| image.partition(log.topic, log.partition);
        sent.retain(|(log, epoch, _)| agreed(log).is_some_and(|partition| partition.partition_epoch == *epoch));
        let may_send = |(log, proposal): &(LogId, Proposal)| {
            if !agreed(log).is_some_and(|partition| partition.is_handed_over_by(proposal)) {
                return true;
            }
            let in_sync: Vec<_> = proposal.in_sync.iter().map(|(id, _)| *id).collect();
            let is_drained = control.replicas.drain(*log, proposal.leader_epoch, Some(&in_sync));
            let key = (*log, proposal.partition_epoch, in_sync);
            let may_send = is_drained || sent.contains(&key);
            sent.extend(may_send.then_some(key));
            may_send
        };
        proposals.iter().map(may_send).collect()
    }
}
