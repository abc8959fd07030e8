//! Clusters as they can be found, and what is said of them.

use super::*;

fn nodes(states: &[NodeState]) -> Vec<NodeFacts> {
    let node = |(at, state): (usize, &NodeState)| NodeFacts::new(at as BrokerId + 1, *state);
    states.iter().enumerate().map(node).collect()
}

fn partition<'a>(partition: i32, leader: Option<BrokerId>, in_sync: &'a [BrokerId]) -> PartitionFacts<'a> {
    const REPLICAS: [[BrokerId; 3]; 3] = [[1, 2, 3], [2, 3, 1], [3, 1, 2]];
    let replicas = &REPLICAS[partition as usize % 3];
    PartitionFacts { topic: "orders", partition, leader, replicas, in_sync, adding: &[], removing: &[], min_in_sync: Some(2), commits_by_quorum: false }
}

fn examined(leader: Option<BrokerId>, states: &[NodeState], partitions: &[PartitionFacts<'_>]) -> Health {
    let mut examination = Examination::new(leader, nodes(states));
    partitions.iter().for_each(|partition| examination.partition(partition));
    examination.finish()
}

#[track_caller]
fn codes(health: &Health, expected: &[&str]) {
    let found: Vec<_> = health.problems.iter().map(|problem| problem.code).collect();
    assert_eq!(found, expected, "{:#?}", health.problems);
    assert!(found.iter().all(|code| CODES.contains(code)), "{found:?}");
}

use NodeState::{Absent, Down, Fenced, Stopping, Unreachable, Up, Waiting};

const ALL: &[BrokerId] = &[1, 2, 3];

#[test]
fn three_nodes_that_are_well() {
    let partitions = [partition(0, Some(1), ALL), partition(1, Some(2), ALL), partition(2, Some(3), ALL)];
    let health = examined(Some(2), &[Up, Up, Up], &partitions);
    assert_eq!(health.verdict, Verdict::Healthy);
    assert_eq!(health.problems, []);
    assert_eq!(health.affected, []);
    assert_eq!((health.counts.topics, health.counts.partitions), (1, 3));
    for node in &health.nodes {
        assert_eq!((node.leaders, node.preferred, node.replicas, node.in_sync), (1, 1, 3, 3), "{node:?}");
    }
}

#[test]
fn a_disk_that_does_not_answer_is_named_with_its_time() {
    let mut facts = nodes(&[Up, NodeState::DiskHangs, Up]);
    facts[1].silent_ms = Some(4_200);
    let examined = |partition: &PartitionFacts<'_>| {
        let mut examination = Examination::new(Some(1), facts.clone());
        examination.partition(partition);
        examination.finish()
    };
    let health = examined(&partition(1, Some(3), &[3, 1]));
    codes(&health, &["DISK_HANGS", "UNDER_REPLICATED"]);
    assert_eq!(health.problems[0].title, "the disk of node 2 has not answered for 4.2 s; other nodes lead its partitions");
    let health = examined(&PartitionFacts { replicas: &[2], min_in_sync: Some(1), ..partition(1, Some(2), &[2]) });
    assert_eq!(health.verdict, Verdict::Unavailable, "{:?}", health.problems);
}

#[test]
fn a_thread_that_hangs_is_not_taken_for_a_disk() {
    let mut examination = Examination::new(Some(1), nodes(&[Up, NodeState::ThreadHangs, Up]));
    examination.partition(&PartitionFacts { replicas: &[2], min_in_sync: Some(1), ..partition(1, Some(2), &[2]) });
    let health = examination.finish();
    codes(&health, &["THREAD_HANGS"]);
    assert_eq!(health.verdict, Verdict::Unavailable);
}

#[test]
fn damaged_replicas_are_named() {
    let mut examination = Examination::new(Some(1), nodes(&[Up, Up, Up]));
    examination.partition(&partition(0, Some(1), ALL));
    examination.damaged("orders", 0, 2);
    let health = examination.finish();
    assert_eq!(health.verdict, Verdict::Degraded);
    codes(&health, &["DAMAGED_REPLICAS"]);
    assert_eq!(health.problems[0].title, "1 partition (orders-0): records are damaged on the disk of node 2");
}

