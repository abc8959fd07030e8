//! Kafka's `ssl.principal.mapping.rules` (KIP-371): from the subject of a certificate to the name of a user.
//!
//! Patterns run in linear time, so they have neither look-around nor back references.

use regex_lite::{Captures, Regex, RegexBuilder};
use thiserror::Error;

const COMPILED_BYTES_MAX: usize = 256 << 10;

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
    Replace { pattern: Regex, replacement: Vec<Piece>, change_case: fn(&str) -> String },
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

    /// Returns the name of the user; none if no rule matches, or if the name is empty.
    pub fn user(&self, subject: &str) -> Option<String> {
        let name = self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace { pattern, replacement, change_case } => {
                Some(change_case(&replace(&pattern.captures(subject)?, replacement)))
            }
        });
        name.filter(|name| !name.is_empty())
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
    let compile = |pattern: &str| {
        RegexBuilder::new(pattern).size_limit(COMPILED_BYTES_MAX).build().map_err(|error| error.to_string())
    };
    // `a)|(b` is invalid alone, and would escape the anchors.
    let pattern = compile(pattern).and_then(|_| compile(&format!(r"\A(?:{pattern})\z")))?;
    Ok((Rule::Replace { replacement: parse_replacement(replacement, &pattern)?, pattern, change_case }, rest))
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
fn parse_replacement(text: &str, pattern: &Regex) -> Result<Vec<Piece>, String> {
    let (mut pieces, mut letters) = (Vec::new(), text.chars().peekable());
    while let Some(letter) = letters.next() {
        pieces.push(match letter {
            '\\' => Piece::Letter(letters.next().unwrap_or(letter)),
            '$' if letters.next_if_eq(&'{').is_some() => {
                let name: String = letters.by_ref().take_while(|letter| *letter != '}').collect();
                let group = pattern.capture_names().position(|known| known == Some(&name));
                Piece::Group(group.ok_or_else(|| format!("the pattern has no group `{name}`"))?)
            }
            '$' => {
                let mut group = None;
                while let Some(digit) = letters.peek().and_then(|letter| letter.to_digit(10)) {
                    let longer = group.unwrap_or(0) * 10 + digit as usize;
                    if longer >= pattern.captures_len() {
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

fn replace(captures: &Captures<'_>, replacement: &[Piece]) -> String {
    let mut name = String::new();
    for piece in replacement {
        match piece {
            Piece::Letter(letter) => name.push(*letter),
            Piece::Group(group) => name.extend(captures.get(*group).map(|found| found.as_str())),
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(rules: &str, subject: &str) -> Option<String> {
        PrincipalRules::parse(rules).unwrap().user(subject)
    }

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_applies() {
        let rules = "RULE:^CN=(.*?),OU=Apps.*$/$1/L,\n RULE:CN=([^,]*),OU=([^,]*)/$1@$2/U , DEFAULT,";
        assert_eq!(user(rules, "CN=Orders,OU=Apps,O=Example").unwrap(), "orders");
        assert_eq!(user(rules, "CN=alice,OU=ops").unwrap(), "ALICE@OPS");
        assert_eq!(user(rules, "CN=alice,OU=ops,O=Other").unwrap(), "CN=alice,OU=ops,O=Other");
        assert_eq!(user("RULE:CN=a|CN=b/admin/", "CN=alice"), None);
        assert_eq!(user("RULE:CN=(.*)/$1/,DEFAULT", "CN="), None);
    }

    #[test]
    fn replacements_follow_java() {
        assert_eq!(user(r"RULE:CN=(.*)\/(?<host>.*)/$1_x\/${host}$13$7\$1/", "CN=a/b").unwrap(), "a_x/ba3$7$1");
    }

    #[test]
    fn an_invalid_rule_is_named_by_its_number() {
        for rule in ["default", "DEFAULT/L", "RULE:a/b", "RULE:a/b/LU", "RULE:(/b/", "RULE:a)|(b/c/", "RULE:a/${b}/"] {
            assert_eq!(PrincipalRules::parse(&format!("DEFAULT,{rule}")).unwrap_err().number, 2, "{rule}");
        }
        assert!(PrincipalRules::parse(" ").is_err());
    }
}
