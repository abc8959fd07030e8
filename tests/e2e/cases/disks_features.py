"""`data_dirs` together with replication, recoveries, downgrades, backups and tables."""

import shutil

from harness import commands, frozen, released, transactions
from harness.backups import records
from harness.cluster import tolerant
from harness.compaction import COMPACT, compact
from harness.context import equal, eventually
from harness.disks import WithMount, give, joined_values, layout, start_with_records, wait_for_offline, write_to_each
from harness.journal import Journal
from harness.members import ElasticCluster
from harness.moves import throttle_leader
from harness.records import produce_all
from harness.recovery import ACCEPT_DATA_LOSS, recover
from harness.registry import Skipped, breadth, case
from harness.store import Directory
from harness.tables import TableTopic
from harness.topics import create_on

LARGE = [bytes([number]) * 300_000 for number in range(6)]


def return_disk_during_rebuild(cx):
    """Leaves node 1 stopped, with a whole copy of `orders` on one disk and a part on another. Returns the layout from before."""
    cluster = ElasticCluster(cx)
    node = cluster[1]
    paths = give(node, "second", "third")
    cluster.start()
    create_on(cx, "orders", [2, 1], {"leader.replication.throttled.replicas": "*", "min.insync.replicas": "2"})
    throttle_leader(cx, 2, 1)
    for value in LARGE:
        write_to_each(cx, "orders", [0], value)
    placed = layout(node, "orders")
    target, failing = sorted(paths, key=lambda path: placed[path.name])
    away = failing.rename(cx.directory / "away")
    eventually(lambda: layout(node, "orders")[target.name], "the rebuild begins", timeout_s=60)
    node.kill()
    away.rename(failing)
    return cluster, placed


@breadth
@case(nodes=3, only_chronik=True)
def a_start_keeps_a_returned_copy_for_an_unfinished_rebuild(cx):
    cluster, placed = return_disk_during_rebuild(cx)
    equal(layout(cluster[1].start(), "orders"), placed)
    cluster.wait_in_sync("orders", of=cluster[1])


