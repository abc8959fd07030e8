//! Writes a hit as a document: its `_source`, `fields`, `highlight` and `sort`.

use std::ops::ControlFlow;

use serde_json::{Map, Value, json};

use super::dates::Dates;
use super::error::Error;
use super::names;
use super::node::Node;
use crate::glob::Glob;
use crate::highlight::{Highlight, Location};
use crate::hit::{Hit, HitKey, PartitionId};
use crate::json::{Scalar, Walker};
use crate::limits::{FIELD_NAME_BYTES_MAX, PATTERN_BYTES_MAX};
use crate::query::Query;
use crate::record::{self, Decoder, Place, Record};
use crate::time;

/// The names in one list of a request.
const NAMES_MAX: usize = 256;
/// The length of a tag of a highlight.
const TAG_BYTES_MAX: usize = 64;

/// The parts of a document that a request asks for.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    has_source: bool,
    includes: Vec<Glob>,
    excludes: Vec<Glob>,
    fields: Vec<(Glob, Dates)>,
    highlighted: Vec<Glob>,
    tags: [String; 2],
    sort_keys: usize,
}

impl Layout {
    pub(super) fn of(body: &Node<'_>, sort_keys: usize) -> Result<Self, Error> {
        let (includes, excludes, fields, highlighted) = Default::default();
        let tags = ["<em>", "</em>"].map(str::to_owned);
        let mut layout = Self { has_source: true, includes, excludes, fields, highlighted, tags, sort_keys };
        body.read("_source", |source| layout.read_source(source))?;
        body.read("highlight", |highlight| layout.read_highlight(highlight))?;
        for field in
            ["fields", "docvalue_fields"].iter().filter_map(|key| body.get(key)).flat_map(|list| list.elements())
        {
            let name = if field.value.is_object() {
                field.check_keys("field format", "include_unmapped")?;
                field.required("field")?
            } else {
                field.clone()
            };
            layout.fields.push((glob(&name, &name.text()?)?, Dates::of(&field, 0)?));
        }
        if [layout.includes.len(), layout.excludes.len(), layout.fields.len(), layout.highlighted.len()]
            .iter()
            .any(|&count| count > NAMES_MAX)
        {
            return Err(body.error(format!("has a list of more than {NAMES_MAX} fields; use a wildcard")));
        }
        Ok(layout)
    }

    fn read_source(&mut self, source: &Node<'_>) -> Result<(), Error> {
        let globs = |list: &Node<'_>| list.texts()?.iter().map(|name| glob(list, name)).collect::<Result<Vec<_>, _>>();
        match source.value {
            Value::Bool(has_source) => self.has_source = *has_source,
            Value::Object(_) => {
                source.check_keys("includes excludes", "")?;
                self.includes = source.read("includes", globs)?.unwrap_or_default();
                self.excludes = source.read("excludes", globs)?.unwrap_or_default();
            }
            _ => self.includes = globs(source)?,
        }
        Ok(())
    }

    /// A highlight is always the whole text of its field.
    fn read_highlight(&mut self, highlight: &Node<'_>) -> Result<(), Error> {
        highlight.check_keys(
            "fields pre_tags post_tags",
            "fragment_size number_of_fragments require_field_match type order",
        )?;
        for (name, node) in highlight
            .get("fields")
            .iter()
            .flat_map(Node::elements)
            .map(|list| list.members())
            .collect::<Result<Vec<_>, _>>()?
            .concat()
        {
            self.highlighted.push(glob(&node, name)?);
        }
        for (key, tag) in ["pre_tags", "post_tags"].iter().zip(&mut self.tags) {
            if let Some(given) = highlight.read(key, Node::texts)?.into_iter().flatten().next() {
                *tag = Some(given)
                    .filter(|tag| tag.len() <= TAG_BYTES_MAX)
                    .ok_or_else(|| highlight.error("has a tag that is too long"))?;
            }
        }
        Ok(())
    }

