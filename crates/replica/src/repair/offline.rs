//! Finds the damaged records of a stopped node, and gives them up if the operator accepts that (`chronik-server repair`).

use std::ops::Range;
use std::path::{Path, PathBuf};

use chronik_log::{Checked, PartitionLog, Place, Storage};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LogId, Offset};

/// A segment with damaged or missing records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// The directory of its partition.
    pub directory: PathBuf,
    /// The first offset that cannot be read.
    pub offset: Offset,
    /// The file and its fault, in words.
    pub cause: String,
    /// The offsets that were given up.
    pub discarded: Vec<Range<Offset>>,
}

/// Reads all records in the storage of a stopped node. With `discards`, empty batches take the place of the damaged ones.
/// Returns the damage, and the errors of the partitions and segments that could not be read or written.
pub fn find_damage(storage: &Storage, data_dir: &Path, discards: bool) -> (Vec<Damage>, Vec<String>) {
    storage.load_damaged_segments();
    let mut ids = storage.log_ids();
    ids.sort_unstable();
    let (mut found, mut failures) = (Vec::new(), Vec::new());
    for log in ids.into_iter().filter(|id| *id != LogId::METADATA).filter_map(|id| storage.log(id)) {
        let id = log.id();
        let directory = data_dir.join("topics").join(id.topic.to_string()).join(id.partition.to_string());
        let bases = log.segments(now_ms()).inspect_err(|error| failures.push(error.to_string()));
        for base in bases.unwrap_or_default() {
            match examine(storage, &log, base, discards) {
                Ok(Some((offset, cause, discarded))) => {
                    found.push(Damage { directory: directory.clone(), offset, cause, discarded })
                }
                Ok(None) => {}
                Err(error) => failures.push(format!("segment {base} in {}: {error}", directory.display())),
            }
        }
    }
    if let Err(error) = storage.save_damaged_segments() {
        failures.push(format!("the list of damaged segments cannot be written: {error}"));
    }
    (found, failures)
}

type Finding = (Offset, String, Vec<Range<Offset>>);

fn examine(
    storage: &Storage,
    log: &PartitionLog,
    base: Offset,
    discards: bool,
) -> Result<Option<Finding>, chronik_log::CompactError> {
    let Checked::Damaged(place) = log.check(Place::start_of(base), u64::MAX, now_ms())? else {
        storage.forget_damaged(log.id(), base);
        return Ok(None);
    };
    let (offset, cause) = (log.needed_offset(place), log.describe_damage(place, now_ms()).unwrap_or_default().0);
    if !discards {
        storage.note_damaged(log.id(), base);
        return Ok(Some((offset, cause, Vec::new())));
    }
    let discarded = log.discard_damaged(place, now_ms())?;
    storage.forget_damaged(log.id(), base);
    Ok(Some((offset, cause, discarded)))
}
