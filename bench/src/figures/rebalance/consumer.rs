//! Members of a consumer group (KIP-848) with the server's `uniform` assignor.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use chronik_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use chronik_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use chronik_wire::{StrBytes, message};

use super::{Group, MEMBER_TIMEOUT_MS, TOPIC};
use crate::session::{Session, TIMEOUT, succeeded};

const HEARTBEAT: i16 = 1;
const LEAVE_EPOCH: i32 = -1;

pub(super) struct Members {
    partitions: usize,
    /// The epoch of all members after the last rebalance.
    epoch: i32,
    joins: usize,
    members: Vec<Member>,
}

struct Member {
    session: Session,
    id: StrBytes,
    epoch: i32,
    owned: Vec<i32>,
    /// The assignment that the next heartbeat acknowledges.
    unacknowledged: Option<Vec<TopicPartitions>>,
}

impl Group for Members {
    const ID: &str = "consumer";

    fn new(partitions: usize) -> Members {
        Members { partitions, epoch: 0, joins: 0, members: Vec::new() }
    }

    fn join(&mut self, session: Session) -> Result<()> {
        self.joins += 1;
        let id = format!("member-{:015}", self.joins).as_str().into();
        let mut member = Member { session, id, epoch: 0, owned: Vec::new(), unacknowledged: Some(Vec::new()) };
        let mut request = member.heartbeat();
        request.rebalance_timeout_ms = MEMBER_TIMEOUT_MS;
        request.subscribed_topic_names = Some(vec![TOPIC.into()]);
        request.server_assignor = Some("uniform".into());
        let response = member.session.ask(&request, HEARTBEAT, |response| response.error_code)?;
        member.apply(response);
        self.members.push(member);
        self.reconcile()
    }

    fn leave(&mut self) -> Result<Session> {
        let mut member = self.members.remove(0);
        member.epoch = LEAVE_EPOCH;
        let request = member.heartbeat();
        member.session.ask(&request, HEARTBEAT, |response| response.error_code)?;
        self.reconcile()?;
        Ok(member.session)
    }

    fn assignments(&self) -> Vec<&[i32]> {
        self.members.iter().map(|member| member.owned.as_slice()).collect()
    }
}

impl Members {
    /// Sends heartbeats until all members are in a new epoch and own all partitions.
    fn reconcile(&mut self) -> Result<()> {
        let started = Instant::now();
        while !self.is_reconciled() {
            ensure!(started.elapsed() < TIMEOUT, "the group is not stable after {TIMEOUT:?}");
            for member in &mut self.members {
                let request = member.heartbeat();
                member.session.send(&request, HEARTBEAT)?;
            }
            for member in &mut self.members {
                let response: ConsumerGroupHeartbeatResponse = member.session.receive(HEARTBEAT)?;
                succeeded(response.error_code).context("ConsumerGroupHeartbeat")?;
                member.apply(response);
            }
        }
        self.epoch = self.members[0].epoch;
        Ok(())
    }

    fn is_reconciled(&self) -> bool {
        self.members.iter().all(|member| member.epoch > self.epoch && member.epoch == self.members[0].epoch)
            && self.members.iter().map(|member| member.owned.len()).sum::<usize>() >= self.partitions
    }
}

impl Member {
    fn heartbeat(&mut self) -> ConsumerGroupHeartbeatRequest {
        message!(ConsumerGroupHeartbeatRequest {
            group_id: Members::ID.into(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            topic_partitions: self.unacknowledged.take(),
        })
    }

    fn apply(&mut self, response: ConsumerGroupHeartbeatResponse) {
        self.epoch = response.member_epoch;
        let Some(assignment) = response.assignment else { return };
        self.owned = assignment.topic_partitions.iter().flat_map(|topic| &topic.partitions).copied().collect();
        let topics = assignment.topic_partitions.into_iter();
        let topics =
            topics.map(|topic| message!(TopicPartitions { topic_id: topic.topic_id, partitions: topic.partitions }));
        self.unacknowledged = Some(topics.collect());
    }
}
