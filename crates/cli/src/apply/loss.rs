//! Decides which changes of configs delete records.

use chronik_state::metadata::configs::{ConfigMap, TOPIC_CONFIGS, Unit};
use chronik_state::table::TableSettings;

use super::values::with_unit;

const POLICY: &str = "cleanup.policy";
const TIERED: &str = "remote.storage.enable";
/// A lower value of each deletes records, under this cleanup policy or under any.
const BOUNDS: [(&str, Option<&str>, &str); 6] = [
    ("retention.ms", Some("delete"), "records older than"),
    ("retention.bytes", Some("delete"), "the oldest records of each partition beyond"),
    ("delete.retention.ms", Some("compact"), "tombstones older than"),
    ("min.compaction.lag.ms", Some("compact"), "replaced records older than"),
    ("max.compaction.lag.ms", Some("compact"), "replaced records older than"),
    (chronik_state::table::RETENTION_CONFIG, None, "rows of the table older than"),
];

/// Returns whether a change of this topic config can delete records.
pub(super) fn matters(name: &str) -> bool {
    [POLICY, TIERED].contains(&name) || BOUNDS.iter().any(|(bound, ..)| *bound == name)
}

/// Describes the records that a topic loses when its configs in effect change from `before` to `after`.
pub(super) fn of_topic(before: &ConfigMap, after: &ConfigMap) -> Vec<String> {
    let has = |configs: &ConfigMap, policy: &str| {
        configs.get(POLICY).map_or("delete", String::as_str).split(',').any(|item| item.trim() == policy)
    };
    // None means no limit.
    let bound = |configs: &ConfigMap, name: &str| configs.get(name)?.trim().parse::<u64>().ok();
    let has_table = |configs| TableSettings::of(configs).is_some();
    let mut losses = Vec::new();
    for (name, policy, records) in BOUNDS {
        let is_new =
            policy.map_or(!has_table(before) && has_table(after), |policy| policy == "delete" && !has(before, policy));
        let is_lower = |new: &u64| is_new || bound(before, name).is_none_or(|old| *new < old);
        if let Some(new) =
            bound(after, name).filter(is_lower).filter(|_| policy.is_none_or(|policy| has(after, policy)))
        {
            losses.push(format!("{records} {}", with_unit(name, &new.to_string())));
        }
    }
    if has(after, "compact") && !has(before, "compact") {
        losses.push("all but the newest record of each key".to_owned());
    }
    let is_tiered = |configs| chronik_state::metadata::configs::is_true(configs, TIERED);
    if is_tiered(before) && !is_tiered(after) {
        losses.push("the records that are only in the object store".to_owned());
    }
    losses
}

/// The same for a default of all topics. `broker` has the configs in effect of a broker. Without a new value, the
/// nodes' own files apply, which no request shows reliably.
pub(super) fn of_setting(name: &str, value: Option<&str>, broker: &ConfigMap) -> Vec<String> {
    let mut configs = TOPIC_CONFIGS.iter().filter(|config| matters(config.name));
    let Some(config) = configs.find(|config| config.broker_names.iter().any(|synonym| synonym.name == name)) else {
        return Vec::new();
    };
    let Some(value) = value else {
        return vec![format!("the records that the default of {} in the nodes' files does not keep", config.name)];
    };
    let in_ms = |unit: Unit, value: &str| match (unit, value.trim().parse::<i64>()) {
        (Unit::Minutes, Ok(count)) => count.saturating_mul(60_000).to_string(),
        (Unit::Hours, Ok(count)) => count.saturating_mul(3_600_000).to_string(),
        _ => value.to_owned(),
    };
    let old = config.broker_names.iter().find_map(|synonym| Some(in_ms(synonym.unit, broker.get(synonym.name)?)));
    let unit = config.broker_names.iter().find(|synonym| synonym.name == name).map_or(Unit::Same, |found| found.unit);
    // Topics may set any policy and any retention themselves.
    let mut before: ConfigMap = [(POLICY.to_owned(), "compact,delete".to_owned())].into();
    let mut after = before.clone();
    after.insert(config.name.to_owned(), in_ms(unit, value));
    before.extend(old.map(|old| (config.name.to_owned(), old)));
    let mut losses = of_topic(&before, &after);
    if after[POLICY].contains("delete") && !before[POLICY].contains("delete") {
        losses.push("the records beyond the retention".to_owned());
    }
    losses.into_iter().map(|loss| format!("{loss}, in topics without their own {}", config.name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(text: &str) -> ConfigMap {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn only_a_change_that_keeps_less_is_a_loss() {
        for (before, after, is_loss) in [
            ("retention.ms=7", "retention.ms=6", true),
            ("retention.ms=-1", "retention.ms=6", true),
            ("retention.ms=6", "retention.ms=7", false),
            ("retention.ms=6", "retention.ms=-1", false),
            ("retention.bytes=-1", "retention.bytes=0", true),
            ("cleanup.policy=compact retention.ms=7", "cleanup.policy=compact retention.ms=6", false),
            ("cleanup.policy=compact retention.ms=7", "cleanup.policy=compact,delete retention.ms=7", true),
            ("cleanup.policy=compact retention.ms=-1", "cleanup.policy=delete retention.ms=-1", false),
            ("cleanup.policy=delete", "cleanup.policy=compact", true),
            ("cleanup.policy=compact delete.retention.ms=7", "cleanup.policy=compact delete.retention.ms=6", true),
            ("remote.storage.enable=true", "remote.storage.enable=false", true),
            ("", "chronik.table.retention.ms=5", true),
            ("chronik.table.retention.ms=5", "chronik.table=append chronik.table.retention.ms=5", true),
            (
                "chronik.table=append chronik.table.retention.ms=5",
                "chronik.table=upsert chronik.table.retention.ms=5",
                false,
            ),
            ("", "chronik.table=append", false),
        ] {
            assert_eq!(!of_topic(&configs(before), &configs(after)).is_empty(), is_loss, "{before} to {after}");
        }
    }

    #[test]
    fn a_default_is_compared_in_any_unit() {
        let broker = configs("log.retention.hours=1 log.cleanup.policy=compact");
        assert!(of_setting("log.retention.ms", Some("3600000"), &broker).is_empty());
        assert_eq!(of_setting("log.retention.ms", Some("3599999"), &broker).len(), 1);
        assert_eq!(of_setting("log.retention.ms", None, &broker).len(), 1);
        assert_eq!(of_setting("log.cleanup.policy", Some("delete"), &broker).len(), 1);
        assert!(of_setting("num.io.threads", None, &broker).is_empty());
    }
}
