//! Starts the threads of a node, and the background tasks of its main thread.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use chronik_controller::control::{self, ControlHandlers, ControlHandles};
use chronik_controller::disk_watch::DiskMonitor;
use chronik_kafka::dispatch::Dispatcher;
use chronik_kafka::net::local::RelayedRequests;
use chronik_kafka::net::processor::{AcceptedConnection, Processor};
use chronik_link::{LinkHandles, SourceSettings};
use chronik_replica::partition::appender;
use chronik_replica::repair::{self, RepairHandles};
use chronik_replica::replication::requests::CreateRequestHandler;
use chronik_replica::replication::{self, ReplicationHandles};
use chronik_runtime::config::Config;
use chronik_runtime::stores::Store;
use chronik_runtime::task::{boxed, spawn_local};
use chronik_runtime::thread::spawn_event_loop;
use tokio::runtime::LocalRuntime;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::oneshot;

use super::Node;
use crate::catch_up_watch::CatchUpWatch;
use crate::control_socket::ControlSocket;
use crate::disk_mover::DiskMover;
use crate::store_watch::{StoreWatch, needs_all_stores};
use crate::wiring::callers::LoginCheck;
use crate::wiring::control::{Replicas, Searches, ShareState, Snapshots};
use crate::wiring::replica_requests::ReplicaRequests;
use crate::wiring::schemas::NodeRequests;

/// Numbers the threads that have a reactor: those that serve clients come first.
pub(super) struct ReactorIndexes {
    /// Each is also the number of threads before it. An absent thread has the index of the next.
    replication: usize,
    tier: usize,
    control: usize,
    links: usize,
    count: usize,
}

impl ReactorIndexes {
    pub(super) fn new(config: &Config, replication_threads: u8) -> Self {
        let replication = config.reactor_count();
        let tier = replication + usize::from(replication_threads);
        let control = tier + usize::from(config.tier.store.is_some());
        let links = control + usize::from(config.cluster.is_some());
        ReactorIndexes { replication, tier, control, links, count: links + usize::from(!config.links.is_empty()) }
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// Returns the names of the threads, by index.
    pub(super) fn names(&self) -> Vec<String> {
        let name = |index| match index {
            index if index < self.replication => format!("reactor-{index}"),
            index if index < self.tier => {
                replication::thread_name(index - self.replication, self.tier - self.replication)
            }
            index if index < self.control => "tier".to_owned(),
            index if index < self.links => "control".to_owned(),
            _ => "links".to_owned(),
        };
        (0..self.count).map(name).collect()
    }
}

/// Threads that end when the node stops.
type Threads = Vec<JoinHandle<()>>;

impl Node {
    /// Starts the threads that serve clients. Returns them with their queues of accepted connections.
    pub(crate) fn spawn_reactors(self: &Arc<Self>) -> io::Result<(Threads, Vec<UnboundedSender<AcceptedConnection>>)> {
        let spawn = |index| {
            let (node, (sender, accepted)) = (Arc::clone(self), mpsc::unbounded_channel());
            let serve = async move || node.serve_clients(index, accepted).await;
            let subject = "a thread that serves connections";
            Ok((spawn_event_loop(format!("reactor-{index}"), subject, &self.runtime.shutdown, serve)?, sender))
        };
        (0..self.reactors.replication).map(spawn).collect()
    }

    /// Runs the reactor with this index on the calling thread, until `accepted` is closed and the last connection has ended.
    /// The first reactor runs the coordinators too.
    pub(crate) fn serve_clients(
        &self,
        index: usize,
        accepted: UnboundedReceiver<AcceptedConnection>,
    ) -> impl Future<Output = ()> + use<> {
        self.serve_with(self.start_dispatcher(index), accepted)
    }

    /// Starts the reactor with this index on the calling thread, and returns the dispatcher of its requests.
    pub(crate) fn start_dispatcher(&self, index: usize) -> Rc<Dispatcher> {
        Dispatcher::new(Arc::clone(&self.dispatcher_handles), appender::start(&self.runtime.stores, index))
    }

