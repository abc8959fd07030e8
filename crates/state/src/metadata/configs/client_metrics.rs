//! Client metrics subscriptions (KIP-714): their configs, and which metrics they request from a client.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::{ConfigDescription, ConfigMap, ConfigSource, ConfigSynonym, ConfigType, Rule, check_lengths, items_of};
use crate::metadata::MetadataError;

const INTERVAL: &str = "interval.ms";
const MATCH: &str = "match";
const METRICS: &str = "metrics";
const ALL_METRICS: &str = "*";
const INTERVAL_MS_DEFAULT: i32 = 300_000;
const INTERVALS_MS: RangeInclusive<i32> = 100..=3_600_000;

/// Name, type, default and documentation, by ascending name.
const KEYS: [(&str, ConfigType, &str, &str); 3] = [
    (INTERVAL, ConfigType::Int, "300000", "Interval at which clients push their metrics."),
    (MATCH, ConfigType::List, "", "Conditions of the form selector=pattern. A client has to meet all of them."),
    (METRICS, ConfigType::List, "", "Prefixes of the names of the requested metrics, or * for all metrics."),
];

/// The properties of a client that `match` can select.
#[derive(Debug, Clone, Copy, Default)]
pub struct TelemetryClient<'a> {
    /// `client_instance_id`, in Kafka's Base64 form.
    pub instance_id: &'a str,
    /// `client_id`
    pub id: &'a str,
    /// `client_software_name`
    pub software_name: &'a str,
    /// `client_software_version`
    pub software_version: &'a str,
    /// `client_source_address`
    pub source_address: &'a str,
    /// `client_source_port`
    pub source_port: &'a str,
}

/// The union of all subscriptions that match a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestedMetrics<'a> {
    /// Prefixes of metric names. If empty, the client pushes nothing and asks again after the interval.
    pub prefixes: BTreeSet<&'a str>,
    /// The shortest interval of these subscriptions, and at most the default, as in Kafka.
    pub interval_ms: i32,
}

impl TelemetryClient<'_> {
    /// Returns the metrics that `subscriptions` request from this client. `matches` takes a pattern and a value.
    pub fn requested<'a>(
        &self,
        subscriptions: impl Iterator<Item = &'a ConfigMap>,
        matches: fn(&str, &str) -> bool,
    ) -> RequestedMetrics<'a> {
        let mut requested = RequestedMetrics { prefixes: BTreeSet::new(), interval_ms: INTERVAL_MS_DEFAULT };
        for configs in subscriptions {
            if list(configs, MATCH)
                .all(|condition| self.select(condition).is_some_and(|(pattern, value)| matches(pattern, value)))
            {
                requested.prefixes.extend(list(configs, METRICS));
                requested.interval_ms = requested.interval_ms.min(interval_ms(configs));
            }
        }
        if requested.prefixes.contains(ALL_METRICS) {
            requested.prefixes = BTreeSet::from([ALL_METRICS]);
        }
        requested
    }

    /// Returns the pattern of a condition and the property that it selects, or `None` if the condition is malformed.
    fn select<'a>(&self, condition: &'a str) -> Option<(&'a str, &str)> {
        let (selector, pattern) =
            condition.split_once('=').filter(|(_, rest)| !rest.is_empty() && !rest.contains('='))?;
        let value = match selector.trim() {
            "client_instance_id" => self.instance_id,
            "client_id" => self.id,
            "client_software_name" => self.software_name,
            "client_software_version" => self.software_version,
            "client_source_address" => self.source_address,
            "client_source_port" => self.source_port,
            _ => return None,
        };
        Some((pattern.trim(), value))
    }
}

/// Returns all configs of a subscription by ascending name.
pub fn describe_client_metrics(configs: &ConfigMap) -> Vec<ConfigDescription> {
    let describe = |(name, config_type, default, documentation): (&'static str, _, &str, _)| {
        let source = ConfigSource::DynamicClientMetrics;
        let own = configs.get(name).map(|value| items_of(value).collect::<Vec<_>>().join(","));
        ConfigDescription {
            name,
            value: Some(own.as_deref().unwrap_or(default).into()),
            source: if own.is_some() { source } else { ConfigSource::Default },
            synonyms: own.map(|value| ConfigSynonym { name, value, source }).into_iter().collect(),
            config_type,
            documentation,
            read_only: false,
            sensitive: false,
        }
    };
    KEYS.map(describe).into()
}

/// Checks the configs that a subscription is to have. The error codes are Kafka's.
pub(crate) fn validate_client_metrics(configs: &ConfigMap) -> Result<(), MetadataError> {
    check_lengths(configs).map_err(MetadataError::InvalidConfig)?;
    for (name, value) in configs {
        let unknown = || MetadataError::InvalidRequest(format!("Unknown client metrics configuration: {name}"));
        Rule::Any
            .check(name, client_metrics_type(name).ok_or_else(unknown)?, value)
            .map_err(MetadataError::InvalidConfig)?;
    }
    let interval_ms = interval_ms(configs);
    if !INTERVALS_MS.contains(&interval_ms) {
        let text =
            format!("Invalid value {interval_ms} for {INTERVAL}, interval must be between 100 and 3600000 (1 hour)");
        return Err(MetadataError::InvalidRequest(text));
    }
    validate_client_match(configs.get(MATCH).map_or("", String::as_str), |_| true)
}

/// Checks the value of `match`. This crate has no regular expressions, so the broker supplies `is_pattern`.
pub fn validate_client_match(conditions: &str, is_pattern: fn(&str) -> bool) -> Result<(), MetadataError> {
    // One condition for each selector also bounds the number of patterns that a request compiles.
    let mut selectors = BTreeSet::new();
    for condition in items_of(conditions) {
        let is_repeated = !selectors.insert(condition.split('=').next().map(str::trim));
        if is_repeated || !TelemetryClient::default().select(condition).is_some_and(|(pattern, _)| is_pattern(pattern))
        {
            return Err(MetadataError::InvalidConfig(format!("Illegal client matching pattern: {condition:.1000}")));
        }
    }
    Ok(())
}

fn client_metrics_type(name: &str) -> Option<ConfigType> {
    KEYS.iter().find(|(known, ..)| *known == name).map(|(_, config_type, ..)| *config_type)
}

fn list<'a>(configs: &'a ConfigMap, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    items_of(configs.get(name).map_or("", String::as_str))
}

fn interval_ms(configs: &ConfigMap) -> i32 {
    configs.get(INTERVAL).and_then(|value| value.trim().parse().ok()).unwrap_or(INTERVAL_MS_DEFAULT)
}
