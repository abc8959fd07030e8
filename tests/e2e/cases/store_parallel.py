"""Work on many partitions overlaps at the store, within `tier.concurrency`. The cases count requests, and measure no time."""

import os

from confluent_kafka import TopicPartition
from harness import commands, disk
from harness.backups import Backups, records
from harness.context import equal, eventually, files_below
from harness.members import ElasticCluster
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import S3
from harness.tiering import metric, seal

# The collector sweeps all directories after 12 checks.
SETTINGS = {"log.retention.check.interval.ms": "1000"}
PARTITIONS, CONCURRENCY = 16, 8
# Uploads and deletions leave a quarter of the requests to reads.
WRITES = 6


def write(cx, topic, count, value_bytes):
    producer, value = cx.producer(batch_num_messages=1), os.urandom(value_bytes)
    for partition in range(PARTITIONS):
        produce_all(producer, topic, [(None, value)] * count, partition=partition)


def tier(cx, topic, nodes):
    for node in nodes:
        seal(cx, node)
    commands.run(cx, "topic", "set", topic, "remote.storage.enable=true", "local.retention.ms=1", "retention.ms=-1")
    eventually(lambda: sum(metric(node, "segments") for node in nodes) == PARTITIONS, "all partitions are uploaded", 90)


def gets(store, ending):
    return sum(method == "GET" and path.endswith(ending) for method, path in store.requests)


@breadth
@case(SETTINGS, fresh=True, only_chronik=True, timeout_s=240)
def tiering_on_one_node(cx):
    store, node = S3(cx), cx.use(cx.new_broker("node"))
    store.attach(node, concurrency=CONCURRENCY, cache_size="8MiB")
    node.start()
    # One chunk for each partition, and all of them twice the size of the cache.
    topic = cx.topic(PARTITIONS)
    write(cx, topic, 10, 100_000)
    with store.overlapping(3, methods=("PUT",), path=".part"):
        tier(cx, topic, [node])
    directory = node.data_dir / "topics" / disk.in_hexadecimal(disk.topic_id(cx, topic))
    eventually(lambda: not files_below(directory, ".log"), lambda: f"these files are deleted: {files_below(directory, '.log')}")
    equal([gets(store, "/index"), gets(store, ".part")], [PARTITIONS, 0], "the reads of the checks before those deletions")

    with store.overlapping(6, methods=("GET",), path=".part"):
        equal(len(records(cx, topic, PARTITIONS)), 10 * PARTITIONS)
    equal(gets(store, "/index"), 2 * PARTITIONS)
    assert metric(node, "cache_bytes") <= 8 << 20
    assert gets(store, ".part") < 1.5 * PARTITIONS, gets(store, ".part")

    node.stop()
    node.start()
    with store.overlapping(CONCURRENCY, methods=("GET",), path="/index"):
        found = cx.consumer().offsets_for_times([TopicPartition(topic, index, 1) for index in range(PARTITIONS)], 60)
    equal([(partition.error, partition.offset) for partition in found], [(None, 0)] * PARTITIONS)

    with store.overlapping(WRITES, methods=("POST",)):
        commands.run(cx, "topic", "delete", topic, "--yes")
        eventually(lambda: len(store.keys()) == 2, "only the owner and the heartbeat are left", 90)
    equal(store.in_flight_max, CONCURRENCY)


@case(fresh=True, only_chronik=True, timeout_s=240)
def backups_of_small_partitions(cx):
    store, topic = S3(cx), cx.topic(PARTITIONS)
    backups = Backups(cx, store)
    backups.file.write_text(f"{backups.file.read_text()}tier.concurrency = {CONCURRENCY}\n")
    write(cx, topic, 2, 1000)
    with store.overlapping(WRITES, methods=("PUT",), path="/data/"):
        backup = backups("create")["backup"]
    for command in (["verify"], ["restore", "--prefix", "copy."]):
        with store.overlapping(CONCURRENCY, methods=("GET",), path="/data/"):
            backups(*command)
    equal(records(cx, f"copy.{topic}", PARTITIONS), records(cx, topic, PARTITIONS))
    os.environ["AWS_DISABLE_BULK_DELETE"] = "true"
    with store.overlapping(WRITES, methods=("DELETE",), path="/data/"):
        backups("delete", backup, "--yes")
    equal((store.keys(), store.in_flight_max), ([], CONCURRENCY))


@breadth
@case(SETTINGS, nodes=3, only_chronik=True, timeout_s=300)
def new_replicas(cx):
    store, cluster = S3(cx), ElasticCluster(cx)
    store.attach(*cluster.nodes, concurrency=CONCURRENCY)
    cluster.start()
    topic = cx.topic(PARTITIONS)
    write(cx, topic, 2, 1000)
    tier(cx, topic, cluster.nodes)
    commands.run(cx, "topic", "set", topic, "local.retention.ms=3600000")
    cluster[3].kill()
    with store.overlapping(CONCURRENCY // 2, methods=("GET",), path=".part"):
        cluster.replace(cluster[3])
        cluster.wait_in_sync(topic)
    equal(gets(store, ".part"), PARTITIONS)
