"""Another program fills one of a node's disks, or the disk takes no writes for another reason."""

import os
import shutil
import subprocess
from pathlib import Path

from harness import commands, frozen
from harness.broker import Chronik
from harness.context import equal, eventually
from harness.disks import give, joined_values, layout, move, start_with_records, wait_for_offline, with_tmpfs, write_to_each
from harness.hangs import stopped_threads
from harness.registry import Skipped, breadth, case
from harness.status import wait_for_status


class SmallFirstDisk(Chronik):
    """A node whose `data_dir` is a small disk in a mount namespace of the process."""

    def _command(self):
        return with_tmpfs(self.data_dir, "size=64m", *super()._command())

    def file(self, name):
        return Path(f"/proc/{self.pid}/root{self.data_dir}/{name}")


def start(cx):
    node = cx.end_with_case(SmallFirstDisk(cx.directory / "node", storage={"disk_reserve": "32MiB"}))
    give(node, "data", "second")
    return cx.use(node.start())


@breadth
@case(fresh=True, only_chronik=True)
def new_partitions_avoid_a_disk_that_the_status_calls_full(cx):
    node = start(cx)
    node.file("filler").write_bytes(bytes(34 << 20))
    wait_for_status(cx, "has only")
    topic = cx.topic(partitions=4)
    equal(layout(node, topic), {"data": [], "second": [0, 1, 2, 3]})
    write_to_each(cx, topic, range(4), b"a")


@breadth
@case(fresh=True, only_chronik=True)
def the_first_replica_leaves_a_data_dir_without_a_free_block(cx):
    node = start(cx)
    write_to_each(cx, topic := cx.topic(), [0], b"a")

    def move_to(name):
        equal(move(node, topic, 0, node.directory / name), 0)
        eventually(lambda: layout(node, topic) == {"data": [], "second": []} | {name: [0]}, f"the replica is in {name}", 60)

    move_to("data")
    eventually(lambda: list(node.file("topics").glob("*/0/*.log")), "the record is in a segment")
    identity = node.file("node.properties").read_text()
    assert identity.startswith("version=2\n"), identity
    subprocess.run(["cp", "/dev/zero", node.file("filler")], capture_output=True, check=False)
    move_to("second")
    equal(node.file("node.properties").read_text(), identity.replace("version=2", "version=4"))
    write_to_each(cx, topic, [0], b"b")
    equal(joined_values(cx, topic, 1), [b"ab"])


@breadth
@case(fresh=True, only_chronik=True)
def the_check_of_a_configuration_names_a_read_only_disk(cx):
    disk = cx.directory.resolve() / "disk"
    for mode in "ro", "rw":
        command = with_tmpfs(disk, mode, os.environ["E2E_SERVER"], "config", "check", "--data-dir", disk / "data")
        words = subprocess.run(command, capture_output=True, text=True, check=True).stderr.split()
        equal("read-only" in words, mode == "ro")


def fail_with_unsynced_record(cx, loses_it):
    """The second disk leaves the running node after it has acknowledged `c`, and returns. Returns the values of that partition."""
    node = cx.new_broker("node", storage={"sync": "interval", "sync_interval": "1m"})
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    partition = placed["second"][0]
    write_to_each(cx, topic, [partition], b"b")
    with stopped_threads(node, "sync-timer"), stopped_threads(node, "upkeep"):
        synced = shutil.copytree(second / "wal", cx.directory / "synced")
        write_to_each(cx, topic, [partition], b"c")
        away = second.rename(cx.directory / "away")
        wait_for_offline(node, topic, placed["second"])
    node.stop()
    if loses_it:
        shutil.copytree(synced, away / "wal", dirs_exist_ok=True)
    away.rename(second)
    wait_for_offline(node.start(), topic, [])
    return joined_values(cx, topic, 4)[partition]


@breadth
@case(fresh=True, only_chronik=True)
def the_unsynced_records_that_a_failed_disk_has_lost_are_reported(cx):
    equal(fail_with_unsynced_record(cx, loses_it=True), b"ab")
    assert "RECORDS_LOST" in commands.run(cx, "cluster", "status", "-o", "json", code=None).out


@breadth
@case(fresh=True, only_chronik=True)
def a_failed_disk_that_has_kept_its_unsynced_records_is_healthy(cx):
    equal(fail_with_unsynced_record(cx, loses_it=False), b"abc")
    commands.run(cx, "cluster", "status")


@breadth
@case(fresh=True, only_chronik=True)
def the_unsynced_records_that_a_stalled_disk_has_lost_are_reported(cx):
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    node = cx.new_broker("node", storage={"sync": "interval", "sync_interval": "1m", "disk_timeout": "3s", "disk_reserve": "32MiB"})
    node.disk = frozen.HangingDisk(node.directory / "second")
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    with stopped_threads(node, "sync-timer"), stopped_threads(node, "upkeep"):
        synced = shutil.copytree(second / "wal", cx.directory / "synced")
        write_to_each(cx, topic, placed["second"], b"b")
        node.disk.freeze()
        wait_for_offline(node, topic, placed["second"])
        eventually(lambda: any(note.stat().st_size == 40 for note in node.data_dir.glob("metadata/wal-end-*")), "the unsynced end is noted")
    node.process.kill()
    node.disk.thaw()
    node.kill()
    shutil.copytree(synced, second / "wal", dirs_exist_ok=True)
    node.start()
    wait_for_status(cx, "may lack acknowledged records")
