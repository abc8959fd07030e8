"""The released versions: their programs, and data directories that they wrote. They lie beside the checkout, or in `E2E_RELEASED`."""

import os
import shutil
import subprocess
import tarfile
from pathlib import Path

from harness.registry import Skipped

# The commits of the versions.
V0_1, V0_7, V0_11 = "79f2a29", "7bfe228", "0948496"
CHECKOUT = Path(__file__).resolve().parents[3]
STORED = Path(os.environ.get("E2E_RELEASED") or CHECKOUT.parent / "shared" / "released")
CACHE = Path(os.environ.get("CARGO_TARGET_DIR") or CHECKOUT / "target") / "xtask"

HOW = """
To build it:
  git worktree add ../chronik-{commit} {commit}
  (cd ../chronik-{commit} && cargo ship --package chronik-cli)
  mkdir -p {stored}
  zstd ../chronik-{commit}/target/dist/chronik-server -o {stored}/chronik-server.zst"""


def program(commit=V0_1):
    """The released program, unpacked."""
    path = unpacked(commit, "chronik-server", HOW.format(commit=commit, stored=STORED / commit))
    path.chmod(0o755)
    return path


def data(directory, commit=V0_1):
    """Unpacks the data directories into `directory`: `one` of a node that was stopped, `killed`, and `three` of a cluster."""
    path = unpacked(commit, "data.tar", "\nThe released program wrote them; nothing else can.")
    with tarfile.open(path) as archive:
        archive.extractall(directory, filter="data")
    found = directory
    while not (found / "one").is_dir():
        found, = [entry for entry in found.iterdir() if entry.is_dir()]
    return found


def offered(commit, name):
    """Returns the text of a file that lists flags, keys, metrics or APIs of a version."""
    path = STORED / commit / name
    if not path.exists():
        raise Skipped(f"{path} is not there.")
    return path.read_text()


def unpacked(commit, name, how):
    path = CACHE / f"released-{commit}" / name
    packed = STORED / commit / f"{name}.zst"
    if path.exists():
        return path
    if not packed.exists():
        raise Skipped(f"{packed} is not there.{how}")
    if shutil.which("zstd") is None:
        raise Skipped(f"the program `zstd` is needed to unpack {packed}")
    path.parent.mkdir(parents=True, exist_ok=True)
    # Two cases may come at the same time.
    partial = path.with_suffix(f".{os.getpid()}")
    subprocess.run(["zstd", "-d", "-q", "-f", packed, "-o", partial], check=True)
    partial.rename(path)
    return path
