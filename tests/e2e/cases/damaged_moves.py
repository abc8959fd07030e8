"""Moves of partitions with damaged records neither wait in silence nor drop an intact copy."""

from harness import commands, disk, wire
from harness.backups import records
from harness.context import equal, eventually
from harness.damage import SEGMENT_BYTES, turn_bits
from harness.damage import VALUES as MANY_VALUES
from harness.records import consume, produce_all
from harness.registry import breadth, case
from harness.status import wait_for_problem
from harness.topics import placed_topic

VALUES = [b"first", b"the intact value", b"last"]
STILL_RUNNING = 9


def written_topic(cx, replicas):
    """Returns a topic whose records node 3 has in a segment."""
    topic = placed_topic(cx, [replicas])
    for value in VALUES:
        produce_all(cx.producer(), topic, [(None, value)])
    commands.run(cx, "compact", "-d", cx.cluster[3].data_dir, bootstrap=False)
    return topic


def damage(node):
    node.stop()
    for path in (node.data_dir / "topics").rglob("*.log"):
        path.write_bytes(path.read_bytes().replace(VALUES[1], b"the BROKEN value"))
    node.start()


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240)
def a_move_from_a_damaged_replica_says_that_it_waits(cx):
    topic = written_topic(cx, [3])
    damage(cx.cluster[3])
    move = ["cluster", "move", "-t", topic, "-p", 0, "--to", 1, "--timeout", "25s"]
    eventually(lambda: "do not grow" in commands.run(cx, *move, code=STILL_RUNNING).error, "the command says that it waits", timeout_s=120)
    assert "mend the damaged records" in wait_for_problem(cx, "MOVING_PARTITIONS")["fix"]


@case(nodes=3, only_chronik=True, timeout_s=240)
def a_lower_replication_factor_waits_for_the_repair_of_unread_damage(cx):
    cluster = cx.new_cluster(storage={"scrub_rate": "0B"}).start()
    topic = placed_topic(cx, [[1, 3]], configs={"segment.bytes": str(SEGMENT_BYTES)})
    produce_all(cx.producer(), topic, [(None, value) for value in MANY_VALUES])
    topic_id = disk.topic_id(cx, topic)
    cluster[3].stop()
    intact = turn_bits(cluster[3], topic, topic_id)
    cluster[3].start()
    cluster.wait_in_sync(topic)
    commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", 3, "--yes")
    equal([path for path, raw in intact.items() if path.read_bytes() != raw], [], "the files that are still damaged")
    equal([message.value() for message in consume(cx.consumer(), topic, len(MANY_VALUES))], MANY_VALUES)


@case(nodes=3, only_chronik=True, timeout_s=400)
def a_leader_finds_the_damage_that_its_new_replica_refuses(cx):
    cluster = cx.new_cluster(storage={"scrub_rate": "0B"}).start()
    topic = written_topic(cx, [3])
    cluster[3].stop(), cluster[3].start()
    # The leader trusts this read for five minutes.
    equal([message.value() for message in consume(cx.consumer(), topic, len(VALUES))], VALUES)
    [path] = [path for path in (cluster[3].data_dir / "topics").rglob("*.log") if VALUES[1] in path.read_bytes()]
    with path.open("r+b") as file:
        file.seek(path.read_bytes().index(VALUES[1]))
        file.write(b"the BROKEN value")
    commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", "3,1", "--no-wait")
    wait_for_problem(cx, "DAMAGED_REPLICAS")


def damage_during_a_move(cx, node_id, *ending):
    """Damages a replica while a move from node 3 waits for node 2, and node 1 has its copy. Then it ends the move."""
    cluster = cx.new_cluster(storage={"scrub_rate": "0B"}).start()
    topic = written_topic(cx, [3])
    cluster[2].stop()
    commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", "1,2", "--no-wait")
    eventually(lambda: len(cluster.partitions(topic)[0].in_sync) == 2, "node 1 has its copy", timeout_s=60)
    node = cluster[node_id]
    commands.run(cx, "compact", "-d", node.data_dir, bootstrap=False)
    [path] = [path for path in (node.data_dir / "topics").rglob("*.log") if VALUES[1] in path.read_bytes()]
    with path.open("r+b") as file:
        file.write(path.read_bytes().replace(VALUES[1], b"the BROKEN value"))
    commands.run(cx, "cluster", "move", "-t", topic, *ending)
    eventually(lambda: not commands.document(cx, "cluster", "move", "--list"), "the move has ended", timeout_s=60)
    cluster[2].start(), node.stop(), node.start()
    equal([record.value for record in records(cx, topic)], VALUES)


