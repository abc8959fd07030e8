"""The timestamps of records keep a restore from giving what was asked, and it says so."""

import os
import time

from confluent_kafka import TopicPartition
from harness import commands
from harness.backups import Backups, fill, records
from harness.commands import INCOMPLETE
from harness.context import equal, eventually
from harness.journal import start_with_base
from harness.registry import case
from harness.store import S3, Directory
from harness.topics import delete_before

own_node = case({"log.retention.check.interval.ms": "3600000"}, fresh=True, only_chronik=True, timeout_s=200)
RESTORE = ("restore", "--prefix", "old.", "--dry-run")
HOUR_MS = 3_600_000


def now_ms():
    return int(time.time() * 1000)


def write_at(cx, topic, *times_ms):
    producer = cx.producer()
    for time_ms in times_ms:
        producer.produce(topic, "value", timestamp=time_ms)
        equal(producer.flush(60), 0)
    return topic


@own_node
def until_names_all_earlier_records_that_it_leaves_out(cx):
    backups, until_ms = Backups(cx, Directory(cx)), now_ms() - 60_000
    seconds, moment, ordered = (write_at(cx, cx.topic(), until_ms - 9000, until_ms + 5000, until_ms + last) for last in (-3000, -5, 5))
    backups("create")
    assert "follow one" in backups(*RESTORE, seconds, "--until", until_ms, code=INCOMPLETE)["lacks"][0]
    equal(["follow one" in backups.run(*RESTORE, topic, "--until", until_ms).error for topic in (moment, ordered)], [True, False])


@own_node
def until_warns_of_backdated_records(cx):
    backups, topics = Backups(cx, Directory(cx)), [write_at(cx, cx.topic(), now_ms() - HOUR_MS) for _ in range(2)]
    backups("create")
    write_at(cx, topics[0], until_ms := now_ms())
    write_at(cx, topics[1], until_ms - HOUR_MS)
    eventually(lambda: now_ms() > until_ms, "the time has passed")
    backups("create")
    equal(["well after" in backups.run(*RESTORE, topic, "--until", until_ms).error for topic in topics], [False, True])


@own_node
def a_named_topic_that_comes_back_empty_is_reported(cx):
    backups, expired, purged = Backups(cx, Directory(cx)), cx.topic(configs={"retention.ms": str(HOUR_MS)}), cx.topic()
    for topic in expired, purged:
        write_at(cx, topic, now_ms() - 2 * HOUR_MS)
    earlier = backups("create")["backup"]
    assert "have expired" in backups(*RESTORE, expired, code=INCOMPLETE)["lacks"][0]
    backups(*RESTORE, expired, "--set", "retention.ms=-1")
    for deleted in cx.admin().delete_records([TopicPartition(purged, 0, 1)]).values():
        deleted.result(60)
    backups("create")
    assert f"--backup {earlier}" in backups.run(*RESTORE, purged).error


@own_node
def a_pattern_names_the_emptied_and_recreated_topics_of_a_journal(cx):
    journal = start_with_base(cx)
    cx.admin().list_topics("orders", 60)
    for deleted in cx.admin().delete_records([TopicPartition("orders", 0, 2)]).values():
        deleted.result(60)
    eventually(lambda: "emptied before" in journal.backups.run(*RESTORE, "ord*").error, "the restore names the purge")
    commands.run(cx, "topic", "delete", "orders", "--yes")
    cx.topic(name="orders")
    eventually(lambda: "created again" in journal.backups.run(*RESTORE, "ord*").error, "the restore names the namesake")


