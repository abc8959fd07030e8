"""Older flags and arguments with running nodes."""

import tomllib

from harness import commands, machines, wire
from harness.cluster import ChronikNode, tolerant
from harness.context import equal, eventually
from harness.records import consume, produce_all
from harness.registry import case


class FlagsNode(ChronikNode):
    """A node of `raft-cluster` with the fewest flags. All nodes have the same working directory."""

    def _command(self):
        others = ",".join(f"{node.node_id}@localhost:{node.raft_port}" for node in self.nodes if node is not self)
        return [
            *("env", "--chdir", self.directory.parent, self.binary),
            *("--kafka-port", str(self.port), "--node-id", str(self.node_id)),
            *("raft-cluster", "--raft-addr", f"0.0.0.0:{self.raft_port}", "--peers", others),
        ]


@case(nodes=3, only_chronik=True, timeout_s=200)
def three_nodes_on_one_host_need_only_four_flags(cx):
    # The nodes use default ports, so the case needs a network of its own.
    machines.leave()
    machines.run("ip", "link", "set", "lo", "up")
    cluster = cx.new_cluster()
    cluster.nodes = [FlagsNode(cx.directory / f"flags-{node.node_id}", {}, node.node_id) for node in cluster.nodes]
    for node in cluster.nodes:
        node.nodes = cluster.nodes
    cluster.start()
    without_default = [node for node in cluster.nodes if "port 9291 is in use" in node.log_path.read_text()]
    assert len(without_default) >= 2, "only one node can have the default port"
    topic = cx.topic(partitions=3)
    cluster.wait_in_sync(topic)
    produce_all(cx.producer(), topic, [(None, b"%d" % n) for n in range(30)])

    # Port 9291 passes to another node, and the metadata has the old ports until the nodes have registered.
    cluster.stop()
    without_default[0].launch()
    eventually(tolerant(lambda: wire.Connection(9291)), "the node has the default port")
    for node in cluster.others(without_default[0]):
        node.launch()
    cluster.wait_for_nodes()
    produce_all(cx.producer(), topic, [(None, b"%d" % n) for n in range(30, 60)])
    cluster.wait_in_sync(topic)
    equal(sorted(int(message.value()) for message in consume(cx.consumer(), topic, 60)), list(range(60)))
    add_node_in_one_argument(cx)


def add_node_in_one_argument(cx):
    added = commands.run(cx, "cluster", "add-node", "4", "127.0.0.4:9092:9292:5004", "--print-config")
    flags = "--kafka 127.0.0.4:9092 --wal 127.0.0.4:9292 --raft 127.0.0.4:5004"
    assert f"cluster add-node 4 {flags}" in added.error, added.error
    node = next(peer for peer in tomllib.loads(added.out)["peers"] if peer["id"] == 4)
    equal(node, {"id": 4, "kafka": "127.0.0.4:9092", "wal": "127.0.0.4:9292", "raft": "127.0.0.4:5004"})
