//! Finds the damaged records of a stopped node, and gives them up if the operator accepts that (`chronik-server repair`).

use std::error::Error;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use chronik_log::{Checked, Discarder, PartitionLog, Place, Storage};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LogId, Offset};
use chronik_state::partition::damage::may_give_up;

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
    /// The segment is still damaged.
    pub is_left: bool,
    /// See [`Discarder::is_doubtful`].
    pub has_doubtful_transactions: bool,
}

/// Stores whatever must outlast a crash, before a log gives up its first records. Returns the discarder for that log.
pub type BeforeDiscard<'a> = dyn Fn(&PartitionLog) -> io::Result<Discarder<'_>> + 'a;

/// Gets the cause, the offsets and the doubt of a [`Damage`] before its records are given up: a later run no longer finds them.
pub type Announce<'a> = dyn Fn(&str, &[Range<Offset>], bool) + 'a;

/// The operator's consent to give up damaged records.
pub struct Consent<'a> {
    /// Returns whether the damage from an offset on stays until the running node has found no other copy of those records.
    pub may_have_copy: &'a dyn Fn(LogId, Offset) -> bool,
    pub before_discard: &'a BeforeDiscard<'a>,
    pub announce: &'a Announce<'a>,
}

/// Reads all records in the storage of a stopped node. With `consent`, empty batches take the place of the damaged ones.
/// Returns the damage, and the errors of the partitions and segments that could not be read or written.
pub fn find_damage(storage: &Storage, data_dir: &Path, consent: Option<&Consent<'_>>) -> (Vec<Damage>, Vec<String>) {
    storage.load_damaged_segments();
    let mut ids = storage.log_ids();
    ids.sort_unstable();
    let (mut found, mut failures) = (Vec::new(), Vec::new());
    for log in ids.into_iter().filter(|id| *id != LogId::METADATA).filter_map(|id| storage.log(id)) {
        let id = log.id();
        let directory = data_dir.join("topics").join(id.topic.to_string()).join(id.partition.to_string());
        let bases = log.segments(now_ms()).inspect_err(|error| failures.push(error.to_string()));
        let (mut discarder, mut consent) = (None, consent);
        for base in bases.unwrap_or_default() {
            let examined = examine(storage, &log, &directory, base, consent, &mut discarder);
            // The markers of a segment depend on all batches before it.
            if !examined.as_ref().is_ok_and(|damage| damage.as_ref().is_none_or(|damage| !damage.is_left)) {
                consent = None;
            }
            match examined {
                Ok(damage) => found.extend(damage),
                Err(error) => failures.push(format!("segment {base} in {}: {error}", directory.display())),
            }
        }
    }
    if let Err(error) = storage.save_damaged_segments() {
        failures.push(format!("the list of damaged segments cannot be written: {error}"));
    }
    (found, failures)
}

fn examine<'a>(
    storage: &Storage,
    log: &'a PartitionLog,
    directory: &Path,
    base: Offset,
    consent: Option<&Consent<'_>>,
    discarder: &mut Option<Discarder<'a>>,
) -> Result<Option<Damage>, Box<dyn Error>> {
    let Checked::Damaged(place) = log.check(Place::start_of(base), u64::MAX, now_ms())? else {
        storage.forget_damaged(log.id(), base);
        return Ok(None);
    };
    let mut damage = Damage {
        directory: directory.to_owned(),
        offset: log.needed_offset(place),
        cause: log.describe_damage(place, now_ms()).unwrap_or_default().0,
        discarded: Vec::new(),
        is_left: true,
        has_doubtful_transactions: false,
    };
    let may_be_elsewhere = consent.is_some_and(|consent| (consent.may_have_copy)(log.id(), damage.offset))
        && !may_give_up(&log.damaged_offsets(place, now_ms())?, &storage.lost_offsets(log.id(), base));
    let Some(Consent { before_discard, announce, .. }) = consent.filter(|_| !may_be_elsewhere) else {
        storage.note_damaged(log.id(), base);
        return Ok(Some(damage));
    };
    let discarder = match discarder {
        Some(discarder) => discarder,
        None => discarder.insert(before_discard(log)?),
    };
    damage.discarded = discarder.discard_after(place, now_ms(), &|lost, is_doubtful| {
        announce(&damage.cause, lost, is_doubtful);
        lost.iter().for_each(|offsets| storage.set_given_up(log.id(), offsets.clone(), true));
        // An operator may interrupt the command. It writes the list again at its end, and reports a failure then.
        let _ = storage.save_damaged_segments();
    })?;
    storage.forget_damaged(log.id(), base);
    Ok(Some(Damage { is_left: false, has_doubtful_transactions: discarder.is_doubtful(), ..damage }))
}
