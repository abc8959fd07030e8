"""Disks that stall and work again, mounts that fail, and nodes that have no disk left."""

import os
import shutil
import signal
import subprocess

from confluent_kafka.admin import NewPartitions, NewTopic
from harness import commands, frozen, http
from harness.broker import Chronik
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.disks import contents, give, joined_values, layout, start_with_records, wait_for_offline, write_to_each
from harness.journal import Journal
from harness.members import ElasticCluster
from harness.node_log import wait_for_log
from harness.registry import Skipped, breadth, case
from harness.starts import assert_refused
from harness.status import problems, wait_for_problem, wait_for_status
from harness.store import Directory
from harness.topics import placed_topic

OWN = {"fresh": True, "only_chronik": True}
SMALL = {"disk_timeout": "3s", "disk_reserve": "32MiB"}


def disk_at(path):
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    return frozen.HangingDisk(path)


def mount_again(disk):
    frozen.run("mount", "-o", "loop", disk.mounted.with_suffix(".img"), disk.mounted)


def clone_of(disk):
    """Returns the image of a volume with the same file system ID and contents."""
    clone = disk.mounted.with_suffix(".clone")
    disk.freeze()
    frozen.run("cp", "--sparse=always", disk.mounted.with_suffix(".img"), clone)
    disk.thaw()
    return clone


def mount_instead(disk, image):
    disk.let_go()
    frozen.run("mount", "-o", "loop", image, disk.mounted)


def wait_until_offline(node, path, is_offline=1):
    def state():
        return http.scrape(node)("chronik_data_dir_offline", directory=path) == is_offline

    eventually(state, f"chronik_data_dir_offline of {path} is {is_offline}", timeout_s=120)


@case(**OWN)
def a_stalled_disk_returns_with_all_records(cx):
    node = cx.new_broker("node", storage=SMALL)
    node.disk = disk_at(node.directory / "second")
    topic, placed, _ = start_with_records(cx, node, "data", "second")
    unsynced, producer = cx.topic(partitions=2, configs={"chronik.sync": "interval"}), cx.producer(enable_idempotence=True)
    write_to_each(cx, unsynced, range(2), b"a")
    node.disk.freeze()
    for partition in range(4):
        producer.produce(topic, b"b", partition=partition)
    wait_for_offline(node, topic, placed["second"])
    node.disk.thaw()
    wait_for_offline(node, topic, [])
    equal(producer.flush(60), 0)
    write_to_each(cx, unsynced, range(2), b"b")
    commands.run(cx, "cluster", "status")
    node.kill()
    node.start()
    equal(joined_values(cx, topic, 4) + joined_values(cx, unsynced, 2), [b"ab"] * 6)


@breadth
@case(**OWN)
def a_disk_that_fails_during_its_stall_stays_offline(cx):
    node = cx.new_broker("node", storage=SMALL)
    node.disk = disk_at(node.directory / "second")
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    node.disk.freeze()
    wait_for_offline(node, topic, placed["second"])
    # The node sees no answer of the disk between the stall and the failure.
    node.process.send_signal(signal.SIGSTOP)
    node.disk.thaw()
    node.disk.fail()
    node.resume()
    eventually(lambda: f"{second} is offline until the node restarts" in node.log_tail(), "the stall becomes a failure")
    write_to_each(cx, topic, placed["data"], b"b")
    equal(layout(node, topic), placed | {"second": None})


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def a_cluster_outlasts_short_and_long_stalls(cx):
    cluster = ElasticCluster(cx, storage=SMALL)
    for node in cluster.nodes:
        node.disk = disk_at(node.directory / "second")
        give(node, "data", "second")
    cluster.start()
    topic = cx.topic(partitions=4)
    write_to_each(cx, topic, range(4), b"a")
    before = [layout(node, topic) for node in cluster.nodes]
    for node in cluster.nodes:
        node.disk.freeze()
    for node in cluster.nodes:
        wait_until_offline(node, node.disk.mounted)
    for node in cluster.nodes:
        node.disk.thaw()
    for node in cluster.nodes:
        wait_until_offline(node, node.disk.mounted, 0)
    cluster.wait_in_sync(topic)
    write_to_each(cx, topic, range(4), b"b")
    equal([layout(node, topic) for node in cluster.nodes], before)

    node, rebuilt = cluster[1], {"data": [0, 1, 2, 3]}
    node.disk.freeze()
    eventually(lambda: layout(node, topic) == rebuilt | {"second": None}, "the replicas are rebuilt", timeout_s=110)
    write_to_each(cx, topic, range(4), b"c")
    node.disk.thaw()
    eventually(lambda: layout(node, topic) == rebuilt | {"second": []}, "the disk returns without its old copies", timeout_s=60)
    cluster.wait_in_sync(topic)
    equal(joined_values(cx, topic, 4), [b"abc"] * 4)
    eventually(lambda: commands.run(cx, "cluster", "status", code=None).code == 0, "the cluster is healthy")


