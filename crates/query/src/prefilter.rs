//! Finds the records of a batch that may be hits, with vector instructions and without parsing them.
//!
//! One pass sets the case bit of every byte in a copy, one looks for the rarest needle, and one for backslashes. A
//! needle that may be a number adds a pass for exponents. ADR 0053 has the cost of each.

use memchr::memmem::Finder;

use crate::clues::{Needle, Tree};
use crate::json::{ends_value, escaped_character};

/// The position of what does not occur.
pub(crate) const NOWHERE: usize = usize::MAX;

const CASE_BIT: u8 = 0x20;

pub(crate) struct Prefilter {
    root: Node,
    needs_folding: bool,
    has_numbers: bool,
    /// Whether only an escape of an ASCII character can hide a needle.
    is_ascii: bool,
    escapes: Finder<'static>,
    folded: Vec<u8>,
    next_escape: Option<usize>,
    next_exponent: Option<usize>,
}

enum Node {
    All(Vec<Node>),
    Any(Vec<Node>),
    /// With the latest result, which stays valid until the scan has passed it.
    Needle(Box<Finder<'static>>, Option<usize>),
}

impl Prefilter {
    pub(crate) fn new(needles: &Tree<Needle>) -> Self {
        let all = needles.clues();
        let bytes = || all.iter().flat_map(|needle| &needle.bytes);
        // Without letters there is no case, and the needles are looked for in the batch itself.
        let needs_folding = bytes().any(u8::is_ascii_alphabetic);
        Self {
            root: Node::of(needles, if needs_folding { CASE_BIT } else { 0 }),
            needs_folding,
            has_numbers: all.iter().any(|needle| needle.may_be_number),
            is_ascii: bytes().all(u8::is_ascii),
            escapes: Finder::new(b"\\u"),
            folded: Vec::new(),
            next_escape: None,
            next_exponent: None,
        }
    }

    /// Begins a batch.
    pub(crate) fn load(&mut self, bytes: &[u8]) {
        if self.needs_folding {
            self.folded.clear();
            self.folded.extend(bytes.iter().map(|byte| byte | CASE_BIT));
        }
        self.root.forget();
        (self.next_escape, self.next_exponent) = (None, None);
    }

    /// Returns a position such that no record from `from` on that ends at or before it is a hit. The search may stop as
    /// soon as that position is at least `enough`. Within a batch, `from` never falls.
    pub(crate) fn next(&mut self, bytes: &[u8], from: usize, enough: usize) -> usize {
        let mut next = self.root.next(if self.needs_folding { &self.folded } else { bytes }, from, enough);
        if next > from {
            let find = || find_escape(&self.escapes, bytes, from, self.is_ascii);
            next = next.min(remembered(&mut self.next_escape, from, find));
            if self.has_numbers {
                next = next.min(remembered(&mut self.next_exponent, from, || find_exponent(bytes, from)));
            }
        }
        next
    }
}

impl Node {
    fn of(tree: &Tree<Needle>, case_bit: u8) -> Self {
        match tree {
            Tree::All(parts) => Self::All(parts.iter().map(|part| Self::of(part, case_bit)).collect()),
            Tree::Any(parts) => Self::Any(parts.iter().map(|part| Self::of(part, case_bit)).collect()),
            Tree::Clue(needle) => {
                let bytes: Vec<u8> = needle.bytes.iter().map(|byte| byte | case_bit).collect();
                Self::Needle(Box::new(Finder::new(&bytes).into_owned()), None)
            }
        }
    }

    fn forget(&mut self) {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter_mut().for_each(Self::forget),
            Self::Needle(_, next) => *next = None,
        }
    }

    fn next(&mut self, bytes: &[u8], from: usize, enough: usize) -> usize {
        match self {
            Self::Needle(finder, next) => {
                remembered(next, from, || finder.find(&bytes[from..]).map_or(NOWHERE, |found| from + found))
            }
            Self::Any(parts) => parts.iter_mut().map(|part| part.next(bytes, from, enough)).min().unwrap_or(NOWHERE),
            Self::All(parts) => {
                let mut furthest = from;
                for index in 0..parts.len() {
                    furthest = furthest.max(parts[index].next(bytes, from, enough));
                    if furthest >= enough {
                        // The part that excludes records moves to the front, so that the others are seldom searched.
                        if index > 0 {
                            parts[..=index].rotate_right(1);
                        }
                        break;
                    }
                }
                furthest
            }
        }
    }
}

#[inline]
fn remembered(next: &mut Option<usize>, from: usize, find: impl FnOnce() -> usize) -> usize {
    match *next {
        Some(position) if position >= from => position,
        _ => *next.insert(find()),
    }
}

/// Finds a `\uXXXX` that may stand for a character of a needle. Needles consist of letters and digits, except within
/// numbers, which have no escapes.
fn find_escape(escapes: &Finder<'_>, bytes: &[u8], from: usize, is_ascii: bool) -> usize {
    let Some(first) = memchr::memchr(b'\\', &bytes[from..]).map(|found| from + found) else { return NOWHERE };
    let hides = |at: &usize| {
        escaped_character(&bytes[*at..])
            .is_some_and(|(character, _)| character.is_ascii_alphanumeric() || !(is_ascii || character.is_ascii()))
    };
    escapes.find_iter(&bytes[first..]).map(|found| first + found).find(hides).unwrap_or(NOWHERE)
}

/// Finds the `e` of a number such as `4.711e3`.
fn find_exponent(bytes: &[u8], from: usize) -> usize {
    const LANES: usize = 32;
    let is_exponent = |at: usize| {
        let rest = &bytes[at + 1..];
        let rest = if let [b'+' | b'-', rest @ ..] = rest { rest } else { rest };
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        digits > 0 && rest.get(digits).is_some_and(|&byte| ends_value(byte))
    };
    let is_start = |digit: u8, letter: u8| digit.is_ascii_digit() & (letter | CASE_BIT == b'e');
    let mut at = from;
    while let Some(chunk) = bytes[at..].first_chunk::<{ LANES + 1 }>() {
        // Without branches, this loop compiles to vector instructions.
        if (0..LANES).fold(false, |any, lane| any | is_start(chunk[lane], chunk[lane + 1])) {
            let marks: [u8; LANES] = std::array::from_fn(|lane| u8::from(is_start(chunk[lane], chunk[lane + 1])));
            for (index, marks) in marks.as_chunks::<8>().0.iter().enumerate() {
                let mut marks = u64::from_le_bytes(*marks);
                while marks != 0 {
                    let letter = at + 8 * index + marks.trailing_zeros() as usize / 8 + 1;
                    if is_exponent(letter) {
                        return letter;
                    }
                    marks &= marks - 1;
                }
            }
        }
        at += LANES;
    }
    (at + 1..bytes.len())
        .find(|&letter| is_start(bytes[letter - 1], bytes[letter]) && is_exponent(letter))
        .unwrap_or(NOWHERE)
}
