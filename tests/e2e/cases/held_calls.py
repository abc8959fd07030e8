"""A file call of background work takes as long as the case likes, and the node serves on (ADR 0095)."""

import os
import select
import subprocess
import time

from confluent_kafka import TopicPartition
from harness import commands, wire
from harness.context import OwnProcess, equal, eventually
from harness.held_calls import held_calls
from harness.registry import case

SEGMENT_MS = 60_000


def produce(connection, topic, timestamp_ms):
    batch = wire.batch([b"value"], timestamp_ms=timestamp_ms)
    error, offset = wire.produce_error(connection.request(wire.PRODUCE, 3, wire.produce_body(topic, 0, batch)))
    equal(error, 0, f"the error of a produce request to {topic}")
    return offset


def produce_and_fetch(connection, topic, end, timestamp_ms):
    """Returns the new end of the log."""
    equal(produce(connection, topic, timestamp_ms), end, "the offset of a record")
    assert b"value" in connection.request(wire.FETCH, 4, wire.fetch_body(topic, 0, end))
    return end + 1


@case(fresh=True, only_chronik=True, timeout_s=300)
def no_request_waits_for_a_file_call_of_upkeep(cx):
    # All connections share one reactor, so a request that waits for a lock stops them all.
    node = cx.use(cx.new_broker("node", limits={"threads": 1}).start())
    rolled, other = cx.topic(configs={"segment.ms": SEGMENT_MS}), cx.topic()
    began_ms = int(time.time() * 1000) - 10 * SEGMENT_MS
    with wire.Connection(node.port) as connection:
        for segment in range(3):
            produce(connection, rolled, began_ms + 2 * segment * SEGMENT_MS)
    commands.run(cx, "compact", "-d", node.data_dir, bootstrap=False)
    node.stop()
    node.start()
    cx.wait_for_topic(rolled, 1)

    # The next checkpoint removes a segment and rolls one log, and creates the first segment of the other.
    seen, last_ms = [], began_ms + 6 * SEGMENT_MS
    with wire.Connection(node.port, timeout_s=60) as connection, held_calls(node, "upkeep") as calls_until:
        for deleted in cx.admin().delete_records([TopicPartition(rolled, 0, 1)]).values():
            deleted.result()
        ends = {topic: produce(connection, topic, last_ms) + 1 for topic in (rolled, other)}
        compact = subprocess.Popen([os.environ["E2E_SERVER"], "compact", "-d", node.data_dir], stdout=subprocess.DEVNULL)
        cx.end_with_case(OwnProcess(compact))
        for call, path in calls_until(lambda: compact.poll() is not None):
            # Such a call is a commit, for which all producers wait.
            if path.endswith(".wal"):
                continue
            seen.append(call)
            try:
                ends = {topic: produce_and_fetch(connection, topic, end, last_ms) for topic, end in ends.items()}
            except TimeoutError, EOFError:
                raise AssertionError(f"a request waits for the call {call} on {path}") from None
    equal(compact.returncode, 0, "the exit code of compact")
    assert {"mkdir", "open", "ftruncate", "pwrite", "fdatasync", "fsync", "unlink"} <= set(seen), seen
    print(f"{len(seen)} calls were held")

    node.kill()
    node.start()
    for topic, end in ends.items():
        cx.wait_for_topic(topic, 1)
        equal(wire.fetch_from_replica(node.port, topic, 0, 1)[:2], (0, end), f"the error and the end of {topic}")


@case(fresh=True, only_chronik=True, timeout_s=300)
def no_large_batch_waits_for_a_checkpoint(cx):
    node = cx.use(cx.new_broker("node", limits={"threads": 1}).start())
    with wire.Connection(node.port, timeout_s=60) as connection:
        streams = Streams(node, connection, [cx.topic(), cx.topic()])
        with held_calls(node, "upkeep") as calls_until:
            # The checkpoint has to write this record under the lock of the segments.
            streams.send(streams.small)
            compact = subprocess.Popen([os.environ["E2E_SERVER"], "compact", "-d", node.data_dir], stdout=subprocess.DEVNULL)
            cx.end_with_case(OwnProcess(compact))
            seen = streams.send_during(calls_until(lambda: compact.poll() is not None))
    equal(compact.returncode, 0, "the exit code of compact")
    assert {"statx", "pwrite", "fdatasync"} <= set(seen), seen
    streams.check_after_kill(cx)


