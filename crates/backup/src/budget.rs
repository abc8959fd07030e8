//! Bounds the partitions that a task copies at a time by their memory: a few large ones, or many small ones.

use chronik_tier::backup::{CHUNK_BYTES, Repository};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::options::TransferOptions;

/// A copy holds the chunk that it reads, the one that it writes, and the requests to or from the cluster.
const CHUNKS_PER_COPY: usize = 3;
/// By default, the memory suffices for so many partitions with full chunks.
const LARGE_COPIES: usize = 4;
const KIB: usize = 1 << 10;

pub(super) struct Budget {
    /// The most partitions or chunks at a time.
    pub(super) parallel: usize,
    free_kib: Semaphore,
}

pub(super) type Memory<'a> = Option<SemaphorePermit<'a>>;

impl Budget {
    pub(super) fn new(repository: &Repository, options: &TransferOptions) -> Budget {
        let parallel = options.parallel.map(usize::from);
        let fitting =
            (options.memory_bytes.unwrap_or(usize::MAX) / (CHUNKS_PER_COPY * CHUNK_BYTES)).clamp(1, LARGE_COPIES);
        Budget {
            parallel: parallel.unwrap_or(repository.store.concurrency()),
            free_kib: Semaphore::new(parallel.unwrap_or(fitting) * CHUNKS_PER_COPY * CHUNK_BYTES / KIB),
        }
    }

    /// Waits for the memory to copy a partition that has so many bytes left.
    pub(super) async fn for_copy(&self, bytes: u64) -> Memory<'_> {
        self.reserve(CHUNKS_PER_COPY, bytes).await
    }

    /// Waits for the memory to read one chunk of this size at a time.
    pub(super) async fn for_chunk(&self, bytes: u64) -> Memory<'_> {
        self.reserve(1, bytes).await
    }

    async fn reserve(&self, chunks: usize, bytes: u64) -> Memory<'_> {
        let kib = chunks * bytes.min(CHUNK_BYTES as u64) as usize / KIB;
        self.free_kib.acquire_many(kib as u32).await.ok()
    }
}
