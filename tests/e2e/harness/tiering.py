"""A tiered topic of one partition, and the records that it must have."""

import random
import struct

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from harness import commands, disk, http, transactions, wire
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.placement import flexible, status

SETTINGS = {"log.retention.check.interval.ms": "100"}
CONFIGS = {
    "remote.storage.enable": "true",
    "segment.bytes": str(1 << 20),
    "local.retention.bytes": "1",
    "retention.ms": "-1",
}
LATEST, EARLIEST, NEWEST, EARLIEST_LOCAL, LATEST_TIERED, PENDING_UPLOAD = range(-1, -7, -1)
OUT_OF_RANGE, STORAGE_ERROR = 1, 56
LIST_OFFSETS = 2
FIRST_MS, VALUE_BYTES = 1_700_000_000_000, 10_000
# A segment has at most so many records.
SEGMENT = 105


def value(offset):
    return random.Random(offset).randbytes(VALUE_BYTES)


def single_node(cx, store):
    node = cx.use(cx.new_broker("node"))
    store.attach(node)
    return node.start()


def seal(cx, node):
    """Moves records to their segments now."""
    commands.run(cx, "compact", "-d", node.data_dir, bootstrap=False)


def problem(node, code):
    """Returns the title of a problem that `cluster status` reports."""
    problems = (status(node)[1] or {}).get("problems", [])
    return next((found["title"] for found in problems if found["code"] == code), "")


def metric(node, name, **labels):
    return http.scrape(node)(f"chronik_tier_{name}", **labels)


def object_with(store, offset):
    [key] = [key for key in store.keys("tiered/") if key.endswith(".part") and value(offset) in store.read(key)]
    return key


def let_collect(node):
    """Waits for more sweeps than fit into the watch of a start."""

    def listings():
        return http.scrape(node)("chronik_store_requests_total", type="list")

    wanted = listings() + 10
    eventually(lambda: listings() >= wanted, "the collector lists the store", timeout_s=90)


class TieredTopic:
    """The record at an offset has `value(offset)` and the timestamp `FIRST_MS + offset`."""

    def __init__(self, cx, store, configs=None, replicas=None):
        self.cx, self.store, self.name, self.end = cx, store, cx.name(), 0
        placement = {"replica_assignment": [replicas]} if replicas else {}
        configs = {name: text for name, text in (CONFIGS | (configs or {})).items() if text is not None}
        topic = NewTopic(self.name, 1, config=configs, **placement)
        cx.admin().create_topics([topic])[self.name].result(30)
        if cx.nodes > 1:
            cx.cluster.wait_in_sync(self.name)
        self.id = disk.in_hexadecimal(disk.topic_id(cx, self.name))

    def nodes(self):
        return self.cx.cluster.running() if self.cx.nodes > 1 else [self.cx.broker]

    def leader(self):
        if self.cx.nodes == 1:
            return self.cx.broker
        return eventually(lambda: (node := self.cx.cluster.leader(self.name)).running() and node, "the leader runs")

    def write(self, count):
        errors = []
        servers = ",".join(node.bootstrap for node in self.nodes())
        producer = self.cx.producer(bootstrap_servers=servers, batch_num_messages=10, enable_idempotence=True)
        producer.list_topics(self.name, 30)
        for offset in range(self.end, self.end + count):
            record = {"timestamp": FIRST_MS + offset, "on_delivery": lambda error, _: errors.append(error)}
            producer.produce(self.name, value(offset), partition=0, **record)
        producer.flush(60)
        equal(errors, [None] * count)
        self.end += count
        self.seal()

    def seal(self):
        for node in self.nodes():
            seal(self.cx, node)

    def fill(self, count):
        self.write(count)
        self.until_tiered()

    def until_tiered(self):
        """Waits until the leader's disk has only the active segment."""
        self.until(EARLIEST_LOCAL, lambda offset: offset >= self.end - SEGMENT)

        def files():
            return list((self.leader().data_dir / "topics" / self.id / "0").glob("*.log"))

        eventually(lambda: len(files()) <= 1, "the uploaded files are deleted")

    def until(self, timestamp, holds, timeout_s=30):
        eventually(lambda: holds(self.offset(timestamp)), lambda: f"offset {timestamp} moves from {self.offset(timestamp)}", timeout_s)

    def lookup(self, timestamp):
        """Returns error, timestamp, offset and leader epoch (ListOffsets v11)."""
        partition = struct.pack(">iiq", 0, -1, timestamp) + b"\0"
        body = struct.pack(">ib", -1, 0) + b"\2" + wire.compact_string(self.name) + b"\2" + partition + b"\0"
        answer = flexible(self.leader().port, LIST_OFFSETS, 11, body + struct.pack(">ib", 30_000, 0), timeout_s=60)
        answer.bytes(5 + len(wire.compact_string(self.name)) + 5)
        return struct.unpack(">hqqi", answer.bytes(22))

    def offset(self, timestamp):
        return eventually(tolerant(lambda: (found := self.lookup(timestamp))[0] == 0 and found), "the leader answers")[2]

    def fetch(self, offset, node=None):
        """Returns the error and the batches of a replica, once it has one or the other."""

        def fetched():
            error, _, batches = wire.fetch_from_replica((node or self.leader()).port, self.name, 0, offset, 1 << 20)
            return (error or batches) and (error, batches)

        return eventually(fetched, f"a fetch of offset {offset} has a result")

    def until_readable(self, offset, node=None):
        eventually(lambda: value(offset) in self.fetch(offset, node)[1], f"offset {offset} can be read")

    def check(self, start=0):
        """Reads the whole topic with librdkafka."""
        values = transactions.read(self.cx, self.name)
        equal(len(values), self.end - start, "the number of records")
        equal([at for at, found in enumerate(values, start) if found != value(at)], [], "the offsets of wrong records")

    def alter(self, configs, broker=None):
        entries = [ConfigEntry(*pair, incremental_operation=AlterConfigOpType.SET) for pair in configs.items()]
        owner = ("broker", str(broker.node_id)) if broker else ("topic", self.name)
        resource = ConfigResource(*owner, incremental_configs=entries)
        self.cx.admin().incremental_alter_configs([resource])[resource].result(30)

    def delete_before(self, offset):
        (deleted,) = self.cx.admin().delete_records([TopicPartition(self.name, 0, offset)]).values()
        equal(deleted.result(30).low_watermark, offset)

    def delete(self):
        self.cx.admin().delete_topics([self.name])[self.name].result(30)

    def keys(self):
        return [key for key in self.store.keys("tiered/") if self.id in key]

    def until_no_garbage(self):
        def counts():
            return len({key.rsplit("/", 1)[0] for key in self.keys()}), metric(self.leader(), "segments")

        eventually(lambda: len(set(counts())) == 1, lambda: f"the store has as many segments as the metadata: {counts()}")

    def until_gone(self):
        eventually(lambda: not self.keys(), lambda: f"these objects are deleted: {self.keys()}")
