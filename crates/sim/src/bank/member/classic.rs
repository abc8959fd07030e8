//! A cooperative consumer of the classic protocol (KIP-429): it keeps its partitions while it joins.

use chronik_state::group::{GroupError, HeartbeatRequest, JoinRequest, JoinedMember, Protocol, Reply, SyncRequest};

use super::{Member, Message, Partitions, REBALANCE_MS, send};
use crate::bank::group_coordinator::{ORDER_PARTITIONS, ORDERS, SESSION_MS, TELLERS};
use crate::bank::network::Error;
use crate::bank::world::Sim;

const NO_USER_DATA: [u8; 4] = [0; 4];
const ASSIGNMENT_VERSION: [u8; 2] = [0, 0];
const SUBSCRIPTION_VERSION: [u8; 2] = [0, 1];

impl Member {
    pub(super) async fn poll_classic(&mut self, world: &Sim) -> Result<(), Error> {
        if !self.is_settled {
            let members = self.join(world).await?;
            return self.sync(world, assign(&members)).await;
        }
        let (sent_ms, (member_id, generation_id)) = (world.now_ms(), self.identity());
        let request = HeartbeatRequest { group_id: TELLERS.into(), generation_id, member_id, group_instance_id: None };
        let Reply::Heartbeat(reply) = send(world, Message::Heartbeat(request)).await? else { unreachable!() };
        reply.map_err(Error::Group)?;
        self.session_end_ms = sent_ms + i64::from(SESSION_MS);
        self.own(world, self.owned.clone());
        Ok(())
    }

    async fn join(&mut self, world: &Sim) -> Result<Vec<JoinedMember>, Error> {
        let metadata = [subscription_prefix(), write_partitions(&self.owned)].concat();
        let request = JoinRequest {
            group_id: TELLERS.into(),
            member_id: self.id.clone(),
            group_instance_id: None,
            client_id: "classic".into(),
            client_host: String::new(),
            protocol_type: "consumer".into(),
            protocols: vec![Protocol { name: "cooperative".into(), metadata }],
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: REBALANCE_MS,
            requires_known_member_id: true,
            supports_skipping_assignment: false,
            fresh_id: world.unique_id() as u128,
        };
        let Reply::Join(reply) = send(world, Message::Join(request)).await? else { unreachable!() };
        if matches!(reply.error, None | Some(GroupError::MemberIdRequired)) {
            (self.id, self.epoch) = (reply.member_id, reply.generation_id);
        }
        reply.error.map_or(Ok(reply.members), |error| Err(Error::Group(error)))
    }

    async fn sync(&mut self, world: &Sim, assignments: Vec<(String, Vec<u8>)>) -> Result<(), Error> {
        let (member_id, generation_id) = self.identity();
        let request = SyncRequest {
            group_id: TELLERS.into(),
            generation_id,
            member_id,
            group_instance_id: None,
            protocol_type: None,
            protocol_name: None,
            assignments,
        };
        let Reply::Sync(reply) = send(world, Message::Sync(request)).await? else { unreachable!() };
        if let Some(error) = reply.error {
            return Err(Error::Group(error));
        }
        let assigned = read_partitions(&reply.assignment, ASSIGNMENT_VERSION.len());
        self.is_settled = self.owned.is_subset(&assigned);
        self.own(world, assigned);
        Ok(())
    }
}

/// Assigns round-robin, except for partitions that another member has to give up first.
fn assign(members: &[JoinedMember]) -> Vec<(String, Vec<u8>)> {
    let assignments = members.iter().enumerate().map(|(index, member)| {
        let others = members.iter().filter(|other| other.member_id != member.member_id);
        let taken: Partitions =
            others.flat_map(|other| read_partitions(&other.metadata, subscription_prefix().len())).collect();
        let target: Partitions = ORDER_PARTITIONS.into_iter().skip(index).step_by(members.len()).collect();
        (
            member.member_id.clone(),
            [&ASSIGNMENT_VERSION[..], &write_partitions(&(&target - &taken)), &NO_USER_DATA].concat(),
        )
    });
    assignments.collect()
}

/// The bytes of `ConsumerProtocolSubscription` before the owned partitions.
fn subscription_prefix() -> Vec<u8> {
    [&SUBSCRIPTION_VERSION[..], &one_topic(), &NO_USER_DATA].concat()
}

/// The length of an array of one topic, and the topic's name.
fn one_topic() -> Vec<u8> {
    [&1_i32.to_be_bytes()[..], &(ORDERS.len() as i16).to_be_bytes(), ORDERS.as_bytes()].concat()
}

fn write_partitions(partitions: &Partitions) -> Vec<u8> {
    let numbers = [partitions.len() as i32].into_iter().chain(partitions.iter().copied());
    one_topic().into_iter().chain(numbers.flat_map(i32::to_be_bytes)).collect()
}

/// Reads the array of at most one topic that starts at `position`.
fn read_partitions(bytes: &[u8], position: usize) -> Partitions {
    let (numbers, _) = bytes.get(position + one_topic().len()..).unwrap_or_default().as_chunks();
    let mut numbers = numbers.iter().copied().map(i32::from_be_bytes);
    let count = numbers.next().unwrap_or(0);
    numbers.take(count as usize).collect()
}
