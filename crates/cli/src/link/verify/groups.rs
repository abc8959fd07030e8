//! Compares the offsets that groups have in mirrors and opened topics with those in their sources.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::Cluster;
use chronik_client::links::{Phase, TopicState};
use chronik_operations::groups::{Members, Survey, Wanted, may_hide_groups, survey};
use chronik_operations::links::is_opened;

use super::Verdict;
use crate::connection::Failure;
use crate::link::source::at_source;
use crate::text::listed;

/// By topic, then by group and partition.
type Offsets<'a> = BTreeMap<&'a str, BTreeMap<(&'a str, i32), i64>>;

/// The result for one group in one partition.
#[derive(Debug, PartialEq, Eq)]
enum Standing {
    Equal,
    /// The link's next round copies the offset.
    Behind,
    /// The group skips or repeats records when it moves here.
    Different,
    /// Clients may have committed here, so the offset does not show where they began.
    Unknown,
}

pub(super) async fn compare(
    cluster: &Cluster,
    source: &Cluster,
    verdicts: &mut [(&TopicState, Verdict)],
) -> Result<(), Failure> {
    let is_compared = |topic: &TopicState, verdict: &Verdict| topic.phase() != Phase::NotCopied && !verdict.is_reversed;
    let topics = verdicts.iter().filter(|(topic, verdict)| is_compared(topic, verdict));
    let (names, source_names): (BTreeSet<String>, BTreeSet<String>) =
        topics.map(|(topic, _)| (topic.name.clone(), topic.source.name.clone())).unzip();
    if names.is_empty() {
        return Ok(());
    }
    // This side first, because the offsets at the source move on.
    let here = survey(cluster, Wanted { topic: &|name| names.contains(name), ..Wanted::ALL }).await?;
    let there = survey(source, Wanted { topic: &|name| source_names.contains(name), ..Wanted::ALL })
        .await
        .map_err(at_source)?;
    let denied: BTreeSet<&str> = here.denied.keys().chain(there.denied.keys()).map(String::as_str).collect();
    let mut unread = Vec::new();
    if !denied.is_empty() {
        unread.push(format!("{}: the user lacks Describe", listed("group", &Vec::from_iter(denied.iter().copied()))));
    }
    if may_hide_groups(source).await.map_err(at_source)? {
        unread.push("the groups that the source hides from a user without Describe on the cluster".to_owned());
    }
    let (mut ours, mut theirs) = (by_topic(&here), by_topic(&there));
    for (topic, verdict) in verdicts.iter_mut().filter(|(topic, verdict)| is_compared(topic, verdict)) {
        let ours = ours.remove(topic.name.as_str()).unwrap_or_default();
        let theirs = theirs.remove(topic.source.name.as_str()).unwrap_or_default();
        let keys: BTreeSet<(&str, i32)> = ours.keys().chain(theirs.keys()).copied().collect();
        let (mut behind, mut unknown) = (BTreeSet::new(), BTreeMap::new());
        for key @ (group, partition) in keys.into_iter().filter(|(group, _)| !denied.contains(group)) {
            let offsets = [ours.get(&key).copied(), theirs.get(&key).copied()];
            let describe = || {
                let [here, source] =
                    offsets.map(|offset| offset.map_or("no offset".to_owned(), |at| format!("offset {at}")));
                format!("partition {partition}: group `{group}` has {here} here, and {source} at the source")
            };
            match standing(topic.phase(), offsets, here.members.get(group).copied().unwrap_or(Members::Never)) {
                Standing::Equal => {}
                Standing::Behind => _ = behind.insert(group),
                Standing::Different => verdict.findings.differ(describe),
                Standing::Unknown => _ = unknown.entry(group).or_insert_with(describe),
            }
        }
        verdict.groups_behind = behind.len();
        let unknown = unknown.into_values().map(|text| format!("{text}; its clients may have read on here"));
        verdict.unexamined.extend(unread.iter().cloned().chain(unknown));
    }
    Ok(())
}

fn standing(phase: Phase, [here, source]: [Option<i64>; 2], members: Members) -> Standing {
    let is_copied = matches!(phase, Phase::Copying | Phase::Promoting) && members != Members::Present;
    match source {
        _ if here == source => Standing::Equal,
        // A group of this cluster only.
        None if members != Members::Never => Standing::Equal,
        None => Standing::Unknown,
        Some(_) if here < source && is_copied => Standing::Behind,
        Some(_) if here > source && (is_opened(phase) || members == Members::Present) => Standing::Unknown,
        Some(_) => Standing::Different,
    }
}

fn by_topic(survey: &Survey) -> Offsets<'_> {
    let mut offsets = Offsets::new();
    for group in &survey.groups {
        for found in &group.offsets {
            offsets
                .entry(found.topic.as_str())
                .or_default()
                .insert((group.name.as_str(), found.partition), found.offset);
        }
    }
    offsets
}
