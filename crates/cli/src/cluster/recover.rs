//! `cluster recover`: creates a new cluster from the data directories that outlived a majority of the voters.

mod report;

use std::path::PathBuf;

use chronik_config::{Code, Problem};
use chronik_node::{OtherDirectories, PreparedRecovery, RecoverError};
use clap::Args;

use crate::arguments::{Output, OutputArgument};
use crate::compact::foreign_owner;
use crate::confirm::{ask, has_terminal};
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;

/// The word that confirms on a terminal.
const WORD: &str = "recover";

#[derive(Debug, Args)]
pub(crate) struct RecoverArguments {
    /// Data directory of a stopped node. Repeat it for every surviving node: all other nodes count as lost
    #[arg(short, long, value_name = "DIR", required = true)]
    data_dir: Vec<PathBuf>,
    /// The wal_dir of such a node, if it is at another path than when the node last ran. Repeat it, in any order
    #[arg(long, value_name = "DIR")]
    wal_dir: Vec<PathBuf>,
    /// A further directory from the data_dirs of such a node. If one has moved since its node ran, give those of all nodes
    #[arg(long, value_name = "DIR")]
    store_dir: Vec<PathBuf>,
    /// Go on without the directories of data_dirs that cannot be read
    #[arg(long)]
    without_lost_disks: bool,
    /// Show the surviving copies of each partition, and stop
    #[arg(long)]
    dry_run: bool,
    /// Give up the records that only the lost nodes had, without asking
    #[arg(long)]
    accept_data_loss: bool,
    #[command(flatten)]
    output: OutputArgument,
}

/// Shows the surviving copies, asks, and rewrites the directories.
pub(crate) fn run(arguments: &RecoverArguments) -> Exit {
    crate::file_modes::restrict_new_files();
    recover(arguments).map_or_else(|failure| failure.print(), |()| Exit::Done)
}

fn recover(arguments: &RecoverArguments) -> Result<(), Failure> {
    check_owners(&arguments.data_dir)?;
    let unreadable = |error| explain(error, "repair this directory, or leave it out and give up its records");
    let others = OtherDirectories {
        wal: &arguments.wal_dir,
        stores: &arguments.store_dir,
        may_miss_stores: arguments.without_lost_disks,
    };
    let recovery = PreparedRecovery::open(&arguments.data_dir, others).map_err(unreadable)?;
    let (output, writes) = (arguments.output.output, !arguments.dry_run);
    let asks = writes && !arguments.accept_data_loss;
    if output == Output::Table {
        print::out(&report::findings(&recovery));
    } else if writes {
        report::findings(&recovery).lines().for_each(print::remark);
    }
    if asks {
        confirm()?;
    }
    if writes {
        let interrupted = |error| explain(error, "remove the cause, and run the same command again: it continues");
        recovery.write().map_err(interrupted)?;
    }
    match output {
        Output::Table if writes => print::out(&report::next_steps(&recovery)),
        Output::Table => print::out("\nDry run: nothing was changed.\n"),
        output => print::document(&report::json(&recovery, writes), output),
    }
    Ok(())
}

fn check_owners(directories: &[PathBuf]) -> Result<(), Failure> {
    let foreign = directories.iter().find_map(|directory| Some((directory, foreign_owner(directory)?)));
    let Some((directory, owner)) = foreign else { return Ok(()) };
    let problem = Problem::error(Code::Denied, format!("the files in {} belong to user {owner}", directory.display()))
        .why("the node could not open files that another user creates")
        .fix(format!("run the command as that user, with sudo -u '#{owner}'"));
    Err(Failure::new(problem, Exit::Denied))
}

fn confirm() -> Result<(), Failure> {
    if !has_terminal() {
        let problem = Problem::error(Code::Unconfirmed, "a recovery needs --accept-data-loss")
            .why("it gives up the records that only the lost nodes had, and there is no terminal on which to ask")
            .fix("check that no other data directory has survived, then repeat the command with --accept-data-loss");
        return Err(Failure::new(problem, Exit::Refused));
    }
    let question = format!("The directories of the lost nodes can never return. Type `{WORD}` to continue: ");
    ask(&question, &|answer| answer.trim() == WORD)
}

fn explain(error: RecoverError, disk_fix: &str) -> Failure {
    // Errors of the storage go on with advice for a node that starts.
    let what = error.to_string().lines().next().unwrap_or_default().to_owned();
    match error {
        RecoverError::NotFound(_) => {
            let fix = "give the data_dir of a surviving node, and check that its disk is mounted";
            let problem = Problem::error(Code::NoDataDirectory, what);
            Failure::new(problem.why("it contains no node.properties").fix(fix), Exit::NotFound)
        }
        RecoverError::Refused(refusal) => Failure::new(
            Problem::error(Code::SafetyCheck, refusal.what).why(refusal.why).fix(refusal.fix),
            Exit::Refused,
        ),
        RecoverError::Disk { .. } => Failure::new(Problem::error(Code::Disk, what).fix(disk_fix), Exit::Failed),
    }
}
