//! Builds the metadata of a single node on the runtime alone, for the tests of this layer and of those above it.

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;

use chronik_consensus::Message;
use chronik_log::directories::Directories;
use chronik_log::disk::{Disk, RealDisk};
use chronik_log::{Identity, Storage, StorageOptions};
use chronik_runtime::clock::now_ms;
use chronik_runtime::commit::GroupCommit;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::DynamicBrokerConfig;
use chronik_runtime::ids::{random_id, readable_id};
use chronik_runtime::live::LiveConfig;
use chronik_runtime::maintenance::MaintenanceWaker;
use chronik_runtime::metrics::Metrics;
use chronik_runtime::reactor::{CommitQueue, Reactor};
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;
use chronik_runtime::thread::event_loop;
use chronik_state::ids::TopicId;
use chronik_state::metadata::{CreatableTopic, CreateTopics};
use tokio::sync::mpsc;

use crate::cluster::Cluster;
use crate::metadata::{LoadError, Metadata, MetadataHandles, directory_id};

/// The storage, the runtime's handles and the metadata of one node.
///
/// A test of a higher layer builds its parts from these, then calls [`Metadata::set_publisher`] and [`Metadata::start`].
pub struct MetadataFixture {
    pub config: Arc<Config>,
    pub settings: Arc<Settings>,
    pub live: Arc<LiveConfig>,
    pub dynamic: Arc<DynamicBrokerConfig>,
    pub storage: Arc<Storage>,
    pub shutdown: Arc<Shutdown>,
    pub metrics: Arc<Metrics>,
    pub maintenance: Arc<MaintenanceWaker>,
    pub commit: Arc<GroupCommit>,
    pub stores: Arc<Stores>,
    pub metadata: Arc<Metadata>,
    pub cluster_id: String,
    pub directory_id: [u8; 16],
}

/// Returns the configuration of a single node with one reactor.
pub fn config(data_dir: &Path) -> Config {
    let listen = vec![([127, 0, 0, 1], 0).into()];
    Config { data_dir: data_dir.to_owned(), listen, reactors: 1, ..Config::default() }
}

impl MetadataFixture {
    /// Opens a single node with one reactor on `data_dir`, which is empty or was opened before.
    pub fn open(data_dir: &Path) -> Self {
        Self::with_config(config(data_dir), 1).expect("the metadata loads")
    }

    /// Opens the data directory of `config`, with commit signals for `threads` reactors.
    pub fn with_config(config: Config, threads: usize) -> Result<Self, LoadError> {
        Self::on_disk(config, threads, Arc::new(RealDisk))
    }

    /// As [`MetadataFixture::with_config`]. The storage reaches the real files through `disk`.
    pub fn on_disk(config: Config, threads: usize, disk: Arc<dyn Disk>) -> Result<Self, LoadError> {
        let (identity, storage) = open_directory_on(&config, disk);
        Self::load(config, threads, storage, &identity, mpsc::unbounded_channel().0, |_| None)
    }

    /// Loads the metadata of a cluster's member, with a second reactor for its control thread.
    #[cfg(test)]
    pub(super) fn member(
        config: Config,
        storage: Arc<Storage>,
        identity: &Identity,
        members: std::collections::BTreeMap<u64, crate::cluster::Member>,
        listener: std::net::TcpListener,
    ) -> (Self, Arc<Cluster>) {
        let (outbox, sent) = mpsc::unbounded_channel();
        let peers = config.cluster.iter().flat_map(|cluster| &cluster.peers);
        let peers = peers.map(|peer| (peer.id, peer.raft.clone())).collect();
        let mut created = None;
        let fixture = Self::load(config, 2, storage, identity, outbox, |metadata| {
            let (cluster_id, directory_id) = (identity.cluster_id.clone(), directory_id(&identity.directory_id));
            let end_offset = metadata.log_progress().log_end_offset;
            let last_run =
                chronik_state::metadata::LastRun { stopped_epoch: None, metadata_end_offset: Some(end_offset) };
            created = Some(Arc::new(Cluster::new(
                cluster_id,
                directory_id,
                last_run,
                end_offset,
                peers,
                members,
                sent,
                listener,
            )));
            created.clone()
        });
        let fixture = fixture.unwrap();
        fixture.metadata.start().unwrap();
        (fixture, created.unwrap())
    }

