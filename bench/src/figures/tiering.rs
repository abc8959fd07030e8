//! Tiered storage: a producer during uploads, a new replica, reading back, and memory.

mod store;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chronik_load::{Cluster, ConsumeLoad, Target, Until};

use super::compaction::{PRODUCER_TOPIC, observe};
use super::fetch::PIECE_DEFAULT;
use crate::disk::{Disk, unlinked_bytes};
use crate::figure::{Figure, Outcome};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::Broker;
use crate::sample::Samples;
use crate::session::{Resource, Session};
use crate::topic::{RECORD_BYTES, batches};
use crate::trio::Trio;
pub(super) use store::Store;

pub(crate) const FIGURE: Figure = Figure {
    name: "tiering",
    about: "a partition of 10 GB (`CHRONIK_BENCH_TIER_MB`) in 40 segments is uploaded while a producer sends 1,000 records \
            per second to another topic, gets a second replica, and is read back from the store with 1 MiB per fetch",
    run,
};

const TOPIC: &str = "tiered";
const SEGMENTS: usize = 40;
const RATE: &str = "remote.log.manager.copy.max.bytes.per.second";
/// Limits of the upload, in bytes per second.
const RATES: [i64; 2] = [20 << 20, i64::MAX];
const PLAIN: &str = "plain client";
const EARLIEST_LOCAL: i64 = -4;
pub(super) const PENDING_UPLOAD: i64 = -6;
const MEMORY_DIVISOR: usize = 10;
const READ_ROUNDS: usize = 5;
const READERS: usize = 32;
/// A node has freed its appends when it uses at most this much more memory than before them.
const SETTLED_MIB: f64 = 16.0;
const PHASE_TIMEOUT: Duration = Duration::from_secs(600);

struct Run<'a> {
    lab: &'a Lab,
    leader: &'a Broker,
    session: Session,
    cluster: Cluster,
    records: u64,
    outcome: Outcome,
}

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let megabytes = std::env::var("CHRONIK_BENCH_TIER_MB").map_or(Ok(lab.size(10_000, 100)), |text| text.parse())?;
    let outcome = with_partition(lab, megabytes, Outcome::default(), |run, trio, store, target| {
        run.upload(store)?;
        run.add_replica(trio.brokers().nth(1).context("no second node")?)?;
        run.delete_local_segments()?;
        Disk::under(run.leader.directory())?.wait_until_idle()?;
        run.until(|_| Ok(trio.brokers().all(|node| unlinked_bytes(node.id()) < 4 << 20)))?;
        let description = store.description();
        run.outcome
            .remark(format!("The partition has {megabytes} MB. {description} Reads begin with a cold page cache."));
        run.read(store, target)
    })?;
    // On new nodes without a producer, whose recent records would count as memory of tiering.
    with_partition(lab, megabytes / MEMORY_DIVISOR, outcome, |run, _, _, target| run.memory(target))
}

