//! Finds out how the cluster that made a backup is related to the one that restores it.

use chronik_client::{Cluster, Topics};
use chronik_tier::backup::{Repository, Summary};

use crate::catalogue::Catalogue;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::RestoreOptions;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Maker {
    ThisCluster,
    /// This cluster has taken over its journal, and so continues its users, ACLs and schemas.
    Predecessor,
    OtherCluster,
}

impl Maker {
    pub(super) async fn of(
        summary: &Summary,
        options: &RestoreOptions,
        cluster: &Cluster,
        repository: &Repository,
    ) -> Result<Maker, Error> {
        let cluster_id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
        if cluster_id == summary.cluster_id {
            return Ok(Maker::ThisCluster);
        }
        if options.automatic_number.is_some() {
            return Ok(Maker::OtherCluster);
        }
        // A backup by its ID is the way out of an unreadable journal.
        let Ok((_, last)) = Chain::new(repository).last_readable().await else { return Ok(Maker::OtherCluster) };
        let head = &last.entry.head;
        let has_written = |base: &Summary| head.owns_base(base.journal_id) && base.cluster_id == summary.cluster_id;
        let is_predecessor = head.cluster_id == cluster_id
            && (has_written(summary) || Catalogue::load(repository).await?.summaries.iter().any(has_written));
        Ok(if is_predecessor { Maker::Predecessor } else { Maker::OtherCluster })
    }

    /// Returns whether this cluster has itself removed each saved user, ACL or schema that it lacks.
    pub(super) fn is_own(self) -> bool {
        self != Maker::OtherCluster
    }
}
