//! Names and counts in messages. A client's text must not bring control characters into a log, a terminal or a metric.

/// Returns whether the character ends a line, controls a terminal, or changes the direction of writing.
pub fn is_unprintable(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes what moves a terminal's cursor or turns the direction of writing: `\n`, `\u{1b}`, `\u{202e}`.
pub fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\n' | '\r' | '\t' => safe.extend(letter.escape_default()),
            letter if is_unprintable(letter) => safe.extend(letter.escape_unicode()),
            letter => safe.push(letter),
        }
    }
    safe
}

/// Replaces each unprintable character by U+FFFD.
pub fn harmless(text: &str) -> String {
    text.chars().map(|c| if is_unprintable(c) { char::REPLACEMENT_CHARACTER } else { c }).collect()
}

/// `1 topic`, `2 topics`.
pub fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Names that [`listed`] spells out; of more it says only how many there are.
const LISTED: usize = 10;

/// ``topic `a` ``, ``2 topics (`a`, `b`)``.
pub fn listed(noun: &str, names: &[&str]) -> String {
    let quoted: Vec<String> = names.iter().take(LISTED).map(|name| format!("`{}`", escaped(name))).collect();
    match names.len() {
        1 => format!("{noun} {}", quoted[0]),
        count if count <= LISTED => format!("{} ({})", counted(count, noun), quoted.join(", ")),
        count => format!("{} ({}, …)", counted(count, noun), quoted.join(", ")),
    }
}
