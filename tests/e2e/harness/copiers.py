"""An exactly-once chain: Kafka's TransactionalMessageCopier (transaction version 2), then a copier on librdkafka (version 1).

Both abort a third of their transactions. An error that ends a copier fails the case.
"""

import random
import re
import threading
from collections import Counter

from confluent_kafka import OFFSET_STORED, KafkaException, TopicPartition

from harness import transactions
from harness.context import equal, eventually
from harness.records import produce_all

COPIER = "org.apache.kafka.tools.TransactionalMessageCopier"
REFILL_RECORDS = 10_000
OUTPUT_PARTITIONS = 3


class Chain:
    def __init__(self, cx):
        self.cx = cx
        self.topics = self.input, self.middle, self.output = cx.topic(), cx.topic(), cx.topic(OUTPUT_PARTITIONS)
        self.records = 0
        self.log_path = cx.directory / "copier.log"
        self._refill()
        self.second = LibrdkafkaCopier(cx, self.middle, self.output)
        self.second.start()

    def progress(self, what):
        """Waits until records that the first copier has not committed yet have reached the output."""
        reports = re.findall(r'"remaining":(\d+)', self.log_path.read_text())
        wanted = self.records - (int(reports[-1]) if reports else REFILL_RECORDS) + 30

        def reached():
            if self._first_has_finished():
                self._refill()
            return self.second.copied() >= wanted

        eventually(reached, f"transactions are committed {what}", timeout_s=90)

    def finish(self):
        """Kills the first copier, lets a new one copy the rest, and compares the topics. Returns a summary."""
        if not self._first_has_finished():
            self.first.kill()
            # The copier reads its offsets before it fences its predecessor, and would wait for the timeout.
            transactions.producer(self.cx, self.input)
            self._start_first(transaction_records=1000)
        eventually(self._first_has_finished, "the input is copied", timeout_s=120)
        eventually(lambda: self.second.copied() >= self.records, "the second copier has caught up", timeout_s=120)
        self.second.stop()
        # This returns when the markers of the last transaction are written.
        transactions.producer(self.cx, self.middle)
        wanted = Counter(b"%d" % number for number in range(self.records))
        aborted = []
        for topic, partitions in [(self.middle, 1), (self.output, OUTPUT_PARTITIONS)]:
            found = Counter(transactions.read(self.cx, topic, partitions))
            equal((wanted - found, found - wanted), ({}, {}), f"lost and duplicated in {topic}")
            aborted.append(len(transactions.read(self.cx, topic, partitions, "read_uncommitted")) - self.records)
        assert aborted[1] > 0, "no transaction was aborted"
        return f"{self.records} records copied twice, none lost or duplicated; {aborted[0]} and {aborted[1]} aborted records"

    def _refill(self):
        pairs = ((None, b"%d" % number) for number in range(self.records, self.records + REFILL_RECORDS))
        produce_all(self.cx.producer(enable_idempotence=True, batch_num_messages=100), self.input, pairs)
        self.records += REFILL_RECORDS
        self._start_first(transaction_records=10)

    def _start_first(self, transaction_records):
        topics = ["--input-topic", self.input, "--input-partition", 0, "--output-topic", self.middle]
        names = ["--broker-list", self.cx.bootstrap, "--consumer-group", self.input, "--transactional-id", self.input]
        with open(self.log_path, "w") as log:
            self.first = self.cx.java_start(COPIER, *topics, *names, "--transaction-size", transaction_records, "--enable-random-aborts", stdout=log)

    def _first_has_finished(self):
        code = self.first.poll()
        assert not code, self.log_path.read_text()[-4000:]
        return code == 0


class LibrdkafkaCopier(threading.Thread):
    def __init__(self, cx, source, target):
        super().__init__(daemon=True)
        self.source, self.target = source, target
        self.consumer = cx.consumer(source, reconnect_backoff_max_ms=500, log_level=0)
        self.producer = transactions.producer(cx, source, log_level=0)
        self._copied = 0
        self._stopping = False

    def copied(self):
        assert self.is_alive(), "the librdkafka copier has failed"
        return self._copied

    def stop(self):
        self._stopping = True
        self.join()

    def run(self):
        dice = random.Random(1)
        self._rewind()
        while not self._stopping:
            messages = [message for message in self.consumer.consume(2000, 0.05) if message.error() is None]
            if messages and not self._copy(messages, commits=dice.randrange(3) > 0):
                retried(self.producer.abort_transaction)
                self._rewind()

    def _copy(self, messages, commits):
        """Returns false if the transaction has to be aborted."""
        self.producer.begin_transaction()
        try:
            for message in messages:
                self.producer.produce(self.target, message.value(), key=message.value())
            position = [TopicPartition(self.source, 0, messages[-1].offset() + 1)]
            retried(self.producer.send_offsets_to_transaction, position, self.consumer.consumer_group_metadata())
            self.producer.flush(60)
            if commits:
                retried(self.producer.commit_transaction)
                self._copied += len(messages)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            return False
        return commits

    def _rewind(self):
        """Continues at the offset that the coordinator has, so that a wrong one shows in the output."""
        self.consumer.assign([TopicPartition(self.source, 0, OFFSET_STORED)])


def retried(call, *arguments):
    while True:
        try:
            return call(*arguments, 30)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