    fn load(
        config: Config,
        threads: usize,
        storage: Arc<Storage>,
        identity: &Identity,
        outbox: mpsc::UnboundedSender<Message>,
        cluster: impl FnOnce(&Metadata) -> Option<Arc<Cluster>>,
    ) -> Result<Self, LoadError> {
        let settings = Settings::parse(&config.kafka).expect("the settings are valid");
        let (maintenance, metrics) = (Arc::<MaintenanceWaker>::default(), Arc::new(Metrics::new(threads)));
        let shutdown = Arc::new(Shutdown::new(Arc::clone(&maintenance)));
        let handles = MetadataHandles {
            directories: None,
            config: &config,
            settings: &settings,
            storage: &storage,
            shutdown: &shutdown,
            metrics: &metrics,
            maintenance: &maintenance,
        };
        let metadata = Metadata::load(handles, identity, &identity.cluster_id, outbox)?;
        let cluster = cluster(&metadata);
        let commit = GroupCommit::new(
            Arc::clone(&storage),
            Arc::clone(&shutdown),
            Arc::clone(&metrics),
            Arc::clone(&maintenance),
        );
        Ok(MetadataFixture {
            stores: Stores::new(Directories::single(config.absolute_data_dir(), Arc::clone(&storage)), &commit),
            commit,
            live: Arc::new(LiveConfig::new(&config)),
            dynamic: Arc::new(DynamicBrokerConfig::new(&config)),
            config: Arc::new(config),
            settings: Arc::new(settings),
            storage,
            shutdown,
            metrics,
            maintenance,
            metadata: Arc::new(metadata.in_cluster(cluster)),
            cluster_id: identity.cluster_id.clone(),
            directory_id: directory_id(&identity.directory_id),
        })
    }

    /// Runs `test` on the first reactor, which appends to no partition.
    pub fn run(&self, test: impl AsyncFnOnce(&Reactor)) {
        event_loop().expect("an event loop").block_on(async {
            let queue = CommitQueue::<Infallible>::new(&self.stores, 0);
            queue.spawn_commit_task();
            test(&queue).await;
        });
    }
}

/// Formats a new data directory, and opens its storage.
#[cfg(test)]
pub(super) fn open_directory(config: &Config) -> (Identity, Arc<Storage>) {
    open_directory_on(config, Arc::new(RealDisk))
}

fn open_directory_on(config: &Config, disk: Arc<dyn Disk>) -> (Identity, Arc<Storage>) {
    let found = Identity::read(&RealDisk, &config.data_dir, config.node_id).expect("node.properties can be read");
    let options = StorageOptions {
        must_exist: found.is_some(),
        disk_reserve_bytes: config.disk_reserve_bytes,
        ..StorageOptions::new(&config.data_dir)
    };
    let (storage, _) = Storage::open(disk, options, now_ms()).expect("the storage opens");
    let identity = found.unwrap_or_else(|| {
        let founded_alone = config.cluster.is_none();
        let cluster_id = if founded_alone { readable_id() } else { String::new() };
        let fresh = Identity { cluster_id, node_id: config.node_id, directory_id: readable_id(), founded_alone };
        fresh.format(storage.disk(), &config.data_dir, true).expect("the directory is empty");
        fresh
    });
    (identity, storage)
}

/// Creates a topic with one replica of each partition.
pub async fn create_topic(metadata: &Metadata, reactor: &Reactor, name: &str, partitions: i32) -> TopicId {
    let topic_id = TopicId(random_id());
    let topic = CreatableTopic {
        name: name.to_owned(),
        topic_id,
        partitions,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let command = CreateTopics { topics: vec![topic], validate_only: false };
    let created = metadata.submit(reactor, |controller| controller.create_topics(&command)).await;
    assert!(matches!(created.as_deref(), Ok([Ok(_)])), "{created:?}");
    topic_id
}
