//! The wanted topics that may have existed at the time of `--until`, and were deleted before the backup that the restore takes.

use std::collections::{BTreeMap, BTreeSet};

use chronik_operations::patterns::Patterns;
use chronik_tier::backup::{BackupError, Manifest, Repository, Summary, Topic, has_earlier};
use chronik_units::text::{harmless, listed};

use crate::options::RestoreOptions;
use crate::progress::Observer;
use crate::schemas::is_registry;

#[derive(Default)]
pub(super) struct DeletedTopics {
    /// By the ID and the time of a backup that has them.
    names: BTreeMap<(String, i64), Vec<String>>,
    ids: BTreeSet<String>,
    /// Those of the backups before that time. They outdate the topics of older ones.
    selections: Vec<Vec<String>>,
}

impl DeletedTopics {
    /// Takes the backups after that time, and then the earlier ones, newest first.
    pub(super) fn add(&mut self, backup: &Manifest, (later, restored): (&Summary, &[Topic]), options: &RestoreOptions) {
        let restored = BTreeSet::from_iter(restored.iter().map(|topic| &topic.id));
        for topic in backup.contents.topics.iter().filter(|topic| !is_registry(topic) && !restored.contains(&topic.id))
        {
            let covers = |selection: &Vec<String>| Patterns::new(selection).covers(&topic.name);
            let is_wanted = covers(&later.selection) && covers(&options.transfer.topics);
            if is_wanted && !self.selections.iter().any(covers) && self.ids.insert(topic.id.clone()) {
                self.names
                    .entry((backup.summary.id.clone(), backup.summary.point_ms))
                    .or_default()
                    .push(topic.name.clone());
            }
        }
        if Some(backup.summary.point_ms) <= options.until_ms {
            self.selections.push(backup.summary.selection.clone());
        }
    }

    /// Warns of all. Returns the lines of `Summary::lacks` for those whose namesake may not have existed yet, and would pass for them.
    pub(super) async fn report(
        &self,
        repository: &Repository,
        (later, restored): (&Summary, &[Topic]),
        observer: &dyn Observer,
    ) -> Result<Vec<String>, BackupError> {
        let (restored, mut lacks) =
            (BTreeMap::from_iter(restored.iter().map(|topic| (topic.name.as_str(), topic))), Vec::new());
        for ((id, point_ms), names) in &self.names {
            let names = Vec::from_iter(names.iter().map(String::as_str));
            observer.remark(&harmless(&format!(
                "warning: {}: deleted before backup {}, which lacks the old records; to restore them, add --backup {id}",
                listed("topic", &names),
                later.id
            )));
            let mut replaced = Vec::new();
            for namesake in names.iter().filter_map(|name| restored.get(name)) {
                if !shows_its_age(repository, namesake, *point_ms).await? {
                    replaced.push(namesake.name.as_str());
                }
            }
            if !replaced.is_empty() {
                lacks
                    .push(format!("the records of the earlier {}: --backup {id} has them", listed("topic", &replaced)));
            }
        }
        Ok(lacks)
    }
}

/// Returns whether a topic has records whose timestamps show that it existed. They show nothing if one is from before `absent_ms`,
/// when the topic did not exist, as after a restore or a copy.
async fn shows_its_age(repository: &Repository, topic: &Topic, absent_ms: i64) -> Result<bool, BackupError> {
    for (index, saved) in (0..).zip(&topic.partitions) {
        if let Some(chunk) = saved.chunks.first()
            && has_earlier(
                &repository.read_chunk(&chunk.key(&topic.id, index), chunk).await?,
                absent_ms,
                0..saved.end_offset,
            )
        {
            return Ok(false);
        }
    }
    Ok(topic.partitions.iter().any(|saved| saved.start_offset < saved.end_offset))
}
