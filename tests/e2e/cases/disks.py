"""`data_dirs`: a node with several disks, which fail, hang, fill up, and return in any state."""

import fcntl
import os
import shutil
import signal
import subprocess
from pathlib import Path

from harness import commands, frozen, http, released, transactions, wire
from harness.broker import Chronik
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.disks import contents, generation, give, joined_values, layout, start_with_records, swap, wait_for_offline, write_to_each
from harness.members import ElasticCluster
from harness.recovery import ACCEPT_DATA_LOSS, recover
from harness.registry import Skipped, breadth, case
from harness.starts import assert_refused
from harness.status import wait_for_problem, wait_for_status
from harness.topics import placed_topic

NOT_LEADER, STORAGE_ERROR = 6, 56


def produce_error(node, topic, partition):
    with wire.Connection(node.port, 90) as connection:
        body = wire.produce_body(topic, partition, wire.batch([b""]), timeout_ms=90_000)
        return wire.produce_error(connection.request(wire.PRODUCE, 3, body))[0]


@case(fresh=True, only_chronik=True)
def replicas_spread_over_the_disks_and_follow_them(cx):
    node = cx.new_broker("node")
    topic, placed, (_, second, third) = start_with_records(cx, node, "data", "second", "third")
    equal({name: len(partitions) for name, partitions in placed.items()}, {"data": 2, "second": 2, "third": 2})
    node.kill()
    swap(second, third)
    equal(layout(node.start(), topic), placed | {"second": placed["third"], "third": placed["second"]})
    write_to_each(cx, topic, range(6), b"b")
    equal(joined_values(cx, topic, 6), [b"ab"] * 6)
    commands.run(cx, "cluster", "status")
    equal(node.stop(), 0)


@case(fresh=True, only_chronik=True)
def a_last_copy_waits_for_its_disk(cx):
    node = cx.new_broker("node")
    topic, placed, (first, second) = start_with_records(cx, node, "data", "second")
    away = second.rename(cx.directory / "away")
    wait_for_offline(node, topic, placed["second"])
    equal(layout(node, topic), placed | {"second": None})
    wait_for_status(cx, f"the directory {second} of node 1 is offline")
    equal([http.scrape(node)("chronik_data_dir_offline", directory=path) for path in (first, second)], [0, 1])
    write_to_each(cx, topic, placed["data"], b"b")
    equal(layout(node, cx.topic(partitions=2))["data"], [0, 1])
    equal(node.stop(), 0)

    (second / "lost+found").mkdir(parents=True)
    wait_for_offline(node.start(), topic, placed["second"])
    wait_for_status(cx, f"{second} of node 1 is offline: it is empty")
    node.kill()
    equal(contents(second), {})

    swap(second, away)
    wait_for_offline(node.start(), topic, [])
    write_to_each(cx, topic, placed["second"], b"b")
    equal(joined_values(cx, topic, 4), [b"ab"] * 4)
    commands.run(cx, "cluster", "status")


@case(nodes=3, only_chronik=True)
def the_replicas_of_a_failed_disk_are_rebuilt(cx):
    cluster = ElasticCluster(cx)
    node = cluster[1]
    _, second, _ = give(node, "data", "second", "third")
    give(cluster[2], "second", "third")
    cluster.start()
    topic = cx.topic(partitions=6)
    write_to_each(cx, topic, range(6), b"a")
    cluster.wait_in_sync(topic)
    equal((len(layout(node, topic)["second"]), layout(cluster[2], topic)["data"]), (2, []))
    away = second.rename(cx.directory / "away")
    write_to_each(cx, topic, range(6), b"b")

    def wait_until_rebuilt(in_second):
        def counts():
            return {name: held and len(held) for name, held in layout(node, topic).items()}

        eventually(lambda: counts() == {"data": 3, "second": in_second, "third": 3}, lambda: f"rebuilt: {counts()}", timeout_s=60)
        cluster.wait_in_sync(topic, of=node)
        for partition in range(6):
            leader = cluster.leader(topic, partition)
            agrees = tolerant(lambda: len({repr(wire.fetch_from_replica(one.port, topic, partition, 0)) for one in (node, leader)}) == 1)  # noqa: B023
            eventually(agrees, f"node 1 has the records of partition {partition}")

    wait_until_rebuilt(None)
    wait_for_status(cx, f"the directory {second} of node 1 is offline")
    write_to_each(cx, topic, range(6), b"c")
    # The returning disk has outdated copies.
    equal(node.stop(), 0)
    away.rename(second)
    cluster.come_back([node])
    wait_until_rebuilt([])
    equal(joined_values(cx, topic, 6), [b"abc"] * 6)


