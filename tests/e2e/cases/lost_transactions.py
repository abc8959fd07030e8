"""One of a single node's disks loses records, and transactions and groups agree with what is left."""

import contextlib
import os
import shutil
import struct

from confluent_kafka import KafkaException
from harness import commands, disks, frozen, share, transactions
from harness.backups import commit, committed
from harness.context import equal, eventually
from harness.node_log import wait_for_log
from harness.records import produce_all
from harness.registry import case
from harness.schema_registry import Registry
from harness.starts import assert_refused
from harness.status import wait_for_problem

own_node = case(fresh=True, only_chronik=True, timeout_s=300)
# Their coordinators are on both disks.
NAMES = [f"name-{number}" for number in range(8)]


def start(cx):
    """Returns a topic with a partition on each disk, and the disk of partition 0."""
    paths = disks.give(node := cx.new_broker("node"), "one", "two")
    cx.use(node.start())
    layout = disks.layout(node, topic := cx.topic(partitions=2))
    return topic, next(path for path in paths if layout[path.name] == [0])


@contextlib.contextmanager
def losing(cx, disk, starts=True):
    """Takes the writes of the block off a disk."""
    node, saved = cx.broker, cx.directory / "saved"
    node.kill()
    shutil.copytree(disk, saved)
    node.start()
    yield
    node.kill()
    shutil.rmtree(disk)
    (saved.rename(disk) / "accept-disk").touch()
    if starts:
        node.start()


def writer(cx, name):
    return transactions.producer(cx, name, transaction_timeout_ms=300_000)


def begin(producer, topic, value):
    transactions.begin(producer, topic, value)
    produce_all(producer, topic, [(None, value)], partition=1)
    return producer


def end(producer, commits):
    (producer.commit_transaction if commits else producer.abort_transaction)(60)


def values(cx, topic):
    # A new producer starts once the markers of its ID are written.
    for name in NAMES:
        writer(cx, name)
    return sorted(value.decode() for value in transactions.read(cx, topic, partitions=2))


@own_node
def open_records_get_the_outcome_of_their_own_transaction(cx):
    topic, disk = start(cx)
    producers, kept = {name: begin(writer(cx, name), topic, name) for name in NAMES}, NAMES[:4]
    with losing(cx, disk):
        for name, producer in producers.items():
            end(producer, name in kept)
            end(begin(producer, topic, "half lost"), name not in kept)
        values(cx, topic)
    for name in NAMES:
        end(begin(writer(cx, name), topic, "new"), name not in kept)
    equal(values(cx, topic), sorted(kept * 2 + ["half lost"] * 4 + ["new"] * 8))


@own_node
def a_running_producer_commits_no_rest_of_its_transaction(cx):
    topic, disk = start(cx)
    producers = [writer(cx, name) for name in NAMES]
    for producer in producers:
        end(begin(producer, topic, "whole"), True)
        producer.begin_transaction()
    transactions.shows(cx, topic, [b"whole"] * len(NAMES))
    with losing(cx, disk):
        for producer in producers:
            for partition in 0, 1:
                produce_all(producer, topic, [(None, "half lost")], partition=partition)
    for producer in producers:
        with contextlib.suppress(KafkaException):
            end(producer, True)
            raise AssertionError("the commit has succeeded")
    equal(values(cx, topic), ["whole"] * 2 * len(NAMES))


@own_node
def no_group_stays_beyond_the_new_end(cx):
    topic, disk = start(cx)

    def consume(records, offset):
        produce_all(cx.producer(), topic, [(None, "value")] * records, partition=0)
        for group in NAMES:
            commit(cx, group, topic, offset, "note")

    consume(2, 1)
    with losing(cx, disk, starts=False):
        consume(3, 5)
    other = disk.with_name("two" if disk.name == "one" else "one")
    away = other.rename(other.with_name("away"))
    assert_refused(cx.broker, "groups could skip")
    away.rename(other)
    cx.broker.start()
    wait_for_problem(cx, "RECORDS_LOST")
    wait_for_log(cx.broker, '"0:2"')
    equal({committed(cx, group, topic) for group in NAMES}, {(1, "note"), (2, "note")})


