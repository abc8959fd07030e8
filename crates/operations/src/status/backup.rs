//! The state and the problems of the continuous backup.

use chronik_client::ClusterError;
use chronik_client::backup::{self, BackupReply, JournalStatus, RestoreOutcome};
use chronik_state::health::{Health, Problem, Severity, Verdict};
use chronik_units::text::harmless;
use chronik_units::time::rfc3339;
use serde_json::{Value as Json, json};

use super::speaker::Speaker;
use crate::backup_query::{MOUNT, has_disappeared, request, status_query};

/// A failover or a retry at the store may cost so much beyond two intervals.
const TOLERATED_LAG_MS: i64 = 10_000;
/// An incomplete restore degrades the cluster for so long, and is a note afterwards.
const INCOMPLETE_DEGRADES_MS: i64 = 3_600_000;
const RESTORE_LINES_MAX: usize = 10;
const PAGE: &str = "see docs/operate/continuous-backup.md";

/// The severity, code, title and fix of a problem.
type Trouble = (Severity, &'static str, String, &'static str);

pub(super) async fn ask(speaker: &mut Speaker) -> Result<BackupReply, ClusterError> {
    match speaker.ask(0, &request(status_query())).await {
        Err(ClusterError::Version { .. }) => Ok(BackupReply::default()),
        response => Ok(backup::from_fields(&response?.unknown_tagged_fields).unwrap_or_default()),
    }
}

/// Adds the problems of the writer's status, or of another node's if no node writes.
pub fn add_troubles(health: &mut Health, status: &JournalStatus) {
    let base = status.base_failure.as_ref().map(|failure| {
        let fix = "the node tries again. Until then the journal grows, and a restore takes longer. Without an earlier base, no restore is possible";
        (Severity::Degraded, "BACKUP_BASE_FAILING", failure.clone(), fix)
    });
    let gap = status.gap.as_ref().map(|gap| {
        (
            Severity::Note,
            "BACKUP_GAP",
            format!("the backup has a gap: {gap}"),
            "earlier points stay as they are, and later ones get a new base if they need one",
        )
    });
    let troubles = [lag_trouble(status), base, gap].into_iter().chain(chain_troubles(status));
    for (severity, code, title, fix) in troubles.flatten() {
        add(
            health,
            Problem { severity, code, title, fix: fix.to_owned(), count: 1, examples: vec![status.url.clone()] },
        );
    }
}

/// Adds a problem if the nodes have different URLs. Each writes a journal of its own while it leads, and calls that current.
/// A node without a status writes none.
pub(super) fn add_differing_urls<'a>(
    health: &mut Health,
    statuses: impl Iterator<Item = (i32, Option<&'a JournalStatus>)>,
) {
    let urls = Vec::from_iter(statuses.map(|(id, status)| (id, status.map_or("none", |status| &status.url))));
    if urls.windows(2).all(|pair| pair[0].1 == pair[1].1) {
        return;
    }
    let examples = Vec::from_iter(urls.iter().map(|(id, url)| harmless(&format!("node {id} has {url}"))));
    let title = format!("no journal gets all records, because the nodes have different URLs: {}", examples.join(", "));
    let fix = "give every node the same [backup] table, and restart those that had another".to_owned();
    add(health, Problem { severity: Severity::Degraded, code: "BACKUP_URLS_DIFFER", title, fix, count: 1, examples });
}

/// Adds the faults of the restore at a node's start.
pub fn add_restore(health: &mut Health, outcome: &RestoreOutcome) {
    let severity = if outcome.age_ms < INCOMPLETE_DEGRADES_MS { Severity::Degraded } else { Severity::Note };
    let fix = "get the missing parts from another backup, or accept the loss. To end this report, remove \
               `metadata/restore-incomplete` from `data_dir` of the node that has restored, and restart that node";
    let incomplete = (severity, "RESTORE_INCOMPLETE", "lacks", &outcome.lacks, fix);
    let warned = (Severity::Note, "RESTORE_WARNING", "has warned:", &outcome.warnings, PAGE);
    for (severity, code, verb, lines, fix) in [incomplete, warned] {
        if lines.is_empty() {
            continue;
        }
        let shown = lines[..lines.len().min(RESTORE_LINES_MAX)].join("; ");
        let more = if lines.len() > RESTORE_LINES_MAX { "; the log has more" } else { "" };
        let title = format!("the restore at the start of the cluster {verb} {shown}{more}");
        add(health, Problem { severity, code, title, fix: fix.to_owned(), count: 1, examples: Vec::new() });
    }
}

fn add(health: &mut Health, problem: Problem) {
    if problem.severity == Severity::Degraded {
        health.verdict = health.verdict.max(Verdict::Degraded);
    }
    let after_worse = health.problems.iter().take_while(|other| other.severity >= problem.severity).count();
    health.problems.insert(after_worse, problem);
}

/// Returns whether the backup has a problem that its lag may not show.
pub fn is_failing(status: &JournalStatus) -> bool {
    let failures = [&status.base_failure, &status.check_failure, &status.damage, &status.dispute];
    status.is_stopped || failures.iter().any(|failure| failure.is_some())
}

