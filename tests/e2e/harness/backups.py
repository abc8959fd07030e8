"""Runs `chronik-server backup`, and reads what a restore has to bring back."""

import json
import os
import shutil
import subprocess
import zlib
from collections import namedtuple

from confluent_kafka import OFFSET_BEGINNING, KafkaError, KafkaException, TopicPartition

from harness import commands, wire
from harness.context import OwnProcess, equal, eventually
from harness.identities import write_private
from harness.offsets import COORDINATOR_MOVES, committed_offsets
from harness.records import produce_all

MIB = 1 << 20
# Long values are replaced by their checksum.
Record = namedtuple("Record", "partition offset key value timestamp headers")
UNFINISHED = "chronik.restore.unfinished"
LEADER_NOT_AVAILABLE = 5
OFFSET_NOT_AVAILABLE = 78


class Backups:
    def __init__(self, cx, store):
        self.cx, self.store, self.file = cx, store, cx.directory / "backup.toml"
        self.file.write_text("".join(f'tier.{name} = "{value}"\n' for name, value in store.table.items()))

    def run(self, command, *arguments, code=0, timeout_s=100, variables=None):
        return commands.run(self.cx, *self._arguments(command, arguments), code=code, bootstrap=False, timeout_s=timeout_s, variables=variables)

    def __call__(self, *arguments, code=0):
        """Returns the JSON of a command."""
        return json.loads(self.run(*arguments, "-o", "json", code=code).out)

    def start(self, command, *arguments, **streams):
        process = subprocess.Popen([os.environ["E2E_SERVER"], *self._arguments(command, arguments)], **streams)
        return self.cx.own(OwnProcess(process)).process

    def start_held(self, method, *arguments):
        """Starts a command, and returns when the S3 store holds back the transfer of its second chunk."""
        fault = self.store.fail("slow", methods=(method,), path="/backups/data/", after=1, passed=set(), delay_s=100)
        process = self.start(*arguments, "--parallel", "1")
        eventually(lambda: fault.hits, "the second chunk is on its way", timeout_s=60)
        return process

    def chunks(self):
        return [key for key in self.store.keys("backups/data/") if "#" not in key]

    def _arguments(self, command, arguments):
        brokers = ["-b", self.cx.bootstrap] if command in ("create", "restore") else []
        return ["backup", command, *arguments, "-c", self.file, *brokers]


def destroy(cx, nodes):
    """Kills the nodes and deletes their data."""
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data_dir)
    # It remembers the IDs and epochs of the old cluster.
    vars(cx).pop("_admin", None)


def fill(cx, topic, mib):
    """Writes random values to partition 0, in batches of a quarter of a MiB."""
    values = [(str(number), os.urandom(MIB // 4)) for number in range(4 * mib)]
    produce_all(cx.producer(batch_num_messages=1, enable_idempotence=True), topic, values, partition=0)


def records(cx, topic, partitions=1, offset=OFFSET_BEGINNING, **settings):
    """Returns the records that a consumer gets now, with read_committed unless `settings` say otherwise."""
    consumer = cx.consumer(enable_partition_eof=True, check_crcs=True, fetch_wait_max_ms=10, **settings)
    consumer.assign([TopicPartition(topic, index, offset) for index in range(partitions)])
    found, unfinished = [], set(range(partitions))
    while unfinished:
        message = consumer.poll(60)
        assert message is not None, f"{topic}: partitions {unfinished} do not reach their end"
        if error := message.error():
            assert error.code() == KafkaError._PARTITION_EOF, error
            unfinished.discard(message.partition())
            continue
        value = zlib.crc32(message.value()) if len(message) > 1000 else message.value()
        found.append(Record(message.partition(), message.offset(), message.key(), value, message.timestamp(), message.headers()))
    consumer.close()
    return sorted(found)


def commit(cx, group, topic, offset, metadata="", partition=0):
    consumer = cx.consumer(group)

    def attempt():
        try:
            return consumer.commit(offsets=[TopicPartition(topic, partition, offset, metadata)], asynchronous=False)
        except KafkaException as error:
            assert error.args[0].code() in COORDINATOR_MOVES, error
            return None

    eventually(attempt, f"{group} commits its offset", timeout_s=60)
    consumer.close()


def committed(cx, group, topic):
    consumer = cx.consumer(group)
    [found] = committed_offsets(consumer, [TopicPartition(topic, 0)])
    consumer.close()
    return found.offset, found.metadata or ""


def assert_closed(port, topic):
    equal(produce_raw(port, topic, wire.batch([b"intruder"])), LEADER_NOT_AVAILABLE)
    equal(wire.fetch_from_replica(port, topic, 0, 0)[0], OFFSET_NOT_AVAILABLE)


def run_as(cx, security, user, line, password=None, **options):
    settings = security.librdkafka(user) | ({"sasl.password": password} if password else {})
    lines = "".join(f"{name}={value}\n" for name, value in settings.items())
    properties = write_private(cx.directory / f"{user}.properties", lines.encode())
    store = ["--store", cx.directory / "store"] if line.startswith("backup") else []
    return commands.run(cx, *line.split(), *store, "--client-config", properties, bootstrap=False, **options)


def produce_raw(port, topic, raw):
    with wire.Connection(port) as connection:
        return wire.produce_error(connection.request(wire.PRODUCE, 3, wire.produce_body(topic, 0, raw)))[0]
