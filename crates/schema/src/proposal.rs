//! Proposes a JSON Schema that describes a sample of records.

use indexmap::IndexMap;

use crate::calendar::Notation;
use crate::error::RecordError;
use crate::json::write_string;
use crate::json_reader::{JsonReader, Token};
use crate::limits::NAME_BYTES_MAX;

/// The properties and item types of one proposal. They fit a table, which has at most 1,000 columns.
const PLACES_MAX: usize = 900;
/// An object within the record that has more keys uses them as data, and stays open.
const KEYS_MAX: usize = 100;
const DEPTH_MAX: usize = 16;

#[derive(Debug, Default)]
pub struct Proposal {
    root: Seen,
    room: Room,
}

#[derive(Debug, Default)]
struct Room {
    used: usize,
    has_run_out: bool,
}

/// The values at one place of the records.
#[derive(Debug, Default)]
struct Seen {
    /// The kind of the first value that was not null.
    kind: Option<Token>,
    has_null: bool,
    /// The values have no type in common, so the schema admits all.
    is_open: bool,
    has_fraction: bool,
    has_other_than_dates: bool,
    has_other_than_instants: bool,
    properties: IndexMap<String, Seen>,
    items: Option<Box<Seen>>,
}

impl Proposal {
    /// Adds the value of a record. After an error the proposal is unchanged.
    pub fn add(&mut self, json: &[u8]) -> Result<(), RecordError> {
        let mut reader = JsonReader::new(json)?;
        if !reader.skip(0)?.starts_with('{') {
            return Err(RecordError::new("the record is not a JSON object"));
        }
        reader.finish()?;
        self.root.add(&mut JsonReader::new(json)?, &mut self.room, 0)
    }

    /// Returns whether the schema lacks properties because the records have too many.
    pub fn is_partial(&self) -> bool {
        self.room.has_run_out
    }

    /// Returns the schema, indented. Objects are closed, because a registry refuses a new property in an open one.
    pub fn text(&self) -> String {
        let mut keywords = vec![r#""$schema": "http://json-schema.org/draft-07/schema#""#.to_owned()];
        keywords.extend(self.root.keywords(!self.is_partial()));
        block(&keywords)
    }
}

impl Room {
    fn take(&mut self, name: &str) -> bool {
        let fits = self.used < PLACES_MAX && name.len() <= NAME_BYTES_MAX;
        self.used += usize::from(fits);
        self.has_run_out |= !fits;
        fits
    }
}

impl Seen {
    fn add(&mut self, reader: &mut JsonReader<'_>, room: &mut Room, depth: usize) -> Result<(), RecordError> {
        let token = reader.peek()?;
        if depth > DEPTH_MAX || (token != Token::Null && *self.kind.get_or_insert(token) != token) {
            self.open(room);
        }
        self.has_null |= token == Token::Null;
        match token {
            _ if self.is_open => _ = reader.skip(0)?,
            Token::Null | Token::Boolean => _ = reader.skip(0)?,
            Token::Number => self.add_number(reader.skip(0)?),
            Token::String => {
                let text = reader.string()?;
                let has_date = matches!(text.as_bytes(), [_, _, _, _, b'-', _, _, b'-', _, b'0'..=b'9', ..]);
                self.has_other_than_dates |= !has_date || text.len() > 10 || Notation::Date.parse(&text).is_none();
                self.has_other_than_instants |= !has_date || Notation::Utc.parse(&text).is_none();
            }
            Token::Array => self.add_items(reader, room, depth)?,
            Token::Object => self.add_properties(reader, room, depth)?,
        }
        Ok(())
    }

    /// A number that neither a long nor a double holds is kept as text.
    fn add_number(&mut self, digits: &str) {
        if digits.contains(['.', 'e', 'E']) {
            self.has_fraction = true;
            self.is_open |= !digits.parse().is_ok_and(f64::is_finite);
        } else {
            self.is_open |= digits.parse::<i64>().is_err();
        }
    }

    fn add_items(&mut self, reader: &mut JsonReader<'_>, room: &mut Room, depth: usize) -> Result<(), RecordError> {
        if self.items.is_none() && !room.take("") {
            self.open(room);
            return reader.skip(0).map(drop);
        }
        let (items, mut index) = (self.items.get_or_insert_default(), 0);
        while reader.has_item(index)? {
            items.add(reader, room, depth + 1)?;
            index += 1;
        }
        Ok(())
    }

    fn add_properties(
        &mut self,
        reader: &mut JsonReader<'_>,
        room: &mut Room,
        depth: usize,
    ) -> Result<(), RecordError> {
        let mut index = 0;
        while let Some(name) = reader.next_key(index)? {
            index += 1;
            if !self.is_open && !self.properties.contains_key(&*name) {
                if depth > 0 && (self.properties.len() == KEYS_MAX || room.used == PLACES_MAX) {
                    self.open(room);
                } else if !room.has_run_out && room.take(&name) {
                    self.properties.insert(name.to_string(), Self::default());
                }
            }
            match self.properties.get_mut(&*name) {
                Some(seen) => seen.add(reader, room, depth + 1)?,
                None => _ = reader.skip(0)?,
            }
        }
        Ok(())
    }

    fn open(&mut self, room: &mut Room) {
        room.used -= self.places();
        *self = Self { is_open: true, ..Self::default() };
    }

    fn places(&self) -> usize {
        self.properties.values().chain(self.items.as_deref()).map(|inner| 1 + inner.places()).sum()
    }

    fn keywords(&self, is_closed: bool) -> Vec<String> {
        let Some(kind) = self.kind.filter(|_| !self.is_open) else { return Vec::new() };
        let name = if kind == Token::Number && !self.has_fraction { "integer" } else { kind.name() };
        let mut keywords =
            vec![if self.has_null { format!(r#""type": ["{name}", "null"]"#) } else { format!(r#""type": "{name}""#) }];
        for (has_others, format) in [(self.has_other_than_dates, "date"), (self.has_other_than_instants, "date-time")] {
            keywords.extend((kind == Token::String && !has_others).then(|| format!(r#""format": "{format}""#)));
        }
        keywords.extend(self.items.iter().map(|items| items.member("items", is_closed)));
        if !self.properties.is_empty() {
            let members: Vec<_> = self.properties.iter().map(|(name, seen)| seen.member(name, is_closed)).collect();
            keywords.push(format!(r#""properties": {}"#, block(&members)));
            keywords.push(format!(r#""additionalProperties": {}"#, !is_closed));
        }
        keywords
    }

    fn member(&self, name: &str, is_closed: bool) -> String {
        let (mut key, keywords) = (String::new(), self.keywords(is_closed));
        write_string(name, &mut key);
        let line = keywords.join(", ");
        if line.contains('\n') { format!("{key}: {}", block(&keywords)) } else { format!("{key}: {{{line}}}") }
    }
}

fn block(members: &[String]) -> String {
    format!("{{\n  {}\n}}", members.join(",\n").replace('\n', "\n  "))
}
