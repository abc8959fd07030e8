//! Arguments of `produce`.

use std::path::PathBuf;

use chronik_client::producer::Acks;
use chronik_client::records::Compression;
use chronik_units::time;
use clap::{Args, ValueEnum};

use super::csv::CsvArguments;
use super::encoding::EncodingArguments;
use crate::arguments::OutputArgument;
use crate::connection::ConnectionArguments;
use crate::record_text::unescape::unescape;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ProduceArguments {
    /// Topic to write to
    pub(crate) topic: String,
    /// Files to read, one record a line; - is standard input [default: -]
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Send this value instead of reading files (repeatable)
    #[arg(short, long, value_name = "TEXT", conflicts_with_all = ["files", "json", "whole", "delimiter"])]
    pub(crate) value: Vec<String>,
    /// Key of every record
    #[arg(short, long, value_name = "TEXT", conflicts_with_all = ["key_separator", "json"])]
    pub(crate) key: Option<String>,
    /// A line holds the key, this text (\t for a tab), and the value
    #[arg(short = 'K', long, value_name = "TEXT", value_parser = unescape, conflicts_with = "json")]
    pub(crate) key_separator: Option<Bytes>,
    /// Header of every record (repeatable); NAME alone has a null value
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = header, conflicts_with = "json")]
    pub(crate) header: Vec<(String, Option<String>)>,
    /// Partition of every record [default: chosen by the key, as Kafka's Java client does]. With --json or --csv, `any`
    /// ignores the partitions that the input names
    #[arg(short, long, value_name = "N", value_parser = partition)]
    pub(crate) partition: Option<Partition>,
    /// Time of every record, e.g. 2026-12-20T10:00:00Z, milliseconds, or -48h [default: now]
    #[arg(short, long, value_name = "TIME", value_parser = time::parse_argument, allow_hyphen_values = true)]
    #[arg(conflicts_with = "json")]
    pub(crate) timestamp: Option<i64>,
    /// Delete a key from a compacted topic: send one record with --key and a null value
    #[arg(long, requires = "key", conflicts_with_all = ["files", "value", "json", "whole", "delimiter", "empty_as_null"])]
    pub(crate) tombstone: bool,
    /// Send empty keys and values as null
    #[arg(short = 'Z', long, conflicts_with = "json")]
    pub(crate) empty_as_null: bool,
    /// Lines are documents as `consume -o json`, `search -o json` and the console's export write them
    #[arg(short = 'J', long, conflicts_with_all = ["whole", "delimiter"])]
    pub(crate) json: bool,
    /// Each file is one record
    #[arg(long, conflicts_with = "delimiter")]
    pub(crate) whole: bool,
    /// Text between records (\0 after `find -print0`), taken exactly [default: the end of a line, as Unix or Windows
    /// write it]
    #[arg(short = 'D', long, value_name = "TEXT", value_parser = unescape)]
    pub(crate) delimiter: Option<Bytes>,
    /// Compression of batches [default: none]
    #[arg(short = 'z', long, value_enum, value_name = "CODEC")]
    pub(crate) compression: Option<Codec>,
    /// Replicas that have a record before it counts as written. With all, a retry never writes a record twice
    /// [default: all]
    #[arg(long, value_enum, allow_hyphen_values = true)]
    pub(crate) acks: Option<AcksArgument>,
    /// No summary at the end
    #[arg(short, long)]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgument,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
    #[command(flatten)]
    pub(crate) encoding: EncodingArguments,
    #[command(flatten)]
    pub(crate) table: CsvArguments,
}

const EXAMPLES: &str = "\
Examples:
  echo hello | chronik-server produce greetings
  chronik-server produce orders -K : orders.txt          lines like `key:value`
  chronik-server produce images --key cat --whole cat.jpg
  chronik-server produce orders --encode orders.jsonl    JSON as Avro, Protobuf or JSON Schema
  chronik-server produce orders --csv orders.csv --key-column id
  chronik-server consume a -e -o json | chronik-server produce b --json";

/// Bytes of an argument; an alias, since clap would take `Vec<u8>` for a list of numbers.
pub(crate) type Bytes = std::sync::Arc<[u8]>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Partition {
    Any,
    Number(i32),
}

pub(crate) fn header(text: &str) -> Result<(String, Option<String>), &'static str> {
    match text.split_once('=') {
        Some((name, value)) => Ok((name.to_owned(), Some(value.to_owned()))),
        // The form of HTTP and of Kafka's console producer would be a name without a value.
        None if text.contains(':') => Err("write NAME=VALUE, with = between name and value"),
        None => Ok((text.to_owned(), None)),
    }
}

fn partition(text: &str) -> Result<Partition, String> {
    match text {
        "any" => Ok(Partition::Any),
        text => match text.parse() {
            Ok(number) if number >= 0 => Ok(Partition::Number(number)),
            _ => Err("the number of a partition is wanted, or `any`".to_owned()),
        },
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Codec {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl From<Codec> for Compression {
    fn from(codec: Codec) -> Compression {
        match codec {
            Codec::None => Compression::None,
            Codec::Gzip => Compression::Gzip,
            Codec::Snappy => Compression::Snappy,
            Codec::Lz4 => Compression::Lz4,
            Codec::Zstd => Compression::Zstd,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum AcksArgument {
    /// Every in-sync replica, or a majority with quorum commit
    #[value(alias = "-1")]
    All,
    /// The leader
    #[value(name = "1")]
    Leader,
    /// None: lost records go unnoticed
    #[value(name = "0")]
    None,
}

impl From<AcksArgument> for Acks {
    fn from(acks: AcksArgument) -> Acks {
        match acks {
            AcksArgument::All => Acks::All,
            AcksArgument::Leader => Acks::Leader,
            AcksArgument::None => Acks::None,
        }
    }
}
