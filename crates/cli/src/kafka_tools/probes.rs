//! The tools that health checks call. Each succeeds only after a broker has answered.

use std::time::{Duration, Instant};

use chronik_client::messages::describe_quorum_request::{PartitionData, TopicData};
use chronik_client::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use chronik_client::{ClientError, Cluster, ClusterError, NodeClient, Settings, To, Topics, Versions, message};
use chronik_config::{Code, Problem};
use clap::Parser;

use super::bootstrap::{Bootstrap, PAUSE};
use super::comma_separated;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print;

/// List the APIs of each broker
#[derive(Parser)]
pub(super) struct ApiVersionsOptions {
    #[command(flatten)]
    bootstrap: Bootstrap,
}

/// Like Kafka's tool, it names an unreachable broker and succeeds: addresses for the host lead nowhere inside a container.
pub(super) fn api_versions(options: &ApiVersionsOptions) -> Exit {
    options.bootstrap.run(async |cluster| {
        for broker in cluster.metadata(Topics::None).await?.brokers.into_values() {
            let (address, rack) = (broker.address(), broker.rack.as_deref().unwrap_or("null"));
            let apis = apis_of(&address, cluster.settings()).await.unwrap_or_else(|error| format!("ERROR: {error}"));
            print::out(&format!("{address} (id: {} rack: {rack}) -> {apis}\n", broker.id));
        }
        Ok(())
    })
}

async fn apis_of(address: &str, settings: &Settings) -> Result<String, ClientError> {
    let served = NodeClient::connect(address, settings).await?.connection().api_versions().await?;
    let lines = served.into_iter().map(|(api, Versions { min, max })| {
        let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
        format!("\n\t{}({}): {range} [usable: {max}]", api.name(), api.code())
    });
    Ok(format!("({}\n)", comma_separated(lines)))
}

/// Print the id of the cluster
#[derive(Parser)]
#[command(mut_arg("command_config", |option| option.alias("config")))]
pub(super) struct ClusterOptions {
    #[arg(value_name = "ACTION", value_parser = ["cluster-id"])]
    _action: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub(super) fn cluster_id(options: &ClusterOptions) -> Exit {
    options.bootstrap.run(async |cluster| {
        let id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
        print::out(&format!("Cluster ID: {id}\n"));
        Ok(())
    })
}

/// Describe the metadata quorum
#[derive(Parser)]
pub(super) struct QuorumOptions {
    #[arg(value_name = "ACTION", value_parser = ["describe"])]
    _action: String,
    #[arg(long = "status", required = true)]
    _status: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub(super) fn quorum(options: &QuorumOptions) -> Exit {
    options.bootstrap.run(async |cluster| {
        let response = describe_quorum(cluster).await?;
        chronik_operations::check("describe the metadata quorum", quorum_error(&response), None)?;
        let quorum = response.topics.iter().flat_map(|topic| &topic.partitions).find(|quorum| quorum.leader_id >= 0);
        let quorum = quorum.ok_or_else(|| unhealthy("the metadata quorum has no leader".to_owned()))?;
        for (name, value) in [
            ("ClusterId:", cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default()),
            ("LeaderId:", quorum.leader_id.to_string()),
            ("LeaderEpoch:", quorum.leader_epoch.to_string()),
            ("HighWatermark:", quorum.high_watermark.to_string()),
            (
                "CurrentVoters:",
                format!("[{}]", comma_separated(quorum.current_voters.iter().map(|node| node.replica_id))),
            ),
            (
                "CurrentObservers:",
                format!("[{}]", comma_separated(quorum.observers.iter().map(|node| node.replica_id))),
            ),
        ] {
            print::out(&format!("{name:<24}{value}\n"));
        }
        Ok(())
    })
}

async fn describe_quorum(cluster: &Cluster) -> Result<DescribeQuorumResponse, ClusterError> {
    let partitions = vec![message!(PartitionData { partition_index: 0 })];
    let topics = vec![message!(TopicData { topic_name: "__cluster_metadata".into(), partitions })];
    let request = message!(DescribeQuorumRequest { topics });
    cluster.ask(To::Any, &request, Versions::new(0, 2), quorum_error).await
}

fn quorum_error(response: &DescribeQuorumResponse) -> i16 {
    let mut codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    codes.find(|code| *code != 0).unwrap_or(response.error_code)
}

/// Wait until the cluster has a number of brokers
#[derive(Parser)]
#[command(mut_arg("command_config", |option| option.alias("config")))]
pub(super) struct ReadyOptions {
    #[arg(value_name = "ACTION", value_parser = ["kafka-ready"])]
    _action: String,
    brokers: usize,
    timeout_seconds: u32,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

/// `cub kafka-ready` of Confluent's images.
pub(super) fn kafka_ready(options: &ReadyOptions) -> Exit {
    let (began, timeout) = (Instant::now(), Duration::from_secs(options.timeout_seconds.into()));
    options.bootstrap.run_within(Some(timeout), async |cluster| {
        loop {
            let found = live_brokers(cluster).await?;
            if found >= options.brokers {
                return Ok(());
            }
            if began.elapsed() >= timeout {
                return Err(unhealthy(format!("expected {} brokers, but found only {found}", options.brokers)));
            }
            tokio::time::sleep(PAUSE).await;
        }
    })
}

/// A node without a metadata leader keeps listing dead brokers. A user who may not describe the quorum asks each broker.
async fn live_brokers(cluster: &Cluster) -> Result<usize, ClusterError> {
    let brokers = cluster.metadata(Topics::None).await?.brokers;
    if brokers.len() < 2 {
        return Ok(brokers.len());
    }
    let response = describe_quorum(cluster).await?;
    let has_leader = response.topics.iter().flat_map(|topic| &topic.partitions).any(|quorum| quorum.leader_id >= 0);
    if has_leader && quorum_error(&response) == 0 {
        return Ok(brokers.len());
    }
    let mut count = 0;
    for broker in brokers.values() {
        count += usize::from(apis_of(&broker.address(), cluster.settings()).await.is_ok());
    }
    Ok(count)
}

fn unhealthy(what: String) -> Failure {
    let problem = Problem::error(Code::NoLeader, what).fix("look at the cluster: chronik-server cluster status");
    Failure::new(problem, Exit::Unhealthy)
}
