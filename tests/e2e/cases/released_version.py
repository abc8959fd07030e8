"""The released version and this one: nodes of both in one cluster, and data that the released one wrote."""

import hashlib
import os
import shutil

from confluent_kafka import TopicPartition
from confluent_kafka.admin import ConfigResource

from cases.librdkafka_admin import AlterConfigOpType, alter
from cases.one_leader import Node, in_sync
from harness import http, released
from harness.context import equal, eventually
from harness.groups import coordinator
from harness.records import drain, produce_all
from harness.registry import case
from harness.stage import with_flow

FEATURE = "chronik.version"
LEVEL = 3
# Of the records, groups and settings in the released data.
DIGEST = "bf0c7854adbf518d"


@case(nodes=3, only_chronik=True, timeout_s=500)
def one_node_after_the_other_is_upgraded_and_goes_back(cx):
    """Under load, and with changes of the metadata in every mixture; nobody finalizes a level, so every node can go back."""
    old, new = released.program(), os.environ["E2E_SERVER"]
    cluster = cx.new_cluster()
    for node in cluster.nodes:
        node.binary = old
    cluster.start()

    def faults(stage):
        for program in (new, old):
            for node in cluster.nodes:
                replace(stage, node, program)
                change_metadata(cx)

    with_flow(cx, faults)


@case(nodes=3, only_chronik=True, timeout_s=500)
def the_released_program_joins_a_new_cluster_once_the_level_is_lowered(cx):
    old, new = released.program(), os.environ["E2E_SERVER"]
    cluster = cx.cluster
    equal(level_by_tool(cx), LEVEL, "the level of a new cluster")

    def faults(stage):
        last = cluster[3]
        last.stop()
        last.binary = old
        last.launch()
        eventually(lambda: not last.running(), "a program that does not know the level ends", timeout_s=60)
        assert "version" in last.log_tail(), last.log_tail()
        replace(stage, last, new)
        features(cx, "downgrade", "--feature", f"{FEATURE}=0")
        wait_for_level(cluster[1], 0)
        for node in cluster.nodes:
            replace(stage, node, old)
            change_metadata(cx)
        for node in cluster.nodes:
            replace(stage, node, new)
            if node is cluster[1]:
                code, said = features(cx, "upgrade", "--feature", f"{FEATURE}={LEVEL}", check=False)
                assert code != 0, said
            change_metadata(cx)
        # The last one has only just begun to say what it understands.
        eventually(lambda: features(cx, "upgrade", "--feature", f"{FEATURE}={LEVEL}", check=False)[0] == 0, "the level is raised")
        wait_for_level(cluster[1], LEVEL)
        change_metadata(cx)
        stage.flow.progress()

    with_flow(cx, faults)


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
    found = released.data(cx.directory / "released")
    for name in "one", "killed":
        node = cx.new_broker(name)
        shutil.copytree(found / name, node.data_dir)
        cx.use(node.start())
        equal(digest(cx), DIGEST, f"what `{name}` holds")
        assert f"chronik.version is now {LEVEL}" in node.log_path.read_text(), node.log_tail()
        node.stop()
        new, node.binary = node.binary, released.program()
        node.launch()
        eventually(lambda: not node.running(), "the released program refuses the directory", timeout_s=60)
        node.binary = new
        node.start()
        features(cx, "downgrade", "--feature", f"{FEATURE}=0")
        node.stop()
        node.binary = released.program()
        node.start()
        equal(digest(cx), DIGEST, f"what `{name}` holds for the released program")
        node.stop()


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
    in_sync(leader, topic, 2)
    leader.stop()
    leader.binary = new
    leader.start()
    in_sync(leader, topic, 2)
    wait_for_level(leader, 0)
    code, said = features(cx, "upgrade", "--feature", f"{FEATURE}={LEVEL}", check=False)
    assert code != 0 and "does not support" in said, said
    follower.stop()
    follower.binary = new
    follower.start()
    in_sync(leader, topic, 2)
    eventually(lambda: features(cx, "upgrade", "--feature", f"{FEATURE}={LEVEL}", check=False)[0] == 0, "the level is raised")
    wait_for_level(leader, LEVEL)
    in_sync(leader, cx.topic(), 2)


@case(nodes=3, only_chronik=True, timeout_s=200)
def a_released_cluster_is_read_whole(cx):
    found = released.data(cx.directory / "released") / "three"
    cluster = cx.new_cluster()
    for node in cluster.nodes:
        shutil.copytree(found / f"node-{node.node_id}", node.data_dir)
    cluster.start()
    equal(digest(cx), DIGEST, "what the cluster holds")
    wait_for_level(cluster[1], 0)


def replace(stage, node, program):
    """Stops a node, and starts it again with another version of the program."""
    if node.running():
        equal(node.stop(), 0, f"node {node.node_id} stopped")
        stage.flow.progress(200, what=f"without node {node.node_id} records are acknowledged")
    node.binary = program
    stage.back(node)


def change_metadata(cx):
    """A topic is created and configured, and every node knows of both."""
    topic = cx.topic(partitions=2)
    alter(cx, topic, [("retention.ms", "123456789", AlterConfigOpType.SET)])
    cx.cluster.wait_in_sync(topic)
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    found = cx.admin().describe_configs([resource])[resource].result(30)
    equal(found["retention.ms"].value, "123456789", "the setting")


def features(cx, *arguments, check=True):
    """What Kafka's own tool says."""
    return cx.java_tool("org.apache.kafka.tools.FeatureCommand", "--bootstrap-server", cx.bootstrap, *arguments, check=check)


def wait_for_level(node, wanted):
    """Until a node of this version knows of that finalized level."""
    eventually(lambda: http.document(node, "/api/v1/cluster")[1]["chronik_version"] == wanted, f"the level is {wanted}")


def level_by_tool(cx):
    """The same, as Kafka's tool shows it."""
    line, = [line for line in features(cx, "describe").splitlines() if f"Feature: {FEATURE}" in line]
    return int(line.split("FinalizedVersionLevel:")[1].split()[0])


def digest(cx):
    """Of every record, of what a compacted topic comes to, and of a group's offsets."""
    consumer = cx.consumer("billing")
    digest, latest = hashlib.sha256(), {}
    for topic, partitions in ("orders", 3), ("state", 2), ("rolls", 1):
        for number in range(partitions):
            place = TopicPartition(topic, number, 0)
            end = consumer.get_watermark_offsets(place, timeout=60)[1]
            consumer.assign([place])
            for message in drain(consumer, [(number, end)]):
                if topic == "state":
                    latest[message.key()] = message.value()
                else:
                    content = topic, number, message.offset(), message.key(), message.value(), message.headers(), message.timestamp()[1]
                    digest.update(repr(content).encode())
    digest.update(repr(sorted((key, value) for key, value in latest.items() if value is not None)).encode())
    committed = consumer.committed([TopicPartition("orders", number) for number in range(3)], 30)
    digest.update(repr([(place.offset, place.metadata) for place in committed]).encode())
    consumer.close()
    return digest.hexdigest()[:16]
