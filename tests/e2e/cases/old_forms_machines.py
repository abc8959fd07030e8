"""Clusters that are started with the fewest settings, on machines that all have the usual ports."""

import json
import os

from harness import commands
from harness.context import equal, eventually
from harness.machines import Machines
from harness.registry import case

NAMES = ["node1", "node2", "node3", "node4"]
FOUNDERS = (1, 2, 3)
PEERS = {"CHRONIK_CLUSTER_PEERS": "node1:9092,node2:9092,node3:9092"}
CONFIGURATION = 3


def network(cx):
    return cx.use_cluster(Machines(cx.directory, NAMES, bootstrap="node1:9092"))


def start(machines, number, arguments=("start",), **variables):
    machines.switch_on(f"node{number}", [os.environ["E2E_SERVER"], *arguments, "-d", f"data-{number}"], variables)
    return machines.running[f"node{number}"]


def healthy(cx, count):
    def status():
        ended = commands.run(cx, "cluster", "status", "-o", "json", code=None)
        found = ended.code == 0 and json.loads(ended.out)
        return found and [node["state"] for node in found["nodes"]] == ["up"] * count and found

    return eventually(status, f"the cluster is healthy with {count} nodes", timeout_s=90)


def wait_for_line(machine, text):
    eventually(lambda: text in machine.log_path.read_text(), f"{machine.log_path.name} has: {text}", timeout_s=60)


@case(nodes=3, only_chronik=True, timeout_s=200)
def raft_cluster_finds_the_address_of_each_machine(cx):
    machines = network(cx)
    for number in FOUNDERS:
        others = ",".join(f"{other}@node{other}:5001" for other in FOUNDERS if other != number)
        start(machines, number, ["--node-id", str(number), "raft-cluster", "--raft-addr", "0.0.0.0:5001", "--peers", others, "--bootstrap"])
    equal([node["kafka"] for node in healthy(cx, 3)["nodes"]], [f"{machines.addresses[name]}:9092" for name in NAMES[:3]])
    equal((cx.directory / "data-2/advertised-host").read_text().strip(), machines.addresses["node2"])
    commands.run(cx, "produce", "orders", stdin="one\n", bootstrap="PLAINTEXT://node2:9092")
    equal(commands.run(cx, "consume", "orders", "--exit").out, "one\n")


@case(nodes=3, only_chronik=True, timeout_s=300)
def an_added_node_starts_with_the_unchanged_peers(cx):
    machines = network(cx)
    for number in FOUNDERS:
        start(machines, number, **PEERS)
    healthy(cx, 3)
    early = start(machines, 4, CHRONIK_NODE_ID="4", **PEERS)
    equal(early.process.wait(60), CONFIGURATION)
    wait_for_line(early, "the cluster has no node 4")
    assert not (cx.directory / "data-4").exists()
    commands.run(cx, "cluster", "add-node", 4, "--kafka", "node4:9094", "--wal", "node4:9294", "--raft", "node4:5004", "--no-wait")
    start(machines, 4, CHRONIK_NODE_ID="4", **PEERS)
    equal(healthy(cx, 4)["nodes"][3]["kafka"], "node4:9094")

    machines.kill()
    # Without a peer to ask, and without its ID.
    wait_for_line(start(machines, 4, **PEERS), "this is node 4")
    for number in FOUNDERS:
        start(machines, number, **PEERS)
    healthy(cx, 4)


@case(nodes=3, only_chronik=True, timeout_s=300)
def an_added_node_creates_no_cluster(cx):
    """It knows its addresses but has not joined, and empty founders list it."""
    machines = network(cx)
    four = ",".join(f"node{number}:9092:9291:5001" for number in FOUNDERS) + ",node4:9094:9294:5004"
    wait_for_line(start(machines, 4, CHRONIK_CLUSTER_PEERS=four), "waiting for nodes")
    machines.kill()
    (cx.directory / "data-4/added-addresses").write_text("node4:9094\nnode4:9294\nnode4:5004\n")
    added = start(machines, 4, **PEERS)
    founders = [start(machines, number, CHRONIK_CLUSTER_PEERS=four) for number in FOUNDERS]
    wait_for_line(added, "an added node creates none")
    assert not any("cluster created" in machine.log_path.read_text() for machine in [added, *founders])


@case(nodes=3, only_chronik=True)
def a_waiting_node_names_a_port_of_another_service(cx):
    """The ports are unusual, so that only a connection can tell."""
    machines = network(cx)
    wait_for_line(start(machines, 1, CHRONIK_BIND="0.0.0.0:7000", CHRONIK_NODE__ADDRESSES__HTTP="0.0.0.0:7001"), "\n  kafka ")
    joining = start(machines, 2, CHRONIK_CLUSTER_DISCOVERY_MODE="join", CHRONIK_CLUSTER__DISCOVERY__JOIN="node1:6999,node1:7000,node1:7001")
    listing = start(machines, 3, CHRONIK_CLUSTER_PEERS="node1:1:2:7000,node3:9092:9291:5001")
    for machine, port in (joining, 7000), (joining, 7001), (listing, 7000):
        wait_for_line(machine, f"node1:{port} accepts connections, but does not answer as a `raft` port")
    assert "node1:6999 accepts" not in joining.log_path.read_text()
