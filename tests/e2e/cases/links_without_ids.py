"""A topic is created again between two fetches of a link or a backup, whose source has no topic ids in Fetch."""

import json
import struct
from concurrent.futures import ThreadPoolExecutor

from harness import commands
from harness.backups import commit, committed
from harness.configs import config_values
from harness.context import equal, eventually
from harness.links import Site, blocks_promote, start, wait_for_round, wait_until_equal
from harness.old_kafka import IDS_IN_METADATA, WITHOUT_IDS, OldVersions
from harness.registry import breadth, case

# The limit of the fetches that copy the records of a backup. Those before them are smaller.
BACKUP_FETCH = struct.pack(">ii", 1, 2 << 20)
# The replica id and the high bytes of the wait, in the fetches that copy the records of a link. Comparisons have another id.
LINK_FETCH = b"link" + struct.pack(">ih", -1, 0)
DESCRIBE_CONFIGS, DESCRIBE_QUOTAS, DESCRIBE_USERS, LIST_CONFIG_RESOURCES = 32, 48, 50, 74
INCOMPLETE = 11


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
        (IDS_IN_METADATA, INCOMPLETE, "topic `orders` was deleted during the backup"),
    ):
        proxy.highest = highest
        with ThreadPoolExecutor() as pool, proxy.holding(BACKUP_FETCH) as is_held:
            backup = pool.submit(commands.run, east, "backup", "create", "--store", store, bootstrap=proxy.address, code=code)
            eventually(is_held.is_set, "the backup fetches")
            create_again(east)
        assert text in backup.result().error, backup.result()


@case(fresh=True, only_chronik=True)
def a_backup_gives_a_later_topic_no_bounds_of_the_old_one(cx):
    east = Site(cx, "east")
    proxy = OldVersions(east, WITHOUT_IDS)
    east.start().write(east.topic(2, name="orders"), "old 0", "old 1")
    with ThreadPoolExecutor() as pool, proxy.holding(b"orders", DESCRIBE_CONFIGS) as is_held:
        arguments = ("backup", "create", "--store", cx.directory / "store")
        backup = pool.submit(commands.run, east, *arguments, bootstrap=proxy.address, code=commands.FAILED)
        eventually(is_held.is_set, "the backup has read the bounds")
        create_again(east)
    assert "its topic was deleted and created again" in backup.result().error, backup.result()


@case(fresh=True, only_chronik=True)
def a_backup_is_incomplete_without_the_parts_that_kafka_cannot_list(cx):
    east = Site(cx, "east")
    proxy = OldVersions(east, WITHOUT_IDS)
    east.start().write(east.topic(), "old")

    def lacks(*arguments, code=INCOMPLETE):
        store = cx.directory / "store"
        ended = commands.run(east, "backup", "create", "--store", store, "-o", "json", *arguments, bootstrap=proxy.address, code=code)
        return [line.split(",")[0] for line in json.loads(ended.out)["lacks"]]

    proxy.lacking = {DESCRIBE_QUOTAS, DESCRIBE_USERS}
    equal(lacks(), ["any quotas", "any SCRAM users"])
    equal(lacks("--skip", "quotas"), ["any SCRAM users"])
    equal(lacks("--skip", "quotas,users", code=commands.DONE), [])
    proxy.lacking, proxy.highest = set(), {LIST_CONFIG_RESOURCES: 0}
    equal(lacks(), ["any group configs"])


@case(fresh=True, only_chronik=True)
def a_mirror_takes_no_configs_partitions_or_offsets_of_a_later_topic(cx):
    east, west, proxy = copied(cx, WITHOUT_IDS)
    commands.run(east, "topic", "set", "orders", "retention.ms=-1")
    commit(east, "billing", "orders", 1)
    eventually(lambda: config_values(west, "topic", "orders").get("retention.ms") == "-1", "the mirror follows its own source")
    eventually(lambda: committed(west, "billing", "orders")[0] == 1, "the link copies the offset")
    with proxy.holding(LINK_FETCH) as is_held:
        eventually(is_held.is_set, "the link fetches")
        for partitions, retention_ms in ((2, "-1"), (3, "3600000")):
            create_again(east, partitions, {"retention.ms": retention_ms})
            commit(east, "billing", "orders", 2)
            for _ in range(2):
                later = east.topic()
                eventually(lambda later=later: west.partition_count(later), "the link has made a round")
            equal(committed(west, "billing", "orders")[0], 1, "the group's offset")
        equal((config_values(west, "topic", "orders")["retention.ms"], west.partition_count("orders")), ("-1", 2))


@breadth
@case(fresh=True, only_chronik=True)
def a_later_topic_of_the_same_length_is_not_promoted(cx):
    east, west, proxy = copied(cx, WITHOUT_IDS)
    with proxy.holding(LINK_FETCH) as is_held:
        eventually(is_held.is_set, "the link fetches")
        create_again(east, values=())
        east.write("orders", "new 0", "new 1")
    blocks_promote(west, "orders")


def copied(cx, highest, nodes=1):
    """Returns the sites and the proxy, when west has a copy of `orders`. Its partition 1 is empty."""
    east, west = Site(cx, "east"), Site(cx, "west", nodes)
    proxy = OldVersions(east, highest)
    start(east, west.link_to(east, bootstrap=[proxy.address]))
    east.write(east.topic(2, name="orders"), "old 0", "old 1")
    wait_until_equal(east, west, "orders")
    return east, west, proxy


def create_again(east, partitions=2, own=None, values=("new 0", "new 1", "new 2")):
    """By default the new topic is longer than the copy, and has the same leader epoch."""
    east.admin().delete_topics(["orders"])["orders"].result(30)
    east.forget_clients()
    east.topic(partitions, own, name="orders")
    for partition in (0, 1):
        east.write("orders", *values, partition=partition)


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
