//! Creates the parts of a node, layer by layer, and hands each the parts that it uses.
//!
//! Only this module and `run` see the whole node. A new part gets a field in its layer; a new thread is started in `threads.rs`.

mod apis;
mod controller;
mod coordinator;
mod kafka;
mod replica;
mod runtime;
mod tables;
mod threads;

use std::net::SocketAddr;
use std::sync::Arc;

use chronik_controller::bootstrap::Bootstrapped;
use chronik_journal::{Journal, JournalHandles, RestoreFaults};
use chronik_kafka::dispatch::DispatcherHandles;
use chronik_kafka::loggers::LogLevels;
use chronik_kafka::search_policy::SearchPolicy;
use chronik_link::Links;
use chronik_runtime::progress::ServingThreads;
use chronik_schema_store::{SchemaStore, SchemaStoreHandles};
use chronik_search::{Search, SearchHandles};

use self::controller::ControllerLayer;
use self::coordinator::CoordinatorLayer;
use self::kafka::KafkaLayer;
use self::replica::ReplicaLayer;
use self::runtime::RuntimeLayer;
use self::threads::ReactorIndexes;
use crate::broker_configs;
use crate::error::StartError;
use crate::limits::Limits;
use crate::metrics::Exporter;
use crate::observe::Observed;
use crate::prepare::{Listeners, Prepared};
use crate::report::ClusterReporter;
use crate::wiring::publisher::Publisher;

/// Owns all parts of a running node.
pub(crate) struct Node {
    pub(crate) runtime: RuntimeLayer,
    pub(crate) controller: ControllerLayer,
    pub(crate) replica: ReplicaLayer,
    pub(crate) coordinator: CoordinatorLayer,
    pub(crate) kafka: KafkaLayer,
    pub(crate) search: Arc<Search>,
    links: Arc<Links>,
    pub(crate) journal: Option<Arc<Journal>>,
    pub(crate) readers: crate::wiring::readers::Readers,
    /// Also keeps the [`Publisher`] alive, which the metadata holds weakly.
    pub(crate) observed: Arc<Observed>,
    dispatcher_handles: Arc<DispatcherHandles>,
    reactors: ReactorIndexes,
}

/// The facts that a node reports once clients can connect.
#[derive(Clone, Debug)]
pub struct Ready {
    /// The bound addresses, with the ports that the system chose.
    pub listening: Vec<SocketAddr>,
    /// The bound address for records from other nodes, if there is one.
    pub wal_listening: Option<SocketAddr>,
    /// The cluster this data directory belongs to.
    pub cluster_id: String,
    /// The node id, also if the configuration sets none.
    pub node_id: i32,
    /// Entries that had to be replayed from the write-ahead log.
    pub recovered_entries: u64,
    /// A write was cut short by a crash; nothing of it had been acknowledged.
    pub torn_tail: bool,
}

