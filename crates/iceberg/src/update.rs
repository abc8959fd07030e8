//! A commit: changes of a table's metadata, and the conditions for them. Their JSON is that of the REST catalog's API.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::error::FormatError;
use crate::metadata::{MAIN, MetadataLogEntry, PREVIOUS_VERSIONS_MAX, SnapshotLogEntry, TableMetadata, branch};
use crate::schema::Schema;
use crate::snapshot::{Properties, Snapshot, SnapshotRef};

/// In [`Update::SetCurrentSchema`], the schema that the same commit adds.
const LAST_ADDED: i32 = -1;

/// One change of a commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "action", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Update {
    AddSchema {
        schema: Schema,
        last_column_id: i32,
    },
    SetCurrentSchema {
        schema_id: i32,
    },
    AddSnapshot {
        snapshot: Snapshot,
    },
    SetSnapshotRef {
        ref_name: String,
        #[serde(flatten)]
        reference: SnapshotRef,
    },
    RemoveSnapshots {
        snapshot_ids: Vec<i64>,
    },
    SetProperties {
        updates: Properties,
    },
    RemoveProperties {
        removals: Vec<String>,
    },
}

/// A condition that a catalog checks before it applies a commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all_fields = "kebab-case")]
pub enum Requirement {
    #[serde(rename = "assert-table-uuid")]
    TableUuid { uuid: String },
    /// Without a snapshot, the branch must not exist.
    #[serde(rename = "assert-ref-snapshot-id")]
    RefSnapshotId {
        #[serde(rename = "ref")]
        name: String,
        snapshot_id: Option<i64>,
    },
    #[serde(rename = "assert-current-schema-id")]
    CurrentSchemaId { current_schema_id: i32 },
    #[serde(rename = "assert-last-assigned-field-id")]
    LastAssignedFieldId { last_assigned_field_id: i32 },
}

impl TableMetadata {
    /// Returns the conditions under which a table still has these rows and columns.
    pub fn requirements(&self) -> Vec<Requirement> {
        vec![
            Requirement::TableUuid { uuid: self.table_uuid.clone() },
            Requirement::RefSnapshotId { name: MAIN.to_owned(), snapshot_id: self.current_snapshot_id },
            Requirement::CurrentSchemaId { current_schema_id: self.current_schema_id },
            Requirement::LastAssignedFieldId { last_assigned_field_id: self.last_column_id },
        ]
    }

    /// Returns the ID that a catalog gives these columns, and the updates that make them the current ones.
    pub fn schema_updates(&self, schema: &Schema) -> (i32, Vec<Update>) {
        if self.current_schema().fields == schema.fields {
            return (self.current_schema_id, Vec::new());
        }
        let is_same = |known: &&Schema| {
            known.fields == schema.fields && known.identifier_field_ids == schema.identifier_field_ids
        };
        if let Some(known) = self.schemas.iter().find(is_same) {
            return (known.id, vec![Update::SetCurrentSchema { schema_id: known.id }]);
        }
        let id = self.schemas.iter().map(|known| known.id.saturating_add(1)).max().unwrap_or(0);
        let last_column_id = self.last_column_id.max(schema.highest_field_id());
        let add = Update::AddSchema { schema: Schema { id, ..schema.clone() }, last_column_id };
        (id, vec![add, Update::SetCurrentSchema { schema_id: LAST_ADDED }])
    }

    /// Returns the update that makes a snapshot the current one. The branch keeps its settings.
    pub fn set_main(&self, snapshot_id: i64) -> Update {
        let moved = self.refs.get(MAIN).map(|main| SnapshotRef { snapshot_id, ..main.clone() });
        Update::SetSnapshotRef { ref_name: MAIN.to_owned(), reference: moved.unwrap_or_else(|| branch(snapshot_id)) }
    }

    /// Returns the table after a commit. `previous_file` is the URL of the metadata before it.
    ///
    /// # Errors
    /// An update repeats an ID or a sequence number, or leaves a branch or tag without its snapshot.
    pub fn apply(&self, updates: &[Update], previous_file: &str, now_ms: i64) -> Result<TableMetadata, FormatError> {
        let mut next = self.clone();
        // Iceberg's Java library refuses a table whose times go back, as they may with a writer on another node.
        next.last_updated_ms = now_ms.max(self.last_updated_ms);
        for update in updates {
            next.apply_one(update)?;
        }
        let previous = MetadataLogEntry { timestamp_ms: self.last_updated_ms, metadata_file: previous_file.to_owned() };
        next.metadata_log.push(previous);
        next.metadata_log.drain(..next.metadata_log.len().saturating_sub(PREVIOUS_VERSIONS_MAX));
        next.check_references()?;
        Ok(next)
    }

    fn apply_one(&mut self, update: &Update) -> Result<(), FormatError> {
        match update {
            Update::AddSchema { schema, last_column_id } => self.add_schema(schema, *last_column_id)?,
            Update::SetCurrentSchema { schema_id: LAST_ADDED } => {
                self.current_schema_id = self.schemas.last().map_or(LAST_ADDED, |schema| schema.id);
            }
            Update::SetCurrentSchema { schema_id } => self.current_schema_id = *schema_id,
            Update::AddSnapshot { snapshot } => self.add_snapshot(snapshot)?,
            Update::SetSnapshotRef { ref_name, reference } => self.set_ref(ref_name, reference),
            Update::RemoveSnapshots { snapshot_ids } => self.remove_snapshots(&snapshot_ids.iter().copied().collect()),
            Update::SetProperties { updates } => self.properties.extend(updates.clone()),
            Update::RemoveProperties { removals } => self.properties.retain(|name, _| !removals.contains(name)),
        }
        Ok(())
    }

    fn add_schema(&mut self, schema: &Schema, last_column_id: i32) -> Result<(), FormatError> {
        if self.schema(schema.id).is_some() {
            return Err(FormatError::new(format!("the table already has a schema {}", schema.id)));
        }
        self.last_column_id = self.last_column_id.max(last_column_id).max(schema.highest_field_id());
        self.schemas.push(schema.clone());
        Ok(())
    }

    fn add_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), FormatError> {
        let Snapshot { snapshot_id, sequence_number, .. } = *snapshot;
        if sequence_number <= self.last_sequence_number || self.snapshot(snapshot_id).is_some() {
            let used =
                format!("the table has used the snapshot ID {snapshot_id} or the sequence number {sequence_number}");
            return Err(FormatError::new(used));
        }
        self.last_sequence_number = sequence_number;
        self.snapshots.push(snapshot.clone());
        Ok(())
    }

    fn set_ref(&mut self, name: &str, reference: &SnapshotRef) {
        let snapshot_id = reference.snapshot_id;
        if name == MAIN && self.current_snapshot_id.replace(snapshot_id) != Some(snapshot_id) {
            self.snapshot_log.push(SnapshotLogEntry { timestamp_ms: self.last_updated_ms, snapshot_id });
        }
        self.refs.insert(name.to_owned(), reference.clone());
    }

    fn remove_snapshots(&mut self, ids: &BTreeSet<i64>) {
        self.snapshots.retain(|snapshot| !ids.contains(&snapshot.snapshot_id));
        // With a gap in the log, a query for a time in that gap would get an older snapshot and no error.
        if let Some(last) = self.snapshot_log.iter().rposition(|entry| ids.contains(&entry.snapshot_id)) {
            self.snapshot_log.drain(..=last);
        }
    }
}