    /// As [`Node::serve_clients`], on a reactor that runs already.
    pub(crate) fn serve_with(
        &self,
        dispatcher: Rc<Dispatcher>,
        accepted: UnboundedReceiver<AcceptedConnection>,
    ) -> impl Future<Output = ()> + use<> {
        if dispatcher.thread().index() == 0 {
            spawn_local(Arc::clone(&self.coordinator.coordinators).run(dispatcher.thread().clone()));
            spawn_local(Arc::clone(&self.observed.publisher).keep_catching_up(Arc::clone(&self.runtime.shutdown)));
            spawn_local(
                Arc::clone(&self.observed.tables).serve_changes(Rc::clone(dispatcher.thread().appender().reactor())),
            );
            let (handles, reactor) = (Arc::clone(&self.dispatcher_handles), Rc::clone(dispatcher.thread().reactor()));
            spawn_local(async move { handles.families.topics.finish_abandoned_deletions(&reactor).await });
            spawn_local(self.observed.schemas.clone().serve_log(Rc::clone(dispatcher.thread().appender())));
        }
        let (is_alone, stores) = (self.controller.cluster.is_none(), Arc::clone(&self.runtime.stores));
        let changes = (is_alone && dispatcher.thread().index() == 0).then(|| {
            let (replicas, metadata) = (Arc::clone(&self.replica.replicas), Arc::clone(&self.controller.metadata));
            let reactor = Rc::clone(dispatcher.thread().reactor());
            spawn_local(async move { replicas.commit_changes_alone(&metadata, &reactor).await })
        });
        let serving = Processor::new(Arc::clone(&self.kafka.socket_server), dispatcher).run(accepted);
        async move {
            serving.await;
            if let Some(changes) = changes {
                // A decision that is dropped half way would fail the node. Only tests end a reactor without a stop.
                if !stores.first().shutdown.is_stopping() && !stores.directories.has_ledger() {
                    changes.abort();
                }
                let _ = changes.await;
            }
        }
    }

    /// Starts all threads that serve no clients, except the writers of the log.
    pub(crate) fn spawn_background_threads(self: &Arc<Self>) -> io::Result<Threads> {
        let mut threads = vec![self.replica.log_maintenance[0].spawn()?];
        threads.extend(self.spawn_replication()?);
        threads.extend(self.replica.tier.spawn(self.reactors.tier)?);
        threads.extend(self.spawn_control()?);
        threads.extend([self.spawn_disk_monitor()?, self.spawn_repair(self.runtime.stores.first())?]);
        Ok(threads)
    }

    /// Starts the threads of the further stores, and their watch on the main thread.
    pub(crate) fn spawn_stores(&self, main: &LocalRuntime) -> io::Result<StoreWatch> {
        let (publisher, disk) = (Arc::clone(&self.observed.publisher), Arc::clone(&self.controller.disk));
        let mut watch = StoreWatch::new(Arc::clone(&self.runtime.stores), publisher, disk);
        for (store, upkeep) in self.runtime.stores.iter().zip(&self.replica.log_maintenance).skip(1) {
            let writers = store.commit.spawn_writers(self.runtime.config.disk_timeout_ms)?;
            watch.add(main, store, vec![upkeep.spawn()?, self.spawn_repair(store)?], writers)?;
        }
        if !self.runtime.stores.others().is_empty() {
            let mover = DiskMover {
                stores: Arc::clone(&self.runtime.stores),
                partitions: Arc::clone(&self.replica.partitions),
                publisher: Arc::clone(&self.observed.publisher),
            };
            main.spawn_local(boxed(mover.run()));
        }
        if self.observed.publisher.config.cluster.is_some() {
            let watch = CatchUpWatch {
                stores: Arc::clone(&self.runtime.stores),
                partitions: Arc::clone(&self.replica.partitions),
                publisher: Arc::clone(&self.observed.publisher),
            };
            main.spawn_local(boxed(watch.run()));
        }
        Ok(watch)
    }

