//! The connection of `link check`, `link verify` and `link reverse` to the other cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use chronik_client::links::LinkScope;
use chronik_client::messages::ListOffsetsRequest;
use chronik_client::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_client::{Cluster, ClusterError, OffsetQuery, To, Topic, Topics, Versions, message};
use chronik_config::{Code, Problem, process_variables};
use chronik_node::config::links::LinkConfig;
use chronik_operations::links::LinkStatus;
use chronik_operations::{OperationError, check};
use chronik_state::link::{Selection, derived_id};
use chronik_state::metadata::configs::{ConfigMap, is_true};
use clap::Args;

use crate::arguments::{NodeArguments, OldFlags};
use crate::connection::link::source_settings;
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::text::{escaped, listed};
use crate::{configuration, print};

/// The default of a link's `max_partitions`.
const PARTITIONS_MAX: usize = 50_000;

/// The options that name the other cluster.
#[derive(Debug, Args)]
pub(super) struct SourceArguments {
    /// The link to the other cluster [default: the only one]
    #[arg(long, value_name = "NAME")]
    pub(super) link: Option<String>,
    /// Brokers of the other cluster [default: the bootstrap of the link]
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',')]
    pub(super) source: Vec<String>,
    /// File with Kafka's client properties for the other cluster [default: without --source, the client_config of the link
    /// in the file of --config]
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
}

/// The other cluster.
pub(super) struct Source {
    pub(super) cluster: Cluster,
    pub(super) id: String,
    /// It has no name if only `--source` names the cluster.
    pub(super) link: LinkConfig,
    /// False if neither a file nor a node has told the keys of the link. `link` then selects everything.
    pub(super) knows_scope: bool,
}

impl Source {
    /// Returns whether one of the source ids of mirrors stands for this topic.
    pub(super) fn is_among(&self, topic: &Topic, ids: &BTreeSet<&[u8]>) -> bool {
        ids.contains(&topic.id.as_bytes()[..]) || ids.contains(&derived_id(&self.id, &topic.name).0[..])
    }
}

impl SourceArguments {
    /// Connects to the source. `running` are the links of this cluster, which give no login.
    pub(super) async fn connect(
        &self,
        connection: &ConnectionArguments,
        old: &OldFlags,
        running: &[LinkStatus],
    ) -> Result<Source, Failure> {
        let mut known = configured_links(connection, old)?;
        let has_file = !known.is_empty();
        if !has_file {
            known.extend(running.iter().map(|link| plain_link(&link.name, &link.bootstrap)));
        }
        let mut link = self.choose(known)?;
        let mut settings = source_settings(&link).map_err(invalid)?;
        settings.total_timeout = connection.brokers.timeout.unwrap_or(settings.total_timeout);
        settings.connect_timeout = settings.connect_timeout.min(settings.total_timeout);
        settings.request_timeout = settings.request_timeout.min(settings.total_timeout);
        let cluster = Cluster::connect(settings).await.map_err(not_reached)?;
        let id = cluster_id(&cluster).await.map_err(not_reached)?;
        let is_chosen = |found: &&LinkStatus| {
            if link.name.is_empty() { found.source_cluster_id == id } else { found.name == link.name }
        };
        let running = running.iter().find(is_chosen);
        let is_from_file = has_file && !link.name.is_empty();
        let scope = running.and_then(|running| running.scope.clone()).filter(|_| !is_from_file);
        let knows_scope = is_from_file || scope.is_some();
        if let Some(LinkScope {
            topics,
            exclude,
            prefix,
            partitions_max,
            has_schemas,
            has_groups,
            has_acls,
            has_quotas,
        }) = scope
        {
            let selection = Selection { topics, exclude, prefix, has_schemas, partitions_max: partitions_max as usize };
            link = LinkConfig { selection, has_groups, has_acls, has_quotas, ..link };
        }
        Ok(Source { cluster, id, link, knows_scope })
    }

    fn choose(&self, known: Vec<LinkConfig>) -> Result<LinkConfig, Failure> {
        let names: Vec<&str> = known.iter().map(|link| link.name.as_str()).collect();
        let mut link = match (&self.link, &known[..]) {
            (Some(name), []) if !self.source.is_empty() => plain_link(name, &[]),
            (Some(name), _) => {
                known.iter().find(|link| link.name == *name).cloned().ok_or_else(|| no_link(name, &names))?
            }
            (None, _) if !self.source.is_empty() => plain_link("", &[]),
            (None, [only]) => only.clone(),
            (None, []) => {
                let problem = Problem::error(Code::Missing, "the other cluster is not named, and no link is known")
                    .fix("name it with --source HOST:PORT, or give the file of a node with a link: --config FILE");
                return Err(Failure::new(problem, Exit::Usage));
            }
            (None, _) => return Err(several_links(&names)),
        };
        if !self.source.is_empty() {
            // The login of a link goes only to the addresses of that link.
            (link.bootstrap, link.client_config) = (self.source.clone(), None);
        }
        link.client_config = self.source_config.clone().or(link.client_config);
        Ok(link)
    }
}

/// Returns the links in the node file that `--config` or its variable names.
fn configured_links(connection: &ConnectionArguments, old: &OldFlags) -> Result<Vec<LinkConfig>, Failure> {
    if !has_node_file(connection) {
        return Ok(Vec::new());
    }
    // The command opens no port, so a file for an open one is good enough.
    let node = NodeArguments { config: connection.config.clone(), insecure: true, ..NodeArguments::default() };
    Ok(configuration::read(&node, old, &process_variables()).map_err(invalid)?.node.links)
}

