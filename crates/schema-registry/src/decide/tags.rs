//! Registers a version again, with other tags, metadata or rules.

use chronik_schema::EntityTags;
use serde::Deserialize;

use super::register::Registration;
use super::{Decider, Submission};
use crate::contract::{Metadata, RuleSet, VERSION_PROPERTY, or_default};
use crate::error::{ApiError, Code};
use crate::state::{Entry, Wanted};

/// The body of `POST …/tags`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Tagging {
    /// 0 for none. Otherwise it must be the next version.
    #[serde(deserialize_with = "or_default")]
    new_version: i32,
    #[serde(deserialize_with = "or_default")]
    tags_to_add: Vec<EntityTags>,
    #[serde(deserialize_with = "or_default")]
    tags_to_remove: Vec<EntityTags>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
    /// These two change the rules of the version before the new one.
    rules_to_merge: Option<RuleSet>,
    rules_to_remove: Option<Vec<String>>,
}

impl Decider<'_> {
    pub(crate) fn tag(&self, entry: Entry, tagging: Tagging) -> Result<Registration, ApiError> {
        let (content, rule_set) = (&entry.version.content, self.rules_after(entry, &tagging)?);
        let mut metadata = tagging.metadata.or_else(|| content.metadata.as_deref().cloned());
        // The number of the old version does not hold for the new one.
        metadata.iter_mut().for_each(|metadata| _ = metadata.properties.remove(VERSION_PROPERTY));
        let submission = Submission {
            schema: Some(content.text.clone()),
            schema_type: Some(content.format.name().to_owned()),
            references: content.references.clone(),
            metadata,
            rule_set,
            version: if tagging.new_version == 0 { -1 } else { tagging.new_version },
            message_indexes: content.stated_indexes(),
            schema_tags_to_add: tagging.tags_to_add,
            schema_tags_to_remove: tagging.tags_to_remove,
            ..Submission::default()
        };
        self.register(entry.subject, &submission, false, false)
    }

    fn rules_after(&self, entry: Entry, tagging: &Tagging) -> Result<Option<RuleSet>, ApiError> {
        if tagging.rules_to_merge.is_none() && tagging.rules_to_remove.is_none() {
            return Ok(tagging.rule_set.clone());
        }
        if tagging.rule_set.is_some() {
            return Err(Code::InvalidRuleSet.because("Send either ruleSet, or rulesToMerge and rulesToRemove."));
        }
        tagging.rules_to_merge.iter().try_for_each(RuleSet::check)?;
        let wanted = if tagging.new_version > 0 { Wanted::Number(tagging.new_version - 1) } else { Wanted::Latest };
        let before = self.state.find(entry.subject, wanted, false).ok();
        let before = before.and_then(|before| before.version.content.rule_set.as_deref());
        let mut merged = RuleSet::merge([before, tagging.rules_to_merge.as_ref(), None]);
        merged.iter_mut().for_each(|rules| rules.remove(tagging.rules_to_remove.as_deref().unwrap_or_default()));
        Ok(merged)
    }
}
