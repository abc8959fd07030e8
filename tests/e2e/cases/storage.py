"""What the log does behind the scenes, provoked from outside."""

import contextlib
import os
import shutil
import struct

from harness import commands, frozen, wire
from harness.context import equal, eventually
from harness.raw_batches import BATCH, count_records, produce_batches, topic_that_serves
from harness.records import consume, produce_all
from harness.registry import breadth, case
from harness.wire import Connection

DELETE_TOPICS = 20
KAFKA_STORAGE_ERROR = 56


@breadth
@case(fresh=True, timeout_s=240)
def deleted_while_it_is_being_stored(cx):
    """A topic goes while its records are on their way from the write-ahead log to segments."""
    for number in range(10):
        topic = topic_that_serves(cx)
        with Connection(cx.port) as connection:
            produce_batches(connection, topic, 600 + 40 * number)
            remove(connection, topic)
    assert cx.broker.running(), cx.broker.log_tail()


@breadth
@case(fresh=True, timeout_s=240)
def more_than_the_write_ahead_log_holds(cx):
    """Hundreds of megabytes through a log of which little is kept in memory; all of it is read back."""
    topic = cx.topic(partitions=2)
    with Connection(cx.port) as connection:
        for partition in range(2):
            produce_batches(connection, topic, 2000, partition)
        for partition in range(2):
            equal(count_records(connection, topic, partition), 200_000, f"records in partition {partition}")
    cx.broker.kill()
    cx.broker.start()
    with Connection(cx.port) as connection:
        for partition in range(2):
            equal(count_records(connection, topic, partition), 200_000, f"records in partition {partition} after a kill")


@case(fresh=True, only_chronik=True, timeout_s=240)
def a_replay_larger_than_its_memory_keeps_records_and_producers(cx):
    """The producers come from a whole row, from a row with one of them, and from 25 MB of the write-ahead log."""
    broker = cx.use(cx.new_broker("little-memory", limits={"memory": "128MiB"}).start())
    topic = topic_that_serves(cx)

    def send(producer_id, sequence):
        batch = wire.batch([b"v"], producer_id=producer_id, producer_epoch=0, base_sequence=sequence)
        with Connection(cx.port) as connection:
            return wire.produce_error(connection.request(wire.PRODUCE, 3, wire.produce_body(topic, 0, batch)))

    answers = {}
    for batches in ([(1, 0), (2, 0), (3, 0)], [(2, 1)]):
        answers |= {batch: send(*batch) for batch in batches}
        broker.stop()
        broker.start()
    answers[3, 1] = send(3, 1)
    equal(list(answers.values()), [(0, offset) for offset in range(1, 6)], "behind the record that probed the topic")
    with Connection(cx.port) as connection:
        produce_batches(connection, topic, 250, in_flight=1)
    for _ in range(2):
        broker.kill()
        broker.start()
        equal({batch: send(*batch) for batch in answers}, answers, "the answers to retries")
        with Connection(cx.port) as connection:
            equal(count_records(connection, topic, 0, offset=6), 25_000)


@case(fresh=True, settings={"log.retention.check.interval.ms": "300"})
def small_segments_and_retention(cx):
    """Old segments go, whole; what is left is read from the new start of the log."""
    # The timestamp of BATCH is years old: with a limit on the age, each check would delete all segments.
    configs = {"segment.bytes": "1048576", "retention.bytes": "3145728", "retention.ms": "-1"}
    topic = cx.topic(configs=configs)
    produce_all(cx.producer(), topic, [(None, b"%d" % n) for n in range(100)])
    with Connection(cx.port) as connection:
        produce_batches(connection, topic, 199)

        def start():
            return cx.consumer().get_watermark_offsets(topic_partition(topic), timeout=20)[0]

        # Kafka's retention.bytes: segments go while the rest is at least that large, so what is left in the end is
        # less than retention.bytes and one segment of ten batches.
        first = eventually(lambda: start() >= 20_000 - 41 * 100 and start(), "old segments are gone", timeout_s=60)
        assert first % 100 == 0, first
        equal(count_records(connection, topic, 0, first), 20_000 - first)


