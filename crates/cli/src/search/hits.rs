//! Prints the hits of a search in their order. A page that ran out of time may lack hits that sort before its own, so its hits
//! wait until a later page has covered the rest.

use serde_json::Value as Json;

use super::arguments::SearchArguments;
use super::output::{Line, Output};
use super::pages::{Pages, list};
use crate::connection::Failure;
use crate::print;
use crate::text::counted;

const HITS_DEFAULT: u64 = 20;
const PAGE_HITS_MAX: u64 = chronik_query::limits::HITS_MAX as u64;
/// Beyond this size, waiting hits are printed although earlier ones may follow.
const WAITING_BYTES_MAX: usize = 256 << 20;

/// Returns the number of hits to print.
pub(super) fn wanted(arguments: &SearchArguments) -> u64 {
    arguments.num.unwrap_or(if arguments.all || arguments.follow { u64::MAX } else { HITS_DEFAULT })
}

/// Prints the hits of `request`, and returns the words for the result.
pub(super) async fn run(
    pages: &mut Pages,
    mut request: Json,
    is_oldest_first: bool,
    output: &mut Output,
) -> Result<String, Failure> {
    let order = if is_oldest_first { "oldest" } else { "newest" };
    request["order"] = order.into();
    request["limit"] = output.left.min(PAGE_HITS_MAX).into();
    let (mut waiting, mut found) = (Vec::<Line>::new(), 0);
    loop {
        let page = pages.next(&request).await?;
        let lines: Vec<Line> = list(&page.body["hits"]).iter().map(|hit| output.line(hit)).collect();
        let last = lines.last().map(|line| line.place.clone());
        found += lines.len() as u64;
        waiting.extend(lines);
        waiting.sort_by(|left, right| left.place.cmp(&right.place));
        if !is_oldest_first {
            waiting.reverse();
        }
        let certain = match last {
            _ if page.is_last => waiting.len(),
            Some(last) if page.is_settled => waiting.iter().position(|line| line.place == last).map_or(0, |at| at + 1),
            _ => 0,
        };
        output.print(waiting.drain(..certain))?;
        waiting.truncate(usize::try_from(output.left).unwrap_or(usize::MAX));
        if waiting.iter().map(|line| line.bytes.len()).sum::<usize>() > WAITING_BYTES_MAX {
            print::remark("warning: too many hits wait for the rest of the search, so they are printed out of order");
            output.print(waiting.drain(..))?;
        }
        if page.is_last || output.left == 0 {
            break;
        }
    }
    let hits = counted(output.printed as usize, "hit");
    Ok(match pages.has_more() || found > output.printed {
        true if output.is_closed() => "the reader of the output has ended the search".to_owned(),
        true if output.left > 0 => pages.stop_early(format!("the {order} {hits}")),
        true => format!("the {order} {hits}; --num or --all prints more"),
        false => hits,
    })
}
