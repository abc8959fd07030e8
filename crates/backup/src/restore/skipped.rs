//! Names the wanted parts that the chosen backup has skipped, and the backups that have them.

use std::collections::BTreeSet;

use chronik_state::backup::exposure::Protection;
use chronik_tier::backup::{Contents, Manifest, Repository, Summary};
use chronik_units::text::harmless;

use crate::catalogue::Catalogue;
use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;
use crate::protection::saved_in;
use crate::schemas::is_registry;
use crate::server_state::parts_of;

/// Fails if the restore of a whole cluster has chosen the backup by itself, and another one has a skipped part.
///
/// Returns the ACLs that tell who could read the topics: those of another backup if this one has skipped them.
pub(super) async fn check(
    Manifest { summary, contents }: &mut Manifest,
    options: &RestoreOptions,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Protection, Error> {
    let (mut acls, mut avoidable, mut other_id) = (saved_in(contents), Vec::new(), None);
    let is_automatic = options.automatic_number.is_some();
    let is_journal = summary.journal_number.is_some() && options.backup.is_none();
    let source = if is_journal { "the journal".to_owned() } else { format!("backup {}", summary.id) };
    let warn = |text: String| observer.remark(&harmless(&format!("warning: {text}")));
    for part in Part::ALL {
        let (name, is_wanted) = (part.name(), options.restores(part));
        let is_compared = part == Part::Acls && !options.transfer.skip.contains(&part);
        let (is_needed, is_absent) = (is_wanted || is_compared, lacks_skipped(summary, contents, part));
        if !is_needed || !is_absent {
            continue;
        }
        let mut other = Box::pin(nearest_with(part, summary, repository)).await?;
        if let Some(other) = other.as_mut().filter(|_| !options.transfer.topics.is_empty()) {
            keep_topics_of(contents, &mut other.contents);
        }
        match &other {
            Some(other) if is_compared => {
                (acls, contents.anonymous) = (saved_in(&other.contents), other.contents.anonymous)
            }
            None if is_compared => warn(format!("{source} has no ACLs to compare, so its topics may get more readers")),
            _ => {}
        }
        let other = other.filter(|other| has_part(&other.contents, part)).map(|other| other.summary);
        let covers =
            other.as_ref().is_some_and(|other| other.selection.is_empty() || other.selection == summary.selection);
        match other.map(|other| other.id) {
            _ if !is_wanted => {}
            _ if options.include.contains(&part) => {
                summary.lacks.push(format!("the {name}, which the backup has skipped"));
            }
            Some(other) if options.backup.is_none() && options.is_whole() && !is_automatic => {
                avoidable.push(name);
                other_id = other_id.or(covers.then_some(other));
            }
            Some(other) if options.backup.is_none() => {
                summary.lacks.push(format!("the {name}, which the backup has skipped, and backup {other} has"));
            }
            _ => warn(format!("{source} has skipped the {name}, so the restore brings none back")),
        }
    }
    if avoidable.is_empty() {
        return Ok(acls);
    }
    // A backup of fewer topics is no choice.
    let price = if is_journal { ", or an earlier point with --until. Both lack the later records" } else { "" };
    let choice = other_id.map(|other| format!("choose another one, such as --backup {}{price}\nor ", harmless(&other)));
    Err(Error::NeedsChoice {
        what: harmless(&format!("{source} has skipped the {}, which other backups have", avoidable.join(" and the "))),
        fix: format!("{}restore without these parts: add --skip {}", choice.unwrap_or_default(), avoidable.join(",")),
    })
}

/// Returns the readable backup of the same cluster that is nearest in time and has not skipped the part.
async fn nearest_with(part: Part, chosen: &Summary, repository: &Repository) -> Result<Option<Manifest>, Error> {
    let mut summaries = Catalogue::load(repository).await?.summaries;
    summaries.retain(|summary| summary.cluster_id == chosen.cluster_id && !has_skipped(summary, part));
    // A backup of some topics has only their groups, mirrors and tables.
    summaries.sort_by_key(|summary| {
        let is_of_topics = matches!(part, Part::Groups | Part::Links | Part::Tables);
        let is_narrower = !summary.selection.is_empty() && summary.selection != chosen.selection;
        (is_of_topics && is_narrower, summary.point_ms.abs_diff(chosen.point_ms))
    });
    for summary in &summaries {
        match repository.manifest(&summary.id).await {
            Err(error) if crate::chain::is_damage(&error) => {}
            read => return Ok(Some(read?)),
        }
    }
    Ok(None)
}

/// Leaves out the groups, mirrors and tables of the topics that `chosen` lacks.
fn keep_topics_of(chosen: &Contents, other: &mut Contents) {
    let names: BTreeSet<&String> = chosen.topics.iter().map(|topic| &topic.name).collect();
    other.topics.retain(|topic| names.contains(&topic.name) || is_registry(topic));
    other.groups.retain(|group| group.offsets.iter().any(|offset| names.contains(&offset.topic)));
    other.state.records.retain(|record| names.contains(&record.topic));
}

pub(super) fn has_skipped(summary: &Summary, part: Part) -> bool {
    summary.skipped.iter().any(|skipped| skipped == part.name())
}

/// The point of a journal may have a part that its base has skipped.
pub(super) fn lacks_skipped(summary: &Summary, contents: &Contents, part: Part) -> bool {
    has_skipped(summary, part) && !has_part(contents, part)
}

fn has_part(contents: &Contents, part: Part) -> bool {
    let has_state = || contents.state.records.iter().any(|record| parts_of(&record.kind).contains(&part));
    match part {
        Part::Groups => !contents.groups.is_empty(),
        Part::Settings => !contents.settings.is_empty(),
        Part::Users => !contents.users.is_empty(),
        Part::Acls => !contents.acls.is_empty(),
        Part::Quotas => !contents.quotas.is_empty(),
        Part::Schemas => contents.topics.iter().any(is_registry),
        Part::Links => has_state() || contents.topics.iter().any(|topic| !topic.link_configs.is_empty()),
        Part::Tables => has_state(),
    }
}
