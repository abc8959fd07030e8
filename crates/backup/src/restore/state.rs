//! Gives the restored topics their fences, mirrors and tables back, and names those that it cannot (ADR 0083).

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::links::{Action, LinkCommand, PartitionReport, SavedRecord, SavedState, TopicCommand};
use chronik_client::{Cluster, ErrorCode, OffsetQuery, Topics};
use chronik_operations::links;
use chronik_state::backup::{LINEAGE_CONFIG, Lineage, RESTORE_CONFIG};
use chronik_state::ids::TopicId;
use chronik_state::link::{MIRROR_CONFIG, READ_ONLY_CONFIG};
use chronik_state::table::TableSettings;
use chronik_tier::backup::{Contents, Manifest, StateRecord, Topic};
use chronik_units::text::{harmless, listed};

use super::earlier::has_records;
use super::{opened_mirrors, tables};
use crate::catalogue::inexact_mirrors;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::point::parse_id;
use crate::progress::Observer;
use crate::requests::{briefly, check, patiently};
use crate::{configs, server_state};

const RECORDS_PER_REQUEST: usize = 1000;

/// Leaves the configs and records in `manifest` that the restore writes. `renamed` has the IDs of the topics that become mere
/// copies. `is_successor`: the cluster has taken the journal over, so the old one is given up.
pub(super) async fn plan(
    Manifest { summary, contents }: &mut Manifest,
    renamed: &BTreeSet<String>,
    is_successor: bool,
    options: &RestoreOptions,
    cluster: &Cluster,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let target = server_state::ask(cluster, 0, &[]).await?.unwrap_or_default();
    if options.is_whole() {
        summary.lacks.extend(leave_out_running_mirrors(contents, &target, cluster, observer).await?);
    }
    if let Some(reason) = inexact_mirrors(&contents.topics) {
        summary.inexact.get_or_insert(reason);
    }
    let is_opened = |topic: &&Topic| renamed.contains(&topic.id) || !options.restores(Part::Links);
    opened_mirrors::warn(&Vec::from_iter(contents.topics.iter().filter(is_opened)), &contents.state.records, observer);
    let mirrors = contents.state.records.iter().filter(|record| record.kind == SavedRecord::MIRROR);
    let (mirrors, mut kept, mut closed) =
        (BTreeSet::from_iter(mirrors.map(|record| &record.topic)), BTreeSet::new(), Vec::new());
    for topic in contents.topics.iter_mut().filter(|topic| target.can_restore && renamed.contains(&topic.id)) {
        // It tells a journal that the log start is no gap, and a table the restored end. No mirror or table follows the inverted ID.
        let lineage = Lineage::new(&summary.cluster_id, TopicId((!parse_id(&topic.id)).to_be_bytes()));
        topic.configs.insert(LINEAGE_CONFIG.to_owned(), lineage.to_string());
    }
    for topic in contents.topics.iter_mut().filter(|topic| !renamed.contains(&topic.id)) {
        kept.insert(topic.name.clone());
        if target.can_restore {
            let lineage = Lineage::new(&summary.cluster_id, TopicId(parse_id(&topic.id).to_be_bytes()));
            topic.configs.insert(LINEAGE_CONFIG.to_owned(), lineage.to_string());
        }
        let mut fences = std::mem::take(&mut topic.link_configs);
        fences.retain(|_, _| options.restores(Part::Links));
        if fences.remove(MIRROR_CONFIG).is_some() && !(target.can_restore && mirrors.contains(&topic.name)) {
            fences.insert(READ_ONLY_CONFIG.to_owned(), "true".to_owned());
            closed.push(topic.name.clone());
        }
        // `--set` has precedence.
        fences.append(&mut topic.configs);
        topic.configs = fences;
    }
    if !closed.is_empty() {
        summary.lacks.push(format!(
            "the link of {}, which needs chronik.version 12, and Describe on the cluster for the backup and the restore. The \
             records come back with {READ_ONLY_CONFIG}=true",
            listed("mirror", &Vec::from_iter(closed.iter().map(String::as_str)))
        ));
    }
    let has_table = |topic: &&Topic| renamed.contains(&topic.id) && TableSettings::of(&topic.configs).is_some();
    let new_tables = Vec::from_iter(contents.topics.iter().filter(has_table).map(|topic| topic.name.as_str()));
    if !new_tables.is_empty() && options.include.contains(&Part::Tables) {
        observer.remark(&harmless(&format!(
            "warning: {}: a table continues only under its old name. A new one begins with the restored records",
            listed("topic", &new_tables)
        )));
    }
    contents.state.records.retain(|record| {
        // A table outlives its topic.
        let has_topic = record.topic.is_empty()
            || kept.contains(&record.topic)
            || (options.is_whole() && record.kind == SavedRecord::TABLE);
        has_topic && server_state::parts_of(&record.kind).iter().all(|part| options.restores(*part))
    });
    leave_out_present_tables(contents, &target, options, cluster, observer).await?;
    let metadata = patiently(cluster, async || Ok(cluster.metadata(Topics::None).await?)).await?;
    let is_own = metadata.cluster_id.as_ref() == Some(&summary.cluster_id);
    tables::choose(contents, &target, (is_successor, is_own), options, observer)?;
    contents.state.records.retain(|_| target.can_restore);
    mark_mirrors(contents);
    Ok(())
}

