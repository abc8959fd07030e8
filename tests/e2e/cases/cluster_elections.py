"""Elections by log ends: all nodes crash, and a disk returns without its last writes."""

import shutil
import signal

from confluent_kafka import ElectionType, TopicPartition
from confluent_kafka.admin import NewTopic
from harness import wire
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.records import consume, produce_all
from harness.registry import breadth, case

from cases.librdkafka_admin import AlterConfigOpType, alter

NO_LEADER = -1
VALUES = [b"record-%03d" % number for number in range(100)]


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def a_short_disk_does_not_lead(cx):
    """The node with the old snapshot starts before one of the intact ones."""
    cluster = cx.cluster
    pair, triple = topic_on(cx, [1, 2]), topic_on(cx, [1, 2, 3])
    snapshot = write_with_snapshot(cx, cluster[1], [pair, triple])
    cluster.kill()
    restore(cluster[1], snapshot)
    cluster.come_back([cluster[1], cluster[3]])
    # Node 3 may still show node 1's earlier registration, and with it the earlier leader.
    until(lambda: sorted(wire.metadata(cluster[1].port).brokers) == [1, 3], "only node 2 is fenced")
    equal(cluster.partitions(pair, cluster[1])[0].leader, NO_LEADER, "the leader while only the short log has reported")
    cluster.come_back([cluster[2]])
    for topic in pair, triple:
        cluster.wait_in_sync(topic)
        equal(read(cx, topic, len(VALUES)), VALUES)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def unsynced_replicas_return_after_all_were_killed(cx):
    cluster = cx.new_cluster(storage={"sync": "interval"}).start()
    topic = topic_on(cx, [1, 2, 3])
    write(cx, topic, VALUES[:1])
    cluster[1].kill()
    write(cx, topic, VALUES[1:])
    cluster.kill()
    cluster.come_back()
    cluster.wait_in_sync(topic)
    equal(read(cx, topic, len(VALUES)), VALUES)


@case(nodes=3, only_chronik=True, timeout_s=200)
def an_unclean_election_takes_the_longest_log(cx):
    """With `interval`, the election waits for node 3, which never returns."""
    cluster = cx.new_cluster(storage={"sync": "interval"}).start()
    topic = topic_on(cx, [1, 2, 3])
    write(cx, topic, VALUES[:1])
    cluster[1].kill()
    write(cx, topic, VALUES[1:])
    cluster.kill()
    cluster.come_back([cluster[1], cluster[2]])
    until(lambda: sorted(wire.metadata(cluster[2].port).brokers) == [1, 2], "only node 3 is fenced")
    until(lambda: cluster.partitions(topic, cluster[2])[0].leader == NO_LEADER, "the partition has no leader")

    def elected():
        cx.admin().elect_leaders(ElectionType.UNCLEAN).result(30)
        return cluster.partitions(topic, cluster[2])[0].leader != NO_LEADER

    until(elected, "the partition has a leader")
    equal(cluster.leader(topic, of=cluster[2]).node_id, 2)
    equal(read(cx, topic, len(VALUES)), VALUES)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def a_follower_keeps_committed_records_until_they_are_given_up(cx):
    """The only other replica stays away for longer than the election waits."""
    cluster = cx.cluster
    topic = topic_on(cx, [1, 2], minimum=1)
    snapshot = write_with_snapshot(cx, cluster[1], [topic])
    until(lambda: high_watermark(cluster[2], topic) == len(VALUES), "node 2 knows that all records are committed")
    cluster[2].stop()
    until(lambda: in_sync(cluster, topic) == [1], "node 1 is alone in sync")
    cluster.kill()
    restore(cluster[1], snapshot)
    cluster.come_back([cluster[1], cluster[3]])
    equal(cluster.leader(topic, of=cluster[3]).node_id, 1)
    cluster.come_back([cluster[2]])
    until(lambda: has_line(cluster[2], "the leader lacks committed records", "records=50"), "node 2 refuses to truncate")
    equal((high_watermark(cluster[2], topic), in_sync(cluster, topic)), (len(VALUES), [1]))
    alter(cx, topic, [("unclean.leader.election.enable", "true", AlterConfigOpType.SET)])
    cluster.wait_in_sync(topic)
    assert has_line(cluster[2], "truncating committed records", "records=50"), cluster[2].log_tail()


def topic_on(cx, replicas, minimum=2):
    topic = cx.name()
    created = NewTopic(topic, 1, replica_assignment=[replicas], config={"min.insync.replicas": str(minimum)})
    cx.admin().create_topics([created])[topic].result(30)
    cx.cluster.wait_in_sync(topic)
    return topic


def write(cx, topic, values):
    produce_all(cx.producer(), topic, [(None, value) for value in values])


def read(cx, topic, count):
    consumer = cx.consumer()
    consumer.assign([TopicPartition(topic, 0, 0)])
    return [message.value() for message in consume(consumer, None, count)]


def write_with_snapshot(cx, node, topics):
    """Writes all values, and copies the directory of the suspended node after half of them."""
    snapshot = node.data_dir.with_name("snapshot")
    for topic in topics:
        write(cx, topic, VALUES[:50])
    node.process.send_signal(signal.SIGSTOP)
    shutil.copytree(node.data_dir, snapshot, ignore=shutil.ignore_patterns("*.sock", "*.spare"))
    node.process.send_signal(signal.SIGCONT)
    for topic in topics:
        cx.cluster.wait_in_sync(topic)
        write(cx, topic, VALUES[50:])
    return snapshot


def restore(node, snapshot):
    shutil.rmtree(node.data_dir)
    snapshot.rename(node.data_dir)


def until(condition, what):
    eventually(tolerant(condition), what, timeout_s=60)


def in_sync(cluster, topic):
    return sorted(cluster.partitions(topic, cluster[3])[0].in_sync)


def high_watermark(node, topic):
    return wire.fetch_from_replica(node.port, topic, 0, 0)[1]


def has_line(node, *parts):
    return any(all(part in line for part in parts) for line in node.log_path.read_text().splitlines())
