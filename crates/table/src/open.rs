//! A table during one turn. Each turn loads it anew, because only the table says how far it is.

use std::sync::Arc;

use bytes::Bytes;
use chronik_iceberg::{
    Content, DataFile, ManifestEntry, ManifestFile, Snapshot, has_right_checksum, read_manifest, read_manifest_list,
};
use chronik_runtime::clock::now_ms;
use chronik_state::backup::Lineage;
use chronik_state::ids::TopicId;
use chronik_state::table::{Flaws, Head, KeyScope, Mode, Progress, Report, Table, Totals};
use chronik_table_rows::{MAPPING_PROPERTY, Mapping, ParquetFile};

use crate::catalog::{Catalog, LoadedTable};
use crate::context::Context;
use crate::error::Trouble;
use crate::keys::Keys;
use crate::names::{self, FileKind};
use crate::progress;
use crate::restored;
use crate::tables::address;

pub(crate) struct OpenTable<'a> {
    pub(crate) context: &'a Context,
    pub(crate) catalog: &'a Catalog,
    pub(crate) name: Arc<str>,
    /// From before the load.
    pub(crate) record: Arc<Table>,
    pub(crate) loaded: LoadedTable,
    pub(crate) progress: Progress,
    pub(crate) mapping: Mapping,
    /// Those of the current snapshot.
    pub(crate) manifests: Vec<ManifestFile>,
    /// Those of the current snapshot, once they were needed. A change takes them, and its commit puts them back.
    pub(crate) keys: Option<Keys>,
}

impl<'a> OpenTable<'a> {
    /// Loads the table, or creates it if its record has no commit yet.
    pub(crate) async fn load(
        context: &'a Context,
        name: Arc<str>,
        record: Arc<Table>,
        topic_id: TopicId,
        mode: Mode,
    ) -> Result<Self, Trouble> {
        let (catalog, address, is_new) = (context.catalog()?, address(&name, &record), record.head.sequence == 0);
        if is_new {
            context.create_root().await?;
        } else if catalog.warehouse().key_of(&record.head.metadata_location).is_err() {
            return Err(Trouble::Wait(format!(
                "the table's file {} does not lie below `tables.url`. Set that key to its former place, or write a new table with `table rebuild`",
                record.head.metadata_location
            )));
        } else {
            context.create_local_root().await?;
        }
        let loaded = match catalog.load(&address).await? {
            Some(loaded) => loaded,
            None if is_new => {
                let new =
                    Progress { topic_id, mode, is_first_copy: true, has_old_rows: Some(false), ..Progress::default() };
                let guessed_rows = record.head.totals.flaws.guessed_rows;
                let first = Progress { complete_ms: now_ms(), guessed_rows, ..new }.next_term(now_ms());
                catalog.create(&address, progress::properties(&first), now_ms()).await?
            }
            // A resuming table accepts any version, and the store has none.
            None if catalog.is_built_in() => {
                let last = &record.head.metadata_location;
                return Err(Trouble::invalid(format!(
                    "{last} is missing: it was deleted, or `tables.url` has changed"
                )));
            }
            None => {
                let last = &record.head.metadata_location;
                return Err(Trouble::stop(&format!(
                    "the table is missing in its catalog. If it was renamed there, rename it back; if it was dropped, register \
                     {last} under its name. Then run `table resume`. Or replace all rows with `table rebuild`"
                )));
            }
        };
        let metadata = &loaded.metadata;
        metadata.check_writable()?;
        let unreadable =
            || Trouble::invalid(format_args!("the table's property {} is missing or unreadable", progress::PROPERTY));
        let found = progress::find(metadata).ok_or_else(unreadable)?;
        let topic = context.tables.handles.metadata.image().topic_by_id(topic_id).cloned();
        let saved_id = topic.as_ref().and_then(|topic| Lineage::of(&topic.configs)).map(|lineage| lineage.topic_id);
        let has_new_topic = ![Some(topic_id), saved_id].contains(&Some(found.property.topic_id));
        let (mut progress, stop) = match topic.as_ref().filter(|topic| Lineage::of(&topic.configs).is_some()) {
            None => (restored::explained_continuation(found, &record, topic_id, false)?, None),
            Some(topic) => {
                let stored = found.snapshot.clone().filter(|stored| stored.outdates(&record.head, topic_id));
                match (Box::pin(restored::continuation(context, &record, topic, found)).await, stored) {
                    (Err(stop @ Trouble::Stop(_)), Some(stored)) => (stored, Some(stop)),
                    (continued, _) => (continued?, None),
                }
            }
        };
        if progress.mode != mode && stop.is_none() {
            return Err(Trouble::Wait(format!(
                "the table was written as {}, and the topic's configs ask for {}. Change them back, or replace all rows with `table rebuild`",
                progress.mode.name(),
                mode.name()
            )));
        }
        let mut mapping = match metadata.properties.get(MAPPING_PROPERTY).map(String::as_str) {
            None if progress.sequence == 0 => Mapping::default(),
            property => Mapping::load(&metadata.current_schema().fields, metadata.last_column_id, property)
                .map_err(Trouble::invalid)?,
        };
        if has_new_topic {
            mapping.end_numbers();
        }
        if progress.has_old_rows.is_none() {
            let restored_id = topic.as_ref().and_then(|topic| Lineage::of(&topic.configs)).map(|_| topic_id);
            let may_be_wrong = mode.is_upsert() || mapping.has_columns_that_0_13_changed();
            progress.has_old_rows = Some(may_be_wrong && progress::has_rows_of_0_13(metadata, restored_id));
            // Under this scope, version 0.14 did not count the rows that tombstones left in other partitions.
            let is_uncounted = topic.is_some_and(|topic| KeyScope::of(&topic.configs) == KeyScope::Partition);
            if is_uncounted && mode.is_upsert() && progress.positions.len() > 1 {
                progress.count_undeleted(progress.rows);
            }
        }
        let mut table =
            OpenTable { context, catalog, name, record, loaded, progress, mapping, manifests: Vec::new(), keys: None };
        if let Some(snapshot) = table.loaded.metadata.current_snapshot() {
            table.manifests = table.manifests_of(snapshot).await?;
        }
        if let Some(stop) = stop {
            let head = table.record.head.showing(table.head());
            table.report_commit(head).await?;
            return Err(stop);
        }
        table.keys = context.take_keys(&table.name, table.loaded.metadata.current_snapshot_id);
        Ok(table)
    }

