//! Stops a restore that would give users access that they did not have ([`chronik_state::backup::exposure`]).

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, Metadata, Topics};
use chronik_operations::acls::{known_acl, read_enforced_acls};
use chronik_state::access::acl::{Acls, PatternType, Permission};
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::backup::exposure::{
    AclMode, Barrier, Cause, Comparison, Exposed, Exposure, Namesake, Protection, Resources, RestoredTopic,
};
use chronik_state::backup::readers::CopyAcls;
use chronik_tier::backup::{Contents, Summary, Topic};
use chronik_units::text::{counted, harmless, listed};

use super::maker::Maker;
use super::readers;
use super::skipped::has_skipped;
use super::wider_access::WiderAccess;
use crate::access::{missing_users, warn_of_unenforced};
use crate::error::Error;
use crate::hidden::denied_probes;
use crate::options::{Part, RestoreOptions};
use crate::point::{id_of, parse_id};
use crate::progress::Observer;
use crate::protection::Live;
use crate::schemas::is_registry;

const PRINCIPALS_NAMED_MAX: usize = 20;

/// A cluster with disabled ACLs takes none from a client. Leaves them out if they have protected nothing, and fails otherwise.
pub(super) fn fit_acls(
    options: &RestoreOptions,
    contents: &mut Contents,
    live: &Live,
    observer: &dyn Observer,
) -> Result<(), Error> {
    if contents.acls.is_empty() || live.protection.mode != AclMode::Disabled {
        return Ok(());
    }
    if !contents.acl_mode.is_unenforced() || options.include.contains(&Part::Acls) {
        let place = if live.checks_acls() { "a node of this cluster" } else { "this cluster" };
        return Err(Error::WiderAccess {
            what: format!("the backup has ACLs, and {place} checks none"),
            fix: "set `acl.enabled` on all nodes, and repeat the command\n\
                  or restore with --skip acls, which opens the topics to all clients"
                .to_owned(),
        });
    }
    if options.automatic_number.is_none() {
        warn_of_unenforced(std::mem::take(&mut contents.acls).len(), observer);
    }
    Ok(())
}

/// Compares the `saved` protection with the one after the restore. Returns the ACLs to add for renamed topics.
/// `subjects` are the further names of topics whose ACLs apply to restored subjects.
pub(super) async fn check(
    options: &RestoreOptions,
    cluster: &Cluster,
    (summary, contents, subjects, maker): (&Summary, &Contents, &BTreeSet<String>, Maker),
    (saved, live): (&Protection, &Live),
    refusals: &mut WiderAccess,
    observer: &dyn Observer,
) -> Result<CopyAcls, Error> {
    let metadata = cluster.metadata(Topics::All).await?;
    let is_own = maker.is_own();
    let topics = Vec::from_iter(contents.topics.iter().map(|topic| restored_topic(topic, &metadata, is_own)));
    let Protection { acls, mode } = &live.protection;
    let merged = acls.clone().with(contents.acls.iter().filter_map(known_acl));
    let copies = readers::plan(options, &topics, live, &merged, refusals, observer)?;
    let restored = Protection { acls: merged.with(copies.all().cloned()), mode: *mode };
    let originals = Protection { mode: live.strictest_mode, ..restored.clone() };
    let comparison = Comparison {
        saved,
        originals: &originals,
        restored: &restored,
        copies: &copies,
        is_own: maker == Maker::ThisCluster,
        is_successor: matches!(maker, Maker::Predecessor { .. }),
    };
    refusals.note(report(
        &comparison.exposures(&topics),
        |names| listed("topic", names),
        options,
        summary,
        observer,
    ))?;
    let subjects = subjects.iter().map(|name| RestoredTopic {
        saved_name: name,
        name,
        namesake: Namesake::Absent,
        is_registry: false,
    });
    refusals.note(report(&comparison.exposures(&Vec::from_iter(subjects)), subjects_of, options, summary, observer))?;
    // The restored ACLs may open topics that the user cannot see. In the own cluster, any further topic needs consent.
    let hidden = match maker == Maker::ThisCluster || contents.acls.is_empty() || mode.is_unknown() {
        true => Vec::new(),
        false => Box::pin(hidden_topics(cluster, contents)).await?,
    };
    let resources = resources(contents, &metadata, &hidden, maker.may_have_revoked());
    let is_new =
        !maker.has_shared_topics() && options.is_whole() && acls.is_empty() && resources.other_topics.is_empty();
    // An automatic restore finds no ACLs but those of its own earlier run.
    if !is_new && options.automatic_number.is_none() && !mode.is_unknown() {
        refusals.note(check_grants(options, contents, acls, &resources, observer))?;
        if !contents.users.is_empty() {
            let added = missing_users(cluster, &contents.users).await?;
            let later = acls.iter().filter(|acl| acl.permission == Permission::Allow && !saved.acls.contains(acl));
            let wider = later.filter(|acl| resources.needs_consent(acl));
            let admitted = BTreeSet::from_iter(wider.filter_map(|acl| acl.principal.strip_prefix("User:")));
            refusals.note(check_users(options, &added, &admitted, maker, observer))?;
        }
    }
    Ok(copies)
}

