//! Regular expressions.
//!
//! `regex-lite` defines their meaning, but cannot be interrupted, and can take seconds for a megabyte. So a long value goes
//! through a lazy automaton, a few characters at a time. The automaton reads one byte for each character. In that mode its
//! classes, word boundaries and case know only ASCII, like those of `regex-lite`.

use std::ops::Range;
use std::sync::Arc;

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson;
use regex_automata::util::{start, syntax};
use regex_lite::{Regex, RegexBuilder};
use regex_syntax::ast::{self, Ast, ClassSetItem, Flag};

use crate::limits::{COMPILED_PATTERN_BYTES_MAX, PATTERN_BYTES_MAX, PATTERN_INPUT_BYTES_MAX};
use crate::meter::Meter;

/// The longest value that is matched without interruption.
const SHORT_BYTES_MAX: usize = 4096;
/// The characters that the automaton reads between two looks at the meter.
const STRIDE: usize = 256;
/// The steps for building one byte of the automaton's states.
const BUILD_STEPS: usize = 32;
/// Each letter beyond ASCII and each gap between two of them needs one of 128 bytes.
const LETTERS_MAX: usize = 63;

/// A regular expression, which may match anywhere in a value.
#[derive(Debug, Clone)]
pub(crate) struct Pattern {
    pub(crate) regex: Regex,
    /// Without one, a long value is too large.
    automaton: Option<Arc<Automaton>>,
}

/// The states that the automata of a query have built so far.
#[derive(Debug, Default)]
pub(crate) struct Caches(Vec<(Arc<Automaton>, Cache)>);

#[derive(Debug)]
struct Automaton {
    dfa: DFA,
    /// The characters beyond ASCII that the pattern names, in order.
    letters: Vec<char>,
}

impl Pattern {
    /// The error says why the pattern is refused.
    pub(crate) fn new(source: &str) -> Result<Self, String> {
        if source.len() > PATTERN_BYTES_MAX {
            return Err(format!("it is longer than {PATTERN_BYTES_MAX} bytes"));
        }
        let built = RegexBuilder::new(source).size_limit(COMPILED_PATTERN_BYTES_MAX).build();
        let regex = built.map_err(|error| error.to_string())?;
        Ok(Self { regex, automaton: Automaton::new(source).map(Arc::new) })
    }

    /// Returns `None` if the text is too large, or the meter has stopped the work.
    pub(crate) fn is_match(&self, text: &[u8], caches: &mut Caches, meter: &mut Meter<'_>) -> Option<bool> {
        if text.len() <= SHORT_BYTES_MAX {
            let states = self.automaton.as_ref().map_or(PATTERN_BYTES_MAX, |one| one.dfa.get_nfa().states().len());
            meter.spend(text.len() * states);
            return Some(self.regex.is_match(&String::from_utf8_lossy(text)));
        }
        let automaton = self.automaton.as_ref().filter(|_| text.len() <= PATTERN_INPUT_BYTES_MAX)?;
        automaton.first_end(&String::from_utf8_lossy(text), caches.of(automaton), meter).map(|end| end.is_some())
    }

    /// Returns the positions of up to `count` matches; in a long text, of those around the first.
    pub(crate) fn spans(
        &self,
        text: &str,
        count: usize,
        caches: &mut Caches,
        meter: &mut Meter<'_>,
    ) -> Vec<Range<usize>> {
        let mut start = 0;
        if let Some(automaton) = self.automaton.as_ref().filter(|_| text.len() > SHORT_BYTES_MAX) {
            let end = automaton.first_end(text, caches.of(automaton), meter).flatten().unwrap_or(0);
            start = text.floor_char_boundary(end.saturating_sub(SHORT_BYTES_MAX / 2));
        }
        let window = &text[start..text.floor_char_boundary(start + SHORT_BYTES_MAX)];
        self.regex.find_iter(window).take(count).map(|found| start + found.start()..start + found.end()).collect()
    }

