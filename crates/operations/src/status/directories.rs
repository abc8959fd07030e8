//! Finds the faults of a node's directories in its answer to DescribeLogDirs.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::lost_records::lost_records;
use chronik_client::messages::DescribeLogDirsResponse;
use chronik_client::messages::describe_log_dirs_response::{DescribeLogDirsResult, DescribeLogDirsTopic};
use chronik_client::no_space::has_no_space;
use chronik_client::offline_reason::offline_reason;
use chronik_client::old_copies::old_copies;
use chronik_state::health::{DirectoryFault, LostRecords};

/// `led` has the partitions that the node leads. The shortage of a node with one directory is that of the node.
pub(super) fn faults(
    response: &DescribeLogDirsResponse,
    reserve_bytes: Option<u64>,
    led: &BTreeMap<String, Vec<i32>>,
) -> Vec<(String, DirectoryFault)> {
    let leaders = |topic: &DescribeLogDirsTopic| {
        let led = BTreeSet::from_iter(led.get(topic.name.as_str()).into_iter().flatten());
        topic.partitions.iter().filter(|partition| led.contains(&partition.partition_index)).count()
    };
    let fault = |result: &DescribeLogDirsResult| {
        if result.error_code != 0 {
            let reason =
                offline_reason(&result.unknown_tagged_fields).unwrap_or_else(|| "see the log of the node".to_owned());
            return Some(DirectoryFault::Offline { reason });
        }
        let free_bytes = u64::try_from(result.usable_bytes).ok()?;
        let is_short = response.results.len() > 1 && Some(free_bytes) < reserve_bytes;
        let is_full = is_short || has_no_space(&result.unknown_tagged_fields);
        is_full.then(|| DirectoryFault::Full { free_bytes, leaders: result.topics.iter().map(leaders).sum() })
    };
    let kept = |result: &DescribeLogDirsResult| {
        old_copies(&result.unknown_tagged_fields).map(|(count, example)| DirectoryFault::OldCopies { count, example })
    };
    let first = |result: &DescribeLogDirsResult| fault(result).or_else(|| kept(result));
    let lost = lost_records(&response.unknown_tagged_fields).and_then(|path| {
        let (data_dir, file) = path.rsplit_once('/')?;
        let lost = LostRecords::ALL.into_iter().find(|lost| lost.file() == file)?;
        Some((data_dir.to_owned(), DirectoryFault::LostRecords(lost)))
    });
    response
        .results
        .iter()
        .filter_map(|result| Some((result.log_dir.to_string(), first(result)?)))
        .chain(lost)
        .collect()
}