@case(fresh=True, only_chronik=True, timeout_s=300)
def no_large_batch_waits_for_the_sync_timer(cx):
    node = cx.use(cx.new_broker("node", limits={"threads": 1}).start())
    with wire.Connection(node.port, timeout_s=60) as connection:
        unsynced = cx.topic(configs={"chronik.sync": "interval"})
        synced, admin = cx.topic(), cx.admin()
        streams = Streams(node, connection, [synced, unsynced])

        def delete_records():
            for deleted in admin.delete_records([TopicPartition(synced, 0, streams.ends[synced] - 1)]).values():
                deleted.result(timeout=30)

        def is_done():
            streams.keep_busy(unsynced)
            return streams.seen.count("fdatasync") >= 2

        with held_calls(node, "sync-timer") as calls_until:
            seen = streams.send_during(calls_until(is_done), then=delete_records)
        streams.finish()
    print(f"{len(seen)} calls were held")
    streams.check_after_kill(cx)


@case(fresh=True, only_chronik=True, timeout_s=300)
def no_topic_waits_for_the_sync_before_a_deletion(cx):
    """The deleted replica falls behind the metadata alone (ADR 0119)."""
    node = cx.use(cx.new_broker("node", limits={"threads": 1}).start())
    with wire.Connection(node.port, timeout_s=60) as connection:
        deleted, admin = cx.topic(configs={"chronik.sync": "interval"}), cx.admin()
        streams, ends, now_ms = Streams(node, connection, [deleted]), {}, int(time.time() * 1000)
        (segment,) = (node.data_dir / "topics").glob("*/0/*.log")

        def is_done():
            streams.keep_busy(deleted)
            return False

        with held_calls(node, "sync-timer") as calls_until:
            next(call for call in calls_until(is_done) if call == ("fdatasync", str(segment.resolve())))
            streams.send(streams.large)
            try:
                admin.delete_topics([deleted])[deleted].result(30)
            except TimeoutError:
                raise AssertionError("the deletion waits for the sync of the topic's large batches") from None
            for topic in (cx.topic(), cx.topic(name=deleted)):
                ends[topic] = produce_and_fetch(connection, topic, 0, now_ms)
            assert segment.exists(), "the log was deleted before its large batches were durable"
        eventually(lambda: not segment.exists(), "the files of the deleted topic are removed")
    streams.ends = ends
    streams.check_after_kill(cx)


class Streams:
    """Topics whose large batches are written once, to their segments."""

    def __init__(self, node, connection, topics):
        self.node, self.connection, self.ends, self.seen, self.unanswered = node, connection, {}, [], None
        now_ms = int(time.time() * 1000)
        self.small, self.large = (wire.batch([value], timestamp_ms=now_ms) for value in (b"value", bytes(270_000)))
        for topic in topics:
            self.ends[topic] = 0
            self.begin(topic, self.large)
            eventually(self.have_space, "the segments have reserved space")
            self.begin(topic, self.large)
        self.finish()

    def have_space(self):
        files = [path.stat() for path in (self.node.data_dir / "topics").glob("*/0/*.log")]
        return sum(file.st_blocks * 512 > file.st_size + len(self.large) for file in files) == len(self.ends)

    def begin(self, topic, batch):
        self.finish()
        self.connection.send_request(wire.PRODUCE, 3, wire.produce_body(topic, 0, batch))
        self.unanswered, self.sent_at = topic, time.monotonic()

    def keep_busy(self, topic):
        """Sends a large batch after a quiet time. It waits for no answer, because the held thread may be within a commit."""
        is_answered = not self.unanswered or select.select([self.connection.socket], [], [], 0)[0]
        if is_answered and time.monotonic() > self.sent_at + 0.5:
            self.begin(topic, self.large)

    def finish(self):
        if topic := self.unanswered:
            equal(wire.produce_error(self.connection.answer()), (0, self.ends[topic]), f"the error and the offset for {topic}")
            self.ends[topic] += 1
            self.unanswered = None

    def send(self, batch):
        for topic in self.ends:
            self.begin(topic, batch)
        self.finish()

    def send_during(self, calls, then=lambda: None):
        """Returns the names of the calls during which a small and a large batch for each topic were acknowledged."""
        for call, path in calls:
            # Commits are not background work. The zeros of a spare file take so many calls that the batches would fill the memory.
            if path.endswith((".wal", ".spare")):
                continue
            try:
                self.send(self.large)
                self.send(self.small)
                then()
            except TimeoutError, EOFError:
                raise AssertionError(f"a request waits for the call {call} on {path}") from None
            self.seen.append(call)
        return self.seen

    def check_after_kill(self, cx):
        self.node.kill()
        self.node.start()
        for topic, end in self.ends.items():
            cx.wait_for_topic(topic, 1)
            equal(wire.fetch_from_replica(self.node.port, topic, 0, end - 1)[:2], (0, end), f"the error and the end of {topic}")
