//! Reads the entries of a journal: the last one, the one at a time, and runs of them without a break.

use std::cmp::Ordering;
use std::ops::RangeInclusive;
use std::time::Duration;

use chronik_state::backup::journal::{Head, follows};
use chronik_tier::backup::journal::{Entry, Journal, Snapshot, StoredEntry};
use chronik_tier::backup::{BackupError, Contents, Repository, Topic};
use futures_util::{StreamExt, stream};

use crate::error::Error;

const WATCH_POLL_MS: i64 = 1_000;

/// The journal of a repository.
pub struct Chain<'a> {
    pub(crate) journal: Journal<'a>,
    repository: &'a Repository,
}

impl<'a> Chain<'a> {
    pub fn new(repository: &'a Repository) -> Chain<'a> {
        Chain { journal: Journal::new(&repository.store), repository }
    }

    /// Returns the last entry; the default, with the number 0, if there is no journal.
    pub async fn last(&self) -> Result<StoredEntry, Error> {
        match self.journal.last_number().await? {
            0 => Ok(StoredEntry::default()),
            number => self.read(number).await,
        }
    }

    /// Returns the last entry, and the time of the first point that it keeps.
    pub async fn last_with_first_time(&self) -> Result<(Entry, i64), Error> {
        let mut last = self.last().await?.entry;
        loop {
            let number = last.head.first_point_number;
            if number == 0 || last.head.newest_number.is_none() {
                let first_ms = last.oldest_base_ms.unwrap_or_default();
                return Ok((last, first_ms));
            }
            let cause = match self.journal.read(number).await {
                Ok(first) => return Ok((last, first.entry.head.time_ms)),
                Err(cause) => cause,
            };
            // The point may have expired meanwhile.
            last = self.last().await?.entry;
            if last.head.first_point_number <= number {
                return Err(self.broken(number, cause).await);
            }
        }
    }

    /// Returns the last number, and the last entry that can be read.
    pub(crate) async fn last_readable(&self) -> Result<(u64, StoredEntry), Error> {
        let number = self.journal.last_number().await?;
        Ok((number, self.readable_up_to(number).await?))
    }

    pub async fn read(&self, number: u64) -> Result<StoredEntry, Error> {
        match self.journal.read(number).await {
            Ok(stored) => Ok(stored),
            Err(cause) => Err(self.broken(number, cause).await),
        }
    }

    /// Returns the topics, groups and other parts of a point, without its records.
    pub(crate) async fn contents_at(&self, number: u64) -> Result<Contents, Error> {
        Ok(self.snapshot(&self.read(number).await?).await?.into_contents())
    }

    /// Returns whether neither entry `number` nor a part of it arrives. It counts reads, so that an outage of the store is no silence.
    pub(crate) async fn stays_silent(&self, number: u64, watch_ms: i64) -> Result<bool, Error> {
        let parts = self.journal.count_parts(number).await?;
        for _ in 0..watch_ms / WATCH_POLL_MS {
            tokio::time::sleep(Duration::from_millis(WATCH_POLL_MS as u64)).await;
            if self.journal.has(number).await? {
                return Ok(false);
            }
        }
        Ok(self.journal.count_parts(number).await? == parts)
    }

    /// Returns the head of the last entry in `numbers` that is not later than `time_ms`. Fails if an unreadable one may be it.
    ///
    /// Where a clock went back, several runs of entries have such an entry, and the nearest in time is the right one.
    pub(crate) async fn find(&self, numbers: RangeInclusive<u64>, time_ms: i64) -> Result<Option<Head>, Error> {
        let mut runs = self.readable_up_to(*numbers.end()).await?.entry.head.clock_runs(numbers);
        if time_ms == i64::MAX {
            runs.drain(..runs.len() - 1);
        }
        let mut found = Vec::new();
        for run in runs {
            found.extend(self.search(run, &|head| head.time_ms.cmp(&time_ms)).await?);
        }
        Ok(found.into_iter().max_by_key(|head| head.time_ms))
    }

    /// Returns the head of the last entry in `numbers` that `compare` does not find greater than the wanted one.
    pub(crate) async fn search(
        &self,
        numbers: RangeInclusive<u64>,
        compare: &dyn Fn(&Head) -> Ordering,
    ) -> Result<Option<Head>, Error> {
        let (mut low, mut high, mut found) = (1.max(*numbers.start()), *numbers.end(), None::<Head>);
        let mut probe = high;
        while low <= high && found.as_ref().is_none_or(|head| compare(head).is_ne()) {
            let head = self.readable_near(probe, low..=high).await?;
            if compare(&head).is_le() {
                (low, found) = (head.number + 1, Some(head));
            } else {
                high = head.number - 1;
            }
            probe = low.midpoint(high);
        }
        Ok(found)
    }

    /// Returns the cluster at an entry, unless that has expired or is damaged.
    pub(crate) async fn try_snapshot(&self, number: u64) -> Result<Option<Snapshot>, Error> {
        let Some(stored) = self.try_read(number).await? else { return Ok(None) };
        match self.snapshot(&stored).await {
            Err(Error::BrokenJournal { .. }) => Ok(None),
            walked => walked.map(Some),
        }
    }

    /// Returns the cluster at an entry.
    pub(crate) async fn snapshot(&self, stored: &StoredEntry) -> Result<Snapshot, Error> {
        self.walk(stored.entry.full_number.max(1), stored, &mut |_| ()).await
    }

    /// Shows the entries from `first_number` up to `last` to `visit`, and returns the cluster at the last one.
    ///
    /// After the adoption of the base, it skips the entries that a digest covers. Only then `visit` sees that digest.
    pub(crate) async fn walk(
        &self,
        first_number: u64,
        last: &StoredEntry,
        visit: &mut dyn FnMut(&StoredEntry),
    ) -> Result<Snapshot, Error> {
        let (full_number, mut snapshot, mut previous) = (last.entry.full_number, Snapshot::default(), None::<String>);
        let digested = first_number.max(last.entry.head.adoption_number)..full_number;
        let is_skipped =
            |number: u64| digested.contains(&number) && !(full_number - number).is_multiple_of(Entry::FULL_EVERY);
        let reads = stream::iter((first_number..=last.entry.head.number).filter(|number| !is_skipped(*number)))
            .map(|number| async move { (number, self.journal.read(number).await) });
        let mut reads = Box::pin(reads.buffered(self.repository.store.concurrency()));
        while let Some((number, read)) = reads.next().await {
            let checked = read.and_then(|mut stored| {
                if !is_skipped(number.saturating_sub(1)) {
                    check_link(&stored, previous.as_deref())?;
                    stored.entry.digest = None;
                } else if stored.entry.digest.as_ref().is_none_or(|digest| Some(&digest.previous) != previous.as_ref())
                {
                    return Err(BackupError::damaged(
                        &Journal::key(number),
                        "it does not continue the full entry before it",
                    ));
                }
                if number >= full_number {
                    snapshot.apply(&stored.entry).map_err(|why| BackupError::damaged(&Journal::key(number), why))?;
                }
                visit(&stored);
                Ok(stored.checksum)
            });
            match checked {
                Ok(checksum) => previous = Some(checksum),
                Err(cause) => {
                    // The other reads hold places in the store's budget.
                    drop(reads);
                    return Err(self.broken(number, cause).await);
                }
            }
        }
        Ok(snapshot)
    }

    /// Returns the error for an object that the points from `number` on need.
    pub(crate) async fn broken(&self, number: u64, cause: BackupError) -> Error {
        if !is_damage(&cause) {
            return cause.into();
        }
        let broken = async {
            let last = self.last_readable().await?.1.entry.head;
            let last_good_ms =
                self.last_good_ms(number, last.first_point_number, key_of(&cause).unwrap_or_default()).await?;
            let is_expired = matches!(cause, BackupError::Missing(_))
                && number > 0
                && (last.is_expired(number) || self.is_freed(number, &last).await?);
            Ok(Error::BrokenJournal { cause, last_good_ms, is_expired })
        };
        Box::pin(broken).await.unwrap_or_else(|error| error)
    }

    /// Returns whether an entry is among missing ones at the beginning that end exactly where a base begins. A full store may have
    /// refused the entry with their expiry (ADR 0113).
    async fn is_freed(&self, number: u64, last: &Head) -> Result<bool, Error> {
        for id in self.repository.ids().await? {
            let Ok(base) = self.repository.summary(&id).await else { continue };
            let Some(end) = base.journal_number.filter(|end| last.owns_base(base.journal_id) && *end >= number) else {
                continue;
            };
            if self.journal.has(end + 1).await? {
                let mut before = self.journal.listed_before(end + 1).await?;
                while let Some(seal) = before.filter(|listed| last.seals.contains(listed)) {
                    before = self.journal.listed_before(seal).await?;
                }
                return Ok(before.is_none_or(|listed| last.is_expired(listed)));
            }
        }
        Ok(false)
    }

    /// Returns the time of the last point from `first_number` on and before `number` that does not need the object. Bases share chunks.
    async fn last_good_ms(&self, mut number: u64, first_number: u64, damaged_key: &str) -> Result<Option<i64>, Error> {
        let has_chunk = |topic: &Topic| topic.chunks().any(|(index, chunk)| chunk.key(&topic.id, index) == damaged_key);
        loop {
            let chosen = self.readable_up_to(number.saturating_sub(1)).await?.entry.head.choose(false);
            let Some(chosen) = chosen.filter(|chosen| (first_number..number).contains(chosen)) else { return Ok(None) };
            number = chosen;
            let Some(head) = self.try_read(chosen).await?.map(|point| point.entry.head) else { continue };
            match self.repository.manifest(head.base_id.as_deref().unwrap_or_default()).await {
                Ok(base) if !base.contents.topics.iter().any(has_chunk) => return Ok(Some(head.time_ms)),
                Err(error) if !is_damage(&error) => return Err(error.into()),
                _ => number = head.adoption_number,
            }
        }
    }

    async fn readable_up_to(&self, mut number: u64) -> Result<StoredEntry, Error> {
        while number > 0 {
            match self.try_read(number).await? {
                Some(stored) => return Ok(stored),
                None => number = self.journal.listed_before(number).await?.unwrap_or(0),
            }
        }
        Ok(StoredEntry::default())
    }

    /// Looks at growing distances, so that a large hole costs few requests.
    async fn readable_near(&self, number: u64, numbers: RangeInclusive<u64>) -> Result<Head, Error> {
        let around = (0..40).flat_map(|power| [number.saturating_sub(1 << power), number + (1 << power)]);
        for candidate in [number].into_iter().chain(around).filter(|candidate| numbers.contains(candidate)) {
            if let Some(stored) = self.try_read(candidate).await? {
                return Ok(stored.entry.head);
            }
        }
        Ok(self.read(*numbers.start()).await?.entry.head)
    }

    pub(crate) async fn try_read(&self, number: u64) -> Result<Option<StoredEntry>, Error> {
        match self.journal.read(number).await {
            Err(error) if is_damage(&error) => Ok(None),
            read => Ok(Some(read?)),
        }
    }
}

pub(crate) fn is_damage(error: &BackupError) -> bool {
    key_of(error).is_some()
}

/// Returns the key of the missing or damaged object.
pub fn key_of(error: &BackupError) -> Option<&str> {
    match error {
        BackupError::Missing(key) | BackupError::Damaged { key, .. } => Some(key),
        _ => None,
    }
}

/// `previous` is the checksum of the entry before it, if that was read.
pub(crate) fn check_link(stored: &StoredEntry, previous: Option<&str>) -> Result<(), BackupError> {
    match previous.is_none_or(|previous| follows(stored.entry.previous.as_str(), previous)) {
        true => Ok(()),
        false => Err(BackupError::damaged(
            &Journal::key(stored.entry.head.number),
            "it does not continue the entry before it",
        )),
    }
}
