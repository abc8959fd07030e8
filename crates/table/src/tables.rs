//! The handle of the tables on one node. It checks no rights.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use chronik_client::local::Exchange;
use chronik_controller::client::ClusterClient;
use chronik_controller::cluster::Cluster;
use chronik_controller::metadata::Metadata;
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_runtime::config::tables::{TablesConfig, TablesPlace};
use chronik_runtime::live::LiveConfig;
use chronik_runtime::reactor::Reactor;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::task::spawn_local;
use chronik_schema_store::SchemaStore;
use chronik_state::backup::LINEAGE_CONFIG;
use chronik_state::clock::is_ahead;
use chronik_state::ids::{BrokerId, LogId, TimestampMs};
use chronik_state::metadata::{Image, Topic};
use chronik_state::table::{Command, Phase, Report, Table};
use chronik_tier::{ErrorKind, Store};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};

use crate::budget::Budget;
use crate::catalog::{Catalog, CatalogError, TableAddress, Warehouse};
use crate::error::TableError;
use crate::requests::{Action, Request, Response, decode, encode};
use crate::source::Source;

const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
const APPLY_PAUSE: Duration = Duration::from_millis(2);
/// Requests to the store are repeated for so long. After that the turn fails, and its work is done again.
const STORE_PATIENCE: Duration = Duration::from_secs(3);

type Job = (Request, oneshot::Sender<Response>);

/// The parts that tables use.
pub struct TableHandles {
    pub config: Arc<Config>,
    pub live: Arc<LiveConfig>,
    pub shutdown: Arc<Shutdown>,
    pub metadata: Arc<Metadata>,
    /// `None` on a single node.
    pub cluster: Option<Arc<Cluster>>,
    pub cluster_client: Arc<ClusterClient>,
    pub schemas: SchemaStore,
    /// Carries Kafka requests with the node's own rights.
    pub exchange: Arc<dyn Exchange>,
    /// The host name of the machine, and the device of the data directory.
    pub machine: String,
    /// With ACLs, a table uses only the schemas of its own topic.
    pub enforces_acls: Box<dyn Fn() -> bool + Send + Sync>,
    /// Returns the logs on this node in which damaged records were found.
    pub damaged_logs: Box<dyn Fn() -> Vec<LogId> + Send + Sync>,
}

/// The tables of the cluster, as one node sees them. It has no thread and opens no store before the first table.
pub struct Tables {
    pub(crate) handles: TableHandles,
    pub(crate) source: Source,
    /// For the tables that this node writes. The metadata have this time only as of the last commit.
    pub(crate) complete_ms: Mutex<BTreeMap<Arc<str>, TimestampMs>>,
    /// The beginning of the last check that has found all files of a table whole.
    pub(crate) checked_ms: Mutex<BTreeMap<String, TimestampMs>>,
    pub(crate) key_bytes: AtomicUsize,
    /// The tables whose next turn must not wait for their interval.
    pub(crate) urgent: watch::Sender<BTreeSet<String>>,
    /// Its connections belong to the event loop of the HTTP API.
    pub(crate) catalog_of_readers: OnceLock<Catalog>,
    jobs: mpsc::UnboundedSender<Job>,
    queue: Mutex<Option<mpsc::UnboundedReceiver<Job>>>,
}

impl Tables {
    pub fn new(handles: TableHandles) -> Tables {
        let (jobs, queue) = mpsc::unbounded_channel();
        let (source, queue) = (Source(Arc::clone(&handles.exchange)), Mutex::new(Some(queue)));
        let (complete_ms, checked_ms, key_bytes, catalog_of_readers) = Default::default();
        let urgent = watch::Sender::new(BTreeSet::new());
        Tables { handles, source, complete_ms, checked_ms, key_bytes, urgent, catalog_of_readers, jobs, queue }
    }

