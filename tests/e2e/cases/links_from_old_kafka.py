"""Moves from Apache Kafka with ZooKeeper, online and offline. librdkafka reads both sides, and the case compares them."""

import os
import time

from confluent_kafka import TopicPartition
from harness import commands
from harness.backups import commit, committed
from harness.context import equal, eventually
from harness.links import Site, start, wait_until_equal
from harness.old_kafka import OldSite
from harness.records import produce_all
from harness.registry import breadth, case, needs

FORMAT, V0, V1, V2 = "message.format.version", "0.9.0", "0.10.2", "2.4"
PROTOCOL = "inter.broker.protocol.version"
KAFKA = {"message.max.bytes": "10000000", "log.retention.hours": "-1", "log.cleaner.backoff.ms": "200"}
COMPACTED = {"cleanup.policy": "compact", "segment.bytes": "1500", "min.cleanable.dirty.ratio": "0"}
TOPICS = {
    "v0": {FORMAT: V0},
    "v1": {FORMAT: V1, "retention.bytes": "1000000000"},
    "v0-compacted": {FORMAT: V0, **COMPACTED},
    "v1-compacted": {FORMAT: V1, **COMPACTED},
    "append-time": {FORMAT: V1, "message.timestamp.type": "LogAppendTime"},
    "emptied": {FORMAT: V1},
    "upgraded": {FORMAT: V1},
    "orders": {"message.timestamp.difference.max.ms": "172800000"},
}
INCOMPLETE = 11
CODECS = ("none", "gzip", "snappy", "lz4")


@breadth
@needs("old-kafka")
@case(fresh=True, only_chronik=True, timeout_s=600)
def kafka_2_4_has_no_topic_ids(cx):
    kafka = filled(cx, "2.4.1")
    checked = commands.run(kafka, "link", "check", "--all-records", "--source", kafka.bootstrap, code=None).out
    assert all(text in checked for text in ("no topic id", "only from 2.6 on", "only from 2.7 on", "only from 3.0 on")), checked
    assert "retention.bytes keeps fewer records" in " ".join(checked.split()), checked
    lacking = commands.run(kafka, "backup", "create", "--store", cx.directory / "incomplete", code=INCOMPLETE).out
    assert "--skip quotas" in lacking and "--skip users" in lacking, lacking
    move_offline(cx, kafka, "--skip", "quotas,users")
    move_online(cx, kafka, "DIVERGED", skip=["quotas"])


@breadth
@needs("old-kafka")
@case(fresh=True, only_chronik=True, timeout_s=600)
def kafka_2_8_has_no_topic_ids_in_fetch(cx):
    kafka = filled(cx, "2.8.2")
    move_offline(cx, kafka)
    move_online(cx, kafka, "SOURCE_GONE")


@breadth
@needs("old-kafka")
@case(fresh=True, only_chronik=True, timeout_s=600)
def kafka_3_4_gets_topic_ids_during_the_move(cx):
    kafka = filled(cx, "3.4.1", {PROTOCOL: "2.7"})
    # It takes effect with the restart during the online move.
    kafka.broker.settings[PROTOCOL] = "3.4"
    move_online(cx, kafka, "DIVERGED")
    move_offline(cx, kafka)


