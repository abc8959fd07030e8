//! Members of a classic group with an eager round-robin assignor.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use chronik_wire::consumer_protocol::{encode_assignment, encode_subscription};
use chronik_wire::messages::consumer_protocol_assignment::TopicPartition;
use chronik_wire::messages::join_group_request::JoinGroupRequestProtocol;
use chronik_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use chronik_wire::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest,
    JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest, SyncGroupResponse,
};
use chronik_wire::{ErrorCode, StrBytes, consumer_assignment, message};

use super::{Group, MEMBER_TIMEOUT_MS, TOPIC};
use crate::session::{Session, TIMEOUT, succeeded};

const JOIN: i16 = 9;
const SYNC: i16 = 4;
const HEARTBEAT: i16 = 4;
const LEAVE: i16 = 2;

pub(super) struct Members {
    partitions: usize,
    generation: i32,
    members: Vec<Member>,
}

struct Member {
    session: Session,
    id: StrBytes,
    owned: Vec<i32>,
}

impl Group for Members {
    const ID: &str = "classic";

    fn new(partitions: usize) -> Members {
        Members { partitions, generation: 0, members: Vec::new() }
    }

    fn join(&mut self, mut session: Session) -> Result<()> {
        let code = |response: &JoinGroupResponse| {
            if response.error_code == ErrorCode::MemberIdRequired.code() { 0 } else { response.error_code }
        };
        let id = session.ask(&join_request(&StrBytes::default())?, JOIN, code)?.member_id;
        session.send(&join_request(&id)?, JOIN)?;
        self.rejoin()?;
        self.members.push(Member { session, id, owned: Vec::new() });
        self.sync()
    }

    fn leave(&mut self) -> Result<Session> {
        let Member { mut session, id, .. } = self.members.remove(0);
        let request = message!(LeaveGroupRequest { group_id: Self::ID.into(), member_id: id });
        session.ask(&request, LEAVE, |response| response.error_code)?;
        self.rejoin()?;
        self.sync()?;
        Ok(session)
    }

    fn assignments(&self) -> Vec<&[i32]> {
        self.members.iter().map(|member| member.owned.as_slice()).collect()
    }
}

impl Members {
    /// Each member sends heartbeats until it learns of the rebalance, then JoinGroup.
    fn rejoin(&mut self) -> Result<()> {
        let started = Instant::now();
        let mut unaware: Vec<&mut Member> = self.members.iter_mut().collect();
        while !unaware.is_empty() {
            ensure!(started.elapsed() < TIMEOUT, "the coordinator has not started a rebalance after {TIMEOUT:?}");
            for member in &mut unaware {
                let (member_id, generation_id) = (member.id.clone(), self.generation);
                let request = message!(HeartbeatRequest { group_id: Self::ID.into(), member_id, generation_id });
                member.session.send(&request, HEARTBEAT)?;
            }
            for member in std::mem::take(&mut unaware) {
                let response: HeartbeatResponse = member.session.receive(HEARTBEAT)?;
                if response.error_code == ErrorCode::RebalanceInProgress.code() {
                    member.session.send(&join_request(&member.id)?, JOIN)?;
                } else {
                    succeeded(response.error_code).context("Heartbeat")?;
                    unaware.push(member);
                }
            }
        }
        Ok(())
    }

    /// Reads the responses to JoinGroup, and distributes the leader's assignment.
    fn sync(&mut self) -> Result<()> {
        for member in &mut self.members {
            let joined: JoinGroupResponse = member.session.receive(JOIN)?;
            succeeded(joined.error_code).context("JoinGroup")?;
            self.generation = joined.generation_id;
            let request = message!(SyncGroupRequest {
                group_id: Self::ID.into(),
                generation_id: joined.generation_id,
                member_id: member.id.clone(),
                assignments: assign(&joined, self.partitions)?,
            });
            member.session.send(&request, SYNC)?;
        }
        for member in &mut self.members {
            let synced: SyncGroupResponse = member.session.receive(SYNC)?;
            succeeded(synced.error_code).context("SyncGroup")?;
            let topics = consumer_assignment(synced.assignment).context("a malformed assignment")?;
            member.owned = topics.into_iter().flat_map(|(_, partitions)| partitions).collect();
        }
        Ok(())
    }
}

fn join_request(member_id: &StrBytes) -> Result<JoinGroupRequest> {
    let metadata = encode_subscription(&message!(ConsumerProtocolSubscription { topics: vec![TOPIC.into()] }))?;
    Ok(message!(JoinGroupRequest {
        group_id: Members::ID.into(),
        session_timeout_ms: MEMBER_TIMEOUT_MS,
        rebalance_timeout_ms: MEMBER_TIMEOUT_MS,
        member_id: member_id.clone(),
        protocol_type: "consumer".into(),
        protocols: vec![message!(JoinGroupRequestProtocol { name: "roundrobin".into(), metadata })],
    }))
}

/// Returns an assignment for each member in the response. Only the leader's response lists members.
fn assign(joined: &JoinGroupResponse, partitions: usize) -> Result<Vec<SyncGroupRequestAssignment>> {
    let assignments = joined.members.iter().zip(0..).map(|(member, first)| {
        let partitions = (first..partitions as i32).step_by(joined.members.len()).collect();
        let assigned_partitions = vec![message!(TopicPartition { topic: TOPIC.into(), partitions })];
        let assignment = encode_assignment(&message!(ConsumerProtocolAssignment { assigned_partitions }))?;
        Ok(message!(SyncGroupRequestAssignment { member_id: member.member_id.clone(), assignment }))
    });
    assignments.collect()
}
