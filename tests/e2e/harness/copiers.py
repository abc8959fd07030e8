"""An exactly-once chain: Kafka's TransactionalMessageCopier (transaction version 2), then a copier on librdkafka (version 1).

Both abort a third of their transactions. An error that ends a copier fails the case.
"""

import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

from harness import transactions
from harness.context import equal, eventually
from harness.process import Process
from harness.records import produce_all

COPIER = "org.apache.kafka.tools.TransactionalMessageCopier"
REFILL_RECORDS = 5000
OUTPUT_PARTITIONS = 3


class Chain:
    def __init__(self, cx):
        self.cx = cx
        self.topics = self.input, self.middle, self.output = cx.topic(), cx.topic(), cx.topic(OUTPUT_PARTITIONS)
        self.records = 0
        self.log_path = cx.directory / "copier.log"
        self._refill()
        self.second = cx.own(LibrdkafkaCopier(cx, self.middle, self.output))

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
        self.second.kill()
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


class LibrdkafkaCopier(Process):
    def __init__(self, cx, source, target):
        self.commits_path = cx.directory / "commits.log"
        command = [sys.executable, Path(__file__).parents[1] / "copier.py", cx.bootstrap, source, target]
        with open(self.commits_path, "w") as commits:
            self.process = subprocess.Popen(command, stdout=commits)

    def copied(self):
        assert self.running(), "the librdkafka copier has failed"
        return sum(map(int, self.commits_path.read_text().split()))
