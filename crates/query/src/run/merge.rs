//! Joins neighbouring runs into one, without reading a record.

use std::ops::Range;

use super::build::RunOptions;
use super::layout::{COLUMNS_MAX, RunError, RunInfo};
use super::read::{BucketReader, Run};
use super::write::{Buckets, Column, Contents, NO_NUMBERS, widen};

const MERGE_WIDTH: usize = 4;
/// The records of a merged run.
const MERGED_BYTES_MAX: u64 = 1 << 30;

/// Returns the indices of runs to merge next, if there are any. `runs` are those of one partition, in order.
///
/// Four neighbours are merged if the largest has at most two thirds of their records. So a record's terms are rewritten
/// a logarithmic number of times.
pub fn runs_to_merge(runs: &[&RunInfo]) -> Option<Range<usize>> {
    let candidates = runs.windows(MERGE_WIDTH).enumerate().filter_map(|(start, group)| {
        // Tiny runs count as equal: merging them is cheap.
        let sizes = group.iter().map(|info| info.record_bytes.clamp(64 << 10, MERGED_BYTES_MAX));
        let (sum, largest) = (sizes.clone().sum::<u64>(), sizes.max()?);
        (are_neighbours(group) && sum <= MERGED_BYTES_MAX && 3 * largest <= 2 * sum).then_some((sum, start))
    });
    candidates.min().map(|(_, start)| start..start + MERGE_WIDTH)
}

/// Returns the file of the run that replaces `runs`. Small neighbouring blocks become one.
///
/// It holds the new file in memory, and 256 KiB of each run.
///
/// # Errors
///
/// A run is unreadable or damaged ([`Run::verify`] tells which), or the runs do not continue each other.
pub fn merge_runs(runs: &[&Run], options: RunOptions) -> Result<Vec<u8>, RunError> {
    let infos: Vec<&RunInfo> = runs.iter().map(|run| run.info()).collect();
    let (Some(first), Some(last), true) = (infos.first(), infos.last(), are_neighbours(&infos)) else {
        return Err(RunError::Mismatch("the runs to merge are not neighbours in one partition"));
    };
    let mut contents = Contents::new(first.owner, first.offsets.start..last.offsets.end, last.last_epoch);
    let mut new_numbers = Vec::new();
    for run in runs {
        contents.fields.merge(&run.fields()?);
        new_numbers.push(append_blocks(&mut contents, run, options)?);
    }
    merge_columns(&mut contents, runs, &new_numbers)?;
    let hash_bits = infos.iter().map(|info| info.hash_bits).fold(32, u32::min);
    // A term takes at least two bits.
    let terms = runs.iter().map(|run| run.info().terms.min(4 * run.size_bytes())).sum();
    contents.write(hash_bits, terms, |buckets| merge_terms(runs, &new_numbers, buckets))
}

fn are_neighbours(runs: &[&RunInfo]) -> bool {
    runs.windows(2).all(|pair| pair[0].owner == pair[1].owner && pair[0].offsets.end == pair[1].offsets.start)
}

/// Returns the new number of each block of `run`.
fn append_blocks(contents: &mut Contents, run: &Run, options: RunOptions) -> Result<Vec<u32>, RunError> {
    let mut new_numbers = Vec::new();
    for (old_number, block) in (0..).zip(run.blocks()?) {
        match contents.blocks.last_mut() {
            Some(last) if last.bytes < options.block_bytes => last.absorb(&block),
            _ => contents.blocks.push(block),
        }
        let number = contents.blocks.len() as u32 - 1;
        new_numbers.push(number);
        if run.always_read.contains(old_number) {
            contents.always_read.push(number);
        }
    }
    Ok(new_numbers)
}

/// Keeps the columns whose numbers are known in every run.
fn merge_columns(contents: &mut Contents, runs: &[&Run], new_numbers: &[Vec<u32>]) -> Result<(), RunError> {
    contents.lacks_columns = runs.iter().any(|run| run.lacks_columns);
    for path in runs.iter().flat_map(|run| &run.columns) {
        if contents.columns.iter().any(|column| column.path == *path) {
            continue;
        }
        if contents.columns.len() == COLUMNS_MAX
            || runs.iter().any(|run| run.lacks_columns && run.column_of(path).is_none())
        {
            contents.lacks_columns = true;
            continue;
        }
        let mut extremes = vec![NO_NUMBERS; contents.blocks.len()];
        for (run, numbers) in runs.iter().zip(new_numbers) {
            let Some(column) = run.column_of(path) else { continue };
            for (old, &number) in run.column(column, &mut 0)?.into_iter().zip(numbers) {
                widen(&mut extremes[number as usize], old);
            }
        }
        contents.columns.push(Column { path: path.clone(), extremes });
    }
    Ok(())
}

fn merge_terms(runs: &[&Run], new_numbers: &[Vec<u32>], buckets: &mut Buckets) -> Result<(), RunError> {
    let mut inputs: Vec<Postings<'_>> = runs
        .iter()
        .map(|run| Postings { run, reader: BucketReader::sequential(), next_bucket: 0, loaded: Vec::new(), taken: 0 })
        .collect();
    for last in buckets.last_hashes() {
        for (input, numbers) in inputs.iter_mut().zip(new_numbers) {
            input.take_until(last, |hash, block| buckets.add(hash, numbers[block as usize]))?;
        }
    }
    Ok(())
}

/// The hashes and blocks of a run, in order.
struct Postings<'a> {
    run: &'a Run,
    reader: BucketReader,
    next_bucket: u32,
    loaded: Vec<(u32, u32)>,
    taken: usize,
}

impl Postings<'_> {
    /// Visits the next postings, up to the hash `last`.
    fn take_until(&mut self, last: u32, mut visit: impl FnMut(u32, u32)) -> Result<(), RunError> {
        loop {
            let rest = &self.loaded[self.taken..];
            let count = rest.partition_point(|(hash, _)| *hash <= last);
            rest[..count].iter().for_each(|&(hash, block)| visit(hash, block));
            self.taken += count;
            if self.taken < self.loaded.len() || self.next_bucket == 1 << self.run.header.bucket_bits {
                return Ok(());
            }
            self.loaded.clear();
            self.taken = 0;
            let load = |hash, block| self.loaded.push((hash, block));
            self.run.bucket(&mut self.reader, self.next_bucket, u32::MAX, &mut 0, load)?;
            self.next_bucket += 1;
        }
    }
}
