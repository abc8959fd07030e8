"""A start finds its write-ahead log shorter than it was, and the status says so."""

import contextlib
import os
import shutil
import struct

from harness import commands, disks, http, wire
from harness.backups import records
from harness.compaction import COMPACT, compact
from harness.context import equal, eventually
from harness.followers import leader_and_followers, wait_in_sync
from harness.records import produce_all
from harness.registry import breadth, case
from harness.starts import assert_refused, switch_to
from harness.status import problems, wait_for_problem
from harness.store import Directory
from harness.tiering import SETTINGS, TieredTopic, let_collect, single_node

LOST = b"lost" * 10_000


def lose_end(cx, node, topic):
    """Kills the node, and cuts its log within a record that it has noted as durable."""
    (note,) = node.data_dir.glob("metadata/wal-end-*")

    def noted():
        return struct.unpack_from(">Q", note.read_bytes(), 16)[0]

    # The first one keeps the last entry of the metadata out of the lost commit.
    producer = cx.producer()
    for _ in range(2):
        wanted = noted() + len(LOST)
        produce_all(producer, topic, [(None, LOST)])
        eventually(lambda wanted=wanted: noted() > wanted, "the end is noted")
    node.kill()
    log = max(node.data_dir.glob("wal/0*.wal"))
    os.truncate(log, log.read_bytes().rindex(LOST) + 100)


def is_loss(cx):
    return "may lack acknowledged records" in commands.run(cx, "cluster", "status", "-o", "json", code=None).out


@case(fresh=True, only_chronik=True, timeout_s=200)
def the_loss_is_a_problem_until_an_operator_acknowledges_it(cx):
    node, topic = cx.broker, cx.topic(partitions=1)
    lose_end(cx, node, topic)
    node.start()
    assert is_loss(cx)
    node.stop()
    node.start()
    equal((list(problems(cx)), http.scrape(node)("chronik_records_lost")), (["RECORDS_LOST"], 1))
    (node.data_dir / "records-lost").unlink()
    eventually(lambda: not problems(cx), "the problem ends")
    lose_end(cx, node, topic)
    commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False)
    node.start()
    # The repair may have cut a config, so retention waits for the operator.
    equal(list(problems(cx)), ["RECORDS_LOST"])


@breadth
@case(nodes=3, fresh=True, only_chronik=True, timeout_s=300)
def in_a_cluster_it_takes_two_nodes_or_a_last_copy(cx):
    topic, nodes = cx.topic(partitions=1), [cx.cluster[1], cx.cluster[2]]

    def restart_without_end(node):
        cx.cluster.wait_in_sync(topic, of=node)
        lose_end(cx, node, topic)
        node.start()
        cx.cluster.wait_in_sync(topic, of=node)
        wait_for_problem(cx, "RECORDS_LOST")
        return is_loss(cx)

    equal([restart_without_end(node) for node in nodes], [False, True])
    for node in nodes:
        (node.data_dir / "records-lost-here").unlink()
    eventually(lambda: "RECORDS_LOST" not in problems(cx), "the problem ends")
    commands.run(cx, "topic", "create", "alone", "--partitions", "3", "--replication-factor", "1")
    cx.cluster.wait_in_sync("alone", of=nodes[0])
    assert restart_without_end(nodes[0])


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_leader_leaves_the_lost_records_to_its_followers(cx):
    leader, follower, _, topic = leader_and_followers(cx)
    lose_end(cx, leader, topic)
    assert_refused(leader, "make a follower the leader")
    equal([value for _, _, value in follower.read(topic, count=2)], [LOST] * 2)
    assert "followers may have" in commands.run(cx, "repair", "-d", leader.data_dir, "--accept-data-loss", bootstrap=False).error
    leader.start()


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def a_read_only_follower_reports_its_loss(cx):
    _, follower, _, topic = leader_and_followers(cx)
    lose_end(cx, follower, topic)
    follower.start()
    wait_for_problem(cx, "RECORDS_LOST", bootstrap=follower.bootstrap)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def after_a_failover_the_old_leader_gets_its_records_back(cx):
    old, new, other, topic = leader_and_followers(cx)
    lose_end(cx, old, topic)
    new.stop()
    old.follows().launch()
    new.leads(old, other).start()
    old.wait_until_ready()
    wait_in_sync(new, topic, 3)
    for node in new, old:
        equal([value for _, _, value in node.read(topic, count=2)], [LOST] * 2)


