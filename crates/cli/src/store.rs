//! The object store on the command line: `config check --online`, and the advice for a store's errors.

use chronik_config::{Code, Problem};
use chronik_tier::backup::Repository;
use chronik_tier::backup::journal::Journal;
use chronik_tier::{ErrorKind, Store, StoreConfig, StoreError};

use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;

/// Tries each kind of request, and prints a line for each. The requests of a journal are tried among its keys.
pub(crate) fn check_online(config: Option<&StoreConfig>, has_journal: bool) -> Exit {
    let Some(config) = config else {
        print::remark("note: `tier.url` is not set, so there is no object store to check");
        return Exit::Done;
    };
    crate::file_modes::restrict_new_files();
    block_on(Box::pin(async {
        let (store, mut exit) = (Store::open(config)?, Exit::Done);
        let mut steps = store.check().await;
        if has_journal && steps.iter().all(|(_, _, result)| result.is_ok()) {
            steps = store.check_below(Journal::CHECK_DIRECTORY).await;
        }
        for (request, operation, result) in steps {
            print::out(&format!("{}: {request}: {}\n", config.location, if result.is_ok() { "ok" } else { "failed" }));
            let Err(error) = result else { continue };
            let mut failure = Failure::from(error);
            if let Some(permission) = config.location.permission(operation).filter(|_| failure.exit == Exit::Denied) {
                failure.problem.fix =
                    format!("use valid credentials with the permission {permission} for {}", config.location);
            }
            exit = failure.print();
        }
        Ok(exit)
    }))
}

/// Reads the end of the journal that `backup.restore_from` names. It writes nothing.
pub(crate) fn check_source(config: &StoreConfig) -> Exit {
    block_on(Box::pin(async {
        chronik_backup::takeover::borrow(&Repository::new(Store::open(config)?)).await?;
        print::out(&format!("{}: journal: ok\n", config.location));
        Ok(Exit::Done)
    }))
}

/// Runs a command that needs no cluster, and prints its error.
pub(crate) fn block_on(command: std::pin::Pin<Box<dyn Future<Output = Result<Exit, Failure>> + '_>>) -> Exit {
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            let exit = runtime.block_on(command).unwrap_or_else(Failure::print);
            // A thread may hang in a file system.
            runtime.shutdown_background();
            exit
        }
        Err(error) => Failure::machine(&error).print(),
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Failure {
        let (fix, exit) = match error.kind {
            ErrorKind::Forbidden => {
                ("check the credentials and permissions: chronik-server config check --online", Exit::Denied)
            }
            ErrorKind::Full => ("free space in the store, or raise its quota", Exit::Failed),
            ErrorKind::Invalid => {
                ("check the bucket, the keys of [tier], and the provider's variables", Exit::Configuration)
            }
            ErrorKind::Unavailable => {
                ("check that the store runs, or mount or create its directory; then try again", Exit::Unreachable)
            }
            ErrorKind::NotFound | ErrorKind::AlreadyExists | ErrorKind::Changed => {
                ("check that no other program changes these objects, and repeat the command", Exit::Failed)
            }
        };
        Failure::new(Problem::error(Code::Store, error.to_string()).fix(fix), exit)
    }
}
