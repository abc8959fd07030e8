"""The continuous backup beside other backups, owners and users: a restore takes the right source, and names what it lacks."""

import json
import re
import shutil
import signal

from harness import commands
from harness.backups import Backups, destroy
from harness.commands import FAILED, INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.identities import write_private
from harness.journal import Journal, produce_lines, restored_values, start_with_base, topic_values
from harness.node_log import wait_for_log
from harness.registry import breadth, case
from harness.security import start_secured
from harness.store import Directory


def take_over(cx, journal):
    """Returns when the new history has a point."""
    seal = journal.backups("take-over", "--yes", "-b", cx.bootstrap)["seal"]
    eventually(lambda: journal.entry(journal.keys()[-1])["head"]["exact_number"] > seal, "the writer goes on after the seal", 90)


@case(fresh=True, only_chronik=True)
def a_deleted_topic_has_its_last_records(cx):
    journal = start_with_base(cx)
    commands.run(cx, "topic", "delete", "orders", "--yes")
    journal.wait()
    journal.backups("create")
    journal.backups("restore", "orders", "--prefix", "backup.")
    journal.wait()
    journal.backups("restore", "ord*", "--prefix", "pattern.")
    take_over(cx, journal)
    journal.backups("restore", "orders", "--prefix", "seal.")
    equal([topic_values(cx, f"{prefix}.orders") for prefix in ("backup", "pattern", "seal")], [["base", "journal"]] * 3)


@breadth
@case(fresh=True, only_chronik=True)
def a_newer_backup_with_less_does_not_replace_the_journal(cx):
    journal = start_with_base(cx)
    with journal.switched_off():
        newer = journal.backups("create", "--skip", "acls")["backup"]
    cx.broker.kill()
    cx.use(cx.new_broker("drill")).start()
    error = journal.backups.run("restore", code=REFUSED).error
    journal.backups("restore", "--until", re.search(r"ends at (\S+),", error)[1])
    equal(topic_values(cx, "orders"), ["base", "journal"])
    new = journal.attach(cx.new_broker("new"), restore_if_empty=True)
    new.start()
    wait_for_log(new, f"backup {newer} is newer than the journal")


@case(fresh=True, only_chronik=True)
def a_restore_names_a_later_backup_of_some_topics(cx):
    backups = Backups(cx, Directory(cx))
    produce_lines(cx, cx.topic(name="orders"), "a")
    whole = backups("create")["backup"]
    backups("create", "orders")
    backups("restore", "o*", "--prefix", "idle.")
    produce_lines(cx, "orders", "b")
    produce_lines(cx, cx.topic(name="offers"), "a")
    later = backups("create", "orders", "offers")["backup"]
    [lacks] = backups("restore", "--prefix", "all.", code=INCOMPLETE)["lacks"]
    assert all(word in lacks for word in ("`orders`", "`offers`", f"--backup {later}")), lacks
    backups("restore", "--prefix", "chosen.", "--backup", whole)
    backups("restore", "orders", "--prefix", "later.", "--backup", later)
    equal([topic_values(cx, f"{prefix}.orders") for prefix in ("all", "later")], [["a"], ["a", "b"]])


@breadth
@case(fresh=True, only_chronik=True)
def an_automatic_restore_names_a_later_backup_with_more_records(cx):
    journal = start_with_base(cx)
    with journal.switched_off():
        produce_lines(cx, "orders", "later")
        later = journal.backups("create", "orders")["backup"]
    cx.broker.kill()
    journal.attach(cx.use(cx.new_broker("new")), restore_if_empty=True).start()
    wait_for_log(cx.broker, f"--backup {later}")
    status = json.loads(commands.run(cx, "cluster", "status", "-o", "json", code=None).out)
    assert any(problem["code"] == "RESTORE_INCOMPLETE" and later in problem["title"] for problem in status["problems"]), status


@breadth
@case(fresh=True, only_chronik=True)
def an_old_journal_names_the_later_backup_of_a_successor(cx):
    journal = start_with_base(cx)
    cx.broker.stop()
    cx.use(cx.new_broker("successor")).start()
    journal.backups("restore")
    produce_lines(cx, "orders", "later")
    later = journal.backups("create")["backup"]
    [lacks] = journal.backups("restore", "orders", "--prefix", "old.", code=INCOMPLETE)["lacks"]
    assert all(word in lacks for word in ("`orders`", "another cluster", f"--backup {later}")), lacks
    journal.backups("restore", "--prefix", "new.", "--backup", later)
    equal(topic_values(cx, "new.orders"), ["base", "journal", "later"])


