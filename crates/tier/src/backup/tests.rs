#![cfg(test)]

use bytes::Bytes;
use chronik_log::batch::batches;
use chronik_log::records::{self, BatchBuilder, RESTORE_PREFIX, check_restored, marker_batch};
use chronik_state::backup::batches_present;
use chronik_state::partition::producers::Marker;

use super::*;
use crate::{Location, Store, StoreConfig};

async fn acquire(store: &Store, purpose: Purpose) -> Result<Lease<'_>, BackupError> {
    let lease = Lease::write(store, purpose).await?;
    let Err(error) = lease.check_others().await else { return Ok(lease) };
    lease.release().await;
    Err(error)
}

/// The logs begin beyond what one request of fillers can reach.
const BASE: i64 = 1 << 35;

/// A random log in chunks, and for each record its offset and the offset from which it is committed. Its time is its offset.
fn history(mut seed: u64) -> (Partition, Vec<Bytes>, Vec<(i64, i64)>) {
    let mut random = |bound: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        ((seed >> 33) % bound) as i64
    };
    let (mut partition, mut objects) = (Partition::default(), Vec::new());
    let (mut writer, mut committed, mut open) =
        (ChunkWriter::new(BASE), Vec::new(), [Vec::new(), Vec::new(), Vec::new()]);
    for remaining in (0..20).rev() {
        let (offset, producer_id) = (writer.next_offset() + random(4) / 3, random(3));
        let open: &mut Vec<i64> = &mut open[producer_id as usize];
        let batch = if producer_id > 0 && random(3) == 0 {
            let commit = random(2) == 0;
            committed.extend(open.drain(..).filter(|_| commit).map(|record| (record, offset)));
            marker_batch(
                &Marker { producer_id, producer_epoch: 0, coordinator_epoch: 0, commit, transaction_version: 0 },
                offset,
            )
        } else {
            let (mut builder, offsets) =
                (BatchBuilder::new().producer(producer_id, 0, 0), offset..offset + 1 + random(3));
            offsets.clone().for_each(|time| builder.record(time, None, Some(b"value"), &[]));
            if producer_id == 0 {
                committed.extend(offsets.map(|record| (record, record)));
                builder.build()
            } else {
                open.extend(offsets);
                builder.transactional().build()
            }
        };
        writer.append(&mut [&offset.to_be_bytes(), &batch.bytes()[8..]].concat().into(), i64::MAX).unwrap();
        if remaining == 0 || random(4) == 0 {
            let (chunk, bytes) = writer.take().unwrap();
            partition.chunks.push(chunk);
            objects.push(bytes);
        }
    }
    committed.sort_unstable();
    (Partition { start_offset: BASE + random(5), end_offset: writer.next_offset(), ..partition }, objects, committed)
}

/// Returns the batches that a leader appends to a log that ends at `log_end`.
fn restore(partition: &Partition, objects: &[Bytes], end_offset: i64, mut log_end: i64) -> Vec<u8> {
    let mut replay = Replay::new(partition, end_offset, log_end);
    let needed = partition.chunks.iter().zip(objects).filter(|(chunk, _)| chunk.end_offset > log_end);
    let mut requests: Vec<Bytes> = needed.flat_map(|(_, object)| replay.requests(object).unwrap()).collect();
    requests.extend(replay.finish());
    let requests: Vec<&[u8]> = requests.iter().map(|request| request.strip_prefix(RESTORE_PREFIX).unwrap()).collect();
    for request in &requests {
        let offsets: Vec<_> =
            batches(request).flatten().map(|batch| batch.base_offset()..batch.last_offset() + 1).collect();
        assert_eq!(batches_present(&offsets, log_end), Some(0));
        log_end = offsets.last().unwrap().end;
    }
    assert_eq!(log_end, end_offset);
    requests.concat()
}

#[test]
fn a_restore_to_any_offset_has_exactly_the_records_committed_by_then() {
    for seed in 0..40 {
        let (partition, objects, committed) = history(seed);
        for end_offset in partition.start_offset..=partition.end_offset {
            let mut found = Vec::new();
            for batch in batches(&restore(&partition, &objects, end_offset, 0)) {
                let batch = batch.unwrap().verify().unwrap();
                check_restored(&batch, usize::MAX).unwrap();
                assert!(batch.producer_id() == -1 && !batch.is_transactional());
                found.extend(records::read(&batch).flatten().map(|record| (record.offset, record.timestamp)));
            }
            let expected =
                committed.iter().filter(|(offset, since)| *offset >= partition.start_offset && *since < end_offset);
            assert_eq!(found, expected.map(|(offset, _)| (*offset, *offset)).collect::<Vec<_>>(), "seed {seed}");
        }
    }
}

