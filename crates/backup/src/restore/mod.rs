//! Restores a backup: creates the topics closed to clients, fills them, and opens all of them in its last step.
//!
//! The cluster holds all progress: [`RESTORE_CONFIG`](chronik_state::backup::RESTORE_CONFIG) names the restore of a topic,
//! and the ends of its logs tell how far it is.

mod access_checks;
mod changes;
mod choice;
mod cut;
mod deleted_topics;
mod deletions;
mod earlier;
mod expired_points;
mod exposure;
mod fences;
mod foreign_ids;
mod gaps;
mod groups;
mod journal_end;
mod known_topics;
mod last_access;
mod last_state;
mod later;
mod maker;
mod misdated;
mod missing_offsets;
mod moved;
mod newer;
mod omitted;
mod open_transactions;
mod opened_mirrors;
mod others;
mod pins;
mod plan;
mod reach;
mod readers;
mod records;
mod refusals;
mod retention;
mod retired;
mod schema_ids;
mod schema_versions;
mod skipped;
mod state;
mod subjects;
mod tables;
mod tail;
mod topics;
mod warnings;
mod wider_access;

use std::time::Duration;

use chronik_client::Cluster;
use chronik_operations::configs::{BROKER, TEAM};
use chronik_state::backup::exposure::AclMode;
use chronik_tier::backup::{Contents, Manifest, Pinned, Repository, Settings, Topic};
use chronik_units::text::harmless;
use chronik_units::time::rfc3339;

use self::last_state::{Point, Standing};
use super::budget::Budget;
use super::lease::until_interrupted;
use super::options::{Part, RestoreOptions};
use super::requests::patiently;
use super::{access, configs};
use crate::error::Error;
use crate::progress::Observer;
use crate::protection::{Live, saved_in};
use crate::schemas::is_registry;

pub use state::mark_restored;

/// For the search for the cause of a failed copy, when the cluster may be gone.
const LAST_LOOK_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of [`run`].
pub struct Restored {
    /// Reduced to the restored contents under their new names.
    pub manifest: Manifest,
    /// The time of the restored state.
    pub point_ms: i64,
    /// The sizes of the journal's parts that follow its chunks.
    pub part_bytes: Vec<u64>,
    /// The sources that the restore pins in the store.
    pub pinned: Vec<Pinned>,
}