/// Returns a name for each set of topics that the user may not describe, by the present and the saved ACLs.
async fn hidden_topics(cluster: &Cluster, contents: &Contents) -> Result<Vec<String>, Error> {
    let mut acls = read_enforced_acls(cluster).await?.unwrap_or_default();
    acls.extend_from_slice(&contents.acls);
    denied_probes(cluster, &[], &acls).await
}

/// Returns the name that a topic of the plan had in the backup.
pub(super) fn saved_name(topic: &Topic) -> &str {
    topic.configs.get(RESTORE_CONFIG).and_then(|label| label.split(' ').next()).unwrap_or(&topic.name)
}

fn restored_topic<'a>(topic: &'a Topic, metadata: &Metadata, is_own: bool) -> RestoredTopic<'a> {
    let (name, saved_name) = (topic.name.as_str(), saved_name(topic));
    let namesake = match metadata.topics.get(saved_name).filter(|_| saved_name != name) {
        None => Namesake::Absent,
        Some(live) if is_own && id_of(live) == parse_id(&topic.id) => Namesake::Original,
        Some(_) => Namesake::Other,
    };
    RestoredTopic { saved_name, name, namesake, is_registry: is_registry(topic) }
}

fn resources<'a>(contents: &'a Contents, metadata: &'a Metadata, hidden: &'a [String], is_own: bool) -> Resources<'a> {
    let restored_topics = BTreeSet::from_iter(contents.topics.iter().map(|topic| topic.name.as_str()));
    let restored_groups = contents.groups.iter().map(|group| group.name.as_str()).collect();
    let live = metadata.topics.values().filter(|topic| !topic.is_internal).map(|topic| topic.name.as_str());
    let other_topics =
        live.chain(hidden.iter().map(String::as_str)).filter(|name| !restored_topics.contains(name)).collect();
    Resources { restored_topics, restored_groups, other_topics, is_own }
}

pub(super) fn subjects_of(topics: &[&str]) -> String {
    format!("the schemas under the ACLs of {}", listed("topic", topics))
}

/// Fails with the exposures that lack the operator's consent, and warns of the others.
fn report(
    found: &BTreeMap<Exposure, Exposed<'_>>,
    in_words: fn(&[&str]) -> String,
    options: &RestoreOptions,
    summary: &Summary,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let (mut refused, mut fixes) = (Vec::new(), Vec::new());
    for (exposure, exposed) in found {
        let text = describe(*exposure, exposed, &in_words(&exposed.topics));
        if exposure.needs_consent && !options.accepts_wider_access() {
            refused.push(text);
            let fix = remedy(exposure.cause);
            if !fixes.contains(&fix) {
                fixes.push(fix);
            }
        } else {
            // An automatic restore usually has the settings of the lost cluster, and its warnings stay in the status.
            let is_note = exposure.barrier == Barrier::PerhapsClosed && options.automatic_number.is_some();
            observer.remark(&format!("{}: {text}", if is_note { "note" } else { "warning" }));
        }
    }
    if refused.is_empty() {
        return Ok(());
    }
    let lacks_acls = |(exposure, exposed): (&Exposure, &Exposed<'_>)| {
        let keeps_names = options.rename.is_empty() && options.prefix.is_none();
        (exposure.barrier == Barrier::SavedAcls || (exposure.barrier == Barrier::Writers && keeps_names))
            && (exposure.cause == Cause::NoAcl || (exposure.cause == Cause::FurtherReaders && exposed.lacks_denial))
    };
    if found.iter().any(lacks_acls) {
        if has_skipped(summary, Part::Acls) {
            fixes.push("or add --include acls, and --backup with a backup that has not skipped them");
        } else if !options.restores(Part::Acls) {
            fixes.push("or add --include acls to restore all saved ACLs, also those of other topics");
        }
    }
    fixes.push("or accept that access with --allow-wider-access, or with --skip acls, which adds no ACL");
    Err(Error::WiderAccess { what: refused.join("; "), fix: fixes.join("\n") })
}

