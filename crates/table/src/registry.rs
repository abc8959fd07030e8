//! The schemas of a table's keys and values, from the schema registry.

use std::collections::BTreeSet;

use chronik_schema::{Format, Framed, KEY_HEADER, SchemaId, VALUE_HEADER};
use chronik_schema_store::{Naming, Relation, ValueSchemas};
use chronik_state::table::{NO_KEY_SCHEMA, NUMBER_KEYS, is_plain_key};
use chronik_table_rows::{Record, Registered, SchemaOwner, Schemas, Unavailable};

use crate::error::Trouble;

/// The beginning of Connect's JSON with its schema.
pub(crate) const CONNECT_JSON: &[u8] = b"{\"schema\":{";

/// The byte 1 and a GUID.
const GUID_FRAME_BYTES: usize = 17;

pub(crate) struct Registry {
    pub(crate) schemas: ValueSchemas,
    /// The reason of the last [`Unavailable`].
    pub(crate) failure: String,
    /// A link copies the registry, and may not have all schemas of the records yet.
    pub(crate) may_be_behind: bool,
    pub(crate) lacks_schema: bool,
    /// Only if the source of the copied records has another registry: the IDs that were checked.
    accepted_ids: Option<BTreeSet<i32>>,
    /// After a question for the latest schema: whether it is a JSON Schema or absent. Any other makes bad rows.
    pub(crate) has_json_subject: Option<bool>,
    /// See [`chronik_table_rows::Mapping::inherited_key_schemas`].
    inherited_key_schemas: BTreeSet<u32>,
    /// The last number at the start of a key that was no schema ID, and whether that key could be a plain number.
    other_key_id: (i32, bool),
}

pub(crate) fn key_header<'a>(record: &Record<'a>) -> Option<&'a [u8]> {
    record.headers.iter().rfind(|(name, _)| *name == KEY_HEADER.as_bytes())?.1
}

fn unreadable(cause: &str) -> String {
    format!("the schemas of the records cannot be read: {cause}")
}

impl Registry {
    pub(crate) fn new(
        schemas: ValueSchemas,
        may_be_behind: bool,
        has_foreign_ids: bool,
        inherited_key_schemas: BTreeSet<u32>,
    ) -> Registry {
        Registry {
            inherited_key_schemas,
            schemas,
            failure: String::new(),
            may_be_behind,
            lacks_schema: false,
            accepted_ids: has_foreign_ids.then(BTreeSet::new),
            has_json_subject: None,
            other_key_id: (0, false),
        }
    }

    /// Waits if a copied record has the ID of a local schema that no operator has chosen for it. A GUID is a hash of its schema.
    pub(crate) fn check_copied(&mut self, record: &Record<'_>) -> Result<(), Trouble> {
        let (Some(accepted), Some(value)) = (&mut self.accepted_ids, record.value) else { return Ok(()) };
        let header = record.headers.iter().rfind(|(name, _)| *name == VALUE_HEADER.as_bytes()).and_then(|(_, id)| *id);
        let Some(SchemaId::Id(id @ 1..)) = Framed::read(value, header).map(|framed| framed.id) else { return Ok(()) };
        if accepted.contains(&id) {
            return Ok(());
        }
        match self.schemas.relation(SchemaId::Id(id)).map_err(|cause| Trouble::Wait(unreadable(&cause)))? {
            Some(Relation::Named(_, Naming::Chosen)) => _ = accepted.insert(id),
            // The row is bad.
            None => {}
            Some(_) => {
                return Err(Trouble::Wait(format!(
                    "these records were copied or restored without the schema registry of their producers, so ID {id} may name another \
                     schema here. If both are equal, as after `schema import`, add its subject with its context to chronik.table.subjects, as \
                     `:.:SUBJECT`. Otherwise switch the table off"
                )));
            }
        }
        Ok(())
    }

