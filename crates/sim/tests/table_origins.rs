//! A topic is deleted, restored from any of its earlier selves and created anew, and its append table is resumed after each stop.

use std::collections::{BTreeMap, BTreeSet};

use chronik_sim::random::Random;
use chronik_state::backup::OpenTransactions;
use chronik_state::ids::{Offset, TopicId};
use chronik_state::rule::{Rule, without};
use chronik_state::table::{
    Accepted, Found, Gap, Head, Mode, Phase, Position, Progress, Reading, Restore, Table, Totals,
};

/// A record is known by the topic to which it was produced, and its offset.
type Record = (TopicId, usize);

#[derive(Default)]
struct World {
    /// The one partition of each topic.
    logs: BTreeMap<TopicId, Vec<Record>>,
    progress: Progress,
    rows: BTreeSet<Record>,
}

impl World {
    fn offset(&self) -> usize {
        self.progress.positions[0].offset as usize
    }

    fn move_to(&mut self, offset: usize) {
        self.progress.positions = vec![Position::first(offset as Offset, 0)];
    }

    fn produce(&mut self, count: u64) {
        let log = self.logs.entry(self.progress.topic_id).or_default();
        (0..count).for_each(|_| log.push((self.progress.topic_id, log.len())));
    }

    fn read(&mut self, count: usize) -> Result<(), &'static str> {
        let unread = self.logs[&self.progress.topic_id][self.offset()..].to_vec();
        self.move_to(self.offset() + count.min(unread.len()));
        let are_new = unread.into_iter().take(count).all(|record| self.rows.insert(record));
        if are_new { Ok(()) } else { Err("a record has two rows") }
    }

    /// Returns the table's record after the deletion of its topic.
    fn delete(&self) -> Table {
        let Progress { topic_id, missed_offsets, .. } = self.progress;
        let (offsets, totals) = (vec![self.offset() as Offset], Totals { missed_offsets, ..Totals::default() });
        let table = Table { head: Head { topic_id, offsets, totals, ..Head::default() }, ..Table::default() };
        table.after_deletion(topic_id, &[Some(self.logs[&topic_id].len() as Offset)]).unwrap_or(table)
    }

    fn create(&mut self, topic_id: TopicId) {
        let found = Found { property: self.progress.clone(), snapshot: None, oldest_sequence: 0 };
        self.progress = found.continuation(&resumed(self.delete()), topic_id).unwrap();
        self.move_to(0);
    }

    fn restore(&mut self, topic_id: TopicId, saved_id: TopicId, end: usize) -> Result<(), &'static str> {
        let (record, restore) = (self.delete(), restore(topic_id, saved_id, 0, end as Offset));
        self.logs.insert(topic_id, self.logs[&saved_id][..end].to_vec());
        if !self.progress.may_follow(topic_id, saved_id, &record.head) {
            self.create(topic_id);
            return Ok(());
        }
        let has_other_rows = !self.logs[&topic_id].starts_with(&self.logs[&self.progress.topic_id][..self.offset()]);
        let stops = self.progress.clone().follow(&restore, &record).is_err();
        self.progress.follow(&restore, &resumed(record)).unwrap();
        // The first fetch finds a position beyond the restored end.
        if has_other_rows && !stops && self.offset() <= end {
            return Err("the table has rows that its topic lacks, and goes on");
        }
        if stops && !has_other_rows {
            return Err("the table stops without a cause");
        }
        self.progress.topic_id = topic_id;
        // The record may have the offsets of another restore, with which the table has stopped before its first commit.
        let head = Head { topic_id: TopicId([99; 16]), offsets: vec![0], ..Head::default() };
        let found = Found { property: self.progress.clone(), snapshot: None, oldest_sequence: 0 };
        self.progress = found.continuation(&resumed(Table { head, ..Table::default() }), topic_id).unwrap();
        self.move_to(self.offset().min(end));
        Ok(())
    }
}

fn restore(topic_id: TopicId, saved_id: TopicId, start: Offset, end: Offset) -> Restore {
    Restore { topic_id, saved_id, starts: vec![start], ends: vec![end], open_transactions: OpenTransactions::default() }
}

/// Without a note, a resuming table has accepted all causes.
fn resumed(record: Table) -> Table {
    Table { phase: Phase::Resuming, trouble: None, ..record }
}