def with_other_disk(cx):
    node = cx.use(cx.new_broker("node"))
    (other,) = disks.give(node, "other")
    return node.start(), other


@contextlib.contextmanager
def losing_metadata(cx, node):
    """Kills the node after the block, and takes its entries out of the log of `data_dir`, also if a checkpoint has followed."""
    note, saved = node.data_dir / f"metadata/wal-end-{0:032x}", cx.directory / "saved"
    node.kill()
    kept = shutil.ignore_patterns("ledger.*", "node.*", "tier-beats")
    shutil.copytree(node.data_dir, saved, ignore=kept)
    switch_to(cx, node.start())
    yield
    node.kill()
    for directory in "wal", "topics", "metadata":
        shutil.rmtree(node.data_dir / directory, ignore_errors=True)
    for checkpoint in node.data_dir.glob("checkpoint*"):
        checkpoint.unlink()
    shutil.copytree(saved, node.data_dir, dirs_exist_ok=True)
    later_end = note.read_bytes()[:16] + struct.pack(">Q", 1 << 30)
    note.write_bytes(later_end + struct.pack(">I", wire.crc32c(later_end)))


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_lost_creation_deletes_no_records_of_another_disk(cx):
    node, other = with_other_disk(cx)
    with losing_metadata(cx, node):
        produce_all(cx.producer(), cx.topic(), [(None, LOST)])
    away = other.rename(other.with_name("away"))
    assert_refused(node, "mount it first")
    away.rename(other)
    for _ in range(2):
        assert_refused(node, "A start would delete them", str(other))
        commands.run(cx, "compact", "-d", node.data_dir, bootstrap=False)
        assert any(LOST in segment.read_bytes() for segment in other.glob("topics/*/*/*.log"))
    (consent := node.data_dir / "accept-data-loss").touch()
    node.start()
    equal((list(problems(cx)), consent.exists()), (["RECORDS_LOST"], False))


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_repair_gives_up_no_records_of_another_disk(cx):
    node, other = with_other_disk(cx)
    node.stop()
    # A consent that no start needs does not wait for a later loss.
    (node.data_dir / "accept-data-loss").touch()
    node.start()
    with losing_metadata(cx, node):
        produce_all(cx.producer(), cx.topic(), [(None, LOST)])
    commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False)
    assert_refused(node, "A start would delete them", str(other))


def check_lost_configs(cx, repairs):
    node, _ = with_other_disk(cx)
    topics = [cx.topic(configs={"retention.ms": "1"}), cx.topic(configs=COMPACT)]
    with losing_metadata(cx, node):
        for topic in topics:
            commands.run(cx, "topic", "set", topic, "retention.ms=-1", "cleanup.policy=delete")
            produce_all(cx.producer(), topic, [("key", "value")] * 3)
    if repairs:
        commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False)
    node.start()

    def counts():
        compact(cx, node)
        return [len(records(cx, topic)) for topic in topics]

    equal(counts(), [3, 3])
    (node.data_dir / "records-lost").unlink()
    eventually(lambda: counts() == [0, 1], lambda: f"retention and compaction go on: {counts()}", timeout_s=90)


@case({"log.retention.check.interval.ms": "50"}, fresh=True, only_chronik=True, timeout_s=200)
def lost_configs_delete_no_records(cx):
    check_lost_configs(cx, repairs=False)


@case({"log.retention.check.interval.ms": "50"}, fresh=True, only_chronik=True, timeout_s=200)
def configs_that_a_repair_has_cut_delete_no_records(cx):
    check_lost_configs(cx, repairs=True)


@breadth
@case(SETTINGS, fresh=True, only_chronik=True, timeout_s=200)
def the_tiered_store_keeps_unknown_segments_after_a_loss(cx):
    node = single_node(cx, store := Directory(cx))
    topic = TieredTopic(cx, store)
    topic.fill(300)
    with losing_metadata(cx, node):
        cx.topic()
    store.write(unknown := f"{topic.keys()[0].rsplit('/', 2)[0]}/{1:020}-0-{1:016x}/index", b"of a lost commit")
    let_collect(node.start())
    assert unknown in store.keys("tiered/")
    (node.data_dir / "records-lost").unlink()
    topic.until_no_garbage()