/// Restores a backup or a point of the journal. It writes only pins to the store, and a dry run writes nothing at all.
pub async fn run(
    options: &RestoreOptions,
    cluster: &Cluster,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Restored, Error> {
    let options = &Box::pin(crate::clocks::in_cluster_time(options, cluster, repository)).await;
    let restored = Box::pin(restore(options, cluster, repository, observer)).await;
    restored.map_err(|error| if error.is_expired_point() { Error::PointExpired } else { error })
}

async fn restore(
    options: &RestoreOptions,
    cluster: &Cluster,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Restored, Error> {
    let live = patiently(cluster, async || Live::read(cluster).await).await?;
    let plan::Plan {
        manifest: Manifest { mut summary, mut contents },
        tail,
        saved_acls: mut saved,
        foreign_ids,
        maker,
        consulted,
    } = Box::pin(plan::make(options, cluster, live.checks_acls(), repository, observer)).await?;
    // The own cluster knows better than its backups, and `exposure` compares with it.
    let mut access = last_state::parts(options, &summary, &contents);
    // The topics of a restore by name may have got denials since.
    let compares_acls = !options.restores(Part::Acls) && !options.transfer.skip.contains(&Part::Acls);
    access.extend((compares_acls && saved.mode >= AclMode::Open).then_some(Part::Acls));
    access.retain(|_| maker != maker::Maker::ThisCluster);
    let wants_last = options.is_whole() && options.backup.is_none() && options.until_ms.is_none();
    let point = match tail.adoption_number {
        Some(_) if wants_last => Point::LastOfJournal,
        Some(_) => Point::OfJournal(tail.number),
        None => Point::Backup,
    };
    let found =
        Box::pin(last_state::find((&summary, &contents), (access, point), options, repository, observer)).await?;
    let is_continued = Box::pin(topics::have_begun(cluster, &contents.topics)).await?;
    let (mut last_states, mode, mut last_mode) = (Vec::new(), live.protection.mode, saved.mode);
    for last in found {
        // The first run may have wanted the last point, which is an earlier one by now.
        let takes_last = async || last.is_continued(&contents, (cluster, mode), options.allow_wider_access).await;
        let is_followed = last.standing == Standing::Own
            && (wants_last || (is_continued && options.is_whole() && Box::pin(patiently(cluster, takes_last)).await?));
        if !is_followed {
            last_states.push(last);
            continue;
        }
        last.replace(&mut contents, mode, observer);
        if last.part == Part::Acls {
            saved = saved_in(&contents);
            last_mode = if last.contents.acl_mode.is_unknown() { saved.mode } else { last.contents.acl_mode };
        }
    }
    exposure::fit_acls(options, &mut contents, &live, observer)?;
    if tail.adoption_number.is_some() {
        crate::dispute::warn(repository, observer).await?;
    }
    let part_bytes = tail.parts.iter().map(|part| part.name.size_bytes).collect();
    let missing = topics::missing(cluster, &contents.topics, options).await?;
    if missing.len() < contents.topics.len() && !options.is_whole() {
        observer.remark(
            "warning: this command completes an earlier restore. If that had further parts, such as quotas, or another \
             --group-prefix, they are restored only if this one has them too",
        );
    }
    topics::validate(cluster, &missing).await?;
    state::write(cluster, &contents.state.records, true).await?;
    // Manifests have only the newest timestamp of a chunk, and entries the time of arrival. The copy finds the older batches.
    let expires_soon = |topic: &Topic, time_ms: i64| retention::expires_soon(topic, time_ms, options.cluster_now_ms());
    let is_expiring = |topic: &&Topic| {
        let times = topic.chunks().map(|(_, chunk)| chunk.max_timestamp_ms);
        times.chain(tail.first_ms.get(&topic.id).copied()).any(|time_ms| expires_soon(topic, time_ms))
    };
    let (warned, others): (Vec<_>, Vec<_>) = contents.topics.iter().partition(is_expiring);
    let oversized = Vec::from_iter(contents.topics.iter().filter(|topic| retention::is_oversized(topic)));
    for (topics, config) in [(warned, "retention.ms"), (oversized, "retention.bytes")] {
        match options.automatic_number {
            Some(_) => retention::warn_after_copy(&topics, config, observer),
            None => retention::warn(topics.into_iter(), &format!("add --set {config}=-1"), observer),
        }
    }
    if retention::reports_expiry(options, options.until_ms.is_some()) {
        retention::warn_of_mirrors(&contents.topics, observer);
    }
    subjects::warn_of_validation(&contents.topics, observer);
    Box::pin(refusals::check(cluster, &contents, &live)).await?;
    let had_limits = saved.mode >= AclMode::Open
        || last_mode >= AclMode::Open
        || !saved.acls.is_empty()
        || contents.anonymous.is_some();
    let mut subjects = match contents.topics.iter().find(|topic| had_limits && is_registry(topic)) {
        Some(registry) => Box::pin(schema_ids::acl_names(repository, registry, &tail)).await?,
        None => Default::default(),
    };
    cluster.restart_deadline();
    // The checks of these topics stand for their subjects.
    let kept_names = contents.topics.iter().filter(|topic| exposure::saved_name(topic) == topic.name);
    kept_names.for_each(|topic| _ = subjects.remove(&topic.name));
    let restore = access_checks::Restore {
        subjects: &subjects,
        options,
        cluster,
        summary: &summary,
        contents: &contents,
        maker,
        is_continued,
        saved: &saved,
        last_mode,
        live: &live,
        observer,
    };
    let mut wider = wider_access::WiderAccess::default();
    let checks = async {
        let (point, protections) = ((&summary, &contents, &subjects, maker), (&saved, &live));
        let copies = Box::pin(exposure::check(options, cluster, point, protections, &mut wider, observer)).await?;
        Box::pin(restore.check(&last_states, &copies, &mut wider)).await.map(|()| copies)
    };
    let checked = checks.await;
    let copies = wider.or(checked)?;
    let busy_groups = Box::pin(groups::check(cluster, &contents.groups, options, observer)).await?;
    foreign_ids.announce(observer);
    let pinned = match tail.adoption_number {
        // The restore at the start of a node promises to write nothing to the store.
        _ if options.automatic_number.is_some() => Vec::new(),
        None => Vec::from_iter([summary.id.clone()].into_iter().chain(consulted).map(Pinned::Backup)),
        // The writer sees the point in the labels of its cluster's topics.
        Some(_) if tail.is_written_here => Vec::new(),
        Some(_) => vec![Pinned::Point(tail.exact_number.unwrap_or(tail.number))],
    };
    let point_ms = summary.point_ms.min(options.until_ms.unwrap_or(i64::MAX));
    if options.transfer.dry_run {
        summary.lacks.extend(busy_groups);
        return Ok(Restored { manifest: Manifest { summary, contents }, point_ms, part_bytes, pinned });
    }
    let journal = tail
        .adoption_number
        .map(|_| format!(", and the journal up to {}", rfc3339(summary.point_ms)))
        .unwrap_or_default();
    observer.remark(&harmless(&format!("restoring backup {} of cluster {}{journal}", summary.id, summary.cluster_id)));
    let copy = async {
        restore_parts(cluster, &contents, &[Part::Settings, Part::Acls, Part::Users], observer).await?;
        topics::create(cluster, &missing).await?;
        let created = topics::prepare(cluster, &contents.topics).await?;
        Box::pin(foreign_ids.hold_tables(cluster)).await?;
        let budget = Budget::new(repository, &options.transfer);
        let filled = (contents.topics.as_slice(), created.as_slice());
        let ages = match records::restore(cluster, repository, filled, &tail, &foreign_ids, &budget, observer).await {
            // An open topic refuses the saved batches.
            Err(error @ Error::Cluster(_)) => {
                let brief = cluster.with_total_timeout(LAST_LOOK_TIMEOUT);
                let opened = Box::pin(topics::opened_meanwhile(&brief, &contents.topics)).await.ok().flatten();
                return Err(opened.map_or(error, Error::OpenedMeanwhile));
            }
            copied => copied?,
        };
        let is_found = |topic: &&Topic| ages.oldest_ms.get(&topic.id).is_some_and(|ms| expires_soon(topic, *ms));
        let found = Vec::from_iter(others.into_iter().filter(is_found));
        retention::warn_after_copy(&found, "retention.ms", observer);
        let found = Box::pin(retention::found_oversized(cluster, &contents.topics, &ages)).await?;
        retention::warn_of_size(found, observer);
        // The groups of an open topic may have gone on.
        if let Some(name) =
            patiently(cluster, async || topics::opened_meanwhile(cluster, &contents.topics).await).await?
        {
            return Err(Error::OpenedMeanwhile(name));
        }
        let mut lacks = groups::restore(cluster, &contents.groups, options.is_whole()).await?;
        if retention::reports_expiry(options, options.until_ms.is_some()) {
            let times_ms = (options.until_ms.filter(|_| tail.adoption_number.is_none()), options.cluster_now_ms());
            let expired =
                retention::expired(contents.topics.iter(), times_ms, |topic| ages.newest_ms.get(&topic.id).copied());
            lacks.extend(expired.filter(|line| !summary.lacks.contains(line)));
        }
        lacks.extend(Box::pin(foreign_ids.release_tables(cluster)).await?);
        lacks.extend(Box::pin(retention::check_starts(options, cluster, filled, observer)).await?);
        state::write(cluster, &contents.state.records, false).await?;
        // Quotas come late, because they would throttle the restore.
        restore_parts(cluster, &contents, &[Part::Quotas], observer).await?;
        // Teams come late, because the topics may be beyond their limits, and so do the limits of brokers.
        let limits = saved_settings(&contents, true);
        if !limits.is_empty() {
            let restored = configs::restore_settings(cluster, &limits, observer).await;
            restored.map_err(|error| Error::InPart(Part::Settings, Box::new(error)))?;
        }
        subjects::name_originals(cluster, &contents.topics, &foreign_ids.proven(), observer).await;
        observer.before_opening(&summary.lacks).await;
        // Denials come last, because they may apply to the user of the restore.
        lacks.extend(Box::pin(readers::deny_and_open(cluster, &copies, &contents.topics, observer)).await?);
        Ok(lacks)
    };
    let copy = Box::pin(copy);
    let work = async {
        let pins = Box::pin(pins::OwnPins::write((&pinned, &contents.topics), cluster, repository, observer)).await?;
        // The writer may have listed the pins before this one. The objects of a continued restore's point were pinned then.
        let copied = match pinned[..] {
            [Pinned::Point(number)] if !is_continued && pins::is_given_up(number, repository).await => {
                Err(Error::PointExpired)
            }
            _ => pins.renewed_during(repository, copy).await,
        };
        match copied {
            Ok(lacks) => Ok((lacks, pins)),
            Err(error) => {
                if error.is_expired_point() {
                    Box::pin(pins.remove(repository, observer)).await;
                }
                Err(error)
            }
        }
    };
    let (lacks, pins) = until_interrupted(Box::pin(work), observer).await.inspect_err(|error| {
        if matches!(error, Error::OpenedMeanwhile(_)) || error.is_expired_point() {
            return readers::warn_of_missing(&copies, observer);
        }
        // Only the label of a journal's point remembers a relative time.
        let until = options.until_ms.filter(|_| tail.adoption_number.is_none());
        let until = until.map(|time_ms| format!(" with --until {}", rfc3339(time_ms))).unwrap_or_default();
        observer.remark(&format!(
            "note: the restore is not complete. Its topics stay closed to clients until the command is repeated{until}"
        ));
        readers::warn_of_missing(&copies, observer);
    })?;
    Box::pin(pins.remove(repository, observer)).await;
    summary.lacks.extend(lacks);
    Ok(Restored { manifest: Manifest { summary, contents }, point_ms, part_bytes, pinned })
}

/// Returns the settings of a backup that could refuse its restore, or its other settings.
fn saved_settings(contents: &Contents, are_limits: bool) -> Vec<Settings> {
    let mut settings = contents.settings.clone();
    for saved in &mut settings {
        let (is_team, is_broker) = (saved.resource_type == TEAM, saved.resource_type == BROKER);
        saved.configs.retain(|name, _| (is_team || (is_broker && is_limit(name))) == are_limits);
    }
    settings.retain(|saved| !saved.configs.is_empty());
    settings
}

/// The limits of connections include their rate, and those of one listener or address. Saved batches may be older than
/// the limit of their size, whose default is its largest value.
fn is_limit(broker_config: &str) -> bool {
    broker_config.contains("max.connection") || broker_config == "max.decompressed.message.bytes"
}

async fn restore_parts(
    cluster: &Cluster,
    contents: &Contents,
    parts: &[Part],
    observer: &dyn Observer,
) -> Result<(), Error> {
    for part in parts {
        let attempt = async || match part {
            // They are restored with the topics.
            Part::Groups | Part::Schemas | Part::Links | Part::Tables => Ok(()),
            Part::Settings if contents.settings.is_empty() => Ok(()),
            Part::Quotas if contents.quotas.is_empty() => Ok(()),
            Part::Settings => configs::restore_settings(cluster, &saved_settings(contents, false), observer).await,
            Part::Quotas => access::restore_quotas(cluster, &contents.quotas, observer).await,
            Part::Users => access::restore_users(cluster, &contents.users).await,
            Part::Acls => access::restore_acls(cluster, contents, observer).await,
        };
        patiently(cluster, attempt).await.map_err(|error| Error::InPart(*part, Box::new(error)))?;
    }
    Ok(())
}
