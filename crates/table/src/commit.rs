//! Commits a snapshot to the table, and then its version to the metadata.

use chronik_iceberg::{
    Content, DataFile, ManifestContent, ManifestEntry, ManifestFile, NewManifest, PREVIOUS_VERSIONS_MAX, Schema,
    Snapshot, Update, summary, write_manifest, write_manifest_list,
};
use chronik_runtime::clock::now_ms;
use chronik_state::table::Progress;
use chronik_table_rows::{ERROR_FIELD_ID, MAPPING_PROPERTY, Mapping};

use crate::error::Trouble;
use crate::inherited;
use crate::keys::Keys;
use crate::names::{self, FileKind};
use crate::open::{OpenTable, live_files, unsigned};
use crate::progress;

/// The next snapshot of a table.
pub(crate) struct Draft {
    /// Iceberg's word: `append`, `overwrite`, `replace` or `delete`.
    pub(crate) operation: &'static str,
    pub(crate) snapshot_id: i64,
    pub(crate) progress: Progress,
    pub(crate) mapping: Mapping,
    /// Without those of the added files.
    pub(crate) manifests: Vec<ManifestFile>,
    pub(crate) added: Vec<DataFile>,
    pub(crate) removed: Vec<DataFile>,
    pub(crate) expired_snapshots: Vec<i64>,
    pub(crate) keys: Option<Keys>,
    /// A row of an earlier snapshot may have got a flaw.
    pub(crate) has_changed_rows: bool,
}

impl OpenTable<'_> {
    /// Returns a snapshot that changes nothing.
    pub(crate) fn draft(&self) -> Draft {
        Draft {
            operation: "append",
            snapshot_id: names::new_id(),
            progress: self.progress.clone(),
            mapping: self.mapping.clone(),
            manifests: self.manifests.iter().filter(|manifest| live_files(manifest) > 0).cloned().collect(),
            added: Vec::new(),
            removed: Vec::new(),
            expired_snapshots: Vec::new(),
            keys: None,
            has_changed_rows: self.loaded.metadata.last_sequence_number != self.progress.sequence,
        }
    }

    pub(crate) async fn add_manifest(
        &self,
        draft: &mut Draft,
        content: ManifestContent,
        entries: &[ManifestEntry],
    ) -> Result<(), Trouble> {
        if entries.is_empty() {
            return Ok(());
        }
        let (path, (schema, _)) = (self.new_url(FileKind::Avro), self.schema(&draft.mapping));
        let new = NewManifest {
            path: &path,
            schema: &schema,
            partition_spec_id: self.loaded.metadata.default_spec_id,
            content,
            snapshot_id: draft.snapshot_id,
            sequence_number: self.next_sequence(),
        };
        let (bytes, listed) = write_manifest(&new, entries);
        draft.manifests.push(listed);
        self.write(&path, bytes.into()).await
    }

    /// Commits `draft` to the catalog, if the table is still the loaded one. A failure deletes nothing: it may be a lost response.
    pub(crate) async fn commit(&mut self, mut draft: Draft) -> Result<(), Trouble> {
        let (snapshot_id, sequence_number) = (draft.snapshot_id, self.next_sequence());
        for (kind, content) in
            [(Content::Data, ManifestContent::Data), (Content::PositionDeletes, ManifestContent::Deletes)]
        {
            let files = draft.added.iter().filter(|file| file.content == kind);
            let entries =
                Vec::from_iter(files.map(|file| ManifestEntry::added(file.clone(), snapshot_id, sequence_number)));
            self.add_manifest(&mut draft, content, &entries).await?;
        }
        let metadata = &self.loaded.metadata;
        // Readers refuse a table whose times go back, as they would with the clock of another node.
        let timestamp_ms = now_ms().max(metadata.last_updated_ms);
        draft.count_rows();
        draft.progress.keep_baseline(&self.progress, &self.record, draft.has_changed_rows);
        draft.progress.sequence = sequence_number;
        if draft.progress.term == self.progress.term {
            draft.progress.changed_ms = timestamp_ms;
        }
        let (mut properties, (schema, mut updates)) =
            (progress::properties(&draft.progress), self.schema(&draft.mapping));
        let mut summary = summary(
            draft.operation,
            metadata.current_snapshot(),
            &Vec::from_iter(&draft.added),
            &Vec::from_iter(&draft.removed),
        );
        summary.extend(properties.clone());
        properties.insert(MAPPING_PROPERTY.to_owned(), draft.mapping.property());
        let snapshot = Snapshot {
            snapshot_id,
            parent_snapshot_id: metadata.current_snapshot_id,
            sequence_number,
            timestamp_ms,
            manifest_list: self.new_url(FileKind::Avro),
            summary,
            schema_id: Some(schema.id),
            ..Snapshot::default()
        };
        self.write(&snapshot.manifest_list, write_manifest_list(&snapshot, &draft.manifests).into()).await?;
        updates.extend([
            Update::AddSnapshot { snapshot },
            metadata.set_main(snapshot_id),
            Update::SetProperties { updates: properties },
        ]);
        if !draft.expired_snapshots.is_empty() {
            updates.push(Update::RemoveSnapshots { snapshot_ids: draft.expired_snapshots });
        }
        let committed = self.catalog.commit(&self.loaded, &updates, timestamp_ms).await?;
        if committed.metadata.current_snapshot_id != Some(snapshot_id) {
            // A catalog may respond with a later version. The next commit would drop its files.
            return Err(Trouble::Commit("another program has changed the table during the commit".to_owned()));
        }
        (self.loaded, self.progress, self.mapping) = (committed, draft.progress, draft.mapping);
        (self.manifests, self.keys) = (draft.manifests, draft.keys);
        Ok(())
    }

    /// Has the metadata leader accept the loaded version, and shows it to readers.
    pub(crate) async fn publish(&self) -> Result<(), Trouble> {
        self.report_commit(self.head()).await?;
        self.catalog.publish(&self.loaded).await?;
        let kept_until_ms = inherited::hold(self.context).map(|hold| hold.kept_until_ms());
        if self.loaded.address.version.is_multiple_of(PREVIOUS_VERSIONS_MAX as u64)
            && let Err(error) = self.catalog.delete_old_versions(&self.loaded, kept_until_ms).await
        {
            tracing::warn!(topic = %self.name, "old metadata files of the table remain: {error}");
        }
        Ok(())
    }

    fn next_sequence(&self) -> i64 {
        self.loaded.metadata.last_sequence_number.saturating_add(1)
    }

    /// Returns the schema of `mapping`, and the updates that make it the current one.
    fn schema(&self, mapping: &Mapping) -> (Schema, Vec<Update>) {
        let schema = Schema::new(0, mapping.fields());
        let (id, updates) = self.loaded.metadata.schema_updates(&schema);
        (Schema { id, ..schema }, updates)
    }
}