    /// Starts the tasks of the main thread. They end with its event loop.
    pub(crate) fn spawn_background_tasks(&self, main: &LocalRuntime) {
        let (authenticator, sockets) = (Arc::clone(&self.kafka.authenticator), Arc::clone(&self.kafka.sockets));
        let stopping = self.runtime.shutdown.stopping();
        main.spawn_local(boxed(async move { authenticator.close_revoked_connections(&sockets, stopping).await }));
        let socket = ControlSocket {
            config: Arc::clone(&self.runtime.config),
            stores: Arc::clone(&self.runtime.stores),
            shutdown: Arc::clone(&self.runtime.shutdown),
            metadata: Arc::clone(&self.controller.metadata),
            log_maintenance: self.replica.log_maintenance.clone(),
            cleaner: Arc::clone(&self.replica.cleaner),
        };
        main.spawn_local(boxed(socket.serve()));
        main.spawn_local(boxed(self.search.supervise_indexer()));
        main.spawn_local(boxed(crate::memory::keep_returning_memory(self.runtime.config.memory)));
        let (quotas, metadata) = (Arc::clone(&self.kafka.quotas), Arc::clone(&self.controller.metadata));
        let (partitions, groups) =
            (Arc::clone(&self.replica.partitions), Arc::clone(&self.coordinator.group_coordinator));
        let stores = Arc::clone(&self.runtime.stores);
        main.spawn_local(boxed(
            async move { quotas.keep_measuring_teams(&metadata, &partitions, &groups, &stores).await },
        ));
        main.spawn_local(boxed(Arc::clone(&self.dispatcher_handles.policies.holdings).keep_counting()));
        let audit = Arc::clone(&self.kafka.audit);
        main.spawn_local(boxed(async move { audit.keep_reporting_left_out().await }));
        if let Some(cluster) = self.controller.cluster.clone() {
            let (config, transport) = (Arc::clone(&self.runtime.config), Arc::clone(&self.controller.transport));
            main.spawn_local(boxed(chronik_controller::bootstrap::keep_announcing(config, cluster, transport)));
        }
    }

    /// Starts the replication threads, on a node that has followers or leaders.
    pub(crate) fn spawn_replication(self: &Arc<Self>) -> io::Result<Threads> {
        let handles = ReplicationHandles {
            config: Arc::clone(&self.runtime.config),
            settings: Arc::clone(&self.runtime.settings),
            stores: Arc::clone(&self.runtime.stores),
            shutdown: Arc::clone(&self.runtime.shutdown),
            transport: Arc::clone(&self.controller.transport),
            metadata: Arc::clone(&self.controller.metadata),
            versions: Arc::clone(&self.controller.versions),
            partitions: Arc::clone(&self.replica.partitions),
            replication: Arc::clone(&self.replica.replication),
            cleaner: Arc::clone(&self.replica.cleaner),
            cluster_id: self.controller.cluster_id.clone(),
            directory_id: self.controller.directory_id,
        };
        let (node, is_leader) = (Arc::clone(self), !self.runtime.config.followers().is_empty());
        let handler: CreateRequestHandler = Box::new(move |appender| {
            Box::new(ReplicaRequests {
                dispatcher: Dispatcher::new(Arc::clone(&node.dispatcher_handles), Rc::clone(appender)),
                schemas: node.observed.schemas.clone(),
                search: Arc::clone(&node.search),
                is_leader,
            })
        });
        replication::spawn(handles, self.reactors.replication, handler)
    }

    /// Starts the thread of the links, on a node that has one. They begin when `serving` ends.
    pub(crate) fn spawn_links(
        &self,
        sources: Vec<SourceSettings>,
        serving: oneshot::Receiver<()>,
    ) -> io::Result<Option<JoinHandle<()>>> {
        if self.runtime.config.links.is_empty() {
            return Ok(None);
        }
        let handles = LinkHandles {
            links: Arc::clone(&self.links),
            sources,
            live: Arc::clone(&self.runtime.live),
            shutdown: Arc::clone(&self.runtime.shutdown),
            stores: Arc::clone(&self.runtime.stores),
            cluster: self.controller.cluster.clone(),
            cluster_client: Arc::clone(&self.controller.cluster_client),
            socket_server: Arc::clone(&self.kafka.socket_server),
            serving,
        };
        chronik_link::spawn(handles, self.reactors.links).map(Some)
    }

    /// Starts the thread of the continuous backup, on a node that has one. It needs local connections.
    pub(crate) fn spawn_journal(&self) -> io::Result<Option<JoinHandle<()>>> {
        let Some(journal) = self.journal.clone() else { return Ok(None) };
        let (server, client) = (Arc::clone(&self.kafka.socket_server), Arc::clone(&self.controller.cluster_client));
        let local = chronik_link::local_settings("chronik-backup", self.runtime.config.node_id, server, client);
        chronik_journal::spawn(journal, local).map(Some)
    }

