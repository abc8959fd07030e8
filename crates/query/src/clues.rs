//! Derives from a query what every hit must contain: terms for the index, and bytes for the prefilter.
//!
//! A clue may admit records that are no hits, and must never exclude a hit.

use std::fmt;

use crate::glob::{Glob, Part};
use crate::number::Number;
use crate::query::{Expr, Field, Limit, Literal, Phrase, Range, Test};
use crate::terms::{self, Term};
use crate::words::{Words, folded_words, is_caseless};

/// Of the words of one text, the index and the prefilter use this many of the longest.
const WORDS_USED_MAX: usize = 8;

/// A condition over clues. `All` without parts excludes nothing, `Any` without parts everything.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Tree<T> {
    All(Vec<Tree<T>>),
    Any(Vec<Tree<T>>),
    Clue(T),
}

impl<T: PartialEq> Tree<T> {
    pub(crate) const OPEN: Self = Self::All(Vec::new());

    pub(crate) fn is_open(&self) -> bool {
        matches!(self, Self::All(parts) if parts.is_empty())
    }

    pub(crate) fn clues(&self) -> Vec<&T> {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter().flat_map(Self::clues).collect(),
            Self::Clue(clue) => vec![clue],
        }
    }

    fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        let flat = parts.into_iter().flat_map(|part| if let Self::All(inner) = part { inner } else { vec![part] });
        <[Self; 1]>::try_from(distinct(flat)).map_or_else(Self::All, |[only]| only)
    }

    pub(crate) fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        let flat =
            distinct(parts.into_iter().flat_map(|part| if let Self::Any(inner) = part { inner } else { vec![part] }));
        if flat.iter().any(Self::is_open) {
            return Self::OPEN;
        }
        <[Self; 1]>::try_from(flat).map_or_else(Self::Any, |[only]| only)
    }

    fn of(expr: &Expr, of_clause: fn(&Field, &Test) -> Self) -> Self {
        match expr {
            Expr::All(parts) => Self::all(parts.iter().map(|part| Self::of(part, of_clause))),
            Expr::Any(parts) => Self::any(parts.iter().map(|part| Self::of(part, of_clause))),
            Expr::Content(field, test) => of_clause(field, test),
            Expr::Not(_) | Expr::Position(..) | Expr::Tombstone => Self::OPEN,
        }
    }
}

fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    items.fold(Vec::new(), |mut kept, item| {
        if !kept.contains(&item) {
            kept.push(item);
        }
        kept
    })
}

impl<T: fmt::Display> fmt::Display for Tree<T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (parts, operator, empty) = match self {
            Self::Clue(clue) => return clue.fmt(out),
            Self::All(parts) => (parts, " AND ", "everything"),
            Self::Any(parts) => (parts, " OR ", "nothing"),
        };
        let text = |part: &Self| if let Self::Clue(_) = part { part.to_string() } else { format!("({part})") };
        let texts: Vec<String> = parts.iter().map(text).collect();
        out.write_str(&if parts.is_empty() { empty.to_owned() } else { texts.join(operator) })
    }
}

/// A question to the index.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Lookup {
    Term(Term),
    /// A number of this field from `low` to `high`, both included.
    Numbers {
        path: String,
        low: f64,
        high: f64,
    },
    /// A text in this field.
    Text(String),
}

impl fmt::Display for Lookup {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Term(term) => term.fmt(out),
            Self::Text(path) => write!(out, "text in {path}"),
            Self::Numbers { path, low, high } => write!(out, "{path} from {low} to {high}"),
        }
    }
}

/// Bytes that a hit contains apart from ASCII case, unless it hides them in an escape or behind an exponent.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Needle {
    pub(crate) bytes: Vec<u8>,
    /// Whether the bytes may be part of the canonical spelling of a number.
    pub(crate) may_be_number: bool,
    /// Whether characters beyond ASCII may stand for the bytes, as `ü` does for `u`.
    pub(crate) may_have_accents: bool,
    /// If the bytes end the name of a field: the lowest and the highest number that a hit has in it.
    pub(crate) numbers: Option<[f64; 2]>,
}

impl fmt::Display for Needle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = String::from_utf8_lossy(&self.bytes);
        match self.numbers {
            Some([low, high]) => write!(out, "\"{text} from {low} to {high}"),
            None => write!(out, "{text:?}"),
        }
    }
}

pub(crate) fn lookups(expr: &Expr) -> Tree<Lookup> {
    Tree::of(expr, lookups_of_clause)
}