@case(fresh=True, only_chronik=True)
def a_pattern_names_the_topics_of_an_earlier_backup(cx):
    backups = Backups(cx, Directory(cx))
    for topic in "orders", "offers", "pay":
        produce_lines(cx, cx.topic(name=topic), "a")
    earlier = backups("create")["backup"]
    commands.run(cx, "topic", "delete", "offers", "pay", "--yes")
    backups("create")
    error = backups.run("restore", "o*", "--prefix", "copy.").error
    assert f"leaves out topic `offers`, which the earlier backup {earlier} has" in error, error


@breadth
@case(fresh=True, only_chronik=True)
def the_bases_of_a_deleted_journal_do_not_expire(cx):
    journal = start_with_base(cx)
    destroy(cx, journal.nodes)
    shutil.rmtree(journal.store.path / "backups/journal")
    [old] = journal.backups("list")
    journal.attach(cx.broker, base_interval="1s", keep="1s")
    journal.start().wait()
    take_over(cx, journal)
    own, topic = journal.store.keys("backups/manifests/")[-1], cx.topic()
    eventually(lambda: produce_lines(cx, topic, "a") or own not in journal.store.keys("backups/"), "a base of the new cluster expires", 90)
    journal.backups("restore", "--backup", old["id"])
    equal(topic_values(cx, "orders"), ["base"])


@breadth
@case(fresh=True, only_chronik=True)
def a_journal_with_hidden_topics_is_incomplete(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("alice")
    for topic in "orders", "payroll":
        cx.topic(name=topic)
    for rule in "All --topic *", "Describe --cluster":
        commands.run(cx, "acl", "add", "--user", "alice", "--operation", *rule.split())
    lines = "".join(f"{name}={value}\n" for name, value in security.librdkafka("alice").items())
    backups, properties = Backups(cx, Directory(cx)), write_private(cx.directory / "alice.properties", lines.encode())
    process = backups.start("follow", "--skip", "settings,users,acls,quotas", "--client-config", properties)
    eventually(lambda: backups.store.keys("backups/manifests/"), "the base is stored", 90)
    commands.run(cx, "acl", "add", "--user", "alice", "--operation", "All", "--topic", "payroll", "--deny")
    eventually(lambda: backups("verify", code=None)["result"] == "intact, incomplete", "a point lacks the topic", 90)
    process.send_signal(signal.SIGINT)
    equal(process.wait(90), INCOMPLETE)
    for words in ["verify"], ["restore", "--prefix", "copy."]:
        printed = backups.run(*words, code=INCOMPLETE).out
        assert "`payroll`" in printed and "ClusterAction" in printed, printed


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def an_abandoned_restore_keeps_no_node_closed(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True).start()
    journal.wait()
    commands.run(cx, "topic", "create", "left", "--config", "chronik.restore.unfinished=left # entry 1 restore_if_empty")
    for node in journal.nodes:
        node.stop()
    journal.start().wait()


@case(fresh=True, only_chronik=True)
def the_last_good_point_does_not_share_the_damaged_chunk(cx):
    journal = Journal(cx, Directory(cx)).start()
    journal.wait()
    produce_lines(cx, cx.topic(name="orders"), "a")
    journal.wait()
    for _ in range(2):
        take_over(cx, journal)
    [chunk] = journal.backups.chunks()
    with journal.switched_off():
        journal.store.write(chunk, journal.store.read(chunk)[::-1])
        errors = [journal.backups.run(*words, code=FAILED).error for words in (["verify"], ["restore", "--prefix", "failed."])]
    [last_good] = {re.search(r"the last good point is (\S+)", error)[1] for error in errors}
    equal(restored_values(cx, journal, "orders", "--until", last_good), ["a"])
    commands.run(cx, "topic", "delete", "failed.orders", "--yes")
    cx.broker.stop()
    journal.start()
    take_over(cx, journal)
    equal(restored_values(cx, journal, "orders"), ["a"])
