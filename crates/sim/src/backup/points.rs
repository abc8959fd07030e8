//! Takes points while transactions commit. Each transaction writes to every topic and commits an offset, so an exact point has the
//! same transactions everywhere. Another consumer commits its offset after its output, without a transaction.
//! A producer deletes its input when its commit is acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::backup::hold::{Arrival, HOLD_MS, HoldBackoff, MarkerGate};
use chronik_state::backup::point::{Step, is_confirmed, steps};

use super::{Counts, ensure};
use crate::random::Random;

const NODES: usize = 3;
/// The step that reads each partition: two coordinators of transactions, the offsets of groups, and two topics.
const PARTITIONS: [Step; 5] = [Step::Hold, Step::Hold, Step::Offsets, Step::Ends, Step::Ends];
const OFFSETS: usize = 2;
const OUTPUT: usize = 3;
const INPUT: usize = 4;
const EVENTS: usize = 4_000;

#[derive(Clone, Default)]
struct Partition {
    leader: usize,
    epoch: i32,
    /// The transactions whose commit marker it has.
    markers: BTreeSet<u64>,
    /// The outputs, or the offset, of the other consumer.
    plain: u64,
    /// The transactions whose input is deleted.
    deleted: BTreeSet<u64>,
}

struct Commit {
    id: u64,
    coordinator: usize,
    arrival: Arrival,
    arrived_ms: i64,
    has_started: bool,
}

/// The response to EndTxn. It may leave before the markers, and after its node has lost the coordinator.
struct Response {
    id: u64,
    node: usize,
    /// Its place and its time, once it is ready.
    arrival: Option<(Arrival, i64)>,
}

#[derive(Default)]
struct Point {
    token: u64,
    step: usize,
    /// The nodes that have not answered the step.
    waiting: Vec<usize>,
    /// The end of each node's hold, and the coordinators that it had loaded.
    holds: BTreeMap<usize, (i64, Vec<(usize, Partition)>)>,
    read: BTreeMap<usize, Partition>,
    confirmed: BTreeMap<usize, i32>,
    is_broken: bool,
}

#[derive(Default)]
struct World {
    now_ms: i64,
    gates: [MarkerGate; NODES],
    partitions: [Partition; 5],
    /// The state with which a replaced leader still answers, by its partition.
    replaced: BTreeMap<usize, Partition>,
    commits: Vec<Commit>,
    responses: Vec<Response>,
    point: Point,
    backoff: HoldBackoff,
    /// The points in a row that have held and failed.
    failed_holds: u32,
    counts: Counts,
}

pub fn run(seed: u64) -> Result<Counts, &'static str> {
    let (mut world, random) = (World::default(), &mut Random::new(seed));
    world.begin_point(random);
    for _ in 0..EVENTS {
        world.now_ms += if random.below(200) == 0 { 2 * HOLD_MS } else { 1 };
        match random.below(100) {
            0..6 => world.decide(random.number(), random.below(2) as usize, false),
            6..45 => world.write_marker(random)?,
            45..50 => world.partitions[OUTPUT].plain += 1,
            50..55 => world.partitions[OFFSETS].plain = world.partitions[OUTPUT].plain,
            55..57 => world.replace_leader(random),
            57 => world.replaced.clear(),
            // The backup dies, and leaves its holds behind.
            58 if random.chance(20) => world.begin_point(random),
            _ => world.answer(random)?,
        }
        if random.chance(30) {
            world.respond(random)?;
        }
    }
    Ok(world.counts)
}

impl World {
    fn decide(&mut self, id: u64, coordinator: usize, is_inherited: bool) {
        let gate = &mut self.gates[self.partitions[coordinator].leader];
        let arrival = gate.arrive(is_inherited);
        let has_started = gate.start(arrival, self.now_ms).is_ok();
        *self.counts.entry("held commits").or_default() += u64::from(!has_started);
        self.commits.push(Commit { id, coordinator, arrival, arrived_ms: self.now_ms, has_started });
        // The producer may repeat its request to a new coordinator.
        self.responses.push(Response { id, node: self.partitions[coordinator].leader, arrival: None });
    }

