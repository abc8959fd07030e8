"""A `cleanup.policy` that was set by mistake takes no last copy of a record out of the backups."""

import time

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions
from harness import commands
from harness.backups import Backups, records
from harness.context import equal, eventually
from harness.records import produce_all
from harness.registry import case
from harness.store import Directory
from harness.topics import delete_before

OWN = {"fresh": True, "only_chronik": True}
CLEANER = {"log.cleaner.backoff.ms": "100"}
SEGMENTS = {"segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"}


class Rotation:
    """A topic with one partition, and its backups."""

    def __init__(self, cx, configs, **producer):
        self.cx, self.backups, self.topic, self.producer = cx, Backups(cx, Directory(cx)), cx.topic(configs=configs), cx.producer(**producer)

    def write(self, keys):
        produce_all(self.producer, self.topic, [(b"%d" % key, b"value %d " % key * 20) for key in keys])

    def create(self, *flags):
        return self.backups("create", *flags)["backup"]

    def set_policy(self, policy):
        commands.run(self.cx, "topic", "set", self.topic, f"cleanup.policy={policy}")

    def await_compaction_of(self, offset):
        eventually(lambda: self.write([-1]) or offset not in [record.offset for record in records(self.cx, self.topic)], "compaction removes the record", 90)

    def rotate(self):
        return self.backups("delete", "--keep", 1, "--yes")["backups"]


@case(CLEANER, **OWN)
def the_backups_before_a_late_compaction_stay_until_the_first_is_deleted(cx):
    job = Rotation(cx, {})
    job.write(range(10))
    older, last = job.create(), job.create()
    # No segment is closed, so the cleaner waits.
    job.set_policy("compact")
    job.write([99] * 10)
    first_after, whole = job.create(), job.create()
    commands.run(cx, "topic", "set", job.topic, *(f"{name}={value}" for name, value in SEGMENTS.items()))
    job.await_compaction_of(10)
    compacted, newest = job.create(), job.create()
    equal(job.rotate(), [older, first_after])
    remarks = job.backups.run("delete", "--keep", 1, "--yes").error
    assert f"backup {last} stays, because" in remarks and f"backup {whole} stays with" in remarks, remarks
    assert "may have the last copy" in job.backups.run("delete", whole, "--dry-run").error
    commands.run(cx, "topic", "delete", job.topic, "--yes")
    job.create()
    equal([job.rotate(), job.rotate()], [[newest], []], "the proof outlasts the topic")
    job.backups("delete", last, "--yes")
    equal(job.rotate(), [whole, compacted])


@case(CLEANER, **OWN)
def a_compaction_between_two_backups_counts_also_after_a_purge(cx):
    # Compaction makes such batches larger.
    job = Rotation(cx, SEGMENTS, compression_type="lz4", compression_level=12, linger_ms=100)
    job.write([*range(1000), 500])
    whole = job.create()
    job.set_policy("compact")
    job.await_compaction_of(500)
    job.set_policy("delete")
    delete_before(cx, job.topic, 50)
    compacted = job.create("--full")
    equal(job.rotate(), [])
    delete_before(cx, job.topic, 1001)
    job.create()
    equal([job.rotate(), job.rotate()], [[], []])
    assert "or show their loss" in job.backups.run("delete", compacted, "--dry-run").error
    job.backups("delete", whole, "--yes")
    equal(job.rotate(), [compacted])


@case(**OWN)
def a_deletion_warns_of_a_change_between_any_two_earlier_backups(cx):
    job = Rotation(cx, {"cleanup.policy": "compact"})
    job.write(range(10))
    job.create()
    job.set_policy("delete")
    delete_before(cx, job.topic, 5)
    job.set_policy("compact")
    _, needless, last = job.create(), job.create(), job.create()
    commands.run(cx, "topic", "delete", job.topic, "--yes")
    job.create()
    equal(["the retention of" in job.backups.run("delete", backup, "--dry-run").error for backup in (needless, last)], [False, True])
    equal(job.rotate(), [needless])


@case(**OWN)
def the_backup_before_the_retention_of_a_compacted_topic_stays(cx):
    job = Rotation(cx, {"cleanup.policy": "compact"})
    job.write(range(10))
    older, whole = job.create(), job.create()
    job.set_policy("delete")
    delete_before(cx, job.topic, 5)
    job.set_policy("compact")
    job.create()
    equal([job.rotate(), job.rotate()], [[older], []])
    assert f"backup {whole} stays, because it is the last from before the retention" in job.backups.run("delete", "--keep", 1, "--dry-run").error


@case(**OWN)
def each_change_counts_whatever_has_come_before(cx):
    job = Rotation(cx, {})
    empty = job.create()
    job.set_policy("compact")
    job.write(range(10))
    first_after, whole = job.create(), job.create()
    job.set_policy("delete")
    delete_before(cx, job.topic, 5)
    job.create()
    equal([job.rotate(), job.rotate()], [[first_after], []])
    assert f"backup {whole} stays, because" in job.backups.run("delete", "--keep", 1, "--dry-run").error
    job.backups("delete", empty, "--yes")
    equal(job.rotate(), [])


