"""A node or a command runs with a wrong date."""

import json
import time

from harness import clocks, commands
from harness.backups import Backups, destroy
from harness.commands import INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, set_variables, topic_values
from harness.links import Site, start, wait_until_equal
from harness.records import deliver
from harness.registry import breadth, case, needs
from harness.security import Security
from harness.store import S3, Directory
from harness.tables import WAIT_S, rebuild, send, single_node, table_problems, until

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}


@breadth
@needs("faketime")
@case(**OWN)
def a_table_names_the_future_time_of_its_snapshots_until_its_rebuild(cx):
    node = single_node(cx)
    topic = cx.topic(configs={"chronik.table": "append", "chronik.table.interval.ms": "50", "retention.ms": "-1"})
    for rows, variables in enumerate([clocks.shifted("+30d"), {}], 1):
        node.stop()
        set_variables(node, **variables)
        node.start()
        send(cx, topic, [(None, "value")])
        found = until(node, topic, state="running", rows=rows)
    assert "lies in the future" in found["reason"], found
    rebuild(cx, topic)
    until(node, topic, state="running", rows=2, reason=None)


@breadth
@needs("faketime")
@case(**OWN)
def rows_that_have_expired_early_are_reported_until_a_rebuild(cx):
    node = single_node(cx)
    configs = {"chronik.table": "append", "chronik.table.interval.ms": "50", "chronik.table.retention.ms": "86400000", "retention.ms": "-1"}
    send(cx, topic := cx.topic(configs=configs), [(None, "value")])
    until(node, topic, rows=1)
    for variables, state in (clocks.shifted("+30d"), "running"), ({}, "waiting"):
        node.stop()
        set_variables(node, **variables)
        node.start()
        found = until(node, topic, state=state, rows=0)
    assert "removed rows early" in found["reason"] and table_problems(cx), found
    rebuild(cx, topic)
    until(node, topic, state="running", rows=1, reason=None)


