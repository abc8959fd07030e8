//! Parses the schema of a request, and finds the version of a subject that already has it.

use chronik_schema::{EntityTags, Format, Schema, Validation};
use serde::Deserialize;

use super::Decider;
use crate::content::{Content, Reference};
use crate::contract::{Metadata, RuleSet, VERSION_PROPERTY, or_default};
use crate::error::{ApiError, Code};
use crate::parsed::{REFERENCES_MAX, Reached, dependencies, reach};
use crate::settings::Config;
use crate::state::{Entry, Wanted};
use crate::subject::Subject;

/// The versions of an Avro subject that one lookup parses.
const EXPANSIONS_MAX: usize = 200;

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
    /// The text and the references before normalization.
    plain: Option<(String, Vec<Reference>)>,
    /// The reason why the schema may be looked up and imported, and not registered.
    pub(super) flaw: Option<ApiError>,
}

impl<'a> Decider<'a> {
    /// Returns the version of the subject that has the submitted schema.
    pub(crate) fn look_up(
        &self,
        subject: &Subject,
        submission: &Submission,
        normalize: bool,
        with_deleted: bool,
    ) -> Result<Entry<'a>, ApiError> {
        if !self.state.has_subject(subject, with_deleted) {
            return Err(ApiError::subject_not_found(subject));
        }
        let config = self.config(subject);
        let candidate = self.candidate(subject, submission, &config, normalize)?;
        let found = self.existing(subject, &candidate, &config, |entry| with_deleted || !entry.is_deleted);
        found.ok_or_else(|| ApiError::schema_not_found(None))
    }

    pub(super) fn candidate(
        &self,
        subject: &Subject,
        submission: &Submission,
        config: &Config,
        normalize: bool,
    ) -> Result<Candidate, ApiError> {
        let (format, text, references) = self.source(subject, submission)?;
        let reached = reach(self.state, &subject.context, format, &references)?;
        // The printed schema and the reasons of a refusal can show parts of a reference.
        reached.iter().try_for_each(|(_, entry)| self.rights.check_read(entry.subject))?;
        let is_strict = config.validate_new_schemas != Some(false);
        let (mut schema, mut flaw) = parse(format, text, &reached, is_strict)?;
        if submission.edits_tags() {
            let text = schema.with_tags(&submission.schema_tags_to_add, &submission.schema_tags_to_remove)?;
            (schema, flaw) = parse(format, &text, &reached, is_strict)?;
        }
        if let Some(latest) = self.state.live_versions(subject).next_back().filter(|_| submission.propagate_schema_tags)
        {
            let text = schema.with_tags(&self.cache.parse(self.state, latest)?.schema.tags()?, &[])?;
            (schema, flaw) = parse(format, &text, &reached, is_strict)?;
        }
        let mut content = Content {
            format,
            text: schema.text().to_owned(),
            references: references.clone(),
            metadata: submission.metadata.clone().map(Box::new),
            rule_set: submission.rule_set.clone().map(Box::new),
        };
        let mut plain = None;
        if normalize || config.normalize == Some(true) {
            plain = Some((std::mem::replace(&mut content.text, schema.normalized()?), references.clone()));
            content.references.sort();
            content.references.dedup();
            self.check_order(subject, &content, &reached)?;
        }
        Ok(Candidate { content, schema, plain, flaw })
    }

    /// Returns the newest version that has the candidate: as it was sent, or with the metadata and rules that it inherits.
    pub(super) fn existing(
        &self,
        subject: &Subject,
        candidate: &Candidate,
        config: &Config,
        is_eligible: impl Fn(&Entry) -> bool,
    ) -> Option<Entry<'a>> {
        let inherited = self.with_inherited(subject, &candidate.content, config);
        let contents = [Some(&candidate.content), Some(&inherited).filter(|content| **content != candidate.content)];
        contents.into_iter().flatten().find_map(|content| {
            let versions = || {
                let eligible = self.state.versions(subject).rev().filter(&is_eligible);
                eligible.filter(|entry| has_same_contract(&entry.version.content, content))
            };
            let found = versions().find(|entry| candidate.is_written_as(&entry.version.content));
            found.or_else(|| match content.format {
                Format::Avro => self.equivalent(candidate, versions()),
                Format::Protobuf => self.same_descriptor(candidate, versions()),
                Format::Json => None,
            })
        })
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

    /// Finds a Protobuf schema that is stored in normalized form, and differs only in how it writes names.
    fn same_descriptor(
        &self,
        candidate: &Candidate,
        mut versions: impl Iterator<Item = Entry<'a>>,
    ) -> Option<Entry<'a>> {
        let normalized = candidate.schema.normalized().ok()?;
        versions.find(|&entry| {
            let Content { text, references, .. } = &*entry.version.content;
            (*text == normalized && *references == candidate.content.references)
                && self
                    .cache
                    .parse(self.state, entry)
                    .is_ok_and(|parsed| parsed.schema.text() == candidate.schema.text())
        })
    }

    /// Finds an Avro schema whose properties have another order, or whose references the candidate has written out.
    fn equivalent(&self, candidate: &Candidate, versions: impl Iterator<Item = Entry<'a>>) -> Option<Entry<'a>> {
        let (expanded, own) = (candidate.schema.expanded()?, &candidate.content);
        let checksum = |text: &str| text.bytes().map(|byte| u64::from(byte).pow(3)).sum::<u64>();
        let own_checksum = checksum(&own.text);
        let may_be_equivalent = |entry: &Entry| {
            let Content { text, references, .. } = &*entry.version.content;
            (own.references.is_empty() && !references.is_empty())
                || (*references == own.references && text.len() == own.text.len() && checksum(text) == own_checksum)
        };
        versions.filter(may_be_equivalent).take(EXPANSIONS_MAX).find(|&entry| {
            self.cache.parse(self.state, entry).is_ok_and(|parsed| parsed.schema.expanded().as_ref() == Some(&expanded))
        })
    }
}

impl Submission {
    fn edits_tags(&self) -> bool {
        !self.schema_tags_to_add.is_empty() || !self.schema_tags_to_remove.is_empty()
    }
}

impl Candidate {
    fn is_written_as(&self, stored: &Content) -> bool {
        let is = |text: &String, references: &Vec<Reference>| stored.text == *text && stored.references == *references;
        is(&self.content.text, &self.content.references) || self.plain.as_ref().is_some_and(|(text, all)| is(text, all))
    }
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

/// A request that does not state the number of its version matches a version that does.
fn has_same_contract(stored: &Content, wanted: &Content) -> bool {
    let without_number = || {
        let mut metadata = stored.metadata.clone().unwrap_or_default();
        let had_number = metadata.properties.remove(VERSION_PROPERTY).is_some();
        had_number && metadata == wanted.metadata.clone().unwrap_or_default()
    };
    stored.format == wanted.format
        && stored.rule_set == wanted.rule_set
        && (stored.metadata == wanted.metadata || without_number())
}
