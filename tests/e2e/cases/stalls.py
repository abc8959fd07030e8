"""A background call stalls while producers send more than the node can hold, and other partitions go on (ADR 0123)."""

import contextlib
import os
import select
import subprocess
import time

from harness import http, links, wire
from harness.cluster import tolerant
from harness.context import OwnProcess, equal, eventually
from harness.hangs import stopped_threads
from harness.held_calls import held_calls
from harness.registry import breadth, case

# The tails may take 16 MiB. The thread `standby` goes on however long a case takes.
LIMITS = {"threads": 1, "memory": "128MiB"}
STORAGE = {"disk_timeout": "1h"}
REPLICATION = {"session_timeout_ms": 60_000, "replica_lag_max_ms": 300_000}
FLOOD_BYTES = 40 << 20


class Writer:
    """Sends the same batch to a topic, one at a time. Only `interval` writes a batch of these sizes once."""

    def __init__(self, stack, node, topic, value_bytes=30_000):
        self.connection = stack.enter_context(wire.Connection(node.port, timeout_s=60))
        self.topic, self.sent, self.is_waiting = topic, 0, False
        self.batch = wire.batch([os.urandom(value_bytes)], timestamp_ms=int(time.time() * 1000))
        self.body = wire.produce_body(topic, 0, self.batch, timeout_ms=240_000)

    def send_unless_waiting(self):
        if not self.is_waiting or select.select([self.connection.socket], [], [], 0)[0]:
            self.finish()
            self.connection.send_request(wire.PRODUCE, 3, self.body)
            self.sent, self.is_waiting = self.sent + 1, True

    def finish(self):
        if self.is_waiting:
            equal(wire.produce_error(self.connection.answer()), (0, self.sent - 1), f"the error and the offset for {self.topic}")
            self.is_waiting = False

    def write(self):
        self.send_unless_waiting()
        self.finish()

    def check_replica(self, node):
        eventually(tolerant(lambda: wire.fetch_from_replica(node.port, self.topic, 0, self.sent)[:2] == (0, self.sent)), f"{self.topic} has its end")
        offset, size = 0, len(self.batch)
        while offset < self.sent:
            error, _, read = wire.fetch_from_replica(node.port, self.topic, 0, offset)
            assert error == 0 and len(read) >= size, (error, offset)
            for at in range(0, len(read) - size + 1, size):
                assert (int.from_bytes(read[at : at + 8]), read[at + 16 : at + size]) == (offset, self.batch[16:]), f"offset {offset} differs"
                offset += 1


class SourceWriter(Writer):
    """Writes to a new topic of `source`, and waits for its mirror."""

    def __init__(self, stack, source, copy):
        super().__init__(stack, source.broker, source.topic())
        self.copy = copy

    def write(self):
        super().write()
        eventually(lambda: self.copied() == self.sent, f"the mirror of {self.topic} gets the batch")

    def copied(self):
        return links.list_offset(self.copy.broker, self.topic, 0, links.LATEST) or 0


