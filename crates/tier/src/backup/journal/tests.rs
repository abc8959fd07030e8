#![cfg(test)]

use chronik_state::backup::journal::Head;

use super::*;
use crate::backup::{BackupError, checksum};
use crate::{ErrorKind, Location, Store, StoreConfig};

fn entry(number: u64, partitions: i32) -> Entry {
    let change = |index| LogChange {
        index,
        end_offset: 9,
        last_batch: Some((1, 2)),
        markers: vec![(1, 8, true)],
        ..LogChange::default()
    };
    let logs = [("a".repeat(32), (0..partitions).map(change).collect())].into();
    Entry { logs, ..StoredEntry::default().successor(Head { number, ..Head::default() }) }
}

#[tokio::test]
async fn a_number_is_taken_once_and_expiry_spares_seals_and_other_objects() {
    let root = tempfile::tempdir().unwrap();
    let store = Store::open(&StoreConfig::new(Location::Directory(root.path().to_owned()))).unwrap();
    let (journal, foreign) = (Journal::new(&store), format!("{}.txt", Journal::key(5)));
    store.put(&foreign, "text".into()).await.unwrap();
    assert_eq!(journal.last_number().await.unwrap(), 0);
    for number in 998..=1001 {
        journal.append(entry(number, 2000), &mut b"records\n".to_vec()).await.unwrap();
    }
    journal.write_part(2000, &PartName::of(b"orphan"), "orphan".into()).await.unwrap();
    assert_eq!(journal.last_number().await.unwrap(), 1001);
    assert_eq!(journal.append(entry(1001, 1), &mut Vec::new()).await.err().unwrap().kind, ErrorKind::AlreadyExists);

    let stored = journal.read(1001).await.unwrap();
    let place = stored.part_places().next().unwrap();
    assert_eq!(journal.read_part(&place).await.unwrap(), "records\n");
    store.put(&place.key, store.read(&place.key).await.unwrap().slice(..stored.line_bytes as usize)).await.unwrap();
    assert!(matches!(journal.read_part(&place).await, Err(BackupError::Damaged { .. })));

    journal.delete_expired(&Head { expired_number: 1000, seals: vec![999], ..Head::default() }).await.unwrap();
    let keys: Vec<_> = store.list("").await.unwrap().into_iter().map(|object| object.key).collect();
    assert_eq!(keys[..3], [foreign, Journal::key(999), Journal::key(1001)]);
}

#[tokio::test]
async fn only_the_parts_of_failed_attempts_are_unused() {
    let root = tempfile::tempdir().unwrap();
    let store = Store::open(&StoreConfig::new(Location::Directory(root.path().to_owned()))).unwrap();
    let journal = Journal::new(&store);
    for (number, part) in [(4, "earlier"), (5, "used"), (5, "failed"), (6, "later")] {
        journal.write_part(number, &PartName::of(part.as_bytes()), part.into()).await.unwrap();
    }
    let with_part = Entry { parts: vec![PartName::of(b"used")], ..entry(5, 1) };
    let stored = journal.append(with_part, &mut Vec::new()).await.unwrap();
    journal.delete_unused_parts(&stored).await.unwrap();
    for (number, objects) in [(4, 1), (5, 2), (6, 1)] {
        assert_eq!(journal.count_parts(number).await.unwrap(), objects);
    }
    assert_eq!(journal.read_part(&stored.part_places().next().unwrap()).await.unwrap(), "used");
}

#[test]
fn changed_bytes_are_refused_or_harmless() {
    let (mut part, mut seed) = (Vec::new(), 1_u64);
    let slice = Slice { topic_id: 7, partition: 1, batches: b"batches" };
    (0..3).for_each(|_| push_slice(&mut part, slice));
    assert_eq!(slices(&part).unwrap(), [slice; 3]);
    let mut digest = Digest::default();
    digest.add(&entry(3, 2).encode(part.clone()).0);
    let (stored, object) = Entry { digest: Some(digest), ..entry(4, 3) }.encode(part);
    let line_bytes = stored.line_bytes as usize;
    let mut random = |bound: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) as usize % bound
    };
    for _ in 0..5_000 {
        let (mut changed, position) = (object.clone(), random(object.len()));
        changed[position] ^= 1 << random(8);
        assert_eq!(StoredEntry::decode("key", 4, &changed).is_ok(), position >= line_bytes);
        slices(&changed[line_bytes..]);
        let json = &changed[33..line_bytes - 1];
        if let Ok(forged) = StoredEntry::decode("key", 4, &[checksum(json).as_bytes(), b" ", json, b"\n"].concat()) {
            let _ = Snapshot::default().apply(&forged.entry);
            forged.entry.digest.clone().unwrap_or_default().add(&forged);
        }
    }
    assert!(StoredEntry::decode("key", 5, &object).is_err());
    let later = Entry { version: 2, ..entry(4, 1) }.encode(Vec::new()).1;
    assert!(matches!(StoredEntry::decode("key", 4, &later), Err(BackupError::Version { version: 2, .. })));
}