#[test]
fn what_is_on_its_way_is_no_fault() {
    // From nodes 1 and 2 to nodes 2 and 3.
    let moves = PartitionFacts { replicas: &[3, 2, 1], adding: &[3], removing: &[1], ..partition(0, Some(1), &[1, 2]) };
    let health = examined(Some(1), &[Up, Up, Up], &[moves]);
    assert_eq!(health.verdict, Verdict::Healthy);
    codes(&health, &["MOVING_PARTITIONS"]);
    assert_eq!(health.problems[0].title, "1 partition (orders-0) moving to node 3");
    assert_eq!((health.counts.moving, health.counts.under_replicated), (1, 0));

    // One of those that had it is gone meanwhile.
    let health = examined(Some(1), &[Up, Down, Up], &[PartitionFacts { in_sync: &[1, 3], ..moves }]);
    codes(&health, &["NODE_DOWN", "UNDER_REPLICATED", "MOVING_PARTITIONS"]);
    assert!(health.problems[1].title.starts_with("1 partition (orders-0): 1 of 2 replicas in sync"), "{:?}", health.problems[1]);
}

/// From three copies to one: writes need no more copies than there will be, as the leader has it.
#[test]
fn a_move_to_fewer_copies_asks_for_no_more_than_those() {
    let moves = PartitionFacts { replicas: &[3, 2, 1], removing: &[2, 1], ..partition(0, Some(3), &[3]) };
    assert_eq!(examined(Some(1), &[Up, Up, Up], &[moves]).counts.under_min_in_sync, 0);
    let stays = PartitionFacts { removing: &[], ..moves };
    assert_eq!(examined(Some(1), &[Up, Up, Up], &[stays]).counts.under_min_in_sync, 1);
}

#[test]
fn one_node_is_down_and_everything_is_served() {
    let partitions = [partition(0, Some(1), &[1, 2]), partition(1, Some(2), &[1, 2]), partition(2, Some(1), &[1, 2])];
    let mut facts = nodes(&[Up, Up, Down]);
    facts[2].silent_ms = Some(240_000);
    let mut examination = Examination::new(Some(1), facts);
    partitions.iter().for_each(|partition| examination.partition(partition));
    let health = examination.finish();
    assert_eq!(health.verdict, Verdict::Degraded);
    codes(&health, &["NODE_DOWN", "UNDER_REPLICATED"]);
    assert_eq!(health.problems[0].title, "node 3 is down, no contact for 4 min");
    assert_eq!(
        health.problems[1].title,
        "3 partitions (orders-0, …): 2 of 3 replicas in sync; writes continue (min.insync.replicas=2)"
    );
    assert_eq!(health.problems[1].fix, "start node 3");
    assert_eq!(health.nodes[2].in_sync, 0);
    // The preferred leader of the third is away: that another leads is as it should be.
    assert_eq!(health.counts.not_preferred, 0);
}

#[test]
fn writes_are_refused_below_the_minimum() {
    let health = examined(Some(1), &[Up, Down, Down], &[partition(0, Some(1), &[1])]);
    assert_eq!(health.verdict, Verdict::Unavailable);
    codes(&health, &["UNDER_MIN_ISR", "NODE_DOWN", "NODE_DOWN"]);
    assert_eq!(health.problems[0].fix, "start nodes 2, 3");
    assert_eq!(health.affected[0].condition, Condition::UnderMinInSync);
    // What is not known is not guessed at.
    let unknown = PartitionFacts { min_in_sync: None, ..partition(0, Some(1), &[1]) };
    assert_eq!(examined(Some(1), &[Up, Down, Down], &[unknown]).verdict, Verdict::Degraded);
    // Nobody waits for more replicas than there are.
    let alone = PartitionFacts { replicas: &[1], ..partition(0, Some(1), &[1]) };
    assert_eq!(examined(Some(1), &[Up], &[alone]).verdict, Verdict::Healthy);
    let two = PartitionFacts { replicas: &[1, 2], min_in_sync: Some(3), ..partition(0, Some(1), &[1]) };
    assert_eq!(examined(Some(1), &[Up, Down], &[two]).affected[0].condition, Condition::UnderMinInSync);
}

