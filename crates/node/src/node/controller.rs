//! Creates the parts of `chronik-controller`.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use chronik_controller::bootstrap::Bootstrapped;
use chronik_controller::client::ClusterClient;
use chronik_controller::cluster::Cluster;
use chronik_controller::cluster::disk::DiskState;
use chronik_controller::metadata::{Metadata, MetadataHandles, directory_id};
use chronik_controller::versions::Versions;
use chronik_log::disk::is_full;
use chronik_log::{Identity, mark};
use chronik_security::nodes::Transport;
use chronik_state::metadata::LastRun;
use tokio::sync::mpsc;

use super::runtime::RuntimeLayer;
use crate::error::StartError;
use crate::{lost_ends, lost_partitions};

/// The metadata, and the connections to the other nodes about it.
pub(crate) struct ControllerLayer {
    pub(crate) cluster_id: String,
    pub(crate) directory_id: [u8; 16],
    pub(crate) transport: Arc<Transport>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) cluster_client: Arc<ClusterClient>,
    pub(crate) versions: Arc<Versions>,
    pub(crate) disk: Arc<DiskState>,
}

impl ControllerLayer {
    pub(super) fn new(
        runtime: &RuntimeLayer,
        identity: &Identity,
        bootstrapped: Option<Bootstrapped>,
        transport: Arc<Transport>,
        raft_listener: Option<TcpListener>,
    ) -> Result<Self, StartError> {
        let RuntimeLayer { config, settings, storage, shutdown, metrics, maintenance, .. } = runtime;
        // Before anything else is written.
        let stopped_epoch = match config.cluster {
            Some(_) => mark::CLEAN.take(storage.disk(), &config.data_dir).map_err(StartError::Mark)?,
            None => None,
        };
        let (outbox, sent) = mpsc::unbounded_channel();
        let (cluster_id, members) = match bootstrapped {
            Some(founded) => (founded.cluster_id, founded.members),
            None => (identity.cluster_id.clone(), BTreeMap::new()),
        };
        let directory_id = directory_id(&identity.directory_id);
        let leads_alone = config.cluster.is_none() && !config.follows();
        let lost = if leads_alone { lost_ends::find(&runtime.stores.directories)? } else { None };
        if leads_alone || (config.cluster.is_some() && identity.founded_alone) {
            lost_ends::adopt_moved(&runtime.stores.directories)?;
        }
        if leads_alone {
            lost_partitions::check(&runtime.stores.directories, identity, lost.as_ref())?;
        }
        let directories = Some(&runtime.stores.directories);
        let handles = MetadataHandles { config, settings, storage, shutdown, metrics, maintenance, directories };
        let metadata = Metadata::load(handles, identity, &cluster_id, outbox)?;
        if leads_alone {
            lost_ends::recover(&runtime.stores.directories, &metadata.image(), lost.as_ref())?;
        }
        let addresses = config.cluster.iter().flat_map(|cluster| &cluster.peers);
        let addresses = addresses.map(|peer| (peer.id, peer.raft.clone())).collect();
        let cluster = match raft_listener {
            Some(listener) => {
                let first_offset = metadata.log_progress().log_end_offset;
                // Before anybody speaks to this node.
                let found_end = match mark::REGISTERS.leave_smallest(storage.disk(), &config.data_dir, first_offset) {
                    // A node starts on a full disk, too. One that is there already is not written again.
                    Err(error) if is_full(&error) => first_offset,
                    found => found.map_err(StartError::Mark)?,
                };
                let last_run = LastRun { stopped_epoch, metadata_end_offset: Some(found_end) };
                Some(Arc::new(Cluster::new(
                    cluster_id.clone(),
                    directory_id,
                    last_run,
                    first_offset,
                    addresses,
                    members,
                    sent,
                    listener,
                )))
            }
            None => None,
        };
        let metadata = Arc::new(metadata.in_cluster(cluster.clone()));
        let disk = cluster.as_ref().map(|cluster| Arc::clone(&cluster.disk)).unwrap_or_default();
        let cluster_client = Arc::new(ClusterClient::new(
            Arc::clone(config),
            Arc::clone(&metadata),
            cluster.clone(),
            Arc::clone(&transport),
        ));
        let versions = Arc::new(Versions::new(config));
        Ok(ControllerLayer { cluster_id, directory_id, transport, metadata, cluster, cluster_client, versions, disk })
    }

    /// Records that all acknowledged records are on disk. It is the last write of a node that stops in good order.
    pub(crate) fn mark_clean_shutdown(&self, runtime: &RuntimeLayer) -> io::Result<()> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        let own = Some(self.metadata.broker_epoch()).filter(|epoch| *epoch >= 0);
        match cluster.last_run.epoch_of_stop(own) {
            Some(epoch) => mark::CLEAN.leave(runtime.storage.disk(), &runtime.config.data_dir, epoch),
            None => Ok(()),
        }
    }
}
