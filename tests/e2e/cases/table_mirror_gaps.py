"""The table of a mirror tells the gaps of markers from those of compaction."""

from harness import commands, tables, transactions
from harness.backups import Backups
from harness.context import equal, eventually
from harness.links import linked, wait_until_equal
from harness.records import produce_all
from harness.registry import case
from harness.store import Directory


def compacted_with_table(cx, mode="append"):
    east, west = linked(cx)
    produce_all(east.producer(), east.topic(name="orders", configs={"cleanup.policy": "compact"}), [("first", b"{}")])
    wait_until_equal(east, west, "orders")
    tables.configure(west.broker, "orders", {"chronik.table": mode, "chronik.table.interval.ms": "50"})
    tables.until(west.broker, "orders", state="running", rows=1)
    return east, west


def until_compacted(site, count):
    def is_compacted():
        commands.run(site, "compact", "-d", site.broker.data_dir, bootstrap=False)
        return len(site.values("orders")) == count

    eventually(is_compacted, "the topic is compacted")


@case(fresh=True, only_chronik=True, timeout_s=300)
def markers_and_aborted_records_are_not_missed(cx):
    east, west = compacted_with_table(cx)
    writer = transactions.producer(east)
    for commits in True, False, True:
        writer.begin_transaction()
        writer.produce("orders", b"{}", "key")
        writer.flush(30)
        (writer.commit_transaction if commits else writer.abort_transaction)(30)
    equal(tables.until(west.broker, "orders", state="running", rows=3)["missed_offsets"], 0)


@case(fresh=True, only_chronik=True, timeout_s=300)
def the_gaps_of_an_ended_compaction_are_missed(cx):
    east, west = compacted_with_table(cx)
    west.stop()
    for _ in range(3):
        produce_all(east.producer(), "orders", [("key", b"{}")])
    until_compacted(east, 2)
    commands.run(east, "topic", "set", "orders", "cleanup.policy=delete")
    west.start()
    equal(tables.until(west.broker, "orders", rows=2)["missed_offsets"], 2)
    assert "the table of topic `orders` stops" in west.link("resync", "orders", "--dry-run").error


@case(fresh=True, only_chronik=True, timeout_s=300)
def an_upsert_table_that_was_off_stops_at_a_gap(cx):
    """A lower `delete.retention.ms` may have taken a tombstone meanwhile."""
    east, west = compacted_with_table(cx, "upsert")
    tables.configure(west.broker, "orders", {"chronik.table": "none"})
    for _ in range(2):
        produce_all(east.producer(), "orders", [("key", b"{}")])
    wait_until_equal(east, west, "orders")
    until_compacted(west, 2)
    tables.configure(west.broker, "orders", {"chronik.table": "upsert"})
    assert "no longer has all records" in tables.until(west.broker, "orders", state="stopped")["reason"]


@case(fresh=True, only_chronik=True, timeout_s=300)
def so_does_the_table_of_a_topic_that_was_restored_after_its_compaction(cx):
    topic = cx.topic(configs={"cleanup.policy": "compact", "chronik.table": "upsert", "chronik.table.interval.ms": "50"})
    tables.send(cx, topic, [("first", "{}")])
    tables.until(cx.broker, topic, state="running", rows=1)
    tables.switch_off(cx.broker, topic)
    for _ in range(2):
        tables.send(cx, topic, [("key", "{}")])

    def is_compacted():
        commands.run(cx, "compact", "-d", cx.broker.data_dir, bootstrap=False)
        return len(transactions.read(cx, topic)) == 2

    eventually(is_compacted, "the topic is compacted")
    commands.run(cx, "topic", "set", topic, "cleanup.policy=delete")
    backups = Backups(cx, Directory(cx))
    backups("create")
    commands.run(cx, "topic", "delete", topic, "--yes")
    tables.until(cx.broker, topic, state="stopped", missed_offsets=2)
    backups("restore", topic)
    tables.configure(cx.broker, topic, {"chronik.table": "upsert"})
    eventually(lambda: "no longer has all records" in (tables.status(cx.broker, topic)["reason"] or ""), "the table meets the gap", 60)
    tables.until(cx.broker, topic, state="stopped")


@case(fresh=True, only_chronik=True, timeout_s=300)
def the_first_records_of_an_empty_mirror_are_ordered_across_partitions(cx):
    east, west = linked(cx)
    east.topic(2, name="orders")
    west.wait_for_state("orders", "COPYING")
    # The table begins while the end of the source is unknown.
    west.link("pause", "orders")
    west.wait_for_state("orders", "PAUSED")
    configs = {"chronik.table": "upsert", "chronik.table.key.scope": "topic", "chronik.table.interval.ms": "50"}
    tables.configure(west.broker, "orders", configs)
    tables.until(west.broker, "orders", state="running")
    for number in range(10):
        tables.send(east, "orders", [(f"key {number % 5}", "{}")], partition=number % 2, timestamp=1_700_000_000_000 + number)
    west.link("resume", "orders")
    wait_until_equal(east, west, "orders")
    status = tables.until(west.broker, "orders", state="running", behind_offsets=0)
    equal((status["rows"], status["stale_rows"]), (5, 0))