#[test]
fn a_partition_that_nobody_leads_is_offline() {
    let health = examined(Some(1), &[Up, Up, Down], &[partition(2, None, &[3]), partition(0, Some(1), ALL)]);
    assert_eq!(health.verdict, Verdict::Unavailable);
    assert_eq!((health.counts.offline, health.counts.under_min_in_sync, health.counts.under_replicated), (1, 0, 2));
    assert_eq!(health.problems[0].title, "1 partition (orders-2): no leader, so clients cannot use it");
    assert_eq!(health.problems[0].fix, "start node 3, to make the partitions available again");
}

#[test]
fn without_a_metadata_leader_what_the_metadata_says_of_silent_nodes_is_not_believed() {
    let partitions = [partition(0, Some(1), ALL), partition(1, Some(2), ALL)];
    let health = examined(None, &[Up, Unreachable, Unreachable], &partitions);
    assert_eq!(health.verdict, Verdict::Unavailable);
    codes(&health, &["NO_METADATA_LEADER", "OFFLINE_PARTITIONS", "UNDER_MIN_ISR", "NODE_DOWN", "NODE_DOWN"]);
    assert_eq!(health.problems[0].fix, "start nodes 2, 3; 2 of 3 nodes must be up. Only if the disks of a majority are lost: chronik-server cluster recover");
    // With one, it may be the network between who asks and the node.
    let health = examined(Some(1), &[Up, Unreachable, Up], &partitions);
    assert_eq!(health.verdict, Verdict::Degraded);
    codes(&health, &["NODE_UNREACHABLE"]);
}

#[test]
fn all_are_there_and_elect() {
    let health = examined(None, &[Up, Up, Up], &[]);
    assert_eq!(health.problems[0].title, "no metadata leader: topics cannot be changed, and partition leaders cannot be elected");
    assert!(health.problems[0].fix.starts_with("an election takes a second or two"), "{:?}", health.problems);
}

#[test]
fn each_state_of_a_node_has_its_problem() {
    for (state, code) in [
        (Fenced, "NODE_FENCED"),
        (Stopping, "NODE_STOPPING"),
        (Waiting, "NODE_WAITING"),
        (Down, "NODE_DOWN"),
        (Unreachable, "NODE_UNREACHABLE"),
    ] {
        let health = examined(Some(1), &[Up, state], &[]);
        assert_eq!(health.verdict, Verdict::Degraded);
        codes(&health, &[code]);
        assert!(health.problems[0].title.starts_with("node 2 "), "{:?}", health.problems);
    }
}

#[test]
fn replicas_of_living_nodes_that_are_behind_are_waited_for() {
    let health = examined(Some(1), &[Up, Up, Up], &[partition(0, Some(1), &[1, 2])]);
    assert_eq!(health.verdict, Verdict::Degraded);
    assert_eq!(health.problems[0].fix, "node 3 is catching up; if the problem persists, check disk and network there");
}

#[test]
fn a_leader_that_was_not_meant_to_lead_is_worth_a_note() {
    let health = examined(Some(1), &[Up, Up, Up], &[partition(1, Some(3), ALL)]);
    assert_eq!(health.verdict, Verdict::Healthy);
    codes(&health, &["NOT_PREFERRED_LEADERS"]);
    assert_eq!(health.counts.not_preferred, 1);
}

/// Nodes of which node 3 has less space than it is to keep, 40 GiB of 100.
fn with_a_full_disk() -> Vec<NodeFacts> {
    let mut facts = nodes(&[Up, Up, Up]);
    facts[2].shortage = Some(Shortage { free_bytes: 40 << 30, reserve_bytes: 100 << 30, is_wal_disk: false });
    facts
}

#[test]
fn producers_that_are_refused_for_lack_of_space_are_not_well_served() {
    let mut examination = Examination::new(Some(1), with_a_full_disk());
    [partition(0, Some(1), ALL), partition(2, Some(3), ALL)].iter().for_each(|partition| examination.partition(partition));
    let health = examination.finish();
    assert_eq!(health.verdict, Verdict::Unavailable);
    codes(&health, &["DISK_FULL"]);
    assert_eq!(
        health.problems[0].title,
        "node 3 rejects produce requests for 1 partition: the disk of its data directory has 40 GiB free, less than `disk_reserve` (100 GiB)"
    );
}

