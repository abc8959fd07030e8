//! The codes of a DEFLATE block (RFC 1951, 3.2), as tables that the next bits of a stream are looked up in.

use super::Bits;

/// Bits that the first look into a table takes: more of them cost more for each block than they save.
pub(super) const LITERAL_BITS: usize = 10;
pub(super) const DISTANCE_BITS: usize = 9;
const LENGTH_BITS: usize = 7;

/// Symbols that have a meaning.
const LITERALS: usize = 286;
const DISTANCES: usize = 30;
const LENGTHS: usize = 19;
const END_OF_BLOCK: usize = 256;
const CODE_BITS_MAX: usize = 15;
const MATCH_BYTES_MIN: u32 = 3;
const MATCH_BYTES_MAX: u32 = 258;

/// More than all codes of up to 15 bits need with the codes that go on in tables of their own.
const LITERAL_ENTRIES: usize = 4096;
const DISTANCE_ENTRIES: usize = 1024;

/// The order in which a block's header has the lengths of the codes for lengths.
const LENGTHS_ORDER: [usize; LENGTHS] = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15];

/// The meaning of the next bits of a stream. From its lowest bit on: all bits that it takes (8), a value (16), the bits of its
/// codes (4), its kind (2), and the number of its literals (2). The value is a distance, or two bytes: the first literal, and the
/// second literal or the length of a match. The entry of two symbols is the sum of an entry for each.
#[derive(Clone, Copy, Default)]
pub(super) struct Entry(pub(super) u32);

impl Entry {
    /// A length or a distance, to which the extra bits are added.
    const NUMBER: u32 = 1 << 28;
    /// The value tells the meaning: none, the block's end, or the start of a table in which the code goes on. The bits of a look
    /// into that table stand in place of the code's.
    const SPECIAL: u32 = 1 << 29;
    const LITERAL: u32 = 1 << 30;
    const INVALID: Entry = Entry::new(Self::SPECIAL, 0, 0);
    const END: Entry = Entry::new(Self::SPECIAL, 0, 1);

    #[inline(always)]
    const fn new(kind: u32, extra_bits: u32, value: u32) -> Self {
        Entry(value << 8 | kind | extra_bits)
    }

    #[inline(always)]
    fn with_code(self, bits: usize) -> Self {
        Entry(self.0 + (bits as u32 | (bits as u32) << 24))
    }

    /// Moves a literal into the place of the second symbol, where a length is already.
    #[inline(always)]
    fn as_second(self) -> Self {
        Entry(self.0 & !0xff00 | (self.0 & 0xff00) << 8)
    }

    #[inline(always)]
    pub(super) fn is_number(self) -> bool {
        self.0 & Self::NUMBER != 0
    }

    #[inline(always)]
    fn is_special(self) -> bool {
        self.0 & Self::SPECIAL != 0
    }

    #[inline(always)]
    pub(super) fn is_longer(self) -> bool {
        self.is_special() && self.value() > Self::END.value()
    }

    #[inline(always)]
    pub(super) fn is_end(self) -> bool {
        self.is_special() && self.value() == Self::END.value()
    }

    #[inline(always)]
    pub(super) fn is_only_literals(self) -> bool {
        self.0 & (Self::NUMBER | Self::SPECIAL) == 0
    }

    #[inline(always)]
    pub(super) fn literals(self) -> usize {
        (self.0 / Self::LITERAL) as usize
    }

    #[inline(always)]
    fn code_bits(self) -> u32 {
        self.0 >> 24 & 0xf
    }

    #[inline(always)]
    pub(super) fn value(self) -> usize {
        (self.0 >> 8 & 0xffff) as usize
    }

    /// The length of a match without its extra bits.
    #[inline(always)]
    pub(super) fn length(self) -> usize {
        (self.value() >> 8) + MATCH_BYTES_MIN as usize
    }

    /// The extra bits of a number, out of `bits` that begin with the entry's codes.
    #[inline(always)]
    pub(super) fn extra(self, bits: u64) -> usize {
        ((bits & !(u64::MAX << (self.0 & 63))) >> self.code_bits()) as usize
    }
}

/// One entry for each value of the next bits, then those of longer codes.
pub(super) struct Table<const ENTRIES: usize> {
    pub(super) entries: [Entry; ENTRIES],
}

/// The tables of a block, in one piece of memory.
#[derive(Default)]
pub(super) struct Codes {
    pub(super) literals: Table<LITERAL_ENTRIES>,
    pub(super) distances: Table<DISTANCE_ENTRIES>,
    /// True while the tables hold the format's own codes.
    is_fixed: bool,
    sorted: Sorted,
}

impl<const ENTRIES: usize> Default for Table<ENTRIES> {
    fn default() -> Self {
        Table { entries: [Entry::default(); ENTRIES] }
    }
}

