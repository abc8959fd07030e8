//! Rice and Elias gamma codes. The first bit of a stream is the lowest bit of its first byte.

pub(super) struct BitWriter<'a> {
    out: &'a mut Vec<u8>,
    pending: u64,
    /// Below 32 between calls.
    pending_bits: u32,
}

impl<'a> BitWriter<'a> {
    pub(super) fn new(out: &'a mut Vec<u8>) -> Self {
        Self { out, pending: 0, pending_bits: 0 }
    }

    /// Writes the lowest `count` bits of `value`, at most 32.
    #[inline(always)]
    pub(super) fn bits(&mut self, value: u64, count: u32) {
        self.pending |= (value & mask(count)) << self.pending_bits;
        self.pending_bits += count;
        if self.pending_bits >= 32 {
            self.out.extend_from_slice(&(self.pending as u32).to_le_bytes());
            self.pending >>= 32;
            self.pending_bits -= 32;
        }
    }

    /// Writes `value >> shift` as that many zeros and a one, and then the lowest `shift` bits.
    #[inline(always)]
    pub(super) fn rice(&mut self, value: u64, shift: u32) {
        self.unary(value >> shift);
        self.bits(value, shift);
    }

    /// Writes a value from 1 to below 2^33: the position of its highest bit in unary, and then the bits below it.
    #[inline(always)]
    pub(super) fn gamma(&mut self, value: u64) {
        self.unary(value.ilog2().into());
        self.bits(value, value.ilog2());
    }

    #[inline(always)]
    fn unary(&mut self, mut zeros: u64) {
        while zeros >= 32 {
            self.bits(0, 32);
            zeros -= 32;
        }
        self.bits(1 << zeros, zeros as u32 + 1);
    }

    /// Fills the last byte with zeros.
    pub(super) fn finish(self) {
        self.out.extend_from_slice(&self.pending.to_le_bytes()[..self.pending_bits.div_ceil(8) as usize]);
    }
}

/// Each method returns `None` where the stream ends or is not such a code.
pub(super) struct BitReader<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl<'a> BitReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, position: 0 }
    }

    #[inline(always)]
    pub(super) fn bits(&mut self, count: u32) -> Option<u64> {
        let value = self.peek() & mask(count);
        self.advance(count).map(|()| value)
    }

    #[inline(always)]
    pub(super) fn rice(&mut self, shift: u32) -> Option<u64> {
        self.unary()?.checked_mul(1 << shift)?.checked_add(self.bits(shift)?)
    }

    #[inline(always)]
    pub(super) fn gamma(&mut self) -> Option<u64> {
        let count = u32::try_from(self.unary()?).ok().filter(|&count| count <= 32)?;
        Some(1 << count | self.bits(count)?)
    }

    #[inline(always)]
    fn unary(&mut self) -> Option<u64> {
        let mut zeros = 0;
        loop {
            let found = (self.peek() as u32).trailing_zeros();
            zeros += u64::from(found);
            if found < 32 {
                return self.advance(found + 1).map(|()| zeros);
            }
            self.advance(32)?;
        }
    }

    /// Returns at least the next 32 bits, with zeros after the end.
    #[inline(always)]
    fn peek(&self) -> u64 {
        let rest = self.bytes.get(self.position / 8..).unwrap_or_default();
        let word = match rest.first_chunk() {
            Some(chunk) => u64::from_le_bytes(*chunk),
            None => rest.iter().rev().fold(0, |word, &byte| word << 8 | u64::from(byte)),
        };
        word >> (self.position % 8)
    }

    #[inline(always)]
    fn advance(&mut self, count: u32) -> Option<()> {
        self.position += count as usize;
        (self.position <= self.bytes.len() * 8).then_some(())
    }
}

#[inline(always)]
fn mask(count: u32) -> u64 {
    (1 << count) - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_and_no_more() {
        let values = [(0, 0), (31, 0), (32, 0), (1000, 1), (u64::from(u32::MAX), 32), (u64::from(u32::MAX), 27)];
        let mut bytes = Vec::new();
        let mut writer = BitWriter::new(&mut bytes);
        for (value, shift) in values {
            writer.rice(value, shift);
            writer.gamma(value + 1);
        }
        writer.finish();
        let mut reader = BitReader::new(&bytes);
        for (value, shift) in values {
            assert_eq!((reader.rice(shift), reader.gamma()), (Some(value), Some(value + 1)));
        }
        assert_eq!(reader.gamma(), None);
    }
}
