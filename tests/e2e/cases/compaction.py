"""Log compaction on one node and on several. The names of cases are short, because the path of `node.sock` contains them."""

import os
import time

import kafka
from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewTopic
from harness import commands, disk, http, released
from harness.cluster import tolerant
from harness.compaction import COMPACT, OFTEN, ON_COMMAND, compact, pairs, partition_values, read_partition, stored_records
from harness.configs import set_topic_configs
from harness.context import equal, eventually
from harness.followers import leader_and_followers, wait_in_sync
from harness.levels import FEATURE, LEVEL, feature_tool, wait_for_level
from harness.moves import reassign, wait_for_replicas
from harness.records import produce_all
from harness.registry import breadth, case
from harness.topics import on_two_nodes


@case(fresh=True, only_chronik=True, settings={**OFTEN, "log.cleaner.dedupe.buffer.size": "1024"})
def the_policy_is_switched_both_ways(cx):
    """Existing records in every codec, with more keys than fit into one pass."""
    topic = cx.topic(configs={"max.compaction.lag.ms": "100"})
    for codec in ("gzip", "snappy", "lz4", "zstd", "none"):
        producer = cx.producer(compression_type=codec, linger_ms=50)
        produce_all(producer, topic, pairs(50, "replaced"))
        produce_all(producer, topic, [*pairs(50, codec), (codec, "kept" * 50), (f"no {codec}", None)])
    newest = sorted({record[1]: record for record in read_partition(cx, topic)}.values())
    set_topic_configs(cx, topic, {"cleanup.policy": "compact"})
    eventually(lambda: read_partition(cx, topic) == newest, "one record of each key is left, tombstones included")
    eventually(lambda: metric(cx.broker, "log_bytes", state="dirty") == 0, "nothing is dirty")
    assert metric(cx.broker, "passes_total") > 5 and metric(cx.broker, "removed_bytes_total") > 0

    cx.broker.kill()
    cx.broker.start()
    equal(read_with_command(cx, topic), [value or "" for _, _, value, _ in newest])

    set_topic_configs(cx, topic, {"cleanup.policy": "delete"})
    produce_all(cx.producer(), topic, pairs(50, "again"))
    compact(cx, cx.broker)
    equal(len(read_partition(cx, topic)), len(newest) + 50)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def clients_read_over_fillers(cx):
    """With fetches that are smaller than any batch with records."""
    topic, producer = cx.topic(configs=COMPACT), cx.producer(transactional_id="writer")
    for _ in range(4):
        produce_all(cx.producer(enable_idempotence=True), topic, [("0", "replaced")])
    producer.init_transactions(60)
    wanted = [str(number) for number in range(15)]
    for key in wanted:
        for value, end in ((key, producer.commit_transaction), ("aborted", producer.abort_transaction)):
            producer.begin_transaction()
            produce_all(producer, topic, [(key, "replaced"), (key, value)])
            end(60)

    def is_compacted():
        compact(cx, cx.broker)
        equal(partition_values(cx, topic), wanted)
        return stored_records(cx, cx.broker, topic) == 2 * len(wanted) + 1

    eventually(is_compacted, "the values, their markers and the last marker are left")
    equal(partition_values(cx, topic, isolation_level="read_uncommitted", max_partition_fetch_bytes=70), wanted)
    equal(read_with_command(cx, topic), wanted)
    equal(cx.go("read-compacted", topic, len(wanted)).split(), wanted)
    small = {"auto_offset_reset": "earliest", "max_partition_fetch_bytes": 70, "consumer_timeout_ms": 30_000}
    consumer = kafka.KafkaConsumer(topic, bootstrap_servers=cx.bootstrap, **small)
    equal([next(consumer).value.decode() for _ in wanted], wanted)
    consumer.close()
    arguments = ["--bootstrap-server", cx.bootstrap, "--topic", topic, "--partition", "0", "--offset", "0", "--max-messages", "15"]
    options = ["--isolation-level", "read_committed", "--command-property", "max.partition.fetch.bytes=70"]
    printed = cx.java_tool("org.apache.kafka.tools.consumer.ConsoleConsumer", *arguments, *options)
    equal([line for line in printed.splitlines() if line.isalnum()], wanted)


