"""Backup and restore on one node: what comes back, what is uploaded, and what damage and deletion do."""

import os
import time
from pathlib import Path

import kafka
from confluent_kafka import TopicPartition
from harness import acls, commands, share, transactions, wire
from harness.backups import MIB, UNFINISHED, Backups, assert_closed, commit, committed, destroy, fill, produce_raw, records
from harness.commands import FAILED, NOT_FOUND, REFUSED, USAGE
from harness.compaction import COMPACT, compact
from harness.configs import config_values
from harness.context import equal, eventually
from harness.records import deliver, produce_all
from harness.registry import case
from harness.store import S3, Directory
from harness.topics import delete_before

CORRUPT_MESSAGE, INVALID_RECORD = 2, 87
VERSION_1 = Path(__file__).resolve().parents[3] / "crates/tier/testdata/version-1"
BROKER = 4
DAY_MS = 86_400_000


@case({"log.retention.ms": "-1"}, fresh=True, only_chronik=True)
def a_destroyed_node_comes_back(cx):
    backups = Backups(cx, Directory(cx))
    plain, emptied, table = cx.topic(), cx.topic(), cx.topic(configs=COMPACT)
    large = cx.topic(configs={"max.message.bytes": str(10 * MIB), "message.timestamp.type": "LogAppendTime"})
    for codec in ("gzip", "snappy", "lz4", "zstd", "none"):
        producer = cx.producer(compression_type=codec, linger_ms=50, message_max_bytes=10 * MIB)
        producer.list_topics(timeout=30)
        for topic in (plain, emptied, table):
            for key in ("a", codec, "b", "c"):
                producer.produce(topic, codec * 50, key, headers=[("codec", codec)])
        equal(producer.flush(60), 0)
    deliver(producer, large, value=os.urandom(9 * MIB))
    delete_before(cx, plain, 2)
    delete_before(cx, emptied, 20)
    backups("create")
    # The tombstone comes and goes between two backups.
    produce_all(producer, table, [("gzip", None), ("a", "last")])
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, table)))[1] == 7, "the tombstone is gone")
    commit(cx, "billing", plain, 7, "note")
    queue = share.Group(cx, plain, auto_offset_reset="earliest")
    queue.reset(9)

    def state():
        consumer = cx.consumer()
        bounds = [consumer.get_watermark_offsets(TopicPartition(topic, 0), 30) for topic in (plain, emptied, table)]
        consumer.close()
        topics = [(records(cx, topic), config_values(cx, "topic", topic)) for topic in (plain, emptied, table, large)]
        return bounds, committed(cx, "billing", plain), queue.offsets(), config_values(cx, "group", queue.name), *topics

    before = state()
    backups("create")
    destroy(cx, [cx.broker])
    del cx.broker.settings["log.retention.ms"]
    cx.broker.start()
    backups("restore")
    cx.broker.kill()
    cx.broker.start()
    for found, wanted in zip(state(), before, strict=True):
        equal(found, wanted)
    equal(deliver(cx.producer(), emptied, value="next").offset(), 20)
    assert "exists" in backups.run("restore", code=REFUSED).error
    backups("create")
    assert "several clusters" in backups.run("restore", code=USAGE).error


