//! A link beside MirrorMaker 2: what a copy costs, how fast it is and how far behind, and what the source notices.

pub(super) mod copier;
mod runs;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chronik_load::Cluster;

use self::copier::{Copier, EAST, Kind, MIRROR_MAKER_TUNING, WEST};
use self::runs::{CPU, MEMORY, OWN_CPU, OWN_MEMORY, RATE};
use crate::figure::{Figure, Outcome};
use crate::lab::Lab;
use crate::network::{Network, Path};
use crate::peer::Peer;
use crate::process::Broker;
use crate::sample::Samples;

pub(crate) const FIGURE: Figure = Figure {
    name: "links",
    about: "a link into one node beside MirrorMaker 2 into another, from one source in network namespaces: backlogs of \
            400 MB in batches of 100 KiB on 8 partitions, without delay and over 100 ms, and on 1,000 partitions; the lag at \
            half of that throughput for 2 s; a producer of 10 MB/s at the source for 2 s",
    run,
};

const FEW_PARTITIONS: usize = 8;
const MANY_PARTITIONS: usize = 1_000;
const BACKLOG_BYTES: usize = 400_000_000;
const ROUND_TRIP_MS: u64 = 100;
const TIME: Duration = Duration::from_secs(2);
/// TCP needs about ten round trips to open its window.
const FAR_WARM_UP: Duration = Duration::from_millis(1_500);
/// TCP's BBR remembers the shortest round trip of a connection for 10 s, and sizes its window by it.
const ROUND_TRIP_MEMORY: Duration = Duration::from_secs(11);
const TCP_BUFFER_BYTES: usize = 64 << 20;
const ROUNDS: usize = 3;
/// A part begins no further round after so long, so that a slow machine gets fewer rounds instead of a longer run.
const PART_TIME: Duration = Duration::from_secs(20);
const RATIO: &str = "ratio";

/// The samples of the link and of MirrorMaker, by quantity.
struct Pair<const QUANTITIES: usize>([[Samples; QUANTITIES]; 2]);

/// The results of all parts. A part that failed has the samples that it took before.
#[derive(Default)]
struct Parts {
    near: Pair<5>,
    far: Pair<5>,
    many: Pair<5>,
    /// Both copiers at half of MirrorMaker's throughput.
    equal_lag: Pair<2>,
    near_lag: Pair<2>,
    far_lag: Pair<2>,
    /// The p99 of the source's producer: beside the copier, and beside a consumer in the link's rounds.
    producer: Pair<2>,
}

/// A source with a warm copier of each kind.
struct Stage {
    copiers: Vec<Copier>,
    source: Broker,
}

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    Network::with(|network| {
        network.allow_buffers(TCP_BUFFER_BYTES)?;
        let (mut parts, mut outcome) = (Parts::default(), Outcome::default());
        let few = few_partitions(lab, network, &mut parts, &mut outcome);
        outcome.note_failure("8 partitions", few);
        let many = Stage::start(lab, network, lab.size(MANY_PARTITIONS, 100), &mut outcome)
            .and_then(|mut stage| stage.catch_up(lab, &mut parts.many));
        outcome.note_failure("1,000 partitions", many);
        parts.report(&mut outcome);
        method(&mut outcome);
        Ok(outcome)
    })
}

fn few_partitions(lab: &mut Lab, network: &Network, parts: &mut Parts, outcome: &mut Outcome) -> Result<()> {
    let mut stage = Stage::start(lab, network, FEW_PARTITIONS, outcome)?;
    outcome.note_failure("backlog without delay", stage.catch_up(lab, &mut parts.near));
    outcome.note_failure("producer at the source", stage.producer(lab, &mut parts.producer));
    let equal_rate = parts.near.rate_of(Kind::MirrorMaker);
    if !equal_rate.is_nan() {
        outcome.note_failure("lag at an equal load", stage.lag(lab, |_| equal_rate, TIME / 4, &mut parts.equal_lag));
    }
    let near_lag = stage.lag(lab, |kind| parts.near.rate_of(kind), TIME / 4, &mut parts.near_lag);
    outcome.note_failure("lag without delay", near_lag);
    network.connect(EAST, WEST, Path::with_round_trip_ms(ROUND_TRIP_MS))?;
    std::thread::sleep(lab.time(ROUND_TRIP_MEMORY));
    outcome.note_failure("backlog over 100 ms", stage.catch_up(lab, &mut parts.far));
    let far_lag = stage.lag(lab, |kind| parts.far.rate_of(kind), FAR_WARM_UP, &mut parts.far_lag);
    outcome.note_failure("lag over 100 ms", far_lag);
    Ok(())
}

