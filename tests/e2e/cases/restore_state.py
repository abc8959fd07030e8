"""Fences, mirrors and tables come back with their cluster, and go on with a restored source."""

import os
import signal
import subprocess
import time

from confluent_kafka.admin import NewPartitions
from harness import commands, tables, transactions
from harness.backups import Backups, destroy
from harness.commands import REFUSED
from harness.compaction import COMPACT, compact, purge_tombstones
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines
from harness.link_logins import admit_link, link_with_login, secured_sites
from harness.links import POLICY_VIOLATION, Site, linked, start, wait_for_round, wait_until_equal
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import Directory
from harness.topics import delete_before

TABLE = {"chronik.table": "append", "chronik.table.interval.ms": "50"}


def journaled(site):
    """Returns the journal of a site that is not started yet."""
    return Journal(site, Directory(site), cluster=site.broker, restore_if_empty=True)


def lose(site):
    destroy(site, site.members)
    site.forget_clients()


@case(fresh=True, only_chronik=True, timeout_s=300)
def fences_and_mirrors_outlast_the_loss_of_either_cluster(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    journals = [journaled(site) for site in (east, west.link_to(east))]
    start(east, west)
    for topic in "moved", "mirrored":
        east.write(east.topic(name=topic), "before")
        wait_until_equal(east, west, topic)
    west.link("promote", "moved")
    for site, journal in zip((east, west), journals, strict=True):
        journal.wait()
        lose(site)
        site.start()
        equal((east.offer("moved"), west.offer("mirrored"), west.offer("moved")), (POLICY_VIOLATION, POLICY_VIOLATION, 0))
        east.write("mirrored", f"after the loss of {site.site}")
        wait_until_equal(east, west, "mirrored")
        west.wait_for_link("east", "UP")
        equal({row["name"]: row["state"] for row in west.status()["topics"]}.get("moved"), "PROMOTED")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_mirror_that_is_ahead_of_its_restored_source_stops(cx):
    east, west = linked(cx)
    backups = Backups(east, Directory(east))
    east.write(east.topic(name="orders"), "saved")
    backups("create")
    east.write("orders", "lost")
    wait_until_equal(east, west, "orders")
    west.stop()
    lose(east)
    east.start()
    backups("restore")
    east.write("orders", "at the same offset", "later")
    west.start()
    west.wait_for_state("orders", "DIVERGED")
    equal(west.values("orders"), ["saved", "lost"])


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_mirror_keeps_the_last_copy_of_offsets_that_its_restored_source_has_deleted(cx):
    east, west = linked(cx)
    backups, starts = Backups(east, Directory(east)), {"equal": 2, "beyond": 3, "resumed": 1}
    for topic in *starts, "moved":
        east.write(east.topic(name=topic), "saved")
    backups("create")
    for topic in *starts, "moved":
        east.write(topic, "lost")
        wait_until_equal(east, west, topic)
    west.link("promote", "moved")
    west.stop()
    lose(east)
    east.start()
    backups("restore")
    for topic, offset in starts.items():
        east.write(topic, "at the same offset", "later", "last")
        delete_before(east, topic, offset)
    west.start()
    west.wait_for_state("resumed", "DIVERGED")
    delete_before(east, "resumed", 2)
    kept = west.values("resumed")
    west.link("resume", "resumed")
    wait_for_round(east, west)
    for topic in starts:
        west.wait_for_state(topic, "DIVERGED")
    wait_for_round(east, west)
    equal([west.values(topic) for topic in starts], [["saved", "lost"], ["saved", "lost"], kept])
    assert "lost" in kept and "topic moved was promoted here" in west.link("status", code=None).out


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restored_source_brings_no_revoked_right_back_to_its_mirror(cx):
    east, west = secured_sites(cx, "east", "west")
    backups = Backups(east, Directory(east))
    link_with_login(west, east)
    start(east, west)
    admit_link(east)
    east.write(east.topic(name="orders"), "saved")

    def has_acl(user):
        return user in commands.run(west, "acl", "list", "-o", "json").out

    commands.run(east, "acl", "add", "--user", "leaver", "--operation", "Read", "--topic", "orders")
    eventually(lambda: has_acl("leaver"), "the right is copied")
    backups("create")
    commands.run(east, "acl", "remove", "--user", "leaver", "--yes")
    commands.run(east, "acl", "add", "--user", "suspect", "--operation", "Read", "--topic", "orders", "--deny")
    eventually(lambda: has_acl("suspect") and not has_acl("leaver"), "the changes are copied")
    lose(east)
    east.start()
    backups("restore")
    east.write("orders", "later")
    wait_until_equal(east, west, "orders")
    commands.run(east, "acl", "add", "--user", "newcomer", "--operation", "Read", "--topic", "orders")
    eventually(lambda: has_acl("newcomer"), "a new right is copied")
    equal((has_acl("leaver"), has_acl("suspect")), (False, True))
    said = west.link("status", code=None).out
    assert "leaver" in said and "suspect" in said, said
    commands.run(east, "acl", "remove", "--user", "leaver", "--yes")
    commands.run(west, "acl", "remove", "--user", "suspect", "--deny", "--yes")
    eventually(lambda: west.link("status", code=None).code == commands.DONE, "both clusters agree")


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restore_names_the_topics_that_were_closed_after_its_point(cx):
    journal = Journal(cx, Directory(cx)).start()
    for topic in "moved", "stayed":
        produce_lines(cx, cx.topic(name=topic), "record")
    journal.wait()
    until = str(int(time.time() * 1000))
    saved = journal.backups("create")["backup"]
    commands.run(cx, "topic", "set", "moved", "chronik.read.only=true")
    journal.wait()
    commands.run(cx, "topic", "delete", "moved", "stayed", "--yes")
    journal.wait()
    for point in ["--until", until], ["--backup", saved]:
        for options, is_named in ([], True), (["--prefix", "copy."], False), (["--set", "chronik.read.only=true"], False):
            said = journal.backups.run("restore", "moved", "stayed", "--dry-run", *point, *options).error
            equal("topic `moved`: closed to producers" in " ".join(said.split()), is_named, said)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_backup_has_mirrors_and_a_copy_is_an_ordinary_topic(cx):
    east, west = linked(cx)
    backups = Backups(west, Directory(west))
    east.write(east.topic(name="orders"), "deleted at the source", "saved")
    wait_until_equal(east, west, "orders")
    assert "part of a transaction" in backups("create")["reason"]
    lose(west)
    delete_before(east, "orders", 1)
    links = {name: west.broker.tables.pop(name) for name in list(west.broker.tables) if name.startswith("cluster.datacenters")}
    west.start()
    assert not backups("restore")["exact"]
    assert "no link completes" in backups.run("restore", "--prefix", "copy.").error
    equal((west.offer("orders"), west.offer("copy.orders")), (POLICY_VIOLATION, 0))
    west.broker.tables.update(links)
    west.restart()
    east.write("orders", "later")
    wait_until_equal(east, west, "orders")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_markers_in_a_compacted_mirror_leave_its_points_exact(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    journal = journaled(west.link_to(east))
    start(east, west)
    topic = east.topic(name="changelog", configs={"cleanup.policy": "compact"})
    east.write(topic, ("key", "first"))
    wait_until_equal(east, west, topic)
    journal.wait()
    first, producer = len(journal.keys()), east.producer(transactional_id="streams")
    producer.init_transactions(60)
    for number in range(5):
        producer.begin_transaction()
        produce_all(producer, topic, [("key", str(number))])
        producer.commit_transaction(60)
        wait_until_equal(east, west, topic)
    journal.wait()
    reasons = [journal.entry(key)["inexact"] or "" for key in journal.keys()[first:]]
    assert reasons and not any("overtaken" in reason for reason in reasons), reasons


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_table_keeps_its_rows_through_two_losses_and_a_deletion(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True).start()
    topic = cx.topic(configs=TABLE)
    produce_lines(cx, topic, "a", "b", "c")
    tables.until(cx.broker, topic, rows=3)
    delete_before(cx, topic, 2)
    for _ in range(2):
        journal.wait()
        destroy(cx, journal.nodes)
        journal.start()
        tables.until(cx.broker, topic, rows=3, state="running", behind_offsets=0)
    commands.run(cx, "topic", "delete", topic, "--yes")
    journal.backups("restore", topic)
    produce_lines(cx, topic, "d")
    tables.until(cx.broker, topic, rows=4, state="running", missed_offsets=0)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_command_continues_a_table_only_when_asked_and_names_its_later_rows(cx):
    node = tables.single_node(cx, store := Directory(cx))
    backups, topic = Backups(cx, store), cx.topic(configs=TABLE)
    produce_lines(cx, topic, "a", "b")
    tables.until(node, topic, rows=2)
    delete_before(cx, topic, 1)
    backups("create")
    produce_lines(cx, topic, "only in the table")
    tables.until(node, topic, rows=3)
    destroy(cx, [node])
    node.start()
    assert "--include tables" in backups.run("restore", code=REFUSED).error
    backups("restore", "--include", "tables")
    tables.until(node, topic, rows=3, state="stopped")
    produce_lines(cx, topic, "at the same offset")
    commands.run(cx, "table", "resume", topic, "--http", f"http://127.0.0.1:{node.http_port}", bootstrap=False)
    eventually(lambda: tables.status(node, topic)["rows"] == 4, "the new record has a row", 90)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restored_table_stops_while_its_original_runs(cx):
    original = tables.single_node(cx, store := Directory(cx))
    backups, topic = Backups(cx, store), cx.topic(configs=TABLE)
    produce_lines(cx, topic, "a", "b")
    tables.until(original, topic, rows=2)
    eventually(lambda: any("writers/" in key for key in store.keys("")), "the original has a heartbeat")
    backups("create")
    store.attach(restored := cx.new_broker("restored"))
    cx.use(restored.start())
    backups("restore", "--include", "tables")
    assert "another cluster" in tables.until(restored, topic, state="stopped")["reason"]
    original.stop()
    commands.run(cx, "table", "resume", topic, "--http", f"http://127.0.0.1:{restored.http_port}", bootstrap=False)
    tables.until(restored, topic, state="running", rows=2)
    produce_lines(cx, topic, "c")
    tables.until(restored, topic, rows=3)
    restored.stop()
    cx.use(original.start())
    assert "would double its rows" in tables.until(original, topic, state="stopped")["reason"]


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def three_nodes_come_back_with_a_mirror_and_its_table(cx):
    east, west = Site(cx, "east"), Site(cx, "west", nodes=3)
    journal = Journal(west.link_to(east), Directory(west), cluster=west.cluster, restore_if_empty=True)
    start(east, west)
    topic = east.topic(3, name="orders")
    for partition in range(3):
        east.write(topic, "before", partition=partition)
    wait_until_equal(east, west, topic)
    commands.run(west, "topic", "set", topic, *(f"{name}={value}" for name, value in TABLE.items()))
    tables.until(west.members[0], topic, rows=3)
    delete_before(east, topic, 1)
    wait_until_equal(east, west, topic)
    journal.wait()
    lose(west)
    west.start()
    east.write(topic, "after")
    wait_until_equal(east, west, topic)
    tables.until(west.members[0], topic, rows=4, state="running")
    equal(west.offer(topic), POLICY_VIOLATION)


@breadth
@case({"log.retention.check.interval.ms": "3600000"}, fresh=True, only_chronik=True, timeout_s=300)
def a_restore_expects_no_expiry_in_a_mirror(cx):
    east, west = linked(cx)
    backups = Backups(west, Directory(west))
    east.write(east.topic(name="orders", configs={"retention.ms": "1"}), "old")
    wait_until_equal(east, west, "orders")
    backups("create")
    assert "have expired" in str(backups("restore", "--prefix", "copy.", "--dry-run", code=11)["lacks"])
    lose(west)
    links = [name for name in west.broker.tables if name.startswith("cluster.datacenters")]
    west.broker.tables = {name: table for name, table in west.broker.tables.items() if name not in links}
    west.start()
    assert "the link will delete" in backups.run("restore", "orders", "--include", "links", "--dry-run").error
    assert "retention will delete" not in backups.run("restore").error


def replace_source(east, west, backups, topic):
    """The mirror's cluster is down until the restore has ended."""
    west.stop()
    commands.run(east, "topic", "delete", topic, "--yes")
    backups("restore", topic)
    west.start()


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_compacted_mirror_is_stale_when_a_restore_undoes_the_compaction(cx):
    east, west = linked(cx)
    backups, topic = Backups(east, Directory(east)), east.topic(name="orders")
    produce_all(east.producer(), topic, [("key", "first"), ("key", "second")])
    wait_until_equal(east, west, topic)
    backups("create")
    commands.run(east, "topic", "set", topic, "cleanup.policy=compact")
    eventually(lambda: (compact(west, west.broker), west.values(topic))[1] == ["second"], "the mirror is compacted", timeout_s=60)
    replace_source(east, west, backups, topic)
    west.wait_for_state(topic, "STALE")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_mirror_diverges_in_a_partition_that_its_restored_source_lacks(cx):
    east, west = linked(cx)
    backups, topic = Backups(east, Directory(east)), east.topic(name="orders")
    east.write(topic, "saved")
    backups("create")
    east.admin().create_partitions([NewPartitions(topic, 2)])[topic].result(30)
    east.wait_for_topic(topic, 2)
    produce_all(east.producer(), topic, [(None, "lost")], partition=1)
    wait_until_equal(east, west, topic)
    replace_source(east, west, backups, topic)
    west.wait_for_state(topic, "DIVERGED")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restore_hides_no_expired_tombstone_from_a_mirror(cx):
    east, west = linked(cx)
    backups, topic = Backups(east, Directory(east)), east.topic(name="orders", configs=COMPACT)
    # With the second record, the mirror stores that it has reached an end of its source.
    for key in "deleted", "kept":
        produce_all(east.producer(), topic, [(key, "a")])
        wait_until_equal(east, west, topic)
    west.link("pause", topic)
    produce_all(east.producer(), topic, [("deleted", None), ("later", "c")])
    purge_tombstones(east, east.broker, topic, 2)
    # A link trusts the retention that it has seen within the last 10 s.
    time.sleep(11)
    backups("create")
    commands.run(east, "topic", "delete", topic, "--yes")
    backups("restore", topic)
    wait_for_round(east, west)
    west.link("resume", topic)
    west.wait_for_state(topic, "STALE")


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restore_that_leaves_a_running_mirror_out_is_incomplete(cx):
    east, west = linked(cx)
    backups = Backups(west, Directory(west))
    east.write(east.topic(name="orders"), "saved")
    wait_until_equal(east, west, "orders")
    backups("create")
    for site in east, west:
        lose(site)
    start(east, west)
    west.wait_for_state(east.topic(name="orders"), "COPYING")
    [lacks] = backups("restore", code=commands.INCOMPLETE)["lacks"]
    assert "mirror `orders`" in lacks, lacks
    backups("restore", "orders", "--prefix", "saved.")
    equal(west.values("saved.orders"), ["saved"])


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_mirror_from_an_earlier_backup_hides_no_records_of_a_later_one(cx):
    east, west = linked(cx)
    backups, saved = Backups(west, Directory(west)), []
    topic = east.topic(name="orders")
    for value in "first", "second":
        east.write(topic, value)
        wait_until_equal(east, west, topic)
        saved.append(backups("create")["backup"])
    east.stop()
    lose(west)
    west.start()
    backups("restore", "--backup", saved[0])
    equal(backups("restore", "--backup", saved[0])["lacks"], [])
    [lacks] = backups("restore", code=commands.INCOMPLETE)["lacks"]
    assert "mirror `orders`" in lacks, lacks


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restore_names_a_promoted_topic_that_was_closed_again(cx):
    east, west = linked(cx)
    backups = Backups(west, Directory(west))
    east.write(east.topic(name="orders"), "record")
    wait_until_equal(east, west, "orders")
    west.link("promote", "orders")
    saved = backups("create")["backup"]
    commands.run(west, "topic", "set", "orders", "chronik.read.only=true")
    backups("create")
    west.broker.tables = {name: keys for name, keys in west.broker.tables.items() if not name.startswith("cluster.datacenters")}
    lose(west)
    west.start()
    assert "closed to producers" in backups.run("restore", "orders", "--backup", saved).error


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_backup_does_not_hide_what_its_mirrors_lack(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    journal = journaled(west.link_to(east))
    start(east, west)
    for topic in "paused", "overtaken", "sound":
        east.write(east.topic(name=topic), "first")
        wait_until_equal(east, west, topic)
    west.link("pause", "paused", "overtaken")
    east.write("overtaken", "missed", "last")
    delete_before(east, "overtaken", 2)
    west.link("resume", "overtaken")
    west.wait_for_state("overtaken", "OVERTAKEN")
    journal.wait()
    assert "part of a transaction" in journal.backups("verify")["reason"]
    said = " ".join(journal.backups.run("restore", "--prefix", "copy.", "--dry-run", code=None).error.split())
    assert "topic `copy.paused`: the mirror was PAUSED" in said and "topic `copy.overtaken`: the mirror was OVERTAKEN" in said, said


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_markers_of_a_reversed_mirror_are_no_dropped_records(cx):
    east, west = linked(cx, both_ways=True)
    backups, producer = Backups(west, Directory(west)), transactions.producer(east)
    transactions.begin(producer, east.topic(name="orders"), "committed")
    producer.commit_transaction(60)
    wait_until_equal(east, west, "orders")
    west.link("promote", "orders")
    east.wait_for_state("orders", "REVERSIBLE")
    east.link("reverse", "orders", "--yes", "--config", east.directory / "chronik.toml")
    west.write("orders", "moved")
    eventually(lambda: east.values("orders") == ["committed", "moved"], "the former source follows")
    backups("create")
    lose(west)
    west.start()
    backups("restore")
    west.write("orders", "later")
    eventually(lambda: east.values("orders") == ["committed", "moved", "later"], east.status)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_diverged_mirror_is_not_replaced_while_its_source_denies_it(cx):
    east, west = secured_sites(cx, "east", "west")
    backups = Backups(east, Directory(east))
    link_with_login(west, east)
    start(east, west)
    admit_link(east)
    east.write(east.topic(name="orders"), "saved")
    backups("create")
    east.write("orders", "lost")
    wait_until_equal(east, west, "orders")
    lose(east)
    east.start()
    backups("restore")
    west.wait_for_state("orders", "DIVERGED")
    eventually(lambda: west.link("resync", "orders", "--dry-run", code=None).code == commands.DONE, "the link can copy again")
    commands.run(east, "acl", "add", "--user", "link", "--operation", "Describe", "--topic", "orders", "--deny")
    wait_for_round(east, west)
    eventually(lambda: "DENIED" in west.link("resync", "orders", "--dry-run", code=None).error, "the command names the denial")
    west.link("resync", "orders", "--yes", code=REFUSED)
    equal(west.values("orders"), ["saved", "lost"])


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_diverged_mirror_gets_no_right_that_its_source_restores_later(cx):
    east, west = secured_sites(cx, "east", "west")
    backups = Backups(east, Directory(east))
    link_with_login(west, east)
    start(east, west)
    admit_link(east)
    east.write(east.topic(name="orders"), "saved")
    backups("create")
    east.write("orders", "only in the mirror")
    wait_until_equal(east, west, "orders")
    lose(east)
    east.start()
    backups("restore")
    west.wait_for_state("orders", "DIVERGED")
    commands.run(east, "acl", "add", "--user", "leaver", "--operation", "Read", "--topic", "orders")
    eventually(lambda: "leaver" in west.link("status", code=None).out, "the link names the right")
    assert "leaver" not in commands.run(west, "acl", "list", "-o", "json").out
    west.link("resync", "orders", "--yes")
    eventually(lambda: "leaver" in commands.run(west, "acl", "list", "-o", "json").out, "the right is copied")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_last_point_of_the_follow_command_is_not_exact_with_a_mirror(cx):
    east, west = linked(cx)
    backups = Backups(west, Directory(west))
    east.write(east.topic(name="orders"), "copied")
    wait_until_equal(east, west, "orders")
    follow = backups.start("follow", "-b", west.bootstrap, stdout=subprocess.PIPE, text=True)
    eventually(lambda: backups.run("verify", code=None).code == commands.DONE, "the journal has a point", 90)
    follow.send_signal(signal.SIGINT)
    said, _ = follow.communicate(timeout=90)
    assert "part of a transaction" in said, said


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_mirror_is_stale_if_a_restore_fills_a_gap_that_it_has_passed(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    west.link_to(east, throttle="4KiB")
    start(east)
    backups = Backups(east, Directory(east))
    east.write(east.topic(name="changelog", configs=COMPACT), ("first", "a"), ("victim", "saved"))
    # The link would need a quarter of an hour for these.
    produce_all(east.producer(batch_size=20_000), "changelog", [(str(key), os.urandom(4000).hex()) for key in range(1000)])
    backups("create")
    east.write("changelog", ("victim", "later"))
    compact(east, east.broker)
    start(west)
    west.wait_for_state("changelog", "COPYING")
    eventually(lambda: (west.bounds("changelog") or [(0, 0)])[0][1] > 2, "the link has passed the gap")
    lose(east)
    east.start()
    backups("restore")
    west.wait_for_state("changelog", "STALE")