#[test]
fn a_topic_that_takes_no_records_has_its_first_obstacle() {
    let obstacle = |partitions: &[PartitionFacts<'_>]| {
        let mut examination = Examination::new(Some(1), with_a_full_disk());
        partitions.iter().for_each(|partition| examination.partition(partition));
        examination.finish().unwritable.get("orders").copied()
    };
    let well = || partition(0, Some(1), ALL);
    assert_eq!(obstacle(&[well(), partition(1, Some(2), &[1, 2])]), None);
    assert_eq!(obstacle(&[well(), partition(2, Some(3), ALL)]), Some((2, WriteObstacle::FullLeader)));
    assert_eq!(obstacle(&[partition(0, Some(1), &[1, 3])]), Some((0, WriteObstacle::FullFollowers)));
    assert_eq!(obstacle(&[partition(0, Some(1), &[1]), partition(1, None, &[2])]), Some((0, WriteObstacle::FewInSync)));
    assert_eq!(obstacle(&[well(), partition(1, None, &[2])]), Some((1, WriteObstacle::NoLeader)));
}

#[test]
fn a_metadata_leader_without_space_creates_no_topic() {
    let verdicts = [1, 3].map(|leader| Examination::new(Some(leader), with_a_full_disk()).finish().verdict);
    assert_eq!(verdicts, [Verdict::Degraded, Verdict::Unavailable]);
}

#[test]
fn a_partition_needs_enough_followers_with_space() {
    // Followers use half of the reserve of 100 bytes.
    for (free_bytes, in_sync, verdict) in [
        ([49, 49], ALL, Verdict::Unavailable),
        ([49, 50], ALL, Verdict::Degraded),
        ([49, 50], &[1, 2], Verdict::Unavailable),
        ([49, 50], &[1, 3], Verdict::Degraded),
    ] {
        let mut facts = nodes(&[Up, Up, Up]);
        for (node, free_bytes) in facts[1..].iter_mut().zip(free_bytes) {
            node.shortage = Some(Shortage::of_fuller_disk(free_bytes, None, 100));
        }
        let mut examination = Examination::new(Some(1), facts);
        examination.partition(&partition(0, Some(1), in_sync));
        let health = examination.finish();
        assert_eq!(health.verdict, verdict, "{free_bytes:?} {in_sync:?}");
        let continues = health.problems.iter().any(|problem| problem.title.contains("writes continue"));
        assert_eq!(continues, in_sync == [1, 3]);
    }
}

#[test]
fn a_partition_needs_enough_followers_whose_disks_answer() {
    for (hanging, expected) in [(&[2][..], &[][..]), (&[2, 3], &["DISK_HANGS"])] {
        let (mut examination, facts) = (Examination::new(Some(1), nodes(&[Up, Up, Up])), partition(0, Some(1), &[1, 2, 3]));
        hanging.iter().for_each(|node| examination.replica_hangs(facts.topic, 0, *node));
        examination.partition(&facts);
        codes(&examination.finish(), expected);
    }
}

#[test]
fn writes_do_not_continue_on_the_full_directory_of_a_leader() {
    for (full_partition, continues) in [(0, false), (1, true)] {
        let (mut examination, facts) = (Examination::new(Some(1), nodes(&[Up, Up, Up])), partition(0, Some(1), &[1, 2]));
        examination.replica_lacks_space(facts.topic, full_partition, 1, Shortage::of_fuller_disk(90, None, 100));
        examination.partition(&facts);
        assert_eq!(examination.finish().problems[0].title.contains("writes continue"), continues);
    }
}

#[test]
fn a_move_to_a_node_with_a_full_directory_names_it() {
    let mut examination = Examination::new(Some(1), nodes(&[Up, Up, Up]));
    examination.partition(&PartitionFacts { adding: &[3], ..partition(0, Some(1), &[1, 2]) });
    examination.directory(3, "/b", &DirectoryFault::Full { free_bytes: 0, leaders: 0, stops_metadata: true, has_replicas: true });
    let health = examination.finish();
    assert_eq!(health.verdict, Verdict::Degraded);
    let moving = health.problems.iter().find(|problem| problem.code == "MOVING_PARTITIONS").unwrap();
    assert!(moving.fix.starts_with("free space on the full disk of node 3"), "{moving:?}");
}