impl Draft {
    fn count_rows(&mut self) {
        let progress = &mut self.progress;
        if self.removed.is_empty() && bad_rows(&self.added) > 0 {
            progress.note_bad_row();
        }
        // A topic may always have an open transaction. Version 0.13 did not note the end of a first copy.
        let was_complete = !progress.is_partial || (!progress.is_first_copy && progress.has_old_rows == Some(false));
        let has_caught_up = progress.mode.is_upsert() && !progress.positions.is_empty() && was_complete;
        progress.has_counted_keys |= has_caught_up && (self.keys.is_some() || progress.rows == 0);
        if let Some(keys) = &self.keys {
            progress.rows = keys.files().map(|file| file.live_rows).sum();
            progress.bad_rows = keys.files().map(|file| file.bad_rows).sum();
            if keys.doubled_rows() > progress.doubled_rows {
                // The writer has noted those that its own records have doubled.
                self.has_changed_rows |= progress.stale_sequence <= progress.sequence;
                progress.note_stale_row();
            }
            progress.doubled_rows = keys.doubled_rows();
        } else if !progress.mode.is_upsert() {
            let rows = |content| {
                let manifests = self.manifests.iter().filter(|manifest| manifest.content == content);
                manifests
                    .flat_map(|manifest| [manifest.added_rows, manifest.existing_rows])
                    .map(unsigned)
                    .fold(0, u64::saturating_add)
            };
            progress.rows = rows(ManifestContent::Data).saturating_sub(rows(ManifestContent::Deletes));
            let bad_rows =
                progress.bad_rows.saturating_add(bad_rows(&self.added)).saturating_sub(bad_rows(&self.removed));
            progress.bad_rows = bad_rows.min(progress.rows);
        }
    }
}

pub(crate) fn bad_rows(files: &[DataFile]) -> u64 {
    let of_file = |file: &DataFile| file.record_count.checked_sub(file.columns.get(&ERROR_FIELD_ID)?.null_count?);
    files.iter().filter_map(of_file).map(unsigned).fold(0, u64::saturating_add)
}
