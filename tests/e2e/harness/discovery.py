"""Nodes that all start with one file from `docs/operate/discovery.md`."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from harness import machines
from harness.context import equal, eventually
from harness.process import Process

PAGE = Path(__file__).resolve().parents[3] / "docs/operate/discovery.md"
HEALTHY = 0
SET_HOST_NAME = "import os, socket, sys; socket.sethostname(sys.argv[1]); os.execv(sys.argv[2], sys.argv[2:])"


def block_of_the_page(heading, language="toml"):
    """Returns the first block of this language below a heading."""
    return PAGE.read_text().split(f"\n## {heading}\n")[1].split(f"```{language}\n")[1].split("```")[0]


class Nodes:
    """Nodes by the numbers of their machines, from 1. The IDs that they get may differ."""

    def __init__(self, cx, text):
        self.cx, self.directory, self.running = cx, cx.directory, {}
        self.file = cx.directory / "chronik.toml"
        self.file.write_text(text)
        self.log_starts, self.options = {}, []

    @property
    def bootstrap(self):
        return ",".join(f"{self.host(number)}:9092" for number, node in self.running.items() if node.running())

    def start(self, *numbers, file=None, **variables):
        for number in numbers:
            self.log_starts[number] = self.log_path(number).stat().st_size if self.log_path(number).exists() else 0
            command = [os.environ["E2E_SERVER"], "start", "--config", file or self.file, "--data-dir", self.data(number)]
            self.running[number] = self.launch(number, command, variables)

    def kill(self, *numbers):
        for number in numbers or self.running:
            self.running[number].kill()

    def wipe(self, *numbers):
        self.kill(*numbers)
        for number in numbers:
            shutil.rmtree(self.data(number))

    def data(self, number):
        return self.directory / f"data-{number}"

    def identity(self, number):
        lines = (self.data(number) / "node.properties").read_text().splitlines()
        return dict(line.split("=", 1) for line in lines)

    def log(self, number):
        """Returns the log of the node's present run."""
        return self.log_path(number).read_bytes()[self.log_starts[number] :].decode()

    def wait_for_line(self, number, *texts):
        """Waits for a line with all these texts, and returns it."""

        def line():
            return next((line for line in self.log(number).splitlines() if all(text in line for text in texts)), None)

        return eventually(line, lambda: f"machine {number} logs {texts}:\n{self.log(number)}", timeout_s=60)

    def command(self, *arguments, stdin=""):
        command = [os.environ["E2E_SERVER"], *map(str, arguments), *(self.options or ["-b", self.bootstrap])]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, input=stdin, check=False)

    def wait_until_healthy(self, count):
        """Waits for a healthy cluster of so many nodes. Returns their Kafka hosts by ID."""
        seen = []

        def hosts():
            assert self.bootstrap, f"no node runs\n{logs()}"
            done = self.command("cluster", "status", "-o", "json")
            seen[:] = [done.stdout, done.stderr]
            nodes = json.loads(done.stdout)["nodes"] if done.returncode == HEALTHY else []
            is_whole = len(nodes) == count and all(node["state"] == "up" for node in nodes)
            return is_whole and {node["id"]: node["kafka"].rpartition(":")[0] for node in nodes}

        def logs():
            return "\n".join([*seen, *(f"machine {number}:\n{self.log(number)[-1500:]}" for number in self.running)])

        return eventually(hosts, lambda: f"{count} nodes are healthy\n{logs()}", timeout_s=90)

    def assert_empty(self, *numbers):
        for number in numbers:
            self.wait_for_line(number, "looking for the cluster")
            assert self.running[number].running(), self.log(number)
            identity = self.identity(number)
            equal((identity["cluster.id"], identity["node.id"]), ("", "-1"), f"the directory of machine {number}")


class OnMachines(Nodes):
    """Each node has a network namespace, and no settings of its own except its host name."""

    def __init__(self, cx, text, names):
        super().__init__(cx, text)
        self.names, self.machines = names, machines.Machines(cx.directory, names, bootstrap=None)
        cx.use_cluster(self)

    def host(self, number):
        return self.names[number - 1]

    def log_path(self, number):
        return self.directory / f"{self.host(number)}.log"

    def launch(self, number, command, variables):
        name = self.host(number)
        named = ["unshare", "--uts", sys.executable, "-c", SET_HOST_NAME, name.partition(".")[0]]
        self.machines.switch_on(name, [*named, *command], variables)
        return self.machines.running[name]


class OnLoopback(Nodes):
    """All nodes share a network namespace that has only loopback, each at an address of its own. `hosts` is /etc/hosts."""

    def __init__(self, cx, text, hosts=""):
        super().__init__(cx, text)
        self.network = "127.0.1"
        machines.leave()
        machines.run("ip", "link", "set", "lo", "up")
        for name, content in {"hosts": f"127.0.0.1 localhost\n{hosts}", "resolv.conf": "nameserver 127.0.0.1\n"}.items():
            (cx.directory / name).write_text(content)
            machines.run("mount", "--bind", cx.directory / name, f"/etc/{name}")
        cx.use_cluster(self)

    def host(self, number):
        return f"{self.network}.{number}"

    def log_path(self, number):
        return self.directory / f"node-{number}.log"

    def launch(self, number, command, variables):
        ports = {"KAFKA": 9092, "WAL": 9291, "RAFT": 5001}
        own = {f"CHRONIK_NODE__ADDRESSES__{name}": f"{self.host(number)}:{port}" for name, port in ports.items()}
        node = Process()
        with open(self.log_path(number), "ab") as log:
            node.process = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL, env=own | variables)
        return node
