//! Finds the wanted topics and records that the journal has, but not at the chosen point.

use std::collections::BTreeMap;

use chronik_operations::patterns::Patterns;
use chronik_tier::backup::{Manifest, Repository, Topic};
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;

use super::later::state;
use super::tail::{self, Tail};
use crate::catalogue::Catalogue;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::progress::Observer;
use crate::schemas::is_registry;

/// The last entry that has each topic, by its name, as far as the points that a restore has passed know it.
#[derive(Default)]
pub(super) struct LastSeen(BTreeMap<String, u64>);

impl LastSeen {
    pub(super) fn add(&mut self, number: u64, point: &Manifest, tail: &Tail) {
        let present =
            point.contents.topics.iter().filter(|topic| !is_registry(topic)).map(|topic| (&topic.name, number));
        for (name, number) in present.chain(tail.deleted.iter().map(|(name, before)| (name, *before))) {
            let last = self.0.entry(name.clone()).or_default();
            *last = number.max(*last);
        }
    }

    /// Fails if a wanted topic has records after the point of entry `chosen`. Returns the lines for `Summary::lacks`.
    /// `went_back`: the point is from before a deletion, so the wanted topics are deleted ones.
    pub(super) async fn check(
        &self,
        (chosen, point): (u64, &Manifest),
        went_back: bool,
        options: &RestoreOptions,
        repository: &Repository,
        observer: &dyn Observer,
    ) -> Result<Vec<String>, Error> {
        let (chain, time) = (Chain::new(repository), rfc3339(point.summary.point_ms));
        let wanted = Patterns::new(&options.transfer.topics).choose(self.0.keys().cloned(), |_| false).names;
        let (mut deleted, mut later, mut cut) = (Vec::new(), BTreeMap::<u64, Vec<&str>>::new(), Vec::new());
        for name in wanted.iter().map(String::as_str) {
            match self.0[name] {
                number if number > chosen => later.entry(number).or_default().push(name),
                _ if state_of(point, name).is_none() => deleted.push(name),
                _ => {}
            }
        }
        let mut lacks = Vec::new();
        for (number, names) in later {
            let last = match chain.try_read(number).await?.and_then(|stored| stored.entry.head.newest_number) {
                Some(newest) if newest == number => tail::unless_broken(tail::load(&chain, repository, number).await)?,
                _ => None,
            };
            let differs =
                |name: &&str| last.as_ref().is_none_or(|(last, _)| state_of(last, name) != state_of(point, name));
            let (longer, mut changed): (Vec<_>, Vec<_>) = names.into_iter().partition(differs);
            cut.extend(longer);
            changed.retain(|name| {
                let is_named = |other: &str| other == *name;
                last.as_ref().is_some_and(|(last, _)| state(last, &is_named) != state(point, &is_named))
            });
            lacks.extend((!changed.is_empty()).then(|| {
                format!(
                    "changes to the configs, starts or groups of {} after {time}; restore each by its name",
                    listed("topic", &changed)
                )
            }));
        }
        if !cut.is_empty() {
            let topics = listed("topic", &cut);
            if !options.newest {
                return Err(Error::NeedsChoice {
                    what: format!(
                        "the last point with all wanted topics is {time}, and lacks later records of {topics}"
                    ),
                    fix: format!(
                        "restore each topic by a command of its own, which takes its last point\n\
                         or restore the common point with --until {time}"
                    ),
                });
            }
            lacks.push(format!("the records of {topics} after {time}"));
        }
        if !deleted.is_empty() {
            let line = format!("{}, deleted before {time}; restore each by its name", listed("topic", &deleted));
            match went_back {
                true => lacks.push(line),
                false => observer.remark(&harmless(&format!("warning: the restore leaves out {line}"))),
            }
        }
        Ok(lacks)
    }
}

/// Returns the ID and the end offsets of a topic.
fn state_of<'a>(point: &'a Manifest, name: &str) -> Option<(&'a str, Vec<i64>)> {
    let topic: &Topic = point.contents.topics.iter().find(|topic| topic.name == name)?;
    Some((&topic.id, topic.partitions.iter().map(|partition| partition.end_offset).collect()))
}

/// If the point of entry `number` has no topics, returns the options that choose the last one before it that has some.
pub(super) async fn last_with_topics(
    repository: &Repository,
    mut number: u64,
    (point, tail): (&Manifest, &Tail),
    first_point_number: u64,
) -> Result<Option<String>, Error> {
    if has_topics(point) {
        return Ok(None);
    }
    // A history may not know the deletions before it.
    let before = |tail: &Tail| tail.deleted.values().copied().max().unwrap_or(tail.history_number.saturating_sub(1));
    let (chain, mut earlier) = (Chain::new(repository), before(tail));
    loop {
        let kept = first_point_number.max(1)..number;
        let head = if kept.contains(&earlier) { chain.try_read(earlier).await? } else { None };
        let Some(found) = head.and_then(|stored| stored.entry.head.newest_number).filter(|found| kept.contains(found))
        else {
            return Ok(None);
        };
        let Some((point, tail)) = tail::unless_broken(tail::load(&chain, repository, found).await)? else {
            return Ok(None);
        };
        if has_topics(&point) {
            let newest = if point.summary.inexact.is_some() { " --newest" } else { "" };
            return Ok(Some(format!("--until {}{newest}", rfc3339(point.summary.point_ms))));
        }
        (number, earlier) = (found, before(&tail));
    }
}

pub(super) fn has_topics(point: &Manifest) -> bool {
    !point.contents.topics.iter().all(is_registry)
}

/// Names the wanted topics whose deletion the journal has seen, for the restore of a newer backup.
pub(super) fn warn_of_deleted(tail: &Tail, options: &RestoreOptions, observer: &dyn Observer) {
    let deleted = Patterns::new(&options.transfer.topics).choose(tail.deleted.keys().cloned(), |_| false).names;
    if !deleted.is_empty() {
        let topics = listed("topic", &Vec::from_iter(deleted.iter().map(String::as_str)));
        observer.remark(&harmless(&format!(
            "warning: {topics}: deleted before that backup; the journal has the records for an earlier --until"
        )));
    }
}

/// Returns a line for `Summary::lacks` if an earlier backup has more topics than the `empty` one.
pub(super) async fn of_empty_backup(repository: &Repository, empty: &Manifest) -> Result<Option<String>, Error> {
    let summaries = Catalogue::load(repository).await?.summaries;
    let fuller =
        summaries.iter().rfind(|other| other.point_ms < empty.summary.point_ms && other.topics > empty.summary.topics);
    Ok(fuller.map(|other| format!("all topics: restore the last backup that has some with --backup {}", other.id)))
}
