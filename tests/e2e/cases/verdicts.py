"""A lag, a count or an exit code is true, or says that it is unknown."""

import pathlib
import shutil

from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewTopic
from harness import commands, http, transactions
from harness.api import Api
from harness.backups import MIB, Backups, fill, run_as
from harness.context import equal, eventually
from harness.groups import OFFSETS_TOPIC
from harness.links import OWN, linked, wait_until_equal
from harness.moves import move_first_partitions
from harness.offsets import committed_offsets
from harness.registry import breadth, case
from harness.security import start_secured
from harness.status import unready_reasons
from harness.store import S3, Directory

INCOMPLETE = 11
ONE_COORDINATOR = {"offsets.topic.num.partitions": "1"}


@case(fresh=True, only_chronik=True)
def markers_and_aborted_records_are_no_lag(cx):
    node = cx.broker
    topic, writer = cx.topic(), transactions.producer(cx)

    def has_lag(records, end):
        def figures():
            group, scrape = Api(node).get("/groups/readers"), http.scrape(node)
            metrics = [scrape(f"chronik_group_lag_{unit}", group="readers", topic=topic, partition=0) for unit in ("records", "seconds")]
            (described,) = commands.document(cx, "group", "describe", "readers")
            counts = [group["lag_records"], Api(node).get(f"/topics/{topic}")["lag_records"], metrics[0], described["lag"]]
            return counts, [group["lag_ms"] == 0, metrics[1] == 0]

        eventually(lambda: Api(node).items(f"/topics/{topic}/partitions", "end_offset") == [end], "the markers are written")
        eventually(lambda: figures() == ([records] * 4, [records == 0] * 2), f"the lag before offset {end} is {records}")

    transactions.begin(writer, topic, b"read")
    writer.commit_transaction(60)
    commit(cx, topic, [1])
    has_lag(0, end=2)
    transactions.begin(writer, topic, *[bytes(100)] * 1000)
    writer.abort_transaction(60)
    has_lag(0, end=1003)
    node.stop()
    node.start()
    has_lag(0, end=1003)
    Api(node).post(f"/topics/{topic}/records", {"records": [{"value": "v" * 10_000}]})
    has_lag(1, end=1004)


@case(nodes=3, only_chronik=True, settings=ONE_COORDINATOR, timeout_s=200)
def a_sum_is_unknown_while_a_partition_is_offline(cx):
    topic, coordinator = spread_topic(cx)
    move_first_partitions(cx, [OFFSETS_TOPIC], str(coordinator.node_id))
    lost, left = cx.cluster.others(coordinator)
    assert "of other nodes" in Api(coordinator).get("/cluster")["not_examined"][0]
    equal(Api(coordinator).get("/cluster")["verdict_scope"], "node")
    lost.stop()
    client = Api(coordinator)
    eventually(lambda: client.get(f"/topics/{topic}")["offline_partitions"] == 1, "a partition is offline")
    page, group = client.get("/topics"), client.get("/groups/readers")
    equal([page["items"][0]["records"], page["items"][0]["lag_records"], group["lag_records"], group["lag_ms"]], [None] * 4)
    assert topic in page["warnings"][0], page
    assert http.scrape(coordinator)("chronik_group_lag_unknown_partitions", group="readers") >= 1
    assert "lag unknown" in commands.run(cx, "group", "describe", "readers", code=INCOMPLETE).out
    assert f"{topic}-{lost.node_id - 1}" in commands.run(cx, "topic", "describe", topic, code=INCOMPLETE).error

    cx.cluster.come_back([lost])
    coordinator.stop()
    eventually(lambda: OFFSETS_TOPIC in str(Api(left).get("/groups")["warnings"]), "the list says that groups are missing")
    for arguments in ["list"], ["describe", "readers"], ["delete", "readers", "--if-exists", "--yes"]:
        commands.run(cx, "group", *arguments, code=INCOMPLETE)


@breadth
@case(nodes=3, only_chronik=True, settings=ONE_COORDINATOR, timeout_s=200)
def the_last_node_does_not_present_old_metadata_as_current(cx):
    topic, _ = spread_topic(cx)
    leader = cx.cluster.metadata_leader()
    left, other = cx.cluster.others(leader)
    for node in leader, other:
        node.pause()
    for node in leader, other:
        node.kill()
    eventually(lambda: unready_reasons(left) == ["NO_METADATA_LEADER"], "the node is not ready", 60)
    eventually(lambda: Api(left).items("/partitions", "topic", condition="offline") == [topic] * 2, "partitions are offline", 60)
    page = Api(left).get("/topics")
    equal([(item["records"], item["offline_partitions"]) for item in page["items"]], [(None, 2)])
    assert "no metadata leader" in page["warnings"][0], page
    for arguments in ["topic", "list", "-o", "wide"], ["cluster", "elect", "--unclean", "--topic", topic]:
        assert "may be out of date" in commands.run(cx, *arguments, code=INCOMPLETE).error


