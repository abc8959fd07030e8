//! The files of the search index: `search/TOPIC_ID-PARTITION/START-END.run`.
//!
//! They lie outside `topics`, so that no code of a log meets them: earlier versions cannot delete a log whose directory has
//! a subdirectory. Nothing here is synced. The reader of a run checks it, and a bad one is built again.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use chronik_state::ids::{LogId, Offset, TopicId};

use crate::disk::{Disk, OpenMode};

const TEMPORARY: &str = "next.tmp";
/// A larger file goes to the disk piece by piece, so that its writeback does not hold up a commit.
const PIECE_BYTES: usize = 1 << 20;

/// The runs of all partitions of a node. One thread changes them; any thread reads them.
#[derive(Clone)]
pub struct RunFiles {
    disk: Arc<dyn Disk>,
    root: Arc<PathBuf>,
}

impl RunFiles {
    pub(crate) fn new(disk: Arc<dyn Disk>, root: PathBuf) -> Self {
        RunFiles { disk, root: Arc::new(root) }
    }

    /// Returns the logs that have a directory.
    pub fn logs(&self) -> Vec<LogId> {
        self.disk.list(&self.root).unwrap_or_default().iter().filter_map(|name| log_of(name)).collect()
    }

    /// Returns the offsets of a log's runs, in no order. It removes the file of a write that has not ended.
    pub fn list(&self, log: LogId) -> Vec<Range<Offset>> {
        let names = self.disk.list(&self.directory(log)).unwrap_or_default();
        if names.iter().any(|name| name == TEMPORARY) {
            let _ = self.disk.remove(&self.directory(log).join(TEMPORARY));
        }
        names.iter().filter_map(|name| offsets_of(name)).collect()
    }

    /// Returns the size of a run.
    pub fn size_bytes(&self, log: LogId, offsets: &Range<Offset>) -> io::Result<u64> {
        self.disk.open(&self.path(log, offsets), OpenMode::Read)?.length()
    }

    /// Fills `buffer` from `position` on. The file is open only during the call, so an idle partition has no descriptor.
    pub fn read(&self, log: LogId, offsets: &Range<Offset>, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        let count = self.disk.open(&self.path(log, offsets), OpenMode::Read)?.read_at(buffer, position)?;
        if count < buffer.len() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
    }

    /// Stores a run, or replaces the one with these offsets.
    pub fn write(&self, log: LogId, offsets: &Range<Offset>, bytes: &[u8]) -> io::Result<()> {
        let directory = self.directory(log);
        self.disk.create_directory(&directory)?;
        let temporary = directory.join(TEMPORARY);
        let write = || {
            let file = self.disk.open(&temporary, OpenMode::Write)?;
            if file.length()? > 0 {
                file.set_length(0)?;
            }
            for (number, piece) in bytes.chunks(PIECE_BYTES).enumerate() {
                file.write_cached(&[IoSlice::new(piece)], (number * PIECE_BYTES) as u64)?;
                if bytes.len() > PIECE_BYTES {
                    file.start_writeback(u64::MAX);
                }
            }
            self.disk.rename(&temporary, &self.path(log, offsets))
        };
        write().inspect_err(|_| _ = self.disk.remove(&temporary))
    }

    /// Removes a run, if it exists.
    pub fn remove(&self, log: LogId, offsets: &Range<Offset>) -> io::Result<()> {
        unless_missing(self.disk.remove(&self.path(log, offsets)))
    }

    /// Removes the directory of a log, and `search` if that was its last one.
    pub fn remove_all(&self, log: LogId) -> io::Result<()> {
        let directory = self.directory(log);
        for name in self.disk.list(&directory).unwrap_or_default() {
            self.disk.remove(&directory.join(name))?;
        }
        unless_missing(self.disk.remove_directory(&directory))?;
        let _ = self.disk.remove_directory(&self.root);
        Ok(())
    }

    fn directory(&self, log: LogId) -> PathBuf {
        self.root.join(format!("{}-{}", log.topic, log.partition))
    }

    fn path(&self, log: LogId, offsets: &Range<Offset>) -> PathBuf {
        self.directory(log).join(format!("{:020}-{:020}.run", offsets.start, offsets.end))
    }
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn log_of(name: &str) -> Option<LogId> {
    let (topic, partition) = name.split_once('-').filter(|(topic, _)| topic.len() == 32)?;
    let topic = TopicId(u128::from_str_radix(topic, 16).ok()?.to_be_bytes());
    Some(LogId { topic, partition: partition.parse().ok()? })
}

fn offsets_of(name: &str) -> Option<Range<Offset>> {
    let (start, end) = name.strip_suffix(".run")?.split_once('-')?;
    Some(start.parse().ok()?..end.parse().ok()?)
}
