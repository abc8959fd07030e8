"""Troubles of the object store, and an operator's mistakes with it."""

import glob
import shutil
import time

from harness.claims import check_backup, clients
from harness.claims.model import PROBE, Record
from harness.claims.steps import has_topics, is_calm, step
from harness.claims.steps_topics import traffic
from harness.claims.verdicts import FalseClaim, within
from harness.claims.world import Trouble, has_warned, said

# How long a second cluster gets to do harm.
STRANGER_S = 25
FAKETIME = next(iter(glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")), None)


def has_calm_journal(world):
    return world.setup.journal and is_calm(world)


@step("backup", 1.2, lambda world: (world.setup.journal or world.setup.tables) and "store" not in world.troubles)
def trouble_store(world, draw):
    trouble = draw.choice(world.store.troubles)
    world.note(f"the store {trouble}, and the topics get records")
    world.store.set_trouble(trouble)
    world.troubles["store"] = Trouble("store", f"the store no longer {trouble}", lambda: world.store.set_trouble(None), draw.randint(1, 3))
    world.model.may_have_gap |= any(topic.retention_s for topic in world.model.topics.values())
    for topic in world.reachable_topics():
        traffic(world, topic, draw)


@step(
    "backup",
    2,
    lambda world: world.setup.journal and "store" in world.troubles and world.setup.store == "bucket" and world.store.trouble.startswith(("denies", "keeps")),
)
def check_configuration(world, _draw):
    """The check of a store is a claim that a journal works there."""
    world.note("`config check --online`")
    ended = world.run("config", "check", "--online", bootstrap=False)
    if has_warned(ended) or "node" in world.troubles:
        return
    node = world.new_machine("trial")
    world.store.attach(node, url=f"{world.store.url}-{node.directory.name}")
    node.tables["backup"] = world.nodes[0].tables["backup"] | {"restore_if_empty": False}
    works = world.try_start([node], 60) and within(40, lambda: (status := world.status(node)).covered_until and status.verdict == "HEALTHY")
    status = world.status(node)
    node.discard()
    if not works:
        raise FalseClaim("the check accepts an unfit store", f"`config check --online` ends with {said(ended)}", f"a new node there has the status {status}")


@step("backup", 0.5, lambda world: has_calm_journal(world) and has_topics(world) and not world.model.is_damaged)
def damage_backup(world, draw):
    store, harm = world.store, draw.choice(("flip a bit in", "delete", "archive") if world.setup.store == "bucket" else ("flip a bit in", "delete"))
    world.note(f"{harm} the chunks of the backup")
    bases = len(store.keys("backups/manifests/"))
    within(30, lambda: world.write_to_each_partition(world.model.topics[PROBE]) or len(store.keys("backups/manifests/")) > bases)
    world.model.is_damaged = True
    for key in store.keys("backups/data/"):
        if "#" in key:
            continue
        if harm == "delete":
            store.delete(key)
        elif harm == "archive":
            store.change(key, is_archived=True)
        else:
            data = bytearray(store.read(key))
            data[len(data) // 2] ^= 1
            store.write(key, bytes(data))


@step("backup", 0.4, has_calm_journal)
def start_staging(world, _draw):
    world.note("a second cluster starts with the same file and an empty disk")
    stranger = world.new_machine("staging")
    world.configure(stranger)
    visit(world, stranger)


@step("backup", 0.4, lambda world: has_calm_journal(world) and len(world.nodes) == 1 and not world.setup.disks)
def start_clone(world, _draw):
    world.note("a copy of the node's disk starts on another machine, after the node has gone on")
    [node], stranger = world.nodes, world.new_machine("clone")
    world.configure(stranger)
    node.stop()
    shutil.copytree(node.data_dir, stranger.data_dir, ignore=shutil.ignore_patterns("*.sock"))
    world.start([node])
    world.write_to_each_partition(world.model.topics[PROBE])
    check_backup.wait_until_covered(world)
    visit(world, stranger)
    release_tiered_store(world, node)


def release_tiered_store(world, node):
    """Follows the advice of TIER_SHARED, once the node has replaced the last heartbeat of its clone."""
    store, noted = world.store, node.data_dir / "tier-beats"
    beats = [key for key in store.keys("tiered/") if "/node-" in key and "#" not in key]
    within(60, lambda: all(noted.exists() and noted.read_bytes().startswith(store.read(key)) for key in beats))
    for key in store.keys("tiered/"):
        if key.endswith("/deletions-held"):
            if not within(60, lambda: world.status().about("TIER_SHARED")):
                raise FalseClaim("held deletions are not reported", f"the status is {world.status()}", f"the store has {key}")
            store.delete(key)


def visit(world, stranger):
    """Lets another cluster run for a while, with a record that the model does not know."""
    if world.try_start([stranger], STRANGER_S):
        began = time.time()
        clients.write(stranger, PROBE, [Record(-1, 0, b"test", b"test", {})])
        within(STRANGER_S, lambda: (status := world.status(stranger)).about("BACKUP_STOPPED") or status.covered_until > began)
    stranger.discard()


@step("backup", 0.25, lambda world: has_calm_journal(world) and FAKETIME and not any(topic.retention_s for topic in world.model.topics.values()))
def set_clock_ahead(world, _draw):
    world.note("the nodes run for two bases with their clocks eight days ahead")
    for variables in ({"LD_PRELOAD": FAKETIME, "FAKETIME": "+8d", "DONT_FAKE_MONOTONIC": "1"}, {}):
        for node in world.nodes:
            node.kill()
            node.variables = variables
        world.start(world.nodes)
        bases = set(world.store.keys("backups/manifests/"))
        if variables:
            within(15, lambda old=bases: world.write_to_each_partition(world.model.topics[PROBE]) or len(set(world.store.keys("backups/manifests/")) - old) > 1)
