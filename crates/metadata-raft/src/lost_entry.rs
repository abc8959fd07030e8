//! Keeps `Member::lost_entry` over a restart. A leader tells a member of its loss, and may be gone at the next start.

use std::io;
use std::path::Path;

use chronik_log::disk::{Disk, is_full};
use chronik_log::mark::LOST_ENTRY;
use chronik_log::torn;

/// Returns the term and the index.
///
/// # Errors
/// A mark cannot be read.
pub fn read(disk: &dyn Disk, data_directory: &Path) -> io::Result<Option<(u64, u64)>> {
    let [term, index] = LOST_ENTRY.map(|mark| mark.peek(disk, data_directory));
    // After a crash between the two writes, any entry of that term may be lost.
    let index = index?.map_or(u64::MAX, i64::cast_unsigned);
    Ok(term?.map(|term| (term.cast_unsigned(), index)))
}

/// On a full disk only the running process knows of the loss.
///
/// # Errors
/// The disk has failed otherwise.
pub fn write(disk: &dyn Disk, data_directory: &Path, entry: Option<(u64, u64)>) -> io::Result<()> {
    let Some((term, index)) = entry else {
        return LOST_ENTRY.iter().try_for_each(|mark| mark.take(disk, data_directory).map(drop));
    };
    // The disk may have lost records too.
    torn::mark(disk, data_directory)?;
    let mut marks = LOST_ENTRY.iter().zip([term, index]);
    match marks.try_for_each(|(mark, number)| mark.leave(disk, data_directory, number.cast_signed())) {
        Err(error) if is_full(&error) => Ok(()),
        written => written,
    }
}