fn run(seed: u64) -> Result<(), &'static str> {
    let (mut random, mut world) = (Random::new(seed), World::default());
    world.move_to(0);
    for number in 1..=12 {
        let topic_id = TopicId([number; 16]);
        world.produce(random.below(6));
        world.read(random.below(9) as usize)?;
        if random.chance(15) {
            world.create(topic_id);
        } else {
            // The restore of a forgotten topic stops the table, with a warning of doubled rows.
            let known = world.progress.origins.iter().map(|origin| origin.topic_id).chain([world.progress.topic_id]);
            let saved_id = *random.pick(&Vec::from_iter(known));
            let length = world.logs[&saved_id].len();
            world.restore(topic_id, saved_id, length.min(random.below(2 * length as u64 + 1) as usize))?;
        }
    }
    world.produce(0);
    world.read(usize::MAX)?;
    if !world.logs[&world.progress.topic_id].iter().all(|record| world.rows.contains(record)) {
        return Err("the table has skipped a record");
    }
    let lacked = BTreeSet::from_iter(world.logs.values().flatten()).len() - world.rows.len();
    if world.progress.missed_offsets == lacked as u64 { Ok(()) } else { Err("the count of missed offsets is wrong") }
}

/// The table has begun at offset 3, and the restored topic begins at `start`.
fn stops_after_late_start(start: Offset) -> bool {
    let mut world = World::default();
    world.produce(5);
    world.progress.pass_to_start(0, 3);
    world.move_to(5);
    let restore = restore(TopicId([1; 16]), world.progress.topic_id, start, 5);
    world.progress.clone().follow(&restore, &world.delete()).is_err()
}

#[test]
fn restored_records_before_the_first_row_stop_the_table() {
    assert_eq!([0, 2, 3, 4].map(stops_after_late_start), [true, true, false, false]);
}

#[test]
fn a_restore_that_undoes_a_compaction_stops_a_table_that_needs_those_records() {
    let stops = |mode: Mode, has_caught_up: bool, is_compacted: bool| {
        let mut world = World::default();
        world.progress.mode = mode;
        world.produce(5);
        world.progress.pass_compacted(0, 4);
        world.move_to(5);
        let restore = restore(TopicId([1; 16]), world.progress.topic_id, 0, 5);
        world.progress.close_gaps(&[if has_caught_up { 5 } else { 6 }]);
        world.progress.undo_compaction(is_compacted);
        world.progress.clone().follow(&restore, &world.delete()).is_err()
    };
    let by_policy = |mode, has_caught_up| [false, true].map(|is_compacted| stops(mode, has_caught_up, is_compacted));
    assert_eq!(by_policy(Mode::Append, true), [true, false]);
    assert_eq!([by_policy(Mode::Upsert, false), by_policy(Mode::Upsert, true)], [[true; 2], [false; 2]]);
}

#[test]
fn a_table_stops_only_if_it_may_have_read_a_dropped_transaction() {
    let dropping = |number: u8| {
        let mut dropping = restore(TopicId([number; 16]), TopicId::default(), 0, 5);
        dropping.open_transactions.insert(0, 2);
        dropping
    };
    let mut world = World::default();
    world.produce(5);
    let stops = [5, 3, 2].map(|offset| {
        world.move_to(offset);
        world.progress.clone().follow(&dropping(1), &world.delete()).is_err()
    });
    assert_eq!(stops, [true, true, false]);

    world.restore(TopicId([1; 16]), TopicId::default(), 5).unwrap();
    world.move_to(5);
    assert!(world.progress.clone().follow(&dropping(2), &world.delete()).is_err(), "the first restore had the records");
    world.progress.pass_hole();
    assert!(world.progress.clone().follow(&dropping(2), &world.delete()).is_ok());
}

#[test]
fn a_late_start_in_one_topic_stops_no_restore_of_another() {
    let mut world = World::default();
    world.produce(5);
    world.progress.pass_to_start(0, 3);
    world.move_to(5);
    world.create(TopicId([1; 16]));
    world.produce(2);
    assert_eq!(world.read(2).and(world.restore(TopicId([2; 16]), TopicId([1; 16]), 2)), Ok(()));
}

#[test]
fn an_upsert_table_that_was_current_with_an_early_backup_may_lack_a_tombstone_of_a_later_one() {
    let mut world = World::default();
    world.progress.mode = Mode::Upsert;
    world.produce(5);
    world.move_to(2);
    let gap = Gap::Compacted { count: 1, delete_retention_ms: 1000, is_copy: true };
    let stops = [(1, 2), (2, 5)].map(|(number, end)| {
        world.restore(TopicId([number; 16]), TopicId::default(), end).unwrap();
        world.progress.pass_gap(0, gap, Reading { accepted: Accepted::NONE, now_ms: 0 }).is_err()
    });
    assert_eq!(stops, [false, true]);
}

#[test]
fn each_record_has_one_row_or_is_counted_as_missed() {
    for seed in 0..5000 {
        assert_eq!(run(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn each_rule_is_needed() {
    for rule in Rule::TABLE_ORIGINS {
        assert!(without(rule, || (0..2000).any(|seed| run(seed).is_err()) || !stops_after_late_start(0)), "{rule:?}");
    }
}
