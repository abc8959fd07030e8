//! Collects the gaps of the deleted topics that a restore wants, from the journal and from the cluster.

use std::collections::BTreeSet;
use std::ops::Range;

use chronik_client::Cluster;
use chronik_operations::backup_query::journal_status;
use chronik_operations::patterns::{Patterns, is_pattern};
use chronik_tier::backup::journal::{Entry, Journal, StoredEntry};
use chronik_tier::backup::{Manifest, Repository};

use crate::chain::Chain;
use crate::error::Error;
use crate::options::RestoreOptions;
use crate::point::{PAUSE_GAP, topic_of_gap};

/// The most entries that are read after the one that was the last when the restore began.
const NEW_ENTRIES_MAX: u64 = 16;
/// The most entries with gaps that are read up to the point. Under constant purging, every entry may have one.
const EARLIER_ENTRIES_MAX: usize = 256;
const UNREAD_GAPS: &str =
    "any records in the journal's further gaps, which are too many to read. `backup verify` lists them";

pub(super) struct Gap {
    /// Empty for a pause of the journal and for an unreadable entry, which may hide any topic.
    pub(super) topic: String,
    pub(super) text: String,
    /// The topic was deleted after the point.
    pub(super) is_later: bool,
}

impl Gap {
    /// Returns whether an entry after the point cannot be read. Its gaps may be those of any wanted topic.
    pub(super) fn hides_later_gaps(&self) -> bool {
        self.is_later && self.topic.is_empty() && self.text != PAUSE_GAP
    }
}

/// The way back through the entries with gaps, of which each names the one before it.
struct Walk {
    unread: Range<u64>,
    point_number: u64,
    earlier_count: usize,
}

impl Walk {
    /// Returns whether this entry is read. All after the point are.
    fn enters(&mut self, number: u64) -> bool {
        if !self.unread.contains(&number) {
            return false;
        }
        self.unread.end = number;
        self.earlier_count += usize::from(number <= self.point_number);
        !self.is_cut()
    }

    fn is_cut(&self) -> bool {
        self.earlier_count > EARLIER_ENTRIES_MAX
    }
}

/// The places where gaps may be.
#[derive(Clone, Copy)]
pub(super) struct Sources<'a> {
    /// The last entry of the journal.
    pub(super) last: &'a Entry,
    /// A cluster that is set to write the journal, as its owner or not yet. It knows the gaps that it could not store.
    pub(super) writer: Option<&'a Cluster>,
    /// The last time at which that cluster was found in a stored state. None unless it owns the journal.
    pub(super) owner_ms: Option<i64>,
}

