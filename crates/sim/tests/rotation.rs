//! `backup delete --keep` runs again and again while an operator changes `cleanup.policy`. Each run sees only the backups that the
//! earlier ones have left.

use std::collections::BTreeSet;

use chronik_sim::random::Random;
use chronik_sim::seeds;
use chronik_state::backup::policies::{Cleaned, Cleanup, Doubt, PolicyHistory, SavedTopic};
use chronik_state::backup::{Series, expired_backups};
use chronik_state::rule::{Rule, without};

const STEPS: usize = 80;
const SEEDS_TO_MISS: u64 = 5_000;
const POLICIES: [&[Cleanup]; 3] = [&[Cleanup::Retention], &[Cleanup::Compaction], &Cleanup::ALL];

/// A partition and an offset.
type Place = (usize, u64);

#[derive(Clone, Default)]
struct Partition {
    start: u64,
    end: u64,
    offsets: BTreeSet<u64>,
}

#[derive(Clone)]
struct Topic {
    policy: &'static [Cleanup],
    partitions: Vec<Partition>,
}

impl Topic {
    fn has(&self, (partition, offset): Place) -> bool {
        self.partitions.get(partition).is_some_and(|partition| partition.offsets.contains(&offset))
    }

    fn places(&self) -> impl Iterator<Item = Place> {
        let partitions = self.partitions.iter().enumerate();
        partitions.flat_map(|(index, partition)| partition.offsets.iter().map(move |offset| (index, *offset)))
    }

    fn saved(&self, index: usize) -> SavedTopic {
        SavedTopic {
            index,
            cleanups: Some(self.policy.iter().copied().collect()),
            partitions: self.partitions.len(),
            has_had_records: self.partitions.iter().any(|partition| partition.end > 0),
        }
    }

    /// Answers a doubt from two backups, as the command does.
    fn shows_loss(&self, earlier: &Topic, doubt: Doubt) -> bool {
        let (later, earlier) = (&self.partitions[doubt.partition], &earlier.partitions[doubt.partition]);
        match doubt.cleanup {
            Cleanup::Compaction => earlier.offsets.range(later.start..).any(|offset| !later.offsets.contains(offset)),
            Cleanup::Retention => !earlier.offsets.is_empty() && later.start > earlier.start,
        }
    }
}

/// The manual's promise for one cleanup, from the true order of events.
#[derive(Default)]
struct Promise {
    /// The last backup whose policy lacked the cleanup.
    before_change: Option<Topic>,
    /// The partitions from which the cleanup has since removed saved records.
    reached: BTreeSet<usize>,
    /// The records that it has removed since the last backup.
    removed: BTreeSet<Place>,
}

impl Promise {
    /// Returns the records that the store has to keep from the `next` backup on.
    fn settle(&mut self, cleanup: Cleanup, last: Option<&Topic>, next: &Topic) -> Vec<Place> {
        let mut owed = Vec::from_iter(std::mem::take(&mut self.removed));
        // Retention would have removed these anyway, or else its own promise covers them.
        owed.retain(|(partition, at)| cleanup == Cleanup::Retention || *at >= next.partitions[*partition].start);
        owed.retain(|place| last.is_some_and(|last| last.has(*place)));
        let mut reached = BTreeSet::from_iter(owed.iter().map(|(partition, _)| *partition));
        // Retention also reaches a partition if it passes only offsets that compaction has emptied.
        let saved = last.iter().flat_map(|last| last.partitions.iter().zip(&next.partitions).enumerate());
        let passed = saved.filter(|(_, (old, new))| !old.offsets.is_empty() && old.start < new.start);
        reached.extend(passed.filter(|_| cleanup == Cleanup::Retention).map(|(partition, _)| partition));
        let before_change = self.before_change.as_ref();
        owed.retain(|place| before_change.is_some_and(|old| old.has(*place) || !self.reached.contains(&place.0)));
        self.reached.extend(reached);
        if !next.policy.contains(&cleanup) {
            (self.before_change, self.reached) = (Some(next.clone()), BTreeSet::new());
        } else if !next.saved(0).has_had_records {
            self.before_change = None;
        }
        owed
    }

    /// Returns the records that the store has to keep while the `last` backup has the new policy.
    fn at_risk(&self, cleanup: Cleanup, last: Option<&Topic>) -> impl Iterator<Item = Place> {
        let is_changed = last.is_some_and(|last| last.policy.contains(&cleanup));
        self.before_change.iter().filter(move |_| is_changed).flat_map(Topic::places)
    }
}

