"""A restore gives the state that was asked for, or stops and says what the store has."""

import re
import shlex
import time

from harness import commands
from harness.backups import UNFINISHED, Backups, commit, committed, destroy
from harness.commands import INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, restored_values, topic_values
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import S3, Directory
from harness.topics import delete_before

HOUR_MS = 3_600_000
# A point stands for ten seconds and two intervals.
TOO_LONG_S = 12


def now_ms():
    return int(time.time() * 1000)


def offered_time(ended):
    return re.search(r"last point before them with --until (\S+)", ended.error)[1]


@case(fresh=True, only_chronik=True)
def times_and_records_that_a_restore_cannot_keep_are_named(cx):
    journal = Journal(cx, Directory(cx)).start()
    journal.wait()
    short, backfilled = cx.topic(configs={"retention.ms": HOUR_MS // 2}), cx.topic(configs={"retention.ms": 9 * HOUR_MS})
    produce_lines(cx, short, "a")
    producer = cx.producer()
    producer.produce(backfilled, "old", timestamp=now_ms() - 9 * HOUR_MS + HOUR_MS // 2)
    equal(producer.flush(60), 0)
    point = journal.wait()
    assert "future" in journal.backups.run("restore", "--until", now_ms() + HOUR_MS, "--prefix", "future.", code=REFUSED).error
    warnings = journal.backups.run("restore", "--until", point.removesuffix("Z"), "--prefix", "copy.").error
    assert "is read as UTC" in warnings and all(f"`copy.{topic}`: retention" in warnings for topic in (short, backfilled)), warnings


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def an_outage_a_deletion_in_it_and_the_end_of_the_journal_are_named(cx):
    store = S3(cx)
    journal = Journal(cx, store).start()
    kept, deleted = cx.topic(), cx.topic()
    for topic in kept, deleted:
        produce_lines(cx, topic, "stored")
    journal.wait()
    store.fail("forbidden", methods=("PUT",))
    produce_lines(cx, deleted, "lost")
    journal.problem("BACKUP_BEHIND")
    time.sleep(TOO_LONG_S)
    assert "is behind" in journal.backups.run("restore", kept, "--prefix", "behind.", code=REFUSED).error
    in_outage = now_ms()
    cx.admin().delete_topics([deleted])[deleted].result(30)
    produce_lines(cx, kept, "late")
    store.heal()
    journal.wait()
    journal.problem("BACKUP_GAP", deleted)
    assert deleted in journal.backups("restore", deleted, code=INCOMPLETE)["lacks"][0]
    refused = journal.backups.run("restore", kept, "--until", in_outage, "--prefix", "outage.", code=REFUSED)
    equal(restored_values(cx, journal, kept, "--until", offered_time(refused)), ["stored"])

    cx.broker.kill()
    cx.use(cx.new_broker("drill")).start()
    time.sleep(TOO_LONG_S)
    refused = journal.backups.run("restore", kept, "--until", "now", code=REFUSED)
    assert "the journal ends before" in refused.error, refused
    equal(restored_values(cx, journal, kept, "--until", offered_time(refused)), ["stored", "late"])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def an_offline_partition_costs_other_deleted_topics_no_records(cx):
    journal = Journal(cx, Directory(cx)).start()
    by_command, by_client, transactional = cx.topic(), cx.topic(), cx.topic()
    commands.run(cx, "topic", "create", "single", "--partitions", "1", "--replication-factor", "1")
    journal.wait()
    cx.cluster.leader("single").kill()
    journal.problem("BACKUP_BEHIND", "single-0 has no confirmed leader")
    for topic in by_command, by_client:
        produce_lines(cx, topic, "late")
    producer = cx.producer(transactional_id="teller")
    producer.init_transactions(90)
    producer.begin_transaction()
    produce_all(producer, transactional, [(None, "late")])
    producer.commit_transaction(90)
    eventually(lambda: restored_values(cx, journal, transactional, "--newest") == ["late"], "the journal has the transaction", 90)
    printed = commands.run(cx, "topic", "delete", by_command, "--yes").error
    for deletion in cx.admin().delete_topics([by_client, transactional]).values():
        deletion.result(30)
    undo = shlex.split(re.search("to undo this: chronik-server (.*)", printed)[1])
    commands.run(cx, *undo, bootstrap=False)
    journal.backups("restore", by_client)
    assert "--newest" in journal.backups.run("restore", transactional, code=REFUSED).error
    equal([topic_values(cx, topic) for topic in (by_command, by_client)], [["late"]] * 2)


@case(fresh=True, only_chronik=True)
def a_running_application_keeps_no_topic_closed_unseen(cx):
    backups, topic, other = Backups(cx, Directory(cx)), cx.topic(), cx.topic()
    produce_lines(cx, topic, "a", "b")
    for group in "running", "stopped":
        commit(cx, group, topic, 1)
    backup = backups("create", topic)["backup"]
    commands.run(cx, "topic", "delete", topic, "--yes")
    member = cx.consumer("running")
    member.subscribe([other])
    eventually(lambda: member.poll(0.1) or member.assignment(), "the group has a member", 90)

    backups.run("restore", code=REFUSED)
    assert topic not in commands.run(cx, "topic", "list").out
    # A member that joins during a restore leaves this behind.
    cx.topic(name=topic, configs={UNFINISHED: f"{topic} --backup {backup}"})
    status = commands.document(cx, "cluster", "status", code=None)
    equal([problem["examples"] for problem in status["problems"] if problem["code"] == "UNFINISHED_RESTORE"], [[topic]])
    [lacks] = backups("restore", topic, code=INCOMPLETE)["lacks"]
    assert "`running`" in lacks and f"{topic}-0 at 1" in lacks, lacks
    equal((topic_values(cx, topic), committed(cx, "stopped", topic)[0]), (["a", "b"], 1))
    commands.run(cx, "cluster", "status")


@breadth
@case(fresh=True, only_chronik=True)
def a_backup_stands_neither_for_a_much_later_time_nor_for_deleted_records(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic()
    produce_lines(cx, topic, "a")
    before_deletion = now_ms()
    delete_before(cx, topic, 1)
    backup = backups("create")["backup"]
    assert "were deleted" in backups("restore", "--until", before_deletion, "--prefix", "early.", code=INCOMPLETE)["lacks"][0]
    time.sleep(TOO_LONG_S)
    assert f"--backup {backup}" in backups.run("restore", "--until", "now", "--prefix", "late.", code=REFUSED).error


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_start_gives_up_no_minute_without_a_base(cx):
    store = S3(cx)
    journal = Journal(cx, store, restore_if_empty=True).start()
    topic = cx.topic()
    produce_lines(cx, topic, "old")
    journal.wait()
    destroy(cx, journal.nodes)
    store.fail("forbidden", methods=("PUT",), path="/backups/data/")
    journal.start()
    # The point of a restore by hand is not known, so the journal cannot continue it.
    journal.wait()
    journal.backups("take-over", "--yes", "-b", cx.bootstrap)

    def is_a_minute_later():
        produce_lines(cx, topic, "new")
        time.sleep(1)
        head = journal.entry(journal.keys()[-1])["head"]
        return head["time_ms"] > head["exact_ms"] + 61_000

    eventually(is_a_minute_later, "the journal has a minute without a base", 200)
    destroy(cx, journal.nodes)
    store.heal()
    assert "no base" in journal.backups("verify", code=INCOMPLETE)["lacks"][0]
    cx.broker.launch()
    assert cx.broker.process.wait(90) != 0 and "has changes up to" in cx.broker.log_tail()


@case(fresh=True, only_chronik=True, timeout_s=200)
def the_time_of_a_base_restores_without_the_earlier_bases(cx):
    journal, topic = Journal(cx, Directory(cx), base_interval="1s").start(), cx.topic(name="orders")
    produce_lines(cx, topic, "saved")
    journal.wait()
    known = set(journal.store.keys("backups/manifests/"))
    eventually(lambda: produce_lines(cx, topic, "later") or len(set(journal.store.keys("backups/manifests/")) - known) > 1, "bases follow", 90)
    cx.broker.stop()
    journal.attach(cx.broker, base_interval="1h").start()
    journal.wait()
    *earlier, base = journal.backups("list")
    for gone in earlier:
        journal.store.delete(f"backups/manifests/{gone['id']}.manifest")
    journal.backups.run("restore", topic, "--prefix", "old.", "--until", base["point_ms"])
    equal(topic_values(cx, "old.orders")[0], "saved")


@case(fresh=True, only_chronik=True)
def a_prefix_that_makes_a_group_too_long_is_refused_first(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic()
    produce_lines(cx, topic, "a")
    commit(cx, "readers", topic, 1)
    backups("create")
    restore = ("restore", topic, "--prefix", "new.", "--group-prefix", "g" * 32761, "--dry-run")
    assert "shorter --group-prefix" in backups.run(*restore, code=REFUSED).error
