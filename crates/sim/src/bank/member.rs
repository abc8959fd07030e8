//! A member of the tellers' group, in the protocol of KIP-848 or the classic one, and the check for one owner.

mod classic;

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::group::consumer::{Heartbeat, JOIN_EPOCH, LEAVE_EPOCH, Outcome, STATIC_LEAVE_EPOCH};
use chronik_state::group::{GroupError, HeartbeatRequest, JoinRequest, LeavingMember, Reply, SyncRequest};
use chronik_state::ids::{Offset, PartitionIndex};

use super::group_coordinator::{ORDERS, ORDERS_ID, SESSION_MS, TELLERS, ask};
use super::network::{Error, Request, Validity, call_within};
use super::world::{Sim, World, check};

const REBALANCE_MS: i32 = 3 * SESSION_MS;
const HEARTBEAT_TIMEOUT_MS: i32 = 80;

type Partitions = BTreeSet<PartitionIndex>;

/// The owner of each partition, and the earliest time at which the coordinator may end its session.
pub(super) type Owners = BTreeMap<PartitionIndex, (String, i64)>;

#[derive(Default)]
pub(super) struct Member {
    id: String,
    instance_id: Option<String>,
    /// The generation in the classic protocol.
    epoch: i32,
    is_classic: bool,
    assignor: &'static str,
    /// False while the member has to join (classic) or to send all fields.
    is_settled: bool,
    owned: Partitions,
    delays_revocation: bool,
    /// The earliest end of the session. As in Kafka, only a heartbeat is certain to renew it.
    session_end_ms: i64,
    /// The next order of each owned partition, where it is known.
    pub(super) positions: BTreeMap<PartitionIndex, Offset>,
}

impl Member {
    pub(super) fn new(world: &World, instance_id: &str) -> Member {
        if world.chance(world.classic_percent) {
            return Member { is_classic: true, ..Member::default() };
        }
        let (id, instance_id) = (format!("member-{}", world.unique_id()), world.chance(50).then(|| instance_id.into()));
        Member { id, instance_id, assignor: world.pick(&["uniform", "range"]), ..Member::default() }
    }

    pub(super) fn identity(&self) -> (String, i32) {
        (self.id.clone(), self.epoch)
    }

    /// Talks to the coordinator between two transactions, and returns a partition to work on.
    pub(super) async fn poll(&mut self, world: &Sim) -> Option<PartitionIndex> {
        let polled = if self.is_classic { self.poll_classic(world).await } else { self.heartbeat(world).await };
        match polled {
            Ok(()) | Err(Error::Retriable) => {}
            Err(Error::Group(GroupError::CoordinatorNotAvailable | GroupError::RebalanceInProgress)) => {
                self.is_settled = false
            }
            Err(error) => {
                self.release(world);
                self.epoch = JOIN_EPOCH;
                if self.is_classic && error == Error::Group(GroupError::UnknownMemberId) {
                    self.id.clear();
                }
            }
        }
        let may_work = !self.owned.is_empty() && (self.is_settled || !self.is_classic);
        may_work.then(|| world.pick(&Vec::from_iter(self.owned.clone())))
    }

    pub(super) async fn leave(&mut self, world: &Sim) {
        self.release(world);
        self.epoch = if self.instance_id.is_some() { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH };
        let message = if self.is_classic { Message::Leave(self.id.clone()) } else { self.heartbeat_message() };
        let _ = send(world, message).await;
    }

    async fn heartbeat(&mut self, world: &Sim) -> Result<(), Error> {
        let (sent_ms, message) = (world.now_ms(), self.heartbeat_message());
        self.is_settled = false;
        let Reply::ConsumerHeartbeat(reply) = send(world, message).await? else { unreachable!() };
        let outcome = reply.map_err(|refusal| Error::Group(refusal.error))?;
        let Outcome::Accepted { member_epoch, assignment, .. } = outcome else {
            unreachable!("no member has a pattern")
        };
        let mut assigned = assignment.map_or(self.owned.clone(), |topics| topics.into_values().flatten().collect());
        (self.epoch, self.is_settled) = (member_epoch, assigned == self.owned);
        // The application has not yet given up the partitions when the next heartbeat leaves.
        self.delays_revocation = !self.delays_revocation && !self.owned.is_subset(&assigned) && world.chance(40);
        if self.delays_revocation {
            assigned = self.owned.clone();
        }
        self.session_end_ms = sent_ms + i64::from(SESSION_MS);
        self.own(world, assigned);
        Ok(())
    }

