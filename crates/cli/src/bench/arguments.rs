//! Arguments of `bench`. Where Kafka's own performance tools have the same option, its name is theirs.

use std::time::Duration;

use chronik_client::producer::Acks;
use chronik_config::{Address, Kind, Value};
use chronik_load::{BatchShape, Compression, ConsumeLoad, ProduceLoad, Rhythm, Until};
use clap::{Args, Subcommand};

use crate::arguments::{NodeArguments, OutputArgument};
use crate::connection::{ConnectionArguments, Failure, Properties};
use crate::produce::arguments::{AcksArgument, Codec};

const TIME_MAX_MS: u64 = 7 * 24 * 3600 * 1000;
const DEFAULT_TIME: Duration = Duration::from_secs(10);
/// Size of the topic that `consume` fills, unless the number of records is given.
const FILL_BYTES: u64 = 256 << 20;

#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Send records, and measure how long their acknowledgements take
    Produce {
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        producing: Producing,
        #[command(flatten)]
        output: OutputArgument,
    },
    /// Read records as fast as possible. Without --topic, a new topic is filled first
    Consume {
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        shape: Shape,
        #[command(flatten)]
        consuming: Consuming,
        #[command(flatten)]
        output: OutputArgument,
    },
    /// Send and read records at the same time, and measure the latency from producer to consumer
    EndToEnd {
        #[command(flatten)]
        at: At,
        #[command(flatten)]
        producing: Producing,
        #[command(flatten)]
        consuming: Consuming,
        #[command(flatten)]
        output: OutputArgument,
    },
}

impl BenchCommand {
    /// Takes the configuration file that was given before the command.
    pub(crate) fn complete(&mut self, before: &mut NodeArguments) {
        let (BenchCommand::Produce { at, .. } | BenchCommand::Consume { at, .. } | BenchCommand::EndToEnd { at, .. }) =
            self;
        at.connection.complete(before);
    }
}

/// The clusters and the topic, and the length of a run.
#[derive(Debug, Args)]
pub(crate) struct At {
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
    /// Brokers of a second cluster. Both clusters get the same load in turns, and the ratio of their results is printed
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', value_parser = address)]
    pub(crate) against: Vec<String>,
    /// Client properties for the connection to the second cluster [default: those of the first]
    #[arg(long, value_name = "FILE", requires = "against")]
    pub(crate) against_client_config: Option<std::path::PathBuf>,
    /// Number of turns of each cluster [default: 1, with --against 4]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: Option<u32>,
    /// Topic to use. If it does not exist, it is created, and deleted at the end [default: a new topic]
    #[arg(long, value_name = "TOPIC")]
    pub(crate) topic: Option<String>,
    /// Number of partitions of a new topic
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) partitions: u32,
    /// Config of a new topic (repeatable)
    #[arg(long, value_name = "NAME=VALUE", value_parser = setting)]
    pub(crate) topic_config: Vec<(String, String)>,
    /// Number of records of each turn, after the warm-up
    #[arg(long, visible_alias = "num-records", value_name = "N", conflicts_with = "duration")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) records: Option<u64>,
    /// Duration of each turn, after the warm-up [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(crate) duration: Option<Duration>,
    /// Time at the start of each turn that is not measured
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = time)]
    pub(crate) warmup: Duration,
    /// Number of threads for all producers, and for all consumers
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = positive)]
    pub(crate) threads: usize,
}

impl At {
    pub(crate) fn until(&self) -> Until {
        match self.records {
            Some(records) => Until::Records(records),
            None => Until::Time(self.duration.unwrap_or(DEFAULT_TIME)),
        }
    }

    pub(crate) fn rounds(&self) -> u32 {
        self.rounds.unwrap_or(if self.against.is_empty() { 1 } else { 4 })
    }
}

/// Size and form of the records.
#[derive(Debug, Args)]
pub(crate) struct Shape {
    /// Size of a record's value
    #[arg(long, value_name = "BYTES", default_value = "1024", value_parser = size)]
    pub(crate) record_size: usize,
    /// Number of records in a batch
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = positive)]
    pub(crate) batch: usize,
    /// Number of different keys. Each key goes to the partition that Kafka's clients choose for it [default: no keys]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) keys: Option<u64>,
    /// Compression of the batches, which are created once, before the run [default: none]
    #[arg(long, value_enum, value_name = "CODEC")]
    pub(crate) compression: Option<Codec>,
}

impl Shape {
    fn batch(&self, properties: &Properties) -> Result<BatchShape, Failure> {
        let codec = properties.choice(self.compression, "compression.type")?;
        Ok(BatchShape {
            records: self.batch,
            record_bytes: self.record_size,
            keys: self.keys,
            compression: codec.map(Compression::from).unwrap_or_default(),
        })
    }
}

