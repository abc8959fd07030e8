//! Packs the slices of one entry into parts, and uploads the full ones while the next are fetched.

use std::sync::atomic::Ordering;

use chronik_state::backup::writer::Writer;
use chronik_tier::StoreError;
use chronik_tier::backup::CHUNK_BYTES;
use chronik_tier::backup::journal::{PartName, Slice, push_slice};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};

use super::context::Context;

const UPLOADS_MAX: usize = 4;
/// Beside the uploads: the part that is filled, and the responses to fetches with their copies.
const OTHER_BUFFERS: usize = 3;
const PART_BYTES_MIN: usize = 1 << 20;
/// An entry ends here, so that a failure during a long backlog costs little.
const PARTS_MAX: usize = 64;

pub(super) struct Parts<'a> {
    context: &'a Context<'a>,
    writer: &'a mut Writer,
    number: u64,
    pub(super) part_bytes: usize,
    open: Vec<u8>,
    names: Vec<PartName>,
    uploads: FuturesUnordered<LocalBoxFuture<'a, Result<(), StoreError>>>,
}

impl<'a> Parts<'a> {
    pub(super) fn new(context: &'a Context<'a>, writer: &'a mut Writer, number: u64) -> Parts<'a> {
        let part_bytes =
            (context.options.memory_bytes / 2 / (UPLOADS_MAX + OTHER_BUFFERS)).clamp(PART_BYTES_MIN, CHUNK_BYTES);
        Parts {
            context,
            writer,
            number,
            part_bytes,
            open: Vec::new(),
            names: Vec::new(),
            uploads: FuturesUnordered::new(),
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.names.len() >= PARTS_MAX
    }

    /// Only a slice that is larger than a part makes a larger one.
    pub(super) async fn push(&mut self, slice: Slice<'_>) -> Result<(), StoreError> {
        if !self.open.is_empty() && self.open.len() + slice.batches.len() > self.part_bytes {
            if self.uploads.len() == UPLOADS_MAX {
                self.wait_for_upload().await?;
            }
            let part = std::mem::replace(&mut self.open, Vec::with_capacity(self.part_bytes));
            let (name, number, journal) = (PartName::of(&part), self.number, &self.context.chain.journal);
            self.names.push(name.clone());
            self.writer.on_part_sent();
            self.uploads.push(Box::pin(async move { journal.write_part(number, &name, part.into()).await }));
        }
        push_slice(&mut self.open, slice);
        self.context
            .monitor
            .buffered_bytes
            .store(self.uploads.len() * self.part_bytes + self.open.len(), Ordering::Relaxed);
        Ok(())
    }

    /// Lets the uploads go on during `work`.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> Result<T, StoreError> {
        let mut work = std::pin::pin!(work);
        loop {
            let is_uploading = !self.uploads.is_empty();
            tokio::select! {
                uploaded = self.wait_for_upload(), if is_uploading => uploaded?,
                result = &mut work => return Ok(result),
            }
        }
    }

    /// Returns the names of the stored parts, and the last part.
    pub(super) async fn finish(mut self) -> Result<(Vec<PartName>, Vec<u8>), StoreError> {
        while !self.writer.may_write_entry() {
            self.wait_for_upload().await?;
        }
        Ok((std::mem::take(&mut self.names), std::mem::take(&mut self.open)))
    }

    async fn wait_for_upload(&mut self) -> Result<(), StoreError> {
        self.uploads.next().await.expect("an upload runs").map(|()| self.writer.on_part_stored())
    }
}

impl Drop for Parts<'_> {
    fn drop(&mut self) {
        self.context.monitor.buffered_bytes.store(0, Ordering::Relaxed);
    }
}