/// Starts a store and three nodes, fills a partition, and lets `work` add to `outcome`.
fn with_partition(
    lab: &mut Lab,
    megabytes: usize,
    outcome: Outcome,
    work: impl FnOnce(&mut Run<'_>, &Trio, &Store, &Target) -> Result<()>,
) -> Result<Outcome> {
    let store = Store::start(lab)?;
    let trio = Trio::launch_with(lab, Peer::Ours, &store.table)?;
    let leader = trio.first();
    let (session, cluster) = (Session::open(leader)?, Cluster::connect(&format!("127.0.0.1:{}", leader.port))?);
    let mut run = Run { lab, leader, session, cluster, records: 0, outcome };
    run.create(PRODUCER_TOPIC)?;
    let target = run.create(TOPIC)?;
    run.configure("segment.bytes", &(megabytes * 1_000_000 / SEGMENTS).max(1 << 20).to_string())?;
    let idle_mib = leader.resident_mib()?;
    run.records = chronik_load::produce(&target, &batches(100, megabytes * 10_000 / RECORD_BYTES, 4))?.records;
    // The node frees the memory of these appends after a checkpoint.
    run.until(|_| Ok(leader.resident_mib()? < idle_mib + SETTLED_MIB))?;
    work(&mut run, &trio, &store, &target)?;
    Ok(run.outcome)
}

impl Run<'_> {
    /// Pauses and resumes the upload through its rate limit. During the pauses a plain client writes at the same rates.
    fn upload(&mut self, store: &Store) -> Result<()> {
        self.limit(1)?;
        self.configure("remote.storage.enable", "true")?;
        let (leader, window) = (self.leader, self.lab.time(Duration::from_secs(2)));
        let p99_ms = || Ok(observe(leader, |elapsed| Ok(elapsed > window))?.p99_ms);
        let (mut paused, [mut plain, mut ours]) = (Samples::default(), <[[Samples; 2]; 2]>::default());
        for _ in 0..self.lab.rounds(5) {
            self.limit(1)?;
            std::thread::sleep(window / 2);
            let (paused_ms, mut plain_ms, mut ours_ms) = (p99_ms()?, [0.0; 2], [0.0; 2]);
            for (rate, ms) in RATES.into_iter().zip(&mut plain_ms) {
                *ms = store.while_writing(rate, p99_ms)?;
            }
            for (rate, ms) in RATES.into_iter().zip(&mut ours_ms) {
                self.limit(rate)?;
                // A paused upload looks at its limit once a second.
                std::thread::sleep(if rate == i64::MAX { window / 20 } else { window / 2 });
                *ms = p99_ms()?;
            }
            if self.is_uploaded()? {
                break;
            }
            paused.add(paused_ms);
            for (samples, ms) in plain.iter_mut().zip(plain_ms).chain(ours.iter_mut().zip(ours_ms)) {
                samples.add(ms);
            }
        }
        for (index, how) in [(1, "without a limit"), (0, "at 20 MiB/s")] {
            let what = format!("tiering: p99 of a synced producer during an upload {how}");
            let columns = [(Peer::Ours.name(), &ours[index]), ("upload paused", &paused), (PLAIN, &plain[index])];
            self.outcome.row(&what, "ms", columns.map(|(name, samples)| (name, samples.clone())).into());
        }
        self.outcome.remark(
            "In the rows of the p99, the upload is paused while the plain client writes and syncs files of 4 MiB on the \
             store's disk, one after the other and with the same limit.",
        );
        store.delete_written()?;
        self.until(Self::is_uploaded)
    }

    fn add_replica(&mut self, node: &Broker) -> Result<()> {
        let began = Instant::now();
        self.session.reassign(TOPIC, vec![1, 2])?;
        self.until(|run| {
            Ok(run.cluster.placement(TOPIC)?.partitions.iter().any(|partition| partition.isr.contains(&2)))
        })?;
        self.outcome.row(
            "new replica: time until it is in sync",
            "s",
            vec![(Peer::Ours.name(), sample(began.elapsed().as_secs_f64()))],
        );
        let log = std::fs::read_to_string(node.directory().join("broker.log"))?;
        let line = log.lines().find(|line| line.contains("replica copied from the store"));
        let copied = line.and_then(|line| {
            line.split_once("end_offset")?.1.split(|c: char| !c.is_ascii_digit()).find_map(|word| word.parse().ok())
        });
        let share = 100.0 * (1.0 - copied.unwrap_or(0.0) / self.records as f64);
        let what = "tiering: share of a new replica that comes from the leader";
        self.outcome.derived(what, "%", vec![share]);
        Ok(())
    }

    fn delete_local_segments(&mut self) -> Result<()> {
        self.configure("local.retention.bytes", "1")?;
        self.until(|run| Ok(run.offset(EARLIEST_LOCAL)? == run.offset(PENDING_UPLOAD)?))
    }

    fn read(&mut self, store: &Store, target: &Target) -> Result<()> {
        let [mut plain, mut ours] = <[Samples; 2]>::default();
        for _ in 0..self.lab.rounds(READ_ROUNDS) {
            store.evict();
            let began = Instant::now();
            plain.add(store.read_all()? as f64 / 1e6 / began.elapsed().as_secs_f64());
            store.evict();
            ours.add(self.consume_tiered(target, 1)?);
        }
        let what = "tiering: sequential read relative to a plain client of the store";
        self.outcome.ratio(what, ours.over(&plain));
        self.outcome.row("sequential read", "MB/s", vec![(Peer::Ours.name(), ours), (PLAIN, plain)]);
        Ok(())
    }

    fn memory(&mut self, target: &Target) -> Result<()> {
        let (leader, idle_mib) = (self.leader, self.leader.resident_mib()?);
        let uploading_mib = peak_mib(leader, || {
            self.configure("remote.storage.enable", "true")?;
            self.until(Self::is_uploaded)
        })?;
        self.delete_local_segments()?;
        let reading_mib = peak_mib(leader, || self.consume_tiered(target, READERS).map(drop))?;
        for (when, mib) in
            [("before tiering", idle_mib), ("while uploading", uploading_mib), ("while reading", reading_mib)]
        {
            self.outcome.row(&format!("peak resident memory {when}"), "MiB", vec![(Peer::Ours.name(), sample(mib))]);
        }
        let (what, added) = ("tiering: additional resident memory", vec![uploading_mib.max(reading_mib) - idle_mib]);
        self.outcome.derived(what, "MiB", added);
        self.outcome.remark(format!(
            "Memory is measured on new nodes, with 1/{MEMORY_DIVISOR} of that size, no producer, and {READERS} consumers."
        ));
        Ok(())
    }

    /// Lets each of `groups` consumers read the records that are only in the store. Returns the MB/s of all.
    fn consume_tiered(&mut self, target: &Target, groups: usize) -> Result<f64> {
        let (records, offsets) = (self.offset(EARLIEST_LOCAL)?, self.cluster.offsets(target)?);
        let load = ConsumeLoad {
            groups,
            partition_max_bytes: PIECE_DEFAULT,
            once: true,
            ..ConsumeLoad::new(Until::Records(records))
        };
        let consumed = chronik_load::consume(target, &load, &offsets)?;
        Ok(consumed.wire_bytes as f64 / 1e6 / consumed.seconds)
    }

    fn create(&mut self, name: &str) -> Result<Target> {
        self.session.create_topic_on(name, 1)?;
        Ok(self.cluster.wait_for_topic(name, 1)?)
    }

    fn configure(&mut self, name: &str, value: &str) -> Result<()> {
        self.session.configure(Resource::Topic, TOPIC, name, value)
    }

    fn limit(&mut self, bytes_per_second: i64) -> Result<()> {
        self.session.configure(Resource::Broker, "", RATE, &bytes_per_second.to_string())
    }

    fn offset(&mut self, timestamp: i64) -> Result<u64> {
        Ok(self.session.list_offset(TOPIC, timestamp)?.try_into()?)
    }

    fn is_uploaded(&mut self) -> Result<bool> {
        Ok(self.records - self.offset(PENDING_UPLOAD)? <= (self.records / SEGMENTS as u64).max(1024))
    }

    fn until(&mut self, holds: impl Fn(&mut Self) -> Result<bool>) -> Result<()> {
        let began = Instant::now();
        while !holds(self)? {
            ensure!(began.elapsed() < PHASE_TIMEOUT, "tiering has not finished a phase in {PHASE_TIMEOUT:?}");
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }
}

/// Returns the peak of the node's resident memory during `work`, as the kernel has recorded it.
fn peak_mib(node: &Broker, work: impl FnOnce() -> Result<()>) -> Result<f64> {
    std::fs::write(format!("/proc/{}/clear_refs", node.id()), "5")?;
    work()?;
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.id()))?;
    Ok(crate::machine::status_number(&status, "VmHWM:")? as f64 / 1024.0)
}

fn sample(value: f64) -> Samples {
    let mut samples = Samples::default();
    samples.add(value);
    samples
}
