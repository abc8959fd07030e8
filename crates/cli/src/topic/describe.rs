//! `topic describe`: partitions with leaders, replicas and offsets, and configs. The number of requests does not depend on
//! the number of topics.

use std::collections::BTreeMap;

use chronik_client::{Cluster, ListedOffset, OffsetQuery, Partition, Topic};
use chronik_operations::topics::named::select;
use serde_json::{Value as Json, json};
use tokio::time::Duration;

use super::arguments::DescribeArguments;
use super::configs::{self, Config, Source};
use crate::arguments::StatusOutput;
use crate::connection::Failure;
use crate::evidence;
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::text::{counted, escaped};

/// Offsets of partitions without a leader are left out rather than waited for.
const OFFSETS_WITHIN: Duration = Duration::from_secs(3);

/// The description of one topic.
struct Described {
    topic: Topic,
    configs: Vec<Config>,
    /// First offset and end of each partition, in their order.
    offsets: Vec<(Option<i64>, Option<i64>)>,
}

pub(super) async fn run(arguments: &DescribeArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let selected = select(cluster, &arguments.topics).await?;
    let topics = describe(cluster, selected.topics).await?;
    match arguments.output.output.document() {
        Some(output) => print::document(&topics.iter().map(json_of).collect(), output),
        None => {
            let is_wide = arguments.output.output == StatusOutput::Wide;
            let texts: Vec<String> = topics.iter().map(|topic| text(topic, is_wide)).collect();
            print::out(&texts.join("\n"));
        }
    }
    let unknown = topics.iter().flat_map(|Described { topic, offsets, .. }| {
        let partitions = topic.partitions.iter().zip(offsets).filter(|(_, (first, end))| first.and(*end).is_none());
        partitions.map(|(partition, _)| (topic.name.clone(), partition.index))
    });
    let completeness = evidence::unanswered("the offsets are", unknown);
    let exits: Vec<Exit> = selected.missing.into_iter().map(|(_, failure)| Failure::from(failure).print()).collect();
    Ok(match exits.first() {
        None => completeness,
        Some(exit) if topics.is_empty() => *exit,
        Some(_) => Exit::Partly,
    })
}

async fn describe(cluster: &Cluster, topics: Vec<Topic>) -> Result<Vec<Described>, Failure> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let offsets_at = |query: OffsetQuery| {
        let partitions = topics.iter().flat_map(|topic| {
            let with_leader = topic.partitions.iter().filter(|partition| partition.leader.is_some());
            with_leader.map(move |partition| ((topic.name.clone(), partition.index), query))
        });
        let (cluster, wanted) = (cluster.with_total_timeout(OFFSETS_WITHIN), partitions.collect::<BTreeMap<_, _>>());
        async move { cluster.offsets(wanted).await }
    };
    let names = topics.iter().map(|topic| topic.name.as_str());
    let (configs, first, end) = tokio::join!(
        configs::describe(cluster, names, None),
        offsets_at(OffsetQuery::EARLIEST),
        offsets_at(OffsetQuery::LATEST),
    );
    let mut configs = configs?;
    let offset = |offsets: &BTreeMap<(String, i32), Result<ListedOffset, _>>, topic: &Topic, partition: &Partition| {
        offsets.get(&(topic.name.clone(), partition.index))?.as_ref().ok()?.offset
    };
    let described = topics.iter().map(|topic| Described {
        configs: configs.remove(&topic.name).unwrap_or_default(),
        offsets: topic
            .partitions
            .iter()
            .map(|partition| (offset(&first, topic, partition), offset(&end, topic, partition)))
            .collect(),
        topic: topic.clone(),
    });
    Ok(described.collect())
}

fn text(described: &Described, is_wide: bool) -> String {
    let topic = &described.topic;
    let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or_default();
    let internal = if topic.is_internal { ", internal" } else { "" };
    let mut text = format!(
        "{}  {}, {}{internal}\n\n",
        escaped(&topic.name),
        counted(topic.partitions.len(), "partition"),
        counted(replicas, "replica"),
    );
    let shown: Vec<&Config> =
        described.configs.iter().filter(|config| is_wide || config.source == Source::Topic).collect();
    if !shown.is_empty() {
        text.push_str(&configs_table(&shown));
        text.push('\n');
    }
    text + &partitions_table(described, is_wide)
}

fn configs_table(configs: &[&Config]) -> String {
    let rows = configs.iter().map(|config| {
        let value = config.value.as_deref().map_or_else(|| "(secret)".to_owned(), escaped);
        vec![config.name.clone(), value, config.source.name().to_owned()]
    });
    let columns = [Column::left("CONFIG"), Column::left("VALUE"), Column::left("SOURCE")];
    print::aligned(&columns, &rows.collect::<Vec<_>>())
}

fn partitions_table(described: &Described, is_wide: bool) -> String {
    let mut columns = vec![
        Column::right("PARTITION"),
        Column::right("LEADER"),
        Column::left("REPLICAS"),
        Column::left("ISR"),
        Column::right("START"),
        Column::right("END"),
    ];
    if is_wide {
        columns.extend([Column::right("EPOCH"), Column::left("OFFLINE")]);
    }
    let number = |number: Option<i64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
    let rows = described.topic.partitions.iter().zip(&described.offsets).map(|(partition, (first, end))| {
        let leader = partition.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string());
        let mut row = vec![partition.index.to_string(), leader, ids(&partition.replicas), ids(&partition.isr)];
        row.extend([number(*first), number(*end)]);
        if is_wide {
            row.extend([number(known_epoch(partition)), ids(&partition.offline)]);
        }
        row
    });
    print::aligned(&columns, &rows.collect::<Vec<_>>())
}

fn ids(brokers: &[i32]) -> String {
    match brokers {
        [] => "-".to_owned(),
        brokers => brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
    }
}

fn known_epoch(partition: &Partition) -> Option<i64> {
    (partition.leader_epoch >= 0).then_some(partition.leader_epoch.into())
}

fn json_of(described: &Described) -> Json {
    let topic = &described.topic;
    let partitions = topic.partitions.iter().zip(&described.offsets).map(|(partition, (first, end))| {
        json!({
            "partition": partition.index,
            "leader": partition.leader,
            "leader_epoch": known_epoch(partition),
            "replicas": partition.replicas,
            "isr": partition.isr,
            "offline_replicas": partition.offline,
            "start_offset": first,
            "end_offset": end,
        })
    });
    let configs = described
        .configs
        .iter()
        .map(|config| (config.name.clone(), json!({ "value": config.value, "source": config.source.name() })));
    json!({
        "name": topic.name,
        "is_internal": topic.is_internal,
        "partitions": partitions.collect::<Vec<_>>(),
        "configs": configs.collect::<serde_json::Map<_, _>>(),
    })
}
