//! Refuses a rebuild for the known causes that would leave readers with a worse table than the present one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chronik_iceberg::TableMetadata;
use chronik_runtime::blocking::on_another_thread;
use chronik_schema::{Format, SchemaId};
use chronik_schema_store::{Naming, Relation, ValueSchemas};
use chronik_state::backup::Lineage;
use chronik_state::metadata::Topic;
use chronik_state::table::{Command, Table};
use chronik_table_rows::{MAPPING_PROPERTY, Mapping};
use tokio::time::{Instant, sleep, timeout};

use crate::catalog::CatalogError;
use crate::error::TableError;
use crate::progress;
use crate::tables::Tables;

/// A rebuild waits so long for a partition that cannot be read.
const ELECTION_PATIENCE: Duration = Duration::from_secs(3);
const ELECTION_PAUSE: Duration = Duration::from_millis(200);
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);

impl Tables {
    /// Commits an operator's command to the metadata. The writer then carries it out.
    pub async fn command(&self, topic: &str, command: Command) -> Result<(), TableError> {
        if command == Command::Rebuild {
            let began = Instant::now();
            while let Err(refusal) = self.check_rebuild(topic).await {
                if began.elapsed() >= ELECTION_PATIENCE {
                    return Err(refusal);
                }
                sleep(ELECTION_PAUSE).await;
            }
            self.check_replaceable(topic).await.map_err(|reason| {
                TableError::Refused(format!(
                    "the table keeps its rows, because {reason}. To give up the rows, set chronik.table=none and run \
                     `table delete`"
                ))
            })?;
        }
        self.commit_command(topic, command).await
    }

    async fn check_replaceable(&self, name: &str) -> Result<(), String> {
        let image = self.handles.metadata.image();
        let Some(topic) = image.topic(name).filter(|_| self.has_rows_to_replace(name)) else { return Ok(()) };
        if let Some(index) = self.damaged_partition(topic) {
            return Err(format!(
                "records of partition {index} are damaged on its leader. `cluster status` names the way out"
            ));
        }
        if let Ok(catalog) = self.catalog(&self.catalog_of_readers) {
            self.check_space(catalog).await?;
        }
        // The schemas of an earlier topic type none of these records.
        if Lineage::of(&topic.configs).is_none()
            && self.record(name).is_some_and(|table| table.head.topic_id != topic.id)
        {
            return Ok(());
        }
        let Some(json) = self.metadata_to_compare(name).await? else { return Ok(()) };
        let schemas = self.handles.schemas.value_schemas(name.into(), !(self.handles.enforces_acls)());
        match on_another_thread(move || has_lost_schemas(&json, schemas)).await {
            Ok(false) => Ok(()),
            Ok(true) => {
                Err("the registry no longer has the schemas that have typed its columns, so the records would \
                             become bad rows, text or wrong values. Restore the schemas first, or if their IDs are \
                             ambiguous, name the subject with its context in chronik.table.subjects"
                    .to_owned())
            }
            Err(cause) => Err(format!("the schemas of the records cannot be read: {cause}")),
        }
    }

    /// Returns `None` for a table that is lost, damaged or at a former place, for which a rebuild is the remedy. An outage or a denial is none of these.
    async fn metadata_to_compare(&self, name: &str) -> Result<Option<Bytes>, String> {
        let is_here = |table: &Arc<Table>| {
            let catalog = self.catalog(&self.catalog_of_readers);
            catalog.is_ok_and(|catalog| catalog.warehouse().key_of(&table.head.metadata_location).is_ok())
        };
        let Some(table) = self.record(name).filter(is_here) else { return Ok(None) };
        let cause = match timeout(LOAD_TIMEOUT, self.read_metadata(name, &table)).await {
            Ok(Err(CatalogError::Unavailable(cause) | CatalogError::Refused(cause))) => cause,
            Ok(read) => return Ok(read.ok().flatten().map(|(_, json)| json)),
            Err(_) => format!("no answer within {} s", LOAD_TIMEOUT.as_secs()),
        };
        Err(format!(
            "its columns cannot be compared with the schemas now ({cause}). Repeat the command when the table can be read"
        ))
    }

    /// This node knows only its own disks.
    fn damaged_partition(&self, topic: &Topic) -> Option<i32> {
        let is_leader = |index: &i32| {
            topic.partitions.get(index).is_some_and(|partition| partition.leader == self.handles.config.node_id)
        };
        let damaged = (self.handles.damaged_logs)();
        damaged.into_iter().filter(|log| log.topic == topic.id).map(|log| log.partition).find(is_leader)
    }
}

/// Returns whether the subject of a table's JSON values is gone or has another format, or all schemas of its columns are gone, or an ID names
/// another schema now. It blocks.
fn has_lost_schemas(json: &[u8], mut schemas: ValueSchemas) -> Result<bool, String> {
    let Ok(metadata) = TableMetadata::parse(json) else { return Ok(false) };
    let property = metadata.properties.get(MAPPING_PROPERTY).map(String::as_str);
    let mapping =
        Mapping::load(&metadata.current_schema().fields, metadata.last_column_id, property).unwrap_or_default();
    for id in mapping.noted_schema_ids() {
        // An operator who names the context corrects the table.
        let is_chosen = matches!(schemas.relation(SchemaId::Id(id))?, Some(Relation::Named(_, Naming::Chosen)));
        if !is_chosen
            && schemas.by_id(SchemaId::Id(id))?.is_some_and(|(_, schema)| mapping.had_other_schema(id, &schema))
        {
            return Ok(true);
        }
    }
    if progress::find(&metadata).is_some_and(|found| found.property.has_json_subject) {
        return Ok(schemas.latest()?.is_none_or(|(_, latest)| latest.format() != Format::Json));
    }
    let ids = mapping.schema_ids();
    for id in &ids {
        if schemas.by_id(SchemaId::Id(*id))?.is_some() {
            return Ok(false);
        }
    }
    Ok(!ids.is_empty())
}
