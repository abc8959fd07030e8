//! Why a node did not come up, or went down: in the three parts of every other problem.

use std::io::{self, ErrorKind};
use std::path::Path;

use chronik_config::{Code, Problem};
use chronik_log::{IdentityError, StorageError, WalDirectoryError};
use chronik_node::{Config, OneLeader, Part, RunError, StartError};

/// Explains what happened to a node with this configuration, why, and what to do about it.
pub(crate) fn explain(error: &RunError, config: &Config) -> Problem {
    let problem = match error {
        RunError::Start(StartError::Storage(error)) => storage(error, config),
        RunError::Start(StartError::Identity(IdentityError::Io { path, source })) => disk(error, path, source),
        RunError::Start(StartError::Mark(_)) => problem(error)
            .why("without this file the node cannot know whether its last run ended cleanly")
            .fix("give the user who runs the node read and write access to its data directory, and check the disk (dmesg)"),
        RunError::Start(StartError::System(_)) => problem(error)
            .why("a node needs threads, and a file descriptor for each file and connection")
            .fix("check the limits of this machine (ulimit -u, ulimit -n)"),
        _ => in_three_parts(error),
    };
    Problem { code: code(error), ..problem }
}

fn code(error: &RunError) -> Code {
    let RunError::Start(error) = error else { return Code::Start };
    match error {
        StartError::Listen { .. } => Code::Listen,
        StartError::Storage(StorageError::Locked { .. }) => Code::DirectoryInUse,
        StartError::Storage(StorageError::WalDirectory(_)) => Code::WalDirectory,
        StartError::Identity(IdentityError::OtherNode { .. }) => Code::OtherDirectory,
        StartError::Storage(StorageError::Io { .. })
        | StartError::Identity(IdentityError::Io { .. })
        | StartError::Directories(_)
        | StartError::Mark(_) => Code::Disk,
        StartError::Storage(StorageError::Damaged { .. } | StorageError::Lost { .. })
        | StartError::Identity(IdentityError::Unreadable { .. } | IdentityError::Missing { .. }) => Code::Damaged,
        StartError::System(_) => Code::SystemLimit,
        _ => Code::Start,
    }
}

fn storage(error: &StorageError, config: &Config) -> Problem {
    match error {
        StorageError::Locked { .. } => problem(error)
            .why("two nodes that write to the same log would corrupt it")
            .fix("stop the other node, or give this one its own directory: --data-dir DIR"),
        StorageError::Io { path, .. } if is_in_wal_dir(path, config) => problem(error)
            .why("the node keeps its write-ahead log in wal_dir")
            .fix("check that wal_dir is a mounted directory with free space, and that the user who runs the node may write to it; a systemd service needs it in ReadWritePaths="),
        StorageError::Io { path, source, .. } => disk(error, path, source),
        StorageError::Damaged { .. }
        | StorageError::Lost { .. }
        | StorageError::WalDirectory(WalDirectoryError::Missing { .. } | WalDirectoryError::LeftBehind { .. }) => {
            let problem = in_three_parts(error);
            let fix = format!("{}. {}", problem.fix, without_files(config));
            problem.fix(fix)
        }
        StorageError::Stopped(_) | StorageError::WalDirectory(_) => in_three_parts(error),
    }
}

fn is_in_wal_dir(path: &Path, config: &Config) -> bool {
    config.wal_dir.iter().flat_map(std::path::absolute).any(|wal_dir| path.starts_with(wal_dir))
}

/// The fix for a node whose files are lost for good.
fn without_files(config: &Config) -> &'static str {
    match (&config.cluster, &config.one_leader) {
        (Some(_), _) => {
            "If they are lost, start this node with an empty data directory and run chronik-server cluster replace-node \
             with its ID: it copies its replicas from the other nodes (docs/operate/members.md)"
        }
        (None, Some(OneLeader { part: Part::Follows { .. }, .. })) => {
            "If they are lost, start this follower with an empty data directory: it copies everything from its leader"
        }
        (None, Some(OneLeader { part: Part::Leads { .. }, .. })) => {
            "If they are lost, make a follower the leader (docs/operate/followers.md#fail-over-to-a-follower)"
        }
        (None, None) => {
            "If they are lost, restore a backup of the whole data directory, or start with an empty one, without its records"
        }
    }
}

