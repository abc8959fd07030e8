//! The content that an id stands for, and a version of a subject.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_schema::{Format, Guid, MessageIndexes};
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::contract::{Metadata, RuleSet};
use crate::error::ApiError;
use crate::subject::Subject;

/// Versions with equal content share an id within their context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) format: Format,
    pub(crate) text: String,
    /// Records count Protobuf messages in the text, and the descriptor has them at other positions. Needs level 10.
    pub(crate) counts_in_text: bool,
    pub(crate) references: Vec<Reference>,
    pub(crate) metadata: Option<Box<Metadata>>,
    pub(crate) rule_set: Option<Box<RuleSet>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    /// As the client wrote it. Without a context, it is in the context of the schema that refers to it.
    pub(crate) subject: String,
    pub(crate) version: i32,
}

/// The value of a version's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) id: i32,
    pub(crate) guid: Guid,
    pub(crate) content: Arc<Content>,
    pub(crate) created_ms: i64,
    /// Set if this version alone was deleted. The deletion of a whole subject has its own record.
    pub(crate) is_deleted: bool,
}

/// A subject and the number of a version.
pub(crate) type VersionKey = (Subject, i32);

impl Content {
    /// Returns the MD5 from which Confluent's registry makes the GUID, so that a schema has the same GUID in both.
    /// Different contents can have the same digest.
    pub(crate) fn digest(&self) -> Guid {
        let mut hash = Md5::new_with_prefix(&self.text);
        for Reference { name, subject, version } in &self.references {
            [name.as_bytes(), subject.as_bytes(), &version.to_be_bytes()].iter().for_each(|part| hash.update(part));
        }
        if let Some(metadata) = &self.metadata {
            hash.update([1]);
            let tags = metadata.tags.iter().flat_map(|(path, tags)| [path].into_iter().chain(tags));
            tags.chain(pairs(&metadata.properties)).chain(&metadata.sensitive).for_each(|text| hash.update(text));
        }
        if let Some(rule_set) = &self.rule_set {
            hash.update([1]);
            for rule in rule_set.rules() {
                let head = [&rule.doc, &rule.kind, &rule.mode, &rule.executor].into_iter().flatten();
                let tail = [&rule.expr, &rule.on_success, &rule.on_failure].into_iter().flatten();
                let texts =
                    [&rule.name].into_iter().chain(head).chain(&rule.tags).chain(pairs(&rule.params)).chain(tail);
                texts.for_each(|text| hash.update(text));
                hash.update(if rule.disabled { "\x01" } else { "" });
            }
            hash.update(rule_set.enable_at.as_deref().unwrap_or_default());
        }
        Guid(hash.finalize().into())
    }

    pub(crate) fn message_indexes(&self) -> MessageIndexes {
        if self.counts_in_text { MessageIndexes::Text } else { MessageIndexes::Descriptor }
    }

    /// Returns [`Content::message_indexes`] if it can make a difference, as far as that shows without parsing.
    pub(crate) fn stated_indexes(&self) -> Option<MessageIndexes> {
        let precedes_message =
            |word: &str| self.text.split_once(word).is_some_and(|(_, rest)| rest.contains("  message "));
        let may_differ =
            || self.format == Format::Protobuf && (precedes_message("  map<") || precedes_message(" group "));
        (self.counts_in_text || may_differ()).then(|| self.message_indexes())
    }

    pub(crate) fn property(&self, key: &str) -> Option<&str> {
        self.metadata.as_ref()?.properties.get(key).map(String::as_str)
    }
}

impl Reference {
    /// Returns the version that this reference of a schema in `context` names.
    pub(crate) fn target(&self, context: &str) -> Result<VersionKey, ApiError> {
        Ok((Subject::parse_in(context, &self.subject)?, self.version))
    }
}

fn pairs(map: &BTreeMap<String, String>) -> impl Iterator<Item = &String> {
    map.iter().flat_map(|(key, value)| [key, value])
}
