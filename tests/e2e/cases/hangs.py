"""A thread of a node hangs, or an output for its log takes no lines. The node serves on, or gives way."""

import contextlib
import json
import os
import signal

from harness import commands, http, wire
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.disks import joined_values, write_to_each
from harness.hangs import UnreadPipe, stopped_threads
from harness.registry import breadth, case
from harness.service_manager import ServiceManager
from harness.status import wait_for_status

OWN = {"fresh": True, "only_chronik": True}
WITHIN_S = 120


def ready_codes(node, key="reasons"):
    return [one["code"] for one in json.loads(http.get(node, "/readyz")[-1]).get(key, [])]


def wait_for_reason(node, code, key="reasons"):
    eventually(tolerant(lambda: code in ready_codes(node, key)), f"/readyz of node {node.node_id} has {code}", timeout_s=WITHIN_S)


@case(**OWN)
def a_node_whose_log_is_not_read_serves_counts_and_stops(cx):
    node, pipe = cx.new_broker("node"), UnreadPipe(cx.directory / "pipe")
    os.environ["CHRONIK_LOG_LEVEL"] = "trace"
    cx.use(pipe.launch(node))
    topic = cx.topic(partitions=2)

    def dropped():
        # At this level, each request is a line with its client id.
        with wire.Connection(node.port) as connection:
            for _ in range(100):
                connection.send(wire.frame(wire.header(wire.API_VERSIONS, 0, 1, "c" * 10_000)))
                connection.response()
        return http.scrape(node)("chronik_logging_dropped_lines_total", log="node")

    count = eventually(dropped, "lines are dropped", timeout_s=WITHIN_S)
    write_to_each(cx, topic, range(2), b"a")
    equal(joined_values(cx, topic, 2), [b"a"] * 2)
    wait_for_reason(node, "LOG_BLOCKED", "warnings")
    told = eventually(lambda: pipe.read().partition("lines were dropped")[2].partition(" audit_lines")[0], "the log tells of the gap")
    assert int(told.rpartition("lines=")[2]) >= count, (count, told)
    pipe.fill()
    equal(node.stop(), 0)


@breadth
@case(**OWN)
def the_lines_that_wait_at_a_stop_reach_a_late_reader(cx):
    node, pipe, audit = cx.new_broker("node"), UnreadPipe(cx.directory / "pipe"), UnreadPipe(cx.directory / "audit")
    node.tables["audit"] = {"enabled": True, "file": str(audit.path)}
    cx.use(pipe.launch(node))
    topic = cx.topic(partitions=1)
    write_to_each(cx, topic, [0], b"a")
    node.ask_to_stop()
    eventually(lambda: pipe.read() and not node.running(), "the node stops", timeout_s=WITHIN_S)
    said = pipe.read()
    assert "SIGTERM: stopping" in said and " stopped\n" in said, said
    assert any('"action":"CreateTopic"' in line and topic in line for line in said.splitlines()), said
    equal((node.process.returncode, audit.read()), (0, ""))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=500)
def a_leader_gives_way_whichever_thread_hangs(cx):
    cluster = cx.new_cluster().start()
    topic, written = cx.topic(partitions=3), b""
    for name, find in (("reactor-0", cluster.metadata_leader), ("replication", lambda: cluster.leader(topic)), ("main", lambda: cluster.leader(topic))):
        cluster.wait_in_sync(topic)
        victim = find()
        other = cluster.others(victim)[0]
        with stopped_threads(victim, name):
            wait_for_reason(victim, "THREAD_HANGS")

            def has_given_way(victim=victim, other=other):
                return all(one.leader not in (-1, victim.node_id) for one in cluster.partitions(topic, other).values())

            eventually(tolerant(has_given_way), f"other nodes lead while {name} hangs", timeout_s=WITHIN_S)
            write_to_each(cx, topic, range(3), b"a")
            written += b"a"
            wait_for_status(cx, f"a thread of node {victim.node_id} has made no progress")
            assert name in http.get(victim, "/livez")[-1]
    cluster.wait_in_sync(topic)
    equal(joined_values(cx, topic, 3), [written] * 3)


@breadth
@case(**OWN, timeout_s=300)
def a_single_node_tells_of_writers_that_hang(cx):
    # Only a writer thread commits for a further disk.
    node = cx.new_broker("node", storage={"wal_file_size": "4MiB"})
    node.settings = node.settings | {"data_dirs": [str(node.directory / "second")]}
    cx.use(node.start())
    topic, producer = cx.topic(partitions=1), cx.producer(enable_idempotence=True)
    write_to_each(cx, topic, [0], b"a")
    with contextlib.ExitStack() as stopped:
        for name in ("commit", "segments", "upkeep", "sync-timer"):
            stopped.enter_context(stopped_threads(node, name))
        producer.produce(topic, b"b", partition=0)
        wait_for_reason(node, "THREAD_HANGS")
        assert "commit" in http.get(node, "/livez")[-1]
    equal(producer.flush(WITHIN_S), 0)
    eventually(lambda: not ready_codes(node), "the node is ready again", timeout_s=WITHIN_S)
    equal(joined_values(cx, topic, 1), [b"ab"])
    commands.run(cx, "cluster", "status")


@breadth
@case(**OWN, timeout_s=300)
def the_watchdog_hears_only_a_node_whose_threads_answer(cx):
    node, heard = cx.new_broker("node"), ServiceManager().heard
    node.start()
    eventually(lambda: b"WATCHDOG=1" in heard(), "the node reports to the watchdog")
    with stopped_threads(node, "reactor-0"):
        wait_for_reason(node, "THREAD_HANGS")
        heard()
        assert "reactor-0" in http.get(node, "/livez")[-1]
        equal(heard(), [])
    eventually(lambda: b"WATCHDOG=1" in heard(), "the node reports again")
    eventually(lambda: not ready_codes(node), "the node is ready again")
    with stopped_threads(node, "reactor-0"):
        wait_for_reason(node, "THREAD_HANGS")
        node.process.send_signal(signal.SIGTERM)
        eventually(lambda: "stopped without the threads" in node.log_tail(), "the stop does not wait for ever", timeout_s=WITHIN_S)
        # The tracer has to see the end of the thread before the process can be waited for.
        while os.waitpid(-1, 0x40000000)[0] != node.pid:
            pass
