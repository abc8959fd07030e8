//! From arguments and Kafka's properties to what is done. Nothing is asked of a broker here.

use std::path::PathBuf;

use chronik_client::Topic;
use chronik_client::producer::Acks;
use chronik_client::records::Compression;
use chronik_config::{Code, Problem};

use super::arguments::{AcksArgument, Codec, Partition, ProduceArguments};
use crate::connection::{Failure, Properties};
use crate::exit::Exit;
use crate::record_text::produce::input::{self, Split};
use crate::record_text::produce::reader::{Format, Source};
use crate::record_text::produce::text::Shape;
use crate::text::{counted, escaped};

pub(super) struct Plan {
    pub(super) source: Source,
    pub(super) shape: Shape,
    pub(super) compression: Compression,
    pub(super) acks: Acks,
    pub(super) ignores_partitions: bool,
    partition: Option<i32>,
}

impl Plan {
    pub(super) fn of(arguments: &ProduceArguments, properties: &Properties) -> Result<Plan, Failure> {
        let compression: Option<Codec> = properties.choice(arguments.compression, "compression.type")?;
        let acks: Option<AcksArgument> = properties.choice(arguments.acks, "acks")?;
        let bytes = |text: &Option<super::arguments::Bytes>| text.as_ref().map(|text| text.to_vec());
        Ok(Plan {
            source: source(arguments),
            shape: Shape {
                key: arguments.key.clone().map(String::into_bytes),
                headers: arguments.header.clone(),
                timestamp_ms: arguments.timestamp,
                key_separator: bytes(&arguments.key_separator),
                empty_is_null: arguments.empty_as_null,
            },
            compression: compression.map(Compression::from).unwrap_or_default(),
            acks: acks.map(Acks::from).unwrap_or_default(),
            ignores_partitions: arguments.partition == Some(Partition::Any),
            partition: match arguments.partition {
                Some(Partition::Number(number)) => Some(number),
                Some(Partition::Any) | None => None,
            },
        })
    }

    /// The files that are read, for errors about them.
    pub(super) fn files(&self) -> &[PathBuf] {
        match &self.source {
            Source::Files { paths, .. } | Source::Tables { paths, .. } => paths,
            Source::Values(_) | Source::Tombstone => &[],
        }
    }

    /// The partition of all records, if the topic has it.
    pub(super) fn partition(&self, topic: &Topic) -> Result<Option<usize>, Failure> {
        let Some(wanted) = self.partition else { return Ok(None) };
        if topic.partitions.iter().any(|partition| partition.index == wanted) {
            return Ok(Some(wanted as usize));
        }
        let (name, partitions) = (escaped(&topic.name), counted(topic.partitions.len(), "partition"));
        let problem = Problem::error(Code::NoTopic, format!("topic `{name}` has no partition {wanted}"))
            .fix(format!("it has {partitions}, the first is 0"));
        Err(Failure::new(problem, Exit::NotFound))
    }
}

fn source(arguments: &ProduceArguments) -> Source {
    if arguments.tombstone {
        return Source::Tombstone;
    }
    if !arguments.value.is_empty() {
        return Source::Values(arguments.value.clone());
    }
    if let Some(options) = arguments.table.options(arguments.empty_as_null) {
        return Source::Tables { paths: input::paths(&arguments.files), options };
    }
    let split = match &arguments.delimiter {
        Some(delimiter) => Split::At(delimiter.to_vec()),
        None if arguments.whole => Split::Whole,
        None => Split::Lines,
    };
    let format = if arguments.json { Format::Json } else { Format::Text };
    Source::Files { paths: input::paths(&arguments.files), split, format }
}
