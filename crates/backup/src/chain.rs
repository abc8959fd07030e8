//! Reads the entries of a journal: the last one, the one at a time, and runs of them without a break.

use std::ops::RangeInclusive;

use chronik_state::backup::journal::{Head, follows};
use chronik_tier::backup::journal::{Journal, Snapshot, StoredEntry};
use chronik_tier::backup::{BackupError, Repository};
use futures_util::{StreamExt, stream};

use crate::error::Error;

/// The journal of a repository.
pub struct Chain<'a> {
    pub(crate) journal: Journal<'a>,
    parallel: usize,
}

impl<'a> Chain<'a> {
    pub fn new(repository: &'a Repository) -> Chain<'a> {
        Chain { journal: Journal::new(&repository.store), parallel: repository.store.concurrency() }
    }

    /// Returns the last entry; the default, with the number 0, if there is no journal.
    pub async fn last(&self) -> Result<StoredEntry, Error> {
        match self.journal.last_number().await? {
            0 => Ok(StoredEntry::default()),
            number => self.read(number).await,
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

    /// Returns the head of the last entry in `numbers` that is not later than `time_ms`. Fails if an unreadable one may be it.
    pub(crate) async fn find(&self, numbers: RangeInclusive<u64>, time_ms: i64) -> Result<Option<Head>, Error> {
        let (mut low, mut high, mut found) = (1.max(*numbers.start()), *numbers.end(), None::<Head>);
        let mut probe = high;
        while low <= high && found.as_ref().is_none_or(|head| head.time_ms != time_ms) {
            let head = self.readable_near(probe, low..=high).await?;
            if head.time_ms <= time_ms {
                (low, found) = (head.number + 1, Some(head));
            } else {
                high = head.number - 1;
            }
            probe = low.midpoint(high);
        }
        Ok(found)
    }

    /// Shows the entries from `first_number` up to `last` to `visit`, and returns the cluster at the last one.
    pub(crate) async fn walk(
        &self,
        first_number: u64,
        last: &StoredEntry,
        visit: &mut dyn FnMut(&StoredEntry),
    ) -> Result<Snapshot, Error> {
        let (full_number, mut snapshot, mut previous) = (last.entry.full_number, Snapshot::default(), None::<String>);
        let reads = stream::iter(first_number..=last.entry.head.number)
            .map(|number| async move { (number, self.journal.read(number).await) });
        let mut reads = Box::pin(reads.buffered(self.parallel));
        while let Some((number, read)) = reads.next().await {
            let checked = read.and_then(|stored| {
                check_link(&stored, previous.as_deref())?;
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
        let last_good = async {
            let before = self.readable_up_to(number.saturating_sub(1)).await?.entry.head;
            let point = self.try_read(before.choose(false).unwrap_or(0)).await?;
            Ok(point.map(|point| point.entry.head.time_ms))
        };
        last_good.await.map_or_else(|error: Error| error, |last_good_ms| Error::BrokenJournal { cause, last_good_ms })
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
    matches!(error, BackupError::Missing(_) | BackupError::Damaged { .. })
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
