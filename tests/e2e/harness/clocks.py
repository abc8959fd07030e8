"""Processes whose date is wrong. Their cases need `@needs("faketime")`."""

import os


def library():
    return os.environ["E2E_FAKETIME"]


def shifted(offset):
    """Returns the variables that move the date of a process by an offset such as `+2h`."""
    return {"LD_PRELOAD": library(), "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
