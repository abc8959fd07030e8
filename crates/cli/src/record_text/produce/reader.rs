//! Reads the input on a thread of its own and hands batches to the producer. The channel between them is short: an input
//! that is larger than memory is read as fast as brokers take it.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use chronik_client::records::Record;

use super::batches::{Batches, Closed};
use super::input::{self, Input, InputError, Split};
use super::place::Place;
use super::text::Shape;
use super::warnings::{self, Warnings};
use crate::record_text::csv::{CsvError, CsvOptions, Table, TableEntry};
use crate::record_text::encode::{Encoder, Encoders};
use crate::record_text::json::Document;

/// Where records come from.
#[derive(Debug)]
pub(crate) enum Source {
    Files {
        paths: Vec<PathBuf>,
        split: Split,
        format: Format,
    },
    /// CSV files with a header each.
    Tables {
        paths: Vec<PathBuf>,
        options: CsvOptions,
    },
    /// Each of them is a line.
    Values(Vec<String>),
    /// One record that deletes its key.
    Tombstone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Text,
    /// Documents as `consume -o json` and the console write them. Empty lines are skipped.
    Json,
}

/// Why reading ended early. What was read before is sent.
#[derive(Debug)]
pub(crate) enum ReadError {
    Input(InputError),
    Line { place: Place, what: String },
    Row { place: Place, what: String, fix: &'static str },
}

pub(crate) struct Reader {
    pub(crate) source: Source,
    pub(crate) shape: Shape,
    pub(crate) encoders: Encoders,
    /// Of all records, unless their key or document chooses another.
    pub(crate) partition: Option<usize>,
    /// Documents go by their keys, whatever partition they name.
    pub(crate) ignores_partitions: bool,
    pub(crate) partitions: usize,
    pub(crate) sink: Sink,
    pub(crate) warnings: Warnings,
}

/// Batches, and the bytes of all keys and values in them.
pub(crate) struct Sink {
    pub(crate) batches: Batches,
    pub(crate) bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Check,
    Send,
}

enum Stop {
    Error(ReadError),
    Closed,
}

impl Reader {
    /// Reads to the end. Returns the bytes of all keys and values.
    pub(crate) fn run(mut self) -> Result<u64, ReadError> {
        let outcome = match std::mem::replace(&mut self.source, Source::Tombstone) {
            Source::Files { paths, split, format } => self.files(&paths, &split, format),
            Source::Tables { paths, options } => self.tables(&paths, &options),
            Source::Values(values) => self.values(&values),
            Source::Tombstone => self.tombstone(),
        };
        match outcome {
            // The producer has its own reason.
            Ok(()) | Err(Stop::Closed) => Ok(self.sink.bytes),
            Err(Stop::Error(error)) => Err(error),
        }
    }

    fn files(&mut self, paths: &[PathBuf], split: &Split, format: Format) -> Result<(), Stop> {
        for (index, path) in paths.iter().enumerate() {
            let mut next = Place::first(index);
            let is_plain = format == Format::Text && *split == Split::Lines && self.shape.key_separator.is_none();
            if is_plain && path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("csv")) {
                self.warnings.give(next, warnings::CSV_AS_LINES);
            }
            let outcome = Input::open(path, split)
                .map_err(|error| Stop::Error(ReadError::Input(error)))
                .and_then(|mut input| self.file(&mut input, &mut next, format));
            self.sink.batches.flush(next.0)?;
            outcome?;
        }
        Ok(())
    }

    fn file(&mut self, input: &mut Input, next: &mut Place, format: Format) -> Result<(), Stop> {
        // Files of JSON lines often end with an empty one.
        let skips_blank_lines = self.encoders.value.is_some() && !self.shape.empty_is_null && !input.is_whole();
        while !input.is_over() {
            let now_ms = now_ms();
            while let Some(line) = input.next() {
                if !(skips_blank_lines && line.trim_ascii().is_empty()) {
                    self.line(line, *next, now_ms, format)?;
                }
                next.0 += 1;
            }
            if !input.is_over() {
                self.sink.batches.linger(next.0, |time| input.is_ready(time))?;
                input.read().map_err(|error| Stop::Error(ReadError::Input(error)))?;
            }
        }
        Ok(())
    }

    /// Checks the files that can be read twice before it sends a row, so that a corrected file can be sent whole.
    fn tables(&mut self, paths: &[PathBuf], options: &CsvOptions) -> Result<(), Stop> {
        for (index, path) in paths.iter().enumerate() {
            // On macOS, /dev/stdin shares its position with standard input.
            let is_stream = path == Path::new("-") || path.starts_with("/dev") || (path.exists() && !path.is_file());
            if !is_stream {
                self.table(path, options, &mut Place::first(index), Pass::Check)?;
            }
        }
        for (index, path) in paths.iter().enumerate() {
            let mut next = Place::first(index);
            let outcome = self.table(path, options, &mut next, Pass::Send);
            self.sink.batches.flush(next.0)?;
            outcome?;
        }
        Ok(())
    }

