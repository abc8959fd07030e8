//! Rebalances of a large group, in the classic protocol and in that of KIP-848.
//!
//! One thread drives all members in steps: it sends a request for each, then reads all responses. No member waits for a
//! heartbeat interval, so the time is that of the requests alone.

mod classic;
mod consumer;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::figure::{Figure, Measured, Outcome, turns};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::Broker;
use crate::session::{Coordinator, Session};
use crate::topic::Topic;

pub(crate) const FIGURE: Figure = Figure {
    name: "rebalance",
    about: "a group of 100 members on 1,000 partitions, in which one member leaves and a new one joins, in turns; from \
            that request until every member has its new assignment",
    run,
};

const SETTINGS: &[(&str, &str)] =
    &[("group.initial.rebalance.delay.ms", "0"), ("group.consumer.assignment.interval.ms", "0")];
const PEERS: &[Peer] = &[Peer::Ours, Peer::Kafka];
const TOPIC: &str = "rebalance";
const PARTITIONS_PER_MEMBER: usize = 10;
const MEMBER_TIMEOUT_MS: i32 = 45_000;
const ROUNDS: usize = 5;
const RUN: Duration = Duration::from_secs(1);
const KAFKA_WARM_UP: Duration = Duration::from_secs(20);

/// The members of a group. `join` and `leave` return when the rebalance is complete.
trait Group {
    const ID: &str;

    fn new(partitions: usize) -> Self;
    fn join(&mut self, session: Session) -> Result<()>;
    /// Removes the oldest member and returns its connection.
    fn leave(&mut self) -> Result<Session>;
    fn assignments(&self) -> Vec<&[i32]>;
}

fn run(lab: &mut Lab) -> Result<Outcome> {
    let members = lab.size(100, 5);
    let protocols = lab.with_settings(SETTINGS, |lab| {
        for peer in lab.present(PEERS) {
            Topic::create(lab.broker(peer)?, peer, TOPIC, members * PARTITIONS_PER_MEMBER)?;
        }
        Ok([measure::<classic::Members>(lab, members)?, measure::<consumer::Members>(lab, members)?])
    })?;
    let mut outcome = Outcome::default();
    for (protocol, measured) in protocols {
        outcome.row(&format!("protocol `{protocol}`: time per rebalance"), "ms", measured.row(0));
        outcome.row(&format!("protocol `{protocol}`: broker"), "CPU-ms", measured.row(1));
        for (quantity, what) in [(0, "time"), (1, "CPU time")] {
            let what = format!("rebalance of 100 members, protocol `{protocol}`: {what} relative to Kafka");
            outcome.ratio(&what, measured.ratio(quantity, Peer::Ours, Peer::Kafka));
        }
    }
    outcome.remark(
        "Members send heartbeats without a pause; an application also waits for its heartbeat interval. Both brokers run \
         with `group.initial.rebalance.delay.ms=0` and `group.consumer.assignment.interval.ms=0`. Kafka first gets 20 s of \
         rebalances in each protocol. After every rebalance each partition must have one owner, and the members' shares may \
         differ by one partition at most.",
    );
    Ok(outcome)
}

fn measure<G: Group>(lab: &mut Lab, members: usize) -> Result<(&'static str, Measured<2>)> {
    let (partitions, time) = (members * PARTITIONS_PER_MEMBER, lab.time(RUN));
    let mut groups = BTreeMap::new();
    // Kafka first: during its warm-up the sessions of another group could expire.
    for peer in lab.present(PEERS).into_iter().rev() {
        let warm_up = lab.time(if peer == Peer::Kafka { KAFKA_WARM_UP } else { RUN });
        let (broker, mut group) = (&*lab.broker(peer)?, G::new(partitions));
        for _ in 0..members {
            group.join(Session::to_coordinator(broker, Coordinator::Group, G::ID)?).context(peer.name())?;
        }
        replace_members(broker, &mut group, partitions, warm_up).context(peer.name())?;
        groups.insert(peer, group);
    }
    let measured = turns(lab, PEERS, ROUNDS, |lab, peer, _| {
        replace_members(lab.broker(peer)?, groups.get_mut(&peer).context("no group")?, partitions, time)
    })?;
    Ok((G::ID, measured))
}

/// Returns the milliseconds and the broker's CPU-ms per rebalance.
fn replace_members(broker: &Broker, group: &mut impl Group, partitions: usize, time: Duration) -> Result<[f64; 2]> {
    let (cpu_before, started, mut rebalances) = (broker.cpu_seconds()?, Instant::now(), 0.0);
    while started.elapsed() < time {
        let session = group.leave()?;
        verify(&group.assignments(), partitions)?;
        group.join(session)?;
        verify(&group.assignments(), partitions)?;
        rebalances += 2.0;
    }
    Ok([started.elapsed().as_secs_f64(), broker.cpu_seconds()? - cpu_before].map(|seconds| seconds * 1e3 / rebalances))
}

fn verify(assignments: &[&[i32]], partitions: usize) -> Result<()> {
    let mut owned = assignments.concat();
    owned.sort_unstable();
    ensure!(owned.into_iter().eq(0..partitions as i32), "a partition has no owner or several: {assignments:?}");
    let share = partitions / assignments.len()..=partitions.div_ceil(assignments.len());
    ensure!(assignments.iter().all(|owned| share.contains(&owned.len())), "uneven assignment: {assignments:?}");
    Ok(())
}