pub(super) fn has_node_file(connection: &ConnectionArguments) -> bool {
    connection.config.is_some() || std::env::var_os("CHRONIK_CONFIG").is_some_and(|path| !path.is_empty())
}

/// Returns a link that copies everything, without a login.
fn plain_link(name: &str, bootstrap: &[String]) -> LinkConfig {
    let topics = vec!["*".to_owned()];
    LinkConfig {
        name: name.to_owned(),
        bootstrap: bootstrap.to_vec(),
        client_config: None,
        selection: Selection { topics, has_schemas: true, partitions_max: PARTITIONS_MAX, ..Selection::default() },
        has_groups: true,
        has_acls: true,
        has_quotas: true,
        throttle_bytes_per_second: None,
        sync_interval: Duration::ZERO,
    }
}

pub(super) fn no_link(name: &str, known: &[&str]) -> Failure {
    let why = if known.is_empty() { "it has no link".to_owned() } else { format!("it has {}", listed("link", known)) };
    let problem = Problem::error(Code::Missing, format!("this cluster has no link `{}`", escaped(name)))
        .why(why)
        .fix("correct --link, or add the link to [cluster.datacenters.links] of every node");
    Failure::new(problem, Exit::NotFound)
}

pub(super) fn several_links(known: &[&str]) -> Failure {
    let what = format!("this cluster has {}", listed("link", known));
    Failure::new(Problem::error(Code::Missing, what).fix("choose one with --link NAME"), Exit::Usage)
}

/// Prints all problems but the last, which becomes the failure.
pub(super) fn invalid(mut problems: Vec<Problem>) -> Failure {
    let last = problems.pop().unwrap_or_else(|| Problem::error(Code::Malformed, "the configuration is invalid"));
    problems.chunks(1).for_each(print::problems);
    Failure::new(last, Exit::Configuration)
}

/// The usual advice names the options for this cluster.
fn not_reached(error: ClusterError) -> Failure {
    let mut failure = at_source(error);
    failure.problem.fix =
        "check the other cluster's addresses (--source HOST:PORT) and login (--source-config FILE)".into();
    failure
}

/// Marks an error as one of the other cluster.
pub(super) fn at_source(error: impl Into<Failure>) -> Failure {
    let mut failure = error.into();
    failure.problem.what = format!("at the source: {}", failure.problem.what);
    failure.problem.fix = failure.problem.fix.replace("--client-config", "--source-config");
    failure
}

pub(super) async fn cluster_id(cluster: &Cluster) -> Result<String, ClusterError> {
    Ok(cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default())
}

pub(super) fn is_compacted(configs: &ConfigMap) -> bool {
    configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
}

pub(super) fn is_tiered(configs: &ConfigMap) -> bool {
    is_true(configs, "remote.storage.enable")
}

/// Returns the last stable offset of each partition of a topic, by index.
pub(super) async fn stable_ends(cluster: &Cluster, topic: &Topic) -> Result<BTreeMap<i32, i64>, OperationError> {
    let not_yet = || OperationError::NotYet(format!("a partition of topic `{}` has no stable leader", topic.name));
    let (mut by_leader, mut ends) = (BTreeMap::<i32, Vec<_>>::new(), BTreeMap::new());
    for partition in &topic.partitions {
        by_leader.entry(partition.leader.ok_or_else(not_yet)?).or_default().push(message!(ListOffsetsPartition {
            partition_index: partition.index,
            current_leader_epoch: partition.leader_epoch,
            timestamp: OffsetQuery::LATEST.0,
        }));
    }
    for (leader, partitions) in by_leader {
        let topics = vec![message!(ListOffsetsTopic { name: topic.name.as_str().into(), partitions })];
        let request = message!(ListOffsetsRequest { replica_id: -1, isolation_level: 1, topics });
        let response = cluster.ask(To::Broker(leader), &request, Versions::new(2, 7), |_| 0).await?;
        for found in response.topics.iter().flat_map(|topic| &topic.partitions) {
            let action = format!("read the end of {}-{}", topic.name, found.partition_index);
            check(&action, found.error_code, None).map_err(while_leaders_change)?;
            ends.insert(found.partition_index, found.offset);
        }
    }
    if topic.partitions.iter().all(|partition| ends.contains_key(&partition.index)) { Ok(ends) } else { Err(not_yet()) }
}

/// Lets [`chronik_operations::patiently`] repeat a question that has met a change of leaders.
pub(super) fn while_leaders_change(error: OperationError) -> OperationError {
    if error.code().is_some_and(|code| code.is_retriable()) { OperationError::NotYet(error.to_string()) } else { error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_login_of_a_link_goes_only_to_its_own_addresses() {
        let east =
            LinkConfig { client_config: Some("east.properties".into()), ..plain_link("east", &["east:1".into()]) };
        let choose = |source: &[&str]| {
            let source = source.iter().map(|address| (*address).to_owned()).collect();
            SourceArguments { link: Some("east".into()), source, source_config: None }
                .choose(vec![east.clone()])
                .unwrap()
        };
        assert_eq!(choose(&[]), east);
        assert_eq!(choose(&["other:1"]), plain_link("east", &["other:1".into()]));
    }
}
