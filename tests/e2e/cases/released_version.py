"""Version 0.1 and this one: nodes of both in one cluster, and data that the released one wrote."""

import json
import os
import shutil
import time

from confluent_kafka import TopicPartition
from harness import commands, disk, http, released
from harness.commands import REFUSED
from harness.context import equal, eventually
from harness.flow import verdict
from harness.followers import Node, wait_in_sync
from harness.groups import coordinator
from harness.levels import FEATURE, LEVEL, feature_tool, wait_for_level
from harness.members import ElasticCluster, addresses
from harness.members_load import Load
from harness.records import produce_all
from harness.registry import breadth, case
from harness.released_checks import DIGEST, digest
from harness.stage import with_flow
from harness.status import healthy_status
from harness.upgrades import change_metadata

MEMBERS_LEVEL = 3
FINALIZE = "chronik-server cluster upgrade"
FINALIZE_AFTER_S = 2


@case(nodes=3, only_chronik=True, timeout_s=500)
def one_node_after_the_other_is_upgraded_and_goes_back(cx):
    """Under load, and with changes of the metadata in every mixture; nobody finalizes a level, so every node can go back."""
    old, new = released.program(), os.environ["E2E_SERVER"]
    cluster = ElasticCluster(cx)
    for node in cluster.nodes:
        node.binary = old
    cluster.start()
    load = Load(cx, partitions=3).start()

    def install(node, program):
        """Follows step 2 of docs/operate/upgrade.md. Returns the status after it."""
        equal(node.stop(), 0, f"node {node.node_id} stopped")
        load.progress(f"without node {node.node_id}")
        node.binary = program
        node.start()
        change_metadata(cx)
        load.progress(f"with node {node.node_id}")
        return healthy_status(cluster)

    for node, next_step in zip(cluster.nodes, ["stop node 2", "stop node 3", FINALIZE], strict=True):
        status = install(node, new)
        assert status["chronik_version"] == 0 and next_step in status["upgrade"]["next_step"], status
    refused = cluster.command("add-node", 4, *addresses(cluster.machine(4)), code=REFUSED)
    said = " ".join(refused.stderr.split())
    assert f"needs {FEATURE} {MEMBERS_LEVEL}" in said and FINALIZE in said, said
    for node in cluster.nodes:
        install(node, old)
    load.finish()
    verdict(disk.stopped(cx, load.topics[0], load.partitions))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=500)
def the_released_program_joins_a_new_cluster_once_the_level_is_lowered(cx):
    """Also after the members have changed, while the files of the old nodes list the first ones."""
    old, new = released.program(), os.environ["E2E_SERVER"]
    cluster = ElasticCluster(cx).start()
    equal(level_by_tool(cx), LEVEL, "the level of a new cluster")

    def faults(stage):
        last = cluster[3]
        last.stop()
        last.binary = old
        last.launch()
        eventually(lambda: not last.running(), "a program that does not know the level ends", timeout_s=60)
        assert "version" in last.log_tail(), last.log_tail()
        replace(stage, last, new)
        code, said = feature_tool(cx, "downgrade", "--feature", f"{FEATURE}=0", check=False)
        assert code != 0 and "setting set --cluster chronik.commit=in-sync" in said, said
        commands.run(cx, "setting", "set", "--cluster", "chronik.commit=in-sync")
        add_fourth_node(cx, cluster)
        cluster.remove(cluster[2])
        # The rebalance after the removal may still run.
        eventually(lambda: feature_tool(cx, "downgrade", "--feature", f"{FEATURE}=0", check=False)[0] == 0, "the level is lowered")
        wait_for_level(cluster[1], 0)
        for node in cluster.nodes:
            replace(stage, node, old)
            change_metadata(cx)
        for node in cluster.nodes:
            replace(stage, node, new)
            if node is cluster[1]:
                code, said = feature_tool(cx, "upgrade", "--feature", f"{FEATURE}={LEVEL}", check=False)
                assert code != 0, said
            change_metadata(cx)
        # The last one has only just begun to say what it understands.
        eventually(lambda: feature_tool(cx, "upgrade", "--feature", f"{FEATURE}={LEVEL}", check=False)[0] == 0, "the level is raised")
        wait_for_level(cluster[1], LEVEL)
        change_metadata(cx)
        stage.flow.progress()
        cluster.wait_for_voters([1, 3, 4])
        equal(healthy_status(cluster)["upgrade"], None, "the next step after the upgrade")

    with_flow(cx, faults)


