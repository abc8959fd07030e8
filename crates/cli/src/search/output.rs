//! Prints hits in the formats of `consume`.

use std::fs::File;
use std::io::{ErrorKind, IsTerminal, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use chronik_client::records::{Header, Record};
use chronik_config::{Code, Problem};
use chronik_schema::SchemaId;
use serde_json::Value as Json;

use super::arguments::SearchArguments;
use super::pages::{integer, list};
use crate::connection::Failure;
use crate::consume::arguments::RecordOutput;
use crate::exit::Exit;
use crate::record_text::consume::format::Style;
use crate::record_text::consume::lines::Lines;
use crate::record_text::consume::printer;

const DEFAULT_FORMAT: &str = r"%d  %t/%p@%o  %k  %v\n";

pub(super) struct Output {
    lines: Lines,
    decodes: bool,
    /// The default format is for people, also in a pipe.
    shows_integer_keys: bool,
    /// None with `--explain`, which only counts the hits.
    file: Option<File>,
    pub(super) printed: u64,
    /// The hits that are still wanted; 0 also when the reader of a pipe has gone.
    pub(super) left: u64,
}

/// A hit that is ready to be printed.
pub(super) struct Line {
    /// Timestamp, topic, partition and offset: the order of the oldest first.
    pub(super) place: (i64, String, i32, i64),
    pub(super) bytes: Vec<u8>,
}

impl Output {
    pub(super) fn new(arguments: &SearchArguments, wanted: u64) -> Result<Output, Failure> {
        let file = printer::standard_output().map_err(|error| unwritable(&error))?;
        let (format, null) = match (&arguments.format, arguments.output) {
            (Some(format), _) => (Some(format.clone()), ""),
            (None, RecordOutput::Text) => (DEFAULT_FORMAT.parse().ok(), "-"),
            (None, RecordOutput::Json) => (None, ""),
        };
        let lines = Lines::new(
            format,
            Style { is_terminal: file.is_terminal() || arguments.legible, null: null.to_owned() },
            None,
            None,
        );
        let shows_integer_keys = arguments.format.is_none() && arguments.output == RecordOutput::Text;
        Ok(Output {
            lines,
            decodes: !arguments.no_decode,
            shows_integer_keys,
            file: (!arguments.explain).then_some(file),
            printed: 0,
            left: wanted,
        })
    }

    pub(super) fn line(&self, hit: &Json) -> Line {
        let [offset, timestamp_ms, partition] =
            ["offset", "timestamp_ms", "partition"].map(|key| integer(&hit[key]).unwrap_or_default());
        let (topic, partition) = (hit["topic"].as_str().unwrap_or_default(), partition as i32);
        let bytes_of = |data: &Json| bytes_of(data, self.decodes);
        let digits = hit["key"]["integer"].as_str().filter(|_| self.shows_integer_keys);
        let (key, value) = (digits.map(Vec::from).or_else(|| bytes_of(&hit["key"])), bytes_of(&hit["value"]));
        let pairs: Vec<_> =
            list(&hit["headers"]).iter().map(|header| (name_of(header), bytes_of(&header["value"]))).collect();
        let headers = pairs.iter().map(|(key, value)| Header { key, value: value.as_deref() });
        let record =
            Record { offset, timestamp_ms, key: key.as_deref(), value: value.as_deref(), headers: headers.collect() };
        let schema_of = |part: &str| schema_id(&hit[part]["schema"]).filter(|_| self.decodes);
        let mut bytes = Vec::new();
        self.lines.write(&mut bytes, topic, partition, &record, [schema_of("key"), schema_of("value")]);
        Line { place: (timestamp_ms, topic.to_owned(), partition, offset), bytes }
    }

    /// Prints as many of `lines` as are still wanted.
    pub(super) fn print(&mut self, lines: impl Iterator<Item = Line>) -> Result<(), Failure> {
        let mut bytes = Vec::new();
        for line in lines.take(usize::try_from(self.left).unwrap_or(usize::MAX)) {
            bytes.extend_from_slice(&line.bytes);
            (self.printed, self.left) = (self.printed + 1, self.left - 1);
        }
        match self.file.as_mut().map_or(Ok(()), |file| file.write_all(&bytes)) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => self.left = 0,
            written => written.map_err(|error| unwritable(&error))?,
        }
        Ok(())
    }

    /// Whether the reader of a pipe has gone.
    pub(super) fn is_closed(&self) -> bool {
        self.file.as_ref().is_some_and(printer::is_closed)
    }
}

/// Returns the stored bytes, or with `decodes` the JSON of a value with a schema.
fn bytes_of(data: &Json, decodes: bool) -> Option<Vec<u8>> {
    match data["base64"].as_str().filter(|_| !decodes || data["format"] == "binary") {
        Some(stored) => BASE64_STANDARD.decode(stored).ok(),
        None => data["text"].as_str().map(Vec::from),
    }
}

fn name_of(header: &Json) -> Vec<u8> {
    let stored = header["name_base64"].as_str().and_then(|name| BASE64_STANDARD.decode(name).ok());
    stored.unwrap_or_else(|| header["name"].as_str().unwrap_or_default().into())
}

fn schema_id(schema: &Json) -> Option<SchemaId> {
    match schema["guid"].as_str() {
        Some(guid) => guid.parse().ok().map(SchemaId::Guid),
        None => Some(SchemaId::Id(schema["id"].as_i64()?.try_into().ok()?)),
    }
}

fn unwritable(error: &std::io::Error) -> Failure {
    let problem = Problem::error(Code::Output, format!("cannot write to standard output: {error}"));
    Failure::new(problem.fix("look at the disk or the program that reads it"), Exit::Failed)
}
