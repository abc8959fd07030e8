"""A partition whose last complete replica is away, where its topic allows another to lead, and where it does not."""

from confluent_kafka.admin import AlterConfigOpType, NewTopic
from harness import commands
from harness.backups import records
from harness.cluster import tolerant
from harness.configs import alter_topic
from harness.context import equal, eventually
from harness.http import scrape
from harness.moves import wait_for_replicas
from harness.records import consume, produce_all
from harness.registry import case
from harness.topics import placed_topic

NOBODY = -1
STILL_RUNNING = 9


@case({"min.insync.replicas": "1"}, nodes=3, only_chronik=True, timeout_s=200)
def a_replica_that_lacks_records_leads_where_the_topic_allows_it(cx):
    cluster = cx.cluster
    allowed, forbidden = cx.name("allowed"), cx.name("forbidden")
    configs = {allowed: {"unclean.leader.election.enable": "true"}, forbidden: {}}
    topics = [NewTopic(name, 1, replica_assignment=[[1, 2]], config=configs[name]) for name in configs]
    for created in cx.admin().create_topics(topics).values():
        created.result(30)
    for topic in configs:
        cluster.wait_in_sync(topic)
        produce_all(cx.producer(), topic, [(None, b"both have it")])
    cluster[2].kill()
    for topic in configs:
        eventually(tolerant(lambda topic=topic: in_sync(cluster, topic) == [1]), "node 1 is alone in sync", timeout_s=60)
        produce_all(cx.producer(), topic, [(None, b"node 1 has it")])
    equal(scrape(cluster[1])("chronik_cluster_unclean_leader_epochs"), 0)
    cluster[1].kill()
    # With node 2 there is a majority again, which gives node 1 up.
    cluster.come_back([cluster[2]])
    eventually(tolerant(lambda: leader(cluster, allowed) == 2), "any replica that lives leads", timeout_s=60)
    equal([message.value() for message in consume(cx.consumer(), allowed, 1)], [b"both have it"])
    equal(leader(cluster, forbidden), NOBODY, "node 2 may lack records")
    seen = scrape(cluster[2])
    epoch = seen("chronik_partition_leader_epoch", topic=allowed, partition=0)
    equal(seen.all("chronik_partition_unclean_leader_epoch"), {frozenset({("topic", allowed), ("partition", "0")}): epoch})
    equal(seen("chronik_cluster_unclean_leader_epochs"), epoch)
    alter_topic(cx, forbidden, [("unclean.leader.election.enable", "true", AlterConfigOpType.SET)])
    eventually(tolerant(lambda: leader(cluster, forbidden) == 2), "it leads as soon as that is allowed", timeout_s=60)
    cluster.come_back([cluster[1]])
    for topic in configs:
        cluster.wait_in_sync(topic)
        produce_all(cx.producer(), topic, [(None, b"written after it")])
        equal([message.value() for message in consume(cx.consumer(), topic, 2)], [b"both have it", b"written after it"])


@case({"min.insync.replicas": "1"}, nodes=3, only_chronik=True, timeout_s=200)
def the_empty_replica_of_a_move_leads_only_by_a_command(cx):
    cluster, topic = cx.cluster, placed_topic(cx, [[3]], {"unclean.leader.election.enable": "true"})
    produce_all(cx.producer(), topic, [(None, b"only copy")])
    cluster[3].stop()
    move = ["cluster", "move", "-t", topic, "-p", 0, "--to", 1, "--timeout", "3s"]
    eventually(lambda: "no leader can copy" in commands.run(cx, *move, code=STILL_RUNNING).error, "the command names the obstacle", timeout_s=60)
    assert "would start empty" in commands.run(cx, "cluster", "elect", "--unclean", "--topic", topic, "--dry-run").out
    cluster[3].start()
    wait_for_replicas(cluster, topic, [1])
    equal([record.value for record in records(cx, topic)], [b"only copy"])


def in_sync(cluster, topic):
    return sorted(cluster.partitions(topic, cluster[3])[0].in_sync)


def leader(cluster, topic):
    return cluster.partitions(topic, cluster[3])[0].leader
