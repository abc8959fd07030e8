"""A replica that catches up leaves the other partitions of its disk their space."""

import os
import shutil
from pathlib import Path

from harness import commands, tiering
from harness.backups import fill
from harness.cluster import ChronikNode, Cluster
from harness.context import equal, eventually
from harness.disks import give, layout, with_tmpfs, write_to_each
from harness.moves import reassign, wait_for_replicas
from harness.node_log import wait_for_log
from harness.registry import breadth, case
from harness.status import problems, wait_for_problem, wait_for_status
from harness.store import Directory
from harness.topics import delete_before, placed_topic

RESERVE_MIB = 16
CORDON = "cordoned.log.dirs"
REFUSED, STILL_RUNNING = 7, 9


class TwoDisks(ChronikNode):
    """Its directories `a` and `b` are small disks in a mount namespace of the process."""

    def _command(self):
        return with_tmpfs(self.directory / "a", "size=160m,nr_inodes=1000", *with_tmpfs(self.directory / "b", "size=160m", *super()._command()))

    def filler(self, disk):
        return Path(f"/proc/{self.pid}/root{self.directory}/{disk}/filler")

    def free_mib(self, disk):
        return shutil.disk_usage(self.filler(disk).parent).free >> 20

    def leave_free(self, disk, mib):
        self.filler(disk).write_bytes(bytes((self.free_mib(disk) - mib) << 20))


class TwoDiskCluster(Cluster):
    node_types = Cluster.node_types | {"chronik": TwoDisks}


def start(cx, *disks, store=None):
    """Returns the target, a topic of 40 MiB on node 1, and a topic on the target."""
    storage = {"disk_reserve": f"{RESERVE_MIB}MiB", "checkpoint_distance": "4MiB"}
    cluster = cx.use_cluster(TwoDiskCluster("chronik", cx.directory, tiering.SETTINGS if store else {}, 3, storage=storage))
    for node in cluster.nodes:
        give(node, *disks)
    if store:
        store.attach(*cluster.nodes)
    cluster.start()
    big, live = placed_topic(cx, [[1]], {"segment.bytes": str(4 << 20)}), placed_topic(cx, [[2]])
    fill(cx, big, 40)
    write_to_each(cx, live, [0], b"a")
    return cluster[2], big, live


def leave_too_little(cx, target, live):
    """An idle node does not notice that another program has filled its disk. One that was full looks until it takes records again."""
    # Two new spare files of the write-ahead log would take the disk below its reserve.
    fill(cx, live, 4)
    wal = target.filler("a").with_name("wal")
    eventually(lambda: len(list(wal.iterdir())) >= 2, "the log has a second file")
    target.leave_free("a", RESERVE_MIB - 4)
    wait_for_problem(cx, "DISK_FULL")
    wait_for_log(target, "produce requests are rejected")
    filler = target.filler("a")
    os.truncate(filler, filler.stat().st_size - ((RESERVE_MIB + 7 - target.free_mib("a")) << 20))
    write_to_each(cx, live, [0], b"a")


def move(cx, topic, *options, code):
    return commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", 2, *options, code=code)


@case(nodes=3, only_chronik=True)
def a_move_that_does_not_fit_is_refused_or_pauses(cx):
    target, big, live = start(cx, "a")
    target.leave_free("a", 44)
    eventually(lambda: "node 2 has no space" in move(cx, big, "--dry-run", code=None).error, "the command refuses the move")
    move(cx, big, code=REFUSED)
    reassign(cx.cluster[1], big, [2])
    # One status has to say both: the first pause can end at the next look at the space.
    paused = eventually(lambda: "CATCH_UP_PAUSED" in (found := problems(cx)) and found, "the replica pauses", timeout_s=60)
    assert f"{big}-0" in paused["CATCH_UP_PAUSED"]["title"] and "free space" in paused["MOVING_PARTITIONS"]["fix"], paused
    waits = "replicas on node 2 lack the disk space"
    eventually(lambda: waits in move(cx, big, "--timeout", "3s", code=STILL_RUNNING).error, "the command names the obstacle", timeout_s=60)
    eventually(lambda: waits in str(commands.run(cx, "cluster", "rebalance", "--dry-run")), "a plan names it too")
    assert target.free_mib("a") >= RESERVE_MIB, target.free_mib("a")
    write_to_each(cx, live, [0], b"b")
    target.filler("a").unlink()
    wait_for_replicas(cx.cluster, big, [2])
    eventually(lambda: "CATCH_UP_PAUSED" not in problems(cx), "the problem ends")


@case(nodes=3, only_chronik=True)
def a_replica_that_catches_up_leaves_the_last_inodes(cx):
    target, big, live = start(cx, "a")
    fillers = target.filler("a")
    fillers.mkdir()
    for number in range(os.statvfs(fillers).f_favail - 50):
        (fillers / str(number)).touch()
    reassign(cx.cluster[1], big, [2])
    paused = eventually(lambda: problems(cx).get("CATCH_UP_PAUSED"), "the replica pauses", timeout_s=60)
    assert "inodes" in paused["fix"] and "DISK_FULL" not in problems(cx), problems(cx)
    write_to_each(cx, live, [0], b"b")
    shutil.rmtree(fillers)
    wait_for_replicas(cx.cluster, big, [2])


