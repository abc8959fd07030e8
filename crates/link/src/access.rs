//! Copies the ACLs and quotas of the source.

use std::collections::BTreeSet;

use chronik_client::{Cluster, To};
use chronik_state::access::quota::Alteration;
use chronik_state::link::SourceAccess;
use chronik_transfer::TransferError;
use chronik_transfer::access::{Quota, known_acl, read_enforced_acls, read_quotas};
use chronik_wire::links::LinkQuery;

use crate::link::Link;

/// The result of a round.
#[derive(Default)]
pub(crate) struct Copied {
    /// A sentence for each part that it has left out.
    pub(crate) notes: Vec<String>,
    /// The reason why the source's ACLs are unknown. A new mirror could then show records that the source denies.
    pub(crate) acls_missing: Option<String>,
}

/// Runs one round, on the metadata leader.
pub(crate) async fn copy(link: &Link, source: &Cluster, cluster_id: &str) -> Copied {
    let config = link.config();
    if !(config.has_acls || config.has_quotas) || !link.image().copies_access(&config.name) {
        return Copied::default();
    }
    copy_all(link, source, cluster_id).await.unwrap_or_else(|error| Copied {
        notes: vec![format!("ACLs and quotas are not copied: {error}")],
        acls_missing: config.has_acls.then(|| error.to_string()),
    })
}

async fn copy_all(link: &Link, source: &Cluster, cluster_id: &str) -> Result<Copied, TransferError> {
    // One broker answers all requests: the keys that it has copied then belong to the ACLs that it lists.
    let settings = source.open(To::Any).await.map(|node| chronik_client::Settings {
        bootstrap_servers: vec![node.address().to_owned()],
        ..source.settings().clone()
    });
    let (broker, config, mut notes) = (Cluster::connect(settings?).await?, link.config(), Vec::new());
    let mut copied = copied_keys(&broker).await?;
    let acls = if config.has_acls { read_enforced_acls(&broker).await } else { Ok(None) };
    let quotas = if config.has_quotas { read_quotas(&broker).await.map(Some) } else { Ok(None) };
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
    let decide = |controller: &chronik_state::metadata::Controller| {
        controller.sync_access(&config.name, &config.selection.prefix, &access)
    };
    let stored = link.links.metadata.submit(link.appender.reactor(), decide).await;
    notes.extend(stored.map_err(|error| TransferError::NotYet(error.to_string()))?);
    Ok(Copied { notes, acls_missing })
}

async fn copied_keys(source: &Cluster) -> Result<BTreeSet<String>, TransferError> {
    let report = chronik_transfer::links::report(source, To::Any, LinkQuery { only_copied_keys: true }).await?;
    Ok(report.into_iter().flat_map(|report| report.copied_keys).collect())
}

fn alteration(quota: &Quota) -> Alteration<'_> {
    Alteration {
        entity: quota.entity.iter().map(|(kind, name)| (kind.as_str(), name.as_deref())).collect(),
        changes: quota.values.iter().map(|(name, value)| (name.as_str(), Some(*value))).collect(),
    }
}
