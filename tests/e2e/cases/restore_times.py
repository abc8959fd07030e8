"""The timestamps of records keep a restore from giving what was asked, and it says so."""

import time

from confluent_kafka import TopicPartition
from harness import commands
from harness.backups import Backups, records
from harness.commands import INCOMPLETE
from harness.context import equal, eventually
from harness.journal import start_with_base
from harness.registry import case
from harness.store import Directory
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
