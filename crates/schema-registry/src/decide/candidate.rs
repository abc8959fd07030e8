//! Parses the schema of a request, and prints the text that a registration would store.

use chronik_schema::{EntityTags, Format, MessageIndexes, Schema, Validation};
use serde::Deserialize;

use super::Decider;
use crate::content::{Content, Reference};
use crate::contract::{Metadata, RuleSet, or_default};
use crate::error::{ApiError, Code};
use crate::parsed::{REFERENCES_MAX, Reached, dependencies, reach};
use crate::settings::Config;
use crate::state::Wanted;
use crate::subject::Subject;

/// The body of a request with a schema.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Submission {
    pub(super) schema: Option<String>,
    pub(super) schema_type: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(super) references: Vec<Reference>,
    pub(super) metadata: Option<Metadata>,
    pub(super) rule_set: Option<RuleSet>,
    /// 0 for none, -1 for the next one.
    #[serde(deserialize_with = "or_default")]
    pub(super) version: i32,
    pub(super) id: Option<i32>,
    /// An import takes these three from another registry's answer. Other requests ignore them.
    pub(super) guid: Option<String>,
    pub(super) ts: Option<i64>,
    pub(super) deleted: Option<bool>,
    /// From the answer of another Chronik. By default, records count in the form in which the schema is sent.
    pub(super) message_indexes: Option<MessageIndexes>,
    #[serde(deserialize_with = "or_default")]
    pub(super) schema_tags_to_add: Vec<EntityTags>,
    #[serde(deserialize_with = "or_default")]
    pub(super) schema_tags_to_remove: Vec<EntityTags>,
    /// The schema gets the tags of the latest version.
    #[serde(deserialize_with = "or_default")]
    pub(super) propagate_schema_tags: bool,
}

/// The schema of a request, parsed.
pub(super) struct Candidate {
    /// With the metadata and the rules of the request alone.
    pub(super) content: Content,
    pub(super) schema: Schema,
    /// With the text and the references as they came. A descriptor, and a text with changed tags, are printed.
    pub(super) sent: Content,
    pub(super) is_normalized: bool,
    /// The reason why the schema may be looked up and imported, and not registered.
    pub(super) flaw: Option<ApiError>,
}

