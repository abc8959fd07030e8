//! Without a journal, `--until` cuts only records. Configs and access come from the backup after that time, so the restore names
//! those that were different in the backup before it. Any other restore names those that are different in a later backup.

use std::collections::{BTreeMap, BTreeSet};

use chronik_tier::backup::{Contents, Manifest, Repository, Summary, Topic};
use chronik_units::text::{harmless, listed};

use crate::catalogue::Catalogue;
use crate::chain::Chain;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;

const POLICY: &str = "cleanup.policy";
const PARTS: [Part; 4] = [Part::Settings, Part::Users, Part::Acls, Part::Quotas];

/// The differences from the newest earlier backup that has each topic or part.
#[derive(Default)]
pub(super) struct Changes {
    topic_ids: BTreeSet<String>,
    parts: Vec<Part>,
    warnings: Vec<String>,
    lacks: Vec<String>,
}

impl Changes {
    /// Compares all that no newer backup had.
    pub(super) fn compare(&mut self, earlier: &Manifest, later: &Contents, options: &RestoreOptions) {
        let id = &earlier.summary.id;
        let (configs, parts) = (self.configs(&earlier.contents, later, options), self.parts(earlier, later, options));
        let mut warn = |what: String, remedy: &str| {
            self.warnings.push(format!(
                "warning: {what} changed since backup {id}, perhaps after --until, and the restore has the later state; {remedy}, \
                 or add --backup {id}"
            ));
        };
        for (name, topics) in &configs {
            warn(format!("the config {name} of {} has", listed("topic", topics)), "choose its value with --set");
            // Either policy removes records that the other keeps.
            self.lacks.extend((name == POLICY).then(|| {
                let topics = listed("topic", topics);
                format!("any records of {topics} that the later cleanup.policy removes: choose it with --set")
            }));
        }
        // `--skip acls` is no remedy: it could open the topics.
        parts.into_iter().for_each(|(_, what)| warn(format!("{what} have"), "correct them after the restore"));
    }

    /// Returns the lines for `Summary::lacks` about a `later` backup. It compares all that no newer one had.
    pub(super) fn of_later(&mut self, point: &Manifest, later: &Manifest, options: &RestoreOptions) -> Vec<String> {
        let id = &later.summary.id;
        let configs = self.configs(&point.contents, &later.contents, options).into_iter().map(|(name, topics)| {
            format!("the later {name} of {}, which backup {id} has: choose it with --set", listed("topic", &topics))
        });
        let parts = self.parts(later, &point.contents, options).into_iter().filter(|(part, _)| has(point, *part));
        configs.chain(parts.map(|(_, what)| format!("changes to {what}, which backup {id} has: repeat them"))).collect()
    }

    /// Returns the topics in which each config has changed, unless `--set` chooses it.
    fn configs<'a>(
        &mut self,
        earlier: &Contents,
        later: &'a Contents,
        options: &RestoreOptions,
    ) -> BTreeMap<String, Vec<&'a str>> {
        let before = BTreeMap::from_iter(earlier.topics.iter().map(|topic| (&topic.id, topic)));
        let mut changed = BTreeMap::<String, Vec<&str>>::new();
        for topic in &later.topics {
            if let Some(before) = before.get(&topic.id).filter(|_| self.topic_ids.insert(topic.id.clone())) {
                for name in changed_configs(before, topic) {
                    changed.entry(name).or_default().push(&topic.name);
                }
            }
        }
        changed.retain(|name, _| options.set.iter().all(|(given, _)| given != name));
        changed
    }

    /// Describes the restored parts that differ in the `other` backup.
    fn parts(&mut self, other: &Manifest, restored: &Contents, options: &RestoreOptions) -> Vec<(Part, String)> {
        let is_new = |part: &Part| options.restores(*part) && !self.parts.contains(part) && has(other, *part);
        let parts = Vec::from_iter(PARTS.into_iter().filter(is_new));
        self.parts.extend(&parts);
        parts.into_iter().filter_map(|part| Some((part, changed_part(part, &other.contents, restored)?))).collect()
    }

    /// Warns of all, and returns the lines for `Summary::lacks`.
    pub(super) fn report(&self, observer: &dyn Observer) -> Vec<String> {
        observer
            .remark("note: without a journal, --until cuts only records; partitions, schemas, configs, access and the offsets of groups without a warning are those of the backup");
        self.warnings.iter().for_each(|warning| observer.remark(&harmless(warning)));
        self.lacks.clone()
    }
}

