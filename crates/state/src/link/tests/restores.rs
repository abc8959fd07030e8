//! Mirrors and tables across the restore of their own cluster, and of their source.

use super::*;
use crate::access::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use crate::backup::{LINEAGE_CONFIG, Lineage, RESTORE_CONFIG};
use crate::partition::epochs::EpochEnd;
use crate::table::{Found, Position, Progress};

const RESTORED: TopicId = TopicId([9; 16]);
const SOURCE: TopicId = TopicId([3; 16]);

/// Returns a new cluster in which `t` is being restored.
fn restoring(id: &str, lineage: &Lineage) -> Controller {
    let mut controller = cluster_named(id, 12);
    create(&mut controller, "t", RESTORED, lineage);
    controller
}

fn create(controller: &mut Controller, name: &str, topic_id: TopicId, lineage: &Lineage) {
    let configs = [(RESTORE_CONFIG, "t".into()), (LINEAGE_CONFIG, lineage.to_string())];
    let topic = CreatableTopic {
        name: name.into(),
        topic_id,
        partitions: 2,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: configs.into_iter().map(|(name, value)| (name.into(), Some(value))).collect(),
    };
    let records = controller.create_topics(&CreateTopics { topics: vec![topic], validate_only: false }).records;
    apply(controller, &records);
}

fn open(controller: &mut Controller) {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
    let changes = vec![ConfigChange { name: RESTORE_CONFIG.into(), operation: ConfigOperation::Delete, value: None }];
    let command =
        IncrementalAlterConfigs { resources: vec![ResourceChanges { resource, changes }], validate_only: false };
    let records = controller.incremental_alter_configs(&command, 0).records;
    apply(controller, &records);
}

/// Runs a round of the link `east`, whose address now leads to `source`.
fn sync_with(controller: &mut Controller, source: &Controller) -> BTreeMap<String, Finding> {
    let own = ConfigMap::clone(&source.image().topic("t").unwrap().configs);
    let topics = vec![SourceTopic { name: "t".into(), id: RESTORED, partitions: 2, own, ..SourceTopic::default() }];
    let source = SourceCluster { cluster_id: "new east".into(), topics, ..SourceCluster::default() };
    let decision = controller.sync_topics("east", &selection("*", ""), &source, &mut || TopicId([1; 16]), (0, 1));
    apply(controller, &decision.records);
    decision.reply
}

fn log_until(end_offset: i64) -> LocalLog {
    LocalLog { start_offset: 0, end_offset, high_watermark: end_offset, last_epoch: Some(0) }
}

#[test]
fn a_restored_topic_opens_in_a_new_epoch_and_its_lineage_cannot_be_forged() {
    let mut controller = restoring("new east", &Lineage::new("east", SOURCE));
    let lineage = |controller: &Controller| Lineage::of(&controller.image().topic("t").unwrap().configs);
    assert_eq!(lineage(&controller), None);
    open(&mut controller);
    let last_epoch = lineage(&controller).unwrap().last_epoch(1).unwrap();
    assert_eq!(controller.image().partition(RESTORED, 1).unwrap().leader_epoch, last_epoch + 1);
    let mut forged = ConfigMap::new();
    forged.insert(LINEAGE_CONFIG.into(), Lineage::new("other", SOURCE).to_string());
    assert!(crate::backup::check_restore_config(controller.image(), "t", &forged).is_err());
    let dropped = controller.image().drop_lineages();
    apply(&mut controller, &dropped);
    assert!(controller.image().to_records().iter().all(|record| record.finalizes().is_some() || record.level() < 12));
}

