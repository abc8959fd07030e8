"""Clients that keep working while nodes change: librdkafka and Java producers with acks=all, and a consumer group."""

import threading

from confluent_kafka import TopicPartition

from harness import checker
from harness.context import equal, eventually
from harness.flow import IDEMPOTENT, Flow, order, read_all, verdict
from harness.offsets import committed_offsets
from harness.outside import Java


class Load:
    """`start`, then `progress` after each change, and `finish` for the verdict."""

    def __init__(self, cx, partitions=6, per_second=1000):
        self.cx = cx
        self.partitions = partitions
        self.topics = [cx.topic(partitions, name=name) for name in ("load-librdkafka", "load-java")]
        self.flow = Flow(cx, self.topics[0], partitions, per_second=per_second, **IDEMPOTENT)
        self.java = Java(cx, self.topics[1])
        self.group = [Member(cx, self.topics) for _ in range(2)]

    def start(self):
        self.java.start()
        self.flow.start()
        for member in self.group:
            member.thread.start()
        eventually(lambda: all(member.seen for member in self.group), "both members of the group read", timeout_s=60)
        self.progress("at the start")
        return self

    def progress(self, when):
        """Waits until both producers and the group have got further."""
        acked, seen = len(self.java.acked()), self.seen_count()
        self.flow.progress(20, f"{when} records are acknowledged")
        eventually(lambda: len(self.java.acked()) > acked + 20, f"{when} Java's records are acknowledged", timeout_s=60)
        eventually(lambda: self.seen_count() > seen + 20, f"{when} the group reads", timeout_s=60)
        self.check_errors()

    def finish(self):
        """Checks that nothing was lost, doubled or reordered. Returns the number of acknowledged records."""
        sent, of_java = self.flow.finish(), self.java.finish()
        own, foreign = logs = [read_all(self.cx, topic, self.partitions) for topic in self.topics]
        verdict(checker.check(self.flow.acked, own, sent=sent) + order(own))
        verdict(checker.check(of_java, foreign) + self.java.order(foreign))
        equal((len(self.flow.acked), len(own), len(foreign)), (len(sent), len(sent), len(of_java)), "records")
        stored = {(topic, *record) for topic, log in zip(self.topics, logs, strict=True) for record in log}
        ends = {(topic, partition): offset + 1 for topic, partition, offset, _ in sorted(stored)}
        # Calls on one consumer exclude each other, so a polling member would starve a request for its offsets.
        self.inspector = self.cx.consumer("load")
        eventually(lambda: self.committed(ends) == ends, "the group has committed the ends of the logs", timeout_s=60)
        for member in self.group:
            member.finish()
        self.inspector.close()
        self.check_errors()
        seen = [record for member in self.group for record in member.seen]
        # A group delivers at least once: after a rebalance it repeats the records since its last commit.
        equal(sorted(set(seen) ^ stored)[:5], [], "records that only the group or only the log has")
        self.repeated = len(seen) - len(stored)
        return len(stored)

    def seen_count(self):
        return sum(len(member.seen) for member in self.group)

    def committed(self, places):
        found = committed_offsets(self.inspector, [TopicPartition(*place) for place in places])
        return {(place.topic, place.partition): place.offset for place in found}

    def check_errors(self):
        errors = self.flow.errors + [error for member in self.group for error in member.errors]
        equal(errors[:5], [], "errors that a client did not retry")


class Member:
    """One member of the group, on its own thread."""

    def __init__(self, cx, topics):
        settings = {"auto_commit_interval_ms": 200, "heartbeat_interval_ms": 500, "reconnect_backoff_max_ms": 500}
        self.consumer = cx.consumer("load", enable_auto_commit=True, **settings)
        self.consumer.subscribe(topics)
        self.seen, self.errors = [], []
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)

    def run(self):
        while not self.over.is_set():
            message = self.consumer.poll(0.1)
            if message is not None and message.error() is not None:
                self.errors.append(message.error())
            elif message is not None:
                self.seen.append((message.topic(), message.partition(), message.offset(), message.value()))

    def finish(self):
        self.over.set()
        self.thread.join(30)
        self.consumer.close()
