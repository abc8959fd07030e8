//! Joins a point of the journal with its base. The *tail* is the part of the journal between them.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::Markers;
use chronik_tier::backup::journal::{Digest, Journal, Origin, PartPlace, Snapshot, StoredEntry};
use chronik_tier::backup::{BackupError, Chunk, LastBatch, Manifest, Repository, Summary, Topic};

use crate::catalogue::summary_of_point;
use crate::chain::Chain;
use crate::error::Error;
use crate::point::{LogKey, parse_id};

/// Empty in the restore of a backup.
#[derive(Default)]
pub(super) struct Tail {
    /// The point's entry.
    pub(super) number: u64,
    /// The first entry that needs the base.
    pub(super) adoption_number: Option<u64>,
    /// The last exact point up to it, whose offsets of groups a restore may take.
    pub(super) exact_number: Option<u64>,
    /// The restoring cluster reports that it writes the journal.
    pub(super) is_written_here: bool,
    /// Of the point's entry. Only a reader of the store knows it.
    pub(super) checksum: String,
    /// The first entry of the point's history.
    pub(super) history_number: u64,
    pub(super) logs: BTreeMap<LogKey, TailLog>,
    pub(super) parts: Vec<PartPlace>,
    /// The last entry that has each deleted topic, by its name.
    pub(super) deleted: BTreeMap<String, u64>,
    /// See [`Entry::caught_up_ms`](chronik_tier::backup::journal::Entry::caught_up_ms).
    pub(super) caught_up_ms: i64,
    /// See [`Entry::incomplete`](chronik_tier::backup::journal::Entry::incomplete).
    pub(super) incomplete: Option<BTreeSet<String>>,
    /// See [`Entry::overtaken`](chronik_tier::backup::journal::Entry::overtaken).
    pub(super) overtaken: BTreeSet<String>,
    /// See [`Entry::drained`](chronik_tier::backup::journal::Entry::drained).
    pub(super) drained: BTreeSet<String>,
    /// About the time of the first entry with records of each topic, by its ID.
    pub(super) first_ms: BTreeMap<String, i64>,
    /// The present ID of each topic that the parts have under the ID of a lost cluster.
    pub(super) new_ids: BTreeMap<u128, u128>,
    /// The ID under which the base has the chunks of such a topic, by its present one.
    chunk_ids: BTreeMap<String, String>,
    /// The time of the last entry that was read. The entries of a digest are later.
    read_ms: i64,
    /// The entries with records of each topic, by its ID.
    entries: BTreeMap<String, Vec<u64>>,
}

#[derive(Default)]
pub(super) struct TailLog {
    /// The end of the base.
    pub(super) first_offset: i64,
    pub(super) markers: Markers,
    /// At the point, if the writer has seen it.
    pub(super) last_batch: Option<LastBatch>,
    /// The offsets that the base and the entries cover without a hole.
    covered: std::ops::Range<i64>,
}

struct Base {
    summary: Summary,
    chunks: BTreeMap<LogKey, Vec<Chunk>>,
}

