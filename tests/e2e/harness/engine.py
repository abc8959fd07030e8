"""Runs the image as a container engine would, in namespaces: this machine's programs stand for the base image, and the image's own
install script adds the rest. All processes have one user, so the permissions of files are not tested."""

import contextlib
import os
import signal
import subprocess
import tempfile
from pathlib import Path

from harness.containers import ROOT, Image, PublishedPort
from harness.context import eventually
from harness.machines import Machines, run

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Arguments: the root, the server, the image's scripts, the host name, pairs of source and target of mounts, `--`, the command.
ENTER = """
root=$0; hostname "$3"
mount -t tmpfs -o mode=755 tmpfs "$root"
cd "$root"
mkdir -p system/usr usr/bin usr/sbin proc dev etc tmp/image
mount --rbind /usr system/usr; mount -o remount,bind,ro system/usr
mount --rbind /proc proc; mount --rbind /dev dev
programs=(/usr/bin/*)
ln -s "${programs[@]/#//system}" usr/bin
ln -s /system/usr/{lib,lib64,share} usr
ln -s usr/{bin,sbin,lib,lib64} .
cp /etc/{hosts,nsswitch.conf} etc
cp "$2"/* tmp/image
rm -f usr/bin/chronik-server; touch usr/bin/chronik-server; mount --bind "$1" usr/bin/chronik-server
chroot . bash /tmp/image/install.sh 0
shift 3
while [ "$1" != -- ]; do
    if [ -d "$1" ]; then mkdir -p ".$2"; else install -D /dev/null ".$2"; fi
    mount --bind "$1" ".$2"; shift 2
done
exec chroot . unshare --pid --fork --kill-child "$@"
"""


class Engine(Machines):
    """Containers of the image on one network. The host does not know their names."""

    def __init__(self, directory, names, aliases=None):
        super().__init__(directory, names, bootstrap=None)
        self.image, self.environments, self.published = Image(), {}, {}
        run("umount", "/etc/hosts")
        with open(self.etc / "hosts", "a") as hosts:
            hosts.writelines(f"{self.addresses[name]} {alias}\n" for alias, name in (aliases or {}).items())

    def run(self, name, environment=None, command=None, entrypoint=None, volumes=None, ports=None):
        """`docker run`. `volumes` has the source of each path, and `ports` the container's port of each port of the host."""
        # An entry point of its own also removes the image's command.
        words = self.image.entrypoint + (command or self.image.command) if entrypoint is None else entrypoint + (command or [])
        scratch = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=self.directory))
        (scratch / "root").mkdir()
        mounts = []
        for path, source in {self.image.volume: scratch / "anonymous", **(volumes or {})}.items():
            if not source.exists():
                source.mkdir(parents=True)
            mounts += [source, path]
        self.environments[name] = {**self.image.environment, "PATH": PATH, "HOSTNAME": name, **(environment or {})}
        parts = [scratch / "root", os.path.realpath(os.environ["E2E_SERVER"]), ROOT / "packaging/image", name]
        self.switch_on(name, ["unshare", "--uts", "bash", "-ec", ENTER, *parts, *mounts, "--", *words], self.environments[name])
        eventually(lambda: not self.running[name].running() or self._has_entered(name), f"{name} runs")
        for outside, inside in (ports or {}).items():
            if outside not in self.published:
                self.published[outside] = PublishedPort(outside, (self.addresses[name], inside))

    def execute(self, name, *command, stdin=""):
        """`docker exec`. Returns the ended process."""
        assert self.running[name].running(), f"{name} has ended: {self.log(name)}"
        enter = ["nsenter", f"--target={self._pid(name)}", "--mount", "--net", "--uts", "--root", "--wd"]
        return subprocess.run([*enter, *command], env=self.environments[name], input=stdin, capture_output=True, text=True, check=False)

    def shell(self, name, script):
        """Runs a script that must succeed in the container. Returns its output."""
        done = self.execute(name, "bash", "-ec", script)
        assert done.returncode == 0, f"{script}: {done.stdout}{done.stderr}"
        return done.stdout

    def copy(self, name, path, text):
        """`docker cp` of a script."""
        draft = self._path(name, f"{path}.new")
        draft.write_text(text)
        draft.chmod(0o755)
        draft.replace(draft.with_suffix(""))

    def log(self, name):
        return self.running[name].log_path.read_text()

    def wait(self, name):
        """Returns the exit code of the container."""
        eventually(lambda: not self.running[name].running(), lambda: f"{name} ends: {self.log(name)}", timeout_s=90)
        return self.running[name].process.returncode

    def stop(self, name):
        """`docker stop`: signals the container's first process. Returns its exit code."""
        os.kill(child_of(self._pid(name)), signal.SIGTERM)
        return self.wait(name)

    def _pid(self, name):
        return self.running[name].process.pid

    def _path(self, name, path):
        """Returns the host's path of a file in the container."""
        return Path("/proc", str(self._pid(name)), "root", path.lstrip("/"))

    def _has_entered(self, name):
        return os.path.exists(self._path(name, "/system/usr"))


def child_of(parent):
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f"\nPPid:\t{parent}\n" in (process / "status").read_text():
                return int(process.name)
    raise AssertionError(f"process {parent} has no child")
