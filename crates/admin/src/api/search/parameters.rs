//! The parameters of a search, from a JSON body or from the query of a URL.

use std::time::Duration;

use chronik_query::Cursor;
use chronik_search::{Native, PageOptions, Question};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::api::{Problem, Request};

const LIMIT_DEFAULT: u64 = 50;
const FACET_SIZE_DEFAULT: usize = 10;
const FACET_SIZE_MAX: usize = 1000;
/// Each name with a wildcard is compared with every topic.
const TOPIC_NAMES_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 1024;
const BUDGET_MAX: Duration = Duration::from_secs(3);

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Parameters {
    pub(super) query: String,
    pub(super) topics: Vec<String>,
    from: Option<Time>,
    to: Option<Time>,
    pub(super) order: Order,
    pub(super) limit: Option<u64>,
    pub(super) cursor: Option<String>,
    count: Count,
    pub(super) facets: Vec<String>,
    facet_size: Option<usize>,
    histogram: Option<Histogram>,
    pub(super) explain: bool,
    pub(super) fields: bool,
    pub(super) highlights: Option<bool>,
    pub(super) suggest: Option<bool>,
    pub(super) value_bytes_max: Option<usize>,
    budget: Option<Budget>,
    isolation: Isolation,
    pub(super) as_of: Vec<Position>,
    pub(super) at_least: Vec<Position>,
    pub(super) coverage: Coverage,
    pub(super) follow: bool,
    pub(super) rate_max: Option<u32>,
    pub(super) format: Option<Format>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "a time is a string or a number of milliseconds")]