@case(fresh=True, only_chronik=True)
def a_restore_keeps_the_retention_of_other_topics(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(name="short")
    acls.anonymous(cx.broker).do("IncrementalAlterConfigs", acls.config(BROKER, "", "log.retention.ms", "60000"))
    backups("create")
    destroy(cx, [cx.broker])
    cx.broker.start()
    other = cx.topic(name="other")
    before = config_values(cx, "topic", other)
    assert "log.retention.ms is left out" in backups.run("restore").error
    equal(config_values(cx, "topic", other), before)
    equal(config_values(cx, "topic", topic)["retention.ms"], "60000")


@case(fresh=True, only_chronik=True)
def only_committed_transactions_come_back(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic()
    first, second = (transactions.producer(cx, name) for name in ("first", "second"))
    transactions.begin(first, topic, "committed late")
    transactions.begin(second, topic, "aborted late")
    # Large enough for the next backup to keep the chunk, in which both transactions are open.
    deliver(cx.producer(enable_idempotence=True), topic, key="plain", value=bytes(100_000))
    earlier = backups("create")["backup"]
    second.abort_transaction(60)
    transactions.begin(second, topic, "committed")
    second.commit_transaction(60)
    transactions.begin(second, topic, "open")
    first.commit_transaction(60)
    assert backups("create")["upload_bytes"] < 100_000
    written = records(cx, topic, isolation_level="read_uncommitted")
    del first, second
    destroy(cx, [cx.broker])
    cx.broker.start()
    backups("restore")
    backups("restore", "--backup", earlier, "--rename", f"{topic}=earlier")
    wanted = [record for record in written if record.value not in (b"aborted late", b"open")]
    equal(len(wanted), 3)
    for isolation in ("read_committed", "read_uncommitted"):
        equal(records(cx, topic, isolation_level=isolation), wanted)
    equal([(record.offset, record.key) for record in records(cx, "earlier")], [(2, b"plain")])
    # The log ends with a filler, which consumers have to pass.
    consumer, partition = kafka.KafkaConsumer(bootstrap_servers=cx.bootstrap), kafka.TopicPartition(topic, 0)
    consumer.assign([partition])
    consumer.seek(partition, 0)
    eventually(lambda: (consumer.poll(100), consumer.position(partition))[1] == 8, "kafka-python reaches the end")
    consumer.close()
    # The new cluster gives out the same producer ID, and the sequence begins at 0 again.
    writer = transactions.producer(cx, "first")
    transactions.begin(writer, topic, "new")
    writer.commit_transaction(60)
    eventually(lambda: [record.value for record in records(cx, topic)[3:]] == [b"new"], "the new record is visible")


@case(fresh=True, only_chronik=True)
def a_point_in_time_is_restored_beside_the_topic(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(name="orders", configs={"retention.ms": "-1"})
    base_ms, producer = int(time.time() * 1000) - 30 * DAY_MS, cx.producer(compression_type="zstd", linger_ms=100)
    for number in range(10):
        producer.produce(topic, "value" * 20, timestamp=base_ms + number)
    equal(producer.flush(60), 0)
    commit(cx, "ahead", topic, 9)
    commit(cx, "behind", topic, 3)
    written = records(cx, topic)
    backups("create")
    commands.run(cx, "topic", "delete", topic, "--yes")
    deliver(cx.producer(), cx.topic(name=topic), value="of the new topic")
    backups("create")

    restore = ("restore", "ord*", "--until", base_ms + 5, "--prefix", "old.")
    assert "retention will delete" in backups.run(*restore, "--dry-run", "--set", f"retention.ms={DAY_MS}", code=commands.INCOMPLETE).error
    assert "old.orders" not in cx.admin().list_topics(timeout=30).topics
    backups(*restore)
    equal(records(cx, "old.orders"), written[:6])
    equal([committed(cx, group, "old.orders")[0] for group in ("old.ahead", "old.behind")], [6, 3])
    equal(deliver(cx.producer(), "old.orders", value="next").offset(), 6)
    backups("restore", "--prefix", "new.")
    equal([record.value for record in records(cx, "new.orders")], [b"of the new topic"])
    assert "--backup" not in backups.run("restore", "absent", code=NOT_FOUND).error
    assert "--backup 20261220T100000.000Z" in " ".join(backups.run("restore", "20261220T100000.000Z", code=NOT_FOUND).error.split())
    backups.run("create", "absent", code=NOT_FOUND)
    backups.run("create", "__consumer_offsets", code=USAGE)


@case(fresh=True, only_chronik=True)
def a_pattern_prefers_a_backup_of_all_its_topics(cx):
    backups = Backups(cx, Directory(cx))
    for name in ("orders.eu", "orders.us"):
        cx.topic(name=name)
    backups("create")
    newest = backups("create", "orders.eu")["backup"]
    equal(backups("restore", "orders.*", "--prefix", "a.")["topics"], 2)
    equal(backups("restore", "orders.eu", "--prefix", "b.")["backup"], newest)
    narrow = backups("restore", "orders.*", "--prefix", "c.", "--backup", newest, code=11)
    equal(narrow["result"], "restored, incomplete")


@case(fresh=True, only_chronik=True)
def backups_share_chunks_and_damage_is_named(cx):
    store = S3(cx)
    backups, topic = Backups(cx, store), cx.topic()

    def as_estimated(*arguments):
        keys, estimate = store.keys(), backups(*arguments, "--dry-run")
        equal(store.keys(), keys)
        store.requests.clear()
        done = backups(*arguments)
        equal((done["requests"], sum(done["requests"].values())), (estimate["requests"], len(store.requests)))
        assert all(abs(done[key] - estimate[key]) < 10_000 for key in ("upload_bytes", "download_bytes")), (done, estimate)
        return done

    fill(cx, topic, 9)
    as_estimated("create")
    fill(cx, topic, 1)
    assert MIB < as_estimated("create")["upload_bytes"] < 1.1 * MIB
    assert as_estimated("verify")["download_bytes"] > 10 * MIB

    intact, damaged, missing = backups.chunks()
    store.write(damaged, b"\1" + store.read(damaged)[1:])
    store.delete(missing)
    equal(backups("verify", code=FAILED)["damaged"], [damaged, missing])
    assert damaged in backups.run("restore", "--prefix", "a.", code=FAILED).error
    assert_closed(cx.port, f"a.{topic}")
    assert "not complete" in backups.run("create", "--dry-run", code=11).out
    commands.run(cx, "topic", "delete", f"a.{topic}", "--yes")
    faults = [store.fail(kind, methods=("PUT",), path=path, times=1) for kind in ("cut", "lose") for path in ("/data/", ".manifest")]
    newest = backups("create", "--full")["backup"]
    assert all(fault.hits for fault in faults)

    backups.run("delete", "--keep", "1", code=REFUSED)
    equal(len(as_estimated("delete", "--before", "2100-01-01", "--yes")["backups"]), 1)
    # The restore that has failed could still be continued.
    [pinned] = {row["id"] for row in backups("list")} - {newest}
    equal(as_estimated("delete", pinned, "--yes")["backups"], [pinned])
    assert intact in backups.chunks() and damaged not in backups.chunks()
    as_estimated("restore", "--prefix", "b.")
    equal(records(cx, f"b.{topic}"), records(cx, topic))

    [manifest] = store.keys("backups/manifests/")
    store.write(manifest, store.read(manifest).replace(b'"start_offset":0', b'"start_offset":1'))
    for command in (["verify"], ["delete", "--keep", "1"]):
        assert manifest in backups.run(*command, code=FAILED).error
    backups("delete", newest, "--yes")
    equal(store.keys(), [])


@case(fresh=True, only_chronik=True)
def verify_fails_for_an_older_manifest_that_stops_a_restore(cx):
    backups, topic = Backups(cx, store := Directory(cx)), cx.topic()
    for _ in range(2):
        fill(cx, topic, 1)
        newest = backups("create")["backup"]
    older = min(store.keys("backups/manifests/"))
    store.write(older, b"")
    for command in (["restore", "--prefix", "a."], ["verify"]):
        assert older in backups.run(*command, code=FAILED).error
    equal(backups("verify", newest)["result"], "intact")


@case(fresh=True, only_chronik=True)
def a_clock_that_was_ahead_makes_a_point_in_time_incomplete(cx):
    backups, topic, producer = Backups(cx, Directory(cx)), cx.topic(), cx.producer()
    until_ms = int(time.time() * 1000) - 600_000
    for timestamp in until_ms - 90_000, until_ms + 300_000, until_ms - 60_000:
        producer.produce(topic, "value", timestamp=timestamp)
        equal(producer.flush(60), 0)
    # A stream processor gives its output the times of old events.
    processed, processor = cx.topic(), cx.producer(**{"transactional.id": "processor"})
    processor.init_transactions(60)
    for timestamp in until_ms - 90_000, until_ms - 60_000:
        processor.begin_transaction()
        processor.produce(processed, "value", timestamp=timestamp)
        processor.commit_transaction(60)
    backups("create")
    backups("restore", processed, "--until", until_ms, "--prefix", "old.")
    [lacks] = backups("restore", topic, "--until", until_ms, "--prefix", "old.", code=11)["lacks"]
    assert topic in lacks and "follow one with a later timestamp" in lacks, lacks
    equal(len(records(cx, f"old.{topic}")), 1)


@case(fresh=True, only_chronik=True)
def a_point_before_a_deletion_names_the_earlier_backup(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(name="orders")
    deliver(cx.producer(), topic, value="old")
    earlier = backups("create")["backup"]
    until_ms = int(time.time() * 1000)
    commands.run(cx, "topic", "delete", topic, "--yes")
    deliver(cx.producer(), cx.topic(name=topic), value="new")
    backups("create")
    restore = ("restore", topic, "--until", until_ms, "--prefix", "old.")
    assert f"--backup {earlier}" in backups.run(*restore, "--dry-run", code=commands.INCOMPLETE).error
    backups(*restore, "--backup", earlier)
    equal([record.value for record in records(cx, "old.orders")], [b"old"])


@case(fresh=True, only_chronik=True)
def topics_change_during_a_backup(cx):
    backups = Backups(cx, S3(cx))
    first, deleted, shortened = (cx.topic(name=name) for name in "abc")
    table, producer = cx.topic(name="d", configs=COMPACT), cx.producer()
    fill(cx, first, 9)
    for topic in (deleted, shortened, table):
        produce_all(producer, topic, [("x", "old"), ("y", "old")])
    at_point, process = records(cx, table), backups.start_held("PUT", "create")
    assert "another backup command" in backups.run("delete", "--keep", "1", code=REFUSED).error
    commands.run(cx, "topic", "delete", deleted, "--yes")
    produce_all(cx.producer(), cx.topic(name=deleted), [("x", "of another topic")] * 2)
    delete_before(cx, shortened, 1)
    deliver(producer, table, key="x", value="new")
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, table)))[1] == 2, "the old value is gone")
    backups.store.heal()
    equal(process.wait(60), commands.INCOMPLETE)
    lacks = [f"the records of topic `{topic}` that were deleted during the backup" for topic in (deleted, shortened)]
    equal(backups("verify", code=commands.INCOMPLETE)["lacks"], lacks)
    equal(backups("restore", first, "--prefix", "whole.")["lacks"], [])
    restored = backups("restore", "--prefix", "r", code=commands.INCOMPLETE)
    equal((restored["topics"], restored["lacks"]), (3, lacks))
    equal(records(cx, f"r{shortened}"), records(cx, shortened))
    equal(records(cx, f"r{table}"), at_point, "compacted topics are read first")
    assert "overtaken the copy of `c`" in backups("list")[0]["inexact"]


