//! The parts that the figures of throughput share: processor time by thread, and a run that ends when all is on the disk.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::Result;

use crate::disk::Disk;
use crate::figure::{Measured, Outcome};
use crate::machine;
use crate::peer::Peer;
use crate::process::Broker;

// Positions of the quantities of `until_on_disk`.
pub(super) const RATE: usize = 0;
const WRITTEN: usize = 1;
const CPU: usize = 2;
const BUSIEST: usize = 3;
/// The memory that a run takes for one broker: its page cache, and the model of its disk.
const PREFAULT_BYTES: usize = 1 << 30;

/// The processor time that brokers had used at the start of a run.
pub(super) struct ThreadMeter<'a> {
    brokers: &'a [&'a Broker],
    total_seconds: f64,
    /// Name and seconds by thread id.
    threads: BTreeMap<u32, (String, f64)>,
}

impl<'a> ThreadMeter<'a> {
    pub(super) fn start(brokers: &'a [&'a Broker]) -> Result<Self> {
        let mut meter = ThreadMeter { brokers, total_seconds: 0.0, threads: BTreeMap::new() };
        for broker in brokers {
            meter.total_seconds += broker.lifetime_cpu_seconds()?;
            meter.threads.extend(broker.thread_cpu_seconds()?);
        }
        Ok(meter)
    }

    /// Returns the CPU-s/GB of all threads and of the busiest one, and adds the name of that thread to `names`.
    pub(super) fn stop(self, bytes: u64, names: &mut Vec<String>) -> Result<[f64; 2]> {
        let now = ThreadMeter::start(self.brokers)?;
        let spent = now
            .threads
            .into_iter()
            .map(|(id, (name, seconds))| (name, seconds - self.threads.get(&id).map_or(0.0, |(_, before)| *before)));
        let (name, busiest) = spent.max_by(|one, other| one.1.total_cmp(&other.1)).unwrap_or_default();
        names.push(name);
        Ok([now.total_seconds - self.total_seconds, busiest].map(|seconds| seconds / (bytes as f64 / 1e9)))
    }
}

/// The name of the busiest thread in each run.
#[derive(Default)]
pub(super) struct BusiestThreads(BTreeMap<Peer, Vec<String>>);

impl BusiestThreads {
    pub(super) fn of(&mut self, peer: Peer) -> &mut Vec<String> {
        self.0.entry(peer).or_default()
    }

    pub(super) fn remark(self, what: &str) -> String {
        let peers = self.0.into_iter().map(|(peer, mut names)| {
            names.sort();
            names.dedup();
            format!("{}: `{}`", peer.name(), names.join("`, `"))
        });
        format!("Busiest thread with {what}. {}.", Vec::from_iter(peers).join("; "))
    }
}

/// Runs `produce`, which returns its bytes, and then writes out the dirty pages of the brokers' file systems. Returns the
/// MB/s until then, the bytes at a device per produced byte, and the quantities of [`ThreadMeter::stop`].
pub(super) fn until_on_disk(
    brokers: &[&Broker],
    busiest: &mut Vec<String>,
    produce: impl FnOnce() -> Result<u64>,
) -> Result<[f64; 4]> {
    let disks = brokers.iter().map(|broker| Disk::under(broker.directory())).collect::<Result<Vec<_>>>()?;
    let written = || disks.iter().map(Disk::written_when_idle).sum::<Result<f64>>();
    let before = written()?;
    machine::prefault((brokers.len() * PREFAULT_BYTES).min(machine::available_bytes()? / 2));
    let (meter, started) = (ThreadMeter::start(brokers)?, Instant::now());
    let bytes = produce()?;
    disks.iter().try_for_each(Disk::sync)?;
    let rate = bytes as f64 / 1e6 / started.elapsed().as_secs_f64();
    let per_byte = (written()? - before) / disks.len() as f64 / bytes as f64;
    let [cpu, busiest] = meter.stop(bytes, busiest)?;
    Ok([rate, per_byte, cpu, busiest])
}

/// Adds the rows for the quantities of [`until_on_disk`].
pub(super) fn rows(outcome: &mut Outcome, what: &str, measured: &Measured<4>) {
    outcome.row(&format!("{what}: throughput"), "MB/s", measured.row(RATE));
    outcome.row(&format!("{what}: bytes at the device per produced byte"), "×", measured.row(WRITTEN));
    outcome.row(&format!("{what}: all threads"), "CPU-s/GB", measured.row(CPU));
    outcome.row(&format!("{what}: busiest thread"), "CPU-s/GB", measured.row(BUSIEST));
}
