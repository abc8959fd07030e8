//! The ACLs and quotas of clusters between which topics move.

use super::*;
use crate::access::acl::{Acl, CHANGES_MAX, Operation, PatternType, Permission, ResourceType};
use crate::metadata::record::config_record;

fn right(user: &str, resource_type: ResourceType, name: &str) -> Acl {
    let (principal, name, host) = (format!("User:{user}"), name.into(), "*".into());
    let (operation, permission) = (Operation::Read, Permission::Allow);
    Acl { principal, resource_type, pattern_type: PatternType::Literal, name, host, operation, permission }
}

fn rights(user: &str) -> [Acl; 3] {
    [(ResourceType::Topic, "*"), (ResourceType::Topic, "t"), (ResourceType::Group, "g")]
        .map(|(kind, name)| right(user, kind, name))
}

fn acls_of(site: &Controller, user: &str) -> Vec<Acl> {
    site.image().acls().iter().filter(|acl| acl.principal.ends_with(user)).cloned().collect()
}

fn revoke(site: &mut Controller, user: &str) {
    acls_of(site, user).into_iter().for_each(|acl| site.apply(&Record::RemoveAcl(acl)));
}

/// Creates a topic if it is absent, and makes it the copy of a topic in the cluster `from`.
fn set_mirror(site: &mut Controller, name: &str, (from, topic): (&str, &str), phase: Phase) {
    let (id, topic_id) = (TopicId([name.len() as u8; 16]), TopicId([99; 16]));
    let source = Source { link: from.into(), cluster_id: from.into(), topic: topic.into(), topic_id };
    let creatable = CreatableTopic {
        name: name.into(),
        topic_id: id,
        partitions: 1,
        replication_factor: 1,
        assignments: vec![],
        configs: vec![],
    };
    let mut records = site.create_topics(&CreateTopics { topics: vec![creatable], validate_only: false }).records;
    records.push(config_record(name, MIRROR_CONFIG, (!phase.is_open()).then_some(from)));
    records.push(Record::Link(LinkRecord::Mirror {
        topic: id,
        mirror: Some(Mirror {
            source,
            phase,
            since_ms: 1,
            was_compacted: false,
            source_has_registry_copy: false,
            has_foreign_ids: false,
            may_have_closed_source: false,
        }),
    }));
    apply(site, &records);
}

fn round(site: &mut Controller, prefix: &str, source: &Controller) -> Vec<String> {
    let image = source.image();
    let (cluster_id, acls) = (image.cluster_id().unwrap(), Some(image.acls().iter().cloned().collect()));
    let access = SourceAccess { cluster_id, acls, quotas: None, copied: image.links().copied_keys().collect() };
    let decision = site.sync_access(cluster_id, prefix, &access);
    apply(site, &decision.records);
    decision.reply
}

/// Returns east and west, after west has copied the rights of two users and has promoted `t`.
fn moved(prefix: &str) -> (Controller, Controller) {
    let [mut east, mut west] = ["east", "west"].map(|id| cluster_named(id, LEVEL));
    ["ann", "bob"].into_iter().flat_map(rights).for_each(|acl| east.apply(&Record::Acl(acl)));
    round(&mut west, prefix, &east);
    set_mirror(&mut west, &format!("{prefix}t"), ("east", "t"), Phase::Promoted);
    (east, west)
}

#[test]
fn a_new_topic_does_not_give_a_former_source_its_authority_back() {
    let (mut east, mut west) = moved("");
    revoke(&mut west, "ann");
    round(&mut west, "", &east);
    set_mirror(&mut west, "stray", ("east", "stray"), Phase::Copying);
    revoke(&mut east, "bob");
    apply(&mut east, &["*", "t", "stray"].map(|name| Record::Acl(right("eve", ResourceType::Topic, name))));
    assert_eq!(round(&mut west, "", &east).len(), 1, "the ACL for all topics is named");
    assert_eq!(["ann", "bob"].map(|user| acls_of(&west, user).len()), [0, 3]);
    assert_eq!(acls_of(&west, "eve"), [right("eve", ResourceType::Topic, "stray")]);
}

#[test]
fn in_a_partial_move_the_source_decides_only_for_the_remaining_mirrors() {
    let (mut east, mut west) = moved("");
    set_mirror(&mut west, "later", ("east", "later"), Phase::Copying);
    revoke(&mut west, "ann");
    revoke(&mut east, "bob");
    round(&mut west, "", &east);
    assert_eq!((acls_of(&west, "ann"), acls_of(&west, "bob")), (vec![], vec![right("bob", ResourceType::Topic, "t")]));
}

#[test]
fn a_revocation_survives_the_way_back() {
    for prefix in ["", "east."] {
        let ((mut east, mut west), name) = (moved(prefix), format!("{prefix}t"));
        revoke(&mut west, "ann");
        round(&mut west, prefix, &east);
        round(&mut east, "", &west);
        assert_eq!(acls_of(&east, "ann").len(), 3, "east is not reversed yet");
        for phase in [Phase::Copying, Phase::Promoted] {
            set_mirror(&mut east, "t", ("west", &name), phase);
            round(&mut east, "", &west);
        }
        set_mirror(&mut west, &name, ("east", "t"), Phase::Copying);
        round(&mut west, prefix, &east);
        assert!([&east, &west].iter().all(|site| site.image().acls().len() == 3 && acls_of(site, "bob").len() == 3));
        revoke(&mut east, "bob");
        round(&mut west, prefix, &east);
        assert!(west.image().acls().is_empty(), "east decides again");
    }
}

