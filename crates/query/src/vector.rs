//! The loops that pass over every byte of a scan.
//!
//! They are plain Rust without branches per byte, which the compiler turns into vector instructions. On x86-64 two are
//! also compiled for AVX2, which halves its instructions; calling that version is the only `unsafe` code of the crate.
//! `memchr` cannot ignore case, and a folded copy for it doubles the cost of a scan.

pub(crate) const CASE_BIT: u8 = 0x20;

/// The positions that are tested together.
const LANES: usize = 64;

/// Returns the first position from `from` on that has the bytes of `needle`, apart from their case bits, and that
/// `accepts` confirms. `needle` is not empty, and has the case bit in each byte.
pub(crate) fn find_needle(bytes: &[u8], from: usize, needle: &[u8], accepts: &dyn Fn(usize) -> bool) -> Option<usize> {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") {
        #[target_feature(enable = "avx2")]
        fn wide(bytes: &[u8], from: usize, needle: &[u8], accepts: &dyn Fn(usize) -> bool) -> Option<usize> {
            needle_loop(bytes, from, needle, accepts)
        }
        // SAFETY: the processor has AVX2, and the function has no other requirement.
        return unsafe { wide(bytes, from, needle, accepts) };
    }
    needle_loop(bytes, from, needle, accepts)
}

/// Returns the first position from `from` on that has a digit, an `e` and a byte up to `9`, and that `accepts` confirms.
pub(crate) fn find_exponent(bytes: &[u8], from: usize, accepts: impl Fn(usize) -> bool) -> Option<usize> {
    #[cfg(target_arch = "x86_64")]
    if is_x86_feature_detected!("avx2") {
        #[target_feature(enable = "avx2")]
        fn wide(bytes: &[u8], from: usize, accepts: impl Fn(usize) -> bool) -> Option<usize> {
            exponent_loop(bytes, from, accepts)
        }
        // SAFETY: the processor has AVX2, and the function has no other requirement.
        return unsafe { wide(bytes, from, accepts) };
    }
    exponent_loop(bytes, from, accepts)
}

/// Returns the first position from `from` on at which a character of several bytes may begin.
pub(crate) fn find_multibyte(bytes: &[u8], from: usize) -> Option<usize> {
    find_marked(bytes, from, [1, 1], |first, second, _| (first >= 0xc2) & (second & 0xc0 == 0x80), |_| true)
}

#[inline(always)]
fn needle_loop(bytes: &[u8], from: usize, needle: &[u8], accepts: &dyn Fn(usize) -> bool) -> Option<usize> {
    let distances = [needle.len() / 2, needle.len() - 1];
    let [first, middle, last] = [needle[0], needle[distances[0]], needle[distances[1]]];
    let is_marked = |a: u8, b: u8, c: u8| ((a ^ first) | (b ^ middle) | (c ^ last)) & !CASE_BIT == 0;
    let is_equal = |at: usize| needle.iter().zip(&bytes[at..]).all(|(wanted, byte)| byte | CASE_BIT == *wanted);
    find_marked(bytes, from, distances, is_marked, |at| is_equal(at) && accepts(at))
}

#[inline(always)]
fn exponent_loop(bytes: &[u8], from: usize, accepts: impl Fn(usize) -> bool) -> Option<usize> {
    // The signs are below the digits, and a signed comparison is one instruction.
    let is_marked = |a: u8, b: u8, c: u8| a.is_ascii_digit() & (b | CASE_BIT == b'e') & (c as i8 <= b'9' as i8);
    find_marked(bytes, from, [1, 2], is_marked, accepts)
}

/// `is_marked` gets the byte at a position and those at the two distances after it, of which the second is the longer.
#[inline(always)]
fn find_marked(
    bytes: &[u8],
    from: usize,
    [near, far]: [usize; 2],
    is_marked: impl Fn(u8, u8, u8) -> bool,
    accepts: impl Fn(usize) -> bool,
) -> Option<usize> {
    let end = bytes.len().checked_sub(far).filter(|&end| from < end)?;
    if end < LANES {
        return (from..end).find(|&at| is_marked(bytes[at], bytes[at + near], bytes[at + far]) && accepts(at));
    }
    let mut start = from;
    while start < end {
        // The last chunk reaches back over positions that are done.
        let first = start.min(end - LANES);
        let chunks = |distance: usize| bytes[first + distance..end + distance].as_chunks::<LANES>().0;
        let mut marked = None;
        // This loop has no call, so that its constants stay in registers.
        for (index, ((a, b), c)) in chunks(0).iter().zip(chunks(near)).zip(chunks(far)).enumerate() {
            let mut has_mark = false;
            for lane in 0..LANES {
                has_mark |= is_marked(a[lane], b[lane], c[lane]);
            }
            if has_mark {
                let mut marks = [0_u8; LANES];
                for lane in 0..LANES {
                    marks[lane] = u8::from(is_marked(a[lane], b[lane], c[lane])).wrapping_neg();
                }
                marked = Some((first + index * LANES, bits_of(&marks)));
                break;
            }
        }
        let Some((chunk, mut marks)) = marked else {
            start = end - (end - first) % LANES;
            continue;
        };
        while marks != 0 {
            let at = chunk + marks.trailing_zeros() as usize;
            if at >= start && accepts(at) {
                return Some(at);
            }
            marks &= marks - 1;
        }
        start = chunk + LANES;
    }
    None
}

/// Returns a bit for each byte, which is 0 or 255.
#[inline(always)]
fn bits_of(marks: &[u8; LANES]) -> u64 {
    let mut bits = 0;
    for (index, eight) in marks.as_chunks::<8>().0.iter().enumerate() {
        // Each byte keeps the bit of its own number, and the product adds them all up in the highest byte.
        let gathered = (u64::from_le_bytes(*eight) & 0x8040_2010_0804_0201).wrapping_mul(u64::MAX / 255) >> 56;
        bits |= gathered << (8 * index);
    }
    bits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_needle_is_found_at_every_position_and_not_before_the_start() {
        for length in [3, 65, 66, 67, 130, 150] {
            for at in 0..=length - 3 {
                let mut bytes = vec![b'4'; length];
                bytes[at..at + 3].copy_from_slice(b"1E-");
                for (from, expected) in [(0, Some(at)), (at, Some(at)), (at + 1, None)] {
                    assert_eq!(find_needle(&bytes, from, b"1e-", &|_| true), expected);
                    assert_eq!(needle_loop(&bytes, from, b"1e-", &|_| true), expected);
                    assert_eq!(find_exponent(&bytes, from, |_| true), expected);
                }
            }
        }
    }
}