@case(**OWN)
def no_node_starts_below_the_mount_points_of_its_disks(cx):
    node = cx.new_broker("node", storage={"disk_reserve": "32MiB"})
    disks = [disk_at(node.data_dir), disk_at(node.directory / "second")]
    topic, placed, (first, second) = start_with_records(cx, node, "data", "second")
    node.stop()
    for disk in disks:
        disk.let_go()
    assert_refused(node, f"no disk is mounted at {first}", "accept-disk")
    check = ["config", "check", "--config", node.directory / "chronik.toml", "--data-dir", first]
    assert "no disk is mounted" in commands.run(cx, *check, bootstrap=False).error
    mount_again(disks[0])
    wait_for_offline(node.start(), topic, placed["second"])
    node.stop()
    equal(contents(second), {})
    mount_again(disks[1])
    node.start()
    equal(joined_values(cx, topic, 4), [b"a"] * 4)


@breadth
@case(**OWN)
def another_empty_disk_founds_a_cluster_only_on_request(cx):
    node = cx.new_broker("node", storage={"wal_file_size": "4MiB", "disk_reserve": "32MiB"})
    disk = disk_at(node.data_dir)
    node.start().stop()
    for path in node.data_dir.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    node.start().stop()
    disk.let_go()
    disk_at(node.data_dir)
    assert_refused(node, "another disk is mounted", "accept-disk")
    (node.data_dir / "accept-disk").touch()
    node.start().stop()
    assert not (node.data_dir / "accept-disk").exists()


@breadth
@case(**OWN)
def a_new_volume_on_the_same_disk_starts_empty(cx):
    node = cx.new_broker("node", storage={"wal_file_size": "4MiB", "disk_reserve": "32MiB"})
    disk = disk_at(cx.directory / "volumes")
    volumes = [disk.mounted / name for name in ("older", "first")]
    for volume in volumes:
        volume.mkdir()
    node.data_dir.mkdir(parents=True, exist_ok=True)
    for volume in [*reversed(volumes), disk.mounted / "newer"]:
        volume.mkdir(exist_ok=True)
        frozen.run("mount", "--bind", volume, node.data_dir)
        try:
            node.start().stop()
        finally:
            frozen.run("umount", "--lazy", node.data_dir)


@case(**OWN)
def an_empty_clone_of_the_volume_founds_no_cluster(cx):
    node = cx.new_broker("node", storage={"wal_file_size": "4MiB", "disk_reserve": "32MiB"})
    disk = disk_at(node.data_dir)
    blank = clone_of(disk)
    node.start().stop()
    mount_instead(disk, blank)
    assert_refused(node, "another disk is mounted", "accept-disk")
    mount_instead(disk, disk.mounted.with_suffix(".img"))
    node.start().stop()
    for path in node.data_dir.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    node.start()


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def nodes_on_other_empty_disks_join_a_cluster_and_found_none(cx):
    cluster = ElasticCluster(cx, storage={"wal_file_size": "4MiB", "disk_reserve": "32MiB"})
    disks = [disk_at(node.data_dir) for node in cluster.nodes]
    blanks = [clone_of(disk) for disk in disks]
    cluster.start()
    topic = cx.topic(partitions=1)
    write_to_each(cx, topic, [0], b"a")
    cluster.wait_in_sync(topic)
    cluster.stop()
    for disk, blank in zip(disks, blanks, strict=True):
        mount_instead(disk, blank)
    # The first start leaves files in the directories.
    for _ in range(2):
        for node in cluster.nodes:
            node.log_path.unlink()
            node.launch()
        for node in cluster.nodes:
            wait_for_log(node, "so this node founds no cluster")
        cluster.kill()
    for disk in disks[:2]:
        mount_instead(disk, disk.mounted.with_suffix(".img"))
    cluster.come_back(cluster.nodes[:2])
    cluster[3].launch()
    cluster.when_dead("replace-node", 3, "--yes", of=cluster[1])
    cluster.wait_in_sync(topic)
    equal(joined_values(cx, topic, 1), [b"a"])


