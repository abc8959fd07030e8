//! Arguments of `search`.

use std::time::Duration;

use chronik_config::{Kind, Value};
use chronik_units::time;
use clap::{ArgGroup, Args};
use serde_json::{Value as Json, json};

use crate::connection::ConnectionArguments;
use crate::consume::arguments::RecordOutput;
use crate::http_client::HttpArguments;
use crate::record_text::consume::format::Format;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[command(group(ArgGroup::new("summary").multiple(true).conflicts_with_all(["num", "all", "oldest", "follow", "format"])))]
pub(crate) struct SearchArguments {
    /// Topics, separated by commas. 'logs-*' searches all that match, and '*' all that the user may read
    #[arg(value_name = "TOPIC")]
    pub(crate) topics: String,
    /// Words, "phrases", ~"any text", field:value, field:>=100, prefix*, /pattern/, OR, NOT and parentheses [default: every record]
    #[arg(value_name = "QUERY")]
    pub(crate) query: Vec<String>,
    /// Only records from this time on: 2026-12-20, 2026-12-20T10:00:00Z, milliseconds, or -48h (ago)
    #[arg(long, visible_alias = "since", value_name = "TIME", allow_hyphen_values = true, value_parser = time::parse_argument)]
    pub(crate) from: Option<i64>,
    /// Only records before this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time::parse_argument)]
    pub(crate) to: Option<i64>,
    /// Print at most so many hits [default: 20; with --follow, all]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) num: Option<u64>,
    /// Print all hits
    #[arg(short, long, conflicts_with = "num")]
    pub(crate) all: bool,
    /// Print the oldest hits first [default: the newest]
    #[arg(long)]
    pub(crate) oldest: bool,
    /// Print hits as they arrive, until Ctrl-C. With --from, the earlier hits come first
    #[arg(long, conflicts_with_all = ["to", "explain"])]
    pub(crate) follow: bool,
    /// Print the number of hits
    #[arg(long, group = "summary")]
    pub(crate) count: bool,
    /// Print the number of hits over time. --histogram=1h sets the length of a bar
    #[arg(long, group = "summary", value_name = "TIME", num_args = 0..=1, require_equals = true, value_parser = interval)]
    pub(crate) histogram: Option<Option<i64>>,
    /// Print the most frequent values of this field among the hits (repeatable)
    #[arg(long, group = "summary", value_name = "FIELD")]
    pub(crate) facet: Vec<String>,
    /// Print the offset of the first hit in each partition, for `group reset --from-file`
    #[arg(long, conflicts_with_all = ["summary", "num", "all", "oldest", "follow", "format", "explain", "output"])]
    pub(crate) offsets: bool,
    /// Run the search, and print its plan and its cost instead of its result
    #[arg(long, conflicts_with = "format")]
    pub(crate) explain: bool,
    /// Format of a hit, as for `consume` [default: %d  %t/%p@%o  %k  %v\n]
    #[arg(short, long, conflicts_with = "output")]
    pub(crate) format: Option<Format>,
    /// json prints one document for each hit, as `consume` does, or one for a summary
    #[arg(short, long, value_enum, default_value_t = RecordOutput::Text)]
    pub(crate) output: RecordOutput,
    /// Print to a pipe as to a terminal: integer keys and headers as numbers, and JSON's escapes as letters and lines
    #[arg(long)]
    pub(crate) legible: bool,
    /// Print keys and values with a schema as they are stored, so that `produce --json` writes the same bytes
    #[arg(long)]
    pub(crate) no_decode: bool,
    /// Also records of transactions that are open
    #[arg(long)]
    pub(crate) uncommitted: bool,
    #[command(flatten)]
    pub(crate) http: HttpArguments,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}

const EXAMPLES: &str = "\
Examples:
  chronik-server search orders 4711
  chronik-server search 'logs-*' 'level:error \"card declined\"' --from -1h
  chronik-server search orders 'amount:>=100' --histogram --facet status
  chronik-server search '*' timeout --follow";

impl SearchArguments {
    pub(super) fn query(&self) -> String {
        self.query.join(" ")
    }

    pub(super) fn is_summary(&self) -> bool {
        self.count || self.histogram.is_some() || !self.facet.is_empty()
    }

    /// Returns the keys that all requests of this command share.
    pub(super) fn request(&self) -> Json {
        json!({
            "query": self.query(),
            "topics": self.topics.split(',').map(str::trim).collect::<Vec<_>>(),
            "from": self.from,
            "to": self.to,
            "isolation": if self.uncommitted { "read_uncommitted" } else { "read_committed" },
            "highlights": false,
            "explain": self.explain,
        })
    }

    /// Returns the time after which the command stops with the hits that it has.
    pub(super) fn timeout(&self) -> Option<Duration> {
        self.connection.brokers.timeout
    }
}

fn interval(text: &str) -> Result<i64, String> {
    match (Kind::Duration { min_ms: 1, max_ms: 3650 * 86_400_000 }).parse(text, false) {
        Ok(Value::Duration { ms }) => Ok(ms as i64),
        Ok(_) => Err("not a time".to_owned()),
        Err(mismatch) => Err(format!("{}: {}", mismatch.what, mismatch.fix)),
    }
}
