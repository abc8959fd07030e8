//! An encoded response, whole or in runs of bytes that stay in the log's memory or files.

use bytes::{Buf, Bytes};
use chronik_log::disk::IoClass;
use chronik_log::{ChunkSlice, FileRange, Piece};
use chronik_runtime::readers::on_reader_thread;

/// An encoded response, with its length prefix.
pub enum Reply {
    /// A whole frame.
    Bytes(Bytes),
    /// A whole frame in pieces, for a response that carries records.
    Runs(Vec<Run>),
}

/// One run of bytes, wherever it lies.
pub enum Run {
    Bytes(Bytes),
    Memory(ChunkSlice),
    /// Holds its place in the cache of tiered records.
    Cached(Bytes),
    File(FileRange),
}

impl Reply {
    /// Returns the whole frame in one buffer, for another node; none if a segment cannot be read.
    pub async fn into_frame(self) -> Option<Bytes> {
        match self {
            Reply::Bytes(frame) => Some(frame),
            Reply::Runs(runs) => on_reader_thread(IoClass::Replication, move || Reply::join(&runs)).await,
        }
    }

    fn join(runs: &[Run]) -> Option<Bytes> {
        let mut frame = Vec::new();
        for run in runs {
            if let Run::File(range) = run {
                let start = frame.len();
                frame.resize(start + range.length, 0);
                range.read_into(&mut frame[start..]).ok()?;
            } else {
                frame.extend_from_slice(run.memory()?);
            }
        }
        Some(frame.into())
    }
}

impl Run {
    /// Returns the length in bytes.
    pub fn len(&self) -> u64 {
        match self {
            Run::Bytes(bytes) | Run::Cached(bytes) => bytes.len() as u64,
            Run::Memory(slice) => slice.len() as u64,
            Run::File(range) => range.length as u64,
        }
    }

    pub(crate) fn memory(&self) -> Option<&[u8]> {
        match self {
            Run::Bytes(bytes) | Run::Cached(bytes) => Some(bytes),
            Run::Memory(slice) => Some(slice),
            Run::File(_) => None,
        }
    }

    pub(crate) fn skip(&mut self, count: u64) {
        match self {
            Run::Bytes(bytes) | Run::Cached(bytes) => bytes.advance(count as usize),
            Run::Memory(slice) => *slice = slice.slice(count as usize..slice.len()),
            Run::File(range) => {
                range.position += count;
                range.length -= count as usize;
            }
        }
    }
}

impl From<Piece> for Run {
    fn from(piece: Piece) -> Self {
        match piece {
            Piece::Memory(slice) => Run::Memory(slice),
            Piece::Cached(bytes) => Run::Cached(bytes),
            Piece::Copied(bytes) => Run::Bytes(bytes),
            Piece::File(range) => Run::File(range),
        }
    }
}
