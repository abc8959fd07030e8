//! Text that users gave to topics and groups, made fit for a terminal.

use chronik_units::text::is_unprintable;
pub(crate) use chronik_units::text::{counted, escaped, listed};

/// Like [`escaped`] for finished output, which keeps its line feeds and tabs.
pub(crate) fn escaped_lines(text: &str) -> String {
    replace_unprintable(text, |letter| letter.escape_unicode().to_string())
}

/// Escapes the unprintable characters that JSON and YAML allow in their strings. The document keeps its values.
pub(crate) fn escaped_json(document: &str) -> String {
    replace_unprintable(document, |letter| format!("\\u{:04x}", u32::from(letter)))
}

fn replace_unprintable(text: &str, replacement: fn(char) -> String) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        match is_unprintable(letter) && !matches!(letter, '\n' | '\t') {
            true => safe.push_str(&replacement(letter)),
            false => safe.push(letter),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_moves_a_terminal_is_escaped() {
        assert_eq!(escaped("a\u{1b}[2J\n\u{202e}é"), r"a\u{1b}[2J\n\u{202e}é");
        assert_eq!(escaped(r"C:\x"), r"C:\x");
    }

    #[test]
    fn a_long_list_is_cut() {
        assert_eq!(listed("topic", &["a"]), "topic `a`");
        assert_eq!(listed("topic", &["a", "b"]), "2 topics (`a`, `b`)");
        assert!(
            listed("topic", &["a"; 12]).starts_with("12 topics (`a`, ")
                && listed("topic", &["a"; 12]).ends_with(", …)")
        );
    }
}
