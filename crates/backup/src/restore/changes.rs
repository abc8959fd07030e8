//! Without a journal, `--until` cuts only records. Configs and access come from the backup after that time, so the restore names
//! those that were different in the backup before it. Any other restore names those that are different in a later backup.

use std::collections::{BTreeMap, BTreeSet};

use chronik_tier::backup::{Contents, Manifest, Topic};
use chronik_units::text::{harmless, listed};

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
    /// For a restore that takes the last users and ACLs.
    pub(super) fn except_of_access() -> Changes {
        Changes { parts: vec![Part::Users, Part::Acls], ..Changes::default() }
    }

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
