"""The released versions: their data and interface lists in `tests/released`, and their programs, stored or built."""

import os
import shutil
import subprocess
import tempfile
import tomllib
from dataclasses import dataclass
from pathlib import Path

from harness.registry import Skipped

# The commits of the versions.
V0_1, V0_7, V0_11, V0_13, V0_14, V0_20 = "79f2a29", "7bfe228", "0948496", "7c21c17", "7f5c968", "b35ea7d"
CHECKOUT = Path(__file__).resolve().parents[3]
RECORDED = CHECKOUT / "tests" / "released"
# Optional. Holds COMMIT/chronik-server.zst.
STORED = Path(os.environ.get("E2E_RELEASED") or CHECKOUT.parent / "shared" / "released")
CACHE = Path(os.environ.get("CARGO_TARGET_DIR") or CHECKOUT / "target").resolve() / "xtask"
# The levels from which the recorded data has each part. Transactions come with tiering, a user, an ACL and the backup.
TRANSACTIONS_LEVEL, SCHEMAS_LEVEL, LINKS_LEVEL, MESSAGE_INDEXES_LEVEL, DISKS_LEVEL, TEAMS_LEVEL = 5, 8, 9, 10, 11, 13


@dataclass
class Release:
    """A directory of `tests/released`."""

    name: str
    commit: str
    level: int
    # The program was held below its own level, in place of an earlier version. There are no interface lists.
    held: bool = False

    def unpack(self, directory):
        """Unpacks the data into a new directory, and returns that."""
        directory.mkdir(parents=True)
        subprocess.run(["tar", "--zstd", "--no-same-owner", "-xf", RECORDED / self.name / "data.tar.zst", "-C", directory], check=True)
        return directory

    def offered(self, name):
        """Returns the text of a file that lists flags, keys, metrics, APIs or routes."""
        return (RECORDED / self.name / name).read_text()


class ProgramMissing(Skipped):
    def __init__(self, commit):
        super().__init__(f"needs the program of version {release(commit).name}, which `cargo xtask test --all` builds")
        self.commit = commit


class BuildFailed(Exception):
    """The text says why, and what to do."""


def releases(held=False):
    """Returns the recorded releases, the oldest first."""
    every = [Release(path.name, **tomllib.loads((path / "release.toml").read_text())) for path in RECORDED.iterdir() if path.is_dir()]
    found = sorted((one for one in every if one.held == held), key=lambda one: one.level)
    assert found, f"{RECORDED} has no such release"
    return found


def release(commit):
    (found,) = (one for one in releases() if one.commit.startswith(commit))
    return found


def data(directory, commit=V0_1):
    return release(commit).unpack(directory)


def program(commit=V0_1):
    """Returns the path of a released program, or raises `ProgramMissing`. Only the runner builds one: a case has a timeout."""
    path, packed = cached(commit), STORED / commit / "chronik-server.zst"
    if path.exists():
        return path
    if not packed.exists():
        raise ProgramMissing(commit)
    path.parent.mkdir(parents=True, exist_ok=True)
    # Two cases may come at the same time.
    partial = path.with_suffix(f".{os.getpid()}")
    subprocess.run(["zstd", "-d", "-q", "-f", packed, "-o", partial], check=True)
    partial.chmod(0o755)
    return partial.rename(path)


def build(commit):
    """Builds a released program from its commit and keeps it for `program`, or raises `BuildFailed`."""
    wanted, path = release(commit), cached(commit)
    failure = f"cannot build version {wanted.name} from commit {commit}"
    otherwise = f"or set E2E_RELEASED to a directory with {commit}/chronik-server.zst"
    archive = git("archive", wanted.commit)
    if archive.returncode != 0:
        if git("rev-parse", "--is-shallow-repository").stdout.strip() == b"true":
            raise BuildFailed(f"{failure}: this clone is shallow. Run `git fetch --unshallow`, {otherwise}")
        raise BuildFailed(f"{failure}: {archive.stderr.decode().strip()}. Use a clone with the whole history, {otherwise}")
    target = path.with_name("target")
    command = ["cargo", "build", "--release", "--locked", "--package", "chronik-cli", "--target-dir", target]
    # Outside the checkout: cargo would merge the checkout's .cargo/config.toml with the old one, and their aliases conflict.
    with tempfile.TemporaryDirectory(prefix="chronik-source-") as source:
        try:
            subprocess.run(["tar", "--no-same-owner", "-xf", "-", "-C", source], input=archive.stdout, check=True)
            subprocess.run(command, cwd=source, env={**os.environ, "SOURCE_COMMIT": wanted.commit}, check=True)
            (target / "release" / path.name).rename(path)
        except subprocess.CalledProcessError as error:
            raise BuildFailed(f"{failure}: {error.cmd[0]} ended with {error.returncode}. See its output above, {otherwise}") from None
        except OSError as error:
            raise BuildFailed(f"{failure}: {error}. Check the Rust installation, {otherwise}") from None
    shutil.rmtree(target)


def cached(commit):
    return CACHE / f"released-{commit}" / "chronik-server"


def git(*arguments):
    return subprocess.run(["git", "-C", CHECKOUT, *arguments], capture_output=True, check=False)