@breadth
@case(nodes=3, only_chronik=True)
def a_recovery_uses_a_returned_copy_for_an_unfinished_rebuild(cx):
    cluster, _ = return_disk_during_rebuild(cx)
    cluster.kill()
    recover(cx, [cluster[1]], ACCEPT_DATA_LOSS)
    cluster[1].start()
    assert joined_values(cx, "orders", 1) == [b"".join(LARGE)], "records are missing"


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def a_lane_goes_on_without_a_disk_that_hangs(cx):
    """The lane waits while a new follower saves the purged offset of a compacted log."""
    if not frozen.available():
        raise Skipped("needs root and loop devices")
    cluster = ElasticCluster(cx, limits={"threads": 1})
    node = cluster[1]
    cluster.start()
    create_on(cx, "healthy", [2, 1], {"min.insync.replicas": "2"})
    # A replica without records has no files, and would be placed anew.
    write_to_each(cx, "healthy", [0], b"a")
    create_on(cx, "compacted", [2], COMPACT)
    produce_all(cx.producer(), "compacted", [(b"gone", b"a"), (b"gone", None), (b"kept", b"a")])
    eventually(lambda: compact(cx, cluster[2]) and len(records(cx, "compacted")) == 1, "the tombstone is purged", timeout_s=90)
    node.stop()
    node.tables["storage"] = {"disk_timeout": "15s", "disk_reserve": "32MiB"}
    node.disk = frozen.HangingDisk(*give(node, "second"))
    cluster.wait_in_sync("healthy", of=node.start())
    equal(layout(node, "healthy"), {"data": [0], "second": []})
    node.disk.freeze()
    commands.run(cx, "cluster", "move", "--topic", "compacted", "--partition", "0", "--to", "2,1", "--no-wait")
    # Until then a thread hangs, so the node disconnects its clients.
    eventually(tolerant(lambda: layout(node, "healthy")["second"] is None), "the disk is offline", timeout_s=90)
    write_to_each(cx, "healthy", [0], b"b")
    node.kill()


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def the_steps_of_a_downgrade_bring_all_replicas_to_data_dir(cx):
    old = released.program(released.V0_11)
    cluster = ElasticCluster(cx)
    for node in cluster.nodes:
        give(node, "data", "second")
    cluster.start()
    topic = cx.topic(partitions=2)
    write_to_each(cx, topic, range(2), b"a")
    for node in cluster.nodes:
        cluster.wait_in_sync(topic)
        equal(len(layout(node, topic)["second"]), 1)
        node.stop()
        del node.settings["data_dirs"], node.tables["storage"]["disk_timeout"]
        node.start()
        eventually(lambda node=node: layout(node, topic) == {"data": [0, 1]}, "data_dir has all replicas", timeout_s=60)
        cluster.wait_in_sync(topic, of=node)
    cluster.command("downgrade", "--level", 9)
    for node in cluster.nodes:
        equal(node.stop(), 0)
        node.binary = old
        cluster.wait_in_sync(topic, of=node.start())
    write_to_each(cx, topic, range(2), b"b")
    equal(joined_values(cx, topic, 2), [b"ab"] * 2)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_continuous_backup_covers_all_disks_and_one_that_returns(cx):
    journal = Journal(cx, Directory(cx))
    node = journal.owner
    topic, placed, (_, second) = start_with_records(cx, node, "data", "second")
    journal.wait()
    away = second.rename(cx.directory / "away")
    wait_for_offline(node, topic, placed["second"])
    write_to_each(cx, topic, placed["data"], b"b")
    equal(node.stop(), 0)
    away.rename(second)
    node.start()
    write_to_each(cx, topic, placed["second"], b"b")
    journal.wait()
    journal.backups("restore", topic, "--rename", f"{topic}=copy")
    equal(joined_values(cx, "copy", 4), [b"ab"] * 4)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_table_covers_all_disks_and_one_that_returns(cx):
    node = cx.new_broker("node")
    _, second = give(node, "data", "second")
    topic = TableTopic(cx, cx.use(node.start()), "append", partitions=4)
    topic.send().until_complete()
    placed = layout(node, topic.send().name)
    away = second.rename(cx.directory / "away")
    wait_for_offline(node, topic.name, placed["second"])
    refused = commands.run(cx, "table", "rebuild", topic.name, "--yes", "--http", f"127.0.0.1:{node.http_port}", code=commands.REFUSED)
    assert "the table keeps its rows" in refused.error, refused
    equal(node.stop(), 0)
    away.rename(second)
    node.start()
    equal(len(topic.send().check()), 90)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_table_without_rows_stops_for_the_records_of_a_lost_disk(cx):
    node = cx.new_broker("node")
    _, second = give(node, "data", "second")
    topic = TableTopic(cx, cx.use(node.start()), "append", partitions=2)
    topic.until_complete()
    topic.configure({"chronik.table": "none"})
    # No turn is under way after it.
    node.stop()
    node.start()
    placed = layout(node, topic.send().name)
    node.stop()
    shutil.rmtree(second)
    second.mkdir()
    (second / "accept-disk").touch()
    wait_for_offline(node.start(), topic.name, placed["second"])
    for name in topic.name, "__schemas":
        commands.run(cx, "cluster", "elect", "--unclean", "--topic", name, "--yes")
    topic.configure({"chronik.table": "append"})
    assert f"given up records of partition {placed['second'][0]}" in topic.until(state="stopped")["reason"]
    topic.command("resume")
    topic.until(state="running", rows=15)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_table_with_a_url_on_a_data_disk_leaves_the_reserve(cx):
    node, lake = cx.new_broker("node"), cx.directory.resolve() / "lake"
    lake.mkdir()
    # Producers need the reserve, and a table twice as much.
    node.tables["storage"] = node.tables["storage"] | {"disk_reserve": f"{shutil.disk_usage(lake).free * 2 // 3 >> 20}MiB"}
    node.tables["tables"] = {"url": f"file://{lake}"}
    topic = TableTopic(cx, cx.use(node.start()), "append", partitions=1)
    assert "Free some space" in topic.send().until(state="waiting")["reason"]


