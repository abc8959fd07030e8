"""A node's disk hangs: it says nothing, and the node lives on beside it. The others lead in its place, and it comes back when the disk
answers again."""

import os
import shutil
import time

from confluent_kafka.admin import NewTopic
from harness import commands, frozen, wire
from harness.context import equal, eventually
from harness.damage import HANGS, fill_disk
from harness.flow import read_all
from harness.registry import breadth, case
from harness.stage import with_flow

WHOLE = bool(os.environ.get("E2E_WHOLE"))
# From the moment at which the disk hangs until every partition takes records again. Asked for where the machine has nothing else to do.
WITHIN_S = 5.0
BACK = "the disk answers again"


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def writes_go_on_when_a_disk_hangs(cx):
    """First that of a node which leads a partition, then that of the node which leads the metadata; in the long form several times."""
    if not frozen.available():
        return print("skipped: a disk can be frozen only by root, where there are loop devices")
    cluster = cx.new_cluster(hanging_disk=True).start()
    kept = only_copy(cx)

    def hangs(stage, victim, what):
        offset = victim.log_path.stat().st_size
        victim.disk.freeze()
        took_s = stage.flow.progress(100, f"with the disk of node {victim.node_id} frozen ({what}) records are acknowledged")
        stage.without(victim)
        said = victim.log_path.read_text(errors="replace")[offset:]
        assert HANGS in said, said
        other = cluster.others(victim)[0]
        if kept["leader"] is victim:
            equal(cluster.partitions(kept["topic"], other)[0].leader, victim.node_id, "who leads what no other node has")
        victim.disk.thaw()
        cluster.wait_in_sync(stage.topic)
        cluster.wait_in_sync(kept["topic"])
        assert BACK in victim.log_path.read_text(errors="replace")[offset:]
        print(f"node {victim.node_id} ({what}): every partition took records again after {took_s:.2f} s")
        assert took_s <= WITHIN_S or not WHOLE, f"{took_s:.2f} s"

    def each(stage):
        for _ in range(3 if WHOLE else 1):
            hangs(stage, stage.leader(), "leads a partition")
            hangs(stage, stage.metadata_leader(), "leads the metadata")

    with_flow(cx, each)


def only_copy(cx, on=None):
    """A topic with one copy, on a certain node or on any."""
    name = cx.name("single")
    place = {"replica_assignment": [[on.node_id]]} if on else {"replication_factor": 1}
    cx.admin().create_topics([NewTopic(name, num_partitions=1, **place)])[name].result(30)
    cx.wait_for_topic(name, 1)
    leader = eventually(lambda: cx.cluster.leader(name), "the topic with one copy is led")
    return {"topic": name, "leader": leader}


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def an_only_copy_keeps_its_leader_while_the_metadata_log_waits_for_the_disk(cx):
    """The write that hangs is one of the metadata log, so the thread that sends the heartbeats waits for the disk."""
    if not frozen.available():
        return print("skipped: a disk can be frozen only by root, where there are loop devices")
    cluster = cx.new_cluster(hanging_disk=True).start()
    leader = cluster.metadata_leader()
    victim, other = cluster.others(leader)
    kept = only_copy(cx, on=victim)
    victim.disk.freeze()
    ends = time.monotonic() + 6
    while time.monotonic() < ends:
        # Every topic is a record that the metadata log of each node takes.
        cx.admin().create_topics([NewTopic(cx.name("more"), num_partitions=1, replication_factor=1)])
        equal(cluster.partitions(kept["topic"], other)[0].leader, victim.node_id, "the leader of the only copy")
        equal(len(wire.metadata(other.port, [kept["topic"]]).brokers), 3, "brokers that clients are told")
        time.sleep(0.2)
    assert HANGS in victim.log_path.read_text(errors="replace")
    victim.disk.thaw()
    producer = cx.producer()
    producer.produce(kept["topic"], b"after")
    equal(producer.flush(60), 0)


@case(nodes=3, only_chronik=True, timeout_s=300)
def a_node_dies_while_all_disks_are_full(cx):
    """Another leads the metadata then, and others lead what the dead node led: what that takes has its space beforehand."""
    partitions = 6
    cluster = cx.new_cluster(disk_mib=400, storage={"disk_reserve": "16MiB"}).start()
    topic = cx.topic(partitions=partitions)
    cluster.wait_in_sync(topic)
    producer, acked = cx.producer(), []
    for number in range(600):
        producer.produce(topic, b"%d" % number, partition=number % partitions, on_delivery=lambda error, m: acked.append(m) if not error else None)
    equal(producer.flush(60), 0)
    equal(len(acked), 600)
    for node in cluster.nodes:
        fill_disk(node)
    dead = cluster.metadata_leader()
    dead.kill()
    others = cluster.others(dead)
    eventually(lambda: cluster.metadata_leader(of=others[0]) is not dead, "another node is the metadata leader", timeout_s=60)
    # The reader may ask either node, and would wait for a dead leader until its timeout.
    for partition in range(partitions):
        assert eventually(lambda: all(cluster.leader(topic, partition, of=node) is not dead for node in others), "another node leads", timeout_s=60)
    assert all(node.running() for node in others), [node.log_tail() for node in others]
    read = read_all(cx, topic, partitions)
    equal(sorted(int(value) for _, _, value in read), list(range(600)))


@case(nodes=3, only_chronik=True, timeout_s=300)
def a_full_metadata_leader_gives_way_to_a_voter_with_space(cx):
    cluster = cx.new_cluster().start()
    *full, spacious = cluster.nodes
    cluster.kill()
    for node in full:
        node.tables["storage"] = {"disk_reserve": f"{4 * shutil.disk_usage(node.data_dir).total >> 20}MiB"}
        node.prepare()
    cluster.come_back(full)
    cluster.come_back([spacious])
    eventually(lambda: cluster.metadata_leader() is spacious, "the node with space leads the metadata", timeout_s=60)
    commands.run(cx, "topic", "create", "orders", "--replication-factor", "1")
