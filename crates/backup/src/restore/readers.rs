//! Keeps the copy of a topic under another name from the users who may not read the original. ACLs go by names.

use std::collections::BTreeSet;

use chronik_client::Cluster;
use chronik_operations::acls::{self, known_acl, read_enforced_acls};
use chronik_state::access::acl::{ALL_PRINCIPALS, Acl, Operation, PatternType, Permission, ResourceType, WILDCARD};
use chronik_state::backup::RESTORE_CONFIG;
use chronik_tier::backup::{Contents, Topic};
use chronik_units::text::{harmless, listed};

use crate::configs;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;
use crate::requests::{not_yet, patiently};

/// A denial of Read to this principal is the first ACL of a copy whose original has no readers to pass on.
const ANONYMOUS: &str = "User:ANONYMOUS";

/// The ACLs that the renamed topics need.
#[derive(Default)]
pub(super) struct Denials {
    /// A bare topic also gets the readers of its original.
    pub(super) acls: Vec<Acl>,
    /// The topics to which no other ACL applies.
    bare: Vec<String>,
}

/// The difference between the ACLs of a copy and those of its original.
#[derive(Debug, Default, PartialEq)]
struct Difference<'a> {
    /// The denials of Read that the copy lacks.
    denials: Vec<Acl>,
    /// The principals that are allowed to read only the copy.
    further_readers: Vec<&'a str>,
}

/// Returns the denials that the renamed topics need, and names the further readers that they get.
pub(super) async fn plan(
    options: &RestoreOptions,
    cluster: &Cluster,
    contents: &Contents,
    observer: &dyn Observer,
) -> Result<Denials, Error> {
    let renamed = Vec::from_iter(contents.topics.iter().filter_map(names_of));
    if renamed.is_empty() {
        return Ok(Denials::default());
    }
    let remark = |kind: &str, topics: &[&str], text: &str| {
        if !topics.is_empty() {
            observer.remark(&harmless(&format!("{kind}: {}: {text}", listed("topic", topics))));
        }
    };
    let live = match patiently(cluster, async || Ok(read_enforced_acls(cluster).await?)).await {
        Err(Error::Cluster(error)) if error.is_denied() => {
            let copies = Vec::from_iter(renamed.iter().map(|(_, copy)| *copy));
            if !options.transfer.skip.contains(&Part::Acls) {
                return Err(Error::NeedsChoice {
                    what: harmless(&format!(
                        "{} could get more readers than the old name has: ACLs go by names, and comparing them needs Describe on \
                         the cluster",
                        listed("topic", &copies)
                    )),
                    fix: "have an administrator run the command, or give you Describe on the cluster\n\
                          or add --skip acls to leave the readers to the ACLs of the new name"
                        .to_owned(),
                });
            }
            remark(
                "warning",
                &copies,
                "ACLs of the old name do not apply, and comparing them needs Describe on the cluster",
            );
            None
        }
        live => live?,
    };
    let Some(live) = live else { return Ok(Denials::default()) };
    let acls = Vec::from_iter(live.iter().chain(&contents.acls).filter_map(known_acl));
    let live = Vec::from_iter(live.iter().filter_map(known_acl));
    let (mut denials, mut readers) = (BTreeSet::new(), BTreeSet::new());
    let (mut wider, mut bare, mut first) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (original, copy) in renamed {
        let difference = compare(&acls, original, copy);
        wider.extend((!difference.further_readers.is_empty()).then_some(copy));
        if acls.iter().any(|acl| applies(acl, original)) && !live.iter().any(|acl| applies(acl, copy)) {
            bare.push(copy);
            first.extend(first_acls(&live, original, copy, &difference.denials));
        }
        readers.extend(difference.further_readers);
        denials.extend(difference.denials);
    }
    let readers = listed("principal", &Vec::from_iter(readers));
    remark("warning", &wider, &format!("ACLs allow Read to {readers}, and do not for the old name"));
    let mut denials = Vec::from_iter(denials);
    if options.transfer.skip.contains(&Part::Acls) {
        warn_of_missing(&denials, "--skip has acls", observer);
        remark("warning", &bare, "no ACL applies to the new name, so `acl.allow_everyone_if_no_acl_found` decides");
        return Ok(Denials::default());
    }
    remark("note", &topics_of(&denials), "the restore adds the ACLs that deny Read on the old name");
    remark(
        "note",
        &bare,
        "no ACL applies to the new name, so the restore adds ACLs that admit only the readers of the old one",
    );
    denials.extend(first);
    Ok(Denials { acls: denials, bare: bare.into_iter().map(str::to_owned).collect() })
}

