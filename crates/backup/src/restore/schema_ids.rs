//! Compares the saved schema registry with the one that the cluster keeps. A restore cannot write to that one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use chronik_client::links::SavedRecord;
use chronik_client::messages::fetch_request::{FetchPartition, FetchTopic};
use chronik_client::messages::{FetchRequest, FetchResponse};
use chronik_client::{Cluster, To, Uuid, message};
use chronik_operations::old_kafka::FETCH_BY_ID;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_state::table::{SUBJECTS_CONFIG, TABLE_CONFIG, subject_topic, subjects};
use chronik_tier::backup::journal::slices;
use chronik_tier::backup::{BackupError, Contents, Repository, Topic};
use chronik_units::text::{harmless, listed};
use tokio::time::timeout;

use super::foreign_ids::{self, ForeignIds, Suspect};
use super::maker::Maker;
use super::schema_versions::{Meanings, Versions, topic_of};
use super::tail::Tail;
use crate::chain::Chain;
use crate::error::Error;
use crate::point::parse_id;
use crate::progress::Observer;
use crate::requests::{check, not_yet, patiently};

const UNKNOWN: &str = "any schemas that were deleted since";
const UNASKED_TIMEOUT: Duration = Duration::from_secs(3);
const FETCH_BYTES: i32 = 1 << 20;

/// The result of a comparison.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) lacks: Vec<String>,
    pub(super) foreign_ids: ForeignIds,
}

struct Registries {
    saved: Versions,
    live: Versions,
    maker: Maker,
}

/// Compares for a restore that is asked for the schemas, and keeps the registry of the cluster.
pub(super) async fn lacks(
    cluster: &Cluster,
    repository: &Repository,
    saved: (&Topic, &Tail, Maker),
    topics: &mut [Topic],
    observer: &dyn Observer,
) -> Result<Findings, Error> {
    match Registries::read(cluster, repository, saved).await {
        Err(Error::Cluster(error)) if error.is_denied() => {
            let reason = failure(&Error::Cluster(error));
            Ok(Findings { lacks: vec![format!("{UNKNOWN}: {reason}")], ..guard_uncompared(topics, reason) })
        }
        read => read.map(|both| {
            let guarded = both.guard(topics, observer);
            Findings { lacks: both.missing().into_iter().chain(guarded.lacks).collect(), ..guarded }
        }),
    }
}

/// Warns of the lost schemas in a restore that is not asked for them, so a failed comparison does not stop it. Returns the findings of
/// [`guard_other_meanings`].
pub(super) async fn warn(
    cluster: &Cluster,
    has_registry: bool,
    repository: &Repository,
    saved: (&Topic, &Tail, Maker),
    topics: &mut [Topic],
    observer: &dyn Observer,
) -> Findings {
    let mut findings = Findings::default();
    let lost = match has_registry {
        true => match unasked(topics, Registries::read(cluster, repository, saved)).await {
            Ok(both) => {
                findings = both.guard(topics, observer);
                both.missing()
            }
            Err(reason) => {
                let lost = format!("{UNKNOWN}: {reason}");
                findings = guard_uncompared(topics, reason);
                Some(lost)
            }
        },
        false => Some("the schema registry, which the cluster no longer has: add --include schemas".to_owned()),
    };
    cluster.restart_deadline();
    if let Some(lost) = lost {
        observer.remark(&harmless(&format!("warning: the restore does not bring back {lost}")));
    }
    findings
}

/// Switches off the tables of the `topics` whose schema ids name other schemas in this cluster, which would type their records at
/// once. The findings have a line for these topics.
pub(super) async fn guard_other_meanings(
    cluster: &Cluster,
    repository: &Repository,
    saved: (&Topic, &Tail, Maker),
    topics: &mut [Topic],
    observer: &dyn Observer,
) -> Findings {
    match Registries::read(cluster, repository, saved).await {
        Ok(both) => both.guard(topics, observer),
        Err(error) => guard_uncompared(topics, failure(&error)),
    }
}

