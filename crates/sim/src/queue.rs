//! A share partition with retries and a dead-letter topic, through changes of its leader.
//!
//! The real [`SharePartition`] and [`ShareStore`] run. Writes to the store and to the dead-letter topic arrive late, twice
//! or not at all, also from former leaders. The topic is closed at times, retention deletes records, and the leaders'
//! clocks differ. The checks know only what the members did, and what is in the store and in the topic.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use chronik_state::ids::{LogId, Offset};
use chronik_state::metadata::configs::ShareGroupSettings;
use chronik_state::share::dead_letter::DeadLetterSettings;
use chronik_state::share::store::{Command, Entry, Epochs, PartitionFacts, ShareStore};
use chronik_state::share::{
    AcknowledgeType, Acknowledgement, Acquisition, Backoff, Holder, LogBatch, Progress, SharePartition,
};

use crate::bank::Statistics;
use crate::random::Random;

const GROUP: &str = "workers";
const PARTITION: LogId = LogId::METADATA;
const STEPS: usize = 400;
const DRAIN_ROUNDS: usize = 2_000;
/// The most by which the wall clocks of two leaders differ.
const SKEW_MAX_MS: i64 = 100;
const UNIX_ORIGIN_MS: i64 = 1_800_000_000_000;

/// Runs one history. The error names the promise that was broken.
pub fn run(seed: u64) -> Result<Statistics, String> {
    let mut world = World::new(seed);
    for _ in 0..STEPS {
        world.step()?;
    }
    world.drain()?;
    Ok(world.statistics)
}

struct World {
    random: Random,
    statistics: Statistics,
    settings: ShareGroupSettings,
    members: [Holder; 2],
    now_ms: i64,
    log: Vec<LogBatch>,
    log_start_offset: Offset,
    store: ShareStore,
    leader: Leader,
    /// On their way to the store.
    writes: Vec<Write>,
    /// On their way to the dead-letter topic.
    letters: Vec<(Epochs, Vec<Offset>)>,
    is_topic_open: bool,
    dead_letters: BTreeSet<Offset>,
    delivered: BTreeSet<Offset>,
    accepted: BTreeSet<Offset>,
    /// The last outcome of each record that a committed write has covered.
    stored: BTreeMap<Offset, Outcome>,
}

struct Leader {
    machine: SharePartition,
    epochs: Epochs,
    stored_version: u64,
    locks: BTreeMap<Offset, Lock>,
    /// Each with the version of the machine that has it.
    unstored: Vec<(u64, Offset, Outcome)>,
    not_before_ms: BTreeMap<Offset, i64>,
}

#[derive(Clone, Copy)]
struct Lock {
    holder: Holder,
    delivery_count: i16,
    deadline_ms: i64,
}

/// The end of a delivery.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Outcome {
    Accepted,
    GivenUp,
    Waits { until_ms: i64 },
}

#[derive(Clone)]
struct Write {
    epochs: Epochs,
    progress: Progress,
    version: u64,
}

impl Leader {
    fn new(entry: &Entry, settings: &ShareGroupSettings, now_ms: i64, skew_ms: i64) -> Self {
        let waiting = statuses(&entry.progress).filter(|(_, is_waiting)| *is_waiting);
        Leader {
            machine: SharePartition::restore(&entry.progress, settings, now_ms, UNIX_ORIGIN_MS + now_ms + skew_ms),
            epochs: entry.epochs,
            stored_version: 0,
            locks: BTreeMap::new(),
            unstored: Vec::new(),
            not_before_ms: waiting.map(|(offset, _)| (offset, now_ms + 1)).collect(),
        }
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let dead_letters = DeadLetterSettings {
            topic: "dlq.jobs".into(),
            copies_records: true,
            creates_topic: false,
            prefix: String::new(),
        };
        let settings = ShareGroupSettings {
            record_lock_duration_ms: 5_000,
            delivery_count_limit: 3,
            record_locks_max: 8,
            backoff: Backoff { first_ms: 1_000, max_ms: 1_500, jitter_percent: 20 },
            dead_letters: Some(dead_letters),
            ..ShareGroupSettings::default()
        };
        let mut store = ShareStore::default();
        let entry = command(
            &mut store,
            &Command::Claim { leader_epoch: 0, unclean: None, initial: Progress::new(0, Vec::new()) },
        );
        World {
            random: Random::new(seed),
            statistics: Statistics::default(),
            members: [NonZeroU64::MIN, NonZeroU64::MAX].map(Holder),
            leader: Leader::new(&entry, &settings, 0, 0),
            settings,
            now_ms: 0,
            log: Vec::new(),
            log_start_offset: 0,
            store,
            writes: Vec::new(),
            letters: Vec::new(),
            is_topic_open: true,
            dead_letters: BTreeSet::new(),
            delivered: BTreeSet::new(),
            accepted: BTreeSet::new(),
            stored: BTreeMap::new(),
        }
    }