/// Names the users and ACLs that have changed after a point which an operator has chosen. It would undo a revocation.
pub(super) async fn warn_of_later_access(
    point: &Manifest,
    options: &RestoreOptions,
    repository: &Repository,
    observer: &dyn Observer,
) {
    for part in [Part::Users, Part::Acls].into_iter().filter(|part| options.restores(*part) && has(point, *part)) {
        let Some((source, later)) = latest(&point.summary, part, repository).await else { continue };
        if let Some(what) = changed_part(part, &point.contents, &later) {
            observer.remark(&harmless(&format!(
                "warning: {source} has later changes to {what}, and the restore brings back the earlier ones. Repeat any revocation"
            )));
        }
    }
}

/// Returns the last state of a part that the store has for the cluster of `point`, if that is later and can be read.
async fn latest(point: &Summary, part: Part, repository: &Repository) -> Option<(String, Contents)> {
    let (chain, is_later) =
        (Chain::new(repository), |id: &str, time_ms| id == point.cluster_id && time_ms > point.point_ms);
    let summaries = Catalogue::load(repository).await.ok()?.summaries.into_iter();
    let with_part = summaries.filter(|other| other.skipped.iter().all(|skipped| skipped != part.name()));
    let backup =
        with_part.filter(|other| is_later(&other.cluster_id, other.point_ms)).max_by_key(|other| other.point_ms);
    let head = chain.last_readable().await.ok().map(|(_, last)| last.entry.head).filter(|head| {
        is_later(&head.cluster_id, head.newest_ms)
            && backup.as_ref().is_none_or(|backup| backup.point_ms <= head.newest_ms)
    });
    if let Some(number) = head.and_then(|head| head.newest_number) {
        // A journal that skips a part has none of its items.
        let contents = chain.contents_at(number).await.ok().filter(|contents| !items(part, contents).is_empty());
        if let Some(contents) = contents {
            return Some(("the journal".to_owned(), contents));
        }
    }
    let id = backup?.id;
    Some((format!("backup {id}"), repository.manifest(&id).await.ok()?.contents))
}

fn has(backup: &Manifest, part: Part) -> bool {
    !backup.summary.skipped.iter().any(|skipped| skipped == part.name())
}

fn changed_configs(before: &Topic, after: &Topic) -> BTreeSet<String> {
    let own = before.configs.keys().chain(after.configs.keys());
    let own = own.filter(|name| before.configs.get(*name) != after.configs.get(*name));
    // A backup of an earlier version has fewer of the values in effect.
    let inherited = before.retention.keys().filter(|name| before.retention.get(*name) != after.retention.get(*name));
    let policy =
        |topic: &Topic| topic.retention.get(POLICY).map(|value| ["compact", "delete"].map(|word| value.contains(word)));
    own.chain(inherited).filter(|name| *name != POLICY || policy(before) != policy(after)).cloned().collect()
}

fn changed_part(part: Part, before: &Contents, after: &Contents) -> Option<String> {
    let (before, after) = (items(part, before), items(part, after));
    let names = BTreeSet::from_iter(before.symmetric_difference(&after).map(|(name, _)| name.as_str()));
    let (what, noun) = match part {
        Part::Users => ("credentials", "user"),
        Part::Acls => ("ACLs", "principal"),
        Part::Quotas => ("quotas", "client"),
        _ => ("values", "setting"),
    };
    (!names.is_empty()).then(|| format!("the {what} of {}", listed(noun, &Vec::from_iter(names))))
}

/// Returns the name of each item of a part, with a text that changes when the item does.
fn items(part: Part, contents: &Contents) -> BTreeSet<(String, String)> {
    match part {
        Part::Users => {
            contents.users.iter().map(|saved| (saved.user.clone(), format!("{:?}", saved.stored_key))).collect()
        }
        Part::Acls => contents.acls.iter().map(|acl| (acl.principal.clone(), format!("{acl:?}"))).collect(),
        Part::Quotas => BTreeSet::from_iter(contents.quotas.iter().map(|quota| {
            let names = Vec::from_iter(quota.entity.values().map(|name| name.as_deref().unwrap_or("<default>")));
            (names.join("/"), format!("{quota:?}"))
        })),
        _ => BTreeSet::from_iter(contents.settings.iter().flat_map(|saved| {
            let owner = (saved.resource_type, &saved.name);
            saved.configs.iter().map(move |(name, value)| (name.clone(), format!("{owner:?} {value}")))
        })),
    }
}
