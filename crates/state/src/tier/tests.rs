//! Configs, copies of the catalog, and the cache. The rules under faults are tested in `crates/sim`.

use super::cache::{Cache, Need, Served, Slot};
use super::*;
use crate::ids::{LogId, TopicId};
use crate::metadata::configs::ConfigMap;
use crate::metadata::record::Record;
use crate::metadata::{Controller, ControllerSettings, Image};
use crate::partition::epochs::{EpochStart, LeaderEpochs};

const LOG: LogId = LogId { topic: TopicId([1; 16]), partition: 0 };

fn configs(text: &str) -> ConfigMap {
    text.split(' ').filter_map(|pair| pair.split_once('=')).map(|(name, value)| (name.into(), value.into())).collect()
}

#[test]
fn configs_that_cannot_work_are_refused() {
    for (has_store, level, topic, more, refusal) in [
        (true, 5, "t", "local.retention.ms=1000", None),
        (true, 5, "t", "cleanup.policy=", None),
        (false, 5, "t", "", Some("Tiered Storage functionality is disabled")),
        (true, 4, "t", "", Some("chronik.version 5")),
        (true, 5, "__consumer_offsets", "", Some("Internal")),
        (true, 5, "t", "cleanup.policy=compact,delete", Some("compacted")),
        (true, 5, "t", "local.retention.ms=-1", Some("more than retention.ms")),
        (true, 5, "t", "local.retention.bytes=2 retention.bytes=1", Some("more than retention.bytes")),
        (true, 5, "t", "local.retention.bytes=2 remote.log.copy.disable=true", Some("must be -2")),
    ] {
        let settings =
            ControllerSettings { configs: configs(&format!("{STORE_CONFIG}={has_store}")), ..Default::default() };
        let mut controller = Controller::new(settings, Image::default());
        controller.apply(&Record::of_version(level));
        match (controller.check_tiering(topic, &configs(&format!("remote.storage.enable=true {more}"))), refusal) {
            (Err(error), Some(text)) => assert!(error.to_string().contains(text), "{error}"),
            (result, _) => assert!(result.is_ok() && refusal.is_none(), "{more}: {result:?}"),
        }
    }
}

#[test]
fn a_catalog_can_be_copied_over_any_other_and_a_downgrade_empties_it() {
    let segment = |base_offset, epoch| TierRecord::Segment {
        log: LOG,
        segment: TieredSegment {
            id: SegmentId::new(base_offset, epoch, 1),
            end_offset: base_offset + 10,
            ..Default::default()
        },
        epochs: vec![EpochStart { epoch, start_offset: base_offset }],
    };
    let (open, start) = (
        |generation| TierRecord::Topic { topic: LOG.topic, generation },
        |offset| TierRecord::Start { log: LOG, offset },
    );
    let history =
        [open(1), segment(5, 0), segment(15, 0), start(17), segment(30, 2), start(99), open(0), open(2), segment(7, 3)];
    let mut catalog = Catalog::default();
    catalog.apply(&Record::Tier(TierRecord::Root(Root::default())));
    let states = history.map(|record| {
        catalog.apply(&Record::Tier(record));
        catalog.clone()
    });
    for (from, before) in states.iter().enumerate() {
        for (to, after) in states.iter().enumerate() {
            let (mut copy, mut records) = (before.clone(), Vec::new());
            before.records_towards(after, &mut records);
            records.iter().for_each(|record| copy.apply(record));
            assert_eq!((&copy, records.is_empty()), (after, from == to));
        }
    }
    catalog.apply(&Record::of_version(4));
    assert_eq!(catalog, Catalog::default());
}

#[test]
fn an_epoch_that_began_before_the_disk_keeps_its_start() {
    let epochs = [(0, 0), (1, 20), (2, 80)].map(|(epoch, start_offset)| EpochStart { epoch, start_offset });
    let mut tiered = TieredLog::default();
    tiered.push(TieredSegment { end_offset: 100, ..Default::default() }, &epochs);
    for local_start in [0, 10, 20, 50, 80, 100] {
        let mut local = LeaderEpochs::default();
        epochs.iter().for_each(|entry| _ = local.assign(entry.epoch, entry.start_offset));
        local.truncate_from_start(local_start);
        assert_eq!(tiered.epochs_with(&local).entries(), epochs, "the disk begins at {local_start}");
    }
}

#[test]
fn the_cache_keeps_its_bound_and_the_entries_that_readers_need() {
    let mut cache = Cache::new(4096, 512);
    assert_eq!([0, 1, 2, 3].map(|key| cache.admit(key, 1024, Need::Ahead, 0)), [true, true, true, false]);
    assert!(cache.admit(3, 1024, Need::Now, 0));
    (0..4).for_each(|key| cache.finish(&key, Some(()), 0));
    assert!(!cache.admit(4, 1024, Need::Now, 1), "no entry has been read yet");
    let Some(Slot::Ready(value)) = cache.slot(&0) else { panic!("entry 0 is loaded") };
    let response = value.clone();
    cache.note_served(&0, Served::All, 1);
    assert!(!cache.admit(4, 1024, Need::Now, 1), "a response holds the entry");
    drop(response);
    assert!(cache.admit(4, 1024, Need::Now, 1) && cache.slot(&0).is_none());
    assert!(cache.admit(5, 1 << 20, Need::Now, 10_000), "abandoned entries make room for an oversized one");
    assert_eq!(cache.bytes(), 4096);
    cache.finish(&4, None, 10_000);
    assert_eq!(cache.slot(&4), Some(&Slot::Failed));
    cache.expire(11_000);
    assert_eq!((cache.slot(&4), cache.slot(&5)), (None, Some(&Slot::Loading)));
}

