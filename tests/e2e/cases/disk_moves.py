"""Replicas move between the directories of a running node, and cordoned directories get no new ones."""

import json
import os
import re
import shutil
import threading
from contextlib import contextmanager

from harness import commands, frozen, tiering, wire
from harness.context import equal, eventually
from harness.disks import futures, give, layout, move, start_with_records
from harness.flow import read_all
from harness.members import ElasticCluster
from harness.records import produce_all
from harness.registry import Skipped, breadth, case
from harness.topics import placed_topic

CORDONED, RATE = "cordoned.log.dirs", "replica.alter.log.dirs.io.max.bytes.per.second"
INVALID_REPLICATION_FACTOR, INVALID_REPLICA_ASSIGNMENT = 38, 39


def configure(cx, name, value=None):
    commands.run(cx, "setting", *(["unset", name] if value is None else ["set", f"{name}={value}"]), "--broker", 1)


def segments(directory):
    """Returns the segments of topics in a directory, also those that are on their way there."""
    # Unlike `rglob`, a walk passes over a directory that the node removes meanwhile.
    return [directory / parent / name for parent, _, names in os.walk(directory) if "0" * 31 not in parent for name in names if name.endswith(".log")]


def wait_for_layout(node, topic, **expected):
    eventually(lambda: layout(node, topic) == expected, lambda: f"{expected}, not {layout(node, topic)}", timeout_s=60)


def wait_until_bare(directory):
    eventually(lambda: not segments(directory), lambda: f"no segment is left: {segments(directory)}", timeout_s=90)


@contextmanager
def writing(producer, topic, partitions):
    """Writes numbers to the partitions in turn. Yields the list of the acknowledged ones, each with its partition."""
    acknowledged, stop = [], threading.Event()

    def note(error, record):
        if error is None:
            acknowledged.append((record.partition(), record.value()))

    def write():
        number = 0
        while not stop.wait(0.01):
            producer.produce(topic, b"%d" % number, partition=number % partitions, on_delivery=note)
            producer.poll(0)
            number += 1
        producer.flush(60)

    def wait_for_more():
        before = len(acknowledged)
        eventually(lambda: len(acknowledged) > before + 4 * partitions, "records are acknowledged", timeout_s=60)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        wait_for_more()
        yield acknowledged
        wait_for_more()
    finally:
        stop.set()
        thread.join()


def stored(cx, topic, partitions):
    return sorted((partition, value) for partition, _, value in read_all(cx, topic, partitions))


@case(fresh=True, only_chronik=True)
def a_cordoned_directory_gets_no_new_replica(cx):
    node = cx.new_broker("node")
    first, second = give(node, "data", "second")
    node.settings = node.settings | {CORDONED: str(second)}
    cx.use(node.start())
    topic = cx.topic(partitions=2)
    equal(layout(node, topic), {"data": [0, 1], "second": []})
    equal(move(node, topic, 0, second), INVALID_REPLICA_ASSIGNMENT)
    equal(move(node, topic, 7, second), INVALID_REPLICA_ASSIGNMENT, "Kafka checks the cordon before the partition")
    configure(cx, CORDONED, f"{first}/")
    eventually(lambda: move(node, topic, 0, first) == INVALID_REPLICA_ASSIGNMENT, "Kafka also refuses the replica's own directory")
    equal(layout(node, cx.topic(partitions=2)), {"data": [], "second": [0, 1]})
    configure(cx, CORDONED, "*")
    names = (f"refused-{number}" for number in range(10_000))
    eventually(lambda: wire.create_topic(node.port, next(names), 1, 1) == INVALID_REPLICATION_FACTOR, "no topic is created")
    commands.run(cx, "cluster", "empty-disk", "--node", 1, first, code=7)
    status = json.loads(commands.run(cx, "cluster", "status", "-o", "json").out)
    assert "NODE_CORDONED" in [problem["code"] for problem in status["problems"]], status
    equal(status["nodes"][0]["disk_total_bytes"], shutil.disk_usage(first).total)
    cx.producer(transactional_id="needs-an-internal-topic").init_transactions(60)
    refused = commands.run(cx, "setting", "set", f"{CORDONED}={second}/typo", "--broker", 1, code=None)
    assert refused.code != 0 and "is no directory of node 1" in refused.error, refused
    configure(cx, CORDONED)
    eventually(lambda: wire.create_topic(node.port, next(names), 1, 1) == 0, "a topic is created")