#[test]
fn a_former_source_keeps_and_names_the_rights_that_its_other_topics_may_need() {
    let (mut east, mut west) = moved("");
    set_mirror(&mut east, "t", ("west", "t"), Phase::Copying);
    set_mirror(&mut east, "own", ("north", "own"), Phase::Promoted);
    revoke(&mut west, "ann");
    assert_eq!((round(&mut east, "", &west).len(), acls_of(&east, "ann").len()), (2, 2));
}

#[test]
fn rights_that_have_moved_to_a_cluster_reach_its_own_copies() {
    let mut north = cluster_named("north", LEVEL);
    round(&mut north, "", &moved("").1);
    assert_eq!(north.image().acls().len(), 6);
}

#[test]
fn only_the_denial_for_all_producers_stays_at_the_source() {
    let write = |user, permission| {
        Record::Acl(Acl { operation: Operation::Write, permission, ..right(user, ResourceType::Topic, "*") })
    };
    let (mut east, mut west) = (cluster_named("east", LEVEL), with_mirror());
    apply(&mut east, &[write("shop", Permission::Allow), write("*", Permission::Deny)]);
    round(&mut west, "", &east);
    assert!(west.image().has_writer("t") && !east.image().has_writer("t"));
    east.apply(&write("shop", Permission::Deny));
    round(&mut west, "", &east);
    assert!(!west.image().has_writer("t"));
}

#[test]
fn a_quota_moves_with_the_last_topic() {
    let quota =
        |rate| Alteration { entity: vec![("user", Some("ann"))], changes: vec![("producer_byte_rate", Some(rate))] };
    let stored = |rate| quota(rate).as_record().unwrap();
    let round = |site: &mut Controller, source: &Controller, rate| {
        let (cluster_id, copied) =
            (source.image().cluster_id().unwrap(), source.image().links().copied_keys().collect());
        let access = SourceAccess { cluster_id, acls: None, quotas: Some(vec![quota(rate)]), copied };
        let records = site.sync_access(cluster_id, "", &access).records;
        apply(site, &records);
        site.image().quotas().describe(&[], false).unwrap()
    };
    let [mut east, mut west] = ["east", "west"].map(|id| cluster_named(id, LEVEL));
    east.apply(&Record::Quota(stored(1.0)));
    for phase in [Phase::Copying, Phase::Promoted] {
        set_mirror(&mut west, "t", ("east", "t"), phase);
        assert_eq!(round(&mut west, &east, 1.0), [stored(1.0)]);
    }
    west.apply(&Record::Quota(stored(2.0)));
    set_mirror(&mut west, "stray", ("east", "stray"), Phase::Copying);
    assert_eq!(round(&mut west, &east, 1.0), [stored(2.0)]);
    set_mirror(&mut east, "t", ("west", "t"), Phase::Copying);
    assert_eq!(round(&mut east, &west, 2.0), [stored(2.0)]);
}

/// Returns east and west, whose operators have both created the rights of two users. Each copies the other.
fn with_same_rights() -> (Controller, Controller) {
    let [mut east, mut west] = ["east", "west"].map(|id| cluster_named(id, LEVEL));
    for site in [&mut east, &mut west] {
        ["ann", "bob"].into_iter().flat_map(rights).for_each(|acl| site.apply(&Record::Acl(acl)));
    }
    round(&mut west, "", &east);
    round(&mut east, "", &west);
    (east, west)
}

#[test]
fn a_right_that_both_clusters_have_created_stays_revoked_after_a_move() {
    for has_new_mirror in [false, true] {
        let (mut east, mut west) = with_same_rights();
        set_mirror(&mut west, "t", ("east", "t"), Phase::FailedOver);
        revoke(&mut west, "ann");
        if has_new_mirror {
            set_mirror(&mut west, "stray", ("east", "stray"), Phase::Copying);
            round(&mut west, "", &east);
        }
        set_mirror(&mut east, "t", ("west", "t"), Phase::Copying);
        round(&mut east, "", &west);
        for site in [&east, &west] {
            assert_eq!(["ann", "bob"].map(|user| acls_of(site, user).len()), [0, 3]);
        }
    }
}

#[test]
fn a_right_that_both_clusters_have_created_is_not_copied_until_both_have_removed_it() {
    let (mut east, mut west) = with_same_rights();
    revoke(&mut east, "ann");
    assert_eq!((round(&mut east, "", &west).len(), round(&mut west, "", &east).len()), (3, 0));
    assert_eq!([&east, &west].map(|site| acls_of(site, "ann").len()), [0, 3]);
    revoke(&mut west, "ann");
    assert!(round(&mut east, "", &west).is_empty());
    apply(&mut west, &rights("ann").map(Record::Acl));
    round(&mut east, "", &west);
    assert_eq!(acls_of(&east, "ann").len(), 3);
}

#[test]
fn a_round_that_cannot_copy_all_acls_says_so() {
    let acls = (0..=CHANGES_MAX).map(|number| right("ann", ResourceType::Group, &number.to_string()));
    let source = SourceAccess { cluster_id: "east", acls: Some(acls.collect()), ..SourceAccess::default() };
    assert_eq!(cluster(LEVEL).sync_access("east", "", &source).reply.len(), 1);
}