#[test]
fn a_mirror_follows_its_restored_source_only_up_to_the_restored_end() {
    let (mut west, mut east) = (with_mirror(), restoring("new east", &Lineage::new("east", SOURCE)));
    assert!(matches!(sync_with(&mut west, &east)["t"], Finding::OtherCluster(_)));
    open(&mut east);
    sync_with(&mut west, &east);
    assert_eq!(sync_with(&mut west, &east), BTreeMap::new());
    let stored = west.image().links().partition(LogId { topic: MIRROR, partition: 0 });
    let (mut copier, restored_end) = (Copier::new(1), Some(EpochEnd { epoch: 0, end_offset: 10 }));
    assert_eq!(copier.step(stored, log_until(10), 1), Step::CheckEpoch(0));
    assert_eq!([10, 11].map(|end| copier.on_epoch_end(stored, log_until(end), 1, restored_end)), [None, Some(10)]);

    let mut other = restoring("new east", &Lineage::new("east", TopicId([4; 16])));
    open(&mut other);
    assert!(matches!(sync_with(&mut with_mirror(), &other)["t"], Finding::OtherCluster(_)));
}

#[test]
fn a_mirror_keeps_the_records_that_its_doubted_source_can_no_longer_compare() {
    let log = LogId { topic: MIRROR, partition: 0 };
    let with = |diverged_at| {
        let marks = vec![Mark { leader_epoch: 0, start_offset: 0, source_epoch: 0, has_batches: true }];
        let partition = Some(MirrorPartition { marks, diverged_at, ..MirrorPartition::default() });
        let mut west = with_mirror();
        west.apply(&Record::Link(LinkRecord::Partition { log, partition }));
        west
    };
    let (mut restored, mut resumed, sound) = (with(None), with(Some(5)), with(None));
    let mut east = restoring("new east", &Lineage::new("east", SOURCE));
    open(&mut east);
    sync_with(&mut restored, &east);
    command(&mut resumed, Command::Resume);
    let outcome = |west: &Controller, local: LocalLog, log_start_offset: i64| {
        let fetched = Fetched {
            offset: log_start_offset.max(8),
            source_epoch: 1,
            requested_ms: 1,
            log_start_offset,
            last_stable_offset: 11,
            high_watermark: 11,
            batches: &[],
            expiry: None,
        };
        let plan = Copier::new(1).on_fetched(west.image().links().partition(log), local, fetched, None, 1);
        let Plan::Commit(next) = plan else { panic!("the first fetch stores its time") };
        (next.diverged_at.is_some(), Copier::deletion(&next, local, log_start_offset))
    };
    for west in [&restored, &resumed] {
        assert_eq!(Copier::deletion(west.image().links().partition(log), log_until(8), 7), None);
        assert_eq!(
            [7, 8, 10].map(|start| outcome(west, log_until(8), start)),
            [(false, Some(7)), (true, None), (true, None)]
        );
        assert_eq!(outcome(west, LocalLog { start_offset: 8, ..log_until(8) }, 8), (false, None));
    }
    assert_eq!(outcome(&sound, log_until(8), 8), (false, Some(8)));
    assert_eq!(Copier::deletion(with(Some(5)).image().links().partition(log), log_until(8), 8), None);

    // The restored end says nothing about a copy that may differ from the saved topic.
    for mut west in [resumed, with(Some(5))] {
        sync_with(&mut west, &east);
        command(&mut west, Command::Resume);
        assert_eq!(Copier::new(1).step(west.image().links().partition(log), log_until(8), 1), Step::Diverged(0));
    }
}

/// Gives the copy of a compacted topic, which ends at `end_offset`, one batch from a source whose open transaction begins at 20.
fn fetch_batch(copier: &mut Copier, stored: &mut MirrorPartition, end_offset: i64, offsets: core::ops::Range<i64>) {
    let batches = [SourceBatch { offsets, leader_epoch: 0, is_kept: true, is_thinned: false }];
    let fetched = Fetched {
        offset: end_offset,
        source_epoch: 0,
        requested_ms: 10,
        log_start_offset: 0,
        last_stable_offset: 20,
        high_watermark: 25,
        batches: &batches,
        expiry: None,
    };
    if let Plan::Commit(next) = copier.on_fetched(stored, log_until(end_offset), fetched, Some(1000), 10) {
        *stored = next;
    }
}

