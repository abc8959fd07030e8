//! Regular expressions from clients, in RE2 syntax. Their size is bounded, and matching takes linear time.

use regex_lite::{Regex, RegexBuilder};

const COMPILED_BYTES_MAX: usize = 2 << 20;

/// The ASCII part of Unicode classes. Topic names have no other characters.
const UNICODE_CLASSES: [(&str, &str); 7] = [
    ("L", "alpha"),
    ("Latin", "alpha"),
    ("Lu", "upper"),
    ("Ll", "lower"),
    ("N", "digit"),
    ("Nd", "digit"),
    ("P", "punct"),
];

/// A pattern that must match a whole name.
pub struct Pattern(Regex);

impl Pattern {
    /// Fails with the reason if the pattern is invalid or too large.
    pub fn compile(pattern: &str) -> Result<Self, String> {
        Self::compile_for(pattern, 0)
    }

    /// The same for names that can be longer than a topic's. The time of a match is the product of both sizes, so the limit shrinks.
    pub fn compile_for(pattern: &str, name_bytes_max: usize) -> Result<Self, String> {
        let bytes_max = COMPILED_BYTES_MAX / name_bytes_max.div_ceil(256).max(1);
        let build =
            |text: &str| RegexBuilder::new(text).size_limit(bytes_max).build().map_err(|error| error.to_string());
        let pattern = translate(pattern)?;
        // First alone, since the added parentheses would balance `a)(b`.
        if build(&pattern)?.captures_len() > 1 {
            return Err("a group is malformed".to_owned());
        }
        build(&format!(r"\A(?:{pattern})\z")).map(Pattern)
    }

    /// Returns whether the pattern matches `name`.
    pub fn matches(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}

/// Rewrites the RE2 syntax that the library lacks: `\Q…\E`, Unicode classes, and literal braces and brackets.
/// Groups stop capturing, since a search needs memory for the number of captures times the size of the pattern.
fn translate(pattern: &str) -> Result<String, String> {
    let (mut out, mut rest, mut in_class) = (String::new(), pattern, false);
    while let Some(first) = rest.chars().next() {
        let through = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let length = match rest.as_bytes() {
            [b'\\', b'Q', ..] => through(r"\E"),
            [b'\\', b'p' | b'P' | b'x', b'{', ..] => through("}"),
            [b'{', b'0'..=b'9', ..] | [b'(', b'?', b'<', b'=' | b'!', ..] => 2,
            [b'(', b'?', b'<', ..] | [b'(', b'?', b'P', b'<', ..] if !in_class => through(">"),
            [b'(', b'?', ..] => 2,
            [b'\\', b'p' | b'P', ..] => rest.ceil_char_boundary(3),
            [b'\\', ..] => rest.ceil_char_boundary(2),
            [b'[', b':', ..] if in_class => through(":]"),
            [b'[', b'^', b']', ..] if !in_class => 3,
            [b'[', b']', ..] if !in_class => 2,
            _ => first.len_utf8(),
        };
        let token;
        (token, rest) = rest.split_at(length);
        match token.as_bytes() {
            [b'\\', b'Q', ..] => out += &regex_lite::escape(token[2..].trim_end_matches(r"\E")),
            [b'\\', b'p' | b'P', ..] if in_class => out += &ascii_class(token)?,
            [b'\\', b'p' | b'P', ..] => out += &format!("[{}]", ascii_class(token)?),
            [b'[' | b'&' | b'~'] if in_class => out.extend(['\\', first]),
            [b'('] | [b'(', .., b'>'] if !in_class => out += "(?:",
            [b'{'] => out += r"\{",
            _ => out += token,
        }
        in_class = first == '[' || (in_class && first != ']');
    }
    Ok(out)
}

/// Translates `\pL`, `\p{Lu}` and their negations.
fn ascii_class(token: &str) -> Result<String, String> {
    let name = token[2..].trim_matches(['{', '^', '}']);
    let known = UNICODE_CLASSES.iter().find(|(unicode, _)| *unicode == name);
    let (_, ascii) = known.ok_or_else(|| format!("the character class {token:.40} is not supported"))?;
    let negation = if token.starts_with(r"\P") == token.contains('^') { "" } else { "^" };
    Ok(format!("[:{negation}{ascii}:]"))
}

#[cfg(test)]
mod tests {
    use super::Pattern;

    #[test]
    fn patterns_match_whole_names_in_re2_syntax() {
        for (pattern, matching, other) in [
            ("orders", "orders", "orders-eu"),
            ("a|ab", "ab", "abc"),
            ("(^a.*)|(^b$)", "b", "ba"),
            (r"(?i)t\d{2,3}", "T123", "t1"),
            (r"\Qa.b\E.*", "a.b1", "axb1"),
            (r"\pL+[\p{Nd}_]\PL", "ab1-", "ab1c"),
            (r"[[:upper:][&&]+", "AB", "ab"),
            (r"[]a]\x{62}|{x}", "ab", "x"),
            ("(?P<one>a)(?<two>b)[(]?", "ab", "ab:"),
            (&"(a?)".repeat(8_000), "aa", "ab"),
            ("(a*)*b", "aab", &"a".repeat(249)),
        ] {
            let compiled = Pattern::compile(pattern).unwrap();
            assert!(compiled.matches(matching) && !compiled.matches(other), "{pattern}");
        }
    }

    #[test]
    fn invalid_and_huge_patterns_are_refused() {
        let nested = format!("{}a{}", "(".repeat(10_000), ")".repeat(10_000));
        for pattern in ["[", "a)(b", "*", r"(a)\1", "(?=a)", "\\", r"\p", r"\pé", "((a{1000}){1000}){1000}", &nested] {
            assert!(Pattern::compile(pattern).is_err(), "{pattern}");
        }
    }
}
