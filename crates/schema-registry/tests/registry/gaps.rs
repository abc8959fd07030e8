//! The ids of a registry whose topic has lost its end.

use super::*;

/// Returns a node that has only `records`, and has skipped ids after them.
fn continuing(records: &[Record], random: u32) -> Node {
    let mut node = Node::new();
    append(&mut node, records);
    let gap = node.registry.skip_ids(random);
    append(&mut node, &gap);
    node
}

fn append(node: &mut Node, records: &[Record]) {
    for record in records {
        node.registry.apply(node.log.len() as i64, &record.key, record.value.as_deref()).unwrap();
        node.log.push(record.clone());
    }
}

#[test]
fn no_context_gives_a_lost_id_again() {
    let mut source = Node::new();
    source.register("a", avro(0));
    source.register(":.known:a", avro(0));
    let mut copy = continuing(&source.log, 0);
    assert_eq!(copy.get("/contexts"), source.get("/contexts"));
    assert_eq!(copy.register("b", avro(0)).0, 1, "a known schema keeps its id");
    for subject in ["a", ":.known:a", ":.lost:a"] {
        let (lost, new) = (source.register(subject, avro(1)).0, copy.register(subject, avro(2)).0);
        assert!(new >= lost + 100_000, "{subject}: {new} after {lost}");
        assert_eq!(copy.register(subject, avro(3)).0, new + 1);
    }
}

#[test]
fn two_copies_of_the_same_records_give_different_ids() {
    assert_ne!(continuing(&[], 7).register("a", avro(0)), continuing(&[], 70_000).register("a", avro(0)));
}

#[test]
fn a_context_near_its_last_id_keeps_room_and_takes_none_from_others() {
    let mut source = Node::new();
    source.ok("PUT /mode/:.full:a", json!({ "mode": "IMPORT" }));
    source.register(":.full:a", with(avro(0), json!({ "id": i32::MAX - 100, "version": 1 })));
    let mut copy = continuing(&source.log, 0);
    assert_eq!(copy.register(":.full:b", avro(1)).0, i64::from(i32::MAX - 49));
    assert_eq!(copy.register("b", avro(1)).0, 100_001);
}

#[test]
fn only_an_import_gives_a_reserved_id() {
    let (mut node, import) = (Node::new(), json!({ "mode": "IMPORT" }));
    node.ok("PUT /mode/a?reserveIdsUpTo=40", import.clone());
    node.ok("PUT /mode/a?reserveIdsUpTo=7", import.clone());
    assert_eq!(node.refused("PUT /mode/a?reserveIdsUpTo=many", import), 42204);
    assert_eq!([node.register("b", avro(0)).0, node.register(":.other:b", avro(0)).0], [41, 1]);
    assert_eq!(node.register("a", with(avro(1), json!({ "id": 40, "version": 1 }))).0, 40);
}