impl Node {
    /// Creates the parts, and lets a single node open its partitions. No thread runs yet.
    pub(crate) fn open(
        prepared: Prepared,
        bootstrapped: Option<Bootstrapped>,
    ) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
        let (node, listeners, ready) = Node::assemble(prepared, bootstrapped)?;
        node.controller.metadata.start()?;
        Ok((node, listeners, ready))
    }

    /// Creates the parts and connects them.
    pub(crate) fn assemble(
        prepared: Prepared,
        bootstrapped: Option<Bootstrapped>,
    ) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
        let Prepared { mut config, recovered, listening, .. } = prepared;
        broker_configs::add_own(&mut config, &listening);
        let reactors = ReactorIndexes::new(&config, prepared.replication.thread_count());
        let runtime = RuntimeLayer::new(config, prepared.settings, prepared.directories, reactors.count());
        let controller =
            ControllerLayer::new(&runtime, &prepared.identity, bootstrapped, prepared.transport, prepared.peers)?;
        let replica = ReplicaLayer::new(&runtime, &controller, prepared.replication);
        let coordinator = CoordinatorLayer::new(&runtime, &controller, &replica);
        let kafka = KafkaLayer::new(&runtime, &controller, prepared.client_listeners, prepared.credentials);
        let handles = SearchHandles {
            node_id: runtime.config.node_id,
            storage: Arc::clone(&runtime.storage),
            shutdown: Arc::clone(&runtime.shutdown),
            metadata: Arc::clone(&controller.metadata),
            cluster_client: Arc::clone(&controller.cluster_client),
            partitions: Arc::clone(&replica.partitions),
            following: runtime.config.follows().then(|| Arc::clone(&replica.replication)),
            policy: SearchPolicy { authorizer: Arc::clone(&kafka.authorizer), quotas: Arc::clone(&kafka.quotas) },
        };
        let search = Arc::new(Search::new(handles, runtime.config.memory.shares().search_bytes));
        let schemas = SchemaStore::new(SchemaStoreHandles {
            config: Arc::clone(&runtime.config),
            shutdown: Arc::clone(&runtime.shutdown),
            metadata: Arc::clone(&controller.metadata),
            cluster_client: Arc::clone(&controller.cluster_client),
            partitions: Arc::clone(&replica.partitions),
            replication: Arc::clone(&replica.replication),
            cluster_id: controller.cluster_id.clone(),
        });
        search.set_decoder(Arc::new(schemas.clone()));
        let tables = tables::create(&runtime, &controller, &kafka, &schemas);
        let links = Arc::new(Links::new(
            Arc::clone(&runtime.config),
            Arc::clone(&controller.metadata),
            Arc::clone(&replica.partitions),
            Arc::clone(&kafka.quotas),
        ));
        let restore_faults = Arc::new(RestoreFaults::new(Arc::clone(&runtime.config), Arc::clone(&runtime.storage)));
        let journal = Journal::new(JournalHandles {
            config: Arc::clone(&runtime.config),
            shutdown: Arc::clone(&runtime.shutdown),
            metadata: Arc::clone(&controller.metadata),
            storage: Arc::clone(&runtime.storage),
            cluster: controller.cluster.clone(),
            cluster_id: controller.cluster_id.clone(),
            directory_id: controller.directory_id,
            restore_faults: Arc::clone(&restore_faults),
        });
        let continuous_backup = journal.clone().filter(|journal| journal.is_continuous());
        let publisher = Arc::new(Publisher {
            config: Arc::clone(&runtime.config),
            live: Arc::clone(&runtime.live),
            dynamic: Arc::clone(&runtime.dynamic),
            metadata: Arc::clone(&controller.metadata),
            replicas: Arc::clone(&replica.replicas),
            cleaner: Arc::clone(&replica.cleaner),
            coordinators: Arc::clone(&coordinator.coordinators),
            authorizer: Arc::clone(&kafka.authorizer),
            quotas: Arc::clone(&kafka.quotas),
        });
        controller.metadata.set_publisher(Arc::<Publisher>::downgrade(&publisher));
        kafka.authorizer.follow_stored_acls(&controller.metadata.image());
        coordinator
            .share_partitions
            .set_local_connection(crate::wiring::dead_letters::connection(&kafka.socket_server));
        let limits = Arc::new(Limits {
            config: Arc::clone(&runtime.config),
            stores: Arc::clone(&runtime.stores),
            quotas: Arc::clone(&kafka.quotas),
            socket_server: Arc::clone(&kafka.socket_server),
            share_partitions: Arc::clone(&coordinator.share_partitions),
            schemas: schemas.clone(),
        });
        let reporter = Arc::new(ClusterReporter {
            limits: Arc::clone(&limits),
            journal: continuous_backup.clone(),
            restore_faults: Arc::clone(&restore_faults),
            links: Arc::clone(&links),
            schemas: schemas.clone(),
            config: Arc::clone(&runtime.config),
            stores: Arc::clone(&runtime.stores),
            metrics: Arc::clone(&runtime.metrics),
            cluster_id: controller.cluster_id.clone(),
            directory_id: controller.directory_id,
            metadata: Arc::clone(&controller.metadata),
            cluster: controller.cluster.clone(),
            versions: Arc::clone(&controller.versions),
            disk: Arc::clone(&controller.disk),
            partitions: Arc::clone(&replica.partitions),
            replication: Arc::clone(&replica.replication),
            tier: Arc::clone(&replica.tier),
        });
        let exporter = Exporter {
            logging: Default::default(),
            links: Arc::clone(&links),
            config: Arc::clone(&runtime.config),
            live: Arc::clone(&runtime.live),
            stores: Arc::clone(&runtime.stores),
            metrics: Arc::clone(&runtime.metrics),
            transport: Arc::clone(&controller.transport),
            metadata: Arc::clone(&controller.metadata),
            cluster: controller.cluster.clone(),
            partitions: Arc::clone(&replica.partitions),
            replication: Arc::clone(&replica.replication),
            cleaner: Arc::clone(&replica.cleaner),
            tier: Arc::clone(&replica.tier),
            group_coordinator: Arc::clone(&coordinator.group_coordinator),
            share_coordinator: Arc::clone(&coordinator.share_coordinator),
            share_partitions: Arc::clone(&coordinator.share_partitions),
            listeners: Arc::clone(&kafka.listeners),
            authenticator: Arc::clone(&kafka.authenticator),
            authorizer: Arc::clone(&kafka.authorizer),
            quotas: Arc::clone(&kafka.quotas),
            socket_server: Arc::clone(&kafka.socket_server),
            search: Arc::clone(&search),
            schemas: schemas.clone(),
            tables: Arc::clone(&tables),
            reporter: Arc::clone(&reporter),
            http_bytes: Arc::default(),
        };
        let observed = Arc::new(Observed {
            config: Arc::clone(&runtime.config),
            live: Arc::clone(&runtime.live),
            shutdown: Arc::clone(&runtime.shutdown),
            metadata: Arc::clone(&controller.metadata),
            replication: Arc::clone(&replica.replication),
            audit: Arc::clone(&kafka.audit),
            authenticator: Arc::clone(&kafka.authenticator),
            authorizer: Arc::clone(&kafka.authorizer),
            protections: Arc::clone(&kafka.protections),
            search: Arc::clone(&search),
            schemas: schemas.clone(),
            cluster_id: controller.cluster_id.clone(),
            cluster_client: Arc::clone(&controller.cluster_client),
            transport: Arc::clone(&controller.transport),
            quotas: Arc::clone(&kafka.quotas),
            socket_server: Arc::clone(&kafka.socket_server),
            threads: ServingThreads::new(Arc::clone(&runtime.stores), reactors.names()),
            tables: Arc::clone(&tables),
            publisher,
            reporter,
            exporter,
        });
        let recovered = || runtime.stores.directories.open.iter().map(|open| &open.recovered).chain([&recovered]);
        let ready = Ready {
            listening,
            wal_listening: replica.replication.listening(),
            cluster_id: controller.cluster_id.clone(),
            node_id: runtime.config.node_id,
            recovered_entries: recovered().map(|store| store.entries).sum(),
            torn_tail: recovered().any(|store| store.torn_tail || store.torn_logs > 0),
        };
        let dispatcher_handles =
            Arc::new(apis::create(&runtime, &controller, &replica, &coordinator, &kafka, &schemas, &links));
        let readers = crate::wiring::readers::Readers {
            node_id: runtime.config.node_id,
            metadata: Arc::clone(&controller.metadata),
            cluster_client: Arc::clone(&controller.cluster_client),
            journal: continuous_backup.clone(),
            server: Arc::downgrade(&kafka.socket_server),
            tables: Arc::downgrade(&tables),
        };
        let _ = dispatcher_handles.families.topics.readers.set(Box::new(readers.clone()));
        let _ = dispatcher_handles.families.configs.table_writers.set(Box::new(readers.clone()));
        let _ = dispatcher_handles.families.configs.reached_limits.set(Box::new(move || limits.reached()));
        let _ =
            dispatcher_handles.families.transactions.restore_outcome.set(Box::new(move || restore_faults.outcome()));
        if let Some(journal) = continuous_backup {
            let _ = dispatcher_handles.families.partitions.journal.set(Arc::new(readers.clone()));
            let _ = dispatcher_handles.families.transactions.journal.set(Arc::new(readers.clone()));
            let _ = dispatcher_handles.families.transactions.journal_status.set(Box::new(move || journal.status()));
        }
        let node = Node {
            journal,
            readers,
            runtime,
            controller,
            replica,
            coordinator,
            kafka,
            search,
            links,
            observed,
            dispatcher_handles,
            reactors,
        };
        Ok((Arc::new(node), prepared.listeners, ready))
    }

    /// Lets clients describe and change the log levels. Call it once, before the reactors start.
    pub(crate) fn serve_log_levels(&self, levels: Arc<dyn LogLevels>) {
        let _ = self.dispatcher_handles.families.configs.log_levels.set(levels);
    }
}
