//! The start of a group coordinator with many groups.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chronik_wire::message;
use chronik_wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use chronik_wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use chronik_wire::messages::{OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse};

use crate::figure::{Figure, Measured, Outcome, turns};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::Broker;
use crate::session::{Coordinator, Session, TIMEOUT, succeeded};
use crate::topic::Topic;

pub(crate) const FIGURE: Figure = Figure {
    name: "coordinator-load",
    about: "a broker with 100,000 groups, each with offsets for four partitions and no members, is stopped with SIGTERM; \
            from the start of the process until all 50 partitions of `__consumer_offsets` answer OffsetFetch",
    run,
};

const PEERS: &[Peer] = &[Peer::Ours, Peer::Kafka];
const TOPIC: &str = "offsets";
const PARTITIONS: i32 = 4;
const ROUNDS: usize = 3;
/// The partitions of `__consumer_offsets`. Each holds one of the first so many groups.
const SHARDS: usize = 50;
const CONNECTIONS: usize = 100;
const GROUPS_PER_FETCH: usize = 1_000;
const COMMIT: i16 = 8;
const FETCH: i16 = 8;

fn run(lab: &mut Lab) -> Result<Outcome> {
    let groups = lab.size(100_000, 1_000);
    let (few, many) = lab.with_settings(&[], |lab| {
        for peer in lab.present(PEERS) {
            let broker = lab.broker(peer)?;
            Topic::create(broker, peer, TOPIC, PARTITIONS as usize)?;
            wait_until_loaded(&mut Session::to_coordinator(broker, Coordinator::Group, &group_id(0))?, broker)?;
        }
        Ok((add_and_restart(lab, 0..SHARDS)?, add_and_restart(lab, SHARDS..groups)?))
    })?;
    let added = many.minus(&few);
    let mut outcome = Outcome::default();
    for (quantity, what, unit) in [(0, "start", "ms"), (1, "broker", "CPU-ms"), (2, "resident memory", "MiB")] {
        outcome.row(&format!("100,000 groups: {what}"), unit, many.row(quantity));
        outcome.row(&format!("the part that a broker with 50 groups does not need: {what}"), unit, added.row(quantity));
    }
    outcome.ratio("start with 100,000 groups: time relative to Kafka", many.ratio(0, Peer::Ours, Peer::Kafka));
    outcome
        .ratio("start with 100,000 groups: resident memory relative to Kafka", many.ratio(2, Peer::Ours, Peer::Kafka));
    outcome.remark(
        "Kafka's start includes that of its JVM; the difference to a start with 50 groups leaves it out. Kafka loads the \
         groups with code that the JVM has not yet compiled, so a running broker may take them over faster. After each \
         start all offsets of all groups are compared with the committed ones.",
    );
    Ok(outcome)
}

/// Commits offsets for `groups`, then measures starts: milliseconds, CPU-ms and resident MiB.
fn add_and_restart(lab: &mut Lab, groups: Range<usize>) -> Result<Measured<3>> {
    for peer in lab.present(PEERS) {
        commit(lab.broker(peer)?, groups.clone()).context(peer.name())?;
    }
    turns(lab, PEERS, ROUNDS, |lab, peer, _| {
        let broker = lab.broker(peer)?;
        broker.terminate()?;
        broker.launch_again()?;
        broker.wait()?;
        let mut session = Session::open(broker)?;
        wait_until_loaded(&mut session, broker)?;
        let seconds = broker.launched().elapsed().as_secs_f64();
        let quantities = [seconds * 1e3, broker.lifetime_cpu_seconds()? * 1e3, broker.resident_mib()?];
        verify(&mut session, groups.end)?;
        Ok(quantities)
    })
}

/// The last character counts up, and with it Java's hash of the name, which chooses the partition.
fn group_id(group: usize) -> String {
    format!("group-{:05}-{}", group / SHARDS, char::from(b'A' + (group % SHARDS) as u8))
}

fn offsets(group: usize) -> impl Iterator<Item = (i32, i64)> {
    (0..PARTITIONS).zip(group as i64..)
}

fn commit(broker: &Broker, groups: Range<usize>) -> Result<()> {
    let mut sessions = (0..CONNECTIONS).map(|_| Session::open(broker)).collect::<Result<Vec<_>>>()?;
    for first in groups.clone().step_by(CONNECTIONS) {
        for (session, group) in sessions.iter_mut().zip(first..groups.end) {
            let partitions = offsets(group).map(|(partition_index, committed_offset)| {
                message!(OffsetCommitRequestPartition { partition_index, committed_offset })
            });
            let topics =
                vec![message!(OffsetCommitRequestTopic { name: TOPIC.into(), partitions: partitions.collect() })];
            session
                .send(&message!(OffsetCommitRequest { group_id: group_id(group).as_str().into(), topics }), COMMIT)?;
        }
        for session in sessions.iter_mut().take(groups.end - first) {
            let response: OffsetCommitResponse = session.receive(COMMIT)?;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|partition| succeeded(partition.error_code)).context("OffsetCommit")?;
        }
    }
    Ok(())
}

/// Polls one partition at a time, so that the requests take little from the loading.
fn wait_until_loaded(session: &mut Session, broker: &Broker) -> Result<()> {
    for group in 0..SHARDS {
        while fetch(session, group..group + 1)?.groups.iter().any(|group| group.error_code != 0) {
            ensure!(broker.launched().elapsed() < TIMEOUT, "the groups are not loaded {TIMEOUT:?} after the start");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
    Ok(())
}

fn fetch(session: &mut Session, groups: Range<usize>) -> Result<OffsetFetchResponse> {
    let groups = groups
        .map(|group| message!(OffsetFetchRequestGroup { group_id: group_id(group).as_str().into(), topics: None }));
    session.send(&message!(OffsetFetchRequest { groups: groups.collect() }), FETCH)?;
    session.receive(FETCH)
}

fn verify(session: &mut Session, groups: usize) -> Result<()> {
    for first in (0..groups).step_by(GROUPS_PER_FETCH) {
        let asked = first..groups.min(first + GROUPS_PER_FETCH);
        let response = fetch(session, asked.clone())?;
        ensure!(response.groups.len() == asked.len(), "OffsetFetch left out groups");
        for (found, group) in response.groups.iter().zip(asked) {
            succeeded(found.error_code).context("OffsetFetch")?;
            let partitions = found.topics.iter().flat_map(|topic| &topic.partitions);
            let mut found: Vec<_> = partitions.map(|found| (found.partition_index, found.committed_offset)).collect();
            found.sort_unstable();
            ensure!(found.iter().copied().eq(offsets(group)), "{} has the offsets {found:?}", group_id(group));
        }
    }
    Ok(())
}
