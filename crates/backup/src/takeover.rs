//! Hands a journal to another cluster by a seal, on an operator's command or at the start of an empty cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use chronik_client::backup::JournalStatus;
use chronik_client::{Cluster, Topics};
use chronik_operations::backup_query::journal_status;
use chronik_state::backup::dispute::may_take_over;
use chronik_state::backup::journal::Start;
use chronik_state::backup::liveness::takeover_watch_ms;
use chronik_tier::ErrorKind;
use chronik_tier::backup::journal::StoredEntry;
use chronik_tier::backup::{Contents, Repository};
use chronik_units::text::{harmless, listed};
use chronik_units::time::{now_ms, rfc3339};
use tokio::time::{Instant, sleep};

use crate::catalogue::Catalogue;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::Part;
use crate::progress::Observer;
use crate::schemas::is_registry;
use crate::successor;
use crate::{dispute, gains, left_behind};

/// An automatic restore warns of a journal whose last entry is older.
const RECENT_MS: i64 = 3_600_000;
const STILL_WRITTEN: &str = "stop that cluster first. To start from its journal and leave that alone, remove the keys of \
                             [backup], and set `backup.restore_from` to this URL";
const DISPUTED: &str = "if one of the clusters still runs and is the right one, run `chronik-server backup take-over` on it. \
                        Otherwise start without `backup.restore_if_empty`, choose the point with `chronik-server backup restore \
                        --until`, and run `chronik-server backup take-over`. See docs/operate/continuous-backup.md";
const MOVED: &str = "if the cluster has a later journal, set `backup.url` to that one; `chronik-server backup list --store URL` \
                     shows it. If that is lost, has never begun or is that of a copy, start without `backup.restore_if_empty` and \
                     `backup.never_start_empty`, and run `chronik-server backup restore` and `chronik-server backup take-over`. \
                     See docs/operate/continuous-backup.md";
/// The remedy if a start cannot decide or complete its restore.
pub const BY_HAND: &str = "start on empty data directories without `backup.restore_if_empty`, \
                           and run `chronik-server backup restore` with --until or --newest; a broken journal needs --until. \
                           Then run `chronik-server backup take-over`. See docs/operate/continuous-backup.md";
/// The same for `backup.restore_from`.
pub const BORROW_BY_HAND: &str = "correct `backup.restore_from`, or start on empty data directories without it, and run \
                                  `chronik-server backup restore --store URL`. Its --until and --backup choose the state, and \
                                  --set overrides a config of the topics. See docs/operate/continuous-backup.md";
const NOT_CONTINUED: &str = "a restore needs no takeover. To continue the journal, first set `backup.continuous` and this \
                             `backup.url` on all nodes. Before `chronik-server backup follow`, add --force";
const NOT_RESTORED: &str = "first run `chronik-server backup restore`. To go on without these topics, add --force";
const WRITER_LIVES: &str = "stop that cluster first, or give this one another `backup.url`. To end the backup of that \
                            cluster, add --force";
const NO_ROOM: &str = "The store is full, and the cluster must write a seal to it before it restores the journal. Make room in \
                       the store, but delete no file of the backup: the node goes on by itself. Or replace \
                       `backup.restore_if_empty` with `backup.restore_from` and this URL, which writes nothing there, and set \
                       a new `backup.url`";
const NOTICED_WITHIN: Duration = Duration::from_secs(10);
/// An operator's takeover watches the journal for two heartbeats, within these bounds.
const GUARD_MS: std::ops::RangeInclusive<i64> = 3_000..=180_000;

/// Returns the cluster that owns the journal, or none if the store has lost the journal of `cluster`.
pub async fn owner(repository: &Repository, cluster: &Cluster) -> Result<Option<String>, Error> {
    match Chain::new(repository).last_readable().await? {
        (0, _) if own_status(repository, cluster).await.is_some_and(|status| status.is_stopped) => Ok(None),
        (0, _) => Err(Error::Journal {
            what: format!("{} has no journal", repository.store.url()),
            fix: "a cluster with `backup.continuous` begins one by itself",
        }),
        (_, last) => Ok(Some(last.entry.head.cluster_id)),
    }
}