/// Returns the lag, the reach and the last check in words.
pub fn summary(status: &JournalStatus) -> String {
    let reach = status.oldest_ms.map(|time_ms| format!(", reaches back to {}", rfc3339(time_ms))).unwrap_or_default();
    let check =
        status.checked_ms.map_or("not checked yet".to_owned(), |time_ms| format!("checked at {}", rfc3339(time_ms)));
    match status.lag_ms {
        _ if is_stopped(status) => "stopped".to_owned(),
        _ if status.damage.is_some() => "damaged".to_owned(),
        Some(lag_ms) => format!("{:.1} s behind{reach}, {check}", lag_ms as f64 / 1e3),
        None => match status.uncovered_ms.filter(|age_ms| *age_ms >= 1000) {
            Some(age_ms) => format!("no exact point of the last {} s is known", age_ms / 1000),
            None => "no exact point is known yet".to_owned(),
        },
    }
}

pub(super) fn json(status: &JournalStatus) -> Json {
    json!({
        "url": status.url,
        "stopped": is_stopped(status),
        "lag_ms": status.lag_ms,
        "point": status.point_ms.map(rfc3339),
        "oldest_point": status.oldest_ms.map(rfc3339),
        "checked": status.checked_ms.map(rfc3339),
    })
}

fn is_stopped(status: &JournalStatus) -> bool {
    status.is_stopped || status.writing_ms.is_none()
}

fn chain_troubles(status: &JournalStatus) -> [Option<Trouble>; 6] {
    let trouble = |severity, code, what: &str, why: &Option<String>, fix| {
        why.as_ref().map(|why| (severity, code, format!("{what}: {why}"), fix))
    };
    [
        trouble(
            Severity::Degraded,
            "BACKUP_DISPUTED",
            "the journal is disputed",
            &status.dispute,
            "stop the cluster that should not have the journal, or give it another `backup.url`. Then run \
             `chronik-server backup take-over` on the right one",
        ),
        trouble(
            Severity::Degraded,
            "BACKUP_DAMAGED",
            "the newest points of the backup cannot be restored",
            &status.damage,
            "the node makes a new base. Remove lifecycle rules from the prefix, and check the older points with \
             `chronik-server backup verify`",
        ),
        trouble(
            Severity::Degraded,
            "BACKUP_UNREADABLE",
            "the backup cannot be read, so a restore may fail",
            &status.check_failure,
            "check the store and the permissions with `chronik-server config check --online`",
        ),
        trouble(
            Severity::Note,
            "BACKUP_NOT_EXPIRED",
            "the store keeps expired objects of the backup",
            &status.expiry_refusal,
            "allow deletions, or raise `backup.keep` above the retention policy of the bucket",
        ),
        trouble(
            Severity::Note,
            "BACKUP_NOT_EXPIRED",
            "the last expiry has kept old points of the backup",
            &status.expiry_hold,
            "complete that restore, or delete that object if the restore is given up. The points expire after the next base",
        ),
        trouble(
            Severity::Note,
            "BACKUP_FORMER_URL",
            "a former journal does not name this one, so a restore from it would seem complete",
            &status.former_failure,
            "if that store is only away or refuses the write, mend that: the node tries again. Otherwise make sure that no saved \
             file leads there, and delete `metadata/journal-urls` from `data_dir` of each node",
        ),
    ]
}

fn lag_trouble(status: &JournalStatus) -> Option<Trouble> {
    let why = status.trouble.as_ref().map(|trouble| format!(": {trouble}")).unwrap_or_default();
    let Some(writing_ms) = status.writing_ms else {
        let fix = "the metadata leader writes it: give every node the same [backup] table";
        return Some((Severity::Degraded, "BACKUP_STOPPED", "no node writes the continuous backup".to_owned(), fix));
    };
    if status.is_stopped {
        let fix = "if the cluster is empty, run `chronik-server backup restore`. If it still lacks some records, restore their \
                   topics beside the present ones with `chronik-server backup restore TOPIC --prefix saved. --until TIME`, and a time before the loss. Then continue the backup with \
                   `chronik-server backup take-over`, or set another `backup.url`";
        let fix = if has_disappeared(status) { MOUNT } else { fix };
        return Some((Severity::Degraded, "BACKUP_STOPPED", format!("this cluster is not backed up{why}"), fix));
    }
    let tolerated_ms = status.interval_ms.saturating_mul(2).saturating_add(TOLERATED_LAG_MS);
    let age_ms = status.lag_ms.or(status.uncovered_ms).unwrap_or(writing_ms);
    let severity = if age_ms > tolerated_ms { Severity::Degraded } else { Severity::Note };
    let title = match status.lag_ms {
        Some(lag_ms) if lag_ms <= tolerated_ms => return None,
        Some(lag_ms) => format!("the backup is {} s behind{why}", lag_ms / 1000),
        None if age_ms > tolerated_ms => format!("the backup has no exact point of the last {} s{why}", age_ms / 1000),
        None => format!("the backup has no exact point yet{why}"),
    };
    Some((severity, "BACKUP_BEHIND", title, PAGE))
}
