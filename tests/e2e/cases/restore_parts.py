"""The parts beside the records, when a journal stops saving them or a restore renames their group."""

import signal

from harness import commands
from harness.backups import Backups, commit, destroy
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines
from harness.registry import breadth, case
from harness.store import Directory


def start(cx):
    cx.use(cx.new_broker("node")).start()
    produce_lines(cx, cx.topic(name="orders"), "a")
    commands.run(cx, "quota", "set", "--user", "app", "producer_byte_rate=9999")
    return Backups(cx, Directory(cx))


def follow(cx, backups, *arguments):
    before = backups.store.keys("backups/journal/")
    process = backups.start("follow", "-b", cx.bootstrap, *arguments)
    eventually(lambda: backups.store.keys("backups/journal/") != before, "the journal has a further entry", 90)
    process.send_signal(signal.SIGINT)
    equal(process.wait(90), 0)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restore_names_a_part_that_the_journal_has_skipped_since_its_base(cx):
    backups = start(cx)
    follow(cx, backups)
    follow(cx, backups, "--skip", "quotas")
    destroy(cx, [cx.broker])
    cx.broker.start()
    assert "the journal has skipped the quotas" in backups.run("restore", code=commands.REFUSED).error
    equal(backups("restore", "--skip", "quotas")["topics"], 1)


@breadth
@case(fresh=True, only_chronik=True)
def the_configs_of_a_group_follow_its_new_name(cx):
    backups = start(cx)
    commands.run(cx, "setting", "set", "--group", "billing", "consumer.session.timeout.ms=55000")
    commit(cx, "billing", "orders", 1)
    backups("create")
    assert "the configs of group `bare.billing`" in backups.run("restore", "orders", "--prefix", "bare.").error
    commands.run(cx, "setting", "unset", "--group", "billing", "consumer.session.timeout.ms")
    assert "can slow clients" in backups.run("restore", "orders", "--prefix", "copy.", "--include", "settings,quotas").error
    equal(["55000" in commands.run(cx, "setting", "list", "--group", name).out for name in ("billing", "copy.billing")], [False, True])


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_hidden_topic_is_not_called_deleted(cx):
    journal = Journal(cx, Directory(cx))
    journal.owner.tables["acl"] = {"enabled": True, "allow_everyone_if_no_acl_found": True}
    journal.start()
    produce_lines(cx, cx.topic(name="secret"), "a")
    journal.wait()
    commands.run(cx, "acl", "add", "--user", "owner", "--operation", "Read", "--topic", "secret")
    said = journal.backups.run("restore", "secret", "--prefix", "copy.", code=None)
    assert "hidden from this user" in said.error and "before the deletion" not in said.out + said.error, said
