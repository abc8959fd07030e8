//! Three nodes with a network disk each, beside one node with one: what replication adds to latency and takes of throughput.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use chronik_load::{BatchShape, ProduceLoad, Until};

use super::baseline::PROGRAMS;
use super::network_disk::{ROUNDS, STEADY_TIME, records_per_run, steady_load};
use super::streams::percentiles_ms;
use super::throughput::{self, BusiestThreads, RATE, until_on_disk};
use crate::figure::{Figure, Measured, Outcome, turns};
use crate::lab::Lab;
use crate::netdisk::Model;
use crate::peer::Peer;
use crate::process::Broker;
use crate::topic::{RECORD_BYTES, Topic, batches};
use crate::trio::Trio;

pub(crate) const FIGURE: Figure = Figure {
    name: "three-disks",
    about: "three nodes with three replicas and a network disk each, and one node with one such disk, synced, acks=all: one \
            record of 1 KiB at a time for 2 s, and 10 MB/s in batches of 16 KiB for 4 s, to one partition; then 400 MB in \
            batches of 100 KiB to 6 partitions with 30 in flight, timed until all is on the disks",
    run,
};

const PARTITIONS: usize = 6;
const CONNECTIONS: usize = 6;
const BATCH_RECORDS: usize = 100;

/// The cluster and the single node of each program.
struct Systems {
    trios: BTreeMap<Peer, Trio>,
    singles: BTreeMap<Peer, Broker>,
}

fn run(lab: &mut Lab) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    outcome.remark(Model::STANDARD.description());
    outcome.remark("The bytes at the device are those of one node; the processor time is that of all nodes together.");
    lab.with_network_disks(|lab| {
        let systems = Systems::launch(lab)?;
        outcome.chronik_version = Some(systems.trios[&Peer::OursThree].first().chronik_version()?);
        if lab.selects("one-record") {
            let until = Until::Time(lab.time(STEADY_TIME / 2));
            let load = ProduceLoad::new(BatchShape::plain(1, RECORD_BYTES), until);
            let load = ProduceLoad { in_flight: 1, warm_up: lab.time(STEADY_TIME / 8), ..load };
            systems.latency(lab, &mut outcome, "one record at a time", &load)?;
        }
        if lab.selects("latency") {
            let load = steady_load(lab);
            systems.latency(lab, &mut outcome, "10 MB/s", &load)?;
        }
        if lab.selects("throughput") { systems.throughput(lab, &mut outcome) } else { Ok(()) }
    })?;
    Ok(outcome)
}

impl Systems {
    fn launch(lab: &mut Lab) -> Result<Systems> {
        let mut systems = Systems { trios: BTreeMap::new(), singles: BTreeMap::new() };
        for peer in lab.present(PROGRAMS) {
            let three = if peer == Peer::Ours { Peer::OursThree } else { Peer::BaselineThree };
            systems.trios.insert(three, Trio::launch(lab, peer)?);
            systems.singles.insert(peer, lab.warm(peer)?);
        }
        Ok(systems)
    }

    /// Runs `one` on the systems in turns, each time with a new topic.
    fn in_turns<const N: usize>(
        &self,
        lab: &mut Lab,
        partitions: usize,
        mut one: impl FnMut(Peer, &[&Broker], &Topic) -> Result<[f64; N]>,
    ) -> Result<Measured<N>> {
        let peers: Vec<Peer> = self.singles.keys().chain(self.trios.keys()).copied().collect();
        turns(lab, &peers, ROUNDS, |lab, peer, _| {
            let nodes: Vec<_> = match self.trios.get(&peer) {
                Some(trio) => trio.brokers().collect(),
                None => vec![&self.singles[&peer]],
            };
            let name = lab.topic_name("replicated");
            let quantities = Topic::temporary(nodes[0], peer, &name, partitions, |topic| one(peer, &nodes, topic))?;
            nodes[1..].iter().try_for_each(|node| node.wait_until_idle())?;
            Ok(quantities)
        })
    }

    fn latency(&self, lab: &mut Lab, outcome: &mut Outcome, what: &str, load: &ProduceLoad) -> Result<()> {
        let measured = self.in_turns(lab, 1, |_, _, topic| Ok(percentiles_ms(&topic.produce(load)?)))?;
        outcome.row(&format!("{what}: p50"), "ms", measured.row(0));
        outcome.row(&format!("{what}: p99"), "ms", measured.row(1));
        let what = format!("three nodes on network disks, {what}: p50 relative to one node");
        let ratio = measured.ratio(0, Peer::OursThree, Peer::Ours);
        outcome.ratio(&what, ratio);
        Ok(())
    }

    fn throughput(&self, lab: &mut Lab, outcome: &mut Outcome) -> Result<()> {
        let (count, mut busiest) = (records_per_run(lab) / BATCH_RECORDS, BusiestThreads::default());
        let measured = self.in_turns(lab, PARTITIONS, |peer, nodes, topic| {
            // Each producer connects to every leader.
            let load = |count| ProduceLoad { producers: CONNECTIONS / nodes.len(), ..batches(BATCH_RECORDS, count, 5) };
            topic.produce(&load(count / 10)).context("warming up")?;
            until_on_disk(nodes, busiest.of(peer), || Ok(topic.produce(&load(count))?.bytes))
        })?;
        let what = "100 KiB on 6 partitions";
        throughput::rows(outcome, what, &measured);
        outcome.remark(busiest.remark(what));
        let what = "three nodes on network disks: throughput relative to one node";
        let ratio = measured.ratio(RATE, Peer::OursThree, Peer::Ours);
        outcome.ratio(what, ratio);
        Ok(())
    }
}