    /// Describes the loaded version for the metadata.
    pub(crate) fn head(&self) -> Head {
        let Progress { sequence, topic_id, mode, rows, bad_rows, missed_offsets, complete_ms, changed_ms, .. } =
            self.progress;
        let bytes = self.loaded.metadata.current_snapshot().and_then(|snapshot| snapshot.count("total-files-size"));
        let files = self.manifests.iter().map(live_files).sum();
        let stale_rows = self.progress.doubled_rows.saturating_add(self.progress.undeleted_rows).min(rows);
        let is_level_13 = self.context.tables.handles.metadata.image().is_level_13();
        let (mixed_columns, split_columns) = (self.mapping.mixed_columns() as u64, self.mapping.split_columns() as u64);
        let flaws = Flaws { mixed_columns, split_columns, ..self.progress.flaws() };
        Head {
            directory: self.loaded.address.directory.clone(),
            metadata_location: self.loaded.metadata_location.clone(),
            version: self.loaded.address.version,
            sequence,
            topic_id,
            mode,
            offsets: self.progress.positions.iter().map(|position| position.offset).collect(),
            totals: Totals {
                rows,
                bad_rows,
                files,
                bytes: bytes.map_or(0, unsigned),
                missed_offsets,
                stale_rows,
                has_counted_keys: self.progress.has_counted_keys,
                has_guessed_order: self.progress.has_guessed_order,
                flaws: if is_level_13 { flaws } else { Flaws::default() },
            },
            committed_ms: changed_ms,
            complete_ms: if self.progress.is_first_copy { 0 } else { complete_ms },
        }
    }

    /// Has the metadata leader accept a `head` that describes the loaded version.
    pub(crate) async fn report_commit(&self, head: Head) -> Result<(), Trouble> {
        let report = Report::Commit { head, guessed_sequence: self.progress.guessed_sequence };
        Ok(self.context.tables.report(&self.name, self.record.id, report).await?)
    }

    pub(crate) async fn read(&self, url: &str) -> Result<Bytes, Trouble> {
        let warehouse = self.catalog.warehouse();
        Ok(warehouse.store().read(&warehouse.key_of(url)?).await?)
    }

    /// A damaged manifest does not stop the table, so that the check of the files goes on and keeps readers from it.
    async fn read_avro(&self, url: &str) -> Result<Bytes, Trouble> {
        let bytes = self.read(url).await?;
        if has_right_checksum(&bytes) {
            return Ok(bytes);
        }
        Err(Trouble::Wait(format!(
            "{url} is damaged: its checksum does not match. Restore the file, or replace all rows with `table rebuild`"
        )))
    }

    pub(crate) async fn manifests_of(&self, snapshot: &Snapshot) -> Result<Vec<ManifestFile>, Trouble> {
        let manifests = read_manifest_list(&self.read_avro(&snapshot.manifest_list).await?)?;
        snapshot.check_manifests(&manifests)?;
        Ok(manifests)
    }

    pub(crate) async fn live_entries(&self, manifest: &ManifestFile) -> Result<Vec<ManifestEntry>, Trouble> {
        let mut entries = read_manifest(&self.read_avro(&manifest.path).await?, manifest)?;
        entries.retain(ManifestEntry::is_live);
        Ok(entries)
    }

    pub(crate) fn directory_url(&self) -> String {
        self.catalog.warehouse().url_in(&self.loaded.metadata.location, &self.loaded.address.directory)
    }

    pub(crate) fn new_url(&self, kind: FileKind) -> String {
        names::new_file(&self.directory_url(), kind, self.progress.term)
    }

    pub(crate) async fn write(&self, url: &str, bytes: Bytes) -> Result<(), Trouble> {
        let warehouse = self.catalog.warehouse();
        Ok(warehouse.store().put(&warehouse.key_of(url)?, bytes).await?)
    }

    pub(crate) async fn write_file(
        &self,
        path: String,
        content: Content,
        file: ParquetFile,
    ) -> Result<DataFile, Trouble> {
        let (record_count, size_bytes) = (file.rows as i64, file.bytes.len() as i64);
        self.write(&path, file.bytes).await?;
        Ok(DataFile {
            content,
            path,
            record_count,
            size_bytes,
            columns: file.columns,
            split_offsets: file.split_offsets,
            ..DataFile::default()
        })
    }
}

pub(crate) fn live_files(manifest: &ManifestFile) -> u64 {
    unsigned(i64::from(manifest.added_files) + i64::from(manifest.existing_files))
}

/// Iceberg's counts are signed.
pub(crate) fn unsigned(count: i64) -> u64 {
    u64::try_from(count).unwrap_or(0)
}