#[test]
fn a_restore_continues_after_any_batch() {
    for seed in 0..40 {
        let (partition, objects, _) = history(seed);
        let end_offset = partition.end_offset - seed as i64 % 5;
        let (whole, mut position) = (restore(&partition, &objects, end_offset, 0), 0);
        for batch in batches(&whole).flatten() {
            position += batch.bytes().len();
            assert_eq!(
                restore(&partition, &objects, end_offset, batch.last_offset() + 1),
                whole[position..],
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_manifest_of_a_later_version_is_refused() {
    let line = r#"{"version":2}"#;
    let decoded = Manifest::decode("key", format!("{} {line}\n", checksum(line.as_bytes())).as_bytes());
    assert!(matches!(decoded, Err(BackupError::Version { version: 2, .. })));
}

#[tokio::test]
async fn creation_and_deletion_exclude_each_other_until_a_lease_expires() {
    let root = tempfile::tempdir().unwrap();
    let store = Store::open(&StoreConfig::new(Location::Directory(root.path().to_owned()))).unwrap();
    let _killed = acquire(&store, Purpose::Create).await.unwrap();
    acquire(&store, Purpose::Create).await.unwrap().release().await;
    let Err(BackupError::Busy(key)) = acquire(&store, Purpose::Delete).await else { panic!("both have a lease") };
    let long_ago = std::time::SystemTime::now() - 2 * LEASE_DURATION;
    std::fs::File::open(root.path().join(key)).unwrap().set_modified(long_ago).unwrap();
    let deletion = acquire(&store, Purpose::Delete).await.unwrap();
    assert!(matches!(acquire(&store, Purpose::Create).await, Err(BackupError::Busy(_))));
    deletion.release().await;
    assert_eq!(store.list("").await.unwrap(), []);
}

#[tokio::test]
async fn a_link_without_its_target_is_no_deleted_backup() {
    let root = tempfile::tempdir().unwrap();
    let store = Store::open(&StoreConfig::new(Location::Directory(root.path().to_owned()))).unwrap();
    let (repository, manifests) = (Repository::new(store), root.path().join("backups/manifests"));
    let link = |path: &std::path::Path| std::os::unix::fs::symlink(root.path().join("away"), path).unwrap();
    std::fs::create_dir(root.path().join("backups")).unwrap();
    link(&manifests);
    assert!(repository.ids().await.is_err());
    std::fs::remove_file(&manifests).unwrap();
    std::fs::create_dir(&manifests).unwrap();
    link(&manifests.join(".#lock"));
    assert!(repository.ids().await.unwrap().is_empty());
    link(&manifests.join("20261220T100000.000Z.manifest"));
    assert_eq!(repository.ids().await.unwrap(), ["20261220T100000.000Z"]);
    assert!(matches!(repository.unused_without(&[]).await, Err(BackupError::Damaged { .. })));
}

#[tokio::test]
async fn a_pin_from_the_future_hides_no_deletion() {
    let root = tempfile::tempdir().unwrap();
    let store = Store::open(&StoreConfig::new(Location::Directory(root.path().to_owned()))).unwrap();
    let _running = acquire(&store, Purpose::Delete).await.unwrap();
    let [ahead, own] = ["ahead", "own"].map(|target| Pin::new(Pinned::Point(1), target));
    ahead.write(&store).await.unwrap();
    let later = std::time::SystemTime::now() + 2 * LEASE_DURATION;
    std::fs::File::open(root.path().join(ahead.key)).unwrap().set_modified(later).unwrap();
    own.write(&store).await.unwrap();
    assert_eq!(Lease::of_deletions(&store, &own.key).await.unwrap().len(), 1);
    own.remove(&store).await.unwrap();
    assert_eq!(Lease::of_deletions(&store, &own.key).await.unwrap().len(), 1);
}

#[tokio::test]
async fn objects_of_other_programs_are_neither_backups_nor_leases_nor_garbage() {
    let root = tempfile::tempdir().unwrap();
    let store = Store::open(&StoreConfig::new(Location::Directory(root.path().to_owned()))).unwrap();
    let foreign = ["data/notes.txt", "leases/.DS_Store", "manifests/._20261220T100000.000Z.manifest", "manifests/a/b"];
    let foreign = foreign.map(|key| format!("backups/{key}"));
    let unused = Chunk { checksum: checksum(b""), ..Chunk::default() }.key(&"a".repeat(32), 0);
    for key in foreign.iter().chain([&unused]) {
        store.put(key, "text".into()).await.unwrap();
    }
    acquire(&store, Purpose::Delete).await.unwrap().release().await;
    let repository = Repository::new(store);
    assert!(repository.ids().await.unwrap().is_empty());
    assert_eq!(Vec::from_iter(repository.delete(&[]).await.unwrap().into_keys()), [unused]);
    assert_eq!(Vec::from_iter(repository.store.list("").await.unwrap().into_iter().map(|object| object.key)), foreign);

    let renamed = include_bytes!("../../testdata/version-1/backups/manifests/20261225T132921.652Z.manifest");
    repository.store.put("backups/manifests/keep.manifest", renamed[..].into()).await.unwrap();
    assert_eq!(repository.ids().await.unwrap(), ["keep"]);
}

#[tokio::test]
async fn a_deletion_takes_only_the_unfinished_files_of_its_own_keys() {
    let root = tempfile::tempdir().unwrap();
    let store = Store::open(&StoreConfig::new(Location::Directory(root.path().to_owned()))).unwrap();
    let chunk = Chunk { checksum: checksum(b""), ..Chunk::default() }.key(&"a".repeat(32), 0);
    let own = [
        &*chunk,
        &journal::Journal::key(7),
        "backups/manifests/20261220T100000.000Z.manifest",
        "backups/leases/create-0123456789abcdef",
        "backups/leases/restore.entry.7.ab",
        "backups/disputes/0123456789abcdef-0",
    ];
    let foreign =
        ["backups/ci/build ", "backups/db.dump", "backups/data/a", "backups/journal/a", "backups/manifests/a"];
    let path = |key: &str| root.path().join(format!("{key}#1"));
    for key in own.into_iter().chain(foreign) {
        std::fs::create_dir_all(path(key).parent().unwrap()).unwrap();
        let long_ago = std::time::SystemTime::now() - 2 * LEASE_DURATION;
        std::fs::File::create(path(key)).unwrap().set_modified(long_ago).unwrap();
    }
    Repository::new(store).delete(&[]).await.unwrap();
    assert_eq!(Vec::from_iter(own.into_iter().chain(foreign).filter(|key| path(key).exists())), foreign);
}
