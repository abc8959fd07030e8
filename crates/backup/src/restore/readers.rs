//! Keeps the copy of a topic under another name from the users who may not read the original. ACLs go by names.

use std::collections::BTreeSet;

use chronik_client::Cluster;
use chronik_operations::acls;
use chronik_state::access::acl::{ALL_PRINCIPALS, Acl, Acls, Operation, Permission, WILDCARD};
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::backup::exposure::{AclMode, RestoredTopic};
use chronik_state::backup::readers::{CopyAcls, topic_acl};
use chronik_tier::backup::Topic;
use chronik_units::text::{harmless, listed};

use super::wider_access::WiderAccess;
use crate::configs;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;
use crate::protection::Live;
use crate::requests::{not_yet, patiently};

/// Returns the ACLs that the renamed topics need, or none if the restore cannot add them. `merged` are the live and the restored ACLs.
pub(super) fn plan(
    options: &RestoreOptions,
    topics: &[RestoredTopic<'_>],
    live: &Live,
    merged: &Acls,
    refusals: &mut WiderAccess,
    observer: &dyn Observer,
) -> Result<CopyAcls, Error> {
    let renamed = Vec::from_iter(topics.iter().filter(|topic| topic.name != topic.saved_name));
    let mut copies = CopyAcls::default();
    if renamed.is_empty() || !live.checks_acls() {
        return Ok(copies);
    }
    if live.protection.mode.is_unknown() {
        let names = Vec::from_iter(renamed.iter().map(|topic| topic.name));
        return refusals.note(check_unseen(options, &listed("topic", &names), observer)).map(|()| copies);
    }
    for topic in renamed {
        copies.add(&live.protection.acls, merged, topic.saved_name, topic.name);
    }
    let remark = |kind: &str, topics: &[&str], text: &str| {
        if !topics.is_empty() {
            observer.remark(&harmless(&format!("{kind}: {}: {text}", listed("topic", topics))));
        }
    };
    let denials = || copies.denials.iter().chain(&copies.further_denials);
    let denied = distinct(denials(), |acl| acl.name.as_str());
    let bare = Vec::from_iter(copies.bare.iter().map(String::as_str));
    if let Some(why) = obstacle(options, live) {
        let principals = listed("principal", &distinct(denials(), |acl| acl.principal.as_str()));
        let text = format!("the ACLs that deny access to the old name to {principals} do not apply, because {why}");
        remark("warning", &denied, &text);
        remark("warning", &bare, &format!("only the old name has ACLs, because {why}"));
        return Ok(CopyAcls::default());
    }
    remark("note", &denied, "the restore adds the denials of the old name");
    let (read, unread): (Vec<_>, Vec<_>) = bare.into_iter().partition(|copy| copies.admits_readers(copy));
    remark(
        "note",
        &read,
        "no ACL applies to the new name, so the restore adds ACLs that admit only the readers of the old one",
    );
    remark(
        "note",
        &unread,
        "this cluster has no reader of the old name yet, so the restore closes the new one by a denial. Add ACLs for its readers",
    );
    Ok(copies)
}

/// Tells that an interrupted restore has not protected its copies.
pub(super) fn warn_of_missing(copies: &CopyAcls, observer: &dyn Observer) {
    let names = distinct(copies.all(), |acl| acl.name.as_str());
    if !names.is_empty() {
        observer.remark(&harmless(&format!(
            "warning: {}: the ACLs of the old name come in the last step. Before you open such a topic by hand, give it ACLs \
             yourself, or users who may not read the original can read it",
            listed("topic", &names)
        )));
    }
}

/// Returns the reason why the restore adds no ACLs.
fn obstacle(options: &RestoreOptions, live: &Live) -> Option<&'static str> {
    if options.transfer.skip.contains(&Part::Acls) {
        Some("--skip has acls")
    } else if live.protection.mode == AclMode::Disabled {
        Some("a node has ACLs disabled")
    } else {
        (!live.rights.allow(Operation::Alter)).then_some("adding them needs Alter on the cluster")
    }
}

/// A user who cannot read the ACLs makes these `copies` only on request.
fn check_unseen(options: &RestoreOptions, copies: &str, observer: &dyn Observer) -> Result<(), Error> {
    let what = harmless(&format!(
        "{copies} could get more readers: ACLs of the old name do not apply, and comparing them needs Describe on the cluster"
    ));
    if options.accepts_wider_access() {
        observer.remark(&format!("warning: {what}"));
        return Ok(());
    }
    let fix = "have an administrator run the command, or give you Describe on the cluster\n\
               or add --skip acls to leave the readers to the ACLs of the new name";
    Err(Error::WiderAccess { what, fix: fix.to_owned() })
}

