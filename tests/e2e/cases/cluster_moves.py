"""Partitions move between nodes, while records flow: by Kafka's own tool, and by a client that others wrote."""

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import commands, disk, placement, wire
from harness.context import equal, eventually
from harness.flow import IDEMPOTENT, Flow, order, read_all, verdict
from harness.load import bench
from harness.moves import PARTITIONS, two_copies, wait_for_replicas
from harness.probe import Probe
from harness.records import deliver
from harness.registry import breadth, case
from harness.topics import placed_topic
from kafka import KafkaAdminClient, TopicPartition
from kafka.errors import NoReassignmentInProgressError

REASSIGN = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"
CONFIGS = "org.apache.kafka.tools.ConfigCommand"
# Per partition: enough that a node can be killed on the way.
BULK_RECORDS, BULK_BYTES = 150_000, 400
# Bytes per second, at which the bulk takes six seconds on any machine.
BULK_THROTTLE = 20_000_000


@breadth
@case(nodes=3, only_chronik=True, timeout_s=600)
def partitions_move_under_load(cx):
    """From nodes 1 and 2 to 3 and 2, with node 3 killed on the way; then to 1 and 3. Whoever goes keeps nothing."""
    cluster = cx.cluster
    topic = two_copies(cx, [1, 2])
    topic_id = disk.topic_id(cx, topic)
    shape = ["--topic", topic, "--records", BULK_RECORDS * PARTITIONS, "--record-size", BULK_BYTES, "--batch", 200, "--warmup", "0ms"]
    bench(cluster[1].bootstrap, "produce", *shape, timeout_s=200)
    flow = Flow(cx, topic, PARTITIONS, per_second=1000, **IDEMPOTENT).start()
    flow.progress(100)

    with ThreadPoolExecutor(1) as beside:
        executed = beside.submit(tool, cx, topic, [3, 2], "--execute", "--throttle", BULK_THROTTLE)
        eventually(lambda: 3 in cluster.partitions(topic, cluster[1])[0].replicas, "the move has begun", timeout_s=60)
        cluster[3].kill()
        said = executed.result()
    assert "Successfully started partition reassignments" in said, said
    for partition in cluster.partitions(topic, cluster[1]).values():
        equal((list(partition.replicas), sorted(partition.in_sync)), ([3, 2, 1], [1, 2]), "killed on the way")
    flow.progress(100, "records are acknowledged without the new replica")
    cluster[3].start()
    wait_for_replicas(cluster, topic, [3, 2])
    said = tool(cx, topic, [3, 2], "--verify")
    equal(said.count("is completed"), PARTITIONS, said)
    flow.progress(100, "records are acknowledged by the new replicas")
    gone(cluster[1], topic, topic_id)

    # Node 1 is a replica again, and begins with nothing; another client asks for it.
    probe = Probe(cx.producer(**{**IDEMPOTENT, "linger_ms": 0}), topic, per_second=200).start()
    eventually(lambda: len(probe.acknowledged) > 100, "the probe is acknowledged")
    started = time.monotonic()
    admin = KafkaAdminClient(bootstrap_servers=cx.bootstrap)
    wanted = {TopicPartition(topic, partition): [1, 3] for partition in range(PARTITIONS)}
    equal(admin.alter_partition_reassignments(wanted), dict.fromkeys(wanted))
    wait_for_replicas(cluster, topic, [1, 3])
    ended = time.monotonic()
    print(f"the second move took {ended - started:.1f} s, the longest wait of a producer {probe.longest_wait_ms(started, ended):.0f} ms")
    equal(admin.list_partition_reassignments(), {})
    equal(admin.alter_partition_reassignments(dict.fromkeys(wanted)), dict.fromkeys(wanted, NoReassignmentInProgressError))
    admin.close()
    flow.progress(100, "records are acknowledged after the second move")
    gone(cluster[2], topic, topic_id)

    probe.finish()
    sent = flow.finish()
    equal(flow.errors, [], "errors of the producer")
    read = [entry for entry in read_all(cx, topic, PARTITIONS) if entry[2].startswith(b"p-")]
    equal(sorted(read), sorted(flow.acked), "records, each where it was acknowledged")
    equal({value for _, _, value in read}, sent)
    verdict(order(read))
    cluster.stop()
    for partition in range(PARTITIONS):
        logs = {node: disk.batches(cluster[node], topic, topic_id, partition) for node in (1, 3)}
        assert all(logs.values()), "both have records"
        equal(logs[1][-1][0], logs[3][-1][0], "where the replicas end")
        verdict(disk.compare(logs))