    /// Returns the sorted names of all tables, also of those that are not written yet or whose topic is gone.
    pub fn names(&self) -> Vec<String> {
        self.handles.metadata.image().tables().names().into_iter().map(ToString::to_string).collect()
    }

    /// Returns the URL of a table's metadata file; `None` before the first commit and during the deletion.
    pub fn metadata_location(&self, topic: &str) -> Option<String> {
        self.readable(topic).map(|table| table.head.metadata_location.clone())
    }

    /// Returns whether the topic is set to have a table, which readers may not have yet.
    pub fn is_enabled(&self, topic: &str) -> bool {
        self.handles.metadata.image().tables().is_enabled(topic)
    }

    /// Fails while a file of the table is known to be damaged. Readers compare no checksums, and would return wrong values.
    pub fn check_undamaged(&self, topic: &str) -> Result<(), TableError> {
        let damage =
            self.record(topic).filter(|table| table.has_damaged_file()).and_then(|it| it.reason().map(str::to_owned));
        damage.map_or(Ok(()), |reason| Err(TableError::Refused(reason)))
    }

    /// Returns the URL and the contents of a table's metadata file.
    pub async fn metadata_json(&self, topic: &str) -> Result<(String, Bytes), TableError> {
        let table = self.readable(topic).ok_or_else(|| unknown(topic))?;
        let read =
            self.read_metadata(topic, &table).await.map_err(|error| TableError::Unavailable(error.to_string()))?;
        read.ok_or_else(|| TableError::Unknown(format!("the table of `{topic}` is missing in its catalog")))
    }

    pub(crate) async fn commit_command(&self, topic: &str, command: Command) -> Result<(), TableError> {
        if self.record(topic).is_none() && !self.handles.metadata.image().tables().is_enabled(topic) {
            return Err(unknown(topic));
        }
        self.change(Request::of_command(topic, command)).await
    }

    /// Fails if a table has rows and would be written again, but its topic cannot be read. The rows may be the last copy.
    pub(crate) async fn check_rebuild(&self, name: &str) -> Result<(), TableError> {
        if !self.has_rows_to_replace(name) {
            return Ok(());
        }
        let image = self.handles.metadata.image();
        self.source.check_readable(&image, name).await.map_err(|reason| {
            TableError::Refused(format!(
                "the table keeps its rows, because the topic could not replace them: {reason}. Bring the topic back first. To \
                 give up the rows, set chronik.table=none and run `table delete`"
            ))
        })
    }

    pub(crate) fn has_rows_to_replace(&self, name: &str) -> bool {
        self.handles.metadata.image().tables().has_rows_to_replace(name)
    }

    /// Keeps tables on a disk of the node from taking the last space of the producers.
    pub(crate) async fn check_space(&self, catalog: &Catalog) -> Result<(), String> {
        let config = &self.handles.config;
        let needed_bytes =
            config.disk_reserve_bytes.saturating_mul(2).saturating_add(Budget::of(config).file_bytes as u64);
        if catalog.warehouse().store().shared_free_bytes().await.is_some_and(|free| free < needed_bytes) {
            return Err(format!(
                "the disk that the tables share with the node has less than {} MiB free. Free some space",
                needed_bytes >> 20
            ));
        }
        Ok(())
    }

    /// Returns the memory of the keys of upsert tables, and its limit.
    pub fn key_memory_bytes(&self) -> (usize, usize) {
        (self.key_bytes.load(Ordering::Relaxed), Budget::of(&self.handles.config).key_bytes)
    }

    /// Commits the changes of all nodes on the thread of `reactor`, until its event loop ends. Call it once.
    pub async fn serve_changes(self: Arc<Self>, reactor: Rc<Reactor>) {
        let (Some(mut queue), metadata) = (self.queue.lock().take(), Arc::clone(&self.handles.metadata)) else {
            return;
        };
        drop(self);
        while let Some((request, respond)) = queue.recv().await {
            let (metadata, reactor) = (Arc::clone(&metadata), Rc::clone(&reactor));
            spawn_local(async move { _ = respond.send(request.commit(&metadata, &reactor).await) });
        }
    }

