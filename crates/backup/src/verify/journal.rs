//! Verifies a journal: every kept entry with its parts and its link to the one before it, and every backup in the store.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::journal::Head;
use chronik_state::backup::reach::Shortfall;
use chronik_state::link::MIRROR_CONFIG;
use chronik_tier::backup::journal::{Journal, StoredEntry};
use chronik_tier::backup::{BackupError, Repository, Summary};
use chronik_units::text::harmless;
use chronik_units::time::{now_ms, rfc3339};
use futures_util::{StreamExt, stream};

use crate::budget::Budget;
use crate::catalogue::{inexact_mirrors_in, summary_of_point, unfinished_topic};
use crate::chain::{Chain, check_link, is_damage};
use crate::error::Error;
use crate::progress::{Observer, Progress};
use crate::successor;

/// Each entry may have a gap for each partition.
const GAPS_KEPT_MAX: usize = 100;
const FREED_GAP: &str = "the points before this one are deleted, and no entry has their expiry yet. The writer does that if the \
                         store is full; otherwise check the lifecycle rules of the bucket";

#[derive(Default)]
pub struct Verdict {
    pub entries: u64,
    pub backups: usize,
    /// The last point that a restore chooses, and whose base and entries are all intact.
    pub last_good: Option<Summary>,
    pub damage: Vec<BackupError>,
    /// The last gaps that the writer has recorded, with their times.
    pub gaps: Vec<(i64, String)>,
    /// The number of the gaps before these.
    pub earlier_gaps: usize,
    /// The sizes of the objects that a dry run has not read.
    pub unread_bytes: Vec<u64>,
}

struct Verification<'a> {
    repository: &'a Repository,
    chain: &'a Chain<'a>,
    progress: &'a Progress,
    dry_run: bool,
    verdict: Verdict,
    /// The summary of each backup by its ID, or none if the backup is damaged.
    backups: BTreeMap<String, Option<Summary>>,
    /// Whether each chunk is intact, by its key. Backups share chunks.
    chunks: BTreeMap<String, bool>,
    /// An entry so far has a mirror.
    has_mirror: bool,
    last_good_number: u64,
}

/// Returns none if the store has no journal.
pub async fn run(repository: &Repository, dry_run: bool, observer: &dyn Observer) -> Result<Option<Verdict>, Error> {
    let (chain, progress) = (&Chain::new(repository), &Progress::default());
    let (last_number, last) = chain.last_readable().await?;
    if last_number == 0 {
        return Ok(None);
    }
    warn_of_silence(&last, observer);
    let (verdict, backups, chunks, has_mirror, last_good_number) = Default::default();
    let mut verification =
        Verification { repository, chain, progress, dry_run, verdict, backups, chunks, has_mirror, last_good_number };
    let work = async {
        for id in repository.ids().await? {
            verification.check_backup(&id).await?;
        }
        verification.check_entries(&last.entry.head, last_number).await
    };
    progress.during(observer, Box::pin(work)).await?;
    let bases = verification.backups.values().flatten().filter(|base| last.entry.head.owns_base(base.journal_id));
    if let Some(base) =
        bases.max_by_key(|base| base.journal_number).filter(|base| base.journal_number > Some(last_number))
        && base.journal_number > Some(chain.journal.last_number().await?)
    {
        let why = format!("the journal ends before it, and the base {} shows that it went on", base.id);
        verification.verdict.damage.push(BackupError::damaged(&Journal::key(last_number + 1), why));
    }
    // The status reports such a topic, and a scheduled check must not fail for each restore.
    if let Some(point) = &mut verification.verdict.last_good {
        for line in point.lacks.extract_if(.., |line| unfinished_topic(line).is_some()) {
            observer.remark(&harmless(&format!("warning: the last good point lacks {line}")));
        }
    }
    if let Some(point) = verification.verdict.last_good.as_mut().filter(|_| verification.has_mirror)
        && point.inexact.is_none()
    {
        point.inexact = match Box::pin(chain.try_snapshot(verification.last_good_number)).await? {
            Some(snapshot) => inexact_mirrors_in(&snapshot),
            None => {
                Some("the journal has mirrors, whose links may have copied only a part of a transaction".to_owned())
            }
        };
    }
    let head = &last.entry.head;
    let is_far = Shortfall::of(head.last_change_ms(), head.exact_ms, last.entry.interval_ms) == Shortfall::Long;
    if let Some(point) = verification.verdict.last_good.as_mut().filter(|_| is_far && head.exact_number.is_some()) {
        let why = if head.base_id.is_some() { "are not exact" } else { "have no base" };
        point.lacks.push(format!(
            "the changes from {} to {}, whose entries {why}",
            rfc3339(head.exact_ms),
            rfc3339(head.last_change_ms())
        ));
    }
    if let Some(point) = &mut verification.verdict.last_good {
        let lacks =
            Box::pin(successor::of_cluster(&Chain::new(repository), &point.cluster_id)).await?.map(|(_, line)| line);
        point.lacks.extend(lacks);
    }
    Ok(Some(Verdict { backups: verification.backups.len(), ..verification.verdict }))
}

/// A living writer stores entries also while its cluster is idle. The store cannot tell a stopped cluster from a stalled backup.
fn warn_of_silence(StoredEntry { entry, .. }: &StoredEntry, observer: &dyn Observer) {
    if Shortfall::of(now_ms(), entry.head.time_ms, entry.interval_ms) == Shortfall::Long {
        observer.remark(&format!(
            "warning: the journal has had no entry since {}. If its cluster runs, the later records may have no backup: \
             check `chronik-server cluster status`",
            rfc3339(entry.head.time_ms)
        ));
    }
}