/// Fails if an operator's takeover would end a working backup, or let the points of topics expire that were not restored.
pub async fn guard(repository: &Repository, cluster: &Cluster, observer: &dyn Observer) -> Result<(), Error> {
    let (chain, metadata) = (Chain::new(repository), cluster.metadata(Topics::All).await?);
    let (number, last) = chain.last_readable().await?;
    let (head, status) = (&last.entry.head, own_status(repository, cluster).await);
    let found = harmless(&format!("{} has the journal of cluster {}", repository.store.url(), head.cluster_id));
    let refuse = |why: &str, fix| Err(Error::Journal { what: format!("{found}, {why}"), fix });
    match status {
        _ if number == 0 => return Ok(()),
        // `backup follow` writes it.
        None if metadata.cluster_id.as_ref() == Some(&head.cluster_id) => return Ok(()),
        None => return refuse("and this cluster is not set to continue it", NOT_CONTINUED),
        Some(status) if status.writer_id == Some(head.writer_id) && !status.is_stopped => return Ok(()),
        Some(_) => {}
    }
    let saved = match head.newest_number {
        Some(newest) => chain.contents_at(newest).await,
        None => Ok(Contents::default()),
    };
    let is_saved =
        |part: &Part| saved.is_ok() && head.newest_number.is_some() && !last.entry.skipped.contains(part.name());
    let access = Vec::from_iter([Part::Users, Part::Acls].into_iter().filter(is_saved));
    // A takeover also ends a damaged journal.
    let saved = if matches!(saved, Err(Error::BrokenJournal { .. })) { Contents::default() } else { saved? };
    let unfinished = left_behind::unfinished(cluster, &metadata, &saved.topics).await;
    if !unfinished.is_empty() {
        observer.remark(&harmless(&format!(
            "warning: {found}, and the restore of {} is not complete. Repeat that restore before its point expires",
            listed("topic", &unfinished)
        )));
    }
    let unfinished = BTreeSet::from_iter(unfinished.into_iter().map(str::to_owned));
    match gains::of_cluster(cluster, &saved, &access).await {
        Ok(gains) if gains.is_empty() => {}
        Ok(gains) => observer.remark(&harmless(&format!(
            "warning: {found}, and this cluster has {}, which its last point lacks. If an older backup has brought that back, revoke it",
            gains::describe(&gains)
        ))),
        Err(error) => observer.remark(&harmless(&format!(
            "warning: {found}, whose users and ACLs were not compared with those of this cluster: {error}"
        ))),
    }
    let parts = left_behind::parts(cluster, &metadata, &saved).await;
    let (tables_url, mut saved) = (saved.state.tables_url, saved.topics);
    saved.retain(|topic| !is_registry(topic) && !unfinished.contains(&topic.name));
    let namesakes = Vec::from_iter(saved.extract_if(.., |topic| metadata.topics.contains_key(&topic.name)));
    let others = left_behind::not_restored(cluster, &metadata, &namesakes).await;
    if !others.is_empty() {
        let topics = listed("topic", &others);
        observer.remark(&harmless(&format!(
            "warning: {found}, and nothing shows that this cluster has restored its {topics}, although it has that name. If it \
             has not, restore the records with --prefix before their points expire"
        )));
    }
    let related = Vec::from_iter(namesakes.iter().filter(|topic| !others.contains(&&*topic.name)));
    let shorter = left_behind::shorter(cluster, &metadata, &related).await;
    if !shorter.is_empty() {
        let (topics, until) = (listed("topic", &shorter), rfc3339(head.newest_ms));
        observer.remark(&harmless(&format!(
            "warning: {found}, which has later records of {topics} than this cluster. Unless you have gone back on purpose, \
             restore them with --prefix and `--until {until} --newest` before their points expire"
        )));
    }
    let missing = Vec::from_iter(saved.iter().map(|topic| topic.name.as_str()));
    if !missing.is_empty() {
        let lacks = format!("this cluster lacks its {}", listed("topic", &missing));
        if metadata.topics.values().all(|topic| topic.is_internal) {
            return refuse(&format!("and {lacks}"), NOT_RESTORED);
        }
        observer.remark(&format!("warning: {found}, and {lacks}. Restore them by name before their points expire"));
    }
    if !parts.tables.is_empty() && !tables_url.is_empty() {
        let tables = listed("table", &Vec::from_iter(parts.tables.iter().map(String::as_str)));
        observer.remark(&harmless(&format!(
            "warning: {found}, and this cluster lacks its {tables}. The files stay in {tables_url}, but no catalog lists them. Only \
             a restore of all topics, without names and with `--include tables`, brings back the table of a deleted topic"
        )));
    }
    if !parts.unexamined.is_empty() {
        let parts = parts.unexamined.join(", ");
        observer.remark(&format!(
            "warning: {found}, and the command could not compare its {parts} with those of this cluster"
        ));
    }
    if !parts.incomplete.is_empty() {
        let (parts, until) = (parts.incomplete.join(","), rfc3339(head.newest_ms));
        observer.remark(&format!(
            "warning: {found}, and this cluster lacks some of its {parts}. A restore of named topics leaves them out. To get them \
             before their points expire, restore any small topic with --prefix, `--until {until}` and `--include {parts} --allow-wider-access`"
        ));
    }
    if head.is_last {
        return Ok(());
    }
    let watch_ms = last.entry.interval_ms.saturating_mul(2).clamp(*GUARD_MS.start(), *GUARD_MS.end());
    observer.remark(&format!("watching the journal for {} s, to see whether its writer lives", watch_ms / 1000));
    let is_silent = chain.stays_silent(number + 1, watch_ms).await?;
    cluster.restart_deadline();
    if is_silent {
        return Ok(());
    }
    let writer_id = chain.last_readable().await?.1.entry.head.writer_id;
    match own_status(repository, cluster).await {
        Some(status) if status.writer_id == Some(writer_id) => Ok(()),
        _ => refuse("which still writes it", WRITER_LIVES),
    }
}