@breadth
@case(fresh=True, only_chronik=True)
def empty_disk_names_the_tables_that_stay(cx):
    node = cx.new_broker("node")
    topic, _, (_, second) = start_with_records(cx, node, "data", "second")
    node.stop()
    (second / "lake").mkdir()
    node.tables["tables"] = {"url": f"file://{second}/lake"}
    node.start()
    ended = commands.run(cx, "cluster", "empty-disk", "--node", 1, second, code=8)
    assert f"still has the tables in {second}/lake" in ended.error, ended
    equal(layout(node, topic)["second"], [])


@breadth
@case(fresh=True, only_chronik=True)
def empty_disk_follows_symbolic_links(cx):
    node = cx.new_broker("node")
    first, second = give(node, "data", "second")
    node.start().stop()
    (first / "tables").mkdir(exist_ok=True)
    for name in "tables", "wal", "metadata":
        (first / name).symlink_to((first / name).rename(second / f"linked-{name}"))
    cx.use(node.start())
    ended = commands.run(cx, "cluster", "empty-disk", "--node", 1, second, code=8)
    for named in f"the tables in {first}/tables", f"the write-ahead log in {first}/wal", f"the target of the link {first}/metadata":
        assert named in ended.error, ended


@case(fresh=True, only_chronik=True)
def empty_disk_names_a_linked_replica_and_the_store_of_backups(cx):
    node = cx.new_broker("node")
    _, _, (first, second) = start_with_records(cx, node, "data", "second")
    node.stop()
    linked = next(first.glob("topics/*/*"))
    linked.symlink_to(linked.rename(second / "linked"))
    (second / "backups").mkdir()
    node.tables["backup"] = {"url": (second / "backups").as_uri()}
    (lake := first.with_name("lake")).mkdir()
    (lake / "orders").symlink_to(second / "backups")
    node.tables["tables"] = {"url": lake.as_uri()}
    node.start()
    ended = commands.run(cx, "cluster", "empty-disk", "--node", 1, second, code=8)
    for named in f"the target of the link {linked}", f"the backups in {second}/backups", f"the target of the link {lake}/orders":
        assert named in ended.error, ended


@breadth
@case(fresh=True, only_chronik=True)
def empty_disk_names_a_directory_of_its_disk_that_is_no_longer_listed(cx):
    node = cx.end_with_case(WithMount(cx.directory / "node"))
    _, _, (_, listed, unlisted) = start_with_records(cx, node, "data", "listed", "unlisted")
    node.stop()
    give(node, "data", "listed", "mount")
    node.start()
    assert str(unlisted) in commands.run(cx, "cluster", "empty-disk", "--node", 1, listed, code=8).error


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_transaction_whose_coordinator_has_lost_its_disk_is_aborted_by_command(cx):
    node = cx.new_broker("node")
    first, second = give(node, "data", "second")
    cx.use(node.start())
    commands.run(cx, "setting", "set", "--broker", 1, f"cordoned.log.dirs={second}")
    topic = cx.topic()
    produce_all(cx.producer(), topic, [(None, b"before")])
    commands.run(cx, "setting", "set", "--broker", 1, f"cordoned.log.dirs={first}")
    transactions.begin(transactions.producer(cx), topic, b"open")
    produce_all(cx.producer(), topic, [(None, b"behind")])
    states = layout(node, "__transaction_state")["second"]
    node.stop()
    shutil.rmtree(second)
    second.mkdir()
    (second / "accept-disk").touch()
    wait_for_offline(node.start(), "__transaction_state", states)
    assert "abort --hanging" in commands.run(cx, "cluster", "elect", "--unclean", "--topic", "__transaction_state", "--yes").error
    equal(transactions.read(cx, topic), [b"before"])
    commands.run(cx, "transaction", "abort", "--hanging", "--yes")
    transactions.shows(cx, topic, [b"before", b"behind"])


