//! Consumers of both protocols that behave as Kafka's clients do. All subscribe to the topics `t` and `t2`.

use super::super::embedded::{read_assignment, read_subscription, write_assignment};
use super::*;
use crate::ids::LogId;
use crate::metadata::Image;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Style {
    Names,
    Pattern,
    Static,
    Eager,
    Cooperative,
}

#[derive(Debug)]
pub(super) struct Client {
    style: Style,
    slot: usize,
    pub(super) member_id: String,
    epoch: i32,
    pub(super) owned: Assignment,
    /// The last assignment, which the client has not switched to yet.
    received: Option<Assignment>,
    /// The classic request whose response the client has not read yet.
    pending: Option<Ticket>,
}

impl Client {
    pub(super) fn new(style: Style, slot: usize) -> Self {
        Client {
            style,
            slot,
            member_id: String::new(),
            epoch: 0,
            owned: Assignment::new(),
            received: None,
            pending: None,
        }
    }

    pub(super) fn is_classic(&self) -> bool {
        matches!(self.style, Style::Eager | Style::Cooperative)
    }

    pub(super) fn restart(&mut self) {
        *self = Client::new(self.style, self.slot);
    }

    /// Sends one request, or switches to the last assignment.
    pub(super) fn step(&mut self, group: &mut Coordinator, loses_response: bool) {
        if self.is_classic() {
            return self.classic_step(group);
        }
        if let Some(assignment) = self.received.take() {
            self.owned = assignment;
            return;
        }
        if self.member_id.is_empty() {
            self.member_id = format!("m{}", group.tickets);
        }
        match group.heartbeat(self.request(self.epoch)) {
            Ok(_) if loses_response => {}
            Ok(response) => (self.epoch, self.received) = response,
            Err(GroupError::CoordinatorNotAvailable | GroupError::UnreleasedInstanceId) => {}
            Err(GroupError::FencedMemberEpoch) => (self.epoch, self.owned) = (0, Assignment::new()),
            Err(error) => panic!("{error:?} for {self:?}"),
        }
    }

    pub(super) fn leave(self, group: &mut Coordinator) {
        if self.is_classic() {
            let leaving = [LeavingMember { member_id: self.member_id, group_instance_id: None }];
            group.ask(|groups, ticket, _, now| groups.on_leave(ticket, GROUP, &leaving, now));
        } else {
            let _ = group.heartbeat(self.request(if self.style == Style::Static {
                STATIC_LEAVE_EPOCH
            } else {
                LEAVE_EPOCH
            }));
        }
    }

    fn request(&self, member_epoch: i32) -> Heartbeat {
        Heartbeat {
            member_epoch,
            instance_id: (self.style == Style::Static).then(|| self.slot.to_string()),
            topics: (self.style != Style::Pattern).then(|| names(&["t", "t2"])),
            pattern: (self.style == Style::Pattern).then(|| "t".into()),
            owned: Some(self.owned.clone()),
            ..join(&self.member_id)
        }
    }

    fn classic_step(&mut self, group: &mut Coordinator) {
        self.pending = Some(match self.pending.map(|ticket| group.replies.remove(&ticket)) {
            Some(None) => return,
            Some(Some(Reply::Join(reply))) if reply.error.is_none() => self.sync(group, reply),
            Some(Some(Reply::Sync(reply))) if reply.error.is_none() => {
                let assignment = read_assignment(&reply.assignment, &group.context.image).unwrap();
                let revokes = partitions(&self.owned).any(|id| !contains(&assignment, &id));
                self.owned = assignment;
                if revokes { self.join(group) } else { self.heartbeat(group) }
            }
            Some(Some(Reply::Heartbeat(Ok(())))) => self.heartbeat(group),
            _ => self.join(group),
        });
    }

