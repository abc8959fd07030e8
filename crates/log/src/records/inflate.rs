//! Decompresses DEFLATE streams (RFC 1951) that lie in memory as a whole, in pieces of bounded size.
//!
//! It accepts what zlib accepts, which Java's clients read with, and nothing else. Libraries that are as fast accept streams
//! with symbols that have no meaning; those that refuse them take twice as long. The speed comes from three things: one look into
//! a table gives up to two symbols, the next look does not wait for the copy of a match, and positions need no check.
//!
//! The loop over symbols copies arrays, not slices: without link-time optimisation `copy_from_slice` can remain a call.

use std::ops::ControlFlow;

use super::reader::RecordError;
use super::unpack::Step;
use processor::decode;
use table::{Codes, DISTANCE_BITS, Entry, LITERAL_BITS};

mod processor;
mod table;
#[cfg(test)]
mod tests;

/// How far back a match reaches.
const WINDOW_BYTES: usize = 32 << 10;
/// Where decompressed bytes lie: those that matches may refer to, then those that are not handed on yet.
const ROOM_BYTES: usize = 128 << 10;
/// Matches are copied in steps of this size, the last of which may write beyond the match.
const STEP_BYTES: usize = 32;
/// Entries that one refill has the bits for, with the five extra bits of a length and the first look for its distance.
const LOOKS: usize = 5;
const _: () = assert!(LOOKS * LITERAL_BITS + 5 <= 56 && LOOKS * LITERAL_BITS + 5 + DISTANCE_BITS <= 64);
/// A position is masked before it is used, and needs no check then. Turns begin within the first half, and what they write beyond it
/// is little: the rest of the second half never takes memory.
const MASK: usize = 2 * ROOM_BYTES - 1;
type Room = [u8; MASK + 1 + STEP_BYTES];

/// Memory for one stream after another.
pub(super) struct Inflater {
    codes: Box<Codes>,
    room: Box<Room>,
}

impl Default for Inflater {
    fn default() -> Self {
        let room = vec![0; size_of::<Room>()].into_boxed_slice();
        Inflater { codes: Box::default(), room: room.try_into().expect("the length is that of the array") }
    }
}

impl Inflater {
    /// Decompresses the stream that `input` begins with, and returns what follows it. `each` gets the bytes in pieces; its break
    /// ends the work, and nothing is returned.
    pub(super) fn inflate<'a>(
        &mut self,
        input: &'a [u8],
        each: impl FnMut(&[u8]) -> Step,
    ) -> Result<Option<&'a [u8]>, RecordError> {
        let mut bits = Bits::new(input);
        let mut out = Output { room: &mut self.room, written: 0, given: 0, each };
        loop {
            bits.refill();
            let is_last = bits.take(1) == 1;
            let codes = match bits.take(2) {
                0 => None,
                1 => Some(self.codes.set_fixed()),
                2 => Some(self.codes.read(&mut bits).ok_or(RecordError::Decompression)?),
                _ => return Err(RecordError::Decompression),
            };
            let step = match codes {
                None => out.stored(&mut bits)?,
                Some(codes) => out.compressed(codes, &mut bits)?,
            };
            if step.is_break() {
                return Ok(None);
            }
            if is_last {
                let rest = bits.rest().ok_or(RecordError::Decompression)?;
                return Ok(if out.hand_on()?.is_break() { None } else { Some(rest) });
            }
        }
    }
}

/// The bits of a stream, the first one lowest.
#[derive(Clone, Copy)]
struct Bits<'a> {
    input: &'a [u8],
    /// The last eight bytes of the input, the last one highest. Zeros are read behind them.
    tail: u64,
    /// The position of the byte behind the bits that are ready.
    at: usize,
    buffer: u64,
    /// How many bits of `buffer` are ready, in the lowest byte; the others mean nothing.
    count: u32,
}

impl<'a> Bits<'a> {
    fn new(input: &'a [u8]) -> Self {
        let tail =
            input[input.len().saturating_sub(8)..].iter().fold(0, |tail, byte| tail >> 8 | u64::from(*byte) << 56);
        Bits { input, tail, at: 0, buffer: 0, count: 0 }
    }

    /// Has at least 56 bits ready to be dropped, and all 64 to be looked at.
    #[inline(always)]
    fn refill(&mut self) {
        let word = if let Some(bytes) = self.input.get(self.at..self.at + 8).and_then(<[u8]>::first_chunk) {
            u64::from_le_bytes(*bytes)
        } else {
            std::hint::cold_path();
            let missing = self.at + 8 - self.input.len();
            if missing < 8 { self.tail >> (8 * missing) } else { 0 }
        };
        self.buffer |= word << (self.count & 63);
        self.at += (!self.count >> 3 & 7) as usize;
        self.count |= 56;
    }

    #[inline(always)]
    fn peek(&self, bits: usize) -> usize {
        (self.buffer & ((1 << bits) - 1)) as usize
    }

    /// Drops as many bits as the lowest byte of `bits` says.
    #[inline(always)]
    fn skip(&mut self, bits: u32) {
        self.buffer >>= bits & 63;
        self.count = self.count.wrapping_sub(bits);
    }

    /// The next bits, no more than are ready.
    #[inline(always)]
    fn take(&mut self, bits: u32) -> usize {
        let taken = self.peek(bits as usize);
        self.skip(bits);
        taken
    }

    /// The bytes behind the last one that bits were used of; none if more bits were used than there are.
    #[inline(always)]
    fn rest(&self) -> Option<&'a [u8]> {
        self.input.get(self.at - (self.count >> 3 & 7) as usize..)
    }

    #[inline(always)]
    fn is_overdrawn(&self) -> bool {
        self.rest().is_none()
    }
}

