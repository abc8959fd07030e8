"""No table takes the value of Debezium's placeholder from before lost records, whenever it was built."""

import shutil

from harness import commands, tables
from harness.api import Api
from harness.backups import Backups
from harness.compaction import purge_tombstones
from harness.configs import config_values
from harness.context import equal, eventually
from harness.disks import give, layout
from harness.followers import leader_and_followers
from harness.links import linked, wait_until_equal
from harness.registry import breadth, case
from harness.store import Directory
from harness.table_readers import Readers
from harness.tables import PLACEHOLDER, WAIT_S, body, configure, rebuild, resume, send
from harness.topics import delete_before

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 400}
UPSERT = {"chronik.table": "upsert", "chronik.table.interval.ms": "50"}
BEFORE = [(b"changed", body("old")), (b"earlier", body("earlier")), (b"earlier", body(PLACEHOLDER))]
LOST = [(b"changed", body("the lost value"))]
AFTER = [(b"changed", body(PLACEHOLDER)), (b"later", body("later")), (b"later", body(PLACEHOLDER))]
ROWS = {b"earlier": "earlier", b"changed": None, b"later": "later"}


@case(**OWN)
def a_new_table_finds_the_losses_of_an_older_disk(cx):
    node = cx.new_broker("node")
    _, second = give(node, "data", "second")
    cx.use(node.start())
    topics = staying, moving = [cx.topic(2) for _ in range(2)]
    lost = {topic: layout(node, topic)["second"][0] for topic in topics}
    send(cx, staying, BEFORE, partition=lost[staying])
    send(cx, moving, BEFORE, partition=1 - lost[moving])
    # The metadata keep only the second loss.
    for after in AFTER, [(b"last", body("last"))]:
        node.stop()
        shutil.copytree(second, snapshot := cx.directory / "snapshot")
        node.start()
        for topic in topics:
            send(cx, topic, LOST, partition=lost[topic])
        node.stop()
        set_back(second, snapshot)
        (second / "accept-disk").touch()
        node.start()
        for topic in topics:
            send(cx, topic, after, partition=lost[topic])
    # This leader epoch follows no loss.
    node.stop()
    node.start()
    for topic, scope in (staying, "auto"), (moving, "topic"):
        send(cx, topic, [(b"last", body(PLACEHOLDER))], partition=lost[topic])
        configure(node, topic, {**UPSERT, "chronik.table.key.scope": scope})
        check(node, topic, {**ROWS, b"last": "last"})
    equal([tables.status(node, topic)["guessed_rows"] for topic in topics], [0, 4])


@breadth
@case(**OWN)
def a_node_remembers_that_its_disk_was_set_back(cx):
    check_takeover(cx, set_back)


@breadth
@case(**OWN)
def a_node_remembers_that_its_directory_is_a_copy(cx):
    check_takeover(cx, lambda directory, snapshot: (shutil.rmtree(directory), snapshot.rename(directory)))


@breadth
@case(**OWN)
def a_moved_directory_has_lost_nothing_for_a_rebuild(cx):
    node = tables.single_node(cx, store := Directory(cx))
    send(cx, topic := cx.topic(configs=UPSERT), BEFORE)
    tables.until(node, topic, rows=2, behind_offsets=0)
    eventually(lambda: any("writers/" in key and "#" not in key for key in store.keys("")), "a heartbeat", WAIT_S)
    node.stop()
    shutil.copytree(node.data_dir.rename(cx.directory / "former"), node.data_dir)
    tables.until(node.start(), topic, state="stopped")
    resume(node, topic)
    tables.until_complete(node, topic)
    send(cx, topic, AFTER)
    check(node, topic)
    rebuild(cx, topic)
    equal(tables.until(node, topic, rows=3, behind_offsets=0)["bad_rows"], 0)