    fn heartbeat_message(&self) -> Message {
        let is_full = !self.is_settled;
        let owned = (!self.owned.is_empty()).then_some((ORDERS_ID, self.owned.clone()));
        Message::Consumer(Box::new(Heartbeat {
            group_id: TELLERS.into(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            instance_id: self.instance_id.clone(),
            rebalance_timeout_ms: is_full.then_some(REBALANCE_MS),
            topics: is_full.then(|| [ORDERS.into()].into()),
            assignor: is_full.then(|| self.assignor.into()),
            owned: is_full.then(|| owned.into_iter().collect()),
            ..Heartbeat::default()
        }))
    }

    fn release(&mut self, world: &World) {
        self.own(world, Partitions::new());
        self.is_settled = false;
    }

    /// Takes the assignment and checks that no other member with a running session owns a part of it.
    fn own(&mut self, world: &World, assigned: Partitions) {
        let mut owners = world.owners.borrow_mut();
        owners.retain(|_, (owner, session_end_ms)| *owner != self.id && *session_end_ms > world.now_ms());
        for partition in assigned.iter().filter(|_| self.session_end_ms > world.now_ms()) {
            let other = owners.insert(*partition, (self.id.clone(), self.session_end_ms));
            check!(other.is_none(), "a partition has one owner: {} gets {partition}, which {other:?} owns", self.id);
        }
        assigned.difference(&self.owned).for_each(|_| world.count("assigned partitions"));
        self.positions.retain(|partition, _| assigned.contains(partition));
        self.owned = assigned;
    }
}

#[derive(Clone, Debug)]
enum Message {
    Consumer(Box<Heartbeat>),
    Join(JoinRequest),
    Sync(SyncRequest),
    Heartbeat(HeartbeatRequest),
    Leave(String),
}

/// Both protocols rely on the order of a member's requests, so none arrives after its successor has left.
async fn send(world: &Sim, message: Message) -> Result<Reply, Error> {
    let timeout_ms =
        if matches!(message, Message::Join(_) | Message::Sync(_)) { SESSION_MS } else { HEARTBEAT_TIMEOUT_MS };
    let request = (message, Validity::default());
    let reply = call_within(world, &request, timeout_ms.into()).await;
    request.1.end();
    reply
}

impl Request for (Message, Validity) {
    type Response = Reply;

    async fn serve(&self, world: &Sim) -> Result<Reply, Error> {
        let ((message, validity), now) = (self.clone(), world.now_ms());
        validity.check()?;
        let asked = ask(world, |groups, ticket, context| match (message, groups.is_live_consumer_group(TELLERS)) {
            (Message::Consumer(request), _) => groups.on_consumer_heartbeat(ticket, &request, context, now),
            (Message::Join(request), true) => groups.on_mixed_join(ticket, &request, context, now),
            (Message::Join(request), false) => groups.on_join(ticket, request, now),
            (Message::Sync(request), true) => groups.on_mixed_sync(ticket, &request, context, now),
            (Message::Sync(request), false) => groups.on_sync(ticket, request, now),
            (Message::Heartbeat(request), true) => groups.on_mixed_heartbeat(ticket, &request, context, now),
            (Message::Heartbeat(request), false) => groups.on_heartbeat(ticket, &request, now),
            (Message::Leave(member_id), _) => {
                groups.on_leave(ticket, TELLERS, &[LeavingMember { member_id, group_instance_id: None }], now)
            }
        });
        asked.await
    }
}
