//! Finds the damaged records of a stopped node, and gives them up if the operator accepts that (`chronik-server repair`).

use std::error::Error;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use chronik_log::{Checked, Discarder, PartitionLog, Place, Storage};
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
    /// See [`Discarder::is_doubtful`].
    pub has_doubtful_transactions: bool,
}

/// Stores whatever must outlast a crash, before a log gives up its first records. Returns the discarder for that log.
pub type BeforeDiscard<'a> = dyn Fn(&PartitionLog) -> io::Result<Discarder<'_>> + 'a;

/// Gets the cause, the offsets and the doubt of a [`Damage`] before its records are given up: a later run no longer finds them.
pub type Announce<'a> = dyn Fn(&str, &[Range<Offset>], bool) + 'a;

/// Reads all records in the storage of a stopped node. With `discards`, empty batches take the place of the damaged ones.
/// Returns the damage, and the errors of the partitions and segments that could not be read or written.
pub fn find_damage(
    storage: &Storage,
    data_dir: &Path,
    discards: bool,
    before_discard: &BeforeDiscard<'_>,
    announce: &Announce<'_>,
) -> (Vec<Damage>, Vec<String>) {
    storage.load_damaged_segments();
    let mut ids = storage.log_ids();
    ids.sort_unstable();
    let (mut found, mut failures) = (Vec::new(), Vec::new());
    for log in ids.into_iter().filter(|id| *id != LogId::METADATA).filter_map(|id| storage.log(id)) {
        let id = log.id();
        let directory = data_dir.join("topics").join(id.topic.to_string()).join(id.partition.to_string());
        let bases = log.segments(now_ms()).inspect_err(|error| failures.push(error.to_string()));
        let (mut discarder, failures_before) = (None, failures.len());
        for base in bases.unwrap_or_default() {
            // The markers of a segment depend on all batches before it.
            let discards = discards && failures.len() == failures_before;
            match examine(storage, &log, base, discards.then_some(&mut discarder), before_discard, announce) {
                Ok(Some((offset, cause, discarded))) => {
                    let has_doubtful_transactions = discarder.as_ref().is_some_and(Discarder::is_doubtful);
                    found.push(Damage {
                        directory: directory.clone(),
                        offset,
                        cause,
                        discarded,
                        has_doubtful_transactions,
                    })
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

/// Only with a place for the log's `discarder` does it give records up.
fn examine<'a>(
    storage: &Storage,
    log: &'a PartitionLog,
    base: Offset,
    discarder: Option<&mut Option<Discarder<'a>>>,
    before_discard: &BeforeDiscard<'_>,
    announce: &Announce<'_>,
) -> Result<Option<Finding>, Box<dyn Error>> {
    let Checked::Damaged(place) = log.check(Place::start_of(base), u64::MAX, now_ms())? else {
        storage.forget_damaged(log.id(), base);
        return Ok(None);
    };
    let (offset, cause) = (log.needed_offset(place), log.describe_damage(place, now_ms()).unwrap_or_default().0);
    let Some(discarder) = discarder else {
        storage.note_damaged(log.id(), base);
        return Ok(Some((offset, cause, Vec::new())));
    };
    let discarder = match discarder {
        Some(discarder) => discarder,
        None => discarder.insert(before_discard(log)?),
    };
    let discarded =
        discarder.discard_after(place, now_ms(), &|lost, is_doubtful| announce(&cause, lost, is_doubtful))?;
    storage.forget_damaged(log.id(), base);
    Ok(Some((offset, cause, discarded)))
}
