//! The configuration and the mode of a subject or a context.

use chronik_schema::Level;
use serde::{Deserialize, Serialize};

use crate::by_name;
use crate::contract::{Metadata, RuleSet};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Config {
    /// The subject that requests for this one go to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) alias: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) normalize: Option<bool>,
    /// Whether the property `confluent:reserved` is enforced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) validate_fields: Option<bool>,
    /// Whether the names and defaults of a new schema are checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) validate_new_schemas: Option<bool>,
    /// Stored for clients; the registry executes no rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) validate_rules: Option<bool>,
    #[serde(with = "by_name", skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility_level: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility_policy: Option<Policy>,
    /// A property of the metadata. Only versions with the same value of it are compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility_group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) default_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) override_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) default_rule_set: Option<RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) override_rule_set: Option<RuleSet>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Policy {
    Strict,
    Lenient,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Mode {
    #[default]
    #[serde(rename = "READWRITE")]
    ReadWrite,
    #[serde(rename = "READONLY")]
    ReadOnly,
    /// Read-only, whatever the modes of the subjects are.
    #[serde(rename = "READONLY_OVERRIDE")]
    ReadOnlyOverride,
    /// Registrations bring their ids and versions, and are not compared.
    #[serde(rename = "IMPORT")]
    Import,
}

impl Config {
    /// Fills the values that are not set from a wider scope. An alias is not inherited.
    pub(crate) fn or(self, wider: &Self) -> Self {
        let wider = wider.clone();
        Self {
            alias: self.alias,
            normalize: self.normalize.or(wider.normalize),
            validate_fields: self.validate_fields.or(wider.validate_fields),
            validate_new_schemas: self.validate_new_schemas.or(wider.validate_new_schemas),
            validate_rules: self.validate_rules.or(wider.validate_rules),
            compatibility_level: self.compatibility_level.or(wider.compatibility_level),
            compatibility_policy: self.compatibility_policy.or(wider.compatibility_policy),
            compatibility_group: self.compatibility_group.or(wider.compatibility_group),
            default_metadata: self.default_metadata.or(wider.default_metadata),
            override_metadata: self.override_metadata.or(wider.override_metadata),
            default_rule_set: self.default_rule_set.or(wider.default_rule_set),
            override_rule_set: self.override_rule_set.or(wider.override_rule_set),
        }
    }

    pub(crate) fn level(&self) -> Level {
        self.compatibility_level.unwrap_or_default()
    }
}