@breadth
@case(fresh=True, only_chronik=True)
def a_disk_that_hangs_stops_only_its_partitions(cx):
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    node = cx.new_broker("node", storage={"disk_timeout": "15s", "disk_reserve": "32MiB"})
    node.disk = frozen.HangingDisk(node.directory / "second")
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    node.disk.freeze()
    write_to_each(cx, topic, placed["data"], b"b")
    assert produce_error(node, topic, placed["second"][0]) in (NOT_LEADER, STORAGE_ERROR)
    wait_for_offline(node, topic, placed["second"])
    wait_for_status(cx, f"{second} of node 1 is offline: its disk has not answered")
    write_to_each(cx, topic, placed["data"], b"c")
    node.kill()

    node.disk.freeze()
    node.start()
    wait_for_status(cx, f"{second} of node 1 is offline: its disk has not answered")
    node.kill()
    wait_for_offline(node.start(), topic, [])
    write_to_each(cx, topic, placed["second"], b"bc")
    equal(joined_values(cx, topic, 4), [b"abc"] * 4)


@breadth
@case(fresh=True, only_chronik=True)
def a_disk_with_io_errors_stops_only_its_partitions(cx):
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    node = cx.new_broker("node", storage={"disk_reserve": "32MiB"})
    node.disk = frozen.HangingDisk(node.directory / "second")
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    node.disk.fail()
    assert produce_error(node, topic, placed["second"][0]) in (NOT_LEADER, STORAGE_ERROR)
    wait_for_status(cx, f"{second} of node 1 is offline")
    write_to_each(cx, topic, placed["data"], b"b")
    equal(node.stop(), 0)
    wait_for_offline(node.start(), topic, placed["second"])
    node.kill()
    node.disk.cut_power()
    wait_for_offline(node.start(), topic, [])
    write_to_each(cx, topic, placed["second"], b"b")
    equal(joined_values(cx, topic, 4), [b"ab"] * 4)


@breadth
@case(fresh=True, only_chronik=True)
def a_wrong_disk_stays_untouched_until_it_is_accepted(cx):
    other, node = cx.new_broker("other"), cx.new_broker("node")
    _, foreign = give(other, "data", "second")
    other.start().stop()
    topic, placed, (first, second) = start_with_records(cx, node, "data", "second")
    node.stop()
    old_first, old = (shutil.copytree(path, path.with_suffix(".old")) for path in (first, second))
    node.start()
    write_to_each(cx, topic, range(4), b"b")
    node.stop()

    for wrong, words in ((old_first, "it is newer than data_dir"), (second, "not its data_dir")):
        swap(first, wrong)
        assert_refused(node, words)
        swap(first, wrong)
    for wrong, words in ((foreign, "it belongs to another node"), (old, "it is an older copy")):
        before = contents(wrong)
        swap(second, wrong)
        wait_for_offline(node.start(), topic, placed["second"])
        wait_for_status(cx, f"{second} of node 1 is offline: {words}")
        node.stop()
        swap(second, wrong)
        assert contents(wrong) == before, f"{wrong} was changed"

    swap(second, old)
    (second / "accept-disk").touch()
    wait_for_offline(node.start(), topic, [])
    equal(joined_values(cx, topic, 4), [b"a" if index in placed["second"] else b"ab" for index in range(4)])
    assert not (second / "accept-disk").exists()


