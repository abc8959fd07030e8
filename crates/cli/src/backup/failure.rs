//! The exit code and the advice for each error of a backup.

use chronik_backup::Error;
use chronik_config::{Code, Problem};
use chronik_tier::backup::{BackupError, LEASE_DURATION};
use chronik_units::time::rfc3339;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::escaped;

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let what = error.to_string();
        let failed = |exit, fix: &str| backup_failure(exit, &what, fix);
        match error {
            Error::Cluster(error) => error.into(),
            Error::Repository(error) => error.into(),
            Error::InPart(part, error) => {
                let mut failure = Failure::from(*error);
                let fix = format!("{}\nto continue without the {1}, add --skip {1}", failure.problem.fix, part.name());
                failure.problem.fix = fix.trim_start().to_owned();
                failure
            }
            Error::ConfigRefused(error) => {
                let fix = error.fix().unwrap_or_else(|| "--set NAME=VALUE overrides a config of the backup".to_owned());
                let Failure { problem, exit } = error.into();
                Failure::new(problem.fix(fix), exit)
            }
            Error::UnreadableSummary(_) => unreadable_backup(
                Exit::Failed,
                &what,
                "name the backup by its ID, or first delete the unreadable ones that `backup list` names",
            ),
            Error::DamagedManifests { ids, .. } => {
                let ids = escaped(&ids.join(" "));
                let fix =
                    format!("put a good copy back, or give up all damaged backups: chronik-server backup delete {ids}");
                unreadable_backup(Exit::Failed, &what, &fix)
            }
            Error::NoBackup { .. } => {
                unreadable_backup(Exit::NotFound, &what, "list the backups: chronik-server backup list")
            }
            Error::BrokenJournal { last_good_ms, .. } => {
                let choice =
                    last_good_ms.map_or("--backup ID".to_owned(), |time_ms| format!("--until {}", rfc3339(time_ms)));
                let fix = format!(
                    "delete the topics of an unfinished restore, and restore with {choice}\n\
                     if the cluster still runs, this replaces damaged chunks: chronik-server backup create --full\n\
                     and this begins a new base: chronik-server backup take-over"
                );
                let freed = "if the store is full, the writer may have deleted its oldest points: chronik-server backup verify tells\n";
                unreadable_backup(
                    Exit::Failed,
                    &what,
                    &format!("{}{fix}", if last_good_ms.is_none() { freed } else { "" }),
                )
            }
            Error::PointExpired => failed(
                Exit::NotFound,
                "delete the topics of an unfinished restore, and choose a later point or a base: chronik-server backup list",
            ),
            Error::Journal { fix, .. } => failed(Exit::Refused, fix),
            Error::NeedsChoice { fix, .. } | Error::WiderAccess { fix, .. } => failed(Exit::Refused, &fix),
            Error::Interrupted => failed(Exit::Interrupted, "repeat the command"),
            Error::SeveralClusters => {
                failed(Exit::Usage, "choose one with --backup ID; chronik-server backup list shows them")
            }
            Error::CredentialsRefused => failed(Exit::Denied, "only Chronik does, and only for super users"),
            Error::ReadOnlyFollower => failed(Exit::Refused, "connect to its leader"),
            Error::InternalTopic(_) => {
                failed(Exit::Usage, "leave it out: a backup has the offsets of groups without it")
            }
            Error::UnreadableBatch { .. } => {
                failed(Exit::Failed, "look at the log of its leader, and repeat the command")
            }
            Error::Truncated { .. } | Error::Replaced { .. } => failed(Exit::Failed, "repeat the command"),
            Error::SameName(_) | Error::TwoNames(_) => failed(Exit::Usage, "correct --rename"),
            Error::NotRestored(_) => failed(Exit::NotFound, "correct --rename"),
            Error::TopicExists(_) => failed(
                Exit::Refused,
                "restore it under another name with --prefix or --rename, or delete the topic\n\
                 to continue an interrupted restore without it, name the topics that `chronik-server cluster status` reports",
            ),
            Error::OpenedMeanwhile(_) => failed(
                Exit::Refused,
                "do nothing if another run has completed the restore: `chronik-server cluster status` names unfinished topics\n\
                 or delete the topic, and repeat the command",
            ),
            Error::OtherRestore { restore, .. } => {
                // The label begins with one topic, and the restore may have had all.
                let source = restore.split_once(' ').map_or(&*restore, |(_, source)| source);
                let fix = format!(
                    "repeat the command of that restore with the same topics and options, and choose its source with {}\n\
                     or delete its topics and begin again, as you must if `backup list` shows that this source has expired. Its users and ACLs stay",
                    escaped(source.split(" #").next().unwrap_or(source))
                );
                failed(Exit::Refused, &fix)
            }
            Error::RegistryExists => failed(
                Exit::Refused,
                "to replace it by that of the backup, delete the topic `__schemas` first; the ids in the present topics then name other schemas\n\
                 to keep it, add --skip schemas. That also skips the comparison of the ids, so tables may read records by other schemas; a \
                 restore of named topics compares them",
            ),
        }
    }
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Failure {
        let what = error.to_string();
        match error {
            BackupError::Store(error) => error.into(),
            BackupError::Missing(_) | BackupError::Damaged { .. } => unreadable_backup(
                Exit::Failed,
                &what,
                "use another backup; if the cluster still has the records, run: chronik-server backup create --full",
            ),
            BackupError::Version { .. } => {
                unreadable_backup(Exit::Failed, &what, "use a newer version of chronik-server")
            }
            BackupError::Busy(_) => {
                let minutes = LEASE_DURATION.as_secs() / 60;
                backup_failure(
                    Exit::Refused,
                    &what,
                    &format!("wait until it ends; the lease of a killed command ends after {minutes} minutes"),
                )
            }
            BackupError::LeaseExpired(_) => backup_failure(Exit::Failed, &what, "repeat the command"),
        }
    }
}

/// Returns the failure of a `backup` command.
fn backup_failure(exit: Exit, what: &str, fix: &str) -> Failure {
    Failure::new(Problem::error(Code::BackupFailed, escaped(what)).fix(fix), exit)
}

/// Returns the failure for a backup that is missing, damaged, or of an unknown format.
fn unreadable_backup(exit: Exit, what: &str, fix: &str) -> Failure {
    Failure::new(Problem::error(Code::Backup, escaped(what)).fix(fix), exit)
}
