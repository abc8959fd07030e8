"""Another program empties, shortens or overwrites a file of a node in place."""

import os
import signal

from harness import commands
from harness.compaction import partition_values
from harness.context import equal, eventually
from harness.disks import joined_values, start_with_records
from harness.records import produce_all
from harness.registry import breadth, case
from harness.starts import assert_refused

REPLACED = "has replaced the overwritten file"
METADATA_LOG = f"topics/{1:032}/0/0*.log"


def empty(path):
    os.truncate(path, 0)


def echo(path):
    path.write_text("\n")


def shorten(path):
    os.truncate(path, 100)


def overwrite(path):
    with path.open("r+b") as file:
        file.write(b"\xff" * min(path.stat().st_size, 1 << 20))


def harm(directory, pattern, change):
    paths = list(directory.glob(pattern))
    assert paths, pattern
    for path in paths:
        change(path)


def start(cx, **storage):
    """Returns a node that has a checkpoint and a vote, and a topic with one record."""
    node = cx.use(cx.new_broker("node", storage={"wal_file_size": "4MiB"} | storage).start())
    topic = cx.topic(partitions=1)
    produce_all(cx.producer(), topic, [(None, "old")])
    node.stop()
    return node.start(), topic


def harm_and_wait(node, directory, pattern, change):
    seen = node.log_path.read_text().count(REPLACED)
    change(max(directory.glob(pattern)))
    eventually(lambda: node.log_path.read_text().count(REPLACED) > seen, f"{pattern} is replaced", timeout_s=60)


def replace_while_running(cx, *changes, **storage):
    (node, topic), sent = start(cx, **storage), ["old"]
    for change in changes:
        produce_all(cx.producer(), topic, [(None, "before")])
        harm_and_wait(node, node.data_dir, "wal/0*.wal", change)
        harm_and_wait(node, node.data_dir, "checkpoint", change)
        produce_all(cx.producer(), topic, [(None, "after")])
        sent += ["before", "after"]
        node.kill()
        node.start()
        equal(partition_values(cx, topic), sent)


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_running_node_replaces_its_log_and_its_checkpoint(cx):
    replace_while_running(cx, empty)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def it_notices_other_changes_and_needs_no_syncs(cx):
    replace_while_running(cx, shorten, overwrite, sync="interval")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def a_further_disk_stays_online(cx):
    node = cx.new_broker("node")
    topic, _, (_, second) = start_with_records(cx, node, "data", "second")
    harm_and_wait(node, second, "wal/0*.wal", empty)
    equal(joined_values(cx, topic, 4), [b"a"] * 4)
    node.kill()
    node.start()
    equal(joined_values(cx, topic, 4), [b"a"] * 4)


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_restart_right_after_it_has_all_records(cx):
    (node, topic), sent = start(cx), ["old"]
    for pattern, change in ("wal/0*.wal", empty), ("node.properties", echo), ("metadata/vote", empty), (METADATA_LOG, empty):
        produce_all(cx.producer(), topic, [(None, pattern)])
        sent.append(pattern)
        harm(node.data_dir, pattern, change)
        node.stop()
        node.start()
        equal(partition_values(cx, topic), sent)


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_repair_gives_up_only_the_emptied_log(cx):
    node, topic = start(cx)
    node.kill()
    harm(node.data_dir, "wal/0*.wal", empty)
    assert_refused(node, "repair --accept-data-loss")
    commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False)
    node.start()
    equal(partition_values(cx, topic), ["old"])


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_node_that_stops_for_a_deleted_file_replaces_its_emptied_log(cx):
    node, topic = start(cx)
    produce_all(cx.producer(), topic, [(None, "new")])
    node.process.send_signal(signal.SIGSTOP)
    harm(node.data_dir, "wal/0*.wal", empty)
    (node.data_dir / "lock").unlink()
    node.process.send_signal(signal.SIGCONT)
    assert node.wait_until_stopped() != 0
    node.start()
    equal(partition_values(cx, topic), ["old", "new"])