@breadth
@case(fresh=True, only_chronik=True, settings=OFTEN)
def ratio_lag_and_horizon_apply(cx):
    differences = [{"min.cleanable.dirty.ratio": "1"}, {"min.compaction.lag.ms": "3600000"}, {}]
    lazy, young, normal = topics = [cx.topic(configs={**COMPACT, "segment.ms": "100", **more}) for more in differences]
    producer, now_ms = cx.producer(), int(time.time() * 1000)
    for topic in topics:
        for key, value, age_ms in (("a", "old", 1000), ("a", None, 1000), ("b", "in the active segment", 0)):
            producer.produce(topic, value, key, timestamp=now_ms - age_ms)
            equal(producer.flush(30), 0)
    eventually(lambda: len(read_partition(cx, normal)) == 1, "the tombstone goes without further records")
    equal([len(read_partition(cx, topic)) for topic in (lazy, young)], [3, 3])
    assert compact(cx, cx.broker)["dirty_bytes"] > 0
    assert len(read_partition(cx, lazy)) < 3 and len(read_partition(cx, young)) == 3


@breadth
@case(fresh=True, only_chronik=True, settings={**OFTEN, "log.cleaner.io.max.bytes.per.second": "1"})
def a_throttled_pass_holds_up_neither_producers_nor_a_stop(cx):
    topic = cx.topic(configs={**COMPACT, "max.compaction.lag.ms": "1"})
    directory = disk.directory(cx.broker, topic, disk.topic_id(cx, topic), 0)
    produce_all(cx.producer(), topic, [("key", "v" * 10_000)] * 10)
    eventually(lambda: len(list(directory.glob("*.log"))) > 1, "the pass has closed the segment")
    produce_all(cx.producer(), topic, [("key", "v" * 500_000)] * 10)
    equal((len(read_partition(cx, topic)), metric(cx.broker, "passes_total"), cx.broker.stop()), (20, 0, 0))


@case(fresh=True, only_chronik=True, settings={**OFTEN, "log.cleaner.enable": "false", "offsets.topic.num.partitions": "1"})
def a_grown_offsets_topic_shrinks_to_its_groups(cx):
    topic, consumer = cx.topic(partitions=10), cx.consumer("group")
    for offset in range(1, 101):
        consumer.commit(offsets=[TopicPartition(topic, number, offset, "m" * 2000) for number in range(10)], asynchronous=False)
    consumer.close()
    equal(len(read_partition(cx, "__consumer_offsets")), 1000)
    cx.broker.stop()
    cx.broker.settings["log.cleaner.enable"] = "true"
    cx.broker.start()
    eventually(lambda: len(read_partition(cx, "__consumer_offsets")) == 10, "one record of each partition is left to load")
    cx.broker.kill()
    cx.broker.start()
    committed = cx.consumer("group").committed([TopicPartition(topic, number) for number in range(10)], timeout=30)
    equal([found.offset for found in committed], [100] * 10)


@case(ON_COMMAND, nodes=3, only_chronik=True, timeout_s=200)
def replicas_end_with_equal_content(cx):
    """One is offline for longer than the horizon, one is damaged, and one is added by a move."""
    cluster, topic = cx.cluster, on_two_nodes(cx, COMPACT)
    producer = cx.producer()
    produce_all(producer, topic, [("deleted", "old"), *pairs(5, "old")])
    cluster[2].stop()
    # The log of node 2 now ends within the offsets that one filler will cover.
    for records in (pairs(5, "newer"), [("deleted", None), *pairs(5, "newest")]):
        produce_all(producer, topic, records)
    compact(cx, cluster[1], cluster[1], cluster[1])
    equal(partition_values(cx, topic), [None] + ["newest"] * 5, "the tombstone waits for the offline replica")
    cluster.come_back([cluster[2]])
    cluster.wait_in_sync(topic)

    # Node 2 has other bytes in this place.
    cluster[1].stop()
    segment = min(disk.directory(cluster[1], topic, disk.topic_id(cx, topic), 0).glob("*.log"))
    segment.write_bytes(b"\1" + segment.read_bytes()[1:])
    cluster.come_back([cluster[1]])
    commands.run(cx, "compact", "-d", cluster[1].data_dir, bootstrap=False, code=None)
    eventually(lambda: "the damaged segment is repaired" in cluster[1].log_path.read_text(), "node 1 has copied the segment")
    cluster.wait_in_sync(topic)
    compact(cx, cluster[1], cluster[2])

    reassign(cluster[1], topic, [3, 2, 1])
    wait_for_replicas(cluster, topic, [3, 2, 1])
    for node in cluster.nodes:
        eventually(lambda node=node: compact(cx, node)["dirty_bytes"] == 0, "the replica is clean")

    def counts():
        compact(cx, *cluster.nodes)
        return [stored_records(cx, node, topic) for node in cluster.nodes]

    # A pass keeps the tombstone if another replica does not answer within 2 s.
    eventually(lambda: counts() == [5] * 3, lambda: f"each replica has 5 records: {counts()}")
    cluster[1].stop()
    equal(partition_values(cx, topic), ["newest"] * 5)

    # Node 1 keeps its files while it is no replica, and the others remove a tombstone.
    reassign(cluster[3], topic, [3])
    wait_for_replicas(cluster, topic, [3])
    produce_all(producer, topic, [("0", None)])
    compact(cx, cluster[3], cluster[3])
    equal(partition_values(cx, topic), ["newest"] * 4)
    reassign(cluster[3], topic, [3, 1])
    cluster.come_back([cluster[1]])
    wait_for_replicas(cluster, topic, [3, 1])
    cluster[3].stop()
    equal(partition_values(cx, topic), ["newest"] * 4)


