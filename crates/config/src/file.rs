//! Parses the configuration file as strict TOML against the schema, and reports all problems at once.

pub(crate) mod encoding;
mod links;
mod listeners;
mod older;
mod older_tables;
mod peers;

use std::ops::Range;
use std::path::Path;

use chronik_units::suggest::closest;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::consequences::{self, LAYOUT};
use crate::foreign;
use crate::layer::Layer;
use crate::listeners::LISTENERS_TABLE;
use crate::peers::PEERS_TABLE;
use crate::problem::{Code, FilePlace, Place, Problem, without_secret};
use crate::schema::links::LINKS_TABLE;
use crate::schema::{self, KAFKA, KEYS, Key};
use crate::settings::{Assignment, Link, Listener, Origin, Peer};
use crate::value::{Kind, Reason, Value, ValueError};

/// As many errors of syntax are told.
const SYNTAX_ERRORS_MAX: usize = 20;
/// Why an unknown key is no warning.
const NOT_READ: &str = "the server stops at unknown keys, because a misspelled setting would silently have no effect";
/// Characters of a line that are shown with what is wrong in it.
const SHOWN_MAX: usize = 160;

/// Reads `path`, and says everything that is wrong with it.
pub(crate) fn read(path: &Path) -> Layer {
    let name = path.display().to_string();
    let (why, fix) = match std::fs::read(path) {
        Ok(bytes) => match encoding::decode_text(bytes) {
            Ok(text) => return parse(&name, &text),
            Err(error) => (error.why, error.fix),
        },
        Err(error) => {
            (error.to_string(), "give the path of a TOML file in --config or CHRONIK_CONFIG, or omit both to start with defaults")
        }
    };
    let problem = Problem::error(Code::Unreadable, format!("cannot read the configuration file {name}"));
    Layer { problems: vec![problem.at(Place::Given(name)).why(why).fix(fix)], unread: vec![LAYOUT], ..Layer::default() }
}

/// Reads the text of a file that is called `name` in what is said about it.
pub(crate) fn parse(name: &str, text: &str) -> Layer {
    let (document, errors) = DeTable::parse_recoverable(text);
    let mut reader = Reader { name, text, assignments: Vec::new(), peers: None, listeners: Vec::new(), links: Vec::new(), unread: Vec::new(), problems: Vec::new() };
    // A line of nothing but brackets has thousands, of which the first say it all.
    for error in errors.iter().take(SYNTAX_ERRORS_MAX) {
        reader.syntax(error);
    }
    // What a recovered parse says about keys would only repeat the syntax error in other words.
    if reader.problems.is_empty() {
        reader.table("", document.get_ref());
    } else {
        reader.unread.push(LAYOUT);
    }
    reader.problems.sort_by_key(|(offset, _)| *offset);
    let problems = reader.problems.into_iter().map(|(_, problem)| problem).collect();
    Layer { assignments: reader.assignments, peers: reader.peers, listeners: reader.listeners, links: reader.links, unread: reader.unread, problems, ..Layer::default() }
}

struct Reader<'a> {
    name: &'a str,
    text: &'a str,
    assignments: Vec<Assignment>,
    /// None in a file that lists none.
    peers: Option<Vec<Peer>>,
    listeners: Vec<Listener>,
    links: Vec<Link>,
    unread: Vec<&'static Key>,
    /// With the offset in the file, to be told in its order.
    problems: Vec<(usize, Problem)>,
}