@case(fresh=True, only_chronik=True)
def a_disk_is_emptied_under_load_and_removed(cx):
    node = cx.new_broker("node")
    first, second, third = give(node, "data", "second", "third")
    cx.use(node.start())
    topic = cx.topic(partitions=6)
    commands.run(cx, "cluster", "empty-disk", "--node", 1, "/nowhere", code=6)
    with writing(cx.producer(enable_idempotence=True), topic, 6) as acknowledged:
        for directory in (second, first):
            commands.run(cx, "cluster", "empty-disk", "--node", 1, directory, timeout_s=120)
    equal(layout(node, topic), {"data": [], "second": [], "third": list(range(6))})
    wait_until_bare(first)
    wait_until_bare(second)
    node.kill()
    shutil.rmtree(second)
    give(node, "data", third.name)
    equal(layout(node.start(), topic), {"data": [], "third": list(range(6))})
    equal(stored(cx, topic, 6), sorted(acknowledged))
    commands.run(cx, "cluster", "status")
    equal(node.stop(), 0)


@case(fresh=True, only_chronik=True)
def a_throttled_move_shows_its_lag_and_leaves_nothing_when_it_ends_early(cx):
    node = cx.new_broker("node")
    first, second = give(node, "data", "second")
    cx.use(node.start())
    configure(cx, CORDONED, second)
    topic, doomed = cx.topic(), cx.topic()
    for name in (topic, doomed):
        produce_all(cx.producer(), name, [(None, bytes(1000))] * 300)
    configure(cx, CORDONED)
    configure(cx, RATE, 100)

    def begin(name):
        equal(move(node, name, 0, second), 0)
        eventually(lambda: futures(node, name).get(("second", 0), (0, 0))[0] > 0, "the copy has begun", timeout_s=60)
        equal(futures(node, name)["second", 0][1], 300)

    for name, end in [
        (topic, lambda: equal(move(node, topic, 0, first), 0)),
        (doomed, lambda: commands.run(cx, "topic", "delete", doomed, "--yes")),
        (topic, lambda: (node.kill(), node.start())),
    ]:
        begin(name)
        end()
        wait_until_bare(second)
        wait_for_layout(node, topic, data=[0], second=[])

    begin(topic)
    configure(cx, RATE)
    wait_for_layout(node, topic, data=[], second=[0])
    equal(len(stored(cx, topic, 1)), 300)


@case(fresh=True, only_chronik=True)
def a_move_that_falls_behind_lets_others_pass_and_damage_is_found_on_the_old_disk(cx):
    node = cx.new_broker("node")
    first, second = give(node, "data", "second")
    cx.use(node.start())
    configure(cx, CORDONED, second)
    damaged = cx.topic()
    produce_all(cx.producer(compression_type="none"), damaged, [(None, b"sound" * 200)] * 20)
    equal(node.stop(), 0)
    [segment] = segments(first)
    node.start()
    busy = cx.topic()
    producer, stop = cx.producer(compression_type="none"), threading.Event()
    produce_all(producer, busy, [(None, bytes(1000))] * 100)
    with segment.open("r+b") as file:
        file.seek(segment.read_bytes().index(b"sound"))
        file.write(b"wrong")
    configure(cx, CORDONED)
    configure(cx, RATE, 50_000)

    def write():
        while not stop.wait(0.05):
            producer.produce(busy, bytes(50_000))
            producer.poll(0)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        equal(move(node, busy, 0, second), 0)
        eventually(lambda: futures(node, busy).get(("second", 0), (0, 0))[0] > 0, "the copy has begun", timeout_s=60)
        commands.run(cx, "cluster", "empty-disk", "--node", 1, first, "--timeout", "2s", code=9)
        equal(move(node, damaged, 0, second), 0)
        wait_for_layout(node, damaged, data=[], second=[0])
    finally:
        stop.set()
        thread.join()
    said = node.log_path.read_text()
    assert "grows faster than it is copied" in said and f"{segment} is damaged" in said, said
    commands.run(cx, "cluster", "status", code=10)
    configure(cx, RATE)
    said = commands.run(cx, "cluster", "empty-disk", "--node", 1, first, code=10, timeout_s=120).error
    assert f"{damaged}-0" in said and "damaged on node 1" in said, said
    wait_for_layout(node, busy, data=[], second=[0])


