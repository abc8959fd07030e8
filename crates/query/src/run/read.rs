//! Reads a run. Every section is checked before it is used, and no value of the file is trusted to be in range.

use std::io;
use std::ops::Range;

use super::block_set::BlockSet;
use super::layout::{
    self, BLOCK_BYTES, Block, CHECKSUM_BYTES, EXTREMES_BYTES, HEADER_BYTES, Header, RunError, RunInfo,
};
use super::write::Extremes;
use crate::clues::{Lookup, Tree};
use crate::fields::{Fields, Types};

/// The stored bytes of a run.
pub trait RunFile: Send + Sync {
    /// Returns the size of the file.
    fn size_bytes(&self) -> u64;

    /// Fills `buffer` with the bytes from `position` on. The range is within the file.
    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()>;
}

impl RunFile for Vec<u8> {
    fn size_bytes(&self) -> u64 {
        self.len() as u64
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        let bytes = self.get(position as usize..).and_then(|rest| rest.get(..buffer.len()));
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
}

/// Reads the buckets of a run. With `ahead_bytes`, buckets that are read in order share their reads of the file.
#[derive(Default)]
pub(super) struct BucketReader {
    ahead_bytes: u64,
    directory: Window,
    buckets: Window,
}

/// The bytes of a file from `start` on.
#[derive(Default)]
struct Window {
    start: u64,
    bytes: Vec<u8>,
}

impl BucketReader {
    /// Returns a reader for all buckets in order.
    pub(super) fn sequential() -> Self {
        Self { ahead_bytes: 128 << 10, ..Self::default() }
    }
}

impl Window {
    /// Returns `range`. If it has to read the file, it reads on to `ahead_end`.
    fn read(&mut self, file: &dyn RunFile, range: Range<u64>, ahead_end: u64) -> io::Result<&[u8]> {
        if range.start < self.start || range.end > self.start + self.bytes.len() as u64 {
            self.start = range.start;
            self.bytes.resize((ahead_end.max(range.end) - range.start) as usize, 0);
            file.read_at(range.start, &mut self.bytes).inspect_err(|_| self.bytes.clear())?;
        }
        Ok(&self.bytes[(range.start - self.start) as usize..(range.end - self.start) as usize])
    }
}

/// An open run. It keeps its header, the names of its columns and a bit per block in memory.
pub struct Run {
    file: Box<dyn RunFile>,
    pub(super) header: Header,
    seed: u32,
    pub(super) always_read: BlockSet,
    pub(super) columns: Vec<Vec<u8>>,
    pub(super) lacks_columns: bool,
}

impl Run {
    /// Reads and checks the header and the summary. The other sections are checked when a search reads them.
    ///
    /// # Errors
    ///
    /// The file is unreadable, damaged, or of another version.
    pub fn open(file: Box<dyn RunFile>) -> Result<Self, RunError> {
        let mut bytes = [0; HEADER_BYTES];
        if file.size_bytes() < HEADER_BYTES as u64 {
            return Err(RunError::Damaged("length"));
        }
        file.read_at(0, &mut bytes)?;
        let header = Header::read(&bytes, file.size_bytes())?;
        let (seed, always_read) = (layout::seed_of(&bytes), BlockSet::none_of(header.info.blocks));
        let mut run = Self { file, header, seed, always_read, columns: Vec::new(), lacks_columns: true };
        let summary = run.section("summary", run.header.summary(), &mut 0)?;
        run.load_summary(&summary).ok_or(RunError::Damaged("summary"))?;
        Ok(run)
    }

    /// Returns the contents of the header.
    pub fn info(&self) -> &RunInfo {
        &self.header.info
    }

    /// Returns the size of the file.
    pub fn size_bytes(&self) -> u64 {
        self.header.buckets().end
    }

    /// Returns the fields of the records.
    ///
    /// # Errors
    ///
    /// The section is unreadable or damaged.
    pub fn fields(&self) -> Result<Fields, RunError> {
        let bytes = self.section("fields", self.header.fields(), &mut 0)?;
        let parse = |mut rest: &[u8]| {
            let mut fields = Fields { is_partial: *rest.split_off_first()? != 0, ..Fields::default() };
            while let Some(&types) = rest.split_off_first() {
                fields.add(take_name(&mut rest)?, Types(types));
            }
            Some(fields)
        };
        parse(&bytes).ok_or(RunError::Damaged("fields"))
    }

    /// Reads and checks the whole file.
    ///
    /// # Errors
    ///
    /// A section is unreadable or damaged.
    pub fn verify(&self) -> Result<(), RunError> {
        self.fields()?;
        self.blocks()?;
        (0..self.columns.len()).try_for_each(|column| self.column(column, &mut 0).map(drop))?;
        let mut reader = BucketReader::sequential();
        (0..1 << self.header.bucket_bits)
            .try_for_each(|bucket| self.bucket(&mut reader, bucket, u32::MAX, &mut 0, |_, _| {}))
    }

    /// Returns the blocks that may have a hit. Like the methods below, it adds the bytes that it reads to `read_bytes`.
    pub(crate) fn select(&self, lookups: &Tree<Lookup>, read_bytes: &mut u64) -> Result<BlockSet, RunError> {
        let mut selected = self.evaluate(lookups, read_bytes)?;
        selected.unite(&self.always_read);
        Ok(selected)
    }