/// Returns the ACLs that a copy without any needs besides its `denials`, so that `acl.allow_everyone_if_no_acl_found` does not open it.
/// Only the `live` ACLs allow anything, because a saved one may have been revoked.
fn first_acls(live: &[Acl], original: &str, copy: &str, denials: &[Acl]) -> Vec<Acl> {
    let read = |principal: &str, host: &str, permission: Permission| Acl {
        principal: principal.to_owned(),
        resource_type: ResourceType::Topic,
        pattern_type: PatternType::Literal,
        name: copy.to_owned(),
        host: host.to_owned(),
        operation: Operation::Read,
        permission,
    };
    let allowed = live.iter().filter(|acl| applies(acl, original) && decides_read(acl, Permission::Allow));
    let mut first = Vec::from_iter(allowed.map(|acl| read(&acl.principal, &acl.host, Permission::Allow)));
    if first.is_empty() && denials.is_empty() {
        first.push(read(ANONYMOUS, WILDCARD, Permission::Deny));
    }
    first
}

/// Adds the denials, and then opens the topics.
pub(super) async fn deny_and_open(
    cluster: &Cluster,
    denials: &Denials,
    topics: &[Topic],
    observer: &dyn Observer,
) -> Result<(), Error> {
    deny(cluster, denials, observer).await?;
    match open(cluster, topics).await {
        Err(Error::Cluster(error)) if error.is_denied() && !denials.bare.is_empty() => {}
        opened => return opened,
    }
    // The user has filled these topics without an ACL and is no super user. So every user could alter their configs until now.
    let names = listed("topic", &Vec::from_iter(denials.bare.iter().map(String::as_str)));
    observer.remark(&harmless(&format!(
        "note: {names}: the restore has added the first ACL, so `acl.allow_everyone_if_no_acl_found` no longer applies, and readers need an ACL. \
         `{ALL_PRINCIPALS}` keeps AlterConfigs until the restore ends"
    )));
    let kept = Vec::from_iter(denials.bare.iter().map(|topic| Acl {
        principal: ALL_PRINCIPALS.to_owned(),
        resource_type: ResourceType::Topic,
        pattern_type: PatternType::Literal,
        name: topic.clone(),
        host: WILDCARD.to_owned(),
        operation: Operation::AlterConfigs,
        permission: Permission::Allow,
    }));
    let kept = Vec::from_iter(&kept);
    patiently(cluster, async || Ok(acls::create(cluster, &kept).await?)).await?;
    // A node may not know the new ACLs yet.
    let attempt = async || match open(cluster, topics).await {
        Err(Error::Cluster(error)) if error.is_denied() => Err(not_yet(&error.summary())),
        opened => opened,
    };
    let opened = patiently(cluster, attempt).await;
    let removed = patiently(cluster, async || Ok(acls::delete(cluster, &kept).await?)).await;
    opened.and(removed)
}

async fn open(cluster: &Cluster, topics: &[Topic]) -> Result<(), Error> {
    let changes: Vec<_> = topics.iter().map(|topic| (&*topic.name, vec![(RESTORE_CONFIG, None)])).collect();
    configs::alter(cluster, configs::TOPIC, &changes).await
}

/// A user who may not add ACLs gets a warning, unless every user could then read a copy.
async fn deny(cluster: &Cluster, denials: &Denials, observer: &dyn Observer) -> Result<(), Error> {
    let wanted = Vec::from_iter(&denials.acls);
    match patiently(cluster, async || Ok(acls::create(cluster, &wanted).await?)).await {
        Err(Error::Cluster(error)) if error.is_denied() && !denials.bare.is_empty() => {
            let names = listed("topic", &Vec::from_iter(denials.bare.iter().map(String::as_str)));
            Err(Error::NeedsChoice {
                what: harmless(&format!(
                    "every user could read {names}: only the old name has ACLs, and adding them needs Alter on the cluster"
                )),
                fix: "have an administrator add ACLs for the new name, and repeat the command\n\
                      or add --skip acls to let every user read the copy"
                    .to_owned(),
            })
        }
        Err(Error::Cluster(error)) if error.is_denied() => {
            warn_of_missing(&denials.acls, "adding them needs Alter on the cluster", observer);
            Ok(())
        }
        created => created.map_err(|error| Error::InPart(Part::Acls, Box::new(error))),
    }
}

