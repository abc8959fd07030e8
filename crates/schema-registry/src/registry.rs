//! One node's copy of the registry.

use std::sync::Arc;

use chronik_schema::{Format, Schema, SchemaId};

use crate::api::{self, Reply};
use crate::decide::Decider;
use crate::error::{ApiError, Code};
use crate::message::{Outcome, Request, Response};
use crate::options::Options;
use crate::parsed::{Cache, reach};
use crate::record::{Change, InvalidRecord, Record};
use crate::resolve::{Holders, alias_target};
use crate::rights::Rights;
use crate::state::{Entry, State, Wanted};
use crate::subject::Subject;
use crate::topic_subjects::{Relation, TopicSubjects};

/// The keys and values of one [`Outcome::Append`]. The topic must accept a batch of this size, with its framing.
pub const BATCH_BYTES_MAX: usize = 8 << 20;

pub struct Registry {
    options: Options,
    state: State,
    cache: Cache,
    end_offset: i64,
}

impl Registry {
    /// Returns the registry of an empty topic.
    pub fn new(options: Options) -> Self {
        Self { state: State::default(), cache: Cache::new(options.parsed_bytes_max()), options, end_offset: 0 }
    }

    /// Returns the offset from which the node reads the topic on.
    pub fn end_offset(&self) -> i64 {
        self.end_offset
    }

    /// Applies a committed record. One that was applied before is ignored. After an error the registry stays in front
    /// of the record, so none of its appends succeeds.
    pub fn apply(&mut self, offset: i64, key: &[u8], value: Option<&[u8]>) -> Result<(), InvalidRecord> {
        if offset < self.end_offset {
            return Ok(());
        }
        let change = Change::decode(key, value).map_err(|cause| InvalidRecord::undecodable(offset, &*cause))?;
        if let Some(Change::Version(key, new)) = &change
            && let Some(old) = self.state.entry(key)
            && new.as_ref().is_none_or(|new| new.content != old.version.content)
        {
            // Other schemas may have been parsed with this one.
            self.cache.clear();
        }
        change.into_iter().for_each(|change| self.state.apply(change));
        self.end_offset = offset + 1;
        Ok(())
    }

    /// Passes offsets whose records compaction has removed.
    pub fn skip_to(&mut self, offset: i64) {
        self.end_offset = self.end_offset.max(offset);
    }

    /// Decides a request. The node first applies the topic up to a high watermark that it has learned from the leader
    /// after the request arrived: otherwise the answer may lack a version that another node has acknowledged.
    pub fn handle(&self, request: &Request, rights: Rights, now_ms: i64) -> Outcome {
        match self.decide(request, rights, now_ms) {
            Ok((response, records, _)) if records.is_empty() => Outcome::Answer(response),
            Ok((response, records, _)) => Outcome::Append { end_offset: self.end_offset, records, response },
            Err(error) => Outcome::Answer(request.refuse(&error)),
        }
    }

    /// Returns the records after which new ids differ from those that the topic may have lost. `random` chooses the distance.
    pub fn skip_ids(&self, random: u32) -> Vec<Record> {
        crate::gap::skip_ids(&self.state, random).iter().map(Change::encode).collect()
    }

    /// Returns whether records of [`skip_ids`](Self::skip_ids) were ever applied.
    pub fn has_gap(&self) -> bool {
        crate::gap::has_gap(&self.state)
    }

    /// Answers the lookup of a known id or GUID, which needs no leader and no further record. Returns `None` for all other
    /// requests.
    pub fn handle_known_id(&self, request: &Request, rights: Rights) -> Option<Response> {
        self.look_up_id(request, rights).and_then(|(response, is_final)| is_final.then_some(response))
    }

    /// As [`Registry::handle_known_id`], for a node that cannot read on. It also answers if the subject of the request lacks the
    /// id, unless another context could have the better answer.
    pub fn handle_id_without_leader(&self, request: &Request, rights: Rights) -> Option<Response> {
        let (response, is_final) = self.look_up_id(request, rights)?;
        let is_schema = request.target().is_ok_and(|target| target.route.path == "/schemas/ids/{id}");
        (is_final || (is_schema && self.state.contexts.is_empty())).then_some(response)
    }

