//! The two sites, the profile of a seed, and the phases of a run.

use std::fmt::Debug;

use chronik_state::ids::{LogId, TimestampMs, TopicId};
use chronik_state::metadata::record::Record;

use super::Checked;
use super::operator::PlannedReversal;
use super::site::{NODES, Route, Site, logs_of};
use crate::bank::Statistics;
use crate::random::Random;

const FAULTY_STEPS: usize = 2_000;
const HEALING_ROUNDS: usize = 100;
/// `delete.retention.ms` of compacted topics.
pub(super) const TOMBSTONES_MS: i64 = 3_000;

#[derive(Debug, Clone, Copy)]
enum Event {
    Produce,
    Replicate,
    Apply,
    Copy,
    Report,
    Round,
    Promote,
    Transact,
    Consume,
    Delete,
    Compact,
    ChangeTopic,
    ChangeAcl,
    Elect,
    Stall,
    Reroute,
    NewMetadataLeader,
    Operate,
    Reverse,
}

/// The weights of the events in every run.
const WORK: [(Event, u64); 7] = [
    (Event::Produce, 80),
    (Event::Replicate, 200),
    (Event::Apply, 60),
    (Event::Copy, 300),
    (Event::Report, 30),
    (Event::Round, 10),
    (Event::Promote, 80),
];

/// A seed leaves out about half of these, and has much more of some: rare faults then meet each other.
const OPTIONS: [(Event, u64); 12] = [
    (Event::Transact, 30),
    (Event::Consume, 10),
    (Event::Delete, 6),
    (Event::Compact, 15),
    (Event::ChangeTopic, 1),
    (Event::ChangeAcl, 2),
    (Event::Elect, 25),
    (Event::Stall, 6),
    (Event::Reroute, 3),
    (Event::NewMetadataLeader, 2),
    (Event::Operate, 4),
    (Event::Reverse, 10),
];

pub(super) struct World {
    pub(super) random: Random,
    /// The link of each site copies from the other one.
    pub(super) sites: [Site; 2],
    pub(super) now_ms: TimestampMs,
    pub(super) prefix: &'static str,
    pub(super) is_compacted: bool,
    pub(super) reversal: Option<PlannedReversal>,
    pub(super) is_healed: bool,
    pub(super) statistics: Statistics,
    pub(super) trace: Option<Vec<String>>,
    weights: Vec<(Event, u64)>,
    /// The percentage of messages that arrive at once.
    calm: u64,
    allows_unclean: [bool; 2],
    last_number: u64,
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> World {
        let mut random = Random::new(seed);
        let options = OPTIONS.map(|(event, weight)| (event, weight * random.pick(&[0, 0, 1, 1, 4])));
        let work = WORK.map(|(event, weight)| (event, weight * random.pick(&[1, 2, 2, 4]) / 2));
        let mut world = World {
            sites: [Site::new("east", random.chance(35)), Site::new("west", false)],
            now_ms: 1_000,
            prefix: if random.chance(20) { "copy." } else { "" },
            is_compacted: options.iter().any(|(event, weight)| matches!(event, Event::Compact) && *weight > 0),
            reversal: None,
            is_healed: false,
            statistics: Statistics::default(),
            trace: is_traced.then(Vec::new),
            weights: [&work[..], &options].concat(),
            calm: *random.pick(&[50, 80, 95]),
            allows_unclean: [random.chance(45), random.chance(10)],
            last_number: 0,
            random,
        };
        world.create_topic(0, "a");
        world
    }

    pub(super) fn live(&mut self) -> Checked {
        self.round(1)?;
        self.open_by_script()?;
        let total: u64 = self.weights.iter().map(|(_, weight)| weight).sum();
        for _ in 0..FAULTY_STEPS {
            self.now_ms += 1 + self.random.below(40) as i64;
            let mut rest = self.random.below(total) as i64;
            let is_drawn = |(_, weight): &&(Event, u64)| {
                rest -= *weight as i64;
                rest < 0
            };
            let (event, _) = *self.weights.iter().find(is_drawn).expect("the number is below the total");
            self.step(event)?;
        }
        self.heal()
    }

    pub(super) fn note(&mut self, event: &'static str, details: &dyn Debug) {
        *self.statistics.0.entry(event).or_default() += 1;
        self.trace.iter_mut().for_each(|trace| trace.push(format!("{} {event}: {details:?}", self.now_ms)));
    }

    /// Returns whether a message meets no delay and no loss.
    pub(super) fn is_calm(&mut self) -> bool {
        self.is_healed || self.random.chance(self.calm)
    }

    pub(super) fn new_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn new_id(&mut self) -> TopicId {
        TopicId(((1 << 127) | u128::from(self.new_number())).to_be_bytes())
    }

