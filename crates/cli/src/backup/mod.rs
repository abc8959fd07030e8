//! `backup`: opens the store, runs a task of [`chronik_backup`], and prints its result.

mod arguments;
mod failure;
mod journal;
mod list;
mod report;
mod tasks;
mod terminal;

use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;

use chronik_tier::backup::Repository;
use chronik_tier::{Location, Store};

use crate::arguments::{NodeArguments, OldFlags};
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::print;
use crate::store::block_on;

pub(crate) use arguments::BackupCommand;
use arguments::{CommonArguments, OfflineArguments, TransferArguments};

/// The default of `--timeout`, which also applies to an outage of the store.
const PATIENCE: Duration = Duration::from_secs(30);

/// Runs a subcommand of `backup`, and prints its result or its error.
pub(crate) fn run(command: &BackupCommand, old: &OldFlags) -> Exit {
    crate::file_modes::restrict_new_files();
    let offline = |arguments: &OfflineArguments| {
        open(&arguments.common, &arguments.config, arguments.timeout.unwrap_or(PATIENCE), old)
    };
    let connected = |common: &CommonArguments, connection: &ConnectionArguments| {
        open(common, &connection.config, connection.brokers.timeout.unwrap_or(PATIENCE), old)
    };
    let online = |arguments: &TransferArguments| connected(&arguments.common, &arguments.connection);
    let result = match command {
        BackupCommand::Create(arguments) => online(&arguments.transfer).map(|repository| {
            let TransferArguments { common, connection, dry_run, .. } = &arguments.transfer;
            let created = create_directory(common.store.as_ref());
            if let Some(Location::Directory(path)) = common.store.as_ref().filter(|_| !*dry_run) {
                crate::file_modes::close_if_empty(path);
            }
            let exit =
                connection.transfer(old, async |session| tasks::create(arguments, &session.cluster, &repository).await);
            if let Some(path) = created.filter(|_| *dry_run) {
                let _ = std::fs::remove_dir(path);
            }
            exit
        }),
        BackupCommand::Restore(arguments) => online(&arguments.transfer).map(|repository| {
            arguments
                .transfer
                .connection
                .transfer(old, async |session| tasks::restore(arguments, &session.cluster, &repository).await)
        }),
        BackupCommand::Follow(arguments) => connected(&arguments.common, &arguments.connection).map(|repository| {
            create_directory(arguments.common.store.as_ref());
            arguments
                .connection
                .transfer(old, async |session| journal::follow(arguments, &session.cluster, &repository).await)
        }),
        BackupCommand::TakeOver(arguments) => connected(&arguments.common, &arguments.connection).map(|repository| {
            arguments
                .connection
                .transfer(old, async |session| journal::take_over(arguments, &session.cluster, &repository).await)
        }),
        BackupCommand::List(arguments) => {
            offline(&arguments.offline).map(|repository| block_on(Box::pin(list::run(arguments, &repository))))
        }
        BackupCommand::Verify(arguments) => {
            offline(&arguments.offline).map(|repository| block_on(Box::pin(tasks::verify(arguments, &repository))))
        }
        BackupCommand::Delete(arguments) => {
            offline(&arguments.offline).map(|repository| block_on(Box::pin(tasks::delete(arguments, &repository))))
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
        print::problems(crate::file_modes::exposed_store(path).as_slice());
    }
    Ok(Repository::new(Store::open(&config).map_err(|error| Failure::from(error).print())?.with_patience(patience)))
}

/// Creates the directory of `--store`, but not its parents, which may be a missing mount. The first request reports a failure.
fn create_directory(store: Option<&Location>) -> Option<&PathBuf> {
    let Location::Directory(path) = store? else { return None };
    std::fs::DirBuilder::new().mode(0o700).create(path).ok().map(|()| path)
}
