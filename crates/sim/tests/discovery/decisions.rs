//! Single decisions of an empty node, and of the cluster that it asks for admission.

use chronik_state::discovery::{
    Answer, Candidate, Discoverer, Member, PEERS, Round, Source, Step, UNCLAIMED_MIN_MS, UNNUMBERED,
};
use chronik_state::ids::BrokerId;
use chronik_state::metadata::members::{Applicant, Command, Enrolment};
use chronik_state::metadata::record::{BrokerRecord, Record};
use chronik_state::metadata::{Controller, LevelRange};

use crate::world::endpoints;

fn empty(directory: u8, node_id: BrokerId, advertised: &str) -> Answer {
    let (settings, endpoints) = ("the settings".to_owned(), vec![advertised.to_owned()]);
    Answer::Empty(Candidate { directory_id: [directory; 16], node_id, settings, endpoints })
}

fn member(cluster_id: &str, known_as: Option<BrokerId>, applied_index: u64) -> Answer {
    let (cluster_id, settings) = (cluster_id.to_owned(), "any settings".to_owned());
    Answer::Member(Member { cluster_id, known_as, applied_index, settings, is_listed: true })
}

/// Returns a member that has called, or that DNS or a registry names.
fn unlisted(cluster_id: &str, settings: &str) -> Answer {
    let (cluster_id, settings) = (cluster_id.to_owned(), settings.to_owned());
    Answer::Member(Member { cluster_id, known_as: None, applied_index: 1, settings, is_listed: false })
}

/// Returns a round in which the listed nodes `a`, `b`, … give these answers.
fn round(answers: &[Answer]) -> Round {
    let addresses: Vec<String> = ('a'..).take(answers.len()).map(String::from).collect();
    let answers = addresses.iter().cloned().zip(answers.iter().cloned()).collect();
    Round { source: Source::Listed(addresses), answers, callers: Vec::new() }
}

/// Returns the step of the node with directory 1 after the same round twice.
fn step(node_id: BrokerId, round: &Round) -> Step {
    let mut discoverer = Discoverer::new([1; 16], node_id, "the settings".to_owned());
    discoverer.decide(round, 0);
    discoverer.decide(round, 0)
}

#[track_caller]
fn assert_refused(step: Step, words: &str) {
    assert!(matches!(&step, Step::Refuse(text) if text.contains(words) && text.contains("Fix: ")), "{step:?}");
}

#[test]
fn founders_are_numbered_by_the_list_around_configured_ids() {
    let round =
        round(&[empty(1, UNNUMBERED, "a"), empty(2, UNNUMBERED, "b"), empty(3, 2, "c"), empty(4, UNNUMBERED, "d")]);
    let Step::Found(founders) = step(UNNUMBERED, &round) else { panic!("no cluster") };
    assert_eq!(founders.iter().map(|founder| founder.node_id).collect::<Vec<_>>(), [1, 3, 2, 4]);
}

#[test]
fn founders_that_cannot_be_told_apart_are_refused() {
    for (second, words) in [
        (empty(1, 8, "b"), "the nodes at a and b have the same data directory"),
        (empty(2, 7, "b"), "the nodes at a and b both have `node_id` 7"),
        (empty(2, 8, "a"), "the nodes at a and b both advertise a"),
    ] {
        assert_refused(step(7, &round(&[empty(1, 7, "a"), second])), words);
    }
}

#[test]
fn a_list_of_one_address_creates_no_cluster() {
    let step = step(UNNUMBERED, &round(&[empty(1, UNNUMBERED, "a")]));
    assert!(matches!(&step, Step::Wait(text) if text.contains("list at least two nodes")), "{step:?}");
}

#[test]
fn a_node_that_a_member_has_called_creates_no_cluster() {
    let mut round = round(&[empty(1, UNNUMBERED, "a"), empty(2, UNNUMBERED, "b")]);
    round.callers.push("d".to_owned());
    assert_refused(step(UNNUMBERED, &round), "the node at d has called this node");
}

