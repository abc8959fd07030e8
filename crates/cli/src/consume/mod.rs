//! `chronik-server consume`: from topics to standard output.
//!
//! ```text
//! leaders ──> Consumer (this thread) ── batches ──> Printer (a thread) ──> standard output
//! ```

pub(crate) mod arguments;
mod decoding;
mod failure;
mod group;
mod last;
mod output;
mod range;
mod topics;

use std::collections::BTreeMap;
use std::io::IsTerminal;

use chronik_client::Cluster;
use chronik_client::consumer::{Consumer, Cursor, Isolation};
use chronik_operations::position::Position;
use chronik_units::time::is_like_time;

use crate::arguments::OldFlags;
use crate::connection::{Failure, Session};
use crate::exit::Exit;
use crate::interrupt::interrupted;
use crate::print;
use crate::record_text::consume::decode::Decoder;
use crate::record_text::consume::printer::Ended;
use crate::schema_client::Registry;
use crate::text::escaped;
use arguments::{ConsumeArguments, IsolationLevel};
use output::{Copied, Output};
use range::{Partition, Range, Wanted};

pub(crate) fn run(arguments: &ConsumeArguments, old: &OldFlags) -> Exit {
    arguments.connection.run(old, async |session| {
        tokio::select! {
            outcome = decode_and_consume(arguments, &session, old) => outcome,
            // A group is left before the command ends.
            _ = interrupted(), if arguments.group.is_none() => Ok(Exit::Interrupted),
        }
    })
}

async fn decode_and_consume(arguments: &ConsumeArguments, session: &Session, old: &OldFlags) -> Result<Exit, Failure> {
    if !arguments.decode && !arguments.decode_key {
        return consume(arguments, session, None).await;
    }
    let connection = &arguments.connection;
    let client = arguments.http.client(session, &connection.brokers, connection.config.as_ref(), old).await?;
    let work = async |decoder| consume(arguments, session, Some(decoder)).await;
    decoding::with_decoder(arguments, Registry::new(client), work).await
}

async fn consume(arguments: &ConsumeArguments, session: &Session, decoder: Option<Decoder>) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let topics = topics::find(cluster, &arguments.topic).await?;
    let partitions = topics::partitions(&topics, &arguments.partition)?;
    let isolation = isolation(arguments, session)?;
    cluster.lift_deadline();
    match (&arguments.group, arguments.last) {
        (Some(group), _) => group::consume(arguments, cluster, group, &topics, isolation, decoder).await,
        (None, Some(count)) => print_last(arguments, cluster, &partitions, isolation, count, decoder).await,
        (None, None) => {
            let ranges = range::ranges(cluster, &partitions, wanted(arguments)).await?;
            ranges.iter().for_each(|(partition, range)| warn(partition, range));
            let is_short = ranges.values().any(|range| range.short_of.is_some());
            let mut consumer = Consumer::new(cluster, isolation, cursors(ranges));
            let mut output = Output::start(arguments, decoder)?;
            let ended = match output.copy(&mut consumer).await? {
                Copied::All => output.finish().await,
                Copied::Ended(ended) => ended,
            };
            failure::of_end(ended, is_short)
        }
    }
}

async fn print_last(
    arguments: &ConsumeArguments,
    cluster: &Cluster,
    partitions: &[Partition],
    isolation: Isolation,
    count: usize,
    decoder: Option<Decoder>,
) -> Result<Exit, Failure> {
    let lines = arguments.lines(std::io::stdout().is_terminal(), decoder);
    let Some(last) = last::last(cluster, partitions, lines, isolation, count).await? else {
        return failure::of_end(Ended::Registry, false);
    };
    print::bytes_out(&last.concat()).map_or_else(|error| Err(failure::of_output(&error)), |()| Ok(Exit::Done))
}

fn wanted(arguments: &ConsumeArguments) -> Wanted {
    let range = arguments.from.unwrap_or_default();
    Wanted { from: range.from.unwrap_or(Position::Start), to: range.to, stops_at_end: arguments.exit }
}

/// Says where the log of a partition does not hold an offset that was asked for.
fn warn((topic, partition): &Partition, range: &Range) {
    let name = format!("partition {partition} of topic `{}`", escaped(topic));
    let Range { from, until, missed, short_of } = *range;
    // Where reading begins at the end of the log, the second warning says it all.
    if let Some(missed) = missed.filter(|_| short_of.is_none() || until != Some(from)) {
        let hint = if missed > from && is_like_time(missed) {
            format!(". A time begins with @: @{missed}")
        } else {
            String::new()
        };
        print::remark(&format!("warning: {name} does not hold offset {missed}; reading begins at {from}{hint}"));
    }
    if let (Some(end), Some(wanted)) = (until, short_of) {
        print::remark(&format!(
            "warning: {name} ends at offset {end}, before the requested end {wanted}; to wait for new records, omit the end: --from {from}:"
        ));
    }
}

fn cursors(ranges: BTreeMap<Partition, Range>) -> Vec<Cursor> {
    let cursor = |((topic, partition), range): (Partition, Range)| {
        Cursor::new(topic.as_str().into(), partition, range.from, range.until)
    };
    ranges.into_iter().map(cursor).collect()
}

fn isolation(arguments: &ConsumeArguments, session: &Session) -> Result<Isolation, Failure> {
    let option = arguments.uncommitted.then_some(IsolationLevel::ReadUncommitted);
    Ok(match session.properties.choice(option, "isolation.level")? {
        Some(IsolationLevel::ReadUncommitted) => Isolation::Uncommitted,
        Some(IsolationLevel::ReadCommitted) | None => Isolation::Committed,
    })
}
