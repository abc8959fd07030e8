"""A new writer of an upsert table reads the recent deletions again, and counts a row as stale only if it is, or if they are gone."""

import json
import time

from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewPartitions
from harness import backups, commands, transactions
from harness.context import equal, eventually
from harness.registry import breadth, case
from harness.tables import PLACEHOLDER, WAIT_S, body, configure, resume, send, until, until_complete

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 400}
UPSERT = {"chronik.table": "upsert", "chronik.table.interval.ms": "50"}
MOVING = {**UPSERT, "chronik.table.key.scope": "topic"}


class HeldRow:
    """A table with two partitions. An open transaction holds the record of `key` in partition 0 back."""

    def __init__(self, cx, configs, time_ms):
        self.cx, self.topic, self.time_ms = cx, cx.topic(2, configs), time_ms
        self.send((b"first", "value", 0))
        self.producer = transactions.producer(cx, self.topic)
        self.producer.begin_transaction()
        self.producer.produce(self.topic, "held", b"key", 0, timestamp=time_ms + 5)
        equal(self.producer.flush(WAIT_S), 0)

    def send(self, *records):
        """Lets the table read records in partition 1. Each has a key, a value and its milliseconds after the first."""
        for key, value, later_ms in records:
            send(self.cx, self.topic, [(key, value)], partition=1, timestamp=self.time_ms + later_ms)
        until_complete(self.cx.broker, self.topic)
        return self

    def delete_before(self, offset):
        for deleted in self.cx.admin().delete_records([TopicPartition(self.topic, 1, offset)]).values():
            deleted.result(WAIT_S)
        return self

    def stale_rows(self, rows):
        self.producer.commit_transaction(WAIT_S)
        return until(self.cx.broker, self.topic, rows=rows)["stale_rows"]


def restart(cx):
    cx.broker.stop()
    cx.broker.start()


def now_ms():
    return int(time.time() * 1000)


@case(**OWN)
def a_deleted_tombstone_before_an_older_timestamp_hides_no_stale_row(cx):
    records = (b"key", None, 10), (b"older", "value", 1), (b"last", "value", 20)
    held = [HeldRow(cx, configs, now_ms()).send(*records).delete_before(2) for configs in (UPSERT, MOVING)]
    restart(cx)
    equal([row.stale_rows(4) for row in held], [1, 1])


@case(**OWN)
def old_timestamps_and_earlier_deleted_records_make_no_exact_row_stale(cx):
    old = [HeldRow(cx, MOVING, 1000).send((deleted, None, 10)) for deleted in (b"other", b"key")]
    cut = [HeldRow(cx, UPSERT, now_ms()).send((deleted, None, 10)).delete_before(1) for deleted in (b"other", b"key")]
    restart(cx)
    equal([row.stale_rows(2) for row in old + cut], [0, 1, 0, 1])


@breadth
@case(**OWN)
def a_table_that_never_catches_up_needs_only_the_deletions_that_an_unread_record_may_precede(cx):
    held = [HeldRow(cx, UPSERT, now_ms()).send((b"early", None, 10)) for _ in range(2)]
    for row, deleted in zip(held, (b"other", b"second"), strict=True):
        earlier, row.producer = row.producer, transactions.producer(cx)
        row.producer.begin_transaction()
        row.producer.produce(row.topic, "held", b"second", 0, timestamp=row.time_ms + 5)
        equal(row.producer.flush(WAIT_S), 0)
        row.send((deleted, None, 11))
        earlier.commit_transaction(WAIT_S)
        until(cx.broker, row.topic, rows=2)
        row.delete_before(2)
    restart(cx)
    equal([row.stale_rows(3) for row in held], [0, 1])


@breadth
@case(**OWN)
def an_aborted_tombstone_and_a_replaced_row_are_not_counted(cx):
    aborted, replaced = (HeldRow(cx, MOVING, now_ms()).send((key, None, 10)) for key in (b"other", b"key"))
    producer = transactions.producer(cx)
    producer.begin_transaction()
    producer.produce(aborted.topic, None, b"key", 1, timestamp=aborted.time_ms + 10)
    equal(producer.flush(WAIT_S), 0)
    producer.abort_transaction(WAIT_S)
    aborted.send((b"further", None, 11), (b"last", "value", 12))
    until(cx.broker, aborted.topic, rows=2)
    replaced.producer.produce(replaced.topic, "later", b"key", 0, timestamp=replaced.time_ms + 20)
    equal(replaced.producer.flush(WAIT_S), 0)
    restart(cx)
    equal([aborted.stale_rows(3), replaced.stale_rows(2)], [0, 0])


