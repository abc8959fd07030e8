//! From exec to the first acknowledged record, on an empty directory.

use anyhow::Result;

use crate::figure::{Figure, Outcome};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::sample::Samples;
use crate::topic::{Topic, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "start",
    about: "from the start of the process on an empty directory to the first acknowledged record of a new topic \
            (Kafka's directory is formatted before)",
    run,
};

const STARTS: usize = 11;
/// Seconds each.
const STARTS_KAFKA: usize = 3;

fn run(lab: &mut Lab) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    let mut columns = Vec::new();
    for peer in lab.present(&[Peer::Ours, Peer::Kafka]) {
        let starts = if peer == Peer::Ours { STARTS } else { STARTS_KAFKA };
        let mut milliseconds = Samples::default();
        for start in 0..=lab.rounds(starts) {
            let taken = one(lab, peer)?;
            if start > 0 {
                milliseconds.add(taken);
            }
        }
        columns.push((peer.name(), milliseconds));
    }
    outcome.row("start to first acknowledged record", "ms", columns);
    Ok(outcome)
}

/// Returns the milliseconds of one start.
pub(super) fn one(lab: &mut Lab, peer: Peer) -> Result<f64> {
    let broker = lab.fresh(peer)?;
    broker.wait()?;
    let topic = Topic::create(&broker, peer, "first", 1)?;
    topic.produce(&batches(1, 1, 1))?;
    Ok(broker.launched().elapsed().as_secs_f64() * 1e3)
}