/// Waits a while for the cluster's writer to notice a takeover, so that its status no longer asks for one.
pub async fn until_noticed(repository: &Repository, cluster: &Cluster) {
    let began = Instant::now();
    cluster.restart_deadline();
    while began.elapsed() < NOTICED_WITHIN
        && own_status(repository, cluster).await.is_some_and(|status| status.is_stopped)
    {
        sleep(Duration::from_millis(100)).await;
    }
}

/// Returns the status of the cluster's continuous backup, if that uses this store.
async fn own_status(repository: &Repository, cluster: &Cluster) -> Option<JournalStatus> {
    journal_status(cluster).await.filter(|status| status.url == repository.store.url())
}

/// Seals the journal for a cluster, also if it grows or its end is damaged. Returns the number of the seal.
pub async fn force(repository: &Repository, cluster_id: &str) -> Result<u64, Error> {
    let chain = Chain::new(repository);
    chain.journal.check_store().await?;
    let (number, mut last) = chain.last_readable().await?;
    last.entry.head.number = number;
    while !seal(&chain, &last, cluster_id, false).await? {
        last = chain.read(last.entry.head.number + 1).await?;
    }
    Ok(last.entry.head.number + 1)
}

/// Returns whether a cluster without topics has nothing to restore. It writes nothing.
pub async fn may_serve(repository: &Repository, cluster_id: &str) -> Result<bool, Error> {
    Ok(decide(&Chain::new(repository), repository, cluster_id).await?.0 == Start::Serve)
}

/// Takes the journal over for a cluster without topics, and returns the entry that it has to restore.
pub async fn claim(repository: &Repository, cluster_id: &str, observer: &dyn Observer) -> Result<Option<u64>, Error> {
    let chain = Chain::new(repository);
    let (start, last) = decide(&chain, repository, cluster_id).await?;
    let head = &last.entry.head;
    let found = harmless(&format!("{} has the journal of cluster {}", repository.store.url(), head.cluster_id));
    let refuse = |why: &str, fix| Err(Error::Journal { what: format!("{found}, {why}"), fix });
    if head.number > 0
        && head.cluster_id != cluster_id
        && let Some(moved) = successor::read(&chain, head).await?
    {
        return refuse(&format!("which lacks all changes {moved}"), MOVED);
    }
    match start {
        Start::Serve => Ok(None),
        Start::Restore { number } => Ok(Some(number)),
        Start::WaitForStore => unreachable!("the store has answered"),
        Start::NoPoint => refuse("which was lost before its first base was complete", BY_HAND),
        Start::NeedsChoice => {
            let exact = head.exact_number.map_or("missing".to_owned(), |_| rfc3339(head.exact_ms));
            refuse(
                &format!(
                    "whose last exact point is {exact}, and which has changes up to {}",
                    rfc3339(head.last_change_ms())
                ),
                BY_HAND,
            )
        }
        Start::TakeOver => {
            let claim = dispute::read(&chain, head).await?;
            if !may_take_over(claim.is_some()) {
                return refuse(&format!("but {}", claim.unwrap_or_default()), DISPUTED);
            }
            chain.journal.check_store().await?;
            let watch_ms = takeover_watch_ms(head, last.entry.interval_ms);
            observer.remark(&format!("{found}; taking it over unless it grows within {} s", watch_ms / 1000));
            if head.heartbeat_ms == 0 {
                observer.remark("warning: version 0.13 has written the journal, and writes nothing while it is idle");
            }
            if now_ms().saturating_sub(head.time_ms) > RECENT_MS {
                observer.remark(&format!(
                    "warning: the journal ends at {}. If the cluster has run since then, without a backup or with another \
                     store, its later changes are missing",
                    rfc3339(head.time_ms)
                ));
            }
            // A store may pass the check and refuse the seal. The log then has the cause after each announcement.
            let name_cause = |error: &Error| {
                if error.is_full_store() {
                    observer.remark(&format!("warning: the journal is not taken over: {}", describe_failure(error)));
                }
            };
            if chain.stays_silent(head.number + 1, watch_ms).await?
                && seal(&chain, &last, cluster_id, true).await.inspect_err(name_cause)?
            {
                return Ok(head.choose(false));
            }
            // The seal of an earlier attempt, or of an earlier metadata leader, may have arrived late.
            match chain.try_read(head.number + 1).await?.map(|next| next.entry.head) {
                Some(next) if next.awaits_restore && next.cluster_id == cluster_id => Ok(head.choose(false)),
                _ => refuse("which still writes it", STILL_WRITTEN),
            }
        }
    }
}