impl Decider<'_> {
    pub(super) fn candidate(
        &self,
        subject: &Subject,
        submission: &Submission,
        config: &Config,
        normalize: bool,
    ) -> Result<Candidate, ApiError> {
        let mut sent = self.as_sent(subject, submission)?;
        let (format, references) = (sent.format, sent.references.clone());
        let reached = reach(self.state, &subject.context, format, &references)?;
        let is_strict = config.validate_new_schemas != Some(false);
        let (mut schema, mut flaw) = parse(format, &sent.text, &reached, is_strict)?;
        if submission.edits_tags() {
            let text = schema.with_tags(&submission.schema_tags_to_add, &submission.schema_tags_to_remove)?;
            (schema, flaw) = parse(format, &text, &reached, is_strict)?;
        }
        if let Some(latest) = self.state.live_versions(subject).next_back().filter(|_| submission.propagate_schema_tags)
        {
            let text = schema.with_tags(&self.cache.parse(self.state, latest)?.schema.tags()?, &[])?;
            (schema, flaw) = parse(format, &text, &reached, is_strict)?;
        }
        if let Some(indexes) = submission.message_indexes.or_else(|| self.inherited_indexes(subject, submission)) {
            schema = schema.with_message_indexes(indexes);
        }
        if schema.is_descriptor() || submission.edits_tags() || submission.propagate_schema_tags {
            sent.text = schema.text().to_owned();
        }
        sent.counts_in_text = schema.message_indexes() == Some(MessageIndexes::Text);
        let mut content = Content { text: schema.text().to_owned(), ..sent.clone() };
        let is_normalized = normalize || config.normalize == Some(true);
        if is_normalized {
            content.text = schema.normalized()?;
            if format == Format::Protobuf {
                let stored =
                    parse(format, &content.text, &reached, false)?.0.with_message_indexes(MessageIndexes::Descriptor);
                content.counts_in_text = stored.message_positions(false) != schema.message_positions(true);
            }
            content.references.sort();
            content.references.dedup();
            self.check_order(subject, &content, &reached)?;
        }
        Ok(Candidate { content, schema, sent, is_normalized, flaw })
    }

    /// Checks the references, and parses nothing.
    pub(super) fn as_sent(&self, subject: &Subject, submission: &Submission) -> Result<Content, ApiError> {
        let (format, text, references) = self.source(subject, submission)?;
        // The printed schema and the reasons of a refusal can show parts of a reference.
        let reached = reach(self.state, &subject.context, format, &references)?;
        reached.iter().try_for_each(|(_, entry)| self.rights.check_read(entry.subject))?;
        let (metadata, rule_set) =
            (submission.metadata.clone().map(Box::new), submission.rule_set.clone().map(Box::new));
        Ok(Content { format, text: text.to_owned(), counts_in_text: false, references, metadata, rule_set })
    }

    /// Returns the content that the level of the cluster allows to store for a new schema.
    pub(super) fn storable(&self, candidate: &Candidate) -> Result<Content, ApiError> {
        if !self.is_below_level_10 {
            return Ok(candidate.content.clone());
        }
        let text =
            candidate.schema.level_9_text(candidate.is_normalized).ok_or_else(|| needs_level_10("cannot parse it"))?;
        Ok(Content { text, counts_in_text: false, ..candidate.content.clone() })
    }

    /// Adds the metadata and rules of the configuration, and those of the latest version if `content` has none.
    pub(super) fn with_inherited(&self, subject: &Subject, content: &Content, config: &Config) -> Content {
        let latest = self.state.live_versions(subject).next_back().map(|entry| &entry.version.content);
        let metadata = content.metadata.as_deref().or_else(|| latest?.metadata.as_deref());
        let rule_set = content.rule_set.as_deref().or_else(|| latest?.rule_set.as_deref());
        let metadata = Metadata::merge([config.default_metadata.as_ref(), metadata, config.override_metadata.as_ref()]);
        let rule_set = RuleSet::merge([config.default_rule_set.as_ref(), rule_set, config.override_rule_set.as_ref()]);
        Content { metadata: metadata.map(Box::new), rule_set: rule_set.map(Box::new), ..content.clone() }
    }

    /// A request without a schema changes the metadata, the rules or the tags of the latest version.
    fn source<'s>(
        &'s self,
        subject: &Subject,
        submission: &'s Submission,
    ) -> Result<(Format, &'s str, Vec<Reference>), ApiError> {
        submission.rule_set.iter().try_for_each(RuleSet::check)?;
        let Some(text) = submission.schema.as_deref().filter(|text| !text.trim().is_empty()) else {
            let has_contract =
                submission.metadata.is_some() || submission.rule_set.is_some() || submission.edits_tags();
            let latest = self.state.live_versions(subject).next_back().filter(|_| has_contract);
            let content = &latest.ok_or_else(|| Code::InvalidSchema.because("Empty schema"))?.version.content;
            return Ok((content.format, &content.text, content.references.clone()));
        };
        let name = submission.schema_type.as_deref().filter(|name| !name.is_empty());
        let format = name.map_or(Ok(Format::Avro), str::parse).map_err(ApiError::invalid_schema)?;
        if submission.references.len() > REFERENCES_MAX {
            return Err(ApiError::invalid_schema(format!("it has more than {REFERENCES_MAX} references")));
        }
        let references = submission.references.iter().map(|reference| self.pinned(subject, reference));
        Ok((format, text, references.collect::<Result<_, _>>()?))
    }

    /// A request without a schema keeps the meaning of the latest version's text.
    fn inherited_indexes(&self, subject: &Subject, submission: &Submission) -> Option<MessageIndexes> {
        let has_no_text = submission.schema.as_deref().is_none_or(|text| text.trim().is_empty());
        self.state.live_versions(subject).next_back().filter(|_| has_no_text)?.version.content.stated_indexes()
    }

    /// Replaces the version -1 by the latest one, so that the meaning of an id never changes.
    fn pinned(&self, subject: &Subject, reference: &Reference) -> Result<Reference, ApiError> {
        let (target, number) = reference.target(&subject.context)?;
        self.rights.check_read(&target)?;
        let latest = self.state.find(&target, Wanted::Latest, false).ok().filter(|_| number == -1);
        Ok(Reference { version: latest.map_or(number, |entry| entry.number), ..reference.clone() })
    }

    /// Of two references with one name the first counts, so sorting them must not choose another.
    fn check_order(&self, subject: &Subject, sorted: &Content, before: &[Reached]) -> Result<(), ApiError> {
        let after = reach(self.state, &subject.context, sorted.format, &sorted.references)?;
        let is_kept =
            |(name, entry): &&Reached| before.iter().any(|(other, old)| other == name && old.key() == entry.key());
        match after.iter().find(|reached| !is_kept(reached)) {
            Some((name, _)) => Err(ApiError::invalid_schema(format!("its references reach two versions of {name}"))),
            None => Ok(()),
        }
    }
}

impl Submission {
    /// A change of tags always states its version in the metadata, as in Confluent's registry.
    pub(super) fn wanted_version(&self) -> i32 {
        if self.version == 0 && self.edits_tags() { -1 } else { self.version }
    }

    pub(super) fn edits_tags(&self) -> bool {
        !self.schema_tags_to_add.is_empty() || !self.schema_tags_to_remove.is_empty()
    }
}

pub(super) fn needs_level_10(cause: &str) -> ApiError {
    Code::NotPermitted.because(format!(
        "The schema needs chronik.version 10, because nodes of version 0.11 {cause}; upgrade all nodes, then run chronik-server cluster upgrade."
    ))
}

/// Returns the schema, and the reason why it may not be registered as a new one.
fn parse(
    format: Format,
    text: &str,
    reached: &[Reached],
    is_strict: bool,
) -> Result<(Schema, Option<ApiError>), ApiError> {
    let parse = |validation| Schema::parse(format, text, &dependencies(reached), validation);
    let deleted = reached.iter().find(|(_, entry)| entry.is_deleted);
    let flaw =
        deleted.map(|(name, _)| ApiError::invalid_schema(format!("the reference {name} names a deleted version")));
    match parse(if is_strict { Validation::Strict } else { Validation::Lenient }) {
        Ok(schema) => Ok((schema, flaw)),
        Err(error) if is_strict && format != Format::Protobuf => match parse(Validation::Lenient) {
            Ok(schema) => Ok((schema, Some(error.into()))),
            Err(_) => Err(error.into()),
        },
        Err(error) => Err(error.into()),
    }
}