/// Examines the `topics` of this cluster's own backup without schemas, if the registry is younger than the backup. None of its ids
/// can then be that of a saved record.
pub(super) async fn guard_replaced(cluster: &Cluster, point_ms: i64, topics: &[Topic]) -> Findings {
    let live = unasked(topics, read_live(cluster)).await;
    cluster.restart_deadline();
    match live {
        Ok(live) => {
            let suspects = suspects(topics.iter().filter(|_| live.first_ms > Some(point_ms)));
            Findings { lacks: Vec::new(), foreign_ids: ForeignIds::new(live.id_set(), BTreeSet::new(), suspects) }
        }
        Err(reason) => guard_uncompared(topics, reason),
    }
}

/// Returns the names of the topics whose ACLs the subjects of a saved registry have.
pub(super) async fn acl_names(repository: &Repository, saved: &Topic, tail: &Tail) -> Result<BTreeSet<String>, Error> {
    Ok(read_saved(repository, saved, tail).await?.ids().map(|(subject, _)| subject_topic(subject).to_owned()).collect())
}

/// Leaves off each table whose records have a schema id.
pub(super) fn guard_uncompared(topics: &[Topic], reason: String) -> Findings {
    let suspects = suspects(topics.iter().filter(|topic| table(topic).is_some()));
    Findings { lacks: Vec::new(), foreign_ids: ForeignIds::uncompared(reason, suspects) }
}

/// Examines the mirrors that come back as ordinary topics, if the saved registry was no mirror. The table of a mirror waits at
/// their IDs until an operator has named a subject with its context, and that of an ordinary topic would not.
pub(super) fn guard_former_mirrors(findings: &mut Findings, contents: &Contents, keeps_links: bool) {
    let mirrors = contents.state.records.iter().filter(|record| record.kind == SavedRecord::MIRROR);
    let mirrors = BTreeSet::from_iter(mirrors.map(|record| record.topic.as_str()));
    for topic in contents.topics.iter().filter(|_| !mirrors.contains(SCHEMAS_TOPIC)) {
        let is_former = mirrors.contains(old_name(topic)) && !(keeps_links && old_name(topic) == topic.name);
        let listed = topic.configs.get(SUBJECTS_CONFIG).map_or("", String::as_str);
        if let Some(table) = table(topic).filter(|_| is_former && !subjects(listed).any(|name| name.starts_with(':'))) {
            findings.foreign_ids.add_of_other_registry(&topic.name, table);
        }
    }
}

/// Switches off the tables whose schemas this cluster lacks, and returns a line for them. Their rows would be bad for good, and JSON
/// without an id would become text. The other checks report a registry that cannot be read.
pub(super) async fn guard_untyped_tables(
    cluster: &Cluster,
    has_registry: bool,
    repository: &Repository,
    (saved, tail): (&Topic, &Tail),
    topics: &mut [Topic],
) -> Option<String> {
    topics.iter().find_map(table)?;
    let read = async {
        let saved = read_saved(repository, saved, tail).await.ok()?;
        cluster.restart_deadline();
        Some((saved, if has_registry { read_live(cluster).await.ok()? } else { Versions::default() }))
    };
    let read = read.await;
    cluster.restart_deadline();
    let ((saved, live), mut names) = (read?, Vec::new());
    let (saved_subjects, live_subjects, live_ids) = (saved.live_subjects(), live.live_subjects(), live.id_set());
    for topic in topics.iter_mut().filter(|topic| table(topic).is_some()) {
        let listed = subjects(topic.configs.get(SUBJECTS_CONFIG).map_or("", String::as_str));
        let listed = listed.map(|subject| subject.trim_start_matches(":.:").to_owned());
        let own = Vec::from_iter([format!("{}-value", old_name(topic))].into_iter().chain(listed));
        let Some(needed) = own.iter().find_map(|subject| saved_subjects.get(subject.as_str())) else { continue };
        let has_json = |subject: &str| live_subjects.get(subject).is_some_and(|found| found.is_json);
        let is_typed = match needed.is_json {
            true => own.iter().any(|subject| has_json(subject)) || has_json(&format!("{}-value", topic.name)),
            false => !needed.ids.is_disjoint(&live_ids),
        };
        if !is_typed {
            topic.configs.remove(TABLE_CONFIG);
            names.push(topic.name.as_str());
        }
    }
    (!names.is_empty()).then(|| {
        format!(
            "the table of {}, because this cluster lacks the schemas that give its columns. Restore {SCHEMAS_TOPIC} or import them, \
             and set {TABLE_CONFIG} again. A renamed topic first needs ORIGINAL-value in {SUBJECTS_CONFIG}",
            listed("topic", &names)
        )
    })
}