@case({"log.retention.check.interval.ms": "200"}, fresh=True, only_chronik=True, timeout_s=200)
def a_log_that_starts_above_zero_rolls_by_the_times_of_its_records(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(configs={"retention.ms": "-1", "segment.ms": str(HOUR_MS)})
    write_at(cx, topic, *(now_ms() - hours * HOUR_MS for hours in (100, 90, 80, 0)))
    delete_before(cx, topic, 1)
    backups("create")
    backups("restore", "--prefix", "old.")
    [found] = cx.consumer().offsets_for_times([TopicPartition(f"old.{topic}", 0, 1)], 60)
    equal(found.offset, 1)
    commands.run(cx, "topic", "set", f"old.{topic}", f"retention.ms={10 * HOUR_MS}")
    eventually(lambda: [record.offset for record in records(cx, f"old.{topic}")] == [3], "the old records expire", 90)


@case({"log.retention.check.interval.ms": "200"}, fresh=True, only_chronik=True, timeout_s=200)
def retention_waits_for_the_end_of_a_restore(cx):
    backups, configs = Backups(cx, S3(cx)), {"retention.ms": "-1"}
    topic, producer = cx.topic(configs=configs), cx.producer(batch_num_messages=1)
    # The first chunk has only expired records, and the segment has younger ones too.
    for hours in [30] * 40 + [1]:
        producer.produce(topic, os.urandom(1 << 18), timestamp=now_ms() - hours * HOUR_MS)
    equal(producer.flush(60), 0)
    backups("create")
    restore = ("restore", topic, "--prefix", "old.", "--set", f"retention.ms={10 * HOUR_MS}")
    held = backups.start_held("GET", *restore)
    witness = write_at(cx, cx.topic(configs={"retention.ms": "1"}), now_ms() - HOUR_MS)
    eventually(lambda: not records(cx, witness), "retention has run", 90)
    held.kill()
    backups.store.heal()
    backups(*restore)
    equal(len(records(cx, f"old.{topic}")), 41)


@own_node
def a_restore_judges_expiry_by_the_records_that_it_brings(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(configs={"retention.ms": str(10 * HOUR_MS)})
    write_at(cx, topic, now_ms() - 20 * HOUR_MS, now_ms() - HOUR_MS)
    saved = backups("create")["backup"]
    for prefix, options in ("until.", ("--until", now_ms() - 5 * HOUR_MS)), ("set.", ("--set", "retention.ms=60000")):
        lacks = backups("restore", topic, "--prefix", prefix, *options, code=INCOMPLETE)["lacks"][-1]
        assert "have expired" in lacks and f"--backup {saved}" in lacks, lacks


@case({"log.retention.check.interval.ms": "3600000", "log.segment.bytes": "1048576"}, fresh=True, only_chronik=True, timeout_s=200)
def a_restore_warns_of_a_size_that_the_journal_has_exceeded(cx):
    journal = start_with_base(cx)
    fill(cx, "orders", 3)
    journal.wait()
    assert "retention.bytes=-1" in journal.backups.run("restore", "orders", "--prefix", "old.", "--set", "retention.bytes=1000").error


@case({"log.retention.check.interval.ms": "200", "log.cleaner.backoff.ms": "200"}, fresh=True, only_chronik=True, timeout_s=200)
def a_log_whose_first_offsets_were_compacted_rolls_by_the_times_of_its_records(cx):
    configs = {"cleanup.policy": "compact,delete", "retention.ms": "-1", "segment.ms": str(HOUR_MS), "min.cleanable.dirty.ratio": "0.01"}
    backups, topic, producer = Backups(cx, Directory(cx)), cx.topic(configs=configs), cx.producer()
    for key, hours in ("a", 100), ("a", 90), ("b", 80), ("c", 0):
        producer.produce(topic, "value", key, timestamp=now_ms() - hours * HOUR_MS)
        equal(producer.flush(60), 0)
    eventually(lambda: [record.offset for record in records(cx, topic)] == [1, 2, 3], "the first record is compacted", 90)
    backups("create")
    backups("restore", "--prefix", "old.")
    commands.run(cx, "topic", "set", f"old.{topic}", f"retention.ms={10 * HOUR_MS}")
    eventually(lambda: [record.offset for record in records(cx, f"old.{topic}")] == [3], "the old records expire", 90)


@own_node
def a_repeated_restore_judges_expiry_by_the_records_before_until(cx):
    backups, topic = Backups(cx, S3(cx)), cx.topic(configs={"retention.ms": str(10 * HOUR_MS)})
    write_at(cx, topic, now_ms() - 20 * HOUR_MS, now_ms() - HOUR_MS)
    producer, other = cx.producer(batch_num_messages=1), cx.topic(name=f"{topic}.large")
    for _ in range(40):
        producer.produce(other, os.urandom(1 << 18), timestamp=now_ms() - 6 * HOUR_MS)
    equal(producer.flush(60), 0)
    backups("create")
    restore = ("restore", topic, other, "--prefix", "old.", "--until", str(now_ms() - 5 * HOUR_MS))
    large = next(key for key in backups.chunks() if len(backups.store.read(key)) > 1 << 18)
    # The plan reads each chunk once before the copy.
    held = backups.store.fail("slow", methods=("GET",), path=large, after=1, delay_s=100)
    first = backups.start(*restore, "--parallel", "1")
    eventually(lambda: held.hits, "the restore has filled the small topic", timeout_s=60)
    first.kill()
    backups.store.heal()
    assert f"`old.{topic}` from the next check" in str(backups(*restore, code=INCOMPLETE)["lacks"])