#[test]
fn a_mirror_is_stale_after_a_restore_if_it_has_passed_a_gap_without_the_record_that_caused_it() {
    let mut east = restoring("new east", &Lineage::new("east", SOURCE));
    open(&mut east);
    let log = LogId { topic: MIRROR, partition: 0 };
    let is_stale = |stored: &MirrorPartition| {
        let mut west = with_mirror();
        west.apply(&Record::Link(LinkRecord::Partition { log, partition: Some(stored.clone()) }));
        sync_with(&mut west, &east);
        west.image().links().partition(log).is_stale
    };
    for (level, expected) in [(14, [false, true, true, false]), (13, [false; 4])] {
        let mut stored = MirrorPartition::default();
        let found = [(0, 0..2), (2, 3..5), (5, 5..20), (20, 20..20)].map(|(end_offset, offsets)| {
            let mut new_leader = Copier::new(0);
            new_leader.on_level(level);
            fetch_batch(&mut new_leader, &mut stored, end_offset, offsets);
            is_stale(&stored)
        });
        assert_eq!(found, expected);
    }
}

#[test]
fn an_unread_gap_of_a_restored_source_is_stale_after_the_shortest_pause() {
    let is_stale = |is_doubted| {
        let mut stored = MirrorPartition { complete_ms: 9, is_doubted, ..MirrorPartition::default() };
        fetch_batch(&mut Copier::new(0), &mut stored, 2, 3..5);
        stored.is_stale
    };
    assert_eq!([false, true].map(is_stale), [false, true]);
}

#[test]
fn a_mirror_that_was_ever_compacted_is_stale_after_a_restore_without_compaction() {
    let is_stale = |policies: &[&str]| {
        let (mut west, mut east) = (with_mirror(), restoring("new east", &Lineage::new("east", SOURCE)));
        let log = LogId { topic: MIRROR, partition: 0 };
        let marks = vec![Mark { leader_epoch: 0, start_offset: 0, source_epoch: 0, has_batches: true }];
        let partition = Some(MirrorPartition { marks, ..MirrorPartition::default() });
        west.apply(&Record::Link(LinkRecord::Partition { log, partition }));
        policies.iter().for_each(|policy| _ = sync(&mut west, 2, &alloc::format!("cleanup.policy={policy}"), ""));
        open(&mut east);
        let (own, effective) =
            (ConfigMap::clone(&east.image().topic("t").unwrap().configs), configs("cleanup.policy=delete"));
        let topics =
            vec![SourceTopic { name: "t".into(), id: RESTORED, partitions: 2, own, effective, is_internal: false }];
        let source = SourceCluster { cluster_id: "new east".into(), topics, ..SourceCluster::default() };
        let records = west.sync_topics("east", &selection("*", ""), &source, &mut || MIRROR, (0, 1)).records;
        apply(&mut west, &records);
        west.image().links().partition(log).is_stale
    };
    assert_eq!([&["delete"][..], &["compact"], &["compact", "delete"]].map(is_stale), [false, true, true]);
}

#[test]
fn copied_acls_pass_only_to_a_cluster_that_continues_all_mirrors() {
    let (mut west, mut east) = (with_mirror(), restoring("new east", &Lineage::new("east", SOURCE)));
    open(&mut east);
    let second = TopicId([8; 16]);
    let topics = vec![SourceTopic { name: "u".into(), id: TopicId([4; 16]), partitions: 1, ..SourceTopic::default() }];
    let source = SourceCluster { cluster_id: "east".into(), topics, ..SourceCluster::default() };
    let records = west.sync_topics("east", &selection("*", ""), &source, &mut || second, (0, 1)).records;
    apply(&mut west, &records);
    let follows = |west: &Controller| west.image().links().mirror(MIRROR).unwrap().source.topic_id == RESTORED;
    let mut without_acls = west.clone();
    sync_with(&mut without_acls, &east);
    assert!(follows(&without_acls));

    let acl = Acl {
        principal: "User:eve".into(),
        resource_type: ResourceType::Topic,
        pattern_type: PatternType::Literal,
        name: "u".into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Deny,
    };
    west.apply(&Record::Link(LinkRecord::Acl { acl: acl.clone(), cluster_id: Some("east".into()) }));
    let owner = |west: &Controller| String::from(&**west.image().links().acls.get(&acl).unwrap());
    let findings = sync_with(&mut west, &east);
    assert_eq!((owner(&west).as_str(), follows(&west)), ("east", false));
    assert!(matches!(&findings["t"], Finding::Refused(why) if why.contains("mirror u")));

    let records = west.change_mirror(second, &Command::Failover, 2).unwrap();
    apply(&mut west, &records);
    sync_with(&mut west, &east);
    assert_eq!((owner(&west).as_str(), follows(&west)), ("new east", true));
}

