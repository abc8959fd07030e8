"""`cluster recover`: a new cluster from the data directories that outlived a majority of the voters."""

import json
import os
import pty
import subprocess

from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewTopic
from harness import commands, released, wire
from harness.cluster import tolerant
from harness.commands import FAILED, NOT_FOUND, REFUSED
from harness.context import equal, eventually
from harness.flow import read_all
from harness.members import ElasticCluster, wipe
from harness.records import produce_all
from harness.registry import breadth, case

ACCEPT = "--accept-data-loss"


def recover(cx, nodes, *flags, code=0, says=""):
    directories = [word for node in nodes for word in ("--data-dir", node.data_dir)]
    ended = commands.run(cx, "cluster", "recover", *directories, *flags, code=code, bootstrap=False)
    assert says in " ".join((ended.out + ended.error).split()), ended
    return ended.out


def recover_on_terminal(node, typed):
    """Returns the exit code."""
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal) as screen:
        keys.write(typed)
        line = [os.environ["E2E_SERVER"], "cluster", "recover", "--data-dir", node.data_dir]
        return subprocess.run(line, stdin=screen, stderr=screen, stdout=subprocess.DEVNULL, timeout=60, check=False).returncode


def create(cx, topic, replicas, configs=None):
    cx.admin().create_topics([NewTopic(topic, 1, replica_assignment=[replicas], config=configs or {})])[topic].result(30)
    cx.cluster.wait_in_sync(topic)


def write(cx, topic, numbers):
    running = ",".join(node.bootstrap for node in cx.cluster.running())
    producer = cx.producer(enable_idempotence=True, bootstrap_servers=running)
    producer.list_topics(topic, timeout=30)
    produce_all(producer, topic, [(None, b"%d" % number) for number in numbers])


def read(cx, topic):
    return [int(value) for _, _, value in read_all(cx, topic, 1)]


def wait_for_in_sync(cluster, topic, ids, of):
    agrees = tolerant(lambda: sorted(cluster.partitions(topic, of)[0].in_sync) == ids)
    eventually(agrees, f"nodes {ids} are in sync for {topic}")


def assert_stops(node, says):
    eventually(lambda: not node.running(), f"node {node.node_id} stops")
    assert node.process.returncode == FAILED and says in node.log_tail(), node.log_tail()


@case({"chronik.commit": "in-sync"}, nodes=3, only_chronik=True)
def one_of_three_survives_and_the_old_majority_is_refused(cx):
    """The survivor is a follower. Only the in-sync commit promises that it has each acknowledged record."""
    cluster = ElasticCluster(cx).start()
    survivor, *lost = cluster.nodes
    create(cx, "orders", [2, 3, 1])
    write(cx, "orders", range(100))
    consumer = cx.consumer("billing")
    consumer.committed([TopicPartition("orders", 0)], timeout=30)
    cluster.wait_in_sync("__consumer_offsets")
    consumer.commit(offsets=[TopicPartition("orders", 0, 60)], asynchronous=False)
    consumer.close()
    recover(cx, [survivor], ACCEPT, code=REFUSED, says="is in use")
    survivor.kill()
    write(cx, "orders", range(1000, 1010))
    cluster.kill()
    # An operator first tries a restart, which leaves the mark of a pending registration.
    survivor.launch()
    eventually((survivor.data_dir / "metadata/registers").exists, "the node waits for a majority")
    survivor.kill()

    identity = (survivor.data_dir / "node.properties").read_text()
    recover(cx, lost, ACCEPT, code=REFUSED, says="2 of 3 voters")
    recover(cx, [survivor, cluster.machine(4)], ACCEPT, code=NOT_FOUND)
    recover(cx, [survivor], code=REFUSED, says=ACCEPT)
    recover(cx, [survivor], "--dry-run", ACCEPT, says="orders 0 1 100 0 yes leads")
    (survivor.data_dir / "metadata/torn").touch()
    recover(cx, [survivor], "--dry-run", says="orders 0 1 100 0 NO leads")
    equal(recover_on_terminal(survivor, b"y\n"), REFUSED, "another word")
    equal((survivor.data_dir / "node.properties").read_text(), identity)
    equal(recover_on_terminal(survivor, b"recover\n"), 0, "the word")
    for path in survivor.data_dir / "node.properties", survivor.data_dir / "metadata/vote":
        equal(path.with_name(f".{path.name}.copy").read_bytes(), path.read_bytes(), f"the copy of {path.name}")
    recover(cx, [survivor], ACCEPT, code=REFUSED, says="need no recovery")
    recover(cx, [survivor, lost[0]], ACCEPT, code=REFUSED, says="different clusters")

    # The old majority stays a cluster of its own. One old node alone stops.
    cluster.come_back(lost)
    survivor.start()
    eventually(lambda: all("two clusters run" in node.log_path.read_text() for node in lost), "the old nodes warn")
    equal(wire.quorum(survivor.port)[0], [1], "the voters of the recovered cluster")
    for node in lost:
        node.kill()
    lost[0].launch()
    assert_stops(lost[0], "the cluster was recovered without this data directory")
    for node in lost:
        wipe(node)
    cluster.come_back(lost)
    cluster.wait_for_voters([1, 2, 3])
    cluster.wait_in_sync("orders")
    cluster.wait_in_sync("__consumer_offsets")
    write(cx, "orders", range(100, 120))
    survivor.stop()
    equal(read(cx, "orders"), list(range(120)), "the records on the replacements")
    equal(cx.consumer("billing").committed([TopicPartition("orders", 0)], timeout=30)[0].offset, 60)


