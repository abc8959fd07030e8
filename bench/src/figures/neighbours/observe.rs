//! Latencies of a neighbour's nodes, restricted to the time in which the neighbour was at work.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chronik_client::records::{BatchBuilder, Compression};
use chronik_load::Latencies;
use chronik_wire::messages::ApiVersionsRequest;

use super::{Neighbour, PRODUCER_TOPICS};
use crate::disk;
use crate::figures::network_disk::{STEADY_BYTES_PER_SECOND, STEADY_RECORDS};
use crate::probe::Probe;
use crate::session::{PRODUCE, produce_code, produce_request, record};
use crate::topic::RECORD_BYTES;

const WARM_UP: Duration = Duration::from_millis(250);
/// For all connections to a node together.
const API_VERSIONS_INTERVAL: Duration = Duration::from_millis(1);
const READS_POLL: Duration = Duration::from_millis(5);
/// A job has begun when its node has read more than this. Metadata and indexes are smaller.
const FIRST_READS_BYTES: u64 = 1 << 20;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Traffic {
    ApiVersions,
    /// ApiVersions and the producers.
    All,
}

/// Latencies by the position of the node.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) producers: [Latencies; PRODUCER_TOPICS.len()],
    pub(super) api_versions: [Latencies; PRODUCER_TOPICS.len()],
    pub(super) time: Duration,
    /// The bytes of the job that came from the disk.
    pub(super) read_bytes: u64,
    /// The longest time in which the job read nothing from the disk.
    pub(super) longest_pause: Duration,
}

impl Observed {
    pub(super) fn add(&mut self, other: Observed) {
        let latencies = self.producers.iter_mut().chain(&mut self.api_versions);
        latencies.zip(other.producers.iter().chain(&other.api_versions)).for_each(|(all, more)| all.add(more));
        self.time += other.time;
        self.read_bytes += other.read_bytes;
        self.longest_pause = self.longest_pause.max(other.longest_pause);
    }
}

/// Prepares a job, waits until the disks are idle, and drops the data from the page cache.
pub(super) fn prepare(neighbour: &mut dyn Neighbour) -> Result<()> {
    neighbour.prepare()?;
    neighbour.nodes().iter().try_for_each(|(node, _)| node.wait_until_idle())?;
    disk::evict(neighbour.nodes()[0].0.directory());
    Ok(())
}

/// Observes the nodes without a job.
pub(super) fn quiet(neighbour: &dyn Neighbour, traffic: Traffic, time: Duration) -> Result<Observed> {
    let (probes, started) = (Probes::start(neighbour, traffic)?, Instant::now());
    thread::sleep(time);
    probes.finish(&(started..Instant::now()))
}

/// Runs a job of `bytes`, and observes the nodes from its first reads to its end.
pub(super) fn job(neighbour: &mut dyn Neighbour, bytes: usize) -> Result<Observed> {
    let (process, is_done) = (neighbour.nodes()[0].0.id(), AtomicBool::new(false));
    let probes = Probes::start(neighbour, Traffic::All)?;
    let first = (Instant::now(), disk::read_bytes(process)?);
    let (worked, reads) = thread::scope(|scope| {
        let watcher = scope.spawn(|| -> Result<Vec<_>> {
            let mut reads = vec![first];
            while !is_done.load(Relaxed) {
                thread::sleep(READS_POLL);
                reads.push((Instant::now(), disk::read_bytes(process)?));
            }
            Ok(reads)
        });
        let worked = neighbour.work();
        is_done.store(true, Relaxed);
        (worked, watcher.join().expect("the watcher does not panic"))
    });
    match worked.and(reads).and_then(|reads| working_period(&reads, bytes as u64)) {
        Ok((period, longest_pause, read_bytes)) => {
            Ok(Observed { longest_pause, read_bytes, ..probes.finish(&period)? })
        }
        Err(error) => {
            probes.stop();
            Err(error)
        }
    }
}