    fn respond(&mut self, random: &mut Random) -> Result<(), &'static str> {
        let position = random.below(self.responses.len().max(1) as u64) as usize;
        let Some(response) = self.responses.get_mut(position) else { return Ok(()) };
        let gate = &mut self.gates[response.node];
        let (arrival, arrived_ms) = *response.arrival.get_or_insert((gate.place(), self.now_ms));
        if gate.acknowledge(arrival, self.now_ms).is_err() {
            *self.counts.entry("held responses").or_default() += 1;
            return ensure(self.now_ms < arrived_ms + HOLD_MS, "a response waits for longer than a hold");
        }
        self.partitions[INPUT].deleted.insert(self.responses.swap_remove(position).id);
        Ok(())
    }

    fn write_marker(&mut self, random: &mut Random) -> Result<(), &'static str> {
        let position = random.below(self.commits.len().max(1) as u64) as usize;
        let Some(commit) = self.commits.get_mut(position) else { return Ok(()) };
        let gate = &mut self.gates[self.partitions[commit.coordinator].leader];
        if !commit.has_started {
            // The tasks of some commits wake late.
            if commit.id.is_multiple_of(16) && self.now_ms < commit.arrived_ms + HOLD_MS {
                return Ok(());
            }
            commit.has_started = gate.start(commit.arrival, self.now_ms).is_ok();
            return ensure(
                commit.has_started || self.now_ms < commit.arrived_ms + HOLD_MS,
                "a commit waits for longer than a hold",
            );
        }
        let missing: Vec<_> =
            (OFFSETS..PARTITIONS.len()).filter(|index| !self.partitions[*index].markers.contains(&commit.id)).collect();
        if missing.is_empty() {
            gate.finish();
            self.commits.swap_remove(position);
        } else {
            self.partitions[*random.pick(&missing)].markers.insert(commit.id);
        }
        Ok(())
    }

    fn replace_leader(&mut self, random: &mut Random) {
        let index = random.below(PARTITIONS.len() as u64) as usize;
        let old = self.partitions[index].clone();
        (self.partitions[index].leader, self.partitions[index].epoch) =
            (random.below(NODES as u64) as usize, old.epoch + 1);
        for commit in self.commits.extract_if(.., |commit| commit.coordinator == index).collect::<Vec<_>>() {
            if commit.has_started {
                self.gates[old.leader].finish();
            } else {
                self.gates[old.leader].stop_waiting(commit.arrival);
            }
            *self.counts.entry("inherited commits").or_default() += 1;
            self.decide(commit.id, index, true);
        }
        self.replaced.insert(index, old);
    }

    fn begin_point(&mut self, random: &mut Random) {
        self.point = Point { token: random.number(), waiting: (0..NODES).collect(), ..Point::default() };
    }

    /// Lets one node work on the present step.
    fn answer(&mut self, random: &mut Random) -> Result<(), &'static str> {
        let (point, hold_ms) = (&mut self.point, self.backoff.next_ms(HOLD_MS));
        let (node, step) = (*random.pick(&point.waiting), steps()[point.step]);
        let current = || self.partitions.iter().enumerate().filter(|(_, partition)| partition.leader == node);
        let stale = self
            .replaced
            .iter()
            .filter(|(_, partition)| partition.leader == node)
            .map(|(index, partition)| (*index, partition));
        let led = current().chain(stale).filter(|(index, _)| PARTITIONS[*index] == step);
        let (mut led, gate) =
            (Vec::from_iter(led.map(|(index, partition)| (index, partition.clone()))), &mut self.gates[node]);
        match step {
            _ if random.chance(1) => led.clear(),
            Step::Hold => {
                let (until_ms, loaded) = point
                    .holds
                    .entry(node)
                    .or_insert_with(|| (gate.hold(point.token, hold_ms, self.now_ms), led.clone()));
                led = match gate.grant(point.token) {
                    true => loaded.clone(),
                    false if self.now_ms < *until_ms => return Ok(()),
                    false => Vec::new(),
                };
            }
            Step::Offsets | Step::Ends => {}
            Step::Confirm => {
                point.is_broken |= !gate.release(point.token);
                point.confirmed.extend(current().map(|(index, partition)| (index, partition.epoch)));
            }
        }
        for (index, partition) in led {
            if point.read.get(&index).is_none_or(|known| known.epoch < partition.epoch) {
                point.read.insert(index, partition);
            }
        }
        point.waiting.retain(|other| *other != node);
        if point.waiting.is_empty() {
            (point.step, point.waiting) = (point.step + 1, (0..NODES).collect());
        }
        if point.step == steps().len() {
            self.check_point(hold_ms)?;
            self.begin_point(random);
        }
        Ok(())
    }

    fn check_point(&mut self, hold_ms: i64) -> Result<(), &'static str> {
        let Point { read, confirmed, is_broken, .. } = &self.point;
        self.backoff.on_point(!is_broken);
        self.failed_holds = if *is_broken && hold_ms > 0 { self.failed_holds + 1 } else { 0 };
        ensure(self.failed_holds < 3, "failed holds delay the commits in every point")?;
        let is_current =
            |index| read.get(&index).is_some_and(|found| is_confirmed(found.epoch, confirmed.get(&index).copied()));
        let is_exact = !is_broken && (0..PARTITIONS.len()).all(is_current);
        *self.counts.entry(if is_exact { "exact points" } else { "inexact points" }).or_default() += 1;
        if is_exact {
            ensure(
                read.range(OUTPUT..).all(|(_, topic)| topic.markers == read[&OFFSETS].markers),
                "an exact point has a part of a transaction",
            )?;
            ensure(read[&OFFSETS].plain <= read[&OUTPUT].plain, "an exact point has an offset without its output")?;
            ensure(
                read[&INPUT].deleted.is_subset(&read[&OUTPUT].markers),
                "an exact point lacks an acknowledged commit",
            )?;
        }
        Ok(())
    }
}
