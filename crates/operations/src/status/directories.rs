//! Finds the faults of a node's directories, and the fullest one, in its answer to DescribeLogDirs.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::catch_up_space::paused_replicas;
use chronik_client::disk_silence;
use chronik_client::lost_records::lost_records;
use chronik_client::messages::DescribeLogDirsResponse;
use chronik_client::messages::describe_log_dirs_response::DescribeLogDirsTopic;
use chronik_client::no_space::has_no_space;
use chronik_client::offline_reason::offline_reason;
use chronik_client::old_copies::old_copies;
use chronik_client::repeated_space::repeats_space;
use chronik_state::health::{DirectoryFault, LostRecords, Shortage};

use super::gather::{DiskUse, Own};

/// `led` has the partitions that the node leads. The shortage of a node with one directory is that of the node.
pub(super) fn add_faults(own: &mut Own, response: &DescribeLogDirsResponse, led: &BTreeMap<String, Vec<i32>>) {
    let leaders = |topic: &DescribeLogDirsTopic| {
        let led = BTreeSet::from_iter(led.get(topic.name.as_str()).into_iter().flatten());
        replicas(topic).filter(|index| led.contains(index)).count()
    };
    let (has_several, reserve_bytes) = (response.results.len() > 1, own.disk_reserve_bytes.unwrap_or(0));
    for (index, result) in response.results.iter().enumerate() {
        let (fields, path, is_data_dir) = (&result.unknown_tagged_fields, result.log_dir.to_string(), index == 0);
        // Each further directory has its own write-ahead log.
        let wal_free_bytes = own.wal_disk_free_bytes.take_if(|_| has_several && is_data_dir);
        let shortage = u64::try_from(result.usable_bytes)
            .ok()
            .map(|free_bytes| Shortage::of_fuller_disk(free_bytes, wal_free_bytes, reserve_bytes))
            .filter(|found| (has_several && found.free_bytes < reserve_bytes) || has_no_space(fields));
        let is_full = u64::try_from(result.usable_bytes).is_ok_and(|free_bytes| {
            Shortage::of_fuller_disk(free_bytes, own.wal_disk_free_bytes, reserve_bytes).free_bytes < reserve_bytes
        });
        if result.error_code != 0 {
            let reason = offline_reason(fields).unwrap_or_else(|| "see the log of the node".to_owned());
            own.directory_faults.push((path, DirectoryFault::Offline { reason }));
        } else if let Some(silent_ms) = disk_silence(fields) {
            for topic in &result.topics {
                own.hanging_replicas.extend(replicas(topic).map(|index| (topic.name.to_string(), index)));
            }
            let leaders = result.topics.iter().map(leaders).sum();
            own.directory_faults.push((path, DirectoryFault::Hangs { silent_ms, leaders }));
        } else if let Some(shortage) = shortage {
            for topic in &result.topics {
                own.replicas_without_space
                    .extend(replicas(topic).map(|index| (topic.name.to_string(), index, shortage)));
            }
            let counts = (result.topics.iter().flat_map(replicas).count(), result.topics.iter().map(leaders).sum());
            own.directory_faults.push(DirectoryFault::full(path, shortage, counts, is_data_dir));
        } else if let Some((count, example)) = paused_replicas(fields).filter(|_| !is_full) {
            own.directory_faults.push((path, DirectoryFault::PausedReplicas { count, example }));
        } else if let Some((count, example)) = old_copies(fields) {
            own.directory_faults.push((path, DirectoryFault::OldCopies { count, example }));
        }
    }
    own.directory_faults.extend(lost_records(&response.unknown_tagged_fields).and_then(|path| {
        let (data_dir, file) = path.rsplit_once('/')?;
        let lost = LostRecords::ALL.into_iter().find(|lost| lost.file() == file)?;
        Some((data_dir.to_owned(), DirectoryFault::LostRecords(lost)))
    }));
}

/// Returns the fullest disk with the metadata, with replicas or for new ones, unless it is as full as the `sums` of total and free bytes. These leave
/// out a `data_dir` that takes no new replicas.
pub(super) fn fullest_disk(response: &DescribeLogDirsResponse, sums: Option<(u64, u64)>) -> Option<DiskUse> {
    let disks = response.results.iter().enumerate().filter_map(|(index, result)| {
        let is_used = index == 0
            || !repeats_space(&result.unknown_tagged_fields)
            || result.topics.iter().any(|topic| !topic.partitions.is_empty());
        let (total_bytes, free_bytes) =
            (u64::try_from(result.total_bytes).ok()?, u64::try_from(result.usable_bytes).ok()?);
        (result.error_code == 0 && is_used).then(|| DiskUse {
            directory: result.log_dir.to_string(),
            total_bytes,
            free_bytes,
        })
    });
    let of_sums = sums.and_then(|(total_bytes, free_bytes)| used_percent(total_bytes, free_bytes));
    let of_disk = |disk: &DiskUse| used_percent(disk.total_bytes, disk.free_bytes);
    disks.max_by_key(of_disk).filter(|disk| of_disk(disk) > of_sums)
}

/// Returns none for a disk without a size.
pub fn used_percent(total_bytes: u64, free_bytes: u64) -> Option<u64> {
    total_bytes.saturating_sub(free_bytes).saturating_mul(100).checked_div(total_bytes)
}

/// Returns the partitions in a directory, without those that are still moving there.
fn replicas(topic: &DescribeLogDirsTopic) -> impl Iterator<Item = i32> {
    topic.partitions.iter().filter(|found| !found.is_future_key).map(|found| found.partition_index)
}
