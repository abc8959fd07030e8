//! `repair`: lists the damaged records of a stopped node, and gives them up if no replica and no backup has them.

use std::path::PathBuf;

use chronik_config::{Code, Problem};
use chronik_node::{CompactError, Damage, Examined, GiveUp, repair_stopped};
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
    /// Give up the damaged records that no other replica has, so that consumers skip their offsets
    #[arg(long)]
    accept_data_loss: bool,
    /// Also give up those that another replica may have. This replica never fetches them again
    #[arg(long, requires = "accept_data_loss")]
    force: bool,
    #[command(flatten)]
    output: OutputArgument,
}

pub(crate) fn run(arguments: &RepairArguments, old: &OldFlags) -> Exit {
    let RepairArguments { config, data_dir, accept_data_loss, force, output } = arguments;
    let node = NodeArguments { config: config.clone(), data_dir: data_dir.clone(), ..NodeArguments::default() };
    let config = match crate::configuration::load(&node, old) {
        Ok(loaded) => loaded.node,
        Err(exit) => return exit,
    };
    if let Some(owner) = foreign_owner(&config.data_dir) {
        return not_ours("repair", &config.data_dir, owner);
    }
    crate::file_modes::restrict_new_files();
    let give_up = match (accept_data_loss, force) {
        (false, _) => GiveUp::Nothing,
        (true, false) => GiveUp::Lost,
        (true, true) => GiveUp::All,
    };
    let (problem, exit) = match repair_stopped(&config, give_up, &announce) {
        Ok(examined) => {
            tell(&examined, output.output);
            let has_given_up = examined.damaged.iter().any(|damage| !damage.discarded.is_empty());
            if has_given_up {
                print::remark(
                    "note: a backup may have the records of these offsets. If you make backups, start the node and make one with \
                     --full before these partitions move to other nodes. If it names an earlier backup, `backup delete --keep` keeps that",
                );
            }
            if *force && has_given_up {
                print::remark(
                    "warning: this node does not fetch those offsets again. If a replica that has them returns, the status reports \
                     DAMAGED_REPLICAS, and the log of this node names the fix. Uploads and new replicas that copy the gap before \
                     then keep it, unreported",
                );
            }
            if *accept_data_loss && !examined.wal_losses.is_empty() && examined.has_followers {
                print::remark(
                    "warning: the followers may have these records, and delete them when this leader starts. To keep them, \
                     make a follower the leader instead",
                );
            }
            let Examined { damaged: found, failures, .. } = examined;
            if !failures.is_empty() {
                print::problems(&failures.iter().map(|failure| unrepaired(failure)).collect::<Vec<_>>());
                return Exit::Failed;
            }
            match found.iter().filter(|damage| damage.is_left).count() {
                0 => return Exit::Done,
                count if *accept_data_loss => (left_to_replicas(count), Exit::Refused),
                count => (needs_consent(count), Exit::Refused),
            }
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

fn needs_consent(segments: usize) -> Problem {
    Problem::error(Code::Damaged, format!("damaged segments: {segments}"))
        .why("their records can be lost for good, so they are given up only with --accept-data-loss")
        .fix(
            "if another replica or the object store has the records, start the node: it copies them. Otherwise put the files \
             back from a backup, or repeat the command with --accept-data-loss. An old file of a compacted topic brings deleted keys back",
        )
}

fn left_to_replicas(segments: usize) -> Problem {
    Problem::error(Code::Damaged, format!("damaged segments that were not given up: {segments}"))
        .why("another replica, an old copy on another disk or the object store may have their records, and this replica would count as whole without them")
        .fix(
            "start the node: it copies them. If it logs `no other replica has them`, stop it and repeat the command. \
             If the other replicas or the store are gone for good, add --force",
        )
}

fn announce(cause: &str, lost: &[std::ops::Range<i64>], is_doubtful: bool) {
    let offsets = Vec::from_iter(lost.iter().map(|lost| format!("{} to {}", lost.start, lost.end - 1))).join(", ");
    let doubt = if is_doubtful { ", and perhaps the outcome of a transaction" } else { "" };
    if !lost.is_empty() {
        print::remark(&format!("giving up offsets {offsets}{doubt}: {cause}"));
    }
}

fn unrepaired(failure: &str) -> Problem {
    Problem::error(Code::Damaged, first_line(failure).to_owned())
        .why("this part of the data directory is neither known to be intact nor repaired")
        .fix(
            "if the disk is full (df, df -i), free space and run the command again. Otherwise check the disk (dmesg), and \
             restore the files as they were when the node last ran. If a write-ahead log is damaged, start the node, \
             which says whether it can go on; --accept-data-loss gives up the entries from the damage on. A node of a \
             cluster can be replaced instead: chronik-server cluster replace-node",
        )
}

fn first_line(error: &str) -> &str {
    error.lines().next().unwrap_or_default()
}

fn tell(examined: &Examined, output: Output) {
    let Examined { damaged: found, failures, wal_losses, tiered_topics, .. } = examined;
    for Damage { directory, .. } in found.iter().filter(|damage| damage.has_doubtful_transactions) {
        print::remark(&format!(
            "warning: a transaction at the lost offsets of {} is still open, or may take the outcome of its producer's next one. \
             Restart the transactional producers before the node, and check the records around these offsets",
            directory.display()
        ));
    }
    if output != Output::Table {
        let segment = |Damage { directory, offset, cause, discarded, .. }: &Damage| {
            let discarded: Vec<_> = discarded
                .iter()
                .map(|lost| json!({ "first_offset": lost.start, "last_offset": lost.end - 1 }))
                .collect();
            json!({ "directory": directory.to_string_lossy(), "offset": offset, "cause": cause, "discarded": discarded })
        };
        let cuts = Vec::from_iter(
            wal_losses.iter().map(|loss| json!({ "file": loss.path.to_string_lossy(), "position": loss.position })),
        );
        let document = json!({
            "damaged": found.iter().map(segment).collect::<Vec<_>>(),
            "failures": failures.iter().map(|failure| first_line(failure)).collect::<Vec<_>>(),
            "wal_discarded_from": cuts.first(),
            "wals_discarded_from": cuts,
            "unexamined_tiered_topics": tiered_topics,
        });
        return print::document(&document, output);
    }
    for loss in wal_losses {
        print::out(&format!("gave up the write-ahead log from byte {} of {} on\n", loss.position, loss.path.display()));
    }
    if wal_losses.is_empty() && found.is_empty() && failures.is_empty() {
        let scope = if *tiered_topics > 0 { "local " } else { "" };
        print::out(&format!("all {scope}records are intact, and so are the metadata\n"));
    }
    if *tiered_topics > 0 {
        print::out(&format!("not examined: the object store, which has records of {tiered_topics} of the topics\n"));
    }
    for Damage { offset, cause, discarded, .. } in found {
        print::out(&format!("offset {offset}: {cause}\n"));
        discarded
            .iter()
            .for_each(|lost| print::out(&format!("  gave up offsets {} to {}\n", lost.start, lost.end - 1)));
    }
}
