//! Translates a pattern of `java.util.regex` for the library.
//!
//! The two read much of the same text differently: in Java `\w`, `\d` and `(?i)` cover only ASCII, `\h` is a blank, and
//! `[[:alpha:]]` is a set of five letters. So the result has no flags, and spells out every letter and class.

use std::iter::Peekable;
use std::vec::IntoIter;

const LINE_ENDS: &str = r"\n\r\x{85}\x{2028}\x{2029}";
const CLASS_DEPTH_MAX: usize = 32;
/// Java's POSIX classes: the name, the members, and those with `(?U)`.
const POSIX: [(&str, &str, &str); 13] = [
    ("Lower", "a-z", r"\p{Lowercase}"),
    ("Upper", "A-Z", r"\p{Uppercase}"),
    ("ASCII", r"\x00-\x7f", r"\x00-\x7f"),
    ("Alpha", "a-zA-Z", r"\p{Alphabetic}"),
    ("Digit", "0-9", r"\p{Nd}"),
    ("Alnum", "a-zA-Z0-9", r"\p{Alphabetic}\p{Nd}"),
    ("Punct", r"\x21-\x2f\x3a-\x40\x5b-\x60\x7b-\x7e", r"\p{P}"),
    ("Graph", r"\x21-\x7e", r"[^\p{White_Space}\p{Cc}\p{Cn}]"),
    ("Print", r"\x20-\x7e", r"[^\p{Zl}\p{Zp}\p{Cc}\p{Cn}]"),
    ("Blank", r"\x20\t", r"\p{Zs}\t"),
    ("Cntrl", r"\x00-\x1f\x7f", r"\p{Cc}"),
    ("XDigit", "0-9a-fA-F", r"\p{Nd}\p{Hex_Digit}"),
    ("Space", r"\x20\x09-\x0d", r"\p{White_Space}"),
];

pub(super) struct Translated {
    pub(super) pattern: String,
    /// The names of the groups by their numbers, from the whole match on.
    pub(super) groups: Vec<Option<String>>,
}

pub(super) fn translate(pattern: &str) -> Result<Translated, String> {
    let letters = unquoted(pattern).chars().collect::<Vec<_>>().into_iter().peekable();
    let mut reader = Reader { letters, flags: String::new(), outer_flags: Vec::new(), groups: vec![None] };
    let mut pattern = String::new();
    while let Some(letter) = reader.significant() {
        pattern += &reader.item(letter)?;
    }
    match reader.outer_flags.is_empty() {
        true => Ok(Translated { pattern, groups: reader.groups }),
        false => Err("a group is not closed".to_owned()),
    }
}

struct Reader {
    letters: Peekable<IntoIter<char>>,
    /// The letters of the flags that are on.
    flags: String,
    /// Those outside each open group.
    outer_flags: Vec<String>,
    groups: Vec<Option<String>>,
}

/// An escape that a class may contain.
enum Member {
    Letter(char),
    Class(String),
}

impl Reader {
    fn item(&mut self, letter: char) -> Result<String, String> {
        let ends = if self.has('d') { r"\n" } else { LINE_ENDS };
        Ok(match letter {
            '(' => self.group()?,
            ')' => {
                self.flags = self.outer_flags.pop().ok_or("a `)` has no group")?;
                ")".to_owned()
            }
            '|' | '*' | '+' | '?' => letter.to_string(),
            '{' => {
                let count = self.until('}')?;
                let (min, max) = count.split_once(',').unwrap_or((&count, ""));
                let is_valid = min.parse::<u32>().is_ok() && (max.is_empty() || max.parse::<u32>().is_ok());
                is_valid.then(|| format!("{{{count}}}")).ok_or("a repetition is malformed; `\\{` is a brace")?
            }
            '.' if self.has('s') => "(?s:.)".to_owned(),
            '.' => format!("[^{ends}]"),
            '^' if self.has('m') => format!(r"(?:\A|(?<=[{ends}])(?!\z))"),
            '^' => r"\A".to_owned(),
            '$' if self.has('m') => format!(r"(?=[{ends}]|\z)"),
            '$' => end_of_last_line(ends),
            '[' => {
                let class = self.class(0)?;
                self.folded(class)
            }
            '\\' => match self.letters.next().ok_or("the pattern ends with a backslash")? {
                kind @ ('b' | 'B' | 'A' | 'z' | 'G' | 'R') => format!(r"\{kind}"),
                'Z' => end_of_last_line(ends),
                kind @ ('1'..='9' | 'k') => self.back_reference(kind)?,
                kind => match self.escape(kind)? {
                    Member::Letter(letter) => self.letter(letter),
                    Member::Class(class) => class,
                },
            },
            _ => self.letter(letter),
        })
    }

