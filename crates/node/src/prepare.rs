//! The first steps of a start: the ports, the data directory, and the wait for a cluster.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use chronik_controller::bootstrap::{self, Bootstrapped};
use chronik_controller::metadata;
use chronik_kafka::authentication::CredentialFiles;
use chronik_kafka::listeners::ClientListeners;
use chronik_log::directories::Directories;
use chronik_log::disk::{Disk, ScheduledDisk};
use chronik_log::{Identity, Recovered, Storage};
use chronik_replica::replication::{ListenError, Replication};
use chronik_runtime::config::Config;
use chronik_runtime::settings::Settings;
use chronik_security::nodes::Transport;
use chronik_state::discovery::UNNUMBERED;
use tracing::info;

use crate::directory::{drawn_node_id, open_directory, open_stores, with_copies};
use crate::discovery;
use crate::error::{ListenerKind, StartError};

/// The sockets for clients, each with the index of its listener.
pub(crate) type Listeners = Vec<(usize, TcpListener)>;

/// A node with its ports and its log, which does not know yet of which cluster it is.
pub(crate) struct Prepared {
    pub(crate) storage: Arc<Storage>,
    pub(crate) directories: Directories,
    pub(crate) recovered: Recovered,
    pub(crate) config: Config,
    pub(crate) settings: Settings,
    pub(crate) client_listeners: Arc<ClientListeners>,
    pub(crate) credentials: CredentialFiles,
    pub(crate) transport: Arc<Transport>,
    pub(crate) identity: Identity,
    pub(crate) listeners: Listeners,
    pub(crate) listening: Vec<SocketAddr>,
    /// For other nodes.
    pub(crate) peers: Option<TcpListener>,
    pub(crate) replication: Replication,
}

impl Prepared {
    pub(crate) fn open(disks: Arc<dyn Disk>, config: Config) -> Result<Self, StartError> {
        let (disk, mut config) = (with_copies(Arc::clone(&disks), &config.data_dir), config);
        let settings = Settings::parse(&config.kafka).map_err(StartError::Settings)?;
        // Ports first: one that is taken must not leave a half-made data directory behind.
        let bind = |address: SocketAddr, listener| {
            chronik_runtime::socket::bind(address).map_err(|source| StartError::Listen { address, listener, source })
        };
        let client_listeners = Arc::new(ClientListeners::new(&config)?);
        let credentials = CredentialFiles::open(&config)?;
        let transport = Arc::new(config.security.nodes.as_ref().map(Transport::open).transpose()?.unwrap_or_default());
        let mut listeners = Vec::new();
        for (index, listener) in client_listeners.iter().enumerate() {
            for address in &listener.config.listen {
                listeners
                    .push((index, bind(*address, if index == 0 { ListenerKind::Kafka } else { ListenerKind::Named })?));
            }
        }
        let listening: Vec<_> =
            listeners.iter().take(config.listen.len()).filter_map(|(_, socket)| socket.local_addr().ok()).collect();
        let peers = config.cluster.as_ref().map(|cluster| bind(cluster.raft_listen, ListenerKind::Raft)).transpose()?;
        let replication = bind_replication(&mut config).map_err(|ListenError { address, source }| {
            let listener = if config.cluster.is_some() { ListenerKind::Wal } else { ListenerKind::Receiver };
            StartError::Listen { address, listener, source }
        })?;
        if discovery::discovers(&config) {
            let found = Identity::read_any(disk.as_ref(), &config.data_dir)?;
            discovery::choose_node_id(&mut config, found.as_ref());
        } else if !config.node_id_is_chosen {
            let found = Identity::read_any(disk.as_ref(), &config.data_dir)?.map(|found| found.node_id);
            let found = found.filter(|node_id| *node_id != UNNUMBERED);
            let drawn = config.follows().then(drawn_node_id);
            config.node_id = found.or(drawn).unwrap_or(config.node_id);
        }
        let (identity, storage, recovered) = open_directory(Arc::new(ScheduledDisk::new(disk)), &config)?;
        Ok(Prepared {
            directories: open_stores(&disks, &config, &identity, &storage)?,
            storage,
            recovered,
            config,
            settings,
            client_listeners,
            credentials,
            transport,
            identity,
            listeners,
            listening,
            peers,
            replication,
        })
    }

    /// Waits until there is a cluster to be part of. At once where this was so before, or the node is alone.
    pub(crate) async fn bootstrap(&mut self) -> Result<Option<Bootstrapped>, StartError> {
        if self.config.follows() && self.identity.cluster_id.is_empty() {
            let address = self.replication.listening().map(tracing::field::display);
            info!(address, "waiting for the leader to connect");
            let cluster_id = self.replication.first_leader(&self.transport).await.map_err(StartError::System)?;
            self.identity.join(self.storage.disk(), &self.config.data_dir, &cluster_id)?;
            return Ok(Some(Bootstrapped {
                cluster_id,
                node_id: self.config.node_id,
                members: BTreeMap::new(),
                introduced: Vec::new(),
            }));
        }
        let Some((cluster, listener)) = self.config.cluster.as_ref().zip(self.peers.as_ref()) else { return Ok(None) };
        let is_single = metadata::is_of_single_node(self.storage.disk(), &self.config.data_dir, &self.identity)?;
        let founded = bootstrap::bootstrap(
            &self.storage,
            &self.config,
            cluster,
            &self.identity,
            is_single,
            &self.transport,
            listener,
        )
        .await?;
        founded.complete_peers(&mut self.config);
        if discovery::discovers(&self.config) {
            self.identity.node_id = founded.node_id;
            discovery::set_node_id(&mut self.config, founded.node_id);
        }
        discovery::store_addresses(self.storage.disk(), &self.config);
        Ok(Some(founded))
    }
}

/// Binds the port for records. If it is a default that another process uses, takes a free port and writes it to `config`.
fn bind_replication(config: &mut Config) -> Result<Replication, ListenError> {
    let default = match (Replication::new(config), &mut config.cluster) {
        (Err(error), Some(cluster)) if cluster.has_default_wal_port && error.source.kind() == ErrorKind::AddrInUse => {
            cluster.wal_listen.set_port(0);
            error.address.port()
        }
        (result, _) => return result,
    };
    let replication = Replication::new(config)?;
    if let Some((cluster, address)) = config.cluster.as_mut().zip(replication.listening()) {
        cluster.wal_listen = address;
        let own = cluster.peers.iter_mut().filter(|peer| peer.id == config.node_id);
        own.for_each(|peer| peer.wal.port = address.port());
        info!(
            "port {default} is in use, so this node receives records on port {}. For a fixed port, set `wal` in \
             [node.addresses], or CHRONIK_NODE__ADDRESSES__WAL",
            address.port()
        );
    }
    Ok(replication)
}
