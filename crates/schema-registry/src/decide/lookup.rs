//! Finds the version of a subject that has the schema of a request, whichever registry has printed its text (ADR 0062).

use std::cell::LazyCell;

use chronik_schema::{Format, MessageIndexes};

use super::candidate::Candidate;
use super::{Decider, Submission};
use crate::content::Content;
use crate::contract::VERSION_PROPERTY;
use crate::error::ApiError;
use crate::parsed::{KeyDigest, digest_of};
use crate::settings::Config;
use crate::state::Entry;
use crate::subject::Subject;

/// The versions of an Avro subject that one lookup prints with their references in place.
const EXPANSIONS_MAX: usize = 200;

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
        let (config, is_eligible) = (self.config(subject), |entry: &Entry| with_deleted || !entry.is_deleted);
        match self.candidate(subject, submission, &config, normalize) {
            Ok(candidate) => self
                .existing(subject, &candidate, &config, false, is_eligible)
                .ok_or_else(|| ApiError::schema_not_found(None)),
            Err(error) => self.existing_unparsed(subject, submission, is_eligible).ok_or(error),
        }
    }

    /// Returns the version that has the candidate: as it was sent, or with the metadata and rules that it inherits. Of
    /// equally good ones, it returns the newest. `may_add` says that a version is added if none is found.
    pub(super) fn existing(
        &self,
        subject: &Subject,
        candidate: &Candidate,
        config: &Config,
        may_add: bool,
        is_eligible: impl Fn(&Entry) -> bool,
    ) -> Option<Entry<'a>> {
        let inherited = self.with_inherited(subject, &candidate.content, config);
        let contents = [Some(&candidate.content), Some(&inherited).filter(|content| **content != candidate.content)];
        let keys = LazyCell::new(|| {
            candidate.schema.lookup_keys(candidate.is_normalized).iter().map(|key| digest_of(key)).collect::<Vec<_>>()
        });
        let mut passes = contents.into_iter().flatten().flat_map(|content| [(content, false), (content, true)]);
        passes.find_map(|(content, ignores_number)| {
            let eligible = self.state.versions(subject).rev().filter(&is_eligible);
            let versions: Vec<_> = eligible.filter(|entry| has_contract(entry, content, ignores_number)).collect();
            let (same, others): (Vec<_>, Vec<_>) = versions.into_iter().partition(|entry| {
                [&candidate.content.references, &candidate.sent.references].contains(&&entry.version.content.references)
            });
            let found = (!same.is_empty())
                .then(|| by_text(candidate, &same).or_else(|| self.by_key(candidate, &keys, may_add, &same)));
            found.flatten().or_else(|| self.by_expansion(candidate, &others))
        })
    }

    /// Finds an imported schema that cannot be parsed, by its very text.
    pub(super) fn existing_unparsed(
        &self,
        subject: &Subject,
        submission: &Submission,
        is_eligible: impl Fn(&Entry) -> bool,
    ) -> Option<Entry<'a>> {
        let sent = self.as_sent(subject, submission).ok().filter(|_| !submission.edits_tags())?;
        let inherited = self.with_inherited(subject, &sent, &self.config(subject));
        self.state.versions(subject).rev().filter(is_eligible).find(|entry| {
            let stored = &*entry.version.content;
            (*stored == sent || *stored == inherited) && self.cache.fingerprint(self.state, *entry).is_none()
        })
    }

    /// A version in which the client's message indexes would name other messages is another schema. There are two exceptions,
    /// without which a working producer would stop: versions from below level 10, and a normalized descriptor that cannot
    /// get a version of its own, which Confluent's registry finds.
    fn by_key(
        &self,
        candidate: &Candidate,
        keys: &[KeyDigest],
        may_add: bool,
        versions: &[Entry<'a>],
    ) -> Option<Entry<'a>> {
        let Candidate { schema, is_normalized, sent, .. } = candidate;
        let positions = schema.message_positions(*is_normalized);
        let takes_any = *is_normalized && schema.is_descriptor() && !may_add;
        let spelling = LazyCell::new(|| {
            let qualified = (*is_normalized || schema.is_descriptor()).then(|| schema.normalized().ok()).flatten();
            sent.format.spelling(qualified.as_ref().unwrap_or(&sent.text))
        });
        let ranked = versions.iter().filter_map(|&entry| {
            let stored = self.cache.fingerprint(self.state, entry)?;
            let (rank, is_moved) = (keys.iter().position(|key| *key == stored.key)?, stored.positions != positions);
            let is_usable = !is_moved || takes_any || stored.indexes == Some(MessageIndexes::Descriptor);
            is_usable.then(|| ((is_moved, rank, sent.format.spelling(&entry.version.content.text) != *spelling), entry))
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, entry)| entry)
    }

    /// Finds an Avro schema whose references the candidate has written out, as Java's serializers do.
    fn by_expansion(&self, candidate: &Candidate, versions: &[Entry<'a>]) -> Option<Entry<'a>> {
        if versions.is_empty() || !candidate.content.references.is_empty() {
            return None;
        }
        let expanded = candidate.schema.expanded()?;
        versions.iter().copied().take(EXPANSIONS_MAX).find(|&entry| {
            self.cache.parse(self.state, entry).is_ok_and(|parsed| parsed.schema.expanded().as_ref() == Some(&expanded))
        })
    }
}

/// Parses no version. A text that level 9 would have stored keeps its version, however that counts messages.
fn by_text<'a>(candidate: &Candidate, versions: &[Entry<'a>]) -> Option<Entry<'a>> {
    let find = |text: &str, counts_in_text: bool| {
        let has_text = |stored: &Content| stored.text == text && stored.counts_in_text == counts_in_text;
        versions.iter().copied().find(|entry| has_text(&entry.version.content))
    };
    let contents = [(!candidate.is_normalized).then_some(&candidate.sent), Some(&candidate.content)];
    contents.into_iter().flatten().find_map(|content| find(&content.text, content.counts_in_text)).or_else(|| {
        let schema = Some(&candidate.schema).filter(|schema| schema.format() == Format::Protobuf)?;
        find(&schema.level_9_text(candidate.is_normalized)?, false)
    })
}

/// With `ignores_number`, exactly one of the two states the number of the version in its metadata.
fn has_contract(entry: &Entry, wanted: &Content, ignores_number: bool) -> bool {
    let stored = &*entry.version.content;
    let without_number = |content: &Content| {
        let mut metadata = content.metadata.clone().unwrap_or_default();
        metadata.properties.remove(VERSION_PROPERTY);
        metadata
    };
    let has_metadata = || match (ignores_number, stored.property(VERSION_PROPERTY), wanted.property(VERSION_PROPERTY)) {
        (false, ..) => stored.metadata == wanted.metadata,
        (true, Some(_), None) => without_number(stored) == without_number(wanted),
        (true, None, Some(number)) => {
            number.parse() == Ok(entry.number) && without_number(stored) == without_number(wanted)
        }
        (true, ..) => false,
    };
    stored.format == wanted.format && stored.rule_set == wanted.rule_set && has_metadata()
}
