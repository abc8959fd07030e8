//! Begins a new term, expires snapshots, and deletes the files to which no snapshot refers.

use std::collections::BTreeSet;
use std::time::Duration;

use chronik_iceberg::{ManifestFile, Snapshot};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::TimestampMs;
use chronik_state::table::{SnapshotFacts, Sweep, expired_snapshots};
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::commit::Draft;
use crate::error::Trouble;
use crate::inherited;
use crate::names;
use crate::open::{OpenTable, unsigned};

/// Each commit and each query reads the summaries of all snapshots, and each summary has the offsets of all partitions.
const SNAPSHOTS_MAX: usize = 500;
const SNAPSHOTS_MIN: usize = 20;
const POSITIONS_MAX: usize = 100_000;
const PARALLEL_READS: usize = 16;
/// No write of a file takes so long.
const UNFINISHED_AGE: Duration = Duration::from_secs(3600);

impl OpenTable<'_> {
    /// Returns the time of the next sweep.
    pub(crate) fn sweep_due_ms(&self) -> Option<TimestampMs> {
        let metadata = &self.loaded.metadata;
        let has_too_many =
            metadata.snapshots.len() >= self.snapshots_max() + metadata.retained_snapshots(now_ms()).len();
        if has_too_many {
            return Some(0);
        }
        // An idle table sweeps only once, so that sweep must not spare the inherited files.
        let earliest_ms = inherited::hold(self.context).map_or(0, |hold| hold.end_ms());
        self.progress.sweep_due_ms(self.context.config().snapshot_retention_ms).map(|due_ms| due_ms.max(earliest_ms))
    }

    /// Commits an empty snapshot with the next term, after which no earlier attempt of a commit can succeed.
    pub(crate) async fn begin_term(&mut self, expired_snapshots: Vec<i64>) -> Result<(), Trouble> {
        let progress = self.progress.next_term(now_ms());
        let draft = Draft { progress, expired_snapshots, keys: self.keys.take(), ..self.draft() };
        self.commit(draft).await
    }

    /// Returns the snapshots that a sweep removes.
    pub(crate) fn expired_snapshots(&self) -> Vec<i64> {
        let metadata = &self.loaded.metadata;
        let mut snapshots = Vec::from_iter(&metadata.snapshots);
        snapshots.sort_by_key(|snapshot| snapshot.sequence_number);
        let retained = metadata.retained_snapshots(now_ms());
        let facts = |snapshot: &Snapshot| SnapshotFacts {
            id: snapshot.snapshot_id,
            created_ms: snapshot.timestamp_ms,
            is_referenced: retained.contains(&snapshot.snapshot_id),
        };
        let before_ms = now_ms() - self.context.config().snapshot_retention_ms;
        expired_snapshots(&Vec::from_iter(snapshots.into_iter().map(facts)), before_ms, self.snapshots_max() * 3 / 4)
    }

    /// Publishes the commit of a new term, and deletes unused files. If one reference cannot be read, it deletes none.
    pub(crate) async fn sweep(&self) -> Result<(), Trouble> {
        let published = self.publish().await;
        let Some(sweep) = Sweep::after(&self.progress, published.is_ok()) else { return published };
        // Iceberg's property for a table whose files belong to other tables too.
        if self.loaded.metadata.properties.get("gc.enabled").is_some_and(|value| value.eq_ignore_ascii_case("false")) {
            return Ok(());
        }
        let (store, directory) = (self.catalog.warehouse().store(), &self.loaded.address.directory);
        let referenced = self.referenced_files().await?;
        let is_unused = |key: &String| {
            let name = names::parse(key);
            sweep.deletes(name.map(|(term, _)| term), name.is_some_and(|name| referenced.contains(&name)))
        };
        let mut objects = store.list(directory).await?;
        objects.retain(|object| !inherited::is_kept(inherited::hold(self.context), object));
        let unused = Vec::from_iter(objects.into_iter().map(|object| object.key).filter(is_unused));
        store.delete_all(&unused).await?;
        Ok(store.delete_unfinished(directory, UNFINISHED_AGE, names::is_own).await?)
    }

    /// Returns the terms and ids, which do not depend on how another program spells a URL.
    async fn referenced_files(&self) -> Result<BTreeSet<(u64, u128)>, Trouble> {
        let snapshots = &self.loaded.metadata.snapshots;
        let mut referenced: BTreeSet<_> =
            snapshots.iter().filter_map(|snapshot| names::parse(&snapshot.manifest_list)).collect();
        let (mut seen, mut manifests) = (BTreeSet::new(), Vec::<ManifestFile>::new());
        let mut lists =
            stream::iter(snapshots).map(|snapshot| self.manifests_of(snapshot)).buffer_unordered(PARALLEL_READS);
        while let Some(listed) = lists.try_next().await? {
            manifests.extend(listed.into_iter().filter(|manifest| seen.insert(manifest.path.clone())));
        }
        let read = async |manifest: ManifestFile| {
            let paths = self.live_entries(&manifest).await?.into_iter().map(|entry| entry.file.path);
            Ok::<_, Trouble>(Vec::from_iter(paths.chain([manifest.path]).filter_map(|path| names::parse(&path))))
        };
        let largest_bytes = manifests.iter().map(|manifest| unsigned(manifest.length_bytes)).max().unwrap_or(0);
        let reads = parallel_reads(largest_bytes, self.context.budget.fetch_bytes);
        let mut files = stream::iter(manifests).map(read).buffer_unordered(reads);
        while let Some(files) = files.try_next().await? {
            referenced.extend(files);
        }
        Ok(referenced)
    }

    fn snapshots_max(&self) -> usize {
        (POSITIONS_MAX / self.progress.positions.len().max(1)).clamp(SNAPSHOTS_MIN, SNAPSHOTS_MAX)
    }
}

/// Returns the number of manifests that fit the memory together. A larger one is read alone.
fn parallel_reads(manifest_bytes: u64, memory_bytes: usize) -> usize {
    ((memory_bytes as u64 / manifest_bytes.max(1)) as usize).clamp(1, PARALLEL_READS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn larger_manifests_are_read_fewer_at_a_time() {
        assert_eq!([0, 9_000, 1 << 20, 8 << 20].map(|bytes| parallel_reads(bytes, 4 << 20)), [16, 16, 4, 1]);
    }
}
