"""Transactions through librdkafka, and as single requests that no client would send."""

import struct
import time

from confluent_kafka import OFFSET_BEGINNING, IsolationLevel, KafkaError, TopicPartition
from confluent_kafka.admin import OffsetSpec

from harness import wire
from harness.context import eventually
from harness.placement import flexible
from harness.records import produce_all
from harness.wire import compact_string

INIT_PRODUCER_ID, ADD_PARTITIONS, END_TRANSACTION, WRITE_MARKERS = 22, 24, 26, 27
TRANSACTIONAL = 0x10
# The length of a compact array with one element.
ONE = b"\2"


def producer(cx, transactional_id=None, **settings):
    """Returns a librdkafka producer, which uses transaction version 1. Earlier producers with this id are fenced."""
    created = cx.producer(transactional_id=transactional_id or cx.name("id"), reconnect_backoff_max_ms=500, **settings)
    created.init_transactions(60)
    return created


def begin(writer, topic, *values):
    """Opens a transaction with acknowledged records in partition 0."""
    writer.begin_transaction()
    # Otherwise the client looks for a new topic only once a second.
    writer.list_topics(topic, 30)
    produce_all(writer, topic, [(None, value) for value in values], partition=0)


def read(cx, topic, partitions=1, isolation="read_committed", offset=OFFSET_BEGINNING):
    """Returns the values that a consumer gets now."""
    consumer = cx.consumer(isolation_level=isolation, enable_partition_eof=True, fetch_queue_backoff_ms=10)
    consumer.assign([TopicPartition(topic, index, offset) for index in range(partitions)])
    values, ended = [], set()

    def at_end():
        while (message := consumer.poll(0)) is not None:
            if message.error() is None:
                values.append(message.value())
            else:
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                ended.add(message.partition())
        return len(ended) == partitions

    eventually(at_end, f"{topic} is read to its end", timeout_s=90)
    consumer.close()
    return values


def shows(cx, topic, values):
    """Waits until a read_committed consumer gets exactly these values. Markers are written after the response to a commit."""
    eventually(lambda: read(cx, topic) == values, lambda: f"{topic} has {values}, and not {read(cx, topic)}")


def stable_offset(cx, topic):
    partition = TopicPartition(topic, 0)
    asked = cx.admin().list_offsets({partition: OffsetSpec.latest()}, isolation_level=IsolationLevel.READ_COMMITTED)
    return asked[partition].result(30).offset


def replica_view(node, topic):
    """Returns the last stable offset of partition 0 on this node, and the first offsets of its aborted transactions (Fetch v11)."""
    body = struct.pack(">iiiibiii", -1, 0, 0, 1 << 20, 1, 0, -1, 1) + wire.string(topic)
    body += struct.pack(">iiiqqii", 1, 0, -1, 0, -1, 1 << 20, 0) + wire.string("")
    with wire.Connection(node.port) as connection:
        answer = wire.Reader(connection.request(wire.FETCH, 11, body))
    answer.bytes(14)
    answer.string()
    *_, last_stable_offset, _ = struct.unpack(">iihqqq", answer.bytes(34))
    return last_stable_offset, answer.array(lambda: (answer.int64(), answer.int64())[1])


class RawProducer:
    """Sends the requests of a transactional producer for partition 0 to a single node. Methods return error codes."""

    def __init__(self, cx, topic):
        self.port, self.topic, self.name = cx.port, topic, cx.name("raw")
        # Waits until the coordinator is ready.
        producer(cx, self.name)
        answer = flexible(self.port, INIT_PRODUCER_ID, 2, compact_string(self.name) + struct.pack(">ib", 300_000, 0))
        _, error, self.id, self.epoch = struct.unpack(">ihqh", answer.bytes(16))
        assert error == 0, error

    def produce(self, *sequences, version=11, epoch=None, named=True):
        """Pipelines one request for each sequence."""
        identity = {"producer_id": self.id, "producer_epoch": self.epoch if epoch is None else epoch}
        with wire.Connection(self.port) as connection:
            for sequence in sequences:
                now_ms = int(time.time() * 1000)
                batch = wire.batch([b"%d" % sequence], base_sequence=sequence, attributes=TRANSACTIONAL, timestamp_ms=now_ms, **identity)
                body = (compact_string(self.name) if named else b"\0") + struct.pack(">hi", -1, 30_000) + self._partition()
                connection.send_request(wire.PRODUCE, version, b"\0" + body + wire.uvarint(len(batch) + 1) + batch + b"\0\0\0")
            return [self._error(wire.Reader(connection.response()[1]), 1) for _ in sequences]

    def add_partition(self):
        return self._error(flexible(self.port, ADD_PARTITIONS, 3, self._identity() + self._partition() + b"\0\0"), 4)

    def end(self, commit, version=3):
        return struct.unpack(">ih", flexible(self.port, END_TRANSACTION, version, self._identity() + bytes([commit, 0])).bytes(6))[1]

    def abort_marker(self, epoch, coordinator_epoch, transaction_version):
        body = ONE + struct.pack(">qhb", self.id, epoch, 0) + self._partition() + b"\0"
        return self._error(flexible(self.port, WRITE_MARKERS, 2, body + struct.pack(">ibh", coordinator_epoch, transaction_version, 0)), 9)

    def _identity(self):
        return compact_string(self.name) + struct.pack(">qh", self.id, self.epoch)

    def _partition(self):
        return ONE + compact_string(self.topic) + ONE + struct.pack(">i", 0)

    def _error(self, answer, bytes_before_topics):
        answer.bytes(bytes_before_topics + len(self._partition()))
        return answer.int16()