/// Reads the entries and digests of a point, without their records. The manifest has the point's state and the base's chunks.
pub(super) async fn load(chain: &Chain<'_>, repository: &Repository, number: u64) -> Result<(Manifest, Tail), Error> {
    let point = chain.read(number).await?;
    let head = &point.entry.head;
    let (Base { summary, mut chunks }, mut tail, mut snapshot) = join(chain, repository, &point).await?;
    (tail.number, tail.exact_number) = (number, head.exact_number);
    tail.checksum.clone_from(&point.checksum);
    tail.overtaken.clone_from(&point.entry.overtaken);
    tail.drained.clone_from(&point.entry.drained);
    tail.deleted = std::mem::take(&mut snapshot.deleted);
    (tail.caught_up_ms, tail.incomplete) = (point.entry.caught_up_ms, point.entry.incomplete.clone());
    for (id, logs) in &snapshot.logs {
        for (index, log) in (0..).zip(logs) {
            let last = log.last_batch.map(|(leader_epoch, crc)| LastBatch {
                last_offset: log.end_offset - 1,
                leader_epoch,
                crc,
            });
            tail.logs.entry((parse_id(id), index)).and_modify(|known| known.last_batch = last);
        }
    }
    let mut contents = snapshot.into_contents();
    for topic in &mut contents.topics {
        for (index, partition) in (0..).zip(&mut topic.partitions) {
            let log = (parse_id(&topic.id), index);
            let covered = tail.logs.get(&log).map_or(0..0, |log| log.covered.clone());
            if partition.start_offset < covered.start || covered.end < partition.end_offset {
                let why = format!("its base and entries lack records of {}-{index}", topic.name);
                return Err(chain.broken(head.adoption_number, BackupError::damaged(&Journal::key(number), why)).await);
            }
            partition.chunks = chunks.remove(&log).unwrap_or_default();
            partition.chunks.retain(|chunk| chunk.end_offset > partition.start_offset);
        }
    }
    let summary = summary_of_point(summary, &point.entry);
    Ok((Manifest { summary, contents }, tail))
}

/// Also returns the cluster at the point.
async fn join(
    chain: &Chain<'_>,
    repository: &Repository,
    point: &StoredEntry,
) -> Result<(Base, Tail, Snapshot), Error> {
    let head = &point.entry.head;
    let ((base, mut tail), first_number) = match head.continues_restored() {
        true => (Box::pin(join_origin(chain, repository, head.adoption_number)).await?, head.adoption_number),
        false => match repository.manifest(head.base_id.as_deref().unwrap_or_default()).await {
            Ok(manifest) => (begin(manifest), head.base_number + 1),
            Err(cause) => return Err(chain.broken(head.adoption_number, cause).await),
        },
    };
    (tail.adoption_number, tail.history_number) = (Some(head.adoption_number), head.history_number);
    let snapshot = chain.walk(first_number, point, &mut |stored| tail.add(stored)).await?;
    Ok((base, tail, snapshot))
}

fn begin(Manifest { summary, contents }: Manifest) -> (Base, Tail) {
    let (mut tail, mut chunks) = (Tail::default(), BTreeMap::new());
    for topic in contents.topics {
        for (index, partition) in (0..).zip(topic.partitions) {
            let (log, covered) = ((parse_id(&topic.id), index), partition.start_offset..partition.end_offset);
            tail.logs.insert(log, TailLog { first_offset: covered.end, covered, ..TailLog::default() });
            chunks.insert(log, partition.chunks);
        }
    }
    (Base { summary, chunks }, tail)
}

/// Returns the restored point that entry `number` continues, with the IDs that its topics have got (ADR 0090).
async fn join_origin(chain: &Chain<'_>, repository: &Repository, number: u64) -> Result<(Base, Tail), Error> {
    let origin = chain.read(number).await?.entry.origin.filter(|origin| origin.number < number);
    let point = match &origin {
        Some(origin) => Some(chain.read(origin.number).await?).filter(|point| point.checksum == origin.checksum),
        None => None,
    };
    let (Some(Origin { topic_ids, .. }), Some(point)) = (origin, point) else {
        let cause = BackupError::damaged(&Journal::key(number), "it does not continue the restored point");
        return Err(chain.broken(number, cause).await);
    };
    let (mut base, mut tail, snapshot) = join(chain, repository, &point).await?;
    let mut new_ids = BTreeMap::new();
    for (new, old) in topic_ids {
        let (new_id, old_id) = (parse_id(&new), parse_id(&old));
        for (index, restored) in (0..).zip(snapshot.logs.get(&old).into_iter().flatten()) {
            let mut log = tail.logs.remove(&(old_id, index)).unwrap_or_default();
            log.markers.on_restore(restored.end_offset);
            tail.logs.insert((new_id, index), log);
            let chunks = base.chunks.remove(&(old_id, index)).unwrap_or_default();
            base.chunks.insert((new_id, index), chunks);
        }
        let (entries, first_ms) = (tail.entries.remove(&old), tail.first_ms.remove(&old));
        tail.entries.extend(entries.map(|entries| (new.clone(), entries)));
        tail.first_ms.extend(first_ms.map(|first_ms| (new.clone(), first_ms)));
        let chunk_id = tail.chunk_ids.remove(&old).unwrap_or(old);
        tail.chunk_ids.insert(new, chunk_id);
        new_ids.insert(old_id, new_id);
    }
    tail.new_ids.values_mut().for_each(|id| *id = new_ids.get(id).copied().unwrap_or(*id));
    tail.new_ids.append(&mut new_ids);
    Ok((base, tail))
}

