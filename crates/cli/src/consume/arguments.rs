//! Arguments of `consume`.

use chronik_operations::position::PositionRange;
use clap::{Args, ValueEnum};

use crate::connection::ConnectionArguments;
use crate::http_client::HttpArguments;
use crate::record_text::consume::decode::Decoder;
use crate::record_text::consume::format::{Format, Style};
use crate::record_text::consume::lines::Lines;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ConsumeArguments {
    /// Topics to read; 'orders*' reads all that match
    #[arg(required = true)]
    pub(crate) topic: Vec<String>,
    /// Where to begin in each partition, and after a colon where to end: start, end, 100 (an offset), +10, -10 (before the
    /// end), @2026-12-20, @2026-12-20T10:00:00Z, @1797785738000, @-48h [default: start]
    #[arg(long, visible_alias = "offset", value_name = "FROM[:TO]", allow_hyphen_values = true)]
    pub(crate) from: Option<PositionRange>,
    /// Stop at the end of each partition, as it is now, instead of waiting for new records
    #[arg(short, long)]
    pub(crate) exit: bool,
    /// Stop after so many records
    #[arg(short, long, visible_alias = "max-messages", value_name = "N")]
    pub(crate) num: Option<u64>,
    /// Read the last N records, by their time, of all partitions together, and stop
    #[arg(long, visible_alias = "tail", value_name = "N", conflicts_with_all = ["from", "num", "group"])]
    pub(crate) last: Option<usize>,
    /// Read only these partitions
    #[arg(short, long, value_name = "N,…", value_delimiter = ',', conflicts_with = "group")]
    pub(crate) partition: Vec<i32>,
    /// Join this consumer group: its members share the partitions, and begin where the group stopped; --from is for
    /// partitions where it has not begun
    #[arg(short, long)]
    pub(crate) group: Option<String>,
    /// Only records with this key
    #[arg(short, long, value_name = "TEXT")]
    pub(crate) key: Option<String>,
    /// Only records with this text in their value
    #[arg(long, value_name = "TEXT")]
    pub(crate) grep: Option<String>,
    /// Format of a record: %t topic, %p partition, %o offset, %k key, %v value, %h headers, %d time, %T time in ms, %K and
    /// %S lengths of key and value, %%, \n \t \0 \xNN
    #[arg(short, long, conflicts_with = "output")]
    pub(crate) format: Option<Format>,
    /// text prints values, json one document a line, which `produce --json` reads
    #[arg(short, long, value_enum, default_value_t = RecordOutput::Text)]
    pub(crate) output: RecordOutput,
    /// Print to a pipe as to a terminal: integer keys and headers as numbers, and JSON's escapes as letters and lines
    #[arg(long)]
    pub(crate) legible: bool,
    /// Text for null keys and values [default: nothing]
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(crate) null: String,
    /// Also records of transactions that are open or were aborted
    #[arg(long)]
    pub(crate) uncommitted: bool,
    /// Print values that name a schema of the registry as JSON, and the others as they are. --grep searches that JSON
    #[arg(long)]
    pub(crate) decode: bool,
    /// The same for keys. --key is compared with that JSON
    #[arg(long)]
    pub(crate) decode_key: bool,
    #[command(flatten)]
    pub(crate) http: HttpArguments,
    /// Does nothing, as this is the default; from kafka-console-consumer
    #[arg(long, hide = true, conflicts_with = "from")]
    pub(crate) from_beginning: bool,
    /// Stop after this time without a record; from kafka-console-consumer
    #[arg(long, hide = true, conflicts_with = "last")]
    pub(crate) timeout_ms: Option<u64>,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}

const EXAMPLES: &str = "\
Examples:
  chronik-server consume orders                           from the start, and on and on
  chronik-server consume orders --last 10
  chronik-server consume orders --from @-1h -e -f '%d %k %v\\n'
  chronik-server consume orders --decode                  Avro, Protobuf or JSON Schema as JSON
  chronik-server consume orders -e -o json | jq .value";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RecordOutput {
    Text,
    #[value(alias = "ndjson")]
    Json,
}

/// The values of Kafka's `isolation.level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(super) enum IsolationLevel {
    ReadCommitted,
    ReadUncommitted,
}

impl ConsumeArguments {
    /// Returns the filter and the format that the arguments ask for.
    pub(super) fn lines(&self, is_terminal: bool, decoder: Option<Decoder>) -> Lines {
        let format = match (&self.format, self.output) {
            (Some(format), _) => Some(format.clone()),
            (None, RecordOutput::Text) => Some(Format::values()),
            (None, RecordOutput::Json) => None,
        };
        let is_terminal = is_terminal || self.legible;
        Lines::new(format, Style { is_terminal, null: self.null.clone() }, self.key.as_deref(), self.grep.as_deref())
            .with_decoder(decoder)
    }
}
