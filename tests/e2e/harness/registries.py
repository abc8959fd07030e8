"""Real Consul and etcd servers. They listen on loopback, in a network namespace that has nothing else."""

import os
import shutil
import subprocess
from pathlib import Path

from harness.context import eventually
from harness.process import Process
from harness.registry import Skipped

CONSUL_CONFIG = """
disable_update_check = true
disable_anonymous_signature = true
connect { enabled = false }
ports { dns = -1, grpc = -1 }
"""


def program(name):
    if "E2E_REGISTRIES" not in os.environ:
        raise Skipped("Consul and etcd: install micromamba, or set E2E_REGISTRIES to a directory with their programs")
    return Path(os.environ["E2E_REGISTRIES"]) / name


class Registry(Process):
    """A server that starts without data each time. `variables` are for its command-line client."""

    def __init__(self, directory, *options):
        interfaces = subprocess.run(["ip", "-o", "link"], capture_output=True, text=True, check=True).stdout
        assert interfaces.count(",UP") == 1, f"only loopback may be up:\n{interfaces}"
        self.directory, self.options, self.variables = Path(directory), options, {}

    def start(self):
        shutil.rmtree(self.directory / "registry", ignore_errors=True)
        with open(self.directory / "registry.log", "ab") as log:
            command = [*self.command(), *self.options]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self._environment())
        eventually(lambda: self.attempt(*self.probe).returncode == 0, "the registry serves", timeout_s=60)
        return self

    def run(self, name, *arguments):
        """Runs a command of the registry's client, and returns its output."""
        done = self.attempt(name, *arguments)
        assert done.returncode == 0, f"{name} {arguments}: {done.stderr}"
        return done.stdout

    def attempt(self, name, *arguments):
        command = [program(name), *map(str, arguments)]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, env=self._environment() | self.variables, check=False)

    def _environment(self):
        return {"HOME": str(self.directory), "CHECKPOINT_DISABLE": "1"}


class Consul(Registry):
    probe = ("consul", "kv", "put", "probe", "1")
    claim = ("consul", "kv", "get", "chronik/founders")

    def command(self):
        return [program("consul"), "agent", "-dev", "-bind=127.0.0.1", "-client=127.0.0.1", f"-hcl={CONSUL_CONFIG}"]


class Etcd(Registry):
    probe = ("etcdctl", "put", "probe", "1")
    claim = ("etcdctl", "get", "--print-value-only", "/chronik/prod/founders")
    url = "http://127.0.0.1:2379"

    def command(self):
        urls = [f"--listen-client-urls={self.url}", f"--advertise-client-urls={self.url}"]
        return [program("etcd"), f"--data-dir={self.directory}/registry", "--listen-peer-urls=http://127.0.0.1:2380", *urls]
