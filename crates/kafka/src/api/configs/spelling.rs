//! Spells config values as Kafka does, which describes the parsed value: `TRUE` as `true`, `.50` as `0.5`, `a, b` as `a,b`.

use chronik_state::metadata::configs::{ConfigDescription, ConfigSource, ConfigType};
use rustc_hash::FxHashSet;

/// Rewrites the value, and the synonym that a topic, group or subscription sets itself. Kafka leaves those of brokers as given.
pub(super) fn spell_as_kafka(config: &mut ConfigDescription) {
    use ConfigSource::{DynamicClientMetrics, DynamicGroup, DynamicTopic};
    let own = config
        .synonyms
        .iter_mut()
        .filter(|synonym| matches!(synonym.source, DynamicTopic | DynamicGroup | DynamicClientMetrics));
    for value in config.value.iter_mut().chain(own.map(|synonym| &mut synonym.value)) {
        if let Some(spelled) = spelled(config.config_type, value.trim()) {
            *value = spelled;
        }
    }
}

/// Returns none if `value` is not of its type.
fn spelled(config_type: ConfigType, value: &str) -> Option<String> {
    Some(match config_type {
        ConfigType::Boolean => value.to_ascii_lowercase(),
        ConfigType::String => value.to_owned(),
        ConfigType::Short | ConfigType::Int | ConfigType::Long => value.parse::<i64>().ok()?.to_string(),
        ConfigType::Double => java_double(value.parse().ok()?)?,
        ConfigType::List => {
            let mut seen = FxHashSet::default();
            value.split(',').map(str::trim).filter(|item| seen.insert(*item)).collect::<Vec<_>>().join(",")
        }
    })
}

/// Formats a finite number as Java's `Double.toString` does.
fn java_double(number: f64) -> Option<String> {
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return Some(format!("{number:?}"));
    }
    let scientific = format!("{number:E}");
    let (digits, exponent) = scientific.split_once('E')?;
    Some(format!("{digits}{}E{exponent}", if digits.contains('.') { "" } else { ".0" }))
}
