"""Copies partition 0 of a topic in transactions of librdkafka, and aborts a third of them: copier.py BOOTSTRAP SOURCE TARGET.

Prints the number of records of each commit. Runs until it is killed.
"""

import os
import random
import sys
import threading
from contextlib import contextmanager

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from harness.offsets import committed_offsets

OFFSETS_TIMEOUT_S = 3


def main(bootstrap, source, target):
    common = {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": 500, "log_level": 2}
    producer = Producer({**common, "transactional.id": source})
    retried(producer.init_transactions)
    offsets = {"group.id": source, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer({**common, **offsets, "fetch.wait.max.ms": 50, "coordinator.query.interval.ms": 500})
    dice = random.Random(1)
    while True:
        # Continues at the offset that the coordinator has, so that a wrong one shows in the output.
        (stored,) = committed_offsets(consumer, [TopicPartition(source, 0)])
        consumer.assign([TopicPartition(source, 0, max(stored.offset, 0))])
        while copy(consumer, producer, target, commits=dice.randrange(3) > 0):
            pass
        retried(producer.abort_transaction)


def copy(consumer, producer, target, commits):
    """Returns false if the transaction has to be aborted."""
    messages = []
    while not messages:
        messages = [message for message in consumer.consume(5000, 0.05) if message.error() is None]
    producer.begin_transaction()
    try:
        for message in messages:
            producer.produce(target, message.value(), key=message.value())
        position = [TopicPartition(messages[-1].topic(), 0, messages[-1].offset() + 1)]
        with watchdog():
            retried(producer.send_offsets_to_transaction, position, consumer.consumer_group_metadata())
        producer.flush(60)
        if commits:
            retried(producer.commit_transaction)
            print(len(messages), flush=True)
    except KafkaException as error:
        if not error.args[0].txn_requires_abort():
            raise
        return False
    return commits


@contextmanager
def watchdog():
    """Restarts this program. librdkafka 2.16 can stall, beyond its timeouts, after a group coordinator was down."""

    def restart():
        print("the librdkafka copier restarts while it waits for the commit of offsets", file=sys.stderr, flush=True)
        os.execv(sys.executable, [sys.executable, *sys.argv])

    timer = threading.Timer(OFFSETS_TIMEOUT_S, restart)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()


def retried(call, *arguments):
    while True:
        try:
            return call(*arguments, 30)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


if __name__ == "__main__":
    main(*sys.argv[1:])