def flood(stalled, others, held_bytes_max, flood_bytes=FLOOD_BYTES):
    """Writes to the others, and to the stalled topic as long as that takes records."""
    before = stalled.sent
    for count in range(flood_bytes // len(stalled.batch)):
        stalled.send_unless_waiting()
        for other in others:
            try:
                other.write()
            except TimeoutError, EOFError:
                raise AssertionError(f"batch {count} of another topic waits for the stalled call") from None
    assert (stalled.sent - before - 2) * len(stalled.batch) <= held_bytes_max, f"{stalled.sent - before} batches were taken"


@contextlib.contextmanager
def held_segment_write(cx, node, writer):
    """Holds the thread `upkeep` in its write of the writer's next batch."""
    with held_calls(node, "upkeep") as calls_until:
        writer.write()
        cx.end_with_case(OwnProcess(subprocess.Popen([os.environ["E2E_SERVER"], "compact", "-d", node.data_dir], stdout=subprocess.DEVNULL)))
        segment = segment_of(node)
        next(call for call in calls_until(lambda: False) if call == ("pwrite", segment))
        yield


def create_segment(node, writer):
    writer.write()
    subprocess.run([os.environ["E2E_SERVER"], "compact", "-d", node.data_dir], stdout=subprocess.DEVNULL, check=True)


def segment_of(node):
    """Returns the largest segment: only one topic has records."""
    return str(max((node.data_dir / "topics").glob("*/0/*.log"), key=lambda path: path.stat().st_size).resolve())


def check_after_kill(node, writers):
    for writer in writers:
        writer.finish()
    node.kill()
    node.start()
    for writer in writers:
        writer.check_replica(node)


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_stalled_segment_write_stops_only_its_partition(cx):
    node = cx.use(cx.new_broker("node", limits=LIMITS, storage=STORAGE).start())
    with contextlib.ExitStack() as stack:
        stalled, other = (Writer(stack, node, cx.topic()) for _ in range(2))
        create_segment(node, stalled)
        with held_segment_write(cx, node, stalled):
            flood(stalled, [other], 16 << 20)
        check_after_kill(node, [stalled, other])


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_stalled_sync_of_interval_stops_only_its_partition(cx):
    node = cx.use(cx.new_broker("node", limits=LIMITS, storage=STORAGE | {"checkpoint_distance": "8MiB"}).start())
    with contextlib.ExitStack() as stack:
        stalled, *others = (Writer(stack, node, cx.topic(configs={"chronik.sync": sync})) for sync in ("interval", "interval", "commit"))
        create_segment(node, stalled)
        segment = segment_of(node)
        with held_calls(node, "sync-timer") as calls_until:
            next(call for call in calls_until(stalled.send_unless_waiting) if call == ("fdatasync", segment))
            # A power cut would take all of these batches.
            flood(stalled, others, 8 << 20)
        check_after_kill(node, [stalled, *others])


@case(fresh=True, only_chronik=True, timeout_s=300)
def small_requests_behind_a_stalled_sync_stop_at_the_same_limit(cx):
    node = cx.use(cx.new_broker("node", limits=LIMITS, storage=STORAGE | {"checkpoint_distance": "4MiB"}).start())
    with contextlib.ExitStack() as stack:
        stalled, other = (Writer(stack, node, cx.topic(configs={"chronik.sync": "interval"}), 3_500) for _ in range(2))
        create_segment(node, stalled)
        segment = segment_of(node)
        with held_calls(node, "sync-timer") as calls_until:
            next(call for call in calls_until(stalled.send_unless_waiting) if call == ("fdatasync", segment))
            flood(stalled, [other], 4 << 20, flood_bytes=10 << 20)
        check_after_kill(node, [stalled, other])


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_stalled_allocation_of_the_next_log_file_stops_no_partition(cx):
    node = cx.use(cx.new_broker("node", limits=LIMITS, storage=STORAGE | {"wal_file_size": "4MiB"}).start())
    with contextlib.ExitStack() as stack:
        stalled, other = (Writer(stack, node, cx.topic()) for _ in range(2))
        create_segment(node, stalled)
        # Upkeep would prepare the files in time.
        with stopped_threads(node, "wal-file"), held_segment_write(cx, node, stalled):
            flood(stalled, [other], 16 << 20)
        check_after_kill(node, [stalled, other])


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_stalled_segment_write_of_a_mirror_stops_only_its_partition(cx):
    east, west = links.Site(cx, "east"), links.Site(cx, "west")
    west.broker.tables |= {"limits": LIMITS, "storage": STORAGE}
    links.start(east, west.link_to(east))
    with contextlib.ExitStack() as stack:
        stalled, other = (SourceWriter(stack, east, west) for _ in range(2))
        create_segment(west.broker, stalled)
        with held_segment_write(cx, west.broker, stalled):
            while stalled.sent * len(stalled.batch) < 24 << 20:
                Writer.write(stalled)
            eventually(lambda: stalled.copied() * len(stalled.batch) > 12 << 20, "the mirror fills the memory of the tails")
            for _ in range(20):
                other.write()
            assert stalled.copied() < stalled.sent
        for writer in (stalled, other):
            links.wait_until_equal(east, west, writer.topic)


@case(nodes=3, only_chronik=True, timeout_s=400)
def a_stalled_segment_write_of_a_follower_stops_only_its_partition(cx):
    cluster = cx.new_cluster(limits=LIMITS, replication=REPLICATION, storage=STORAGE).start()
    topics = [cx.topic(configs={"chronik.commit": "in-sync"}) for _ in range(4)]
    leaders = [cluster.leader(topic) for topic in topics]
    leader = max(leaders, key=leaders.count)
    follower = cluster.others(leader)[0]
    with contextlib.ExitStack() as stack:
        stalled, other, *_ = (Writer(stack, leader, topic) for topic, its in zip(topics, leaders, strict=True) if its is leader)
        for topic in topics:
            cluster.wait_in_sync(topic)
        create_segment(follower, stalled)
        with held_segment_write(cx, follower, stalled):
            flood(stalled, [other], 16 << 20)
        for writer in (stalled, other):
            writer.finish()
            writer.check_replica(follower)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_stall_that_lasts_is_reported_as_a_hang(cx):
    node = cx.use(cx.new_broker("node", limits=LIMITS, storage={"disk_timeout": "4s"}).start())
    with contextlib.ExitStack() as stack:
        writer = Writer(stack, node, cx.topic())
        with stopped_threads(node, "upkeep"):
            # A node that hangs closes the connection of the waiting request.
            with contextlib.suppress(EOFError):
                while True:
                    writer.write()
                    time.sleep(0.002)
            eventually(lambda: "upkeep" in http.get(node, "/livez")[-1], "/livez names the thread")
            equal(node.log_tail().count("so producers wait until it ends"), 1, "the warnings of the stall")
        writer.sent, writer.is_waiting = writer.sent - 1, False
        check_after_kill(node, [writer])