@case(CLEANER, **OWN)
def the_repair_of_a_policy_brings_no_advice_to_delete_the_last_copy(cx):
    job = Rotation(cx, {})
    job.create()
    job.set_policy("compact")
    job.write([99] * 10)
    whole = job.create()
    commands.run(cx, "topic", "set", job.topic, *(f"{name}={value}" for name, value in SEGMENTS.items()))
    job.await_compaction_of(0)
    job.set_policy("delete")
    job.create("--full")
    remarks = job.backups.run("delete", "--keep", 1, "--dry-run").error
    assert f"backup {whole} stays with" in remarks and f"backup delete {whole}" not in remarks, remarks


@case(**OWN)
def each_partition_keeps_its_last_whole_backup(cx):
    backups, admin, topic = Backups(cx, Directory(cx)), cx.admin(), cx.topic(2, {"cleanup.policy": "compact"})

    def create(*deleted):
        for partition in deleted:
            [done] = admin.delete_records([TopicPartition(topic, partition, 1)]).values()
            done.result(30)
        for partition in 0, 1:
            produce_all(cx.producer(), topic, [(b"key", b"value")], partition=partition)
        return backups("create")["backup"]

    create()
    commands.run(cx, "topic", "set", topic, "cleanup.policy=delete")
    _, _, needless, _, _, later, _ = create(), create(0), create(), create(), create(1), create(), create()
    equal([backups("delete", "--keep", 1, "--yes")["backups"] for _ in range(2)], [[needless, later], []])


@case(**OWN)
def so_does_one_that_is_added_after_the_cleanup_of_the_others(cx):
    job, admin = Rotation(cx, {"cleanup.policy": "compact"}), cx.admin()
    job.write(range(10))
    job.create()
    job.set_policy("delete")
    job.create()
    delete_before(cx, job.topic, 5)
    job.create()
    admin.create_partitions([NewPartitions(job.topic, 2)])[job.topic].result(30)
    needless = job.create()
    produce_all(cx.producer(), job.topic, [(b"key", b"value")] * 2, partition=1)
    job.create()
    # The earlier client knows only one partition.
    admin = AdminClient({"bootstrap.servers": cx.bootstrap})
    [deleted] = admin.delete_records([TopicPartition(job.topic, 1, 1)]).values()
    deleted.result(30)
    job.create()
    equal([job.rotate(), job.rotate()], [[needless], []])


@case(**OWN)
def the_rotation_names_each_changed_topic_unless_it_never_had_a_record(cx):
    job, other, empty = Rotation(cx, {}), cx.topic(), cx.topic()
    job.write(range(10))
    produce_all(job.producer, other, [(b"key", b"value")])
    job.create()
    for topic in job.topic, empty:
        commands.run(cx, "topic", "set", topic, "cleanup.policy=compact")
    second = job.create()
    commands.run(cx, "topic", "delete", job.topic, "--yes")
    commands.run(cx, "topic", "set", other, "cleanup.policy=compact")
    job.create()
    remarks = job.backups.run("delete", "--keep", 1, "--dry-run").error
    equal([topic in remarks for topic in (job.topic, other, empty)], [True, True, False], remarks)
    assert f"backup delete {second}" not in remarks, remarks


@case(**OWN)
def a_whole_backup_stays_for_a_damaged_one_before_a_change(cx):
    job = Rotation(cx, {})
    job.write(range(10))
    job.create()
    chunks = job.backups.store.keys("backups/data/")
    job.write(range(10))
    job.create()
    for key in set(job.backups.store.keys("backups/data/")) - set(chunks):
        job.backups.store.delete(key)
    job.set_policy("compact")
    job.write(range(10))
    job.create()
    equal(job.backups("delete", "--keep", 2, "--yes")["backups"], [])


@case(**OWN)
def neither_a_damaged_chunk_nor_an_earlier_policy_is_taken_for_a_compaction(cx):
    job = Rotation(cx, {"cleanup.policy": "compact,delete"})
    job.write(range(10))
    compacted = job.create()
    job.set_policy("delete")
    first = job.create()
    assert "no other backup" not in job.backups.run("delete", first, "--dry-run").error
    chunks = job.backups.store.keys("backups/data/")
    job.write(range(10))
    damaged = job.create()
    for key in set(job.backups.store.keys("backups/data/")) - set(chunks):
        job.backups.store.write(key, b"damaged")
    job.write(range(10))
    job.create("--full")
    equal(job.rotate(), [compacted, first, damaged])


@case(**OWN)
def a_restore_to_a_time_warns_of_compaction_whatever_it_sets(cx):
    job = Rotation(cx, {"cleanup.policy": "compact"})
    job.write(range(10))
    time.sleep(0.01)
    until = time.time_ns() // 1_000_000
    time.sleep(0.01)
    job.create()
    ended = job.backups.run("restore", job.topic, "--prefix", "old.", "--until", until, "--set", "cleanup.policy=delete")
    assert "compaction may have removed values" in ended.error, ended.error
