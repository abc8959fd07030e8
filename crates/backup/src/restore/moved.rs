//! Names the changes that a restore lacks because its cluster has left the journal for another URL (ADR 0124).

use chronik_operations::patterns::Patterns;
use chronik_tier::backup::{Repository, Summary};

use super::tail;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::successor;

/// Returns a line for `Summary::lacks` if the restore of `point` is meant to reach beyond the move.
pub(super) async fn left_out(
    repository: &Repository,
    point: &Summary,
    options: &RestoreOptions,
) -> Result<Option<String>, Error> {
    let chain = Chain::new(repository);
    let Some((last, line)) = successor::of_cluster(&chain, &point.cluster_id).await? else { return Ok(None) };
    if options.until_ms.is_some_and(|until_ms| until_ms <= last.time_ms) {
        return Ok(None);
    }
    let wanted = &options.transfer.topics;
    if let Some(number) = last.choose(true).filter(|_| Patterns::new(wanted).are_names())
        && let Some((end, _)) = tail::unless_broken(tail::load(&chain, repository, number).await)?
    {
        let names = end.contents.topics.into_iter().map(|topic| topic.name);
        // All wanted topics were deleted before the move. A pattern could also match later ones.
        if Patterns::new(wanted).choose(names, |_| false).names.is_empty() {
            return Ok(None);
        }
    }
    Ok(Some(line))
}