@breadth
@case(**OWN)
def staging_starts_on_each_new_disk(cx):
    journal = Journal(cx, Directory(cx)).start()
    topic = cx.topic()
    journal.wait()
    staging = cx.new_broker("staging", storage={"wal_file_size": "4MiB", "disk_reserve": "32MiB"})
    staging.tables["backup"] = {"restore_from": journal.store.url}
    for _ in range(2):
        disk = disk_at(staging.data_dir)
        assert topic in commands.run(cx, "topic", "list", bootstrap=staging.start().bootstrap).out
        staging.stop()
        disk.let_go()


@breadth
@case(**OWN)
def a_copy_below_a_mount_point_is_used_only_on_request(cx):
    node = cx.new_broker("node", storage={"wal_file_size": "4MiB", "disk_reserve": "32MiB"})
    cx.use(node.start())
    topic = cx.topic(partitions=1)
    write_to_each(cx, topic, [0], b"a")
    node.stop()
    copy = shutil.copytree(node.data_dir, cx.directory / "copy", ignore=shutil.ignore_patterns("*.sock"))
    disk = disk_at(node.data_dir)
    shutil.copytree(copy, node.data_dir, dirs_exist_ok=True)
    node.start()
    write_to_each(cx, topic, [0], b"b")
    disk.let_go()
    equal(node.process.wait(60), commands.FAILED)
    assert "was unmounted" in node.log_tail()
    assert_refused(node, "no disk is mounted")
    (node.data_dir / "accept-disk").touch()
    node.start().stop()
    node.start()
    equal(joined_values(cx, topic, 1), [b"a"])


@breadth
@case(**OWN)
def a_first_start_waits_for_the_disks_in_fstab(cx):
    if os.geteuid() != 0 or not os.path.exists("/etc/fstab"):
        raise Skipped("needs root and /etc/fstab")
    node, table, mount_point = cx.new_broker("node"), cx.directory / "fstab", cx.directory / "fast"
    table.write_text(f"LABEL=fast {mount_point} ext4 nofail 0 2\n")
    node.tables["storage"] = {"wal_dir": str(mount_point / "wal")}
    node.prepare()
    # Only this process sees the other table.
    with_table = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/fstab && exec "$@"', table]
    ended = subprocess.run([*with_table, *node._command()], capture_output=True, text=True, timeout=60, check=False)
    assert ended.returncode == commands.FAILED and "/etc/fstab lists a disk there" in ended.stderr, ended
    assert not mount_point.exists() and not node.data_dir.exists()
    # A disk further in is enough.
    disk_at(mount_point / "wal")
    command = node._command()
    node._command = lambda: [*with_table, *command]
    node.start()


@breadth
@case(nodes=3, only_chronik=True)
def a_node_without_a_disk_gets_no_new_replica(cx):
    # No regular heartbeat is due during the case.
    cluster = ElasticCluster(cx, replication={"session_timeout_ms": 3_600_000})
    (second,) = give(cluster[3], "second")
    cluster.start()
    admin, grown = cx.admin(), cx.name("grown")
    admin.create_topics([NewTopic(grown, 3, replica_assignment=[[1, 2]] * 3)])[grown].result(30)
    second.rename(cx.directory / "away")
    eventually(lambda: "NO_DISK" in http.get(cluster[3], "/readyz")[-1], "the node is not ready")

    def is_refused():
        name = cx.name("manual")
        return admin.create_topics([NewTopic(name, 1, replica_assignment=[[1, 3]])], validate_only=True)[name].exception(30)

    assert "all offline" in str(eventually(is_refused, "a manual assignment is refused"))
    new = cx.name("new")
    admin.create_topics([NewTopic(new, 6, 2)])[new].result(30)
    admin.create_partitions([NewPartitions(grown, 9)])[grown].result(30)
    for topic, count, first in ((new, 6, 0), (grown, 9, 3)):
        eventually(tolerant(lambda topic=topic, count=count: len(cluster.assignment(topic)) == count), f"{topic} is known")
        assert all(3 not in cluster.assignment(topic)[index] for index in range(first, count)), cluster.assignment(topic)
    # With three copies the node only fills up.
    write_to_each(cx, cx.topic(partitions=3), range(3), b"a")


