//! `backup.restore_if_empty`: the metadata leader of an empty cluster restores the journal, and all nodes wait for that.
//!
//! The seal names the point and the topics hold the progress, so any later leader continues an interrupted restore.
//! `backup.restore_from` does the same without a seal, so its topics name the point.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use chronik_backup::{Error, Observer, RestoreOptions, TransferOptions, restore, takeover};
use chronik_client::{Cluster, ErrorCode};
use chronik_state::backup::{AUTOMATIC, RESTORE_CONFIG};
use chronik_state::metadata::topic_name::is_internal;
use chronik_tier::backup::{BackupError, Manifest, Repository};
use chronik_units::text::harmless;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::journal::Journal;
use crate::log_lines::KeptWarnings;

const RETRY_PAUSE: Duration = Duration::from_millis(500);
const WARN_EVERY: Duration = Duration::from_secs(30);
/// The restore waits for so long for the nodes that the replicas of its topics need.
const NODES_PATIENCE: Duration = Duration::from_secs(60);
/// A refusal may come from a node that lacks the newest metadata, so it counts only after so many attempts in a row.
const REFUSALS_MAX: u32 = 10;

const WEAKER_ACLS: &str = "give all nodes the table [acl] of the saved cluster, with `acl.enabled`, its `sasl.admin_user`, and the logins \
                           of its listeners and of [http], and start again. After an abandoned restore, start on empty data \
                           directories. To accept the wider access, set `backup.allow_wider_access`. A cluster without ACLs cannot take saved \
                           ones: start it on empty data directories without the keys of [backup], and run \
                           `chronik-server backup restore --store URL --skip users,acls`";
const IN_THE_WAY: &str = "if the cluster is in use, start it without the keys of [backup], delete the topics that `chronik-server \
                          cluster status` reports as UNFINISHED_RESTORE, and add the keys again. If it has never served clients, \
                          start on empty data directories";
const NEVER_EMPTY: &str = "check `backup.url`, the endpoint, and the mount of a directory. Only for the first start of a new \
                           cluster, set CHRONIK_BACKUP__NEVER_START_EMPTY=false";
const LOST_NODE: &str = ". If a node is down, start it. If it has lost its disk, no command can replace it yet: start all nodes \
                         on empty data directories, and the restore begins again";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Topics {
    None,
    Restoring,
    InUse,
}

