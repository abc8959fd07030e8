//! `compact`: the write-ahead log put away now, by the node that runs in a directory, or in its place. A running node also
//! compacts its topics.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use chronik_config::{Code, Problem};
use chronik_node::{CompactError, Compaction, Config, RunError, compact_running, compact_stopped};
use clap::Args;
use serde_json::json;

use crate::arguments::{NodeArguments, OldFlags, Output, OutputArgument};
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::start_failure;

/// The first file that a node makes in its directory.
const IDENTITY: &str = "node.properties";

#[derive(Debug, Args)]
pub(crate) struct CompactArguments {
    /// Configuration file of the node [env: CHRONIK_CONFIG]
    #[arg(short, long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Data directory of the node [env: CHRONIK_DATA_DIR] [default: ./data]
    #[arg(short, long, value_name = "DIR")]
    pub(crate) data_dir: Option<String>,
    #[command(flatten)]
    output: OutputArgument,
}

/// Compacts, and says what came of it.
pub(crate) fn run(arguments: &CompactArguments, old: &OldFlags) -> Exit {
    let CompactArguments { config, data_dir, output } = arguments;
    let node = NodeArguments { config: config.clone(), data_dir: data_dir.clone(), ..NodeArguments::default() };
    let loaded = match crate::configuration::load(&node, old) {
        Ok(loaded) => loaded,
        Err(exit) => return exit,
    };
    let data_dir = &loaded.node.data_dir;
    crate::file_modes::restrict_new_files();
    let done = match compact_running(data_dir) {
        Ok(None) => match foreign_owner(data_dir) {
            Some(owner) => return not_ours("compact", data_dir, owner),
            None => compact_stopped(&loaded.node).map(|done| (done, false)),
        },
        Ok(Some(done)) => Ok((done, true)),
        Err(error) => Err(error),
    };
    match done {
        Ok((done, is_running)) => {
            tell(&done, is_running, output.output);
            let failed = done.topics.map_or(0, |topics| topics.failed_partitions);
            if failed == 0 {
                return Exit::Done;
            }
            let problem = Problem::error(Code::Start, format!("{failed} of the partitions could not be compacted"))
                .why("they were moved, truncated or deleted meanwhile, have damaged records, or the disk is full")
                .fix("check the log of the node, and run the command again");
            print::problems(&[problem]);
            Exit::Failed
        }
        Err(error) => {
            let (problem, exit) = explain(error, &loaded.node);
            print::problems(&[problem]);
            exit
        }
    }
}

/// The user who ran the node, if it is another than the one who asks: files that were made for him would be none that the node can
/// open. The directory itself may be anybody's, as volumes are.
pub(crate) fn foreign_owner(data_dir: &Path) -> Option<u32> {
    let owner = std::fs::metadata(data_dir.join(IDENTITY)).ok()?.uid();
    (owner != rustix::process::geteuid().as_raw()).then_some(owner)
}

pub(crate) fn not_ours(command: &str, data_dir: &Path, owner: u32) -> Exit {
    let problem =
        Problem::error(Code::Denied, format!("{} belongs to user {owner}", data_dir.join(IDENTITY).display()))
            .why("no node runs in this directory, and the node could not open files that another user creates")
            .fix(format!(
                "{command} as that user: sudo -u '#{owner}' chronik-server {command} -d {}",
                data_dir.display()
            ));
    print::problems(&[problem]);
    Exit::Denied
}

fn tell(done: &Compaction, is_running: bool, output: Output) {
    let Compaction { node_id, before, after, topics, duration } = done;
    if output != Output::Table {
        let wal_use =
            |wal: &chronik_node::WalUse| json!({ "file_bytes": wal.file_bytes, "replay_bytes": wal.replay_bytes });
        let document = json!({
            "node_id": node_id,
            "was_running": is_running,
            "before": wal_use(before),
            "after": wal_use(after),
            "topics": topics.map(|topics| json!({
                "partitions": topics.partitions,
                "failed_partitions": topics.failed_partitions,
                "removed_bytes": topics.removed_bytes,
                "bytes": topics.bytes,
                "dirty_bytes": topics.dirty_bytes,
            })),
            "duration_ms": duration.as_millis() as u64,
        });
        return print::document(&document, output);
    }
    let columns = [Column::left("WRITE-AHEAD LOG"), Column::right("BEFORE"), Column::right("AFTER")];
    let row = |name: &str, before, after| vec![name.to_owned(), print::bytes(before), print::bytes(after)];
    let rows = [
        row("files", before.file_bytes, after.file_bytes),
        row("replayed at start", before.replay_bytes, after.replay_bytes),
    ];
    if let Some(topics) = topics.filter(|topics| topics.partitions > 0) {
        let columns = [
            Column::left("COMPACTED PARTITIONS"),
            Column::right("BEFORE"),
            Column::right("AFTER"),
            Column::right("DIRTY"),
        ];
        let mut row =
            row(&topics.partitions.to_string(), topics.bytes.saturating_add(topics.removed_bytes), topics.bytes);
        row.push(print::bytes(topics.dirty_bytes));
        print::out(&format!("{}\n", print::aligned(&columns, &[row])));
    }
    if topics.is_none() {
        print::out("not compacted: topics with cleanup.policy=compact, which need a running node and chronik.version 4\n\n");
    }
    let state = if is_running { "running" } else { "stopped" };
    print::out(&format!(
        "{}\nnode {node_id} ({state}), compacted in {:.2} s\n",
        print::aligned(&columns, &rows),
        duration.as_secs_f64()
    ));
}

pub(crate) fn explain(error: CompactError, config: &Config) -> (Problem, Exit) {
    let problem = |code| Problem::error(code, error.to_string());
    match error {
        CompactError::NotFound(_) => {
            let fix = "give the data directory of a node, -d DIR, or its configuration file, -c FILE";
            (problem(Code::NoDataDirectory).why("the directory contains no node.properties").fix(fix), Exit::NotFound)
        }
        CompactError::Denied(_) => {
            (problem(Code::Denied).fix("run the command as the user who runs the node, or as root"), Exit::Denied)
        }
        CompactError::InUse(_) => {
            let why = "two processes that write to the same log would corrupt it";
            let fix = "retry once the node has started, or stop the node: a clean stop compacts as well";
            (problem(Code::DirectoryInUse).why(why).fix(fix), Exit::Refused)
        }
        CompactError::Failed(_) => {
            let fix = "check the log of the node and the disk (df, dmesg)";
            (problem(Code::Start).why("the command has given up no record").fix(fix), Exit::Failed)
        }
        CompactError::Open(error) => (start_failure::explain(&RunError::Start(error), config), Exit::Failed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_does_not_compact_is_said_with_the_fix() {
        for (error, what, fix, code) in [
            (
                CompactError::Denied("data".into()),
                "error[CHK0402]: the node that runs in data accepts commands only from its own user and from root",
                "run the command as the user who runs the node, or as root",
                Exit::Denied,
            ),
            (
                CompactError::Failed("the disk is full".to_owned()),
                "error[CHK0401]: the disk is full\nwhy   the command has given up no record",
                "check the log of the node and the disk (df, dmesg)",
                Exit::Failed,
            ),
        ] {
            let (problem, exit) = explain(error, &Config::default());
            assert_eq!((problem.to_string(), exit), (problem_text(what, fix), code));
        }
    }

    fn problem_text(what: &str, fix: &str) -> String {
        format!("{what}\nfix   {fix}\n")
    }
}