    /// Starts the thread that repairs damaged records.
    pub(crate) fn spawn_repair(&self, store: &Store) -> io::Result<JoinHandle<()>> {
        repair::spawn(RepairHandles {
            config: Arc::clone(&self.runtime.config),
            stores: Arc::clone(&self.runtime.stores),
            store: store.index,
            storage: Arc::clone(&store.storage),
            shutdown: Arc::clone(&store.shutdown),
            transport: Arc::clone(&self.controller.transport),
            metadata: Arc::clone(&self.controller.metadata),
            cluster: self.controller.cluster.clone(),
            cluster_client: Arc::clone(&self.controller.cluster_client),
            partitions: Arc::clone(&self.replica.partitions),
            replication: Arc::clone(&self.replica.replication),
        })
    }

    /// Starts the control thread, on a member of a cluster.
    fn spawn_control(self: &Arc<Self>) -> io::Result<Option<JoinHandle<()>>> {
        let Some(cluster) = self.controller.cluster.clone() else { return Ok(None) };
        let handles = ControlHandles {
            config: Arc::clone(&self.runtime.config),
            live: Arc::clone(&self.runtime.live),
            storage: Arc::clone(&self.runtime.storage),
            shutdown: Arc::clone(&self.runtime.shutdown),
            metrics: Arc::clone(&self.runtime.metrics),
            transport: Arc::clone(&self.controller.transport),
            versions: Arc::clone(&self.controller.versions),
            metadata: Arc::clone(&self.controller.metadata),
            cluster,
        };
        let node = Arc::clone(self);
        let handlers = move || {
            let requests = node.start_dispatcher(node.reactors.control);
            let thread = requests.thread().clone();
            let config = &node.runtime.config;
            let relayed = Rc::new(RelayedRequests(Arc::clone(&node.kafka.socket_server)));
            ControlHandlers {
                reactor: Rc::clone(thread.appender().reactor()),
                replicas: Box::new(Replicas {
                    manager: Arc::clone(&node.replica.replicas),
                    node_id: node.runtime.config.node_id,
                    partitions: Arc::clone(&node.replica.partitions),
                    replication: Arc::clone(&node.replica.replication),
                    tier: Arc::clone(&node.replica.tier),
                }),
                share_state: Box::new(ShareState {
                    coordinator: Arc::clone(&node.coordinator.share_coordinator),
                    partitions: Arc::clone(&node.coordinator.share_partitions),
                    thread,
                }),
                search: Box::new(LoginCheck::new(config, Searches(Arc::clone(&node.search)))),
                local_connections: relayed,
                snapshots: Box::new(Snapshots(Arc::clone(&node.replica.tier))),
                requests: Rc::new(NodeRequests {
                    schemas: node.observed.schemas.clone(),
                    tables: Arc::clone(&node.observed.tables),
                    kafka: requests,
                }),
            }
        };
        control::spawn(handles, Box::new(handlers)).map(Some)
    }

    /// Starts the thread that detects a disk or a thread that hangs.
    fn spawn_disk_monitor(&self) -> io::Result<JoinHandle<()>> {
        let sockets = Arc::clone(&self.kafka.sockets);
        let monitor = DiskMonitor {
            config: Arc::clone(&self.runtime.config),
            storage: Arc::clone(&self.runtime.storage),
            needed_stores: needs_all_stores(&self.runtime.config).then(|| Arc::clone(&self.runtime.stores)),
            threads: Arc::clone(&self.observed.threads),
            shutdown: Arc::clone(&self.runtime.shutdown),
            metadata: Arc::clone(&self.controller.metadata),
            cluster: self.controller.cluster.clone(),
            transport: Arc::clone(&self.controller.transport),
            disk: Arc::clone(&self.controller.disk),
            disconnect_clients: Box::new(move || sockets.shut_down()),
        };
        monitor.spawn()
    }
}

#[cfg(test)]
mod tests {
    use chronik_runtime::config::ClusterConfig;

    use super::*;

    #[test]
    fn a_thread_has_its_name_whichever_others_run() {
        let any = ([127, 0, 0, 1], 0).into();
        let mut config = Config { reactors: 2, ..Config::default() };
        assert_eq!(ReactorIndexes::new(&config, 0).names(), ["reactor-0", "reactor-1"]);
        config.cluster = Some(ClusterConfig::new(Vec::new(), any, any));
        assert_eq!(ReactorIndexes::new(&config, 1).names()[2..], ["replication", "control"]);
        assert_eq!(ReactorIndexes::new(&config, 2).names()[2..], ["replication-0", "replication-1", "control"]);
        let with_store = ReactorIndexes { replication: 1, tier: 1, control: 2, links: 2, count: 2 };
        assert_eq!(with_store.names(), ["reactor-0", "tier"]);
    }
}
