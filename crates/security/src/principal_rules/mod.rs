//! Kafka's `ssl.principal.mapping.rules` (KIP-371): from the subject of a certificate to the name of a user.
//!
//! Patterns have the syntax and the meaning that they have in Java.

mod java;
#[cfg(test)]
mod tests;

use fancy_regex::{Regex, RegexBuilder};
use thiserror::Error;

const COMPILED_BYTES_MAX: usize = 4 << 20;
/// Bounds the time for which one subject can hold a thread.
const BACKTRACKS_MAX: usize = 100_000;
/// One step may read the whole subject, so the limit on steps alone does not bound the time.
const SUBJECT_BYTES_MAX: usize = 4096;

/// Rules in their order. The first that matches the whole subject applies.
#[derive(Clone, Debug)]
pub struct PrincipalRules(Vec<Rule>);

/// A rule that cannot be read.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("rule {number} is invalid: {why}")]
pub struct RuleError {
    number: usize,
    why: String,
}

#[derive(Clone, Debug)]
enum Rule {
    Default,
    Replace(Box<Replace>),
}

#[derive(Clone, Debug)]
struct Replace {
    pattern: Regex,
    /// The pattern between anchors.
    whole: Regex,
    replacement: Vec<Piece>,
    change_case: fn(&str) -> String,
}

#[derive(Clone, Debug)]
enum Piece {
    Letter(char),
    Group(usize),
}

impl Default for PrincipalRules {
    fn default() -> Self {
        PrincipalRules(vec![Rule::Default])
    }
}

impl PrincipalRules {
    /// Reads `DEFAULT` and `RULE:pattern/replacement/[LU]`, separated by commas.
    ///
    /// # Errors
    /// The first invalid rule.
    pub fn parse(text: &str) -> Result<PrincipalRules, RuleError> {
        let (mut rules, mut rest) = (Vec::new(), text);
        loop {
            rest = rest.trim_start_matches(|letter: char| letter == ',' || letter.is_whitespace());
            if rest.is_empty() && !rules.is_empty() {
                return Ok(PrincipalRules(rules));
            }
            let (rule, after) = parse_rule(rest).map_err(|why| RuleError { number: rules.len() + 1, why })?;
            rules.push(rule);
            rest = after;
        }
    }

    /// Returns the name of the user; none if no rule matches, the name is empty, or a match would take too long.
    pub fn user(&self, subject: &str) -> Option<String> {
        for rule in &self.0 {
            let name = match rule {
                Rule::Default => subject.to_owned(),
                Rule::Replace(_) if subject.len() > SUBJECT_BYTES_MAX => return None,
                // A later rule must not name a subject that this one may match.
                Rule::Replace(rule) if rule.whole.is_match(subject).ok()? => (rule.change_case)(&rule.apply(subject)?),
                Rule::Replace(_) => continue,
            };
            return Some(name).filter(|name| !name.is_empty());
        }
        None
    }
}

impl Replace {
    /// Java's `replaceAll`, as Kafka calls it: every match counts, also an empty one at the end.
    fn apply(&self, subject: &str) -> Option<String> {
        let (mut name, mut copied, mut position) = (String::new(), 0, 0);
        while position <= subject.len() {
            let Some(captures) = self.pattern.captures_from_pos(subject, position).ok()? else { break };
            let found = captures.get(0)?.range();
            name += &subject[copied..found.start];
            for piece in &self.replacement {
                match piece {
                    Piece::Letter(letter) => name.push(*letter),
                    Piece::Group(group) => name.extend(captures.get(*group).map(|found| found.as_str())),
                }
            }
            let step = subject[found.end..].chars().next().map_or(1, char::len_utf8);
            (copied, position) = (found.end, if found.is_empty() { found.end + step } else { found.end });
        }
        Some(name + &subject[copied..])
    }
}

/// Returns the rule at the start of `text`, and the text after its comma.
fn parse_rule(text: &str) -> Result<(Rule, &str), String> {
    const FORM: &str = "it is neither DEFAULT nor RULE:pattern/replacement/, with an optional L or U at the end";
    let Some(rule) = text.strip_prefix("RULE:") else {
        let (word, rest) = until_comma(text);
        return if word == "DEFAULT" { Ok((Rule::Default, rest)) } else { Err(FORM.to_owned()) };
    };
    let (pattern, rest) = until_slash(rule).ok_or(FORM)?;
    let (replacement, rest) = until_slash(rest).ok_or(FORM)?;
    let (flag, rest) = until_comma(rest);
    let change_case = match flag {
        "" => str::to_owned,
        "L" => str::to_lowercase,
        "U" => str::to_uppercase,
        _ => return Err(FORM.to_owned()),
    };
    let java::Translated { pattern, groups } = java::translate(pattern)?;
    let (whole, replacement) = (compile(&java::anchored(&pattern))?, parse_replacement(replacement, &groups)?);
    Ok((Rule::Replace(Box::new(Replace { pattern: compile(&pattern)?, whole, replacement, change_case })), rest))
}

fn compile(pattern: &str) -> Result<Regex, String> {
    let mut builder = RegexBuilder::new(pattern);
    builder.delegate_size_limit(COMPILED_BYTES_MAX).backtrack_limit(BACKTRACKS_MAX);
    builder.backref_fold(Some(|letter| letter.to_ascii_lowercase())).build().map_err(|error| match error {
        // Its position is in the translated pattern.
        fancy_regex::Error::ParseError(_, why) => why.to_string(),
        fancy_regex::Error::CompileError(why) if matches!(*why, fancy_regex::CompileError::InnerError(_)) => {
            "the pattern is too large, or has an invalid range or an unknown class".to_owned()
        }
        error => error.to_string(),
    })
}

fn until_comma(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(',').unwrap_or((text, ""));
    (word.trim_end(), rest)
}

/// Splits at the first slash that no backslash escapes.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut letters = text.char_indices();
    loop {
        match letters.next()? {
            (index, '/') => return Some((&text[..index], &text[index + 1..])),
            (_, '\\') => _ = letters.next(),
            _ => {}
        }
    }
}

/// As in Java, `$12` is group 12 if it exists, and else group 1 before a 2. Kafka keeps a missing group as text.
fn parse_replacement(text: &str, groups: &[Option<String>]) -> Result<Vec<Piece>, String> {
    let (mut pieces, mut letters) = (Vec::new(), text.chars().peekable());
    while let Some(letter) = letters.next() {
        pieces.push(match letter {
            '\\' => Piece::Letter(letters.next().unwrap_or(letter)),
            '$' if letters.next_if_eq(&'{').is_some() => {
                let name: String = letters.by_ref().take_while(|letter| *letter != '}').collect();
                let group = groups.iter().position(|known| known.as_ref() == Some(&name));
                Piece::Group(group.ok_or_else(|| format!("the pattern has no group `{name}`"))?)
            }
            '$' => {
                let mut group = None;
                while let Some(digit) = letters.peek().and_then(|letter| letter.to_digit(10)) {
                    let longer = group.unwrap_or(0) * 10 + digit as usize;
                    if longer >= groups.len() {
                        break;
                    }
                    group = Some(longer);
                    letters.next();
                }
                group.map_or(Piece::Letter(letter), Piece::Group)
            }
            _ => Piece::Letter(letter),
        });
    }
    Ok(pieces)
}
