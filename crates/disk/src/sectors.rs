//! Reads and writes around sectors that the device cannot read (ADR 0059).
//!
//! The system reads a block before it changes a part of it, so such a write fails too. A write of the whole block needs
//! no read, and makes the device replace the sector.

use std::io::{self, IoSlice};
use std::ops::Range;

use super::{BLOCK_BYTES, DiskFile, is_bad_sector, total_bytes};

/// Runs `change`, which writes `range` or cuts the file there. If an unreadable block at either end makes it fail,
/// overwrites that block and runs `change` again. The file may grow to the end of that block.
///
/// `refill` gets the block as zeros, and its position. It puts back the contents that it knows, or refuses.
pub fn change_despite_bad_sector(
    file: &dyn DiskFile,
    range: Range<u64>,
    change: &dyn Fn() -> io::Result<()>,
    refill: &dyn Fn(&mut [u8], u64) -> bool,
) -> io::Result<()> {
    let error = match change() {
        Err(error) if is_bad_sector(&error) => error,
        changed => return changed,
    };
    let mut is_replaced = false;
    for start in [range.start, range.end].into_iter().filter_map(|edge| unreadable_block_at(file, edge)) {
        let mut block = [0; BLOCK_BYTES];
        if !refill(&mut block, start) {
            return Err(error);
        }
        file.write_cached(&[IoSlice::new(&block)], start)?;
        is_replaced = true;
    }
    if is_replaced { change() } else { Err(error) }
}

/// Writes to a file whose other bytes can be rebuilt. Those on an unreadable block become zeros.
pub fn write_despite_bad_sector(file: &dyn DiskFile, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
    let range = position..position + total_bytes(buffers);
    change_despite_bad_sector(file, range, &|| file.write_at(buffers, position), &|_, _| true)
}

/// Fills `buffer` from `position`, the start of a block. Unreadable blocks and bytes beyond the end of the file become
/// zeros. Returns the positions of the unreadable blocks.
pub fn read_despite_bad_sectors(file: &dyn DiskFile, buffer: &mut [u8], position: u64) -> io::Result<Vec<u64>> {
    match file.read_at(buffer, position) {
        Ok(count) => {
            buffer[count..].fill(0);
            Ok(Vec::new())
        }
        Err(error) if !is_bad_sector(&error) => Err(error),
        Err(_) if buffer.len() <= BLOCK_BYTES => {
            buffer.fill(0);
            Ok(vec![position])
        }
        // Not by halves: a device takes seconds for each read that fails.
        Err(_) => {
            let mut unreadable = Vec::new();
            for (block, start) in buffer.chunks_mut(BLOCK_BYTES).zip((position..).step_by(BLOCK_BYTES)) {
                unreadable.extend(read_despite_bad_sectors(file, block, start)?);
            }
            Ok(unreadable)
        }
    }
}

/// Returns the start of the block that `position` divides, if that block cannot be read.
fn unreadable_block_at(file: &dyn DiskFile, position: u64) -> Option<u64> {
    let start = position - position % BLOCK_BYTES as u64;
    (start < position && file.read_at(&mut [0], start).is_err_and(|error| is_bad_sector(&error))).then_some(start)
}
