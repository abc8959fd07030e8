"""Disks that can hang: each an image of its own with a file system on it, mounted where a node keeps its data. `fsfreeze` has every
write to it wait until it is thawed, as a write waits for a device that does not answer. That takes root and loop devices; where they are
not to be had, nothing here can be used, and who wants it says so."""

import fcntl
import functools
import os
import struct
import subprocess
import tempfile
from pathlib import Path

# Files of the write-ahead log are written ahead; the image takes only what is.
IMAGE_BYTES = 2 << 30
# A disk answers again after this, whatever became of who froze it: a process that waits for it cannot even be killed.
THAWED_AFTER_S = 120
# The request that stops an ext4, and its flag to write neither the data nor the journal.
EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2


@functools.cache
def available():
    """Whether disks can be frozen here: tried once."""
    if os.geteuid() != 0:
        return False
    with tempfile.TemporaryDirectory() as directory:
        try:
            disk = HangingDisk(Path(directory) / "mounted", image_bytes=32 << 20)
        except (OSError, subprocess.CalledProcessError):
            return False
        try:
            disk.freeze()
            disk.thaw()
        except (OSError, subprocess.CalledProcessError):
            return False
        finally:
            disk.let_go()
        return True


class HangingDisk:
    def __init__(self, mounted, image_bytes=IMAGE_BYTES):
        self.mounted = Path(mounted)
        self.mounted.mkdir(parents=True, exist_ok=True)
        image = self.mounted.with_suffix(".img")
        with open(image, "wb") as file:
            file.truncate(image_bytes)
        run("mkfs.ext4", "-q", "-F", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", image)
        run("mount", "-o", "loop", image, self.mounted)
        self.guard = None

    def freeze(self):
        """Every write waits from now on."""
        later = 'sleep "$0"; fsfreeze --unfreeze "$1"'
        nowhere = subprocess.DEVNULL
        self.guard = subprocess.Popen(
            ["sh", "-c", later, str(THAWED_AFTER_S), self.mounted], start_new_session=True, stdout=nowhere, stderr=nowhere
        )
        run("fsfreeze", "--freeze", self.mounted)

    def thaw(self):
        """What has waited is written now."""
        if self.guard is not None:
            run("fsfreeze", "--unfreeze", self.mounted)
            self.guard.kill()
            self.guard.wait()
            self.guard = None

    def fail(self):
        """Every read, write and sync returns EIO from now on, until `cut_power`."""
        assert self.mounted.is_mount(), "the request would stop the file system of this machine"
        directory = os.open(self.mounted, os.O_RDONLY)
        fcntl.ioctl(directory, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        os.close(directory)

    def cut_power(self):
        """Loses all that has not reached the image, and mounts it again. The node must have been killed."""
        self.fail()
        self.let_go()
        # The mount namespace of another case may still hold the stopped file system, and the same file would lead to it.
        image, copy = self.mounted.with_suffix(".img"), self.mounted.with_suffix(".copy")
        run("cp", "--sparse=always", image, copy)
        run("mount", "-o", "loop", copy.replace(image), self.mounted)

    def let_go(self):
        self.thaw()
        run("umount", "--lazy", self.mounted)


def let_go_below(directory):
    """Whatever a case that was ended has left mounted."""
    mounts = Path("/proc/mounts")
    for line in mounts.read_text().splitlines() if mounts.exists() else []:
        mounted = line.split()[1]
        if mounted.startswith(f"{directory}/"):
            subprocess.run(["fsfreeze", "--unfreeze", mounted], capture_output=True, check=False)
            subprocess.run(["umount", "--lazy", mounted], capture_output=True, check=False)


def run(*command):
    subprocess.run(list(map(str, command)), check=True, capture_output=True, timeout=60)
