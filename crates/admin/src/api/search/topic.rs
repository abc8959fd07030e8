//! The fields of a topic's records, and the state of its index.

use std::time::Duration;

use chronik_query::{Extent, Fields};
use chronik_search::{Native, PageOptions, ReadableTopic};
use serde_json::json;

use super::page;
use super::searcher::Searcher;
use crate::api::{Answer, Problem, Request, response};

const SAMPLE_RECORDS: u32 = 100;
const SAMPLE_BUDGET: Duration = Duration::from_secs(1);

pub(super) async fn fields(request: Request) -> Result<Answer, Problem> {
    let searcher = Searcher::of(&request);
    let fields = sample_fields(&searcher, &searcher.topic(request.param("topic"))?).await?;
    Ok(response::json(&json!({"fields": page::fields(&fields)})))
}

/// Returns the fields of the newest records, and of the part of the index that their search opens.
pub(in crate::api) async fn sample_fields(searcher: &Searcher, topic: &ReadableTopic) -> Result<Fields, Problem> {
    let native = Native { limit: SAMPLE_RECORDS, lists_fields: true, ..Native::default() };
    let options = PageOptions { budget: SAMPLE_BUDGET, lists_withheld: false, ..PageOptions::default() };
    Ok(searcher.first_page(native, topic.extents().collect(), options).await?.fields)
}

pub(super) async fn index(request: Request) -> Result<Answer, Problem> {
    let searcher = Searcher::of(&request);
    let topic = searcher.topic(request.param("topic"))?;
    let extents: Vec<Extent> = topic.extents().collect();
    let logs: Vec<_> = searcher.status(&extents).await?.into_iter().filter_map(|status| status.log).collect();
    Ok(response::json(&json!({
        "is_enabled": topic.is_indexed,
        "records": logs.iter().map(|log| log.offsets.end.abs_diff(log.offsets.start)).sum::<u64>(),
        "indexed_records": logs.iter().map(|log| log.indexed_offsets).sum::<u64>(),
        "size_bytes": logs.iter().map(|log| log.index_bytes).sum::<u64>(),
        "complete": logs.len() == extents.len(),
    })))
}
