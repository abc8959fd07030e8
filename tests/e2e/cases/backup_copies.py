"""One store gets the backups of a cluster and of a copy of its disk, or one restore runs twice."""

import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path

from confluent_kafka.admin import NewPartitions
from harness import commands
from harness.backups import Backups, commit, committed
from harness.commands import REFUSED
from harness.context import equal, eventually
from harness.disks import write_to_each
from harness.journal import produce_lines, start_with_base, topic_values
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import S3, Directory

OWN = {"fresh": True, "only_chronik": True}
DIVERGED = "have different records"


def copy_disk(cx):
    """Returns a stopped node with the present data of the running one."""
    original, copy = cx.broker, cx.new_broker("copy")
    original.stop()
    shutil.copytree(original.data_dir, copy.data_dir)
    original.start()
    return copy


def produce_keys(cx, topic, value):
    produce_all(cx.producer(), topic, [(value.encode(), value.encode())])


def replace_node(cx, node):
    cx.broker.kill()
    cx.use(node).start()


def keeps_the_backup_of_the_original(cx, orders, logs, policy="delete"):
    """The copy writes these records."""
    backups = Backups(cx, Directory(cx))
    for name in "orders", "logs":
        produce_keys(cx, cx.topic(name=name, configs={"cleanup.policy": policy}), "common")
    copy = copy_disk(cx)
    backups("create")
    produce_keys(cx, "orders", "real")
    original = backups("create")["backup"]
    replace_node(cx, copy)
    for topic, values in ("orders", orders), ("logs", logs):
        for value in values:
            produce_keys(cx, topic, value)
    assert f"backup {original} has records of topic `orders`" in backups.run("create").error
    for _ in range(2):
        produce_keys(cx, "logs", "more")
        assert "that the cluster lacks" not in backups.run("create").error
        assert f"backup {original} stays" in backups.run("delete", "--keep", 1, "--yes").error
    equal(len(backups.store.keys("backups/manifests/")), 2)
    replace_node(cx, cx.new_broker("drill"))
    assert f"add --backup {original}" in backups.run("restore", "--dry-run").error
    assert DIVERGED not in backups.run("restore", "logs", "--prefix", "copy.").error
    backups("restore", "orders", "--backup", original)
    equal(topic_values(cx, "orders"), ["common", "real"])


@case(**OWN)
def a_backup_with_fewer_records_replaces_no_earlier_one(cx):
    keeps_the_backup_of_the_original(cx, [], ["test"])


@case(**OWN)
def a_backup_with_other_records_replaces_no_earlier_one(cx):
    keeps_the_backup_of_the_original(cx, ["test", "test"], [])


@case(**OWN)
def a_backup_with_other_keys_of_a_compacted_topic_replaces_no_earlier_one(cx):
    keeps_the_backup_of_the_original(cx, ["test", "test"], [], "compact")


@case(**OWN)
def a_backup_stays_while_the_next_one_shows_its_other_records(cx):
    backups = Backups(cx, Directory(cx))
    cx.topic(name="orders")
    copy = copy_disk(cx)
    produce_lines(cx, "orders", "real")
    original = backups("create")["backup"]
    replace_node(cx, copy)
    produce_lines(cx, "orders", "test")
    backups("create")
    commands.run(cx, "topic", "delete", "orders", "--yes")
    for _ in range(2):
        backups("create")
        assert f"backup {original} stays" in backups.run("delete", "--keep", 1, "--yes").error
    equal(len(backups.store.keys("backups/manifests/")), 3)


@case(**OWN)
def a_backup_stays_while_the_next_one_lacks_its_compacted_records(cx):
    backups = Backups(cx, store := Directory(cx))
    produce_keys(cx, cx.topic(name="orders", configs={"cleanup.policy": "compact"}), "common")
    copy = copy_disk(cx)
    produce_keys(cx, "orders", "real")
    original = backups("create")["backup"]
    # The next backup begins well after the end of this one.
    manifest = store.path / f"backups/manifests/{original}.manifest"
    os.utime(manifest, (earlier := manifest.stat().st_mtime - 60, earlier))
    replace_node(cx, copy)
    backups("create")
    commands.run(cx, "topic", "delete", "orders", "--yes")
    backups("create")
    assert f"backup {original} stays" in backups.run("delete", "--keep", 1, "--yes").error
    assert manifest.exists()


