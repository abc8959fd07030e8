//! `topic set`: changes configs, and adds partitions.

use std::collections::BTreeMap;

use chronik_client::messages::create_partitions_request::CreatePartitionsTopic;
use chronik_client::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use chronik_client::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use chronik_client::{Cluster, To, Topic, Versions, message};
use chronik_config::{Code, Problem};

use super::arguments::SetArguments;
use super::configs::TOPIC;
use super::tier_cost;
use super::words::TopicConfig;
use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::named_topics::select;
use crate::outcome::{self, Outcome};
use crate::text::escaped;

const ALTER: Versions = Versions::new(0, 1);
const ADD_PARTITIONS: Versions = Versions::new(0, 3);
/// `AlterConfigOp` of Kafka's clients (KIP-339).
const SET: i8 = 0;
const DELETE: i8 = 1;

/// An error code with the broker's words, by topic.
type Answers = BTreeMap<String, (i16, Option<String>)>;

pub(super) async fn run(arguments: &SetArguments, given: Vec<TopicConfig>, cluster: &Cluster) -> Result<Exit, Failure> {
    let (words, topics): (Vec<&String>, Vec<&String>) = arguments.words.iter().partition(|word| word.contains('='));
    let topics: Vec<String> = topics.into_iter().cloned().collect();
    let configs: Vec<TopicConfig> =
        words.into_iter().filter_map(|word| TopicConfig::parse(word)).chain(given).collect();
    check(arguments, &topics, &configs)?;
    let selected = select(cluster, &topics).await?;
    if !selected.missing.is_empty() {
        let outcomes = selected.missing.into_iter().map(|(name, failure)| Outcome::new(name, Err(failure)));
        return Ok(outcome::finish("TOPIC", outcomes.collect(), arguments.output.output));
    }
    let mut answers = Answers::new();
    if !configs.is_empty() || !arguments.unset.is_empty() {
        answers = alter(cluster, &selected.topics, &configs, arguments).await?;
    }
    if let Some(count) = arguments.partitions {
        let is_sound = |topic: &&Topic| answers.get(&topic.name).is_none_or(|(code, _)| *code == 0);
        let topics: Vec<&Topic> = selected.topics.iter().filter(is_sound).collect();
        answers.extend(add_partitions(cluster, &topics, count, arguments.dry_run).await?);
    }
    let outcomes = selected.topics.iter().map(|topic| outcome_of(&topic.name, &answers, arguments.dry_run));
    let mut outcomes: Vec<Outcome> = outcomes.collect();
    if arguments.dry_run && tier_cost::is_enabled_by(&configs) {
        tier_cost::add(cluster, &selected.topics, &mut outcomes).await?;
    }
    Ok(outcome::finish("TOPIC", outcomes, arguments.output.output))
}

fn check(arguments: &SetArguments, topics: &[String], configs: &[TopicConfig]) -> Result<(), Failure> {
    let is_change = !configs.is_empty() || !arguments.unset.is_empty() || arguments.partitions.is_some();
    let what = match (topics, is_change) {
        ([], _) => "no topic is named",
        (_, false) => "no change is named",
        _ => return Ok(()),
    };
    let problem = Problem::error(Code::Argument, what)
        .fix("name topics, then configs: chronik-server topic set orders retention.ms=86400000");
    Err(Failure::new(problem, Exit::Usage))
}

async fn alter(
    cluster: &Cluster,
    topics: &[Topic],
    configs: &[TopicConfig],
    arguments: &SetArguments,
) -> Result<Answers, Failure> {
    let set = configs.iter().map(|config| {
        message!(AlterableConfig {
            name: config.name.as_str().into(),
            config_operation: SET,
            value: Some(config.value.as_str().into()),
        })
    });
    let unset = arguments
        .unset
        .iter()
        .map(|name| message!(AlterableConfig { name: name.as_str().into(), config_operation: DELETE, value: None }));
    let configs: Vec<AlterableConfig> = set.chain(unset).collect();
    let resources = topics.iter().map(|topic| {
        message!(AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: topic.name.as_str().into(),
            configs: configs.clone(),
        })
    });
    let request =
        message!(IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only: arguments.dry_run });
    let code =
        |response: &IncrementalAlterConfigsResponse| response.responses.first().map_or(0, |topic| topic.error_code);
    let response = cluster.ask(To::Controller, &request, ALTER, code).await?;
    let answers = response.responses.into_iter().map(|answer| {
        (answer.resource_name.to_string(), (answer.error_code, answer.error_message.map(|message| message.to_string())))
    });
    Ok(answers.collect())
}

async fn add_partitions(cluster: &Cluster, topics: &[&Topic], count: i32, is_dry: bool) -> Result<Answers, Failure> {
    let wanted = topics
        .iter()
        .map(|topic| message!(CreatePartitionsTopic { name: topic.name.as_str().into(), count, assignments: None }));
    let request = message!(CreatePartitionsRequest {
        topics: wanted.collect(),
        timeout_ms: super::timeout_ms(cluster),
        validate_only: is_dry,
    });
    let code = |response: &CreatePartitionsResponse| response.results.first().map_or(0, |topic| topic.error_code);
    let response = cluster.ask(To::Controller, &request, ADD_PARTITIONS, code).await?;
    let answers = response.results.into_iter().map(|answer| {
        (answer.name.to_string(), (answer.error_code, answer.error_message.map(|message| message.to_string())))
    });
    Ok(answers.collect())
}

fn outcome_of(name: &str, answers: &Answers, is_dry: bool) -> Outcome {
    let result = match answers.get(name) {
        Some((0, _)) if is_dry => Ok("would be changed"),
        Some((0, _)) => Ok("changed"),
        Some((code, message)) => {
            Err(refusal(format!("topic `{}` was not changed", escaped(name)), *code, message.as_deref()))
        }
        None => Err(refusal(format!("topic `{}` was not changed", escaped(name)), -1, None)),
    };
    Outcome::new(name, result)
}