    /// Returns the number of versions in all subjects, with the soft-deleted ones.
    pub fn version_count(&self) -> usize {
        self.state.version_count()
    }

    /// Returns the estimated memory of the stored versions.
    pub fn stored_bytes(&self) -> usize {
        self.state.stored_bytes()
    }

    /// Returns the estimated memory of the schemas that are kept parsed.
    pub fn parsed_bytes(&self) -> usize {
        self.cache.memory_bytes()
    }

    /// Returns the schema of a record. `subject` is that of the record's key or value, and chooses between contexts.
    ///
    /// A producer can put any id into a record. So the schema is not found unless a subject of the same topic has it, or
    /// `may_read` holds for the topic of one of its subjects and for those of its references.
    pub fn schema(
        &self,
        id: SchemaId,
        subject: &Subject,
        may_read: &dyn Fn(&str) -> bool,
    ) -> Result<Arc<Schema>, ApiError> {
        self.numbered_schema(id, subject, may_read).map(|(_, schema)| schema)
    }

    /// As [`Registry::schema`], with the numeric id, also for a GUID.
    pub fn numbered_schema(
        &self,
        id: SchemaId,
        subject: &Subject,
        may_read: &dyn Fn(&str) -> bool,
    ) -> Result<(i32, Arc<Schema>), ApiError> {
        let is_readable = |entry: &Entry| {
            let content = &entry.version.content;
            may_read(entry.subject.topic())
                && reach(&self.state, &entry.subject.context, content.format, &content.references)
                    .is_ok_and(|reached| reached.iter().all(|(_, entry)| may_read(entry.subject.topic())))
        };
        // The topic's own holder comes first, so that all readers and the index decode a record alike.
        let is_own = |entry: &Entry| entry.subject.topic() == subject.topic();
        let aliased = alias_target(&self.state, subject).and_then(|target| Holders::find(&self.state, id, &target));
        let holders =
            aliased.filter(|holders| holders.named.is_some()).or_else(|| Holders::find(&self.state, id, subject));
        let entry = holders.and_then(|holders| {
            holders
                .named
                .filter(is_own)
                .or_else(|| holders.all().find(is_own))
                .or_else(|| holders.all().find(is_readable))
        });
        let entry = entry.ok_or_else(|| ApiError::schema_not_found(Some(&id)))?;
        Ok((entry.version.id, self.cache.parse(&self.state, entry)?.schema))
    }

    /// Returns the schema of a topic's record with its numeric id, unless that would be a guess between contexts.
    pub fn closest_schema(&self, id: SchemaId, subjects: &TopicSubjects) -> Option<((i32, Arc<Schema>), Relation)> {
        let (entry, relation) = subjects.closest(&self.state, id)?;
        Some(((entry.version.id, self.cache.parse(&self.state, entry).ok()?.schema), relation))
    }

    /// Returns the ids of the versions of the subject that has the [closest](Registry::closest_schema) schema. A soft-deleted
    /// one counts only in Protobuf, where it shows the numbers that were dropped.
    pub fn closest_versions(&self, id: SchemaId, subjects: &TopicSubjects) -> Option<Vec<i32>> {
        let (entry, _) = subjects.closest(&self.state, id)?;
        let counts = |entry: &Entry<'_>| !entry.is_deleted || entry.version.content.format == Format::Protobuf;
        Some(self.state.versions(entry.subject).filter(counts).map(|entry| entry.version.id).collect())
    }

    /// Returns the ids of those versions that are not deleted.
    pub fn closest_live_versions(&self, id: SchemaId, subjects: &TopicSubjects) -> Option<Vec<i32>> {
        let (entry, _) = subjects.closest(&self.state, id)?;
        Some(self.state.live_versions(entry.subject).map(|entry| entry.version.id).collect())
    }

    /// Returns the ids of those versions that may not follow the one before them, as after a permanent deletion. With true, that
    /// holds only for their imports.
    pub fn closest_breaks(&self, id: SchemaId, subjects: &TopicSubjects) -> Option<Vec<(i32, bool)>> {
        let (entry, _) = subjects.closest(&self.state, id)?;
        Some(crate::breaks::of(&self.state, entry.subject))
    }