@case(**OWN)
def a_restore_names_the_topics_of_the_journal_that_a_later_backup_lacks(cx):
    journal = start_with_base(cx)
    copy = copy_disk(cx)
    produce_lines(cx, cx.topic(name="payments"), "real")
    journal.wait()
    replace_node(cx, copy)
    produce_lines(cx, "orders", "test")
    journal.backups("create")
    replace_node(cx, cx.new_broker("drill"))
    error = " ".join(journal.backups.run("restore").error.split())
    journal.backups("restore", "payments", "--until", re.search(r"journal's topic `payments`.*? --until (\S+)", error)[1])
    equal(topic_values(cx, "payments"), ["real"])


@case(**OWN)
def a_deletion_names_the_topics_whose_last_backup_it_takes(cx):
    backups = Backups(cx, Directory(cx))
    for name in "orders", "logs":
        produce_lines(cx, cx.topic(name=name), "common")
    backups("create")
    backups("create")
    commands.run(cx, "topic", "delete", "orders", "--yes")
    backups("create")
    assert "last backups" not in backups.run("delete", "--keep", 2, "--yes").error
    assert "last backups of topic `orders`" in backups.run("delete", "--keep", 1, "--dry-run").error


@case(**OWN)
def a_backup_with_fewer_partitions_replaces_no_earlier_one(cx):
    backups = Backups(cx, Directory(cx))
    produce_lines(cx, cx.topic(name="orders"), "common")
    copy = copy_disk(cx)
    cx.admin().create_partitions([NewPartitions("orders", 2)])["orders"].result()
    write_to_each(cx, "orders", [1], b"real")
    original = backups("create")["backup"]
    replace_node(cx, copy)
    assert f"backup {original} has records" in backups.run("create").error
    assert f"backup {original} stays" in backups.run("delete", "--keep", 1, "--yes").error


def asks_between_the_journal_and_the_copy(cx, topic, *values):
    journal = start_with_base(cx)
    cx.topic(name="logs")
    copy = copy_disk(cx)
    produce_lines(cx, "orders", "real")
    journal.wait()
    replace_node(cx, copy)
    for value in values:
        produce_lines(cx, topic, value)
    journal.backups("create")
    replace_node(cx, cx.new_broker("drill"))
    error = " ".join(journal.backups.run("restore", code=REFUSED).error.split())
    assert DIVERGED in error, error
    journal.backups("restore", "--until", re.search(r"ends at (\S+),", error)[1])
    equal(topic_values(cx, "orders"), ["base", "journal", "real"])


@case(**OWN)
def a_later_backup_that_lacks_records_does_not_replace_the_journal(cx):
    asks_between_the_journal_and_the_copy(cx, "logs", "test")


@case(**OWN)
def a_later_backup_with_other_records_does_not_replace_the_journal(cx):
    asks_between_the_journal_and_the_copy(cx, "orders", "test", "test")


@breadth
@case(**OWN)
def a_restore_that_has_stalled_sets_no_group_of_an_open_topic_back(cx):
    store = S3(cx)
    backups = Backups(cx, store)
    produce_lines(cx, cx.topic(name="orders"), "a", "b")
    commit(cx, "billing", "orders", 1)
    backups("create")
    commands.run(cx, "topic", "delete", "orders", "--yes")
    download = store.fail("slow", methods=("GET",), path="/backups/data/", delay_s=100)
    output, terminal = os.pipe()
    first = backups.start("restore", "orders", stdout=subprocess.DEVNULL, stderr=terminal)
    eventually(lambda: download.hits, "the first run asks for the records")
    # Its line about the copied records then waits, as at a terminal that nobody reads.
    with open(f"/proc/self/fd/{terminal}", "wb", buffering=0) as filler, contextlib.closing(os.fdopen(terminal, "wb")):
        os.set_blocking(filler.fileno(), False)
        while filler.write(b" "):
            pass
    store.heal()
    threads = Path(f"/proc/{first.pid}/task")
    eventually(lambda: any("pipe_write" in wait.read_text() for wait in threads.glob("*/wchan")), "the first run stalls")
    backups("restore", "orders")
    commit(cx, "billing", "orders", 2)
    with os.fdopen(output) as text:
        assert "was opened or replaced during this restore" in text.read()
    equal((first.wait(), committed(cx, "billing", "orders")[0]), (REFUSED, 2))


@case(**OWN)
def a_restore_names_a_later_backup_with_fewer_records_than_the_journal(cx):
    journal = start_with_base(cx)
    copy = copy_disk(cx)
    produce_lines(cx, "orders", "real", "too")
    journal.wait()
    replace_node(cx, copy)
    produce_lines(cx, "orders", "new")
    later = journal.backups("create")["backup"]
    replace_node(cx, cx.new_broker("drill"))
    assert f"backup {later} is later than the journal" in " ".join(journal.backups.run("restore").error.split())
