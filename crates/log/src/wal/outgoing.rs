//! The bytes of one write to the write-ahead log: blocks with their headers.

use std::io::IoSlice;
use std::sync::Arc;

use parking_lot::MutexGuard;

use super::entry::{BLOCK_HEADER_BYTES, BlockHeader, Lsn};
use super::files::WalFile;
use super::reference::SegmentMarks;
use super::{PlacedBlock, Placing};
use crate::chunk::ChunkSlice;
use crate::disk::BLOCK_BYTES;

/// A copy of a block that stays open. Entries that wait for no sync share it over many commits, where each commit would
/// otherwise write a page of its own. It is aligned for a file that cannot be written through the page cache.
#[repr(align(4096))]
pub(super) struct Page([u8; BLOCK_BYTES]);

impl Default for Page {
    fn default() -> Self {
        Page([0; BLOCK_BYTES])
    }
}

/// Blocks that lie one after another in one file.
pub(super) struct Outgoing {
    pub(super) position: u64,
    /// Blocks that also lie one after another in memory share a slice.
    pub(super) blocks: Vec<ChunkSlice>,
    /// The open block follows them, in the [`Page`].
    has_page: bool,
    pub(super) bytes: u64,
    pub(super) end_lsn: Lsn,
    /// The mark of references in the headers.
    pub(super) mark: Lsn,
}

impl Outgoing {
    /// Takes the first blocks of `file`, about `bytes_max` of them. Returns none if the file has them all.
    pub(super) fn take(
        mut placing: MutexGuard<'_, Placing>,
        file: &Arc<WalFile>,
        page: &mut Page,
        seals: bool,
        (taken_lsn, bytes_max): (Lsn, u64),
        (synced_lsn, marks): (Lsn, &SegmentMarks),
    ) -> Option<Outgoing> {
        if seals || placing.open.as_ref().is_some_and(|open| open.memory.length() >= BLOCK_BYTES) {
            placing.seal_open();
        }
        let (mark, mut bytes) = (marks.for_block(), 0);
        let fits = |block: &&PlacedBlock| {
            let is_first = bytes == 0;
            bytes += u64::from(block.payload_bytes);
            Arc::ptr_eq(&block.file, file) && (is_first || bytes <= bytes_max)
        };
        let count = placing.sealed.iter().take_while(fits).count();
        let blocks: Vec<_> = placing.sealed.drain(..count).collect();
        let header = |lsn, payload_bytes, entries| BlockHeader {
            salt: file.salt,
            lsn,
            payload_bytes,
            entries,
            synced_lsn,
            segments_lsn: mark,
        };
        let position = blocks.first().map_or(placing.position, |first| first.position);
        let mut write = Outgoing { position, blocks: Vec::new(), has_page: false, bytes: 0, end_lsn: taken_lsn, mark };
        let (is_next, next_lsn) = (placing.sealed.is_empty() && Arc::ptr_eq(&placing.file, file), placing.next_lsn);
        if let Some(open) = placing.open.as_mut().filter(|_| is_next && next_lsn > taken_lsn) {
            page.0.fill(0);
            open.memory.copy_behind(&open.header, &mut page.0);
            let payload_bytes = (open.memory.length() - BLOCK_HEADER_BYTES) as u32;
            header(open.lsn, payload_bytes, open.entries).write(&mut page.0[..BLOCK_HEADER_BYTES]);
            open.written_entries = open.entries;
            (write.has_page, write.bytes, write.end_lsn) = (true, BLOCK_BYTES as u64, next_lsn);
        }
        drop(placing);
        for PlacedBlock { memory, header: mut range, lsn, payload_bytes, entries, .. } in blocks {
            range.fill_zero();
            header(lsn, payload_bytes, entries).write(range.bytes_mut());
            drop(range);
            write.push(memory.wait());
            write.end_lsn = write.end_lsn.max(lsn + u64::from(payload_bytes));
        }
        (write.bytes > 0).then_some(write)
    }

    pub(super) fn buffers<'a>(&'a self, page: &'a Page) -> Vec<IoSlice<'a>> {
        let page = self.has_page.then(|| IoSlice::new(&page.0));
        self.blocks.iter().map(|bytes| IoSlice::new(bytes)).chain(page).collect()
    }

    fn push(&mut self, block: ChunkSlice) {
        self.bytes += block.len() as u64;
        match self.blocks.last().and_then(|last| last.join(&block)) {
            Some(both) => *self.blocks.last_mut().expect("there is a last one") = both,
            None => self.blocks.push(block),
        }
    }
}

impl Placing {
    /// Returns the file after the one with this sequence number, if all blocks of that one are taken.
    pub(super) fn next_file(&mut self, sequence: u64) -> Option<Arc<WalFile>> {
        while self.unentered.pop_front_if(|file| file.sequence <= sequence).is_some() {}
        let has_blocks = self.sealed.first().is_some_and(|block| block.file.sequence == sequence);
        self.unentered.front().filter(|_| !has_blocks).cloned()
    }
}
