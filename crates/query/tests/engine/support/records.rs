//! Random records whose contents are known without parsing them. They are made of few words in many spellings.

use super::log::{Produced, Scrambled};
use super::random::Random;

pub(crate) const WORDS: &[&str] = &[
    "card",
    "Card",
    "declined",
    "DECLINED",
    "decl",
    "cust",
    "42",
    "4211",
    "100",
    "12",
    "5",
    "007",
    "1e2",
    "e",
    "a",
    "true",
    "null",
    "Müller",
    "MÜLLER",
    "οδος",
    "ΟΔΟΣ",
    "привет",
    "ПРИВЕТЫ",
    "北",
    "京",
    "straße",
    "\u{212a}elvin",
    "kelvin",
    "x9",
    "𝒜b",
    "name",
];
pub(crate) const SEPARATORS: &[&str] = &[" ", " ", "-", ".", "_", "\n", "\"", "\\", "/", "€", "😀", ": ", ""];
pub(crate) const NAMES: &[&str] = &["a", "b", "name", "größe", "x y", "key"];
pub(crate) const HEADERS: &[&str] = &["trace-id", "h"];

/// In rising order; the first spelling of each is the canonical one.
pub(crate) const NUMBERS: &[&[&str]] = &[
    &["-12.5", "-1.25e1", "-12.50"],
    &["-5", "-5.0"],
    &["0", "-0", "0.0", "0e5"],
    &["0.042", "4.2e-2", "42E-3"],
    &["5", "5.00", "0.5E+1"],
    &["12", "1.2e1"],
    &["12.5", "12.50", "125e-1"],
    &["42", "4.2E1", "42.0"],
    &["100", "1e2", "100.0", "0.1e3"],
    &["4211", "42.11e2", "4.211E+3"],
    &["9007199254740992", "9.007199254740992e15"],
    &["9007199254740993"],
    &["1e400", "10e399"],
];

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Leaf {
    Text(Vec<u8>),
    /// An index into `NUMBERS`.
    Number(usize),
    Bool(bool),
    Null,
}

#[derive(Debug, Clone)]
pub(crate) struct Known {
    pub(crate) record: Produced,
    /// The paths and scalars of the value.
    pub(crate) leaves: Vec<(String, Leaf)>,
    pub(crate) lacks_schema: bool,
}

pub(crate) fn text(random: &mut Random) -> String {
    if random.one_in(8) {
        return spelling(random).1.to_owned();
    }
    let mut text = random.pick(WORDS).to_owned();
    for _ in 0..random.pick(&[0, 0, 1, 1, 2, 5]) {
        text.extend([random.pick(SEPARATORS), random.pick(WORDS)]);
    }
    text
}

pub(crate) fn spelling(random: &mut Random) -> (usize, &'static str) {
    let number = random.below(NUMBERS.len());
    (number, random.pick(NUMBERS[number]))
}

pub(crate) fn known(random: &mut Random, timestamp: i64, has_decoder: bool) -> Known {
    let key = random.one_in(2).then(|| bytes(random));
    let header = |random: &mut Random| (random.pick(HEADERS).to_owned(), (!random.one_in(5)).then(|| bytes(random)));
    let headers = (0..random.pick(&[0, 0, 1, 3])).map(|_| header(random)).collect();
    let mut lacks_schema = false;
    let (value, leaves) = match random.below(12) {
        0 => (None, Vec::new()),
        1 | 2 => {
            let value = bytes(random);
            (Some(value.clone()), vec![(String::new(), Leaf::Text(value))])
        }
        3 if has_decoder => {
            let (name, text) = (random.pick(NAMES), text(random));
            lacks_schema = random.one_in(8);
            (Some(Scrambled::encode(&[(name, &text)], !lacks_schema)), vec![(name.to_owned(), Leaf::Text(text.into()))])
        }
        _ => json(random),
    };
    Known { record: Produced { timestamp, key, value, headers }, leaves, lacks_schema }
}

/// Returns a text that may have bytes that are not UTF-8.
fn bytes(random: &mut Random) -> Vec<u8> {
    let mut bytes = text(random).into_bytes();
    if random.one_in(6) {
        bytes.insert(random.below(bytes.len() + 1), random.pick(&[0xff, 0xc3, 0x80, 1]));
    }
    bytes
}

fn json(random: &mut Random) -> (Option<Vec<u8>>, Vec<(String, Leaf)>) {
    let mut writer = JsonWriter { escapes: random.one_in(4), random, json: String::new(), leaves: Vec::new() };
    writer.container(None, 0);
    let JsonWriter { json, mut leaves, .. } = writer;
    let mut json = json.into_bytes();
    if random.one_in(8) {
        json.truncate(random.below(json.trim_ascii_end().len()));
        leaves.retain(|(end, ..)| *end <= json.len());
        leaves.push((0, String::new(), Leaf::Text(json.clone())));
    }
    (Some(json), leaves.into_iter().map(|(_, path, leaf)| (path, leaf)).collect())
}

struct JsonWriter<'a> {
    random: &'a mut Random,
    /// Whether letters and digits are sometimes written as escapes.
    escapes: bool,
    json: String,
    /// Each with the length that a truncated document needs to have it.
    leaves: Vec<(usize, String, Leaf)>,
}

impl JsonWriter<'_> {
    fn container(&mut self, path: Option<&str>, depth: usize) {
        let is_object = !self.random.one_in(if depth == 0 { 10 } else { 2 });
        self.token(if is_object { "{" } else { "[" });
        for index in 0..self.random.below(5) {
            self.token(if index == 0 { "" } else { "," });
            if !is_object {
                self.value(path, depth);
                continue;
            }
            let name = self.random.pick(NAMES);
            self.string(name);
            self.token(":");
            self.value(Some(&path.map_or(name.to_owned(), |path| format!("{path}.{name}"))), depth);
        }
        self.token(if is_object { "}" } else { "]" });
    }

    fn value(&mut self, path: Option<&str>, depth: usize) {
        let leaf = match self.random.below(12) {
            0 | 1 if depth < 3 => return self.container(path, depth + 1),
            2 => {
                let (written, leaf) = [("true", Leaf::Bool(true)), ("false", Leaf::Bool(false)), ("null", Leaf::Null)]
                    [self.random.below(3)]
                .clone();
                self.json += written;
                leaf
            }
            3..7 => {
                let (number, written) = spelling(self.random);
                self.json += written;
                Leaf::Number(number)
            }
            _ => {
                let text = text(self.random);
                self.string(&text);
                Leaf::Text(text.into())
            }
        };
        // Only the byte after a number or a keyword shows that it is whole.
        let end = self.json.len() + usize::from(!matches!(leaf, Leaf::Text(_)));
        self.leaves.push((end, path.unwrap_or_default().to_owned(), leaf));
    }

    fn string(&mut self, text: &str) {
        self.json.push('"');
        for character in text.chars() {
            match character {
                _ if self.escapes && self.random.one_in(6) => {
                    self.json.extend(character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04X}")));
                }
                '\n' => self.json += "\\n",
                '"' | '\\' => self.json.extend(['\\', character]),
                _ => self.json.push(character),
            }
        }
        self.json.push('"');
    }

    fn token(&mut self, token: &str) {
        let mut space = || self.random.pick(&["", "", "", "", "", "", " ", "\n", "\t", "\r\n"]);
        let spaced = [space(), token, space()].concat();
        self.json += &spaced;
    }
}