@breadth
@case(**OWN)
def a_single_node_without_a_disk_refuses_new_topics(cx):
    node = cx.new_broker("node")
    (second,) = give(node, "second")
    cx.use(node.start())
    away = second.rename(cx.directory / "away")
    wait_for_status(cx, f"{second} of node 1 is offline")

    def refusal():
        ended = commands.run(cx, "topic", "create", cx.name(), code=None)
        return ended.code and "all running brokers are offline" in " ".join((ended.out + ended.error).split())

    eventually(refusal, "the creation is refused")
    node.stop()
    away.rename(second)
    node.start()
    write_to_each(cx, cx.topic(partitions=1), [0], b"a")


@breadth
@case(**OWN)
def a_disk_that_hangs_is_reported_without_a_write_and_before_its_timeout(cx):
    for name in "data", "second":
        node = cx.new_broker(f"node-{name}", storage=SMALL | {"disk_timeout": "5m"})
        node.disk = disk_at(node.directory / name)
        start_with_records(cx, node, "second")
        node.disk.freeze()
        wait_for_problem(cx, "DISK_HANGS")
        commands.run(cx, "topic", "create", "late", "--timeout", "1s", code=None)
        wait_for_problem(cx, "DISK_HANGS")
        assert all("DISK_HANGS" in str(http.document(node, path)) for path in ("/clusterz", "/readyz"))
        node.disk.thaw()
        eventually(lambda: "DISK_HANGS" not in problems(cx), "the disk answers")


@breadth
@case(**OWN)
def an_idle_node_with_one_disk_notices_its_hang_and_its_failure(cx):
    node = cx.new_broker("node", storage=SMALL)
    node.disk = disk_at(node.directory / "data")
    cx.use(node.start())
    eventually((node.data_dir / "metadata/probe").exists, "the node is idle")
    node.disk.freeze()
    wait_for_problem(cx, "DISK_HANGS")
    node.disk.thaw()
    frozen.run("mount", "-o", "remount,abort", node.disk.mounted)
    assert node.process.wait(60) != 0
    node.kill()


@breadth
@case(nodes=3, only_chronik=True)
def a_move_deletes_no_replica_for_one_on_a_hanging_disk(cx):
    cluster = ElasticCluster(cx)
    disk = cluster[3].disk = disk_at(*give(cluster[3], "second"))
    cluster.start()
    write_to_each(cx, topic := placed_topic(cx, [[2, 3]]), [0], b"a")
    moving = placed_topic(cx, [[3]])
    cluster[1].stop()
    commands.run(cx, "cluster", "move", "-t", moving, "-p", 0, "--to", "1,2", "--no-wait")
    disk.freeze()
    try:
        wait_for_problem(cx, "DISK_HANGS")
        commands.run(cx, "cluster", "move", "--cancel", "--all", code=commands.REFUSED)
        refused = commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", 3, "--yes", code=commands.REFUSED)
    finally:
        disk.thaw()
    assert "on node 3 does not answer" in refused.error, refused


@case(**OWN)
def a_replaced_disk_has_to_be_mounted(cx):
    node = cx.new_broker("node", storage={"disk_reserve": "32MiB"})
    disk = disk_at(node.directory / "second")
    _, _, (_, second) = start_with_records(cx, node, "data", "second")
    node.stop()
    disk.let_go()
    for name in "accept-disk", "NOT_MOUNTED":
        (second / name).touch()
        assert_refused(node, f"no disk is mounted at {second}", "the word `unmounted`")
    equal(sorted(map(str, contents(second))), ["NOT_MOUNTED", "accept-disk"])
    (second / "NOT_MOUNTED").unlink()
    (second / "accept-disk").write_text("Unmounted\r\n", encoding="utf-16")
    wait_for_log(node.start(), "a later mount would hide its records")


