//! Sends commands to the metadata leader through any node, and changes to another node when one stops answering.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use chronik_client::members::{Action, Cause, MemberCommand, MemberRefusal, MemberReport};
use chronik_client::messages::describe_quorum_request::{PartitionData, TopicData};
use chronik_client::messages::{AlterPartitionReassignmentsRequest, DescribeQuorumRequest};
use chronik_client::{ApiKey, Cluster, ClusterError, ErrorCode, NodeClient, Settings, To, Versions, message};
use chronik_config::{Code, Place, Problem};

use super::nodes::address_text;
use crate::cluster::advice::Advice;
use crate::cluster::speaker::GREET_WITHIN;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::escaped;

const RETRY_AFTER: Duration = Duration::from_millis(100);
/// A node that hangs, or is cut off from the metadata leader, delays a report by this much.
const DESCRIBE_WITHIN: Duration = Duration::from_secs(10);

pub(super) struct MemberClient {
    settings: Settings,
    /// The bootstrap servers and the nodes of the reports. The first is tried next.
    addresses: VecDeque<String>,
    connection: Option<NodeClient>,
    /// From the first report.
    cluster_id: Option<String>,
    advice: Advice,
}

impl MemberClient {
    pub(super) async fn new(cluster: &Cluster, advice: Advice) -> Result<MemberClient, Failure> {
        // With equal timeouts, a node that waits for a metadata leader would be reported as unreachable.
        let request_timeout = cluster.settings().request_timeout + RETRY_AFTER;
        Ok(MemberClient {
            settings: Settings { connect_timeout: GREET_WITHIN, request_timeout, ..cluster.settings().clone() },
            addresses: cluster.settings().bootstrap_servers.iter().cloned().collect(),
            connection: Some(cluster.open(To::Any).await?),
            cluster_id: None,
            advice,
        })
    }

    /// Returns the members and their progress.
    pub(super) async fn describe(&mut self) -> Result<MemberReport, Failure> {
        accepted(self.send(&MemberCommand::default()).await?)
    }