impl Stage {
    /// Leaves out a copier that does not start.
    fn start(lab: &mut Lab, network: &Network, partitions: usize, outcome: &mut Outcome) -> Result<Stage> {
        network.connect(EAST, WEST, Path::DIRECT)?;
        let mut stage = Stage { copiers: Vec::new(), source: copier::source(lab, network)? };
        let has_mirror_maker = !lab.present(&[Peer::Kafka]).is_empty();
        for kind in [Kind::Link].into_iter().chain(has_mirror_maker.then_some(Kind::MirrorMaker)) {
            let started = Copier::start(lab, network, &stage.source, kind, partitions).and_then(|mut copier| {
                // The JVM starts its tasks and compiles, and a new node writes the files of its write-ahead log.
                for _ in 0..lab.size(2, 1) {
                    runs::catch_up(&mut copier, backlog_bytes(lab))?;
                }
                stage.copiers.push(copier);
                Ok(())
            });
            outcome.note_failure(&format!("start of {} with {partitions} partitions", kind.name()), started);
        }
        Ok(stage)
    }

    fn catch_up(&mut self, lab: &Lab, samples: &mut Pair<5>) -> Result<()> {
        self.turns(lab, samples, |copier| runs::catch_up(copier, backlog_bytes(lab)))
    }

    /// Loads each copier with half of the MB/s that `full` gives for it.
    fn lag(&mut self, lab: &Lab, full: impl Fn(Kind) -> f64, warm_up: Duration, samples: &mut Pair<2>) -> Result<()> {
        self.turns(lab, samples, |copier| {
            let rate = full(copier.kind);
            ensure!(!rate.is_nan(), "its throughput was not measured");
            runs::lag(copier, rate / 2.0, lab.time(warm_up), lab.time(TIME))
        })
    }

    fn producer(&mut self, lab: &mut Lab, samples: &mut Pair<2>) -> Result<()> {
        let mut source = Cluster::connect(&self.source.address().to_string())?;
        let topic = source.create_topic(&lab.topic_name("consumed"), FEW_PARTITIONS, &[])?;
        let time = lab.time(TIME);
        self.turns(lab, samples, |copier| {
            let beside_consumer = match copier.kind {
                Kind::Link => runs::producer_beside_consumer(&topic, &source.offsets(&topic)?, time)?,
                Kind::MirrorMaker => f64::NAN,
            };
            Ok([runs::producer_beside(copier, time)?, beside_consumer])
        })
    }

    /// Takes rounds, forwards and backwards. A copier that fails takes no further turn, and the other goes on.
    fn turns<const QUANTITIES: usize>(
        &mut self,
        lab: &Lab,
        samples: &mut Pair<QUANTITIES>,
        mut one: impl FnMut(&mut Copier) -> Result<[f64; QUANTITIES]>,
    ) -> Result<()> {
        let (began, mut results) = (Instant::now(), [Ok(()), Ok(())]);
        let has_time = || lab.selection.rounds.is_some() || began.elapsed() < PART_TIME;
        for _ in (0..lab.rounds(ROUNDS)).take_while(|_| has_time()) {
            for copier in &mut self.copiers {
                let kind = copier.kind;
                if results[kind as usize].is_ok() {
                    results[kind as usize] = one(copier).context(kind.name()).map(|values| samples.add(kind, values));
                }
            }
            self.copiers.reverse();
        }
        results.into_iter().collect()
    }
}

fn backlog_bytes(lab: &Lab) -> usize {
    lab.size(BACKLOG_BYTES, BACKLOG_BYTES / 40)
}

impl Parts {
    fn report(mut self, outcome: &mut Outcome) {
        self.near.derive_memory_of_link();
        self.many.derive_memory_of_link();
        let costs = [
            ("processor time with the destination", "CPU-s/GB", CPU),
            ("processor time of the copying alone", "CPU-s/GB", OWN_CPU),
            ("memory with the destination", "MiB", MEMORY),
            ("memory of the copying alone", "MiB", OWN_MEMORY),
        ];
        for (what, unit, quantity) in costs {
            self.near.compare(outcome, what, unit, quantity);
            self.many.compare(outcome, &format!("1,000 partitions: {what}"), unit, quantity);
        }
        self.far.compare(outcome, "100 ms: processor time with the destination", "CPU-s/GB", CPU);
        self.far.compare(outcome, "100 ms: memory with the destination", "MiB", MEMORY);

        let (near, far) = ("without delay", "over 100 ms");
        for (place, pair) in [(near, &self.near), (far, &self.far), ("with 1,000 partitions", &self.many)] {
            pair.compare(outcome, &format!("throughput {place}"), "MB/s", RATE);
        }
        outcome.row("half of MirrorMaker's load", "MB/s", self.equal_lag.columns(0));
        outcome.row("lag at that load, p99", "ms", self.equal_lag.columns(1));
        for (place, pair) in [(near, &self.near_lag), (far, &self.far_lag)] {
            outcome.row(&format!("half load {place}"), "MB/s", pair.columns(0));
            outcome.row(&format!("lag {place}, p99"), "ms", pair.columns(1));
        }

        let [beside_link, beside_consumer] = &self.producer.0[Kind::Link as usize];
        let columns = [self.producer.columns(0), vec![("consumer", beside_consumer.clone())]].concat();
        outcome.row("producer at the source, p99", "ms", columns);
        let what = "link: p99 of the source's producer, relative to beside a consumer";
        outcome.ratio(what, beside_link.over(beside_consumer));
    }
}

