//! `backup`: copies a cluster to an object store and back, as a Kafka client (ADR 0039).
//!
//! The layout of the store and the work for each batch are in [`chronik_tier::backup`], the rules in [`chronik_state::backup`].

mod access;
pub(crate) mod arguments;
mod budget;
mod catalogue;
mod configs;
mod create;
mod delete;
mod groups;
mod progress;
mod report;
mod requests;
mod restore;
mod verify;

use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;

use chronik_config::{Code, Problem};
use chronik_tier::backup::{BackupError, LEASE_DURATION, Lease, Purpose, Repository};
use chronik_tier::{Location, Store};
use futures_util::future::LocalBoxFuture;

use crate::arguments::{NodeArguments, OldFlags};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::interrupt::interrupted;
use crate::print;
use crate::store::block_on;
use crate::text::escaped;
use arguments::{BackupCommand, CommonArguments, OfflineArguments, Part, TransferArguments};

/// The default of `--timeout`, which also applies to an outage of the store.
const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) fn run(command: &BackupCommand, old: &OldFlags) -> Exit {
    crate::private::restrict_new_files();
    let offline = |arguments: &OfflineArguments| {
        open(&arguments.common, &arguments.config, arguments.timeout.unwrap_or(PATIENCE), old)
    };
    let online = |TransferArguments { common, connection, .. }: &TransferArguments| {
        open(common, &connection.config, connection.brokers.timeout.unwrap_or(PATIENCE), old)
    };
    let result = match command {
        BackupCommand::Create(arguments) => online(&arguments.transfer).map(|repository| {
            let TransferArguments { common, connection, dry_run, .. } = &arguments.transfer;
            let created = create_directory(common.store.as_ref());
            if let Some(Location::Directory(path)) = common.store.as_ref().filter(|_| !*dry_run) {
                crate::private::close_if_empty(path);
            }
            let exit =
                connection.transfer(old, async |session| create::run(arguments, &session.cluster, &repository).await);
            if let Some(path) = created.filter(|_| *dry_run) {
                let _ = std::fs::remove_dir(path);
            }
            exit
        }),
        BackupCommand::Restore(arguments) => online(&arguments.transfer).map(|repository| {
            arguments
                .transfer
                .connection
                .transfer(old, async |session| restore::run(arguments, &session.cluster, &repository).await)
        }),
        BackupCommand::List(arguments) => {
            offline(&arguments.offline).map(|repository| block_on(Box::pin(catalogue::list(arguments, &repository))))
        }
        BackupCommand::Verify(arguments) => {
            offline(&arguments.offline).map(|repository| block_on(Box::pin(verify::run(arguments, &repository))))
        }
        BackupCommand::Delete(arguments) => {
            offline(&arguments.offline).map(|repository| block_on(Box::pin(delete::run(arguments, &repository))))
        }
    };
    result.unwrap_or_else(|exit| exit)
}

fn open(
    common: &CommonArguments,
    file: &Option<PathBuf>,
    patience: Duration,
    old: &OldFlags,
) -> Result<Repository, Exit> {
    let flags = NodeArguments { config: file.clone(), ..NodeArguments::default() }.to_flags(old);
    let config = chronik_config::load_store(&flags, common.store.clone()).map_err(|problems| {
        print::problems(&problems);
        Exit::Configuration
    })?;
    if let Location::Directory(path) = &config.location {
        print::problems(crate::private::exposed_store(path).as_slice());
    }
    Ok(Repository {
        store: Store::open(&config).map_err(|error| Failure::from(error).print())?.with_patience(patience),
    })
}

/// Creates the directory of `--store`, but not its parents, which may be a missing mount. The first request reports a failure.
fn create_directory(store: Option<&Location>) -> Option<&PathBuf> {
    let Location::Directory(path) = store? else { return None };
    std::fs::DirBuilder::new().mode(0o700).create(path).ok().map(|()| path)
}

/// Runs `work` under a lease, which is also released after Ctrl-C.
async fn with_lease<T>(
    repository: &Repository,
    purpose: Purpose,
    work: LocalBoxFuture<'_, Result<T, Failure>>,
) -> Result<T, Failure> {
    let mut lease = Lease::acquire(&repository.store, purpose).await?;
    let result = tokio::select! {
        biased;
        error = lease.keep() => Err(error.into()),
        result = until_interrupted(work) => result,
    };
    lease.release().await;
    result
}

async fn until_interrupted<T>(work: LocalBoxFuture<'_, Result<T, Failure>>) -> Result<T, Failure> {
    tokio::select! {
        Ok(()) = interrupted() => Err(failure(Exit::Interrupted, "interrupted", "repeat the command")),
        result = work => result,
    }
}

fn failure(exit: Exit, what: &str, fix: &str) -> Failure {
    Failure::new(Problem::error(Code::BackupFailed, escaped(what)).fix(fix), exit)
}

/// Returns the failure for a backup that is missing, damaged, or of an unknown format.
fn unreadable(exit: Exit, what: &str, fix: &str) -> Failure {
    Failure::new(Problem::error(Code::Backup, escaped(what)).fix(fix), exit)
}

/// Adds the advice that a part which fails can be left out.
fn skippable(part: Part, mut failure: Failure) -> Failure {
    let fix = format!("{}\nto continue without the {1}, add --skip {1}", failure.problem.fix, part.name());
    failure.problem.fix = fix.trim_start().to_owned();
    failure
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Failure {
        let what = error.to_string();
        match error {
            BackupError::Store(error) => error.into(),
            BackupError::Missing(_) | BackupError::Damaged { .. } => unreadable(
                Exit::Failed,
                &what,
                "use another backup; if the cluster still has the records, run: chronik-server backup create --full",
            ),
            BackupError::Version { .. } => unreadable(Exit::Failed, &what, "use a newer version of chronik-server"),
            BackupError::Busy(_) => {
                let minutes = LEASE_DURATION.as_secs() / 60;
                failure(
                    Exit::Refused,
                    &what,
                    &format!("wait until it ends; the lease of a killed command ends after {minutes} minutes"),
                )
            }
            BackupError::LeaseExpired(_) => failure(Exit::Failed, &what, "repeat the command"),
        }
    }
}
