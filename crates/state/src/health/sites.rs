//! The sites of a cluster: their shares, the round trips between them, and the ones that the cluster could not lose.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::problems::{EXAMPLES_MAX, nodes_text, some_partitions};
use super::{Examination, NodeHealth, PartitionFacts, Problem, Severity};
use crate::ids::BrokerId;
use crate::metadata::sites::{Site, names_text, replicas_per_site_max};

/// The election timeout should be at least so many round trips.
const ROUND_TRIPS_PER_ELECTION: u64 = 10;

/// A site, and what its loss would do in the present state of the other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteHealth {
    pub name: String,
    /// Ascending.
    pub nodes: Vec<BrokerId>,
    /// Its voters of the metadata.
    pub voters: usize,
    /// Partitions that its nodes lead.
    pub leaders: usize,
    /// The longest measured round trip to each other site.
    pub round_trips_us: BTreeMap<String, u64>,
    /// The running voters of the other sites are no majority.
    pub is_needed_for_metadata: bool,
    /// Partitions that would have too few in-sync replicas for writes with `acks=all`.
    pub needed_by_partitions: usize,
}

#[derive(Debug, Default)]
pub(super) struct Sites {
    of_nodes: BTreeMap<BrokerId, Site>,
    /// By the node that has measured, and the other one.
    round_trips_us: BTreeMap<(BrokerId, BrokerId), u64>,
    /// The shortest that a node has reported.
    election_timeout_ms: Option<u64>,
    dependents: BTreeMap<String, Dependents>,
}

/// The partitions that depend on one site.
#[derive(Debug, Default)]
struct Dependents {
    /// By their in-sync replicas.
    at_present: usize,
    /// By their assignment: the site has a majority of several replicas.
    concentrated: Partitions,
    /// By their assignment: the other sites have fewer replicas than a write needs.
    thin: Partitions,
}

#[derive(Debug, Default)]
struct Partitions {
    count: usize,
    examples: Vec<String>,
}

impl Examination {
    /// Notes the `[cluster.datacenters]` of a node. Call it before the first partition.
    pub fn site(&mut self, node: BrokerId, site: Site) {
        self.sites.dependents.entry(site.local.clone()).or_default();
        self.sites.of_nodes.insert(node, site);
    }

    /// A node reports its round trips to the nodes of other sites, and its election timeout. Call it before
    /// [`Examination::follower_delays`].
    pub fn round_trips(&mut self, from: BrokerId, round_trips_us: &[(BrokerId, u64)], election_timeout_ms: u64) {
        let sites = &mut self.sites;
        for (to, round_trip_us) in round_trips_us {
            sites.round_trips_us.insert((from, *to), *round_trip_us);
            sites.election_timeout_ms = Some(election_timeout_ms.min(sites.election_timeout_ms.unwrap_or(u64::MAX)));
        }
    }

    pub(super) fn examine_sites(&mut self, partition: &PartitionFacts<'_>) {
        if self.sites.dependents.is_empty() {
            return;
        }
        let mut dependents = core::mem::take(&mut self.sites.dependents);
        let target = || partition.replicas.iter().filter(|id| !partition.removing.contains(id));
        let copies = target().count();
        let required = partition.required_in_sync().unwrap_or(copies / 2 + 1);
        let in_sync = || partition.in_sync.iter().filter(|id| self.serves(**id));
        for (name, dependents) in &mut dependents {
            let is_there = |id: &&BrokerId| self.sites.name_of(**id) == Some(name);
            let in_sync_there = in_sync().filter(is_there).count();
            dependents.at_present += usize::from(in_sync_there > 0 && in_sync().count() - in_sync_there < required);
            match target().filter(is_there).count() {
                there if there > replicas_per_site_max(copies) => dependents.concentrated.add(partition),
                there if there > 0 && copies - there < required => dependents.thin.add(partition),
                _ => {}
            }
        }
        self.sites.dependents = dependents;
    }

    pub(super) fn site_health(&self) -> Vec<SiteHealth> {
        let voters = self.nodes.values().filter(|node| node.votes()).count();
        let health = |(name, dependents): (&String, &Dependents)| {
            let (there, elsewhere): (Vec<&NodeHealth>, Vec<_>) =
                self.nodes.values().partition(|node| self.sites.name_of(node.id) == Some(name));
            let remaining = elsewhere.iter().filter(|node| node.votes() && self.serves(node.id)).count();
            SiteHealth {
                name: name.clone(),
                nodes: there.iter().map(|node| node.id).collect(),
                voters: there.iter().filter(|node| node.votes()).count(),
                leaders: there.iter().map(|node| node.leaders).sum(),
                round_trips_us: self.sites.round_trips_from(name),
                is_needed_for_metadata: 2 * remaining <= voters,
                needed_by_partitions: dependents.at_present,
            }
        };
        self.sites.dependents.iter().map(health).collect()
    }
}

impl Sites {
    /// Returns the part of a follower's delay that its distance explains.
    pub(super) fn round_trip_ms(&self, from: BrokerId, to: BrokerId) -> u64 {
        self.round_trips_us.get(&(from, to)).map_or(0, |us| us / 1000)
    }

    fn name_of(&self, id: BrokerId) -> Option<&String> {
        self.of_nodes.get(&id).map(|site| &site.local)
    }

    fn round_trips_from(&self, name: &String) -> BTreeMap<String, u64> {
        let mut longest = BTreeMap::new();
        for ((from, to), us) in &self.round_trips_us {
            let Some((from, to)) = self.name_of(*from).zip(self.name_of(*to)) else { continue };
            if let Some(other) = (from == name).then_some(to).or((to == name).then_some(from)) {
                let known: &mut u64 = longest.entry(other.clone()).or_default();
                *known = (*known).max(*us);
            }
        }
        longest
    }
}

