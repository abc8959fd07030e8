//! Spells config values as Kafka does, which describes the parsed value: `TRUE` as `true`, `.50` as `0.5`, `a, b` as `a,b`.

use chronik_state::metadata::configs::{ConfigDescription, ConfigSource, ConfigSynonym, ConfigType};
use rustc_hash::FxHashSet;

/// Broker configs whose default is null in Kafka, and empty here.
const NULL_BY_DEFAULT: [&str; 4] =
    ["sasl.kerberos.service.name", "ssl.engine.factory.class", "ssl.provider", "ssl.secure.random.implementation"];
/// Broker configs whose default is empty in Kafka, and that have none here.
const EMPTY_BY_DEFAULT: [&str; 2] = ["authorizer.class.name", "max.connections.per.ip.overrides"];
/// Topic configs for which Kafka lists no default among the synonyms. Most of these defaults are in hours.
const WITHOUT_DEFAULT_SYNONYM: [&str; 4] = ["flush.ms", "retention.ms", "segment.jitter.ms", "segment.ms"];
/// Kafka's `ConfigType.CLASS`.
const CLASS: i8 = 8;

/// Returns the type that Kafka reports. A node keeps the name of a Java class as text.
pub(super) fn type_code(name: &str, config_type: ConfigType) -> i8 {
    if name.ends_with(".class") { CLASS } else { config_type.code() }
}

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
    spell_default(config);
}

fn spell_default(config: &mut ConfigDescription) {
    let (name, source) = (config.name, ConfigSource::Default);
    if NULL_BY_DEFAULT.contains(&name) || WITHOUT_DEFAULT_SYNONYM.contains(&name) {
        config.synonyms.retain(|synonym| synonym.source != source);
    }
    if NULL_BY_DEFAULT.contains(&name) && config.source == source {
        config.value = None;
    }
    if EMPTY_BY_DEFAULT.contains(&name) {
        config.value.get_or_insert_default();
        config.synonyms.push(ConfigSynonym { name, value: String::new(), source });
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
