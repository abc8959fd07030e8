//! The code of a bucket: the terms whose hashes begin with the same bits, each with its blocks.

use super::bits::{BitReader, BitWriter};

/// A term in a block: the hash in the upper half, and the number of the block in the lower.
pub(super) type Posting = u64;

pub(super) fn posting(hash: u32, block: u32) -> Posting {
    u64::from(hash) << 32 | u64::from(block)
}

/// Returns the number of distinct hashes of sorted postings.
pub(super) fn count_terms(postings: &[Posting]) -> u64 {
    let changes =
        postings.iter().zip(postings.iter().skip(1)).map(|(left, right)| u64::from(left >> 32 != right >> 32));
    changes.sum::<u64>() + u64::from(!postings.is_empty())
}

/// The parameters of the code, from the header of a run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Code {
    /// How many of the highest bits of a hash are stored: 8 to 32.
    pub(super) hash_bits: u32,
    /// How many of them choose the bucket.
    pub(super) bucket_bits: u32,
    pub(super) blocks: u32,
}

impl Code {
    /// Returns the hash without the bits that are not stored.
    pub(super) fn cut(self, hash: u32) -> u32 {
        hash & u32::MAX << (32 - self.hash_bits)
    }

    pub(super) fn bucket_of(self, hash: u32) -> u32 {
        (u64::from(hash) >> (32 - self.bucket_bits)) as u32
    }

    /// Appends the bucket with these postings, which are cut, sorted and distinct. Returns the number of its terms.
    pub(super) fn write(self, postings: &[Posting], out: &mut Vec<u8>) -> u64 {
        let count = count_terms(postings);
        let mut writer = BitWriter::new(out);
        writer.gamma(count + 1);
        let hash_shift = shift_for(self.span(), count);
        let mut lowest = 0;
        for term in postings.chunk_by(|left, right| left >> 32 == right >> 32) {
            let hash = (term[0] >> (64 - self.hash_bits)) & (self.span() - 1);
            writer.rice(hash - lowest, hash_shift);
            lowest = hash + 1;
            writer.gamma(term.len() as u64);
            if let [only] = term {
                writer.bits(*only, self.block_bits());
                continue;
            }
            let (block_shift, mut lowest_block) = (shift_for(self.blocks.into(), term.len() as u64), 0);
            for block in term.iter().map(|&posting| u64::from(posting as u32)) {
                writer.rice(block - lowest_block, block_shift);
                lowest_block = block + 1;
            }
        }
        writer.finish();
        count
    }

    /// Visits the hash and block of each posting in order, up to the hash `last`. Returns `None` if the code is wrong.
    #[inline]
    pub(super) fn read(self, bucket: u32, bytes: &[u8], last: u32, mut visit: impl FnMut(u32, u32)) -> Option<()> {
        let mut reader = BitReader::new(bytes);
        let count = reader.gamma()? - 1;
        let hash_shift = shift_for(self.span(), count);
        let valid = |block: u64| u32::try_from(block).ok().filter(|&block| block < self.blocks);
        let mut lowest = 0_u64;
        for _ in 0..count {
            let within = lowest.checked_add(reader.rice(hash_shift)?).filter(|&within| within < self.span())?;
            lowest = within + 1;
            let hash = ((u64::from(bucket) * self.span() + within) << (32 - self.hash_bits)) as u32;
            if hash > last {
                break;
            }
            let blocks = reader.gamma()?;
            if blocks == 1 {
                visit(hash, valid(reader.bits(self.block_bits())?)?);
                continue;
            }
            let (block_shift, mut lowest_block) = (shift_for(self.blocks.into(), blocks), 0_u64);
            for _ in 0..blocks {
                let block = valid(lowest_block.checked_add(reader.rice(block_shift)?)?)?;
                visit(hash, block);
                lowest_block = u64::from(block) + 1;
            }
        }
        Some(())
    }

    /// The number of hashes that belong to one bucket.
    fn span(self) -> u64 {
        1 << (self.hash_bits - self.bucket_bits)
    }

    fn block_bits(self) -> u32 {
        u32::BITS - self.blocks.saturating_sub(1).leading_zeros()
    }
}

/// The Rice parameter for `count` values that are spread over `span`.
fn shift_for(span: u64, count: u64) -> u32 {
    (span / count.max(1)).max(1).ilog2()
}