impl Reader<'_> {
    fn syntax(&mut self, error: &toml::de::Error) {
        let span = error.span().unwrap_or(0..0);
        if let Some((span, problem)) = self.foreign_text(&span) {
            // One cause has several errors behind it, all in its line.
            if self.problems.iter().all(|(offset, _)| *offset != span.start) {
                self.problems.push((span.start, problem.at(self.place(&span, ""))));
            }
            return;
        }
        let problem = Problem::error(Code::Syntax, format!("this is not TOML: {}", error.message()))
            .at(self.place(&span, ""))
            .fix("write keys as `name = value`, tables as `[name]`, and text in double quotes");
        self.problems.push((span.start, problem));
    }

    /// Names what was pasted or typed into the line of a syntax error and only looks like TOML.
    fn foreign_text(&self, span: &Range<usize>) -> Option<(Range<usize>, Problem)> {
        let start = self.text.get(..span.start)?.rfind('\n').map_or(0, |newline| newline + 1);
        let line = self.text[start..].lines().next().unwrap_or_default();
        if line.trim_start().starts_with("```") {
            let problem = Problem::error(Code::Syntax, "this is not TOML: the line is a Markdown code fence, copied from a chat or web page");
            return Some((start..start + line.len(), problem.fix("remove the lines that begin with ```")));
        }
        let (index, found) = encoding::stray(line)?;
        let letter = line[index..].chars().next().map_or(0, char::len_utf8);
        let problem = Problem::error(Code::Syntax, format!("this is not TOML: the line has {}", found.name));
        Some((start + index..start + index + letter, problem.fix(found.fix)))
    }

    fn table(&mut self, table: &str, entries: &DeTable<'_>) {
        for (name, value) in entries {
            let path = join(table, name.get_ref());
            if table == older::TABLE && older::is_of_it(name.get_ref()) {
                // Read with its table.
                continue;
            }
            if older_tables::is_older_table(table, name.get_ref()) {
                continue;
            }
            if path == PEERS_TABLE {
                self.peers(name, value);
            } else if path == LISTENERS_TABLE {
                self.listeners(value);
            } else if path == LINKS_TABLE {
                self.links(value);
            } else if let Some(key) = KEYS.iter().find(|key| key.table == table && key.has_name(name.get_ref())) {
                match entries.iter().find(|(other, _)| other.get_ref() == key.name && name.get_ref() != key.name) {
                    Some((_, current)) => self.two_names(key, value, current),
                    None => self.value(key, value),
                }
            } else if schema::is_table(&path) {
                self.sub_table(&path, name, value);
            } else {
                self.unknown(table, name, value);
            }
        }
    }

    fn sub_table(&mut self, path: &str, name: &Spanned<toml::de::DeString<'_>>, value: &Spanned<DeValue<'_>>) {
        if let DeValue::Table(entries) = value.get_ref() {
            if path == older::TABLE && older::is_older(entries) {
                self.older(name, entries);
            }
            self.table(path, entries);
            if path == older_tables::PARENT {
                self.older_tables(entries);
            }
            return;
        }
        let span = name.span();
        let problem =
            Problem::error(Code::WrongType, format!("`{path}` is a table, not {}", type_name(value.get_ref())))
                .at(self.place(&span, ""))
                .fix(format!("open it with [{path}] on a line of its own"));
        self.problems.push((span.start, problem));
    }

    fn value(&mut self, key: &'static Key, value: &Spanned<DeValue<'_>>) {
        let span = value.span();
        match convert(key.kind, value.get_ref()) {
            Ok(value) => {
                let (line, _) = self.position(span.start);
                let origin = Origin::File { file: self.name.to_owned(), line };
                self.assignments.push(Assignment { key, value, origin });
            }
            Err(mismatch) => {
                self.unread.push(key);
                let mismatch = mismatch.for_key(key.name);
                let problem =
                    Problem::error(mismatch.reason.code(), format!("`{}`: {}", key.toml_path(), mismatch.what))
                        .at(self.place(&span, ""))
                        .fix(mismatch.fix);
                self.problems.push((span.start, problem));
            }
        }
    }

    /// Checks the value that a key has under its former name against the one under its current name, which applies.
    fn two_names(&mut self, key: &'static Key, former: &Spanned<DeValue<'_>>, current: &Spanned<DeValue<'_>>) {
        let value = |value: &Spanned<DeValue<'_>>| convert(key.kind, value.get_ref());
        match (value(former), value(current)) {
            (Err(_), _) => self.value(key, former),
            (Ok(a), Ok(b)) if a != b => {
                let former_name = key.former_name.unwrap_or_default();
                let what = format!("`{former_name}` and `{}` in [{}] are the same setting, and their values differ", key.name, key.table);
                let span = former.span();
                let problem = Problem::error(Code::GivenTwice, what)
                    .at(self.place(&span, ""))
                    .at(self.place(&current.span(), ""))
                    .fix(format!("remove `{former_name}`, the former name of `{}`", key.name));
                self.problems.push((span.start, problem));
            }
            _ => {}
        }
    }

    fn unknown(&mut self, table: &str, name: &Spanned<toml::de::DeString<'_>>, value: &Spanned<DeValue<'_>>) {
        let written = name.get_ref().as_ref();
        self.unread.extend(consequences::meant(table, written));
        let advice = advise(table, written, value.get_ref());
        let kind = match value.get_ref() {
            DeValue::Table(_) => "table",
            _ => "key",
        };
        let shown = join(table, written);
        let span = name.span();
        let problem = Problem::error(Code::UnknownKey, format!("unknown {kind} `{shown}`"))
            .at(self.place(&span, &advice.label))
            .why(NOT_READ)
            .fix(advice.fix);
        self.problems.push((span.start, problem));
    }

    fn place(&self, span: &Range<usize>, label: &str) -> Place {
        let (line, column) = self.position(span.start);
        let whole = without_secret(self.text.lines().nth(line - 1).unwrap_or(""));
        // Of a long line only what is around the place.
        let hidden = if whole.chars().nth(SHOWN_MAX).is_some() { (column - 1).saturating_sub(SHOWN_MAX / 2) } else { 0 };
        let source_line: String = whole.chars().skip(hidden).take(SHOWN_MAX).map(|c| if c == '\t' { ' ' } else { c }).collect();
        let indent = column - 1 - hidden;
        let rest = source_line.chars().count().saturating_sub(indent);
        let width = self.text.get(span.clone()).map_or(1, |s| s.lines().next().unwrap_or("").chars().count());
        Place::File(FilePlace {
            file: self.name.to_owned(),
            line,
            column,
            indent,
            width: width.min(rest).max(1),
            label: label.to_owned(),
            source_line,
        })
    }

    /// Line and column of a byte offset, both counted from 1.
    fn position(&self, offset: usize) -> (usize, usize) {
        let mut offset = offset.min(self.text.len());
        while !self.text.is_char_boundary(offset) {
            offset -= 1;
        }
        let before = &self.text[..offset];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        (before.matches('\n').count() + 1, before[line_start..].chars().count() + 1)
    }
}

