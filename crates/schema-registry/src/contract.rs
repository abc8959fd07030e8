//! The metadata and the rules of a schema. The registry stores and merges them; the serializers execute the rules.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::error::{ApiError, Code};

/// The property in which a version may state its own number.
pub(crate) const VERSION_PROPERTY: &str = "confluent:version";
/// The property that lists names which no field may have.
const RESERVED_PROPERTY: &str = "confluent:reserved";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    #[serde(deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(deserialize_with = "texts", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) properties: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) sensitive: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RuleSet {
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub(crate) migration_rules: Vec<Rule>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub(crate) domain_rules: Vec<Rule>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub(crate) encoding_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) enable_at: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Rule {
    #[serde(deserialize_with = "or_default")]
    pub(crate) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) doc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) mode: Option<String>,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub(crate) executor: Option<String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) tags: BTreeSet<String>,
    #[serde(deserialize_with = "texts", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) params: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expr: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) on_success: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) on_failure: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub(crate) disabled: bool,
}

impl Metadata {
    /// Merges the layers that exist. A later one wins for each key.
    pub(crate) fn merge(layers: [Option<&Self>; 3]) -> Option<Self> {
        layers.into_iter().flatten().cloned().reduce(|mut merged, layer| {
            merged.tags.extend(layer.tags);
            merged.properties.extend(layer.properties);
            merged.sensitive.extend(layer.sensitive);
            merged
        })
    }

    pub(crate) fn reserved_names(&self) -> BTreeSet<&str> {
        let list = self.properties.get(RESERVED_PROPERTY).map_or("", String::as_str);
        list.split(',').map(str::trim).filter(|name| !name.is_empty()).collect()
    }
}

impl RuleSet {
    /// Merges the layers that exist. A later rule replaces an earlier one of the same name.
    pub(crate) fn merge(layers: [Option<&Self>; 3]) -> Option<Self> {
        let merge = |mut rules: Vec<Rule>, later: Vec<Rule>| {
            let names: BTreeSet<_> = later.iter().map(|rule| rule.name.clone()).collect();
            rules.retain(|rule| !names.contains(&rule.name));
            rules.extend(later);
            rules
        };
        layers.into_iter().flatten().cloned().reduce(|merged, layer| Self {
            migration_rules: merge(merged.migration_rules, layer.migration_rules),
            domain_rules: merge(merged.domain_rules, layer.domain_rules),
            encoding_rules: merge(merged.encoding_rules, layer.encoding_rules),
            enable_at: layer.enable_at.or(merged.enable_at),
        })
    }

    pub(crate) fn remove(&mut self, names: &[String]) {
        let names: BTreeSet<_> = names.iter().collect();
        for rules in [&mut self.migration_rules, &mut self.domain_rules, &mut self.encoding_rules] {
            rules.retain(|rule| !names.contains(&rule.name));
        }
    }

    pub(crate) fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.migration_rules.iter().chain(&self.domain_rules).chain(&self.encoding_rules)
    }

    pub(crate) fn check(&self) -> Result<(), ApiError> {
        let mut names = BTreeSet::new();
        for (index, rule) in self.rules().enumerate() {
            let is_migration = index < self.migration_rules.len();
            let modes = if is_migration { ["UPGRADE", "DOWNGRADE", "UPDOWN"] } else { ["WRITE", "READ", "WRITEREAD"] };
            let cause = match () {
                () if rule.name.is_empty() => "has no name".to_owned(),
                () if !names.insert(&rule.name) => "has the name of another rule".to_owned(),
                () if rule.executor.is_none() => "has no type".to_owned(),
                () if rule.mode.as_deref().is_some_and(|mode| !modes.contains(&mode)) => {
                    format!("must have one of the modes {}", modes.join(", "))
                }
                () => continue,
            };
            return Err(Code::InvalidRuleSet.because(format!("The rule '{}' {cause}.", rule.name)));
        }
        Ok(())
    }
}

/// Clients send `null` for an empty collection.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(input: D) -> Result<T, D::Error> {
    Option::deserialize(input).map(Option::unwrap_or_default)
}

/// Takes numbers and booleans for strings, as Confluent's registry does.
fn texts<'de, D: Deserializer<'de>>(input: D) -> Result<BTreeMap<String, String>, D::Error> {
    let values: BTreeMap<String, Value> = or_default(input)?;
    let text = |value: Value| if let Value::String(text) = value { text } else { value.to_string() };
    Ok(values.into_iter().filter(|(_, value)| !value.is_null()).map(|(key, value)| (key, text(value))).collect())
}
