"""A restore drops the transactions that are open at its point. Mirrors and tables may have read them after their commit."""

from harness import commands, tables, transactions
from harness.backups import Backups, destroy
from harness.configs import describe_configs
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines
from harness.levels import set_level, wait_for_level
from harness.links import Site, linked, start, wait_until_equal
from harness.node_log import wait_for_log
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import Directory

NOTES = "chronik.restore.open.transactions"
# A mirror without notes compares only its last 4,096 offsets.
MANY = 5000


def write(producer, topic, *values):
    """Each value is its own key."""
    producer.list_topics(topic, 30)
    produce_all(producer, topic, [(value, value) for value in values], partition=0)


def begin(cx, topic, value):
    # It outlives the lost node, and must not create its topic on the empty one before the restore.
    producer = transactions.producer(cx, transaction_timeout_ms=600_000, allow_auto_create_topics=False)
    producer.begin_transaction()
    write(producer, topic, value)
    return producer


def open_before(cx, topic, count):
    """Writes one record, opens a transaction at offset 1, and writes `count` records behind it."""
    write(cx.producer(), topic, "plain")
    producer = begin(cx, topic, "open at the point")
    write(cx.producer(), topic, *map(str, range(count)))
    return producer


def hold_readers(cx, topic):
    """Keeps the readers of committed records at the present end."""
    return begin(cx, topic, "never ends")


def lose(site):
    destroy(site, site.members)
    site.forget_clients()


