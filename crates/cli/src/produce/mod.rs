//! `chronik-server produce`: from files, standard input or arguments to a topic.
//!
//! ```text
//! Reader (a thread) ── batches ──> Producer (this thread) ──> leaders
//! ```

pub(crate) mod arguments;
mod csv;
mod encoding;
mod failure;
mod plan;
mod summary;
pub(crate) mod topic;

use std::path::PathBuf;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use chronik_client::producer::Producer;
use tokio::sync::{mpsc, oneshot};

use crate::arguments::OldFlags;
use crate::connection::{Failure, Session};
use crate::exit::Exit;
use crate::interrupt::interrupted;
use crate::print;
use crate::record_text::encode::Encoders;
use crate::record_text::produce::batches::Batches;
use crate::record_text::produce::reader::{Reader, Sink};
use crate::record_text::produce::warnings::Warnings;
use crate::schema_client::Registry;
use arguments::ProduceArguments;
use plan::Plan;
use summary::Summary;

/// Largest batch that is built, in bytes; Kafka's own limit for a topic, unless it has another, is a little more.
const BATCH_BYTES_MAX: usize = 1_000_000;
/// Batches between the threads: one that is sent next, and one that is built meanwhile.
const BATCHES_AHEAD: usize = 4;

pub(crate) fn run(arguments: &ProduceArguments, old: &OldFlags) -> Exit {
    arguments.connection.run(old, async |session| produce(arguments, session, old).await)
}

async fn produce(arguments: &ProduceArguments, session: Session, old: &OldFlags) -> Result<Exit, Failure> {
    let plan = Plan::of(arguments, &session.properties)?;
    // Before the topic is created, so that a wrong subject changes nothing.
    let encoders = encoders(arguments, &session, old).await?;
    let cluster = &session.cluster;
    let topic = topic::find_or_create(cluster, &arguments.topic).await?;
    let partition = plan.partition(&topic)?;
    let topic_bytes_max = topic::batch_bytes_max(cluster, &topic.name).await;
    let mut producer = Producer::new(cluster, &topic.name, plan.acks).await?;
    cluster.lift_deadline();
    // Compression may add a little to what cannot be compressed.
    let batch_bytes_max = topic_bytes_max.map_or(BATCH_BYTES_MAX, |limit| (limit / 100 * 98).min(BATCH_BYTES_MAX));
    let (sender, mut receiver) = mpsc::channel(BATCHES_AHEAD);
    let partitions = topic.partitions.len();
    let batches = Batches::new(partitions, plan.compression, batch_bytes_max, any_number(), sender);
    let files = plan.files().to_vec();
    let reader = Reader {
        source: plan.source,
        shape: plan.shape,
        encoders,
        partition,
        ignores_partitions: plan.ignores_partitions,
        partitions,
        sink: Sink { batches, bytes: 0 },
        warnings: warnings(files.clone()),
    };
    let (done, read) = oneshot::channel();
    // Never joined: it may wait for a terminal for ever.
    std::thread::spawn(move || done.send(reader.run()));
    let start = Instant::now();
    let outcome = tokio::select! {
        outcome = producer.run(&mut receiver) => match outcome {
            Ok(()) => match read.await {
                Ok(Ok(bytes)) => Outcome::Done { bytes },
                Ok(Err(error)) => Outcome::Failed(failure::of_input(&error, &files)),
                Err(_) => Outcome::Failed(failure::of_thread()),
            },
            Err(error) => Outcome::Failed(failure::of_producer(&error, &files, topic_bytes_max)),
        },
        _ = interrupted() => Outcome::Interrupted,
    };
    let reason = match &outcome {
        Outcome::Done { .. } => None,
        Outcome::Failed(failure) => Some(failure.problem.what.as_str()),
        Outcome::Interrupted => Some("interrupted"),
    };
    let summary = Summary {
        topic: &topic.name,
        acknowledged: producer.acknowledged(),
        bytes: if let Outcome::Done { bytes } = outcome { Some(bytes) } else { None },
        is_csv: arguments.table.csv,
        elapsed: start.elapsed(),
        failure: reason.map(|reason| failure::stopped(reason, producer.resume_at())),
    };
    summary.print(arguments.output.output, arguments.quiet);
    match outcome {
        Outcome::Done { .. } => Ok(Exit::Done),
        Outcome::Failed(failure) => Err(failure::with_progress(failure, &summary, &files)),
        Outcome::Interrupted => {
            let progress = failure::progress(&summary, &files);
            print::remark(&format!("interrupted: {}", progress.as_deref().unwrap_or("no record acknowledged")));
            Ok(Exit::Interrupted)
        }
    }
}

async fn encoders(arguments: &ProduceArguments, session: &Session, old: &OldFlags) -> Result<Encoders, Failure> {
    let ProduceArguments { encoding, connection, topic, .. } = arguments;
    if !encoding.needs_registry() {
        return Ok(Encoders::default());
    }
    let client = encoding.http.client(session, &connection.brokers, connection.config.as_ref(), old).await?;
    encoding.encoders(&Registry::new(client), topic).await
}

fn warnings(files: Vec<PathBuf>) -> Warnings {
    Warnings::new(move |place, text| {
        print::remark(&format!("warning: {}: {text}", print::harmless(&place.text(&files))))
    })
}

/// How writing ended.
enum Outcome {
    /// Everything is acknowledged: so many bytes of keys and values.
    Done {
        bytes: u64,
    },
    Failed(Failure),
    Interrupted,
}

/// Short runs in a row do not all begin with partition 0.
fn any_number() -> usize {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.subsec_micros() as usize)
}
