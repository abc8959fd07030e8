//! Configs of topics: what they are, and where each value comes from.

use std::collections::BTreeMap;

use chronik_client::messages::describe_configs_response::DescribeConfigsResourceResult;
use chronik_client::{Cluster, To};
use chronik_state::metadata::configs::TOPIC_CONFIGS;
use chronik_units::text::escaped;

use crate::configs::{DESCRIBE, TOPIC, request};
use crate::{OperationError, refusal};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub name: String,
    /// None for a secret.
    pub value: Option<String>,
    pub source: Source,
    /// The value without the topic's own. Only [`explain`] returns it.
    pub default: Option<String>,
    pub is_read_only: bool,
    /// Only [`explain`] returns it.
    pub documentation: Option<String>,
}

/// The layer that a value comes from (Kafka's `ConfigSource`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    Topic,
    Broker,
    Default,
    Unknown,
}

impl Source {
    fn of(code: i8) -> Source {
        match code {
            1 => Source::Topic,
            2..=4 => Source::Broker,
            5 => Source::Default,
            _ => Source::Unknown,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Source::Topic => "topic",
            Source::Broker => "broker",
            Source::Default => "default",
            Source::Unknown => "unknown",
        }
    }
}

/// The configs of each topic, by one request. `names` limits them; topics that a broker refuses are missing.
pub async fn describe<'a>(
    cluster: &Cluster,
    topics: impl Iterator<Item = &'a str>,
    names: Option<&[String]>,
) -> Result<BTreeMap<String, Vec<Config>>, OperationError> {
    let keys = names.map(|names| Vec::from_iter(names.iter().map(String::as_str)));
    let request = request(TOPIC, topics, keys.as_deref());
    let response = cluster.ask(To::Any, &request, DESCRIBE, |_| 0).await?;
    let described = response.results.iter().filter(|result| result.error_code == 0).map(|result| {
        let mut configs: Vec<Config> = result.configs.iter().map(config_of).collect();
        configs.sort_by(|a, b| a.name.cmp(&b.name));
        (result.resource_name.to_string(), configs)
    });
    Ok(described.collect())
}

/// Returns all configs of a topic, by name, with their defaults and documentation.
pub async fn explain(cluster: &Cluster, topic: &str) -> Result<Vec<Config>, OperationError> {
    let mut request = request(TOPIC, [topic], None);
    (request.include_synonyms, request.include_documentation) = (true, true);
    let result = cluster.ask(To::Any, &request, DESCRIBE, |_| 0).await?.results.pop().unwrap_or_default();
    if result.error_code != 0 {
        let what = format!("the configs of topic `{}` cannot be read", escaped(topic));
        return Err(refusal(what, result.error_code, result.error_message.as_deref()));
    }
    let mut configs: Vec<Config> = result.configs.iter().map(config_of).collect();
    configs.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(configs)
}

fn config_of(config: &DescribeConfigsResourceResult) -> Config {
    let value = config.value.as_ref().filter(|_| !config.is_sensitive).map(ToString::to_string);
    let source = Source::of(config.config_source);
    let default = if source == Source::Topic { inherited(config) } else { value.clone() };
    let documentation = config.documentation.as_deref().filter(|text| !text.is_empty()).map(str::to_owned);
    Config { name: config.name.to_string(), value, source, default, is_read_only: config.read_only, documentation }
}

/// Returns the value of the first synonym below the topic, in the unit of the topic's config.
fn inherited(config: &DescribeConfigsResourceResult) -> Option<String> {
    let Some(synonym) = config.synonyms.iter().find(|synonym| Source::of(synonym.source) != Source::Topic) else {
        let known = TOPIC_CONFIGS.iter().find(|known| known.name == config.name.as_str())?;
        return known.default.map(str::to_owned);
    };
    let value = synonym.value.as_deref()?;
    let unit_ms = match synonym.name.rsplit('.').next() {
        Some("hours") => 3_600_000,
        Some("minutes") => 60_000,
        _ => return Some(value.to_owned()),
    };
    value.parse::<i64>().ok().map(|count| count.saturating_mul(unit_ms).max(-1).to_string())
}
