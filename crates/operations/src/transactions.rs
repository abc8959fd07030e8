//! Transactions as their coordinators know them (KIP-664).

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use chronik_client::{Cluster, ErrorCode, To, Topics, Versions, message};
use chronik_state::metadata::topic_name::TRANSACTION_STATE;
use chronik_units::text::escaped;
use futures_util::future::join_all;

use crate::partitions::PartitionId;
use crate::patterns::Patterns;
use crate::{OperationError, Subject, refusal};

const VERSIONS: Versions = Versions::new(0, 0);
/// An id for the question whether the user may describe ids in general.
const ANY_ID: &str = "chronik-server-access-check";

/// The last transaction of a transactional id.
#[derive(Clone, Debug, Default)]
pub struct Transaction {
    pub id: String,
    pub coordinator: i32,
    pub state: String,
    pub producer_id: i64,
    /// The fields from here on are known only after [`describe`].
    pub producer_epoch: i16,
    pub timeout_ms: i32,
    pub start_ms: i64,
    pub partitions: BTreeSet<PartitionId>,
}

pub struct Catalogue {
    pub transactions: BTreeMap<String, Transaction>,
    /// The reason why transactional ids may be missing.
    pub gap: Option<OperationError>,
}

impl Catalogue {
    /// Asks all brokers at the same time.
    pub async fn load(cluster: &Cluster) -> Result<Catalogue, OperationError> {
        let (brokers, before) = coordinators(cluster).await?;
        // A broker that hangs leaves time for the transactions of the others.
        let hasty = cluster.with_total_timeout(cluster.time_left() * 3 / 4);
        let request = message!(ListTransactionsRequest {});
        let asked =
            brokers.iter().map(|id| hasty.ask(To::Broker(*id), &request, VERSIONS, |response| response.error_code));
        let mut catalogue = Catalogue { transactions: BTreeMap::new(), gap: None };
        for (&coordinator, answer) in brokers.iter().zip(join_all(asked).await) {
            match answer {
                Err(error) => catalogue.gap = Some(error.into()),
                Ok(response) if response.error_code != 0 => {
                    let what = format!("broker {coordinator} does not list its transactions");
                    return Err(refusal(what, response.error_code, None));
                }
                Ok(response) => catalogue.transactions.extend(response.transaction_states.iter().map(|found| {
                    let (id, state) = (found.transactional_id.to_string(), found.transaction_state.to_string());
                    (
                        id.clone(),
                        Transaction {
                            id,
                            coordinator,
                            state,
                            producer_id: found.producer_id,
                            ..Transaction::default()
                        },
                    )
                })),
            }
        }
        let is_led = before.iter().all(|(leader, _)| leader.is_some_and(|id| brokers.contains(&id)));
        if catalogue.gap.is_none() && (!is_led || coordinators(cluster).await?.1 != before) {
            catalogue.gap = Some(OperationError::NoCoordinator(TRANSACTION_STATE));
        }
        Ok(catalogue)
    }

    /// Returns the transactions that the arguments name. Fails for an argument that names none.
    pub fn select(mut self, given: &[String]) -> Result<(Vec<Transaction>, Option<OperationError>), OperationError> {
        let chosen = Patterns::new(given).choose(self.transactions.keys().cloned(), |_| false);
        let Some(name) = chosen.without_match.first() else {
            return Ok((chosen.names.iter().filter_map(|id| self.transactions.remove(id)).collect(), self.gap));
        };
        Err(self.gap.unwrap_or_else(|| Subject::TransactionalId.unknown(name, Some(self.transactions.keys()))))
    }
}

/// Returns the brokers, and the leader and its epoch for each partition of the coordinators' topic.
async fn coordinators(cluster: &Cluster) -> Result<(Vec<i32>, Vec<(Option<i32>, i32)>), OperationError> {
    let metadata = cluster.metadata(Topics::Named(&[TRANSACTION_STATE])).await?;
    let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
    let leaders = partitions.map(|partition| (partition.leader, partition.leader_epoch)).collect();
    Ok((metadata.brokers.into_keys().collect(), leaders))
}

/// Returns the present details of these transactions, with one request to each coordinator. Expired ids are left out.
pub async fn describe(cluster: &Cluster, listed: &[Transaction]) -> Result<Vec<Transaction>, OperationError> {
    let mut by_coordinator: BTreeMap<i32, Vec<_>> = BTreeMap::new();
    for transaction in listed {
        by_coordinator.entry(transaction.coordinator).or_default().push(transaction.id.as_str().into());
    }
    let mut described = Vec::new();
    for (coordinator, transactional_ids) in by_coordinator {
        let request = message!(DescribeTransactionsRequest { transactional_ids });
        let asked = cluster.ask(To::Broker(coordinator), &request, VERSIONS, |response| {
            response.transaction_states.first().map_or(0, |found| found.error_code)
        });
        for found in asked.await?.transaction_states {
            let id = found.transactional_id.to_string();
            match found.error_code {
                0 => {}
                code if code == ErrorCode::TransactionalIdNotFound.code() => continue,
                code => return Err(refusal(format!("`{}` cannot be described", escaped(&id)), code, None)),
            }
            let partitions = found
                .topics
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.to_string(), *index)));
            described.push(Transaction {
                id,
                coordinator,
                state: found.transaction_state.to_string(),
                producer_id: found.producer_id,
                producer_epoch: found.producer_epoch,
                timeout_ms: found.transaction_timeout_ms,
                start_ms: found.transaction_start_time_ms,
                partitions: partitions.collect(),
            });
        }
    }
    described.sort_by(|one, other| one.id.cmp(&other.id));
    Ok(described)
}

/// Fails if ACLs hide transactional ids or their coordinators. A running transaction would then seem to hang.
pub async fn require_full_view(cluster: &Cluster) -> Result<(), OperationError> {
    let request = message!(DescribeTransactionsRequest { transactional_ids: vec![ANY_ID.into()] });
    let of_id = cluster.ask(To::Any, &request, VERSIONS, |_| 0).await?.transaction_states.pop();
    let of_topic = cluster.metadata(Topics::Named(&[TRANSACTION_STATE])).await?.refused.into_values();
    let denials =
        [ErrorCode::TransactionalIdAuthorizationFailed, ErrorCode::TopicAuthorizationFailed].map(ErrorCode::code);
    let denied = of_topic.chain(of_id.map(|found| found.error_code)).find(|code| denials.contains(code));
    let what = format!(
        "the search for hanging transactions needs Describe on all transactional ids and on {TRANSACTION_STATE}"
    );
    denied.map_or(Ok(()), |code| Err(refusal(what, code, None)))
}