    pub(super) fn document(&self, hit: &Hit, query: &Query, decoder: Option<&dyn Decoder>) -> Map<String, Value> {
        let HitKey { timestamp, partition: PartitionId { topic, partition }, offset } = &hit.place;
        let record = hit.record();
        let mut document = Map::new();
        let mut insert = |key: &str, value: Value| document.insert(key.to_owned(), value);
        insert("_index", (**topic).into());
        insert("_id", format!("{partition}-{offset}").into());
        if self.has_source {
            let source = self.filtered(source_of(&record, decoder).into(), "", self.includes.is_empty());
            insert("_source", source.unwrap_or_else(|| json!({})));
        }
        for (key, object) in [
            ("fields", self.fields_of(*partition, &record, decoder)),
            ("highlight", self.highlights_of(query, &record, decoder)),
        ] {
            if !object.is_empty() {
                insert(key, object.into());
            }
        }
        if self.sort_keys > 0 {
            let values = [json!(timestamp), json!(format!("{topic}/{partition}/{offset}"))];
            insert("sort", values.into_iter().take(self.sort_keys).collect());
        }
        document
    }

    /// Returns the part of `value` that the request includes and does not exclude.
    fn filtered(&self, value: Value, path: &str, is_included: bool) -> Option<Value> {
        let is_listed = |globs: &[Glob]| !path.is_empty() && globs.iter().any(|glob| glob.matches(path.as_bytes()));
        let is_included = is_included || is_listed(&self.includes);
        match value {
            _ if is_listed(&self.excludes) => None,
            value if is_included && self.excludes.is_empty() => Some(value),
            Value::Object(members) => {
                let member = |(key, value): (String, Value)| {
                    let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                    Some((key, self.filtered(value, &path, is_included)?))
                };
                let kept: Map<_, _> = members.into_iter().filter_map(member).collect();
                (is_included || !kept.is_empty()).then(|| kept.into())
            }
            Value::Array(elements) => {
                let kept: Vec<_> =
                    elements.into_iter().filter_map(|value| self.filtered(value, path, is_included)).collect();
                (is_included || !kept.is_empty()).then(|| kept.into())
            }
            scalar => is_included.then_some(scalar),
        }
    }

    fn fields_of(&self, partition: i32, record: &Record<'_>, decoder: Option<&dyn Decoder>) -> Map<String, Value> {
        let mut all = Map::new();
        if self.fields.is_empty() {
            return all;
        }
        let wanted = |name: &str| self.fields.iter().rev().find(|(glob, _)| glob.matches(name.as_bytes()));
        for_each_scalar(record, decoder, |name, value| {
            let keyword = format!("{name}.keyword");
            for name in
                [name].into_iter().chain(value.is_string().then_some(keyword)).filter(|name| wanted(name).is_some())
            {
                append(&mut all, name, value.clone());
            }
        });
        let time = wanted(names::TIMESTAMP).map(|(_, dates)| (names::TIMESTAMP, dates.write(record.timestamp).into()));
        let numbers = [(names::PARTITION, json!(partition)), (names::OFFSET, json!(record.offset))];
        let others = numbers.into_iter().filter(|(name, _)| wanted(name).is_some()).chain(time);
        all.extend(others.map(|(name, value)| (name.to_owned(), json!([value]))));
        all
    }

    fn highlights_of(&self, query: &Query, record: &Record<'_>, decoder: Option<&dyn Decoder>) -> Map<String, Value> {
        let mut all = Map::new();
        if self.highlighted.is_empty() {
            return all;
        }
        for Highlight { location, text, spans } in query.highlights(record, decoder) {
            let name = name_of(match &location {
                Location::Key => Place::Key,
                Location::Header(name) => Place::Header(name.as_bytes()),
                Location::Value(path) => Place::Value(path.as_bytes()),
            });
            if self.highlighted.iter().any(|glob| glob.matches(name.as_bytes())) {
                let (mut marked, mut at) = (String::new(), 0);
                for span in spans {
                    marked.extend([&text[at..span.start], &self.tags[0], &text[span.clone()], &self.tags[1]]);
                    at = span.end;
                }
                append(&mut all, name, (marked + &text[at..]).into());
            }
        }
        all
    }
}

