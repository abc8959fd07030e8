//! Lets the first entry of a restored cluster continue the point that it was restored from (ADR 0090).

use std::collections::BTreeMap;

use chronik_state::backup::Lineage;
use chronik_tier::backup::Topic;
use chronik_tier::backup::journal::{Entry, Log, Origin};

use super::context::Context;
use crate::error::Error;
use crate::point::{LogKey, parse_id};
use crate::schemas::is_registry;

/// The restored range of each partition, and the leader epoch that ends with it.
pub(super) type Restored = BTreeMap<LogKey, (Log, i32)>;

const NOT_RESTORED: &str = "Give every node `backup.restore_if_empty`, stop the clients, and start on empty data directories. To keep \
                            this cluster, run `chronik-server backup restore`, with --prefix for the names that are taken, and \
                            then `backup take-over`. See docs/operate/continuous-backup.md";

/// Enters the origin into `entry`, if it follows the `seal` of an automatic restore. Other topics are copied from their start.
///
/// Fails if no topic is from that restore: a client has created one first, through a node that did not wait.
pub(super) async fn enter(
    context: &Context<'_>,
    entry: &mut Entry,
    seal: &Entry,
    lineages: &BTreeMap<u128, Lineage>,
    topics: &[Topic],
) -> Result<Restored, Error> {
    let (chain, mut restored) = (&context.chain, Restored::new());
    let is_possible = seal.head.awaits_restore && context.options.continues_restored;
    let Some(number) = seal.head.choose(false).filter(|_| is_possible) else { return Ok(restored) };
    let Some(point) = chain.try_read(number).await? else { return Ok(restored) };
    let snapshot = match chain.snapshot(&point).await {
        Err(Error::BrokenJournal { .. }) => return Ok(restored),
        walked => walked?,
    };
    let mut topic_ids = BTreeMap::new();
    let [old_names, new_names] = [snapshot.definitions.topics.as_slice(), topics]
        .map(|topics| BTreeMap::from_iter(topics.iter().map(|topic| (parse_id(&topic.id), topic.name.as_str()))));
    // Any user can give a new topic the lineage of another one, whose records it must not inherit.
    let is_restored = |(id, lineage): &(&u128, &Lineage)| {
        old_names.get(&parse_id(&lineage.topic_id.to_string())) == new_names.get(id)
    };
    let lineages = Vec::from_iter(lineages.iter().filter(is_restored));
    if lineages.is_empty() && !snapshot.definitions.topics.iter().all(is_registry) {
        let url = context.repository.store.url();
        let what =
            format!("{url} has a journal that this cluster has taken over, and whose topics it has not restored");
        return Err(Error::Journal { what, fix: NOT_RESTORED });
    }
    if entry.damage.is_some() {
        return Ok(restored);
    }
    for (id, lineage) in lineages {
        let old_id = lineage.topic_id.to_string();
        let Some(logs) = snapshot.logs.get(&old_id) else { continue };
        let continued = logs.iter().enumerate().map(|(index, log)| {
            Some(((*id, index as i32), (Log { last_batch: None, ..*log }, lineage.last_epoch(index)?)))
        });
        if let Some(continued) = continued.collect::<Option<Vec<_>>>() {
            restored.extend(continued);
            topic_ids.insert(format!("{id:032x}"), old_id);
        }
    }
    entry.head.continue_restored(&point.entry.head);
    // The cluster makes a base of its own at once.
    entry.newest_base_ms = None;
    entry.origin = Some(Origin { number, checksum: point.checksum, topic_ids });
    Ok(restored)
}
