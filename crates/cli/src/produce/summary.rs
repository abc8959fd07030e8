//! Summary of the written records, for people on standard error and for programs on standard output.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::producer::Acknowledged;
use serde_json::{Value as Json, json};

use crate::arguments::Output;
use crate::print;
use crate::text::{counted, escaped};

pub(super) struct Summary<'a> {
    pub(super) topic: &'a str,
    pub(super) acknowledged: &'a BTreeMap<i32, Acknowledged>,
    /// Bytes of keys and values; none if not everything was read.
    pub(super) bytes: Option<u64>,
    pub(super) is_csv: bool,
    pub(super) elapsed: Duration,
    /// Why it ended early, and where to go on.
    pub(super) failure: Option<Stopped>,
}

/// The end of a run that was not finished.
#[derive(Clone, Debug)]
pub(super) struct Stopped {
    pub(super) reason: String,
    /// File and line, both from 1, of the first record that is not acknowledged.
    pub(super) resume_at: (usize, u64),
}

impl Summary<'_> {
    pub(super) fn records(&self) -> u64 {
        self.acknowledged.values().map(|partition| partition.records).sum()
    }

    pub(super) fn print(&self, output: Output, is_quiet: bool) {
        match output {
            Output::Table if is_quiet || self.failure.is_some() => {}
            Output::Table => print::remark(&self.text()),
            output => print::document(&self.json(), output),
        }
    }

    fn text(&self) -> String {
        let records = self.records();
        let to = format!("{} to topic `{}`", counted(records as usize, "record"), escaped(self.topic));
        if let (1, Some((partition, acknowledged))) = (records, self.acknowledged.first_key_value()) {
            let offset = acknowledged.first_offset.map(|offset| format!(", offset {offset}")).unwrap_or_default();
            return format!("{to}, partition {partition}{offset}");
        }
        let seconds = self.elapsed.as_secs_f64();
        let bytes = self.bytes.unwrap_or_default();
        let rate = if seconds > 1.0 {
            format!(", {}/s", print::bytes((bytes as f64 / seconds) as u64))
        } else {
            String::new()
        };
        format!("{to}, {} in {seconds:.1} s{rate}", print::bytes(bytes))
    }

    fn json(&self) -> Json {
        let partitions = self.acknowledged.iter().map(|(partition, acknowledged)| {
            json!({
                "partition": partition,
                "records": acknowledged.records,
                "first_offset": acknowledged.first_offset,
                "last_offset": acknowledged.last_offset,
            })
        });
        json!({
            "topic": self.topic,
            "records": self.records(),
            "value_and_key_bytes": self.bytes,
            "seconds": self.elapsed.as_secs_f64(),
            "partitions": partitions.collect::<Json>(),
            "error": self.failure.as_ref().map(|stopped| &stopped.reason),
            "resume_at": self.failure.as_ref().map(|stopped| {
                json!({ "file": stopped.resume_at.0, "line": stopped.resume_at.1 })
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acknowledged(records: u64, first: i64) -> Acknowledged {
        let last_offset = Some(first + records as i64 - 1);
        Acknowledged { records, first_offset: Some(first), last_offset }
    }

    fn summary(acknowledged: &BTreeMap<i32, Acknowledged>) -> Summary<'_> {
        Summary {
            topic: "t",
            acknowledged,
            bytes: Some(4 << 20),
            elapsed: Duration::from_secs(2),
            failure: None,
            is_csv: false,
        }
    }

    #[test]
    fn one_record_is_named_by_its_place() {
        assert_eq!(
            summary(&BTreeMap::from([(3, acknowledged(1, 42))])).text(),
            "1 record to topic `t`, partition 3, offset 42"
        );
        let several = BTreeMap::from([(0, acknowledged(5, 0)), (1, acknowledged(7, 9))]);
        assert_eq!(summary(&several).text(), "12 records to topic `t`, 4.0 MiB in 2.0 s, 2.0 MiB/s");
    }

    #[test]
    fn a_program_learns_where_to_go_on() {
        let partitions = BTreeMap::from([(0, acknowledged(5, 10))]);
        let failure = Some(Stopped { reason: "gone".to_owned(), resume_at: (1, 6) });
        let json = Summary { failure, ..summary(&partitions) }.json();
        assert_eq!(json["partitions"], json!([{"partition": 0, "records": 5, "first_offset": 10, "last_offset": 14}]));
        assert_eq!((&json["error"], &json["resume_at"]), (&json!("gone"), &json!({"file": 1, "line": 6})));
    }
}
