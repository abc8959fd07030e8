//! Chooses a backup, and reduces its manifest to what the restore creates: new names, configs and end offsets.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, Topics};
use chronik_operations::configs::GROUP;
use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_state::backup::exposure::Protection;
use chronik_state::backup::journal::Head;
use chronik_state::backup::{RESTORE_CONFIG, restored_group_offset};
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_state::metadata::topic_name;
use chronik_tier::backup::{Contents, Manifest, Repository, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::choice::{self, Choice};
use super::cut::{End, cut, ended_early};
use super::earlier::{Earlier, Place, has_records, places};
use super::foreign_ids::ForeignIds;
use super::maker::Maker;
use super::tail::Tail;
use super::{
    expired_points, fences, gaps, misdated, moved, newer, omitted, others, reach, retention, retired, schema_ids,
    skipped, state, warnings,
};
use crate::budget::Budget;
use crate::catalogue::{self, Catalogue, no_backup};
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;
use crate::schemas;

pub(super) struct Plan {
    pub(super) manifest: Manifest,
    pub(super) tail: Tail,
    /// The manifest keeps them only if they are restored.
    pub(super) saved_acls: Protection,
    pub(super) foreign_ids: ForeignIds,
    pub(super) maker: Maker,
    /// The IDs of the further backups that have told the state at `--until`. A continued restore has to find them too.
    pub(super) consulted: Vec<String>,
}

pub(super) async fn make(
    options: &RestoreOptions,
    cluster: &Cluster,
    checks_acls: bool,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Plan, Error> {
    reach::check_time(options, observer).await?;
    let (asked, mut is_successor) = (options, false);
    let has_until = options.until_ms.is_some();
    let wants_last = options.backup.is_none() && !has_until;
    // A point and a base are restored whole, without a look at the times of their records.
    let whole = RestoreOptions { until_ms: None, ..options.clone() };
    let (options, mut manifest, mut tail, label) =
        match Box::pin(choice::make(options, cluster, checks_acls, repository, observer)).await? {
            Choice::Backups => (options, choose(options, None, repository, observer).await?, Tail::default(), None),
            Choice::Deleted { journal, present } => {
                let mut backup = choose(options, Some(&journal), repository, observer).await?;
                backup.summary.lacks.extend(expired_points::taken_back(&backup.summary, &present));
                backup.summary.lacks.push(expired_points::until_deletion(&backup.summary));
                (options, backup, Tail::default(), None)
            }
            Choice::Base(id) => {
                let mut base =
                    choose(&RestoreOptions { backup: Some(id), ..whole.clone() }, None, repository, observer).await?;
                let lacks = options.until_ms.and_then(|until_ms| expired_points::until_time(&base.summary, until_ms));
                base.summary.lacks.extend(lacks);
                (&whole, base, Tail::default(), None)
            }
            Choice::Point(point) => {
                is_successor = point.is_successor;
                let manifest = select(&options.transfer.topics, point.manifest)
                    .ok_or_else(|| no_backup(repository, "with these topics"))?;
                (&whole, manifest, point.tail, Some(point.label))
            }
        };
    if options.transfer.topics.is_empty() && !omitted::has_topics(&manifest) {
        observer.remark(&format!("warning: the state of {} has no topics", rfc3339(manifest.summary.point_ms)));
        if wants_last && label.is_none() {
            let lacks = Box::pin(omitted::of_empty_backup(repository, &manifest)).await?;
            manifest.summary.lacks.extend(lacks);
        }
    }
    if wants_last && label.is_none() {
        catalogue::note_lost_journal(repository, &mut manifest.summary).await?;
        let lacks = Box::pin(gaps::after_backup(repository, &manifest)).await?;
        manifest.summary.lacks.extend(lacks);
    }
    if wants_last {
        let lacks = Box::pin(newer::left_out((&manifest, &tail), options, repository)).await?;
        manifest.summary.lacks.extend(lacks);
    }
    if label.is_some() || (options.backup.is_none() && manifest.summary.journal_number.is_some()) {
        let lacks = Box::pin(moved::left_out(repository, &manifest.summary, asked)).await?;
        manifest.summary.lacks.extend(lacks);
    }
    if options.backup.is_none() {
        let lacks = Box::pin(others::left_out(&manifest, options, repository, observer)).await?;
        manifest.summary.lacks.extend(lacks);
    } else if options.transfer.topics.is_empty() && !manifest.summary.selection.is_empty() {
        // The operator has chosen this backup, perhaps only because it is the newest.
        for line in Box::pin(others::left_out(&manifest, options, repository, observer)).await.unwrap_or_default() {
            observer.remark(&harmless(&format!(
                "warning: this backup is of some topics, so the restore leaves out {line}"
            )));
        }
    }
    let saved_acls = Box::pin(skipped::check(&mut manifest, options, repository, observer)).await?;
    let label = label.unwrap_or_else(|| format!("--backup {}", manifest.summary.id));
    let mut names: BTreeMap<_, _> =
        manifest.contents.topics.iter().map(|topic| (topic.id.clone(), topic.name.clone())).collect();
    let maker = Box::pin(Maker::of(&manifest.summary, options, cluster, repository)).await?;
    if asked.backup.is_some() && asked.is_whole() && !has_until && maker != Maker::ThisCluster {
        Box::pin(warnings::of_later_journal(repository, &manifest.summary, observer)).await;
    }
    let (mut manifest, foreign_ids, consulted) =
        reduce(manifest, (&label, &tail, maker), options, cluster, repository, observer).await?;
    let renamed =
        manifest.contents.topics.iter().filter(|topic| names.remove(&topic.id).is_none_or(|name| name != topic.name));
    let renamed = renamed.map(|topic| topic.id.clone()).collect();
    if has_until && !options.is_whole() {
        warnings::of_other_transactions(&manifest.contents.topics, &renamed, &tail, observer);
    }
    if !wants_last {
        Box::pin(fences::warn_of_later(&manifest, &renamed, options, repository, observer)).await;
    }
    Box::pin(state::plan(&mut manifest, &renamed, is_successor, options, cluster, observer)).await?;
    let is_incomplete = |topic: &&Topic| tail.incomplete.as_ref().is_some_and(|ids| ids.contains(&topic.id));
    let incomplete =
        Vec::from_iter(manifest.contents.topics.iter().filter(is_incomplete).map(|topic| topic.name.as_str()));
    if !incomplete.is_empty() {
        let (names, why) = (listed("topic", &incomplete), "because the copy was behind or had no leader");
        if options.newest {
            manifest.summary.lacks.push(format!("the last records of {names}, {why}"));
        } else {
            observer.remark(&format!("warning: {names}: the point may lack records, {why}"));
        }
    }
    let overtaken = manifest.contents.topics.iter().filter(|topic| tail.overtaken.contains(&topic.id));
    let overtaken = Vec::from_iter(overtaken.map(|topic| topic.name.as_str()));
    if !overtaken.is_empty() {
        let names = listed("topic", &overtaken);
        manifest
            .summary
            .lacks
            .push(format!("the last values of keys in {names}, which compaction removed before their copy"));
    }
    if retention::reports_expiry(options, has_until) {
        // Only the copy finds the timestamps of the journal's records.
        let in_tail = |topic: &Topic| tail.first_ms.contains_key(&topic.id).then_some(manifest.summary.point_ms);
        let newest_ms =
            |topic: &Topic| topic.chunks().map(|(_, chunk)| chunk.max_timestamp_ms).chain(in_tail(topic)).max();
        let times_ms = (options.until_ms, options.cluster_now_ms());
        let expired = retention::expired(manifest.contents.topics.iter(), times_ms, newest_ms);
        manifest.summary.lacks.extend(expired);
    }
    warnings::of_share_groups(&manifest.contents.groups, observer);
    tail.keep_topics(&manifest.contents.topics);
    Ok(Plan { manifest, tail, saved_acls, foreign_ids, maker, consulted })
}

/// `label` names the source in [`RESTORE_CONFIG`].
async fn reduce(
    Manifest { mut summary, mut contents }: Manifest,
    (label, tail, maker): (&str, &Tail, Maker),
    options: &RestoreOptions,
    cluster: &Cluster,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<(Manifest, ForeignIds, Vec<String>), Error> {
    let (saved, wanted) = (Patterns::new(&summary.selection), &options.transfer.topics);
    let is_wanted =
        |name: &str| Patterns::new(wanted).covers(name) || (name == SCHEMAS_TOPIC && options.restores(Part::Schemas));
    summary
        .lacks
        .retain(|line| catalogue::unfinished_topic(line).or(catalogue::deleted_topic(line)).is_none_or(is_wanted));
    // A backup has the named topics, so it has seen them. A journal may have lost sight of one.
    let has_seen_all = Patterns::new(wanted).are_names() && tail.adoption_number.is_none();
    let may_be_wanted = |pattern: &str| {
        let hidden = [pattern.to_owned()];
        (!has_seen_all && Patterns::new(&hidden).may_overlap(wanted))
            || (Patterns::new(&hidden).covers(SCHEMAS_TOPIC) && is_wanted(SCHEMAS_TOPIC))
    };
    summary.lacks.retain(|line| catalogue::hidden_topics(line).is_none_or(may_be_wanted));
    let wider = wanted.iter().filter(|name| is_pattern(name) && !saved.covers(name));
    summary.lacks.extend(wider.map(|pattern| format!("any topic `{pattern}` outside of the backup's scope")));
    let registry = contents.topics.extract_if(.., |topic| schemas::is_registry(topic)).last();
    let mut consulted = Vec::new();
    if let Some(until_ms) = options.until_ms {
        summary.inexact = Some("each partition ends by the times of its own records".to_owned());
        let budget = &Budget::new(repository, &options.transfer);
        let filled = BTreeSet::from_iter(
            contents.topics.iter().filter(|topic| has_records(topic)).map(|topic| topic.id.clone()),
        );
        let ends: Vec<i64> = places(&contents.topics).map(|(_, saved)| saved.end_offset).collect();
        let times_ms = (until_ms, summary.point_ms);
        let cuts = contents.topics.iter_mut().flat_map(|Topic { id, partitions, .. }| {
            let id = &*id;
            (0..).zip(partitions).map(move |(index, partition)| cut(repository, budget, id, index, partition, times_ms))
        });
        let cuts: Vec<(String, End)> = stream::iter(cuts).buffer_unordered(budget.parallel).try_collect().await?;
        let ids = |wanted| BTreeSet::from_iter(cuts.iter().filter(|(_, end)| *end == wanted).map(|(id, _)| id.clone()));
        summary.lacks.extend(ended_early(&contents.topics, &ids(End::BeforeEarlier), until_ms));
        if let Some(line) = ended_early(&contents.topics, &ids(End::InDisorder), until_ms) {
            observer.remark(&format!("warning: the restore leaves out up to a second of {line}"));
        }
        let emptied = contents.topics.iter().filter(|topic| filled.contains(&topic.id) && !has_records(topic));
        warnings::of_emptied(emptied.collect(), observer);
        let shortened = places(&contents.topics).zip(ends).filter(|((_, saved), end)| saved.end_offset < *end);
        let shortened: BTreeSet<Place> = shortened.map(|((place, _), _)| place).collect();
        let mut before =
            Box::pin(Earlier::load(repository, (&summary, &contents), options, until_ms, observer)).await?;
        ids(End::AtWrongTime).into_iter().for_each(|id| before.note_ahead(id, &summary));
        summary.lacks.extend(before.cut_off(&contents.topics, until_ms));
        if until_ms < summary.point_ms {
            Box::pin(before.warn_of_backdated(repository, &contents.topics, observer)).await?;
            summary.lacks.extend(before.undated(&contents.topics));
            summary.lacks.extend(before.changes.report(observer));
            let deleted = before.deleted_topics.report(repository, (&summary, &contents.topics), observer);
            let deleted = Box::pin(deleted).await?;
            let empty = contents.topics.iter().filter(|topic| wanted.contains(&topic.name) && !has_records(topic));
            summary.lacks.extend(before.unseen(&Vec::from_iter(empty), until_ms).filter(|_| deleted.is_empty()));
            summary.lacks.extend(deleted);
            let matched = contents.topics.iter().filter(|topic| !wanted.contains(&topic.name) && !has_records(topic));
            if let Some(line) = before.unseen(&Vec::from_iter(matched), until_ms) {
                observer.remark(&format!("warning: the restore lacks {line}"));
            }
            let is_named = !wanted.is_empty() && !wanted.iter().any(|name| is_pattern(name));
            if summary.journal_number.is_some() && options.backup.is_none() && !is_named {
                let until = rfc3339(until_ms);
                summary
                    .lacks
                    .push(format!("any topics that were deleted between {until} and the oldest base of the journal"));
            } else if !is_named {
                observer.remark("note: no backup has a topic that existed only between two of them");
            }
            summary.lacks.extend(before.deleted(&contents.topics, until_ms));
            summary.lacks.extend(Box::pin(before.compacted(repository, &contents.topics, &shortened, until_ms)).await?);
        }
        if options.restores(Part::Groups) {
            before.rewind(&mut contents, &shortened, observer);
        }
        consulted = before.consulted;
        consulted.retain(|id| *id != summary.id);
    }
    crate::configs::inherit_retention(&mut contents.topics, &contents.settings);
    retention::warn_of_compaction(options, &contents.topics, observer);
    warnings::of_compacted_values(options, &summary, &contents.topics, observer);
    retired::adapt_topics(&mut contents.topics, observer);
    let until = options.until_ms.map(|time_ms| format!(" --until {}", rfc3339(time_ms))).unwrap_or_default();
    for topic in &mut contents.topics {
        topic.configs.extend(options.set.iter().cloned());
        topic.retention.iter_mut().for_each(|(name, value)| *value = topic.configs.get(name).unwrap_or(value).clone());
        topic.configs.insert(RESTORE_CONFIG.to_owned(), format!("{} {label}{until}", topic.name));
    }
    let metadata = cluster.metadata(Topics::All).await?;
    warnings::of_earlier_backup(options, &summary, &contents.topics, observer);
    rename(options, &mut contents)?;
    let is_named = options.transfer.topics.iter().any(|name| name == SCHEMAS_TOPIC);
    let mut compared = schema_ids::Findings::default();
    let is_uncompared = registry.is_none()
        && skipped::has_skipped(&summary, Part::Schemas)
        && !options.transfer.skip.contains(&Part::Schemas);
    let may_compare = is_uncompared || (registry.is_some() && !options.transfer.skip.contains(&Part::Schemas));
    let has_live = metadata.topics.get(SCHEMAS_TOPIC).is_some_and(|topic| topic.is_internal)
        || (may_compare && Box::pin(schemas::is_hidden(cluster)).await?);
    if let Some(saved) = registry.as_ref().filter(|_| is_named || options.restores(Part::Schemas)) {
        match schemas::plan(cluster, label, saved.clone(), !is_named && maker.is_own(), observer).await? {
            Some(topic) => {
                if !maker.is_own() {
                    warnings::of_other_registry(&metadata, &contents.topics, observer);
                }
                contents.topics.push(topic);
            }
            None => {
                let lacks =
                    schema_ids::lacks(cluster, repository, (saved, tail, maker), &mut contents.topics, observer);
                compared = Box::pin(lacks).await?;
            }
        }
    } else if maker.is_own() {
        if let Some(saved) = registry.as_ref().filter(|_| !options.transfer.skip.contains(&Part::Schemas)) {
            let warned =
                schema_ids::warn(cluster, has_live, repository, (saved, tail, maker), &mut contents.topics, observer);
            compared = Box::pin(warned).await;
        } else if is_uncompared && has_live && matches!(maker, Maker::Predecessor { .. }) {
            compared = schema_ids::guard_uncompared(&contents.topics, "the backup has skipped them".to_owned());
        } else if is_uncompared && has_live {
            compared = Box::pin(schema_ids::guard_replaced(cluster, summary.point_ms, &contents.topics)).await;
        }
    } else if has_live {
        if let Some(saved) = registry.as_ref().filter(|_| !options.transfer.skip.contains(&Part::Schemas)) {
            let guarded = schema_ids::guard_other_meanings(
                cluster,
                repository,
                (saved, tail, maker),
                &mut contents.topics,
                observer,
            );
            compared = Box::pin(guarded).await;
        } else if is_uncompared {
            compared = schema_ids::guard_uncompared(&contents.topics, "the backup has skipped them".to_owned());
        }
        observer.remark(
            "warning: the backup is of another cluster, and its schemas are not restored. Unless the schema registry of this \
             cluster is a copy of the old one, ids in the restored records can name other schemas: compare the two before \
             consumers start",
        );
    } else if registry.is_some() && !options.transfer.skip.contains(&Part::Schemas) {
        observer.remark(
            "warning: the backup has a schema registry, which this restore leaves out. If the records have schema ids, restore \
             it with --include schemas before an application registers a schema",
        );
    }
    if !options.transfer.skip.contains(&Part::Schemas) {
        let restores_registry = contents.topics.iter().any(|topic| topic.name == SCHEMAS_TOPIC);
        if let Some(saved) = registry.as_ref().filter(|_| !restores_registry) {
            let guarded =
                schema_ids::guard_untyped_tables(cluster, has_live, repository, (saved, tail), &mut contents.topics);
            if let Some(line) = Box::pin(guarded).await {
                compared.lacks.push(line);
                compared.foreign_ids.forget_tables(&contents.topics);
            }
        }
        super::subjects::warn_of_mirrors(&contents, observer);
        schema_ids::guard_former_mirrors(&mut compared, &contents, options.restores(Part::Links));
    }
    summary.lacks.extend(compared.lacks);
    let nodes = metadata.brokers.len() as i16;
    if options.replication_factor.is_none() {
        warnings::of_fewer_replicas(&contents.topics, &metadata, observer);
    }
    for topic in &mut contents.topics {
        topic.replication_factor = options.replication_factor.unwrap_or(topic.replication_factor.min(nodes));
    }
    contents.groups.retain(|group| options.restores(Part::Groups) && !group.offsets.is_empty());
    warnings::of_group_configs(options, &contents, maker == Maker::ThisCluster, observer);
    contents.settings.retain(|_| options.restores(Part::Settings));
    retired::adapt_settings(&mut contents.settings, observer);
    let restored: BTreeSet<_> = contents.topics.iter().map(|topic| &topic.name).collect();
    if metadata.topics.values().any(|topic| !topic.is_internal && !restored.contains(&topic.name)) {
        crate::configs::leave_out_retention(&mut contents.settings, observer);
        crate::configs::warn_of_topic_defaults(&contents.settings, observer);
        warnings::of_other_clients(options, &contents, observer);
    }
    contents.users.retain(|_| options.restores(Part::Users));
    contents.acls.retain(|_| options.restores(Part::Acls));
    contents.quotas.retain(|_| options.restores(Part::Quotas));
    Ok((Manifest { summary, contents }, compared.foreign_ids, consulted))
}

/// Returns the best backup that has all wanted topics, without its other topics. No kept point of `journal` has them.
async fn choose(
    options: &RestoreOptions,
    journal: Option<&Head>,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Manifest, Error> {
    let wanted = &options.transfer.topics;
    let with_topics = if wanted.is_empty() { String::new() } else { format!("with `{}`", wanted.join("` and `")) };
    if let Some(id) = &options.backup {
        let manifest = catalogue::manifest(repository, Some(id)).await?;
        return select(wanted, manifest).ok_or_else(|| no_backup(repository, &format!("{id} {with_topics}")));
    }
    let mut summaries = Catalogue::load(repository).await?.complete()?;
    // The last of a journal's clusters that had a deleted topic has its last state.
    let bases = summaries.iter().filter(|base| journal.is_some_and(|last| last.owns_base(base.journal_id)));
    let mut writers = BTreeMap::new();
    for base in bases {
        let number = writers.entry(base.cluster_id.clone()).or_default();
        *number = base.journal_number.max(*number);
    }
    let is_one_history = summaries.iter().all(|summary| writers.contains_key(&summary.cluster_id));
    if !is_one_history && summaries.windows(2).any(|pair| pair[0].cluster_id != pair[1].cluster_id) {
        // The newest may be the scheduled backup of the new, empty cluster.
        return Err(Error::SeveralClusters);
    }
    let until_ms = options.until_ms.unwrap_or(i64::MAX);
    summaries.sort_by_key(|summary| {
        let saved = Patterns::new(&summary.selection);
        let is_partial = (wanted.is_empty() && !saved.covers("*"))
            || wanted.iter().any(|name| is_pattern(name) && !saved.covers(name));
        // A cluster that has lost the journal may have gone on with backups.
        let succession = Reverse(writers.get(&summary.cluster_id).copied());
        (is_partial, succession, summary.point_ms < until_ms, summary.point_ms.abs_diff(until_ms))
    });
    for summary in &summaries {
        let manifest = match repository.manifest(&summary.id).await {
            // The base has expired since the listing.
            Err(chronik_tier::backup::BackupError::Missing(_)) if summary.journal_number.is_some() => continue,
            read => read?,
        };
        if let Some(mut manifest) = select(wanted, manifest) {
            reach::check_backup(summary, options.until_ms.unwrap_or(summary.point_ms))?;
            if options.until_ms.is_none() {
                let earlier = summaries.iter().filter(|other| other.point_ms < summary.point_ms);
                Box::pin(newer::warn_of_earlier(wanted, &manifest, earlier.clone(), repository, observer)).await;
                let lacks = Box::pin(misdated::check(wanted, &manifest, earlier, repository, observer)).await?;
                manifest.summary.lacks.extend(lacks);
            }
            return Ok(manifest);
        }
    }
    Err(no_backup(repository, &with_topics))
}

/// Leaves out the other topics. Returns none if a wanted one is missing.
fn select(wanted: &[String], mut manifest: Manifest) -> Option<Manifest> {
    let chosen =
        Patterns::new(wanted).choose(manifest.contents.topics.iter().map(|topic| topic.name.clone()), |_| false);
    let names = BTreeSet::from_iter(chosen.names);
    manifest.contents.topics.retain(|topic| names.contains(&topic.name) || schemas::is_registry(topic));
    chosen.without_match.is_empty().then_some(manifest)
}

/// Renames topics and groups, and fits the offsets of the groups to the restored partitions.
fn rename(options: &RestoreOptions, contents: &mut Contents) -> Result<(), Error> {
    if let Some((old, _)) =
        options.rename.iter().find(|(old, new)| options.rename.iter().any(|it| it.0 == *old && it.1 != *new))
    {
        return Err(Error::TwoNames(old.clone()));
    }
    let (mut by_old_name, mut new_names) = (BTreeMap::new(), BTreeSet::new());
    for topic in &mut contents.topics {
        let name = options.new_name(&topic.name);
        if name != topic.name && topic_name::is_internal(&name) {
            return Err(Error::NeedsChoice {
                what: format!("topic `{}` would get the name of the internal topic `{name}`", topic.name),
                fix: "choose another name".to_owned(),
            });
        }
        if !new_names.insert(name.clone()) {
            return Err(Error::SameName(name));
        }
        by_old_name.insert(std::mem::replace(&mut topic.name, name), &*topic);
    }
    if let Some((old, _)) = options.rename.iter().find(|(old, _)| !by_old_name.contains_key(old)) {
        return Err(Error::NotRestored(old.clone()));
    }
    let group_prefix = options.prefix_of_groups();
    for saved in contents.settings.iter_mut().filter(|saved| saved.resource_type == GROUP) {
        saved.name.insert_str(0, group_prefix);
    }
    for group in &mut contents.groups {
        group.name.insert_str(0, group_prefix);
        group.offsets.retain_mut(|saved| {
            let Some(topic) = by_old_name.get(&saved.topic) else { return false };
            let Some(partition) = topic.partitions.get(saved.partition as usize) else { return false };
            (saved.topic, saved.offset) =
                (topic.name.clone(), restored_group_offset(saved.offset, partition.end_offset));
            true
        });
    }
    Ok(())
}
