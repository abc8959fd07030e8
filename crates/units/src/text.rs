//! Characters that a client's text must not bring into a log, a terminal or a metric.

/// Returns whether the character ends a line, controls a terminal, or changes the direction of writing.
pub fn is_unprintable(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