/// Where the bytes go.
struct Output<'a, F> {
    room: &'a mut Room,
    written: usize,
    /// So many of those written were handed on.
    given: usize,
    each: F,
}

impl<F: FnMut(&[u8]) -> Step> Output<'_, F> {
    fn hand_on(&mut self) -> Step {
        let piece = self.given..self.written;
        self.given = self.written;
        if piece.is_empty() { Ok(ControlFlow::Continue(())) } else { (self.each)(&self.room[piece]) }
    }

    /// Makes room for more, but keeps what matches may refer to.
    fn make_room(&mut self) -> Step {
        if self.written < ROOM_BYTES {
            return Ok(ControlFlow::Continue(()));
        }
        let step = self.hand_on()?;
        self.room.copy_within(self.written - WINDOW_BYTES..self.written, 0);
        (self.written, self.given) = (WINDOW_BYTES, WINDOW_BYTES);
        Ok(step)
    }

    /// A block that is not compressed.
    fn stored(&mut self, bits: &mut Bits<'_>) -> Step {
        let (stored, rest) = bits.rest().and_then(split_stored).ok_or(RecordError::Decompression)?;
        *bits = Bits::new(rest);
        let mut left = stored;
        while !left.is_empty() {
            if self.make_room()?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            let (now, later) = left.split_at(left.len().min(ROOM_BYTES - self.written));
            self.room[self.written..self.written + now.len()].copy_from_slice(now);
            self.written += now.len();
            left = later;
        }
        Ok(ControlFlow::Continue(()))
    }

    fn compressed(&mut self, codes: &Codes, bits: &mut Bits<'_>) -> Step {
        loop {
            if self.make_room()?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            let end = decode(codes, bits, self.room, self.written).ok_or(RecordError::Decompression)?;
            self.written = end.written;
            if end.is_block_done {
                return Ok(ControlFlow::Continue(()));
            }
        }
    }
}

/// The bytes of a stored block, and those behind it.
fn split_stored(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let ([low, high, not_low, not_high], rest) = bytes.split_first_chunk::<4>()?;
    let is_sound = (*low, *high) == (!not_low, !not_high);
    rest.split_at_checked(usize::from(u16::from_le_bytes([*low, *high]))).filter(|_| is_sound)
}

/// How far [`decode`] came.
struct End {
    written: usize,
    is_block_done: bool,
}

/// Decodes symbols until the block ends or the room is full. None if they have no meaning.
#[inline(always)]
fn decode_block(codes: &Codes, shared_bits: &mut Bits<'_>, room: &mut Room, written: usize) -> Option<End> {
    let (mut bits, mut at) = (*shared_bits, written);
    let next = |bits: &Bits<'_>| codes.literals.entries[bits.peek(LITERAL_BITS)];
    bits.refill();
    let mut entry = next(&bits);
    let is_block_done = 'block: loop {
        if at >= ROOM_BYTES {
            break false;
        }
        bits.refill();
        let mut entry_bits;
        'literals: {
            for _ in 0..LOOKS {
                entry_bits = bits.buffer;
                at = put(room, at, entry, &mut bits);
                if !entry.is_only_literals() {
                    break 'literals;
                }
                entry = next(&bits);
            }
            continue 'block;
        }
        if !entry.is_number() {
            std::hint::cold_path();
            if entry.is_longer() {
                bits.refill();
                entry_bits = bits.buffer;
                entry = codes.literals.longer(entry, entry_bits, LITERAL_BITS);
                at = put(room, at, entry, &mut bits);
            }
            if entry.is_only_literals() {
                entry = next(&bits);
                continue;
            }
            if entry.is_end() {
                break true;
            }
            if !entry.is_number() {
                return None;
            }
        }
        let length = entry.length() + entry.extra(entry_bits);
        let mut far = codes.distances.entries[bits.peek(DISTANCE_BITS)];
        bits.refill();
        if !far.is_number() {
            std::hint::cold_path();
            if far.is_longer() {
                far = codes.distances.longer(far, bits.buffer, DISTANCE_BITS);
            }
            if !far.is_number() {
                return None;
            }
        }
        let distance = far.value() + far.extra(bits.buffer);
        bits.skip(far.0);
        entry = next(&bits);
        copy_match(room, at.checked_sub(distance)?, at, length);
        at += length;
    };
    *shared_bits = bits;
    (!bits.is_overdrawn()).then_some(End { written: at, is_block_done })
}

/// Writes the literals of an entry and drops its bits. Two bytes are written in any case: later symbols overwrite the excess.
#[inline(always)]
fn put(room: &mut Room, at: usize, entry: Entry, bits: &mut Bits<'_>) -> usize {
    *room[at & MASK..].first_chunk_mut().expect("there is room behind the mask") = (entry.value() as u16).to_le_bytes();
    bits.skip(entry.0);
    at + entry.literals()
}

/// Repeats `length` bytes of the earlier position `from` at `to`.
#[inline(always)]
fn copy_match(room: &mut Room, mut from: usize, mut to: usize, length: usize) {
    copy_step(room, from, to);
    if length <= STEP_BYTES && length <= to - from {
        return;
    }
    let end = to + length;
    loop {
        // A step yields no more valid bytes than its distance, so a short pattern is doubled until it fills a step.
        if to - from < STEP_BYTES {
            to += to - from;
        } else {
            (from, to) = (from + STEP_BYTES, to + STEP_BYTES);
        }
        if to >= end {
            return;
        }
        copy_step(room, from, to);
    }
}

#[inline(always)]
fn copy_step(room: &mut Room, from: usize, to: usize) {
    let step: [u8; STEP_BYTES] = *room[from & MASK..].first_chunk().expect("there is room behind the mask");
    *room[to & MASK..].first_chunk_mut().expect("there is room behind the mask") = step;
}
