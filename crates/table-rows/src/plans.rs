//! Finds the schema of a value, and keeps the plan for each schema.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use chronik_schema::{
    ConnectSchema, Field, Format, Framed, Payload, Primitive, RecordError, Scalar, Schema, SchemaId, Type,
    VALUE_HEADER, Visitor, visit_json,
};
use rustc_hash::FxHashMap;
use serde::de::IgnoredAny;

use crate::debezium::{self, Signs};
use crate::evolve::{Source, evolve};
use crate::limits::COLUMNS_MAX;
use crate::lineage::check_columns;
use crate::mapping::{Mapping, RAW_FIELD_ID, TEXT_COLUMN, Undeclared, VALUE_COLUMN};
use crate::paths::Paths;
use crate::record::{Record, Registered, SchemaOwner, Schemas, Unavailable};
use crate::retired::{Doubts, Retired, with_retired};
use crate::shred::{Counter, Place, Shredder};
use crate::step::{Step, plan_bytes};
use crate::versions::evolve_version;

/// Binary values can look like millions of IDs.
const IDS_MAX: usize = 1024;
/// A value is compared with each of the Connect schemas that are kept.
const PREFIXES_MAX: usize = 32;
const PLANS_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Plans {
    pub(crate) mapping: Mapping,
    /// The columns have changed since this was last reset.
    pub(crate) has_new_columns: bool,
    pub(crate) signs: Signs,
    unwraps_debezium: bool,
    arranges_columns: bool,
    by_id: FxHashMap<SchemaId, Option<Registered>>,
    latest: Option<Option<Registered>>,
    /// By [`plan_key`]; `None` for values without a schema.
    by_schema: FxHashMap<Option<(i32, usize, usize)>, Planned>,
    by_prefix: Vec<(Vec<u8>, Planned)>,
    /// Of the present mapping, once a record has needed them.
    paths: Option<Paths>,
    bytes: usize,
}

type Planned = Result<Arc<Plan>, RecordError>;

pub(crate) struct Plan {
    encoding: Encoding,
    tree: Type,
    step: Step,
    /// The tree is that of Debezium's change event.
    is_event: bool,
    /// A record with a later timestamp changes the first use of no column.
    earliest_ms: AtomicI64,
}

enum Encoding {
    Registered {
        schema: Arc<Schema>,
        message: usize,
        /// See [`Schema::has_twin`].
        has_twin: bool,
        retired: Option<Retired>,
        /// The tree has properties that only earlier versions have.
        has_retired: bool,
        /// See [`describes_envelope`].
        types_envelope: bool,
    },
    /// Connect's JSON with its schema.
    Connect,
    /// A change event in JSON without a schema.
    Change,
    Text,
}

/// The reason why a value has no plan.
pub(crate) enum Obstacle {
    /// It has no schema, and is not text.
    Binary,
    /// Kafka Connect reads it as null.
    Null,
    Bad(RecordError),
    /// The columns have to change, and the open file has rows.
    NeedsNewFile,
    Unavailable,
}

/// The search for the plan of one value.
pub(crate) struct Lookup<'a> {
    pub(crate) schemas: &'a mut dyn Schemas,
    pub(crate) may_change_columns: bool,
    /// The value does not fit the properties of earlier versions, so the latest one alone types it.
    pub(crate) skips_retired: bool,
    /// Gets the ID of the schema, also if the value is bad.
    pub(crate) schema_id: Option<i32>,
}

impl Plans {
    pub(crate) fn new(mapping: Mapping, unwraps_debezium: bool, arranges_columns: bool) -> Self {
        let (by_id, by_schema, by_prefix) = Default::default();
        Self {
            mapping,
            has_new_columns: false,
            signs: Signs::default(),
            unwraps_debezium,
            arranges_columns,
            by_id,
            latest: None,
            by_schema,
            by_prefix,
            paths: None,
            bytes: 0,
        }
    }

