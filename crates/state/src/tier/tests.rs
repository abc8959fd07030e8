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
    let mut cache = Cache::new(4096);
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
