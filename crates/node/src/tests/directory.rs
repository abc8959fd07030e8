#![cfg(test)]
//! A node does not start on a data directory that has lost a part.

use std::path::Path;
use std::sync::Arc;

use chronik_controller::testing::config;
use chronik_log::StorageError;
use chronik_log::committed::CommittedIndex;
use chronik_log::disk::RealDisk;
use chronik_runtime::clock::now_ms;

use crate::error::StartError;
use crate::node::Node;

fn bring_up(data_dir: &Path) -> Result<Arc<Node>, StartError> {
    crate::testing::open(config(data_dir)).map(|(node, ..)| node)
}

fn start_and_stop(data_dir: &Path) {
    bring_up(data_dir).unwrap().runtime.storage.close(now_ms()).unwrap();
}

/// A file system that is not mounted, an operator who cleans up: the node must not come back as what it was with nothing in it.
#[test]
fn a_node_whose_log_is_gone_does_not_start_empty() {
    let data_dir = tempfile::tempdir().unwrap();
    start_and_stop(data_dir.path());
    start_and_stop(data_dir.path());
    std::fs::remove_dir_all(data_dir.path().join("wal")).unwrap();
    std::fs::remove_dir_all(data_dir.path().join("topics")).unwrap();
    std::fs::remove_file(data_dir.path().join("checkpoint")).unwrap();
    for _ in 0..2 {
        let error = bring_up(data_dir.path()).err();
        assert!(matches!(error, Some(StartError::Storage(StorageError::Lost { .. }))), "{error:?}");
    }
    std::fs::remove_file(data_dir.path().join("node.properties")).unwrap();
    assert!(bring_up(data_dir.path()).is_err(), "the metadata of another directory is not taken for one's own");
}

#[test]
fn a_topics_directory_that_is_gone_is_noticed_at_the_start() {
    let data_dir = tempfile::tempdir().unwrap();
    let node = bring_up(data_dir.path()).unwrap();
    node.runtime.storage.close(now_ms()).unwrap();
    drop(node);
    let topics = data_dir.path().join("topics");
    let moved = data_dir.path().join("elsewhere");
    std::fs::rename(&topics, &moved).unwrap();
    let error = bring_up(data_dir.path()).err().expect("the metadata's segments are not there").to_string();
    assert!(error.contains("the directory is missing, and held segments"), "{error}");
    std::fs::remove_dir(&topics).unwrap();
    std::fs::rename(&moved, &topics).unwrap();
    bring_up(data_dir.path()).unwrap();
}

#[test]
fn a_log_without_the_file_that_says_whose_it_is_is_not_taken_over() {
    let data_dir = tempfile::tempdir().unwrap();
    let node = bring_up(data_dir.path()).unwrap();
    node.runtime.storage.close(now_ms()).unwrap();
    drop(node);
    std::fs::remove_file(data_dir.path().join("node.properties")).unwrap();
    let error = bring_up(data_dir.path()).err().expect("it is somebody's").to_string();
    assert!(error.contains("node.properties is missing, but the directory contains a log"), "{error}");
}

#[test]
fn repair_does_not_call_damaged_metadata_intact() {
    let segment = format!("topics/{}/0/{:020}.log", chronik_state::ids::LogId::METADATA.topic, 0);
    for file in [segment.as_str(), "metadata/vote"] {
        let data_dir = tempfile::tempdir().unwrap();
        (0..2).for_each(|_| start_and_stop(data_dir.path()));
        let failures =
            || crate::repair_stopped(&config(data_dir.path()), crate::GiveUp::Lost, &|_, _, _| ()).unwrap().failures;
        assert!(failures().is_empty());
        let mut bytes = std::fs::read(data_dir.path().join(file)).unwrap();
        bytes[30] ^= 1;
        std::fs::write(data_dir.path().join(file), bytes).unwrap();
        assert!(failures().concat().contains(file), "{:?}", failures());
    }
}

#[test]
fn repair_names_committed_metadata_that_is_lost() {
    let data_dir = tempfile::tempdir().unwrap();
    start_and_stop(data_dir.path());
    CommittedIndex::open(&RealDisk, data_dir.path()).unwrap().note(99, true).unwrap();
    let failures =
        crate::repair_stopped(&config(data_dir.path()), crate::GiveUp::Lost, &|_, _, _| ()).unwrap().failures;
    assert!(failures.concat().contains("entry 99 was committed"), "{failures:?}");
}