    /// Answers a frame of another node, for which [`is_table_frame`](crate::is_table_frame) holds.
    pub async fn serve_node(self: Arc<Self>, frame: Bytes) -> Option<Bytes> {
        self.ask(self.handles.config.node_id, decode(&frame)?).await.map(|response| encode(&response))
    }

    pub(crate) fn record(&self, name: &str) -> Option<Arc<Table>> {
        self.handles.metadata.image().tables().table(name).cloned()
    }

    /// Returns the record of a table that is running, or that resumes while it is switched off and so has no writer to end that.
    pub(crate) fn settled(&self, name: &str) -> Option<Arc<Table>> {
        let is_off = !self.handles.metadata.image().tables().is_enabled(name);
        self.record(name).filter(|table| table.phase == Phase::Running || (table.phase == Phase::Resuming && is_off))
    }

    /// Returns whether a table has files in a store that a copy of this node would use too.
    pub(crate) fn has_shared_tables(&self) -> bool {
        let (config, image) = (&self.handles.config.tables, self.handles.metadata.image());
        let has_files = |name: &Arc<str>| image.tables().table(name).is_some_and(|table| table.head.sequence > 0);
        let is_shared = config.place != TablesPlace::DataDirectory && config.store.is_some();
        is_shared && image.tables().names().into_iter().any(has_files)
    }

    /// Returns the tables whose files this node checks, also those that are switched off. A stopped one is a problem already.
    pub(crate) fn scrubbed(&self) -> BTreeMap<Arc<str>, Arc<Table>> {
        let image = self.handles.metadata.image();
        let own = |name: &Arc<str>| {
            let table = self.settled(name).filter(|table| table.head.sequence > 0 && !table.lacks_deleted_topic())?;
            let is_own = image.table_writer(name) == Some(self.handles.config.node_id);
            is_own.then(|| (Arc::clone(name), table))
        };
        image.tables().names().into_iter().filter_map(own).collect()
    }

    /// Returns once the report is committed and in this node's image.
    pub(crate) async fn report(&self, name: &str, table_id: u64, report: Report) -> Result<(), TableError> {
        self.change(Request::of_report(name, table_id, self.handles.config.node_id, report)).await
    }

    pub(crate) async fn ask(&self, node: BrokerId, request: Request) -> Option<Response> {
        if node != self.handles.config.node_id {
            return decode(&self.handles.cluster_client.exchange_with_other(node, encode(&request)).await?);
        }
        if request.action == i32::from(Action::Delays) {
            let checked_ms = self.checked_ms.lock().clone();
            return Some(Response { delays_ms: self.delays_ms(), checked_ms, ..Response::default() });
        }
        if request.action == i32::from(Action::Turn) {
            self.urgent.send_modify(|names| _ = names.insert(request.name));
            return Some(Response::default());
        }
        if self.handles.shutdown.is_stopping() {
            return None;
        }
        let (respond, response) = oneshot::channel();
        self.jobs.send((request, respond)).ok()?;
        response.await.ok()
    }

    /// Returns whether no metadata leader answers this node. Other nodes may then lead its partitions, and write its tables.
    pub(crate) fn is_isolated(&self) -> bool {
        self.handles.cluster.as_ref().is_some_and(|cluster| cluster.is_isolated.load(Ordering::Relaxed))
    }

    pub(crate) fn delays_ms(&self) -> BTreeMap<String, i64> {
        if self.is_isolated() {
            return BTreeMap::new();
        }
        let times = self.complete_ms.lock();
        let known = times.iter().filter(|(_, ms)| !is_ahead(**ms, now_ms()));
        known.map(|(name, ms)| (name.to_string(), (now_ms() - ms).max(0))).collect()
    }