impl<'a> Sources<'a> {
    /// Returns the journal's cluster while it has not stored `next`, which is then empty. Only it knows the gaps of that entry.
    pub(super) fn owner_before(self, next: &Entry) -> Option<&'a Cluster> {
        self.writer.filter(|_| self.owner_ms.is_some() && next.head.number == 0)
    }

    /// Returns the gaps after the point of entry `number`, and for a pattern also the earlier ones, oldest first, and whether
    /// the earliest were left unread.
    /// `next` is the entry after the wanted state. With `--until`, only its gaps count, whether or not it is stored yet.
    pub(super) async fn collect(
        self,
        chain: &Chain<'_>,
        number: u64,
        next: &Entry,
        options: &RestoreOptions,
    ) -> Result<(Vec<Gap>, bool), Error> {
        let (wanted, last) = (&options.transfer.topics, self.last);
        let has_pattern = wanted.iter().any(|name| is_pattern(name));
        let of_entry = |entry: &Entry| {
            let of_topics = entry.gaps.iter().filter(|gap| gap.as_str() == PAUSE_GAP || topic_of_gap(gap).is_some());
            Vec::from_iter(of_topics.map(|gap| (entry.head.number, gap.clone())))
        };
        let (mut found, mut is_cut, mut unread) = (of_entry(next), false, None);
        if options.until_ms.is_none() {
            found.extend(of_entry(last));
            let first_number = if has_pattern { last.head.first_point_number } else { number + 1 };
            let mut walk = Walk { unread: first_number..last.head.number, point_number: number, earlier_count: 0 };
            let mut earlier = last.gap_number;
            while let Some(gap_number) = earlier
                && walk.enters(gap_number)
            {
                let Some(stored) = chain.try_read(gap_number).await? else {
                    let (text, is_later) = (unreadable(gap_number), gap_number > number);
                    unread = Some(Gap { topic: String::new(), text, is_later });
                    break;
                };
                found.extend(of_entry(&stored.entry));
                earlier = stored.entry.gap_number;
            }
            is_cut = walk.is_cut();
        }
        let writer = if options.until_ms.is_none() { self.writer } else { self.owner_before(next) };
        if let Some(cluster) = writer {
            let unstored = journal_status(cluster).await.into_iter().flat_map(|status| status.deletions);
            found.extend(unstored.filter_map(|deleted| Some((u64::MAX, deleted.gap?))));
            // The status leaves out the gaps that were stored meanwhile.
            for distance in 1..=NEW_ENTRIES_MAX {
                let Some(stored) = chain.try_read(last.head.number + distance).await? else { break };
                found.extend(of_entry(&stored.entry));
            }
        }
        found.sort();
        found.dedup();
        let patterns = Patterns::new(wanted);
        let last_pause = found.iter().rfind(|(_, text)| text == PAUSE_GAP).map(|(gap_number, _)| *gap_number);
        let pause = last_pause.filter(|gap_number| has_pattern || *gap_number > number).map(|gap_number| Gap {
            topic: String::new(),
            text: PAUSE_GAP.to_owned(),
            is_later: gap_number > number,
        });
        let gaps = found.into_iter().filter_map(|(gap_number, text)| {
            let topic = patterns.choose(topic_of_gap(&text).map(str::to_owned).into_iter(), |_| false).names.pop()?;
            Some(Gap { topic, text, is_later: gap_number > number })
        });
        Ok((gaps.chain(pause).chain(unread).collect(), is_cut))
    }
}

/// Returns a line for each gap that the journal has got since a backup of its cluster, and that may concern its topics. A further
/// line says if some were not read.
pub(super) async fn after_backup(repository: &Repository, backup: &Manifest) -> Result<BTreeSet<String>, Error> {
    let (chain, mut lines) = (Chain::new(repository), BTreeSet::new());
    let is_saved = |name: &str| backup.contents.topics.iter().any(|topic| topic.name == name);
    let (last_number, StoredEntry { mut entry, .. }) = chain.last_readable().await?;
    lines.extend((last_number > entry.head.number).then(|| format!("a gap: {}", unreadable(last_number))));
    let first_number = entry.head.first_point_number;
    for count in 0.. {
        if entry.head.time_ms <= backup.summary.point_ms || entry.head.cluster_id != backup.summary.cluster_id {
            break;
        }
        if count == EARLIER_ENTRIES_MAX {
            lines.insert(UNREAD_GAPS.to_owned());
            break;
        }
        let gaps = entry.gaps.iter().filter(|gap| *gap == PAUSE_GAP || topic_of_gap(gap).is_some_and(is_saved));
        lines.extend(gaps.map(|gap| format!("a gap of the journal after this backup: {gap}")));
        let Some(number) = entry.gap_number else { break };
        let Some(earlier) = chain.try_read(number).await? else {
            // An expired entry is no damage.
            lines.extend((number >= first_number).then(|| format!("a gap: {}", unreadable(number))));
            break;
        };
        entry = earlier.entry;
    }
    Ok(lines)
}

fn unreadable(number: u64) -> String {
    format!("{} is missing or damaged, and may have named lost records", Journal::key(number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_entries_up_to_the_point_are_limited() {
        let walk_from = |first_number: u64| {
            let mut walk = Walk { unread: first_number..2000, point_number: 999, earlier_count: 0 };
            let count = (0..2000).rev().take_while(|number| walk.enters(*number)).count();
            (count, walk.is_cut())
        };
        assert_eq!([1000, 744, 743, 1].map(walk_from), [(1000, false), (1256, false), (1256, true), (1256, true)]);
    }
}
