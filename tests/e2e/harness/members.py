"""A cluster whose members change through the commands of `chronik-server cluster`."""

import os
import shutil
import subprocess

from harness import wire
from harness.broker import PATIENCE
from harness.cluster import ChronikNode, Cluster, tolerant
from harness.context import equal, eventually

COMMAND_TIMEOUT_S = 120 * PATIENCE


class ElasticCluster(Cluster):
    """`nodes` holds the present members. `tables` are tables of their files, such as `raft={"voters": 3}`."""

    def __init__(self, cx, size=None, **tables):
        super().__init__("chronik", cx.directory, cx.settings, size or cx.nodes)
        self.directory = cx.directory
        # Every node that was ever made, by its number. A number that is added again gets the same ports.
        self.machines = {node.node_id: node for node in self.nodes}
        for node in self.nodes:
            node.tables.update(tables)
            node.nodes = list(self.nodes)
        cx.use_cluster(self)

    def __getitem__(self, node_id):
        return self.machines[node_id]

    def kill(self):
        for node in self.machines.values():
            node.kill()

    def machine(self, node_id):
        """Returns the node of that number, with a directory and ports. The cluster is not told."""
        if node_id not in self.machines:
            self.machines[node_id] = ChronikNode(self.directory / f"node-{node_id}", self.nodes[0].settings, node_id)
        return self.machines[node_id]

    def command(self, *arguments, of=None, code=0):
        """Runs `chronik-server cluster …` against the node `of` or all running ones. `code=None` accepts any exit code."""
        bootstrap = ",".join(node.bootstrap for node in ([of] if of else self.running()))
        line = [os.environ["E2E_SERVER"], "cluster", *map(str, arguments), "-b", bootstrap]
        done = subprocess.run(line, check=False, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=COMMAND_TIMEOUT_S)
        assert code in (None, done.returncode), f"{arguments} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done

    def reserve(self, node_id, *flags):
        """Runs add-node and saves the printed file. Returns the node, with an empty directory and not started."""
        node = self.machine(node_id)
        printed = self.command("add-node", node_id, *addresses(node), *flags, "--print-config").stdout
        # Several nodes share this machine, so they cannot all have the default HTTP port.
        http = f'[node.addresses]\nhttp = "127.0.0.1:{node.http_port}"'
        lines = [line for line in printed.splitlines() if not line.startswith("http")]
        assert "[node.addresses]" in lines, printed
        text = "\n".join(http if line == "[node.addresses]" else line for line in lines)
        (node.directory / "chronik.toml").write_text(text.replace("0.0.0.0", "127.0.0.1") + "\n")
        wipe(node)
        return node

    def add(self, node_id, *flags, wait=True):
        """Adds a node and starts it. With `wait`, returns when it has its share."""
        node = self.reserve(node_id, *flags)
        node.launch()
        node.wait_until_ready()
        self.nodes.append(node)
        if wait:
            self.command("add-node", node_id, *addresses(node))
        return node

    def remove(self, node, *flags, of=None):
        """Removes a running node, which then stops by itself."""
        self.command("remove-node", node.node_id, "--yes", *flags, of=of)
        equal(node.wait_until_stopped(), 0, f"the exit code of the removed node:\n{node.log_tail()}")
        assert "was removed from the cluster" in node.log_tail(), node.log_tail()
        self.nodes.remove(node)

    def remove_dead(self, node, *flags):
        self.when_dead("remove-node", node.node_id, "--force", "--yes", *flags)
        self.nodes.remove(node)

    def replace(self, node, *flags):
        """Starts a killed node with an empty directory, and replaces it."""
        wipe(node)
        node.launch()
        self.when_dead("replace-node", node.node_id, "--yes", *flags, of=self.others(node)[0])

    def when_dead(self, *arguments, of=None, code=0):
        """Repeats a command while the cluster still takes a killed node for running."""

        def answered():
            done = self.command(*arguments, of=of, code=None)
            return "a few seconds ago" not in " ".join(done.stderr.split()) and done

        done = eventually(answered, "the cluster notices that the node is dead")
        equal(done.returncode, code, f"the exit code of {arguments}:\n{done.stdout}{done.stderr}")
        return done

    def assignment(self, topic):
        """Returns the replicas of each partition."""
        return {index: list(partition.replicas) for index, partition in self.partitions(topic).items()}

    def wait_until_even(self, topic, copies=3):
        """Waits until every partition has its copies, in sync, and the members' shares differ by at most one."""

        def is_even():
            assignment = self.assignment(topic).values()
            held = [sum(node.node_id in replicas for replicas in assignment) for node in self.nodes]
            is_whole = {len(replicas) for replicas in assignment} == {copies} and sum(held) == copies * len(assignment)
            return is_whole and max(held) - min(held) <= 1

        eventually(tolerant(is_even), f"{topic} is spread evenly; at first {self.assignment(topic)}", timeout_s=60)
        self.wait_in_sync(topic)

    def wait_for_voters(self, voters, observers=()):
        """Waits until DescribeQuorum lists exactly these node numbers."""
        wanted = sorted(voters), sorted(observers)
        agrees = tolerant(lambda: wire.quorum(self.running()[0].port) == wanted)
        eventually(agrees, f"the voters and observers are {wanted}", timeout_s=60)


def addresses(node):
    """Returns the flags of add-node for a node."""
    return ["--kafka", node.bootstrap, "--wal", f"127.0.0.1:{node.wal_port}", "--raft", f"127.0.0.1:{node.raft_port}"]


def wipe(node):
    shutil.rmtree(node.data_dir, ignore_errors=True)
