"""A restore refuses before its first write, and `--dry-run` refuses the same."""

import re

from harness import acls, commands, tables
from harness.backups import Backups, destroy, run_as
from harness.commands import INCOMPLETE, REFUSED
from harness.configs import config_values
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, topic_values
from harness.levels import set_level
from harness.registry import breadth, case
from harness.security import ADMIN, start_secured
from harness.store import Directory
from harness.topics import delete_before

DENIED = 5
BROKER = 4
CLOSED = {"enabled": True, "super_users": "User:ANONYMOUS"}


def set_config(cx, *config):
    acls.anonymous(cx.broker).do("IncrementalAlterConfigs", acls.config(*config))


def refuses(cx, run, line, text):
    """`run` runs a command line and accepts any exit code. Returns that code."""

    def state():
        lists = [commands.run(cx, noun, "list", code=None).out for noun in ("topic", "acl")]
        return lists, config_values(cx, "broker", str(cx.broker.node_id))

    before, dry, real = state(), run(f"{line} --dry-run"), run(line)
    assert dry.code == real.code != 0 and text in dry.error and text in real.error, (dry, real)
    equal(state(), before)
    return real.code


def runner(cx, security, user):
    return lambda line: run_as(cx, security, user, f"backup {line}", code=None)


@case(fresh=True, only_chronik=True)
def a_weaker_cluster_gets_no_protected_topic_unasked(cx):
    security = start_secured(cx, acl=CLOSED)
    run = runner(cx, security, ADMIN)
    for topic in "pay", "vault":
        produce_lines(cx, cx.topic(name=topic), "secret")
    commands.run(cx, "acl", "add", "--user", "hr", "--operation", "Read", "--topic", "pay")
    set_config(cx, BROKER, "", "message.max.bytes", "2000000")
    equal(run("create").code, 0)
    for acl, line, text in [
        ({"enabled": False}, "restore", "this cluster checks none"),
        ({"enabled": False}, "restore pay", "checks no ACLs"),
        (CLOSED | {"log_only": True}, "restore", "`acl.log_only`"),
        (CLOSED | {"allow_everyone_if_no_acl_found": True}, "restore", "topic `vault`, so only super users had access"),
    ]:
        destroy(cx, security.nodes)
        cx.broker.tables["acl"] = acl
        cx.broker.start()
        equal(refuses(cx, run, line, text), REFUSED)
    equal(run("restore --allow-wider-access").code, 0)
    assert "User:hr" in commands.run(cx, "acl", "list").out


@breadth
@case(fresh=True, only_chronik=True)
def a_missing_right_stops_a_restore_before_it_begins(cx):
    security = start_secured(cx, acl=CLOSED)
    security.add_user("ann")
    run, line = runner(cx, security, "ann"), "restore pay --prefix old."

    def allow(rule, user="ann"):
        commands.run(cx, "acl", "add", "--user", user, "--operation", *rule.split())

    produce_lines(cx, cx.topic(name="pay"), "deleted", "kept")
    delete_before(cx, "pay", 1)
    commands.run(cx, "group", "reset", "billing", "-t", "pay", "--to", "1")
    set_config(cx, BROKER, "", "message.max.bytes", "2000000")
    for rule in "Describe --cluster", "Create --topic *", "Read --topic *", "DescribeConfigs --topic *":
        allow(rule)
    run_as(cx, security, ADMIN, "backup create")
    for part in "settings", "acls", "users":
        equal(refuses(cx, run, f"{line} --include {part}", f"--skip {part}"), DENIED)
    for text, rule in [("group `old.billing`", "Read --group *"), *((f"needs {right}", f"{right} --topic *") for right in ("AlterConfigs", "Write", "Delete"))]:
        equal(refuses(cx, run, line, text), DENIED)
        allow(rule)
    allow("Read --topic *", "eve")
    allow("Read --topic pay --deny", "eve")
    equal(refuses(cx, run, line, "needs Alter on the cluster"), REFUSED)
    allow("Alter --cluster")
    equal((run(line).code, topic_values(cx, "old.pay")), (0, ["kept"]))


@breadth
@case(fresh=True, only_chronik=True)
def members_and_limits_stop_a_restore_before_it_begins(cx):
    backups = Backups(cx, Directory(cx))

    def run(line):
        return backups.run(*line.split(), code=None)

    for topic in "orders", "offers":
        produce_lines(cx, cx.topic(name=topic), "record")
    commands.run(cx, "group", "reset", "billing", "-t", "orders", "--to", "1")
    backups("create")
    commands.run(cx, "topic", "delete", "orders", "offers", "--yes")
    commands.run(cx, "team", "set", "shop", "prefixes=shop.", "max.partitions=1")
    refuses(cx, run, "restore --prefix shop.", "max.partitions")
    consumer = cx.consumer("billing")
    consumer.subscribe([cx.topic(name="other")])
    eventually(lambda: (consumer.poll(0.1), consumer.assignment())[1], "the group has a member", timeout_s=60)
    equal(refuses(cx, run, "restore", "has members"), REFUSED)
    equal(run("restore orders --dry-run").code, INCOMPLETE)