    pub(crate) fn find<'v>(
        &mut self,
        record: &Record<'v>,
        value: &'v [u8],
        lookup: &mut Lookup<'_>,
    ) -> Result<(Arc<Plan>, Payload<'v>), Obstacle> {
        let header = record.headers.iter().rfind(|(key, _)| *key == VALUE_HEADER.as_bytes()).and_then(|(_, id)| *id);
        // Small big-endian numbers look like the ID 0, which the registry never gives.
        let (plan, payload) =
            match Framed::read(value, header).filter(|framed| !matches!(framed.id, SchemaId::Id(..=0))) {
                Some(framed) if header.is_none() && value.len() == size_of::<i64>() && !self.has_schemas(lookup)? => {
                    self.number_or_framed(&framed, lookup)?
                }
                Some(framed) => self.framed(&framed, lookup)?,
                None => self.plain(value, lookup).map(|(plan, bytes)| (plan, Payload { message: 0, bytes }))?,
            };
        if record.timestamp_ms <= plan.earliest_ms.load(Ordering::Relaxed) {
            let has_new_column = self.mapping.note_use(&plan.step, record);
            plan.earliest_ms.store(if has_new_column { record.timestamp_ms } else { i64::MIN }, Ordering::Relaxed);
        }
        Ok((plan, payload))
    }

    /// Returns whether the topic has a subject, or a registered schema has filled a column.
    fn has_schemas(&mut self, lookup: &mut Lookup<'_>) -> Result<bool, Unavailable> {
        Ok(self.mapping.origins.values().any(|origin| origin.schema > 0) || self.latest(lookup)?.is_some())
    }

    /// A big-endian long below 2^56 begins like a value with a schema ID.
    fn number_or_framed<'v>(
        &mut self,
        framed: &Framed<'v>,
        lookup: &mut Lookup<'_>,
    ) -> Result<(Arc<Plan>, Payload<'v>), Obstacle> {
        let known = self.by_id(framed.id, lookup)?;
        if known.is_none() && lookup.schemas.owner(framed.id)? == SchemaOwner::OtherTopic {
            return self.framed(framed, lookup);
        }
        match known.filter(|known| known.schema.decode(framed, &mut String::new()).is_ok()) {
            None if !self.unwraps_debezium => Err(Obstacle::Binary),
            Some(Registered { id, .. }) if lookup.schemas.owner(framed.id)? == SchemaOwner::OtherTopic => Err(RecordError::new(format!(
                "the 8 bytes are a number, or a record of schema {id} of another topic: for a record, add its subject to \
                 chronik.table.subjects"
            ))
            .into()),
            _ => self.framed(framed, lookup),
        }
    }

    fn by_id(&mut self, id: SchemaId, lookup: &mut Lookup<'_>) -> Result<Option<Registered>, Unavailable> {
        if !self.by_id.contains_key(&id) {
            if self.by_id.len() == IDS_MAX {
                self.by_id.clear();
            }
            self.by_id.insert(id, lookup.schemas.by_id(id)?);
        }
        Ok(self.by_id[&id].clone())
    }

    fn latest(&mut self, lookup: &mut Lookup<'_>) -> Result<Option<Registered>, Unavailable> {
        if self.latest.is_none() {
            self.latest = Some(lookup.schemas.latest()?);
        }
        Ok(self.latest.clone().flatten())
    }

    fn framed<'v>(
        &mut self,
        framed: &Framed<'v>,
        lookup: &mut Lookup<'_>,
    ) -> Result<(Arc<Plan>, Payload<'v>), Obstacle> {
        let Some(registered) = self.by_id(framed.id, lookup)? else {
            lookup.schema_id = if let SchemaId::Id(id) = framed.id { Some(id) } else { None };
            return Err(RecordError::new(format!(
                "the registry has no schema with the ID {} that this topic may use, or several: see chronik.table.subjects",
                framed.id
            ))
            .into());
        };
        lookup.schema_id = Some(registered.id);
        let payload = registered.schema.payload(framed)?;
        if !self.by_schema.contains_key(&Some(plan_key(registered.id, &registered.schema, payload.message))) {
            let is_numbered = matches!(framed.id, SchemaId::Id(_));
            if is_numbered
                && self.mapping.had_other_schema(registered.id, &registered.schema)
                && lookup.schemas.owner(framed.id)? != SchemaOwner::Chosen
            {
                let reason = format!(
                    "the ID {} has named another schema in earlier records: name the right subject with its context in \
                     chronik.table.subjects",
                    framed.id
                );
                return Err(RecordError::new(reason).into());
            }
            // Bytes that only look like a record of the schema must not add its columns for good.
            registered.schema.visit(&Type::Json, payload, &mut Counter::default(), ())?;
            if is_numbered {
                self.mapping.note_schema(registered.id, &registered.schema);
            }
        }
        Ok((self.registered(registered, Some(payload.message), lookup)?, payload))
    }

    fn plain<'v>(&mut self, value: &'v [u8], lookup: &mut Lookup<'_>) -> Result<(Arc<Plan>, &'v [u8]), Obstacle> {
        if ConnectSchema::is_null(value) {
            return Err(Obstacle::Null);
        }
        let format = match self.latest(lookup)? {
            Some(latest) if latest.schema.format() == Format::Json => {
                lookup.schema_id = Some(latest.id);
                let planned = self.registered(latest, None, lookup);
                match &planned {
                    Ok(plan) if plan.types_envelope() => return Ok((planned?, value)),
                    Ok(_) | Err(Obstacle::Bad(_)) => {}
                    Err(_) => return planned.map(|plan| (plan, value)),
                }
                // The topic may have had Connect's JSON before it got its subject.
                let id = lookup.schema_id.take();
                if let Some(found) = self.connect(value, lookup)? {
                    return Ok(found);
                }
                lookup.schema_id = id;
                return Ok((planned?, ConnectSchema::schemaless_payload(value).unwrap_or(value)));
            }
            other => other.map(|latest| latest.schema.format()),
        };
        match (self.connect(value, lookup)?, format) {
            (Some(found), _) => Ok(found),
            (None, Some(format)) => {
                Err(RecordError::new(format!("the value has no schema ID, and the topic's schema is {format}")).into())
            }
            _ if value.starts_with(br#"{"schema":{"type""#) && serde_json::from_slice::<IgnoredAny>(value).is_err() => {
                Err(RecordError::new("the value begins like Connect's JSON, and is no valid JSON").into())
            }
            _ if self.unwraps_debezium => {
                Ok((self.schemaless(lookup)?, ConnectSchema::schemaless_payload(value).unwrap_or(value)))
            }
            _ if str::from_utf8(value).is_err() => Err(Obstacle::Binary),
            _ => Ok((self.schemaless(lookup)?, value)),
        }
    }

    /// `framed` is the message of a value that names its schema.
    fn registered(
        &mut self,
        Registered { id, schema }: Registered,
        framed: Option<usize>,
        lookup: &mut Lookup<'_>,
    ) -> Result<Arc<Plan>, Obstacle> {
        let unframed = usize::MAX - usize::from(lookup.skips_retired);
        let (key, message) = (Some(plan_key(id, &schema, framed.unwrap_or(unframed))), framed.unwrap_or(0));
        if let Some(planned) = self.by_schema.get(&key) {
            return Ok(planned.clone()?);
        }
        let tree = schema.tree(message);
        let types_envelope = tree.as_ref().is_ok_and(describes_envelope);
        let mut doubts = Doubts::default();
        let (has_retired, tree, retired) = match tree {
            Ok(latest) if framed.is_none() && !self.unwraps_debezium && !lookup.skips_retired => {
                let (tree, retired) = with_retired(latest.clone(), id, &self.mapping, lookup.schemas, &mut doubts)?;
                (tree != latest, Ok(tree), retired)
            }
            other => (false, other, None),
        };
        let has_twin = schema.has_twin(message);
        let encoding = |retired, has_retired| Encoding::Registered {
            schema: Arc::clone(&schema),
            message,
            has_twin,
            retired,
            has_retired,
            types_envelope,
        };
        let planned = match self.plan(tree, encoding(retired, has_retired), lookup)? {
            // The dropped properties may be too many for the table.
            Err(_) if has_retired => {
                let latest = schema.tree(message)?;
                let (_, dropped) = with_retired(latest.clone(), id, &Mapping::default(), lookup.schemas, &mut doubts)?;
                self.plan(Ok(latest), encoding(dropped, false), lookup)?
            }
            planned => planned,
        };
        // Debezium sends a renamed column as a new one, and the earlier one stays filled here.
        let Doubts { mut replaced, reinterpreted } = doubts;
        replaced.retain(|_| self.has_database_columns());
        for origin in self.mapping.origins.values_mut().filter(|it| replaced.contains(&it.name)) {
            origin.split_from.get_or_insert(RAW_FIELD_ID);
        }
        for origin in self.mapping.origins.values_mut().filter(|it| reinterpreted.contains(&it.name)) {
            origin.is_reinterpreted = true;
        }
        self.by_schema.insert(key, planned.clone());
        Ok(planned?)
    }

    fn connect<'v>(
        &mut self,
        value: &'v [u8],
        lookup: &mut Lookup<'_>,
    ) -> Result<Option<(Arc<Plan>, &'v [u8])>, Obstacle> {
        let found = |prefix: &[u8], planned: &Planned, payload: &'v [u8]| match payload.trim_ascii() {
            b"null" => Err(Obstacle::of_null_payload(prefix)),
            _ => Ok(Some((planned.clone()?, payload))),
        };
        for (prefix, planned) in self.by_prefix.iter().rev() {
            if let Some(payload) = ConnectSchema::payload(prefix, value) {
                return found(prefix, planned, payload);
            }
        }
        let read = match ConnectSchema::reordered(value) {
            Some((prefix, payload)) => match self.by_prefix.iter().rfind(|(known, _)| *known == prefix) {
                Some((_, planned)) => return found(&prefix, planned, payload),
                None => ConnectSchema::of_prefix(&prefix).map(|schema| (schema, payload)),
            },
            None => ConnectSchema::read(value).and_then(|schema| {
                let payload = ConnectSchema::payload(&schema.prefix, value)?;
                Some((schema, payload))
            }),
        };
        let Some((ConnectSchema { prefix, tree, .. }, payload)) = read else { return Ok(None) };
        // It adds no columns.
        if payload.trim_ascii() == b"null" {
            return Err(Obstacle::of_null_payload(&prefix));
        }
        let planned = self.plan(Ok(tree), Encoding::Connect, lookup)?;
        self.bytes += prefix.len();
        self.by_prefix.push((prefix, planned.clone()));
        Ok(Some((planned?, payload)))
    }

    fn schemaless(&mut self, lookup: &mut Lookup<'_>) -> Result<Arc<Plan>, Obstacle> {
        if let Some(planned) = self.by_schema.get(&None) {
            return Ok(planned.clone()?);
        }
        let text = Type::Primitive(Primitive::String);
        let planned = if self.unwraps_debezium {
            let envelope = Type::of_fields("", vec![Field::new("after", Type::Json), Field::new("op", text)], None);
            self.plan(Ok(envelope), Encoding::Change, lookup)?
        } else {
            self.plan(Ok(text), Encoding::Text, lookup)?
        };
        self.by_schema.insert(None, planned.clone());
        Ok(planned?)
    }

    /// Changes the mapping. Plans name columns by their index, so new columns end all other plans.
    fn plan(
        &mut self,
        tree: Result<Type, RecordError>,
        encoding: Encoding,
        lookup: &mut Lookup<'_>,
    ) -> Result<Planned, Obstacle> {
        if self.bytes > PLANS_BYTES_MAX || self.by_prefix.len() == PREFIXES_MAX || self.by_schema.len() == IDS_MAX {
            self.clear();
        }
        let only_column =
            if matches!(encoding, Encoding::Text | Encoding::Change) { TEXT_COLUMN } else { VALUE_COLUMN };
        let (schema_id, unwraps_debezium) = (lookup.schema_id.unwrap_or(0), self.unwraps_debezium);
        let arranges_columns = self.arranges_columns;
        let tree = match tree {
            Ok(tree) => tree,
            Err(error) => return Ok(Err(error)),
        };
        let schema = if let Encoding::Registered { schema, .. } = &encoding { Some(&**schema) } else { None };
        self.signs.note_type(&tree, schema);
        let source = Source {
            tree: &tree,
            schema_id,
            only_column,
            unwraps_debezium,
            has_database_columns: self.has_database_columns(),
            arranges_columns,
            last_used_column_id: None,
            compared: None,
        };
        let evolved = match &encoding {
            Encoding::Registered { schema, .. } => {
                evolve_version(&self.mapping, &source, schema.format(), lookup.schemas)?
            }
            _ => evolve(&self.mapping, &source),
        };
        let (mut mapping, step) = match evolved {
            Ok(evolved) => evolved,
            Err(error) => return Ok(Err(error)),
        };
        let changes_columns = mapping.fields != self.mapping.fields;
        if changes_columns && !lookup.may_change_columns {
            return Err(Obstacle::NeedsNewFile);
        }
        if let Encoding::Registered { schema, message, .. } = &encoding {
            check_columns(&mut mapping, &self.mapping, &source, (schema.format(), *message), lookup.schemas)?;
        }
        if changes_columns {
            self.has_new_columns = true;
            self.clear();
        }
        (self.mapping, self.paths) = (mapping, None);
        self.bytes += plan_bytes(&tree);
        Ok(Ok(Arc::new(Plan {
            encoding,
            is_event: debezium::is_event(&tree),
            tree,
            step,
            earliest_ms: AtomicI64::new(i64::MAX),
        })))
    }

    /// Returns whether earlier versions have some of a value's `undeclared` properties, with types that fit. The next plan gives them columns.
    pub(crate) fn add_retired(&mut self, plan: &Plan, payload: Payload<'_>, undeclared: &Undeclared) -> bool {
        let Encoding::Registered { schema, retired: Some(Retired { names, tree }), .. } = &plan.encoding else {
            return false;
        };
        let is_new = |name: &u32| names.contains(name) && !self.mapping.inherited_properties.contains(name);
        let wanted = Vec::from_iter(undeclared.iter().map(|(_, name)| *name).filter(is_new));
        if wanted.is_empty() || schema.visit(tree, payload, &mut Counter::default(), ()).is_err() {
            return false;
        }
        self.mapping.inherited_properties.extend(wanted);
        self.clear();
        true
    }

    /// Notes the properties that a row has only in `_raw`. A dropped one gets there if it does not fit its earlier type, and one
    /// of Debezium may be a column that the database has renamed.
    pub(crate) fn note_undeclared(&mut self, plan: &Plan, undeclared: &Undeclared) {
        let has_database_columns = self.has_database_columns();
        self.mapping.note_undeclared(undeclared);
        for property @ (_, name) in undeclared {
            let paths = self.paths.get_or_insert_with(|| Paths::of(&self.mapping));
            let is_retired =
                matches!(&plan.encoding, Encoding::Registered { retired: Some(it), .. } if it.names.contains(name));
            let is_missed = |(path, has_column)| (is_retired || has_column || has_database_columns).then_some(path);
            let path = paths.of_property(*property).and_then(is_missed);
            self.mapping.raw_paths.extend(path.filter(|_| self.mapping.raw_paths.len() < COLUMNS_MAX));
        }
    }

    pub(crate) fn has_database_columns(&self) -> bool {
        self.unwraps_debezium || self.signs.show_columns()
    }

    fn clear(&mut self) {
        self.by_schema.clear();
        self.by_prefix.clear();
        self.bytes = 0;
    }
}

