//! A disk comes back without files of a log, or with short ones; the log is repaired from another replica as a node does it.

use std::path::Path;

use chronik_log::disk::{Disk, OpenMode};
use chronik_log::{Checked, MendError, PartitionLog, Place, ReadRequest, RepairTerms};
use chronik_state::ids::Offset;

use crate::disk::SimDisk;
use crate::random::Random;

/// Small, so that a segment takes several answers.
const ANSWER_BYTES: usize = 700;
/// A repair that takes more steps does not end.
const STEPS_MAX: usize = 2_000;

/// Durably removes, empties or cuts files in a log's `directory`, or removes all of it. Returns what was done.
pub fn lose(disk: &SimDisk, directory: &Path, random: &mut Random) -> String {
    let files = disk.files_below(directory);
    let segments: Vec<_> = files.iter().filter(|(path, _)| path.extension() == Some("log".as_ref())).cloned().collect();
    if segments.is_empty() || random.chance(15) {
        files.iter().for_each(|(path, _)| disk.remove(path).expect("it was listed"));
        let _ = disk.remove_directory(directory);
        let _ = disk.sync_directory(directory.parent().expect("the directory of its topic"));
        return format!("{} is gone", directory.display());
    }
    let mut done = Vec::new();
    for _ in 0..=random.below(3) {
        let (path, length) = match random.below(4) {
            0 => random.pick(&files),
            1 => segments.last().expect("there is one"),
            _ => random.pick(&segments),
        };
        let kept = [None, None, Some(0), Some(random.below((*length).max(1)))];
        done.extend(lose_file(disk, path, *random.pick(&kept)));
    }
    disk.sync_directory(directory).expect("the disk works");
    done.join(", ")
}

/// Cuts a file to `kept_bytes`, or removes it. `None` if it is gone already.
pub fn lose_file(disk: &SimDisk, path: &Path, kept_bytes: Option<u64>) -> Option<String> {
    let file = disk.open(path, OpenMode::Existing).ok()?;
    let Some(bytes) = kept_bytes else { return disk.remove(path).ok().map(|()| format!("{} is gone", path.display())) };
    file.set_length(bytes.min(file.length().ok()?)).and_then(|()| file.sync()).ok()?;
    Some(format!("{} is cut to {bytes} bytes", path.display()))
}

/// Repairs all segments of `log` up to the end that it shares with its leader, from the first of `sources` that can.
///
/// # Errors
/// The first damage that is left before that end.
pub fn repair(log: &PartitionLog, sources: &[&PartitionLog], terms: RepairTerms) -> Result<(), String> {
    let mut base = -1;
    for _ in 0..STEPS_MAX {
        let segments = log.segments(terms.now_ms).map_err(|error| error.to_string())?;
        let Some(next) = segments.into_iter().find(|next| *next > base) else { return Ok(()) };
        match log.check(Place::start_of(next), u64::MAX, terms.now_ms).map_err(|error| error.to_string())? {
            Checked::Damaged(place) if log.needed_offset(place) >= terms.shared_end_offset => return Ok(()),
            Checked::Damaged(place) => {
                let mut failures = Vec::new();
                if !sources
                    .iter()
                    .any(|source| step(log, place, source, terms).map_err(|why| failures.push(why)).is_ok())
                {
                    return Err(format!("{place:?} is not repaired: {failures:?}"));
                }
            }
            Checked::Whole | Checked::Until(_) => {
                log.finish_repair(next, terms.now_ms).map_err(|error| error.to_string())?;
                base = next;
            }
        }
    }
    Err("the repair does not end".to_owned())
}

fn step(log: &PartitionLog, place: Place, source: &PartitionLog, terms: RepairTerms) -> Result<(), MendError> {
    let fetch = |offset| {
        let request =
            ReadRequest { offset, max_bytes: ANSWER_BYTES, end_offset: Offset::MAX, at_least_one: true, now_ms: 0 };
        source.read(request).ok().and_then(|read| read.to_vec().ok()).unwrap_or_default()
    };
    let Some(mut copy) = log.repair(place, &fetch(log.needed_offset(place)), terms)? else { return Ok(()) };
    while let Some(offset) = copy.next_offset() {
        copy.extend(&fetch(offset))?;
    }
    Ok(copy.finish()?)
}
