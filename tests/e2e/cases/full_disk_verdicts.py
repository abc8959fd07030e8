"""The status of a node with several disks, one of them full, names the requests that fail."""

import json
import shutil
from pathlib import Path

from harness import commands, http
from harness.backups import fill
from harness.broker import Chronik
from harness.cluster import ChronikNode, Cluster
from harness.context import equal, eventually
from harness.disks import give, layout, with_tmpfs, write_to_each
from harness.registry import breadth, case
from harness.status import wait_for_status
from harness.topics import placed_topic

STORAGE = {"disk_reserve": "32MiB"}


class SmallDisk(Chronik):
    """A node whose directory `small` is a small disk in a mount namespace of the process."""

    def _command(self):
        return with_tmpfs(self.directory / "small", "size=96m", *super()._command())

    def leave_free(self, mib):
        filler = Path(f"/proc/{self.pid}/root{self.directory}/small/filler")
        with filler.open("ab") as file:
            file.write(bytes(shutil.disk_usage(filler).free - (mib << 20)))


class TwoSmallDisks(SmallDisk):
    def _command(self):
        return with_tmpfs(self.directory / "roomy", "size=192m", *super()._command())


class SmallDiskNode(SmallDisk, ChronikNode):
    pass


class SmallDiskCluster(Cluster):
    node_types = Cluster.node_types | {"chronik": SmallDiskNode}


def verdict(cx):
    return json.loads(commands.run(cx, "cluster", "status", "-o", "json", code=None).out)["verdict"]


@breadth
@case(nodes=3, only_chronik=True)
def idle_followers_without_space_do_not_count_for_the_minimum(cx):
    cluster = cx.use_cluster(SmallDiskCluster("chronik", cx.directory, {}, 3, storage=STORAGE))
    for node in cluster.nodes:
        give(node, "small")
    cluster.start()
    write_to_each(cx, topic := placed_topic(cx, [[3, 1, 2]]), [0], b"a")
    cluster[1].leave_free(4)
    wait_for_status(cx, "DEGRADED", "of node 1 has only")
    cluster[2].leave_free(4)
    wait_for_status(cx, "UNAVAILABLE", f"({topic}-0): too few in-sync replicas have disk space", "full disks of nodes 1, 2")
    assert "data directory" not in commands.run(cx, "cluster", "status", "-o", "json", code=None).out


@breadth
@case(nodes=3, only_chronik=True)
def a_second_full_leader_gives_way(cx):
    cluster = cx.use_cluster(SmallDiskCluster("chronik", cx.directory, {}, 3, storage=STORAGE))
    for node in cluster.nodes:
        give(node, "small")
    cluster.start()
    write_to_each(cx, topic := placed_topic(cx, [[1, 2, 3]]), [0], b"a")
    for full in 2, 1:
        cluster[full].leave_free(24)
        wait_for_status(cx, f"of node {full} has only")
    equal(http.scrape(cluster[1])("chronik_disk_full_eta_seconds"), 0)
    eventually(lambda: verdict(cx) == "DEGRADED", "node 3 leads")
    write_to_each(cx, topic, [0], b"b")


@breadth
@case(fresh=True, only_chronik=True)
def a_full_wal_dir_stops_new_topics_and_no_partition_of_another_disk(cx):
    directory = cx.directory / "node"
    node = cx.end_with_case(SmallDisk(directory, storage=STORAGE | {"wal_dir": str(directory / "small/wal")}))
    give(node, "second")
    cx.use(node.start())
    topic = cx.topic()
    node.leave_free(30)
    wait_for_status(cx, "`wal_dir` of node 1 has only")
    equal(verdict(cx), "DEGRADED")
    cx.topic()
    node.leave_free(2)
    wait_for_status(cx, "UNAVAILABLE", "accepts no records; no topic can be created")

    def refusal():
        return commands.run(cx, "topic", "create", cx.name(), "--timeout", "2s", code=None).error

    eventually(lambda: "disk_reserve" in refusal(), "a new topic is refused")
    write_to_each(cx, topic, [0], b"a")


@case(fresh=True, only_chronik=True)
def a_disk_is_emptied_beside_a_full_target(cx):
    node = cx.end_with_case(TwoSmallDisks(cx.directory / "node", storage=STORAGE))
    source, small, roomy = give(node, "source", "small", "roomy")
    cx.use(node.start())

    def create_in(directory, partitions):
        others = ",".join(str(other) for other in (source, small, roomy) if other != directory)
        commands.run(cx, "setting", "set", "--broker", 1, f"cordoned.log.dirs={others}")
        write_to_each(cx, topic := cx.topic(partitions=partitions), [0], b"a")
        return topic

    topic = create_in(source, 1)
    # The free space for each replica is then lower than on the full disk.
    create_in(roomy, 20)
    commands.run(cx, "setting", "unset", "--broker", 1, "cordoned.log.dirs")
    node.leave_free(24)
    wait_for_status(cx, "of node 1 has only")
    # The metadata stay on its disk.
    assert "has no replicas" in commands.run(cx, "cluster", "empty-disk", "--node", 1, source, code=8).out
    equal(layout(node, topic)["roomy"], [0])


@breadth
@case(nodes=3, only_chronik=True)
def a_removal_counts_no_cordoned_disk(cx):
    cluster = cx.use_cluster(SmallDiskCluster("chronik", cx.directory, {}, 3, storage=STORAGE))
    for node in cluster.nodes:
        give(node, "small", "data")
    cluster.start()
    fill(cx, placed_topic(cx, [[3]]), 8)
    for number in 1, 2:
        commands.run(cx, "setting", "set", "--broker", number, f"cordoned.log.dirs={cluster[number].data_dir}")
        cluster[number].leave_free(42)
    removal = ("cluster", "remove-node", 3, "--fewer-copies", "--dry-run")
    eventually(lambda: "space" in commands.run(cx, *removal, code=None).error, "the removal is refused")
