//! A set of the blocks of a run.

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BlockSet {
    words: Vec<u64>,
}

impl BlockSet {
    pub(super) fn none_of(blocks: u32) -> Self {
        Self { words: vec![0; blocks.div_ceil(64) as usize] }
    }

    pub(super) fn all_of(blocks: u32) -> Self {
        let word = |index: u32| u64::MAX >> (64 - (blocks - 64 * index).min(64));
        Self { words: (0..blocks.div_ceil(64)).map(word).collect() }
    }

    pub(super) fn insert(&mut self, block: u32) {
        self.words[block as usize / 64] |= 1 << (block % 64);
    }

    pub(super) fn contains(&self, block: u32) -> bool {
        self.words[block as usize / 64] >> (block % 64) & 1 == 1
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.words.iter().all(|&word| word == 0)
    }

    pub(crate) fn len(&self) -> u64 {
        self.words.iter().map(|word| u64::from(word.count_ones())).sum()
    }

    pub(super) fn intersect(&mut self, other: &Self) {
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word &= other);
    }

    pub(super) fn unite(&mut self, other: &Self) {
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word |= other);
    }

    /// Returns the highest or the lowest block.
    pub(crate) fn end(&self, highest: bool) -> Option<u32> {
        let mut words = self.words.iter();
        let index = if highest { words.rposition(|&word| word != 0) } else { words.position(|&word| word != 0) }?;
        let word = self.words[index];
        Some(64 * index as u32 + if highest { word.ilog2() } else { word.trailing_zeros() })
    }

    pub(crate) fn remove(&mut self, block: u32) {
        self.words[block as usize / 64] &= !(1 << (block % 64));
    }
}
