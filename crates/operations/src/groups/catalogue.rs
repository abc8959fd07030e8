//! All groups of a cluster: each broker lists those that it coordinates.

use std::collections::BTreeMap;

use chronik_client::messages::{DescribeGroupsRequest, ListGroupsRequest};
use chronik_client::{Cluster, ClusterError, ErrorCode, Metadata, To, Topics, Versions, message};
use chronik_units::text::escaped;
use tokio::task::JoinSet;

use crate::patterns::{Patterns, SUGGESTIONS_MAX, is_pattern};
use crate::{OperationError, Subject};

/// The leaders of its partitions are the coordinators.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The warning for [`Catalogue::lacks_coordinator`].
pub const NO_COORDINATOR: &str = "groups may be missing: a partition of __consumer_offsets has no leader";

/// States came with version 4, types with version 5.
const LIST: Versions = Versions::new(0, 5);

/// A group as its coordinator lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub name: String,
    /// Broker id.
    pub coordinator: i32,
    /// `consumer` for consumers, `connect` for workers of Kafka Connect.
    pub protocol_type: String,
    /// Empty where the broker is too old to tell.
    pub state: String,
    /// `classic`, `consumer`, `share` or `streams`; empty where the broker is too old to tell.
    pub kind: String,
}

pub struct Catalogue {
    pub groups: BTreeMap<String, Listed>,
    /// Brokers that did not answer: their groups are missing.
    pub silent: Vec<(i32, ClusterError)>,
    /// Some groups have no coordinator that could list them.
    pub lacks_coordinator: bool,
}

/// The groups that arguments name, and an error for each argument that names none.
pub struct Selected {
    pub groups: Vec<Listed>,
    pub missing: Vec<(String, OperationError)>,
}

impl Catalogue {
    /// One request to each broker, all at the same time.
    pub async fn load(cluster: &Cluster) -> Result<Catalogue, OperationError> {
        Catalogue::of_brokers(cluster, &cluster.metadata(Topics::Named(&[OFFSETS_TOPIC])).await?).await
    }

    /// Returns whether every coordinator has listed its groups.
    pub fn is_complete(&self) -> bool {
        self.silent.is_empty() && !self.lacks_coordinator
    }

    /// As [`Catalogue::load`], with the brokers and coordinators of `metadata`.
    pub async fn of_brokers(cluster: &Cluster, metadata: &Metadata) -> Result<Catalogue, OperationError> {
        let offsets = metadata.topics.get(OFFSETS_TOPIC);
        let lacks_coordinator =
            offsets.is_some_and(|topic| topic.partitions.iter().any(|found| found.leader.is_none()));
        let mut questions = JoinSet::new();
        for id in metadata.brokers.keys().copied() {
            // A broker that hangs leaves time for the groups of the others.
            let cluster = cluster.with_total_timeout(cluster.time_left() * 3 / 4);
            questions.spawn(async move {
                let request = message!(ListGroupsRequest {});
                (id, cluster.ask(To::Broker(id), &request, LIST, |response| response.error_code).await)
            });
        }
        let mut catalogue = Catalogue { groups: BTreeMap::new(), silent: Vec::new(), lacks_coordinator };
        for (coordinator, answer) in questions.join_all().await {
            let response = match answer {
                Ok(response) if response.error_code == 0 => response,
                Ok(response) => {
                    let what = format!("broker {coordinator} does not list its groups");
                    return Err(crate::refusal(what, response.error_code, None));
                }
                Err(error) => {
                    catalogue.silent.push((coordinator, error));
                    continue;
                }
            };
            catalogue.lacks_coordinator |= chronik_client::has_offline_coordinators(&response.unknown_tagged_fields);
            catalogue.groups.extend(response.groups.iter().map(|group| {
                let listed = Listed {
                    name: group.group_id.to_string(),
                    coordinator,
                    protocol_type: group.protocol_type.to_string(),
                    state: group.group_state.to_string(),
                    kind: group.group_type.to_lowercase(),
                };
                (listed.name.clone(), listed)
            }));
        }
        Ok(catalogue)
    }

    pub fn select(&self, given: &[String]) -> Selected {
        let chosen = Patterns::new(given).choose(self.groups.keys().cloned(), |_| false);
        let missing = chosen.without_match.iter().enumerate();
        let missing =
            missing.map(|(position, name)| ((*name).to_owned(), self.unknown(name, position < SUGGESTIONS_MAX)));
        Selected {
            missing: missing.collect(),
            groups: chosen.names.iter().map(|name| self.groups[name].clone()).collect(),
        }
    }

    /// The same, and asks about each missing name: brokers do not list the groups that ACLs hide.
    pub async fn find(&self, cluster: &Cluster, given: &[String]) -> Result<Selected, OperationError> {
        let mut selected = self.select(given);
        for (name, failure) in selected.missing.iter_mut().filter(|(name, _)| !is_pattern(name)) {
            if let Some(denial) = denial(cluster, name).await? {
                *failure = denial;
            }
        }
        Ok(selected)
    }

    fn unknown(&self, name: &str, suggests: bool) -> OperationError {
        if !self.is_complete() {
            return OperationError::GroupNotListed(name.to_owned());
        }
        Subject::Group.unknown(name, (suggests && !is_pattern(name)).then(|| self.groups.keys()))
    }
}

/// Returns the error for a group that the ACLs hide, whether or not it exists.
pub async fn denial(cluster: &Cluster, name: &str) -> Result<Option<OperationError>, OperationError> {
    let request = message!(DescribeGroupsRequest { groups: vec![name.into()] });
    let response = cluster.ask(To::Any, &request, Versions::new(0, 5), |_| 0).await?;
    let denied = ErrorCode::GroupAuthorizationFailed.code();
    let what = || format!("group `{}` cannot be described", escaped(name));
    let is_denied = response.groups.iter().any(|group| group.error_code == denied);
    Ok(is_denied.then(|| crate::refusal(what(), denied, None)))
}