    fn step(&mut self) -> Result<(), String> {
        use AcknowledgeType::{Accept, Reject, Release};
        let member = *self.random.pick(&self.members);
        match self.random.below(100) {
            0..8 => self.append(),
            8..28 => self.fetch(member)?,
            28..46 => {
                for offset in self.locked_by(member) {
                    let verdict = *self.random.pick(&[Accept, Accept, Release, Release, Release, Reject]);
                    self.acknowledge(member, offset, verdict)?;
                }
            }
            46..56 => self.send_write(),
            56..68 => self.deliver_write()?,
            68..74 => self.send_letters(),
            74..80 => self.deliver_letters(),
            80..92 => {
                let pause_ms = *self.random.pick(&[1, 100, 400, 900, 3_000]);
                self.wait(pause_ms);
            }
            92..94 => self.is_topic_open = !self.is_topic_open,
            94..96 => self.close_session(member),
            96 => self.delete_records(),
            _ => self.fail_over(),
        }
        Ok(())
    }

    /// Without faults, every record has to finish.
    fn drain(&mut self) -> Result<(), String> {
        self.is_topic_open = true;
        for _ in 0..DRAIN_ROUNDS {
            self.wait(500);
            self.fetch(self.members[0])?;
            for offset in self.locked_by(self.members[0]) {
                self.acknowledge(self.members[0], offset, AcknowledgeType::Accept)?;
            }
            self.send_letters();
            self.deliver_letters();
            self.send_write();
            self.deliver_write()?;
            if self.progress().start_offset() == self.end_offset() {
                return Ok(());
            }
        }
        Err(format!("the group never finishes offset {}", self.progress().start_offset()))
    }

    fn append(&mut self) {
        let base_offset = self.end_offset();
        let last_offset = base_offset + self.random.below(6) as i64;
        self.log.push(LogBatch { base_offset, last_offset, is_deliverable: true });
    }

    fn fetch(&mut self, holder: Holder) -> Result<(), String> {
        let mut acquisition = Acquisition::new(holder, 1 + self.random.below(8) as usize, self.random.chance(50));
        self.wait(0);
        while let Some(wanted) = self.leader.machine.wanted(&acquisition, &self.settings) {
            let Some(&batch) = self.log.iter().find(|batch| batch.last_offset >= wanted.start) else { break };
            let read = wanted.start..batch.last_offset + 1;
            self.leader.machine.acquire(&mut acquisition, read, &[batch], &self.settings, self.now_ms);
        }
        let deadline_ms = self.now_ms + i64::from(self.settings.record_lock_duration_ms);
        for range in acquisition.acquired() {
            for offset in range.first_offset..=range.last_offset {
                self.check_delivery(offset)?;
                self.delivered.insert(offset);
                self.leader.locks.insert(offset, Lock { holder, delivery_count: range.delivery_count, deadline_ms });
                self.count(if range.delivery_count > 1 { "retries" } else { "first deliveries" });
            }
        }
        let undelivered = (self.log_start_offset..self.end_offset()).find(|offset| !self.delivered.contains(offset));
        match undelivered.filter(|_| self.leader.locks.is_empty()) {
            Some(offset) => Err(format!("offset {offset} is held up, although no record is in flight")),
            None => Ok(()),
        }
    }