fn warn_of_missing(denials: &[Acl], why: &str, observer: &dyn Observer) {
    if !denials.is_empty() {
        let principals = BTreeSet::from_iter(denials.iter().map(|acl| acl.principal.as_str()));
        observer.remark(&format!(
            "warning: {}: the ACLs that deny Read on the old name to {} do not apply, because {why}",
            listed("topic", &topics_of(denials)),
            listed("principal", &Vec::from_iter(principals))
        ));
    }
}

fn topics_of(acls: &[Acl]) -> Vec<&str> {
    Vec::from_iter(BTreeSet::from_iter(acls.iter().map(|acl| acl.name.as_str())))
}

/// Returns the saved and the new name of a renamed topic.
fn names_of(topic: &Topic) -> Option<(&str, &str)> {
    let original = topic.configs.get(RESTORE_CONFIG)?.split(' ').next()?;
    (original != topic.name).then_some((original, topic.name.as_str()))
}

fn compare<'a>(acls: &'a [Acl], original: &str, copy: &str) -> Difference<'a> {
    let [old, new] = [original, copy].map(|topic| Vec::from_iter(acls.iter().filter(|acl| applies(acl, topic))));
    let mut difference = Difference::default();
    for &acl in &old {
        if decides_read(acl, Permission::Deny) && !covers(&new, Permission::Deny, acl) {
            let (name, pattern_type) = (copy.to_owned(), PatternType::Literal);
            difference.denials.push(Acl { name, pattern_type, operation: Operation::Read, ..acl.clone() });
        }
    }
    for &acl in &new {
        let is_known = covers(&old, Permission::Allow, acl) || covers(&old, Permission::Deny, acl);
        if decides_read(acl, Permission::Allow) && !is_known && !covers(&new, Permission::Deny, acl) {
            difference.further_readers.push(acl.principal.as_str());
        }
    }
    difference
}

pub(super) fn applies(acl: &Acl, topic: &str) -> bool {
    acl.resource_type == ResourceType::Topic
        && match acl.pattern_type {
            PatternType::Literal => acl.name == topic || acl.name == WILDCARD,
            PatternType::Prefixed => topic.starts_with(acl.name.as_str()),
        }
}

pub(super) fn decides_read(acl: &Acl, permission: Permission) -> bool {
    acl.permission == permission && matches!(acl.operation, Operation::Read | Operation::All)
}

/// Returns whether one of `acls` gives this permission for Read to all clients of `other`.
pub(super) fn covers(acls: &[&Acl], permission: Permission, other: &Acl) -> bool {
    acls.iter().any(|acl| {
        decides_read(acl, permission)
            && (acl.principal == other.principal || acl.principal == ALL_PRINCIPALS)
            && (acl.host == other.host || acl.host == WILDCARD)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl(permission: Permission, user: &str, name: &str) -> Acl {
        let prefix = name.strip_suffix('+');
        Acl {
            principal: format!("User:{user}"),
            resource_type: ResourceType::Topic,
            pattern_type: if prefix.is_some() { PatternType::Prefixed } else { PatternType::Literal },
            name: prefix.unwrap_or(name).to_owned(),
            host: WILDCARD.to_owned(),
            operation: Operation::Read,
            permission,
        }
    }

    #[test]
    fn a_copy_gets_the_denials_and_names_further_readers() {
        let acls = [
            acl(Permission::Allow, "eve", "*"),
            acl(Permission::Deny, "eve", "pay+"),
            acl(Permission::Deny, "bob", "*"),
            acl(Permission::Allow, "ann", "old.+"),
        ];
        let denials = vec![acl(Permission::Deny, "eve", "old.payroll")];
        let expected = Difference { denials, further_readers: vec!["User:ann"] };
        assert_eq!(compare(&acls, "payroll", "old.payroll"), expected);
        assert_eq!(compare(&acls, "payroll", "payroll.2"), Difference::default());
    }

    #[test]
    fn a_copy_without_acls_admits_only_the_readers_of_its_original() {
        let live = [acl(Permission::Allow, "ann", "pay+"), acl(Permission::Allow, "bob", "orders")];
        assert_eq!(first_acls(&live, "payroll", "copy", &[]), [acl(Permission::Allow, "ann", "copy")]);
        assert_eq!(first_acls(&live, "hr", "copy", &[]), [acl(Permission::Deny, "ANONYMOUS", "copy")]);
        assert!(first_acls(&live, "hr", "copy", &[acl(Permission::Deny, "eve", "copy")]).is_empty());
    }
}
