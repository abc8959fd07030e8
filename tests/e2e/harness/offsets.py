"""Reads the committed offsets of a group while its coordinator may move."""

import time

from confluent_kafka import KafkaError, KafkaException

COORDINATOR_MOVES = {
    KafkaError.NOT_COORDINATOR,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError._WAIT_COORD,
    KafkaError._TRANSPORT,
    KafkaError._TIMED_OUT,
    KafkaError._TIMED_OUT_QUEUE,
}


def committed_offsets(consumer, partitions, timeout_s=60):
    """librdkafka 2.16 does not repeat an OffsetFetch that got NOT_COORDINATOR."""
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        try:
            found = consumer.committed(partitions, 10)
            if all(partition.error is None for partition in found):
                return found
        except KafkaException as error:
            if error.args[0].code() not in COORDINATOR_MOVES:
                raise
        time.sleep(0.1)
    raise TimeoutError(f"no coordinator gave the offsets of {partitions}")
