"""The runner gets released programs. It runs in a small repository of its own here, with a script in place of cargo."""

import os
import shutil
import subprocess
import sys

from harness.context import equal
from harness.registry import case
from harness.released import CHECKOUT

# The last argument is the target directory.
CARGO = """#!/bin/sh
echo "$SOURCE_COMMIT" >> "$0.calls"
[ -z "$BROKEN" ] || exit 101
for target; do :; done
mkdir -p "$target/release" && cp source "$target/release/chronik-server"
"""
CASE = """from harness import registry, released
@registry.case()
def old(cx):
    assert released.program("{commit}").read_text() == "released"
"""


@case(only_chronik=True)
def the_gate_names_a_missing_program_and_all_builds_it_once(cx):
    checkout, commit = repository(cx)
    assert "skipped: sample::old: needs the program of version 1.0" in run(cx, checkout)
    assert "cargo ended with 101" in run(cx, checkout, "--all", code=1, BROKEN="1")
    for arguments in ["--all"], ["--all"], []:
        assert run(cx, checkout, *arguments).endswith("1 passed, 0 failed\n")
    equal((cx.directory / "cargo.calls").read_text().split(), [commit] * 2, "the failed build and one more")


@case(only_chronik=True)
def a_shallow_clone_needs_a_stored_program(cx):
    checkout, commit = repository(cx)
    shallow, stored = cx.directory / "shallow", cx.directory / "stored" / commit[:7]
    git(checkout, "clone", "--depth=1", checkout.as_uri(), shallow)
    assert "git fetch --unshallow" in run(cx, shallow, "--all", code=1)
    stored.mkdir(parents=True)
    subprocess.run(["zstd", "-q", "-o", stored / "chronik-server.zst"], input=b"released", check=True)
    assert run(cx, shallow, "--all").endswith("1 passed, 0 failed\n")
    assert not (cx.directory / "cargo.calls").exists()


def repository(cx):
    """Returns a checkout with the runner and one case, and the earlier commit whose program that case needs."""
    checkout = cx.directory / "checkout"

    def commit(files):
        for name, text in files.items():
            (checkout / name).parent.mkdir(parents=True, exist_ok=True)
            (checkout / name).write_text(text)
        git(checkout, "add", ".")
        git(checkout, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-m", "Change")
        return git(checkout, "rev-parse", "HEAD")

    git(cx.directory, "init", checkout)
    old = commit({"source": "released"})
    shutil.copytree(CHECKOUT / "tests/e2e", checkout / "tests/e2e", ignore=shutil.ignore_patterns("answers", "cases", "__pycache__"))
    commit({"source": "later", "tests/released/1.0/release.toml": f'commit = "{old}"\nlevel = 0\n', "tests/e2e/cases/sample.py": CASE.format(commit=old[:7])})
    (cx.directory / "cargo").write_text(CARGO)
    (cx.directory / "cargo").chmod(0o755)
    return checkout, old


def run(cx, checkout, *arguments, code=0, **variables):
    environment = {"PATH": f"{cx.directory}:{os.environ['PATH']}", "E2E_RELEASED": cx.directory / "stored", **variables}
    done = subprocess.run([sys.executable, checkout / "tests/e2e/run.py", *arguments], env=environment, capture_output=True, text=True, check=False)
    equal(done.returncode, code, done.stdout + done.stderr)
    return done.stdout


def git(directory, *arguments):
    # Without the user's configuration, and without the variables of a hook, which name the real repository.
    return subprocess.check_output(["git", "-C", directory, *arguments], env={"PATH": os.environ["PATH"]}, text=True).strip()
