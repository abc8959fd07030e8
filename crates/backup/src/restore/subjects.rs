//! The subjects of the registry go by a topic's name, so a topic that is restored under another has none.

use std::collections::BTreeSet;

use chronik_client::Cluster;
use chronik_client::links::SavedRecord;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::metadata::schemas::{SCHEMAS_TOPIC, VALIDATE_CONFIG};
use chronik_state::table::{FOREIGN_IDS_MARK, Mode, SUBJECTS_CONFIG, TABLE_CONFIG, has_foreign_ids_mark, subjects};
use chronik_tier::backup::{Contents, Topic};
use chronik_units::text::harmless;

use crate::configs;
use crate::progress::Observer;

/// Gives tables the schemas of the originals, and marks the topics whose IDs are `foreign`, for a table that is switched on later.
/// Call it before the topics open, which starts their tables. A refusal does not fail the restore: the records are whole.
pub(super) async fn name_originals(
    cluster: &Cluster,
    topics: &[Topic],
    foreign: &BTreeSet<String>,
    observer: &dyn Observer,
) {
    let wanted = |topic: &Topic| subjects_of(topic, foreign.contains(&topic.name));
    for (name, value) in topics.iter().filter_map(|topic| Some((&*topic.name, wanted(topic)?))) {
        let change = (name, vec![(SUBJECTS_CONFIG, Some(&*value))]);
        if let Err(error) = configs::alter(cluster, configs::TOPIC, &[change]).await {
            observer.remark(&harmless(&format!(
                "warning: the table of `{name}` may lack the schemas of its records: {error}. Set {SUBJECTS_CONFIG}={value} on \
                 the topic, and run `table rebuild`"
            )));
        }
    }
}

/// Names the renamed topics that demand a schema.
pub(super) fn warn_of_validation(topics: &[Topic], observer: &dyn Observer) {
    let validates =
        |topic: &&Topic| topic.configs.get(VALIDATE_CONFIG).is_some_and(|value| !value.eq_ignore_ascii_case("false"));
    for (name, original) in
        topics.iter().filter(validates).filter_map(|topic| Some((&topic.name, original_name(topic)?)))
    {
        observer.remark(&harmless(&format!(
            "warning: `{name}` refuses records until its own subjects have the schemas: register those of `{original}-value` \
             as `{name}-value`, and likewise for keys, or set {VALIDATE_CONFIG}=false"
        )));
    }
}

/// Names the renamed copies of mirrors with a table. The copy of a registry has the subjects of the source, without a link's prefix.
pub(super) fn warn_of_mirrors(contents: &Contents, observer: &dyn Observer) {
    let mirrors = contents.state.records.iter().filter(|record| record.kind == SavedRecord::MIRROR);
    let mirrors = BTreeSet::from_iter(mirrors.map(|record| record.topic.as_str()));
    for topic in contents.topics.iter().filter(|topic| has_table(topic) && mirrors.contains(SCHEMAS_TOPIC)) {
        if let Some(original) = original_name(topic).filter(|original| mirrors.contains(original)) {
            observer.remark(&harmless(&format!(
                "note: if the link of `{original}` has a prefix, the table of `{}` lacks its subject: add SOURCE_TOPIC-value to \
                 {SUBJECTS_CONFIG}, and run `table rebuild`",
                topic.name
            )));
        }
    }
}

fn has_table(topic: &Topic) -> bool {
    topic.configs.get(TABLE_CONFIG).and_then(|mode| Mode::of_config(mode)).is_some()
}

fn original_name(topic: &Topic) -> Option<&str> {
    topic.configs.get(RESTORE_CONFIG)?.split(' ').next().filter(|name| *name != topic.name)
}

/// Returns `None` if the saved value stays.
fn subjects_of(topic: &Topic, is_foreign: bool) -> Option<String> {
    let own = original_name(topic).filter(|_| has_table(topic)).map(|original| format!("{original}-value"));
    let mark = (is_foreign || has_foreign_ids_mark(&topic.configs)).then_some(FOREIGN_IDS_MARK);
    let others = subjects(topic.configs.get(SUBJECTS_CONFIG).map_or("", String::as_str));
    (own.is_some() || is_foreign)
        .then(|| Vec::from_iter(own.as_deref().into_iter().chain(others).chain(mark)).join(","))
}
