"""Another program deletes, renames or replaces the files of a running node, or a start finds less than the node had."""

import contextlib
import shutil
import signal
import struct

from harness import commands, disk, frozen
from harness.compaction import partition_values
from harness.context import equal, eventually
from harness.disks import give, joined_values, layout, start_with_records, wait_for_offline
from harness.node_log import wait_for_log
from harness.records import produce_all
from harness.registry import Skipped, breadth, case
from harness.service_manager import ServiceManager
from harness.starts import assert_refused
from harness.tables import TableTopic

GONE = "was deleted, renamed, replaced or unmounted"


def delete(path):
    shutil.rmtree(path) if path.is_dir() else path.unlink()


def rename(path):
    return path.rename(path.with_name(f"away-{path.stat().st_ino}"))


def replace(path):
    copy = path.with_name("copy")
    (shutil.copytree if path.is_dir() else shutil.copy)(path, copy)
    rename(path)
    copy.rename(path)


def newest(wal):
    return max(wal.glob("0*.wal"))


def start(cx, **storage):
    node = cx.use(cx.new_broker("node", storage={"wal_file_size": "4MiB"} | storage).start())
    return node, cx.topic(partitions=1)


def lose_and_restart(cx, node, topic, lose, produces=True):
    """The node stops without another acknowledgement, and starts again with all records."""
    producer, errors, seen = cx.producer(enable_idempotence=False), [], node.log_path.read_text().count(GONE)
    produce_all(producer, topic, [(None, "kept")])
    kept = partition_values(cx, topic)
    lose()
    if produces:
        producer.produce(topic, "late", on_delivery=lambda error, _: errors.append(error))
    eventually(lambda: producer.poll(0) or node.process.poll() is not None, "an answer, or the end of the node", timeout_s=60)
    assert None not in errors, "a record was acknowledged"
    assert node.wait_until_stopped() != 0 and node.log_path.read_text().count(GONE) > seen
    producer.purge()
    node.start()
    equal(partition_values(cx, topic)[: len(kept)], kept)


@case(fresh=True, only_chronik=True, timeout_s=240)
def no_record_is_acknowledged_into_a_lost_log(cx):
    node, topic = start(cx)
    wal = node.data_dir / "wal"
    for lose in (lambda: delete(wal), lambda: rename(wal), lambda: replace(newest(wal))):
        lose_and_restart(cx, node, topic, lose)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=240)
def a_wal_dir_is_written_back_also_without_syncs(cx):
    wal = cx.directory / "fast"
    node, topic = start(cx, wal_dir=str(wal), sync="interval")
    for lose in (lambda: delete(wal), lambda: replace(wal)):
        lose_and_restart(cx, node, topic, lose)
    lose_and_restart(cx, node, topic, lambda: delete(node.data_dir / "wal"), produces=False)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def an_idle_node_saves_each_file_that_its_start_needs(cx):
    node, topic = start(cx)
    node.stop()
    node.start()
    for name in ("checkpoint", "metadata", "node.properties", "lock", "wal", min((node.data_dir / "topics").iterdir())):
        lose_and_restart(cx, node, topic, lambda name=name: delete(node.data_dir / name), produces=False)
    lose_and_restart(cx, node, topic, lambda: [path.unlink() for path in node.data_dir.iterdir() if path.is_file()], produces=False)
    away = rename(node.data_dir)
    assert node.wait_until_stopped() != 0 and not node.data_dir.exists()
    away.rename(node.data_dir)
    node.start()
    delete(node.data_dir / "checkpoint")
    node.process.send_signal(signal.SIGINT)
    node.stop()
    node.start()
    equal(partition_values(cx, topic), ["kept"] * 7)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def a_further_disk_goes_offline_and_keeps_its_records(cx):
    node = cx.new_broker("node")
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    for pattern in "wal", "label.*":
        for path in list(second.glob(pattern)):
            delete(path)
        wait_for_offline(node, topic, placed["second"])
        node.stop()
        node.start()
        equal(joined_values(cx, topic, 4), [b"a"] * 4)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def a_full_disk_gets_its_deleted_files_back(cx):
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    node = cx.new_broker("node", storage={"wal_file_size": "4MiB", "disk_reserve": "32MiB"})
    node.data_dir.mkdir(parents=True, exist_ok=True)
    frozen.run("mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", node.data_dir)
    cx.use(node.start())
    topic, filler = cx.topic(partitions=1), node.data_dir / "filler"
    produce_all(cx.producer(), topic, [(None, "kept")])
    with contextlib.suppress(OSError):
        filler.write_bytes(bytes(64 << 20))
    delete(newest(node.data_dir / "wal"))
    assert node.wait_until_stopped() != 0
    filler.unlink()
    manager = ServiceManager()
    node.start()
    equal(partition_values(cx, topic), ["kept"])
    # No space that the node can free is enough for a file of this length.
    with (node.data_dir / "lock").open("ab") as lock:
        lock.truncate(64 << 20)
    delete(node.data_dir / "lock")
    wait_for_log(node, "no room to write deleted files back")
    for _ in range(3):
        eventually(lambda: b"WATCHDOG=1" in manager.heard(), "the watchdog spares the node")
    frozen.run("mount", "-o", "remount,size=256m", node.data_dir)
    assert node.wait_until_stopped() != 0 and (node.data_dir / "lock").exists()


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def an_empty_file_does_not_pass_for_its_successor(cx):
    node = cx.new_broker("node")
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    for _ in range(2):
        node.stop()
        node.start()
    node.kill()
    away = rename(file := newest(second / "wal"))
    node.start()
    wait_for_offline(node, topic, placed["second"])
    node.stop()
    away.rename(file)
    node.start()
    equal(joined_values(cx, topic, 4), [b"a"] * 4)