/// The producers and their rate.
#[derive(Debug, Args)]
pub(crate) struct Producing {
    #[command(flatten)]
    pub(crate) shape: Shape,
    /// Total rate of all producers. Latency is then measured from the time at which a batch was due, even if it was sent
    /// later [default: as fast as possible]
    #[arg(long, visible_alias = "throughput", value_name = "RECORDS/S", value_parser = rate)]
    pub(crate) rate: Option<f64>,
    /// Number of producers, each with its own connections
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = positive)]
    pub(crate) producers: usize,
    /// Maximum number of unanswered requests on a producer's connection
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = positive)]
    pub(crate) in_flight: usize,
    /// Replicas that must have a record before the leader acknowledges it [default: all]
    #[arg(long, value_enum, allow_hyphen_values = true)]
    pub(crate) acks: Option<AcksArgument>,
}

impl Producing {
    /// The load of the producers. `acks` and `compression.type` apply where their options are not given.
    pub(crate) fn load(&self, at: &At, properties: &Properties) -> Result<ProduceLoad, Failure> {
        let acks = properties.choice(self.acks, "acks")?;
        Ok(ProduceLoad {
            producers: self.producers,
            in_flight: self.in_flight,
            acks: acks.map(Acks::from).unwrap_or_default() as i16,
            rhythm: self.rate.map_or(Rhythm::Fast, Rhythm::Rate),
            warm_up: at.warmup,
            threads: at.threads,
            ..ProduceLoad::new(self.shape.batch(properties)?, at.until())
        })
    }
}

/// The consumers and the size of their requests.
#[derive(Debug, Args)]
pub(crate) struct Consuming {
    /// Number of consumers in each group, which share the partitions
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = positive)]
    pub(crate) consumers: usize,
    /// Number of groups, each of which reads all records
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = positive)]
    pub(crate) groups: usize,
    /// Maximum size of a fetch response
    #[arg(long, value_name = "BYTES", default_value = "50MiB", value_parser = size)]
    pub(crate) fetch_max_bytes: usize,
    /// Maximum size of the records of one partition in a fetch response
    #[arg(long, value_name = "BYTES", default_value = "1MiB", value_parser = size)]
    pub(crate) max_partition_fetch_bytes: usize,
}

impl Consuming {
    pub(crate) fn load(&self, at: &At) -> ConsumeLoad {
        let bytes = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX).min(i32::MAX as u32);
        ConsumeLoad {
            consumers: self.consumers,
            groups: self.groups,
            max_bytes: bytes(self.fetch_max_bytes),
            partition_max_bytes: bytes(self.max_partition_fetch_bytes),
            warm_up: at.warmup,
            threads: at.threads,
            ..ConsumeLoad::new(at.until())
        }
    }
}

/// The load that fills a new topic before consumers read it.
pub(crate) fn filling(at: &At, shape: &Shape, properties: &Properties) -> Result<ProduceLoad, Failure> {
    let record_bytes = shape.record_size.max(1) as u64;
    let records = at.records.unwrap_or(FILL_BYTES.div_ceil(record_bytes));
    Ok(ProduceLoad::new(shape.batch(properties)?, Until::Records(records)))
}

/// Keeps the name of a listener, which the connection checks against its protocol.
fn address(text: &str) -> Result<String, String> {
    let address = text.split_once("://").map_or(text, |(_, address)| address);
    Address::parse(address.trim(), false).map_err(|mismatch| format!("{}: {}", mismatch.what, mismatch.fix))?;
    Ok(text.trim().to_owned())
}

fn time(text: &str) -> Result<Duration, String> {
    match (Kind::Duration { min_ms: 0, max_ms: TIME_MAX_MS }).parse(text, false) {
        Ok(Value::Duration { ms }) => Ok(Duration::from_millis(ms)),
        Ok(_) => Err("not a time".to_owned()),
        Err(mismatch) => Err(format!("{}: {}", mismatch.what, mismatch.fix)),
    }
}

/// A number of bytes, with or without a unit.
fn size(text: &str) -> Result<usize, String> {
    if let Ok(bytes) = text.parse() {
        return Ok(bytes);
    }
    match (Kind::Bytes { min: 0, max: i32::MAX as u64 }).parse(text, false) {
        Ok(Value::Bytes(bytes)) => Ok(bytes as usize),
        Ok(_) => Err("not a size".to_owned()),
        Err(mismatch) => Err(format!("{}: {}", mismatch.what, mismatch.fix)),
    }
}

fn positive(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|number| *number > 0).ok_or_else(|| "expected a whole number above 0".to_owned())
}

fn rate(text: &str) -> Result<f64, String> {
    let wanted = "expected a number of records per second above 0";
    text.parse().ok().filter(|rate: &f64| rate.is_finite() && *rate > 0.0).ok_or_else(|| wanted.to_owned())
}

fn setting(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').ok_or("expected NAME=VALUE, for example flush.messages=1")?;
    Ok((parts.0.to_owned(), parts.1.to_owned()))
}
