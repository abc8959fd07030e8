//! The latency of a producer, and of requests that need no disk, while other work uses the disk of their node.

mod compaction;
mod observe;
mod reader;
mod replica_move;
mod upload;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};

use super::baseline::PROGRAMS;
use super::network_disk::{ROUNDS, STEADY_TIME};
use crate::figure::{Figure, Measured, Outcome, turns};
use crate::lab::Lab;
use crate::netdisk::Model;
use crate::peer::Peer;
use crate::process::Broker;
use crate::sample::median;
use observe::{Observed, Traffic};

pub(crate) const NETWORK: Figure = Figure {
    name: "neighbours",
    about: "network disks: a producer of 10 MB/s in batches of 16 KiB, and 1,000 ApiVersions requests per second over one \
            connection per core, each timed from the moment when it was due: alone, and while 400 MB that are not in the \
            page cache are read by a consumer, moved to another node without a throttle, compacted, or uploaded",
    run: |lab| run(lab, &NETWORK_DISK),
};
pub(crate) const LOCAL: Figure = Figure {
    name: "neighbours-local",
    about: "the loads of `neighbours` on the local disk, with 1 GB for the other work",
    run: |lab| run(lab, &LOCAL_DISK),
};

/// The kind of disk that a figure runs on.
struct Place {
    what: &'static str,
    is_network: bool,
    /// The size of one job of a neighbour.
    job_bytes: usize,
}

const NETWORK_DISK: Place = Place { what: "network disk", is_network: true, job_bytes: 400_000_000 };
const LOCAL_DISK: Place = Place { what: "local disk", is_network: false, job_bytes: 1_000_000_000 };
/// A neighbour repeats its job until it has been observed for this long.
const OBSERVED_MIN: Duration = Duration::from_secs(3);
/// Limits the time for refilling topics on a fast disk.
const JOBS_MAX: usize = 6;
const IDLE_TIME: Duration = Duration::from_secs(1);
const PRODUCER_TOPICS: [&str; 2] = ["producer-1", "producer-2"];

/// Work that competes for the disk, with the nodes that do it.
trait Neighbour {
    /// Creates the data of the next job, if there is none.
    fn prepare(&mut self) -> Result<()>;

    /// Returns the nodes to be observed, each with the topic for its producer. The first one has the data of the job.
    fn nodes(&self) -> Vec<(&Broker, &'static str)>;

    /// Starts the job and returns when it is done.
    fn work(&mut self) -> Result<()>;
}

struct Scenario {
    /// The name for `--only`.
    name: &'static str,
    what: &'static str,
    peers: &'static [Peer],
    /// For each observed node, the suffix of the text.
    nodes: &'static [&'static str],
    /// Starts the nodes, for jobs of this many bytes.
    launch: fn(&mut Lab, Peer, usize) -> Result<Box<dyn Neighbour>>,
}

const ONE_NODE: &[&str] = &[""];
const READER: &str = "reader";
const SCENARIOS: [Scenario; 4] = [
    Scenario {
        name: READER,
        what: "a cold reader",
        peers: &[Peer::Ours, Peer::OursUnsynced, Peer::Baseline, Peer::Kafka],
        nodes: ONE_NODE,
        launch: reader::launch,
    },
    Scenario {
        name: "move",
        what: "a move",
        peers: PROGRAMS,
        nodes: &[" from its node", " to its node"],
        launch: replica_move::launch,
    },
    Scenario { name: "compaction", what: "a compaction", peers: PROGRAMS, nodes: ONE_NODE, launch: compaction::launch },
    Scenario { name: "upload", what: "an upload", peers: PROGRAMS, nodes: ONE_NODE, launch: upload::launch },
];

// Positions of the quantities of a round: those of the job, then those of each node.
const JOB_ROWS: [(&str, &str); 3] = [
    ("its rate from the disk", "MB/s"),
    ("observed time", "s"),
    ("its longest time without a read from the disk", "ms"),
];
const JOB_RATE: usize = 0;
const NODE_ROWS: [&str; 6] = [
    "producer alone, p50",
    "producer alone, p99",
    "producer, p50",
    "producer, p99",
    "ApiVersions idle, p99",
    "ApiVersions, p99",
];
const ALONE_P99: usize = 1;
const BESIDE_P99: usize = 3;
const IDLE_API_P99: usize = 4;
const BESIDE_API_P99: usize = 5;
const QUANTITIES: usize = JOB_ROWS.len() + PRODUCER_TOPICS.len() * NODE_ROWS.len();

fn position(node: usize, quantity: usize) -> usize {
    JOB_ROWS.len() + node * NODE_ROWS.len() + quantity
}