fn suspects<'a>(topics: impl Iterator<Item = &'a Topic>) -> BTreeMap<String, Suspect> {
    topics.map(|topic| (topic.name.clone(), Suspect { table: table(topic).cloned(), ..Suspect::default() })).collect()
}

/// Awaits a check that the restore is not asked for. Only a table is worth a long wait.
async fn unasked<T>(topics: &[Topic], check: impl Future<Output = Result<T, Error>>) -> Result<T, String> {
    let checked = match topics.iter().any(|topic| table(topic).is_some()) {
        true => Some(check.await),
        false => timeout(UNASKED_TIMEOUT, check).await.ok(),
    };
    let checked = checked.ok_or("the check takes too long; with --include schemas the restore waits for it")?;
    checked.map_err(|error| failure(&error))
}

fn failure(error: &Error) -> String {
    match error {
        Error::Cluster(error) if error.is_denied() => format!("the check needs Read on {SCHEMAS_TOPIC}"),
        _ => format!("the check has failed: {error}"),
    }
}

impl Registries {
    async fn read(
        cluster: &Cluster,
        repository: &Repository,
        (saved, tail, maker): (&Topic, &Tail, Maker),
    ) -> Result<Self, Error> {
        let live = read_live(cluster).await;
        let both =
            async { Ok(Registries { live: live?, saved: read_saved(repository, saved, tail).await?, maker }) }.await;
        cluster.restart_deadline();
        both
    }

    /// Returns a line for the saved schemas that the cluster lacks under their subjects and ids.
    fn missing(&self) -> Option<String> {
        let subjects = self.saved.subjects_missing_in(&self.live);
        (!subjects.is_empty()).then(|| {
            format!(
                "schemas of {}, which the registry of the cluster no longer has. To bring them back under their ids, restore \
                 {SCHEMAS_TOPIC} into an empty node, and run `chronik-server schema import` here with the URL of that node",
                listed("subject", &subjects)
            )
        })
    }

    /// See [`guard_other_meanings`]. It warns of the subjects that no topic is known to use.
    fn guard(&self, topics: &mut [Topic], observer: &dyn Observer) -> Findings {
        // A predecessor's registry may not have been restored.
        let unsaved_ids =
            if self.maker == Maker::ThisCluster { BTreeSet::new() } else { &self.live.id_set() - &self.saved.id_set() };
        let (subjects, ids) = self.saved.other_meanings(&self.live);
        let (mut names, mut unclaimed, mut suspects) = (BTreeSet::new(), subjects.clone(), BTreeMap::new());
        let kept =
            Vec::from_iter(self.saved.ids().filter(|(subject, id)| ids.contains(id) && !subjects.contains(subject)));
        let (saved, live) = (Meanings::of(&self.saved), Meanings::of(&self.live));
        for topic in topics {
            let used = Vec::from_iter(subjects.iter().filter(|subject| may_use(topic, subject)));
            if used.is_empty() {
                let own_ids = kept.iter().filter(|(subject, _)| is_own(topic, subject)).map(|(_, id)| *id).collect();
                let shadowed_ids = saved.shadowed_ids(&live, old_name(topic), &topic.name);
                if !ids.is_empty() || !shadowed_ids.is_empty() || (!unsaved_ids.is_empty() && table(topic).is_some()) {
                    suspects.insert(
                        topic.name.clone(),
                        Suspect { own_ids, shadowed_ids, table: table(topic).cloned(), ..Suspect::default() },
                    );
                }
            } else {
                used.into_iter().for_each(|subject| _ = unclaimed.remove(subject));
                topic.configs.remove(TABLE_CONFIG);
                names.insert(topic.name.clone());
            }
        }
        if !unclaimed.is_empty() {
            observer.remark(&harmless(&format!(
                "warning: the saved ids of {} name other schemas in this cluster. If restored records have them, consumers and \
                 tables read wrong values",
                listed("subject", &Vec::from_iter(unclaimed))
            )));
        }
        Findings {
            lacks: Vec::from_iter(foreign_ids::line(&names)),
            foreign_ids: ForeignIds::new(ids, names, suspects).with_unsaved(unsaved_ids),
        }
    }
}