impl Partitions {
    fn add(&mut self, partition: &PartitionFacts<'_>) {
        self.count += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(format!("{}-{}", partition.topic, partition.partition));
        }
    }

    fn problem(&self, severity: Severity, site: &str, why: &str, fix: &str) -> Option<Problem> {
        let (partitions, first) = (some_partitions(self.count)?, self.examples.first()?);
        let more = if self.count > 1 { ", …" } else { "" };
        Some(Problem {
            severity,
            code: "SITE_NEEDED_BY_PARTITIONS",
            title: format!("{partitions} ({first}{more}) could not lose site {site}: {why}"),
            fix: fix.to_string(),
            count: self.count,
            examples: self.examples.clone(),
        })
    }
}

pub(super) fn problems(examination: &Examination) -> Vec<Problem> {
    let sites = &examination.sites;
    if sites.of_nodes.is_empty() {
        return Vec::new();
    }
    let members = examination.nodes.values().filter(|node| !node.lacks_directory()).map(|node| node.id);
    let without_site: BTreeSet<BrokerId> = members.filter(|id| !sites.of_nodes.contains_key(id)).collect();
    if !without_site.is_empty() {
        let title =
            format!("{}: no site, so replicas and voters are not kept apart by site", nodes_text(&without_site));
        return Vec::from([lists_differ(title, &without_site)]);
    }
    let health = examination.site_health();
    let voters = health.iter().map(|site| site.voters).sum();
    let mut problems: Vec<Problem> = health.iter().filter_map(|site| needed_for_metadata(site, voters)).collect();
    for (name, Dependents { concentrated, thin, .. }) in &sites.dependents {
        let why = "it has a majority of their replicas, and so may have the only copies of a commit";
        let fix = "give the other sites enough nodes, then move the replicas: chronik-server cluster rebalance";
        problems.extend(concentrated.problem(Severity::Degraded, name, why, fix));
        let why = "the other sites have too few replicas for writes with acks=all";
        let fix = "unless that is intended, use 3 or 5 replicas with min.insync.replicas of at most 2 or 3: chronik-server \
                   cluster rebalance --copies 3";
        problems.extend(thin.problem(Severity::Note, name, why, fix));
    }
    problems.extend(listed_sites(sites));
    problems.extend(long_round_trip(&health, sites.election_timeout_ms));
    problems
}

fn needed_for_metadata(site: &SiteHealth, voters: usize) -> Option<Problem> {
    (voters > 0 && 2 * site.voters >= voters).then(|| Problem {
        severity: Severity::Degraded,
        code: "SITE_NEEDED_FOR_METADATA",
        title: format!(
            "the metadata could not lose site {}: it has {} of {voters} voters, so the others are no majority",
            site.name, site.voters
        ),
        fix: "run nodes in at least three sites. The metadata leader then moves the votes by itself".to_string(),
        count: 1,
        examples: Vec::from([site.name.clone()]),
    })
}

fn lists_differ(title: String, nodes: &BTreeSet<BrokerId>) -> Problem {
    Problem {
        severity: Severity::Note,
        code: "SITE_LISTS_DIFFER",
        title,
        fix: "finish the rolling restart, so that all nodes list the same sites in [cluster.datacenters]".to_string(),
        count: nodes.len(),
        examples: nodes.iter().take(EXAMPLES_MAX).map(|id| format!("node {id}")).collect(),
    }
}

fn listed_sites(sites: &Sites) -> Vec<Problem> {
    let listed: BTreeSet<&str> = sites.of_nodes.values().flat_map(Site::all).collect();
    let shorter: BTreeSet<BrokerId> =
        sites.of_nodes.iter().filter(|(_, site)| site.all() != listed).map(|(id, _)| *id).collect();
    let title =
        format!("{}: not all of the sites {} are listed", nodes_text(&shorter), names_text(listed.iter().copied()));
    let empty = listed.iter().filter(|name| !sites.dependents.contains_key(**name)).map(|name| Problem {
        severity: Severity::Note,
        code: "SITE_WITHOUT_NODES",
        title: format!("site {name} is listed in [cluster.datacenters], but no node has it as `local`"),
        fix: format!("start a node in site {name}, or remove the name from `remotes`"),
        count: 1,
        examples: Vec::from([name.to_string()]),
    });
    empty.chain((!shorter.is_empty()).then(|| lists_differ(title, &shorter))).collect()
}

fn long_round_trip(health: &[SiteHealth], election_timeout_ms: Option<u64>) -> Option<Problem> {
    let links = health.iter().flat_map(|site| site.round_trips_us.iter().map(|(other, us)| (*us, other, &site.name)));
    let ((round_trip_us, from, to), timeout_ms) = (links.max_by_key(|(us, ..)| *us)?, election_timeout_ms?);
    let needed_ms = round_trip_us.saturating_mul(ROUND_TRIPS_PER_ELECTION) / 1000;
    let advised_ms = needed_ms.next_multiple_of(500);
    (needed_ms > timeout_ms).then(|| Problem {
        severity: Severity::Note,
        code: "LONG_ROUND_TRIP",
        title: format!(
            "the round trip between sites {from} and {to} is {} ms, more than a tenth of the election timeout of \
             {timeout_ms} ms: a few lost packets can start an election",
            round_trip_us / 1000
        ),
        fix: format!(
            "on all nodes, set election_timeout_ms = {advised_ms} in [raft], and session_timeout_ms to at least {} in \
             [replication]. A failover then takes longer",
            3 * advised_ms
        ),
        count: 1,
        examples: Vec::from([from.clone(), to.clone()]),
    })
}

#[cfg(test)]
mod tests;
