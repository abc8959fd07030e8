//! Adds a version to a subject: as the next one, or with the id and the number that an import brings.

use std::sync::Arc;

use chronik_schema::{Guid, Level};

use super::candidate::{Candidate, needs_level_10};
use super::{Decider, Submission};
use crate::content::{Content, Version};
use crate::contract::VERSION_PROPERTY;
use crate::error::{ApiError, Code};
use crate::gap::last_taken_id;
use crate::record::Change;
use crate::rights::Operation;
use crate::settings::{Config, Mode};
use crate::state::Entry;
use crate::subject::{DEFAULT_CONTEXT, Subject};

/// The version that has the schema, and the changes that create it; none if it exists.
pub(crate) struct Registration {
    pub(crate) number: i32,
    pub(crate) version: Version,
    pub(crate) changes: Vec<Change>,
}

impl Decider<'_> {
    /// With `is_forced`, the schema is not compared with earlier versions, and an import need not be parsable.
    pub(crate) fn register(
        &self,
        subject: &Subject,
        submission: &Submission,
        normalize: bool,
        is_forced: bool,
    ) -> Result<Registration, ApiError> {
        subject.check_takes_versions()?;
        let mut config = self.config(subject);
        if is_forced {
            // The same right could set the level to NONE.
            self.rights.check(Operation::AlterConfigs, subject)?;
            (config.compatibility_level, config.validate_fields) = (Some(Level::None), None);
        }
        let is_import = self.state.mode_in_effect(subject) == Mode::Import;
        // Clients whose id is a plain integer send 0 or -1 for none.
        let id = submission.id.filter(|&id| id > 0 || (id == 0 && is_import && submission.version > 0));
        // An import keeps the text of its source, whatever the subject does with new schemas.
        let config = Config { normalize: config.normalize.filter(|_| id.is_none()), ..config };
        let candidate = self.candidate(subject, submission, &config, normalize);
        if let Some(id) = id.filter(|_| is_import) {
            let content = match candidate {
                Ok(candidate) => self.imported_content(subject, id, candidate)?,
                // Clients parse the text themselves, so their records stay readable.
                Err(error) if is_forced && error.is(Code::InvalidSchema) && !submission.edits_tags() => {
                    self.as_sent(subject, submission)?
                }
                Err(error) => return Err(error),
            };
            return self.import(subject, submission, id, content);
        }
        let latest = self.state.live_versions(subject).next_back().map(|entry| entry.number);
        let wanted = if submission.wanted_version() == -1 {
            latest
        } else {
            Some(submission.version).filter(|&number| number != 0)
        };
        let is_eligible = |entry: &Entry| {
            !entry.is_deleted
                && wanted.is_none_or(|number| number == entry.number)
                && id.is_none_or(|id| id == entry.version.id)
        };
        let candidate = match candidate {
            Ok(candidate) => candidate,
            Err(error) => {
                return self
                    .existing_unparsed(subject, submission, is_eligible)
                    .map(Registration::unchanged)
                    .ok_or(error);
            }
        };
        let may_add = !is_import && self.check_writable(subject).is_ok();
        // A serializer that registers its schema at each start keeps working in every mode.
        if let Some(entry) = self.existing(subject, &candidate, &config, may_add, is_eligible) {
            return Ok(Registration::unchanged(entry));
        }
        self.check_writable(subject)?;
        let cause = match (is_import, id) {
            (false, None) => return self.next_version(subject, submission, candidate, &config),
            (false, Some(_)) => "is not in import mode; leave the id out, or set its mode to IMPORT",
            (true, _) => "is not in read-write mode; give the id of the schema, or set its mode to READWRITE",
        };
        Err(Code::NotPermitted.because(format!("Subject {subject} {cause}.")))
    }

    fn next_version(
        &self,
        subject: &Subject,
        submission: &Submission,
        candidate: Candidate,
        config: &Config,
    ) -> Result<Registration, ApiError> {
        if let Some(flaw) = candidate.flaw {
            return Err(flaw);
        }
        let number = self.next_number(subject)?;
        if let Some(stated) = Some(submission.version).filter(|&stated| stated > 0 && stated != number) {
            return Err(ApiError::invalid_schema(format!(
                "it is sent as version {stated}, and the next version is {number}"
            )));
        }
        let mut content = self.with_inherited(subject, &self.storable(&candidate)?, config);
        if submission.wanted_version() != 0 || content.property(VERSION_PROPERTY).is_some() {
            content.metadata.get_or_insert_default().properties.insert(VERSION_PROPERTY.to_owned(), number.to_string());
        }
        let objections =
            self.objections(&candidate.schema, &content, config, &mut self.state.live_versions(subject).rev())?;
        if !objections.is_empty() {
            return Err(Code::Incompatible.because(format!(
                "Schema being registered is incompatible with an earlier schema for subject \"{subject}\", details: [{}]",
                objections.join(", ")
            )));
        }
        // Another subject may have imported this very text, and then shares its id.
        let sent = Content { text: candidate.sent.text, ..content.clone() };
        let is_imported =
            !candidate.is_normalized && self.twin(subject, &content).is_none() && self.twin(subject, &sent).is_some();
        let version = self.version_of(subject, if is_imported { sent } else { content })?;
        let mut changes = self.add(subject, number, &version);
        // The new version takes the place of soft-deleted ones with its id, as in Confluent's registry.
        let replaced = self.state.versions(subject).filter(|entry| entry.is_deleted && entry.version.id == version.id);
        let replaced = replaced.filter(|entry| self.state.referrers(entry.key()).next().is_none());
        changes.extend(replaced.map(|entry| Change::Version(entry.key(), None)));
        Ok(Registration { number, version, changes })
    }

    /// Returns a version with the id that the content has in the context, or with a new id.
    fn version_of(&self, subject: &Subject, content: Content) -> Result<Version, ApiError> {
        let (id, guid) = match self.twin(subject, &content) {
            Some(entry) => (entry.version.id, entry.version.guid),
            None => {
                let id = last_taken_id(self.state, &subject.context).checked_add(1);
                (id.ok_or_else(|| exhausted("context", "id"))?, self.guid_for(&content))
            }
        };
        Ok(Version { id, guid, content: Arc::new(content), created_ms: self.now_ms, is_deleted: false })
    }

    fn twin<'c>(&'c self, subject: &Subject, content: &'c Content) -> Option<Entry<'c>> {
        self.state.with_content(content).find(|entry| entry.subject.context == subject.context)
    }

    /// An import keeps its text. If the id has another print of the same schema, that print stays.
    fn imported_content(&self, subject: &Subject, id: i32, candidate: Candidate) -> Result<Content, ApiError> {
        let (schema, printed) = (&candidate.schema, self.storable(&candidate)?);
        if printed != candidate.content {
            return Err(needs_level_10("would give its nested messages other indexes"));
        }
        let content = if candidate.is_normalized || self.is_below_level_10 { printed } else { candidate.sent };
        let is_same = |holder: &Entry| {
            let stored = &*holder.version.content;
            *stored == Content { text: stored.text.clone(), ..content.clone() }
                && self.cache.parse(self.state, *holder).is_ok_and(|parsed| parsed.schema.text() == schema.text())
        };
        let holder = self.state.with_id(&subject.context, id).next().filter(is_same);
        Ok(holder.map_or(content, |holder| (*holder.version.content).clone()))
    }

    fn import(
        &self,
        subject: &Subject,
        submission: &Submission,
        id: i32,
        content: Content,
    ) -> Result<Registration, ApiError> {
        // All subjects of the context draw from its ids.
        self.rights.check_cluster("Choosing the id of a schema")?;
        let holder = self.state.with_id(&subject.context, id).next();
        if holder.is_some_and(|entry| *entry.version.content != content) {
            return Err(Code::NotPermitted.because(format!("Overwrite new schema with id {id} is not permitted.")));
        }
        let same_id = self.state.live_versions(subject).rfind(|entry| entry.version.id == id);
        let number = match submission.version {
            number @ 1.. => number,
            _ => same_id.map_or_else(|| self.next_number(subject), |entry| Ok(entry.number))?,
        };
        let is_deleted = submission.deleted == Some(true);
        let existing = self.state.entry(&(subject.clone(), number));
        match existing {
            Some(entry) if entry.version.id != id => {
                let cause = format!("has the id {}; delete it permanently first", entry.version.id);
                return Err(Code::NotPermitted.because(format!("Version {number} of subject {subject} {cause}.")));
            }
            Some(entry) if entry.is_deleted == is_deleted => return Ok(Registration::unchanged(entry)),
            _ => {}
        }
        let guid = match holder {
            Some(entry) => entry.version.guid,
            None => self.imported_guid(submission, &content)?,
        };
        let created_ms = submission.ts.or(existing.map(|entry| entry.version.created_ms)).unwrap_or(self.now_ms);
        let version = Version { id, guid, content: Arc::new(content), created_ms, is_deleted };
        Ok(Registration { number, changes: self.add(subject, number, &version), version })
    }

    fn imported_guid(&self, submission: &Submission, content: &Content) -> Result<Guid, ApiError> {
        let Some(text) = &submission.guid else { return Ok(self.guid_for(content)) };
        let guid = text.parse().map_err(ApiError::invalid_schema)?;
        if !self.is_free_for(guid, content) {
            return Err(Code::NotPermitted.because(format!("The GUID {guid} belongs to another schema.")));
        }
        Ok(guid)
    }

    /// Returns the digest of the content, or the next number if other content has that GUID.
    fn guid_for(&self, content: &Content) -> Guid {
        let mut guid = content.digest();
        while !self.is_free_for(guid, content) {
            guid = Guid(u128::from_be_bytes(guid.0).wrapping_add(1).to_be_bytes());
        }
        guid
    }

    fn is_free_for(&self, guid: Guid, content: &Content) -> bool {
        self.state.with_guid(guid).next().is_none_or(|entry| *entry.version.content == *content)
    }

    fn next_number(&self, subject: &Subject) -> Result<i32, ApiError> {
        let last = self.state.versions(subject).next_back().map_or(0, |entry| entry.number);
        last.checked_add(1).ok_or_else(|| exhausted("subject", "version"))
    }

    fn add(&self, subject: &Subject, number: i32, version: &Version) -> Vec<Change> {
        let context = &subject.context;
        let mut changes = Vec::new();
        if &**context != DEFAULT_CONTEXT && !self.state.contexts.contains(context) {
            changes.push(Change::Context(context.clone(), true));
        }
        if version.id > self.state.highest_id(context) {
            changes.push(Change::HighestId(context.clone(), Some(version.id)));
        }
        // The deletion of the subject must not cover the new version. Higher versions stay deleted on their own.
        if self.state.deleted_up_to.get(subject).is_some_and(|&limit| number <= limit) {
            let higher = self.state.versions(subject).filter(|entry| entry.number > number && entry.is_deleted);
            changes.extend(higher.filter(|entry| !entry.version.is_deleted).map(super::delete::soft_deletion));
            changes.push(Change::DeletedUpTo(subject.clone(), Some(number - 1).filter(|&limit| limit > 0)));
        }
        changes.push(Change::Version((subject.clone(), number), Some(version.clone())));
        changes
    }
}

impl Registration {
    fn unchanged(entry: Entry) -> Self {
        let version = Version { is_deleted: entry.is_deleted, ..entry.version.clone() };
        Self { number: entry.number, version, changes: Vec::new() }
    }
}

fn exhausted(owner: &str, what: &str) -> ApiError {
    Code::NotPermitted.because(format!("The {owner} has used its highest {what}, {}; use another {owner}.", i32::MAX))
}