enum Time {
    Milliseconds(i64),
    Text(String),
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Order {
    #[default]
    Newest,
    Oldest,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Count {
    #[default]
    AtLeast,
    Exact,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "`histogram` is true, false or {\"interval_ms\": 60000}")]
enum Histogram {
    Automatic(bool),
    Fixed { interval_ms: std::num::NonZeroU64 },
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Budget {
    time_ms: u64,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Isolation {
    #[default]
    ReadCommitted,
    ReadUncommitted,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Position {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) offset: Offset,
}

/// An offset, which a client writes as a string from 2^53 on.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct Offset(pub(super) i64);

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Coverage {
    #[default]
    Summary,
    Partitions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Format {
    Jsonl,
    Csv,
}

impl Parameters {
    /// Reads the body of a POST, or else the query of the URL. `topic` is that of the path.
    pub(super) fn of(request: &Request, topic: Option<&str>) -> Result<Parameters, Problem> {
        let document = match request.method().as_str() {
            "POST" if !request.query_pairs().is_empty() => {
                return Err(Problem::bad_request("a POST has parameters in its URL")
                    .fix("write them into the body, or use GET"));
            }
            "POST" if request.body().is_empty() => json!({}),
            "POST" => Value::Object(request.json()?),
            _ => of_url(request)?,
        };
        let mut parameters =
            Parameters::deserialize(document).map_err(|error| Problem::bad_request(error.to_string()))?;
        if let Some(topic) = topic {
            refuse(&[("topics", !parameters.topics.is_empty())], "a path that names the topic")?;
            parameters.topics = vec![topic.to_owned()];
        }
        parameters.check()?;
        Ok(parameters)
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.topics.len() > TOPIC_NAMES_MAX {
            return Err(Problem::bad_request(format!("a search names at most {TOPIC_NAMES_MAX} topics"))
                .fix("use a wildcard: `logs-*`"));
        }
        if self.topics.iter().chain(&self.facets).any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(Problem::bad_request(format!(
                "the name of a topic or facet is longer than {NAME_BYTES_MAX} bytes"
            )));
        }
        if !(1..=FACET_SIZE_MAX).contains(&self.facet_size()) {
            return Err(Problem::bad_request(format!("`facet_size` is from 1 to {FACET_SIZE_MAX}")));
        }
        Ok(())
    }

    /// Refuses the parameters that only a page has. `kind` names the kind of request.
    pub(super) fn refuse_those_of_pages(&self, kind: &str) -> Result<(), Problem> {
        let given = [
            ("cursor", self.cursor.is_some()),
            ("count", self.count == Count::Exact),
            ("facets", !self.facets.is_empty()),
            ("histogram", self.histogram_ms().is_some()),
            ("explain", self.explain),
            ("fields", self.fields),
            ("suggest", self.suggest == Some(true)),
            ("budget", self.budget.is_some()),
        ];
        refuse(&given, kind)
    }

    pub(super) fn decoded_cursor(&self) -> Result<Option<Cursor>, Problem> {
        let decoded = self.cursor.as_deref().map(Cursor::decode).transpose();
        decoded.map_err(|error| Problem::new(StatusCode::BAD_REQUEST, "INVALID_CURSOR", error.to_string()))
    }

    /// Returns the search, with relative times counted from `now_ms`.
    pub(super) fn native(&self, now_ms: i64) -> Result<Native, Problem> {
        let time = |name, time: &Option<Time>| time.as_ref().map(|time| time.resolve(name, now_ms)).transpose();
        Ok(Native {
            query: self.query.clone(),
            from_ms: time("from", &self.from)?,
            to_ms: time("to", &self.to)?,
            is_oldest_first: self.order == Order::Oldest,
            limit: self.limit.unwrap_or(LIMIT_DEFAULT).try_into().unwrap_or(u32::MAX),
            count_up_to: if self.count == Count::Exact { u64::MAX } else { 0 },
            facets: self.facets.clone(),
            histogram_ms: self.histogram_ms(),
            lists_fields: self.fields,
        })
    }

    /// Returns the search with another page size, for a request that follows the cursors itself.
    pub(super) fn question(&self, now_ms: i64, limit: u32) -> Result<Question, Problem> {
        Ok(Question::Native(Native { limit, ..self.native(now_ms)? }))
    }

    pub(super) fn options(&self) -> PageOptions {
        let budget = self.budget.as_ref().map_or(BUDGET_MAX, |budget| Duration::from_millis(budget.time_ms));
        let reads_uncommitted = self.isolation == Isolation::ReadUncommitted;
        // A live tail gets the withheld records in a later round.
        PageOptions {
            budget: budget.min(BUDGET_MAX),
            reads_uncommitted,
            lists_withheld: !self.follow,
            ..PageOptions::default()
        }
    }

    /// Returns the length of a bar; 0 if the search chooses it.
    pub(super) fn histogram_ms(&self) -> Option<i64> {
        match self.histogram.as_ref()? {
            Histogram::Automatic(is_wanted) => is_wanted.then_some(0),
            Histogram::Fixed { interval_ms } => Some(interval_ms.get().try_into().unwrap_or(i64::MAX)),
        }
    }

    pub(super) fn facet_size(&self) -> usize {
        self.facet_size.unwrap_or(FACET_SIZE_DEFAULT)
    }
}

impl Time {
    fn resolve(&self, name: &str, now_ms: i64) -> Result<i64, Problem> {
        match self {
            Time::Milliseconds(time_ms) => Ok(*time_ms),
            Time::Text(text) => chronik_units::time::parse(text, now_ms).or(text.parse().ok()).ok_or_else(|| {
                Problem::bad_request(format!("`{name}` is not a time"))
                    .fix("write `-15m`, `2026-12-20`, `2026-12-20T10:00:00Z` or milliseconds since 1970")
            }),
        }
    }
}

impl TryFrom<Value> for Offset {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Offset, &'static str> {
        let offset = value.as_i64().or_else(|| value.as_str()?.parse().ok());
        offset
            .filter(|offset| (0..i64::MAX - 1).contains(offset))
            .map(Offset)
            .ok_or("an offset is a whole number from 0")
    }
}

/// Refuses the first parameter that is given.
pub(super) fn refuse(given: &[(&str, bool)], kind: &str) -> Result<(), Problem> {
    match given.iter().find(|(_, is_given)| *is_given) {
        Some((name, _)) => Err(Problem::bad_request(format!("`{name}` does not apply to {kind}")).fix("leave it out")),
        None => Ok(()),
    }
}

/// Returns the body that means the same as the query of the URL.
fn of_url(request: &Request) -> Result<Value, Problem> {
    let (mut body, mut topics, mut facets) = (Map::new(), Vec::new(), Vec::new());
    for (name, text) in request.query_pairs() {
        let (name, text) = (name.as_str(), text.as_str());
        let number =
            || text.parse::<u64>().map_err(|_| Problem::bad_request(format!("`{name}` is not a whole number from 0")));
        let flag = || match text {
            "" | "true" | "false" => Ok(text != "false"),
            _ => Err(Problem::bad_request(format!("`{name}` is true or false"))),
        };
        let (key, value): (&str, Value) = match name {
            "topic" => {
                topics.extend(text.split(','));
                continue;
            }
            "facet" => {
                facets.push(text);
                continue;
            }
            "q" => ("query", text.into()),
            "since" if chronik_units::quantity::duration_ms(text).is_some() => ("from", format!("-{text}").into()),
            "since" => ("from", text.into()),
            "from" | "to" | "order" | "cursor" | "count" | "isolation" | "coverage" | "format" => (name, text.into()),
            "limit" | "facet_size" | "value_bytes_max" | "rate_max" => (name, number()?.into()),
            "explain" | "fields" | "highlights" | "suggest" | "follow" => (name, flag()?.into()),
            "histogram" if flag().is_ok() => (name, flag()?.into()),
            "histogram" => (name, json!({"interval_ms": number()?})),
            "budget_ms" => ("budget", json!({"time_ms": number()?})),
            _ => {
                return Err(Problem::bad_request(format!("there is no parameter `{name}`"))
                    .fix("the query is `q`, and a topic is `topic`"));
            }
        };
        if body.insert(key.to_owned(), value).is_some() {
            return Err(Problem::bad_request(format!("`{name}` is given twice")));
        }
    }
    body.extend([("topics".to_owned(), topics.into()), ("facets".to_owned(), facets.into())]);
    Ok(body.into())
}