fn convert(kind: Kind, value: &DeValue<'_>) -> Result<Value, ValueError> {
    match (kind, value) {
        (Kind::Boolean, DeValue::Boolean(flag)) => Ok(Value::Boolean(*flag)),
        (Kind::Integer { .. }, DeValue::Integer(number)) => {
            match i64::from_str_radix(number.as_str(), number.radix()) {
                Ok(number) => kind.integer(number),
                Err(_) => Err(kind.outside(&number.to_string())),
            }
        }
        (
            Kind::Path | Kind::Text | Kind::Texts | Kind::Bytes { .. } | Kind::Duration { .. } | Kind::Delay | Kind::Choice(_) | Kind::Address,
            DeValue::String(text),
        ) => {
            if text.is_empty() {
                return Err(ValueError {
                    reason: Reason::Syntax,
                    what: "the value is empty".to_owned(),
                    fix: "give a value, or remove the key to use its default".to_owned(),
                });
            }
            kind.parse(text, false)
        }
        (Kind::Number { .. } | Kind::Choices(_) | Kind::Principals, DeValue::String(text)) => kind.parse(text, false),
        (Kind::Texts, DeValue::Array(items)) if items.is_empty() => Err(ValueError {
            reason: Reason::Syntax,
            what: "the list is empty".to_owned(),
            fix: "give at least one value, or remove the key".to_owned(),
        }),
        (Kind::Texts, DeValue::Array(items)) => {
            let texts = items.iter().map(|item| convert(Kind::Text, item.get_ref()).map(|text| text.to_string()));
            texts.collect::<Result<_, _>>().map(Value::Names)
        }
        (Kind::Choices(_) | Kind::Principals, DeValue::Array(items)) => {
            let words = items.iter().map(|item| item.get_ref().as_str().ok_or_else(|| wrong_type(kind, item.get_ref())));
            kind.parse(&words.collect::<Result<Vec<_>, _>>()?.join(if kind == Kind::Principals { ";" } else { "," }), false)
        }
        (Kind::Names, DeValue::Array(items)) => {
            let name = |item: &Spanned<DeValue<'_>>| item.get_ref().as_str().map(str::to_owned).ok_or_else(|| wrong_type(Kind::Text, item.get_ref()));
            items.iter().map(name).collect::<Result<_, _>>().map(Value::Names)
        }
        (Kind::Number { .. }, DeValue::Float(number)) => kind.parse(number.as_str(), false),
        (Kind::Number { .. }, DeValue::Integer(number)) => kind.parse(&number.to_string(), false),
        (Kind::Addresses, DeValue::Array(items)) if items.is_empty() => Err(ValueError {
            reason: Reason::Syntax,
            what: "the list is empty".to_owned(),
            fix: "give at least one address, or remove the key".to_owned(),
        }),
        (Kind::Addresses, DeValue::Array(items)) => {
            let text = |item: &Spanned<DeValue<'_>>| match item.get_ref() {
                DeValue::String(text) => Ok(text.to_string()),
                other => Err(wrong_type(Kind::Address, other)),
            };
            let texts = items.iter().map(text).collect::<Result<Vec<_>, _>>()?;
            Kind::addresses(texts.iter().map(String::as_str))
        }
        // With its prefix: of 0x1B the digits alone would be a byte.
        (Kind::Bytes { .. } | Kind::Duration { .. } | Kind::Delay, DeValue::Integer(number)) => {
            kind.parse(&number.to_string(), false)
        }
        _ => Err(wrong_type(kind, value)),
    }
}