@case({"log.retention.check.interval.ms": "3600000"}, fresh=True, only_chronik=True)
def a_purge_that_the_leader_has_forgotten_counts_for_young_records(cx):
    backups, producer = Backups(cx, S3(cx)), cx.producer()
    fill(cx, cx.topic(name="a"), 9)
    topics = [cx.topic(name=name, configs={"retention.ms": "86400000"}) for name in "bc"]
    for topic in topics:
        deliver(producer, topic, value="old", timestamp=int(time.time() * 1000) - 86_400_000)
        deliver(producer, topic, value="young")
    process = backups.start_held("PUT", "create")
    for offset, topic in enumerate(topics, 1):
        delete_before(cx, topic, offset)
    cx.broker.stop()
    cx.broker.start()
    backups.store.heal()
    equal(process.wait(60), commands.INCOMPLETE)
    equal(backups("verify", code=commands.INCOMPLETE)["lacks"], ["the records of topic `c` that were deleted during the backup"])


@case({"log.retention.check.interval.ms": "3600000"}, fresh=True, only_chronik=True)
def a_purge_counts_whatever_the_retention_is(cx):
    backups, producer = Backups(cx, S3(cx)), cx.producer()
    fill(cx, cx.topic(name="a"), 9)
    topics = [cx.topic(name="b", configs={"retention.bytes": "1000000000"}), cx.topic(name="c", configs={"retention.ms": "1000"})]
    for topic in topics:
        produce_all(producer, topic, [("x", "old"), ("y", "old")])
    process = backups.start_held("PUT", "create")
    for topic in topics:
        delete_before(cx, topic, 1)
    backups.store.heal()
    equal(process.wait(60), commands.INCOMPLETE)
    equal(backups("verify", code=commands.INCOMPLETE)["lacks"], [f"the records of topic `{topic}` that were deleted during the backup" for topic in topics])