@own_node
def no_share_group_stays_beyond_the_new_end(cx):
    topic, disk = start(cx)
    groups = [share.Group(cx, topic) for _ in NAMES]

    def consume(records, offset):
        produce_all(cx.producer(), topic, [(None, "value")] * records, partition=0)
        for group, name in zip(groups, NAMES, strict=True):
            group.name = name
            group.reset(offset)

    consume(2, 1)
    with losing(cx, disk):
        consume(3, 5)
    equal({group.offsets()[0][0] for group in groups}, {1, 2})


@own_node
def a_start_without_a_disk_aborts_its_transactions(cx):
    topic, disk = start(cx)
    producers = {name: begin(writer(cx, name), topic, name) for name in NAMES}
    cx.broker.kill()
    away = disk.rename(disk.with_name("away"))
    cx.broker.start().kill()
    away.rename(disk)
    cx.broker.start()
    kept = []
    for name, producer in producers.items():
        with contextlib.suppress(KafkaException):
            end(producer, True)
            kept.append(name)
    # Those whose coordinator was on that disk go on.
    assert 0 < len(kept) < len(NAMES), kept
    equal(values(cx, topic), sorted(kept * 2))


def check_damaged_markers(cx, damaged, warns, before_repair=lambda: None):
    node, topic = cx.broker, cx.topic()
    producers, kept = [writer(cx, name) for name in NAMES[:3]], []
    for turn, outcomes in enumerate(["ccc", "aca", "cac", "aac"]):
        for index, producer in enumerate(producers):
            transactions.begin(producer, topic, f"value {turn} {index}")
        for index, producer in enumerate(producers):
            end(producer, outcomes[index] == "c")
        kept += [f"value {turn} {index}".encode() for index in range(3) if outcomes[index] == "c"]
        eventually(lambda turn=turn: transactions.replica_view(node, topic)[0] == 6 * (turn + 1), "the markers are written")
    node.stop()
    (segment,) = (path for path in node.data_dir.glob("topics/*/*/*.log") if b"value 0" in path.read_bytes())
    stored, position = bytearray(segment.read_bytes()), 0
    # Each turn has three batches and then three markers.
    for offset in range(24):
        position += 12 + struct.unpack_from(">i", stored, position + 8)[0]
        stored[position - 2] ^= offset in damaged
    segment.write_bytes(stored)
    before_repair()
    remarks = commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False).error
    equal(["outcome of a transaction" in remarks, "warning: a transaction" in remarks], [warns] * 2)
    node.start()
    equal((transactions.read(cx, topic), transactions.replica_view(node, topic)[0]), (kept, 24))


@own_node
def a_repair_writes_damaged_markers_again(cx):
    check_damaged_markers(cx, (3, 9, 10, 11, 16, 23), warns=False)


@own_node
def a_repair_warns_if_further_damage_hides_whose_marker_is_lost(cx):
    check_damaged_markers(cx, (3, 5, 9, 10, 11, 16, 23), warns=True)


@own_node
def a_repair_that_a_full_disk_has_interrupted_keeps_the_outcomes(cx):
    if not frozen.available():
        print("skipped: only root can mount a disk of its own, where there are loop devices")
        return
    node = cx.use(cx.new_broker("node", hanging_disk=True)).start()

    def fail_once():
        with open(node.data_dir / "filler", "ab") as filler, contextlib.suppress(OSError):
            os.posix_fallocate(filler.fileno(), 0, frozen.IMAGE_BYTES)
        failed = commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False, code=commands.FAILED)
        assert "giving up offsets 3 to 3, 9 to 11, 16 to 16, 23 to 23" in failed.error
        (node.data_dir / "filler").unlink()

    check_damaged_markers(cx, (3, 9, 10, 11, 16, 23), warns=True, before_repair=fail_once)


@own_node
def a_repair_of_internal_topics_splits_no_transaction_and_repeats_no_id(cx):
    node, topic = cx.broker, cx.topic(partitions=2)
    ids = [Registry(node).register(f"{NAMES[0]}-{kind}", f'"{kind}"') for kind in ("int", "long")]
    producer = begin(writer(cx, NAMES[0]), topic, "half")
    node.stop()
    for segment in node.data_dir.glob("topics/*/*/*.log"):
        if NAMES[0].encode() in (stored := segment.read_bytes()):
            segment.write_bytes(stored[:-1] + bytes([stored[-1] ^ 1]))
    commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False)
    node.start()
    with contextlib.suppress(KafkaException):
        end(producer, True)
    equal((values(cx, topic), Registry(node).register("new", '"string"') in ids), ([], False))
