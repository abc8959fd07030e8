"""The targets of `empty-disk` lack inodes, or go offline."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import commands
from harness.broker import Chronik
from harness.context import equal, eventually
from harness.disks import give, layout, start_with_records, with_tmpfs
from harness.records import produce_all
from harness.registry import breadth, case
from harness.status import problems, wait_for_problem

OWN = {"fresh": True, "only_chronik": True}
RATE = "replica.alter.log.dirs.io.max.bytes.per.second"
INCOMPLETE = 11


class FewInodes(Chronik):
    """Its directory `few` is a roomy disk with few inodes, in a mount namespace of the process."""

    def _command(self):
        return with_tmpfs(self.directory / "few", "size=2g,nr_inodes=200", *super()._command())


def configure(cx, setting):
    commands.run(cx, "setting", "set", "--broker", 1, setting)


@case(**OWN)
def no_replica_moves_to_a_disk_without_inodes(cx):
    node = cx.end_with_case(FewInodes(cx.directory / "node"))
    topic, placed, (data, second, _) = start_with_records(cx, node, "data", "second", "few")
    few = Path(f"/proc/{node.pid}/root{node.directory}/few")
    for number in range(os.statvfs(few).f_favail - 40):
        (few / f"filler-{number}").touch()
    configure(cx, f"cordoned.log.dirs={data}")
    ended = commands.run(cx, "cluster", "empty-disk", "--node", 1, second, code=None)
    assert ended.code != 0 and "inodes" in ended.error, ended
    equal(layout(node, topic), placed)


@breadth
@case(**OWN)
def a_moved_replica_on_an_offline_disk_is_not_intact(cx):
    node = cx.new_broker("node")
    topic, placed, (data, second, third) = start_with_records(cx, node, "data", "second", "third")
    first, last = placed["second"]
    produce_all(cx.producer(), topic, [(None, os.urandom(500_000))] * 20, partition=last)
    configure(cx, f"cordoned.log.dirs={data}")
    configure(cx, f"{RATE}=100000")
    with ThreadPoolExecutor() as pool:
        ended = pool.submit(commands.run, cx, "cluster", "empty-disk", "--node", 1, second, code=None)
        eventually(lambda: first in layout(node, topic)["third"], "the small replica has moved", timeout_s=90)
        configure(cx, f"cordoned.log.dirs={second}")
        third.rename(cx.directory / "away")
        wait_for_problem(cx, "DISK_OFFLINE")
        configure(cx, f"{RATE}=1000000000")
        assert ended.result().code == INCOMPLETE and f"{topic}-{first}" in ended.result().error, ended.result()


@case(**OWN)
def a_node_with_one_cordoned_and_one_offline_disk_is_noted(cx):
    node = cx.new_broker("node")
    first, second = give(node, "first", "second")
    cx.use(node.start())
    configure(cx, f"cordoned.log.dirs={first}")
    second.rename(cx.directory / "away")
    wait_for_problem(cx, "NODE_CORDONED")
    first.rename(cx.directory / "also-away")
    eventually(lambda: "NODE_CORDONED" not in problems(cx), "a node without disks is not cordoned")


@case(**OWN)
def the_command_sets_a_lifted_cordon_again(cx):
    node = cx.new_broker("node")
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    produce_all(cx.producer(), topic, [(None, os.urandom(500_000))] * 4, partition=placed["second"][-1])
    configure(cx, f"{RATE}=1000")
    with ThreadPoolExecutor() as pool:
        ended = pool.submit(commands.run, cx, "cluster", "empty-disk", "--node", 1, second, "--timeout", "60s", timeout_s=90)
        eventually(lambda: set(layout(node, topic)["data"]) & set(placed["second"]), "a replica moves")
        commands.run(cx, "setting", "unset", "--broker", 1, "cordoned.log.dirs")
        configure(cx, f"{RATE}=1000000000")
        assert "is cordoned and has no replicas" in ended.result().out, ended.result()
    assert str(second) in commands.run(cx, "setting", "list", "--broker", 1).out


@case(**OWN)
def two_commands_empty_two_disks_of_a_node_at_once(cx):
    node = cx.new_broker("node")
    topic, _, (_, *emptied) = start_with_records(cx, node, "data", "second", "third")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda path: commands.run(cx, "cluster", "empty-disk", "--node", 1, path, "--timeout", "60s", timeout_s=90), emptied))
    equal([layout(node, topic)[path.name] for path in emptied], [[], []])
    listed = commands.run(cx, "setting", "list", "--broker", 1).out
    assert all(str(path) in listed for path in emptied), listed
