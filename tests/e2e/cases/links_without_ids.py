"""A topic is created again between two fetches of a link or a backup, whose source has no topic ids in Fetch."""

import struct
from concurrent.futures import ThreadPoolExecutor

from harness import commands
from harness.context import equal, eventually
from harness.links import Site, start, wait_for_round, wait_until_equal
from harness.old_kafka import IDS_IN_METADATA, WITHOUT_IDS, OldVersions
from harness.registry import breadth, case

# The limit of the fetches that copy the records of a backup. Those before them are smaller.
BACKUP_FETCH = struct.pack(">ii", 1, 2 << 20)


@case(fresh=True, only_chronik=True)
def records_tell_a_new_topic_from_the_copied_one(cx):
    replace_during_a_fetch(cx, WITHOUT_IDS, "DIVERGED")


@case(fresh=True, only_chronik=True)
def the_id_in_the_metadata_tells_a_new_topic_from_the_copied_one(cx):
    replace_during_a_fetch(cx, IDS_IN_METADATA, "SOURCE_GONE")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_new_leader_compares_and_continues(cx):
    east, west, _ = copied(cx, WITHOUT_IDS, nodes=3)
    west.cluster.leader("orders").kill()
    for partition in (1, 0):
        east.write("orders", "later", partition=partition)
    equal(len(wait_until_equal(east, west, "orders")), 4)


@case(fresh=True, only_chronik=True)
def a_backup_has_no_records_of_a_later_topic(cx):
    east = Site(cx, "east")
    proxy = OldVersions(east, WITHOUT_IDS)
    east.start().write(east.topic(2, name="orders"), "old 0", "old 1")
    (store := cx.directory / "store").mkdir()
    for highest, code, text in (
        (WITHOUT_IDS, commands.FAILED, "its topic was deleted and created again"),
        (IDS_IN_METADATA, commands.DONE, "topic `orders` was deleted during the backup"),
    ):
        proxy.highest = highest
        with ThreadPoolExecutor() as pool, proxy.holding(BACKUP_FETCH) as is_held:
            backup = pool.submit(commands.run, east, "backup", "create", "--store", store, bootstrap=proxy.address, code=code)
            eventually(is_held.is_set, "the backup fetches")
            create_again(east)
        assert text in backup.result().error, backup.result()


def copied(cx, highest, nodes=1):
    """Returns the sites and the proxy, when west has a copy of `orders`. Its partition 1 is empty."""
    east, west = Site(cx, "east"), Site(cx, "west", nodes)
    proxy = OldVersions(east, highest)
    start(east, west.link_to(east, bootstrap=[proxy.address]))
    east.write(east.topic(2, name="orders"), "old 0", "old 1")
    wait_until_equal(east, west, "orders")
    return east, west, proxy


def create_again(east):
    """The new topic is longer than the copy, and has the same leader epoch."""
    east.admin().delete_topics(["orders"])["orders"].result(30)
    east.forget_clients()
    east.topic(2, name="orders")
    for partition in (0, 1):
        east.write("orders", "new 0", "new 1", "new 2", partition=partition)


def replace_during_a_fetch(cx, highest, state):
    east, west, proxy = copied(cx, highest)
    with proxy.holding() as is_held:
        eventually(is_held.is_set, "the link fetches")
        create_again(east)
    west.wait_for_state("orders", state)
    wait_for_round(east, west)
    equal(west.values("orders"), ["old 0", "old 1"])
    eventually(lambda: west.link("resync", "orders", "--yes", code=None).code == commands.DONE, west.status)
    equal(len(wait_until_equal(east, west, "orders")), 6)
