//! Keeps the tables that a rebuild has replaced, until the new one has proved itself. Their rows may be the last copy.
//!
//! An object in the new table's directory names each, and has the first mapping of that table. Without that mark, the files of a replaced table are never deleted.

use std::collections::BTreeSet;

use bytes::Bytes;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::TimestampMs;
use chronik_state::table::{KeyScope, Probation, Table, is_written_since};
use chronik_table_rows::{MAPPING_PROPERTY, Mapping};
use chronik_tier::{ErrorKind, Object};
use tokio::time::Instant;
use tracing::{info, warn};

use crate::catalog::CatalogError;
use crate::context::Context;
use crate::error::Trouble;
use crate::inherited;
use crate::names::{self, REPLACES_PREFIX};
use crate::progress;
use crate::strangers;
use crate::tables::address;

/// The replaced tables of one name, as its writer knows them.
#[derive(Default)]
pub(crate) struct Replaced {
    /// The ids in the names of the directories that have no mark yet.
    unmarked: Vec<u64>,
    /// The id of the next table, whose directory has a mark already.
    pub(crate) next_id: Option<u64>,
    /// The mapping with which the next table begins.
    pub(crate) next_mapping: Option<Mapping>,
    /// The table whose marks were last searched for one.
    recalled_directory: String,
    /// The [doubtful rows](Table::doubtful_rows) that the next table inherits.
    pub(crate) doubtful_rows: u64,
    /// The table has been complete and without a problem since then.
    sound_since: Option<(Instant, TimestampMs)>,
    has_expired: bool,
}

impl Replaced {
    /// Begins the rebuild of a table of this cluster. Only an external catalog loses it, because the new one needs its name.
    pub(crate) async fn keep(&mut self, context: &Context, name: &str, record: &Table) -> Result<(), Trouble> {
        let (catalog, directory) = (context.catalog()?, &record.head.directory);
        let address = address(name, record);
        let waits = |error: CatalogError| Trouble::Wait(error.to_string());
        let image = context.tables.handles.metadata.image();
        let has_same_topic = image.topic(name).is_some_and(|topic| topic.id == record.head.topic_id);
        let has_doubts = image.is_level_13() && has_same_topic;
        drop(image);
        let old = match catalog.load(&address).await {
            // A rebuild is also the remedy for such a table.
            Err(CatalogError::Invalid(_) | CatalogError::Damaged(_)) => None,
            loaded => loaded.map_err(waits)?,
        };
        if has_doubts {
            let found = old.as_ref().and_then(|old| progress::find(&old.metadata));
            let rows = record.doubtful_rows(found.map_or(0, |found| found.property.superseded_records));
            // After an earlier attempt, an external catalog no longer has the table.
            self.doubtful_rows = self.doubtful_rows.max(rows);
        }
        if let Some(old) = old {
            let (metadata, property) = (&old.metadata, old.metadata.properties.get(MAPPING_PROPERTY));
            let mapping =
                Mapping::load(&metadata.current_schema().fields, metadata.last_column_id, property.map(String::as_str));
            let keys = progress::find(metadata).map(|found| found.property.key_schemas).unwrap_or_default();
            self.next_mapping = mapping.ok().map(|mapping| {
                let mut next = mapping.successor();
                if has_same_topic {
                    next.inherited_key_schemas = mapping.inherited_key_schemas.into_iter().chain(keys).collect();
                }
                next
            });
            // Version 0.13 took a reused Protobuf number for a rename, and the rebuild is the remedy for that.
            let flaws = record.head.totals.flaws;
            if flaws.has_old_rows || (flaws.mixed_columns > 0 && record.acknowledged_sequence > 0) {
                self.next_mapping.iter_mut().for_each(Mapping::forget_inherited_renames);
            }
        }
        if catalog.may_be_renamed(&address).await.map_err(waits)? {
            // An earlier attempt may have left a mark.
            self.next_id = None;
            warn!(
                topic = %name,
                "the files in {} stay, because the catalog may have their table under another name. Delete them if it has not",
                catalog.warehouse().url_of(directory)
            );
            return Ok(());
        }
        let id = id_after(directory, "-").filter(|id| names::directory(name, *id) == *directory);
        if let Some(id) = id {
            // The old table stays in the metadata while the store would refuse the new one.
            let next = names::directory(name, *self.next_id.get_or_insert_with(|| names::new_id() as u64));
            self.write_mark(context, &mark_of(&next, id)).await?;
        }
        // Until this has succeeded, a user can still rename the table.
        catalog.unregister(&address).await.map_err(waits)?;
        if let Some(id) = id.filter(|id| !self.unmarked.contains(id)) {
            self.unmarked.push(id);
        }
        if record.head.sequence > 0 {
            info!(topic = %name, "the rebuild keeps the old table, whose last metadata file is {}", record.head.metadata_location);
        }
        Ok(())
    }

