//! `--offsets`: the lowest offset with a hit in each partition.
//!
//! Hits are ordered by time, and timestamps need not rise with offsets. So the command searches again below the offsets that
//! it has, until a search finds nothing there.

use std::collections::BTreeMap;

use super::arguments::SearchArguments;
use super::pages::{Pages, integer, list, positions};
use crate::connection::Failure;
use crate::print;
use crate::text::counted;

/// Prints the offsets if they are certain, and returns the words for the result.
pub(super) async fn run(arguments: &SearchArguments, pages: &mut Pages) -> Result<String, Failure> {
    let mut request = arguments.request();
    (request["order"], request["limit"]) = ("oldest".into(), chronik_query::limits::HITS_MAX.into());
    request["value_bytes_max"] = 0.into();
    let mut lowest = BTreeMap::<(String, i64), i64>::new();
    loop {
        let page = pages.next(&request).await?;
        for hit in list(&page.body["hits"]) {
            let (Some(topic), Some(partition), Some(offset)) =
                (hit["topic"].as_str(), integer(&hit["partition"]), integer(&hit["offset"]))
            else {
                continue;
            };
            let known = lowest.entry((topic.to_owned(), partition)).or_insert(offset);
            *known = offset.min(*known);
        }
        if page.is_last {
            break;
        }
        if pages.has_more() {
            request["as_of"] = positions(&lowest);
            pages.restart();
        }
    }
    let result = format!("hits in {}", counted(lowest.len(), "partition"));
    let result = if pages.has_more() { pages.stop_early(result) } else { result };
    // A group that is reset to a later hit would skip the earlier ones.
    if !pages.is_complete() {
        return Ok(format!("{result}, whose offsets are not printed"));
    }
    let rows = lowest.iter().map(|((topic, partition), offset)| format!("{topic},{partition},{offset}\n"));
    print::out(&format!("topic,partition,offset\n{}", rows.collect::<String>()));
    Ok(result)
}
