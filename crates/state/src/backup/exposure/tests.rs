//! The readers of a topic `pay` before and after its restore.

use super::*;
use crate::access::acl::Permission::{Allow, Deny};
use crate::backup::readers::topic_acl;

const PAY: RestoredTopic<'static> =
    RestoredTopic { saved_name: "pay", name: "pay", namesake: Namesake::Absent, is_registry: false };

/// A name that ends with `+` is a prefix.
fn read(permission: Permission, principal: &str, name: &str) -> Acl {
    let pattern_type = if name.ends_with('+') { PatternType::Prefixed } else { PatternType::Literal };
    Acl { pattern_type, ..topic_acl(name.trim_end_matches('+'), permission, Operation::Read, principal, WILDCARD) }
}

fn protection(mode: AclMode, acls: &[&Acl]) -> Protection {
    Protection { acls: Acls::default().with(acls.iter().copied().cloned()), mode }
}

fn causes(saved: &Protection, restored: &Protection, topic: RestoredTopic<'_>) -> Vec<(Cause, bool)> {
    let copies = CopyAcls::default();
    let found =
        Comparison { saved, originals: restored, restored, copies: &copies, is_own: false, is_successor: false }
            .exposures(&[topic]);
    found.keys().map(|exposure| (exposure.cause, exposure.needs_consent)).collect()
}

#[test]
fn the_same_acls_and_settings_expose_nothing() {
    let (allowed, denied) = (read(Allow, "User:*", "p+"), read(Deny, "User:eve", "pay"));
    for mode in [AclMode::Disabled, AclMode::LogOnly, AclMode::Open, AclMode::Closed] {
        for same in [protection(mode, &[]), protection(mode, &[&allowed, &denied])] {
            assert!(causes(&same, &same, PAY).is_empty(), "{same:?}");
        }
    }
}

#[test]
fn a_topic_without_acls_was_protected_only_in_a_closed_cluster() {
    let other = read(Allow, "User:ann", "orders");
    let from = |mode| causes(&protection(mode, &[&other]), &protection(AclMode::Open, &[&other]), PAY);
    assert_eq!(from(AclMode::Closed), [(Cause::NoAcl, true)]);
    assert_eq!(from(AclMode::Unknown), [(Cause::NoAcl, false)]);
    assert!(from(AclMode::Disabled).is_empty());
}

#[test]
fn a_weaker_mode_needs_consent() {
    let acl = read(Allow, "User:ann", "pay");
    let between = |old, new| causes(&protection(old, &[&acl]), &protection(new, &[&acl]), PAY);
    assert_eq!(between(AclMode::Open, AclMode::Disabled), [(Cause::Disabled, true)]);
    assert_eq!(between(AclMode::Open, AclMode::LogOnly), [(Cause::LogOnly, true)]);
    assert_eq!(between(AclMode::Unknown, AclMode::LogOnly), [(Cause::LogOnly, false)]);
}

#[test]
fn a_lost_denial_may_admit_a_member_of_a_group() {
    for (reader, other, is_admitted) in
        [("Group:staff", "User:eve", true), ("User:eve", "Group:interns", true), ("User:ann", "User:eve", false)]
    {
        let (allowed, denied) = (read(Allow, reader, "pay"), read(Deny, other, "pay"));
        let saved = protection(AclMode::Closed, &[&allowed, &denied]);
        let expected = Vec::from_iter(is_admitted.then_some((Cause::FurtherReaders, true)));
        assert_eq!(causes(&saved, &protection(AclMode::Closed, &[&allowed]), PAY), expected);
    }
}

#[test]
fn a_further_reader_of_a_copy_is_meant_only_by_its_whole_name() {
    let copy = RestoredTopic { name: "old.pay", namesake: Namesake::Original, ..PAY };
    // Read alone may be left from the restore of an earlier copy.
    for (name, second, needs_consent) in [
        ("old.+", Operation::Describe, true),
        ("old.pay", Operation::Describe, false),
        ("old.pay", Operation::Read, true),
    ] {
        let reader = read(Allow, "User:ann", name);
        let live = protection(AclMode::Closed, &[&reader, &Acl { operation: second, ..reader.clone() }]);
        assert_eq!(causes(&Protection::default(), &live, copy), [(Cause::FurtherReaders, needs_consent)]);
    }
}

#[test]
fn the_revoked_last_reader_of_a_name_gets_no_copy() {
    let saved = protection(AclMode::Closed, &[&read(Allow, "User:eve", "pay")]);
    let (live, copies) = (protection(AclMode::Closed, &[&read(Allow, "User:eve", "old.+")]), CopyAcls::default());
    for is_own in [true, false] {
        let comparison = Comparison {
            saved: &saved,
            originals: &live,
            restored: &live,
            copies: &copies,
            is_own,
            is_successor: false,
        };
        let found = comparison.exposures(&[RestoredTopic { name: "old.pay", ..PAY }]);
        assert_eq!(found.keys().any(|exposure| exposure.needs_consent), is_own);
    }
}

#[test]
fn a_copy_gets_the_denials_and_a_bare_one_the_readers_of_its_original() {
    let of_copy = |acls: &[&Acl]| {
        let (live, mut copies) = (protection(AclMode::Open, acls).acls, CopyAcls::default());
        copies.add(&live, &live, "pay", "copy");
        Vec::from_iter(copies.all().cloned())
    };
    let (allowed, denied) = (read(Allow, "User:ann", "p+"), read(Deny, "User:eve", "p+"));
    assert_eq!(of_copy(&[&allowed, &denied, &read(Deny, "User:bob", "*")]), [read(Deny, "User:eve", "copy")]);
    assert_eq!(of_copy(&[&denied]), [read(Deny, "User:eve", "copy")]);
    assert_eq!(of_copy(&[&allowed]), [read(Allow, "User:ann", "copy")]);
    assert_eq!(of_copy(&[&Acl { operation: Operation::Write, ..allowed }]), [read(Deny, "User:ANONYMOUS", "copy")]);
}