impl Verification<'_> {
    async fn check_backup(&mut self, id: &str) -> Result<(), Error> {
        let mut damage = Vec::new();
        let (mut is_intact, mut summary) = (true, None);
        match self.repository.manifest(id).await {
            Err(error) if is_damage(&error) => damage.push(error),
            read => {
                let mut manifest = read?;
                for topic in &mut manifest.contents.topics {
                    for (index, partition) in (0..).zip(&mut topic.partitions) {
                        partition.chunks.retain(|chunk| {
                            let count = self.chunks.len();
                            is_intact &= *self.chunks.entry(chunk.key(&topic.id, index)).or_insert(true);
                            self.chunks.len() > count
                        });
                        if self.dry_run {
                            self.verdict.unread_bytes.extend(partition.chunks.drain(..).map(|chunk| chunk.size_bytes));
                        }
                    }
                }
                let found = super::read_chunks(self.repository, &manifest, self.progress).await?;
                if !found.is_empty() && super::has_vanished(self.repository, id).await {
                    // Another backup may still name them.
                    found.iter().for_each(|found| _ = self.chunks.remove(&found.key));
                    return Ok(());
                }
                self.chunks.extend(found.iter().map(|found| (found.key.clone(), false)));
                damage.extend(found.into_iter().map(|found| found.error));
                summary = Some(manifest.summary);
            }
        }
        if damage.is_empty() || !super::has_vanished(self.repository, id).await {
            self.backups.insert(id.to_owned(), summary.filter(|_| is_intact && damage.is_empty()));
            self.verdict.damage.extend(damage);
        }
        Ok(())
    }

    async fn check_entries(&mut self, last: &Head, last_number: u64) -> Result<(), Error> {
        let (journal, progress, dry_run) = (&self.chain.journal, self.progress, self.dry_run);
        let budget = &Budget::new(self.repository, &Default::default());
        let reads = stream::iter(last.expired_number + 1..=last_number).map(|number| async move {
            let read =
                if dry_run { journal.read(number).await } else { read_whole(journal, number, budget, progress).await };
            (number, read)
        });
        let mut reads = Box::pin(reads.buffered(budget.parallel));
        let (mut previous, mut damage, mut unlisted) = (None::<String>, BTreeMap::new(), BTreeSet::new());
        // The last of the missing entries at the beginning, and the first point whose base began after exactly that one.
        let (mut missing_number, mut freed) = (last.expired_number, None::<Head>);
        while let Some((number, read)) = reads.next().await {
            self.verdict.entries += 1;
            let is_missing = matches!(&read, Err(BackupError::Missing(key)) if *key == Journal::key(number));
            if number == missing_number + 1 && (is_missing || last.seals.contains(&number)) {
                missing_number = number;
            }
            let before = previous.take();
            let stored = match read.and_then(|stored| check_link(&stored, before.as_deref()).map(|()| stored)) {
                Err(error) if is_damage(&error) => {
                    damage.insert(number, error);
                    continue;
                }
                read => read?,
            };
            let mut topics = stored.entry.definitions.iter().flat_map(|contents| &contents.topics);
            self.has_mirror |= topics.any(|topic| topic.link_configs.contains_key(MIRROR_CONFIG));
            let head = &stored.entry.head;
            if head.adoption_number == number && head.base_id.is_some() && head.base_number == missing_number {
                freed.get_or_insert_with(|| head.clone());
            }
            if let Some(id) = head.base_id.as_ref().filter(|_| number >= last.first_point_number) {
                let is_whole = damage.range(head.base_number + 1..).next().is_none();
                match self.backups.get(id) {
                    None => _ = unlisted.insert((head.base_number, id.clone())),
                    Some(Some(base)) if is_whole && head.choose(false) == Some(number) => {
                        self.verdict.last_good = Some(summary_of_point(base.clone(), &stored.entry));
                        self.last_good_number = number;
                    }
                    Some(_) => {}
                }
            }
            self.verdict.gaps.extend(stored.entry.gaps.iter().map(|gap| (head.time_ms, gap.clone())));
            let surplus = self.verdict.gaps.len().saturating_sub(GAPS_KEPT_MAX);
            self.verdict.gaps.drain(..surplus);
            self.verdict.earlier_gaps += surplus;
            self.verdict
                .unread_bytes
                .extend(stored.part_places().filter(|_| dry_run).map(|place| place.name.size_bytes));
            previous = Some(stored.checksum);
        }
        // The writer may have expired more in the meantime.
        let mut now = self.chain.last_readable().await?.1.entry.head;
        // A full store may have refused the entry with an expiry (ADR 0113). No other deletion has a reason to end at a base.
        if let Some(oldest) =
            freed.filter(|oldest| damage.range(..=oldest.base_number).any(|(at, _)| !now.is_expired(*at)))
        {
            now.expire(&oldest);
            self.verdict.gaps.push((oldest.time_ms, FREED_GAP.to_owned()));
        }
        self.verdict
            .damage
            .extend(damage.into_iter().filter(|(number, _)| !now.is_expired(*number)).map(|(_, error)| error));
        for (_, id) in unlisted.into_iter().filter(|(number, _)| now.needs_base(*number)) {
            match self.repository.check_exists(&id).await {
                Ok(()) => self.check_backup(&id).await?,
                Err(error) if is_damage(&error) => self.verdict.damage.push(error),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

/// Reads an entry with its parts.
pub(crate) async fn read_whole(
    journal: &Journal<'_>,
    number: u64,
    budget: &Budget,
    progress: &Progress,
) -> Result<StoredEntry, BackupError> {
    let stored = journal.read(number).await?;
    for place in stored.part_places() {
        let _memory = budget.for_chunk(place.name.size_bytes).await;
        journal.read_part(&place).await?;
        progress.advance(place.name.size_bytes);
    }
    Ok(stored)
}
