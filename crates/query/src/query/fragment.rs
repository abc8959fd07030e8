//! Text that may stand anywhere, also within a word: `~"text"`.
//!
//! Both sides are simplified character by character, so that every piece of a text is found in it, however it was laid out.

use unicode_normalization::char::decompose_compatible;

#[derive(Debug, Clone)]
pub(crate) struct Fragment {
    pub(crate) written: Vec<u8>,
    simplified: Vec<u8>,
}

impl Fragment {
    pub(crate) fn new(written: &[u8]) -> Self {
        let mut simplified = Vec::new();
        simplify(written, &mut simplified);
        Self { written: written.to_vec(), simplified }
    }

    pub(crate) fn is_in(&self, text: &[u8], buffer: &mut Vec<u8>) -> bool {
        simplify(text, buffer);
        memchr::memmem::find(buffer, &self.simplified).is_some()
    }

    /// Returns runs of letters and digits that a matching text has, apart from case, if it is ASCII.
    pub(crate) fn ascii_runs(&self) -> impl Iterator<Item = &[u8]> {
        self.simplified.split(|byte| !byte.is_ascii_alphanumeric()).filter(|run| !run.is_empty())
    }
}

/// Removes case, accents and invisible characters. White space and unprintable bytes become one space between two words, and
/// nothing elsewhere.
fn simplify(text: &[u8], out: &mut Vec<u8>) {
    out.clear();
    let (mut is_after_word, mut is_after_gap) = (false, false);
    let mut push = |character: char| match character {
        '\u{ad}' | '\u{300}'..='\u{36f}' | '\u{200b}'..='\u{200f}' | '\u{fe0f}' | '\u{feff}' => {}
        '\0'..=' ' | '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | char::REPLACEMENT_CHARACTER => is_after_gap = true,
        _ => {
            let is_word = character.is_alphanumeric();
            if is_word && is_after_word && is_after_gap {
                out.push(b' ');
            }
            (is_after_word, is_after_gap) = (is_word, false);
            match character.is_ascii() {
                true => out.push(character as u8),
                false => out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
    };
    for chunk in text.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character.is_ascii() {
                true => push(character.to_ascii_lowercase()),
                // The way through the capitals joins `ß` with `ss`, and `ı` with `i`.
                false => decompose_compatible(character, |part| {
                    part.to_uppercase().flat_map(char::to_lowercase).for_each(&mut push);
                }),
            }
        }
        push(' ');
    }
}