@case(**OWN)
def a_rebuild_remembers_that_the_logs_were_set_back_beside_their_table(cx):
    node, topic = tables.single_node(cx), cx.topic(configs=UPSERT)
    send(cx, topic, BEFORE)
    tables.until(node, topic, rows=2, behind_offsets=0)
    node.stop()
    shutil.copytree(node.data_dir, snapshot := cx.directory / "snapshot", ignore=shutil.ignore_patterns("tables"))
    node.start()
    send(cx, topic, [*LOST, (b"lost", body("lost"))])
    tables.until(node, topic, rows=3, behind_offsets=0)
    node.stop()
    (node.data_dir / "tables").rename(snapshot / "tables")
    set_back(node.data_dir, snapshot)
    tables.until(node.start(), topic, state="stopped")
    send(cx, topic, AFTER)
    rebuild(cx, topic)
    check(node, topic)


def check_takeover(cx, replace):
    node = tables.single_node(cx, Directory(cx))
    repeated, late, rebuilt, new = *(cx.topic(configs=UPSERT) for _ in range(3)), cx.topic()
    for topic in repeated, late, rebuilt, new:
        send(cx, topic, BEFORE)
    for topic in repeated, late, rebuilt:
        tables.until(node, topic, rows=2, behind_offsets=0)
    configure(node, repeated, {"chronik.table": "none"})
    node.stop()
    shutil.copytree(node.data_dir, snapshot := cx.directory / "snapshot")
    node.start()
    # Both histories end with the same record.
    send(cx, repeated, [(b"first", body("first")), (b"same", body("same"))], timestamp=1000)
    configure(node, repeated, UPSERT)
    tables.until(node, repeated, rows=4)
    beats = [directory / "table-beats" for directory in (node.data_dir, snapshot)]
    eventually(lambda: not beats[1].exists() or beats[0].read_text() != beats[1].read_text(), "a heartbeat of this run", WAIT_S)
    noted = eventually(lambda: beats[0].exists() and beats[0].read_text(), "a heartbeat", WAIT_S)
    eventually(lambda: beats[0].read_text() != noted, "the store has that heartbeat", WAIT_S)
    node.stop()
    replace(node.data_dir, snapshot)
    node.start()
    send(cx, repeated, [(b"second", body("second")), (b"same", body("same"))], timestamp=1000)
    configure(node, repeated, UPSERT)
    for topic in repeated, late, rebuilt:
        tables.until(node, topic, state="stopped")
    resume(node, repeated)
    tables.until_complete(node, repeated)
    noted = eventually(lambda: beats[0].exists() and beats[0].read_text(), "a heartbeat", WAIT_S)
    eventually(lambda: beats[0].read_text() != noted, "a heartbeat stores the takeover", WAIT_S)
    node.stop()
    node.start()
    for topic in late, rebuilt, new:
        send(cx, topic, AFTER)
    resume(node, late)
    rebuild(cx, rebuilt)
    configure(node, new, UPSERT)
    for topic in late, rebuilt, new:
        check(node, topic)
    equal(tables.until_complete(node, repeated)["rows"], 5)


@breadth
@case(**OWN)
def a_restore_leaves_a_placeholder_unknown(cx):
    node, topic = cx.broker, restored(cx)
    send(cx, topic, AFTER)
    configure(node, topic, UPSERT)
    check(node, topic)


@breadth
@case(**OWN)
def a_failover_leaves_a_placeholder_unknown(cx):
    east, west = linked(cx)
    topics = running, new = [east.topic(name=name) for name in ("running", "new")]
    for topic in topics:
        send(east, topic, BEFORE)
        wait_until_equal(east, west, topic)
    configure(west.broker, running, UPSERT)
    tables.until(west.broker, running, rows=2)
    for topic in topics:
        west.link("failover", topic, "--yes")
        send(west, topic, AFTER)
    configure(west.broker, new, UPSERT)
    for topic in topics:
        check(west.broker, topic)