#[test]
fn a_node_applies_only_to_a_cluster_with_its_source() {
    let (service, list) = (r#"service = "y", expect = 3"#, r#"join = ["a:1", "b:1"]"#);
    let apply = |address: &str| Step::Apply { address: address.to_owned() };
    let discoverer = |settings: &str| Discoverer::new([1; 16], UNNUMBERED, settings.to_owned());
    for (own, other, is_stranger) in [
        (service, r#"service = "x", expect = 3"#, true),
        (service, list, true),
        (service, PEERS, false),
        (list, r#"join = ["a:1", "c:1"]"#, true),
        (list, r#"join = ["b:1"]"#, false),
    ] {
        let (mut discoverer, alone) = (discoverer(own), round(&[unlisted("x", other)]));
        assert_refused(discoverer.decide(&alone, 0), "neither joins that cluster nor creates one");
        assert_eq!(!discoverer.strangers(&alone).is_empty(), is_stranger, "{own} and {other}");
        assert!(!discoverer.has_met_member());
        assert_eq!(discoverer.decide(&round(&[unlisted("x", other), unlisted("y", own)]), 0), apply("b"));
    }
    let grown = round(&[unlisted("y", r#"service = "y", expect = 5"#)]);
    assert_eq!(discoverer(service).decide(&grown, 0), apply("a"));
}

#[test]
fn a_node_that_a_member_has_answered_creates_no_cluster() {
    let mut founders = round(&[empty(1, UNNUMBERED, "a"), empty(2, UNNUMBERED, "b")]);
    let mut discoverer = Discoverer::new([1; 16], UNNUMBERED, "the settings".to_owned());
    founders.answers.insert("d".to_owned(), unlisted("x", "the settings"));
    assert_eq!(discoverer.decide(&founders, 0), Step::Apply { address: "d".to_owned() });
    founders.answers.remove("d");
    for _ in 0..3 {
        assert_refused(discoverer.decide(&founders, 0), "the node at d has answered as a member");
    }
}

#[test]
fn the_member_with_the_newest_metadata_counts() {
    let apply = Step::Apply { address: "b".to_owned() };
    assert_eq!(step(UNNUMBERED, &round(&[member("x", Some(4), 5), member("x", None, 9)])), apply);
    let admitted = round(&[member("x", None, 5), member("x", Some(4), 9)]);
    assert_eq!(step(UNNUMBERED, &admitted), Step::Join { cluster_id: "x".to_owned(), node_id: 4 });
    assert_refused(step(6, &admitted), "set `node_id` to 4");
}

#[test]
fn a_node_applies_to_neither_of_two_clusters() {
    assert_refused(step(UNNUMBERED, &round(&[member("x", None, 5), member("y", None, 9)])), "(a to x, b to y)");
}

#[test]
fn a_claim_waits_until_members_have_had_time_to_restore_theirs() {
    let mut round = round(&[empty(1, UNNUMBERED, "a"), empty(2, UNNUMBERED, "b"), empty(3, UNNUMBERED, "c")]);
    round.source = Source::Unclaimed { expect: 2, registered: round.answers.keys().rev().cloned().collect() };
    let down = Round { source: Source::Failed("down".to_owned()), ..round.clone() };
    let mut discoverer = Discoverer::new([1; 16], UNNUMBERED, "the settings".to_owned());
    assert!(matches!(discoverer.decide(&round, 0), Step::Wait(_)));
    assert_eq!(discoverer.decide(&down, 1), Step::Refuse("down".to_owned()));
    assert!(matches!(discoverer.decide(&round, UNCLAIMED_MIN_MS), Step::Wait(_)), "an outage starts the time again");
    let Step::Claim(claimants) = discoverer.decide(&round, 2 * UNCLAIMED_MIN_MS) else { panic!("no claim") };
    assert_eq!(claimants.iter().map(|claimant| claimant.address.as_str()).collect::<Vec<_>>(), ["a", "b"]);
    round.answers.remove("c");
    assert!(matches!(discoverer.decide(&round, 3 * UNCLAIMED_MIN_MS), Step::Wait(_)), "c may be a member");
}

#[test]
fn a_claim_without_founders_allows_no_cluster() {
    let mut round = round(&[empty(1, UNNUMBERED, "a"), empty(2, UNNUMBERED, "b")]);
    round.source = Source::Claimed { founders: Vec::new(), deletion: "delete it".to_owned() };
    assert_refused(step(UNNUMBERED, &round), "run: delete it");
}

/// Returns a cluster whose nodes 1 to 3 are at the addresses 1 to 3.
fn cluster() -> Controller {
    let mut cluster = Controller::default();
    cluster.apply(&Record::of_version(LevelRange::OURS.max));
    for at in 1..=3u8 {
        cluster.apply(&Record::Broker(BrokerRecord::unregistered(at.into(), [at; 16], endpoints(at.into()), None)));
    }
    cluster
}

fn enrol(
    cluster: &mut Controller,
    id: BrokerId,
    directory: u8,
    at: usize,
    policy: Enrolment,
) -> Result<BrokerId, String> {
    let applicant = Applicant { id, directory_id: [directory; 16], endpoints: endpoints(at), levels: LevelRange::OURS };
    let decision = cluster.enrol(&applicant, None, policy);
    assert!(decision.reply.is_ok() || decision.records.is_empty(), "a refusal changes nothing");
    decision.records.iter().for_each(|record| cluster.apply(record));
    decision.reply.map_err(|refusal| refusal.to_string())
}

fn command(cluster: &mut Controller, command: &Command) {
    let decision = cluster.change_members(command, None, &[]);
    decision.reply.unwrap();
    decision.records.iter().for_each(|record| cluster.apply(record));
}

#[test]
fn a_new_node_gets_its_own_id_or_the_next_one_once() {
    let cluster = &mut cluster();
    assert_eq!(enrol(cluster, UNNUMBERED, 4, 4, Enrolment::Open), Ok(4));
    assert_eq!(enrol(cluster, UNNUMBERED, 4, 4, Enrolment::Open), Ok(4));
    assert_eq!(enrol(cluster, 9, 5, 5, Enrolment::Open), Ok(9));
    assert_eq!(enrol(cluster, UNNUMBERED, 6, 6, Enrolment::Open), Ok(10));
    assert!(enrol(cluster, 2, 7, 7, Enrolment::Open).unwrap_err().contains("correct `node_id`"));
    assert!(enrol(cluster, 20, 7, 3, Enrolment::Open).unwrap_err().contains("is an address of node 3"));
}

#[test]
fn an_empty_node_at_the_address_of_a_member_waits_for_its_replacement() {
    let cluster = &mut cluster();
    assert!(enrol(cluster, UNNUMBERED, 8, 2, Enrolment::Open).unwrap_err().contains("cluster replace-node 2"));
    command(cluster, &Command::ReplaceNode { id: 2, accept_data_loss: false });
    assert_eq!(enrol(cluster, UNNUMBERED, 8, 2, Enrolment::Unauthenticated), Ok(2));
}

#[test]
fn a_closed_cluster_admits_only_reserved_nodes() {
    let cluster = &mut cluster();
    for (policy, words) in [(Enrolment::Unauthenticated, "insecure = true"), (Enrolment::Listed, "has [[peers]]")] {
        let refusal = enrol(cluster, UNNUMBERED, 4, 4, policy).unwrap_err();
        assert!(refusal.contains(words) && refusal.contains("add-node 4 --kafka n4:9092"), "{refusal}");
    }
    command(cluster, &Command::AddNode { id: 7, endpoints: endpoints(4), rack: None });
    assert_eq!(enrol(cluster, UNNUMBERED, 4, 4, Enrolment::Unauthenticated), Ok(7));
}
