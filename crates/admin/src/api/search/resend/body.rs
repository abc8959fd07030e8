//! The body of a request to send records again.

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::api::Problem;
use crate::api::produce::present;
use crate::api::search::parameters::{Position, refuse};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Body {
    pub(super) record: Option<Position>,
    pub(super) topics: Vec<String>,
    pub(super) query: String,
    pub(super) from: Value,
    pub(super) to: Value,
    pub(super) to_topic: Option<String>,
    pub(super) to_origin: bool,
    pub(super) to_partition: Option<i32>,
    /// The JSON `null` is an edit too.
    #[serde(deserialize_with = "present")]
    pub(super) key: Option<Box<RawValue>>,
    #[serde(deserialize_with = "present")]
    pub(super) value: Option<Box<RawValue>>,
    pub(super) set_headers: Vec<NewHeader>,
    pub(super) drop_headers: Vec<String>,
    pub(super) drop_error_headers: bool,
    pub(super) keep_timestamps: bool,
    pub(super) dry_run: bool,
    pub(super) plan: Option<String>,
    /// The first records of `plan`, which an earlier request has sent.
    pub(super) skip: usize,
    pub(super) stream: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewHeader {
    pub(super) name: String,
    pub(super) value: Option<Box<RawValue>>,
}

impl Body {
    /// Refuses keys that do not fit together.
    pub(super) fn check(&self) -> Result<(), Problem> {
        refuse(&[("to_topic", self.to_origin && self.to_topic.is_some())], "a request with `to_origin`")?;
        refuse(&[("skip", self.skip > 0 && self.plan.is_none())], "a request without `plan`")?;
        if self.record.is_some() {
            let given = [
                ("topics", !self.topics.is_empty()),
                ("query", !self.query.is_empty()),
                ("from", !self.from.is_null()),
                ("to", !self.to.is_null()),
            ];
            return refuse(&given, "one `record`");
        }
        if self.topics.is_empty() {
            return Err(
                Problem::bad_request("the records are not named").fix("give `record`, or `topics` and a `query`")
            );
        }
        if self.to_topic.is_none() && !self.to_origin {
            return Err(Problem::bad_request("the hits have no target").fix("give `to_topic` or `to_origin`"));
        }
        refuse(&[("key", self.key.is_some()), ("value", self.value.is_some())], "the hits of a search")
    }

    /// Checks the request against the number of records that it has selected.
    pub(super) fn check_count(&self, count: usize) -> Result<(), Problem> {
        if let (Some(Position { topic, partition, offset }), 0) = (&self.record, count) {
            return Err(Problem::not_found(format!("there is no committed record {topic}/{partition}@{}", offset.0))
                .fix("check the offset; retention, compaction and transactions leave offsets without a record"));
        }
        if self.skip > count {
            return Err(Problem::bad_request(format!("`skip` is {}, and the plan has only {count}", self.skip))
                .fix("give the number of records that were sent"));
        }
        Ok(())
    }
}