/// Returns the loads for one consumer that reads `pieces` pieces of each of 3 chunks of 200 partitions, with 20 chunks of cache.
fn loads_of_a_wide_consumer(pieces: u32, pause_ms: i64) -> usize {
    let (mut cache, mut loads, mut now_ms) = (Cache::new(20 << 10, 512), 0, 0);
    let mut session: Vec<(u32, u32)> = (0..200).map(|partition| (partition, 0)).collect();
    while !session.is_empty() {
        let (mut served, mut started) = (Vec::new(), Vec::new());
        session.retain(|&(partition, piece)| {
            let key = (partition, piece / pieces);
            let is_ready = cache.slot(&key).is_some();
            let wanted = if is_ready { (partition, key.1 + 1) } else { key };
            if is_ready {
                let how = match piece % pieces {
                    last if last + 1 == pieces => Served::All,
                    0 => Served::Sample,
                    _ => Served::Part,
                };
                cache.note_served(&key, how, now_ms);
                served.extend((piece + 1 < 3 * pieces).then_some((partition, piece + 1)));
            }
            let need = if is_ready { Need::Ahead } else { Need::Now };
            if wanted.1 < 3 && cache.slot(&wanted).is_none() && cache.admit(wanted, 1 << 10, need, now_ms) {
                started.push(wanted);
            }
            !is_ready
        });
        // As a fetch session does.
        session.extend(served);
        started.iter().for_each(|key| cache.finish(key, Some(()), now_ms));
        (loads, now_ms) = (loads + started.len(), now_ms + pause_ms);
    }
    loads
}

#[test]
fn a_consumer_of_more_partitions_than_the_cache_holds_loads_each_chunk_once() {
    for (pieces, pause_ms) in [(1, 50), (1, 10_000), (16, 50)] {
        assert_eq!(loads_of_a_wide_consumer(pieces, pause_ms), 600, "{pieces} pieces, {pause_ms} ms between fetches");
    }
}

#[test]
fn the_windows_of_an_index_cover_its_segment() {
    let segment = |bytes| TieredSegment { id: SegmentId::new(100, 0, 1), end_offset: 200, bytes, ..Default::default() };
    assert_eq!(index_window(&segment(WINDOW_BYTES), 150), 100..200);
    let windows = [0, 133, 134, 199, 200].map(|offset| index_window(&segment(3 * WINDOW_BYTES), offset));
    assert_eq!(windows, [100..134, 100..134, 134..168, 168..200, 168..200]);
}

#[test]
fn an_active_segment_above_the_local_limit_leaves_the_disk_after_its_upload() {
    let retention = Retention { ms: None, bytes: Some(2 << 20) };
    let settings = TierSettings { uploads: true, local: retention, total: Retention::default() };
    let active = |bytes| Span { base_offset: 0, end_offset: 100, bytes, newest_ms: 0 };
    assert_eq!([2 << 20, 3 << 20].map(|bytes| settings.is_due(&active(bytes), 0)), [false, true]);
    let mut epochs = LeaderEpochs::default();
    epochs.assign(0, 0);
    let local = LocalLog { start_offset: 0, end_offset: 100, high_watermark: 100, epochs: &epochs };
    for (uploaded, start) in [(99, 0), (100, 100)] {
        let mut tiered = TieredLog::default();
        tiered.push(TieredSegment { end_offset: uploaded, ..Default::default() }, epochs.entries());
        assert_eq!(tiered.local_start(retention, local, &[active(3 << 20)], 0), start);
    }
}

#[test]
fn a_timestamp_in_the_future_does_not_make_a_follower_copy_old_segments() {
    let (mut tiered, epochs) = (TieredLog::default(), LeaderEpochs::default());
    for (base_offset, newest_ms) in [(0, 99_000), (10, 1_000), (20, 9_900)] {
        let id = SegmentId::new(base_offset, 0, 1);
        tiered.push(TieredSegment { id, end_offset: base_offset + 10, newest_ms, ..Default::default() }, &[]);
    }
    let local = LocalLog { start_offset: 0, end_offset: 0, high_watermark: 0, epochs: &epochs };
    let plan = |leader_start| tiered.catch_up(Retention { ms: Some(500), bytes: None }, local, leader_start, 10_000);
    assert_eq!([30, 20, 19, 0].map(plan), [20, 20, 10, 0].map(|offset| Some(CatchUp::RestartAt(offset))));
}