@breadth
@needs("faketime")
@case(**OWN)
def a_mirror_shows_its_lag_again(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    west.link_to(east)
    set_variables(west.broker, **clocks.shifted("+30d"))
    start(east, west)
    east.write(topic := east.topic(configs={"retention.ms": "-1"}), "first")
    wait_until_equal(east, west, topic)
    west.stop()
    set_variables(west.broker)
    west.start()
    began_s = time.time()
    east.write(topic, "second")
    wait_until_equal(east, west, topic)
    west.wait_for_state(topic, "COPYING", lag_seconds=0)
    east.stop()
    lag_s = eventually(lambda: west.status()["topics"][0]["lag_seconds"], "the mirror falls behind its stopped source", WAIT_S)
    assert lag_s <= time.time() - began_s + 60


@breadth
@needs("faketime")
@case(**OWN)
def a_backup_is_incomplete_if_the_clocks_of_its_command_and_the_cluster_differ(cx):
    backups = Backups(cx, S3(cx))
    produce_lines(cx, cx.topic(), "a")
    backups.run("create", variables=clocks.shifted("+20"))
    for offset in "-5m", "+5m":
        assert "a reliable time" in backups.run("create", variables=clocks.shifted(offset), code=INCOMPLETE).out


@breadth
@needs("faketime")
@case(nodes=3, **OWN)
def the_wrong_clock_of_one_node_leaves_a_backup_complete(cx):
    backups = Backups(cx, Directory(cx))
    produce_lines(cx, cx.topic(), "a")
    for node in cx.cluster.nodes:
        node.stop()
        set_variables(node, **clocks.shifted("+5m"))
        node.start()
        backups.run("create")
        node.stop()
        set_variables(node)
        node.start()


@breadth
@needs("faketime")
@case(**OWN)
def a_restore_names_the_later_backup_of_a_slow_clock(cx):
    backups, topic = Backups(cx, S3(cx)), cx.topic(name="orders", configs={"retention.ms": "-1"})
    produce_lines(cx, topic, "a")
    backups.run("create", variables=clocks.shifted("+55"))
    stored_s = int(time.time())
    eventually(lambda: int(time.time()) > stored_s, "the store's clock has gone on")
    produce_lines(cx, topic, "b")
    unnoticed = json.loads(backups.run("create", "-o", "json", variables=clocks.shifted("-55")).out)["backup"]
    [lacks] = backups("restore", topic, "--prefix", "old.", code=INCOMPLETE)["lacks"]
    assert lacks.endswith(f"--backup {unnoticed}"), lacks
    backups.run("create", topic, variables=clocks.shifted("-5m"), code=INCOMPLETE)
    backups.run("restore", "--prefix", "all.", "--dry-run", code=INCOMPLETE)
    slow = json.loads(backups.run("create", "-o", "json", variables=clocks.shifted("-5m"), code=INCOMPLETE).out)["backup"]
    assert f"--backup {slow}" in backups.run("restore", topic, "--prefix", "new.", code=REFUSED).error
    backups.run("restore", topic, "--prefix", "new.", "--backup", slow, code=INCOMPLETE)
    equal(topic_values(cx, "new.orders"), ["a", "b"])


@breadth
@needs("faketime")
@case(**OWN)
def a_restore_of_the_own_journal_goes_by_the_clock_of_the_cluster(cx):
    journal = Journal(cx, S3(cx)).start()
    produce_lines(cx, cx.topic(name="orders"), "right")
    journal.wait()
    before_s = time.time()
    eventually(lambda: journal.wait() and time.time() > before_s + 3, "some points follow")
    produce_lines(cx, "orders", "mistake")
    journal.wait()
    ahead = clocks.shifted("+5m")
    until_ms = int(time.time() * 1000) + 120_000
    assert "lies in the future" in journal.backups.run("restore", "--until", until_ms, "--prefix", "no.", variables=ahead, code=REFUSED).error
    for prefix, names, variables in ("old.", [], ahead), ("slow.", ["orders"], clocks.shifted("-2h")):
        until = f"-{int((time.time() - before_s) * 1000)}ms"
        restored = journal.backups.run("restore", *names, "--until", until, "--prefix", prefix, "-o", "json", variables=variables)
        equal(topic_values(cx, f"{prefix}orders"), ["right"])
    journal.backups.run("restore", "orders", "--until", json.loads(restored.out)["point"], "--prefix", "again.")
    equal(topic_values(cx, "again.orders"), ["right"])
    journal.store.fail("forbidden", methods=("PUT",), path="/journal/")
    produce_lines(cx, "orders", "unsaved")
    eventually(lambda: journal.status()["backup"]["lag_ms"] > 13_000, "the journal is far behind", WAIT_S)
    journal.backups.run("restore", "orders", "--prefix", "late.", variables=clocks.shifted("-5m"), code=REFUSED)


@breadth
@needs("faketime")
@case(**OWN)
def a_base_from_the_future_hides_no_revocation(cx):
    journal, node = Journal(cx, Directory(cx), base_interval="1s"), cx.broker
    Security(cx).attach(node, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    set_variables(node, **clocks.shifted("+2h"))
    journal.start()
    commands.run(cx, "user", "add", "eve", stdin="dummy-password\n")
    topic, bases = cx.topic(), set(journal.store.keys("backups/manifests/"))
    eventually(lambda: produce_lines(cx, topic, "a") or len(set(journal.store.keys("backups/manifests/")) - bases) > 1, "bases follow", 90)
    node.stop()
    set_variables(node)
    journal.attach(node, base_interval="1h").start()
    produce_lines(cx, topic, "b")
    before, backup = journal.wait(), journal.backups("create")["backup"]
    commands.run(cx, "user", "delete", "eve", "--yes")
    journal.wait()
    destroy(cx, [node])
    del node.tables["backup"]
    journal.start()
    for point in ("--until", before), ("--backup", backup):
        assert "revocations" in journal.backups.run("restore", *point, code=REFUSED).error


@breadth
@needs("faketime")
@case(**OWN)
def a_restore_judges_retention_as_the_nodes_do(cx):
    backups, topic = Backups(cx, S3(cx)), cx.topic(configs={"retention.ms": "-1"})
    deliver(cx.producer(), topic, value="old", timestamp=int(time.time() * 1000) - 90 * 60_000)
    backup = backups("create")["backup"]
    restore = ("restore", topic, "--backup", backup, "--prefix", "new.", "--dry-run", "--set")
    for config, variables in ("retention.ms=3600000", clocks.shifted("-2h")), ("retention.ms= 3600000", None):
        assert "they have expired" in backups.run(*restore, config, variables=variables, code=INCOMPLETE).out
    assert "retention" not in backups.run(*restore, "retention.ms=86400000", variables=clocks.shifted("+2d")).error


@breadth
@needs("faketime")
@case(**OWN)
def a_restore_warns_of_a_revocation_in_the_backup_of_a_slow_clock(cx):
    backups, node = Backups(cx, S3(cx)), cx.broker
    node.stop()
    Security(cx).attach(node, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    node.start()
    grant = ("--user", "eve", "--operation", "Read", "--topic", cx.topic())
    commands.run(cx, "acl", "add", *grant)
    earlier = backups("create", "--skip", "users")["backup"]
    commands.run(cx, "acl", "remove", *grant, "--yes")
    backups.run("create", "--skip", "users", variables=clocks.shifted("-5m"), code=INCOMPLETE)
    destroy(cx, [node])
    node.start()
    assert "has a wrong time" in backups.run("restore", "--backup", earlier, "--skip", "users").error