#[test]
fn a_restored_source_widens_no_access_until_an_operator_agrees() {
    let acl = |user: &str, permission| Acl {
        principal: alloc::format!("User:{user}"),
        resource_type: ResourceType::Topic,
        pattern_type: PatternType::Literal,
        name: "t".into(),
        host: "*".into(),
        operation: Operation::Read,
        permission,
    };
    let [kept, revoked, granted] = ["kept", "revoked", "granted"].map(|user| acl(user, Permission::Allow));
    let denial = acl("denied", Permission::Deny);
    let round = |west: &mut Controller, cluster_id, acls: &[&Acl]| {
        let acls = Some(acls.iter().copied().cloned().collect());
        let decision = west.sync_access("east", "", &SourceAccess { cluster_id, acls, ..SourceAccess::default() });
        apply(west, &decision.records);
        (decision.reply.len(), [&kept, &revoked, &granted, &denial].map(|acl| west.image().acls().contains(acl)))
    };
    let (mut west, mut east) = (with_mirror(), restoring("new east", &Lineage::new("east", SOURCE)));
    round(&mut west, "east", &[&kept, &denial]);
    open(&mut east);
    let own = ConfigMap::clone(&east.image().topic("t").unwrap().configs);
    let topics = vec![SourceTopic { name: "t".into(), id: RESTORED, partitions: 2, own, ..SourceTopic::default() }];
    let source = SourceCluster { cluster_id: "new east".into(), topics, ..SourceCluster::default() };
    let follow = |source| west.sync_topics("east", &selection("*", ""), &source, &mut || MIRROR, (0, 1));
    let waits = follow(SourceCluster { acls_missing: Some("denied".into()), ..source.clone() });
    assert!(waits.records.is_empty() && matches!(waits.reply["t"], Finding::Refused(_)));
    let source = SourceCluster { acls: Some(vec![kept.clone(), revoked.clone()]), ..source };
    let followed = |mut west: Controller| {
        let records = west.sync_topics("east", &selection("*", ""), &source, &mut || MIRROR, (0, 1)).records;
        apply(&mut west, &records);
        west
    };
    let mut removed_here = west.clone();
    removed_here.apply(&Record::RemoveAcl(kept.clone()));
    assert_eq!(round(&mut followed(removed_here), "new east", &[&kept]), (2, [false, false, false, true]));
    let mut failed_over = west.clone();
    command(&mut failed_over, Command::Failover);
    round(&mut failed_over, "east", &[&kept, &denial]);
    let mut failed_over = followed(failed_over);
    assert_eq!(round(&mut failed_over, "new east", &[&kept, &revoked]), (0, [true, false, false, true]));
    let owners = [&revoked, &denial].map(|acl| failed_over.image().links().acls.get(acl).map(|owner| &**owner));
    assert_eq!(owners, [Some("held:new east"), None]);

    let mut west = followed(west);
    for _ in 0..2 {
        assert_eq!(round(&mut west, "new east", &[&kept, &revoked, &granted]), (2, [true, false, true, true]));
    }

    for (diverged_at, is_doubted) in [(Some(3), false), (None, true)] {
        let (mut diverged, log) = (west.clone(), LogId { topic: MIRROR, partition: 1 });
        let partition = Some(MirrorPartition { diverged_at, is_doubted, ..MirrorPartition::default() });
        round(&mut diverged, "new east", &[&kept]);
        diverged.apply(&Record::Link(LinkRecord::Partition { log, partition }));
        assert_eq!(round(&mut diverged, "new east", &[&kept, &revoked, &denial]), (1, [true, false, false, true]));
    }

    let mut agreeing = west.clone();
    apply(&mut agreeing, &[Record::Acl(revoked.clone()), Record::RemoveAcl(denial.clone())]);
    assert_eq!(round(&mut agreeing, "new east", &[&revoked]), (0, [false, true, false, false]));
    assert_eq!(round(&mut agreeing, "new east", &[]), (0, [false; 4]));
    assert_eq!(round(&mut west, "new east", &[&denial]), (0, [false, false, false, true]));
    assert_eq!(round(&mut west, "new east", &[&revoked]), (0, [false, true, false, false]));
}