/// Reads the second value of a hit's `sort`.
pub(super) fn parse_tiebreaker(text: &str) -> Option<(PartitionId, i64)> {
    let (rest, offset) = text.rsplit_once('/')?;
    let (topic, partition) = rest.rsplit_once('/')?;
    Some((PartitionId { topic: topic.into(), partition: partition.parse().ok()? }, offset.parse().ok()?))
}

fn glob(node: &Node<'_>, name: &str) -> Result<Glob, Error> {
    (name.len() <= PATTERN_BYTES_MAX)
        .then(|| Glob::with_stars(name))
        .ok_or_else(|| node.error("has a name that is too long"))
}

fn source_of(record: &Record<'_>, decoder: Option<&dyn Decoder>) -> Map<String, Value> {
    let lossy = |bytes: &[u8]| Value::from(String::from_utf8_lossy(bytes));
    let mut source = Map::new();
    if decoder.is_some_and(|decoder| record.value.is_some() && decoder.claims(record)) {
        for_each_scalar(&Record { key: None, headers: &[], ..*record }, decoder, |name, value| {
            append(&mut source, name, value)
        });
        unwrap_single_values(&mut source);
    } else {
        match record.value.map_or(Value::Null, |value| serde_json::from_slice(value).unwrap_or_else(|_| lossy(value))) {
            Value::Object(members) => source = members,
            other => source.extend([(names::VALUE.to_owned(), other)]),
        }
    }
    let mut headers = Map::new();
    for (name, value) in record.headers() {
        append(&mut headers, String::from_utf8_lossy(name).into_owned(), value.map_or(Value::Null, lossy));
    }
    unwrap_single_values(&mut headers);
    source.extend((!headers.is_empty()).then(|| (names::HEADERS.to_owned(), headers.into())));
    source.extend(record.key.map(|key| (names::KEY.to_owned(), lossy(key))));
    source.insert(names::TIMESTAMP.to_owned(), time::rfc3339(record.timestamp).into());
    source
}

/// Visits the scalars other than null whose paths are short enough for a list of fields.
fn for_each_scalar(record: &Record<'_>, decoder: Option<&dyn Decoder>, mut visit: impl FnMut(String, Value)) {
    // Without its schema, a value has no fields.
    record::walk(record, &mut Walker::default(), decoder, |place, scalar| {
        let lossy = |bytes: &[u8]| Value::from(String::from_utf8_lossy(bytes));
        match (place, scalar) {
            (Place::Value(path), _) if path.len() > FIELD_NAME_BYTES_MAX => {}
            (_, Scalar::Null) => {}
            (_, Scalar::Text(text)) => visit(name_of(place), lossy(text)),
            (_, Scalar::Number(text)) => {
                visit(name_of(place), serde_json::from_slice(text).unwrap_or_else(|_| lossy(text)))
            }
            (_, Scalar::Bool(value)) => visit(name_of(place), value.into()),
        }
        ControlFlow::Continue(())
    });
}

fn name_of(place: Place<'_>) -> String {
    match place {
        Place::Key | Place::DecodedKey => names::KEY.to_owned(),
        Place::Header(name) | Place::DecodedHeader(name) => {
            format!("{}.{}", names::HEADERS, String::from_utf8_lossy(name))
        }
        Place::Value([]) => names::VALUE.to_owned(),
        Place::Value(path) => String::from_utf8_lossy(path).into_owned(),
    }
}

fn append(lists: &mut Map<String, Value>, name: String, value: Value) {
    if let Value::Array(list) = lists.entry(name).or_insert_with(|| json!([])) {
        list.push(value);
    }
}

fn unwrap_single_values(lists: &mut Map<String, Value>) {
    for list in lists.values_mut().filter(|list| list.as_array().is_some_and(|list| list.len() == 1)) {
        *list = list[0].take();
    }
}