#[test]
fn only_a_full_disk_with_replicas_gains_by_a_deletion_of_topics() {
    for (replicas, is_wal_disk, advises_deletion) in [(1, false, true), (0, false, false), (1, true, false)] {
        let shortage = Shortage { free_bytes: 0, reserve_bytes: 100, is_wal_disk };
        let (name, fault) = DirectoryFault::full("/b".into(), shortage, (replicas, 0), true);
        let mut examination = Examination::new(Some(1), nodes(&[Up]));
        examination.directory(1, &name, &fault);
        let health = examination.finish();
        let full = health.problems.iter().find(|problem| problem.code == "DISK_FULL").unwrap();
        assert_eq!(full.fix.contains("delete topics"), advises_deletion, "{full:?}");
    }
}

#[test]
fn a_move_to_fewer_replicas_says_what_it_waits_for() {
    for (damaged, advice) in [(&[1][..], "the other replicas are removed when"), (&[1, 2], "mend the damaged records of orders-0")] {
        let mut examination = Examination::new(Some(1), nodes(&[Up, Up, Up]));
        examination.partition(&PartitionFacts { removing: &[3], ..partition(0, Some(1), &[1, 2, 3]) });
        damaged.iter().for_each(|id| examination.damaged("orders", 0, *id));
        let health = examination.finish();
        let note = health.problems.iter().find(|problem| problem.code == "SHRINKING_PARTITIONS").unwrap();
        assert!(note.fix.starts_with(advice), "{note:?}");
    }
}

#[test]
fn a_move_without_an_intact_leader_needs_action() {
    for (leader, damaged, advice) in [(None, 2, "give orders-0 a leader"), (Some(1), 1, "mend the damaged"), (Some(1), 2, "no action")] {
        let mut examination = Examination::new(Some(1), nodes(&[Up, Up, Up]));
        examination.partition(&PartitionFacts { adding: &[3], ..partition(0, leader, &[1, 2]) });
        examination.damaged("orders", 0, damaged);
        let health = examination.finish();
        let moving = health.problems.iter().find(|problem| problem.code == "MOVING_PARTITIONS").unwrap();
        assert!(moving.fix.starts_with(advice), "{moving:?}");
    }
}

#[test]
fn the_fuller_of_two_disks_is_named() {
    for (wal_free_bytes, words) in [(1 << 30, "its `wal_dir` has 1.0 GiB free"), (40 << 30, "its data directory has 40 GiB free")] {
        let mut facts = nodes(&[Up, Up, Up]);
        facts[2].shortage = Some(Shortage::of_fuller_disk(40 << 30, Some(wal_free_bytes), 100 << 30));
        let title = &Examination::new(Some(1), facts).finish().problems[0].title;
        assert!(title.contains(words), "{title}");
    }
}

#[test]
fn a_follower_without_space_is_not_said_to_catch_up() {
    let mut examination = Examination::new(Some(1), with_a_full_disk());
    examination.partition(&partition(0, Some(1), &[1, 2]));
    let health = examination.finish();
    assert_eq!(health.verdict, Verdict::Degraded);
    codes(&health, &["DISK_FULL", "UNDER_REPLICATED"]);
    assert!(health.problems[0].title.starts_with("node 3 accepts no records: the disk of its data directory has 40 GiB free"), "{:?}", health.problems[0]);
    assert_eq!(health.problems[1].fix, "free space on the disk of node 3, which cannot catch up until then");
}

#[test]
fn a_node_that_hangs_is_not_to_be_started_a_second_time() {
    let mut facts = nodes(&[Up, Unreachable, Unreachable]);
    facts[1].runs = Some(true);
    let health = Examination::new(None, facts).leaderless_for(Some(34_000)).finish();
    assert_eq!(
        health.problems[0].title,
        "no metadata leader (for 34 s), 1 of 3 nodes available: topics cannot be changed, and partition leaders cannot be elected"
    );
    assert_eq!(
        health.problems[0].fix,
        "start node 3, and check the log of node 2, which is running but does not answer; 2 of 3 nodes must be up. Only if the disks of a majority are lost: chronik-server cluster recover"
    );
    assert!(health.problems[1].title.starts_with("node 2 accepts connections"), "{:?}", health.problems[1]);
    assert!(!health.problems[1].fix.contains("start"), "{:?}", health.problems[1]);
}

