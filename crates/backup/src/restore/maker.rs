//! Finds out how the cluster that made a backup is related to the one that restores it.

use chronik_client::{Cluster, Metadata, Topics};
use chronik_operations::configs::TOPIC;
use chronik_tier::backup::{Repository, Summary};

use crate::catalogue::Catalogue;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::{configs, server_state};

/// The restore stops at the first restored topic, which the first request mostly has.
const TOPICS_PER_REQUEST: usize = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Maker {
    ThisCluster,
    /// This cluster has taken over its journal or its topics, and so may continue its users, ACLs and schemas.
    Predecessor {
        /// This cluster has restored some of its topics.
        is_restored: bool,
    },
    /// This cluster has restored the topics of another, which may have continued the maker.
    PossibleAncestor,
    OtherCluster,
}

impl Maker {
    pub(super) async fn of(
        summary: &Summary,
        options: &RestoreOptions,
        cluster: &Cluster,
        repository: &Repository,
    ) -> Result<Maker, Error> {
        let metadata = cluster.metadata(Topics::All).await?;
        let cluster_id = metadata.cluster_id.clone().unwrap_or_default();
        if cluster_id == summary.cluster_id {
            return Ok(Maker::ThisCluster);
        }
        if options.automatic_number.is_some() {
            return Ok(Maker::OtherCluster);
        }
        let state = server_state::ask(cluster, 0, &[]).await?;
        let predecessors = state.map(|state| state.predecessors).unwrap_or_default();
        let is_restored = predecessors.contains(&summary.cluster_id)
            || has_restored_topics(&metadata, summary, cluster, repository).await;
        let is_predecessor = is_restored || has_taken_journal(&cluster_id, summary, repository).await?;
        Ok(match is_predecessor {
            true => Maker::Predecessor { is_restored },
            false if predecessors.is_empty() => Maker::OtherCluster,
            false => Maker::PossibleAncestor,
        })
    }

    /// Returns whether this cluster may have had topics of the maker, so that it is not new even if it is empty.
    pub(super) fn has_shared_topics(self) -> bool {
        matches!(self, Maker::ThisCluster | Maker::Predecessor { is_restored: true } | Maker::PossibleAncestor)
    }

    /// Returns whether this cluster has itself removed each saved user, ACL or schema that it lacks.
    pub(super) fn is_own(self) -> bool {
        matches!(self, Maker::ThisCluster | Maker::Predecessor { .. })
    }

    /// Returns whether an operator may have removed the saved users and ACLs that this cluster lacks.
    pub(super) fn may_have_revoked(self) -> bool {
        self != Maker::OtherCluster
    }
}

async fn has_taken_journal(cluster_id: &str, summary: &Summary, repository: &Repository) -> Result<bool, Error> {
    // A backup by its ID is the way out of an unreadable journal.
    let Ok((_, last)) = Chain::new(repository).last_readable().await else { return Ok(false) };
    let head = &last.entry.head;
    let has_written = |base: &Summary| head.owns_base(base.journal_id) && base.cluster_id == summary.cluster_id;
    Ok(head.cluster_id == cluster_id
        && (has_written(summary) || Catalogue::load(repository).await?.summaries.iter().any(has_written)))
}

/// Returns whether an earlier restore has brought back a topic of the backup under its name. A restore by a version up to
/// 0.20.5 has left no other trace.
async fn has_restored_topics(
    metadata: &Metadata,
    summary: &Summary,
    cluster: &Cluster,
    repository: &Repository,
) -> bool {
    if metadata.topics.values().all(|topic| topic.is_internal) {
        return false;
    }
    let Ok(backup) = repository.manifest(&summary.id).await else { return false };
    let names = backup.contents.topics.iter().map(|topic| topic.name.as_str());
    let names = Vec::from_iter(names.filter(|name| metadata.topics.contains_key(*name)));
    for names in names.chunks(TOPICS_PER_REQUEST) {
        let described = configs::describe(cluster, TOPIC, names).await.unwrap_or_default();
        if described
            .iter()
            .filter_map(|topic| topic.lineage.as_ref())
            .any(|lineage| lineage.cluster_id == summary.cluster_id)
        {
            return true;
        }
    }
    false
}