    /// Returns a fingerprint of the schema in a key: its ID, or the hash of the schema in Connect's JSON. `None` if the
    /// key only seems to have a schema.
    pub(crate) fn key_schema(&mut self, key: &[u8], known: &[u32]) -> Result<Option<u32>, Trouble> {
        const PAYLOAD: &[u8] = b",\"payload\":";
        if key.starts_with(CONNECT_JSON) {
            let schema = key.windows(PAYLOAD.len()).position(|part| part == PAYLOAD).map(|end| &key[..end]);
            // FNV-1a, because the table stores the result.
            let step = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
            return Ok(schema.map(|schema| schema.iter().fold(0x811c_9dc5, step)));
        }
        let Some(framed @ Framed { id: SchemaId::Id(id @ 1..), .. }) = Framed::read(key, None) else {
            return Ok(Some(NO_KEY_SCHEMA));
        };
        let are_plain = known.iter().copied().all(is_plain_key);
        // A big-endian long looks like an ID too, also with the timestamp and the counter of a window after it.
        let may_be_number = matches!(key.len(), 8 | 12 | 16 | 20 | 24) && are_plain;
        let is_number = may_be_number && known.contains(&NUMBER_KEYS);
        if known.contains(&id.unsigned_abs()) || self.inherited_key_schemas.contains(&id.unsigned_abs()) {
            return Ok(Some(id.unsigned_abs()));
        }
        if is_number || self.other_key_id == (id, may_be_number) {
            return Ok(None);
        }
        let schema = self.schemas.of_keys(SchemaId::Id(id), may_be_number);
        let Some(schema) = schema.map_err(|cause| Trouble::Wait(unreadable(&cause)))? else {
            self.other_key_id = (id, may_be_number);
            return Ok(None);
        };
        // A serializer writes no key that its schema cannot read.
        let is_doubtful = may_be_number || (are_plain && !known.is_empty());
        if is_doubtful && schema.decode(&framed, &mut String::new()).is_err() {
            return Ok(may_be_number.then_some(NUMBER_KEYS));
        }
        Ok(Some(id.unsigned_abs()))
    }

    /// Returns the first bytes of a key, if they name a registered schema by its GUID.
    pub(crate) fn key_guid<'a>(&mut self, key: &'a [u8]) -> Result<Option<&'a [u8]>, Trouble> {
        let Some(id @ SchemaId::Guid(_)) = Framed::read(key, None).map(|framed| framed.id) else { return Ok(None) };
        let schema = self.schemas.of_keys(id, false).map_err(|cause| Trouble::Wait(unreadable(&cause)))?;
        Ok(schema.map(|_| &key[..GUID_FRAME_BYTES]))
    }

    /// Returns whether the new schema of a record's key gives keys other bytes. A header is no part of them, so its schema
    /// counts only if it reads this key, and not the `earlier` one.
    pub(crate) fn changes_key_bytes(&mut self, record: &Record<'_>, earlier: Option<&[u8]>) -> Result<bool, Trouble> {
        let Some(header) = key_header(record) else { return Ok(true) };
        let own = record.key.and_then(|key| Framed::read(key, Some(header)));
        let earlier = earlier.and_then(|key| Framed::read(key, Some(header)));
        let Some((own, earlier)) = own.zip(earlier) else { return Ok(false) };
        let schema = self.schemas.of_keys(own.id, false).map_err(|cause| Trouble::Wait(unreadable(&cause)))?;
        Ok(schema.is_some_and(|schema| {
            schema.decode(&own, &mut String::new()).is_ok() && schema.decode(&earlier, &mut String::new()).is_err()
        }))
    }

    fn fail(&mut self, cause: &str) -> Unavailable {
        self.failure = unreadable(cause);
        Unavailable
    }
}

impl Schemas for Registry {
    fn by_id(&mut self, id: SchemaId) -> Result<Option<Registered>, Unavailable> {
        let found = self.schemas.by_id(id).map_err(|cause| self.fail(&cause))?;
        self.lacks_schema = found.is_none() && self.may_be_behind;
        if self.lacks_schema { Err(Unavailable) } else { Ok(found.map(|(id, schema)| Registered { id, schema })) }
    }

    fn versions(&mut self, id: i32) -> Result<Vec<i32>, Unavailable> {
        self.schemas.versions(id).map_err(|cause| self.fail(&cause))
    }

    fn live_versions(&mut self, id: i32) -> Result<Vec<i32>, Unavailable> {
        self.schemas.live_versions(id).map_err(|cause| self.fail(&cause))
    }

    fn breaks(&mut self, id: i32) -> Result<Vec<(i32, bool)>, Unavailable> {
        self.schemas.breaks(id).map_err(|cause| self.fail(&cause))
    }

    fn owner(&mut self, id: SchemaId) -> Result<SchemaOwner, Unavailable> {
        Ok(match self.schemas.relation(id).map_err(|cause| self.fail(&cause))? {
            Some(Relation::Named(_, Naming::Chosen)) => SchemaOwner::Chosen,
            Some(Relation::OtherTopic) => SchemaOwner::OtherTopic,
            _ => SchemaOwner::ThisTopicOrNone,
        })
    }

    fn latest(&mut self) -> Result<Option<Registered>, Unavailable> {
        let latest = self.schemas.latest().map_err(|cause| self.fail(&cause))?;
        self.has_json_subject = match &latest {
            Some((_, schema)) => (schema.format() == Format::Json).then_some(true),
            None => Some(false),
        };
        Ok(latest.map(|(id, schema)| Registered { id, schema }))
    }
}