#[test]
fn an_opened_mirror_knows_its_restored_source() {
    let (mut west, mut east) = (with_mirror(), restoring("new east", &Lineage::new("east", SOURCE)));
    command(&mut west, Command::Failover);
    open(&mut east);
    sync_with(&mut west, &east);
    assert_eq!(sync_with(&mut west, &east), BTreeMap::new());
    assert_eq!(west.image().topic("t").unwrap().configs[ORIGIN_CONFIG], "new east");
}

#[test]
fn a_restored_mirror_checks_its_source_by_the_saved_marks() {
    let mut lost = with_mirror();
    let marks = vec![Mark { leader_epoch: 5, start_offset: 0, source_epoch: 3, has_batches: true }];
    let partition = Some(MirrorPartition { marks, ..MirrorPartition::default() });
    lost.apply(&Record::Link(LinkRecord::Partition { log: LogId { topic: MIRROR, partition: 0 }, partition }));
    let mut west = restoring("new west", &Lineage::new("west", MIRROR));
    let records = west.restore_state(&["t"].into(), lost.image().saved_records()).unwrap();
    apply(&mut west, &records);
    assert_eq!(west.image().mirrors_of("east").count(), 0);
    open(&mut west);
    assert_eq!((west.image().mirrors_of("east").count(), sync(&mut west, 2, "", "")), (1, BTreeMap::new()));
    let stored = west.image().links().partition(LogId { topic: RESTORED, partition: 0 });
    assert_eq!(Copier::new(1).step(stored, log_until(10), 3), Step::CheckEpoch(3));
    assert!(west.restore_state(&["t"].into(), lost.image().saved_records()).is_err());
}

#[test]
fn another_topic_with_the_lineage_of_a_mirror_does_not_get_its_state() {
    let (saved, lineage) = (with_mirror().image().saved_records(), Lineage::new("west", MIRROR));
    let mut west = restoring("new west", &lineage);
    create(&mut west, "u", TopicId([8; 16]), &lineage);
    assert!(west.restore_state(&["t", "u"].into(), saved.clone()).is_err());
    let records = west.restore_state(&["t"].into(), saved).unwrap();
    apply(&mut west, &records);
    assert_eq!(["t", "u"].map(|name| west.image().topic(name).unwrap().mirror_link()), [Some("east"), None]);
}

#[test]
fn a_table_continues_only_with_the_topic_that_was_restored_from_its_own() {
    let mut controller = restoring("new east", &Lineage::new("east", SOURCE));
    open(&mut controller);
    let inherited = |topic_id| {
        let positions = vec![Position::UNKNOWN.moved_to(7, 5), Position::UNKNOWN, Position::UNKNOWN.moved_to(1, 5)];
        let property = Progress { topic_id, positions, ..Progress::default() };
        let found = Found { property, snapshot: None, oldest_sequence: 0 };
        found.inherited_by(controller.image().topic("t").unwrap()).property
    };
    let Progress { topic_id, positions, .. } = inherited(SOURCE);
    assert_eq!((topic_id, positions), (RESTORED, vec![Position::UNKNOWN.moved_to(7, 0), Position::UNKNOWN]));
    assert_eq!(inherited(MIRROR).topic_id, MIRROR);
}