@breadth
@case(fresh=True, only_chronik=True)
def only_an_operator_gives_up_the_last_copies_of_a_replaced_disk(cx):
    node = cx.new_broker("node")
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    node.stop()
    shutil.rmtree(second)
    second.mkdir()
    (second / "accept-disk").touch()
    assert "(replaced) would be offline" in config_warnings(cx, node)
    wait_for_offline(node.start(), topic, placed["second"])
    wait_for_status(cx, f"{second} (replaced) of node 1 is offline")
    commands.run(cx, "cluster", "elect", "--unclean", "--topic", topic, code=commands.REFUSED)
    commands.run(cx, "cluster", "elect", "--unclean", "--topic", topic, "--yes")
    write_to_each(cx, topic, range(4), b"b")
    equal(joined_values(cx, topic, 4), [b"b" if index in placed["second"] else b"ab" for index in range(4)])
    equal(layout(node, topic), placed)
    commands.run(cx, "cluster", "status")


def config_warnings(cx, node):
    check = ["config", "check", "--config", node.directory / "chronik.toml", "--data-dir", node.data_dir]
    return " ".join(commands.run(cx, *check, bootstrap=False).error.split())


@case(fresh=True, only_chronik=True)
def the_check_of_a_file_names_a_wal_dir_that_stops_the_start(cx):
    wal_dir = cx.directory / "wal"
    node = cx.new_broker("node", storage={"wal_dir": str(wal_dir)})
    node.start().stop()
    assert "would not start" not in config_warnings(cx, node)
    wal_dir.rename(cx.directory / "old")
    wal_dir.mkdir()
    assert "lacks the write-ahead log" in config_warnings(cx, node)
    wal_dir.rmdir()
    (cx.directory / "old").rename(wal_dir)
    shutil.rmtree(node.data_dir)
    assert "already holds a write-ahead log" in config_warnings(cx, node)


class SmallSecondDisk(Chronik):
    """A node whose directory `second` is a small disk in a mount namespace of the process."""

    def _command(self):
        mount = 'mkdir -p "$0" && mount -t tmpfs -o size=64m tmpfs "$0" && exec "$@"'
        return ["unshare", "--map-root-user", "--mount", "sh", "-c", mount, self.directory / "second", *super()._command()]


@breadth
@case(fresh=True, only_chronik=True)
def a_full_disk_rejects_only_its_own_records(cx):
    node = cx.end_with_case(SmallSecondDisk(cx.directory / "node", storage={"disk_reserve": "32MiB"}))
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    filler = Path(f"/proc/{node.pid}/root{second}/filler")
    filler.write_bytes(bytes(36 << 20))
    wait_for_status(cx, f"the directory {second} of node 1 has only")
    eventually(lambda: produce_error(node, topic, placed["second"][0]) in (NOT_LEADER, STORAGE_ERROR), "records are rejected")
    write_to_each(cx, topic, placed["data"], b"b")
    equal(layout(node, cx.topic(partitions=2)), {"data": [0, 1], "second": []})
    filler.unlink()
    write_to_each(cx, topic, placed["second"], b"b")
    equal(joined_values(cx, topic, 4), [b"ab"] * 4)


@breadth
@case(fresh=True, only_chronik=True)
def a_full_disk_without_a_reserve_is_a_problem(cx):
    node = cx.end_with_case(SmallSecondDisk(cx.directory / "node", storage={"disk_reserve": "0B", "wal_file_size": "4MiB"}))
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    subprocess.run(["cp", "/dev/zero", f"/proc/{node.pid}/root{second}/filler"], capture_output=True, check=False)
    eventually(lambda: produce_error(node, topic, placed["second"][0]) in (NOT_LEADER, STORAGE_ERROR), "records are rejected", timeout_s=90)
    wait_for_status(cx, f"the directory {second} of node 1 has only")


@breadth
@case(fresh=True, only_chronik=True)
def the_space_in_the_status_is_that_for_replicas(cx):
    node = cx.end_with_case(SmallSecondDisk(cx.directory / "node", storage={"disk_reserve": "32MiB"}))
    start_with_records(cx, node, "second")
    wait_for_status(cx, "% of 64")