#[test]
fn sizes_are_read_at_a_glance() {
    let sizes = [0, 1 << 20, 1536 << 20, 40 << 30, 2 << 40].map(problems::bytes_text);
    assert_eq!(sizes, ["0.0 KiB", "1.0 MiB", "1.5 GiB", "40 GiB", "2.0 TiB"]);
}

#[test]
fn a_follower_that_has_lost_its_configured_leader_says_since_when_and_what_to_do() {
    let follower = |leader: Option<BrokerId>, state| {
        let mut examination =
            Examination::new(leader, nodes(&[state, Up])).leaderless_for(leader.is_none().then_some(11_000)).with_configured_leader();
        examination.partition(&PartitionFacts { replicas: &[1, 2], min_in_sync: Some(1), ..partition(0, Some(1), &[1, 2]) });
        examination.finish()
    };
    let health = follower(None, Unreachable);
    assert_eq!(health.verdict, Verdict::Unavailable);
    codes(&health, &["LEADER_UNREACHABLE"]);
    let problem = &health.problems[0];
    assert!(problem.title.starts_with("no contact with the leader for 11 s: "), "{}", problem.title);
    assert!(problem.fix.starts_with("start the leader; "), "{}", problem.fix);
    codes(&follower(Some(1), Up), &[]);
}

/// Nodes 1 and 2 are voters that are up.
fn with_third(state: NodeState, stage: Stage, role: RaftRole, partitions: &[PartitionFacts<'_>]) -> Health {
    let mut facts = nodes(&[Up, Up, state]);
    (facts[2].stage, facts[2].raft_role) = (stage, Some(role));
    let mut examination = Examination::new(Some(1), facts);
    partitions.iter().for_each(|partition| examination.partition(partition));
    examination.finish()
}

#[test]
fn a_change_of_the_members_is_only_a_note() {
    for (state, stage, role, code) in [
        (Down, Stage::Joining, RaftRole::Absent, "NODE_ABSENT"),
        (Waiting, Stage::Joining, RaftRole::Learner, "NODE_JOINING"),
        (Up, Stage::Replacing, RaftRole::Learner, "NODE_REPLACING"),
        (Up, Stage::Leaving, RaftRole::Voter, "NODE_LEAVING"),
        (Unreachable, Stage::Leaving, RaftRole::Observer, "NODE_LEAVING"),
        (Up, Stage::Returning, RaftRole::Voter, "NODE_RETURNING"),
    ] {
        let health = with_third(state, stage, role, &[]);
        codes(&health, &[code]);
        assert_eq!(health.verdict, Verdict::Healthy, "{code}");
        assert_eq!(health.nodes[2].state == Absent, code == "NODE_ABSENT");
    }
    // Its leaderships were moved on purpose.
    codes(&with_third(Up, Stage::Leaving, RaftRole::Voter, &[partition(2, Some(1), ALL)]), &["NODE_LEAVING"]);
}

#[test]
fn the_advice_for_a_dead_node_follows_its_stage() {
    let dead = |stage, role| with_third(Down, stage, role, &[partition(0, Some(1), &[1, 2])]);
    let away = dead(Stage::Away, RaftRole::Voter);
    codes(&away, &["NODE_DOWN", "UNDER_REPLICATED", "NODE_AWAY"]);
    let fix = &away.problems[0].fix;
    assert!(fix.contains("replace-node 3") && fix.contains("remove-node 3 --force"), "{fix}");
    assert_eq!(dead(Stage::Replacing, RaftRole::Absent).problems[0].fix, "start node 3 with an empty data directory");
    codes(&dead(Stage::Leaving, RaftRole::Observer), &["NODE_DOWN", "UNDER_REPLICATED", "NODE_LEAVING"]);
    let forced = dead(Stage::Leaving, RaftRole::Absent);
    codes(&forced, &["UNDER_REPLICATED", "NODE_LEAVING"]);
    assert!(forced.problems[0].fix.starts_with("wait until the replicas of node 3 "), "{:?}", forced.problems);
}

#[test]
fn the_majority_is_counted_from_voters() {
    let first_problem = |states: [NodeState; 5]| {
        let mut facts = nodes(&states);
        facts[3..].iter_mut().for_each(|node| node.raft_role = Some(RaftRole::Observer));
        Examination::new(None, facts).finish().problems.remove(0)
    };
    let fix = first_problem([Up, Down, Down, Up, Up]).fix;
    assert!(fix.starts_with("start nodes 2, 3; 2 of 3 voters must be up"), "{fix}");
    let fix = first_problem([Up, Up, Down, Down, Down]).fix;
    assert!(fix.starts_with("an election takes"), "{fix}");
}

#[test]
fn an_old_list_of_peers_is_only_a_note() {
    let listing = |ids: [BrokerId; 2]| Examination::new(Some(1), nodes(&[Up, Up])).with_listed_peers(ids).finish();
    codes(&listing([2, 1]), &[]);
    let health = listing([1, 3]);
    codes(&health, &["PEERS_DIFFER"]);
    assert_eq!((health.verdict, health.nodes.len()), (Verdict::Healthy, 2));
    assert_eq!(health.problems[0].title, "[[peers]] lists nodes 1, 3, and the cluster has nodes 1, 2");
}

#[test]
fn writes_are_said_to_continue_only_if_that_is_known() {
    let title = |leader, third, facts: PartitionFacts<'_>| {
        let health = examined(leader, &[Up, Up, third], &[facts]);
        health.problems.into_iter().find(|problem| problem.code == "UNDER_REPLICATED").unwrap().title
    };
    let unknown = title(Some(1), Down, PartitionFacts { min_in_sync: None, ..partition(0, Some(1), &[1]) });
    assert!(unknown.ends_with("could not be read, so writes with acks=all may fail"), "{unknown}");
    let still_in_sync = title(None, Unreachable, partition(0, Some(1), ALL));
    assert!(still_in_sync.contains("writes with acks=all wait or fail in 1 of them"), "{still_in_sync}");
    let taken_out_in_time = title(None, Unreachable, partition(0, Some(1), &[1, 2]));
    assert!(taken_out_in_time.contains("writes continue"), "{taken_out_in_time}");
    let by_quorum = title(None, Unreachable, PartitionFacts { commits_by_quorum: true, ..partition(0, Some(1), ALL) });
    assert!(by_quorum.contains("writes continue"), "{by_quorum}");
}