/// Leaves `link_configs` only to the topics that come back as mirrors.
fn mark_mirrors(contents: &mut Contents) {
    let mirrors = contents.state.records.iter().filter(|record| record.kind == SavedRecord::MIRROR);
    let mirrors = BTreeSet::from_iter(mirrors.map(|record| &record.topic));
    for topic in &mut contents.topics {
        let mark = mirrors.contains(&topic.name).then(|| (MIRROR_CONFIG.to_owned(), String::new()));
        topic.link_configs = mark.into_iter().collect();
    }
}

/// Commits the records while the topics are still closed. A dry run checks the right to do so.
pub(super) async fn write(cluster: &Cluster, records: &[StateRecord], dry_run: bool) -> Result<(), Error> {
    for records in records.chunks(RECORDS_PER_REQUEST) {
        let names = BTreeSet::from_iter(records.iter().map(|record| &record.topic).filter(|name| !name.is_empty()));
        let command = LinkCommand {
            action: Action::Restore.into(),
            topics: names
                .into_iter()
                .map(|name| TopicCommand { name: name.clone(), ..TopicCommand::default() })
                .collect(),
            dry_run,
            reports: records
                .iter()
                .map(|saved| PartitionReport { leader_epoch: 0, record: saved.record.clone() })
                .collect(),
        };
        let attempt = async || {
            let result = links::command(cluster, &command).await?.and_then(|mut reply| reply.results.pop());
            let result = result.ok_or_else(|| links::without_links("restore the mirrors and tables"))?;
            if result.error_code == i32::from(ErrorCode::InvalidRequest.code()) && dry_run {
                return Err(Error::NeedsChoice { what: harmless(&result.error_message), fix: String::new() });
            }
            check("restore the mirrors and tables", result.error_code as i16, Some(result.error_message.as_str()))
        };
        let part = server_state::parts_of(&records[0].kind)[0];
        patiently(cluster, attempt).await.map_err(|error| Error::InPart(part, Box::new(error)))?;
    }
    Ok(())
}

/// Makes the metadata of a cluster say that a restore has run, although it has created no topic. An earlier version ignores that.
pub async fn mark_restored(cluster: &Cluster) -> Result<(), Error> {
    let command = LinkCommand { action: Action::Restore.into(), ..LinkCommand::default() };
    patiently(cluster, async || {
        let result = links::command(cluster, &command).await?.and_then(|mut reply| reply.results.pop());
        // The cluster's level has no such command.
        let refusal = result.filter(|result| result.error_code != i32::from(ErrorCode::InvalidRequest.code()));
        refusal.map_or(Ok(()), |it| check("record the restore", it.error_code as i16, Some(it.error_message.as_str())))
    })
    .await
}

fn has(target: &SavedState, kind: &str, topic: &str) -> bool {
    target.records.iter().any(|record| record.kind == kind && record.topic == topic)
}