def stop_with_record_on_second_disk(cx):
    """Returns a stopped node, its two directories, and a topic whose only record is in the second."""
    node = cx.new_broker("node")
    first, second = give(node, "data", "second")
    cx.use(node.start())
    configure(cx, CORDONED, first)
    topic = cx.topic()
    produce_all(cx.producer(), topic, [(None, b"v")])
    configure(cx, CORDONED)
    equal(node.stop(), 0)
    return node, first, second, topic


@case(fresh=True, only_chronik=True)
def a_replica_does_not_move_while_its_files_are_away(cx):
    node, first, second, topic = stop_with_record_on_second_disk(cx)
    [segment], away = segments(second), cx.directory / "away"
    segment.rename(away)
    node.start()
    equal(move(node, topic, 0, first), 0)
    eventually(lambda: re.search("the replica stays in|replica moved", node.log_path.read_text()), "the move ends", timeout_s=60)
    assert f"{segment} is missing, and its records may return" in node.log_path.read_text()
    node.kill()
    away.rename(segment)
    node.start()
    second.rename(away)
    second.mkdir()
    move(node, topic, 0, first)
    eventually(lambda: layout(node, topic)["second"] is None, "the directory is offline", timeout_s=60)
    node.kill()
    shutil.rmtree(second)
    away.rename(second)
    equal(layout(node.start(), topic), {"data": [], "second": [0]})
    equal(stored(cx, topic, 1), [(0, b"v")])


@case(fresh=True, only_chronik=True)
def a_start_keeps_an_old_copy_until_the_new_one_has_its_records(cx):
    node, first, second, topic = stop_with_record_on_second_disk(cx)
    [old], before = segments(second), shutil.copytree(second, cx.directory / "before", ignore=shutil.ignore_patterns("label*"))
    equal(move(node.start(), topic, 0, first), 0)
    wait_until_bare(second)
    equal(node.stop(), 0)
    # The disk has missed the deletion, as after a crash.
    for label in second.glob("label*"):
        shutil.copy(label, before)
    shutil.rmtree(second)
    before.rename(second)
    [new] = segments(first)
    new.unlink()
    node.start()
    eventually(lambda: f"stays in {old.parent}" in node.log_path.read_text(), "the start keeps the old copy")
    eventually(lambda: "the damaged segment is repaired" in node.log_path.read_text(), "the old copy mends the new one")
    equal(stored(cx, topic, 1), [(0, b"v")])


@case(fresh=True, only_chronik=True)
def an_old_copy_stays_although_the_new_one_has_reused_its_offsets(cx):
    node = cx.new_broker("node")
    first, second, third = give(node, "data", "second", "third")
    cx.use(node.start())
    configure(cx, CORDONED, f"{first},{second}")
    topic = cx.topic()
    configure(cx, CORDONED)
    for value, source, target in [(b"kept", third, second), (b"lost", second, third)]:
        produce_all(cx.producer(), topic, [(None, value)])
        equal(node.stop(), 0)
        shutil.copytree(source, source.with_suffix(".before"), ignore=shutil.ignore_patterns("label*"))
        equal(move(node.start(), topic, 0, target), 0)
        wait_until_bare(source)
    equal(node.stop(), 0)
    # One disk has missed the deletion of the old copy, and the other has lost the end of the new one.
    for directory in second, third:
        for label in directory.glob("label*"):
            shutil.copy(label, directory.with_suffix(".before"))
        shutil.rmtree(directory)
        directory.with_suffix(".before").rename(directory)
    [old] = segments(second)
    node.start()
    produce_all(cx.producer(), topic, [(None, b"later")] * 2)
    equal(node.stop(), 0)
    assert old.exists()
    node.start()
    eventually(lambda: str(old.parent) in tiering.problem(node, "OLD_COPIES_KEPT"), "the status names the old copy")
    ended = commands.run(cx, "cluster", "empty-disk", "--node", 1, second, code=8)
    assert "old copies" in ended.error and str(old.parent) in ended.error, ended
    equal(node.stop(), 0)
    assert old.exists(), "the last copy of a record is deleted"
    (old.parent / "accept-data-loss").touch()
    node.start()
    wait_until_bare(second)


