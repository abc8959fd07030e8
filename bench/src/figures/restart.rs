//! Restarts: how long after `exec` a broker that was killed acknowledges a record again, by how much it had on disk.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chronik_load::Target;

use crate::figure::{Figure, Outcome, turns};
use crate::lab::Lab;
use crate::machine;
use crate::peer::Peer;
use crate::process::Broker;
use crate::topic::{Topic, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "restart",
    about: "kill -9 right after the last acknowledgement of about 300 MB that were produced at full speed, with 1 GB \
            and 10 GB in one partition, and with 1 GB in 1,000 partitions; from the start of the process to the first \
            acknowledged record",
    run: restart,
};

const RECORDS: usize = 100;
const IN_FLIGHT: usize = 4;
/// Batches of about 100 KiB in a gigabyte.
const BATCHES_PER_GB: usize = 9_700;
const MANY: usize = 1_000;
const ROUNDS: usize = 7;
/// Produced between a start and the next kill. A little more each time, so that the kill meets all phases between two
/// checkpoints.
const BATCHES_BETWEEN: usize = 2_900;
const BATCHES_MORE: usize = 97;
/// How long a broker may take to come back.
const PATIENCE: Duration = Duration::from_secs(120);
const TOPIC: &str = "restart";

/// A broker with so much on disk.
struct Loaded {
    broker: Broker,
    target: Target,
}

fn restart(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let mut outcome = Outcome::default();
    let parts: [(_, _, &[Peer], _, _); 3] = [
        ("medium", "1 GB on disk in one partition", &[Peer::Ours, Peer::Kafka], 1, 1),
        ("large", "10 GB on disk in one partition", &[Peer::Ours], 10, 1),
        ("partitions", "1 GB on disk in 1,000 partitions", &[Peer::Ours], 1, MANY),
    ];
    for (part, what, peers, gigabytes, partitions) in parts {
        if !lab.selects(part) {
            continue;
        }
        let mut brokers = BTreeMap::new();
        for peer in lab.present(peers) {
            brokers.insert(peer, Loaded::new(lab, peer, gigabytes, partitions)?);
        }
        let measured = turns(lab, peers, ROUNDS, |lab, peer, round| {
            let loaded = brokers.get_mut(&peer).context("not launched")?;
            machine::settle();
            loaded.produce(lab.size(BATCHES_BETWEEN, 100) + round * BATCHES_MORE)?;
            loaded.broker.kill()?;
            Ok([start_again(&mut loaded.broker, &loaded.target)?])
        })?;
        outcome.row(&format!("kill -9, {what}"), "ms", measured.row(0));
    }
    outcome.remark(
        "Kafka acknowledges records from memory. After a kill of the process alone they are still in the page cache.",
    );
    Ok(outcome)
}

impl Loaded {
    fn new(lab: &mut Lab, peer: Peer, gigabytes: usize, partitions: usize) -> Result<Loaded> {
        let partitions = lab.size(partitions, partitions.min(20));
        let broker = lab.fresh(peer)?;
        broker.wait()?;
        // The connections of this handle end with the broker; the target goes on.
        let target = Topic::create(&broker, peer, TOPIC, partitions)?.target;
        let loaded = Loaded { broker, target };
        loaded.produce(lab.size(gigabytes * BATCHES_PER_GB, gigabytes * 100))?;
        Ok(loaded)
    }

    fn produce(&self, count: usize) -> Result<()> {
        chronik_load::produce(&self.target, &batches(RECORDS, count, IN_FLIGHT))?;
        Ok(())
    }
}

/// Starts a killed broker on its files; milliseconds from `exec` to the first record that it acknowledges.
pub(super) fn start_again(broker: &mut Broker, target: &Target) -> Result<f64> {
    broker.launch_again()?;
    while chronik_load::produce(target, &batches(1, 1, 1)).is_err() {
        ensure!(broker.launched().elapsed() < PATIENCE, "no record was taken {PATIENCE:?} after a start");
        std::thread::sleep(Duration::from_micros(500));
    }
    Ok(broker.launched().elapsed().as_secs_f64() * 1e3)
}