fn run(lab: &mut Lab, place: &Place) -> Result<Outcome> {
    lab.stop_all();
    let (mut outcome, mut api_ratios) = (Outcome::default(), Vec::new());
    let job_bytes = lab.size(place.job_bytes, place.job_bytes / 5);
    for scenario in &SCENARIOS {
        if lab.selects(scenario.name) {
            let measure = |lab: &mut Lab| scenario.measure(lab, job_bytes).context(scenario.what);
            let measured = if place.is_network { lab.with_network_disks(measure) } else { measure(lab) }?;
            scenario.rows(&measured, &mut outcome);
            api_ratios.extend(scenario.ratios(place, &measured, &mut outcome));
        }
    }
    if let Some((worst, ratios)) =
        api_ratios.into_iter().max_by(|one, other| median(&one.1).total_cmp(&median(&other.1)))
    {
        let what = format!("{}: ApiVersions' p99 beside any of them, relative to an idle node", place.what);
        outcome.ratio(&what, ratios);
        outcome.remark(format!("The ratio for ApiVersions is that of its worst case: {worst}."));
    }
    outcome.remark(match place.is_network {
        true => Model::STANDARD.description(),
        false => "The nodes of the move share the disk, and each of the two has a producer.".to_owned(),
    });
    outcome.remark(format!(
        "Only requests count that were due between the first reads of a job from the disk and its end. A job must read at \
         least half of its bytes from the disk, and is repeated until {} s are observed, at most {JOBS_MAX} times. \
         Compaction reads its segments a second time from the page cache. Uploads go to a directory in memory.", OBSERVED_MIN.as_secs()
    ));
    Ok(outcome)
}

impl Scenario {
    fn measure(&self, lab: &mut Lab, job_bytes: usize) -> Result<Measured<QUANTITIES>> {
        let mut neighbours = BTreeMap::new();
        for peer in lab.present(self.peers) {
            neighbours.insert(peer, (self.launch)(lab, peer, job_bytes).context(peer.name())?);
        }
        turns(lab, self.peers, ROUNDS, |lab, peer, _| {
            round(lab, neighbours.get_mut(&peer).context("not launched")?.as_mut(), job_bytes)
        })
    }

    fn rows(&self, measured: &Measured<QUANTITIES>, outcome: &mut Outcome) {
        for (node, which) in self.nodes.iter().enumerate() {
            for (quantity, row) in NODE_ROWS.iter().enumerate() {
                outcome.row(&format!("{}{which}: {row}", self.what), "ms", measured.row(position(node, quantity)));
            }
        }
        for (quantity, (row, unit)) in JOB_ROWS.iter().enumerate() {
            outcome.row(&format!("{}: {row}", self.what), unit, measured.row(quantity));
        }
    }

    /// Adds the ratios of the producers and the reader. Returns the ratios of ApiVersions' p99 in each case.
    fn ratios(&self, place: &Place, measured: &Measured<QUANTITIES>, outcome: &mut Outcome) -> Vec<(String, Vec<f64>)> {
        let mut api_ratios = Vec::new();
        for peer in [Peer::Ours, Peer::OursUnsynced] {
            if measured.of(peer, JOB_RATE).values.is_empty() {
                continue;
            }
            let start = format!("{}, {}", place.what, peer.class());
            for (node, which) in self.nodes.iter().enumerate() {
                let of = |quantity| measured.of(peer, position(node, quantity));
                let what = format!("{start}: p99 beside {}{which}, relative to alone", self.what);
                let ratios = of(BESIDE_P99).over(&of(ALONE_P99));
                outcome.ratio(&what, ratios);
                let case = format!("{}{which}, {}", self.what, peer.class());
                api_ratios.push((case, of(BESIDE_API_P99).over(&of(IDLE_API_P99))));
            }
            if self.name == READER && place.is_network {
                let bandwidth = f64::from(Model::STANDARD.mb_per_second);
                let shares = measured.of(peer, JOB_RATE).values.iter().map(|rate| rate / bandwidth).collect();
                let what = format!("{start}: that reader's share of the bandwidth");
                outcome.ratio(&what, shares);
            }
        }
        api_ratios
    }
}

/// Observes the nodes idle, with their producers alone, and during jobs.
fn round(lab: &Lab, neighbour: &mut dyn Neighbour, job_bytes: usize) -> Result<[f64; QUANTITIES]> {
    observe::prepare(neighbour)?;
    let idle = observe::quiet(neighbour, Traffic::ApiVersions, lab.time(IDLE_TIME))?;
    let alone = observe::quiet(neighbour, Traffic::All, lab.time(STEADY_TIME))?;
    let (mut beside, mut jobs) = (Observed::default(), 0);
    while beside.time < lab.time(OBSERVED_MIN) && jobs < JOBS_MAX {
        if jobs > 0 {
            observe::prepare(neighbour)?;
        }
        beside.add(observe::job(neighbour, job_bytes)?);
        jobs += 1;
    }
    let seconds = beside.time.as_secs_f64();
    let mut quantities =
        vec![beside.read_bytes as f64 / 1e6 / seconds, seconds, beside.longest_pause.as_secs_f64() * 1e3];
    for node in 0..neighbour.nodes().len() {
        let percentiles = [
            (&alone.producers[node], 50.0),
            (&alone.producers[node], 99.0),
            (&beside.producers[node], 50.0),
            (&beside.producers[node], 99.0),
            (&idle.api_versions[node], 99.0),
            (&beside.api_versions[node], 99.0),
        ];
        quantities.extend(percentiles.map(|(latencies, percentile)| latencies.percentile_us(percentile) / 1e3));
    }
    Ok(std::array::from_fn(|at| quantities.get(at).copied().unwrap_or(f64::NAN)))
}