@case(nodes=3, only_chronik=True)
def a_leader_moves_without_losing_a_record(cx):
    cluster = ElasticCluster(cx)
    _, second = give(cluster[1], "data", "second")
    cluster.start()
    topic = cx.topic(partitions=6)
    cluster.wait_in_sync(topic)
    with writing(cx.producer(acks=1, enable_idempotence=False), topic, 6) as acknowledged:
        for directory in (second, cluster[1].directory / "data"):
            commands.run(cx, "cluster", "empty-disk", "--node", 1, directory, timeout_s=120)
            configure(cx, CORDONED)
    cluster.wait_in_sync(topic)
    equal(layout(cluster[1], topic), {"data": [], "second": list(range(6))})
    equal(set(acknowledged) - set(stored(cx, topic, 6)), set())


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_tools_of_kafka_move_a_replica(cx):
    node = cx.new_broker("node")
    paths = give(node, "data", "second")
    cx.use(node.start())
    topic = cx.topic()
    produce_all(cx.producer(), topic, [(None, b"v")])
    target = next(path for path in paths if not layout(node, topic)[path.name])
    plan = cx.directory / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "replicas": [1], "log_dirs": [str(target)]}]}))
    tool = ("org.apache.kafka.tools.reassign.ReassignPartitionsCommand", "--bootstrap-server", cx.bootstrap, "--reassignment-json-file", plan)
    cx.java_tool(*tool, "--execute", "--replica-alter-log-dirs-throttle", "1000000")
    wait_for_layout(node, topic, **{path.name: [0] if path == target else [] for path in paths})
    said = cx.java_tool(*tool, "--verify")
    assert "completed successfully" in said, said
    equal(stored(cx, topic, 1), [(0, b"v")])


@breadth
@case(fresh=True, only_chronik=True)
def a_disk_is_empty_only_when_all_its_directories_are(cx):
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    node = cx.new_broker("node", storage={"disk_reserve": "32MiB"})
    node.disk = frozen.HangingDisk(node.directory / "data")
    topic, placed, (_, second, third) = start_with_records(cx, node, "data", "second", "third")
    assert f"take replicas: {third}" in commands.run(cx, "cluster", "empty-disk", "--node", 1, second, code=8).error
    equal(layout(node, topic)["third"], placed["third"])
    commands.run(cx, "cluster", "empty-disk", "--node", 1, third)


@case(fresh=True, only_chronik=True)
def an_emptied_directory_keeps_the_audit_file_and_the_links_of_another(cx):
    node = cx.new_broker("node")
    _, _, (_, second, third) = start_with_records(cx, node, "data", "second", "third")
    node.stop()
    (second / "wal").symlink_to((second / "wal").rename(third / "borrowed"))
    node.tables["audit"] = {"file": str(third / "audit.log")}
    node.start()
    error = commands.run(cx, "cluster", "empty-disk", "--node", 1, third, code=8).error
    assert f"link {second}/wal" in error and "audit.log" in error, error


@case(nodes=3, only_chronik=True)
def a_partition_outlasts_the_loss_of_its_leader_during_a_move(cx):
    """The long session keeps the silent leader in office until the replica has moved."""
    cluster = ElasticCluster(cx, replication={"session_timeout_ms": 600_000})
    for node in cluster.nodes:
        give(node, "data", "second")
    cluster.start()
    mover = cluster.metadata_leader()
    leader, third = cluster.others(mover)
    topic = placed_topic(cx, [[leader.node_id, mover.node_id, third.node_id]])
    produce_all(cx.producer(), topic, [(None, b"before")])
    leader.pause()
    [target] = [name for name, partitions in layout(mover, topic).items() if not partitions]
    equal(move(mover, topic, 0, mover.directory / target), 0)
    eventually(lambda: layout(mover, topic)[target] == [0] and not futures(mover, topic), "the replica has moved")
    leader.kill()
    eventually(lambda: cluster.partitions(topic, mover)[0].leader in (mover.node_id, third.node_id), "another replica leads", timeout_s=90)
    produce_all(cx.producer(), topic, [(None, b"after")])
    equal([value for _, _, value in read_all(cx, topic, 1)], [b"before", b"after"])