/// Returns the time from the first reads to the last sample, the longest pause of the reads in it, and the bytes of the
/// job that were read. A sample is the count of the bytes that the node has read from the disk.
fn working_period(samples: &[(Instant, u64)], job_bytes: u64) -> Result<(Range<Instant>, Duration, u64)> {
    let ((_, before), (end, after)) = (samples.first().context("no sample")?, samples.last().context("no sample")?);
    ensure!(
        after - before >= job_bytes / 2,
        "the node read only {} of the job's {job_bytes} bytes from its disk, so the job was no load for it: the data must \
         be on a block device, and not in memory",
        after - before
    );
    let start = samples.partition_point(|(_, bytes)| bytes - before <= FIRST_READS_BYTES) - 1;
    let pauses =
        samples[start..].chunk_by(|one, other| one.1 == other.1).map(|same| same[same.len() - 1].0 - same[0].0);
    Ok((samples[start].0..*end, pauses.max().unwrap_or_default(), job_bytes.min(after - before)))
}

/// The probes of all nodes, each with the position of its node.
#[derive(Default)]
struct Probes {
    producers: Vec<(usize, Probe)>,
    api_versions: Vec<(usize, Probe)>,
}

impl Probes {
    fn start(neighbour: &dyn Neighbour, traffic: Traffic) -> Result<Probes> {
        let (mut probes, cores) = (Probes::default(), thread::available_parallelism()?.get() as u32);
        for (at, (node, topic)) in neighbour.nodes().into_iter().enumerate() {
            // A node has a reactor for each core, and assigns connections to them in turn.
            for _ in 0..cores {
                let (request, interval) = (ApiVersionsRequest::default(), API_VERSIONS_INTERVAL * cores);
                let probe = Probe::start(node.port, &request, 2, interval, |response| response.error_code)?;
                probes.api_versions.push((at, probe));
            }
            if traffic == Traffic::All {
                probes.producers.push((at, producer(node.port, topic)?));
            }
        }
        thread::sleep(WARM_UP);
        Ok(probes)
    }

    fn stop(&self) {
        self.producers.iter().chain(&self.api_versions).for_each(|(_, probe)| probe.stop());
    }

    fn finish(self, period: &Range<Instant>) -> Result<Observed> {
        self.stop();
        let mut observed = Observed { time: period.end - period.start, ..Observed::default() };
        for (at, probe) in self.producers {
            observed.producers[at].add(&probe.finish(period)?);
        }
        for (at, probe) in self.api_versions {
            observed.api_versions[at].add(&probe.finish(period)?);
        }
        Ok(observed)
    }
}

fn producer(port: u16, topic: &str) -> Result<Probe> {
    let mut builder = BatchBuilder::default();
    (0..STEADY_RECORDS).for_each(|_| builder.push(&record(None, &[1; RECORD_BYTES])));
    let request = produce_request(topic, builder.seal(Compression::None).finish(-1, -1, -1));
    let interval = Duration::from_secs_f64((STEADY_RECORDS * RECORD_BYTES) as f64 / STEADY_BYTES_PER_SECOND);
    Probe::start(port, &request, PRODUCE, interval, produce_code)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a sample for each second.
    fn samples(start: Instant, megabytes: &[u64]) -> Vec<(Instant, u64)> {
        (0..).zip(megabytes).map(|(second, read)| (start + Duration::from_secs(second), read * 1_000_000)).collect()
    }

    #[test]
    fn the_wait_for_the_first_reads_does_not_count() {
        let start = Instant::now();
        let samples = samples(start, &[50, 50, 50, 50, 51, 90, 90, 90, 150]);
        let (period, pause, bytes) = working_period(&samples, 120_000_000).unwrap();
        assert_eq!(bytes, 100_000_000);
        assert_eq!([period.start - start, period.end - start, pause].map(|time| time.as_secs()), [4, 8, 2]);
    }

    #[test]
    fn a_job_that_was_served_from_memory_is_refused() {
        let error = working_period(&samples(Instant::now(), &[50, 60, 99]), 100_000_000).unwrap_err();
        assert!(error.to_string().contains("read only 49000000 of the job's 100000000 bytes"), "{error}");
    }
}
