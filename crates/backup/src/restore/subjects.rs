//! The subjects of the registry go by a topic's name, so a topic that is restored under another has none.

use chronik_client::Cluster;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::metadata::schemas::VALIDATE_CONFIG;
use chronik_state::table::{Mode, SUBJECTS_CONFIG, TABLE_CONFIG, subjects};
use chronik_tier::backup::Topic;
use chronik_units::text::harmless;

use crate::configs;
use crate::progress::Observer;

/// Gives tables the schemas of the originals. Call it before the topics open, which starts their tables. A refusal does not fail the restore: the records are whole.
pub(super) async fn name_originals(cluster: &Cluster, topics: &[Topic], observer: &dyn Observer) {
    for (name, value) in topics.iter().filter_map(|topic| Some((&*topic.name, subjects_of(topic)?))) {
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

fn original_name(topic: &Topic) -> Option<&str> {
    topic.configs.get(RESTORE_CONFIG)?.split(' ').next().filter(|name| *name != topic.name)
}

fn subjects_of(topic: &Topic) -> Option<String> {
    Mode::of_config(topic.configs.get(TABLE_CONFIG)?)?;
    let original = original_name(topic)?;
    let (own, others) = (format!("{original}-value"), topic.configs.get(SUBJECTS_CONFIG).map_or("", String::as_str));
    Some(Vec::from_iter([&*own].into_iter().chain(subjects(others))).join(","))
}