@breadth
@case(**OWN)
def compaction_hides_no_stale_row_and_makes_no_exact_one_stale(cx):
    compacted = {**UPSERT, "cleanup.policy": "compact"}
    expired = HeldRow(cx, {**compacted, "delete.retention.ms": "0"}, now_ms()).send((b"key", None, 10), (b"last", "value", 11))
    kept = HeldRow(cx, compacted, 1000).send((b"one", None, 10), (b"last", "old", 11), (b"other", None, 12), (b"last", "new", 13))

    def are_compacted():
        commands.run(cx, "compact", "-d", cx.broker.data_dir, bootstrap=False, code=None)
        return [len(backups.records(cx, row.topic, 2)) for row in (expired, kept)] == [2, 4]

    eventually(are_compacted, "compaction removes a tombstone and a value", WAIT_S)
    configure(cx.broker, expired.topic, {"delete.retention.ms": "86400000"})
    restart(cx)
    equal([expired.stale_rows(3), kept.stale_rows(3)], [1, 0])


@breadth
@case(**OWN)
def a_restart_in_the_first_copy_makes_no_exact_row_stale(cx):
    topic, time_ms = cx.topic(2), now_ms()

    def connect(name, value):
        return json.dumps({"schema": {"type": "struct", "fields": [{"field": name, "type": "int32"}]}, "payload": {name: value}}, separators=(",", ":"))

    for partition in range(2):
        # Each new column ends a file, and 16 files end a turn. A later turn stops at the key with a schema.
        columns = [(f"{partition} {index}", connect(f"column_{partition}_{index}", 1)) for index in range(20)]
        send(cx, topic, [(b"deleted", None), *columns], partition=partition, timestamp=time_ms + 10)
        send(cx, topic, [(connect("id", partition), connect("last", 1))], partition=partition, timestamp=time_ms)
    configure(cx.broker, topic, UPSERT)
    assert 0 < until(cx.broker, topic, state="stopped")["rows"] < 42
    restart(cx)
    resume(cx.broker, topic)
    equal(until(cx.broker, topic, rows=42)["stale_rows"], 0)


@case(**OWN)
def a_change_of_the_scope_lets_no_older_record_replace_a_newer_row(cx):
    """The writer of the first table restarts, and so can only report the key."""

    def with_newer_row():
        return HeldRow(cx, UPSERT, now_ms()).send((b"key", "newer", 10))

    restarted = with_newer_row()
    restart(cx)
    for held, rows, stale_rows in (restarted, 3, 1), (with_newer_row(), 2, 0):
        commands.run(cx, "topic", "set", held.topic, "chronik.table.key.scope=topic")
        held.send((b"first", "again", 20))
        held.producer.commit_transaction(WAIT_S)
        until_complete(cx.broker, held.topic)
        equal(until(cx.broker, held.topic, rows=rows)["stale_rows"], stale_rows)


@case(**OWN)
def a_key_that_moves_after_its_tombstone_is_not_stale(cx):
    """Partition 0 has the tombstone, which the table reads last."""
    topic, time_ms, producer = cx.topic(2, UPSERT), now_ms(), transactions.producer(cx)
    producer.begin_transaction()
    for key in b"moved", b"deleted":
        producer.produce(topic, None, key, 0, timestamp=time_ms + 5)
    equal(producer.flush(WAIT_S), 0)
    for key, later_ms in (b"deleted", 0), (b"moved", 10):
        send(cx, topic, [(key, "value")], partition=1, timestamp=time_ms + later_ms)
    until(cx.broker, topic, rows=2)
    producer.commit_transaction(WAIT_S)
    until(cx.broker, topic, stale_rows=1)
    equal(until_complete(cx.broker, topic)["stale_rows"], 1)


@case(**OWN)
def a_tombstone_in_an_added_partition_leaves_a_stale_row_whatever_its_clock_says(cx):
    topic, time_ms, producer = cx.topic(1, UPSERT), now_ms(), transactions.producer(cx)
    send(cx, topic, [(b"first", "value")])
    until(cx.broker, topic, rows=1)
    cx.admin().create_partitions([NewPartitions(topic, 2)])[topic].result(WAIT_S)
    cx.wait_for_topic(topic, 2)
    commands.run(cx, "topic", "set", topic, "chronik.table.key.scope=auto")
    producer.begin_transaction()
    producer.produce(topic, None, b"key", 1, timestamp=time_ms)
    equal(producer.flush(WAIT_S), 0)
    send(cx, topic, [(b"key", "value")], partition=0, timestamp=time_ms + 10)
    until(cx.broker, topic, rows=2)
    producer.commit_transaction(WAIT_S)
    until(cx.broker, topic, stale_rows=1)


@case(**OWN)
def a_placeholder_from_another_scope_is_reported_if_an_unread_record_precedes_it(cx):
    held = HeldRow(cx, UPSERT, now_ms()).send((b"key", body("old"), 0), (b"key", body(PLACEHOLDER), 10))
    commands.run(cx, "topic", "set", held.topic, "chronik.table.key.scope=topic")
    equal(held.send((b"first", "again", 20)).stale_rows(3), 1)
