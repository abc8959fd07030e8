//! Stops a restore that would open a topic to users whom the saved ACLs kept out. Named topics come back without those ACLs.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, Topics};
use chronik_operations::acls::{known_acl, read_enforced_acls};
use chronik_operations::configs::{BROKER, describe};
use chronik_state::access::GROUP_PREFIX;
use chronik_state::access::acl::{ALL_PRINCIPALS, Acl, PatternType, Permission, WILDCARD};
use chronik_state::backup::RESTORE_CONFIG;
use chronik_tier::backup::{Contents, Summary};
use chronik_units::text::{harmless, listed};

use super::readers::{Denials, applies, covers, decides_read};
use super::skipped::has_skipped;
use crate::access::read_stored_acls;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::point::{id_of, parse_id};
use crate::progress::Observer;
use crate::requests::patiently;
use crate::schemas::is_registry;

const NO_CHECKS: &str = "this cluster checks no ACLs, so every client can read";
const ONLY_LOGS: &str = "this cluster has `acl.log_only`, so every client can read";
const NO_ACL: &str = "no ACL applies here, so `acl.allow_everyone_if_no_acl_found` can admit every user";
const PRINCIPALS_NAMED_MAX: usize = 20;

/// Compares the `saved` ACLs with those that the topics will have. An option that names the ACLs makes the error a warning.
pub(super) async fn check(
    options: &RestoreOptions,
    cluster: &Cluster,
    (summary, contents): (&Summary, &Contents),
    (saved, denials): (&[Acl], &Denials),
    observer: &dyn Observer,
) -> Result<(), Error> {
    if saved.is_empty() {
        return Ok(());
    }
    let metadata = cluster.metadata(Topics::All).await?;
    let is_own = metadata.cluster_id.as_deref() == Some(&*summary.cluster_id);
    let (mut protected, mut unlisted, mut replaced) = (Vec::new(), Vec::new(), BTreeSet::new());
    for topic in &contents.topics {
        let original = topic.configs.get(RESTORE_CONFIG).and_then(|label| label.split(' ').next());
        let original = original.unwrap_or(topic.name.as_str());
        if let Some(live) = metadata.topics.get(original).filter(|_| original != topic.name) {
            // A copy beside its original follows today's ACLs of that. Those of a namesake are about other records.
            if is_own && id_of(live) == parse_id(&topic.id) {
                continue;
            }
            replaced.insert(topic.name.as_str());
        }
        let old = Vec::from_iter(saved.iter().filter(|acl| applies(acl, original)));
        if old.is_empty() && !is_registry(topic) {
            unlisted.push(topic.name.as_str());
        } else if is_protected(&old) {
            protected.push((topic.name.as_str(), old));
        }
    }
    if protected.is_empty() && unlisted.is_empty() {
        return Ok(());
    }
    // The ACLs of another backup are only compared, so --include cannot bring them back.
    let lacks_acls = has_skipped(summary, Part::Acls) && !options.is_whole();
    let is_chosen = (options.restores(Part::Acls) && !lacks_acls) || options.transfer.skip.contains(&Part::Acls);
    let other_backup = if lacks_acls { ", and --backup with a backup that has not skipped them" } else { "" };
    let report = |names: &[&str], why: &str, stops: bool| -> Result<(), Error> {
        if names.is_empty() {
            return Ok(());
        }
        let what = harmless(&format!("the saved ACLs limit the readers of {}, and {why}", listed("topic", names)));
        if stops && !is_chosen {
            let fix = format!(
                "have an administrator add ACLs for these names, and repeat the command\n\
                 or add --include acls to restore all saved ACLs, also revoked ones and those of other topics{other_backup}\n\
                 or add --skip acls to leave the readers to the ACLs of this cluster"
            );
            return Err(Error::NeedsChoice { what, fix });
        }
        observer.remark(&format!("warning: {what}"));
        Ok(())
    };
    // A backup does not tell whether its cluster closed the topics without ACLs.
    let doubt = |names: &[&str], why: &str| {
        if !names.is_empty() {
            // An automatic restore usually has the settings of the lost cluster, and its warnings stay in the status.
            let kind = if options.automatic_number.is_some() { "note" } else { "warning" };
            observer.remark(&harmless(&format!(
                "{kind}: no saved ACL applies to {}, so only super users may have had access, and {why}",
                listed("topic", names)
            )));
        }
    };
    let all = Vec::from_iter(protected.iter().map(|(name, _)| *name));
    let live = match patiently(cluster, async || Ok(read_enforced_acls(cluster).await?)).await {
        Err(Error::Cluster(error)) if error.is_denied() => {
            doubt(&unlisted, "reading today's ACLs needs Describe on the cluster");
            return report(&all, "comparing them with today's needs Describe on the cluster", !is_own);
        }
        live => live?,
    };
    let Some(live) = live else {
        doubt(&unlisted, NO_CHECKS);
        return report(&all, NO_CHECKS, false);
    };
    let (_, is_enforced) = patiently(cluster, async || Box::pin(read_stored_acls(cluster)).await).await?;
    if !is_enforced {
        doubt(&unlisted, ONLY_LOGS);
        report(&all, ONLY_LOGS, false)?;
    }
    let mut acls = Vec::from_iter(live.iter().chain(&contents.acls).filter_map(known_acl));
    acls.extend_from_slice(&denials.acls);
    // A copy has got this reader from a namesake of its original, and not from an administrator.
    let is_inherited = |name: &str, principal: &str| {
        let admits = |acl: &Acl| acl.permission == Permission::Allow && acl.name == name && acl.principal == principal;
        replaced.contains(name) && denials.acls.iter().any(admits)
    };
    let (mut bare, mut wider, mut principals, mut stops) = (Vec::new(), Vec::new(), BTreeSet::new(), false);
    for &(name, ref old) in &protected {
        let new = Vec::from_iter(acls.iter().filter(|acl| applies(acl, name)));
        let further = further_readers(old, &new);
        bare.extend(new.is_empty().then_some(name));
        wider.extend((!further.is_empty()).then_some(name));
        stops |= further.iter().any(|&(principal, is_meant)| !is_meant || is_inherited(name, principal));
        principals.extend(further.into_iter().map(|(principal, _)| principal));
    }
    let (mut still_bare, mut admitted) = (Vec::new(), Vec::new());
    for &name in &unlisted {
        let new = Vec::from_iter(acls.iter().filter(|acl| applies(acl, name)));
        let is_wider =
            further_readers(&[], &new).iter().any(|&(principal, is_meant)| !is_meant || is_inherited(name, principal));
        still_bare.extend(new.is_empty().then_some(name));
        admitted.extend(is_wider.then_some(name));
    }
    let has_bare = !(bare.is_empty() && still_bare.is_empty());
    if has_bare && may_allow_everyone(cluster, metadata.brokers.keys().next().copied()).await {
        report(&bare, NO_ACL, true)?;
        doubt(&still_bare, NO_ACL);
    }
    doubt(&admitted, "the ACLs here allow Read to other users");
    let principals = listed("principal", &Vec::from_iter(principals));
    report(&wider, &format!("the ACLs here also allow Read to {principals}"), stops)
}

