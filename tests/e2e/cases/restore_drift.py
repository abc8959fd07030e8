"""Logs, groups and defaults change between a backup and the state that its restore stands for."""

import shutil
import subprocess
import time

from harness import acls, commands
from harness.backups import MIB, Backups, commit, committed, destroy, records
from harness.commands import INCOMPLETE
from harness.compaction import COMPACT, compact
from harness.configs import config_values
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, restored_values, start_with_base
from harness.records import deliver, produce_all
from harness.registry import breadth, case
from harness.store import S3, Directory
from harness.topics import delete_before

BROKER = 4
HOUR_MS = 3_600_000


@case(fresh=True, only_chronik=True)
def until_names_losses_and_skips_no_input(cx):
    backups, producer = Backups(cx, Directory(cx)), cx.producer(linger_ms=0)
    purged, trimmed, source, output = (cx.topic(name=name) for name in ("purged", "trimmed", "in", "out"))
    table = cx.topic(name="table", configs=COMPACT)
    for topic in purged, trimmed, source, table:
        produce_all(producer, topic, [(key, "old") for key in "abc"])
    delete_before(cx, trimmed, 1)
    commit(cx, "known", source, 1)
    earlier = backups("create")["backup"]
    until_ms = int(time.time() * 1000)
    eventually(lambda: time.time() * 1000 > until_ms + 1, "the time has passed")
    delete_before(cx, purged, 2)
    deliver(producer, output, value="result")
    for group in "known", "new":
        commit(cx, group, source, 3)
    deliver(producer, table, key="a", value="new")
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, table)))[1] == 3, "the old value is gone")
    backups("create")
    restore = ("restore", "--until", until_ms, "--prefix", "old.")
    [lacks] = backups(*restore, purged, code=INCOMPLETE)["lacks"]
    assert "were deleted" in lacks and f"--backup {earlier}" in lacks, lacks
    assert "compacted away" in backups(*restore, table, code=INCOMPLETE)["lacks"][0]
    assert "may be repeated" in backups.run(*restore, trimmed, source, output).error
    equal((records(cx, "old.out"), [committed(cx, group, "old.in")[0] for group in ("old.known", "old.new")]), ([], [1, 0]))