/// Returns when the cluster has topics, or nothing to restore. An error needs an operator.
pub(crate) async fn restore_if_empty(
    journal: &Journal,
    cluster: &Cluster,
    repository: &Repository,
) -> Result<(), String> {
    let (began, mut warned, mut refusals) = (Instant::now(), None::<Instant>, 0);
    loop {
        // An operator has deleted this cluster's topics, and perhaps users and ACLs. A cluster with `restore_if_empty` owns the journal instead.
        let was_restored = journal.node.metadata.image().has_restored_records();
        if journal.config.source.is_some() && was_restored && topics(journal) == Topics::None {
            info!(
                "the cluster was restored before, so `backup.restore_from` has no effect until a start on empty data directories"
            );
            return Ok(());
        }
        let term = journal.leading_term();
        let is_done = match (topics(journal), term) {
            (Topics::InUse, _) => Ok(true),
            // The topics of a restore that an operator has given up by a takeover keep no node closed.
            (_, None) => follower_may_serve(journal, repository).await,
            (_, Some(_)) => tokio::select! {
                restored = Box::pin(restore(journal, cluster, repository)) => restored.map(|()| true),
                () = journal.until_term_changes(term) => Ok(false),
            },
        };
        let is_borrowed = journal.config.source.is_some();
        let refusal = is_done.as_ref().err().and_then(|error| remedy_for_refusal(error, is_borrowed));
        refusals = if refusal.is_some() { refusals + 1 } else { 0 };
        match is_done {
            Ok(true) if !journal.config.never_starts_empty || topics(journal) != Topics::None => return Ok(()),
            Ok(true) if term.is_some() => {
                let url = repository.store.url();
                return Err(format!(
                    "the cluster has no topics, and `backup.never_start_empty` is set\n\n\
                     {url} has no journal, or one without topics\n\nFix: {NEVER_EMPTY}"
                ));
            }
            Ok(_) if topics(journal) == Topics::None && warned.unwrap_or(began).elapsed() >= WARN_EVERY => {
                warn!(
                    url = repository.store.url(),
                    "the node accepts no clients, because no metadata leader has begun to restore this journal. Check the \
                     logs of the other nodes, and that all have the same [backup] table"
                );
                warned = Some(Instant::now());
            }
            Ok(_) => {}
            Err(error) => {
                if let Some(fix) = remedy(&error, is_borrowed).or(refusal.filter(|_| refusals >= REFUSALS_MAX)) {
                    return Err(format!("the empty cluster cannot restore its backup\n\n{error}\n\nFix: {fix}"));
                }
                if warned.is_none_or(|warned| warned.elapsed() >= WARN_EVERY) {
                    let cause = takeover::describe_failure(&error);
                    let is_begun = journal.node.cluster.is_some() && topics(journal) == Topics::Restoring;
                    let fix = if is_begun { LOST_NODE } else { "" };
                    warn!(
                        "the node accepts no clients until the backup is restored, or found to be empty: {cause}{fix}"
                    );
                    warned = Some(Instant::now());
                }
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Returns none for an error that may pass. `is_borrowed`: the journal is that of `backup.restore_from`, and stays with its writer.
fn remedy(error: &Error, is_borrowed: bool) -> Option<&'static str> {
    match error {
        Error::Journal { fix, .. } => Some(if is_borrowed { takeover::BORROW_BY_HAND } else { fix }),
        Error::BrokenJournal { .. } | Error::ConfigRefused(_) | Error::Repository(BackupError::Damaged { .. }) => {
            Some(if is_borrowed { takeover::BORROW_BY_HAND } else { takeover::BY_HAND })
        }
        Error::PointExpired => Some("start all nodes on empty data directories, so that they restore the last point"),
        Error::Repository(BackupError::Version { .. }) => Some("use a newer version of chronik-server"),
        _ => None,
    }
}

/// Returns none unless the cluster itself has refused a step.
fn remedy_for_refusal(error: &Error, is_borrowed: bool) -> Option<&'static str> {
    match error {
        Error::InPart(_, error) => remedy_for_refusal(error, is_borrowed),
        Error::TopicExists(_) | Error::OtherRestore { .. } | Error::RegistryExists => Some(IN_THE_WAY),
        Error::WiderAccess { .. } => Some(WEAKER_ACLS),
        Error::Cluster(error) => match error.code()? {
            ErrorCode::SecurityDisabled => Some(WEAKER_ACLS),
            ErrorCode::InvalidConfig => Some(if is_borrowed { takeover::BORROW_BY_HAND } else { takeover::BY_HAND }),
            _ => None,
        },
        _ => None,
    }
}

fn topics(journal: &Journal) -> Topics {
    let image = journal.node.metadata.image();
    if image.topics().any(|topic| topic.configs.get(RESTORE_CONFIG).is_some_and(|label| label.ends_with(AUTOMATIC))) {
        return Topics::Restoring;
    }
    if image.topics().all(|topic| is_internal(&topic.name)) { Topics::None } else { Topics::InUse }
}

async fn follower_may_serve(journal: &Journal, repository: &Repository) -> Result<bool, Error> {
    match journal.config.source {
        None => takeover::may_serve(repository, &journal.node.cluster_id).await,
        Some(_) if topics(journal) == Topics::Restoring => Ok(false),
        Some(_) => Ok(takeover::replicas_max(repository, takeover::borrow(repository).await?).await? == 0),
    }
}

/// Returns the entry to restore. The source of `backup.restore_from` may have grown since an interrupted restore chose it.
async fn chosen_entry(
    journal: &Journal,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Option<u64>, Error> {
    if journal.config.source.is_none() {
        return takeover::claim(repository, &journal.node.cluster_id, observer).await;
    }
    let begun = journal.node.metadata.image().topics().find_map(|topic| {
        let label = topic.configs.get(RESTORE_CONFIG)?.strip_suffix(AUTOMATIC)?;
        label.split_whitespace().next_back()?.parse().ok()
    });
    match begun {
        Some(number) => Ok(Some(number)),
        None => takeover::borrow(repository).await.map(Some),
    }
}

async fn restore(journal: &Journal, cluster: &Cluster, repository: &Repository) -> Result<(), Error> {
    let observer = KeptWarnings { warnings: RefCell::default(), faults: &journal.node.restore_faults };
    let Some(number) = chosen_entry(journal, repository, &observer).await? else {
        let url = repository.store.url();
        if !journal.config.never_starts_empty && !*journal.had_journal.lock() {
            warn!(
                url,
                "the store has nothing to restore, so the cluster starts empty. Unless the cluster is new, stop it, correct the URL or mount \
                 the file system, and start on empty data directories. `backup.never_start_empty` refuses such a start"
            );
        }
        return Ok(());
    };
    if journal.node.cluster.is_some() && topics(journal) == Topics::None {
        wait_for_nodes(journal, takeover::replicas_max(repository, number).await?).await;
    }
    // No client uses the node's memory yet.
    let transfer = TransferOptions {
        memory_bytes: Some(journal.node.config.memory.total_bytes / 4),
        ..TransferOptions::default()
    };
    let options = RestoreOptions {
        automatic_number: Some(number),
        transfer,
        allow_wider_access: journal.config.allows_wider_access,
        ..RestoreOptions::default()
    };
    let Manifest { summary, contents } = restore::run(&options, cluster, repository, &observer).await?.manifest;
    if let Some(reason) = &summary.inexact {
        observer.remark(&harmless(&format!("warning: transactions may be restored in part: {reason}")));
    }
    // The metadata has no trace of a restore without topics, which the next start would repeat.
    if journal.config.source.is_some() && !journal.config.never_starts_empty && contents.topics.is_empty() {
        restore::mark_restored(cluster).await?;
    }
    let lacks: Vec<String> = summary.lacks.iter().map(|line| harmless(line)).collect();
    observer.faults.note(lacks, observer.warnings.take());
    info!(topics = contents.topics.len(), groups = contents.groups.len(), "the cluster is restored from its backup");
    Ok(())
}

/// A topic gets at most as many replicas as nodes are running.
async fn wait_for_nodes(journal: &Journal, replicas: usize) {
    let (began, mut has_said) = (Instant::now(), false);
    while began.elapsed() < NODES_PATIENCE {
        let image = journal.node.metadata.image();
        if image.brokers().count() >= replicas && image.brokers().all(|broker| image.is_active(broker.id)) {
            return;
        }
        if !std::mem::replace(&mut has_said, true) {
            info!(replicas, "the restore waits up to a minute for more nodes");
        }
        sleep(RETRY_PAUSE).await;
    }
}