    fn evaluate(&self, lookups: &Tree<Lookup>, read_bytes: &mut u64) -> Result<BlockSet, RunError> {
        let blocks = self.header.info.blocks;
        let mut set = BlockSet::none_of(blocks);
        match lookups {
            Tree::All(parts) => {
                set = BlockSet::all_of(blocks);
                for part in parts {
                    if set.is_empty() {
                        break;
                    }
                    set.intersect(&self.evaluate(part, read_bytes)?);
                }
            }
            Tree::Any(parts) => {
                for part in parts {
                    set.unite(&self.evaluate(part, read_bytes)?);
                }
            }
            Tree::Clue(Lookup::Term(term)) => {
                let code = self.header.code();
                let wanted = code.cut(term.hash());
                self.bucket(
                    &mut BucketReader::default(),
                    code.bucket_of(wanted),
                    wanted,
                    read_bytes,
                    |hash, block| {
                        if hash == wanted {
                            set.insert(block);
                        }
                    },
                )?;
            }
            Tree::Clue(Lookup::Text(path)) => {
                let Fields { types, is_partial } = self.fields()?;
                if is_partial || path.is_empty() || types.get(path).is_some_and(|types| types.contains(Types::TEXT)) {
                    set = BlockSet::all_of(blocks);
                }
            }
            Tree::Clue(Lookup::Numbers { path, low, high }) => match self.column_of(path.as_bytes()) {
                Some(column) => {
                    for (block, [least, most]) in (0..).zip(self.column(column, read_bytes)?) {
                        if least <= most && least <= *high && most >= *low {
                            set.insert(block);
                        }
                    }
                }
                None if self.lacks_columns => set = BlockSet::all_of(blocks),
                None => {}
            },
        }
        Ok(set)
    }

    /// Returns the blocks of a page. They are in order and within the run.
    pub(crate) fn page(&self, page: u32, read_bytes: &mut u64) -> Result<Vec<Block>, RunError> {
        let bytes = self.section("blocks", self.header.page(page), read_bytes)?;
        self.checked(bytes.as_chunks::<BLOCK_BYTES>().0.iter().map(Block::read).collect())
    }

    pub(super) fn blocks(&self) -> Result<Vec<Block>, RunError> {
        let pages: Result<Vec<_>, _> = (0..self.header.pages()).map(|page| self.page(page, &mut 0)).collect();
        self.checked(pages?.concat())
    }

    fn checked(&self, blocks: Vec<Block>) -> Result<Vec<Block>, RunError> {
        let offsets = &self.header.info.offsets;
        let end = blocks.iter().try_fold(offsets.start, |end, Block { offsets, .. }| {
            (end <= offsets.start && !offsets.is_empty()).then_some(offsets.end)
        });
        if end.is_some_and(|end| end <= offsets.end) { Ok(blocks) } else { Err(RunError::Damaged("blocks")) }
    }

    pub(super) fn column_of(&self, path: &[u8]) -> Option<usize> {
        self.columns.iter().position(|column| column == path)
    }

    pub(super) fn column(&self, column: usize, read_bytes: &mut u64) -> Result<Vec<Extremes>, RunError> {
        let bytes = self.section("columns", self.header.column(column as u32), read_bytes)?;
        let extremes = |bytes: &[u8; EXTREMES_BYTES]| [0, 8].map(|at| f64::from_le_bytes(layout::field(bytes, at)));
        Ok(bytes.as_chunks().0.iter().map(extremes).collect())
    }

    /// Visits the hash and the block of each posting of a bucket, up to the hash `last`.
    pub(super) fn bucket(
        &self,
        reader: &mut BucketReader,
        bucket: u32,
        last: u32,
        read_bytes: &mut u64,
        visit: impl FnMut(u32, u32),
    ) -> Result<(), RunError> {
        let (file, directory, all) = (self.file.as_ref(), self.header.directory(), self.header.buckets());
        let entry = directory.start + 4 * u64::from(bucket);
        let entries = reader.directory.read(file, entry..entry + 8, directory.end.min(entry + reader.ahead_bytes))?;
        let [start, end] = [0, 4].map(|at| all.start + u64::from(u32::from_le_bytes(layout::field(entries, at))));
        if start > end || end > all.end {
            return Err(RunError::Damaged("directory"));
        }
        let bytes = reader.buckets.read(file, start..end, all.end.min(start + reader.ahead_bytes))?;
        *read_bytes += bytes.len() as u64;
        let code = self.contents_of(bytes, bucket.into());
        code.and_then(|code| self.header.code().read(bucket, code, last, visit)).ok_or(RunError::Damaged("terms"))
    }

    fn load_summary(&mut self, mut rest: &[u8]) -> Option<()> {
        let blocks = self.header.info.blocks;
        self.lacks_columns = *rest.split_off_first()? != 0;
        let marks = rest.split_off(..blocks.div_ceil(8) as usize)?;
        for block in (0..blocks).filter(|block| marks[*block as usize / 8] >> (block % 8) & 1 == 1) {
            self.always_read.insert(block);
        }
        self.columns =
            (0..self.header.columns).map(|_| take_name(&mut rest).map(<[u8]>::to_vec)).collect::<Option<_>>()?;
        rest.is_empty().then_some(())
    }

    /// Returns a section without its checksum.
    fn section(&self, name: &'static str, range: Range<u64>, read_bytes: &mut u64) -> Result<Vec<u8>, RunError> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        self.file.read_at(range.start, &mut bytes)?;
        *read_bytes += bytes.len() as u64;
        bytes.truncate(self.contents_of(&bytes, !range.start).ok_or(RunError::Damaged(name))?.len());
        Ok(bytes)
    }

    /// Returns the bytes before the checksum, if it is that of the section with this number.
    fn contents_of<'a>(&self, section: &'a [u8], number: u64) -> Option<&'a [u8]> {
        let (contents, checksum) = section.split_last_chunk::<CHECKSUM_BYTES>()?;
        (*checksum == layout::checksum(self.seed, number, contents)).then_some(contents)
    }
}

fn take_name<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = *rest.split_off_first()?;
    rest.split_off(..usize::from(length))
}
