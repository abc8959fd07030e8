//! Random histories of clients, lost replies, refused appends, topic changes, compactions and failovers.

use alloc::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::group::GroupState;

const MEMBERS: [&str; 5] = ["a1", "a2", "b1", "b2", "c1"];

/// A stream thread. It starts new tasks at once and closes revoked ones later.
#[derive(Default)]
struct Client {
    epoch: i32,
    assigned: Tasks,
    running: Tasks,
    reported: Option<Tasks>,
    endpoints_epoch: i32,
    endpoints: Vec<EndpointPartitions>,
}

impl Client {
    fn heartbeat(&mut self, id: &str, shard: &mut Shard, loses_reply: bool) {
        let changed = Some(&self.running).filter(|running| Some(*running) != self.reported.as_ref());
        let request = if self.epoch == JOIN_EPOCH { joining(id) } else { heartbeat(id, self.epoch, changed) };
        self.reported = None;
        match shard.send(Heartbeat { endpoints_epoch: self.endpoints_epoch, ..request }) {
            Ok(reply) if !loses_reply => {
                self.reported = Some(self.running.clone());
                (self.epoch, self.endpoints_epoch) = (reply.member_epoch, reply.endpoints_epoch);
                self.assigned = reply.tasks.unwrap_or(self.assigned.clone());
                self.endpoints = reply.endpoints.unwrap_or(self.endpoints.clone());
                self.running.extend(self.assigned.iter().cloned());
            }
            Ok(_) | Err(GroupError::CoordinatorNotAvailable) => {}
            Err(GroupError::FencedMemberEpoch) => *self = Client::default(),
            Err(error) => panic!("{id}: {error}"),
        }
    }
}

/// Keeps the last record of each key.
fn compact(log: &mut Vec<GroupRecord>, keeps_tombstones: bool) {
    let mut seen = BTreeSet::new();
    log.reverse();
    log.retain(|record| {
        let GroupRecord::Streams { record, .. } = record else { return true };
        let member_id = match record {
            StreamsRecord::Member(id, _) | StreamsRecord::Target(id, _) | StreamsRecord::Current(id, _) => id,
            _ => "",
        };
        seen.insert(format!("{:?} {member_id}", core::mem::discriminant(record)))
            && (keeps_tombstones || !record.is_tombstone())
    });
    log.reverse();
}

fn act(shard: &mut Shard, clients: &mut [Client], action: u8, index: usize) {
    let (id, client) = (MEMBERS[index], &mut clients[index]);
    shard.refuses_appends = action == 0;
    match action {
        0..=12 => client.heartbeat(id, shard, action > 10),
        13..=18 => client.running.clone_from(&client.assigned),
        19..=20 => {
            *client = Client::default();
            let _ = shard.send(heartbeat(id, LEAVE_EPOCH, None));
            let effects = shard.groups.on_delete_group(Ticket(0), GROUP);
            shard.run(effects);
        }
        21 => shard.settings.standby_replicas = index % 3,
        22 => ["input", "changelog"].into_iter().for_each(|topic| shard.set_topic(topic, 2 * index as i32)),
        _ => {
            let live = shard.groups.streams_group(GROUP).cloned();
            if index > 1 {
                compact(&mut shard.log, index > 2);
            }
            shard.fail_over();
            assert_eq!(shard.groups.streams_group(GROUP).cloned(), live);
        }
    }
    let (mut owners, mut copies) = (BTreeSet::new(), BTreeSet::new());
    for (id, client) in MEMBERS.iter().zip(clients) {
        for task in &client.running {
            assert!(task.role == Role::Standby || owners.insert(task.partition), "two members run {task:?}");
            assert!(copies.insert((&id[..1], task.partition)), "a process has two copies of {task:?}");
        }
    }
}

proptest! {
    #[test]
    fn a_task_has_one_owner_and_a_replay_gives_the_live_group(
        actions in prop::collection::vec((0..25u8, 0..MEMBERS.len()), 0..200),
    ) {
        let (mut shard, mut clients) = (Shard::new(), MEMBERS.map(|_| Client::default()));
        // Afterwards: eight tasks with one standby each, and heartbeats without faults.
        let calm = (0..8 * MEMBERS.len()).flat_map(|turn| [1, 13].map(|action| (action, turn % MEMBERS.len())));
        for (action, index) in actions.into_iter().chain([(21, 1), (22, 4)]).chain(calm) {
            act(&mut shard, &mut clients, action, index);
        }
        prop_assert_eq!(shard.describe().state, GroupState::Stable);
        prop_assert_eq!(clients.iter().map(|client| client.running.len()).sum::<usize>(), 16);
        let endpoints = clients.chunks(2).zip(["a", "b", "c"]).map(|(threads, host)| {
            let tasks: Tasks = threads.iter().flat_map(|client| client.running.clone()).collect();
            let inputs = |role| TaskList::of(role, &tasks).into_iter().map(|list| ("input".into(), list.partitions));
            let (active, standby) = (inputs(Role::Active).collect(), inputs(Role::Standby).collect());
            EndpointPartitions { endpoint: Endpoint { host: host.into(), port: 80 }, active, standby }
        });
        let endpoints: Vec<_> = endpoints.collect();
        for client in &clients {
            prop_assert_eq!(&client.endpoints, &endpoints);
        }
    }
}
