//! Checks the version of a source, and its state outside of topics.

use chronik_client::messages::{DescribeDelegationTokenRequest, ListConfigResourcesRequest};
use chronik_client::{ApiKey, Cluster, ClusterError, Metadata, To, Versions, message};
use chronik_operations::acls::{known_acl, read_acls};
use chronik_operations::configs::{BROKER, CLIENT_METRICS, GROUP, describe};
use chronik_operations::credentials;
use chronik_operations::groups::{self, Wanted};
use chronik_operations::old_kafka::{FETCH_BY_NAME, predates};
use chronik_operations::quotas::read_quotas;
use chronik_operations::transactions::Catalogue;
use chronik_operations::{OperationError, if_served};
use chronik_state::link::is_fence;

use super::findings::Findings;
use super::findings::Level::{Blocker, Note, Warning};
use crate::link::source::Source;

pub(super) async fn check(source: &Source, metadata: &Metadata, findings: &mut Findings) {
    let cluster = &source.cluster;
    for id in metadata.brokers.keys() {
        let version = async { cluster.open(To::Broker(*id)).await?.version(ApiKey::Fetch, FETCH_BY_NAME) };
        match version.await {
            Err(ClusterError::Version { .. }) => {
                let detail = "too old: a link needs Kafka 2.4 or later";
                findings.add_for(
                    Blocker,
                    "broker",
                    &id.to_string(),
                    detail,
                    "upgrade the source, or copy with MirrorMaker 2",
                );
            }
            version => _ = findings.answer(Blocker, "brokers", "a login on every broker", version),
        }
    }
    copied_state(source, findings).await;
    logins(cluster, findings).await;
    settings(cluster, metadata, findings).await;
    transactions(cluster, findings).await;
    unlisted(source, findings).await;
}

/// Names the state that an old Kafka may have, and has no API for.
async fn unlisted(Source { cluster, link, .. }: &Source, findings: &mut Findings) {
    let quotas = "set those of kafka-configs.sh with chronik-server quota set, and give the link skip = [\"quotas\"]";
    let users = "create those of kafka-configs.sh here with their passwords: chronik-server user add NAME";
    let producers = "end all transactions before link promote, and restart transactional producers when they move";
    for (api, subject, since, fix) in [
        (ApiKey::DescribeClientQuotas, "quotas", "2.6", quotas),
        (ApiKey::DescribeUserScramCredentials, "SCRAM users", "2.7", users),
        (ApiKey::ListTransactions, "transactional ids", "3.0", producers),
    ] {
        let is_wanted = link.has_quotas || api != ApiKey::DescribeClientQuotas;
        if is_wanted && findings.answer(Warning, subject, "a login", predates(cluster, api).await) == Some(true) {
            let detail = format!("not copied, and the source may have some: Kafka lists them only from {since} on");
            findings.add(Warning, subject, detail, fix);
        }
    }
}

/// Reads what the link reads in each round.
async fn copied_state(Source { cluster, link, .. }: &Source, findings: &mut Findings) {
    if link.has_groups {
        let wanted = Wanted { topic: &|name| link.selection.includes(name, false), ..Wanted::ALL };
        findings.answer(Blocker, "group offsets", "Describe on the groups", groups::read(cluster, wanted).await);
        if findings.answer(Blocker, "groups", "Describe on the cluster", groups::may_hide_groups(cluster).await)
            == Some(true)
        {
            let detail = "not checked: the source lists only the groups that the user may describe";
            findings.add(Warning, "groups", detail, "allow the link's user Describe on all groups at the source");
            findings.is_incomplete = true;
        }
    }
    if link.has_quotas {
        let right = "DescribeConfigs on the cluster (or give the link skip = [\"quotas\"])";
        findings.answer(Blocker, "quotas", right, read_quotas(cluster).await);
    }
    if link.has_acls {
        let right = "Describe on the cluster (or give the link skip = [\"acls\"])";
        let acls = findings.answer(Blocker, "ACLs", right, read_acls(cluster).await).unwrap_or_default();
        for acl in acls.iter().filter_map(known_acl).filter(is_fence) {
            let fix = "add it here after the promotion, if the topics have to stay closed";
            findings.add_for(
                Warning,
                "ACL",
                &acl.to_string(),
                "not copied: it closes only the source to producers",
                fix,
            );
        }
        for acl in acls.iter().filter(|acl| known_acl(acl).is_none()) {
            let name = format!(
                "{} on {} (resource type {}, operation {})",
                acl.principal, acl.resource_name, acl.resource_type, acl.operation
            );
            let detail = "not copied: this server lacks the resource type, pattern type or operation";
            findings.add_for(Warning, "ACL", &name, detail, "check whether the principal needs another ACL here");
        }
    }
}

