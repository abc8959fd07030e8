//! Finds the clusters that `start --dev` runs on this machine: each of their nodes is a process that names the cluster's file.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

/// The files of the clusters whose nodes run as this user.
pub(super) fn files() -> BTreeSet<PathBuf> {
    chronik_platform::platform().command_lines().iter().filter_map(|arguments| file_of(arguments)).collect()
}

/// Returns the file of a node that `start --dev` has started. Its path may have been split at spaces.
fn file_of(arguments: &[Vec<u8>]) -> Option<PathBuf> {
    let position = |flag: &str| arguments.iter().position(|argument| argument == flag.as_bytes());
    position("--child-of")?;
    let words = arguments.get(position("--config")? + 1..position("--data-dir")?)?;
    Some(std::ffi::OsString::from_vec(words.join(&b' ')).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_of_dev_names_the_file_of_its_cluster() {
        let file = |line: &str| file_of(&line.split('|').map(|word| word.as_bytes().to_vec()).collect::<Vec<_>>());
        for path in ["/my data/cluster.toml", "/my|data/cluster.toml"] {
            let node = format!("chronik-server|start|--config|{path}|--data-dir|/tmp/x|--child-of|7");
            assert_eq!(file(&node), Some(PathBuf::from("/my data/cluster.toml")));
        }
        assert_eq!(file("chronik-server|start|--config|cluster.toml|--data-dir|x"), None, "started by hand");
        assert_eq!(file(""), None);
    }
}
