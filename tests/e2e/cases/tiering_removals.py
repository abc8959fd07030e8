"""A move removes a running replica that has tiered records which its leader has deleted."""

from harness import commands
from harness.context import eventually
from harness.members import ElasticCluster
from harness.moves import reassign, wait_for_replicas
from harness.node_log import wait_for_log
from harness.registry import breadth, case
from harness.store import S3, Directory
from harness.tiering import EARLIEST_LOCAL, SEGMENT, TieredTopic, object_with, problem, value

# No node lists the store after its start, so none notices a loss.
cluster_case = case({"log.retention.check.interval.ms": "600000"}, nodes=3, only_chronik=True, timeout_s=400)
LOST = 150
STILL_RUNNING = 9


def only_on_node_3(cx, store):
    """Returns a topic whose first segments only node 3 keeps, and its file with the offset `LOST`."""
    cluster = ElasticCluster(cx)
    store.attach(*cluster.nodes)
    cluster.start()
    for node in 1, 2:
        commands.run(cx, "setting", "set", "--broker", node, "log.local.retention.bytes=1")
    topic = TieredTopic(cx, store, {"local.retention.bytes": None}, [1, 2, 3])
    topic.write(4 * SEGMENT)
    topic.until(EARLIEST_LOCAL, lambda offset: offset > LOST, timeout_s=90)

    def files(node):
        return [path for path in cluster[node].data_dir.glob(f"topics/{topic.id}/0/*.log") if int(path.stem) <= LOST]

    eventually(lambda: not files(2), "the other follower deletes its records too", timeout_s=90)
    cluster.wait_in_sync(topic.name)
    return topic, max(files(3))


def move(cx, topic, replicas):
    reassign(cx.cluster[1], topic.name, replicas)
    wait_for_replicas(cx.cluster, topic.name, replicas)


def lose_and_refuse(store):
    store.delete(object_with(store, LOST))
    store.fail("forbidden", methods=("PUT",), path=".part")


@cluster_case
def a_removed_replica_uploads_what_nobody_has_missed_yet(cx):
    topic, path = only_on_node_3(cx, store := Directory(cx))
    store.delete(object_with(store, LOST))
    move(cx, topic, [1, 2])
    eventually(lambda: not path.exists(), "the node deletes its old log", timeout_s=90)
    assert value(LOST) in store.read(object_with(store, LOST))
    topic.check()


@breadth
@cluster_case
def a_move_frees_the_untiered_records_while_the_store_is_away(cx):
    topic, path = only_on_node_3(cx, store := S3(cx))
    store.delete(object_with(store, LOST))
    store.fail("away")
    untiered = topic.end
    topic.write(4 * SEGMENT)

    def untiered_files():
        return [file for file in path.parent.glob("*.log") if int(file.stem) > untiered]

    eventually(untiered_files, "the outage fills the disk")
    move(cx, topic, [1, 2])
    eventually(lambda: not untiered_files(), "the node cuts its old log", timeout_s=200)
    assert path.exists()
    store.heal()
    eventually(lambda: not path.exists(), "the node deletes its old log", timeout_s=260)
    topic.check()


@breadth
@cluster_case
def a_replica_that_returns_to_its_cut_log_gets_all_records(cx):
    topic, path = only_on_node_3(cx, store := S3(cx))
    store.fail("away")
    untiered = topic.end
    topic.write(4 * SEGMENT)
    move(cx, topic, [1, 2])
    eventually(lambda: all(int(file.stem) <= untiered for file in path.parent.glob("*.log")), "the node cuts its old log", timeout_s=200)
    move(cx, topic, [3])
    store.heal()
    topic.until_readable(LOST)
    topic.check()


@cluster_case
def the_removal_of_a_node_waits_for_the_upload_of_its_last_copy(cx):
    topic, path = only_on_node_3(cx, store := S3(cx))
    lose_and_refuse(store)
    node = cx.cluster[3]

    def remove():
        return cx.cluster.command("remove-node", 3, "--yes", "--fewer-copies", "--timeout", "5s", code=STILL_RUNNING)

    eventually(lambda: "node 3 stays until the object store" in remove().stderr, "the command names the obstacle", timeout_s=90)
    assert node.running() and path.exists()
    store.heal()
    eventually(lambda: not node.running(), "the node is removed", timeout_s=260)
    topic.check()


@breadth
@cluster_case
def a_dead_node_with_the_last_copy_of_a_moved_replica_is_not_given_up_unasked(cx):
    topic, _ = only_on_node_3(cx, store := S3(cx))
    cluster = cx.cluster
    # A new metadata leader would lack the report of the dead node.
    if cluster.metadata_leader() is cluster[3]:
        cluster[3].stop()
        cluster[3].start()
    lose_and_refuse(store)
    move(cx, topic, [1, 2])
    eventually(
        lambda: "has lost" in problem(cluster[1], "TIER_FAILING") and topic.name in problem(cluster[1], "TIER_FAILING"),
        "the replicas know of the loss",
        timeout_s=90,
    )
    cluster[3].kill()
    assert topic.name in cluster.when_dead("replace-node", 3, "--yes", "--no-wait", code=commands.REFUSED).stderr


@breadth
@cluster_case
def a_last_copy_outlasts_an_outage_and_serves_the_returning_partition(cx):
    topic, path = only_on_node_3(cx, store := S3(cx))
    lose_and_refuse(store)
    move(cx, topic, [1, 2])
    node = cx.cluster[3]
    eventually(lambda: "last copy" in problem(node, "TIER_FAILING"), "the status names the last copy", timeout_s=90)
    store.fail("forbidden")
    eventually(lambda: "stays until the store has shown" in node.log_tail(1000), "the next check fails", timeout_s=90)
    assert path.exists()
    topic.write(SEGMENT)
    store.heal()
    move(cx, topic, [1, 2, 3])
    eventually(lambda: value(LOST) in topic.fetch(LOST)[1], "the node uploads the lost part", timeout_s=260)
    topic.check()
    eventually(lambda: "old copy" not in problem(node, "TIER_FAILING"), "the report of the old copy ends")


@breadth
@cluster_case
def a_store_that_fails_after_a_miss_does_not_cost_the_last_copy(cx):
    topic, path = only_on_node_3(cx, store := S3(cx))
    store.delete(object_with(store, LOST))
    # A node reads this object between a miss and its upload.
    store.fail("forbidden", path="/owner")
    move(cx, topic, [1, 2])
    wait_for_log(cx.cluster[3], "stays until the store has shown")
    assert path.exists()
    store.heal()
    eventually(lambda: not path.exists(), "the node deletes its old log", timeout_s=260)
    topic.check()


@breadth
@cluster_case
def one_object_that_fails_is_no_outage(cx):
    topic, path = only_on_node_3(cx, store := S3(cx))
    store.fail("forbidden", path=object_with(store, LOST).rsplit("/", 1)[0])
    move(cx, topic, [1, 2])
    wait_for_log(cx.cluster[3], "stays until the store has shown")
    assert path.exists()
    store.heal()
    eventually(lambda: not path.exists(), "the node deletes its old log", timeout_s=260)
