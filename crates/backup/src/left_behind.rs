//! Compares a cluster with the last point of the journal that it takes over, as far as the user may see it.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::links::SavedRecord;
use chronik_client::{Cluster, Metadata, OffsetQuery};
use chronik_operations::acls::{known_acl, read_stored};
use chronik_operations::configs::TOPIC;
use chronik_operations::epochs::{self, Question};
use chronik_operations::quotas::read_quotas;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_tier::backup::{Contents, Topic};

use crate::point::{id_of, parse_id};
use crate::schemas::is_registry;
use crate::{access, configs, server_state};

/// The parts of `--include`, compared with a saved point.
#[derive(Default)]
pub(super) struct Parts {
    /// The cluster lacks something of these.
    pub(super) incomplete: Vec<&'static str>,
    /// The cluster has not shown these.
    pub(super) unexamined: Vec<&'static str>,
    /// The names of the saved tables that the cluster lacks.
    pub(super) tables: Vec<String>,
}

impl Parts {
    fn note<E>(&mut self, part: &'static str, is_incomplete: Result<bool, E>) {
        match is_incomplete {
            Ok(is_incomplete) => self.incomplete.extend(is_incomplete.then_some(part)),
            Err(_) => self.unexamined.push(part),
        }
    }
}

pub(super) async fn parts(cluster: &Cluster, metadata: &Metadata, saved: &Contents) -> Parts {
    let mut parts = Parts::default();
    if !saved.users.is_empty() {
        parts.note("users", access::missing_users(cluster, &saved.users).await.map(|users| !users.is_empty()));
    }
    if !saved.acls.is_empty() {
        let live = read_stored(cluster).await.map(|(live, _)| BTreeSet::from_iter(live.iter().filter_map(known_acl)));
        parts.note("acls", live.map(|live| saved.acls.iter().filter_map(known_acl).any(|acl| !live.contains(&acl))));
    }
    if !saved.quotas.is_empty() {
        let live =
            read_quotas(cluster).await.map(|live| BTreeSet::from_iter(live.into_iter().map(|quota| quota.entity)));
        parts.note("quotas", live.map(|live| saved.quotas.iter().any(|quota| !live.contains(&quota.entity))));
    }
    if !saved.settings.is_empty() {
        let missing = configs::missing_settings(cluster, &saved.settings, &|_| ()).await;
        parts.note("settings", missing.map(|missing| !missing.is_empty()));
    }
    let lacks_schemas = match saved.topics.iter().find(|topic| is_registry(topic)) {
        Some(registry) if metadata.topics.contains_key(&registry.name) => {
            !not_restored(cluster, metadata, std::slice::from_ref(registry)).await.is_empty()
        }
        registry => registry.is_some(),
    };
    parts.incomplete.extend(lacks_schemas.then_some("schemas"));
    let tables = saved.state.records.iter().filter(|record| record.kind == SavedRecord::TABLE);
    parts.tables.extend(tables.map(|record| record.topic.clone()));
    if !parts.tables.is_empty() {
        match server_state::ask(cluster, 0, &[]).await {
            Ok(Some(live)) => {
                let live = live.records.into_iter().filter(|record| record.kind == SavedRecord::TABLE);
                let live = BTreeSet::from_iter(live.map(|record| record.topic));
                parts.tables.retain(|name| !live.contains(name));
            }
            _ => {
                parts.tables.clear();
                parts.unexamined.push("tables");
            }
        }
    }
    parts
}

/// Returns the names of the `saved` topics whose namesakes in the cluster are neither they nor restored from them.
pub(super) async fn not_restored<'a>(cluster: &Cluster, metadata: &Metadata, saved: &'a [Topic]) -> Vec<&'a str> {
    let others =
        Vec::from_iter(saved.iter().filter(|topic| id_of(&metadata.topics[&topic.name]) != parse_id(&topic.id)));
    let names = Vec::from_iter(others.iter().map(|topic| topic.name.as_str()));
    let described = configs::describe(cluster, TOPIC, &names).await.unwrap_or_default();
    let origin = |at: usize| Some(described.get(at)?.lineage.as_ref()?.topic_id.to_string());
    let unrelated = others.iter().enumerate().filter(|(at, topic)| origin(*at).as_ref() != Some(&topic.id));
    unrelated.map(|(_, topic)| topic.name.as_str()).collect()
}

/// Returns the names of the `saved` topics with a partition whose restored records, or all records, end earlier in the cluster.
pub(super) async fn shorter<'a>(cluster: &Cluster, metadata: &Metadata, saved: &[&'a Topic]) -> Vec<&'a str> {
    let partitions = |topic: &'a Topic| {
        (0..).zip(&topic.partitions).map(move |(index, saved)| (&*topic.name, index, saved.end_offset))
    };
    let ends = Vec::from_iter(saved.iter().copied().flat_map(partitions));
    let wanted = ends.iter().map(|(name, index, _)| (((*name).to_owned(), *index), OffsetQuery::LATEST));
    let (live, restored) = (cluster.offsets(wanted.collect()).await, restored_ends(cluster, metadata, saved).await);
    cluster.restart_deadline();
    let live_end = |name: &str, index| {
        restored.get(&(name, index)).copied().or_else(|| live.get(&(name.to_owned(), index))?.as_ref().ok()?.offset)
    };
    let shorter =
        ends.iter().filter(|(name, index, end_offset)| live_end(name, *index).is_some_and(|live| live < *end_offset));
    BTreeSet::from_iter(shorter.map(|(name, ..)| *name)).into_iter().collect()
}

/// Returns the end of the restored records in each partition that was restored from a `saved` one. Producers may have gone on there.
async fn restored_ends<'a>(
    cluster: &Cluster,
    metadata: &Metadata,
    saved: &[&'a Topic],
) -> BTreeMap<(&'a str, i32), i64> {
    let names = Vec::from_iter(saved.iter().map(|topic| topic.name.as_str()));
    let (described, mut asked) = (configs::describe(cluster, TOPIC, &names).await.unwrap_or_default(), Vec::new());
    for (topic, found) in saved.iter().zip(&described) {
        let Some(lineage) = found.lineage.as_ref().filter(|it| it.topic_id.to_string() == topic.id) else { continue };
        for (index, partition) in metadata.topics[&topic.name].partitions.iter().enumerate() {
            let question = lineage.last_epoch(index).map(|epoch| Question { topic: &topic.name, partition, epoch });
            asked.extend(question.map(|question| ((topic.name.as_str(), index as i32), question)));
        }
    }
    let (keys, questions): (Vec<_>, Vec<_>) = asked.into_iter().unzip();
    let answers = keys.into_iter().zip(epochs::ask(cluster, &questions).await);
    answers.filter_map(|(key, answer)| Some((key, answer.ok()??.end_offset))).collect()
}

/// Returns the names of the `saved` topics that a restore into the cluster has begun and not finished.
pub(super) async fn unfinished<'a>(cluster: &Cluster, metadata: &Metadata, saved: &'a [Topic]) -> Vec<&'a str> {
    let names =
        Vec::from_iter(saved.iter().map(|topic| &*topic.name).filter(|name| metadata.topics.contains_key(*name)));
    let described = configs::describe(cluster, TOPIC, &names).await.unwrap_or_default();
    names
        .into_iter()
        .zip(described)
        .filter(|(_, found)| found.own.contains_key(RESTORE_CONFIG))
        .map(|(name, _)| name)
        .collect()
}
