"""All coordinators at once, while the partitions of their internal topics move."""

from harness import transactions
from harness.context import equal
from harness.moves import wait_for_replicas
from harness.offsets import committed_offsets
from harness.records import consume
from harness.registry import case
from harness.share import ACCEPT, RELEASE, STATE_TOPIC, Member, queue
from kafka import KafkaAdminClient, TopicPartition

SETTINGS = {"transaction.state.log.num.partitions": 2, "share.coordinator.state.topic.num.partitions": 2}


@case(SETTINGS, nodes=3, only_chronik=True, timeout_s=400)
def groups_and_transactions_move_to_a_new_replica(cx):
    cluster, topic, group_id = cx.cluster, cx.topic(), cx.name("group")
    worker = Member(queue(cx, 2, topic, record_lock_duration_ms=60_000))
    equal(worker.fetch(), {0: 1, 1: 1})
    worker.acknowledge(0, ACCEPT, RELEASE)
    reader = cx.consumer(group_id, group_protocol="consumer")
    consume(reader, topic, 2)
    member, assigned = reader.consumer_group_metadata(), reader.assignment()
    writer = transactions.producer(cx, transaction_timeout_ms=300_000)
    writer.begin_transaction()
    writer.send_offsets_to_transaction(reader.position(assigned), member, 60)

    # Node 3 drops its replicas, copies them again, and ends as the only replica.
    names = [topic, "__consumer_offsets", "__transaction_state", STATE_TOPIC]
    for replicas in ([1, 2], [3]):
        wanted = {TopicPartition(name, index): replicas for name in names for index in cluster.partitions(name)}
        KafkaAdminClient(bootstrap_servers=cx.bootstrap).alter_partition_reassignments(wanted)
        for name in names:
            wait_for_replicas(cluster, name, replicas)
        equal(worker.heartbeat(), worker.topic_id, "the assignment of the share member")

    writer.commit_transaction(60)
    equal([partition.offset for partition in committed_offsets(cx.consumer(group_id), assigned)], [2])
    described = cx.admin().describe_consumer_groups([group_id])[group_id].result(60)
    equal([found.member_id for found in described.members], [reader.memberid()])
    worker.connect()
    equal(worker.fetch(), {1: 2})
    reader.close()