#[test]
fn quorum_commit_needs_a_majority_in_sync() {
    let verdict = |commits_by_quorum| {
        let alone = PartitionFacts { min_in_sync: Some(1), commits_by_quorum, ..partition(0, Some(1), &[1]) };
        examined(Some(1), &[Up, Up, Up], &[alone]).verdict
    };
    assert_eq!([false, true].map(verdict), [Verdict::Degraded, Verdict::Unavailable]);
}

#[test]
fn hidden_topics_count_for_the_verdict() {
    let verdict = |unavailable_partitions, under_replicated_partitions| {
        let mut examination = Examination::new(Some(1), nodes(&[Up]));
        examination.hidden(HiddenTopics { topics: 2, unavailable_partitions, under_replicated_partitions });
        let health = examination.finish();
        codes(&health, &["HIDDEN_TOPICS"]);
        health.verdict
    };
    assert_eq!([verdict(0, 0), verdict(0, 1), verdict(1, 1)], [Verdict::Healthy, Verdict::Degraded, Verdict::Unavailable]);
}

#[test]
fn the_minimum_of_an_affected_partition_is_the_one_that_holds() {
    let mut examination = Examination::new(Some(1), (1..=4).map(|id| NodeFacts::new(id, NodeState::Up)));
    let four = PartitionFacts { replicas: &[1, 2, 3, 4], commits_by_quorum: true, ..partition(0, Some(1), &[1, 2]) };
    examination.partition(&four);
    let health = examination.finish();
    assert_eq!((health.affected[0].condition, health.affected[0].min_in_sync), (Condition::UnderMinInSync, Some(3)));
    assert!(health.problems[0].title.contains("the majority that quorum commit needs"), "{:?}", health.problems);
}