    /// Returns ASCII text with which every match begins, apart from case; may be empty.
    pub(crate) fn literal_start(&self) -> &str {
        let source = self.regex.as_str();
        if source.contains('|') {
            return "";
        }
        let source = ["(?i)", "^", "\\b"].iter().fold(source, |rest, start| rest.strip_prefix(start).unwrap_or(rest));
        let is_literal = |byte: &u8| byte.is_ascii_alphanumeric() || b" -_:,=/@".contains(byte);
        let length = source.bytes().take_while(is_literal).count();
        // A repetition may make the last character optional, also from behind a `+` or a group of flags.
        let is_optional = source[length..].starts_with(['?', '*', '{', '+', '(']);
        &source[..length.saturating_sub(usize::from(is_optional))]
    }
}

impl Caches {
    fn of(&mut self, automaton: &Arc<Automaton>) -> &mut Cache {
        let known = self.0.iter().position(|(owner, _)| Arc::ptr_eq(owner, automaton));
        let index = known.unwrap_or_else(|| {
            self.0.push((Arc::clone(automaton), automaton.dfa.create_cache()));
            self.0.len() - 1
        });
        &mut self.0[index].1
    }
}

impl Automaton {
    fn new(source: &str) -> Option<Self> {
        let mut literals = ast::visit(&ast::parse::Parser::new().parse(source).ok()?, Literals(Vec::new())).ok()?;
        literals.retain(|literal| !literal.c.is_ascii());
        let mut letters: Vec<char> = literals.iter().map(|literal| literal.c).collect();
        letters.sort_unstable();
        letters.dedup();
        if letters.len() > LETTERS_MAX {
            return None;
        }
        let mut source = source.to_owned();
        for ast::Literal { span, c: letter, .. } in literals.iter().rev() {
            source.replace_range(span.start.offset..span.end.offset, &format!("\\x{:02x}", byte_of(*letter, &letters)));
        }
        let mut builder = DFA::builder();
        builder.syntax(syntax::Config::new().unicode(false).utf8(false));
        builder.thompson(thompson::Config::new().utf8(false).nfa_size_limit(Some(64 * COMPILED_PATTERN_BYTES_MAX)));
        Some(Self { dfa: builder.build(&source).ok()?, letters })
    }

    /// Returns the first position at which a match ends. The outer option is `None` if the meter has stopped the work.
    fn first_end(&self, text: &str, cache: &mut Cache, meter: &mut Meter<'_>) -> Option<Option<usize>> {
        let mut state = self.dfa.start_state(cache, &start::Config::new()).ok()?;
        let mut characters = text.char_indices();
        while !characters.as_str().is_empty() && !state.is_dead() {
            let bytes_before = cache.memory_usage();
            for (at, character) in characters.by_ref().take(STRIDE) {
                state = self.dfa.next_state(cache, state, byte_of(character, &self.letters)).ok()?;
                // The automaton reports a match one character after its end.
                if state.is_match() {
                    return Some(Some(at));
                }
            }
            if meter.spend(STRIDE + BUILD_STEPS * cache.memory_usage().saturating_sub(bytes_before)) {
                return None;
            }
        }
        Some(self.dfa.next_eoi_state(cache, state).ok()?.is_match().then_some(text.len()))
    }
}

/// Returns a byte that compares with those of `letters` and of ASCII as the character does, so that ranges keep their meaning.
#[inline]
fn byte_of(character: char, letters: &[char]) -> u8 {
    if character.is_ascii() {
        return character as u8;
    }
    0x80 + letters.binary_search(&character).map_or_else(|gap| 2 * gap, |index| 2 * index + 1) as u8
}

/// Collects the literal characters of a pattern, in their order. It fails at the flag `u`, which would end the mode of bytes.
struct Literals(Vec<ast::Literal>);

impl ast::Visitor for Literals {
    type Output = Vec<ast::Literal>;
    type Err = ();

    fn finish(self) -> Result<Self::Output, ()> {
        Ok(self.0)
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), ()> {
        let is_unicode = |flags: &ast::Flags| flags.flag_state(Flag::Unicode) == Some(true);
        match node {
            Ast::Literal(literal) => self.0.push((**literal).clone()),
            Ast::Flags(set) if is_unicode(&set.flags) => return Err(()),
            Ast::Group(group) if group.flags().is_some_and(is_unicode) => return Err(()),
            _ => {}
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), ()> {
        match item {
            ClassSetItem::Literal(literal) => self.0.push(literal.clone()),
            ClassSetItem::Range(range) => self.0.extend([range.start.clone(), range.end.clone()]),
            _ => {}
        }
        Ok(())
    }
}
