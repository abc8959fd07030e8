//! Finds the topics and groups that ACLs may hide from a backup or a restore. Listings leave them out without an error.

use std::collections::BTreeSet;

use chronik_client::{Cluster, ErrorCode, Topics};
use chronik_operations::acls::read_enforced_acls;
use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_tier::backup::Acl;

use crate::catalogue::lacks_hidden;
use crate::error::Error;
use crate::options::{Part, TransferOptions};

const TOPIC: i8 = 2;
const PREFIXED: i8 = 4;
/// Completes a prefix to a name that no ACL singles out.
const ANY_SUFFIX: &str = "chronik-backup-probe";

/// Returns a line for each part of the selection that the user cannot be shown to see.
pub(crate) async fn find(options: &TransferOptions, cluster: &Cluster) -> Result<Vec<String>, Error> {
    let lists_topics = !Patterns::new(&options.topics).are_names();
    let listed = [(lists_topics, "topics"), (!options.skip.contains(&Part::Groups), "groups")];
    let listed: Vec<_> = listed.into_iter().filter(|(is_listed, _)| *is_listed).map(|(_, kind)| kind).collect();
    if listed.is_empty() {
        return Ok(Vec::new());
    }
    // The right to read the ACLs also lists all groups, so the reading of groups names the denied ones.
    let acls = match read_enforced_acls(cluster).await {
        Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => {
            let kinds = listed.join(" and ");
            return Ok(vec![format!("any {kinds} that ACLs hide: the check for them needs Describe on the cluster")]);
        }
        acls => acls?,
    };
    let Some(acls) = acls.filter(|_| lists_topics) else { return Ok(Vec::new()) };
    let denied = denied_probes(cluster, &options.topics, &acls).await?;
    Ok(denied.iter().map(|name| lacks_hidden(&name.replace(ANY_SUFFIX, "*"))).collect())
}

/// Returns one name for each set of selected topics that the `acls` treat alike, and that the user may not describe.
pub(crate) async fn denied_probes(cluster: &Cluster, selection: &[String], acls: &[Acl]) -> Result<Vec<String>, Error> {
    let probes = probes(selection, acls);
    let names: Vec<&str> = probes.iter().map(String::as_str).collect();
    let refused = cluster.metadata(Topics::Named(&names)).await?.refused;
    let denied = refused.into_iter().filter(|(_, code)| *code == ErrorCode::TopicAuthorizationFailed.code());
    Ok(denied.map(|(name, _)| name).collect())
}

/// Returns one name for each set of selected topics that the ACLs treat alike.
fn probes(selection: &[String], acls: &[Acl]) -> BTreeSet<String> {
    let patterns = selection.iter().filter(|given| is_pattern(given));
    let stems = patterns.filter_map(|pattern| pattern.split(['*', '?']).next());
    let stems: Vec<&str> = stems.chain(selection.is_empty().then_some("")).collect();
    let (prefixed, literal): (Vec<_>, Vec<_>) = acls
        .iter()
        .filter(|acl| acl.resource_type == TOPIC && acl.resource_name != "*")
        .partition(|acl| acl.pattern_type == PREFIXED);
    let prefixes = prefixed.iter().map(|acl| acl.resource_name.as_str());
    let prefixes = prefixes.filter(|prefix| stems.iter().any(|stem| prefix.starts_with(*stem)));
    let names = Patterns::new(selection).choose(literal.iter().map(|acl| acl.resource_name.clone()), |_| false).names;
    prefixes.chain(stems.iter().copied()).map(|prefix| format!("{prefix}{ANY_SUFFIX}")).chain(names).collect()
}