@breadth
@case(**OWN)
def a_repair_is_no_compaction_and_no_gap_of_a_restore(cx):
    node = cx.broker
    topics = new, behind = cx.topic(), restored(cx)
    configure(node, behind, {**UPSERT, "chronik.table": "append"})
    tables.until(node, behind, rows=3)
    tables.switch_off(node, behind)
    for topic in topics:
        for records in BEFORE, LOST, AFTER[1:]:
            send(cx, topic, records)
    node.stop()
    for path in (node.data_dir / "topics").rglob("*.log"):
        path.write_bytes(path.read_bytes().replace(b"the lost value", b"the LOST value"))
    commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False)
    node.start()
    configure(node, new, UPSERT)
    tables.until(node, new, rows=3, behind_offsets=0)
    send(cx, new, AFTER[:1])
    check(node, new)
    configure(node, behind, {"chronik.table": "append"})
    equal(tables.until(node, behind, rows=8)["missed_offsets"], 1)


@breadth
@case(**OWN)
def a_table_counts_the_offsets_that_its_mirror_has_missed(cx):
    east, west = linked(cx)
    send(east, topic := east.topic(), BEFORE)
    wait_until_equal(east, west, topic)
    configure(west.broker, topic, {"chronik.table": "append", "chronik.table.interval.ms": "10"})
    tables.until(west.broker, topic, rows=3)
    west.link("pause", topic)
    west.restart()
    send(east, topic, LOST + AFTER)
    delete_before(east, topic, 4)
    west.link("resume", topic)
    equal(tables.until(west.broker, topic, rows=6)["missed_offsets"], 1)


@case(**OWN)
def a_placeholder_stays_unknown_behind_a_compaction_that_the_source_has_ended(cx):
    east, west = linked(cx)
    send(east, topic := east.topic(configs={"cleanup.policy": "compact"}), BEFORE[:1])
    wait_until_equal(east, west, topic)
    west.link("pause", topic)
    west.restart()
    send(east, topic, LOST + AFTER[:1])
    purge_tombstones(east, east.broker, topic, 1, policy="delete")
    west.link("resume", topic)
    eventually(lambda: len(west.records(topic)) == 2 and config_values(west, "topic", topic)["cleanup.policy"] == "delete", "it is copied")
    configure(west.broker, topic, UPSERT)
    equal(tables.until(west.broker, topic, rows=1, behind_offsets=0)["bad_rows"], 1)


@breadth
@case(**OWN)
def the_takeover_by_a_follower_leaves_a_placeholder_unknown(cx):
    leader, first, second, topic = leader_and_followers(cx)
    commands.until_it_says(cx, "", "cluster", "upgrade", code=commands.DONE)
    send(cx, topic, BEFORE, partition=0)
    first.read(topic, count=len(BEFORE))
    for node in first, second, leader:
        node.stop()
    (place := cx.directory / "tables").mkdir()
    first.leads(second).variables["CHRONIK_TABLES__URL"] = f"file://{place}"
    cx.use(first.start())
    send(cx, topic, AFTER, partition=0)
    configure(first, topic, UPSERT)
    check(first, topic)


def restored(cx):
    topic, backup = cx.topic(), Backups(cx, Directory(cx))
    send(cx, topic, BEFORE)
    backup("create")
    send(cx, topic, LOST)
    Api(cx.broker).delete(f"/topics/{topic}")
    backup("restore", topic)
    return topic


def set_back(directory, snapshot):
    """The directory keeps its time of creation."""
    for path in directory.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    for path in snapshot.iterdir():
        path.rename(directory / path.name)
    snapshot.rmdir()


def check(node, topic, wanted=ROWS):
    status = tables.until(node, topic, state="running", behind_offsets=0, rows=len(wanted))
    equal(({row["_key"]: row["body"] for row in Readers.of(node).duckdb(topic)}, status["bad_rows"]), (wanted, 1), topic)