    fn group(&mut self) -> Result<String, String> {
        self.outer_flags.push(self.flags.clone());
        if !self.takes('?') {
            self.groups.push(None);
            return Ok("(".to_owned());
        }
        self.takes('P');
        let behind = if self.takes('<') { "<" } else { "" };
        if let Some(kind) = self.letters.next_if(|kind| "=!>".contains(*kind)) {
            return Ok(format!("(?{behind}{kind}"));
        }
        if !behind.is_empty() {
            let name = Some(self.until('>')?).filter(|name| self.groups.iter().flatten().all(|known| known != name));
            self.groups.push(Some(name.ok_or("two groups have one name")?));
            return Ok("(".to_owned());
        }
        let mut turns_on = true;
        loop {
            match self.letters.next() {
                Some('-') => turns_on = false,
                Some(flag @ ('i' | 'd' | 'm' | 's' | 'u' | 'x' | 'U')) if turns_on => self.flags.push(flag),
                Some(flag @ ('i' | 'd' | 'm' | 's' | 'u' | 'x' | 'U')) => self.flags.retain(|on| on != flag),
                Some(':') => return Ok("(?:".to_owned()),
                Some(')') => {
                    self.outer_flags.pop();
                    return Ok(String::new());
                }
                _ => return Err("a group starts with an unknown flag".to_owned()),
            }
        }
    }

    /// A further digit belongs to the number only if the pattern has that many groups so far.
    fn back_reference(&mut self, kind: char) -> Result<String, String> {
        let mut number = match kind.to_digit(10) {
            Some(digit) => digit as usize,
            None => {
                let name = if self.takes('<') { Some(self.until('>')?) } else { None };
                let group = self.groups.iter().position(|known| known.is_some() && *known == name);
                group.ok_or("`\\k` names no earlier group")?
            }
        };
        while let Some(digit) = self.letters.peek().and_then(|letter| letter.to_digit(10)).filter(|_| kind != 'k') {
            if number * 10 + digit as usize >= self.groups.len() {
                break;
            }
            number = number * 10 + digit as usize;
            self.letters.next();
        }
        Ok(format!(r"(?{}:\{number})", if self.has('i') { "i" } else { "" }))
    }

    /// Reads a class after its `[`.
    fn class(&mut self, depth: usize) -> Result<String, String> {
        let mut class = if self.takes('^') { "[^" } else { "[" }.to_owned();
        let start = class.len();
        loop {
            let member = match self.significant().filter(|_| depth < CLASS_DEPTH_MAX).ok_or("a class is not closed")? {
                ']' if class.len() > start => return Ok(class + "]"),
                '[' => Member::Class(self.class(depth + 1)?),
                '&' if self.takes('&') => Member::Class("&&".to_owned()),
                letter => self.member(letter)?,
            };
            class += &match member {
                Member::Class(inner) => inner,
                Member::Letter(first) => {
                    let last = self.end_of_range()?.unwrap_or(first);
                    self.range(first, last)
                }
            };
        }
    }

    fn end_of_range(&mut self) -> Result<Option<char>, String> {
        let mut ahead = self.letters.clone();
        let (Some('-'), Some(letter)) = (ahead.next(), ahead.next().filter(|letter| !"[]".contains(*letter))) else {
            return Ok(None);
        };
        self.letters = ahead;
        match self.member(letter)? {
            Member::Letter(last) => Ok(Some(last)),
            Member::Class(_) => Err("a range ends with a class".to_owned()),
        }
    }

    fn member(&mut self, letter: char) -> Result<Member, String> {
        if letter != '\\' {
            return Ok(Member::Letter(letter));
        }
        let kind = self.letters.next().ok_or("the pattern ends with a backslash")?;
        self.escape(kind)
    }

    fn escape(&mut self, kind: char) -> Result<Member, String> {
        let members = match kind {
            'd' | 'D' => self.property("Digit")?,
            's' | 'S' => self.property("Space")?,
            'w' | 'W' => if self.has('U') { r"\w" } else { "a-zA-Z0-9_" }.to_owned(),
            'h' | 'H' => r"\p{Zs}\t\x{180e}".to_owned(),
            'v' | 'V' => format!(r"{LINE_ENDS}\x0b\x0c"),
            'p' | 'P' => {
                let name = if self.takes('{') { self.until('}')? } else { self.letters.next().into_iter().collect() };
                self.property(&name)?
            }
            _ => {
                return self
                    .code(kind)
                    .map(Member::Letter)
                    .ok_or_else(|| format!("`\\{kind}` is malformed or not supported"));
            }
        };
        Ok(Member::Class(format!("[{}{members}]", if kind.is_ascii_uppercase() { "^" } else { "" })))
    }

    /// Returns the letter that an escape stands for.
    fn code(&mut self, kind: char) -> Option<char> {
        let hexadecimal = |digits: String| char::from_u32(u32::from_str_radix(&digits, 16).ok()?);
        match kind {
            'x' if self.takes('{') => hexadecimal(self.until('}').ok()?),
            'x' => hexadecimal((0..2).map(|_| self.letters.next()).collect::<Option<_>>()?),
            'u' => hexadecimal((0..4).map(|_| self.letters.next()).collect::<Option<_>>()?),
            '0' => {
                let length = if self.letters.peek().is_some_and(|first| *first <= '3') { 3 } else { 2 };
                let digits: String =
                    (0..length).map_while(|_| self.letters.next_if(|digit| digit.is_digit(8))).collect();
                u8::from_str_radix(&digits, 8).ok().map(char::from)
            }
            'c' => char::from_u32(u32::from(self.letters.next()?) ^ 64),
            _ if !kind.is_ascii_alphanumeric() => Some(kind),
            _ => "tnrfae".find(kind).map(|index| char::from(b"\t\n\r\x0c\x07\x1b"[index])),
        }
    }