@breadth
@case(fresh=True, only_chronik=True)
def empty_disk_names_the_log_and_the_metadata_that_stay(cx):
    wal_dir = cx.directory / "node/mount/wal"
    node = cx.end_with_case(WithMount(cx.directory / "node", storage={"wal_dir": str(wal_dir)}))
    first, second, beside, _ = give(node, "data", "mount/second", "beside", "last")
    cx.use(node.start())
    log, metadata = f"the write-ahead log in {wal_dir}", f"the metadata in data_dir {first}"
    for directory, named, absent in (second, log, metadata), (beside, metadata, log), (first, metadata, log):
        ended = commands.run(cx, "cluster", "empty-disk", "--node", 1, directory, code=8)
        assert named in ended.error and absent not in ended.error, ended


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def an_accepted_snapshot_stops_a_table_until_that_is_acknowledged(cx):
    node = cx.new_broker("node")
    _, second = give(node, "data", "second")
    topic = TableTopic(cx, cx.use(node.start()), "append", partitions=2)
    topic.send().until_complete()
    placed = layout(node, topic.name)
    topic.configure({"chronik.table": "none"})
    node.stop()
    shutil.copytree(second, snapshot := cx.directory / "snapshot")
    node.start()
    topic.send()
    node.stop()
    shutil.rmtree(second)
    shutil.move(snapshot, second)
    (second / "accept-disk").touch()
    node.start()
    topic.configure({"chronik.table": "append"})
    cause = f"given up records of partition {placed['second'][0]}"
    assert cause in topic.until(state="stopped")["reason"]
    equal(list(node.data_dir.glob("metadata/set-back-*")), [])
    commands.run(cx, "topic", "delete", topic.name, "--yes")
    reason = topic.until(state="stopped")["reason"]
    assert cause in reason and "the topic was deleted" in reason, reason
    topic.command("resume")
    topic.until(state="off")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def tables_under_a_former_url_are_named_by_empty_disk_and_the_status(cx):
    node = cx.new_broker("node")
    _, second = give(node, "data", "second")
    node.start().stop()
    former, present = second / "lake", cx.directory.resolve() / "lake"
    for lake in former, present:
        lake.mkdir()
    node.tables["tables"] = {"url": f"file://{former}"}
    topic = TableTopic(cx, cx.use(node.start()), "append", partitions=1)
    topic.send().until_complete()
    topic.configure({"chronik.table": "none"})
    node.stop()
    node.tables["tables"] = {"url": f"file://{present}"}
    node.start()
    reason = topic.until(state="waiting")["reason"]
    assert reason.startswith("the files of the table cannot be checked") and "does not lie below `tables.url`" in reason, reason
    ended = commands.run(cx, "cluster", "empty-disk", "--node", 1, second, code=8)
    assert "tables of a former tables.url" in ended.error, ended
    node.stop()
    node.tables["tables"] = {"url": f"file://{former}"}
    node.start()
    topic.until(state="off")


@case(fresh=True, only_chronik=True)
def empty_disk_names_the_metadata_in_an_unlisted_data_dir(cx):
    node = cx.use(cx.end_with_case(WithMount(cx.directory / "node")).start())
    produce_all(cx.producer(), cx.topic(), [(None, b"value")])
    node.stop()
    give(node, "mount/second")
    node.start()
    assert "the metadata in data_dir" in commands.run(cx, "cluster", "empty-disk", "--node", 1, node.data_dir, code=8).error
