//! Searches. An input is a line with a query or an Elasticsearch request, followed by the values of records, one on each line.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use chronik_log::batch::BatchView;
use chronik_log::records::BatchBuilder;
use chronik_query::{
    Answer, Batch, Cursor, Extent, Item, OPEN_END, Partial, PartitionId, Query, Reason, Request, Run, RunBuilder,
    RunOptions, Source, elastic, search,
};

use crate::memory::Limits;

/// A histogram of a short request may have 10,000 buckets.
pub const LIMITS: Limits = Limits { fixed_bytes: 64 << 20, bytes_per_byte: 16 << 10 };

pub(crate) const NOW_MS: i64 = 1_797_760_800_000;
const RECORDS_MAX: usize = 32;
const TOPIC_ID: [u8; 16] = [7; 16];

/// Searches the records with and without an index.
///
/// # Panics
/// If the index or the prefilter changes the hits, or an error points outside its query.
pub fn run(bytes: &[u8]) {
    let mut lines = bytes.split(|byte| *byte == b'\n');
    let first = lines.next().unwrap_or_default();
    let scanned = Log::of(lines.take(RECORDS_MAX));
    let indexed = scanned.indexed();
    let agreed = |request: &Request| {
        let answer = scanned.answer(request);
        // A record that is too large for a pattern is missing only if its block is read.
        if answer.is_complete() {
            assert_eq!(indexed.answer(request).hits, answer.hits, "the index has changed the hits");
        }
        answer
    };
    if let Ok(translated) = elastic::Search::parse(first, &[], NOW_MS) {
        drop(translated.response(&agreed(&translated.request), 0, None));
    }
    let Ok(text) = str::from_utf8(first) else { return };
    match Query::parse(text, NOW_MS).map(Request::new) {
        Err(error) => assert!(text.get(error.span.clone()).is_some() && error.excerpt(text).ends_with('^')),
        Ok(request) => {
            let hits = agreed(&request).hits;
            hits.iter().for_each(|hit| drop(request.query.highlights(&hit.record(), None)));
            // A negation has neither terms nor needles, so this is the matcher alone, on the query as it is printed.
            if let Ok(negated) = Query::parse(&format!("NOT (NOT ({}) OR offset:<0)", request.query), NOW_MS) {
                assert_eq!(scanned.answer(&Request::new(negated)).hits, hits, "the prefilter has changed the hits");
            }
        }
    }
}

/// Returns each form of a query, with records that it tells apart.
pub fn seeds() -> Vec<(String, Vec<u8>)> {
    let records = [
        r#"{"customer":{"id":"cust-42"},"status":"Paid","amount":1.5e2,"note":"card declined","tags":["eu","us"]}"#,
        r#"{"customer":{"id":"cust-7"},"status":null,"amount":3,"note":"Timeout \u00fc 北京 ref-12"}"#,
        "plain text with a timeout",
        r#"{"broken":[1,"#,
    ];
    let queries = [
        r#"timeout OR "card declined""#,
        r#"customer.id:cust-42 status:="Paid" tags:IN [eu us]"#,
        "key:k1 OR offset:[0 TO 2} timestamp:>-15m",
        "decl* OR *cline* OR /ref-[0-9]+/",
        "amount:>=100 OR (amount:[1 TO 5] -status:*)",
        r#"{"query":{"bool":{"must":{"match":{"note":"card timeout"}},"filter":{"range":{"amount":{"gt":1}}}}}}"#,
        r#"{"aggs":{"a":{"date_histogram":{"field":"@timestamp","fixed_interval":"1s"},"aggs":{"b":{"terms":{"field":"tags"}}}}}}"#,
    ];
    let seed = |(number, query)| (format!("query_{number}"), format!("{query}\n{}", records.join("\n")).into_bytes());
    queries.into_iter().enumerate().map(seed).collect()
}

/// A partition with one record in each batch.
#[derive(Clone)]
pub(crate) struct Log {
    records: Vec<Vec<u8>>,
    runs: Vec<Arc<Run>>,
}

impl Log {
    pub(crate) fn of<'a>(values: impl Iterator<Item = &'a [u8]>) -> Self {
        let encode = |(number, value): (usize, &[u8])| {
            let mut builder = BatchBuilder::new();
            builder.record(0, Some(format!("k{number}").as_bytes()), Some(value), &[]);
            let batch = builder.build();
            BatchView::parse(batch.bytes()).expect("a batch that was just built").records().to_vec()
        };
        Log { records: values.enumerate().map(encode).collect(), runs: Vec::new() }
    }

    fn batch(&self, offset: i64) -> Batch<'_> {
        let (timestamp, records) = (NOW_MS - 1000 * (offset % 3), &self.records[offset as usize]);
        Batch {
            offsets: offset..offset + 1,
            base_timestamp: timestamp,
            max_timestamp: timestamp,
            has_append_time: false,
            records,
        }
    }

    /// Returns the same records with a block for each.
    fn indexed(&self) -> Self {
        let end = self.records.len() as i64;
        let file = (end > 0).then(|| self.run_file(0..end, RunOptions { block_bytes: 1, hash_bits: 32 }));
        let run = file.map(|file| Run::open(Box::new(file)).expect("a run that was just built"));
        self.with_runs(run.into_iter().map(Arc::new).collect())
    }

    pub(crate) fn run_file(&self, offsets: Range<i64>, options: RunOptions) -> Vec<u8> {
        let mut builder = RunBuilder::new(TOPIC_ID, 0, offsets.start, None, options);
        offsets.clone().for_each(|offset| builder.add(&self.batch(offset)));
        builder.finish(offsets.end, 0)
    }

    pub(crate) fn with_runs(&self, runs: Vec<Arc<Run>>) -> Self {
        Log { runs, ..self.clone() }
    }

    pub(crate) fn answer(&self, request: &Request) -> Answer {
        let partition = PartitionId { topic: "t".into(), partition: 0 };
        let extent = Extent { partition, topic_id: TOPIC_ID, offsets: 0..OPEN_END, at_least: 0 };
        let cursor = Cursor::start(request, NOW_MS, [extent]);
        let partial = search(request, &cursor, &mut |_, _| Ok(Box::new(self)), &mut |_| false);
        Partial::decode(&partial.encode()).expect("a result that was just encoded").finish(request, &cursor)
    }
}

impl Source for &Log {
    fn offsets(&self) -> Range<i64> {
        0..self.records.len() as i64
    }

    fn read(&self, mut offsets: Range<i64>, visit: &mut dyn FnMut(Item<'_>) -> ControlFlow<()>) -> Result<(), Reason> {
        let _ = offsets.try_for_each(|offset| visit(Item::Batch(self.batch(offset))));
        Ok(())
    }

    fn runs(&self) -> Vec<Arc<Run>> {
        self.runs.clone()
    }
}
