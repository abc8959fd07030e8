//! A clone of a node's disk never deletes tiered segments, and a restart is never taken for a clone.

use chronik_sim::random::Random;
use chronik_state::rule::{Rule, without};
use chronik_state::tier::copies::{Beat, CopyWatch, Verdict};

const DAY_MS: i64 = 24 * 3_600_000;
const NOW_MS: i64 = 100 * DAY_MS;

#[derive(Default)]
struct Store {
    beat: Option<Beat>,
    is_marked: bool,
}

struct Node {
    watch: CopyWatch,
    disk: Vec<Beat>,
}

impl Node {
    fn start(run: u64, machine: u32, disk: &[Beat]) -> Node {
        Node { watch: CopyWatch::new(run, machine, disk.to_vec(), false), disk: disk.to_vec() }
    }

    fn verdict(&mut self, store: &Store) -> Verdict {
        self.watch.observe(store.beat, store.is_marked, NOW_MS)
    }

    /// Returns the beat that the node sends to the store.
    fn begin_round(&mut self, store: &mut Store, has_uploaded: bool) -> Option<Beat> {
        self.watch.count_round();
        self.verdict(store);
        store.is_marked |= self.watch.is_foreign(store.beat);
        (has_uploaded || !self.watch.is_current(store.beat)).then(|| {
            let beat;
            (beat, self.disk) = self.watch.next_beat(store.beat, NOW_MS);
            beat
        })
    }

    fn end_round(&mut self, store: &mut Store, sent: Option<Beat>) {
        store.beat = sent.or(store.beat);
        self.watch.note_announced();
    }

    fn run(&mut self, store: &mut Store, rounds: u32) -> Verdict {
        for _ in 0..rounds {
            let sent = self.begin_round(store, false);
            self.end_round(store, sent);
        }
        self.verdict(store)
    }
}

/// The original runs beside its clone, or has stopped after a later upload. Their rounds may overlap.
fn a_clone_deletes(seed: u64) -> bool {
    let (mut random, mut store, mut original) = (Random::new(seed), Store::default(), Node::start(1, 0, &[]));
    original.run(&mut store, 1);
    let (mut clone, is_stale) = (Node::start(2, 0, &original.disk), random.chance(50));
    let sent = original.begin_round(&mut store, is_stale);
    original.end_round(&mut store, sent);
    let is_stopped = is_stale && random.chance(50);
    (0..30).any(|_| {
        // An operator deletes the mark although both copies run.
        store.is_marked &= is_stopped || !random.chance(10);
        let mut sent = clone.begin_round(&mut store, random.chance(20));
        if random.chance(50) {
            clone.end_round(&mut store, sent.take());
        }
        if !is_stopped {
            let sent = original.begin_round(&mut store, random.chance(20));
            if clone.verdict(&store) == Verdict::Alone {
                return true;
            }
            original.end_round(&mut store, sent);
        }
        clone.end_round(&mut store, sent);
        clone.verdict(&store) == Verdict::Alone
    })
}

#[test]
fn no_clone_deletes_and_each_rule_is_needed() {
    assert_eq!((0..2000).find(|seed| a_clone_deletes(*seed)), None);
    for rule in Rule::TIER_COPIES.into_iter().filter(|rule| *rule != Rule::TakeoversKeepSegments) {
        assert!(without(rule, || (0..2000).any(a_clone_deletes)), "{rule:?}");
    }
}

#[test]
fn restarts_with_lost_and_late_beats_mark_nothing() {
    for seed in 0..500 {
        let (mut random, mut store, mut node) = (Random::new(seed), Store::default(), Node::start(0, 0, &[]));
        let (loss_percent, mut late) = (random.below(100), None);
        for run in 1..100 {
            if random.chance(60) {
                node = Node::start(run, 0, &node.disk);
            }
            let sent = node.begin_round(&mut store, random.chance(50)).filter(|_| !random.chance(loss_percent));
            let arrived = late.take();
            if random.chance(20) {
                late = sent
            } else {
                node.end_round(&mut store, sent)
            }
            store.beat = arrived.or(store.beat);
        }
        assert_eq!(node.run(&mut store, 4), Verdict::Alone, "seed {seed}");
    }
}

#[test]
fn the_clone_of_a_stopped_node_waits_a_day_for_its_original() {
    let (mut store, mut original) = (Store::default(), Node::start(1, 1, &[]));
    assert_eq!(original.run(&mut store, 1), Verdict::Alone);
    let mut clone = Node::start(2, 2, &original.disk);
    assert_eq!(clone.run(&mut store, 9), Verdict::Moved);
    let mut clone = Node::start(3, 2, &clone.disk);
    assert_eq!(clone.run(&mut store, 9), Verdict::Moved);
    assert_eq!(clone.watch.observe(store.beat, false, NOW_MS + DAY_MS), Verdict::Alone);

    let mut original = Node::start(4, 1, &original.disk);
    assert_eq!([original.run(&mut store, 9), clone.verdict(&store)], [Verdict::Copied; 2]);
    store.is_marked = false;
    assert_eq!(original.run(&mut store, 4), Verdict::Alone);
}

#[test]
fn the_day_ends_although_the_store_refuses_beats() {
    let (mut store, mut node) = (Store::default(), Node::start(1, 1, &[]));
    node.run(&mut store, 1);
    for run in 2..4 {
        node = Node::start(run, 2, &node.disk);
        for _ in 0..4 {
            node.begin_round(&mut store, false);
            node.end_round(&mut store, None);
        }
        assert_eq!(node.verdict(&store), Verdict::Moved);
        assert_eq!(node.watch.observe(store.beat, false, NOW_MS + DAY_MS), Verdict::Alone);
    }
}

#[test]
fn a_new_node_waits_before_and_after_a_takeover() {
    let verdicts = || {
        let (mut store, mut node) =
            (Store::default(), Node { watch: CopyWatch::new(1, 0, Vec::new(), true), disk: Vec::new() });
        [true, true, false, false].map(|is_former| {
            node.watch.observe_owner(is_former);
            node.run(&mut store, 2)
        })
    };
    assert_eq!(verdicts(), [Verdict::Watching, Verdict::TakeoverDue, Verdict::Watching, Verdict::Moved]);
    assert_eq!(without(Rule::TakeoversKeepSegments, verdicts)[3], Verdict::Alone);
}
