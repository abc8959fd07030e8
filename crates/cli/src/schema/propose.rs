//! `schema propose`: prints a JSON Schema that describes the latest values of a topic.

use std::ops::ControlFlow;

use chronik_client::consumer::{Consumer, Cursor, Event, Isolation};
use chronik_client::{Cluster, ClusterError, OffsetQuery};
use chronik_config::{Code, Problem};
use chronik_schema::{ConnectSchema, Framed, Proposal};
use chronik_units::text::listed;
use serde_json::Value as Json;

use super::arguments::ProposeArguments;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::{counted, escaped};
use crate::{nearest, print};

/// The values that were read.
#[derive(Default)]
struct Sample {
    proposal: Proposal,
    described: usize,
    left_out: usize,
    /// The place of the first value that was left out, and the reason.
    first_reason: Option<String>,
}

pub(super) async fn propose(arguments: &ProposeArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let topic = escaped(&arguments.topic);
    let cursors = match cursors(arguments, cluster).await {
        Err(ClusterError::UnknownTopic(_)) => return Err(nearest::unknown_topic(cluster, &arguments.topic, "").await),
        other => other?,
    };
    let Sample { proposal, described, left_out, first_reason } = Sample::read(cluster, cursors).await?;
    if described == 0 {
        let why = first_reason.unwrap_or_else(|| "it has no committed values at its latest offsets".to_owned());
        let problem = Problem::error(Code::Data, format!("cannot propose a schema for topic `{topic}`: {why}"));
        return Err(Failure::new(
            problem.fix("produce JSON objects first, or read further back with --last"),
            Exit::Failed,
        ));
    }
    print::out(&format!("{}\n", proposal.text()));
    if let Some(reason) = first_reason {
        print::remark(&format!("warning: {} left out, first {reason}", counted(left_out, "value")));
    }
    if proposal.is_partial() {
        print::remark("warning: the values have more properties than a table has columns; the schema lacks some");
    }
    let open = open_properties("", &serde_json::from_str(&proposal.text()).unwrap_or_default());
    if !open.is_empty() {
        print::remark(&format!(
            "warning: the values give no single type for {}. A table keeps such values as JSON text, strings with their quotes. Add the \
             types now, because the registry takes that for an incompatible change later",
            listed("field", &Vec::from_iter(open.iter().map(String::as_str)))
        ));
    }
    let values = counted(described, "value");
    print::remark(&format!(
        "The schema describes {values}. Review it, then: chronik-server schema register {topic}-value FILE.json"
    ));
    Ok(Exit::Done)
}

/// Returns the paths of the properties and items in a schema that have no type.
fn open_properties(path: &str, schema: &Json) -> Vec<String> {
    let properties = schema["properties"].as_object().into_iter().flatten();
    let within =
        properties.flat_map(|(name, inner)| open_properties(format!("{path}.{name}").trim_start_matches('.'), inner));
    let is_array = schema["type"] == "array" || schema["type"][0] == "array";
    let items = is_array.then(|| open_properties(&format!("{path}[]"), &schema["items"])).into_iter().flatten();
    schema["type"].is_null().then(|| path.to_owned()).into_iter().chain(within).chain(items).collect()
}

async fn cursors(arguments: &ProposeArguments, cluster: &Cluster) -> Result<Vec<Cursor>, ClusterError> {
    let topic = cluster.topic(&arguments.topic).await?;
    let ask = |query| {
        cluster
            .offsets(topic.partitions.iter().map(|partition| ((topic.name.clone(), partition.index), query)).collect())
    };
    let (starts, mut ends) = (ask(OffsetQuery::EARLIEST).await, ask(OffsetQuery::LATEST).await);
    let mut cursors = Vec::new();
    for (partition, start) in starts {
        let end = ends.remove(&partition).transpose()?.and_then(|end| end.offset).unwrap_or(0);
        let from = start?.offset.unwrap_or(0).max(end - i64::from(arguments.last));
        cursors.push(Cursor::new(partition.0.as_str().into(), partition.1, from, Some(end)));
    }
    Ok(cursors)
}

impl Sample {
    async fn read(cluster: &Cluster, cursors: Vec<Cursor>) -> Result<Self, Failure> {
        let (mut sample, mut consumer) = (Self::default(), Consumer::new(cluster, Isolation::Committed, cursors));
        while let Some(event) = consumer.next().await? {
            let Event::Records(fetched) = event else { continue };
            let read = fetched.visit(|record| {
                if let Some(Err(why)) = record.value.map(|value| sample.add(value)) {
                    sample.left_out += 1;
                    sample.first_reason.get_or_insert_with(|| {
                        format!("at offset {} of partition {}: {why}", record.offset, fetched.partition)
                    });
                }
                ControlFlow::Continue(())
            });
            read.map_err(|error| {
                let problem =
                    Problem::error(Code::Broken, print::harmless(&format!("partition {}: {error}", fetched.partition)));
                Failure::new(problem.fix("read only later records, with a smaller --last"), Exit::Failed)
            })?;
        }
        Ok(sample)
    }

    fn add(&mut self, value: &[u8]) -> Result<(), String> {
        if Framed::read(value, None).is_some() {
            return Err("the value is binary, or has a schema ID already".to_owned());
        }
        // A table takes it for a tombstone.
        if ConnectSchema::is_null(value) {
            return Ok(());
        }
        if ConnectSchema::read(value)
            .or_else(|| ConnectSchema::of_prefix(&ConnectSchema::reordered(value)?.0))
            .is_some()
        {
            return Err("the value contains its Kafka Connect schema, which a table uses".to_owned());
        }
        let value = ConnectSchema::schemaless_payload(value).unwrap_or(value);
        self.proposal.add(value).map_err(|error| error.to_string())?;
        self.described += 1;
        Ok(())
    }
}