/// A backup lacks a deleted topic.
fn rotate(backups: &mut Vec<Option<Topic>>, keep: usize) {
    let series = Vec::from_iter(backups.iter().map(|_| (Series { job: (), is_complete: true }, 0)));
    let expired = expired_backups(&series, keep, 1);
    let mut topics = backups.iter().enumerate().filter_map(|(index, topic)| Some((index, topic.as_ref()?)));
    let mut kept = BTreeSet::new();
    if let Some((index, mut earlier)) = topics.next() {
        let mut history = PolicyHistory::new(earlier.saved(index));
        for (index, later) in topics {
            let doubts = history.doubts(expired.contains(&history.index()));
            let losses = Vec::from_iter(doubts.filter(|doubt| later.shows_loss(earlier, *doubt)));
            let cleaned = |cleanup| {
                Cleaned::from_iter(losses.iter().filter(|it| it.cleanup == cleanup).map(|it| (it.partition, true)))
            };
            kept.extend(history.advance(later.saved(index), cleaned).into_iter().map(|(index, _)| index));
            earlier = later;
        }
        kept.extend(history.finish().map(|(index, _)| index));
    }
    expired.into_iter().rev().filter(|index| !kept.contains(index)).for_each(|index| _ = backups.remove(index));
}

/// Removes records from a partition, and returns their offsets.
fn clean(partition: &mut Partition, cleanup: Cleanup, random: &mut Random) -> Vec<u64> {
    if cleanup == Cleanup::Retention {
        partition.start += random.below(partition.end - partition.start + 1);
    }
    let (start, end) = (partition.start, partition.end);
    let is_removed = |at: &u64| *at < start || (cleanup == Cleanup::Compaction && *at + 1 < end && random.chance(40));
    partition.offsets.extract_if(.., is_removed).collect()
}

/// Returns the number of records that the store has had to keep.
fn run(seed: u64) -> Result<usize, String> {
    let mut random = Random::new(seed);
    let (keep, changes_max) = (1 + random.below(2) as usize, random.below(4) as usize);
    let mut topic = Some(Topic { policy: random.pick(&POLICIES), partitions: vec![Partition::default()] });
    let (mut backups, mut last, mut changes) = (Vec::new(), None, 0);
    let (mut promises, mut owed) = (Cleanup::ALL.map(|cleanup| (cleanup, Promise::default())), BTreeSet::new());
    for step in 0..STEPS {
        match (random.below(40), &mut topic) {
            (0..10, _) => {
                if let Some(next) = &topic {
                    owed.extend(promises.iter_mut().flat_map(|(cleanup, it)| it.settle(*cleanup, last.as_ref(), next)));
                    last = Some(next.clone());
                }
                backups.push(topic.clone());
            }
            (10..18, _) => {
                rotate(&mut backups, keep);
                let at_risk = promises.iter().flat_map(|(cleanup, it)| it.at_risk(*cleanup, last.as_ref()));
                let mut needed = owed.iter().copied().chain(at_risk);
                if let Some(place) = needed.find(|place| !backups.iter().flatten().any(|it| it.has(*place))) {
                    return Err(format!("step {step}: no backup has the record {place:?}"));
                }
                let partitions = last.as_ref().map_or(0, |last| last.partitions.len());
                if backups.len() > keep + changes * (3 + 2 * partitions) {
                    return Err(format!("step {step}: {} backups stay for {changes} changes", backups.len()));
                }
            }
            (18..28, Some(topic)) => {
                let index = random.below(topic.partitions.len() as u64) as usize;
                let partition = &mut topic.partitions[index];
                partition.offsets.extend(partition.end..partition.end + 3);
                partition.end += 3;
            }
            (28..35, Some(topic)) => {
                let (index, cleanup) =
                    (random.below(topic.partitions.len() as u64) as usize, *random.pick(topic.policy));
                let removed = clean(&mut topic.partitions[index], cleanup, &mut random);
                promises[cleanup as usize].1.removed.extend(removed.into_iter().map(|offset| (index, offset)));
            }
            (35..38, Some(topic)) if changes < changes_max => {
                (topic.policy, changes) = (random.pick(&POLICIES), changes + 1)
            }
            (38, Some(topic)) if topic.partitions.len() < 3 => topic.partitions.push(Partition::default()),
            (39, _) if step > STEPS / 2 => topic = None,
            _ => {}
        }
    }
    Ok(owed.len())
}

#[test]
fn the_records_that_a_new_policy_removes_first_stay_in_a_backup() {
    let seeds = seeds(2_000, 200_000);
    let owed = (0..seeds).map(|seed| run(seed).unwrap_or_else(|failure| panic!("seed {seed}, {failure}")));
    assert!(owed.filter(|records| *records > 0).count() as u64 > seeds / 10, "too few cleanups remove saved records");
}

#[test]
fn a_record_is_lost_without_each_rule() {
    let is_missed =
        |rule: &Rule| (0..SEEDS_TO_MISS).any(|seed| without(*rule, || run(seed)).is_err() && run(seed).is_ok());
    assert_eq!(Vec::from_iter(Rule::ROTATION.into_iter().filter(|rule| !is_missed(rule))), []);
}