    /// Writes the missing marks into the directory of the new table.
    pub(crate) async fn mark(&mut self, context: &Context, record: &Table) -> Result<(), Trouble> {
        while let Some(&id) = self.unmarked.last() {
            self.write_mark(context, &mark_of(&record.head.directory, id)).await?;
            self.unmarked.pop();
        }
        Ok(())
    }

    async fn write_mark(&self, context: &Context, key: &str) -> Result<(), Trouble> {
        let mapping = self.next_mapping.as_ref().map(Mapping::property).unwrap_or_default();
        match context.catalog()?.warehouse().store().put_new(key, Bytes::from(mapping)).await {
            Err(error) if error.kind != ErrorKind::AlreadyExists => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Takes the first mapping from a mark, as after a change of the writer before the first commit of a rebuild.
    pub(crate) async fn recall_mapping(&mut self, context: &Context, record: &Table) -> Result<(), Trouble> {
        if self.next_mapping.is_some() || self.recalled_directory == record.head.directory {
            return Ok(());
        }
        let store = context.catalog()?.warehouse().store();
        let objects = store.list(&format!("{}/metadata", record.head.directory)).await?;
        if let Some(mark) = objects.iter().find(|it| it.size_bytes > 0 && id_after(&it.key, REPLACES_PREFIX).is_some())
        {
            let (text, empty) = (store.read(&mark.key).await?, Mapping::default());
            self.next_mapping = Mapping::load(&empty.fields(), empty.last_column_id(), str::from_utf8(&text).ok()).ok();
        }
        self.recalled_directory.clone_from(&record.head.directory);
        Ok(())
    }

    /// Starts the time until the expiry anew.
    pub(crate) fn postpone(&mut self) {
        (self.sound_since, self.has_expired) = (None, false);
    }

    /// Returns whether the present table, which has just read all records, has had no problem for the retention of
    /// snapshots, and has passed a check of its checksums in that time.
    pub(crate) fn is_due(&mut self, context: &Context, name: &str, record: &Table, key_scope: KeyScope) -> bool {
        if !record.is_sound(key_scope) {
            self.sound_since = None;
            return false;
        }
        let (since, since_ms) = *self.sound_since.get_or_insert_with(|| (Instant::now(), now_ms()));
        let checked_ms = context.tables.checked_ms.lock().get(name).copied();
        let probation = Probation { since_ms, elapsed_ms: since.elapsed().as_millis() as i64, checked_ms };
        !self.has_expired
            && context.config().upkeep
            && inherited::hold(context).is_none()
            && record.has_passed(probation, context.config().snapshot_retention_ms)
    }

    /// Deletes the replaced tables. Call it when that is due, and the files of the present one were just found in the store.
    pub(crate) async fn expire(&mut self, context: &Context, name: &str, record: &Table) {
        match self.delete(context, name, record).await {
            Err(Trouble::Wait(reason)) => {
                warn!(topic = %name, "the tables that a rebuild may have replaced stay for now: {reason}");
                self.sound_since = None;
            }
            _ => self.has_expired = true,
        }
    }

    /// Deletes all tables that this one has replaced, also through earlier rebuilds.
    pub(crate) async fn delete(&mut self, context: &Context, name: &str, record: &Table) -> Result<(), Trouble> {
        delete_replaced(context, name, &record.head.directory, &self.unmarked).await?;
        self.unmarked.clear();
        Ok(())
    }
}

/// Returns the URL of the table that has replaced this one. The metadata of an earlier backup do not know it.
pub(crate) async fn replacement_of(context: &Context, name: &str, record: &Table) -> Result<Option<String>, Trouble> {
    let (warehouse, own_id) = (context.catalog()?.warehouse(), id_after(&record.head.directory, "-"));
    let is_namesake = |directory: &String| {
        id_after(directory, "-").is_some_and(|id| Some(id) != own_id && names::directory(name, id) == *directory)
    };
    let is_version = |object: &&Object| object.key.ends_with(".metadata.json");
    for directory in warehouse.store().directories("").await?.into_iter().filter(is_namesake) {
        let objects = warehouse.store().list(&format!("{directory}/metadata")).await?;
        // A rebuild that did not begin leaves only its mark.
        let has_begun = objects.iter().any(|object| is_version(&object));
        let mark = marks_among(&objects).into_iter().find(|(id, _)| Some(*id) == own_id);
        let Some((_, marked_ms)) = mark.filter(|_| has_begun) else { continue };
        // Otherwise an operator has chosen the replaced table since.
        let own = warehouse.store().list(&format!("{}/metadata", record.head.directory)).await?;
        if !is_written_since(marked_ms, own.iter().filter(is_version).map(|object| object.modified_ms)) {
            return Ok(Some(warehouse.url_of(&directory)));
        }
    }
    Ok(None)
}

/// Deletes the oldest table first, so that marks still lead to the rest after an interruption.
async fn delete_replaced(context: &Context, name: &str, own: &str, unmarked: &[u64]) -> Result<(), Trouble> {
    let warehouse = context.catalog()?.warehouse();
    let store = warehouse.store();
    let marked = marks_among(&store.list(&format!("{own}/metadata")).await?);
    let mut pending = Vec::from_iter(unmarked.iter().map(|id| (*id, i64::MAX)).chain(marked.iter().copied()));
    let (mut seen, mut found) = (BTreeSet::from([own.to_owned()]), Vec::<String>::new());
    while let Some((id, marked_ms)) = pending.pop() {
        let directory = names::directory(name, id);
        if !seen.insert(directory.clone()) {
            continue;
        }
        let objects = store.list(&directory).await?;
        let written = objects.iter().filter(|object| !strangers::is_holder_mark(object));
        if is_written_since(marked_ms, written.map(|object| object.modified_ms)) {
            warn!(
                topic = %name,
                "the replaced table in {} stays, because it was written after the rebuild. Delete it if nobody needs it",
                warehouse.url_of(&directory)
            );
            continue;
        }
        inherited::check_deletion(context, &objects)?;
        strangers::check_deletion(context, &objects).await?;
        pending.extend(marks_among(&objects));
        found.push(directory);
    }
    for directory in found.iter().rev() {
        store.delete_directory(directory).await?;
        info!(topic = %name, "the replaced table in {} is deleted", warehouse.url_of(directory));
    }
    for (id, _) in marked {
        store.delete(&mark_of(own, id)).await?;
    }
    Ok(())
}

/// Returns the id in each mark, and its time by the clock of the store.
fn marks_among(objects: &[Object]) -> Vec<(u64, i64)> {
    objects
        .iter()
        .filter_map(|object| id_after(&object.key, REPLACES_PREFIX).map(|id| (id, object.modified_ms)))
        .collect()
}

fn mark_of(directory: &str, id: u64) -> String {
    format!("{directory}{REPLACES_PREFIX}{id:016x}")
}

fn id_after(key: &str, prefix: &str) -> Option<u64> {
    let (_, digits) = key.rsplit_once(prefix).filter(|(_, digits)| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}
