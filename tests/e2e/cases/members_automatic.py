"""Changes that a cluster makes or continues without an operator, and a single node that becomes a cluster."""

from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewTopic
from harness import wire
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.flow import read_all
from harness.members import ElasticCluster, addresses
from harness.offsets import committed_offsets
from harness.registry import breadth, case

PARTITIONS = 4


def fill(cx, topic, count=200, size=10):
    """Produces records, and returns the whole topic."""
    producer = cx.producer(enable_idempotence=True, batch_size=16_000)
    for number in range(count):
        producer.produce(topic, b"%d" % number + b"." * size, partition=number % PARTITIONS)
    equal(producer.flush(60), 0, "records without an answer")
    return sorted(read_all(cx, topic, PARTITIONS))


def holders(cluster, topic):
    return {node_id for replicas in cluster.assignment(topic).values() for node_id in replicas}


@breadth
@case(nodes=4, only_chronik=True)
def copies_of_an_absent_node_are_restored_and_return_with_it(cx):
    cluster = ElasticCluster(cx, replication={"restore_copies_after": "3s"}).start()
    topic = cx.topic(PARTITIONS)
    records, before = fill(cx, topic), cluster.assignment(topic)
    cluster[4].kill()
    eventually(tolerant(lambda: holders(cluster, topic) == {1, 2, 3}), "the replicas have left node 4")
    cluster.wait_in_sync(topic)
    equal({len(replicas) for replicas in cluster.assignment(topic).values()}, {3}, "copies")
    cluster[4].start()
    eventually(tolerant(lambda: cluster.assignment(topic) == before), "the replicas are back in their places")
    cluster.wait_in_sync(topic)
    equal(sorted(read_all(cx, topic, PARTITIONS)), records, "records")


@case(nodes=3, only_chronik=True)
def a_restarted_node_gets_its_leaderships_back(cx):
    """The periodic election comes after the timeout of the case."""
    cluster = ElasticCluster(cx, replication={"return_leaders_after": "1s"}).start()
    topic = cx.topic(3)

    def leaders():
        return {partition.leader for partition in cluster.partitions(topic).values()}

    equal(cluster[3].stop(), 0)
    eventually(tolerant(lambda: leaders() == {1, 2}), "the others lead")
    cluster[3].start()
    eventually(tolerant(lambda: leaders() == {1, 2, 3}), "node 3 leads again", timeout_s=90)


@breadth
@case(nodes=4, only_chronik=True, timeout_s=180)
def an_observer_takes_the_vote_of_a_dead_voter(cx):
    cluster = ElasticCluster(cx, raft={"voters": 3}, replication={"session_timeout_ms": 1500}).start()

    def chosen():
        voters, observers = wire.quorum(cluster[1].port)
        return len(observers) == 1 and (voters, observers)

    (dead, *voters), observers = eventually(tolerant(chosen), "one of four nodes is an observer")
    cluster[dead].kill()
    cluster.wait_for_voters(voters + observers, [dead])
    # Two of four nodes are left, and they are a majority of the voters.
    cluster[voters[0]].kill()
    eventually(tolerant(lambda: cluster.metadata_leader().running()), "a running node leads the metadata")
    cx.admin().create_topics([NewTopic("later", 1, 1)])["later"].result(60)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=180)
def a_node_that_missed_all_changes_follows_a_leader_that_it_does_not_know(cx):
    cluster = ElasticCluster(cx).start()
    cluster[1].kill()
    cluster.add(4, wait=False)
    cluster.add(5, wait=False)
    for node in (cluster[2], cluster[3]):
        cluster.command("remove-node", node.node_id, "--yes", "--no-wait", of=cluster[4])
        equal(node.wait_until_stopped(), 0, "the exit code of the removed node")
        cluster.nodes.remove(node)
    cluster[1].start()
    cluster.wait_for_nodes()
    cluster.wait_for_voters([1, 4, 5])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=180)
def moves_continue_after_all_nodes_were_killed(cx):
    cluster = ElasticCluster(cx).start()
    topic = cx.topic(PARTITIONS)
    records = fill(cx, topic, count=8000, size=1000)
    node = cluster.add(4, "--throttle", "1KiB", wait=False)
    eventually(lambda: any(len(held) > 3 for held in cluster.assignment(topic).values()), "a move is under way")
    cluster.kill()
    cluster.come_back()
    cluster.command("add-node", 4, *addresses(node), "--throttle", "64MiB")
    cluster.wait_until_even(topic)
    equal(sorted(read_all(cx, topic, PARTITIONS)), records, "records")


def run_alone(cx, node):
    """Starts a single node on the directory and the port of `node`."""
    single = cx.new_broker(node.directory.name, settings={"node.id": str(node.node_id)})
    single.port = node.port
    return single.start()


@case(nodes=3, only_chronik=True, timeout_s=180)
def a_single_node_becomes_a_cluster_with_its_records_and_offsets(cx):
    cluster = ElasticCluster(cx)
    single = run_alone(cx, cluster[1])
    records = fill(cx, "kept")
    consumer = cx.consumer("readers")
    consumer.commit(offsets=[TopicPartition("kept", 0, 17)], asynchronous=False)
    consumer.close()
    single.kill()

    cluster.start()
    cluster.wait_for_voters([1, 2, 3])
    cluster.command("rebalance", "--copies", 3)
    for topic in ("kept", "__consumer_offsets"):
        cluster.wait_until_even(topic)
    cluster[1].kill()

    def leaders():
        return {held.leader for node in cluster.running() for held in cluster.partitions("kept", node).values()}

    eventually(tolerant(lambda: leaders() <= {2, 3}), "both other nodes know that they lead")
    equal(sorted(read_all(cx, "kept", PARTITIONS)), records, "records without the first node")
    equal(committed_offsets(cx.consumer("readers"), [TopicPartition("kept", 0)])[0].offset, 17, "the offset")


@breadth
@case(nodes=3, only_chronik=True)
def two_single_nodes_do_not_form_a_cluster(cx):
    cluster = ElasticCluster(cx)
    for node in cluster.nodes[:2]:
        run_alone(cx, node).stop()
    for node in cluster.nodes:
        node.prepare()
        node.launch()
    refused = eventually(lambda: [node for node in cluster.nodes if not node.running()], "a node refuses to start")[0]
    assert "Only one node can bring its data" in " ".join(refused.log_tail().split()), refused.log_tail()
    cluster.kill()
    for node in cluster.nodes[:2]:
        equal(run_alone(cx, node).stop(), 0, "the exit code of the unchanged single node")