pub(crate) fn needles(expr: &Expr) -> Tree<Needle> {
    Tree::of(expr, |field, test| {
        needle_of_range(field, test).unwrap_or_else(|| Tree::all([needles_of_test(test), needles_of_name(field, 1)]))
    })
}

/// Returns what every record with this field contains: a word of each of the last `segments` names of its path.
pub(crate) fn needles_of_name(field: &Field, segments: usize) -> Tree<Needle> {
    let (Field::Path(name) | Field::Below(name) | Field::Header(name)) = field else { return Tree::OPEN };
    let longest_word = |segment: &str| folded_words(segment.as_bytes()).into_iter().max_by_key(String::len);
    Tree::all(name.rsplit('.').take(segments).filter_map(longest_word).map(|word| needle(word.as_bytes(), false)))
}

fn lookups_of_clause(field: &Field, test: &Test) -> Tree<Lookup> {
    let term = |term| Tree::Clue(Lookup::Term(term));
    match (field, test) {
        (Field::Key, Test::Equals(literal)) => term(Term::Key(literal.bytes.clone())),
        (Field::Header(_) | Field::AnyHeader, Test::Equals(literal)) => term(Term::Header(literal.bytes.clone())),
        (Field::Path(path), Test::Range(range @ (Range::Numbers(low, high) | Range::NumbersOrTimes(low, high)))) => {
            let [low, high] = approximate_ends(low, high);
            let times = matches!(range, Range::NumbersOrTimes(..)).then(|| Lookup::Text(path.clone()));
            Tree::any([Lookup::Numbers { path: path.clone(), low, high }].into_iter().chain(times).map(Tree::Clue))
        }
        _ => match Evidence::of(test) {
            Evidence { may_be_number: true, .. } => Tree::OPEN,
            Evidence { words, number, .. } => {
                let as_number = number.map(|number| term(Term::Word(number.canonical.clone().into_bytes())));
                Tree::any([terms_of(&words)].into_iter().chain(as_number))
            }
        },
    }
}

fn terms_of(words: &[Glob]) -> Tree<Lookup> {
    let term = |term| Tree::Clue(Lookup::Term(term));
    let pairs = words.windows(2).filter_map(|pair| {
        let (word, digits) = (pair[0].as_literal()?, pair[1].as_literal()?);
        (terms::starts_pair(word) && terms::ends_pair(digits)).then(|| term(Term::Pair(word.to_vec(), digits.to_vec())))
    });
    let singles = longest_first(words).into_iter().map(|word| match word.parts() {
        [Part::Bytes(word)] => term(Term::Word(word.clone())),
        [Part::Bytes(start), ..] => terms::prefix_of(start).map_or(Tree::OPEN, |prefix| {
            let itself = (prefix.len() == start.len()).then(|| term(Term::Word(start.clone())));
            Tree::any([term(Term::Prefix(prefix.to_vec()))].into_iter().chain(itself))
        }),
        _ => Tree::OPEN,
    });
    Tree::all(pairs.take(WORDS_USED_MAX).chain(singles))
}

/// Returns the end of the field's name with its closing quote, for a range of numbers.
fn needle_of_range(field: &Field, test: &Test) -> Option<Tree<Needle>> {
    let (Field::Path(path), Test::Range(Range::Numbers(low, high) | Range::NumbersOrTimes(low, high))) = (field, test)
    else {
        return None;
    };
    let end = path.rsplit(|character: char| !character.is_ascii_alphanumeric()).next().filter(|end| !end.is_empty())?;
    let numbers = Some(approximate_ends(low, high));
    Some(Tree::Clue(Needle {
        bytes: format!("{end}\"").into(),
        may_be_number: false,
        may_have_accents: false,
        numbers,
    }))
}

/// Rounding keeps the order, so these ends, both included, hold the approximation of every number of the range.
fn approximate_ends(low: &Option<Limit<Number>>, high: &Option<Limit<Number>>) -> [f64; 2] {
    let end = |limit: &Option<Limit<Number>>, open| limit.as_ref().map_or(open, |limit| limit.value.approximate);
    [end(low, f64::NEG_INFINITY), end(high, f64::INFINITY)]
}

