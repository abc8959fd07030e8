//! `transaction`: lists, describes and aborts transactions, by Kafka's own APIs.

mod abort;
pub(crate) mod arguments;
mod hidden;
mod producers;

use std::collections::BTreeMap;

use chronik_client::Cluster;
use chronik_config::{Code, Problem};
use chronik_operations::OperationError;
use chronik_operations::patterns::Patterns;
use chronik_operations::transactions as coordinators;
use chronik_units::time::rfc3339;
use serde_json::{Value as Json, json};

use crate::arguments::OldFlags;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::{listing, print};
use arguments::{AbortArguments, Common, DescribeArguments, ListArguments, TransactionCommand};
use coordinators::{Catalogue, Transaction};
use producers::Producer;

const ID_COLUMNS: [(&str, &str); 4] = [
    ("TRANSACTIONAL ID", "transactional_id"),
    ("PRODUCER", "producer_id"),
    ("STATE", "state"),
    ("COORDINATOR", "coordinator"),
];
const DETAIL_COLUMNS: [(&str, &str); 4] = [
    ("EPOCH", "producer_epoch"),
    ("STARTED", "start_time"),
    ("TIMEOUT MS", "timeout_ms"),
    ("PARTITIONS", "partitions"),
];
const HANGING_COLUMNS: [(&str, &str); 6] = [
    ("TOPIC", "topic"),
    ("PARTITION", "partition"),
    ("PRODUCER", "producer_id"),
    ("EPOCH", "producer_epoch"),
    ("START OFFSET", "start_offset"),
    ("LAST RECORD", "last_timestamp"),
];

pub(crate) fn run(command: &TransactionCommand, old: &OldFlags) -> Exit {
    let (TransactionCommand::List(ListArguments { common, .. })
    | TransactionCommand::Describe(DescribeArguments { common, .. })
    | TransactionCommand::Abort(AbortArguments { common, .. })) = command;
    if matches!(command, TransactionCommand::List(arguments) if !arguments.hanging) && common.selection.topic.is_some()
    {
        let problem = Problem::error(Code::Argument, "--topic needs --hanging here")
            .fix("for all producers of a topic: chronik-server transaction describe --topic TOPIC");
        return Failure::new(problem, Exit::Usage).print();
    }
    common.connection.run(old, async |session| {
        let cluster = &session.cluster;
        match command {
            TransactionCommand::List(arguments) if arguments.hanging => list_hanging(common, cluster).await,
            TransactionCommand::List(arguments) => list(arguments, cluster).await,
            TransactionCommand::Describe(arguments) if arguments.ids.is_empty() => {
                describe_producers(common, cluster).await
            }
            TransactionCommand::Describe(arguments) => describe(arguments, cluster).await,
            TransactionCommand::Abort(arguments) if arguments.ids.is_empty() => {
                abort::hanging(arguments, cluster).await
            }
            TransactionCommand::Abort(arguments) => abort::by_id(arguments, cluster).await,
        }
    })
}

async fn list(arguments: &ListArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let Catalogue { transactions, gap } = Catalogue::load(cluster).await?;
    let chosen = Patterns::new(&arguments.ids).choose(transactions.keys().cloned(), |_| false);
    let has_state = |found: &&Transaction| {
        arguments.state.is_empty() || arguments.state.iter().any(|state| state.eq_ignore_ascii_case(&found.state))
    };
    let rows = chosen.names.iter().map(|id| &transactions[id]).filter(has_state).map(transaction_row);
    listing::print(&ID_COLUMNS, rows.collect(), arguments.common.output.output);
    Ok(completeness(gap))
}

async fn list_hanging(common: &Common, cluster: &Cluster) -> Result<Exit, Failure> {
    let found = producers::hanging(cluster, &common.selection, false).await?;
    listing::print(&HANGING_COLUMNS, found.producers.iter().map(producer_row).collect(), common.output.output);
    Ok(if found.is_complete { Exit::Done } else { Exit::Incomplete })
}

async fn describe(arguments: &DescribeArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let (chosen, gap) = Catalogue::load(cluster).await?.select(&arguments.ids)?;
    let rows = coordinators::describe(cluster, &chosen).await?.into_iter().map(|transaction| {
        let mut row = transaction_row(&transaction);
        row["producer_epoch"] = transaction.producer_epoch.into();
        row["start_time"] = time(transaction.start_ms);
        row["timeout_ms"] = transaction.timeout_ms.into();
        row["partitions"] = transaction.partitions.iter().map(|(topic, index)| format!("{topic}-{index}")).collect();
        row
    });
    listing::print(&[ID_COLUMNS, DETAIL_COLUMNS].concat(), rows.collect(), arguments.common.output.output);
    Ok(completeness(gap))
}

async fn describe_producers(common: &Common, cluster: &Cluster) -> Result<Exit, Failure> {
    let found = producers::all(cluster, &common.selection).await?;
    let Catalogue { transactions, gap } = Catalogue::load(cluster).await?;
    let ids: BTreeMap<i64, &String> = transactions.values().map(|known| (known.producer_id, &known.id)).collect();
    let rows = found.producers.iter().map(|producer| {
        let mut row = producer_row(producer);
        row["transactional_id"] = json!(ids.get(&producer.state.producer_id));
        row
    });
    listing::print(&[&HANGING_COLUMNS[..], &ID_COLUMNS[..1]].concat(), rows.collect(), common.output.output);
    let exit = completeness(gap);
    Ok(if found.is_complete { exit } else { Exit::Incomplete })
}

/// Warns of coordinators that were not asked.
fn completeness(gap: Option<OperationError>) -> Exit {
    let Some(gap) = gap else { return Exit::Done };
    print::remark(&format!("warning: transactional ids may be missing: {}", gap.summary()));
    Exit::Incomplete
}

fn transaction_row(Transaction { id, producer_id, state, coordinator, .. }: &Transaction) -> Json {
    json!({"transactional_id": id, "producer_id": producer_id, "state": state, "coordinator": coordinator})
}

fn producer_row(producer: &Producer) -> Json {
    json!({
        "topic": producer.partition.0,
        "partition": producer.partition.1,
        "producer_id": producer.state.producer_id,
        "producer_epoch": producer.state.producer_epoch,
        "start_offset": producer.start_offset(),
        "last_sequence": producer.state.last_sequence,
        "last_timestamp": time(producer.state.last_timestamp),
    })
}

fn time(timestamp_ms: i64) -> Json {
    (timestamp_ms >= 0).then(|| rfc3339(timestamp_ms)).into()
}
