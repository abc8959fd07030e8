"""A mistake, a damaged manifest or an interruption lies between a restore and its records, and the restore says so."""

import time

from harness import commands
from harness.backups import UNFINISHED, Backups, commit, destroy, records
from harness.commands import INCOMPLETE, REFUSED
from harness.compaction import COMPACT, compact
from harness.configs import config_values
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines
from harness.records import produce_all
from harness.registry import breadth, case
from harness.starts import refuses_to_start
from harness.store import Directory

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}


def passed_ms():
    time_ms = int(time.time() * 1000)
    eventually(lambda: time.time() * 1000 > time_ms + 1, "the time has passed")
    return time_ms


@case(**OWN)
def until_notices_an_undone_compaction(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(configs=COMPACT | {"cleanup.policy": "delete"})
    produce_all(cx.producer(), topic, [("key", "value")] * 3)
    backups("create")
    before_ms = passed_ms()
    commands.run(cx, "topic", "set", topic, "cleanup.policy=compact")
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, topic)))[1] == 1, "the old values are gone")
    commands.run(cx, "topic", "set", topic, "cleanup.policy=delete")
    backups("create")
    after_ms = passed_ms()
    produce_lines(cx, topic, "later")
    backups("create")
    restore = ("restore", "--prefix", "old.", "--dry-run", "--until")
    assert "compacted away" in backups(*restore, before_ms, code=INCOMPLETE)["lacks"][0]
    backups(*restore, after_ms)
    backups.run("delete", "--keep", "2", "--yes")
    backups(*restore, before_ms, code=INCOMPLETE)


@case(**OWN)
def until_names_the_old_topic_of_another_job_and_a_new_group(cx):
    backups = Backups(cx, Directory(cx))
    for topic in "orders", "offers":
        produce_lines(cx, cx.topic(name=topic), "old")
    earlier, until_ms = backups("create")["backup"], passed_ms()
    commands.run(cx, "topic", "delete", "orders", "--yes")
    commit(cx, "billing", "offers", 1)
    backups("create", cx.topic(name="orders"), "offers")
    warnings = backups.run("restore", "orders", "offers", "--prefix", "old.", "--until", until_ms, code=INCOMPLETE).error
    assert f"--backup {earlier}" in warnings and "`billing`" in warnings, warnings


@case(**OWN)
def a_continued_restore_keeps_the_retention_of_its_first_run(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic()
    produce_lines(cx, topic, "value")
    backups("create")
    (chunk,) = backups.chunks()
    whole, restore = backups.store.read(chunk), ("restore", "--prefix", "old.")
    backups.store.write(chunk, b"damaged")
    assert "stay closed" in backups.run(*restore, "--set", "retention.ms=-1", code=None).error
    backups.store.write(chunk, whole)
    assert "has retention.ms=-1" in backups.run(*restore, code=REFUSED).error
    backups(*restore, "--set", "retention.ms=-1")
    equal(config_values(cx, "topic", f"old.{topic}")["retention.ms"], "-1")


@case(**OWN)
def a_point_names_an_unfinished_topic_and_an_empty_later_manifest(cx):
    journal = Journal(cx, Directory(cx)).start()
    produce_lines(cx, cx.topic(name="orders"), "value")
    for name in "closed", "a.copy":
        cx.topic(name=name, configs={UNFINISHED: "closed --backup 20260101T000000.000Z"})
    journal.wait()
    restore = ("restore", "--prefix", "old.", "--dry-run")
    equal(journal.backups(*restore, code=INCOMPLETE)["lacks"], ["topic `closed`, whose restore is not complete"])
    journal.backups(*restore, "orders")
    assert "`closed`" in journal.backups.run("verify").error
    journal.store.write("backups/manifests/20990101T000000.000Z.manifest", b"")
    assert "cannot be read" in journal.backups(*restore, "orders", code=INCOMPLETE)["lacks"][0]


@breadth
@case(**OWN)
def verify_warns_of_a_silent_journal(cx):
    journal = Journal(cx, Directory(cx)).start()
    journal.wait()
    destroy(cx, [cx.broker])
    eventually(lambda: "has had no entry since" in journal.backups.run("verify").error, "verify warns", timeout_s=60)


@breadth
@case(**OWN)
def an_unreadable_backup_does_not_pass_for_an_empty_store(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True)
    (journal.store.path / "backups/manifests").mkdir(parents=True)
    journal.store.write("backups/manifests/20260101T000000.000Z.manifest", b"damaged")
    refuses_to_start(cx.broker, "has no journal, and its backup")
