"""The batches that a client has pipelined behind a refused one are to be sent again, and are not out of order."""

import struct
import time

from confluent_kafka import KafkaError
from harness import wire
from harness.context import equal, eventually
from harness.flow import read_all
from harness.registry import case
from harness.topics import placed_topic

PRODUCER_ID = 1_000_000


@case(nodes=3, only_chronik=True)
def a_batch_behind_a_refused_one_gets_its_error_once(cx):
    topic = placed_topic(cx, [[1, 2]], {"min.insync.replicas": "2"})
    leader = cx.cluster.leader(topic)
    follower = cx.cluster[3 - leader.node_id]
    with wire.Connection(leader.port) as connection:

        def produce(sequence):
            batch = wire.batch([b"%d" % sequence], base_sequence=sequence, producer_id=PRODUCER_ID, producer_epoch=0, timestamp_ms=int(time.time() * 1000))
            partitions = struct.pack(">i", 1) + wire.string(topic) + struct.pack(">iii", 1, 0, len(batch)) + batch
            answer = wire.Reader(connection.request(wire.PRODUCE, 3, struct.pack(">hhi", -1, -1, 30_000) + partitions))
            answer.int32(), answer.string(), answer.int32(), answer.int32()
            return answer.int16()

        equal(produce(0), 0)
        follower.stop()
        eventually(lambda: len(cx.cluster.partitions(topic, leader)[0].in_sync) == 1, "the follower leaves the in-sync set")
        equal(produce(1), KafkaError.NOT_ENOUGH_REPLICAS)
        follower.start()
        cx.cluster.wait_in_sync(topic)
        equal([produce(2), produce(3)], [KafkaError.NOT_ENOUGH_REPLICAS] * 2)
        equal(produce(2), KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER, "the client has given up the first batch")
        equal([produce(sequence) for sequence in (1, 2, 3)], [0] * 3)
    equal([value for _, _, value in read_all(cx, topic, 1)], [b"0", b"1", b"2", b"3"])
