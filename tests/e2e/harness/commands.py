"""The commands of `chronik-server` for topics, groups and records, run against the broker of a case."""

import json
import os
import subprocess

from harness.context import eventually

DONE, FAILED, USAGE, CONFIGURATION, UNREACHABLE = 0, 1, 2, 3, 4
DENIED, NOT_FOUND, REFUSED, PARTLY = 5, 6, 7, 8
STILL_RUNNING, INCOMPLETE, DRIFT = 9, 11, 12


class Ended:
    def __init__(self, done):
        self.code, self.out, self.error = done.returncode, done.stdout, done.stderr

    def __repr__(self):
        return f"exit {self.code}\n{self.out}\n{self.error}"


def run(cx, *arguments, code=DONE, bootstrap=None, stdin=None, timeout_s=60, variables=None):
    """Runs a command and checks its exit code. `bootstrap=False` leaves the addresses to the arguments."""
    addresses = [] if bootstrap is False else ["-b", bootstrap or cx.bootstrap]
    done = subprocess.run(
        [os.environ["E2E_SERVER"], *map(str, arguments), *addresses],
        env=os.environ | (variables or {}),
        input=stdin,
        stdin=subprocess.DEVNULL if stdin is None else None,
        capture_output=True,
        text=True,
        timeout=timeout_s,
    )
    ended = Ended(done)
    assert code is None or ended.code == code, f"{arguments}: {code} was expected\n{ended}"
    return ended


def until_it_says(cx, text, *arguments, code):
    """Repeats a command with a short `--timeout` until it has got far enough to print the text and end with the code."""
    attempts = []

    def attempt():
        attempts.append(ended := run(cx, *arguments, code=None))
        return ended.code == code and text in ended.error and ended

    return eventually(attempt, lambda: f"{arguments} ends with {code} and says {text!r}: {attempts[-1]}", timeout_s=60)


def document(cx, *arguments, code=DONE):
    """The JSON that a command prints."""
    return json.loads(run(cx, *arguments, "-o", "json", code=code).out)