/// Returns the text of a failed [`claim`], with the ways out of a full store.
pub fn describe_failure(error: &Error) -> String {
    let text = harmless(&error.to_string());
    if error.is_full_store() { format!("{}. {NO_ROOM}", text.trim_end_matches('.')) } else { text }
}

/// Returns the entry that an empty cluster restores from a journal that it leaves alone. It writes nothing.
pub async fn borrow(repository: &Repository) -> Result<u64, Error> {
    let head = Chain::new(repository).last().await?.entry.head;
    let what = match Start::of(Some(&head), "") {
        Start::TakeOver => return Ok(head.choose(false).unwrap_or_default()),
        Start::NeedsChoice => "a journal whose last exact point is long before its end",
        _ if head.number == 0 => "no journal",
        _ => "a journal without a complete base",
    };
    Err(Error::Journal { what: format!("{} has {what}", repository.store.url()), fix: BORROW_BY_HAND })
}

/// Returns the highest replication factor among the topics of a point.
pub async fn replicas_max(repository: &Repository, number: u64) -> Result<usize, Error> {
    let topics = Chain::new(repository).contents_at(number).await?.topics;
    Ok(topics.iter().map(|topic| topic.replication_factor as usize).max().unwrap_or(0))
}

async fn decide(chain: &Chain<'_>, repository: &Repository, cluster_id: &str) -> Result<(Start, StoredEntry), Error> {
    let read = chain.last().await;
    let start = Start::of(read.as_ref().ok().map(|last| &last.entry.head), cluster_id);
    let last = if start == Start::WaitForStore { read? } else { read.unwrap_or_default() };
    let mut backups =
        if last.entry.head.number == 0 { Catalogue::load(repository).await? } else { Catalogue::default() };
    if let Some((id, error)) = backups.unreadable.pop().filter(|_| backups.summaries.is_empty()) {
        let what = harmless(&format!(
            "{} has no journal, and its backup {id} cannot be read: {error}",
            repository.store.url()
        ));
        return Err(Error::Journal {
            what,
            fix: "bring that object back, or start empty without `backup.restore_if_empty`",
        });
    }
    if let Some(other) = backups.summaries.pop().filter(|newest| newest.cluster_id != cluster_id) {
        let what = harmless(&format!(
            "{} has no journal, but backup {} of cluster {}",
            repository.store.url(),
            other.id,
            other.cluster_id
        ));
        let fix = "start without `backup.restore_if_empty`, and run `chronik-server backup restore` with --backup and that ID";
        return Err(Error::Journal { what, fix });
    }
    Ok((start, last))
}

/// Returns false if the journal has grown.
async fn seal(chain: &Chain<'_>, last: &StoredEntry, cluster_id: &str, awaits_restore: bool) -> Result<bool, Error> {
    let mut seal = last.successor(last.entry.head.seal(cluster_id, awaits_restore, now_ms()));
    seal.full_number = seal.head.number;
    seal.taken_from = Some(last.entry.head.cluster_id.clone());
    if last.entry.head.cluster_id != cluster_id {
        seal.deletion_number = None;
    }
    match chain.journal.append(seal, &mut Vec::new()).await {
        Err(error) if error.kind == ErrorKind::AlreadyExists => Ok(false),
        written => Ok(written.map(|_| true)?),
    }
}