impl<const ENTRIES: usize> Table<ENTRIES> {
    /// The entry of a code that is longer than the `known` bits of the first look.
    #[inline(always)]
    pub(super) fn longer(&self, entry: Entry, next_bits: u64, known: usize) -> Entry {
        let more = next_bits >> known & ((1 << entry.code_bits()) - 1);
        self.entries.get(entry.value() + more as usize).copied().unwrap_or(Entry::INVALID)
    }

    /// Fills the table for the codes, of which the first look takes `known` bits. The table grows bit by bit: a copy of its
    /// first half repeats all shorter codes, so each code is written once.
    #[inline]
    fn fill(&mut self, sorted: &Sorted, known: usize, with_pairs: bool) -> Option<()> {
        self.entries[0] = Entry::INVALID;
        for length in 1..=known {
            let half = 1 << (length - 1);
            self.entries.copy_within(..half, half);
            for symbol in sorted.of(length) {
                self.entries[symbol.code as usize % ENTRIES] = symbol.entry;
            }
            if with_pairs {
                self.add_pairs(sorted, length);
            }
        }
        self.add_longer(sorted, known)
    }

    /// Adds the entries of a literal followed by a literal or a length, whose codes have `length` bits together.
    #[inline]
    fn add_pairs(&mut self, sorted: &Sorted, length: usize) {
        for first_bits in 1..length {
            let literals = &sorted.of(first_bits)[..sorted.literals[first_bits]];
            if literals.is_empty() {
                continue;
            }
            for second in sorted.of(length - first_bits) {
                if second.entry.is_special() {
                    continue;
                }
                let (code, entry) = (second.code << first_bits, second.entry.as_second());
                for first in literals {
                    self.entries[(first.code | code) as usize % ENTRIES] = Entry(first.entry.0 + entry.0);
                }
            }
        }
    }

    /// Adds the tables of codes with more than `known` bits.
    #[inline]
    fn add_longer(&mut self, sorted: &Sorted, known: usize) -> Option<()> {
        let mut left = sorted.counts;
        let (mut open, mut start, mut bits) = (None, 0, known);
        for length in known + 1..=CODE_BITS_MAX {
            for symbol in sorted.of(length) {
                let first = symbol.code as usize & ((1 << known) - 1);
                if open != Some(first) {
                    (open, start, bits) = (Some(first), start + (1 << bits), longer_bits(&left, length, known));
                    self.entries[first] = Entry::new(Entry::SPECIAL | (bits as u32) << 24, 0, start as u32);
                }
                let mut at = symbol.code as usize >> known;
                while at < 1 << bits {
                    *self.entries.get_mut(start + at)? = symbol.entry;
                    at += 1 << (length - known);
                }
                left[length] -= 1;
            }
        }
        Some(())
    }
}

#[derive(Clone, Copy, Default)]
struct Symbol {
    /// The code as it stands in the stream, with its first bit lowest.
    code: u32,
    entry: Entry,
}

/// Symbols in the order of their codes: by length, literals first. Codes with the same first bits come one after another.
struct Sorted {
    symbols: [[Symbol; LITERALS + 2]; CODE_BITS_MAX + 1],
    /// The number of symbols of each length, and of the literals among them.
    counts: [usize; CODE_BITS_MAX + 1],
    literals: [usize; CODE_BITS_MAX + 1],
}

impl Default for Sorted {
    fn default() -> Self {
        Sorted { symbols: [[Symbol::default(); _]; _], counts: [0; _], literals: [0; _] }
    }
}

impl Sorted {
    #[inline(always)]
    fn of(&self, length: usize) -> &[Symbol] {
        &self.symbols[length][..self.counts[length]]
    }

    /// Assigns codes of these lengths. None if they are no codes: too many for their lengths, or too few, where there is more than
    /// a single one of one bit.
    fn assign(&mut self, lengths: &[u8], meanings: &[Entry]) -> Option<&Self> {
        self.counts = [0; _];
        for symbol in 0..lengths.len() {
            let length = usize::from(lengths[symbol]);
            if length > 0 {
                self.symbols[length][self.counts[length]].entry = meanings[symbol].with_code(length);
                self.counts[length] += 1;
            }
        }
        let mut code = 0_u32;
        for length in 1..=CODE_BITS_MAX {
            let mut literals = 0;
            for symbol in &mut self.symbols[length][..self.counts[length]] {
                symbol.code = u32::from((code as u16).reverse_bits());
                code += 1 << (u16::BITS as usize - length);
                literals += symbol.entry.literals();
            }
            self.literals[length] = literals;
        }
        let is_complete = code == 1 << u16::BITS;
        let is_single = code == 1 << (u16::BITS - 1) && self.counts[1] == 1;
        (is_complete || is_single || code == 0).then_some(self)
    }
}