async fn is_served(cluster: &Cluster, api: ApiKey) -> bool {
    !matches!(cluster.version(api, Versions::new(0, i16::MAX)).await, Err(ClusterError::Version { .. }))
}

async fn logins(cluster: &Cluster, findings: &mut Findings) {
    if is_served(cluster, ApiKey::DescribeUserScramCredentials).await {
        let users = findings.answer(
            Warning,
            "SCRAM users",
            "Describe on the cluster",
            credentials::list(cluster, To::Any).await,
        );
        for user in users.unwrap_or_default().keys() {
            let fix = "create each here with its password: chronik-server user add NAME (-o json lists all names)";
            findings.add_for(Warning, "SCRAM user", user, "not copied: no cluster gives out its passwords", fix);
        }
    }
    let request = message!(DescribeDelegationTokenRequest { owners: None });
    let response = if_served(cluster.ask(To::Any, &request, Versions::new(1, 3), |_| 0).await);
    // A source without tokens, or a connection without a login, answers with an error code and no token.
    let response = findings.answer(Note, "delegation tokens", "Describe on the tokens", response).flatten();
    for token in response.iter().flat_map(|response| &response.tokens) {
        let fix = "give the clients that log in with a token a SCRAM user: chronik-server user add NAME";
        findings.add_for(Warning, "delegation token", &token.token_id, "not copied, and not valid here", fix);
    }
}

async fn settings(cluster: &Cluster, metadata: &Metadata, findings: &mut Findings) {
    let brokers = [String::new()].into_iter().chain(metadata.brokers.keys().map(i32::to_string));
    let mut resources: Vec<(i8, String)> = brokers.map(|name| (BROKER, name)).collect();
    let request = message!(ListConfigResourcesRequest { resource_types: vec![CLIENT_METRICS, GROUP] });
    // Before Kafka 4.1 these cannot be listed.
    if let Ok(listed) = cluster.ask(To::Any, &request, Versions::new(1, 1), |_| 0).await {
        resources
            .extend(listed.config_resources.iter().map(|found| (found.resource_type, found.resource_name.to_string())));
    }
    let mut refused = Vec::new();
    for (kind, name) in resources {
        if refused.contains(&kind) {
            continue;
        }
        let (noun, right) = match kind {
            BROKER => ("dynamic broker config", "DescribeConfigs on the cluster"),
            GROUP => ("group config", "DescribeConfigs on the groups"),
            _ => ("client metrics config", "DescribeConfigs on the cluster"),
        };
        let described: Result<_, OperationError> =
            async { describe(cluster, kind, &[&name]).await?.pop().transpose() }.await;
        let Some(described) = findings.answer(Note, noun, right, described) else {
            refused.push(kind);
            continue;
        };
        // Only the names: a value may be a secret.
        for config in described.unwrap_or_default().own.keys() {
            let config = if name.is_empty() { config.clone() } else { format!("{config} of {name}") };
            findings.add_for(
                Warning,
                noun,
                &config,
                "not copied",
                "set those that clients rely on: chronik-server setting set",
            );
        }
    }
}

async fn transactions(cluster: &Cluster, findings: &mut Findings) {
    if !is_served(cluster, ApiKey::ListTransactions).await {
        return;
    }
    let right = "Describe on the transactional ids";
    let Some(catalogue) = findings.answer(Note, "transactions", right, Catalogue::load(cluster).await) else { return };
    findings.answer(Note, "transactions", right, catalogue.gap.map_or(Ok(()), Err));
    for (id, transaction) in &catalogue.transactions {
        let detail = "not copied, like all producer ids; the committed records are copied";
        findings.add_for(
            Warning,
            "transactional id",
            id,
            detail,
            "restart transactional producers when they move to this cluster",
        );
        if transaction.state == "Ongoing" || transaction.state.starts_with("Prepare") {
            let fix = "let it end before link promote; chronik-server transaction list shows one that hangs";
            findings.add_for(
                Warning,
                "open transaction",
                id,
                "the copy of its partitions waits at its first record",
                fix,
            );
        }
    }
}
