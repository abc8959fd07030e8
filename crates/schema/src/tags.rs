//! Confluent's tags: labels on the records and fields of a schema, by which the rules of a serializer choose their fields.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use crate::error::{SchemaError, shorten};
use crate::json::{Json, Object, Style, Value};
use crate::limits::NAME_BYTES_MAX;

/// The property that has the tags in Avro and JSON Schema.
const PROPERTY: &str = "confluent:tags";

/// The tags of a record or a field, in the JSON of Confluent's API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntityTags {
    #[serde(rename = "schemaEntity")]
    pub entity: Entity,
    #[serde(default)]
    pub tags: Vec<String>,
}

/// A record or a field of a schema.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entity {
    #[serde(rename = "entityPath")]
    pub path: String,
    #[serde(rename = "entityType")]
    pub kind: EntityKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EntityKind {
    #[serde(rename = "sr_record")]
    Record,
    #[serde(rename = "sr_field")]
    Field,
}

/// Applies changes to the entities that a format passes to it, and collects their tags.
#[derive(Default)]
pub(crate) struct Editor<'a> {
    /// The tags to add and to remove, for the entities that were not passed yet.
    pending: HashMap<Entity, [Vec<&'a String>; 2]>,
    pub(crate) tagged: Vec<EntityTags>,
}

impl<'a> Editor<'a> {
    pub(crate) fn new(added: &'a [EntityTags], removed: &'a [EntityTags]) -> Self {
        let mut editor = Self::default();
        for (index, changes) in [added, removed].into_iter().enumerate() {
            for EntityTags { entity: Entity { path, kind }, tags } in changes {
                let entity = Entity { path: path.strip_prefix('.').unwrap_or(path).to_owned(), kind: *kind };
                editor.pending.entry(entity).or_default()[index].extend(tags);
            }
        }
        editor
    }

    /// Takes the names of one entity, its usual one first. Returns its new tags if a change names it.
    pub(crate) fn visit(&mut self, names: &[(EntityKind, &str)], mut tags: Vec<String>) -> Option<Vec<String>> {
        let entity = |&(kind, path): &(EntityKind, &str)| Entity { path: path.to_owned(), kind };
        let mut is_changed = false;
        for [added, removed] in names.iter().filter_map(|name| self.pending.remove(&entity(name))) {
            let mut excluded: HashSet<String> = removed.into_iter().cloned().collect();
            tags.extend(added.into_iter().cloned());
            tags.retain(|tag| excluded.insert(tag.clone()));
            is_changed = true;
        }
        if !tags.is_empty() {
            self.tagged.push(EntityTags { entity: entity(&names[0]), tags: tags.clone() });
        }
        is_changed.then_some(tags)
    }

    /// Fails if a change names an entity that was not passed.
    pub(crate) fn finish(self) -> Result<(), SchemaError> {
        let Some(Entity { path, kind }) = self.pending.keys().min_by_key(|entity| &entity.path) else { return Ok(()) };
        let kind = if *kind == EntityKind::Record { "record" } else { "field" };
        Err(SchemaError::new(format!("the tags name the {kind} {:?}, which the schema lacks", shorten(path))))
    }

    /// Passes the entities of a printed Avro schema, and returns it with the changes. A path may leave the namespace out.
    pub(crate) fn edit_avro(&mut self, text: &str) -> Result<String, SchemaError> {
        let mut json = Json::parse(text).map_err(|error| error.locate(text))?;
        self.avro_type(&mut json, "");
        Ok(json.print(Style::AS_WRITTEN))
    }

    /// The same for a JSON Schema, whose paths name the type of each step: `object.items.array.object.price`.
    pub(crate) fn edit_json_schema(&mut self, text: &str) -> Result<String, SchemaError> {
        let mut json = Json::parse(text).map_err(|error| error.locate(text))?;
        self.subschema(&mut json, "", false);
        Ok(json.print(Style::AS_WRITTEN))
    }

    fn avro_type(&mut self, json: &mut Json, outer_namespace: &str) {
        let object = match &mut json.value {
            Value::Array(branches) => {
                return branches.iter_mut().for_each(|branch| self.avro_type(branch, outer_namespace));
            }
            Value::Object(object) => object,
            _ => return,
        };
        let inner = match text_of(object, "type") {
            Some("record" | "error") => return self.avro_record(object, outer_namespace),
            Some("array") => "items",
            Some("map") => "values",
            _ => return,
        };
        object.get_mut(inner).into_iter().for_each(|inner| self.avro_type(inner, outer_namespace));
    }