@case(nodes=3, only_chronik=True, timeout_s=300)
def a_move_is_called_off(cx):
    """It waits for a node that is down, and another client's tool calls it off."""
    cluster = cx.cluster
    topic = two_copies(cx, [1, 2])
    cluster[3].kill()
    # Not through librdkafka: it may pick the dead node, and wait for it until the timeout.
    eventually(lambda: all(len(wire.metadata(node.port).brokers) == 2 for node in cluster.running()), "node 3 is given up", timeout_s=60)
    admin = KafkaAdminClient(bootstrap_servers=cluster[1].bootstrap)
    wanted = {TopicPartition(topic, partition): [3, 1] for partition in range(PARTITIONS)}
    equal(admin.alter_partition_reassignments(wanted), dict.fromkeys(wanted))
    on_the_way = {"replicas": [3, 1, 2], "adding_replicas": [3], "removing_replicas": [2]}
    equal(admin.list_partition_reassignments(), dict.fromkeys(wanted, on_the_way))
    admin.close()
    _, document, _ = placement.status(cluster[1])
    equal((document["moving_partitions"], document["under_replicated_partitions"]), (PARTITIONS, 0))
    assert "MOVING_PARTITIONS" in [problem["code"] for problem in document["problems"]], document["problems"]
    said = tool(cx, topic, [3, 1], "--list")
    assert f"{topic}-0: replicas: 3,1,2. adding: 3. removing: 2." in said, said
    # Without `--preserve-throttles` the tool wants to speak to node 3, too.
    said = tool(cx, topic, [3, 1], "--cancel", "--preserve-throttles")
    assert "Successfully cancelled partition reassignments" in said, said
    assert "No partition reassignments found" in tool(cx, topic, [3, 1], "--list")
    equal({sorted_replicas(partition) for partition in cluster.partitions(topic).values()}, {(1, 2)})
    cluster[3].start()
    cluster.wait_in_sync(topic)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def a_move_is_throttled(cx):
    """`--throttle` bounds what the leader sends to the new replica, and nobody else; `--verify` takes it back."""
    cluster = cx.cluster
    topic = two_copies(cx, [1, 2])
    records, rate = 50_000, 5_000_000
    shape = ["--topic", topic, "--records", records, "--record-size", BULK_BYTES, "--batch", 200, "--warmup", "0ms"]
    bench(cluster[1].bootstrap, "produce", *shape, timeout_s=200)
    flow = Flow(cx, topic, PARTITIONS, per_second=1000, **IDEMPOTENT).start()
    flow.progress(100)
    started = time.monotonic()

    def has_begun():
        """The clock starts at the last request that finds no move: the next one may come late."""
        nonlocal started
        asked = time.monotonic()
        if 3 in cluster.partitions(topic, cluster[1])[0].replicas:
            return True
        started = asked
        return False

    with ThreadPoolExecutor(1) as beside:
        executed = beside.submit(tool, cx, topic, [1, 3], "--execute", "--throttle", rate)
        eventually(has_begun, "the move has begun", timeout_s=60)
        flow.progress(500, "records are acknowledged while the move is held back")
        wait_for_replicas(cluster, topic, [1, 3])
        took = time.monotonic() - started
        said = executed.result()
    assert "Successfully started partition reassignments" in said, said
    flow.finish()
    equal(flow.errors, [], "errors of the producer")
    least = records * BULK_BYTES / rate
    print(f"{records * BULK_BYTES >> 20} MiB took {took:.1f} s at {rate} bytes a second")
    assert least * 0.9 < took < least * 3, f"{took:.1f} s, and {least:.1f} s at that rate"
    assert "Clearing broker-level throttles" in tool(cx, topic, [1, 3], "--verify")
    at = ["--bootstrap-server", cluster[1].bootstrap]
    described = cx.java_tool(CONFIGS, *at, "--describe", "--entity-type", "brokers", "--entity-name", 1)
    assert "throttled" not in described, described


def tool(cx, topic, replicas, action, *more):
    """Kafka's `kafka-reassign-partitions.sh`, asked to have all partitions of the topic there."""
    arguments = ["--bootstrap-server", cx.cluster.running()[0].bootstrap, action, *more]
    if action != "--list":
        file = cx.directory / "reassignment.json"
        partitions = [{"topic": topic, "partition": partition, "replicas": replicas} for partition in range(PARTITIONS)]
        file.write_text(json.dumps({"version": 1, "partitions": partitions}))
        arguments += ["--reassignment-json-file", file]
    return cx.java_tool(REASSIGN, *arguments)


def gone(node, topic, topic_id):
    """Waits until nothing of the topic lies on the node's disk."""
    directory = disk.directory(node, topic, topic_id, 0).parent
    eventually(lambda: not directory.exists(), f"node {node.node_id} has deleted {directory}", timeout_s=60)


def sorted_replicas(partition):
    return tuple(sorted(partition.replicas))


@case(nodes=3, only_chronik=True)
def a_move_with_interval_ends_under_load(cx):
    topic, producer, has_moved = placed_topic(cx, [[1]], {"chronik.sync": "interval"}), cx.producer(linger_ms=0), threading.Event()

    def load():
        while not has_moved.is_set():
            deliver(producer, topic, value="a")

    with ThreadPoolExecutor() as pool:
        loaded = pool.submit(load)
        try:
            commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", 2)
        finally:
            has_moved.set()
        loaded.result()
    wait_for_replicas(cx.cluster, topic, [2])