    /// Repeats a command until a metadata leader answers it, or the total timeout ends. The answer may be a refusal.
    pub(super) async fn send(&mut self, command: &MemberCommand) -> Result<MemberReport, Failure> {
        let (began, mut is_any_reached) = (Instant::now(), false);
        loop {
            let time_left = self.settings.total_timeout.saturating_sub(began.elapsed()).max(RETRY_AFTER);
            match tokio::time::timeout(time_left, self.attempt(command)).await.unwrap_or_else(|_| Err(no_leader())) {
                Ok(report) => return Ok(report),
                Err(failure) if !matches!(failure.exit, Exit::Unreachable | Exit::Unhealthy) => return Err(failure),
                Err(failure) => {
                    is_any_reached |= failure.exit == Exit::Unhealthy;
                    if began.elapsed() >= self.settings.total_timeout {
                        return Err(if is_any_reached { no_leader() } else { failure });
                    }
                }
            }
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }

    async fn attempt(&mut self, command: &MemberCommand) -> Result<MemberReport, Failure> {
        let mut node = match self.connection.take() {
            Some(node) => node,
            None => self.connect_to_next().await?,
        };
        let mut report = self.exchange(&mut node, command).await?;
        report.obstacles.iter_mut().for_each(|obstacle| *obstacle = self.advice.complete(obstacle));
        self.connection = Some(node);
        if report.refusal.is_none() {
            self.cluster_id.get_or_insert_with(|| report.cluster_id.clone());
        }
        for address in report.nodes.iter().filter(|node| node.is_up).map(|node| address_text(&node.addresses.kafka)) {
            if !self.addresses.contains(&address) {
                self.addresses.push_back(address);
            }
        }
        Ok(report)
    }

    async fn connect_to_next(&mut self) -> Result<NodeClient, Failure> {
        let address = self.addresses[0].clone();
        self.addresses.rotate_left(1);
        let unreachable = |why: &str| {
            let problem = Problem::error(Code::Unreachable, "no node of the cluster answers")
                .why(escaped(&format!("{address}: {why}")))
                .fix("start the nodes, and run the command again; a committed change continues by itself");
            Failure::new(problem, Exit::Unreachable)
        };
        let connected = NodeClient::connect(&address, &self.settings).await;
        let mut node = connected.map_err(|error| {
            let why = error.to_string();
            let error = ClusterError::NoBroker { tried: vec![(address.clone(), error.into())] };
            // An advertised address may lead to another cluster, which does not know the user.
            let is_given = self.settings.bootstrap_servers.contains(&address);
            if is_given && error.is_locked_out() { error.into() } else { unreachable(&why) }
        })?;
        // From this machine, an advertised address such as localhost:9092 may lead to another cluster.
        let Some(cluster_id) = &self.cluster_id else { return Ok(node) };
        match self.exchange(&mut node, &MemberCommand::default()).await {
            Ok(report) if report.cluster_id == *cluster_id => Ok(node),
            Err(failure) if failure.exit != Exit::Failed => Err(failure),
            _ => Err(unreachable("the server there belongs to another cluster")),
        }
    }

    async fn exchange(&self, node: &mut NodeClient, command: &MemberCommand) -> Result<MemberReport, Failure> {
        let (unknown_tagged_fields, address) = (command.to_fields(), node.address().to_owned());
        let (api, answer) = if command.action() == Action::Describe {
            let partitions = vec![message!(PartitionData { partition_index: 0 })];
            let topics = vec![message!(TopicData { topic_name: "__cluster_metadata".into(), partitions })];
            let request = message!(DescribeQuorumRequest { topics, unknown_tagged_fields });
            node.connection().set_timeout(DESCRIBE_WITHIN.min(self.settings.request_timeout));
            let answer = node.ask(&request, Versions::new(0, 2)).await;
            (ApiKey::DescribeQuorum, answer.map(|answer| (answer.error_code, answer.unknown_tagged_fields)))
        } else {
            let request = message!(AlterPartitionReassignmentsRequest { unknown_tagged_fields });
            node.connection().set_timeout(self.settings.request_timeout);
            let answer = node.ask(&request, Versions::new(0, 0)).await;
            let answer = answer.map(|answer| (answer.error_code, answer.unknown_tagged_fields));
            (ApiKey::AlterPartitionReassignments, answer)
        };
        let (code, fields) = match answer {
            Err(ClusterError::Version { .. }) => return Err(unsupported(&address)),
            answer => answer?,
        };
        let retriable = [ErrorCode::NotController, ErrorCode::RequestTimedOut];
        match MemberReport::from_fields(&fields) {
            Some(report) if cause(&report) == Some(Cause::Unavailable) => Err(no_leader()),
            Some(report) => Ok(report),
            None if code == 0 => Err(unsupported(&address)),
            None if retriable.iter().any(|error| error.code() == code) => Err(no_leader()),
            None => Err(ClusterError::Refused { api, address, code, message: None }.into()),
        }
    }
}

/// Returns the kind of the refusal, if the report is one.
pub(super) fn cause(report: &MemberReport) -> Option<Cause> {
    report.refusal.as_ref().map(MemberRefusal::cause)
}

/// Turns a refusal into the failure of the command.
pub(super) fn accepted(report: MemberReport) -> Result<MemberReport, Failure> {
    let Some(refusal) = &report.refusal else { return Ok(report) };
    let exit = if refusal.cause() == Cause::UnknownNode { Exit::NotFound } else { Exit::Refused };
    Err(Failure::new(problem(refusal), exit))
}

/// Returns a refusal in its three parts, with the partitions that would lose records.
pub(super) fn problem(refusal: &MemberRefusal) -> Problem {
    let places = refusal.partitions.iter().map(|name| Place::Given(format!("partition {}", escaped(name)))).collect();
    let code = if refusal.cause() == Cause::UnknownNode { Code::NoTopic } else { Code::SafetyCheck };
    let problem = Problem { places, ..Problem::error(code, escaped(&refusal.what)) };
    problem.why(escaped(&refusal.why)).fix(escaped(&refusal.fix))
}

fn no_leader() -> Failure {
    let problem = Problem::error(Code::NoLeader, "no metadata leader has answered")
        .why("the metadata leader lists and changes the members, and it needs a majority of the voters")
        .fix(
            "start the nodes that `chronik-server cluster status` shows as down, and run the command again; \
             a committed change continues by itself",
        );
    Failure::new(problem, Exit::Unhealthy)
}

fn unsupported(address: &str) -> Failure {
    let problem = Problem::error(Code::Refused, format!("the broker at {address} does not support this command"))
        .why("it is not Chronik, or it or its metadata leader runs an older version; nothing was changed")
        .fix("upgrade all nodes of a Chronik cluster; with Apache Kafka use `chronik-server cluster move`");
    Failure::new(problem, Exit::Failed)
}