def filled(cx, version, settings=None):
    kafka = OldSite(cx, version, {**KAFKA, **(settings or {})}).start()
    for name, configs in TOPICS.items():
        kafka.topic(2, configs, name=name)
    write(kafka, TOPICS)
    commands.run(kafka, "topic", "set", "upgraded", f"{FORMAT}={V2}")
    commands.run(kafka, "setting", "set", "--cluster", "log.cleaner.threads=2", "log.message.downconversion.enable=true")
    write(kafka, TOPICS)
    producer = kafka.producer(transactional_id="till")
    producer.init_transactions(60)
    for end in (producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        produce_all(producer, "orders", [("key", "in a transaction")], 0)
        end(60)
    # Offset 15 lies inside a compressed message.
    for deletion in kafka.admin().delete_records([TopicPartition("v1", 0, 15), TopicPartition("emptied", 0, 80)]).values():
        deletion.result(60)
    for name in ("v0-compacted", "v1-compacted"):
        compact(kafka, name)
    commit(kafka, "billing", "v0", 13, "a note")
    return kafka


def write(kafka, topics, partition=0):
    """Writes 10 records in each codec. Compaction keeps the second, the fifth and the eighth."""
    for codec in CODECS:
        producer = kafka.producer(compression_type=codec, linger_ms=200)
        for topic in topics:
            records = [(os.urandom(8) if number % 3 == 1 else "same", f"{codec} {number} " * 6) for number in range(10)]
            produce_all(producer, topic, records, partition)


def compact(kafka, topic):
    """Returns when Kafka has removed all that it ever will."""
    for key in ("closes the segment", "is in the active one"):
        produce_all(kafka.producer(), topic, [(key, b"x" * 900)], 0)
    eventually(lambda: len(kafka.records(topic)) == 27, lambda: f"Kafka has compacted {kafka.records(topic)}", 120)


def create(kafka, topic, partitions, rounds):
    """Creates a topic without leader epochs, in the place of any other with its name."""
    commands.run(kafka, "topic", "delete", topic, "--yes", code=None)
    arguments = ("topic", "create", topic, "--partitions", partitions, "--config", f"{FORMAT}={V1}")
    eventually(lambda: commands.run(kafka, *arguments, code=None).code == commands.DONE, f"{topic} is created", 60)
    write(kafka, [topic] * rounds)


def move_offline(cx, kafka, *options):
    (store := cx.directory / "store").mkdir()
    for rounds in (1, 1, 2):
        create(kafka, "replaced", 1, rounds)
        commands.run(kafka, "backup", "create", "--store", store, *options)
    node = Site(cx, "offline").start()
    restored = commands.run(node, "backup", "restore", "--store", store)
    assert f"{FORMAT}={V0} is left out" in restored.error, restored
    for topic in [*TOPICS, "replaced"]:
        wait_until_equal(kafka, node, topic)
    check_moved(node)
    node.stop()


def move_online(cx, kafka, state_of_replaced, **keys):
    replaced = {"longer": (2, 3, state_of_replaced), "shorter": (2, 1, state_of_replaced), "narrower": (1, 3, "SOURCE_GONE")}
    for topic in replaced:
        create(kafka, topic, 2, 2)
    node = Site(cx, "online").link_to(kafka, **keys).start()
    before = {topic: wait_until_equal(kafka, node, topic) for topic in [*TOPICS, *replaced]}
    node.link("check", "--all-records")

    kafka.restart()
    growing = ["v0", "v1", "upgraded", "orders", "shorter"]
    for partition in (0, 1):
        write(kafka, growing, partition)
    before |= {topic: wait_until_equal(kafka, node, topic) for topic in growing}

    node.stop()
    for topic, (partitions, rounds, _) in replaced.items():
        create(kafka, topic, partitions, rounds)
    write(kafka, ["longer", "emptied"], partition=1)
    start(node)
    for topic, (*_, state) in replaced.items():
        node.wait_for_state(topic, state)
    node.link("promote", *TOPICS)
    node.link("verify", *TOPICS)
    for topic in replaced:
        equal(node.records(topic), before[topic], f"the copy of {topic}")
    node.link("resync", *replaced, "--yes")
    for topic in [*TOPICS, *replaced]:
        wait_until_equal(kafka, node, topic)
    check_moved(node)
    node.stop()


def check_moved(node):
    """The group continues, and the topics keep the limits of Kafka's file and of the retired config."""
    equal(committed(node, "billing", "v0"), (13, "a note"))
    producer, errors = node.producer(message_max_bytes=10_000_000), []
    for days in (1, 3):
        ahead_ms = int(time.time() + days * 86400) * 1000
        producer.produce("orders", os.urandom(2_000_000), partition=0, timestamp=ahead_ms, on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
    equal([error and error.name() for error in errors], [None, "INVALID_TIMESTAMP"])
