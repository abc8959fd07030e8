"""The configuration files of a cluster whose members change."""

import os
import subprocess
import time

from confluent_kafka.admin import AdminClient, NewTopic
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.flow import read_all
from harness.members import ElasticCluster
from harness.registry import breadth, case


def check(node):
    """Runs `config check` on the file and the directory of a node. Returns its notes."""
    line = [os.environ["E2E_SERVER"], "config", "check", "-c", node.directory / "chronik.toml", "-d", node.data_dir]
    done = subprocess.run(line, check=False, capture_output=True, text=True, timeout=60)
    equal(done.returncode, 0, done.stderr)
    return done.stderr


def is_healthy(node):
    """Runs `cluster status` with the file of a node."""
    line = [os.environ["E2E_SERVER"], "cluster", "status", "-c", node.directory / "chronik.toml"]
    return subprocess.run(line, check=False, timeout=60).returncode == 0


def produce(cx, topic, count, size):
    producer = cx.producer(enable_idempotence=True, batch_size=16_000)
    for _ in range(count):
        producer.produce(topic, b"." * size)
    equal(producer.flush(60), 0, "records without an answer")


@case(nodes=3, only_chronik=True)
def nodes_without_node_id_find_their_entries(cx):
    cluster = ElasticCluster(cx)
    for node in cluster.nodes:
        node.prepare()
        file = node.directory / "chronik.toml"
        file.write_text(file.read_text().replace(f"node_id = {node.node_id}\n", ""))
    for reason in ("its address", "the data directory"):
        cluster.come_back()
        cluster.wait_for_nodes()
        cluster.kill()
        for node in cluster.nodes:
            assert f"this is node {node.node_id}: {reason}" in node.log_path.read_text(), node.log_tail()


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240)
def a_shrunk_cluster_starts_with_its_old_list_and_with_a_new_one(cx):
    cluster = ElasticCluster(cx).start()
    first, topic = cluster[1], cx.topic()
    produce(cx, topic, 10, 1)
    equal(check(first), "", "notes while the list is right")
    for remaining in ([1, 2], [1]):
        cluster.remove(cluster.nodes[-1], "--fewer-copies")
        note = f"note: [[peers]] lists nodes {[*remaining, len(remaining) + 1]}, and the cluster has nodes {remaining}."
        eventually(lambda note=note: check(first).count(note) == 1, note)
        eventually(lambda: is_healthy(first), "the removed peer does not count as missing")
        for listed in (first.nodes, list(cluster.nodes)):
            cluster.kill()
            for node in cluster.nodes:
                node.nodes = listed
            equal(check(first), "", "notes while no node answers")
            cluster.start()
            cluster.wait_in_sync(topic)
            equal(len(read_all(cx, topic, 1)), 10, "records")
        # The files still ask for three copies. An older client may still take the removed node for the controller.
        name, admin = cx.name(), AdminClient({"bootstrap.servers": cluster.bootstrap})
        admin.create_topics([NewTopic(name, 1, -1)])[name].result(60)
        assignment = eventually(tolerant(lambda name=name: cluster.assignment(name)), "the topic is known")
        equal(sorted(assignment[0]), remaining, "the replicas of a topic with the default factor")
    # The printed file has to be valid, although it lists fewer nodes than `replication_factor` of node 1.
    cluster.add(4)


@breadth
@case(nodes=2, only_chronik=True)
def moves_keep_to_the_configured_throttle(cx):
    cluster = ElasticCluster(cx, replication={"move_throttle": "1MiB"}).start()
    cx.admin().create_topics([NewTopic("moved", 1, 1)])["moved"].result(60)
    produce(cx, "moved", 800, 10_000)
    begun = time.monotonic()
    cluster.command("rebalance", "--copies", 2)
    cluster.wait_until_even("moved", copies=2)
    seconds = time.monotonic() - begun
    assert seconds > 4, f"8 MB were copied in {seconds:.1f} s"