@case(nodes=3, only_chronik=True, timeout_s=240)
def a_cancelled_move_mends_its_origin_from_the_copy_that_it_has_made(cx):
    damage_during_a_move(cx, 3, "--cancel")


@case(nodes=3, only_chronik=True, timeout_s=240)
def a_move_to_one_replica_mends_that_from_its_origin(cx):
    damage_during_a_move(cx, 1, "-p", 0, "--to", 1, "--yes")


@case(nodes=3, only_chronik=True, timeout_s=240)
def damage_that_no_replica_can_mend_holds_a_lower_replication_factor(cx):
    """The other replica may have intact records behind it."""
    cluster, topic = cx.cluster, written_topic(cx, [1, 3])
    # Node 1 would mend its copy while node 3 is still intact, so both stay down until both are damaged.
    break_values(cx, cluster[1], VALUES[1]), break_values(cx, cluster[3], VALUES[1])
    cluster.come_back([cluster[1], cluster[3]])
    eventually(lambda: "no other replica has them" in cluster[3].log_tail(1000), "node 3 has asked for the records", timeout_s=100)
    cluster.wait_in_sync(topic)
    move = ["cluster", "move", "-t", topic, "-p", 0, "--to", 3, "--yes", "--timeout", "3s"]
    eventually(lambda: commands.run(cx, *move, code=None).code == STILL_RUNNING, "the move waits", timeout_s=60)
    assert "mend the damaged records" in wait_for_problem(cx, "SHRINKING_PARTITIONS")["fix"]


@case(nodes=3, only_chronik=True, timeout_s=240)
def the_only_intact_copy_is_neither_dropped_nor_given_up(cx):
    cluster, topic = cx.cluster, written_topic(cx, [1, 3])
    cluster[1].stop()
    damage(cluster[3])
    wait_for_problem(cx, "DAMAGED_REPLICAS")
    replace = ["cluster", "replace-node", 1, "--dry-run"]
    eventually(lambda: "--accept-data-loss" in commands.run(cx, *replace, code=None).error, "giving up node 1 needs consent", timeout_s=60)
    refused = commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", 3, "--yes", code=None)
    assert refused.code != 0 and "damaged" in refused.error, refused
    cluster[1].start()
    eventually(lambda: wire.fetch_from_replica(cluster[3].port, topic, 0, 1)[0] == 0, "node 3 is repaired", timeout_s=60)
    equal([record.value for record in records(cx, topic)], VALUES)


def stop_and_repair(cx, node, *flags, code=0):
    node.stop()
    return commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", *flags, bootstrap=False, code=code)


def keep_only_node_3(cx, topic):
    move = ["cluster", "move", "-t", topic, "-p", 0, "--to", 3, "--yes"]
    eventually(lambda: commands.run(cx, *move, code=None).code == 0, "node 3 is repaired, and has the only replica", timeout_s=100)


def break_values(cx, node, *values):
    commands.run(cx, "compact", "-d", node.data_dir, bootstrap=False)
    node.stop()
    for path in (node.data_dir / "topics").rglob("*.log"):
        for value in values:
            path.write_bytes(path.read_bytes().replace(value, value.upper()))


@case(nodes=3, only_chronik=True, timeout_s=240)
def a_repair_gives_up_no_record_that_another_replica_has(cx):
    node = cx.cluster[3]
    alone, copied = written_topic(cx, [3]), written_topic(cx, [1, 3])
    break_values(cx, node, VALUES[1])
    refused = stop_and_repair(cx, node, code=commands.REFUSED)
    assert "damaged segments that were not given up: 1" in refused.error, refused
    node.start()
    keep_only_node_3(cx, copied)
    equal([[record.value for record in records(cx, topic)] for topic in (alone, copied)], [VALUES[::2], VALUES])


