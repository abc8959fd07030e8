//! Copies the ACLs and quotas of the source.

use std::collections::BTreeSet;
use std::time::Duration;

use chronik_client::{ApiKey, Cluster, To};
use chronik_operations::OperationError;
use chronik_operations::acls::{known_acl, read_enforced_acls};
use chronik_operations::old_kafka::predates;
use chronik_operations::quotas::{Quota, read_quotas};
use chronik_state::access::acl::Permission;
use chronik_state::access::quota::Alteration;
use chronik_state::link::{SourceAccess, is_fence};
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{Controller, Decision};
use chronik_wire::links::LinkQuery;
use tokio::time::Instant;

use crate::link::Link;
use crate::status::CopiedAccess;

/// A promotion names the rights that were taken away within this time.
const RECENT: Duration = Duration::from_secs(3600);
const WITHDRAWALS_MAX: usize = 20;

/// Runs one round, on the metadata leader.
pub(crate) async fn copy(link: &Link, source: &Cluster, cluster_id: &str) -> CopiedAccess {
    let config = link.config();
    if !(config.has_acls || config.has_quotas) {
        return CopiedAccess::default();
    }
    let mut copied = copy_all(link, source, cluster_id).await.unwrap_or_else(|error| CopiedAccess {
        notes: vec![format!("ACLs and quotas are not copied: {error}")],
        acls_missing: config.has_acls.then(|| error.to_string()),
        ..CopiedAccess::default()
    });
    // After the last opening a round only records that the copies have moved here.
    if !link.image().copies_access(&config.name) {
        copied.notes.clear();
    }
    copied
}

async fn copy_all(link: &Link, source: &Cluster, cluster_id: &str) -> Result<CopiedAccess, OperationError> {
    // One broker answers all requests: the keys that it has copied then belong to the ACLs that it lists.
    let settings = source.open(To::Any).await.map(|node| chronik_client::Settings {
        bootstrap_servers: vec![node.address().to_owned()],
        ..source.settings().clone()
    });
    let (broker, config, mut notes) = (Cluster::connect(settings?).await?, link.config(), Vec::new());
    let mut copied = copied_keys(&broker).await?;
    let acls = if config.has_acls { read_enforced_acls(&broker).await } else { Ok(None) };
    let hides_quotas = config.has_quotas && predates(&broker, ApiKey::DescribeClientQuotas).await?;
    if hides_quotas {
        notes.push(
            "quotas are not copied, because Kafka lists them only from 2.6 on; set them with chronik-server quota set, and \
             give the link skip = [\"quotas\"]"
                .to_owned(),
        );
    }
    let quotas = if config.has_quotas && !hides_quotas { read_quotas(&broker).await.map(Some) } else { Ok(None) };
    copied.extend(copied_keys(&broker).await?);
    notes.extend([acls.as_ref().err(), quotas.as_ref().err()].into_iter().flatten().map(ToString::to_string));
    let acls_missing = acls.as_ref().err().map(ToString::to_string);
    let (mut acls, quotas) = (acls.unwrap_or_default(), quotas.unwrap_or_default());
    // A stored ACL would switch the checks on at the next start, and lock out the clients and the operator.
    if acls.take_if(|_| !link.live.checks_acls()).is_some_and(|acls| !acls.is_empty()) {
        notes.push(
            "the source's ACLs are not copied, and every client can read the mirrors, because this cluster checks no ACLs; \
             set acl.enabled, or skip = [\"acls\"] in the link"
                .to_owned(),
        );
    }
    let unknown = acls.iter().flatten().filter(|acl| known_acl(acl).is_none()).count();
    notes.extend(
        (unknown > 0)
            .then(|| format!("{unknown} ACLs are left out: this server lacks their resource type or operation")),
    );
    let access = SourceAccess {
        cluster_id,
        acls: acls.map(|acls| acls.iter().filter_map(known_acl).collect()),
        quotas: quotas.as_ref().map(|quotas| quotas.iter().map(alteration).collect()),
        copied,
    };
    let decide = |controller: &Controller| {
        let Decision { records, reply } = controller.sync_access(&config.name, &config.selection.prefix, &access);
        // The denials of the first round are no change.
        let has_mirrors = controller.image().mirrors_of(&config.name).next().is_some();
        let withdrawals: Vec<String> = records.iter().filter(|_| has_mirrors).filter_map(withdrawal).collect();
        Decision { records, reply: (reply, withdrawals) }
    };
    let stored = link.links.metadata.submit(link.appender.reactor(), decide).await;
    let (left_out, withdrawals) = stored.map_err(|error| OperationError::NotYet(error.to_string()))?;
    notes.extend(left_out);
    let fences = access.acls.iter().flatten().filter(|acl| is_fence(acl)).map(ToString::to_string).collect();
    Ok(CopiedAccess { notes, acls: access.acls, acls_missing, fences, withdrawals: remember(link, withdrawals) })
}

fn withdrawal(record: &Record) -> Option<String> {
    let (verb, acl) = match record {
        Record::RemoveAcl(acl) if acl.permission == Permission::Allow => ("removed", acl),
        Record::Acl(acl) if acl.permission == Permission::Deny => ("added", acl),
        _ => return None,
    };
    Some(format!("the source has {verb} the ACL `{acl}` in the last hour, and so has the link here"))
}

/// Adds the withdrawals of a round, and returns the recent ones, the latest first.
fn remember(link: &Link, withdrawals: Vec<String>) -> Vec<String> {
    let mut recent = link.withdrawals.borrow_mut();
    recent.retain(|(time, text)| time.elapsed() < RECENT && !withdrawals.contains(text));
    recent.splice(..0, withdrawals.into_iter().map(|text| (Instant::now(), text)));
    recent.truncate(WITHDRAWALS_MAX);
    recent.iter().map(|(_, text)| text.clone()).collect()
}

async fn copied_keys(source: &Cluster) -> Result<BTreeSet<String>, OperationError> {
    let query = LinkQuery { only_copied_keys: true, ..LinkQuery::default() };
    let report = chronik_operations::links::report(source, To::Any, query).await?;
    Ok(report.into_iter().flat_map(|report| report.copied_keys).collect())
}

fn alteration(quota: &Quota) -> Alteration<'_> {
    Alteration {
        entity: quota.entity.iter().map(|(kind, name)| (kind.as_str(), name.as_deref())).collect(),
        changes: quota.values.iter().map(|(name, value)| (name.as_str(), Some(*value))).collect(),
    }
}
