"""Quorum commit: `acks=all` is answered when a majority of the replicas has the record."""

from confluent_kafka import ElectionType, TopicPartition
from confluent_kafka.admin import AlterConfigOpType
from harness import commands, http, wire
from harness.cluster import tolerant
from harness.configs import alter_topic, describe_configs
from harness.context import equal, eventually
from harness.flow import read_all
from harness.groups import OFFSETS_TOPIC
from harness.offsets import committed_offsets
from harness.registry import breadth, case
from harness.stage import MANY, PARTITIONS, kill_and_restart, led_by, with_flow
from harness.topics import topic_on_nodes
from harness.voters import COMMIT, PATIENT, produce_one, wait_for_voters
from harness.wire import REQUEST_TIMED_OUT

# More than a leader sends to a follower that does not confirm.
LARGE_RECORDS, LARGE_BYTES = 12, 900_000


@case(nodes=3, only_chronik=True, settings={"offsets.topic.num.partitions": "1"}, timeout_s=200)
def a_stopped_follower_delays_no_commit_and_does_not_become_leader(cx):
    """No config asks for quorum commit: it is the default of a new cluster."""
    cluster = cx.new_cluster(replication=PATIENT).start()
    consumer = cx.consumer(group="readers")
    committed_offsets(consumer, [TopicPartition(cx.topic(), 0)])
    coordinator, metadata_leader = cluster.leader(OFFSETS_TOPIC), cluster.metadata_leader()
    stopped = next(node for node in cluster.nodes if node not in (coordinator, metadata_leader))
    leader, holder = cluster.others(stopped)
    quorum = topic_on_nodes(cx, [leader, stopped, holder])
    in_sync = topic_on_nodes(cx, [leader, stopped, holder], {COMMIT: "in-sync"})
    pair, unsynced = topic_on_nodes(cx, [leader, holder]), topic_on_nodes(cx, [leader, holder, stopped], {"chronik.sync": "interval"})
    kinds = [describe_configs(cx, "topic", topic)[COMMIT].value for topic in (quorum, OFFSETS_TOPIC, in_sync, pair, unsynced)]
    equal(kinds, ["quorum"] * 2 + ["in-sync"] * 3, "the described kinds of commit")
    for topic in (quorum, OFFSETS_TOPIC):
        wait_for_voters(cluster, topic, 3)
    producer = cx.producer(acks="all", enable_idempotence=False, compression_type="none")
    producer.produce(quorum, b"first")
    equal(producer.flush(60), 0, "records without an answer")

    stopped.pause()
    errors = []
    for _ in range(LARGE_RECORDS):
        producer.produce(quorum, bytes(LARGE_BYTES), on_delivery=lambda error, _: errors.append(error))
    equal((producer.flush(60), errors), (0, [None] * LARGE_RECORDS), "answers while a follower is stopped")
    equal(produce_one(leader, in_sync, timeout_ms=200), REQUEST_TIMED_OUT, "a write that waits for all in-sync replicas")
    consumer.commit(offsets=[TopicPartition(quorum, 0, 1)], asynchronous=False)
    equal(len(cluster.partitions(quorum, leader)[0].in_sync), 3, "in-sync replicas")
    labels = {"topic": quorum, "partition": 0, "follower": stopped.node_id}
    assert http.scrape(leader)("chronik_replica_lag_committed_records", **labels) >= LARGE_RECORDS
    eventually(
        lambda: wire.fetch_from_replica(holder.port, quorum, 0, LARGE_RECORDS)[2],
        "the other follower serves the last record",
    )

    leader.kill()
    stopped.resume()

    def next_leader():
        known = cluster.partitions(quorum, holder)[0].leader
        return known not in (-1, leader.node_id) and known

    equal(eventually(tolerant(next_leader), "a leader is elected", timeout_s=90), holder.node_id, "the new leader")
    equal(len(read_all(cx, quorum, 1)), 1 + LARGE_RECORDS, "records after the election")


@case(nodes=3, only_chronik=True, timeout_s=300)
def the_commit_is_switched_and_leaders_change_under_load(cx):
    def faults(stage):
        def switch(value, voters):
            alter_topic(cx, stage.topic, [(COMMIT, value, AlterConfigOpType.SET)])
            wait_for_voters(cx.cluster, stage.topic, voters, PARTITIONS)
            stage.flow.progress(100)

        def preferred_replicas_lead():
            return all(known.leader == known.replicas[0] for known in cx.cluster.partitions(stage.topic).values())

        switch("in-sync", None)
        switch("quorum", 3)
        kill_and_restart(stage, stage.leader())
        wait_for_voters(cx.cluster, stage.topic, 3, PARTITIONS)
        cx.admin().elect_leaders(ElectionType.PREFERRED).result(30)
        eventually(preferred_replicas_lead, "the preferred replicas lead", timeout_s=60)
        wait_for_voters(cx.cluster, stage.topic, 3, PARTITIONS)
        switch("in-sync", None)

    with_flow(cx, faults)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def nodes_restart_one_by_one_and_all_at_once(cx):
    def faults(stage):
        cluster = cx.cluster
        for value, voters in ("in-sync", None), ("quorum", 3):
            commands.run(cx, "setting", "set", "--cluster", f"{COMMIT}={value}")
            wait_for_voters(cluster, stage.topic, voters, PARTITIONS)
        for node in cluster.nodes:
            wait_for_voters(cluster, stage.topic, 3, PARTITIONS)
            equal(node.stop(), 0, f"node {node.node_id} stopped")
            equal(led_by(cx, stage.topic, node), [], "partitions without another leader")
            stage.flow.progress(MANY)
            stage.back(node)
        wait_for_voters(cluster, stage.topic, 3, PARTITIONS)
        for node in cluster.nodes:
            node.process.kill()
        cluster.kill()
        cluster.come_back()
        stage.flow.progress(MANY)
        cluster.wait_in_sync(stage.topic)

    with_flow(cx, faults)


@case(nodes=5, only_chronik=True, timeout_s=200)
def commits_go_on_without_the_majority_of_the_metadata(cx):
    cluster = cx.new_cluster(replication=PATIENT).start()
    leader = cluster[1]
    quorum = topic_on_nodes(cx, cluster.nodes[:3], {COMMIT: "quorum"})
    in_sync = topic_on_nodes(cx, cluster.nodes[:3], {COMMIT: "in-sync"})
    wait_for_voters(cluster, quorum, 3)
    # The replica goes last, so that no metadata leader can fence it.
    dead = [cluster[number] for number in (5, 4, 3)]
    for node in dead:
        node.kill()
    equal([produce_one(leader, quorum) for _ in range(20)], [0] * 20, "answers of the quorum topic")
    equal(produce_one(leader, in_sync, timeout_ms=200), REQUEST_TIMED_OUT, "the answer of the in-sync topic")
    cluster.come_back(dead)
    cluster.wait_in_sync(quorum)
    equal(len(read_all(cx, quorum, 1)), 20, "records")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def a_follower_that_lacks_too_many_committed_records_leaves(cx):
    cluster = cx.new_cluster(replication={**PATIENT, "replica_lag_max_entries": 10}).start()
    leader = cluster.metadata_leader()
    stopped, holder = cluster.others(leader)
    topic = topic_on_nodes(cx, [leader, stopped, holder], {COMMIT: "quorum"})
    wait_for_voters(cluster, topic, 3)
    stopped.pause()
    equal([produce_one(leader, topic) for _ in range(11)], [0] * 11, "answers")
    eventually(lambda: stopped.node_id not in cluster.partitions(topic, leader)[0].in_sync, "the follower leaves", 60)
    stopped.resume()