@case({"log.retention.check.interval.ms": "100"}, fresh=True, only_chronik=True)
def a_backup_stays_complete_if_the_deleted_records_were_due(cx):
    backups, producer = Backups(cx, S3(cx)), cx.producer()
    fill(cx, cx.topic(name="a"), 9)
    limited, purged = cx.topic(name="b", configs={"retention.bytes": "1500", "segment.ms": "1"}), cx.topic(name="c-repartition")
    for topic in limited, purged:
        produce_all(producer, topic, [("x", "old"), ("y", "old")])
    delete_before(cx, limited, 1)
    empty, process = cx.topic(name="d"), backups.start_held("PUT", "create")
    delete_before(cx, purged, 1)
    eventually(lambda: deliver(producer, limited, value="new" * 500) and records(cx, limited)[0].offset > 1, "retention deletes the old record")
    commands.run(cx, "topic", "delete", empty, "--yes")
    backups.store.heal()
    equal(process.wait(60), 0)
    assert "overtaken the copy of `b`" in backups("list")[0]["inexact"]


@case(fresh=True, only_chronik=True)
def an_overtaken_point_is_replaced(cx):
    backups, producer = Backups(cx, S3(cx)), cx.producer()
    first, table = (cx.topic(name=name, configs=COMPACT) for name in "ab")
    fill(cx, first, 9)
    produce_all(producer, table, [("x", "old"), ("y", "old")])
    process = backups.start_held("PUT", "create")
    deliver(producer, table, key="x", value="new")
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, table)))[1] == 2, "the old value is gone")
    backups.store.heal()
    equal(process.wait(60), 0)
    assert backups("restore", table, "--prefix", "r")["exact"]
    equal(records(cx, f"r{table}"), records(cx, table))


