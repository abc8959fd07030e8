//! Reads topics, configs, users, ACLs and quotas when the metadata has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_operations::quotas::read_quotas;
use chronik_state::backup::copy::is_repartition_topic;
use chronik_state::backup::sources::RestoreSources;
use chronik_state::backup::{Lineage, RESTORE_CONFIG};
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_tier::backup::Contents;
use tokio::time::Instant;

use super::context::Context;
use crate::error::Error;
use crate::options::{Part, TransferOptions};
use crate::point::{Point, id_of};
use crate::{access, configs, protection, server_state};

/// The nodes' files also decide on configs, and another broker does not report changes at all.
const REFRESH_EVERY: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_secs(10);
/// The progress of mirrors and tables changes all the time, and each change stores all definitions again.
const PROGRESS_EVERY: Duration = Duration::from_secs(600);

#[derive(Default)]
pub(super) struct Definitions {
    /// Without groups and partitions. Each topic is in the metadata of the last point.
    pub(super) contents: Contents,
    /// The topics and groups that ACLs may hide, in words.
    pub(super) lacks: Vec<String>,
    /// The topics that are left out, because they are being restored under their own names. Any other is only a copy.
    pub(super) unfinished: Vec<String>,
    pub(super) restore_sources: RestoreSources,
    /// That of each compacted topic, by its ID.
    pub(super) delete_retention_ms: BTreeMap<u128, i64>,
    /// That of each restored topic, by its ID.
    pub(super) lineages: BTreeMap<u128, Lineage>,
    /// The topics that this writer has seen during their restore. One that has got another name may have no lineage.
    pub(super) seen_restoring: BTreeSet<u128>,
    /// The topics in which Kafka Streams deletes the records that it has processed. It switches their retention off.
    pub(super) purged_by_streams: BTreeSet<u128>,
    /// The time, the metadata indexes and the topics of the last complete reading.
    read: Option<(Instant, Vec<u64>, Vec<u128>)>,
    /// The last time at which the state of links and tables was read with its progress.
    progress_read: Option<Instant>,
}

pub(super) fn is_saved(topic: &chronik_client::Topic) -> bool {
    !topic.is_internal || topic.name == SCHEMAS_TOPIC
}

impl Definitions {
    /// Reads them if they may have changed. If a broker does not tell its configs, the `stored` settings stay.
    pub(super) async fn refresh(
        &mut self,
        context: &Context<'_>,
        point: &mut Point,
        stored: &Contents,
    ) -> Result<(), Error> {
        let topics: Vec<_> = point.metadata.topics.values().filter(|topic| is_saved(topic)).collect();
        let ids: Vec<_> = topics.iter().map(|topic| id_of(topic)).collect();
        if context.monitor.is_reloaded.swap(false, Ordering::AcqRel) {
            self.read = None;
        }
        let age_max = if point.metadata_indexes.is_empty() { POLL_EVERY } else { REFRESH_EVERY };
        if self
            .read
            .as_ref()
            .is_some_and(|read| read.0.elapsed() < age_max && read.1 == point.metadata_indexes && read.2 == ids)
        {
            return Ok(());
        }
        let (cluster, mut new) = (
            &context.quick,
            Definitions { read: Some((Instant::now(), point.metadata_indexes.clone(), ids)), ..Definitions::default() },
        );
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let described = configs::describe(cluster, configs::TOPIC, &names).await?;
        let moves = Box::pin(configs::moves_of(cluster, topics.iter().copied())).await;
        for (topic, described) in topics.into_iter().zip(described) {
            let is_restoring = described.own.contains_key(RESTORE_CONFIG);
            if is_restoring || self.seen_restoring.contains(&id_of(topic)) {
                new.seen_restoring.insert(id_of(topic));
            }
            if is_restoring {
                new.restore_sources.add(&described.own[RESTORE_CONFIG]);
                let is_original = described.own[RESTORE_CONFIG].split(' ').next() == Some(&topic.name);
                new.unfinished.extend(is_original.then(|| topic.name.clone()));
                continue;
            }
            let limits = [described.effective.get("retention.ms"), described.own.get("retention.bytes")];
            if is_repartition_topic(&topic.name) && limits.into_iter().flatten().all(|limit| limit.starts_with('-')) {
                new.purged_by_streams.insert(id_of(topic));
            }
            let retention_ms = described.effective.get("delete.retention.ms").and_then(|value| value.parse().ok());
            new.lineages.extend(described.lineage.clone().map(|lineage| (id_of(topic), lineage)));
            let saved = described.into_topic(topic, &context.cluster_id, &moves);
            new.delete_retention_ms.extend(saved.is_compacted().then(|| (id_of(topic), retention_ms.unwrap_or(0))));
            new.contents.topics.push(saved);
        }
        let contents = &mut new.contents;
        for part in Part::ALL.into_iter().filter(|part| !context.options.skip.contains(part)) {
            let result = match part {
                Part::Groups | Part::Schemas | Part::Links | Part::Tables => Ok(()),
                Part::Settings => configs::read_settings(cluster, Some(&mut new.lacks)).await.map(|settings| {
                    contents.settings = settings;
                    configs::keep_stopped_nodes(&mut contents.settings, &stored.settings, &point.metadata);
                }),
                Part::Users => access::read_users(cluster).await.map(|users| contents.users = users),
                Part::Acls => Box::pin(protection::save(cluster, contents, Some(stored))).await,
                Part::Quotas => read_quotas(cluster).await.map(|quotas| contents.quotas = quotas).map_err(Error::from),
            };
            match result {
                Err(error) if part == Part::Settings => {
                    point.inexact.get_or_insert_with(|| format!("the settings cannot be read: {error}"));
                    (contents.settings, new.read) = (stored.settings.clone(), None);
                }
                result => result.map_err(|error| Error::InPart(part, Box::new(error)))?,
            }
        }
        new.progress_read = self.progress_read.filter(|read| read.elapsed() < PROGRESS_EVERY);
        let known = new.progress_read.map_or(0, |_| stored.state.fingerprint);
        new.contents.state = match Box::pin(server_state::ask(cluster, known, &point.metadata_indexes)).await? {
            Some(saved) if saved.fingerprint != known => {
                new.progress_read = Some(Instant::now());
                server_state::stored(saved, &context.options.skip, &|_| true)
            }
            _ => stored.state.clone(),
        };
        let everything = TransferOptions { skip: context.options.skip.clone(), ..TransferOptions::default() };
        new.lacks.extend(Box::pin(crate::hidden::find(&everything, cluster)).await?);
        if self.lacks.iter().any(|lack| !new.lacks.contains(lack)) {
            // The point may have listed the topics and groups while an ACL still hid some.
            point.inexact.get_or_insert_with(|| "the rights of the user have changed".to_owned());
        }
        *self = new;
        Ok(())
    }
}