    fn table(&mut self, path: &Path, options: &CsvOptions, next: &mut Place, pass: Pass) -> Result<(), Stop> {
        let first = *next;
        let refuse =
            |CsvError { line, what, fix }| Stop::Error(ReadError::Row { place: first.at_line(line), what, fix });
        let (file, _) = input::open(path).map_err(|error| Stop::Error(ReadError::Input(error)))?;
        let mut table = Table::open(file, options).map_err(refuse)?;
        for (line, text) in table.warnings.drain(..) {
            self.warnings.give(first.at_line(line), text);
        }
        while let Some((line, entry)) = table.read(&self.encoders).map_err(refuse)? {
            let place = first.at_line(line);
            for (_, text) in table.warnings.drain(..).filter(|_| pass == Pass::Send) {
                self.warnings.give(place, text);
            }
            match entry {
                TableEntry::Record(document) => self.document(&document, place, now_ms(), pass)?,
                _ if pass == Pass::Check => {}
                TableEntry::Missing => self.warnings.give(place, warnings::INCOMPLETE),
                TableEntry::Header => self.warnings.give(place, warnings::REPEATED_HEADER),
            }
            *next = first.at_line(table.line().max(line + 1));
        }
        Ok(())
    }

    fn document(&mut self, document: &Document, place: Place, now_ms: i64, pass: Pass) -> Result<(), Stop> {
        let partition = self.partition_of(document).map_err(|what| Stop::Error(ReadError::Line { place, what }))?;
        if pass == Pass::Check {
            return Ok(());
        }
        self.warnings.watch_order(place, document);
        let mut record = document.record(now_ms);
        record.timestamp_ms = self.shape.timestamp_ms.unwrap_or(record.timestamp_ms);
        record.headers.extend(self.shape.headers());
        Ok(self.sink.add(&record, partition, place)?)
    }

    fn line(&mut self, line: &[u8], place: Place, now_ms: i64, format: Format) -> Result<(), Stop> {
        let refuse = |what| Stop::Error(ReadError::Line { place, what });
        match format {
            // With keys, an empty line cannot be a record.
            Format::Text if line.is_empty() && self.shape.key_separator.is_some() => Ok(()),
            Format::Text if !self.encoders.is_empty() => self.encoded_line(line, place, now_ms),
            Format::Text => {
                if place.line() == 1 && is_exported(line) {
                    self.warnings.give(place, warnings::EXPORT_AS_LINES);
                }
                let record = self.shape.record(line, now_ms).map_err(refuse)?;
                Ok(self.sink.add(&record, self.partition, place)?)
            }
            Format::Json if line.trim_ascii().is_empty() => Ok(()),
            Format::Json => match Document::read(line, &self.encoders) {
                Ok(document) => self.document(&document, place, now_ms, Pass::Send),
                Err(_) if Document::names_missing_records(line) => {
                    self.warnings.give(place, warnings::INCOMPLETE);
                    Ok(())
                }
                Err(what) => Err(refuse(what)),
            },
        }
    }

    fn encoded_line(&mut self, line: &[u8], place: Place, now_ms: i64) -> Result<(), Stop> {
        let refuse = |what| Stop::Error(ReadError::Line { place, what });
        let record = self.shape.record(line, now_ms).map_err(refuse)?;
        let key = encoded(self.encoders.key.as_ref(), "key", record.key).map_err(refuse)?;
        let value = encoded(self.encoders.value.as_ref(), "value", record.value).map_err(refuse)?;
        let record = Record { key: key.as_deref().or(record.key), value: value.as_deref().or(record.value), ..record };
        Ok(self.sink.add(&record, self.partition, place)?)
    }

    fn partition_of(&self, document: &Document) -> Result<Option<usize>, String> {
        let named = document.partition.filter(|_| !self.ignores_partitions && self.partition.is_none());
        match named.map(|partition| partition as usize) {
            Some(partition) if partition >= self.partitions => Err(format!(
                "it names partition {partition}, and the topic has {}; with --partition any its key chooses one",
                self.partitions
            )),
            named => Ok(self.partition.or(named)),
        }
    }

    fn values(&mut self, values: &[String]) -> Result<(), Stop> {
        let now_ms = now_ms();
        for (index, value) in values.iter().enumerate() {
            self.line(value.as_bytes(), Place(Place::first(0).0 + index as u64), now_ms, Format::Text)?;
        }
        Ok(self.sink.batches.flush(Place::first(0).0 + values.len() as u64)?)
    }

    fn tombstone(&mut self) -> Result<(), Stop> {
        let place = Place::first(0);
        let record = self.shape.tombstone(now_ms());
        let key = encoded(self.encoders.key.as_ref(), "key", record.key);
        let key = key.map_err(|what| Stop::Error(ReadError::Line { place, what }))?;
        self.sink.add(&Record { key: key.as_deref().or(record.key), ..record }, self.partition, place)?;
        Ok(self.sink.batches.flush(place.0 + 1)?)
    }
}

impl Sink {
    fn add(&mut self, record: &Record<'_>, partition: Option<usize>, place: Place) -> Result<(), Closed> {
        self.bytes += (record.key.unwrap_or_default().len() + record.value.unwrap_or_default().len()) as u64;
        self.batches.add(record, partition, place.0)
    }
}

impl From<Closed> for Stop {
    fn from(_: Closed) -> Stop {
        Stop::Closed
    }
}

fn is_exported(line: &[u8]) -> bool {
    // A large document would take many times its size when it is parsed.
    line.len() <= 1 << 20 && Document::read(line, &Encoders::default()).is_ok_and(|document| document.origin.is_some())
}

/// Returns none for null, and without an encoder.
fn encoded(encoder: Option<&Encoder>, part: &str, json: Option<&[u8]>) -> Result<Option<Vec<u8>>, String> {
    encoder.zip(json).map(|(encoder, json)| encoder.encode(part, json)).transpose()
}

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}
