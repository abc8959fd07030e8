"""This version and a released one in one cluster, under a load that has many partitions in each request."""

import os
import re

from harness import checker, disk, released
from harness.context import equal, eventually
from harness.flow import IDEMPOTENT, Flow, order, read_all, verdict
from harness.levels import LEVEL, set_level, wait_for_level
from harness.members import ElasticCluster
from harness.registry import breadth, case

PARTITIONS = 12
# A node logs these for a frame that it cannot read, and for an ack that does not fit its session.
PROTOCOL_ERRORS = re.compile(
    r".*(unknown frame type|checksum of a frame|frame of type|counts the entries|unexpected message|confirmed records that were not).*"
)


@case(nodes=3, only_chronik=True, timeout_s=600)
def version_0_14_replicates_with_this_one_across_the_levels(cx):
    upgrade_and_go_back(cx, released.V0_14, old_level=12)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=600)
def version_0_13_replicates_with_this_one_across_the_levels(cx):
    upgrade_and_go_back(cx, released.V0_13, old_level=11)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=600)
def version_0_20_replicates_with_this_one_across_the_levels(cx):
    upgrade_and_go_back(cx, released.V0_20, old_level=13, old_lanes=1)


def upgrade_and_go_back(cx, commit, old_level, old_lanes=2):
    cluster, old, new = ElasticCluster(cx), released.program(commit), os.environ["E2E_SERVER"]
    for node in cluster.nodes:
        node.binary = old
        node.tables["limits"] = {"threads": 4}
    cluster.start()
    flow = Flow(cx, cx.topic(PARTITIONS), PARTITIONS, per_second=200, **IDEMPOTENT).start()

    def replicates(when):
        """Every node leads and follows, so each version replicates to the other."""
        cluster.wait_in_sync(flow.topic)
        eventually(lambda: elect_preferred(cluster, flow.topic) == {1, 2, 3}, f"{when} all nodes lead")
        flow.progress(10, f"{when} records are acknowledged")
        equal([found[0] for node in cluster.nodes for found in PROTOCOL_ERRORS.finditer(node.log_tail(10_000))], [], f"{when}, errors")

    def install(program):
        for node in cluster.nodes:
            equal(node.stop(), 0, f"node {node.node_id} stopped")
            node.binary = program
            node.start()
            replicates(f"after the restart of node {node.node_id}")

    def change_level(level, lanes):
        eventually(lambda: set_level(cluster[1], level) is None, f"the level becomes {level}")
        for node in cluster.nodes:
            wait_for_level(node, level)
        eventually(lambda: re.findall(r"lanes=(\d+)", cluster[1].log_tail(10_000))[-2:] == [str(lanes)] * 2, f"{lanes} lanes")
        replicates(f"at level {level}")

    install(new)
    change_level(LEVEL, lanes=1)
    cluster[2].kill()
    cluster[2].start()
    replicates("after a crash")
    change_level(old_level, old_lanes)
    install(old)
    sent, stored = flow.finish(), read_all(cx, flow.topic, PARTITIONS)
    verdict(checker.check(flow.acked, stored, sent=sent) + order(stored))
    equal((len(flow.acked), len(stored)), (len(sent), len(sent)), "records")
    verdict(disk.stopped(cx, flow.topic, PARTITIONS))


def elect_preferred(cluster, topic):
    """Returns the nodes that lead a partition after the election."""
    cluster.command("elect", "--preferred", "--all", code=None)
    return {cluster.leader(topic, partition).node_id for partition in range(PARTITIONS)}
