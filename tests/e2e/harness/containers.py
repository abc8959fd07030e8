"""Containers without an engine: what compose files and manifests for Kubernetes would start, as processes that see a file system and a
network of their own."""

import json
import os
import re
import shlex
import socket
import subprocess
import threading
import time
from dataclasses import dataclass, field
from pathlib import Path

from harness.machines import Machines

ROOT = Path(__file__).resolve().parents[3]
# Where the server is found, and then as Docker has it.
PATH = "/opt:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# The root directory of a container: the system's programs, the server, its volume, its files, and nothing else of this machine.
ENTER = """
root="$0/root"; server="$1"; volume="$2"; mode="$3"; shift 3
mkdir -p "$root"
mount -t tmpfs tmpfs "$root"
for directory in usr proc dev; do mkdir "$root/$directory"; mount --rbind "/$directory" "$root/$directory"; done
for directory in bin lib lib64 sbin; do [ ! -L "/$directory" ] || cp -P "/$directory" "$root/"; done
mkdir -p "$root/etc" "$root/opt" "$root/tmp" "$root$volume"
mount --bind "$0/etc" "$root/etc"
cp /etc/resolv.conf /etc/nsswitch.conf "$root/etc/"
touch "$root/opt/chronik-server"
mount --bind "$server" "$root/opt/chronik-server"
mount --bind "$0/volume" "$root$volume"
[ "$mode" = writable ] || mount -o remount,bind,ro "$root"
exec chroot "$root" "$@"
"""


def documents(text):
    """The documents of a YAML file. Other cases can run without its library."""
    import yaml

    return [document for document in yaml.safe_load_all(text) if document]


@dataclass
class Container:
    """What an engine is told: a command, its environment, files by path, and where the volume is."""

    command: list
    environment: dict
    volume: str
    files: dict = field(default_factory=dict)
    read_only: bool = False


class Containers(Machines):
    """Containers on one network."""

    def know(self, addresses):
        """Gives this process further names for them."""
        with open(self.etc / "hosts", "a") as hosts:
            hosts.writelines(f"{address} {name}\n" for name, address in addresses.items())

    def start(self, name, container, hosts=""):
        """Runs the container as the machine `name`. Other containers are known to it by `hosts`, lines of /etc/hosts, and by DNS."""
        directory = self.directory / name
        for path in ("etc", "volume"):
            (directory / path).mkdir(parents=True, exist_ok=True)
        self.write_files(name, {"/etc/hosts": f"127.0.0.1 localhost\n{hosts}", **container.files})
        # The interface of an earlier run stays while its connections close.
        port = f"port-{self.addresses[name].rpartition('.')[2]}"
        subprocess.run(["ip", "link", "delete", port], check=False, capture_output=True)
        mode = "read-only" if container.read_only else "writable"
        enter = ["sh", "-ec", ENTER, directory, os.environ["E2E_SERVER"], container.volume, mode, *container.command]
        self.switch_on(name, enter, {**container.environment, "PATH": PATH})

    def write_files(self, name, files):
        """Replaces files of a container atomically, also while it runs."""
        for path, text in files.items():
            assert path.startswith("/etc/"), f"{path}: configuration lies in /etc"
            target = self.directory / name / path.removeprefix("/")
            target.parent.mkdir(parents=True, exist_ok=True)
            target.with_suffix(".new").write_text(text)
            target.with_suffix(".new").replace(target)


class Image:
    """The image that the Dockerfile builds, as far as it decides what runs."""

    def __init__(self):
        text = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2]
        lines = dict(re.findall(r"^(ENTRYPOINT|CMD|ENV|VOLUME) (.+)$", text, re.MULTILINE))
        self.entrypoint = json.loads(lines["ENTRYPOINT"])
        self.command = json.loads(lines["CMD"])
        self.environment = dict(word.split("=", 1) for word in shlex.split(lines["ENV"]))
        self.volume = lines["VOLUME"]


class PublishedPort:
    """A port of this machine that leads to one of a container, as `ports` of a compose file asks for."""

    def __init__(self, port, target, delay_s=0):
        self.target, self.delay_s = target, delay_s
        self.listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            client, _ = self.listener.accept()
            try:
                server = socket.create_connection(self.target)
            except OSError:
                client.close()
                continue
            for source, sink in ((client, server), (server, client)):
                threading.Thread(target=forward, args=(source, sink, self.delay_s), daemon=True).start()


def forward(source, sink, delay_s=0):
    """Copies bytes until either side closes the connection, then closes both."""
    try:
        while data := source.recv(1 << 16):
            if delay_s:
                time.sleep(delay_s)
            sink.sendall(data)
    except OSError:
        pass
    for end in (source, sink):
        try:
            end.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
