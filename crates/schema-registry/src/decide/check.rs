//! Compares a schema with the versions of its subject.

use chronik_schema::{CompatibilityCheck, Schema, TooComplex};

use super::{Decider, Submission};
use crate::content::Content;
use crate::contract::Metadata;
use crate::error::ApiError;
use crate::settings::{Config, Policy};
use crate::state::Entry;
use crate::subject::Subject;

/// The part of the old schema that a refusal quotes.
const QUOTED_BYTES_MAX: usize = 10 << 10;

impl Decider<'_> {
    /// Returns the messages that a registration would be refused with. With `only`, no other version is compared.
    pub(crate) fn test(
        &self,
        subject: &Subject,
        submission: &Submission,
        normalize: bool,
        only: Option<Entry>,
    ) -> Result<Vec<String>, ApiError> {
        let config = self.config(subject);
        let candidate = self.candidate(subject, submission, &config, normalize)?;
        let content = self.with_inherited(subject, &self.storable(&candidate)?, &config);
        if let Some(flaw) = candidate.flaw {
            return Err(flaw);
        }
        match only {
            Some(entry) => self.objections(&candidate.schema, &content, &config, &mut [entry].into_iter()),
            None => self.objections(&candidate.schema, &content, &config, &mut self.state.live_versions(subject).rev()),
        }
    }

    /// Returns Confluent's verbose messages for the newest of `versions` that the schema may not follow.
    pub(super) fn objections(
        &self,
        schema: &Schema,
        content: &Content,
        config: &Config,
        versions: &mut dyn Iterator<Item = Entry<'_>>,
    ) -> Result<Vec<String>, ApiError> {
        let (level, validates_fields) = (config.level(), config.validate_fields == Some(true));
        let mut versions = versions.peekable();
        let latest = versions.peek().map(|entry| &*entry.version.content);
        let mut messages = if validates_fields { reserved_names(schema, content, latest) } else { Vec::new() };
        let group = config.compatibility_group.as_deref();
        let in_group =
            |entry: &Entry| group.is_none_or(|key| entry.version.content.property(key) == content.property(key));
        let mut check = CompatibilityCheck::new(schema, level, config.compatibility_policy == Some(Policy::Lenient));
        for entry in versions.filter(in_group).take(level.versions_compared()) {
            let old = match self.cache.parse(self.state, entry) {
                Ok(old) => old,
                Err(error) => {
                    let description = format!("The old schema cannot be compared. {}", error.message);
                    messages.push(format!("{{errorType:'OLD_SCHEMA_UNREADABLE', description:'{description}'}}"));
                    messages.push(format!("{{oldSchemaVersion: {}}}", entry.number));
                    break;
                }
            };
            match check.count_parsing(old.bytes).and_then(|()| check.against(&old.schema)) {
                Ok(reasons) if reasons.is_empty() => continue,
                Ok(reasons) => messages.extend(reasons.iter().map(ToString::to_string)),
                Err(TooComplex) => messages.push(format!("{{errorType:'TOO_COMPLEX', description:'{TooComplex}'}}")),
            }
            let text = &entry.version.content.text;
            let quoted = &text[..text.floor_char_boundary(QUOTED_BYTES_MAX)];
            messages.push(format!("{{oldSchemaVersion: {}}}", entry.number));
            messages.push(format!("{{oldSchema: '{quoted}{}'}}", if quoted.len() < text.len() { "..." } else { "" }));
            break;
        }
        if !messages.is_empty() {
            messages.push(format!("{{validateFields: '{validates_fields}', compatibility: '{level}'}}"));
        }
        Ok(messages)
    }
}

/// A reserved name stays reserved, and no field may have it.
fn reserved_names(schema: &Schema, content: &Content, latest: Option<&Content>) -> Vec<String> {
    let reserved = content.metadata.as_deref().map(Metadata::reserved_names).unwrap_or_default();
    let before = latest.and_then(|latest| latest.metadata.as_deref()).map(Metadata::reserved_names).unwrap_or_default();
    let released =
        before.difference(&reserved).map(|name| format!("The new schema no longer reserves the name {name}."));
    let used = reserved.iter().filter(|name| schema.has_top_level_field(name));
    released.chain(used.map(|name| format!("The new schema has a field with the reserved name {name}."))).collect()
}
