//! An option as Confluent's registry reads it: any value may be a list, and a list for a single message is merged.

use std::fmt;

use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor};

use super::layout::DELIMITED;
use super::options::quoted;
use super::symbols::{join, scopes};
use super::tokens::{Tokens, is_word, unquoted};
use crate::binary::write_varint;
use crate::comparison::hash_of;
use crate::limits::{DEPTH_MAX, NAME_BYTES_MAX};

pub(super) const OPTION_DEPTH_MAX: usize = DEPTH_MAX / 2;

pub(super) struct Assignment {
    /// The parts of the name, at least one. That of an extension has its parentheses.
    pub(super) name: Vec<String>,
    value: Value,
}

enum Value {
    Scalar(String),
    List(Vec<Value>),
    /// The name of an extension has its square brackets.
    Message(Vec<(String, Value)>),
}

impl Assignment {
    /// Reads `name = value`. Returns `None` if it is malformed or too deep.
    pub(super) fn parse(tokens: &mut Tokens) -> Option<Self> {
        let mut name = Vec::new();
        while !tokens.accept("=") {
            match tokens.read() {
                "(" => name.push(format!("({})", name_until(")", tokens)?)),
                word if is_word(word) && name.is_empty() != word.starts_with('.') => {
                    name.extend(word.split('.').filter(|part| !part.is_empty()).map(str::to_owned));
                }
                _ => return None,
            }
        }
        let value = Value::parse(tokens, name.len())?;
        (!name.is_empty()).then_some(Self { name, value })
    }

    /// Returns the option as a field of `options` in the wire format, or `None` if it does not fit a definition.
    pub(super) fn encode(&self, options: &MessageDescriptor, scope: &str) -> Option<Vec<u8>> {
        self.value.encode(&self.name, options, scope).filter(|_| self.name[0] != "uninterpreted_option")
    }

    /// Appends `path = scalar` for each scalar, in one spelling: `(a).b = 1` and `(a) = { b: [1.0] }` give the same.
    /// With `is_rounded`, fractions keep three digits, as in a schema that Confluent's registry has normalized.
    pub(super) fn flatten(&self, is_rounded: bool, out: &mut Vec<String>) {
        let path: Vec<_> = self.name.iter().map(|part| bare(part).trim_start_matches('.')).collect();
        self.value.flatten(&path.join("/"), is_rounded, out);
    }
}

impl Value {
    fn parse(tokens: &mut Tokens, depth: usize) -> Option<Self> {
        Some(match tokens.read() {
            _ if depth > OPTION_DEPTH_MAX => return None,
            "[" => Self::List(items_until("]", tokens, |tokens| Self::parse(tokens, depth + 1))?),
            open @ ("{" | "<") => Self::Message(items_until(if open == "{" { "}" } else { ">" }, tokens, |tokens| {
                let name = match tokens.read() {
                    "[" => format!("[{}]", name_until("]", tokens)?),
                    word => is_word(word).then(|| word.to_owned())?,
                };
                tokens.accept(":");
                Some((name, Self::parse(tokens, depth + 1)?))
            })?),
            "-" if is_word(tokens.peek()) => Self::Scalar(format!("-{}", tokens.read())),
            word if is_word(word) => Self::Scalar(word.to_owned()),
            string => {
                let mut bytes = unquoted(string)?;
                while let Some(more) = unquoted(tokens.peek()) {
                    bytes.extend(more);
                    tokens.read();
                }
                Self::Scalar(quoted(&bytes))
            }
        })
    }