@case(**OWN)
def a_file_that_leaves_its_data_dir_behind_gets_a_warning(cx):
    node = cx.new_broker("node")

    def warning(data_dir):
        check = ["config", "check", "--config", node.directory / "chronik.toml", "--data-dir", data_dir]
        return commands.run(cx, *check, bootstrap=False).error

    node.start()
    eventually(lambda: f"have left their data in {node.data_dir}" in warning(node.directory / "new"), "the node notes its directory")
    node.stop()
    assert f"have left their data in {node.data_dir}" in warning(node.directory)
    copy = shutil.copytree(node.data_dir, node.directory / "copy")
    equal([path for path in (node.data_dir, copy) if "CHK04" in warning(path)], [])
    for file in copy.iterdir():
        os.utime(file, (1, 1))
    assert f"{node.data_dir} has a later state" in warning(copy)
    node.data_dir.rename(node.directory / "moved")
    assert "CHK04" not in warning(node.directory / "new")


@case(**OWN)
def no_node_is_founded_beside_a_listed_data_dir(cx):
    node = cx.new_broker("node")
    node.start().stop()
    node.data_dir.rename(node.directory / "old")
    give(node, "data", "old")
    assert_refused(node, f"{node.directory / 'old'} in data_dirs is the data_dir of one")
    assert not (node.data_dir / "node.properties").exists()


class Movable(Chronik):
    data_dir = None


@case(**OWN)
def a_return_to_a_node_that_began_by_mistake_gets_a_warning(cx):
    node = cx.end_with_case(Movable(cx.directory / "node"))
    real, mistake = node.directory / "real", node.directory / "mistake"

    def warning(data_dir):
        return commands.run(cx, "config", "check", "--config", node.directory / "chronik.toml", "--data-dir", data_dir, bootstrap=False).error

    def run_in(data_dir, probe, text):
        node.data_dir = data_dir
        node.start()
        eventually(lambda: text in warning(probe), "the node notes its directory")
        node.stop()

    run_in(real, mistake, f"have left their data in {real}")
    run_in(mistake, node.directory / "new", f"{real} and in {mistake}")
    wait_for_log(node, f"the node begins anew in {mistake}")
    assert "CHK04" not in warning(real)
    run_in(real, mistake, f"{mistake} has another node than {real}")


@case(**OWN)
def the_check_knows_an_outdated_copy_of_wal_dir(cx):
    node = cx.new_broker("node")
    old, new = node.directory / "old", node.directory / "new"

    def check(wal_dir):
        node.tables["storage"] = {"wal_dir": str(wal_dir)}
        node.prepare()
        return commands.run(cx, "config", "check", "--config", node.directory / "chronik.toml", "--data-dir", node.data_dir, bootstrap=False).error

    old.mkdir()
    check(old)
    node.start().stop()
    shutil.copytree(old, new)
    assert "would not start" not in check(new)
    node.start().stop()
    assert f"would not start: {old} is older than" in check(old)


@case(**OWN)
def a_further_directory_in_the_place_of_data_dir_is_not_called_new(cx):
    node = cx.new_broker("node")
    _, second = give(node, "data", "second")
    check = ["config", "check", "--config", node.directory / "chronik.toml", "--data-dir"]
    node.start()
    give(node, "new")
    node.prepare()
    eventually(lambda: "begins anew" in commands.run(cx, *check, node.directory / "new", bootstrap=False).error, "the node notes its directory")
    node.stop()
    give(node, "second")
    node.prepare()
    said = commands.run(cx, *check, second, bootstrap=False).error
    assert "would not start" in said and "begins anew" not in said, said


@case(**OWN)
def the_check_knows_that_a_former_wal_dir_becomes_a_disk(cx):
    node = cx.new_broker("node")
    former = node.directory / "former"

    def check():
        node.prepare()
        return commands.run(cx, "config", "check", "--config", node.directory / "chronik.toml", "--data-dir", node.data_dir, bootstrap=False).error

    node.tables["storage"] = {"wal_dir": str(former)}
    node.start().stop()
    node.tables["storage"] = {}
    give(node, "data", "former")
    (former / "notes.txt").touch()
    assert f"would not start: {former} cannot be used" in check()
    (former / "notes.txt").unlink()
    assert "would not start" not in check()
    node.start()
    equal(set(layout(node, "none")), {"data", "former"}, "the directories of the node")