@case({"log.cleaner.min.compaction.lag.ms": "604800000"}, fresh=True, only_chronik=True)
def a_restore_keeps_the_defaults_of_compaction_and_names_an_old_batch(cx):
    backups, producer = Backups(cx, Directory(cx)), cx.producer(linger_ms=0)
    topic = cx.topic(name="orders", configs={"retention.ms": 9 * HOUR_MS})
    acls.anonymous(cx.broker).do("IncrementalAlterConfigs", acls.config(BROKER, "", "log.cleaner.delete.retention.ms", "604800001"))
    deliver(producer, topic, value="old", timestamp=int(time.time() * 1000) - 9 * HOUR_MS + HOUR_MS // 2)
    deliver(producer, topic, value="new")
    backups("create")
    destroy(cx, [cx.broker])
    del cx.broker.settings["log.cleaner.min.compaction.lag.ms"]
    cx.broker.start()
    warnings = backups.run("restore", topic).error
    found = config_values(cx, "topic", topic)
    equal((found["min.compaction.lag.ms"], found["delete.retention.ms"], "retention will delete" in warnings), ("604800000", "604800001", True))


@case(fresh=True, only_chronik=True)
def an_equal_last_batch_hides_no_replaced_record(cx):
    backups, node, time_ms = Backups(cx, Directory(cx)), cx.broker, int(time.time() * 1000)
    topics, older = [cx.topic(name=name) for name in ("whole", "trimmed")], node.directory / "older"
    node.stop()
    subprocess.run(["cp", "-a", node.data_dir, older], check=True)
    for value in "old", "new":
        shutil.rmtree(node.data_dir)
        subprocess.run(["cp", "-a", older, node.data_dir], check=True)
        vars(cx).pop("_admin", None)
        node.start()
        producer = cx.producer(linger_ms=0, enable_idempotence=False)
        for topic in topics:
            for text in "first", value, "last":
                deliver(producer, topic, value=text, timestamp=time_ms)
        if value == "new":
            delete_before(cx, "trimmed", 1)
        backups("create")
        if value == "old":
            node.stop()
    backups("restore", "--prefix", "r.")
    equal([[record.value for record in records(cx, f"r.{topic}")] for topic in topics], [[b"first", b"new", b"last"], [b"new", b"last"]])


@breadth
@case(fresh=True, only_chronik=True, timeout_s=240)
def an_equal_last_chunk_hides_no_replaced_record(cx):
    """The replaced record lies in the second of three chunks."""
    backups, node, time_ms = Backups(cx, Directory(cx)), cx.broker, int(time.time() * 1000)
    topic, older, padding = cx.topic(), node.directory / "older", [bytes(MIB // 2)]
    node.stop()
    subprocess.run(["cp", "-a", node.data_dir, older], check=True)
    for value in b"old", b"new":
        shutil.rmtree(node.data_dir)
        subprocess.run(["cp", "-a", older, node.data_dir], check=True)
        vars(cx).pop("_admin", None)
        node.start()
        producer = cx.producer(linger_ms=0, enable_idempotence=False)
        for text in [*padding * 17, value, *padding * 19]:
            deliver(producer, topic, value=text, timestamp=time_ms)
        assert "only the last reused chunks" not in backups.run("create", "--verify-reused").error
        if value == b"old":
            assert "only the last reused chunks" in backups.run("create").error
            node.stop()
    backups("restore", "--prefix", "r.")
    restored = records(cx, f"r.{topic}")
    equal(restored[17].value, b"new")
    equal(restored, records(cx, topic))


@case(fresh=True, only_chronik=True)
def a_restore_names_a_predecessor_and_later_offsets(cx):
    backups = Backups(cx, Directory(cx))
    produce_lines(cx, cx.topic(name="orders"), "old")
    earlier = backups("create")["backup"]
    commands.run(cx, "topic", "delete", "orders", "--yes")
    produce_lines(cx, cx.topic(name="orders"), "a", "b")
    commit(cx, "billing", "orders", 1)
    backups("create")
    backups("create", "orders")
    restore = ("restore", "--prefix", "copy.", "--dry-run")
    for names in (), ("orders",):
        assert f"for the old records, add --backup {earlier}" in backups.run(*restore, *names).error
    commit(cx, "billing", "orders", 2)
    later = backups("create", "orders")["backup"]
    [lacks] = backups(*restore, code=INCOMPLETE)["lacks"]
    assert "later offsets of group `billing`" in lacks and later in lacks, lacks
    backups(*restore, "--skip", "groups")


@breadth
@case(fresh=True, only_chronik=True)
def a_compacted_value_stays_gone(cx):
    journal = Journal(cx, Directory(cx)).start()
    topic, producer = cx.topic(configs=COMPACT), cx.producer(linger_ms=0)
    for value in "old", "new":
        deliver(producer, topic, key="ann", value=value)
        journal.wait()
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, topic)))[1] == 1, "the old value is gone")
    base = journal.head()["base_id"]
    commands.run(cx, "topic", "set", topic, "cleanup.policy=delete")
    eventually(lambda: journal.head()["base_id"] != base, "a base follows", timeout_s=60)
    equal(restored_values(cx, journal, topic), ["new"])


@breadth
@case(fresh=True, only_chronik=True)
def a_base_without_its_journal_is_incomplete(cx):
    journal = start_with_base(cx)
    with journal.switched_off():
        shutil.rmtree(journal.store.path / "backups/journal")
        for command in ("verify",), ("restore", "--prefix", "old."):
            assert "base of a journal" in journal.backups(*command, code=INCOMPLETE)["lacks"][0]


@breadth
@case(fresh=True, only_chronik=True)
def a_backup_without_its_chunks_replaces_no_whole_one(cx):
    backups, topic, ids = Backups(cx, Directory(cx)), cx.topic(), []
    for value in "abc":
        older = set(backups.chunks())
        produce_lines(cx, topic, value)
        ids.append(backups("create")["backup"])
    for key in set(backups.chunks()) - older:
        backups.store.delete(key)
    equal(backups("delete", "--keep", "1", "--yes")["backups"], ids[:1])
    backups("verify", ids[1])
    backups("create")
    for key in set(backups.chunks()) - older:
        backups.store.write(key, bytes(len(backups.store.read(key))))
    backups("delete", "--keep", "1", "--yes")
    backups("verify", ids[1])


@breadth
@case(fresh=True, only_chronik=True)
def a_continued_restore_names_the_records_that_have_expired(cx):
    backups = Backups(cx, S3(cx))
    for name in "first", "second":
        produce_lines(cx, cx.topic(name=name), "record")
    backups("create")
    process = backups.start_held("GET", "restore", "--prefix", "old.")
    process.kill()
    backups.store.heal()
    # This moves the start as retention does.
    delete_before(cx, "old.first", 1)
    [lacks] = backups("restore", "--prefix", "old.", "--set", "retention.ms=-1", code=INCOMPLETE)["lacks"]
    assert "first records of topic `old.first`" in lacks, lacks