@breadth
@case(nodes=3, only_chronik=True)
def a_paused_replica_follows_the_start_of_its_leader(cx):
    target, big, _ = start(cx, "a")
    target.leave_free("a", 60)
    reassign(cx.cluster[1], big, [1, 2])
    wait_for_problem(cx, "CATCH_UP_PAUSED")
    delete_before(cx, big, 4 * 20)
    wait_for_replicas(cx.cluster, big, [1, 2])
    cx.cluster.wait_in_sync(big)


@case(nodes=3, only_chronik=True)
def a_replica_that_outgrows_its_disk_moves_to_another(cx):
    target, big, live = start(cx, "a", "b")
    [small] = [disk for disk, partitions in layout(target, live).items() if partitions]
    [roomy] = {"a", "b"} - {small}
    target.leave_free(small, 44)
    commands.run(cx, "setting", "set", "--broker", 2, f"{CORDON}={target.directory / roomy}")
    eventually(lambda: "has no space" in move(cx, big, "--dry-run", code=None).error, "the node has cordoned the disk")
    reassign(cx.cluster[1], big, [2])
    wait_for_problem(cx, "CATCH_UP_PAUSED")
    commands.run(cx, "setting", "unset", "--broker", 2, CORDON)
    wait_for_replicas(cx.cluster, big, [2])
    equal(layout(target, big)[roomy], [0])
    write_to_each(cx, live, [0], b"b")


@case(nodes=3, only_chronik=True)
def a_replica_that_its_partition_needs_catches_up_on_a_nearly_full_disk(cx):
    target, big, live = start(cx, "a")
    topic = placed_topic(cx, [[1, 3]], {"min.insync.replicas": "2"})
    fill(cx, topic, 3)
    leave_too_little(cx, target, live)
    reassign(cx.cluster[1], big, [2])
    wait_for_problem(cx, "CATCH_UP_PAUSED")
    reassign(cx.cluster[1], topic, [1, 3, 2])
    wait_for_status(cx, "do not catch up there: 2,")
    cx.cluster[3].stop()
    write_to_each(cx, topic, [0], b"b")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def a_copy_from_tiered_storage_pauses_too(cx):
    target, _, live = start(cx, "a", store=(store := Directory(cx)))
    topic = tiering.TieredTopic(cx, store, {"local.retention.bytes": "-1"}, [1])
    topic.write(4000)
    topic.until(tiering.PENDING_UPLOAD, lambda offset: offset >= topic.end - tiering.SEGMENT, 90)
    target.leave_free("a", 44)
    reassign(cx.cluster[1], topic.name, [1, 2])
    wait_for_problem(cx, "CATCH_UP_PAUSED")
    write_to_each(cx, live, [0], b"b")
    assert target.free_mib("a") >= RESERVE_MIB and "DISK_FULL" not in problems(cx)
    target.filler("a").unlink()
    cx.cluster.wait_in_sync(topic.name)
    assert tiering.metric(target, "replica_copied_bytes_total") > 0.9 * topic.end * tiering.VALUE_BYTES


@case(nodes=3, only_chronik=True)
def a_needed_replica_leaves_half_of_the_reserve_and_then_moves_to_another_disk(cx):
    target, _, live = start(cx, "a", "b")
    [small] = [disk for disk, partitions in layout(target, live).items() if partitions]
    [roomy] = {"a", "b"} - {small}
    commands.run(cx, "setting", "set", "--broker", 2, f"{CORDON}={target.directory / roomy}")
    fill(cx, topic := placed_topic(cx, [[1, 3]], {"min.insync.replicas": "2"}), 40)
    target.leave_free(small, 40)
    reassign(cx.cluster[1], topic, [1, 3, 2])
    wait_for_problem(cx, "CATCH_UP_PAUSED")
    cx.cluster[3].stop()
    wait_for_problem(cx, "DISK_FULL")
    eventually(
        lambda: "lack the disk space" in str(commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", "1,3,2", "--timeout", "3s", code=None)),
        "it pauses",
    )
    # The write-ahead log may take a further file of 4 MiB, and the last frame may pass the limit.
    assert target.free_mib(small) >= RESERVE_MIB // 2 - 4 - 2, target.free_mib(small)
    commands.run(cx, "setting", "unset", "--broker", 2, CORDON)
    write_to_each(cx, topic, [0], b"b")
    equal(layout(target, topic)[roomy], [0])


@case(nodes=3, only_chronik=True)
def a_replica_that_lacks_little_gets_in_sync_beside_a_paused_one(cx):
    target, big, live = start(cx, "a")
    write_to_each(cx, small := placed_topic(cx, [[1]]), [0], b"a")
    leave_too_little(cx, target, live)
    reassign(cx.cluster[1], big, [2])
    wait_for_problem(cx, "CATCH_UP_PAUSED")
    reassign(cx.cluster[1], small, [1, 2])
    wait_for_replicas(cx.cluster, small, [1, 2])
    cx.cluster.wait_in_sync(small)
