"""A restore comes after the journal has ended, or after its points have expired, and says what it may lack."""

import re
import time

from harness import clocks, commands
from harness.backups import destroy
from harness.commands import INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, restored_values, set_variables, start_with_base, topic_values
from harness.registry import breadth, case, needs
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


def start_with_clock(cx, first_hour=0, **keys):
    """Returns a journal, and a function that sets the node's clock so many hours ahead and waits for a base. It writes to `busy`."""
    clock = cx.directory / "clock"
    journal = Journal(cx, Directory(cx), **keys)
    clock.write_text(f"{first_hour:+}h\n")
    set_variables(cx.broker, LD_PRELOAD=clocks.library(), FAKETIME_TIMESTAMP_FILE=clock, FAKETIME_CACHE_DURATION=1)

    def next_base(hours):
        before = set(journal.store.keys("backups/manifests/"))
        (later := clock.with_suffix(".new")).write_text(f"{first_hour + hours:+}h\n")
        later.rename(clock)
        eventually(lambda: produce_lines(cx, "busy", "a") or set(journal.store.keys("backups/manifests/")) - before, "a base follows", 90)

    return journal.start(), next_base


def wait_for_expiry(journal, topic):
    eventually(lambda: "looking for a backup" in journal.backups.run("restore", topic, "--dry-run", code=None).error, "the points expire", 90)


@breadth
@needs("faketime")
@case(**OWN)
def deleted_topics_are_named_after_their_points_have_expired(cx):
    journal, next_base = start_with_clock(cx)
    for name in "busy", "deleted", "recreated":
        produce_lines(cx, cx.topic(name=name, configs={"retention.ms": "-1"}), "old")
    journal.wait()
    next_base(2)
    commands.run(cx, "topic", "delete", "deleted", "recreated", "--yes")
    produce_lines(cx, cx.topic(name="recreated", configs={"retention.ms": "-1"}), "new")
    for hours in 4, 30, 60:
        next_base(hours)
    wait_for_expiry(journal, "deleted")
    eventually(lambda: "`deleted`" in journal.backups.run("restore", "*e*", "--prefix", "a.", "--dry-run", code=None).error, "a pattern names it")
    assert "`busy`" in journal.backups.run("restore", "deleted", "busy", "--prefix", "b.", code=REFUSED).error
    lacks = journal.backups("restore", "deleted", "busy", "--prefix", "b.", "--newest", "--dry-run", code=INCOMPLETE)["lacks"]
    assert "the records of topic `busy` after" in lacks[0], lacks
    assert "to the deletion" in journal.backups("restore", "deleted", code=INCOMPLETE)["lacks"][0]
    equal(topic_values(cx, "deleted"), ["old"])
    # A deletion that the points show must not hide the earlier one.
    commands.run(cx, "topic", "delete", "recreated", "--yes")
    cx.topic(name="recreated")
    eventually(lambda: "created again" in journal.backups.run("restore", "recreated", "--prefix", "copy.", "--dry-run", code=None).error, "a point has it", 90)

    def advice():
        warnings = journal.backups.run("restore", "recreated", "--prefix", "copy.", "--dry-run", code=None).error
        return re.search(r"deleted after .* add --backup (\S+)", " ".join(warnings.split()))

    equal(restored_values(cx, journal, "recreated", "--backup", eventually(advice, "the restore names the base")[1]), ["old"])


@breadth
@needs("faketime")
@case(**OWN)
def a_late_restore_offers_only_bases_with_its_topic_also_after_a_takeover(cx):
    journal, next_base = start_with_clock(cx, -62, restore_if_empty=True)
    for name in "busy", "deleted":
        produce_lines(cx, cx.topic(name=name, configs={"retention.ms": "-1", "message.timestamp.type": "LogAppendTime"}), "old")
    journal.wait()
    next_base(2)
    commands.run(cx, "topic", "delete", "deleted", "--yes")
    for hours in 4, 30, 60:
        next_base(hours)
    wait_for_expiry(journal, "deleted")
    refusal = journal.backups.run("restore", "deleted", "--until", int((time.time() - 59 * 3600) * 1000), "--dry-run", code=REFUSED).error
    equal(len(re.findall(r"--backup \d", refusal)), 1)
    destroy(cx, [cx.broker])
    journal.start()
    next_base(62)
    assert "to the deletion" in journal.backups("restore", "deleted", code=INCOMPLETE)["lacks"][0]
    equal(topic_values(cx, "deleted"), ["old"])


@case(**OWN)
def a_takeover_keeps_the_deleted_topics_known(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True).start()
    for name in "orders", "app.kept", "app.deleted":
        produce_lines(cx, cx.topic(name=name), "old")
    journal.wait()
    commands.run(cx, "topic", "delete", "orders", "app.deleted", "--yes")
    cx.topic(name="orders")
    journal.wait()
    destroy(cx, [cx.broker])
    journal.start().wait()
    warned = " ".join(journal.backups.run("restore", "orders", "app.*", "--prefix", "a.", "--dry-run").error.split())
    assert "leaves out topic `app.deleted`" in warned and "app.kept" not in warned, warned
    equal(restored_values(cx, journal, "orders", "--until", re.search(r"the deleted one, add --until (\S+)", warned)[1]), ["old"])


@case(**OWN)
def the_topics_that_a_takeover_by_hand_leaves_behind_are_named(cx):
    journal = Journal(cx, Directory(cx)).start()
    for name in "app.urgent", "app.other", "orders":
        produce_lines(cx, cx.topic(name=name), "old")
    journal.wait()
    destroy(cx, [cx.broker])
    journal.start()
    journal.backups("restore", "app.urgent")
    cx.topic(name="orders")
    warned = " ".join(commands.run(cx, "backup", "take-over", "--yes", "-c", journal.backups.file).error.split())
    assert "has restored its topic `orders`" in warned and "app.urgent" not in warned, warned
    journal.wait()
    warned = " ".join(journal.backups.run("restore", "app.*", "--prefix", "a.", "--dry-run").error.split())
    assert "leaves out topic `app.other`" in warned and "app.urgent" not in warned, warned


@case(**OWN)
def a_topic_that_goes_back_beside_others_warns_of_its_transactions(cx):
    journal, producer = start_with_base(cx), cx.producer(transactional_id="app")
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(cx.topic(name="out"), "a")
    producer.commit_transaction(60)
    until = journal.wait()
    commands.run(cx, "topic", "delete", "out", "orders", "--yes")
    restore = ("restore", "out", "orders", "--until", until, "--dry-run")
    assert "warning: topic `out`: the other topics" in journal.backups.run(*restore).error
    assert "the other topics" not in journal.backups.run(*restore, "--prefix", "copy.").error
