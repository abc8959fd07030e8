//! `topic create`: one request for all topics, then a wait for their leaders.

use chronik_client::messages::create_topics_response::CreatableTopicResult;
use chronik_client::{Cluster, ErrorCode};
use serde_json::{Value as Json, json};

use super::arguments::CreateArguments;
use super::changes::{self, NewTopic};
use super::words::TopicConfig;
use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::outcome::{self, Outcome};
use crate::text::escaped;
use crate::without_effect;

pub(super) async fn run(
    arguments: &CreateArguments,
    configs: &[TopicConfig],
    cluster: &Cluster,
) -> Result<Exit, Failure> {
    without_effect::warn(true, configs.iter().map(|config| config.name.as_str()));
    let configs = configs.iter().map(|config| (config.name.clone(), config.value.clone())).collect();
    let new = NewTopic { partitions: arguments.partitions, replicas: arguments.replicas, configs };
    let response = changes::create(cluster, &arguments.topics, &new, arguments.dry_run).await?;
    let outcomes: Vec<Outcome> = response.topics.iter().map(|topic| outcome_of(topic, arguments)).collect();
    let is_created = |outcome: &&Outcome| matches!(outcome.result, Ok("created"));
    let created: Vec<String> = outcomes.iter().filter(is_created).map(|outcome| outcome.name.clone()).collect();
    let ready = super::ready::wait(cluster, &created).await;
    let exit = outcome::finish("TOPIC", outcomes, arguments.output.output);
    match ready {
        Ok(()) => Ok(exit),
        Err(failure) => Ok(Failure::from(failure).print()),
    }
}

fn outcome_of(topic: &CreatableTopicResult, arguments: &CreateArguments) -> Outcome {
    let exists = topic.error_code == ErrorCode::TopicAlreadyExists.code();
    let result = match topic.error_code {
        0 if arguments.dry_run => Ok("would be created"),
        0 => Ok("created"),
        _ if exists && arguments.if_not_exists => Ok("exists"),
        code => Err(explain(topic, code)),
    };
    // Brokers before version 5 of the API do not tell.
    let told = |number: i64| if number > 0 { json!(number) } else { Json::Null };
    let details = vec![
        ("PARTITIONS", "partitions", told(topic.num_partitions.into())),
        ("REPLICAS", "replicas", told(topic.replication_factor.into())),
    ];
    Outcome { details, ..Outcome::new(topic.name.as_str(), result) }
}

fn explain(topic: &CreatableTopicResult, code: i16) -> Failure {
    let what = format!("topic `{}` was not created", escaped(&topic.name));
    let mut failure = refusal(what, code, topic.error_message.as_deref());
    let fix = match ErrorCode::from_code(code) {
        Some(ErrorCode::TopicAlreadyExists) => "to accept an existing topic: --if-not-exists",
        Some(ErrorCode::InvalidReplicationFactor) => {
            "--replicas can be at most the number of running brokers that take replicas"
        }
        _ => return failure,
    };
    failure.problem.fix = fix.to_owned();
    failure
}