    /// Returns the id and the schema of the latest version of a topic's first subject.
    pub fn latest_schema(&self, subjects: &TopicSubjects) -> Option<(i32, Arc<Schema>)> {
        let entry = subjects.latest(&self.state)?;
        Some((entry.version.id, self.cache.parse(&self.state, entry).ok()?.schema))
    }

    /// Returns the names, without their context, of the subjects that have a schema. `hint` chooses between contexts.
    pub fn subject_names(&self, id: SchemaId, hint: &Subject) -> Vec<Arc<str>> {
        let Some(holders) = Holders::find(&self.state, id, hint) else { return Vec::new() };
        holders.all().map(|entry| Arc::clone(&entry.subject.name)).collect()
    }

    /// Returns the id and the schema of a version, or of the latest one.
    pub fn version(&self, subject: &Subject, number: Option<i32>) -> Result<(i32, Arc<Schema>), ApiError> {
        let entry = self.state.find(subject, number.map_or(Wanted::Latest, Wanted::Number), false)?;
        Ok((entry.version.id, self.cache.parse(&self.state, entry)?.schema))
    }

    /// Returns the ids and GUIDs of the subject's versions that are not deleted, sorted: those that a topic with
    /// validation accepts.
    pub fn ids(&self, subject: &Subject) -> Vec<SchemaId> {
        let versions = self.state.live_versions(subject).map(|entry| entry.version);
        let mut ids: Vec<_> =
            versions.flat_map(|version| [SchemaId::Id(version.id), SchemaId::Guid(version.guid)]).collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Returns the id of a schema whose records the nodes of level 9 would misread or not decode. Parses all Protobuf.
    pub fn id_that_needs_level_10(&self) -> Option<i32> {
        let subjects = self.state.all_contexts().flat_map(|context| self.state.subjects(Subject::new(context, "")));
        let found = subjects.flat_map(|subject| self.state.versions(subject)).find(|&entry| {
            entry.version.content.format == Format::Protobuf
                && self.cache.parse(&self.state, entry).is_ok_and(|parsed| parsed.schema.needs_level_10())
        });
        found.map(|entry| entry.version.id)
    }

    /// Returns whether both registries have the same subjects, versions, ids and settings.
    pub fn has_same_state(&self, other: &Self) -> bool {
        self.state == other.state
    }

    fn look_up_id(&self, request: &Request, rights: Rights) -> Option<(Response, bool)> {
        let is_lookup = request.method == "GET"
            && ["/schemas/ids/", "/schemas/guids/"].iter().any(|part| request.path.contains(part));
        let (response, _, is_final) = is_lookup.then(|| self.decide(request, rights, 0))?.ok()?;
        Some((response, is_final))
    }

    /// Returns the response, the records, and whether the response is final.
    fn decide(
        &self,
        request: &Request,
        rights: Rights,
        now_ms: i64,
    ) -> Result<(Response, Vec<Record>, bool), ApiError> {
        let content_type = request.response_type()?;
        let (state, cache, default_level) = (&self.state, &self.cache, self.options.default_level);
        let decider =
            Decider { state, cache, default_level, rights, now_ms, is_below_level_10: request.is_below_level_10 };
        let Reply { body, changes, is_final } = api::handle(decider, &self.options, request)?;
        let is_new = |change: &Change| matches!(change, Change::Version(key, Some(_)) if state.entry(key).is_none());
        if state.stored_bytes() >= self.options.stored_bytes_max() && changes.iter().any(is_new) {
            return Err(Code::Store.because(
                "The memory for schemas is full on this node. Delete unused versions permanently, or raise limits.memory.",
            ));
        }
        let records: Vec<Record> = changes.iter().map(Change::encode).collect();
        let bytes: usize =
            records.iter().map(|record| record.key.len() + record.value.as_ref().map_or(0, Vec::len)).sum();
        if bytes > BATCH_BYTES_MAX {
            let message =
                format!("The change has {bytes} bytes, and the limit is {BATCH_BYTES_MAX}; make it in smaller steps.");
            return Err(Code::SchemaTooLarge.because(message));
        }
        Ok((Response { status: if body.is_empty() { 204 } else { 200 }, content_type, body }, records, is_final))
    }
}
