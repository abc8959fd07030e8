"""`cluster status`, /clusterz and the metrics while the members of a cluster change."""

import json
import os

from harness import commands, http
from harness.context import equal, eventually
from harness.members import ElasticCluster
from harness.records import produce_all
from harness.registry import case

VOTER = "up", "member", "voter"
OBSERVER = "up", "member", "observer"


@case(nodes=3, only_chronik=True, timeout_s=300)
def status_clusterz_and_metrics_follow_the_members(cx):
    cluster = ElasticCluster(cx, raft={"voters": 3}).start()
    topic = cx.topic(partitions=4)
    produce_all(cx.producer(), topic, [(b"%d" % n, os.urandom(50_000)) for n in range(200)])
    founders = {1: VOTER, 2: VOTER, 3: VOTER}

    # The throttle keeps the moves under way until it is raised.
    fourth = cluster.reserve(4, "--throttle", "1KiB")
    found = agreed(cx, "HEALTHY", founders | {4: ("absent", "joining", "none")})
    assert {"NODE_ABSENT", "PEERS_DIFFER"} <= problems(found).keys(), found
    assert "joining" in cluster.command("status").stdout

    fourth.launch()
    fourth.wait_until_ready()
    cluster.nodes.append(fourth)
    eventually(lambda: 1_000_000 < total(cluster, "chronik_move_bytes_remaining") < 10_000_000, "bytes remain")
    found = agreed(cx, "HEALTHY", founders | {4: OBSERVER})
    assert found["moving_partitions"] > 0 and total(cluster, "chronik_cluster_moving_partitions") > 0, found
    table = cluster.command("status").stdout
    assert "observer" in table and "follower" not in table and "moving to node 4" in table, table
    cluster.command("rebalance", "--throttle", "1GiB")
    eventually(lambda: total(cluster, "chronik_move_bytes_remaining") == 0, "no bytes remain")

    # The file of node 1 keeps listing node 3.
    cluster[3].kill()
    found = eventually(lambda: problems(status(cx)).get("NODE_DOWN", "").partition("replace-node 3")[2], "advice")
    assert "remove-node 3 --force" in found, found
    cluster.remove_dead(cluster[3])
    found = agreed(cx, "HEALTHY", {1: VOTER, 2: VOTER, 4: VOTER})
    equal((found["not_reached"], "PEERS_DIFFER" in problems(found)), ([], True), "the removed node")

    # Its number is used again, at other addresses.
    del cluster.machines[3]
    observer = cluster.add(3)
    agreed(cx, "HEALTHY", {1: VOTER, 2: VOTER, 3: OBSERVER, 4: VOTER})

    cluster[2].kill()
    cluster[4].kill()
    fix = "start nodes 2, 4; 2 of 3 voters must be up"
    eventually(lambda: fix in problems(clusterz(cluster[1])).get("NO_METADATA_LEADER", ""), f"/clusterz says: {fix}")
    eventually(lambda: fix in problems(status(cx)).get("NO_METADATA_LEADER", ""), f"the status says: {fix}")
    equal(members(clusterz(cluster[1]))[3], OBSERVER, "the observer, which is silent in elections")
    eventually(lambda: "NO_METADATA_LEADER" in problems(clusterz(observer)), "the observer misses the leader")


def agreed(cx, verdict, wanted):
    """Waits until all sources report this verdict, and each node's state, stage and role. Returns the status."""

    def fits(document):
        return (document["verdict"], members(document)) == (verdict, wanted) and document

    def is_counted(node):
        scrape = http.scrape(node)
        names = "chronik_cluster_nodes", "chronik_cluster_members", "chronik_raft_nodes"
        return all(
            count == column.count(value)
            for name, column in zip(names, zip(*wanted.values(), strict=True), strict=True)
            for ((_, value),), count in scrape.all(name).items()
        ) and all(map(scrape.all, names))

    nodes = cx.cluster.running()
    eventually(lambda: all(fits(clusterz(node)) for node in nodes), f"/clusterz is {verdict} with {wanted}")
    eventually(lambda: all(map(is_counted, nodes)), f"the metrics count {wanted}")
    return eventually(lambda: fits(status(cx)), f"the status is {verdict} with {wanted}")


def status(cx):
    file = cx.cluster[1].directory / "chronik.toml"
    return json.loads(commands.run(cx, "cluster", "status", "-c", file, "-o", "json", bootstrap=False, code=None).out)


def clusterz(node):
    return http.document(node, "/clusterz")[1]


def members(document):
    return {node["id"]: (node["state"], node["stage"], node["raft_role"]) for node in document["nodes"]}


def problems(document):
    """Returns the fixes by the codes of their problems."""
    return {problem["code"]: problem["fix"] for problem in document["problems"]}


def total(cluster, metric):
    return sum(http.scrape(node)(metric) for node in cluster.running())
