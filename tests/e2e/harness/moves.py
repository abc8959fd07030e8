"""Moves partitions to other nodes, and waits for their arrival."""

import kafka
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

from harness import commands
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.topics import placed_topic

PARTITIONS = 2


def two_copies(cx, replicas):
    """A topic whose partitions all have these replicas, and that asks for both."""
    return placed_topic(cx, [replicas] * PARTITIONS, {"min.insync.replicas": "2"})


def wait_for_replicas(cluster, topic, replicas):
    """Waits until these are the replicas, in this order and in sync, as every node knows it."""

    def there():
        known = [partition for node in cluster.running() for partition in cluster.partitions(topic, node).values()]
        return known and all(list(p.replicas) == replicas and sorted(p.in_sync) == sorted(replicas) for p in known)

    eventually(tolerant(there), f"{topic} is on {replicas}", timeout_s=120)


def move_first_partitions(cx, topics, replicas):
    for topic in topics:
        commands.run(cx, "cluster", "move", "--topic", topic, "--partition", "0", "--to", replicas, "--yes")


def reassign(node, topic, replicas, partitions=(0,)):
    admin = kafka.KafkaAdminClient(bootstrap_servers=node.bootstrap)
    wanted = {kafka.TopicPartition(topic, partition): replicas for partition in partitions}
    equal(admin.alter_partition_reassignments(wanted), dict.fromkeys(wanted))
    admin.close()


def throttle_leader(cx, node_id, bytes_per_second):
    entry = ConfigEntry("leader.replication.throttled.rate", str(bytes_per_second), incremental_operation=AlterConfigOpType.SET)
    admin, resource = cx.admin(), ConfigResource("broker", str(node_id), incremental_configs=[entry])
    admin.incremental_alter_configs([resource])[resource].result(30)
