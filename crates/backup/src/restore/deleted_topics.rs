//! The wanted topics that may have existed at the time of `--until`, and were deleted before the backup that the restore takes.

use std::collections::{BTreeMap, BTreeSet};

use chronik_operations::patterns::Patterns;
use chronik_tier::backup::{Manifest, Summary, Topic};
use chronik_units::text::{harmless, listed};

use crate::options::RestoreOptions;
use crate::progress::Observer;
use crate::schemas::is_registry;

#[derive(Default)]
pub(super) struct DeletedTopics {
    /// By the ID of a backup that has them.
    names: BTreeMap<String, Vec<String>>,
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
                self.names.entry(backup.summary.id.clone()).or_default().push(topic.name.clone());
            }
        }
        if Some(backup.summary.point_ms) <= options.until_ms {
            self.selections.push(backup.summary.selection.clone());
        }
    }

    /// Warns of all. Returns the lines of `Summary::lacks` for those whose namesake had no record yet, and would pass for them.
    pub(super) fn report(&self, (later, restored): (&Summary, &[Topic]), observer: &dyn Observer) -> Vec<String> {
        let empty = restored.iter().filter(|topic| topic.partitions.iter().all(|saved| saved.end_offset == 0));
        let (empty, mut lacks) = (BTreeSet::from_iter(empty.map(|topic| topic.name.as_str())), Vec::new());
        for (id, names) in &self.names {
            let mut names = Vec::from_iter(names.iter().map(String::as_str));
            observer.remark(&harmless(&format!(
                "warning: {}: deleted before backup {}, which lacks the old records; to restore them, add --backup {id}",
                listed("topic", &names),
                later.id
            )));
            names.retain(|name| empty.contains(name));
            if !names.is_empty() {
                lacks.push(format!("the records of the earlier {}: --backup {id} has them", listed("topic", &names)));
            }
        }
        lacks
    }
}