/// The file system refused: what to do depends on how.
fn disk(error: &dyn std::error::Error, path: &Path, source: &io::Error) -> Problem {
    let directory = path.parent().unwrap_or(path).display();
    let fix = match source.kind() {
        ErrorKind::PermissionDenied => {
            format!(
                "give the user who runs the node read and write access to {directory}, or choose another --data-dir"
            )
        }
        ErrorKind::AlreadyExists | ErrorKind::NotADirectory => {
            format!("{directory} is not a directory: move that file away, or choose another --data-dir")
        }
        ErrorKind::ReadOnlyFilesystem => {
            "choose a writable data_dir; a systemd service can write only where its unit allows it (ReadWritePaths=)"
                .to_owned()
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            "free disk space or inodes (df -i), or choose a --data-dir on a disk with more space".to_owned()
        }
        _ => "check the disk (dmesg), or choose another --data-dir".to_owned(),
    };
    problem(error).why("the node stores all of its data in its data directory").fix(fix)
}

fn problem(error: &dyn std::error::Error) -> Problem {
    Problem::error(Code::Start, error.to_string())
}

/// Errors that know their fix say what, why and the fix with blank lines between them.
fn in_three_parts(error: &dyn std::error::Error) -> Problem {
    let text = error.to_string();
    let (before, fix) = text.split_once("Fix:").unwrap_or((&text, ""));
    let (what, why) = before.trim().split_once("\n\n").unwrap_or((before.trim(), ""));
    Problem::error(Code::Start, what).why(why.trim()).fix(fix.trim())
}

#[cfg(test)]
mod tests {
    use chronik_node::ClusterConfig;

    use super::*;

    fn refused(kind: ErrorKind) -> RunError {
        let (path, source) = ("data/wal".into(), io::Error::from(kind));
        RunError::Start(StartError::Storage(StorageError::Io { doing: "opening", path, source }))
    }

    #[test]
    fn advice_for_lost_files_depends_on_the_nodes_that_have_copies() {
        let lost = || RunError::Start(StartError::Storage(StorageError::Lost { path: "data".into() }));
        let damaged = |what: &str| {
            RunError::Start(StartError::Storage(StorageError::Damaged {
                path: "data/wal".into(),
                position: 0,
                what: what.to_owned(),
            }))
        };
        let listen = ([127, 0, 0, 1], 0).into();
        let one_leader =
            |part| Config { one_leader: Some(OneLeader { part, replica_lag_max_ms: 1 }), ..Config::default() };
        for (config, advice) in [
            (Config::default(), "restore a backup of the whole data directory"),
            (
                Config { cluster: Some(ClusterConfig::new(Vec::new(), listen, listen)), ..Config::default() },
                "start this node with an empty data directory and run chronik-server cluster replace-node with its ID",
            ),
            (one_leader(Part::Follows { listen }), "start this follower with an empty data directory"),
            (one_leader(Part::Leads { followers: Vec::new() }), "make a follower the leader"),
        ] {
            for error in [lost(), damaged("it is empty")] {
                let text = explain(&error, &config).to_string();
                assert!(text.contains("files as they were when the node last ran. If they are lost, "), "{text}");
                assert!(text.contains(advice) && !text.contains("replica or a backup"), "{text}");
            }
        }
    }

    #[test]
    fn what_to_do_about_a_directory_depends_on_how_it_was_refused() {
        for (error, fix) in [
            (
                refused(ErrorKind::PermissionDenied),
                "give the user who runs the node read and write access to data, or choose another",
            ),
            (
                refused(ErrorKind::NotADirectory),
                "data is not a directory: move that file away, or choose another --data-dir",
            ),
            (
                refused(ErrorKind::ReadOnlyFilesystem),
                "choose a writable data_dir; a systemd service can write only where its unit allows it (ReadWritePaths=)",
            ),
            (
                refused(ErrorKind::StorageFull),
                "free disk space or inodes (df -i), or choose a --data-dir on a disk with more space",
            ),
            (refused(ErrorKind::Other), "check the disk (dmesg), or choose another --data-dir"),
            (
                RunError::Start(StartError::Mark(ErrorKind::PermissionDenied.into())),
                "give the user who runs the node read and write access to its data directory",
            ),
        ] {
            let text = explain(&error, &Config::default()).to_string();
            assert!(text.starts_with("error[CHK0406]: ") && text.contains("\nwhy   "), "{text}");
            assert!(text.contains(&format!("\nfix   {fix}")), "not said: {fix}\n{text}");
        }
    }
}
