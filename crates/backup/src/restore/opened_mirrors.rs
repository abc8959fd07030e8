//! Says what the mirrors lack that a restore turns into ordinary topics. No `link status` will name it later.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata_raft::codec::decode;
use chronik_state::ids::TopicId;
use chronik_state::link::{LinkRecord, MIRROR_CONFIG, Phase};
use chronik_state::metadata::record::Record;
use chronik_tier::backup::{StateRecord, Topic};
use chronik_units::text::{harmless, listed};

use crate::catalogue::inexact_mirrors;
use crate::point::parse_id;
use crate::progress::Observer;

/// `opened` come back without their links, and `records` are all saved ones.
pub(super) fn warn(opened: &[&Topic], records: &[StateRecord], observer: &dyn Observer) {
    if let Some(reason) = inexact_mirrors(opened.iter().copied()) {
        observer.remark(&harmless(&format!(
            "warning: {reason}. The restore makes an ordinary topic of it, which no link completes. It ends where the link was at \
             the point, which may be far behind the source"
        )));
    }
    let mirrors = opened.iter().filter(|topic| topic.link_configs.contains_key(MIRROR_CONFIG));
    let names =
        BTreeMap::from_iter(mirrors.map(|topic| (TopicId(parse_id(&topic.id).to_be_bytes()), topic.name.as_str())));
    let mut by_state = BTreeMap::<&str, BTreeSet<&str>>::new();
    for record in records.iter().filter(|_| !names.is_empty()).filter_map(|saved| decode(&saved.record).ok()) {
        for (topic, state) in states(&record) {
            by_state.entry(state).or_default().extend(names.get(&topic));
        }
    }
    for (state, names) in by_state.into_iter().filter(|(_, names)| !names.is_empty()) {
        observer.remark(&harmless(&format!("warning: {}: {state}", listed("topic", &Vec::from_iter(names)))));
    }
}

fn states(record: &Record) -> Vec<(TopicId, &'static str)> {
    match record {
        Record::Link(LinkRecord::Mirror { topic, mirror: Some(mirror) }) if mirror.phase == Phase::Paused => {
            vec![(*topic, "the mirror was PAUSED, and lacks the records since then")]
        }
        Record::Link(LinkRecord::Partition { log, partition: Some(saved) }) => {
            let states = [
                (saved.diverged_at.is_some(), "the mirror was DIVERGED, so its source has other or further records"),
                (saved.is_stale, "the mirror was STALE, and may have keys that its source has deleted"),
                (saved.missed_offsets > 0, "the mirror was OVERTAKEN, and lacks records that its source had deleted"),
            ];
            states.into_iter().filter(|(is_so, _)| *is_so).map(|(_, state)| (log.topic, state)).collect()
        }
        _ => Vec::new(),
    }
}