/// A subject that is only the name of a record may type any table.
fn may_use(topic: &Topic, subject: &str) -> bool {
    let is_record_name = !subject.contains(['-', '/']) && !subject.ends_with(".proto") && !subject.ends_with(".json");
    is_own(topic, subject) || (is_record_name && table(topic).is_some())
}

fn is_own(topic: &Topic, subject: &str) -> bool {
    let listed = topic.configs.get(SUBJECTS_CONFIG).map_or("", String::as_str);
    topic_of(subject) == Some(old_name(topic)) || subjects(listed).any(|listed| listed == subject)
}

fn old_name(topic: &Topic) -> &str {
    topic.configs.get(RESTORE_CONFIG).and_then(|label| label.split(' ').next()).unwrap_or(&topic.name)
}

fn table(topic: &Topic) -> Option<&String> {
    topic.configs.get(TABLE_CONFIG).filter(|mode| *mode != "none")
}

async fn read_saved(repository: &Repository, saved: &Topic, tail: &Tail) -> Result<Versions, Error> {
    let (mut versions, id) = (Versions::default(), parse_id(&saved.id));
    let end_offset = saved.partitions.first().map_or(0, |partition| partition.end_offset);
    for (index, chunk) in saved.chunks() {
        let key = chunk.key(tail.chunk_id(saved), index);
        let bytes = repository.read_chunk(&key, chunk).await?;
        versions.add(&bytes, end_offset).map_err(|why| BackupError::damaged(&key, why))?;
    }
    let chain = Chain::new(repository);
    for place in tail.parts_of(saved) {
        let part = chain.journal.read_part(place).await?;
        for slice in slices(&part).ok_or_else(|| BackupError::damaged(&place.key, "it ends inside a slice"))? {
            if tail.new_ids.get(&slice.topic_id).copied().unwrap_or(slice.topic_id) == id {
                versions.add(slice.batches, end_offset).map_err(|why| BackupError::damaged(&place.key, why))?;
            }
        }
    }
    Ok(versions)
}

async fn read_live(cluster: &Cluster) -> Result<Versions, Error> {
    let (mut versions, mut end_offset) = (Versions::default(), i64::MAX);
    let topic_id = cluster.topic(SCHEMAS_TOPIC).await?.id;
    while versions.next_offset < end_offset {
        let offset = versions.next_offset;
        let (bytes, high_watermark) = patiently(cluster, async || fetch(cluster, topic_id, offset).await).await?;
        end_offset = end_offset.min(high_watermark);
        let unreadable = |reason| Error::UnreadableBatch { partition: format!("{SCHEMAS_TOPIC}-0"), offset, reason };
        versions.add(&bytes, end_offset).map_err(unreadable)?;
        if versions.next_offset == offset && offset < end_offset {
            return Err(unreadable("the response has no whole batch".to_owned()));
        }
    }
    Ok(versions)
}

/// Returns batches and the high watermark.
async fn fetch(cluster: &Cluster, topic_id: Uuid, fetch_offset: i64) -> Result<(Bytes, i64), Error> {
    let partitions = vec![message!(FetchPartition { partition: 0, fetch_offset, partition_max_bytes: FETCH_BYTES })];
    let topics = vec![message!(FetchTopic { topic_id, partitions })];
    let request =
        message!(FetchRequest { replica_id: -1, max_wait_ms: 500, min_bytes: 1, max_bytes: FETCH_BYTES, topics });
    let code = |response: &FetchResponse| {
        let found = response.responses.first().and_then(|topic| topic.partitions.first());
        found.map_or(response.error_code, |found| found.error_code)
    };
    let leader = To::Leader { topic: SCHEMAS_TOPIC, partition: 0 };
    let mut response = cluster.ask(leader, &request, FETCH_BY_ID, code).await?;
    check(&format!("read {SCHEMAS_TOPIC}"), code(&response), None)?;
    let silent = || not_yet(&format!("the leader of {SCHEMAS_TOPIC} returns no records at offset {fetch_offset}"));
    let found = response.responses.pop().and_then(|mut topic| topic.partitions.pop()).ok_or_else(silent)?;
    let records = found.records.unwrap_or_default();
    match records.is_empty() && fetch_offset < found.high_watermark {
        true => Err(silent()),
        false => Ok((records, found.high_watermark)),
    }
}
