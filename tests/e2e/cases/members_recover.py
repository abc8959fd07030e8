"""`cluster recover`: a new cluster from the data directories that outlived a majority of the voters."""

import json
import os
import pty
import subprocess

from confluent_kafka import TopicPartition
from harness import commands, released, wire
from harness.cluster import tolerant
from harness.commands import FAILED, NOT_FOUND, REFUSED
from harness.context import equal, eventually
from harness.members import ElasticCluster, wipe
from harness.offsets import committed_offsets
from harness.recovery import ACCEPT_DATA_LOSS, read_numbers, recover, write_numbers
from harness.registry import breadth, case
from harness.topics import create_on


def recover_on_terminal(node, typed):
    """Returns the exit code."""
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal) as screen:
        keys.write(typed)
        line = [os.environ["E2E_SERVER"], "cluster", "recover", "--data-dir", node.data_dir]
        return subprocess.run(line, stdin=screen, stderr=screen, stdout=subprocess.DEVNULL, timeout=60, check=False).returncode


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
    create_on(cx, "orders", [2, 3, 1])
    write_numbers(cx, "orders", range(100))
    consumer = cx.consumer("billing")
    committed_offsets(consumer, [TopicPartition("orders", 0)], timeout_s=30)
    cluster.wait_in_sync("__consumer_offsets")
    consumer.commit(offsets=[TopicPartition("orders", 0, 60)], asynchronous=False)
    consumer.close()
    recover(cx, [survivor], ACCEPT_DATA_LOSS, code=REFUSED, says="is in use")
    survivor.kill()
    write_numbers(cx, "orders", range(1000, 1010))
    cluster.kill()
    # An operator first tries a restart, which leaves the mark of a pending registration.
    survivor.launch()
    eventually((survivor.data_dir / "metadata/registers").exists, "the node waits for a majority")
    survivor.kill()

    identity = (survivor.data_dir / "node.properties").read_text()
    recover(cx, lost, ACCEPT_DATA_LOSS, code=REFUSED, says="2 of 3 voters")
    recover(cx, [survivor, cluster.machine(4)], ACCEPT_DATA_LOSS, code=NOT_FOUND)
    recover(cx, [survivor], code=REFUSED, says=ACCEPT_DATA_LOSS)
    recover(cx, [survivor], "--dry-run", ACCEPT_DATA_LOSS, says="orders 0 1 100 0 yes leads")
    (survivor.data_dir / "metadata/torn").touch()
    recover(cx, [survivor], "--dry-run", says="orders 0 1 100 0 NO leads")
    equal(recover_on_terminal(survivor, b"y\n"), REFUSED, "another word")
    equal((survivor.data_dir / "node.properties").read_text(), identity)
    equal(recover_on_terminal(survivor, b"recover\n"), 0, "the word")
    for path in survivor.data_dir / "node.properties", survivor.data_dir / "metadata/vote":
        equal(path.with_name(f".{path.name}.copy").read_bytes(), path.read_bytes(), f"the copy of {path.name}")
    recover(cx, [survivor], ACCEPT_DATA_LOSS, code=REFUSED, says="need no recovery")
    recover(cx, [survivor, lost[0]], ACCEPT_DATA_LOSS, code=REFUSED, says="different clusters")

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
    write_numbers(cx, "orders", range(100, 120))
    survivor.stop()
    equal(read_numbers(cx, "orders"), list(range(120)), "the records on the replacements")
    equal(committed_offsets(cx.consumer("billing"), [TopicPartition("orders", 0)], timeout_s=30)[0].offset, 60)


@breadth
@case({"min.insync.replicas": "1"}, nodes=5, only_chronik=True)
def the_best_copies_of_two_survivors_lead_after_an_interrupted_recovery(cx):
    cluster = ElasticCluster(cx).start()
    survivors, lost = cluster.nodes[:2], cluster.nodes[2:]
    stale, fresh = survivors
    create_on(cx, "unequal", [1, 2, 3], {"unclean.leader.election.enable": "true"})
    create_on(cx, "behind", [3, 1, 4], {"chronik.sync": "interval"})
    create_on(cx, "elsewhere", [3, 4, 5])
    create_on(cx, "deleted", [1, 2, 3])
    for topic in ("unequal", "behind", "deleted"):
        write_numbers(cx, topic, range(10))
    stale.kill()
    wait_for_in_sync(cluster, "behind", [3, 4], fresh)
    for topic in ("unequal", "behind"):
        write_numbers(cx, topic, range(10, 30))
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
        recover(cx, survivors, ACCEPT_DATA_LOSS, code=FAILED, says="run the same command again")
        (fresh.data_dir / temporary).rmdir()
        stale.launch()
        assert_stops(stale, "recovery of this data directory was interrupted")
    recover(cx, [stale], ACCEPT_DATA_LOSS, code=REFUSED, says="nodes [1, 2]")
    recover(cx, survivors, ACCEPT_DATA_LOSS, says="Recovered")
    assert any((stale.data_dir / unassigned["path"]).iterdir()), "the unassigned log can still be copied"

    cluster.come_back(survivors)
    wait_for_in_sync(cluster, "unequal", [1, 2], stale)
    for node in lost:
        wipe(node)
    cluster.come_back(lost)
    cluster.wait_for_voters([1, 2, 3, 4, 5])
    for topic, kept in (("unequal", 30), ("behind", 10), ("elsewhere", 0)):
        cluster.wait_in_sync(topic)
        write_numbers(cx, topic, [99])
        equal(read_numbers(cx, topic), [*range(kept), 99], topic)


@breadth
@case(nodes=3, only_chronik=True)
def a_copied_directory_of_the_released_version_is_recovered_and_lost_nodes_are_dropped(cx):
    cluster = ElasticCluster(cx)
    for node in cluster.nodes:
        node.binary = released.program()
    cluster.start()
    create_on(cx, "orders", [2, 3, 1])
    write_numbers(cx, "orders", range(100))
    cluster.kill()
    survivor, elsewhere = cluster[1], cluster.machine(4)
    subprocess.run(["cp", "-a", survivor.data_dir, elsewhere.data_dir], check=True)
    recover(cx, [survivor, elsewhere], ACCEPT_DATA_LOSS, code=REFUSED, says="two of them belong to node 1")
    recover(cx, [elsewhere], ACCEPT_DATA_LOSS, says="chronik.version rises from 0")
    wipe(survivor)
    elsewhere.data_dir.rename(survivor.data_dir)
    survivor.binary = os.environ["E2E_SERVER"]
    survivor.start()
    cluster.command("remove-node", 2, "--fewer-copies", "--yes", "--no-wait")
    cluster.command("remove-node", 3, "--fewer-copies", "--yes")
    equal((cluster.assignment("orders"), wire.quorum(survivor.port)[0]), ({0: [1]}, [1]))
    write_numbers(cx, "orders", [100])
    equal(read_numbers(cx, "orders"), list(range(101)))
