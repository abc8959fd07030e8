//! Checks that the founders can form a cluster, and numbers them. An error is the step that the node takes instead.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Answer, Candidate, Claimant, Founder, Round, Step, UNNUMBERED};
use crate::ids::BrokerId;
use crate::rule::{Rule, upheld};

/// Returns the numbered founders, if an empty node with the same settings has answered at each address.
pub(super) fn of_list(round: &Round, addresses: &[String], settings: &str) -> Result<Vec<Founder>, Step> {
    let answered: Vec<_> = addresses.iter().filter_map(|address| Some((address, candidate(round, address)?))).collect();
    check_agreement(&answered, settings)?;
    if addresses.len() < 2 {
        return Err(Step::Wait(format!(
            "waiting for a member of the cluster at {}. To create a cluster instead, list at least two nodes in `join`",
            addresses.join(", ")
        )));
    }
    if answered.len() < addresses.len() && (upheld(Rule::AllFoundersAnswer) || answered.len() < 2) {
        let silent = addresses.iter().filter(|address| candidate(round, address).is_none());
        return Err(Step::Wait(format!(
            "waiting for {}: a new cluster needs all of its founders, and an existing one any member",
            silent.map(String::as_str).collect::<Vec<_>>().join(", ")
        )));
    }
    Ok(number(&answered))
}

/// Like [`of_list`], and each founder must still have the data directory that the claim names.
pub(super) fn of_claim(
    round: &Round,
    claimants: &[Claimant],
    deletion: &str,
    settings: &str,
) -> Result<Vec<Founder>, Step> {
    let refuse = |why: String| {
        Step::Refuse(format!(
            "{why}, and no member answers. Fix: start a member of that cluster. To create a new cluster instead, make \
             sure that no node of the old one returns, and run: {deletion}"
        ))
    };
    if claimants.is_empty() {
        return Err(refuse("the registry says that the cluster exists".into()));
    }
    let is_wiped = |claimant: &&Claimant| {
        candidate(round, &claimant.address).is_some_and(|found| found.directory_id != claimant.directory_id)
    };
    if let Some(Claimant { address, .. }) =
        claimants.iter().find(is_wiped).filter(|_| upheld(Rule::ClaimNamesDirectories))
    {
        return Err(refuse(format!("the registry names a founder at {address} with another data directory")));
    }
    let addresses: Vec<String> = claimants.iter().map(|claimant| claimant.address.clone()).collect();
    of_list(round, &addresses, settings).map_err(|step| match step {
        Step::Wait(text) => {
            Step::Wait(format!("{text}. If these nodes and their cluster are gone for good: {deletion}"))
        }
        step => step,
    })
}

/// Returns the first `expect` registered nodes that are empty, by address.
pub(super) fn to_claim(
    round: &Round,
    expect: usize,
    registered: &[String],
    settings: &str,
) -> Result<Vec<Claimant>, Step> {
    let sorted: BTreeSet<&String> = registered.iter().collect();
    let mut answered: Vec<_> =
        sorted.iter().filter_map(|address| Some((*address, candidate(round, address)?))).collect();
    check_agreement(&answered, settings)?;
    if answered.len() < sorted.len() {
        // A silent node may be a member. The registration of a dead one expires.
        let silent = sorted.iter().filter(|address| candidate(round, address).is_none());
        return Err(Step::Wait(format!(
            "waiting for {}: a new cluster needs an answer from every registered node",
            silent.map(|address| address.as_str()).collect::<Vec<_>>().join(", ")
        )));
    }
    if answered.len() < expect {
        let count = answered.len();
        return Err(Step::Wait(format!("waiting for {expect} nodes to create a cluster: {count} of them registered")));
    }
    answered.truncate(expect);
    let claimant =
        |(address, node): (&String, &Candidate)| Claimant { address: address.clone(), directory_id: node.directory_id };
    Ok(answered.into_iter().map(claimant).collect())
}

fn candidate<'a>(round: &'a Round, address: &str) -> Option<&'a Candidate> {
    match round.answers.get(address)? {
        Answer::Empty(candidate) => Some(candidate),
        Answer::Member(_) => None,
    }
}

fn check_agreement(answered: &[(&String, &Candidate)], settings: &str) -> Result<(), Step> {
    for (index, (address, node)) in answered.iter().enumerate() {
        if node.settings != settings && upheld(Rule::FoundersAgree) {
            return Err(Step::Refuse(format!(
                "the node at {address} has {}, but this node has {settings}: the founders of a cluster need the same \
                 settings. Fix: correct the file of one of them, and restart that node",
                node.settings
            )));
        }
        for (earlier, other) in &answered[..index] {
            let (why, fix) = if other.directory_id == node.directory_id {
                ("have the same data directory".into(), "list each node once, and do not copy data directories")
            } else if other.node_id == node.node_id && node.node_id != UNNUMBERED {
                (format!("both have `node_id` {}", node.node_id), "give each node its own, or remove the key")
            } else if let Some(shared) = node.endpoints.iter().find(|endpoint| other.endpoints.contains(endpoint)) {
                (format!("both advertise {shared}"), "give each node its own addresses in [node.advertise]")
            } else {
                continue;
            };
            return Err(Step::Refuse(format!("the nodes at {earlier} and {address} {why}. Fix: {fix}")));
        }
    }
    Ok(())
}

/// A founder without `node_id` gets its position in the list, from 1, or the next higher ID that is free.
fn number(answered: &[(&String, &Candidate)]) -> Vec<Founder> {
    let mut taken: BTreeSet<BrokerId> = answered.iter().map(|(_, node)| node.node_id).collect();
    let founder = |(position, (address, node)): (BrokerId, &(&String, &Candidate))| {
        let node_id = match node.node_id {
            UNNUMBERED => (position..).find(|id| taken.insert(*id)).expect("there are fewer founders than IDs"),
            chosen => chosen,
        };
        Founder { address: String::clone(address), directory_id: node.directory_id, node_id }
    };
    (1..).zip(answered).map(founder).collect()
}