@breadth
@case({"min.insync.replicas": "1"}, nodes=5, only_chronik=True)
def the_best_copies_of_two_survivors_lead_after_an_interrupted_recovery(cx):
    cluster = ElasticCluster(cx).start()
    survivors, lost = cluster.nodes[:2], cluster.nodes[2:]
    stale, fresh = survivors
    create(cx, "unequal", [1, 2, 3], {"unclean.leader.election.enable": "true"})
    create(cx, "behind", [3, 1, 4], {"chronik.sync": "interval"})
    create(cx, "elsewhere", [3, 4, 5])
    create(cx, "deleted", [1, 2, 3])
    for topic in ("unequal", "behind", "deleted"):
        write(cx, topic, range(10))
    stale.kill()
    wait_for_in_sync(cluster, "behind", [3, 4], fresh)
    for topic in ("unequal", "behind"):
        write(cx, topic, range(10, 30))
    commands.run(cx, "topic", "delete", "deleted", "--yes", bootstrap=fresh.bootstrap)
    eventually(lambda: "topic deleted" in fresh.log_tail(), "node 2 knows of the deletion")
    cluster.kill()

    plan = json.loads(recover(cx, survivors, "--dry-run", "-o", "json"))
    equal((plan["metadata_node_id"], plan["lost_nodes"]), (2, [3, 4, 5]))
    found = {p["topic"]: (p["state"], [(c["node_id"], c["end_offset"]) for c in p["copies"]]) for p in plan["partitions"]}
    equal(found["unequal"], ("in_sync", [(2, 30), (1, 10)]))
    equal(found["behind"], ("not_in_sync", [(1, 10)]))
    equal(found["elsewhere"], ("no_copy", []))
    (unassigned,) = [log for log in plan["unassigned_logs"] if log["node_id"] == 1]
    equal((unassigned["topic"], unassigned["end_offset"]), ("deleted", 10))

    # A directory in the place of a temporary file makes each step fail between the two survivors.
    for temporary in ("metadata/recovers.tmp", "metadata/snapshot.tmp", "node.tmp"):
        (fresh.data_dir / temporary).mkdir()
        recover(cx, survivors, ACCEPT, code=FAILED, says="run the same command again")
        (fresh.data_dir / temporary).rmdir()
        stale.launch()
        assert_stops(stale, "recovery of this data directory was interrupted")
    recover(cx, [stale], ACCEPT, code=REFUSED, says="nodes [1, 2]")
    recover(cx, survivors, ACCEPT, says="Recovered")
    assert any((stale.data_dir / unassigned["path"]).iterdir()), "the unassigned log can still be copied"

    cluster.come_back(survivors)
    wait_for_in_sync(cluster, "unequal", [1, 2], stale)
    for node in lost:
        wipe(node)
    cluster.come_back(lost)
    cluster.wait_for_voters([1, 2, 3, 4, 5])
    for topic, kept in (("unequal", 30), ("behind", 10), ("elsewhere", 0)):
        cluster.wait_in_sync(topic)
        write(cx, topic, [99])
        equal(read(cx, topic), [*range(kept), 99], topic)


@breadth
@case(nodes=3, only_chronik=True)
def a_copied_directory_of_the_released_version_is_recovered_and_lost_nodes_are_dropped(cx):
    cluster = ElasticCluster(cx)
    for node in cluster.nodes:
        node.binary = released.program()
    cluster.start()
    create(cx, "orders", [2, 3, 1])
    write(cx, "orders", range(100))
    cluster.kill()
    survivor, elsewhere = cluster[1], cluster.machine(4)
    subprocess.run(["cp", "-a", survivor.data_dir, elsewhere.data_dir], check=True)
    recover(cx, [survivor, elsewhere], ACCEPT, code=REFUSED, says="two of them belong to node 1")
    recover(cx, [elsewhere], ACCEPT, says="chronik.version rises from 0")
    wipe(survivor)
    elsewhere.data_dir.rename(survivor.data_dir)
    survivor.binary = os.environ["E2E_SERVER"]
    survivor.start()
    cluster.command("remove-node", 2, "--fewer-copies", "--yes", "--no-wait")
    cluster.command("remove-node", 3, "--fewer-copies", "--yes")
    equal((cluster.assignment("orders"), wire.quorum(survivor.port)[0]), ({0: [1]}, [1]))
    write(cx, "orders", [100])
    equal(read(cx, "orders"), list(range(101)))