/// An earlier point may be intact.
pub(super) fn unless_broken<T>(loaded: Result<T, Error>) -> Result<Option<T>, Error> {
    match loaded {
        Err(Error::BrokenJournal { .. }) => Ok(None),
        loaded => loaded.map(Some),
    }
}

impl Tail {
    /// Returns the ID in the keys of a topic's chunks.
    pub(super) fn chunk_id<'a>(&'a self, topic: &'a Topic) -> &'a str {
        self.chunk_ids.get(&topic.id).unwrap_or(&topic.id)
    }

    /// Returns the parts of the entries that have records of a topic.
    pub(super) fn parts_of(&self, topic: &Topic) -> Vec<&PartPlace> {
        let needed: BTreeSet<_> = self.entries.get(&topic.id).into_iter().flatten().collect();
        self.parts.iter().filter(|part| needed.contains(&part.number)).collect()
    }

    /// Drops the parts of the entries that have no record of these topics.
    pub(super) fn keep_topics(&mut self, topics: &[Topic]) {
        let needed: BTreeSet<_> = topics.iter().filter_map(|topic| self.entries.get(&topic.id)).flatten().collect();
        self.parts.retain(|part| needed.contains(&part.number));
    }

    fn add(&mut self, stored: &StoredEntry) {
        stored.entry.digest.iter().for_each(|digest| self.add_digest(digest));
        self.parts.extend(stored.part_places());
        self.read_ms = stored.entry.head.time_ms;
        for (id, changes) in &stored.entry.logs {
            let (topic_id, mut has_records) = (parse_id(id), false);
            for change in changes {
                let log = self.logs.entry((topic_id, change.index)).or_default();
                has_records |= change.end_offset > change.from_offset.max(log.first_offset);
                log.cover(change.from_offset, change.end_offset);
                change
                    .markers
                    .iter()
                    .for_each(|(producer_id, offset, is_commit)| log.markers.push(*producer_id, *offset, *is_commit));
            }
            if has_records {
                self.entries.entry(id.clone()).or_default().push(stored.entry.head.number);
                self.first_ms.entry(id.clone()).or_insert(self.read_ms);
            }
        }
    }

    fn add_digest(&mut self, digest: &Digest) {
        self.parts.extend(digest.part_places());
        for (id, topic) in &digest.topics {
            self.entries.entry(id.clone()).or_default().extend(&topic.numbers);
            if !topic.numbers.is_empty() {
                self.first_ms.entry(id.clone()).or_insert(self.read_ms);
            }
            for (index, change) in &topic.logs {
                let log = self.logs.entry((parse_id(id), *index)).or_default();
                log.cover(change.from_offset, change.end_offset);
                for (producer_id, markers) in &change.markers {
                    markers.iter().for_each(|(offset, is_commit)| log.markers.push(*producer_id, *offset, *is_commit));
                }
            }
        }
    }
}

impl TailLog {
    fn cover(&mut self, from_offset: i64, end_offset: i64) {
        if from_offset > self.covered.end {
            self.covered.start = from_offset;
        }
        self.covered.end = self.covered.end.max(end_offset);
    }
}
