"""The cases: found by importing every module of `cases`, each function marked with `@case`."""

import importlib
import pkgutil
from dataclasses import dataclass, field
from typing import Callable

CASES = {}
# The tools that take long to build or fetch, with the environment variables that name them.
TOOLS = {
    "browser": "E2E_CONSOLE_TOOLS",
    "debezium": "E2E_DEBEZIUM",
    "docker": "E2E_DOCKER",
    "faketime": "E2E_FAKETIME",
    "helm": "E2E_HELM",
    "iceberg": "E2E_ICEBERG",
    "kubernetes": "E2E_KUBERNETES",
    "old-kafka": "E2E_OLD_KAFKA",
    "packages": "E2E_PACKAGES",
    "postgresql": "E2E_POSTGRESQL",
    "registries": "E2E_REGISTRIES",
    "testcontainers": "E2E_TESTCONTAINERS",
}


class Skipped(Exception):
    """What the case needs is not here; the text says what, and how to get it."""


@dataclass
class Case:
    name: str
    run: Callable
    settings: dict = field(default_factory=dict)
    # How many nodes it wants, as a cluster of its own; one broker otherwise.
    nodes: int = 1
    # Kills or starves its broker, or looks at its memory: never shared with other cases.
    fresh: bool = False
    timeout_s: int = 120
    # Cases that say something about our server's own promises, which Kafka does not make.
    only_chronik: bool = False
    # Left out of the gate.
    breadth: bool = False
    # Keys of `TOOLS`.
    needs: tuple = ()


def case(settings=None, fresh=False, nodes=1, timeout_s=120, only_chronik=False):
    """Registers a function as the case `<module>::<function>`; it is called with a `Context`."""

    def register(function):
        name = name_of(function)
        CASES[name] = Case(name, function, settings or {}, nodes, fresh or nodes > 1, timeout_s, only_chronik)
        return function

    return register


def breadth(function):
    """Leaves a case to `cargo xtask test --all`. Stands above `@case`."""
    CASES[name_of(function)].breadth = True
    return function


def needs(*tools):
    """Declares the `TOOLS` that a case uses, so that they are built for it. Stands above `@case`."""
    assert set(tools) <= set(TOOLS), f"{tools}: the tools are {list(TOOLS)}"

    def declare(function):
        CASES[name_of(function)].needs = tools
        return function

    return declare


def name_of(function):
    return f"{function.__module__.removeprefix('cases.')}::{function.__name__}"


def load_one(name):
    """Returns one case, and imports only its module."""
    importlib.import_module(f"cases.{name.partition('::')[0]}")
    return CASES[name]


def load():
    """All cases by name, in the order of their files."""
    import cases

    for module in sorted(info.name for info in pkgutil.iter_modules(cases.__path__)):
        importlib.import_module(f"cases.{module}")
    return CASES