@case(fresh=True, only_chronik=True)
def a_transaction_that_was_open_at_the_point_can_overtake_it(cx):
    backups = Backups(cx, S3(cx))
    first, table = (cx.topic(name=name, configs=COMPACT) for name in "ab")
    fill(cx, first, 9)
    deliver(cx.producer(), table, key="x", value="old")
    committed_later, still_open = (transactions.producer(cx) for _ in range(2))
    for writer, key in (committed_later, "x"), (still_open, "y"):
        writer.begin_transaction()
        deliver(writer, table, key=key, value="new")
    process = backups.start_held("PUT", "create")
    committed_later.commit_transaction(30)

    def values(topic):
        return [record.value for record in records(cx, topic)]

    eventually(lambda: (compact(cx, cx.broker), values(table))[1] == [b"new"], "the old value is gone")
    backups.store.heal()
    equal(process.wait(60), 0)
    assert backups("restore", table, "--prefix", "r")["exact"]
    equal(values(f"r{table}"), [b"new"])


@case(fresh=True, only_chronik=True)
def a_leader_checks_restored_batches(cx):
    topic, ordinary = cx.topic(configs={UNFINISHED: "test", "retention.ms": "-1"}), cx.topic()
    assert "Only a restore" in commands.run(cx, "topic", "set", ordinary, "--config", f"{UNFINISHED}=x", code=FAILED).error

    def send(*batches, to=topic):
        return produce_raw(cx.port, to, b"chronik restore 1" + b"".join(batches))

    assert send(wire.batch([b"a"]), to=ordinary) != 0
    equal(send(wire.batch([b"a"], crc=1)), CORRUPT_MESSAGE)
    for wrong in ({"base_offset": 1}, {"base_offset": -1}, {"base_offset": 2**63 - 1}, {"count": 3}, {"last_offset_delta": 0}, {"attributes": 0x20}):
        equal(send(wire.batch([b"a", b"b"], **wrong)), INVALID_RECORD, wrong)
    equal(send(), INVALID_RECORD)
    fillers = [wire.batch([], base_offset=number << 31, last_offset_delta=2**31 - 1) for number in range(9)]
    equal(send(*fillers), INVALID_RECORD)
    far = wire.batch([b"far"], base_offset=3 << 31)
    equal([send(*fillers[:2]), send(*fillers[:3], far), send(far)], [0, 0, 0])
    commands.run(cx, "topic", "set", topic, "--unset", UNFINISHED)
    delete_before(cx, topic, 5 << 30)

    backups = Backups(cx, Directory(cx))
    backups("create", topic)
    backups("restore", "--rename", f"{topic}=copy")
    cx.broker.stop()
    cx.broker.start()
    equal([(record.offset, record.value) for record in records(cx, "copy")], [(3 << 31, b"far")])


@case(fresh=True, only_chronik=True)
def a_backup_of_format_version_1_is_restored(cx):
    commands.run(cx, "backup", "restore", "--store", VERSION_1)
    equal(commands.run(cx, "consume", "orders", "--exit").out.split(), ["first", "last"])
    equal(committed(cx, "billing", "orders")[0], 2)