fn wrong_type(kind: Kind, value: &DeValue<'_>) -> ValueError {
    let fix = match (kind, value) {
        (Kind::Boolean | Kind::Integer { .. }, DeValue::String(text)) if kind.parse(text, false).is_ok() => {
            format!("write {text} without quotes")
        }
        (Kind::Boolean, _) => "write true or false".to_owned(),
        (Kind::Integer { .. }, _) => "write a whole number".to_owned(),
        (Kind::Number { .. }, _) => "write a number".to_owned(),
        (Kind::Bytes { .. }, _) => "write a size with its unit in quotes, for example \"64MiB\"".to_owned(),
        (Kind::Duration { .. }, _) => "write a time with its unit in quotes, for example \"10s\"".to_owned(),
        (Kind::Delay, _) => "write \"never\", or a time with its unit in quotes, for example \"30m\"".to_owned(),
        (Kind::Address, _) => "write host:port in quotes, for example \"0.0.0.0:9092\"".to_owned(),
        (Kind::Principals, _) => "write them as a list, for example [\"User:ops\"]".to_owned(),
        (Kind::Names, _) => "write them as a list, for example [\"b\", \"c\"]".to_owned(),
        (Kind::Addresses, _) => "write them as a list, for example [\"node2.example.com:9291\"]".to_owned(),
        (Kind::Path | Kind::Text | Kind::Texts | Kind::Choice(_) | Kind::Choices(_), _) => "write it in quotes".to_owned(),
    };
    ValueError { reason: Reason::Type, what: format!("expected {}, found {}", kind.describe(), type_name(value)), fix }
}

fn type_name(value: &DeValue<'_>) -> &'static str {
    match value {
        DeValue::String(_) => "text",
        DeValue::Integer(_) => "a whole number",
        DeValue::Float(_) => "a number with a fraction",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    }
}

struct Advice {
    label: String,
    fix: String,
}

/// What the writer of an unknown key may have meant, from the surest guess to none.
fn advise(table: &str, written: &str, value: &DeValue<'_>) -> Advice {
    let plain = |fix: String| Advice { label: String::new(), fix };
    if let Some(fix) = foreign::moved(written) {
        return plain(fix.to_owned());
    }
    if table == KAFKA {
        if let Some(fix) = foreign::kafka_elsewhere(written) {
            return plain(fix.to_owned());
        }
        if matches!(value, DeValue::Table(_)) {
            return plain("put the whole name in quotes: a dot outside of quotes opens a table,\nfor example \"log.retention.hours\" = 168".to_owned());
        }
    }
    if let Some(name) = closest(written, names_in(table).iter().map(String::as_str)) {
        return Advice { label: format!("did you mean `{name}`?"), fix: format!("rename it to `{name}`") };
    }
    if let Some(key) = KEYS.iter().find(|key| key.has_name(written)) {
        return plain(format!("move it to {}", place_in_file(key)));
    }
    if let Some(fix) = foreign::kafka_elsewhere(written) {
        return plain(fix.to_owned());
    }
    let all = KEYS.iter().map(|key| key.name);
    if let Some(key) = closest(written, all).and_then(|name| KEYS.iter().find(|key| key.name == name)) {
        return plain(format!("did you mean `{}`? move it to {}", key.name, place_in_file(key)));
    }
    plain("remove it, or look up the correct name: `chronik-server config show` lists every key".to_owned())
}

fn place_in_file(key: &Key) -> String {
    match (key.table, key.is_kafka()) {
        ("", _) => "the top of the file, above the first table".to_owned(),
        (table, true) => format!("[{table}], in quotes"),
        (table, false) => format!("[{table}]"),
    }
}

/// Names that may stand in `table`: its keys, and the tables inside of it.
fn names_in(table: &str) -> Vec<String> {
    let mut names: Vec<String> = KEYS.iter().filter(|key| key.table == table).map(|key| key.name.to_owned()).collect();
    for key in KEYS {
        let rest = match table {
            "" => Some(key.table),
            _ => key.table.strip_prefix(table).and_then(|rest| rest.strip_prefix('.')),
        };
        if let Some(first) = rest.and_then(|rest| rest.split('.').next()).filter(|first| !first.is_empty()) {
            names.push(first.to_owned());
        }
    }
    names.extend([PEERS_TABLE, LISTENERS_TABLE].into_iter().filter(|_| table.is_empty()).map(str::to_owned));
    names.extend((table == schema::datacenters::TABLE).then(|| "links".to_owned()));
    names
}

fn join(table: &str, name: &str) -> String {
    if table.is_empty() { name.to_owned() } else { format!("{table}.{name}") }
}
