//! `transaction abort`: through the coordinator for a running transaction, by a marker for a hanging one.

use std::time::Duration;

use chronik_client::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use chronik_client::messages::{InitProducerIdRequest, WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use chronik_client::{Cluster, ErrorCode, To, Versions, message};
use chronik_config::{Code, Problem};
use tokio::time::{Instant, sleep};

use super::arguments::AbortArguments;
use super::coordinators::{self, Catalogue, Transaction};
use super::producers::{self, Producer};
use super::{HANGING_COLUMNS, ID_COLUMNS, producer_row, transaction_row};
use crate::broker_error::refusal;
use crate::confirm::confirm;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::{escaped, listed};
use crate::{listing, partitions, print};

const INIT_PRODUCER_ID: Versions = Versions::new(0, 4);
const WRITE_MARKERS: Versions = Versions::new(0, 1);
const ONGOING: &str = "Ongoing";
const PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn by_id(arguments: &AbortArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let (chosen, gap) = Catalogue::load(cluster).await?.select(&arguments.ids)?;
    let transactions = coordinators::describe(cluster, &chosen).await?;
    let open: Vec<&str> =
        transactions.iter().filter(|found| found.state == ONGOING).map(|found| found.id.as_str()).collect();
    let change = format!("abort the open transaction and fence the producer of {}", listed("transactional id", &open));
    confirm(cluster, &change, arguments.yes || arguments.dry_run || open.is_empty()).await?;
    let mut rows = Vec::new();
    for transaction in &transactions {
        let result = match transaction.state == ONGOING {
            false => Ok("not open"),
            true if arguments.dry_run => Ok("would be aborted"),
            true => fence(cluster, transaction).await,
        };
        rows.push((transaction_row(transaction), result));
    }
    let exit = listing::finish(&ID_COLUMNS[..2], rows, arguments.common.output.output);
    Ok(if exit == Exit::Done { super::completeness(gap) } else { exit })
}

/// Takes the id over like a new producer, which aborts its transaction. A later transaction of the id is left alone.
async fn fence(cluster: &Cluster, open: &Transaction) -> Result<&'static str, Failure> {
    let request = message!(InitProducerIdRequest {
        transactional_id: Some(open.id.as_str().into()),
        transaction_timeout_ms: open.timeout_ms,
    });
    let (deadline, mut was_sent) = (Instant::now() + cluster.time_left(), false);
    while Instant::now() + PAUSE < deadline {
        let now = coordinators::describe(cluster, std::slice::from_ref(open)).await?.pop().unwrap_or_default();
        let is_same = now.start_ms == open.start_ms;
        match now.state.as_str() {
            ONGOING if is_same => {
                let asked = cluster
                    .ask(To::Broker(open.coordinator), &request, INIT_PRODUCER_ID, |response| response.error_code);
                let code = asked.await?.error_code;
                if code != 0 && code != ErrorCode::ConcurrentTransactions.code() {
                    return Err(refusal(format!("`{}` was not aborted", escaped(&open.id)), code, None));
                }
                was_sent = true;
            }
            "PrepareAbort" | "PrepareEpochFence" if is_same => {}
            state if was_sent && !(is_same && state.ends_with("Commit")) => return Ok("aborted"),
            _ => return Ok("ended by its producer"),
        }
        sleep(PAUSE).await;
    }
    let problem = Problem::error(Code::Refused, format!("the abort of `{}` has not ended", escaped(&open.id)))
        .why("the coordinator has to write a marker to each partition of the transaction")
        .fix("look for partitions without a leader: chronik-server cluster status");
    Err(Failure::new(problem, Exit::StillRunning))
}

pub(super) async fn hanging(arguments: &AbortArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let mut found = producers::hanging(cluster, &arguments.common.selection, true).await?;
    found
        .producers
        .retain(|producer| arguments.start_offset.is_none_or(|offset| producer.start_offset() == Some(offset)));
    if found.producers.is_empty() && !arguments.hanging {
        let problem = Problem::error(Code::NoTopic, "no such transaction hangs; nothing was changed")
            .why("a transaction that its coordinator knows must be aborted in all of its partitions together")
            .fix("find its id with `chronik-server transaction describe --topic TOPIC`, and abort that id");
        return Err(Failure::new(problem, Exit::NotFound));
    }
    if found.producers.is_empty() {
        print::remark("no transaction hangs");
    } else if !arguments.dry_run && !arguments.yes {
        let places = partitions::named(found.producers.iter().map(|producer| &producer.partition));
        confirm(cluster, &format!("discard the records of the hanging transactions in {places}"), false).await?;
        found.producers = producers::still_open(cluster, &found.producers).await?.producers;
    }
    let mut rows = Vec::new();
    for producer in &found.producers {
        let result = if arguments.dry_run { Ok("would be aborted") } else { write_marker(cluster, producer).await };
        rows.push((producer_row(producer), result));
    }
    let exit = listing::finish(&HANGING_COLUMNS, rows, arguments.common.output.output);
    Ok(if exit == Exit::Done && !found.is_complete { Exit::Incomplete } else { exit })
}

async fn write_marker(cluster: &Cluster, Producer { partition, state }: &Producer) -> Result<&'static str, Failure> {
    let (topic, index) = (partition.0.as_str(), partition.1);
    let marker = message!(WritableTxnMarker {
        producer_id: state.producer_id,
        producer_epoch: state.producer_epoch as i16,
        transaction_result: false,
        topics: vec![message!(WritableTxnMarkerTopic { name: topic.into(), partition_indexes: vec![index] })],
        // Negative if the partition has no marker of this producer yet.
        coordinator_epoch: state.coordinator_epoch.max(0),
    });
    let request = message!(WriteTxnMarkersRequest { markers: vec![marker] });
    let code = |response: &WriteTxnMarkersResponse| {
        let mut results = response.markers.iter().flat_map(|marker| &marker.topics).flat_map(|topic| &topic.partitions);
        results.next().map_or(-1, |result| result.error_code)
    };
    match code(&cluster.ask(To::Leader { topic, partition: index }, &request, WRITE_MARKERS, code).await?) {
        0 => Ok("aborted"),
        code => {
            Err(refusal(format!("the transaction in {} was not aborted", partitions::named([partition])), code, None))
        }
    }
}