/// Names the access that the restored ACLs add to a cluster in use. An administrator may have revoked it since the backup.
pub(super) async fn warn_of_grants(
    options: &RestoreOptions,
    cluster: &Cluster,
    contents: &Contents,
    observer: &dyn Observer,
) -> Result<(), Error> {
    // An automatic restore finds no ACLs but those of its own earlier run.
    if contents.acls.is_empty() || options.automatic_number.is_some() {
        return Ok(());
    }
    let live = match patiently(cluster, async || Ok(read_enforced_acls(cluster).await?)).await {
        // This user cannot create ACLs either.
        Err(Error::Cluster(error)) if error.is_denied() => None,
        live => live?,
    };
    let Some(live) = live.filter(|live| !(live.is_empty() && options.is_whole())) else { return Ok(()) };
    let live: BTreeSet<Acl> = live.iter().filter_map(known_acl).collect();
    let added = contents.acls.iter().filter_map(known_acl);
    let mut grants = BTreeMap::<String, BTreeSet<String>>::new();
    for acl in added.filter(|acl| acl.permission == Permission::Allow && !live.contains(acl)) {
        let kind = format!("{:?}", acl.resource_type);
        let star = if acl.pattern_type == PatternType::Literal { "" } else { "*" };
        grants.entry(acl.principal).or_default().insert(format!("{kind}:{}{star}", acl.name));
    }
    for (principal, resources) in grants.iter().take(PRINCIPALS_NAMED_MAX) {
        observer.remark(&harmless(&format!(
            "warning: saved ACLs that this cluster lacks, and may have revoked, give {} access to {}",
            listed("principal", &[principal.as_str()]),
            listed("resource", &Vec::from_iter(resources.iter().map(String::as_str)))
        )));
    }
    if grants.len() > PRINCIPALS_NAMED_MAX {
        observer.remark(&format!(
            "warning: {} principals in all gain access. Check them with `chronik-server acl list`",
            grants.len()
        ));
    }
    Ok(())
}