/// A link that runs before the restore has created its mirrors anew. Returns a line for those whose saved records its source may lack.
async fn leave_out_running_mirrors(
    contents: &mut Contents,
    target: &SavedState,
    cluster: &Cluster,
    observer: &dyn Observer,
) -> Result<Option<String>, Error> {
    let saved = contents.topics.iter().filter(|topic| topic.link_configs.contains_key(MIRROR_CONFIG));
    let names =
        Vec::from_iter(saved.map(|topic| topic.name.as_str()).filter(|name| has(target, SavedRecord::MIRROR, name)));
    let described = patiently(cluster, async || configs::describe(cluster, configs::TOPIC, &names).await).await?;
    let running = names
        .into_iter()
        .zip(described)
        .filter(|(_, found)| found.link_configs.contains_key(MIRROR_CONFIG) && !found.own.contains_key(RESTORE_CONFIG));
    let running = BTreeMap::from_iter(running.map(|(name, found)| (name.to_owned(), found.lineage)));
    let mut lacked = Vec::new();
    for topic in contents.topics.iter().filter(|topic| has_records(topic)) {
        let Some(lineage) = running.get(&topic.name) else { continue };
        // An interrupted run may have restored it, or the restore of an earlier backup.
        let is_restored = |lineage: &Lineage| lineage.topic_id == TopicId(parse_id(&topic.id).to_be_bytes());
        if !(lineage.as_ref().is_some_and(is_restored) && has_saved_offsets(topic, cluster).await) {
            lacked.push(topic.name.as_str());
        }
    }
    let line = (!lacked.is_empty()).then(|| {
        format!(
            "any records of {} that the link's source no longer has: restore them by name, with --prefix",
            listed("mirror", &lacked)
        )
    });
    if !running.is_empty() {
        let names = listed("mirror", &Vec::from_iter(running.keys().map(String::as_str)));
        observer.remark(&format!(
            "warning: {names}: left out with the offsets of groups, because a link copies the source again"
        ));
    }
    contents.topics.retain(|topic| !running.contains_key(&topic.name));
    contents.groups.iter_mut().for_each(|group| group.offsets.retain(|offset| !running.contains_key(&offset.topic)));
    contents.groups.retain(|group| !group.offsets.is_empty());
    Ok(line)
}

async fn has_saved_offsets(topic: &Topic, cluster: &Cluster) -> bool {
    let places = || (0..topic.partitions.len() as i32).map(|index| (topic.name.clone(), index));
    let list = async |query: OffsetQuery| {
        let wanted = places().map(|place| (place, query)).collect();
        let listed = briefly(cluster, async |cluster| cluster.offsets(wanted).await).await;
        places().map(|place| listed.get(&place)?.as_ref().ok()?.offset).collect::<Option<Vec<i64>>>()
    };
    let Some((starts, ends)) = list(OffsetQuery::EARLIEST).await.zip(list(OffsetQuery::LATEST).await) else {
        return false;
    };
    let mut bounds = topic.partitions.iter().zip(starts.into_iter().zip(ends));
    bounds.all(|(saved, (start, end))| {
        saved.start_offset >= saved.end_offset || (start <= saved.start_offset && saved.end_offset <= end)
    })
}

/// The cluster keeps the tables that it has. With `--include tables`, they have to be the saved ones if these are within its reach.
async fn leave_out_present_tables(
    Contents { state, .. }: &mut Contents,
    target: &SavedState,
    options: &RestoreOptions,
    cluster: &Cluster,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let is_present =
        |record: &mut StateRecord| record.kind == SavedRecord::TABLE && has(target, SavedRecord::TABLE, &record.topic);
    let present = Vec::from_iter(state.records.extract_if(.., is_present));
    if present.is_empty() || !options.include.contains(&Part::Tables) || state.tables_url.is_empty() {
        return Ok(());
    }
    if state.tables_url == target.tables_url && target.can_restore {
        return write(cluster, &present, true).await;
    }
    let names = listed("table", &Vec::from_iter(present.iter().map(|record| record.topic.as_str())));
    observer.remark(&harmless(&format!(
        "warning: {names}: this cluster keeps its own. The files that the backup names are in {}",
        state.tables_url
    )));
    Ok(())
}