    /// Returns the catalog in `place`, which is opened at its first use.
    pub(crate) fn catalog<'a>(&self, place: &'a OnceLock<Catalog>) -> Result<&'a Catalog, CatalogError> {
        if let Some(catalog) = place.get() {
            return Ok(catalog);
        }
        let config = &self.handles.config.tables;
        let store = config.store.as_ref().ok_or_else(|| CatalogError::Refused(TablesConfig::NO_STORE.to_owned()))?;
        let store = Store::open(store).map_err(|error| CatalogError::Refused(error.to_string()))?;
        let metadata = Arc::clone(&self.handles.metadata);
        let warehouse = Warehouse::new(store.with_patience(STORE_PATIENCE));
        let catalog =
            Catalog::new(warehouse.for_level(move || metadata.image().is_level_12()), config.catalog.as_ref())?;
        Ok(place.get_or_init(|| catalog))
    }

    fn readable(&self, topic: &str) -> Option<Arc<Table>> {
        self.record(topic).filter(|table| table.phase != Phase::Deleting && !table.head.metadata_location.is_empty())
    }

    pub(crate) async fn read_metadata(
        &self,
        name: &str,
        table: &Table,
    ) -> Result<Option<(String, Bytes)>, CatalogError> {
        let (catalog, location) = (self.catalog(&self.catalog_of_readers)?, &table.head.metadata_location);
        let may_be_old = self.is_isolated() || may_be_from_backup(&self.handles.metadata.image(), name, table);
        if catalog.is_built_in() && !may_be_old {
            match catalog.warehouse().store().read(&catalog.warehouse().key_of(location)?).await {
                // This node's metadata are several commits behind.
                Err(error) if error.kind == ErrorKind::NotFound => {}
                Ok(json) if chronik_iceberg::TableMetadata::is_damaged(&json) => {
                    return Err(CatalogError::Damaged(location.clone()));
                }
                json => return Ok(Some((location.clone(), json?))),
            }
        }
        let loaded = catalog.load(&address(name, table)).await?;
        Ok(loaded.map(|loaded| (loaded.metadata_location, loaded.metadata.to_json().into())))
    }

    async fn change(&self, request: Request) -> Result<(), TableError> {
        let TableHandles { config, cluster, metadata, .. } = &self.handles;
        let exchange = async {
            let leader =
                cluster.as_ref().map_or(Some(config.node_id), |cluster| cluster.metadata_leader(config.node_id))?;
            let response = self.ask(leader, request).await?;
            while Some(metadata.applied_index()) < response.applied_index {
                sleep(APPLY_PAUSE).await;
            }
            Some(response)
        };
        match timeout(CHANGE_TIMEOUT, exchange).await.ok().flatten().unwrap_or_default() {
            Response { applied_index: Some(_), error, .. } => error.map(TableError::Refused).map_or(Ok(()), Err),
            Response { error, .. } => Err(TableError::Unavailable(
                error.unwrap_or_else(|| "no metadata leader has confirmed the change; it may still be made".to_owned()),
            )),
        }
    }
}

/// Returns whether the writer has yet to move a table to its restored topic. A backup has an older record than the table's files.
pub(crate) fn may_be_from_backup(image: &Image, name: &str, table: &Table) -> bool {
    let is_restored =
        |topic: &Arc<Topic>| topic.id != table.head.topic_id && topic.configs.contains_key(LINEAGE_CONFIG);
    let is_written = table.phase == Phase::Running && table.head.sequence > 0 && image.tables().is_enabled(name);
    is_written && image.topic(name).is_some_and(is_restored)
}

/// Returns the address of a table. One that resumes may have been restored to an older version than its record has.
pub(crate) fn address(name: &str, table: &Table) -> TableAddress {
    let version = if table.phase == Phase::Resuming { 0 } else { table.head.version };
    TableAddress { name: name.to_owned(), directory: table.head.directory.clone(), version }
}

fn unknown(topic: &str) -> TableError {
    TableError::Unknown(format!("the topic `{}` has no table", chronik_units::text::escaped(topic)))
}
