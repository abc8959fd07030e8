//! Starts the thread `links`.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use chronik_client::Settings;
use chronik_controller::client::ClusterClient;
use chronik_controller::cluster::Cluster;
use chronik_kafka::net::server::SocketServer;
use chronik_replica::partition::appender;
use chronik_runtime::live::LiveConfig;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;
use chronik_runtime::task::spawn_local;
use chronik_runtime::thread::spawn_event_loop;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::clients::Client;
use crate::link::{Link, or_stop};
use crate::status::Links;
use crate::{promotion, supervisor, sync};

/// The parts that the thread uses.
pub struct LinkHandles {
    pub links: Arc<Links>,
    /// The client settings of each link, in the order of the configuration.
    pub sources: Vec<Settings>,
    pub live: Arc<LiveConfig>,
    pub shutdown: Arc<Shutdown>,
    pub stores: Arc<Stores>,
    /// `None` on a single node.
    pub cluster: Option<Arc<Cluster>>,
    pub cluster_client: Arc<ClusterClient>,
    /// Serves the requests of links to their own cluster.
    pub socket_server: Arc<SocketServer>,
    /// The links begin when this ends, since they need local connections.
    pub serving: oneshot::Receiver<()>,
}

/// Starts the thread, with the reactor of this index. It ends when the node stops.
pub fn spawn(handles: LinkHandles, reactor_index: usize) -> io::Result<JoinHandle<()>> {
    let shutdown = Arc::clone(&handles.shutdown);
    spawn_event_loop("links".to_owned(), "the thread of the links", &shutdown, async move || {
        let mut stopping = handles.shutdown.stopping();
        tokio::select! {
            () = run(handles, reactor_index) => {}
            _ = stopping.wait_for(|stopping| *stopping) => {}
        }
    })
}

async fn run(handles: LinkHandles, reactor_index: usize) {
    let LinkHandles { links, sources, live, shutdown, stores, cluster, cluster_client, socket_server, serving } =
        handles;
    let appender = appender::start(&stores, reactor_index);
    let local = Rc::new(Client::local(links.config.node_id, socket_server, cluster_client));
    let _ = serving.await;
    links.metadata.until_current().await;
    for (index, settings) in sources.into_iter().enumerate().take(links.config.links.len()) {
        let link = Rc::new(Link {
            links: Arc::clone(&links),
            index,
            source: Client::new(settings),
            local: Rc::clone(&local),
            appender: Rc::clone(&appender),
            live: Arc::clone(&live),
            shutdown: Arc::clone(&shutdown),
            membership: cluster.clone(),
            leaders_changed: Default::default(),
            throttled_until: Cell::new(Instant::now()),
            written: Default::default(),
            syncing: Default::default(),
            group_notes: Default::default(),
            withdrawals: Default::default(),
        });
        spawn_local(or_stop(Arc::clone(&shutdown), supervisor::run(Rc::clone(&link))));
        spawn_local(or_stop(Arc::clone(&shutdown), sync::run(Rc::clone(&link))));
        spawn_local(or_stop(Arc::clone(&shutdown), promotion::run(link)));
    }
    std::future::pending().await
}
