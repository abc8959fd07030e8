//! Patterns for the names of topics and groups.

use alloc::vec::Vec;

/// `*` stands for any letters, `?` for one. Takes time in proportion to both lengths multiplied, at most.
pub fn matches(pattern: &str, name: &str) -> bool {
    let (pattern, name): (Vec<char>, Vec<char>) = (pattern.chars().collect(), name.chars().collect());
    let (mut at, mut in_name) = (0, 0);
    // The last star, and how far the name had been read there.
    let mut star = None;
    while in_name < name.len() {
        match pattern.get(at) {
            Some('*') => {
                star = Some((at, in_name));
                at += 1;
            }
            Some(&letter) if letter == '?' || letter == name[in_name] => (at, in_name) = (at + 1, in_name + 1),
            _ => {
                let Some((position, read)) = star else { return false };
                star = Some((position, read + 1));
                (at, in_name) = (position + 1, read + 1);
            }
        }
    }
    pattern[at..].iter().all(|&letter| letter == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stars_and_question_marks_match() {
        for (pattern, name, expected) in [
            ("orders*", "orders.eu", true),
            ("*.eu", "orders.eu", true),
            ("*a*b", "xaxxab", true),
            ("order?", "orders", true),
            ("order?", "order", false),
            ("*x", "", false),
            ("*", "", true),
            ("a.c", "abc", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