/// Adds the ACLs of the copies, and opens the topics. Returns the denials that an open copy lacks, in words.
pub(super) async fn deny_and_open(
    cluster: &Cluster,
    copies: &CopyAcls,
    topics: &[Topic],
    observer: &dyn Observer,
) -> Result<Option<String>, Error> {
    let denials = copies.against_opening();
    create(cluster, &Vec::from_iter(copies.all())).await?;
    let may_refuse = !copies.bare.is_empty() || !denials.is_empty();
    let attempt = async {
        // A request that is denied for some topics would open the others.
        if may_refuse {
            configs::validate(cluster, configs::TOPIC, &openings(topics)).await?;
        }
        open(cluster, topics).await
    };
    match attempt.await {
        Err(Error::Cluster(error)) if error.is_denied() && may_refuse => {}
        opened => return opened.map(|()| None),
    }
    let opened = Box::pin(open_without(cluster, &denials, copies, topics, observer)).await;
    let denied_again = create(cluster, &denials).await;
    opened?;
    Ok(denied_again.err().map(|error| {
        let names = listed("topic", &distinct(denials.into_iter(), |acl| acl.name.as_str()));
        harmless(&format!("the denials of All and AlterConfigs that the old name of {names} has: {error}"))
    }))
}

async fn create(cluster: &Cluster, wanted: &[&Acl]) -> Result<(), Error> {
    let created = patiently(cluster, async || Ok(acls::create(cluster, wanted).await?)).await;
    created.map_err(|error| Error::InPart(Part::Acls, Box::new(error)))
}

/// Opens the topics for a user whom the ACLs of the copies refuse: by one of the `denials`, or by being the first ones.
async fn open_without(
    cluster: &Cluster,
    denials: &[&Acl],
    copies: &CopyAcls,
    topics: &[Topic],
    observer: &dyn Observer,
) -> Result<(), Error> {
    // The user has filled these topics without an ACL and is no super user. So every user could alter their configs until now.
    if !copies.bare.is_empty() {
        let names = listed("topic", &Vec::from_iter(copies.bare.iter().map(String::as_str)));
        observer.remark(&harmless(&format!(
            "note: {names}: the restore has added the first ACL, so `acl.allow_everyone_if_no_acl_found` no longer applies, and readers need an ACL. \
             `{ALL_PRINCIPALS}` keeps AlterConfigs until the restore ends"
        )));
    }
    let keep = |topic: &String| topic_acl(topic, Permission::Allow, Operation::AlterConfigs, ALL_PRINCIPALS, WILDCARD);
    let kept = Vec::from_iter(copies.bare.iter().map(keep));
    let kept = Vec::from_iter(&kept);
    create(cluster, &kept).await?;
    // A node may not know the new ACLs yet.
    let attempt = async || match open(cluster, topics).await {
        Err(Error::Cluster(error)) if error.is_denied() => Err(not_yet(&error.summary())),
        opened => opened,
    };
    let opened = async {
        if !denials.is_empty() {
            observer.remark(
                "note: the restore lifts the denials of All and AlterConfigs on the copies to open them. If it ends before it \
                 has added them again, add them yourself",
            );
            patiently(cluster, async || Ok(acls::delete(cluster, denials).await?)).await?;
        }
        patiently(cluster, attempt).await
    };
    let opened = opened.await;
    let removed = patiently(cluster, async || Ok(acls::delete(cluster, &kept).await?)).await;
    opened.and(removed)
}

async fn open(cluster: &Cluster, topics: &[Topic]) -> Result<(), Error> {
    configs::alter(cluster, configs::TOPIC, &openings(topics)).await
}

fn openings(topics: &[Topic]) -> Vec<configs::Change<'_>> {
    topics.iter().map(|topic| (&*topic.name, vec![(RESTORE_CONFIG, None)])).collect()
}

fn distinct<'a>(acls: impl Iterator<Item = &'a Acl>, field: fn(&Acl) -> &str) -> Vec<&'a str> {
    Vec::from_iter(BTreeSet::from_iter(acls.map(field)))
}