@breadth
@case(fresh=True, only_chronik=True)
def the_status_shows_the_fullest_disk(cx):
    node = cx.end_with_case(SmallSecondDisk(cx.directory / "node", storage={"disk_reserve": "1MiB", "wal_file_size": "4MiB"}))
    _, _, (_, second) = start_with_records(cx, node, "data", "second")
    disk = f"/proc/{node.pid}/root{second}"
    subprocess.run(["fallocate", "-l", str(shutil.disk_usage(disk).free - (1 << 19)), f"{disk}/filler"], check=True)
    wait_for_status(cx, "fullest 99 %")
    equal(commands.document(cx, "cluster", "status", code=None)["nodes"][0]["fullest_disk"]["directory"], str(second))


@breadth
@case(fresh=True, only_chronik=True)
def the_status_shows_a_data_directory_that_only_keeps_its_replicas(cx):
    node = cx.new_broker("node", storage={"disk_reserve": "1MiB", "wal_file_size": "4MiB"})
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    for path in node.data_dir, node.directory / "second":
        frozen.HangingDisk(path)
    start_with_records(cx, node, "data")
    node.stop()
    give(node, "second")
    subprocess.run(["fallocate", "-l", str(shutil.disk_usage(node.data_dir).free * 3 // 4), node.data_dir / "filler"], check=True)
    node.start()
    equal(commands.document(cx, "cluster", "status", code=None)["nodes"][0]["fullest_disk"]["directory"], str(node.data_dir))


@case(fresh=True, only_chronik=True)
def a_disk_that_is_left_out_of_the_file_is_not_called_gone(cx):
    node = cx.new_broker("node")
    _, _, (_, second, _) = start_with_records(cx, node, "data", "second", "third")
    node.stop()
    give(node, "data", "third")
    node.start()
    wait_for_status(cx, f"{second} of node 1 is offline: its disk is not among data_dirs")


@breadth
@case(fresh=True, only_chronik=True)
def a_released_directory_gets_more_disks_only_on_request(cx):
    node = cx.new_broker("node", storage={"wal_file_size": "4MiB"})
    program, node.binary = node.binary, released.program(released.V0_11)
    cx.use(node.start())
    before = cx.topic(partitions=2)
    write_to_each(cx, before, range(2), b"a")
    node.kill()
    node.binary = program
    node.start()
    commands.run(cx, "cluster", "upgrade")
    node.stop()
    equal([*node.data_dir.glob("ledger*"), *node.data_dir.glob("label*")], [])

    second = node.directory / "second"
    second.mkdir()
    os.environ.update(KAFKA_LOG_DIRS=f"{second},{node.data_dir}", CHRONIK_KAFKA_VARIABLES="true")
    # Earlier releases ignored the other directories, which may have any files, or lie on no volume.
    (second / "meta.properties").touch()
    equal(layout(node.start(), before), {"data": [0, 1]})
    node.stop()
    (second / "meta.properties").unlink()
    equal(layout(node.start(), before), {"data": [0, 1]})
    node.stop()
    os.environ["CHRONIK_DATA_DIRS"] = os.environ["KAFKA_LOG_DIRS"]
    node.start()
    after = cx.topic(partitions=2)
    write_to_each(cx, after, range(2), b"b")
    equal((layout(node, before), len(layout(node, after)["second"])), ({"data": [0, 1], "second": []}, 1))
    equal(joined_values(cx, before, 2) + joined_values(cx, after, 2), [b"a", b"a", b"b", b"b"])
    lost = layout(node, after)["second"]
    node.stop()

    # Neither a forgotten setting nor the old program makes an empty partition of a missing one.
    del os.environ["KAFKA_LOG_DIRS"], os.environ["CHRONIK_KAFKA_VARIABLES"], os.environ["CHRONIK_DATA_DIRS"]
    wait_for_offline(node.start(), after, lost)
    node.stop()
    node.binary = released.program(released.V0_11)
    assert_refused(node, "node.properties")


@breadth
@case(nodes=3, only_chronik=True)
def commands_on_a_stopped_node_cover_all_disks(cx):
    cluster = ElasticCluster(cx)
    node = cluster[1]
    _, second = give(node, "data", "second")
    cluster.start()
    topic = cx.topic(partitions=4, configs={"chronik.commit": "in-sync"})
    cluster.wait_in_sync(topic)
    write_to_each(cx, topic, range(4), b"a")
    cluster.kill()
    check = ["config", "check", "--config", node.directory / "chronik.toml"]
    each = [check, ["repair"], ["compact"]]
    for command in each:
        assert str(second) not in commands.run(cx, *command, "--data-dir", node.data_dir, bootstrap=False).error
    away = second.rename(cx.directory / "away")
    for command in each:
        ended = commands.run(cx, *command, "--data-dir", node.data_dir, bootstrap=False, code=None)
        assert str(second) in ended.out + ended.error and (ended.code or command is check), ended
    recover(cx, [node], ACCEPT_DATA_LOSS, code=commands.REFUSED, says="--without-lost-disks")
    recover(cx, [node], ACCEPT_DATA_LOSS, "--store-dir", away)
    away.rename(second)
    node.start()
    equal(joined_values(cx, topic, 4), [b"a"] * 4)


@breadth
@case(nodes=3, only_chronik=True)
def commands_on_a_copy_leave_the_disks_of_the_original_alone(cx):
    cluster = ElasticCluster(cx)
    first, second = give(cluster[1], "data", "second")
    cluster.start()
    write_to_each(cx, cx.topic(partitions=2, configs={"chronik.commit": "in-sync"}), range(2), b"a")
    cluster.kill()
    for path in (first, second):
        shutil.copytree(path, path.with_suffix(".copy"), ignore=shutil.ignore_patterns("*.sock"))
        path.with_suffix(".link").symlink_to(path)
    copy, before, recovery = first.with_suffix(".copy"), contents(second), ["cluster", "recover", ACCEPT_DATA_LOSS]
    for command in (["repair", ACCEPT_DATA_LOSS], ["compact"], recovery, [*recovery, "--store-dir", second.with_suffix(".link")]):
        ended = commands.run(cx, *command, "--data-dir", copy, bootstrap=False, code=None)
        assert ended.code and f"is a copy of {first}" in " ".join(ended.error.split()), ended
    # A running original holds the lock of `data_dir`, and not that of an offline directory.
    with (first / "lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        ended = commands.run(cx, "compact", "--data-dir", copy, bootstrap=False, code=None)
        assert ended.code and f"is a copy of {first}" in " ".join(ended.error.split()), ended
    os.environ["CHRONIK_DATA_DIRS"] = f"{copy},{second.with_suffix('.copy')}"
    commands.run(cx, "repair", "--data-dir", copy, bootstrap=False)
    del os.environ["CHRONIK_DATA_DIRS"]
    commands.run(cx, *recovery, "--data-dir", copy, "--store-dir", second.with_suffix(".copy"), bootstrap=False)
    assert contents(second) == before, "the original was changed"
    # Neither another name nor a move makes a copy.
    commands.run(cx, "repair", "--data-dir", first.with_suffix(".link"), bootstrap=False)
    commands.run(cx, "repair", "--data-dir", first.rename(first.with_suffix(".moved")), bootstrap=False)


@case(fresh=True, only_chronik=True)
def a_snapshot_of_a_running_data_dir_deletes_no_later_topic(cx):
    node = cx.new_broker("node")
    first = node.data_dir
    give(node, "second")
    cx.use(node.start())
    os.kill(node.pid, signal.SIGSTOP)
    os.waitpid(node.pid, os.WUNTRACED)
    snapshot = shutil.copytree(first, cx.directory / "snapshot", ignore=shutil.ignore_patterns("*.sock", "*.tmp"))
    os.kill(node.pid, signal.SIGCONT)
    topic = cx.topic(partitions=1)
    write_to_each(cx, topic, [0], b"a")
    node.stop()
    swap(first, snapshot)
    assert_refused(node, "it is newer than data_dir")
    swap(first, snapshot)
    node.start()
    equal(joined_values(cx, topic, 1), [b"a"])


@case(fresh=True, only_chronik=True)
def a_clone_of_data_dir_deletes_no_topic_although_it_has_run_longer(cx):
    node = cx.new_broker("node")
    first, second = give(node, "data", "second")
    node.start().stop()
    clone = shutil.copytree(first, cx.directory / "clone", ignore=shutil.ignore_patterns("*.sock"))
    cx.use(node.start())
    topic = cx.topic(partitions=2)
    write_to_each(cx, topic, range(2), b"a")
    node.stop()
    before, away = contents(second), second.rename(cx.directory / "away")
    swap(first, clone)
    while generation(first) < generation(away):
        node.start().stop()
    away.rename(second)
    assert_refused(node, "has run with another copy of data_dir")
    assert contents(second) == before, "the disk of the original was changed"
    swap(first, clone)
    node.start()
    equal(joined_values(cx, topic, 2), [b"a"] * 2)


@case(fresh=True, only_chronik=True)
def a_missing_data_dir_makes_no_new_node(cx):
    node = cx.new_broker("node", storage={"wal_file_size": "4MiB"})
    first, second = node.data_dir, node.directory / "second"
    for path in (first, second):
        path.mkdir(parents=True, exist_ok=True)
    os.environ.update(KAFKA_LOG_DIRS=f"{first},{second}", CHRONIK_KAFKA_VARIABLES="true")
    equal(layout(node.start(), "none"), {"data": [], "second": []})
    node.stop()
    shutil.rmtree(first)
    assert_refused(node, "has no node")
    equal(contents(first), {})
    assert "has no node" in commands.run(cx, "config", "check", "--data-dir", first, bootstrap=False).error


@breadth
@case(fresh=True, only_chronik=True)
def a_removed_disk_is_forgotten_with_its_last_topic(cx):
    node = cx.new_broker("node")
    topic, placed, _ = start_with_records(cx, node, "data", "second")
    node.stop()
    give(node, "data")
    wait_for_offline(node.start(), topic, placed["second"])
    commands.run(cx, "topic", "delete", topic, "--yes")
    eventually(lambda: layout(node, topic) == {"data": []}, "the node misses no disk")
    node.kill()
    equal(layout(node.start(), topic), {"data": []})


@breadth
@case(fresh=True, only_chronik=True)
def a_power_cut_leaves_no_transaction_open_across_disks(cx):
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    node = cx.new_broker("node", storage={"sync_interval": "1m", "disk_reserve": "32MiB"})
    cx.use(node.start())
    # The coordinator's log is in data_dir, and the topic on the other disk.
    transactions.producer(cx, "writer")
    node.stop()
    node.disk = frozen.HangingDisk(*give(node, "second"))
    node.start()
    topic, synced = cx.topic(partitions=1, configs={"chronik.sync": "interval"}), cx.topic(partitions=1)
    writer = transactions.producer(cx, "writer")
    transactions.begin(writer, topic, b"a")
    write_to_each(cx, synced, [0], b"syncs the record of the transaction too")
    writer.commit_transaction(60)
    # This waits for the completion.
    transactions.producer(cx, "writer")
    node.kill()
    node.disk.cut_power()
    node.start()
    transactions.shows(cx, topic, [b"a"])


@breadth
@case(nodes=3, only_chronik=True)
def a_cluster_reports_an_accepted_older_disk_with_a_last_copy(cx):
    cluster = ElasticCluster(cx)
    node, snapshot = cluster[1], cx.directory / "snapshot"
    (second,) = give(node, "second")
    cluster.start()
    write_to_each(cx, topic := placed_topic(cx, [[1]]), [0], b"a")
    node.stop()
    shutil.copytree(second, snapshot)
    cluster.come_back([node])
    write_to_each(cx, topic, [0], b"b")
    commands.run(cx, "consume", topic, "--group", "readers", "--exit")
    node.stop()
    swap(second, snapshot)
    (second / "accept-disk").touch()
    cluster.come_back([node])
    assert "may lack acknowledged records" in str(wait_for_problem(cx, "RECORDS_LOST"))
    eventually(lambda: "beyond the end" in commands.run(cx, "group", "describe", "readers", code=None).error, "the group is named")