impl Plan {
    /// Returns whether the values have no schema, and fill `_text` as they are.
    pub(crate) fn is_text(&self) -> bool {
        matches!(self.encoding, Encoding::Text)
    }

    /// Returns whether the columns cannot show which message type a value has, or that it is JSON's null and no empty object,
    /// or show a binary number as text.
    pub(crate) fn needs_raw(&self, value: &[u8], payload: &[u8]) -> bool {
        match self.encoding {
            Encoding::Registered { has_twin, .. } => {
                has_twin || (payload == b"null" && matches!(self.tree, Type::Struct(_)))
            }
            Encoding::Text => value.contains(&0),
            Encoding::Connect | Encoding::Change => false,
        }
    }

    pub(crate) fn has_retired(&self) -> bool {
        matches!(self.encoding, Encoding::Registered { has_retired: true, .. })
    }

    fn types_envelope(&self) -> bool {
        matches!(self.encoding, Encoding::Registered { types_envelope: true, .. })
    }

    pub(crate) fn shred<'a>(&'a self, payload: Payload<'_>, shredder: &mut Shredder<'a>) -> Result<(), RecordError> {
        let place = Place::of(&self.step);
        shredder.is_event = self.is_event;
        match &self.encoding {
            Encoding::Registered { schema, .. } => schema.visit(&self.tree, payload, shredder, place),
            Encoding::Connect | Encoding::Change => visit_json(&self.tree, payload.bytes, shredder, place),
            Encoding::Text => shredder.scalar(place, Scalar::text(payload.bytes)),
        }
    }
}

impl Obstacle {
    fn of_null_payload(prefix: &[u8]) -> Self {
        match ConnectSchema::of_prefix(prefix).is_some_and(|schema| schema.is_nullable) {
            true => Self::Null,
            false => RecordError::new("the payload is null, and its schema is required or has a default").into(),
        }
    }
}

impl From<RecordError> for Obstacle {
    fn from(error: RecordError) -> Self {
        Self::Bad(error)
    }
}

impl From<Unavailable> for Obstacle {
    fn from(_: Unavailable) -> Self {
        Self::Unavailable
    }
}

/// Returns whether a JSON Schema is meant for the whole of Connect's JSON. The rows of an outbox have a `payload` among their own properties.
fn describes_envelope(tree: &Type) -> bool {
    let Type::Struct(declared) = tree else { return true };
    declared.position("payload").is_some() && (declared.fields.len() == 1 || declared.position("schema").is_some())
}

/// Schemas of two contexts can have one ID, so the key also has the address of the schema, which its plan keeps alive.
fn plan_key(id: i32, schema: &Arc<Schema>, message: usize) -> (i32, usize, usize) {
    (id, Arc::as_ptr(schema).addr(), message)
}