    pub(super) fn commit(&mut self, at: usize, records: &[Record]) {
        if records.is_empty() {
            return;
        }
        self.trace.iter_mut().for_each(|trace| trace.push(format!("    site {at} commits {records:?}")));
        self.sites[at].commit(records);
        for node in 0..NODES {
            if self.is_calm() && !self.sites[at].is_stalled[node] {
                self.sites[at].apply(node, self.sites[at].images.len() - 1);
            }
        }
    }

    /// Returns each partition that exists, with its site.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (usize, LogId)> {
        (0..2).flat_map(|at| self.sites[at].image().topics().flat_map(|topic| logs_of(topic)).map(move |log| (at, log)))
    }

    fn step(&mut self, event: Event) -> Checked {
        let (index, node) = (self.random.below(self.partitions().count().max(1) as u64), self.random.below(3) as usize);
        let Some((at, log)) = self.partitions().nth(index as usize) else {
            self.create_topic(0, "a");
            return Ok(());
        };
        match event {
            Event::Produce => self.produce(at, log, false),
            Event::Transact => self.produce(at, log, true),
            Event::Replicate if !self.sites[at].is_stalled[node] => {
                let batches = *self.random.pick(&[0, 1, 2, 5, 30]);
                self.replicate(at, log, node, batches)?;
            }
            Event::Apply if !self.sites[at].is_stalled[node] => {
                let index = self.sites[at].images.len().saturating_sub(*self.random.pick(&[1, 1, 1, 2, 3]));
                self.sites[at].apply(node, index);
            }
            Event::Replicate | Event::Apply => {}
            Event::Copy => {
                let node = self.some_leader(at, log);
                (0..=self.random.below(3)).try_for_each(|_| self.copy(at, log, node))?;
            }
            Event::Report => self.deliver_late_report(at)?,
            Event::Round => self.round(node % 2)?,
            Event::Promote => self.advance_promotion(at, log.topic)?,
            Event::Consume => self.consume(at, log),
            Event::Delete => self.delete_records(at, log),
            Event::Compact => self.compact(at, log),
            Event::ChangeTopic => self.change_topic(at, log.topic),
            Event::ChangeAcl => self.change_acl(at),
            Event::Elect => {
                let may_lose = self.allows_unclean[at] && self.random.chance(50);
                self.elect(at, log, node, may_lose);
            }
            Event::Stall => self.sites[at].is_stalled[node] = self.random.chance(30),
            Event::Reroute => {
                let route = *self.random.pick(&[Route::Cut, Route::Denied, Route::OtherCluster]);
                self.sites[at].route = if self.random.chance(45) { route } else { Route::Open };
                self.note("changes of route", &(at, self.sites[at].route));
            }
            Event::NewMetadataLeader => {
                self.sites[at].promoters.clear();
                self.sites[at].findings.clear();
            }
            Event::Operate => self.operate(at, log.topic)?,
            Event::Reverse => self.reverse(at, log.topic)?,
        }
        Ok(())
    }

    /// Returns a node that may believe that it leads.
    pub(super) fn some_leader(&mut self, at: usize, log: LogId) -> usize {
        let (first, replicas) = (self.random.below(3) as usize, &self.sites[at].logs[&log].replicas);
        (first..first + NODES).map(|node| node % NODES).find(|node| replicas[*node].copier.is_some()).unwrap_or(first)
    }

    pub(super) fn elect(&mut self, at: usize, log: LogId, node: usize, may_lose: bool) {
        if let Some((record, is_unclean)) = self.sites[at].election(log, node, may_lose) {
            self.note(if is_unclean { "unclean elections" } else { "clean elections" }, &(at, log, node));
            self.commit(at, &[record]);
        }
    }

    pub(super) fn replicate(&mut self, at: usize, log: LogId, node: usize, batches: u64) -> Checked {
        if self.sites[at].replicate(log, node, batches) {
            self.sites[at].acknowledged_ms.insert(log.topic, self.now_ms);
            self.check_acknowledgement(at, log)?;
        }
        Ok(())
    }

    fn heal(&mut self) -> Checked {
        self.note("healings", &());
        (self.is_healed, self.reversal) = (true, None);
        for site in &mut self.sites {
            (site.route, site.is_stalled) = (Route::Open, [false; NODES]);
            (0..NODES).for_each(|node| site.apply(node, site.images.len() - 1));
        }
        let mut result = Ok(());
        for _ in 0..HEALING_ROUNDS {
            self.now_ms += 300;
            for (at, log) in Vec::from_iter(self.partitions()) {
                self.end_transactions(at, log);
                let node = self.some_leader(at, log);
                (0..8).try_for_each(|_| self.copy(at, log, node))?;
                (0..NODES).try_for_each(|node| self.replicate(at, log, node, 50))?;
                self.advance_promotion(at, log.topic)?;
            }
            for at in 0..2 {
                self.repair(at)?;
                self.round(at)?;
            }
            result = self.check_at_rest(0).and_then(|()| self.check_at_rest(1));
            if result.is_ok() {
                break;
            }
        }
        result
    }
}