    fn avro_record(&mut self, record: &mut Object, outer_namespace: &str) {
        let name = text_of(record, "name").unwrap_or_default().to_owned();
        let namespace = text_of(record, "namespace").unwrap_or(outer_namespace).to_owned();
        let full_name = if namespace.is_empty() { name.clone() } else { format!("{namespace}.{name}") };
        self.visit_object(&[(EntityKind::Record, &full_name), (EntityKind::Record, &name)], record);
        for field in items_of(record, "fields") {
            let Value::Object(field) = &mut field.value else { continue };
            let own = text_of(field, "name").unwrap_or_default();
            let [full, short] = [&full_name, &name].map(|record| format!("{record}.{own}"));
            self.visit_object(&[(EntityKind::Field, &full), (EntityKind::Field, &short)], field);
            field.get_mut("type").into_iter().for_each(|inner| self.avro_type(inner, &namespace));
        }
    }

    /// `scope` is empty, or ends with a dot.
    fn subschema(&mut self, json: &mut Json, scope: &str, is_field: bool) {
        let Value::Object(object) = &mut json.value else { return };
        if scope.len() > NAME_BYTES_MAX {
            return;
        }
        let record = format!("{scope}object");
        let is_record = text_of(object, "type") == Some("object") || object.contains_key("properties");
        let names = [
            is_field.then(|| (EntityKind::Field, &scope[..scope.len() - 1])),
            is_record.then_some((EntityKind::Record, record.as_str())),
        ];
        if is_field || is_record {
            self.visit_object(&names.into_iter().flatten().collect::<Vec<_>>(), object);
        }
        for (keyword, step) in [("properties", ""), ("definitions", "definitions."), ("$defs", "$defs.")] {
            let Some(Value::Object(members)) = object.get_mut(keyword).map(|json| &mut json.value) else { continue };
            for (name, member) in members.iter_mut() {
                self.subschema(member, &format!("{record}.{step}{name}."), step.is_empty());
            }
        }
        for (keyword, step) in [("items", "array"), ("not", "not")] {
            object
                .get_mut(keyword)
                .into_iter()
                .for_each(|inner| self.subschema(inner, &format!("{scope}{step}."), false));
        }
        for keyword in ["allOf", "anyOf", "oneOf"] {
            let mut branches: Vec<_> = items_of(object, keyword).iter_mut().collect();
            branches.sort_by_cached_key(|branch| branch_order(branch));
            for (index, branch) in branches.into_iter().enumerate() {
                self.subschema(branch, &format!("{scope}{}.{index}.", keyword.to_ascii_lowercase()), false);
            }
        }
    }

    fn visit_object(&mut self, names: &[(EntityKind, &str)], object: &mut Object) {
        let tags = items_of(object, PROPERTY).iter().filter_map(Json::as_str).map(str::to_owned).collect();
        let Some(tags) = self.visit(names, tags) else { return };
        if tags.is_empty() {
            object.shift_remove(PROPERTY);
        } else {
            let tags = tags.into_iter().map(|tag| Json { offset: 0, value: Value::String(tag) }).collect();
            object.insert(PROPERTY.to_owned(), Json { offset: 0, value: Value::Array(tags) });
        }
    }
}

/// A path numbers the branches of a combination in the order of their kinds' names, then of their titles and descriptions.
fn branch_order(branch: &Json) -> (String, [Option<String>; 2]) {
    let text = |key| branch.get(key).and_then(Json::as_str).map(str::to_owned);
    let keywords = [
        ("$ref", "reference"),
        ("allOf", "combined"),
        ("anyOf", "combined"),
        ("oneOf", "combined"),
        ("const", "const"),
        ("enum", "enum"),
        ("not", "not"),
        ("properties", "object"),
    ];
    let kind = match (keywords.iter().find(|(keyword, _)| branch.get(keyword).is_some()), text("type")) {
        (Some((_, kind)), _) => (*kind).to_owned(),
        (None, Some(kind)) => kind.replace("integer", "number"),
        (None, None) => "empty".to_owned(),
    };
    (kind, ["title", "description"].map(text))
}

fn text_of<'a>(object: &'a Object, key: &str) -> Option<&'a str> {
    object.get(key)?.as_str()
}

fn items_of<'a>(object: &'a mut Object, key: &str) -> &'a mut [Json] {
    match object.get_mut(key).map(|json| &mut json.value) {
        Some(Value::Array(items)) => items,
        _ => &mut [],
    }
}