@breadth
@case(nodes=3, only_chronik=True, settings=ONE_COORDINATOR, timeout_s=200)
def a_user_without_rights_to_topics_learns_that_groups_are_missing(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("alice")
    commands.run(cx, "acl", "add", "--user", "alice", "--operation", "Describe", "--group", "readers")
    commit(cx, cx.topic(), [0])
    coordinator = cx.cluster.leader(OFFSETS_TOPIC)
    move_first_partitions(cx, [OFFSETS_TOPIC], str(coordinator.node_id))
    assert "readers" in run_as(cx, security, "alice", "group list").out
    coordinator.stop()
    eventually(lambda: "groups may be missing" in run_as(cx, security, "alice", "group list", code=INCOMPLETE).error, "the warning")


@case(only_chronik=True)
def config_check_refuses_a_directory_below_a_file(cx):
    ended = commands.run(cx, "config", "check", "-d", str(pathlib.Path(__file__) / "data"), code=commands.CONFIGURATION, bootstrap=False)
    assert "is a file" in ended.error and not ended.out, ended


@case(only_chronik=True)
def config_check_does_not_vouch_for_a_store_that_it_has_not_tried(cx):
    store, path = cx.directory / "store", cx.directory / "tiered.toml"
    store.mkdir(parents=True)
    path.write_text(f'[tier]\nurl = "file://{store}"\n')

    def verdicts(*flags, code=0):
        out = commands.run(cx, "config", "check", "-c", path, *flags, code=code, bootstrap=False).out
        return [line.partition(", as far as tried; ")[2] for line in out.splitlines() if line.startswith("configuration valid: ")]

    equal(verdicts(), ["not tried: the object store (use --online)"])
    equal(verdicts("--online"), [""])
    shutil.rmtree(store)
    equal(verdicts("--online", code=None), [])


@case(**OWN)
def clusterz_examines_the_links(cx):
    east, west = linked(cx)
    wait_until_equal(east, west, east.topic())

    def view():
        status, found = http.document(west.broker, "/clusterz")
        equal((status, found["verdict_scope"], found["not_examined"]), (200, "cluster", []))
        return found["verdict"], any(problem["code"] == "LINK_TROUBLE" for problem in found["problems"])

    eventually(lambda: view() == ("HEALTHY", False), "a working link is healthy", 60)
    east.kill()
    eventually(lambda: view() == ("DEGRADED", True), "the lost source is reported", 60)


@case(fresh=True, only_chronik=True)
def a_backup_replaces_a_damaged_chunk_or_says_that_it_has_not_read_it(cx):
    topic = cx.topic()
    fill(cx, topic, 1)
    for store, reading, trusting in (Directory(cx), [], ["--verify-reused=false"]), (S3(cx), ["--verify-reused"], []):
        backups = Backups(cx, store)
        assert "not read" not in backups.run("create", *trusting).out
        assert backups("create", "--dry-run", *reading)["download_bytes"] > MIB
        assert backups("create", *reading)["upload_bytes"] < MIB
        [chunk] = backups.chunks()
        store.write(chunk, b"\1" + store.read(chunk)[1:])
        assert "created, reused chunks not read" in backups.run("create", *trusting).out
        unread = backups("create", *trusting)
        equal((unread["result"], unread["unchecked_bytes"]), ("created", unread["size_bytes"]))
        ended = backups.run("create", *reading)
        assert chunk in ended.error and "not read" not in ended.out, ended
        equal(backups("verify")["result"], "intact")


def spread_topic(cx):
    """Returns a topic with one partition and one unread record on each node, and the coordinator of its group."""
    topic = cx.name()
    cx.admin().create_topics([NewTopic(topic, 3, replica_assignment=[[1], [2], [3]])])[topic].result(30)
    cx.wait_for_topic(topic, 3)
    Api(cx.cluster[1]).post(f"/topics/{topic}/records", {"records": [{"value": "v", "partition": index} for index in range(3)]})
    commit(cx, topic, [0, 0, 0])
    return topic, cx.cluster.leader(OFFSETS_TOPIC)


def commit(cx, topic, offsets):
    consumer = cx.consumer(group="readers")
    committed_offsets(consumer, [TopicPartition(topic, 0)])
    consumer.commit(offsets=[TopicPartition(topic, index, offset) for index, offset in enumerate(offsets)], asynchronous=False)
    consumer.close()
