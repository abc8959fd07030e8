//! `topic list`: the number of requests does not depend on the number of topics.

use chronik_client::{Cluster, Metadata, Topic, Topics};
use chronik_operations::patterns::Patterns;
use serde_json::{Value as Json, json};

use super::arguments::ListArguments;
use crate::arguments::StatusOutput;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::text::escaped;

pub(super) async fn run(arguments: &ListArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let Metadata { topics: mut found, brokers, .. } = cluster.metadata(Topics::All).await?;
    let is_hidden = |name: &str| !arguments.internal && found.get(name).is_some_and(|topic| topic.is_internal);
    let chosen = Patterns::new(&arguments.topics).choose(found.keys().cloned(), is_hidden);
    let topics: Vec<Topic> = chosen.names.iter().filter_map(|name| found.remove(name)).collect();
    match arguments.output.output.document() {
        Some(output) => print::document(&topics.iter().map(json_of).collect(), output),
        None => print::out(&table(&topics, arguments.output.output == StatusOutput::Wide)),
    }
    let shows_health = arguments.output.output.document().is_some() || arguments.output.output == StatusOutput::Wide;
    if !shows_health || brokers.len() < 2 {
        return Ok(Exit::Done);
    }
    Ok(crate::evidence::confirm_replicas(cluster, topics.iter().flat_map(|topic| &topic.partitions)).await)
}

fn table(topics: &[Topic], is_wide: bool) -> String {
    let mut columns = vec![Column::left("TOPIC"), Column::right("PARTITIONS"), Column::right("REPLICAS")];
    if is_wide {
        columns.extend([Column::right("UNDER-REPLICATED"), Column::right("LEADERLESS"), Column::left("INTERNAL")]);
    }
    let row = |topic: &Topic| {
        let mut row = vec![escaped(&topic.name), topic.partitions.len().to_string(), replicas(topic).to_string()];
        if is_wide {
            row.extend([under_replicated(topic).to_string(), leaderless(topic).to_string()]);
            row.push(if topic.is_internal { "yes" } else { "no" }.to_owned());
        }
        row
    };
    print::aligned(&columns, &topics.iter().map(row).collect::<Vec<_>>())
}

fn json_of(topic: &Topic) -> Json {
    json!({
        "name": topic.name,
        "partitions": topic.partitions.len(),
        "replicas": replicas(topic),
        "under_replicated_partitions": under_replicated(topic),
        "leaderless_partitions": leaderless(topic),
        "is_internal": topic.is_internal,
    })
}

/// The replication factor; of partitions that differ, the highest.
fn replicas(topic: &Topic) -> usize {
    topic.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or_default()
}

fn under_replicated(topic: &Topic) -> usize {
    topic.partitions.iter().filter(|partition| partition.isr.len() < partition.replicas.len()).count()
}

fn leaderless(topic: &Topic) -> usize {
    topic.partitions.iter().filter(|partition| partition.leader.is_none()).count()
}
