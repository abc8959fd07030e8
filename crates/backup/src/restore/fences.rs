//! Names the topics that were closed to producers after the restored point. They may have moved to another cluster, and the
//! restore gives them a second history.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::link::{MIRROR_CONFIG, READ_ONLY_CONFIG};
use chronik_state::metadata::configs::is_true;
use chronik_tier::backup::{Manifest, Repository, Topic};
use chronik_units::text::harmless;

use super::newer::{EARLIER_BACKUPS_MAX, list};
use crate::catalogue::Catalogue;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;

/// The topics that come back open under their own names.
struct OpenTopics<'a> {
    /// The names of those whose last state is unknown so far, by ID.
    unknown: BTreeMap<&'a str, &'a str>,
    closed_later: Vec<String>,
}

/// `renamed` has the IDs of mere copies.
pub(super) async fn warn_of_later(
    restored: &Manifest,
    renamed: &BTreeSet<String>,
    options: &RestoreOptions,
    repository: &Repository,
    observer: &dyn Observer,
) {
    if !options.restores(Part::Links) || options.set.iter().any(|(name, _)| name == READ_ONLY_CONFIG) {
        return;
    }
    let open = restored.contents.topics.iter().filter(|topic| !renamed.contains(&topic.id) && !is_closed(topic));
    let mut topics =
        OpenTopics { unknown: open.map(|topic| (&*topic.id, &*topic.name)).collect(), closed_later: Vec::new() };
    // An earlier point is the way out of damage to the later ones.
    let in_journal = topics.look_in_journal(restored.summary.point_ms, repository).await;
    let in_backups = topics.look_in_backups(restored.summary.point_ms, repository).await;
    if let Err(error) = in_journal.and(in_backups) {
        observer.remark(&harmless(&format!(
            "warning: the restore cannot tell whether topics were closed to producers after its point: {error}"
        )));
    }
    if let Some(names) = list("topic", &topics.closed_later) {
        observer.remark(&harmless(&format!(
            "warning: {names}: closed to producers after the restored point, as by a move to another cluster, and open again after \
             this restore. If another cluster takes the records now, set {READ_ONLY_CONFIG}=true with --set or `topic set`"
        )));
    }
}

impl OpenTopics<'_> {
    async fn look_in_journal(&mut self, point_ms: i64, repository: &Repository) -> Result<(), Error> {
        if self.unknown.is_empty() {
            return Ok(());
        }
        let chain = Chain::new(repository);
        let last = chain.last_readable().await?.1.entry.head;
        let Some(number) = last.newest_number.filter(|_| last.time_ms > point_ms) else { return Ok(()) };
        let Some(mut newest) = chain.try_snapshot(number).await? else { return Ok(()) };
        let deleted = std::mem::take(&mut newest.deleted);
        self.compare(&newest.into_contents().topics);
        let last_numbers = BTreeSet::from_iter(self.unknown.values().filter_map(|name| deleted.get(*name).copied()));
        for number in last_numbers {
            if let Some(before_deletion) = chain.try_snapshot(number).await? {
                self.compare(&before_deletion.into_contents().topics);
            }
        }
        Ok(())
    }

    async fn look_in_backups(&mut self, point_ms: i64, repository: &Repository) -> Result<(), Error> {
        if self.unknown.is_empty() {
            return Ok(());
        }
        let summaries = Catalogue::load(repository).await?.summaries;
        for later in summaries.iter().rev().filter(|summary| summary.point_ms > point_ms).take(EARLIER_BACKUPS_MAX) {
            if !self.unknown.is_empty() {
                self.compare(&repository.manifest(&later.id).await?.contents.topics);
            }
        }
        Ok(())
    }

    /// Takes the later states, the newest first.
    fn compare(&mut self, later: &[Topic]) {
        for topic in later {
            let name = topic.origin_id.iter().chain([&topic.id]).find_map(|id| self.unknown.remove(id.as_str()));
            self.closed_later.extend(name.filter(|_| is_closed(topic)).map(str::to_owned));
        }
    }
}

fn is_closed(topic: &Topic) -> bool {
    topic.link_configs.contains_key(MIRROR_CONFIG) || is_true(&topic.link_configs, READ_ONLY_CONFIG)
}