    /// The wire format itself merges the parts of a message, and joins those of a list.
    fn encode(&self, path: &[String], parent: &MessageDescriptor, scope: &str) -> Option<Vec<u8>> {
        let concat = |parts: Option<Vec<Vec<u8>>>| parts.map(|parts| parts.concat());
        let (name, rest) = match (self, path.split_first()) {
            (Self::List(items), _) => {
                return concat(items.iter().map(|item| item.encode(path, parent, scope)).collect());
            }
            (Self::Message(members), None) => {
                let parts = members.iter().map(|(name, value)| value.encode(std::slice::from_ref(name), parent, scope));
                return concat(parts.collect());
            }
            (_, first) => first.filter(|(name, _)| name.len() <= NAME_BYTES_MAX)?,
        };
        let (name, number, kind, is_group) = match parent.get_field_by_name(name) {
            Some(field) => (name.clone(), field.number(), field.kind(), field.is_group()),
            None => {
                let names = scopes(scope).chain([""]).map(|scope| join(scope, bare(name)));
                let mut found = names.filter_map(|name| parent.parent_pool().get_extension_by_name(&name));
                let field = found.find(|field| field.containing_message() == *parent)?;
                (format!("[{}]", field.full_name()), field.number(), field.kind(), field.is_group())
            }
        };
        if let (Self::Scalar(text), []) = (self, rest) {
            let parse = |text: &str| DynamicMessage::parse_text_format(parent.clone(), &format!("{name}: {text}")).ok();
            let word = Some(text.trim_matches('"')).filter(|word| Tokens(word).peek() == *word);
            return Some(parse(text).or_else(|| parse(word?))?.encode_to_vec());
        }
        let (inner, mut out) = (self.encode(rest, kind.as_message().filter(|_| !is_group)?, scope)?, Vec::new());
        write_varint(u64::from(number) << 3 | DELIMITED, &mut out);
        write_varint(inner.len() as u64, &mut out);
        Some([out, inner].concat())
    }

    fn flatten(&self, path: &str, is_rounded: bool, out: &mut Vec<String>) {
        // Each scalar repeats its path, so a long one is replaced by its hash.
        let hashed = (path.len() > 100).then(|| hash_of(path).to_string());
        let path = hashed.as_deref().unwrap_or(path);
        match self {
            Self::Scalar(text) => out.push(format!("{path} = {}", number(text, is_rounded).as_ref().unwrap_or(text))),
            Self::List(items) => items.iter().for_each(|item| item.flatten(path, is_rounded, out)),
            Self::Message(members) if members.is_empty() => out.push(format!("{path} = {{}}")),
            Self::Message(members) => {
                members
                    .iter()
                    .for_each(|(name, value)| value.flatten(&format!("{path}/{}", bare(name)), is_rounded, out));
            }
        }
    }
}

impl fmt::Display for Assignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {}", self.name.join("."), self.value)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Scalar(text) => f.write_str(text),
            Self::List(items) => write!(f, "[{}]", items.iter().map(Self::to_string).collect::<Vec<_>>().join(", ")),
            Self::Message(members) => {
                let members: Vec<_> = members.iter().map(|(name, value)| format!("{name}: {value}")).collect();
                write!(f, "{{ {} }}", members.join(", "))
            }
        }
    }
}

fn items_until<T>(end: &str, tokens: &mut Tokens, item: impl Fn(&mut Tokens) -> Option<T>) -> Option<Vec<T>> {
    let mut items = Vec::new();
    while !tokens.accept(end) {
        items.push(item(tokens)?);
        let _ = tokens.accept(",") || tokens.accept(";");
    }
    Some(items)
}

fn name_until(end: &str, tokens: &mut Tokens) -> Option<String> {
    let mut name = String::new();
    while !tokens.accept(end) {
        name += Some(tokens.read()).filter(|part| is_word(part) || (*part == "/" && !name.ends_with('/')))?;
    }
    Some(name)
}

fn bare(name: &str) -> &str {
    name.trim_matches(['(', ')', '[', ']'])
}

fn number(text: &str, is_rounded: bool) -> Option<String> {
    let integer = text.strip_prefix("0x").map_or_else(|| text.parse(), |digits| i128::from_str_radix(digits, 16));
    if let Ok(integer) = integer {
        return Some(integer.to_string());
    }
    let exact: f64 = text.parse().ok()?;
    let number = if is_rounded { format!("{exact:.3}").parse().ok()? } else { exact };
    Some((number + 0.0).to_string())
}