#[test]
fn a_grant_beyond_the_restored_topics_needs_consent() {
    let verdicts = |is_own| {
        let (restored_topics, other_topics) = (BTreeSet::from(["pay"]), BTreeSet::from(["orders"]));
        let resources = Resources { restored_topics, restored_groups: BTreeSet::new(), other_topics, is_own };
        ["pay", "gone", "p+", "orders", "o+", "*", "__schemas"]
            .map(|name| resources.needs_consent(&read(Allow, "User:bob", name)))
    };
    assert_eq!(verdicts(true), [false, true, true, true, true, true, true]);
    assert_eq!(verdicts(false), [false, false, false, true, true, true, true]);
}

#[test]
fn a_weak_or_silent_node_takes_no_protection_away() {
    let (acl, copies) = (read(Allow, "User:ann", "pay"), CopyAcls::default());
    let (strict, weak) = (protection(AclMode::Open, &[&acl]), protection(AclMode::Disabled, &[&acl]));
    let comparison = Comparison {
        saved: &weak,
        originals: &strict,
        restored: &weak,
        copies: &copies,
        is_own: true,
        is_successor: false,
    };
    let found = comparison.exposures(&[RestoredTopic { name: "old.pay", namesake: Namesake::Original, ..PAY }]);
    assert!(found.keys().any(|exposure| exposure.needs_consent));
    assert_eq!(AclMode::Disabled.with_silent_node(AclMode::Unknown), AclMode::Unknown);
    assert_eq!(AclMode::Open.with_silent_node(AclMode::Closed), AclMode::Closed);
}

#[test]
fn only_a_wildcard_closes_all_groups_or_transactional_ids_of_an_open_cluster() {
    use ResourceType::{Cluster, Group, TransactionalId};
    let on = |resource_type, name| Acl { resource_type, ..read(Allow, "User:ann", name) };
    let (groups, some_ids) = (on(Group, WILDCARD), on(TransactionalId, "*+"));
    assert_eq!(protection(AclMode::Open, &[]).open_kinds(), [Cluster, Group, TransactionalId]);
    assert_eq!(protection(AclMode::Open, &[&groups, &some_ids]).open_kinds(), [Cluster, TransactionalId]);
    assert_eq!(protection(AclMode::Closed, &[]).open_kinds(), []);
    assert_eq!(protection(AclMode::LogOnly, &[&groups]).open_kinds(), [Cluster, Group, TransactionalId]);
}

#[test]
fn a_further_writer_is_named() {
    let (reader, other) = (read(Allow, "User:ann", "pay"), read(Allow, "User:eve", "*"));
    let saved = protection(AclMode::Closed, &[&reader]);
    let with =
        |operation| causes(&saved, &protection(AclMode::Closed, &[&reader, &Acl { operation, ..other.clone() }]), PAY);
    assert_eq!(with(Operation::Write), [(Cause::FurtherWriters, false)]);
    assert_eq!(with(Operation::Delete), [(Cause::FurtherWriters, false)]);
    assert_eq!(with(Operation::All), [(Cause::FurtherReaders, true)]);
    assert!(with(Operation::Describe).is_empty());
    let of_cluster = Acl {
        resource_type: ResourceType::Cluster,
        name: "kafka-cluster".into(),
        operation: Operation::All,
        ..other.clone()
    };
    assert_eq!(
        causes(&saved, &protection(AclMode::Closed, &[&reader, &of_cluster]), PAY),
        [(Cause::FurtherWriters, false)]
    );
}

#[test]
fn a_topic_that_all_may_read_keeps_its_other_limits() {
    let public = read(Allow, "User:*", "pay");
    let (saved, total) = (protection(AclMode::Closed, &[&public]), Acl { operation: Operation::All, ..public.clone() });
    assert_eq!(causes(&saved, &protection(AclMode::LogOnly, &[&public]), PAY), [(Cause::LogOnly, true)]);
    assert_eq!(causes(&saved, &protection(AclMode::Open, &[]), PAY), [(Cause::NoAcl, true)]);
    assert!(causes(&saved, &protection(AclMode::Closed, &[&read(Allow, "User:ann", "*")]), PAY).is_empty());
    assert!(causes(&protection(AclMode::Closed, &[&total]), &protection(AclMode::Open, &[]), PAY).is_empty());
}

#[test]
fn a_copy_gets_the_denials_of_all_operations() {
    let denial = |operation, name| Acl { operation, ..read(Deny, "User:eve", name) };
    let [write, delete, all] =
        [Operation::Write, Operation::Delete, Operation::All].map(|it| move |name| denial(it, name));
    let live = protection(AclMode::Closed, &[&write("p+"), &delete("*"), &all("pay")]).acls;
    let mut copies = CopyAcls::default();
    copies.add(&live, &live, "pay", "copy");
    assert_eq!(Vec::from_iter(copies.all()), [&read(Deny, "User:eve", "copy"), &all("copy"), &write("copy")]);
    assert_eq!(copies.against_opening(), [&all("copy")]);
}

#[test]
fn a_further_writer_of_a_copy_is_named() {
    let writer = Acl { operation: Operation::Write, ..read(Allow, "User:eve", "old.+") };
    let live = protection(AclMode::Closed, &[&writer]);
    let copy = RestoredTopic { name: "old.pay", namesake: Namesake::Original, ..PAY };
    assert_eq!(causes(&live, &live, copy), [(Cause::FurtherWriters, false)]);
}
