"""Machines on one network, each with addresses, ports and names of its own: network namespaces, joined by a bridge. The process that
makes them becomes one of them, where the clients are."""

import ctypes
import os
import subprocess
from pathlib import Path

from harness.context import eventually
from harness.process import Process

CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWNET = 0x00020000, 0x10000000, 0x40000000
NETWORK = "10.77.0"
# Where this process is.
OWN_ADDRESS = f"{NETWORK}.254"
BRIDGE = "bridge"
# What a machine does when it is switched on: its names, its end of the cable, then its one program.
BOOT = """
mount --bind "$0/hosts" /etc/hosts
mount --bind "$0/resolv.conf" /etc/resolv.conf
ip link set lo up
until ip link show cable >/dev/null 2>&1; do sleep 0.02; done
ip address add "$1/24" dev cable
ip link set cable up
shift
exec "$@"
"""


class Machines:
    """A network of machines that know each other by `names`, `host.example.com` and the like. What other names there are says a name server,
    if this process is one."""

    def __init__(self, directory, names, bootstrap):
        self.directory = Path(directory)
        self.bootstrap = bootstrap
        self.running = {}
        self.addresses = {name: f"{NETWORK}.{number}" for number, name in enumerate(names, 1)}
        self.etc = self.directory / "etc"
        self.etc.mkdir()
        self._write_hosts()
        (self.etc / "resolv.conf").write_text(f"nameserver {OWN_ADDRESS}\n")
        leave()
        for name in ("hosts", "resolv.conf"):
            run("mount", "--bind", self.etc / name, f"/etc/{name}")
        run("ip", "link", "set", "lo", "up")
        # Without an address of its own, a bridge changes it as machines come and go.
        run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "type", "bridge")
        run("ip", "address", "add", f"{OWN_ADDRESS}/24", "dev", BRIDGE)
        run("ip", "link", "set", BRIDGE, "up")

    def _write_hosts(self):
        lines = [f"{address} {name}\n" for name, address in self.addresses.items()]
        # In place: what is mounted is the file, not its name.
        (self.etc / "hosts").write_text("127.0.0.1 localhost\n" + "".join(lines))

    def move(self, name, number):
        """A machine that is off has another address when it is switched on."""
        self.addresses[name] = f"{NETWORK}.{number}"
        self._write_hosts()

    def switch_on(self, name, command, variables):
        """The machine runs `command`."""
        self.running[name] = Machine(self, name, command, variables)

    def pull_the_plug(self, name):
        self.running[name].kill()

    def kill(self):
        for machine in self.running.values():
            machine.kill()


class Machine(Process):
    """A machine is there for as long as its program runs."""

    def __init__(self, machines, name, command, variables):
        self.log_path = machines.directory / f"{name}.log"
        address = machines.addresses[name]
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                ["unshare", "--net", "--mount", "sh", "-ec", BOOT, machines.etc, address, *command],
                stdout=log,
                stderr=log,
                stdin=subprocess.DEVNULL,
                cwd=machines.directory,
                env={"PATH": os.environ["PATH"], **variables},
            )
        pid, port = self.process.pid, f"port-{address.rpartition('.')[2]}"
        eventually(lambda: network_of(pid) != network_of("self"), f"{name} has a network of its own")
        # The system removes the port of the machine's last run in the background.
        subprocess.run(["ip", "link", "delete", port], capture_output=True)
        run("ip", "link", "add", port, "type", "veth", "peer", "name", "cable", "netns", pid)
        run("ip", "link", "set", port, "master", BRIDGE, "up")


def network_of(pid):
    return os.readlink(f"/proc/{pid}/ns/net")


def leave():
    """This process leaves the network and the names of the machine that it was started on, and may do what it wants in its own."""
    user, group = os.geteuid(), os.getegid()
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWUSER | CLONE_NEWNET | CLONE_NEWNS) != 0:
        raise OSError(ctypes.get_errno(), "no namespaces can be had")
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"0 {user} 1")
    Path("/proc/self/gid_map").write_text(f"0 {group} 1")
    run("mount", "--make-rprivate", "/")


def run(*command):
    done = subprocess.run([str(part) for part in command], capture_output=True, text=True)
    assert done.returncode == 0, f"{command} ended with {done.returncode}: {done.stderr}"
