//! Finds the clusters that `start --dev` runs on this machine: each of their nodes is a process that names the cluster's file.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// The files of the clusters whose nodes run as this user.
pub(super) fn files() -> BTreeSet<PathBuf> {
    let Ok(processes) = fs::read_dir("/proc") else { return BTreeSet::new() };
    let Ok(own) = fs::metadata("/proc/self").map(|process| process.uid()) else { return BTreeSet::new() };
    let processes = processes.filter_map(Result::ok).filter(|entry| {
        let is_process = entry.file_name().as_encoded_bytes().iter().all(u8::is_ascii_digit);
        is_process && entry.metadata().is_ok_and(|process| process.uid() == own)
    });
    processes.filter_map(|process| file_of(&fs::read(process.path().join("cmdline")).ok()?)).collect()
}

/// The file of a node that `start --dev` has started, by the arguments of its process, each of which ends with a zero.
fn file_of(command_line: &[u8]) -> Option<PathBuf> {
    let arguments: Vec<&[u8]> = command_line.split(|byte| *byte == 0).collect();
    let value = |flag: &[u8]| arguments.windows(2).find(|pair| pair[0] == flag).map(|pair| pair[1]);
    value(b"--child-of")?;
    Some(std::ffi::OsString::from_vec(value(b"--config")?.to_vec()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_of_dev_names_the_file_of_its_cluster() {
        let node =
            b"/proc/self/exe\0start\0--config\0/tmp/chronik-dev-7/cluster.toml\0--data-dir\0/tmp/x\0--child-of\x007\0";
        assert_eq!(file_of(node), Some(PathBuf::from("/tmp/chronik-dev-7/cluster.toml")));
        assert_eq!(
            file_of(b"chronik-server\0start\0--config\0cluster.toml\0"),
            None,
            "a node that was started by hand"
        );
        assert_eq!(file_of(b""), None);
    }
}