    fn join(&mut self, group: &mut Coordinator) -> Ticket {
        if self.style == Style::Eager {
            self.owned.clear();
        }
        let owned = write_assignment(&self.owned, &group.context.image);
        // A deleted topic has no name by which a classic member could keep it, and no records that it could read.
        self.owned.retain(|topic, _| group.context.image.topic_by_id(*topic).is_some());
        let metadata = [b"\0\x01\0\0\0\x02\0\x01t\0\x02t2\xff\xff\xff\xff", &owned[2..owned.len() - 4]].concat();
        let request = JoinRequest {
            group_id: GROUP.into(),
            member_id: self.member_id.clone(),
            protocol_type: "consumer".into(),
            protocols: vec![Protocol { name: "modulo".into(), metadata }],
            group_instance_id: None,
            client_id: "c".into(),
            client_host: "h".into(),
            session_timeout_ms: 30_000,
            rebalance_timeout_ms: REBALANCE_MS,
            fresh_id: group.tickets.into(),
            requires_known_member_id: false,
            supports_skipping_assignment: true,
        };
        if self.member_id.is_empty() {
            self.member_id = crate::group::join::fresh_member_id(&request);
        }
        group.send(|groups, ticket, context, now| match groups.is_live_consumer_group(GROUP) {
            true => groups.on_mixed_join(ticket, &request, context, now),
            false => groups.on_join(ticket, request, now),
        })
    }

    fn sync(&mut self, group: &mut Coordinator, joined: JoinReply) -> Ticket {
        self.epoch = joined.generation_id;
        let request = SyncRequest {
            group_id: GROUP.into(),
            generation_id: self.epoch,
            member_id: joined.member_id,
            group_instance_id: None,
            protocol_type: joined.protocol_type,
            protocol_name: joined.protocol_name,
            assignments: assign(&joined.members, &group.context.image),
        };
        group.send(|groups, ticket, context, now| match groups.is_live_consumer_group(GROUP) {
            true => groups.on_mixed_sync(ticket, &request, context, now),
            false => groups.on_sync(ticket, request, now),
        })
    }

    fn heartbeat(&self, group: &mut Coordinator) -> Ticket {
        let (member_id, generation_id) = (self.member_id.clone(), self.epoch);
        let request = HeartbeatRequest { group_id: GROUP.into(), generation_id, member_id, group_instance_id: None };
        group.send(|groups, ticket, context, now| match groups.is_live_consumer_group(GROUP) {
            true => groups.on_mixed_heartbeat(ticket, &request, context, now),
            false => groups.on_heartbeat(ticket, &request, now),
        })
    }
}

/// The assignor of a classic leader. It withholds a partition that another member still owns (KIP-429).
fn assign(members: &[JoinedMember], image: &Image) -> Vec<(String, Vec<u8>)> {
    let owned: Vec<_> =
        members.iter().map(|member| read_subscription(&member.metadata, image).unwrap().owned).collect();
    let share = |(index, member): (usize, &JoinedMember)| {
        let mut share = Assignment::new();
        for id in all_partitions(image).into_iter().skip(index).step_by(members.len()) {
            if owned.iter().position(|owned| contains(owned, &id)).is_none_or(|owner| owner == index) {
                share.entry(id.topic).or_default().insert(id.partition);
            }
        }
        (member.member_id.clone(), write_assignment(&share, image))
    };
    members.iter().enumerate().map(share).collect()
}

pub(super) fn all_partitions(image: &Image) -> BTreeSet<LogId> {
    image
        .topics()
        .flat_map(|topic| topic.partitions.iter().map(|(&partition, _)| LogId { topic: topic.id, partition }))
        .collect()
}

/// Returns the partitions that are read, and checks that each has one reader. A removed member starts again.
pub(super) fn check_owners(group: &Coordinator, clients: &mut [Client]) -> BTreeSet<LogId> {
    let member_ids = group.member_ids();
    clients.iter_mut().filter(|client| !member_ids.contains(&client.member_id)).for_each(Client::restart);
    let mut read = BTreeSet::new();
    for id in clients.iter().flat_map(|client| partitions(&client.owned)) {
        assert!(read.insert(id), "{id} has two owners: {clients:?}");
    }
    read
}

/// Runs all clients for longer than any timeout, and checks that they then share all partitions evenly.
pub(super) fn settle(group: &mut Coordinator, clients: &mut [Client]) {
    for _ in 0..100 {
        for index in 0..clients.len() {
            clients[index].step(group, false);
            check_owners(group, clients);
        }
        group.pass(1_000);
        check_owners(group, clients);
    }
    let all = all_partitions(&group.context.image);
    assert_eq!(check_owners(group, clients), all, "{clients:?}");
    assert!(clients.iter().all(|client| partitions(&client.owned).count() >= all.len() / clients.len()), "{clients:?}");
}