@case(nodes=3, only_chronik=True, timeout_s=240)
def the_replica_with_less_damage_gives_up_first(cx):
    cluster, topic = cx.cluster, written_topic(cx, [1, 3])
    break_values(cx, cluster[1], VALUES[1]), break_values(cx, cluster[3], *VALUES[1:])
    cluster.come_back([cluster[1], cluster[3]])
    eventually(lambda: "Node 1 has later ones" in cluster[3].log_tail(1000), "node 3 has asked for the records", timeout_s=100)
    eventually(lambda: "no other replica has them" in cluster[1].log_tail(1000), "so has node 1", timeout_s=100)
    stop_and_repair(cx, cluster[3], code=commands.REFUSED)
    stop_and_repair(cx, cluster[1])
    cluster.come_back([cluster[1], cluster[3]])
    keep_only_node_3(cx, topic)
    equal([record.value for record in records(cx, topic)], VALUES[::2])


@case(nodes=3, only_chronik=True, timeout_s=240)
def a_replica_is_damaged_while_another_has_what_it_gave_up(cx):
    topic = written_topic(cx, [3, 1])
    cx.cluster[1].stop()
    damage(cx.cluster[3])
    assert "does not fetch those offsets again" in stop_and_repair(cx, cx.cluster[3], "--force").error
    cx.cluster[3].start()
    equal([record.value for record in records(cx, topic)], VALUES[::2])
    cx.cluster[1].start()
    wait_for_problem(cx, "DAMAGED_REPLICAS")
    move = ["cluster", "move", "-t", topic, "-p", 0, "--yes", "--to"]
    eventually(lambda: "that node 1 has" in cx.cluster[3].log_tail(1000), "node 3 names the fix")
    assert "damaged" in commands.run(cx, *move, 3, code=commands.FAILED).error
    commands.run(cx, *move, 1)
    keep_only_node_3(cx, topic)
    equal([record.value for record in records(cx, topic)], VALUES)
    eventually(lambda: commands.run(cx, "cluster", "status", code=None).code == 0, "the cluster is healthy", timeout_s=60)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240)
def such_a_replica_follows_again_when_writes_wait_for_it(cx):
    cluster, topic = cx.cluster, written_topic(cx, [1, 2, 3])
    break_values(cx, cluster[3], VALUES[1])
    stop_and_repair(cx, cluster[3], "--force")
    cluster[3].start()
    wait_for_problem(cx, "DAMAGED_REPLICAS")
    eventually(lambda: sorted(cluster.partitions(topic)[0].in_sync) == [1, 2], "node 3 is out of sync", timeout_s=60)
    cluster[2].stop()
    eventually(lambda: sorted(cluster.partitions(topic, cluster[1])[0].in_sync) == [1, 3], "node 3 is back", timeout_s=60)
    produce_all(cx.producer(), topic, [(None, b"later")])
    wait_for_problem(cx, "DAMAGED_REPLICAS")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240)
def a_replica_that_ends_earlier_proves_no_loss(cx):
    """It may have had the records on a disk that is away."""
    cluster, topic = cx.cluster, placed_topic(cx, [[3, 1]], configs={"min.insync.replicas": "1"})
    cluster[1].stop()
    for value in VALUES:
        produce_all(cx.producer(), topic, [(None, value)])
    break_values(cx, cluster[3], VALUES[1])
    cluster.come_back([cluster[1], cluster[3]])
    eventually(lambda: "node 1 ends before them" in cluster[3].log_tail(1000), "node 3 has asked for the records", timeout_s=100)
    stop_and_repair(cx, cluster[3], code=commands.REFUSED)
    stop_and_repair(cx, cluster[3], "--force")
    cluster[3].start()
    cluster.wait_in_sync(topic)
