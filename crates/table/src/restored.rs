//! Moves a loaded table to the topic that was restored from one of its own (ADR 0083).

use chronik_state::backup::Lineage;
use chronik_state::metadata::Topic;
use chronik_state::table::{Found, Phase, Restore, Table};

use crate::context::Context;
use crate::error::Trouble;
use crate::replaced::replacement_of;

/// Asks the store and the leaders only until the table has a commit with the restored topic.
pub(crate) async fn follow(
    context: &Context,
    record: &Table,
    topic: &Topic,
    mut found: Found,
) -> Result<Found, Trouble> {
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
    let mut ends = Vec::new();
    while let Some(epoch) = lineage.last_epoch(ends.len()) {
        let end = context.tables.source.epoch_start(topic, ends.len(), epoch.saturating_add(1)).await;
        ends.push(end.map_err(Trouble::Wait)?);
    }
    let restore = Restore { topic_id: topic.id, saved_id: lineage.topic_id, ends };
    found.snapshot.as_mut().unwrap_or(&mut found.property).follow(&restore, record)?;
    Ok(found.inherited_by(topic))
}
