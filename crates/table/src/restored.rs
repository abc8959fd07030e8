//! Moves a loaded table to the topic that was restored from one of its own (ADR 0083).

use chronik_client::OffsetQuery;
use chronik_state::backup::{Lineage, OpenTransactions};
use chronik_state::ids::TopicId;
use chronik_state::metadata::Topic;
use chronik_state::table::{Found, Phase, Progress, Reason, Restore, Stop, Table};

use crate::context::Context;
use crate::error::Trouble;
use crate::replaced::replacement_of;
use crate::source::unreadable;

const TAKEN_OVER: &str = "the table had this topic before another cluster continued it. `table resume` would double its rows, and keep the \
     rows, updates and deletions of that cluster";
const RESTORED_AGAIN: &str = "the topic was restored, so the table may have its records from an earlier restore. `table resume` would double those rows";

/// As [`Found::continuation`], for a topic with a lineage.
pub(crate) async fn continuation(
    context: &Context,
    record: &Table,
    topic: &Topic,
    found: Found,
) -> Result<Progress, Trouble> {
    let found = follow(context, record, topic, found).await?;
    let mut progress = explained_continuation(found, record, topic.id, true)?;
    begin(context, record, topic, &mut progress).await?;
    Ok(progress)
}

/// As [`Found::continuation`]. A stop for another topic says if the table may have rows of this one already.
pub(crate) fn explained_continuation(
    found: Found,
    record: &Table,
    topic_id: TopicId,
    is_restored: bool,
) -> Result<Progress, Trouble> {
    let has_left = found.property.origins.iter().any(|origin| origin.topic_id == topic_id);
    let warning = has_left.then_some(TAKEN_OVER).or(is_restored.then_some(RESTORED_AGAIN));
    found.continuation(record, topic_id).map_err(|stop| match (stop, warning) {
        (Stop::OtherTopic, Some(warning)) => Trouble::Stop(Reason::from(stop).also(&Reason::plain(warning))),
        _ => stop.into(),
    })
}

/// Asks the store and the leaders only until the table has a commit with the restored topic.
async fn follow(context: &Context, record: &Table, topic: &Topic, mut found: Found) -> Result<Found, Trouble> {
    let Some(lineage) = Lineage::of(&topic.configs) else { return Ok(found) };
    if !found.snapshot.as_ref().unwrap_or(&found.property).may_follow(topic.id, lineage.topic_id, &record.head) {
        return Ok(found);
    }
    if record.phase == Phase::Running
        && let Some(url) = replacement_of(context, &topic.name, record).await?
    {
        return Err(Trouble::stop(&format!(
            "a rebuild after the backup has replaced this table with the one in {url}, which may have other columns and later \
             rows. `table rebuild` writes a new table, and `table resume` continues the replaced one. Both leave that directory \
             as it is"
        )));
    }
    let restore = restore_of(context, topic, &lineage).await?;
    let progress = found.snapshot.as_mut().unwrap_or(&mut found.property);
    progress.undo_compaction(context.topic_settings(topic).compact);
    progress.follow(&restore, record)?;
    Ok(found.inherited_by(topic))
}

/// Notes the origin of a restored topic that the table is about to read from its start.
async fn begin(context: &Context, record: &Table, topic: &Topic, progress: &mut Progress) -> Result<(), Trouble> {
    if let Some(lineage) = Lineage::of(&topic.configs).filter(|_| progress.positions.is_empty()) {
        progress.begin_with(&restore_of(context, topic, &lineage).await?, &record.head);
    }
    Ok(())
}

async fn restore_of(context: &Context, topic: &Topic, lineage: &Lineage) -> Result<Restore, Trouble> {
    let (source, mut starts, mut ends) = (&context.tables.source, Vec::new(), Vec::new());
    for (index, start) in source.offsets(topic, OffsetQuery::EARLIEST).await.into_iter().enumerate() {
        let Some(epoch) = lineage.last_epoch(index) else { break };
        starts.push(start.map_err(|reason| Trouble::Wait(unreadable(index, &reason)))?);
        ends.push(source.epoch_start(topic, index, epoch.saturating_add(1)).await.map_err(Trouble::Wait)?);
    }
    let open_transactions = OpenTransactions::of(&topic.configs);
    Ok(Restore { topic_id: topic.id, saved_id: lineage.topic_id, starts, ends, open_transactions })
}
