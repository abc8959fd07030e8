//! Divides the memory of tables. It does not depend on their number, because only a table in its turn has buffers.

use chronik_runtime::config::Config;
use chronik_runtime::config::memory::MemoryConfig;

const FILE_BYTES_MIN: usize = 1 << 20;
const FILE_BYTES_MAX: usize = 64 << 20;
const FETCH_BYTES_MAX: usize = 4 << 20;
/// Also the smallest node reads the largest value that gets columns, with its key and headers.
const RECORD_BYTES_MIN: usize = 10 << 20;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    pub(crate) total_bytes: usize,
    /// The keys of all upsert tables.
    pub(crate) key_bytes: usize,
    /// A turn has the file that it writes, one that it reads or has finished, and their decoded rows.
    pub(crate) file_bytes: usize,
    pub(crate) fetch_bytes: usize,
    /// One decompressed record. It is copied about three times on its way into a file.
    pub(crate) record_bytes: usize,
}

impl Budget {
    pub(crate) fn of(config: &Config) -> Budget {
        let share = MemoryConfig { has_tables: true, ..config.memory }.shares().table_bytes;
        let total_bytes = config.tables.memory_bytes.map_or(share, |bytes| bytes as usize);
        let turn_bytes = total_bytes / 2 / config.tables.threads;
        let file_bytes = (turn_bytes / 4).clamp(FILE_BYTES_MIN, FILE_BYTES_MAX);
        Budget {
            total_bytes,
            key_bytes: total_bytes / 2,
            file_bytes,
            fetch_bytes: (file_bytes / 4).min(FETCH_BYTES_MAX),
            record_bytes: (turn_bytes / 8).clamp(RECORD_BYTES_MIN, FILE_BYTES_MAX),
        }
    }
}
