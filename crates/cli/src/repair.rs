//! `repair`: lists the damaged records of a stopped node, and gives them up if no replica and no backup has them.

use std::path::PathBuf;

use chronik_config::{Code, Problem};
use chronik_node::{CompactError, Damage, repair_stopped};
use clap::Args;
use serde_json::json;

use crate::arguments::{NodeArguments, OldFlags, Output, OutputArgument};
use crate::compact::{explain, foreign_owner, not_ours};
use crate::exit::Exit;
use crate::print;

#[derive(Debug, Args)]
pub(crate) struct RepairArguments {
    /// Configuration file of the node [env: CHRONIK_CONFIG]
    #[arg(short, long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Data directory of the node [env: CHRONIK_DATA_DIR] [default: ./data]
    #[arg(short, long, value_name = "DIR")]
    pub(crate) data_dir: Option<String>,
    /// Give up all damaged records of the node, so that consumers skip their offsets
    #[arg(long)]
    accept_data_loss: bool,
    #[command(flatten)]
    output: OutputArgument,
}

pub(crate) fn run(arguments: &RepairArguments, old: &OldFlags) -> Exit {
    let RepairArguments { config, data_dir, accept_data_loss, output } = arguments;
    let node = NodeArguments { config: config.clone(), data_dir: data_dir.clone(), ..NodeArguments::default() };
    let config = match crate::configuration::load(&node, old) {
        Ok(loaded) => loaded.node,
        Err(exit) => return exit,
    };
    if let Some(owner) = foreign_owner(&config.data_dir) {
        return not_ours("repair", &config.data_dir, owner);
    }
    let (problem, exit) = match repair_stopped(&config, *accept_data_loss) {
        Ok(found) => {
            tell(&found, output.output);
            if *accept_data_loss || found.is_empty() {
                return Exit::Done;
            }
            let problem = Problem::error(Code::Damaged, format!("damaged segments: {}", found.len()))
                .why("their records can be lost for good, so they are given up only with --accept-data-loss")
                .fix(
                    "if another replica has the records, start the node: it copies them. Otherwise put the files \
                     back from a backup, or repeat the command with --accept-data-loss",
                );
            (problem, Exit::Refused)
        }
        Err(CompactError::InUse(path)) => {
            let problem = Problem::error(Code::DirectoryInUse, format!("{} is in use", path.display()))
                .why("two processes that write to the same log would corrupt it")
                .fix("stop the node, and run the command again");
            (problem, Exit::Refused)
        }
        Err(error) => explain(error, &config),
    };
    print::problems(&[problem]);
    exit
}

fn tell(found: &[Damage], output: Output) {
    if output != Output::Table {
        let segment = |Damage { directory, offset, cause, discarded }: &Damage| {
            let discarded: Vec<_> = discarded
                .iter()
                .map(|lost| json!({ "first_offset": lost.start, "last_offset": lost.end - 1 }))
                .collect();
            json!({ "directory": directory.to_string_lossy(), "offset": offset, "cause": cause, "discarded": discarded })
        };
        return print::document(&json!({ "damaged": found.iter().map(segment).collect::<Vec<_>>() }), output);
    }
    if found.is_empty() {
        print::out("all records are intact\n");
    }
    for Damage { offset, cause, discarded, .. } in found {
        print::out(&format!("offset {offset}: {cause}\n"));
        discarded
            .iter()
            .for_each(|lost| print::out(&format!("  gave up offsets {} to {}\n", lost.start, lost.end - 1)));
    }
}