def add_fourth_node(cx, cluster):
    """Tries the released program first. The waiting node also keeps the level from being lowered."""
    node = cluster.reserve(4)
    node.nodes, node.binary = [*cluster.nodes, node], released.program()
    node.prepare()
    node.launch()
    refusal = "its program supports up to 0. Fix: start it with the version that the other nodes run"
    eventually(lambda: refusal in cluster.command("list-nodes", "-o", "json").stdout, "the released program is refused")
    code, said = feature_tool(cx, "downgrade", "--feature", f"{FEATURE}=0", check=False)
    assert code != 0 and "A change of the members or a rebalance has not ended" in said, said
    node.kill()
    node.binary = os.environ["E2E_SERVER"]
    cluster.nodes.append(node.start())
    cluster.command("add-node", 4, *addresses(node))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def finalize_after_raises_the_level_when_all_nodes_have_been_new_for_that_time(cx):
    cluster = ElasticCluster(cx, cluster={"finalize_after": f"{FINALIZE_AFTER_S}s"})
    last = cluster[3]
    # The released program does not know the key.
    last.binary, table = released.program(), last.tables.pop("cluster")
    cluster.start()
    last.stop()
    cluster.metadata_leader()
    # The metadata leader looks once a second.
    time.sleep(FINALIZE_AFTER_S + 1.5)
    status = json.loads(cluster.command("status", "-o", "json", code=None).stdout)
    assert status["chronik_version"] == 0 and "start node 3" in status["upgrade"]["next_step"], status
    last.binary, last.tables["cluster"] = os.environ["E2E_SERVER"], table
    began = time.monotonic()
    last.start()
    wait_for_level(cluster[1], LEVEL)
    assert time.monotonic() - began >= FINALIZE_AFTER_S, "the level was raised too early"


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def nodes_of_both_versions_found_a_cluster(cx):
    """All of them begin with the same metadata, which all of them can read."""
    cluster = cx.new_cluster()
    cluster[2].binary = released.program()
    cluster.start()
    for node in cluster.nodes:
        change_metadata(cx)
        equal(node.stop(), 0, f"node {node.node_id} stopped")
        node.start()
        cluster.wait_for_nodes()
    cluster[2].stop()
    cluster[2].binary = os.environ["E2E_SERVER"]
    cluster[2].start()
    cluster.wait_for_nodes()
    wait_for_level(cluster[1], 0)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def a_founder_joins_without_an_answer_of_the_metadata_leader(cx):
    cluster = cx.new_cluster()
    cluster.launch_without_address_of_leader(cluster[2])
    cluster[2].wait_until_ready()
    cluster.wait_for_nodes()


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def a_released_founder_without_that_answer_joins_when_the_leader_restarts(cx):
    cluster = cx.new_cluster()
    cluster[2].binary = released.program()
    cluster.launch_without_address_of_leader(cluster[2])
    assert cluster.help_to_join(cluster[2]), cluster[2].log_tail()
    cluster.wait_for_nodes()


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def group_lag_is_reported_while_a_released_node_leads(cx):
    """That node does not know the request for it, so the coordinator uses its own replica."""
    cluster = cx.new_cluster()
    cluster[2].binary = released.program()
    cluster.start()
    groups = (cx.name("group") for _ in range(50))
    group = next(group for group in groups if coordinator(cx, group) is not cluster[2])
    topic = cx.topic(partitions=3)
    cluster.wait_in_sync(topic)
    equal({partition.leader for partition in cluster.partitions(topic).values()}, {1, 2, 3}, "leaders")
    produce_all(cx.producer(), topic, [(b"%d" % n, b"value") for n in range(60)])
    consumer = cx.consumer(group)
    consumer.commit(offsets=[TopicPartition(topic, number, 0) for number in range(3)], asynchronous=False)
    consumer.close()

    def lags():
        return http.scrape(coordinator(cx, group)).all("chronik_group_lag_records").values()

    eventually(lambda: len(lags()) == 3 and sum(lags()) == 60, "the lag of all partitions is reported", timeout_s=20)
    assert cluster[2].running(), cluster[2].log_tail()


@case(only_chronik=True, timeout_s=300)
def a_released_node_is_read_whole_and_goes_back(cx):
    old, found = released.program(), released.data(cx.directory / "released")
    for name in "one", "killed":
        node = cx.new_broker(name)
        shutil.copytree(found / name, node.data_dir)
        cx.use(node.start())
        equal(digest(cx), DIGEST, f"what `{name}` holds")
        assert f"chronik.version is now {LEVEL}" in node.log_path.read_text(), node.log_tail()
        node.stop()
        new, node.binary = node.binary, old
        node.launch()
        eventually(lambda: not node.running(), "the released program refuses the directory", timeout_s=60)
        node.binary = new
        node.start()
        feature_tool(cx, "downgrade", "--feature", f"{FEATURE}=0")
        node.stop()
        node.binary = old
        node.start()
        equal(digest(cx), DIGEST, f"what `{name}` holds for the released program")
        node.stop()


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_leader_by_hand_finalizes_once_its_follower_is_upgraded(cx):
    """Told by nobody but the follower itself."""
    leader, follower = Node(cx, "leader"), Node(cx, "follower")
    leader.binary = follower.binary = released.program()
    for node in (leader.leads(follower), follower.follows()):
        node.launch()
    for node in (leader, follower):
        node.wait_until_ready()
    new = os.environ["E2E_SERVER"]
    cx.use(leader)
    topic = cx.topic()
    wait_in_sync(leader, topic, 2)
    leader.stop()
    leader.binary = new
    leader.start()
    wait_in_sync(leader, topic, 2)
    wait_for_level(leader, 0)
    code, said = feature_tool(cx, "upgrade", "--feature", f"{FEATURE}={LEVEL}", check=False)
    assert code != 0 and "does not support" in said, said
    follower.stop()
    follower.binary = new
    follower.start()
    wait_in_sync(leader, topic, 2)
    eventually(lambda: feature_tool(cx, "upgrade", "--feature", f"{FEATURE}={LEVEL}", check=False)[0] == 0, "the level is raised")
    wait_for_level(leader, LEVEL)
    wait_in_sync(leader, cx.topic(), 2)


def replace(stage, node, program):
    """Stops a node, and starts it again with another version of the program."""
    if node.running():
        equal(node.stop(), 0, f"node {node.node_id} stopped")
        stage.flow.progress(200, what=f"without node {node.node_id} records are acknowledged")
    node.binary = program
    stage.back(node)


def level_by_tool(cx):
    """The same, as Kafka's tool shows it."""
    line, = [line for line in feature_tool(cx, "describe").splitlines() if f"Feature: {FEATURE}" in line]
    return int(line.split("FinalizedVersionLevel:")[1].split()[0])
