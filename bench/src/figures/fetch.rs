//! A gigabyte read back from memory: what it costs the broker, and how fast it comes.

use anyhow::{Context, Result};

use crate::figure::{Figure, Outcome};
use crate::lab::Lab;
use crate::machine;
use crate::meter::Meter;
use crate::peer::Peer;
use crate::process::Broker;
use crate::raw::Sendfile;
use crate::sample::Samples;
use crate::topic::{RECORD_BYTES, Topic, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "fetch",
    about: "1 GB in batches of 100 records of 1 KiB, written shortly before, read by one consumer with 1 MiB per \
            fetch (the default of clients for one partition) and with 8 MiB, and by ten consumers at once; for comparison, a \
            file sent with sendfile, 8 MiB per request",
    run,
};

const RECORDS: usize = 100;
const BATCHES: usize = 10_000;
const PIECE: u32 = 8 << 20;
/// What a consumer asks for unless it is told otherwise.
pub(super) const PIECE_DEFAULT: u32 = 1 << 20;
const ROUNDS: usize = 7;
const READERS: usize = 10;

/// A peer with its data, and what was seen of it.
struct Source {
    peer: Peer,
    topic: Topic,
    cpu: Samples,
    cpu_by_machine: Samples,
    rate: Samples,
    cpu_default: Samples,
    cpu_ten: Samples,
    rate_ten: Samples,
}

fn run(lab: &mut Lab) -> Result<Outcome> {
    let records = (lab.size(BATCHES, 400) * RECORDS) as u64;
    let bytes = records * RECORD_BYTES as u64;
    let file = Sendfile::new(&lab.scratch("sendfile"), bytes)?;
    let mut sources = Vec::new();
    for peer in lab.present(&[Peer::Ours, Peer::Kafka, Peer::Floor]) {
        sources.push(write(lab, peer, records)?);
    }
    machine::settle();
    let (mut raw_rate, mut raw_cpu) = (Samples::default(), Samples::default());
    for round in 0..=lab.rounds(ROUNDS) {
        if round % 2 == 0 {
            sources.reverse();
        }
        // Nobody is always first.
        let turn = round % (sources.len() + 1);
        for number in 0..=sources.len() {
            if number == turn {
                let (rate, cpu) = file.run(PIECE as usize)?;
                if round > 0 {
                    raw_rate.add(rate / 1e6);
                    raw_cpu.add(cpu / (bytes as f64 / 1e9));
                }
            }
            let Some(source) = sources.get_mut(number) else { continue };
            let peer = source.peer.name();
            source.read(lab, records, round > 0).with_context(|| format!("reading from {peer}, round {round}"))?;
        }
    }
    sources.sort_by_key(|source| source.peer);
    let mut outcome = ratios(&sources, &raw_rate);
    let row = |of: for<'a> fn(&'a Source) -> &'a Samples| -> Vec<(&str, Samples)> {
        sources.iter().map(|source| (source.peer.name(), of(source).clone())).collect()
    };
    let mut cpu = row(|source| &source.cpu);
    cpu.push(("raw sendfile", raw_cpu));
    let mut rate = row(|source| &source.rate);
    rate.push(("raw sendfile", raw_rate));
    outcome.row("fetch from cache, 8 MiB at a time: broker", "CPU-s/GB", cpu);
    outcome.row(
        "the same, measured as busy time of the machine without the client",
        "CPU-s/GB",
        row(|source| &source.cpu_by_machine),
    );
    outcome.row("throughput", "MB/s", rate);
    outcome.row("fetch from cache, 1 MiB at a time: broker", "CPU-s/GB", row(|source| &source.cpu_default));
    outcome.row("ten consumers of one topic at once: broker", "CPU-s/GB", row(|source| &source.cpu_ten));
    outcome.row("ten consumers of one topic at once: total", "MB/s", row(|source| &source.rate_ten));
    for source in sources {
        source.topic.delete()?;
    }
    Ok(outcome)
}

fn ratios(sources: &[Source], raw_rate: &Samples) -> Outcome {
    let mut outcome = Outcome::default();
    let Some(ours) = sources.iter().find(|source| source.peer == Peer::Ours) else { return outcome };
    if let Some(kafka) = sources.iter().find(|source| source.peer == Peer::Kafka) {
        let what = "fetch from cache: CPU time per GB relative to Kafka";
        outcome.ratio(what, ours.cpu_default.over(&kafka.cpu_default));
    }
    let what = "fetch from cache: throughput relative to a raw sendfile";
    outcome.ratio(what, ours.rate.over(raw_rate));
    outcome
}

/// Creates a topic with so many records.
pub(super) fn filled_topic(lab: &mut Lab, peer: Peer, records: u64) -> Result<Topic> {
    let topic = Topic::create(lab.broker(peer)?, peer, "fetched", 1)?;
    topic.produce(&batches(RECORDS, records as usize / RECORDS, 4)).context("writing")?;
    Ok(topic)
}

fn write(lab: &mut Lab, peer: Peer, records: u64) -> Result<Source> {
    let topic = filled_topic(lab, peer, records)?;
    let [cpu, cpu_by_machine, rate, cpu_default, cpu_ten, rate_ten] = std::array::from_fn(|_| Samples::default());
    Ok(Source { peer, topic, cpu, cpu_by_machine, rate, cpu_default, cpu_ten, rate_ten })
}

impl Source {
    fn read(&mut self, lab: &mut Lab, records: u64, keep: bool) -> Result<()> {
        let broker = lab.broker(self.peer)?;
        let [rate, cpu, cpu_by_machine] = metered(broker, &mut self.topic, records, 1, PIECE)?;
        let [_, cpu_default, _] = metered(broker, &mut self.topic, records, 1, PIECE_DEFAULT)?;
        let [rate_ten, cpu_ten, _] = metered(broker, &mut self.topic, records / 4, READERS, PIECE)?;
        if keep {
            self.cpu.add(cpu);
            self.cpu_by_machine.add(cpu_by_machine);
            self.rate.add(rate);
            self.cpu_default.add(cpu_default);
            self.cpu_ten.add(cpu_ten);
            self.rate_ten.add(rate_ten);
        }
        Ok(())
    }
}

/// Reads a topic. Returns MB/s, CPU-s/GB of the broker, and CPU-s/GB of the machine without the client.
pub(super) fn metered(
    broker: &Broker,
    topic: &mut Topic,
    records: u64,
    readers: usize,
    piece: u32,
) -> Result<[f64; 3]> {
    let meter = Meter::start(broker)?;
    let consumed = topic.read(records, readers, piece)?;
    let (cpu, cpu_by_machine) = meter.stop(broker)?;
    let gigabytes = consumed.wire_bytes as f64 / 1e9;
    Ok([gigabytes * 1e3 / consumed.seconds, cpu / gigabytes, cpu_by_machine / gigabytes])
}