@breadth
@case(fresh=True, only_chronik=True)
def a_node_with_relative_paths_knows_its_own_renames(cx):
    node = cx.new_broker("node")
    give(node, "data", "second")
    node._command = lambda: ["./data" if word == node.data_dir else word for word in type(node)._command(node)]
    cx.use(node.start())
    produce_all(cx.producer(), cx.topic(partitions=2), [(None, "a")])
    equal(node.stop(), 0)


@breadth
@case(fresh=True, only_chronik=True)
def a_clean_stop_keeps_a_whole_substitute_and_no_note(cx):
    node, topic = start(cx)
    segment = disk.directory(node, topic, disk.topic_id(cx, topic), 0) / f"{0:020}.log"
    produce_all(cx.producer(), topic, [(None, "a")])
    node.stop()
    node.start()
    equal(partition_values(cx, topic), ["a"])
    replace(segment)
    substitute = segment.stat().st_ino
    equal(node.stop(), 0)
    equal((segment.stat().st_ino, list(node.data_dir.glob("metadata/wal-end-*"))), (substitute, []))


@case(fresh=True, only_chronik=True, timeout_s=240)
def large_batches_outlive_the_loss_of_their_segment(cx):
    node, topic = start(cx)
    directory, sent = disk.directory(node, topic, disk.topic_id(cx, topic), 0), 0
    segment = directory / f"{0:020}.log"
    for lose in (lambda: delete(segment), lambda: replace(segment), lambda: rename(directory)):
        producer = cx.producer()
        for step in range(8):
            if step == 6:
                eventually(segment.exists, "the segment is created")
                lose()
            produce_all(producer, topic, [(None, "v" * 600_000)])
            sent += 1
        eventually(segment.exists, "the segment is written back")
        node.kill()
        node.start()
        equal(len(partition_values(cx, topic)), sent)


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_start_misses_the_newest_file_of_the_log(cx):
    node, topic = start(cx)
    wal = node.data_dir / "wal"
    produce_all(cx.producer(), topic, [(None, "old")])
    for lose in (lambda: delete(newest(wal)), lambda: delete(wal)):
        node.stop()
        node.start()
        produce_all(cx.producer(), topic, [(None, "lost")])
        node.kill()
        lose()
        assert_refused(node, "the newest file of the write-ahead log is missing")
        commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False)
        node.start()
        equal(partition_values(cx, topic)[0], "old")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_snapshot_from_just_before_a_crash_stays_offline(cx):
    node = cx.new_broker("node")
    _, second = give(node, "data", "second")
    topic = TableTopic(cx, cx.use(node.start()), "append", partitions=2)
    topic.send().until_complete()
    topic.configure({"chronik.table": "none"})
    node.stop()
    node.start()
    note = max(node.data_dir.glob("metadata/wal-end-*"))
    shutil.copytree(second, snapshot := cx.directory / "snapshot")
    (before,) = struct.unpack_from(">Q", note.read_bytes(), 16)
    produce_all(cx.producer(), topic.name, [(None, "v" * 5000)], partition=layout(node, topic.name)["second"][0])
    eventually(lambda: struct.unpack_from(">Q", note.read_bytes(), 16)[0] > before + 5000, "the end is noted")
    node.kill()
    # The labels stay, as if the ledger had not been saved since the snapshot.
    for name in ("wal", "topics", "checkpoint"):
        delete(second / name)
        (snapshot / name).rename(second / name)
    node.start()
    equal(layout(node, topic.name)["second"], None)
    node.stop()
    (second / "accept-disk").touch()
    node.start()
    topic.configure({"chronik.table": "append"})
    assert "but was durable up to" in node.log_path.read_text()
    assert "may have given up records" in topic.until(state="stopped")["reason"]


@breadth
@case(nodes=3, fresh=True, only_chronik=True, timeout_s=200)
def a_voter_that_lacks_committed_metadata_does_not_start(cx):
    node = cx.cluster[1]
    node.stop()
    shutil.copytree(node.data_dir, snapshot := cx.directory / "snapshot")
    node.start()
    cx.cluster.wait_in_sync(cx.topic(partitions=1), of=node)
    node.stop()
    for name in ("wal", "topics", "checkpoint"):
        delete(node.data_dir / name)
        (snapshot / name).rename(node.data_dir / name)
    assert_refused(node, "was committed", "replace-node")
