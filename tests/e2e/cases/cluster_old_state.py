"""A failover brings back no old state: neither deleted records, nor the answers of a replaced coordinator."""

from harness import transactions, wire
from harness.acls import anonymous
from harness.context import equal, eventually
from harness.messages import Caller, errors, values_of
from harness.records import produce_all
from harness.registry import breadth, case

REQUEST_TIMED_OUT, NOT_COORDINATOR = 7, 16
ONE_COORDINATOR = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}


@case(nodes=3, only_chronik=True)
def deleted_records_stay_deleted_after_all_nodes_are_killed(cx):
    cluster, topic = cx.cluster, cx.topic()
    produce_all(cx.producer(), topic, [(None, b"%d" % number) for number in range(20)])
    cluster.wait_in_sync(topic)
    leader = cluster.leader(topic)
    followers, client = cluster.others(leader), anonymous(leader)
    deletion = {"Topics": [{"Name": topic, "Partitions": [{"PartitionIndex": 0, "Offset": 15}]}]}

    for node in followers:
        node.pause()
    equal(errors(client.callers[0].call("DeleteRecords", {**deletion, "TimeoutMs": 300})), {REQUEST_TIMED_OUT})
    for node in followers:
        node.resume()
    answer = anonymous(*cluster.nodes).do("DeleteRecords", {**deletion, "TimeoutMs": 30_000})
    equal(values_of(answer, "LowWatermark"), [15])

    for node in cluster.nodes:
        node.pause()
    cluster.kill()
    cluster.come_back(followers)
    earliest = {"ReplicaId": -1, "Topics": [{"Name": topic, "Partitions": [{"PartitionIndex": 0, "Timestamp": -2}]}]}
    equal(values_of(anonymous(*followers).do("ListOffsets", earliest), "Offset"), [15])


@breadth
@case(ONE_COORDINATOR, nodes=3, only_chronik=True)
def a_replaced_group_coordinator_answers_no_read(cx):
    topic = cx.topic()
    anonymous(*cx.cluster.nodes).do("FindCoordinator", {"CoordinatorKeys": ["billing"]})

    def commit(nodes, offset):
        topics = [{"Name": topic, "Partitions": [{"PartitionIndex": 0, "CommittedOffset": offset}]}]
        anonymous(*nodes).do("OffsetCommit", {"GroupId": "billing", "Topics": topics}, 8)

    commit(cx.cluster.nodes, 50)
    reads = [
        ("OffsetFetch", {"GroupId": "billing", "Topics": [{"Name": topic, "PartitionIndexes": [0]}]}, 7),
        ("DescribeGroups", {"Groups": ["billing"]}, 5),
        ("Heartbeat", {"GroupId": "billing", "GenerationId": 1, "MemberId": "unknown"}, 4),
    ]
    check_reads(cx, "__consumer_offsets", reads, lambda nodes: commit(nodes, 100))


@breadth
@case(ONE_COORDINATOR, nodes=3, only_chronik=True)
def a_replaced_transaction_coordinator_answers_no_read(cx):
    transactions.producer(cx)

    def initialize(nodes):
        anonymous(*nodes).do("InitProducerId", {"TransactionalId": "payments", "TransactionTimeoutMs": 60_000}, 4)

    initialize(cx.cluster.nodes)
    check_reads(cx, "__transaction_state", [("DescribeTransactions", {"TransactionalIds": ["payments"]}, 0)], initialize)


def check_reads(cx, internal_topic, reads, overwrite):
    """The reads wait in the sockets of the paused coordinator, which serves them before it learns of its successor."""
    cluster = cx.cluster
    cluster.wait_in_sync(internal_topic)
    old = cluster.leader(internal_topic)
    others, callers = cluster.others(old), [Caller(wire.Connection(old.port)) for _ in reads]
    old.pause()
    eventually(lambda: cluster.leader(internal_topic, of=others[0]) is not old, "another node coordinates")
    overwrite(others)
    answers = [caller.send(*read) for caller, read in zip(callers, reads, strict=True)]
    old.resume()
    for (api, *_), receive in zip(reads, answers, strict=True):
        equal(errors(receive()), {NOT_COORDINATOR}, api)
