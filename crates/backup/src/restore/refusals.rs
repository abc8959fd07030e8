//! Asks the cluster whether it would refuse a step of the restore, before the first write.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::messages::metadata_request::MetadataRequestTopic;
use chronik_client::messages::{ApiVersionsRequest, HeartbeatRequest, MetadataRequest};
use chronik_client::{Cluster, ErrorCode, To, Versions, message};
use chronik_operations::acls::known_acl;
use chronik_operations::refusal;
use chronik_state::access::acl::{Acl, Acls, Operation, Permission, Resource};
use chronik_state::metadata::CHRONIK_VERSION;
use chronik_tier::backup::{Contents, Group, Topic};

use crate::error::Error;
use crate::options::Part;
use crate::protection::{Live, Rights};
use crate::requests::patiently;
use crate::{access, configs};

const TOPICS_PER_REQUEST: usize = 500;
/// The level from which a cluster takes a Deny ACL for a group.
const GROUP_DENIALS_LEVEL: i16 = 13;

/// Checks the parts besides topics, links and tables, and the rights of the user.
pub(super) async fn check(cluster: &Cluster, contents: &Contents, live: &Live) -> Result<(), Error> {
    // The restored ACLs come before topics, groups and quotas, and may give the user the rights to them.
    let added = contents.acls.iter().filter_map(known_acl).filter(|acl| !live.protection.acls.contains(acl));
    let grants = Acls::default().with(added.filter(|acl| acl.permission == Permission::Allow));
    let may_gain = |resource: Resource<'_>| grants.of_resource(resource).next().is_some();
    let is_checked = |resource: Resource<'_>| live.checks_acls() && !may_gain(resource);
    let groups = Vec::from_iter(contents.groups.iter().filter(|group| is_checked(Resource::Group(&group.name))));
    let topics = Vec::from_iter(contents.topics.iter().filter(|topic| is_checked(Resource::Topic(&topic.name))));
    let awaits_quota_rights = !live.rights.allow(Operation::AlterConfigs) && may_gain(Resource::Cluster);
    for part in [Part::Settings, Part::Acls, Part::Users, Part::Quotas, Part::Groups] {
        let attempt = async || match part {
            Part::Settings if !contents.settings.is_empty() => {
                configs::check_settings(cluster, &contents.settings).await
            }
            Part::Acls if !contents.acls.is_empty() => check_acls(cluster, contents, live.rights).await,
            Part::Users if !contents.users.is_empty() => access::check_users(cluster).await,
            Part::Quotas if awaits_quota_rights => Ok(()),
            Part::Quotas if !contents.quotas.is_empty() => access::check_quotas(cluster, &contents.quotas).await,
            Part::Groups => check_group_rights(cluster, &groups).await,
            _ => Ok(()),
        };
        patiently(cluster, attempt).await.map_err(|error| Error::InPart(part, Box::new(error)))?;
    }
    let offsets = contents.groups.iter().flat_map(|group| &group.offsets);
    let consumed = BTreeSet::from_iter(offsets.map(|offset| offset.topic.as_str()));
    for topics in topics.chunks(TOPICS_PER_REQUEST) {
        check_topic_rights(cluster, topics, &consumed).await?;
    }
    Ok(())
}

/// CreateAcls cannot validate without creating.
async fn check_acls(cluster: &Cluster, contents: &Contents, rights: Rights) -> Result<(), Error> {
    let refuse = |code: ErrorCode, why: &str| refused("restore the ACLs", code, why);
    if !rights.allow(Operation::Alter) {
        return Err(refuse(ErrorCode::ClusterAuthorizationFailed, "That needs Alter on the cluster."));
    }
    let known: Option<Vec<Acl>> = contents.acls.iter().map(known_acl).collect();
    let known = known.ok_or_else(|| refuse(ErrorCode::InvalidRequest, "One has an unknown type or operation."))?;
    known.iter().try_for_each(Acl::validate).map_err(|error| refuse(ErrorCode::InvalidRequest, &error.to_string()))?;
    if known.iter().any(Acl::is_denial_of_group)
        && level(cluster).await?.is_some_and(|level| level < GROUP_DENIALS_LEVEL)
    {
        let why = "A Deny ACL for a group needs chronik.version 13. Run: chronik-server cluster upgrade";
        return Err(refuse(ErrorCode::UnsupportedVersion, why));
    }
    Ok(())
}

async fn level(cluster: &Cluster) -> Result<Option<i16>, Error> {
    let request = message!(ApiVersionsRequest {
        client_software_name: "chronik-server".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into()
    });
    let features = cluster.ask(To::Any, &request, Versions::new(3, 4), |_| 0).await?.finalized_features;
    Ok(features
        .iter()
        .find(|feature| feature.name.as_str() == CHRONIK_VERSION)
        .map(|feature| feature.max_version_level))
}

/// A heartbeat without a member needs the same right as a commit, and changes nothing. Every node checks that right first.
async fn check_group_rights(cluster: &Cluster, groups: &[&Group]) -> Result<(), Error> {
    for Group { name, .. } in groups {
        let request = message!(HeartbeatRequest { group_id: name.as_str().into() });
        let denied = ErrorCode::GroupAuthorizationFailed;
        if cluster.ask(To::Any, &request, Versions::new(0, 4), |_| 0).await?.error_code == denied.code() {
            return Err(refused(&format!("restore the offsets of group `{name}`"), denied, "That needs Read on it."));
        }
    }
    Ok(())
}

/// `consumed` are the topics in which the restore commits offsets.
async fn check_topic_rights(cluster: &Cluster, topics: &[&Topic], consumed: &BTreeSet<&str>) -> Result<(), Error> {
    let names = topics.iter().map(|topic| message!(MetadataRequestTopic { name: Some(topic.name.as_str().into()) }));
    let request = message!(MetadataRequest {
        topics: Some(names.collect()),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true
    });
    let response = cluster.ask(To::Any, &request, Versions::new(8, 12), |_| 0).await?;
    let denied = ErrorCode::TopicAuthorizationFailed;
    let rights = BTreeMap::from_iter(response.topics.iter().filter_map(|topic| {
        let bits = if topic.error_code == denied.code() { 0 } else { topic.topic_authorized_operations };
        Some((topic.name.as_ref()?.as_str(), Rights(bits)))
    }));
    for topic in topics {
        let Some(rights) = rights.get(topic.name.as_str()) else { continue };
        let mut needed = vec![Operation::Describe, Operation::DescribeConfigs, Operation::AlterConfigs];
        needed.extend(topic.partitions.iter().any(|saved| saved.end_offset > 0).then_some(Operation::Write));
        needed.extend(topic.partitions.iter().any(|saved| saved.start_offset > 0).then_some(Operation::Delete));
        needed.extend(consumed.contains(topic.name.as_str()).then_some(Operation::Read));
        let lacking = Vec::from_iter(needed.iter().filter(|needed| !rights.allow(**needed)).map(Operation::to_string));
        if !lacking.is_empty() {
            let why = format!("That needs {} on it.", lacking.join(" and "));
            return Err(refused(&format!("restore topic `{}`", topic.name), denied, &why));
        }
    }
    Ok(())
}

fn refused(action: &str, code: ErrorCode, why: &str) -> Error {
    refusal(format!("cannot {action}"), code.code(), Some(why)).into()
}