/// How many bits the codes take behind their first `known`, from the next one of `length` on, that share these: `left` are to come.
fn longer_bits(left: &[usize; CODE_BITS_MAX + 1], length: usize, known: usize) -> usize {
    let mut bits = length - known;
    let mut room = 1_usize << bits;
    while known + bits < CODE_BITS_MAX && room > left[known + bits] {
        room = 2 * (room - left[known + bits]);
        bits += 1;
    }
    bits
}

impl Codes {
    /// The codes that the format itself defines.
    pub(super) fn set_fixed(&mut self) -> &Self {
        if self.is_fixed {
            return self;
        }
        let mut lengths = [8; LITERALS + 2];
        lengths[144..256].fill(9);
        lengths[256..280].fill(7);
        self.fill(&lengths, &[5; DISTANCES + 2]).expect("the format's own codes are complete");
        self.is_fixed = true;
        self
    }

    /// Reads the codes that a block begins with. None if zlib would refuse them.
    pub(super) fn read(&mut self, bits: &mut Bits<'_>) -> Option<&Self> {
        let (literals, distances, length_codes) = (257 + bits.take(5), 1 + bits.take(5), 4 + bits.take(4));
        if literals > LITERALS || distances > DISTANCES {
            return None;
        }
        let mut lengths = [0; LENGTHS];
        for place in &LENGTHS_ORDER[..length_codes] {
            bits.refill();
            lengths[*place] = bits.take(3) as u8;
        }
        let taken = |length: &u8| if *length == 0 { 0 } else { 1 << (LENGTH_BITS - usize::from(*length)) };
        if lengths.iter().map(taken).sum::<usize>() != 1 << LENGTH_BITS {
            return None;
        }
        let mut table = Table::<{ 1 << LENGTH_BITS }>::default();
        table.fill(self.sorted.assign(&lengths, &LENGTH_MEANINGS)?, LENGTH_BITS, false)?;
        let mut lengths = [0; LITERALS + DISTANCES];
        let lengths = &mut lengths[..literals + distances];
        let mut at = 0;
        while at < lengths.len() {
            bits.refill();
            let entry = table.entries[bits.peek(LENGTH_BITS)];
            bits.skip(entry.0);
            let (length, count) = match entry.value() {
                16 => (lengths[at.checked_sub(1)?], 3 + bits.take(2)),
                17 => (0, 3 + bits.take(3)),
                18 => (0, 11 + bits.take(7)),
                length => {
                    lengths[at] = length as u8;
                    at += 1;
                    continue;
                }
            };
            lengths.get_mut(at..at + count)?.fill(length);
            at += count;
        }
        let (literals, distances) = lengths.split_at(literals);
        if bits.is_overdrawn() || literals[END_OF_BLOCK] == 0 {
            return None;
        }
        self.fill(literals, distances)?;
        Some(self)
    }

    fn fill(&mut self, literals: &[u8], distances: &[u8]) -> Option<()> {
        self.is_fixed = false;
        self.literals.fill(self.sorted.assign(literals, &MEANINGS)?, LITERAL_BITS, true)?;
        self.distances.fill(self.sorted.assign(distances, &DISTANCE_MEANINGS)?, DISTANCE_BITS, false)
    }
}

/// Literals, the block's end, and the lengths of matches. The last two symbols have no meaning.
const MEANINGS: [Entry; LITERALS + 2] = {
    let mut meanings = [Entry::INVALID; LITERALS + 2];
    let mut symbol = 0;
    while symbol < END_OF_BLOCK {
        meanings[symbol] = Entry::new(Entry::LITERAL, 0, symbol as u32);
        symbol += 1;
    }
    meanings[END_OF_BLOCK] = Entry::END;
    let (mut base, mut index) = (0, 0);
    while index < 28 {
        let extra_bits = if index < 8 { 0 } else { index as u32 / 4 - 1 };
        meanings[END_OF_BLOCK + 1 + index] = Entry::new(Entry::NUMBER, extra_bits, base << 8);
        base += 1 << extra_bits;
        index += 1;
    }
    meanings[LITERALS - 1] = Entry::new(Entry::NUMBER, 0, (MATCH_BYTES_MAX - MATCH_BYTES_MIN) << 8);
    meanings
};

const DISTANCE_MEANINGS: [Entry; DISTANCES + 2] = {
    let mut meanings = [Entry::INVALID; DISTANCES + 2];
    let (mut base, mut symbol) = (1, 0);
    while symbol < DISTANCES {
        let extra_bits = if symbol < 4 { 0 } else { symbol as u32 / 2 - 1 };
        meanings[symbol] = Entry::new(Entry::NUMBER, extra_bits, base);
        base += 1 << extra_bits;
        symbol += 1;
    }
    meanings
};

const LENGTH_MEANINGS: [Entry; LENGTHS] = {
    let mut meanings = [Entry::INVALID; LENGTHS];
    let mut symbol = 0;
    while symbol < LENGTHS {
        meanings[symbol] = Entry::new(Entry::NUMBER, 0, symbol as u32);
        symbol += 1;
    }
    meanings
};