@breadth
@case(fresh=True, only_chronik=True)
def a_lower_level_stops_a_restore_before_it_begins(cx):
    security = start_secured(cx, acl=CLOSED)
    run = runner(cx, security, ADMIN)
    cx.topic(name="pay")
    commands.run(cx, "team", "set", "shop", "prefixes=shop.", "max.partitions=1")
    commands.run(cx, "acl", "add", "--principal", "Group:interns", "--operation", "Read", "--topic", "pay", "--deny")
    equal(run("create").code, 0)
    destroy(cx, security.nodes)
    cx.broker.start()
    equal(set_level(cx.broker, 12), None)
    refuses(cx, run, "restore --skip acls", "chronik.version 13")
    refuses(cx, run, "restore --skip settings", "chronik.version 13")


@breadth
@case(fresh=True, only_chronik=True)
def a_deleted_user_returns_only_on_request(cx):
    security = start_secured(cx)
    security.add_user("leaver")
    run, line = runner(cx, security, ADMIN), "restore --prefix old. --include users"
    cx.topic(name="pay")
    equal(run("create").code, 0)
    run_as(cx, security, ADMIN, "user delete leaver --yes")
    equal((refuses(cx, run, line, "user `leaver`"), security.accepts("leaver")), (REFUSED, False))
    equal((run(f"{line} --allow-wider-access").code, security.accepts("leaver")), (0, True))
    destroy(cx, security.nodes)
    cx.broker.tables["acl"] = CLOSED
    cx.broker.start()
    cx.topic(name="hr")
    equal(run(f"{line} --dry-run").code, 0)
    commands.run(cx, "acl", "add", "--user", "leaver", "--operation", "Read", "--topic", "hr")
    equal(refuses(cx, run, line, "further ACLs"), REFUSED)


@case(fresh=True, only_chronik=True, timeout_s=240)
def the_successor_of_a_cluster_brings_back_no_revoked_acl(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True)
    cx.broker.tables["acl"] = CLOSED
    journal.start()
    grant = "--user", "leaver", "--operation", "Read", "--topic", "later"
    commands.run(cx, "acl", "add", *grant)
    produce_lines(cx, cx.topic(name="pay"), "paid")
    restore = ["restore", "pay", "--prefix", "old.", "--include", "acls", "--until", journal.wait()]
    (other := cx.directory / "other-store").mkdir()
    commands.run(cx, "backup", "create", "--store", other)
    commands.run(cx, "acl", "remove", *grant, "--yes")
    journal.wait()
    destroy(cx, journal.nodes)
    journal.start().wait()
    assert "leaver" in journal.backups.run(*restore, code=REFUSED).error
    assert "leaver" in commands.run(cx, "backup", *restore[:-2], "--store", other, code=REFUSED).error
    commands.run(cx, "topic", "delete", "pay", "--yes")
    assert "leaver" in commands.run(cx, "backup", "restore", "--store", other, code=REFUSED).error
    journal.backups.run(*restore, "--allow-wider-access")
    commands.run(cx, "acl", "remove", *grant, "--yes")
    journal.wait()
    # The maker of the other backup is no longer the direct predecessor.
    destroy(cx, journal.nodes)
    journal.start().wait()
    commands.run(cx, "topic", "delete", "old.pay", "--yes")
    assert "leaver" in commands.run(cx, "backup", "restore", "--store", other, code=REFUSED).error


@case(fresh=True, only_chronik=True, timeout_s=240)
def a_takeover_names_what_was_not_restored(cx):
    journal = Journal(cx, Directory(cx))
    cx.broker.tables["acl"] = CLOSED
    journal.start()
    commands.run(cx, "acl", "add", "--user", "reader", "--operation", "Read", "--topic", "pay")
    commands.run(cx, "quota", "set", "--user", "reader", "consumer_byte_rate=100000")
    commands.run(cx, "setting", "set", "--broker", cx.broker.node_id, "message.max.bytes=5000000")
    produce_lines(cx, cx.topic(name="pay"), "paid")
    produce_lines(cx, cx.topic(name="kept", configs={"chronik.table": "append", "chronik.table.interval.ms": "50"}), "row")
    tables.until(cx.broker, "kept", rows=1)
    commands.run(cx, "topic", "delete", "kept", "--yes")
    earlier = journal.wait()
    produce_lines(cx, "pay", "later")
    journal.wait()
    destroy(cx, journal.nodes)
    journal.start().backups.run("restore", "pay", "--until", earlier)
    produce_lines(cx, "pay", "new", "newer")
    commands.run(cx, "acl", "add", "--user", "leaver", "--operation", "Read", "--topic", "hr")
    warning = journal.backups.run("take-over", "--yes", "-b", cx.bootstrap).error
    assert "lacks its table `kept`" in warning and "take-over" not in commands.run(cx, "cluster", "status", code=None).out, warning
    assert "has permissions of principal `User:leaver`" in warning, warning
    point = re.search("later records of topic `pay`.*`(--until .*)`", warning)[1]
    journal.backups.run("restore", "pay", "--prefix", "later.", *point.split())
    equal(topic_values(cx, "later.pay"), ["paid", "later"])
    advice = re.search("lacks some of its acls,quotas,settings.*`(--until .*)` and `(.*)`", warning).groups()
    journal.backups.run("restore", "pay", "--prefix", "spare.", *" ".join(advice).split())
    assert any(acl["principal"] == "User:reader" for acl in commands.document(cx, "acl", "list"))