    fn check_delivery(&self, offset: Offset) -> Result<(), String> {
        let why = match self.stored.get(&offset) {
            _ if self.leader.locks.contains_key(&offset) => "while it is locked",
            _ if self.dead_letters.contains(&offset) => "although its dead letter is written",
            _ if self.leader.not_before_ms.get(&offset).is_some_and(|until_ms| self.now_ms < *until_ms) => {
                "before its delay"
            }
            Some(Outcome::Accepted | Outcome::GivenUp) => "after its end was stored",
            Some(Outcome::Waits { until_ms }) if self.now_ms < until_ms - SKEW_MAX_MS => {
                "before a former leader's delay"
            }
            _ => return Ok(()),
        };
        Err(format!("offset {offset} is delivered {why}"))
    }

    fn acknowledge(&mut self, holder: Holder, offset: Offset, verdict: AcknowledgeType) -> Result<(), String> {
        let batch = Acknowledgement { first_offset: offset, last_offset: offset, types: vec![verdict] };
        let result = self.leader.machine.acknowledge(holder, &[batch], &self.settings, self.now_ms);
        result.map_err(|error| format!("offset {offset} cannot be acknowledged: {error}"))?;
        self.end_delivery(offset, verdict);
        Ok(())
    }

    /// Notes what the machine has to make of a verdict that it has just got.
    fn end_delivery(&mut self, offset: Offset, verdict: AcknowledgeType) {
        let Lock { delivery_count, .. } = self.leader.locks.remove(&offset).expect("callers name locked records");
        let outcome = match verdict {
            AcknowledgeType::Accept => {
                self.accepted.insert(offset);
                Outcome::Accepted
            }
            AcknowledgeType::Release if delivery_count < self.settings.delivery_count_limit => {
                let until_ms = self.now_ms + if delivery_count == 1 { 1_000 } else { 1_500 };
                self.leader.not_before_ms.insert(offset, until_ms);
                Outcome::Waits { until_ms }
            }
            _ => Outcome::GivenUp,
        };
        self.leader.unstored.push((self.leader.machine.version(), offset, outcome));
    }

    fn wait(&mut self, pause_ms: i64) {
        self.now_ms += pause_ms;
        self.leader.machine.expire(&self.settings, self.now_ms);
        let expired = self.leader.locks.iter().filter(|(_, lock)| lock.deadline_ms <= self.now_ms);
        for offset in Vec::from_iter(expired.map(|(offset, _)| *offset)) {
            self.count("expired locks");
            self.end_delivery(offset, AcknowledgeType::Release);
        }
    }

    fn close_session(&mut self, holder: Holder) {
        self.leader.machine.release_all(holder, &self.settings, self.now_ms);
        for offset in self.locked_by(holder) {
            self.end_delivery(offset, AcknowledgeType::Release);
        }
    }

    fn delete_records(&mut self) {
        self.log_start_offset = self.end_offset().min(self.log_start_offset + self.random.below(25) as i64);
        self.leader.machine.skip_to(self.log_start_offset);
        self.count("deletions");
    }

    fn fail_over(&mut self) {
        self.now_ms += *self.random.pick(&[0, 200, 10_000]);
        let entry = command(
            &mut self.store,
            &Command::Claim { leader_epoch: self.leader.epochs.leader + 1, unclean: None, initial: None },
        );
        let skew_ms = self.random.below(SKEW_MAX_MS as u64) as i64;
        self.leader = Leader::new(&entry, &self.settings, self.now_ms, skew_ms);
        self.leader.machine.skip_to(self.log_start_offset);
        if entry.progress.waiting_count() > 0 {
            self.count("failovers with waiting records");
        }
        if entry.progress.archiving_count() > 0 {
            self.count("failovers with unwritten letters");
        }
    }

    fn send_write(&mut self) {
        let Leader { machine, epochs, .. } = &self.leader;
        self.writes.push(Write { epochs: *epochs, progress: machine.progress(), version: machine.version() });
    }