/// Returns whether the ACLs of a topic keep any user from reading it.
fn is_protected(acls: &[&Acl]) -> bool {
    let admits_all =
        |acl: &&Acl| decides_read(acl, Permission::Allow) && acl.principal == ALL_PRINCIPALS && acl.host == WILDCARD;
    let has_denial = acls.iter().any(|acl| decides_read(acl, Permission::Deny));
    has_denial || !(acls.is_empty() || acls.iter().any(admits_all))
}

/// Returns the principals that only the `new` ACLs of a topic admit, and for each whether an administrator has meant that:
/// its ACL names this very topic, and no `old` one denies it.
fn further_readers<'a>(old: &[&'a Acl], new: &[&'a Acl]) -> Vec<(&'a str, bool)> {
    let meet = |one: &str, other: &str, any: &str| one == other || one == any || other == any;
    let is_open = |acl: &Acl, permission| decides_read(acl, permission) && !covers(new, Permission::Deny, acl);
    let mut further = Vec::new();
    for &allowed in new.iter().filter(|acl| is_open(acl, Permission::Allow)) {
        if !covers(old, Permission::Allow, allowed) {
            let names_topic = allowed.pattern_type == PatternType::Literal && allowed.name != WILDCARD;
            further.push((allowed.principal.as_str(), names_topic));
        }
        for &denied in old.iter().filter(|acl| is_open(acl, Permission::Deny)) {
            // Any user may belong to a group.
            let has_group = [allowed, denied].iter().any(|acl| acl.principal.starts_with(GROUP_PREFIX));
            if (has_group || meet(&allowed.principal, &denied.principal, ALL_PRINCIPALS))
                && meet(&allowed.host, &denied.host, WILDCARD)
            {
                further.push((denied.principal.as_str(), false));
            }
        }
    }
    further
}

/// Returns false only if the broker says that a topic without ACLs is closed.
async fn may_allow_everyone(cluster: &Cluster, broker: Option<i32>) -> bool {
    let id = broker.unwrap_or_default().to_string();
    let described = describe(cluster, BROKER, &[id.as_str()]).await.ok().and_then(|mut all| all.pop()?.ok());
    described
        .is_none_or(|found| found.effective.get("allow.everyone.if.no.acl.found").is_none_or(|value| value != "false"))
}

#[cfg(test)]
mod tests {
    use chronik_state::access::acl::{Operation, ResourceType};

    use super::*;

    fn read(principal: &str, permission: Permission) -> Acl {
        Acl {
            resource_type: ResourceType::Topic,
            name: "pay".to_owned(),
            pattern_type: PatternType::Literal,
            principal: principal.to_owned(),
            host: WILDCARD.to_owned(),
            operation: Operation::Read,
            permission,
        }
    }

    #[test]
    fn a_lost_denial_may_admit_a_member_of_a_group() {
        for (reader, other, is_admitted) in
            [("Group:staff", "User:eve", true), ("User:eve", "Group:interns", true), ("User:ann", "User:eve", false)]
        {
            let (allowed, denied) = (read(reader, Permission::Allow), read(other, Permission::Deny));
            let expected = Vec::from_iter(is_admitted.then_some((other, false)));
            assert_eq!(further_readers(&[&allowed, &denied], &[&allowed]), expected);
            assert_eq!(further_readers(&[&allowed, &denied], &[&allowed, &denied]), []);
        }
    }
}
