//! Finds the target of a `$ref` in a schema and its dependencies.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use percent_encoding::percent_decode_str;

use super::uri::join;
use crate::error::TextError;
use crate::json::{Json, Value};
use crate::limits::NAME_BYTES_MAX;

/// Keywords whose members have names that are not keywords.
const MAPS: &[&str] = &["properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas"];
/// Keywords whose values are data.
const DATA: &[&str] = &["enum", "const", "default", "examples"];
/// The dynamic references are resolved like `$ref`, to the schema in which they are written.
pub(super) const REFERENCES: &[&str] = &["$ref", "$dynamicRef", "$recursiveRef"];

/// A value in one of the documents.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) document: usize,
    pub(super) json: &'a Json,
}

#[derive(Default)]
pub(super) struct Documents<'a> {
    /// By URI, and by URI, `#` and anchor.
    targets: HashMap<String, Place<'a>>,
    /// The base URI of each schema with a reference, by its [`Place::key`].
    bases: HashMap<(usize, usize), Rc<str>>,
}

impl<'a> Place<'a> {
    pub(super) fn key(self) -> (usize, usize) {
        (self.document, self.json.offset)
    }

    pub(super) fn at(self, json: &'a Json) -> Self {
        Self { json, ..self }
    }
}

impl<'a> Documents<'a> {
    /// Adds a document under its name. Of two schemas with one URI, the one that was added first counts.
    pub(super) fn add(&mut self, name: &str, root: Place<'a>) -> Result<(), TextError> {
        let name = limited(join("", name.trim_end_matches('#')), root.json)?;
        self.targets.entry(name.clone()).or_insert(root);
        self.index(root, &name.into())
    }

    /// Returns `Ok(None)` if the document is unknown, and the cause if it lacks the fragment.
    pub(super) fn find(&self, from: Place, reference: &str) -> Result<Option<Place<'a>>, &'static str> {
        let (address, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let base = self.bases.get(&from.key()).map_or("", |base| base);
        // The name of a reference is often the text of the `$ref`, whatever the base is.
        let uris = [join(base, address), join("", address)];
        let Some((uri, &root)) = uris.iter().find_map(|uri| self.targets.get_key_value(uri)) else { return Ok(None) };
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        if !fragment.is_empty() && !fragment.starts_with('/') {
            let by_id = || self.targets.get(&format!("{}#{fragment}", join(uri, id_of(root.json)?.0)));
            let anchor = self.targets.get(&format!("{uri}#{fragment}")).or_else(by_id);
            return anchor.map(|&place| Some(place)).ok_or("names an anchor that does not exist");
        }
        let target = fragment.split('/').skip(1).try_fold(root.json, |json, step| match &json.value {
            Value::Array(items) => items.get(step.parse::<usize>().ok()?),
            _ => json.get(&step.replace("~1", "/").replace("~0", "~")),
        });
        target.map(|json| Some(root.at(json))).ok_or("points to a place that does not exist")
    }

    fn index(&mut self, place: Place<'a>, outer: &Rc<str>) -> Result<(), TextError> {
        let json = place.json;
        if let Some(items) = json.as_array() {
            return items.iter().try_for_each(|item| self.index(place.at(item), outer));
        }
        let (address, old_anchor) = id_of(json).unwrap_or_default();
        let mut base = outer.clone();
        if !address.is_empty() {
            base = limited(join(outer, address), json)?.into();
            self.targets.entry(base.to_string()).or_insert(place);
        }
        let anchors = ["$anchor", "$dynamicAnchor"].into_iter().filter_map(|key| json.get(key)?.as_str());
        for anchor in anchors.chain([old_anchor]).filter(|anchor| !anchor.is_empty()) {
            self.targets.entry(format!("{base}#{anchor}")).or_insert(place);
        }
        if REFERENCES.iter().any(|key| json.get(key).is_some()) {
            self.bases.insert(place.key(), base.clone());
        }
        for (key, value) in sorted_members(json).filter(|(key, _)| !DATA.contains(key)) {
            match value.as_object().filter(|_| MAPS.contains(&key)) {
                Some(_) => sorted_members(value).try_for_each(|(_, member)| self.index(place.at(member), &base))?,
                None => self.index(place.at(value), &base)?,
            }
        }
        Ok(())
    }
}

/// Of two equal ids or anchors the first counts, and normalization, which sorts the keys, must not choose the other.
fn sorted_members(json: &Json) -> impl Iterator<Item = (&str, &Json)> {
    let members = json.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value));
    members.collect::<BTreeMap<_, _>>().into_iter()
}

/// Returns the address and the fragment of `$id`, or of draft 4's `id`.
fn id_of(json: &Json) -> Option<(&str, &str)> {
    let is_old_id = |id: &&str| id.contains([':', '#']);
    let id = json.get("$id").and_then(Json::as_str).or_else(|| json.get("id")?.as_str().filter(is_old_id))?;
    Some(id.split_once('#').unwrap_or((id, "")))
}

fn limited(uri: String, place: &Json) -> Result<String, TextError> {
    if uri.len() > NAME_BYTES_MAX {
        return Err(place.error(format!("the URI of the schema has more than {NAME_BYTES_MAX} bytes")));
    }
    Ok(uri)
}
