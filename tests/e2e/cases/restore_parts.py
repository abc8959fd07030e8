"""The parts beside the records, when a journal stops saving them or a restore renames their group."""

import signal

from harness import commands
from harness.backups import Backups, commit, destroy
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, topic_values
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


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_copied_manifest_stands_for_no_other_backup(cx):
    backups, ids = Backups(cx, Directory(cx)), []
    cx.topic(name="orders")
    for value in "abc":
        produce_lines(cx, "orders", value)
        ids.append(backups("create")["backup"])
    oldest = backups.store.read(f"backups/manifests/{ids[0]}.manifest")
    backups.store.write("backups/manifests/before-upgrade.manifest", oldest)
    equal(backups("restore", "--prefix", "new.")["backup"], ids[2])
    backups.run("delete", "--keep", 1, "--yes")
    equal(sorted(backups.store.keys("backups/manifests/")), [f"backups/manifests/{name}.manifest" for name in (ids[2], "before-upgrade")])
    backups("restore", "--backup", "before-upgrade", "--prefix", "old.")
    equal([topic_values(cx, name) for name in ("old.orders", "new.orders")], [["a"], ["a", "b", "c"]])
    backups.store.write(f"backups/manifests/{ids[2]}.manifest", oldest)
    for command in ("verify", ids[2]), ("restore", "--backup", ids[2], "--prefix", "other."):
        ended = backups.run(*command, code=None)
        assert ended.code != commands.DONE and f"contents of backup {ids[0]}" in " ".join((ended.out + ended.error).split()), ended
    assert "internal topic" in backups.run("restore", "--backup", "before-upgrade", "--rename", "orders=__transaction_state", code=commands.REFUSED).error


@breadth
@case(nodes=3, fresh=True, only_chronik=True, timeout_s=300)
def a_continued_restore_warns_by_the_replicas_of_its_topics(cx):
    backups = Backups(cx, store := Directory(cx))
    commands.run(cx, "topic", "create", "orders", "--replication-factor", 3)
    produce_lines(cx, "orders", "a")
    backups("create")
    [(key, data)] = [(key, store.read(key)) for key in backups.chunks()]
    store.write(key, data[:-1])
    assert "stay closed" in backups.run("restore", "--prefix", "few.", "--replication-factor", 2, code=None).error
    store.write(key, data)
    assert "fewer replicas" in backups.run("restore", "--prefix", "few.").error
