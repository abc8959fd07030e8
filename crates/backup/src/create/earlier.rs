//! The earlier backups of a cluster: the chunks that a new one may reuse, and the records that its logs have lost since.

use std::collections::{BTreeMap, BTreeSet};

use chronik_tier::backup::{BackupError, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};

use crate::catalogue::Catalogue;
use crate::error::Error;
use crate::progress::Observer;

#[derive(Default)]
pub(super) struct Earlier {
    /// The newest saved state of each topic by its ID, after the ID of its backup. A topic that was deleted and created again has
    /// another ID, or other batches.
    topics: BTreeMap<String, (String, Topic)>,
    /// The backups in the store whose records the cluster is known to have lost.
    diverged: BTreeSet<String>,
}

impl Earlier {
    pub(super) async fn load(repository: &Repository, new: &Summary, observer: &dyn Observer) -> Result<Self, Error> {
        let mut summaries = Catalogue::load(repository).await?.summaries;
        // A backup from a clock that was ahead is not the newest.
        summaries.sort_by_key(|summary| summary.point_ms <= new.point_ms);
        let (mut topics, mut seen) = (BTreeMap::new(), BTreeSet::new());
        let own = summaries.iter().rev().filter(|summary| summary.cluster_id == new.cluster_id);
        for summary in own.filter(|summary| seen.insert(&summary.selection)) {
            match repository.manifest(&summary.id).await {
                Ok(manifest) => {
                    for topic in manifest.contents.topics {
                        topics.entry(topic.id.clone()).or_insert_with(|| (summary.id.clone(), topic));
                    }
                }
                Err(BackupError::Store(error)) => return Err(error.into()),
                Err(error) => observer.remark(&harmless(&format!("warning: {error}"))),
            }
        }
        let own = summaries.iter().filter(|summary| summary.cluster_id == new.cluster_id);
        let noted = BTreeSet::from_iter(own.flat_map(|summary| &summary.diverges_from));
        let diverged = summaries.iter().map(|summary| &summary.id).filter(|id| noted.contains(id)).cloned().collect();
        Ok(Earlier { topics, diverged })
    }

    pub(super) fn topic(&self, id: &str) -> Option<&Topic> {
        self.topics.get(id).map(|(_, topic)| topic)
    }

    /// Names the backups with records that these topics have lost. Returns the IDs to note: those with a
    /// compacted one, in which a later comparison may find no trace, and those that earlier backups have noted.
    pub(super) fn warn_of_lost<'a>(
        &self,
        topics: impl Iterator<Item = &'a Topic>,
        observer: &dyn Observer,
    ) -> Vec<String> {
        let (mut by_backup, mut noted) = (BTreeMap::<&String, BTreeSet<&str>>::new(), self.diverged.clone());
        for (topic, (backup, _)) in topics.filter_map(|topic| Some((topic, self.topics.get(&topic.id)?))) {
            by_backup.entry(backup).or_default().insert(&topic.name);
            noted.extend(topic.is_compacted().then(|| backup.clone()));
        }
        for (id, names) in by_backup {
            observer.remark(&harmless(&format!(
                "warning: backup {id} has records of {} that the cluster lacks: it has lost them, or runs on an older disk or a \
                 copy. Restore them from that backup under a prefix, or give the copy a store of its own",
                listed("topic", &Vec::from_iter(names))
            )));
        }
        noted.into_iter().collect()
    }
}
