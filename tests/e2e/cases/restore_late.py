"""A restore comes after the journal has ended, or after its points have expired, and says what it may lack."""

import glob
import re
import time

from harness import commands
from harness.commands import INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, restored_values, set_variables, start_with_base, topic_values
from harness.registry import Skipped, breadth, case
from harness.store import Directory

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 300}
# A journal that has had no entry for longer has ended.
TOLERATED_S = 11


@case(**OWN)
def a_cluster_that_has_run_without_its_journal_gets_no_complete_restore(cx):
    journal = start_with_base(cx)
    produce_lines(cx, cx.topic(name="idle"), "saved")
    journal.wait()
    with journal.switched_off():
        produce_lines(cx, "orders", "unsaved")
        time.sleep(TOLERATED_S)
        equal(restored_values(cx, journal, "idle"), ["saved"])
        [lacks] = journal.backups("restore", "orders", "--prefix", "old.", code=INCOMPLETE)["lacks"]
        equal(restored_values(cx, journal, "orders", "--until", lacks.rpartition(" ")[2]), ["base", "journal"])


@breadth
@case(**OWN)
def deleted_topics_are_named_after_their_points_have_expired(cx):
    libraries, clock = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1"), cx.directory / "clock"
    if not libraries:
        raise Skipped("libfaketime is not installed")
    journal = Journal(cx, Directory(cx))
    clock.write_text("+0\n")
    set_variables(cx.broker, LD_PRELOAD=libraries[0], FAKETIME_TIMESTAMP_FILE=clock, FAKETIME_CACHE_DURATION=1)
    journal.start()

    def next_base(hours):
        before = set(journal.store.keys("backups/manifests/"))
        (later := clock.with_suffix(".new")).write_text(f"+{hours}h\n")
        later.rename(clock)
        eventually(lambda: produce_lines(cx, "busy", "a") or set(journal.store.keys("backups/manifests/")) - before, "a base follows", 90)

    for name in "busy", "deleted", "recreated":
        produce_lines(cx, cx.topic(name=name, configs={"retention.ms": "-1"}), "old")
    journal.wait()
    next_base(2)
    commands.run(cx, "topic", "delete", "deleted", "recreated", "--yes")
    produce_lines(cx, cx.topic(name="recreated", configs={"retention.ms": "-1"}), "new")
    for hours in 4, 30, 60:
        next_base(hours)
    eventually(lambda: "looking for a backup" in journal.backups.run("restore", "deleted", "--dry-run", code=None).error, "the points expire", 90)
    eventually(lambda: "`deleted`" in journal.backups.run("restore", "*e*", "--prefix", "a.", "--dry-run", code=None).error, "a pattern names it")
    assert "`busy`" in journal.backups.run("restore", "deleted", "busy", "--prefix", "b.", code=REFUSED).error
    assert "to the deletion" in journal.backups("restore", "deleted", code=INCOMPLETE)["lacks"][0]
    equal(topic_values(cx, "deleted"), ["old"])

    def advice():
        warnings = journal.backups.run("restore", "recreated", "--prefix", "copy.", "--dry-run", code=None).error
        return re.search(r"deleted after .* add --backup (\S+)", " ".join(warnings.split()))

    equal(restored_values(cx, journal, "recreated", "--backup", eventually(advice, "the restore names the base")[1]), ["old"])
