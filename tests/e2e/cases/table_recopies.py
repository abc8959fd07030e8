"""The table of a mirror that has lost records waits for the link, and gives no record a second row."""

from harness import tables, transactions
from harness.backups import Backups, destroy
from harness.context import equal, eventually
from harness.links import linked, wait_until_equal
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import Directory
from harness.table_readers import Readers

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 300}
APPEND = {"chronik.table": "append", "chronik.table.interval.ms": "50"}


def restore_behind_its_table(cx):
    """West has the mirror with `saved` and no link. Its table also has `later`, behind which a marker has left a gap."""
    east, west = linked(cx)
    west.stop()
    (store := Directory(west)).attach(west.broker)
    backups, topic = Backups(west.start(), store), east.topic(name="orders")
    east.write(topic, "saved")
    wait_until_equal(east, west, topic)
    tables.configure(west.broker, topic, APPEND)
    tables.until(west.broker, topic, rows=1)
    backups("create")
    (source_backups := Backups(east, Directory(east)))("create")
    producer = transactions.producer(east, topic)
    producer.begin_transaction()
    produce_all(producer, topic, [(None, "later")])
    producer.commit_transaction(60)
    eventually(lambda: east.bounds(topic) == [(0, 3)], "the marker is written")
    wait_until_equal(east, west, topic)
    tables.until(west.broker, topic, rows=2, behind_offsets=0)
    destroy(west, west.members)
    links = {name: west.broker.tables.pop(name) for name in list(west.broker.tables) if name.startswith("cluster.datacenters")}
    west.start()
    backups("restore", "--include", "tables")
    assert "link status" in tables.until(west.broker, topic, state="waiting", rows=2)["reason"]
    west.broker.tables.update(links)
    return east, west, topic, source_backups


def rows(site, topic):
    return sorted((row["_offset"], row["_text"]) for row in Readers.of(site.broker).pyiceberg(topic))


@case(**OWN)
def the_table_of_a_restored_mirror_goes_on_when_its_records_are_back(cx):
    east, west, topic, _ = restore_behind_its_table(cx)
    east.write(topic, "new")
    west.restart()
    tables.until(west.broker, topic, state="running", behind_offsets=0, rows=3)
    equal(rows(west, topic), [(0, "saved"), (1, "later"), (3, "new")])


@breadth
@case(**OWN)
def it_stops_when_the_mirror_is_opened_without_them(cx):
    _, west, topic, _ = restore_behind_its_table(cx)
    west.link("failover", topic, "--yes")
    assert "has lost its records from offset 1" in tables.until(west.broker, topic, state="stopped")["reason"]
    west.write(topic, "own")
    tables.resume(west.broker, topic)
    tables.until(west.broker, topic, state="running", behind_offsets=0, rows=3)
    equal(rows(west, topic), [(0, "saved"), (1, "later"), (1, "own")])


def replace_at_the_source(cx, count):
    east, west, topic, source_backups = restore_behind_its_table(cx)
    destroy(east, east.members)
    east.forget_clients()
    east.start()
    source_backups("restore")
    east.write(topic, *["other"] * count)
    west.restart()
    assert "has lost its records from offset 1" in tables.until(west.broker, topic, state="stopped")["reason"]
    equal(rows(west, topic), [(0, "saved"), (1, "later")])


@breadth
@case(**OWN)
def it_stops_when_the_source_has_other_records_at_their_offsets(cx):
    replace_at_the_source(cx, 3)


@case(**OWN)
def it_stops_when_the_other_records_end_at_its_position(cx):
    replace_at_the_source(cx, 2)