def notes(cx, topic):
    return getattr(describe_configs(cx, "topic", topic).get(NOTES), "value", None)


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_mirror_stops_if_it_has_a_dropped_transaction(cx):
    east, west = linked(cx)
    backups, counts = Backups(east, Directory(east)), {"long": MANY, "changelog": 3, "aborted": 3, "behind": 3}
    for name in *counts, "unrestored":
        east.topic(name=name, configs={"cleanup.policy": "delete" if name == "long" else "compact"})
    producers = {name: open_before(east, name, count) for name, count in counts.items()}
    backups("create")
    for name in "long", "changelog", "aborted":
        hold_readers(east, name)
        producers[name].abort_transaction(60) if name == "aborted" else producers[name].commit_transaction(60)
    copied = {"long": MANY + 2, "changelog": 5, "aborted": 4, "behind": 1}
    eventually(lambda: {name: len(west.values(name)) for name in counts} == copied, "the link has copied the ended transactions")
    lose(east)
    east.start()
    backups("restore", *counts)
    for name in "aborted", "behind":
        write(east.producer(), name, "later")
        wait_until_equal(east, west, name)
    for name in "long", "changelog":
        eventually(lambda name=name: "DIVERGED" in west.link("status", name, code=None).out, f"the mirror {name} stops")
        assert "open at the point" in west.values(name)
    west.link("resync", "long", "changelog", "--yes")
    wait_until_equal(east, west, "changelog")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_automatic_restore_of_a_journal_stops_such_a_mirror_too(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    journal = Journal(east, Directory(east), cluster=east.broker, restore_if_empty=True)
    west.link_to(east)
    start(east, west)
    journal.wait()
    producer = open_before(east, east.topic(name="changelog", configs={"cleanup.policy": "compact"}), 3)
    journal.wait()
    keys = east.broker.tables.pop("backup")
    east.broker.kill()
    east.broker.start()
    hold_readers(east, "changelog")
    producer.commit_transaction(60)
    eventually(lambda: len(west.values("changelog")) == 5, "the link has copied the transaction")
    lose(east)
    east.broker.tables["backup"] = keys
    east.start()
    west.wait_for_state("changelog", "DIVERGED")
    equal(notes(east, "changelog"), "0:1")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_reversal_copies_a_restored_topic_again_that_lacks_a_transaction(cx):
    east, west = linked(cx)
    backups, producer = Backups(east, Directory(east)), open_before(east, east.topic(name="orders"), 3)
    backups("create")
    hold_readers(east, "orders")
    producer.commit_transaction(60)
    eventually(lambda: len(west.values("orders")) == 5, "the link has copied the transaction")
    lose(east)
    west.link("failover", "orders", "--yes")
    east.start()
    backups("restore")
    east.link_to(west).restart()
    reverse = ("reverse", "orders", "--yes", "--config", east.directory / "chronik.toml")
    eventually(lambda: east.link(*reverse, code=None).code == commands.DONE, "the opened topic knows its restored source")
    eventually(lambda: east.values("orders") == west.values("orders"), east.status)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_table_stops_if_it_has_rows_of_a_dropped_transaction(cx):
    node = tables.single_node(cx, store := Directory(cx))
    backups, configs = Backups(cx, store), {"chronik.table": "append", "chronik.table.interval.ms": "50"}
    ahead, behind = (cx.topic(configs=configs) for _ in range(2))
    producers = [open_before(cx, topic, 3) for topic in (ahead, behind)]
    tables.until(node, ahead, rows=1)
    tables.until(node, behind, rows=1)
    backups("create")
    hold_readers(cx, ahead)
    producers[0].commit_transaction(60)
    tables.until(node, ahead, rows=5)
    destroy(cx, [node])
    node.start()
    backups("restore", "--include", "tables")
    tables.until(node, behind, rows=4, state="running")
    assert "from offset 1 on" in tables.until(node, ahead, rows=5, state="stopped")["reason"]
    commands.run(cx, "table", "resume", ahead, "--http", f"http://127.0.0.1:{node.http_port}", bootstrap=False)
    produce_lines(cx, ahead, "later")
    tables.until(node, ahead, rows=6, state="running")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def only_a_restore_at_level_14_sets_the_notes_and_a_downgrade_drops_them(cx):
    node = cx.use(cx.new_broker("node")).start()
    backups = Backups(cx, Directory(cx))
    open_before(cx, cx.topic(name="orders"), 3)
    backups("create")
    assert "link verify" not in backups.run("restore", "orders", "--prefix", "noted.").error
    equal(notes(cx, "noted.orders"), "0:1")
    assert "Only a restore" in commands.run(cx, "topic", "set", "noted.orders", f"{NOTES}=0:2", code=commands.FAILED).error
    backups("create", "noted.orders")
    backups("restore", "noted.orders", "--prefix", "again.")
    equal(notes(cx, "again.noted.orders"), None)
    equal(set_level(node, 13), None)
    wait_for_level(node, 13)
    equal(notes(cx, "noted.orders"), None)
    backups("create", "orders")
    assert "link verify" in backups.run("restore", "orders", "--prefix", "unnoted.").error


@case(fresh=True, only_chronik=True, timeout_s=300)
def samples_find_a_transaction_that_a_restore_below_level_14_drops(cx):
    east, west = linked(cx)
    backups, names = Backups(east, Directory(east)), ("late", "whole", "unrestored")
    for topic in names:
        east.write(east.topic(name=topic), "plain")
    producers = {name: transactions.producer(east, name, allow_auto_create_topics=False) for name in ("first", "second", "earlier")}
    transactions.begin(producers["earlier"], "whole", "committed")
    producers["earlier"].commit_transaction(60)
    transactions.begin(producers["first"], "late", "open at the point")
    east.write("late", *["behind it"] * 300)
    backups("create")
    transactions.begin(producers["second"], "late", "holds the mirror at the restored end")
    producers["first"].commit_transaction(60)
    eventually(lambda: len(west.values("late")) == 302 and len(west.values("whole")) == 2, "the link has copied the transactions")
    wait_until_equal(east, west, "unrestored")
    lose(east)
    east.start()
    equal(set_level(east.broker, 13), None)
    wait_for_level(east.broker, 13)
    backups("restore", "late", "whole")
    east.write("whole", "later")
    wait_until_equal(east, west, "whole")
    eventually(lambda: "DIVERGED" in west.link("status", "late", code=None).out, "the mirror stops")
    assert "open at the point" in west.values("late")
    west.link("resync", "late", "--yes")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_compacted_mirror_says_that_it_cannot_look_for_a_dropped_transaction(cx):
    east, west = linked(cx)
    backups = Backups(east, Directory(east))
    east.write(east.topic(name="changelog", configs={"cleanup.policy": "compact"}), ("key", "value"))
    wait_until_equal(east, west, "changelog")
    backups("create")
    lose(east)
    east.start()
    backups("restore")
    wait_for_log(west.broker, "the compacted mirror may have a transaction")
    east.write("changelog", ("other", "value"))
    wait_until_equal(east, west, "changelog")