fn method(outcome: &mut Outcome) {
    outcome.remark(
        "A link runs inside its destination node. So \"with the destination\" compares that whole node with MirrorMaker's \
         process and its destination together. \"The copying alone\" compares MirrorMaker's process with the node's thread \
         `links`, and with the memory that the node has more than MirrorMaker's destination, or 0 if it has less. Memory is \
         the peak of the resident memory during a copy.",
    );
    outcome.remark(
        "The source is one Chronik node with `sync = \"interval\"`, and both destinations are single nodes that sync. \
         MirrorMaker runs beside its destination. A backlog is written while the process that copies is stopped with SIGSTOP, \
         and the time counts from SIGCONT, including TCP's slow start. Two backlogs are copied before the first \
         measurement, so the start of the JVM is not counted.",
    );
    outcome.remark(
        "The lag lasts from an end offset at the source until the destination shows it in every partition; both are asked \
         every few milliseconds. Each copier gets half of its own throughput, and once both get half \
         of MirrorMaker's. The producer at the source sends batches of \
         10 KiB without delay between the sites. Its comparison is a consumer inside the benchmark that stores nothing, \
         while the link's destination shares the cores with the source.",
    );
    outcome.remark(format!(
        "TCP's buffers may grow to 64 MiB for both (`tcp_wmem`, `tcp_rmem`). The link has its defaults. MirrorMaker has a heap \
         of 256 MiB to 2 GiB, `read_committed`, no heartbeats, and `{}`.",
        MIRROR_MAKER_TUNING.join("`, `")
    ));
}

impl<const QUANTITIES: usize> Default for Pair<QUANTITIES> {
    fn default() -> Self {
        Pair(std::array::from_fn(|_| std::array::from_fn(|_| Samples::default())))
    }
}

impl<const QUANTITIES: usize> Pair<QUANTITIES> {
    /// NaN gives no sample.
    fn add(&mut self, kind: Kind, values: [f64; QUANTITIES]) {
        let quantities = self.0[kind as usize].iter_mut().zip(values);
        quantities.filter(|(_, value)| !value.is_nan()).for_each(|(samples, value)| samples.add(value));
    }

    fn of(&self, kind: Kind, quantity: usize) -> &Samples {
        &self.0[kind as usize][quantity]
    }

    fn columns(&self, quantity: usize) -> Vec<(&'static str, Samples)> {
        [Kind::Link, Kind::MirrorMaker].map(|kind| (kind.name(), self.of(kind, quantity).clone())).to_vec()
    }

    /// Adds a row with both copiers and their ratio.
    fn compare(&self, outcome: &mut Outcome, what: &str, unit: &str, quantity: usize) {
        let ratios = self.of(Kind::Link, quantity).over(self.of(Kind::MirrorMaker, quantity));
        let mut columns = self.columns(quantity);
        columns.push((RATIO, Samples { values: ratios, loads: Vec::new() }));
        outcome.row(what, unit, columns);
    }
}

impl Pair<5> {
    /// Returns the median throughput in MB/s, or NaN.
    fn rate_of(&self, kind: Kind) -> f64 {
        self.of(kind, RATE).middle().median
    }

    /// Sets the link's own memory: that of its node above the node that MirrorMaker writes to.
    fn derive_memory_of_link(&mut self) {
        let [link, mirror_maker] = &mut self.0;
        let both = mirror_maker[MEMORY].values.iter().zip(&mirror_maker[OWN_MEMORY].values);
        let above = link[MEMORY].values.iter().zip(both).map(|(node, (whole, own))| (node - (whole - own)).max(0.0));
        link[OWN_MEMORY] = Samples { values: above.collect(), loads: link[MEMORY].loads.clone() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ratio(outcome: &Outcome, what: &str) -> Option<f64> {
        let row = outcome.rows.iter().find(|row| row.what == what).unwrap();
        row.samples(RATIO).map(|samples| samples.middle().median)
    }

    #[test]
    fn a_part_without_samples_leaves_the_ratios_of_the_others() {
        let (mut parts, mut outcome) = (Parts::default(), Outcome::default());
        parts.near.add(Kind::Link, [300.0, 1.0, 0.5, 150.0, f64::NAN]);
        parts.near.add(Kind::MirrorMaker, [100.0, 10.0, 8.0, 600.0, 500.0]);
        parts.far.add(Kind::Link, [200.0, 1.0, 0.5, 150.0, f64::NAN]);
        parts.report(&mut outcome);
        assert_eq!(ratio(&outcome, "throughput without delay"), Some(3.0));
        assert_eq!(ratio(&outcome, "memory with the destination"), Some(0.25));
        assert_eq!(ratio(&outcome, "memory of the copying alone"), Some(0.1));
        assert_eq!(ratio(&outcome, "throughput over 100 ms"), None);
    }
}