@breadth
@case(ON_COMMAND, nodes=3, only_chronik=True, timeout_s=200)
def an_unclean_election_restores_values(cx):
    cluster, topic = cx.cluster, on_two_nodes(cx, {**COMPACT, "unclean.leader.election.enable": "true"})
    produce_all(cx.producer(), topic, pairs(5, "shared"))
    cluster[2].stop()
    produce_all(cx.producer(), topic, pairs(5, "lost"))
    assert compact(cx, cluster[1])["removed_bytes"] > 0
    cluster[1].kill()
    cluster.come_back([cluster[2]])
    eventually(tolerant(lambda: cluster.partitions(topic, cluster[3])[0].leader == 2), "node 2 leads", timeout_s=60)
    cluster.come_back([cluster[1]])
    cluster.wait_in_sync(topic)
    cluster[2].stop()
    equal(partition_values(cx, topic), ["shared"] * 5)


@breadth
@case({**ON_COMMAND, "chronik.commit": "in-sync"}, nodes=5, only_chronik=True, timeout_s=200)
def a_killed_copy_restores_values(cx):
    """Node 3 copies a compacted log, and is killed before a checkpoint has its high watermark.

    One of three replicas commits alone, which only the in-sync commit allows.
    """
    cluster, topic, configs = cx.cluster, cx.name(), {**COMPACT, "unclean.leader.election.enable": "true"}
    cluster.wait_for_nodes()
    cx.admin().create_topics([NewTopic(topic, 1, replica_assignment=[[1, 2, 3]], config=configs)])[topic].result(30)
    cluster.wait_in_sync(topic)
    cluster[3].stop()
    for record in (("a", "shared"), ("b", "shared")):
        produce_all(cx.producer(), topic, [record])
    cluster[2].stop()
    produce_all(cx.producer(), topic, [("a", "lost")])
    compact(cx, cluster[1])
    cluster.come_back([cluster[3]])
    eventually(tolerant(lambda: 3 in cluster.partitions(topic, cluster[1])[0].in_sync), "node 3 has copied the log")
    cluster[3].kill()
    cluster[1].kill()
    cluster.come_back([cluster[2]])
    eventually(tolerant(lambda: cluster.partitions(topic, cluster[4])[0].leader == 2), "node 2 leads", timeout_s=60)
    cluster.come_back([cluster[1], cluster[3]])
    cluster.wait_in_sync(topic)
    cluster[1].stop()
    cluster[2].stop()
    equal(partition_values(cx, topic), ["shared"] * 2)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def fixed_followers_remove_tombstones(cx):
    *nodes, topic = leader_and_followers(cx)
    set_topic_configs(cx, topic, COMPACT)
    produce_all(cx.producer(), topic, [("a", "old"), ("a", None), ("b", "kept")], partition=0)

    nodes[2].stop()
    compact(cx, *nodes[:2] * 3)
    equal(partition_values(cx, topic), [None, "kept"], "the tombstone waits for the offline follower")
    nodes[2].start()

    def is_compacted():
        compact(cx, *nodes)
        return [stored_records(cx, node, topic) for node in nodes] == [1, 1, 1]

    eventually(is_compacted, "each node has one record")

    # A follower takes over and removes a tombstone. Then the old leader returns with its files.
    for node in nodes:
        node.stop()
    old, new = nodes[0], cx.use(nodes[1].alone().start())
    produce_all(cx.producer(), topic, [("b", None), ("c", "new")], partition=0)
    compact(cx, new, new)
    new.stop()
    new.leads(old).start()
    cx.use(old.follows().start())
    wait_in_sync(new, topic, 2)
    eventually(lambda: partition_values(cx, topic) == ["new"], "the old leader has dropped the deleted key")