fn describe(exposure: Exposure, exposed: &Exposed<'_>, topics: &str) -> String {
    let before = match exposure.barrier {
        Barrier::Original if exposure.cause == Cause::FurtherWriters => {
            format!("the old name of {topics} has fewer writers")
        }
        _ if exposure.cause == Cause::FurtherWriters => format!("the saved cluster limited the writers of {topics}"),
        Barrier::SavedAcls => format!("the saved ACLs limit the readers of {topics}"),
        Barrier::Writers => format!("ACLs limit who writes to {topics} or changes it"),
        Barrier::Original => format!("the old name of {topics} is closed to some users"),
        Barrier::Closed => format!("no saved ACL applies to {topics}, so only super users had access"),
        Barrier::PerhapsClosed => format!("no saved ACL applies to {topics}, so only super users may have had access"),
    };
    let principals = listed("principal", &Vec::from_iter(exposed.principals.iter().copied()));
    let further = match exposure.cause {
        Cause::FurtherWriters => format!("the ACLs here also let {principals} write, delete or alter there"),
        _ => format!("the ACLs here also allow Read to {principals}"),
    };
    let after = match exposure.cause {
        Cause::Unreadable => "reading today's ACLs needs Describe on the cluster",
        Cause::Disabled => "this cluster checks no ACLs, so every client can read and write",
        Cause::LogOnly => "this cluster has `acl.log_only`, so every client can read and write",
        Cause::NoAcl => {
            "no ACL applies here, so `acl.allow_everyone_if_no_acl_found` can admit every user where it is on"
        }
        Cause::FurtherReaders | Cause::FurtherWriters => further.as_str(),
    };
    harmless(&format!("{before}, and {after}"))
}

fn remedy(cause: Cause) -> &'static str {
    match cause {
        Cause::Unreadable => "have an administrator run the command, or give you Describe on the cluster",
        Cause::Disabled | Cause::LogOnly => {
            "set `acl.enabled` without `acl.log_only` on all nodes, and repeat the command"
        }
        Cause::NoAcl => "have an administrator add ACLs for these names, and repeat the command",
        Cause::FurtherReaders | Cause::FurtherWriters => {
            "have an administrator narrow the ACLs that admit them, or deny Read on these names to single users, and \
             repeat the command. If an earlier copy has left their ACLs, remove those, or keep them by allowing Describe too"
        }
    }
}

/// Names the access that the restored ACLs add to a cluster in use. Fails if it reaches beyond the restored topics and groups.
fn check_grants(
    options: &RestoreOptions,
    contents: &Contents,
    live: &Acls,
    resources: &Resources<'_>,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let (mut grants, mut refused) = (BTreeMap::<String, BTreeSet<String>>::new(), BTreeSet::new());
    let added = contents.acls.iter().filter_map(known_acl);
    for acl in added.filter(|acl| acl.permission == Permission::Allow && !live.contains(acl)) {
        let star = if acl.pattern_type == PatternType::Literal { "" } else { "*" };
        let resource = format!("{}:{}{star}", acl.resource_type, acl.name);
        if resources.needs_consent(&acl) {
            refused.insert(resource.clone());
        }
        grants.entry(acl.principal).or_default().insert(resource);
    }
    let names = |names: &BTreeSet<String>| listed("resource", &Vec::from_iter(names.iter().map(String::as_str)));
    for (principal, granted) in grants.iter().take(PRINCIPALS_NAMED_MAX) {
        observer.remark(&harmless(&format!(
            "warning: saved ACLs that this cluster lacks, and may have revoked, give {} access to {}",
            listed("principal", &[principal.as_str()]),
            names(granted)
        )));
    }
    if grants.len() > PRINCIPALS_NAMED_MAX {
        observer.remark(&format!("warning: they give access to {} in all", counted(grants.len(), "principal")));
    }
    if refused.is_empty() || options.accepts_wider_access() {
        return Ok(());
    }
    Err(Error::WiderAccess {
        what: harmless(&format!("the saved ACLs would give access beyond the restored topics, to {}", names(&refused))),
        fix: "add the wanted ACLs with `chronik-server acl add`, and restore the topics by name, without --include acls\n\
              or add --allow-wider-access to restore all saved ACLs, also revoked ones"
            .to_owned(),
    })
}

/// Names the users that a cluster in use gets. Fails if it has made the backup, because it has then deleted them.
/// Also fails for one that ACLs which the backup lacks have `admitted` to other resources.
fn check_users(
    options: &RestoreOptions,
    added: &[&str],
    admitted: &BTreeSet<&str>,
    maker: Maker,
    observer: &dyn Observer,
) -> Result<(), Error> {
    if added.is_empty() {
        return Ok(());
    }
    let gains = added.iter().any(|user| admitted.contains(user));
    let state = match (maker, gains) {
        (Maker::ThisCluster, _) => "has deleted",
        (Maker::Predecessor { .. } | Maker::PossibleAncestor, _) => "lacks, and may have deleted",
        (Maker::OtherCluster, true) => "lacks but has further ACLs for",
        (Maker::OtherCluster, false) => "lacks",
    };
    let what =
        format!("the restore adds {}, which this cluster {state}, with the saved credentials", listed("user", added));
    if (maker.may_have_revoked() || gains) && !options.allow_wider_access {
        let fix = "add --skip users\nor add --allow-wider-access to let these users log in again".to_owned();
        return Err(Error::WiderAccess { what, fix });
    }
    observer.remark(&format!("warning: {what}"));
    Ok(())
}