fn needles_of_test(test: &Test) -> Tree<Needle> {
    if let Test::Contains(fragment) = test {
        let mut runs: Vec<&[u8]> = fragment.ascii_runs().collect();
        runs.sort_by_key(|run| std::cmp::Reverse(run.len()));
        let needle =
            |run: &[u8]| Needle { bytes: run.to_vec(), may_be_number: false, may_have_accents: true, numbers: None };
        return Tree::all(runs.into_iter().take(WORDS_USED_MAX).map(needle).map(Tree::Clue));
    }
    let Evidence { words, number, may_be_number } = Evidence::of(test);
    let as_number = number.map(|number| number.canonical.trim_start_matches('-').as_bytes());
    if let (Some(digits), [word]) = (as_number, words.as_slice())
        && word.as_literal() == Some(digits)
    {
        return needle(digits, true);
    }
    let parts = longest_first(&words).into_iter().flat_map(Glob::parts);
    let as_text = Tree::all(parts.map(|part| match part {
        Part::Bytes(bytes) => needle(bytes, may_be_number),
        _ => Tree::OPEN,
    }));
    Tree::any([as_text].into_iter().chain(as_number.map(|digits| needle(digits, true))))
}

/// Returns the longest part of a folded word whose bytes differ only by ASCII case in every spelling.
fn needle(word: &[u8], may_be_number: bool) -> Tree<Needle> {
    let word = String::from_utf8_lossy(word);
    let stable = word.split(|character: char| !character.is_ascii() && !is_caseless(character));
    match stable.max_by_key(|part| part.len()) {
        Some(part) if !part.is_empty() => {
            Tree::Clue(Needle { bytes: part.into(), may_be_number, may_have_accents: false, numbers: None })
        }
        _ => Tree::OPEN,
    }
}

/// Long words are the rarest.
fn longest_first(words: &[Glob]) -> Vec<&Glob> {
    let length = |part: &Part| if let Part::Bytes(bytes) = part { bytes.len() } else { 0 };
    let mut sorted: Vec<&Glob> = words.iter().collect();
    sorted.sort_by_key(|word| std::cmp::Reverse(word.parts().iter().map(length).sum::<usize>()));
    sorted.truncate(WORDS_USED_MAX);
    sorted
}

/// A scalar that passes a test has these words or is this number.
struct Evidence<'a> {
    /// Folded. Two neighbours without wildcards are neighbours in the scalar.
    words: Vec<Glob>,
    number: Option<&'a Number>,
    /// Whether the words may be those of a number's spelling, which the index has only as a whole.
    may_be_number: bool,
}

impl<'a> Evidence<'a> {
    fn of(test: &'a Test) -> Self {
        let words = match test {
            Test::Phrase(Phrase { words, number, has_wildcards: false, .. }) => {
                return Self { words: words.clone(), number: number.as_ref(), may_be_number: false };
            }
            Test::Equals(Literal { bytes, number }) => {
                return Self { words: words_of(&Glob::literal(bytes)), number: number.as_ref(), may_be_number: false };
            }
            Test::Phrase(phrase) if !phrase.tokens.is_empty() => words_of(&phrase.written),
            Test::Phrase(phrase) => phrase.words.clone(),
            Test::Glob { glob, .. } => words_of(glob),
            Test::Pattern(pattern) => {
                let mut glob = Glob::default();
                for part in [Part::Many, Part::Bytes(pattern.literal_start().into()), Part::Many] {
                    glob.push(part);
                }
                words_of(&glob)
            }
            Test::Contains(_) | Test::Range(_) | Test::Exists | Test::Null => Vec::new(),
        };
        let may_be_number = words.iter().flat_map(Glob::parts).all(|part| match part {
            Part::Bytes(bytes) => bytes.iter().all(|&byte| byte.is_ascii_digit() || byte == b'e'),
            _ => true,
        });
        Self { words, number: None, may_be_number }
    }
}

/// Returns the words of every value that matches `glob` as a whole. A word beside a wildcard may go on there, and a
/// `*` stands for the words that a wildcard may hide.
fn words_of(glob: &Glob) -> Vec<Glob> {
    let folded = glob.folded();
    let parts = folded.parts();
    let mut words = Vec::new();
    for (index, part) in parts.iter().enumerate() {
        let mut open_word = Glob::default();
        open_word.push(Part::Many);
        match part {
            // A wildcard could complete a broken character.
            Part::Bytes(bytes) if parts.len() == 1 || str::from_utf8(bytes).is_ok() => {
                words.extend(Words::of(bytes).map(|span| {
                    let mut word = if span.start == 0 && index > 0 { open_word.clone() } else { Glob::default() };
                    word.push_bytes(&bytes[span.clone()]);
                    if span.end == bytes.len() && index + 1 < parts.len() {
                        word.push(Part::Many);
                    }
                    word
                }));
            }
            _ => words.push(open_word),
        }
    }
    words
}