@case(fresh=True, only_chronik=True, timeout_s=240)
def a_full_disk(cx):
    """Producers are told so and may try again; readers and administrators go on; space that returns is used."""
    broker = cx.use(cx.new_broker("small", storage={"disk_reserve": "16MiB"}, disk_mib=500).start())
    large, small = topic_that_serves(cx), topic_that_serves(cx)
    with Connection(cx.port) as connection:
        taken = 0
        while True:
            error, _ = wire.produce_error(connection.request(wire.PRODUCE, 3, wire.produce_body(large, 0, BATCH)))
            if error:
                break
            taken += 1
            assert taken < 6000, "the disk never fills up"
        equal(error, KAFKA_STORAGE_ERROR, "a retriable error")
        equal(count_records(connection, large, 0, 1), taken * 100, "records that are read from a full disk")
        remove(connection, large)

        def taken_again():
            body = wire.produce_body(small, 0, BATCH)
            return wire.produce_error(connection.request(wire.PRODUCE, 3, body))[0] == 0

        eventually(taken_again, "there is space again", timeout_s=60)
        equal(count_records(connection, small, 0, 1), 100)
    assert broker.running(), broker.log_tail()


@case(fresh=True)
def one_topic_is_deleted_another_lives(cx):
    gone, lives = cx.topic(), cx.topic()
    with Connection(cx.port) as connection:
        produce_batches(connection, gone, 100)
        produce_all(cx.producer(), lives, [(None, b"%d" % n) for n in range(100)])
        remove(connection, gone)
    cx.broker.kill()
    cx.broker.start()
    equal(len(consume(cx.consumer(), lives, 100)), 100)
    assert gone not in cx.admin().list_topics(timeout=20).topics


def remove(connection, topic):
    answer = connection.request(DELETE_TOPICS, 1, struct.pack(">i", 1) + wire.string(topic) + struct.pack(">i", 10_000))
    equal(struct.unpack(">h", answer[-2:])[0], 0, "error code of the deletion")


def topic_partition(topic):
    from confluent_kafka import TopicPartition

    return TopicPartition(topic, 0)


@case(fresh=True, only_chronik=True)
def a_node_starts_without_a_free_byte(cx):
    if not frozen.available():
        print("skipped: only root can mount a disk of its own, where there are loop devices")
        return
    node = cx.use(cx.new_broker("node", hanging_disk=True)).start()
    topic = cx.topic()
    commands.run(cx, "produce", topic, stdin="kept\n")
    for stop in (node.stop, node.kill):
        stop()
        for spare in node.data_dir.glob("wal/*.spare"):
            spare.unlink()
        with open(node.data_dir / "filler", "ab") as filler, contextlib.suppress(OSError):
            os.posix_fallocate(filler.fileno(), 0, frozen.IMAGE_BYTES)
        node.start()
        equal(commands.run(cx, "consume", topic, "--exit").out, "kept\n")
    commands.run(cx, "topic", "delete", topic, "--yes")
    eventually(lambda: len(os.listdir(node.data_dir / "topics")) == 1, "only the metadata log is left")


@breadth
@case(fresh=True, only_chronik=True)
def a_node_starts_without_a_free_inode(cx):
    if not frozen.available():
        print("skipped: only root can mount a disk of its own, where there are loop devices")
        return
    node = cx.use(cx.new_broker("node", hanging_disk=True)).start()
    topic = cx.topic()
    commands.run(cx, "produce", topic, stdin="kept\n")
    node.stop()
    for spare in node.data_dir.glob("wal/*.spare"):
        spare.unlink()
    leave_inodes(node, 0)
    for stop in (node.stop, node.kill, node.stop):
        node.start()
        equal(commands.run(cx, "consume", topic, "--exit").out, "kept\n")
        assert "inodes" in commands.run(cx, "cluster", "status", code=None).out
        stop()
    node.start()
    commands.run(cx, "topic", "delete", topic, "--yes")
    eventually(lambda: len(os.listdir(node.data_dir / "topics")) == 1, "only the metadata log is left")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_node_whose_own_partitions_take_the_last_inodes_starts_again_and_again(cx):
    if not frozen.available():
        print("skipped: only root can mount a disk of its own, where there are loop devices")
        return
    node = cx.use(cx.new_broker("node", hanging_disk=True)).start()
    topic = cx.topic(partitions=100)
    leave_inodes(node, 120)
    producer = cx.producer(linger_ms=1000)
    for partition in range(100):
        producer.produce(topic, b"kept", partition=partition)
    equal(producer.flush(60), 0)
    for stop in [node.stop, node.kill] * 4:
        stop()
        node.start()
    shutil.rmtree(node.data_dir / "filler")
    equal(commands.run(cx, "consume", topic, "--exit").out, "kept\n" * 100)


def leave_inodes(node, count):
    (filler := node.data_dir / "filler").mkdir()
    for number in range(os.statvfs(filler).f_favail - count):
        (filler / str(number)).touch()
