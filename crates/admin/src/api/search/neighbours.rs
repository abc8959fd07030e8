//! One record, with the records before and after it in its partition.
//!
//! Compaction and aborted transactions leave offsets without a record. So each side is searched in windows that grow until
//! they have enough records.

use std::ops::Range;
use std::time::{Duration, Instant};

use chronik_query::limits::HITS_MAX;
use chronik_query::{Cursor, Extent, Missing, OPEN_END, Query, Reason};
use chronik_search::{LogStatus, Native, PageOptions, Question};
use hyper::StatusCode;
use serde_json::{Value, json};

use super::pasted::Pasted;
use super::record::{self, RecordWriter};
use super::searcher::{self, Searcher};
use crate::api::{Answer, Problem, Request, response};

const PARAMETERS: [&str; 6] = ["partition", "offset", "before", "after", "q", "value_bytes_max"];
const NEIGHBOURS_MAX: usize = 100;
const NEIGHBOUR_BYTES_MAX: usize = 16 << 10;
const TIME_MAX: Duration = Duration::from_secs(6);

struct Reader {
    searcher: Searcher,
    /// The whole log.
    extent: Extent,
    deadline: Instant,
    missing: Vec<Missing>,
}

pub(super) async fn answer(request: Request) -> Result<Answer, Problem> {
    if let Some((name, _)) = request.query_pairs().iter().find(|(name, _)| !PARAMETERS.contains(&name.as_str())) {
        return Err(Problem::bad_request(format!("there is no parameter `{name}`"))
            .fix(format!("there are: {}", PARAMETERS.join(", "))));
    }
    let place = request.query_as::<i32>("partition")?.zip(request.query_as::<i64>("offset")?);
    let (partition, offset) = place.filter(|(_, offset)| (0..OPEN_END - 1).contains(offset)).ok_or_else(|| {
        Problem::bad_request("the record is not named").fix("give `partition`, and an `offset` from 0")
    })?;
    let (before, after) = (count(&request, "before")?, count(&request, "after")?);
    let (mut text, now_ms) = (request.query("q").unwrap_or_default().to_owned(), searcher::now_ms());
    Pasted::replace(&mut text, now_ms);
    let query = Query::parse(&text, now_ms).map_err(|error| searcher::wrong_query(&error, &text))?;
    let bytes_max = request.query_as::<usize>("value_bytes_max")?.unwrap_or(usize::MAX).min(NEIGHBOUR_BYTES_MAX);
    let [whole, cut] = [None, Some(bytes_max)].map(|bytes_max| RecordWriter::new(&request, Some(&query), bytes_max));

    let searcher = Searcher::of(&request);
    let topic = searcher.topic(request.param("topic"))?;
    let extent = topic.extents().find(|extent| extent.partition.partition == partition);
    let extent = extent.ok_or_else(|| searcher::unknown_partition(&topic.name, partition))?;
    let log = searcher.status(std::slice::from_ref(&extent)).await?.pop().and_then(|status| status.log);
    let Some(LogStatus { offsets: Range { start, end }, high_watermark, .. }) = log else {
        let detail = format!("the leader of partition {partition} of `{}` does not answer", topic.name);
        return Err(Problem::unavailable(detail).fix("try again when the partition has a leader"));
    };
    let mut reader = Reader { searcher, extent, deadline: Instant::now() + TIME_MAX, missing: Vec::new() };
    let (own, next) = (offset.clamp(start, end), (offset + 1).clamp(start, end));
    let mut document = json!({"start_offset": record::number(start), "end_offset": record::number(end)});
    document["record"] = reader.nearest(own..next, false, 1, &whole).await?.pop().into();
    document["before"] = reader.nearest(start..own, true, before, &cut).await?.into();
    let later = reader.nearest(next..end, false, after, &cut).await?;
    if end < high_watermark && (offset >= end || later.len() < after) {
        let partition = reader.extent.partition.clone();
        reader.missing.push(Missing { partition, offsets: end..high_watermark, reason: Reason::OpenTransaction });
    }
    document["after"] = later.into();
    document["complete"] = reader.missing.is_empty().into();
    document["missing"] = reader.missing.iter().map(record::missing).collect();
    Ok(response::with(StatusCode::OK, "application/json", record::blocking(move || format!("{document}\n")).await?))
}

fn count(request: &Request, name: &str) -> Result<usize, Problem> {
    let count = request.query_as::<usize>(name)?.unwrap_or_default();
    if count <= NEIGHBOURS_MAX {
        Ok(count)
    } else {
        Err(Problem::bad_request(format!("`{name}` is at most {NEIGHBOURS_MAX}")))
    }
}

impl Reader {
    /// Returns the first `count` records of `rest`, or its last ones, in the order of their offsets.
    async fn nearest(
        &mut self,
        mut rest: Range<i64>,
        is_backwards: bool,
        count: usize,
        writer: &RecordWriter,
    ) -> Result<Vec<Value>, Problem> {
        let (mut found, mut width) = (Vec::new(), count as i64);
        while found.len() < count && !rest.is_empty() {
            if Instant::now() >= self.deadline {
                let partition = self.extent.partition.clone();
                self.missing.push(Missing { partition, offsets: rest, reason: Reason::Budget });
                break;
            }
            let length = width.min(rest.end - rest.start);
            let window = if is_backwards { rest.end - length..rest.end } else { rest.start..rest.start + length };
            let Some(records) = self.read(window.clone(), writer).await? else {
                width = (length / 8).max(1);
                continue;
            };
            found.extend(records);
            rest = if is_backwards { rest.start..window.start } else { window.end..rest.end };
            width = width.saturating_mul(4);
        }
        found.sort_by_key(|(offset, _)| *offset);
        let skipped = if is_backwards { found.len().saturating_sub(count) } else { 0 };
        Ok(found.into_iter().skip(skipped).take(count).map(|(_, record)| record).collect())
    }

    /// Returns the records at `offsets` with their offsets; `None` if they are more than a page has.
    async fn read(&mut self, offsets: Range<i64>, writer: &RecordWriter) -> Result<Option<Vec<(i64, Value)>>, Problem> {
        let question = Question::Native(Native { limit: HITS_MAX as u32, is_oldest_first: true, ..Native::default() });
        let mut cursor =
            Cursor::start(&searcher::compile(&question, 0)?, 0, [Extent { offsets, ..self.extent.clone() }]);
        let (mut records, mut missing) = (Vec::new(), Vec::new());
        loop {
            let answer = self.searcher.page(&question, cursor, PageOptions::default()).await?;
            if records.len() + answer.hits.len() >= HITS_MAX {
                return Ok(None);
            }
            let offsets: Vec<i64> = answer.hits.iter().map(|hit| hit.place.offset).collect();
            let is_last = offsets.is_empty() || answer.cursor.is_none();
            records.extend(writer.write(answer.hits, |hits| offsets.into_iter().zip(hits).collect::<Vec<_>>()).await?);
            missing.extend(answer.missing.into_iter().filter(|missing| is_last || !missing.reason.is_retried()));
            match answer.cursor.filter(|_| !is_last) {
                Some(next) => cursor = next,
                None => break,
            }
        }
        self.missing.extend(missing);
        Ok(Some(records))
    }
}
