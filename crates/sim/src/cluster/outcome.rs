//! What a seed is to do, and what it showed.

use std::fmt;

use super::MemberCounts;

/// What a run is to do, beside what its seed decides.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// Nothing goes wrong.
    pub peaceful: bool,
    /// Operators add, remove and replace nodes, and the cluster heals itself.
    pub changes_members: bool,
    /// Instead of operators, a StatefulSet changes the members: its number of pods changes, and it kills pods.
    pub scales: bool,
    /// Topics have up to five replicas and both kinds of commit, and are switched under load. Whole sites fail.
    pub mixes_commits: bool,
    /// Nodes have up to four lanes, another number after each restart. Single lanes break and hang.
    pub has_lanes: bool,
    /// The faults are few, and last until the cluster has coped with them.
    pub has_outages: bool,
    /// Leaders are replaced only by stops, elections and moves, and drain first.
    pub has_handovers: bool,
    /// Each node has three disks for its replicas, which fail one by one.
    pub has_stores: bool,
    /// Nodes also close replicas for a moment, as for a move between their disks.
    pub has_switches: bool,
}

impl Plan {
    /// Faults and membership changes.
    pub const MEMBERS: Plan = Plan { peaceful: false, changes_members: true, scales: false, mixes_commits: false, has_lanes: false, has_outages: false, has_handovers: false, has_stores: false, has_switches: false };
    /// Faults, with quorum commit.
    pub const QUORUM: Plan = Plan { peaceful: false, changes_members: false, scales: false, mixes_commits: true, has_lanes: false, has_outages: false, has_handovers: false, has_stores: false, has_switches: false };
    /// One old or torn disk, and lasting faults of disks and links.
    pub const OUTAGES: Plan = Plan { peaceful: true, has_outages: true, ..Plan::QUORUM };
    /// Faults, also of single lanes.
    pub const LANES: Plan = Plan { has_lanes: true, ..Plan::QUORUM };
    /// Lasting faults, most of them of single lanes.
    pub const LANE_OUTAGES: Plan = Plan { has_lanes: true, ..Plan::OUTAGES };
    /// Disks that fail, hang, and return empty, old or swapped.
    pub const STORES: Plan = Plan { peaceful: true, has_stores: true, ..Plan::QUORUM };
    /// The same, while replicas are closed for moves between disks.
    pub const SWITCHES: Plan = Plan { has_switches: true, ..Plan::STORES };
    /// Planned handovers while followers lag.
    pub const HANDOVERS: Plan = Plan { peaceful: true, has_handovers: true, ..Plan::QUORUM };
    /// Faults and membership changes, with quorum commit.
    pub const QUORUM_MEMBERS: Plan = Plan { mixes_commits: true, ..Plan::MEMBERS };
    /// Faults while the members follow the pods of a StatefulSet.
    pub const SCALING: Plan = Plan { scales: true, ..Plan::MEMBERS };
}

/// What a seed showed.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// What happened in it.
    pub statistics: Statistics,
    /// The promise that was broken, if one was.
    pub broken: Option<String>,
}

/// What happened in a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Events.
    pub events: u64,
    /// Records acknowledged with acks=all.
    pub acked: u64,
    /// Records read by consumers.
    pub shown: u64,
    /// Offsets that a group committed and heard of.
    pub commits: u64,
    /// Nodes that were stopped by force.
    pub crashes: u64,
    /// Disks that rotted, and were found out.
    pub rotten: u64,
    /// Disks that returned without their last writes.
    pub short: u64,
    /// Crashes of all nodes at once.
    pub total_crashes: u64,
    /// Sites that were cut off, lost their power or were destroyed.
    pub site_faults: u64,
    /// Sites of several nodes that lost all their disks.
    pub sites_destroyed: u64,
    /// Disks that hung for a while.
    pub hung: u64,
    /// Disks that were slow for a while.
    pub slow: u64,
    /// Faults of one of several disks of a node.
    pub store_faults: u64,
    /// Stores that came back from a stall while their node ran.
    pub store_returns: u64,
    /// Partitions that had to take writes during a lasting fault.
    pub resumed: u64,
    /// Connections that broke.
    pub breaks: u64,
    /// Leaderships of partitions.
    pub elections: u64,
    /// Those among them that were elected by the reports of voters.
    pub voter_elections: u64,
    /// Partitions that arrived on other nodes, or were called back.
    pub moves: u64,
    /// Terms of the metadata's Raft group that had a leader.
    pub terms: u64,
    /// How long healing took, in virtual time.
    pub healing_ms: i64,
    /// Membership changes.
    pub members: MemberCounts,
}

impl Statistics {
    /// Adds another run's.
    pub fn add(&mut self, other: &Statistics) {
        self.events += other.events;
        self.acked += other.acked;
        self.shown += other.shown;
        self.commits += other.commits;
        self.crashes += other.crashes;
        self.rotten += other.rotten;
        self.short += other.short;
        self.total_crashes += other.total_crashes;
        self.site_faults += other.site_faults;
        self.sites_destroyed += other.sites_destroyed;
        self.hung += other.hung;
        self.slow += other.slow;
        self.store_faults += other.store_faults;
        self.store_returns += other.store_returns;
        self.resumed += other.resumed;
        self.breaks += other.breaks;
        self.elections += other.elections;
        self.voter_elections += other.voter_elections;
        self.moves += other.moves;
        self.members.add(&other.members);
        self.terms += other.terms;
        self.healing_ms = self.healing_ms.max(other.healing_ms);
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Statistics { events, acked, shown, commits, crashes, rotten, short, total_crashes, site_faults, sites_destroyed, hung, slow, store_faults, store_returns, resumed, breaks, elections, voter_elections, moves, terms, healing_ms, members } = self;
        write!(
            formatter,
            "{events} events, {acked} records acknowledged, {shown} shown, {commits} offsets committed, {crashes} crashes, {total_crashes} of all nodes, {site_faults} faults of a site, {sites_destroyed} sites of several nodes destroyed, {short} short disks, {rotten} rotten disks found, {hung} disks hung, {slow} slow, {store_faults} faults of stores, {store_returns} returns from a stall, {resumed} partitions written during lasting faults, {breaks} broken connections, \
             {elections} leaderships, {voter_elections} elected by voters, {moves} moves, {terms} metadata leaders, healed after {healing_ms} ms at most{members}"
        )
    }
}