    fn deliver_write(&mut self) -> Result<(), String> {
        let Some(Write { epochs, progress, version }) = take_any(&mut self.random, &mut self.writes) else {
            return Ok(());
        };
        if command(&mut self.store, &Command::Write { epochs, progress }).epochs != epochs {
            self.count("fenced writes");
            return Ok(());
        }
        self.leader.stored_version = self.leader.stored_version.max(version);
        let covered = self.leader.unstored.extract_if(.., |(since, ..)| *since <= version);
        self.stored.extend(covered.map(|(_, offset, outcome)| (offset, outcome)));
        self.check_finished_records()
    }

    fn check_finished_records(&self) -> Result<(), String> {
        let progress = self.progress();
        let open = BTreeSet::from_iter(statuses(progress).map(|(offset, _)| offset));
        let in_window = progress.ranges().iter().flat_map(|range| range.first_offset..=range.last_offset);
        let is_lost = |offset: &Offset| {
            let is_deleted = *offset < self.log_start_offset && !self.stored.contains_key(offset);
            !(open.contains(offset)
                || self.accepted.contains(offset)
                || self.dead_letters.contains(offset)
                || is_deleted)
        };
        match (0..progress.window_offset()).chain(in_window).find(is_lost) {
            Some(offset) => {
                Err(format!("offset {offset} counts as finished, but is neither accepted nor a dead letter"))
            }
            None => Ok(()),
        }
    }

    fn send_letters(&mut self) {
        let letters = self.leader.machine.dead_letters(self.leader.stored_version, 0);
        let offsets = Vec::from_iter(letters.take(4).map(|letter| letter.offset));
        if !offsets.is_empty() {
            self.letters.push((self.leader.epochs, offsets));
        }
    }

    fn deliver_letters(&mut self) {
        let Some((epochs, offsets)) = take_any(&mut self.random, &mut self.letters) else { return };
        if !self.is_topic_open {
            return self.count("refused letters");
        }
        self.count("written letters");
        self.dead_letters.extend(&offsets);
        // The answer may be lost.
        if epochs == self.leader.epochs && self.random.chance(80) {
            self.leader.machine.on_dead_letters_written(&offsets);
        }
    }

    fn count(&mut self, event: &'static str) {
        *self.statistics.0.entry(event).or_default() += 1;
    }

    fn locked_by(&self, holder: Holder) -> Vec<Offset> {
        self.leader.locks.iter().filter(|(_, lock)| lock.holder == holder).map(|(offset, _)| *offset).collect()
    }

    fn end_offset(&self) -> Offset {
        self.log.last().map_or(0, |batch| batch.last_offset + 1)
    }

    fn progress(&self) -> &Progress {
        &self.store.entry(GROUP, PARTITION).expect("the first claim has created it").progress
    }
}

/// Carries out a command, and returns the entry after it.
fn command(store: &mut ShareStore, command: &Command) -> Entry {
    if let Some(record) =
        store.decide(GROUP, PARTITION, command, 0, PartitionFacts { partition_count: 1, unclean_epoch: 0 })
    {
        store.apply(record);
    }
    store.entry(GROUP, PARTITION).expect("the first claim has created it").clone()
}

/// Returns the delivered offsets that are not complete, and whether each of them waits.
fn statuses(progress: &Progress) -> impl Iterator<Item = (Offset, bool)> {
    let in_window = progress
        .ranges()
        .iter()
        .flat_map(|range| (range.first_offset..=range.last_offset).map(|offset| (offset, range.status)));
    let open = progress.parked().iter().copied().chain(in_window).filter(|(_, status)| !status.state.is_complete());
    open.map(|(offset, status)| (offset, status.is_waiting()))
}

/// Returns one of the messages on their way. It may arrive again.
fn take_any<T: Clone>(random: &mut Random, messages: &mut Vec<T>) -> Option<T> {
    let index = random.number().checked_rem(messages.len() as u64)? as usize;
    Some(if random.chance(20) { messages[index].clone() } else { messages.swap_remove(index) })
}
