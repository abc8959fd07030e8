use std::io::Write;

use flate2::{Compression, Decompress, FlushDecompress, Status};

use super::*;

/// A generator that gives the same numbers every time (xorshift64).
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 >> 11
    }

    fn below(&mut self, end: usize) -> usize {
        (self.next() % end as u64) as usize
    }

    /// Bytes that compress well, badly, or not at all.
    fn bytes(&mut self, length: usize) -> Vec<u8> {
        let letters = [1, 2, 26, 256][self.below(4)];
        let mut bytes = Vec::with_capacity(length);
        while bytes.len() < length {
            if bytes.len() > 300 && self.below(8) == 0 {
                let from = bytes.len() - 1 - self.below(bytes.len().min(32_768) - 1);
                let count = 3 + self.below(300);
                (from..from + count).for_each(|at| bytes.push(bytes[at]));
            } else {
                bytes.push(b'A'.wrapping_add(self.below(letters) as u8));
            }
        }
        bytes.truncate(length);
        bytes
    }
}

fn deflate(bytes: &[u8], level: u32) -> Vec<u8> {
    let mut encoder = flate2::write::DeflateEncoder::new(Vec::new(), Compression::new(level));
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// The bytes and the length of what follows; none if the stream is refused.
type Outcome = Option<(Vec<u8>, usize)>;

fn by_zlib(stream: &[u8]) -> Outcome {
    let (mut decoder, mut bytes) = (Decompress::new(false), Vec::new());
    loop {
        let (read, had) = (decoder.total_in(), bytes.len());
        bytes.reserve(1 << 16);
        let status = decoder.decompress_vec(&stream[read as usize..], &mut bytes, FlushDecompress::None).ok()?;
        match status {
            Status::StreamEnd => return Some((bytes, stream.len() - decoder.total_in() as usize)),
            _ if decoder.total_in() == read && bytes.len() == had => return None,
            _ => {}
        }
    }
}

fn by_inflater(inflater: &mut Inflater, stream: &[u8]) -> Outcome {
    let mut bytes = Vec::new();
    let rest = inflater.inflate(stream, |piece| {
        assert!((1..=ROOM_BYTES + 512).contains(&piece.len()));
        bytes.extend_from_slice(piece);
        Ok(ControlFlow::Continue(()))
    });
    rest.ok().map(|rest| (bytes, rest.expect("nothing ended the work").len()))
}

#[test]
fn whole_streams_give_the_bytes_they_were_made_of() {
    let (mut random, mut inflater) = (Random(7), Inflater::default());
    for length in [0, 1, 2, 9, 300, 32_768, 65_535, 131_071, 131_072, 131_073, 500_000] {
        for level in [0, 1, 6, 9] {
            let bytes = random.bytes(length);
            let stream = [deflate(&bytes, level), vec![9; level as usize]].concat();
            let found = by_inflater(&mut inflater, &stream);
            assert!(found == Some((bytes, level as usize)), "{length} bytes, level {level}");
        }
    }
}

#[test]
fn changed_streams_mean_the_same_as_to_zlib() {
    let (mut random, mut inflater) = (Random(11), Inflater::default());
    let (mut refused, mut read) = (0, 0);
    for round in 0..3_000 {
        let length = random.below(400);
        let level = random.below(10) as u32;
        let mut stream = deflate(&random.bytes(length), level);
        for _ in 0..=random.below(3) {
            let at = random.below(stream.len().min(60));
            stream[at] ^= 1 << random.below(8);
        }
        let expected = by_zlib(&stream);
        *if expected.is_some() { &mut read } else { &mut refused } += 1;
        assert!(by_inflater(&mut inflater, &stream) == expected, "round {round}: {stream:02x?}");
    }
    assert!(refused > 300 && read > 300, "{refused} were refused, {read} read");
}

/// Bits as a stream has them: numbers with their lowest bit first, codes with their highest.
#[derive(Default)]
struct Writer {
    bits: Vec<bool>,
}

impl Writer {
    fn number(mut self, value: u32, bits: u32) -> Self {
        self.bits.extend((0..bits).map(|bit| value >> bit & 1 == 1));
        self
    }

    fn code(mut self, value: u32, bits: u32) -> Self {
        self.bits.extend((0..bits).rev().map(|bit| value >> bit & 1 == 1));
        self
    }

    fn bytes(&self) -> Vec<u8> {
        self.bits.chunks(8).map(|bits| bits.iter().rev().fold(0, |byte, bit| byte << 1 | u8::from(*bit))).collect()
    }
}

#[test]
fn symbols_without_a_meaning_are_refused() {
    // A last block with the format's own codes, three literals, then a match and the block's end.
    let stream = |length: u32, distance: u32| {
        let literals = Writer::default().number(0b011, 3).code(0x30, 8).code(0x31, 8).code(0x32, 8);
        literals.code(length, 8).code(distance, 5).code(0, 7).bytes()
    };
    let mut inflater = Inflater::default();
    // Symbol 280 is a length of 115 with 4 extra bits: here the first bits of the distance, which is then 1.
    let sound = Writer::default().number(0b011, 3).code(0x30, 8).code(1, 7).code(0, 5).code(0, 7).bytes();
    assert_eq!(by_inflater(&mut inflater, &sound), Some((vec![0; 4], 0)));
    for (length, distance) in [(0b1100_0110, 0), (0b1100_0111, 0), (0b1100_0101, 30), (0b1100_0101, 31)] {
        let stream = stream(length, distance);
        assert_eq!((by_inflater(&mut inflater, &stream), by_zlib(&stream)), (None, None), "{length:b}, {distance}");
    }
}

#[test]
fn a_break_ends_the_work() {
    let stream = deflate(&vec![0; 1 << 20], 6);
    let mut pieces = 0;
    let rest = Inflater::default().inflate(&stream, |_| {
        pieces += 1;
        Ok(ControlFlow::Break(()))
    });
    assert!(rest.is_ok_and(|rest| rest.is_none()) && pieces == 1);
}

/// Returns the lengths of a complete code for some of `symbols`, `required` among them, often with codes of 15 bits.
fn random_lengths(random: &mut Random, symbols: usize, required: usize) -> Vec<u32> {
    let mut lengths = vec![1];
    if random.below(10) > 0 {
        lengths.push(1);
        for _ in 0..random.below(symbols - 1) {
            let at = if random.below(2) == 0 { lengths.len() - 1 } else { random.below(lengths.len()) };
            if lengths[at] < 15 {
                lengths[at] += 1;
                lengths.push(lengths[at]);
            }
        }
    }
    lengths.resize(symbols, 0);
    (1..symbols).for_each(|at| lengths.swap(at, random.below(at + 1)));
    let used = lengths.iter().position(|length| *length > 0).unwrap();
    lengths.swap(used, required);
    lengths
}

/// Returns each symbol with its code and the code's length.
fn codes_of(lengths: &[u32]) -> Vec<(u32, u32, u32)> {
    let (mut codes, mut code) = (Vec::new(), 0);
    for bits in 1..=15 {
        for symbol in (0..lengths.len()).filter(|symbol| lengths[*symbol] == bits) {
            codes.push((symbol as u32, code, bits));
            code += 1;
        }
        code *= 2;
    }
    codes
}

/// Returns a last block with random codes, in which long codes are as frequent as short ones.
fn random_block(random: &mut Random) -> Vec<u8> {
    let (literals, distances) = (random_lengths(random, 286, 256), random_lengths(random, 30, 0));
    let mut writer = Writer::default().number(0b101, 3).number(29, 5).number(29, 5).number(15, 4).number(0, 9);
    writer = (0..16).fold(writer, |writer, _| writer.number(4, 3));
    writer = literals.iter().chain(&distances).fold(writer, |writer, length| writer.code(*length, 4));
    let (literals, distances) = (codes_of(&literals), codes_of(&distances));
    loop {
        let (symbol, code, bits) = literals[random.below(literals.len())];
        writer = writer.code(code, bits);
        if symbol == 256 {
            return writer.bytes();
        }
        if symbol > 256 {
            writer = writer.number(random.next() as u32, symbol.saturating_sub(261) / 4 % 6);
            let (symbol, code, bits) = distances[random.below(distances.len())];
            writer = writer.code(code, bits).number(random.next() as u32, (symbol / 2).saturating_sub(1));
        }
    }
}

#[test]
fn random_codes_mean_the_same_as_to_zlib() {
    let (mut random, mut inflater) = (Random(13), Inflater::default());
    // A stored block of 32 KiB makes every distance valid.
    let mut window = vec![0, 0x00, 0x80, 0xff, 0x7f];
    window.extend((0..WINDOW_BYTES).map(|_| random.next() as u8));
    for round in 0..1_000 {
        let block = random_block(&mut random);
        let whole = [&window[..], &block].concat();
        assert!(by_zlib(&whole).is_some(), "round {round}");
        let mut changed = whole.clone();
        changed[window.len() + random.below(block.len())] ^= 1 << random.below(8);
        for stream in [&whole, &changed, &block, &whole[..whole.len() - 1 - random.below(12)]] {
            assert!(by_inflater(&mut inflater, stream) == by_zlib(stream), "round {round}");
        }
    }
}
