use std::hash::{BuildHasherDefault, DefaultHasher};

use super::QuotaKind::{Fetch, Mutations, Produce, RequestTime};
use super::usage::BUCKETS_MAX;
use super::*;
use crate::metadata::configs::BrokerLayers;
use crate::metadata::record::FeatureLevelRecord;
use crate::metadata::{CHRONIK_VERSION, Controller, Image, MetadataError};

type Hasher = BuildHasherDefault<DefaultHasher>;

const ANN: Component<'_> = ("user", Some("ann"));
const ANY_USER: Component<'_> = ("user", None);
const APP: Component<'_> = ("client-id", Some("app"));
const ANY_CLIENT: Component<'_> = ("client-id", None);
const PRECEDENCE: [&[Component<'_>]; 8] = [
    &[ANN, APP],
    &[ANN, ANY_CLIENT],
    &[ANN],
    &[APP, ANY_USER],
    &[ANY_USER, ANY_CLIENT],
    &[ANY_USER],
    &[APP],
    &[ANY_CLIENT],
];

fn controller() -> Controller {
    let mut controller = Controller::default();
    controller.apply(&Record::FeatureLevel(FeatureLevelRecord { name: CHRONIK_VERSION.into(), level: 5 }));
    controller
}

fn alter(
    controller: &mut Controller,
    entity: &[Component<'_>],
    changes: &[(&str, Option<f64>)],
) -> Result<(), MetadataError> {
    let mut decision = controller.alter_quotas(&[Alteration { entity: entity.into(), changes: changes.into() }], false);
    decision.records.iter().for_each(|record| controller.apply(record));
    decision.reply.remove(0)
}

fn with_all_entities() -> Controller {
    let mut controller = controller();
    for (entity, rate) in PRECEDENCE.into_iter().zip(1..) {
        alter(&mut controller, entity, &[(Produce.name(), Some(f64::from(rate)))]).unwrap();
    }
    controller
}

fn settings(configs: &[(&str, &str)]) -> QuotaSettings {
    let configs = configs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    QuotaSettings::resolve(BrokerLayers::of_node(&configs))
}

fn quota(kind: QuotaKind, rate: f64, client_id: &str) -> Quota<'_> {
    Quota { kind, rate, shared_by: (Scope::ClientId, DEFAULT, client_id) }
}

#[test]
fn the_most_specific_entity_gives_the_quota_and_decides_which_clients_share_it() {
    let mut controller = with_all_entities();
    alter(&mut controller, &[ANY_CLIENT], &[(Fetch.name(), Some(99.0))]).unwrap();
    let (pair, user, client_id) = (("ann", "app"), ("ann", ""), ("", "app"));
    let sharing = [pair, pair, user, pair, pair, user, client_id, client_id];
    for ((entity, rate), shared_by) in PRECEDENCE.into_iter().zip(1..).zip(sharing) {
        let quotas = controller.image().quotas();
        let found = quotas.of_client(Produce, "ann", "app").unwrap();
        assert_eq!((found.rate, (found.shared_by.1, found.shared_by.2)), (f64::from(rate), shared_by));
        assert_eq!(quotas.of_client(Fetch, "ann", "app").unwrap().rate, 99.0, "each kind has its own precedence");
        assert!(quotas.of_client(Produce, "bob", "").is_some(), "an empty client id escapes no default");
        alter(&mut controller, entity, &[(Produce.name(), None)]).unwrap();
    }
    alter(&mut controller, &[ANY_CLIENT], &[(Fetch.name(), None)]).unwrap();
    assert!(!controller.image().quotas().limits_clients());
}

#[test]
fn an_invalid_alteration_changes_nothing() {
    let mut controller = controller();
    let valid = (Fetch.name(), Some(1.0));
    let entities: [&[Component<'_>]; 6] =
        [&[], &[ANN, ANN], &[ANN, ("ip", None)], &[("group", None)], &[("user", Some(""))], &[("ip", Some("host"))]];
    let mut results = Vec::from(entities.map(|entity| alter(&mut controller, entity, &[])));
    let changes = [
        (Fetch.name(), 2.0),
        ("connection_creation_rate", 1.0),
        (Produce.name(), 1.5),
        (Produce.name(), 1e19),
        (Produce.name(), f64::NAN),
        (RequestTime.name(), 0.0),
        (Mutations.name(), f64::INFINITY),
    ];
    results.extend(changes.map(|(name, rate)| alter(&mut controller, &[ANN], &[valid, (name, Some(rate))])));
    assert!(results.iter().all(|result| matches!(result, Err(MetadataError::InvalidRequest(_)))), "{results:?}");
    assert_eq!(*controller.image().quotas(), Quotas::default());
    assert!(matches!(alter(&mut Controller::default(), &[ANN], &[valid]), Err(MetadataError::UnsupportedVersion(_))));
}

#[test]
fn snapshots_and_copies_keep_the_quotas() {
    let mut controller = with_all_entities();
    let mut copy = Image::default();
    controller.image().to_records().iter().for_each(|record| copy.apply(record));
    assert_eq!(copy, *controller.image());
    alter(&mut controller, &[ANN], &[(Produce.name(), None)]).unwrap();
    alter(&mut controller, &[APP], &[(Mutations.name(), Some(0.5))]).unwrap();
    let records = copy.records_towards(controller.image());
    assert_eq!(records.iter().map(Record::level).collect::<Vec<_>>(), [5, 5]);
    records.iter().for_each(|record| copy.apply(record));
    assert_eq!(copy, *controller.image());
}

#[test]
fn a_client_that_obeys_its_throttle_times_gets_its_burst_and_its_rate() {
    let (mut usage, settings) = (Usage::<Hasher>::default(), settings(&[]));
    // Each request costs less than a millisecond of the quota.
    let (quota, mut now_ms, mut bytes) = (quota(Produce, 1e6, "app"), 1_000_000, 0.0_f64);
    while now_ms < 1_060_000 {
        now_ms += i64::from(usage.charge(&quota, 700.0, &settings, now_ms));
        bytes += 700.0;
    }
    assert!((bytes - 71e6).abs() < 2000.0, "{bytes}");
    assert_eq!(usage.allowance(&quota, &settings, now_ms), 100_000);
    assert_eq!(usage.allowance(&quota, &settings, now_ms + 3_600_000), 11_000_000);
}

#[test]
fn the_windows_set_the_bursts_and_the_longest_throttle_for_request_time() {
    let settings = settings(&[
        ("quota.window.num", "2"),
        ("quota.window.size.seconds", "3"),
        ("controller.quota.window.num", "4"),
        ("controller.quota.window.size.seconds", "5"),
    ]);
    let mut usage = Usage::<Hasher>::default();
    let mut charge = |kind, amount, now_ms| usage.charge(&quota(kind, 1.0, "app"), amount, &settings, now_ms);
    assert_eq!([Produce, Mutations, RequestTime].map(|kind| charge(kind, 100.0, 0)), [94_000, 80_000, 3000]);
    assert_eq!([Produce, RequestTime].map(|kind| charge(kind, 0.0, 6000)), [88_000, 0]);
}

#[test]
fn a_changed_quota_never_lengthens_a_throttle_time() {
    let mut bucket = Bucket::default();
    assert_eq!(bucket.charge(1000.0, 10.0, 0.0, 5), 100_000);
    assert_eq!(bucket.charge(0.0, 20.0, 0.0, 5), 50_000);
    assert_eq!(bucket.charge(0.0, 1.0, 0.0, 4), 50_000);
    assert_eq!(bucket.charge(1e9, f64::MIN_POSITIVE, 0.0, 5), i32::MAX as u32);
}

#[test]
fn endless_client_ids_take_bounded_memory_and_do_not_free_a_throttled_client() {
    let (mut usage, settings) = (Usage::<Hasher>::default(), settings(&[]));
    let heavy = quota(Produce, 1.0, "heavy");
    let throttle_ms = usage.charge(&heavy, 100.0, &settings, 0);
    for id in 0..2 * BUCKETS_MAX {
        assert_eq!(usage.charge(&quota(Produce, 1.0, &id.to_string()), 10.0, &settings, 0), 0);
        assert!(usage.bucket_count() <= BUCKETS_MAX);
    }
    assert_eq!(usage.try_charge(&heavy, 1.0, &settings, 0), Err(throttle_ms));
}

#[test]
fn connections_are_limited_by_address() {
    let mut controller = controller();
    alter(&mut controller, &[("ip", Some("0:0:0:0:0:0:0:1"))], &[("connection_creation_rate", Some(1.0))]).unwrap();
    let settings =
        settings(&[("max.connections.per.ip", "2"), ("max.connections.per.ip.overrides", "[::1]:99, 10.0.0.2:0")]);
    let mut addresses = Addresses::<Hasher>::default();
    let accepted = |addresses: &mut Addresses<Hasher>, address: &str, now_ms| {
        let quotas = controller.image().quotas();
        (0..50).filter(|_| addresses.open(address.parse().unwrap(), quotas, &settings, now_ms).is_ok()).count()
    };
    assert_eq!(["10.0.0.1", "10.0.0.2", "::1"].map(|address| accepted(&mut addresses, address, 0)), [2, 0, 12]);
    addresses.close("10.0.0.1".parse().unwrap());
    assert_eq!(["10.0.0.1", "::1"].map(|address| accepted(&mut addresses, address, 3000)), [1, 3]);
    assert_eq!(parse_overrides("host:1"), None);
}