    /// Returns the members of `\p{name}`.
    fn property(&self, name: &str) -> Result<String, String> {
        let (bare, is_unicode) = name.strip_prefix("Is").map_or((name, self.has('U')), |bare| (bare, true));
        let bare = match bare {
            "Lower" | "Upper" if self.has('i') && !is_unicode => "Alpha",
            "Lu" | "Ll" | "Lt" if self.has('i') => "LC",
            "Lower" | "Upper" | "Lowercase" | "Uppercase" | "javaLowerCase" | "javaUpperCase" if self.has('i') => {
                "Cased"
            }
            _ => bare,
        };
        if let Some((_, ascii, unicode)) = POSIX.iter().find(|(known, ..)| *known == bare) {
            return Ok(if is_unicode { unicode } else { ascii }.to_string());
        }
        Ok(match bare {
            "javaLowerCase" => r"\p{Lowercase}",
            "javaUpperCase" => r"\p{Uppercase}",
            "javaAlphabetic" => r"\p{Alphabetic}",
            "javaLetter" => r"\p{L}",
            "javaDigit" => r"\p{Nd}",
            "javaLetterOrDigit" | "LD" => r"\p{L}\p{Nd}",
            "javaSpaceChar" => r"\p{Z}",
            "javaWhitespace" => r"\x09-\x0d\x1c-\x1f[\p{Z}&&[^\xa0\x{2007}\x{202f}]]",
            "InBasicLatin" => r"\x00-\x7f",
            "L1" => r"\x00-\xff",
            _ if name.starts_with("In") || name.starts_with("java") => {
                return Err(format!(
                    r"`\p{{{name}}}` is not supported. Use a script such as `\p{{IsGreek}}`, or a range"
                ));
            }
            _ => return Ok(format!(r"\p{{{bare}}}")),
        }
        .to_owned())
    }

    fn letter(&self, letter: char) -> String {
        if self.has('i') { self.folded(format!("[{}]", self.range(letter, letter))) } else { hexadecimal(letter) }
    }

    /// With `(?i)`, adds the other case of the ASCII letters in the range.
    fn range(&self, first: char, last: char) -> String {
        let letters = ('A'..='z')
            .filter(|letter| self.has('i') && letter.is_ascii_alphabetic() && (first..=last).contains(letter));
        let other_cases: String = letters.map(|letter| char::from(letter as u8 ^ 0x20)).collect();
        format!("{}-{}{other_cases}", hexadecimal(first), hexadecimal(last))
    }

    /// With `(?iu)`, lets the library ignore case in all scripts.
    fn folded(&self, class: String) -> String {
        if self.has('i') && (self.has('u') || self.has('U')) { format!("(?i:{class})") } else { class }
    }

    /// With `(?x)`, skips blanks and comments.
    fn significant(&mut self) -> Option<char> {
        loop {
            match self.letters.next()? {
                '#' if self.has('x') => _ = self.letters.find(|letter| *letter == '\n'),
                letter if self.has('x') && letter.is_ascii_whitespace() => {}
                letter => return Some(letter),
            }
        }
    }

    fn until(&mut self, end: char) -> Result<String, String> {
        let text = std::iter::from_fn(|| self.letters.next_if(|letter| *letter != end)).collect();
        self.takes(end).then_some(text).ok_or_else(|| format!("a `{end}` is missing"))
    }

    fn takes(&mut self, letter: char) -> bool {
        self.letters.next_if_eq(&letter).is_some()
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }
}

/// Replaces `\Q…\E` by escaped letters.
fn unquoted(pattern: &str) -> String {
    let (mut result, mut letters) = (String::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        if let Some(rest) = letters.as_str().strip_prefix('Q').filter(|_| letter == '\\') {
            let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
            result.extend(quoted.chars().map(hexadecimal));
            letters = rest.chars();
        } else {
            result.push(letter);
            result.extend(if letter == '\\' { letters.next() } else { None });
        }
    }
    result
}

/// Returns a translated pattern that has to match a whole text. A final `$` adds nothing to that, and as a look-ahead it
/// would make the library backtrack in a pattern that it can otherwise match in linear time.
pub(super) fn anchored(pattern: &str) -> String {
    format!(r"\A(?:{})\z", pattern.strip_suffix(&end_of_last_line(LINE_ENDS)).unwrap_or(pattern))
}

fn end_of_last_line(ends: &str) -> String {
    format!(r"(?=(?:\r\n|[{ends}])?\z)")
}

fn hexadecimal(letter: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(letter))
}
