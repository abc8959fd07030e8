//! The search index. An input is the file of a run. It is read as it is, and again with correct checksums.

use std::ops::Range;
use std::sync::Arc;

use chronik_query::{Order, Query, Request, Run, RunOptions, merge_runs};

use crate::memory::Limits;
use crate::queries::{Log, NOW_MS};

/// Two bits of a bucket may be a posting of 8 bytes, and a merge holds it several times.
pub const LIMITS: Limits = Limits { fixed_bytes: 8 << 20, bytes_per_byte: 1 << 10 };

const HEADER_BYTES: usize = 116;
/// The bytes of the header that depend on the compiler's Unicode tables.
const WORD_RULE: Range<usize> = 12..16;
const PAGE_BLOCKS: usize = 64;
/// An input describes the records before this offset, and an intact run the others.
const SPLIT_OFFSET: i64 = 70;
const END_OFFSET: i64 = 72;
const QUERIES: [&str; 3] = ["card", "amount:>60 OR key:k3", "timestamp:>-1s absent:*"];

/// Opens, verifies, merges and searches the run.
///
/// # Panics
/// If a merge returns a damaged run, or a search returns a hit twice or one that a scan does not find.
pub fn run(bytes: &[u8]) {
    let log = log();
    let next = log.run_file(SPLIT_OFFSET..END_OFFSET, RunOptions::default());
    let mut sealed = bytes.to_vec();
    if let Some(rule) = sealed.get_mut(WORD_RULE) {
        rule.copy_from_slice(&next[WORD_RULE]);
    }
    let _ = seal(&mut sealed);
    let next = Run::open(Box::new(next)).expect("a run that was just built");
    for file in [bytes.to_vec(), sealed] {
        if let Ok(run) = Run::open(Box::new(file)) {
            check(&log, run, &next);
        }
    }
}

/// Returns runs with one block and with two pages of blocks, each with few and with all bits of the hashes.
pub fn seeds() -> Vec<(String, Vec<u8>)> {
    let seed = |(block_bytes, hash_bits)| {
        let file = log().run_file(0..SPLIT_OFFSET, RunOptions { block_bytes, hash_bits });
        let mut sealed = file.clone();
        assert!(seal(&mut sealed).is_some() && sealed == file, "the checksums are those of format.md");
        (format!("blocks_of_{block_bytes}_with_{hash_bits}_bits"), file)
    };
    [(1, 8), (1, 32), (64 << 10, 8), (64 << 10, 32)].map(seed).into()
}

fn log() -> Log {
    let note = |offset: i64| if offset % 7 == 0 { "card declined" } else { "paid" };
    let value = |offset| format!(r#"{{"id":"order-{offset}","amount":{offset},"note":"{}"}}"#, note(offset));
    let values: Vec<String> = (0..END_OFFSET).map(value).collect();
    Log::of(values.iter().map(String::as_bytes))
}

fn check(log: &Log, run: Run, next: &Run) {
    drop(run.verify());
    for group in [&[&run][..], &[&run, next]] {
        if let Ok(merged) = merge_runs(group, RunOptions::default()) {
            Run::open(Box::new(merged)).and_then(|merged| merged.verify()).expect("a merge returns an intact run");
        }
    }
    let indexed = log.with_runs(vec![Arc::new(run)]);
    for (text, order) in QUERIES.into_iter().zip([Order::Newest, Order::Oldest].into_iter().cycle()) {
        let query = Query::parse(text, NOW_MS).expect("a valid query");
        let request = Request { order, limit: END_OFFSET as usize, ..Request::new(query) };
        let (scanned, hits) = (log.answer(&request).hits, indexed.answer(&request).hits);
        assert!(hits.iter().all(|hit| scanned.contains(hit)), "the index has added a hit");
        assert!(hits.windows(2).all(|pair| pair[0] != pair[1]), "the index has repeated a hit");
    }
}

/// Writes the checksums that `docs/format.md` describes. Returns `None` at the first section that the file does not contain.
fn seal(file: &mut [u8]) -> Option<()> {
    let int = |file: &[u8], at: usize| Some(u32::from_le_bytes(*file.get(at..)?.first_chunk()?) as usize);
    let seed = crc32c::crc32c(file.get(..HEADER_BYTES - 4)?);
    file.get_mut(HEADER_BYTES - 4..HEADER_BYTES)?.copy_from_slice(&seed.to_le_bytes());
    let seal_section = |file: &mut [u8], number: u64, section: Range<usize>| {
        let (contents, checksum) = file.get_mut(section)?.split_last_chunk_mut()?;
        *checksum = crc32c::crc32c_append(crc32c::crc32c_append(seed, &number.to_le_bytes()), contents).to_le_bytes();
        Some(())
    };
    let (blocks, columns, buckets) = (int(file, 92)?, int(file, 96)?, 1_usize.checked_shl(file[11].into())?);
    let pages = (0..blocks).step_by(PAGE_BLOCKS).map(|first| 40 * (blocks - first).min(PAGE_BLOCKS) + 4);
    let sizes = [int(file, 100)?, int(file, 104)?].into_iter().chain(pages);
    let mut at = HEADER_BYTES;
    for size in sizes.chain(std::iter::repeat_n(16 * blocks + 4, columns)) {
        seal_section(file, !(at as u64), at..at + size)?;
        at += size;
    }
    let first = buckets.checked_mul(4)?.checked_add(at + 4).filter(|first| *first <= file.len())?;
    for bucket in 0..buckets {
        let section = first + int(file, at + 4 * bucket)?..first + int(file, at + 4 * bucket + 4)?;
        seal_section(file, bucket as u64, section)?;
    }
    Some(())
}