@breadth
@case(ON_COMMAND, nodes=3, only_chronik=True, timeout_s=200)
def a_repair_outlasts_a_lost_tail(cx):
    """The damaged segment ends with a record that the new leader lacks."""
    cluster, topic = cx.cluster, on_two_nodes(cx, {**COMPACT, "min.insync.replicas": "2"})
    produce_all(cx.producer(), topic, pairs(2, "committed"))
    damage_and_depose(cx, topic)
    eventually(lambda: "the damaged segment is repaired" in cluster[1].log_path.read_text(), "node 1 is repaired", timeout_s=60)
    cluster.wait_in_sync(topic)
    cluster[2].stop()
    equal(partition_values(cx, topic), ["committed"] * 2)


@breadth
@case(ON_COMMAND, nodes=3, only_chronik=True, timeout_s=200)
def a_repair_ends_at_the_tail(cx):
    """The same, but the new leader has compacted the damaged part."""
    cluster, topic = cx.cluster, on_two_nodes(cx, {**COMPACT, "min.insync.replicas": "2"})
    for value in ("replaced", "committed"):
        produce_all(cx.producer(), topic, pairs(2, value))
    eventually(lambda: compact(cx, cluster[2]) and stored_records(cx, cluster[2], topic) == 2, "node 2 has compacted")
    damage_and_depose(cx, topic)
    eventually(lambda: "the damaged segment is repaired" in cluster[1].log_path.read_text(), "node 1 is repaired", timeout_s=60)
    cluster.wait_in_sync(topic)
    cluster[2].stop()
    equal(partition_values(cx, topic), ["committed"] * 2)


def damage_and_depose(cx, topic):
    """Gives node 1 an uncommitted record in a damaged segment, and makes it a follower of node 2."""
    cluster = cx.cluster
    cluster[2].stop()
    produce_all(cx.producer(acks=1, enable_idempotence=False), topic, [("tail", "uncommitted")])
    directory = disk.directory(cluster[1], topic, disk.topic_id(cx, topic), 0)
    cluster[1].stop()
    segment = min(directory.glob("*.log"))
    segment.write_bytes(b"\1" + segment.read_bytes()[1:])
    cluster.come_back([cluster[1]])

    def is_found():
        commands.run(cx, "compact", "-d", cluster[1].data_dir, bootstrap=False, code=None)
        return "are damaged on the disk" in cluster[1].log_path.read_text()

    eventually(is_found, "node 1 has found the damage")
    time.sleep(1)
    cluster[1].kill()
    cluster.come_back([cluster[2]])
    eventually(tolerant(lambda: cluster.partitions(topic, cluster[3])[0].leader == 2), "node 2 leads", timeout_s=60)
    cluster.come_back([cluster[1]])


@case(fresh=True, only_chronik=True, timeout_s=200)
def the_released_program_reads_the_log(cx):
    node, topic = cx.broker, cx.topic(configs={"cleanup.policy": "compact"})
    for records in (pairs(5, "old"), [*pairs(5, "new"), ("0", None)]):
        produce_all(cx.producer(), topic, records)
    compact(cx, node)
    compacted = read_partition(cx, topic)
    equal(len(compacted), 5)
    feature_tool(cx, "downgrade", "--feature", f"{FEATURE}=0")
    wait_for_level(node, 0)
    equal(compact(cx, node), None, "below level 4 nothing is compacted")
    for program in (released.program(), os.environ["E2E_SERVER"]):
        node.stop()
        node.binary = program
        node.start()
        produce_all(cx.producer(), topic, pairs(5, "later"))
        equal(read_partition(cx, topic)[:5], compacted)
    wait_for_level(node, LEVEL)
    compact(cx, node)
    equal(partition_values(cx, topic), ["later"] * 5)


def metric(node, name, **labels):
    return http.scrape(node)(f"chronik_compaction_{name}", **labels)


def read_with_command(cx, topic):
    return commands.run(cx, "consume", topic, "--exit").out.splitlines()


@case(fresh=True, only_chronik=True)
def compact_reaches_a_node_with_a_long_path(cx):
    node = cx.new_broker("long" * 30).start()
    compact(cx, node)
    assert (node.data_dir / "node.sock").exists()
