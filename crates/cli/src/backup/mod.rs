//! `backup`: copies a cluster to an object store and back, as a Kafka client (ADR 0039).
//!
//! The layout of the store and the work for each batch are in [`chronik_tier::backup`], the rules in [`chronik_state::backup`].
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `arguments`, `budget`, `lease`, `progress`, `report`, `requests`
//! - `access`, `catalogue`, `configs`
//! - `schemas`
//! - `create`, `delete`, `restore`, `verify`

mod access;
mod arguments;
mod budget;
mod catalogue;
mod configs;
mod create;
mod delete;
mod lease;
mod progress;
mod report;
mod requests;
mod restore;
mod schemas;
mod verify;

use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;

use chronik_command::arguments::{NodeArguments, OldFlags};
use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_command::print;
use chronik_command::store::{backup_failure as failure, block_on, unreadable_backup as unreadable};
use chronik_tier::backup::Repository;
use chronik_tier::{Location, Store};

pub use arguments::BackupCommand;
use arguments::{CommonArguments, OfflineArguments, TransferArguments};

/// The default of `--timeout`, which also applies to an outage of the store.
const PATIENCE: Duration = Duration::from_secs(30);

/// Runs a subcommand of `backup`, and prints its result or its error.
pub fn run(command: &BackupCommand, old: &OldFlags) -> Exit {
    chronik_command::private::restrict_new_files();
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
                chronik_command::private::close_if_empty(path);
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
        print::problems(chronik_command::private::exposed_store(path).as_slice());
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
