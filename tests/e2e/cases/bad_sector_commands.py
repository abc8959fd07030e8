"""Commands and starts that read the directory of a stopped node, in which the disk cannot read a sector."""

import json
import os
import subprocess
from pathlib import Path

from harness import tables
from harness.commands import FAILED, Ended
from harness.context import equal, eventually
from harness.disks import give, layout
from harness.journal import set_variables
from harness.moves import reassign
from harness.records import produce_all
from harness.recovery import recover
from harness.registry import breadth, case
from harness.topics import create_on

SOURCE = Path(__file__).parents[1] / "harness/bad_sector.c"


def bad_sector(cx, file, position):
    """Returns the variables of a process that cannot read the sector of `file` at `position`."""
    library = cx.directory / "bad_sector.so"
    if not library.exists():
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, SOURCE], check=True)
    return {"LD_PRELOAD": str(library), "BAD_INODE": str(file.stat().st_ino), "BAD_POSITION": str(position // 4096 * 4096)}


def run(cx, file, position, *arguments, **variables):
    """Runs a command that cannot read the sector of `file` at `position`."""
    variables |= bad_sector(cx, file, position)
    line = [os.environ["E2E_SERVER"], *arguments]
    return Ended(subprocess.run(line, env=variables, capture_output=True, text=True, timeout=60, check=False))


@case(only_chronik=True)
def the_configuration_takes_the_node_id_from_the_copy_of_the_identity(cx):
    node = cx.new_broker("broker", settings={"node.id": "2"}).start()
    node.stop()

    def show():
        line = ["config", "show", "-o", "json", "-d", node.data_dir]
        return run(cx, node.data_dir / "node.properties", 0, *line, CHRONIK_CLUSTER_PEERS="127.0.0.1:1:2:3,127.0.0.1:4:5:6")

    equal(json.loads(show().out)["node_id"], 2)
    (node.data_dir / ".node.properties.copy").unlink()
    assert "could be any of [1, 2]" in show().error


@case(nodes=2, only_chronik=True)
def a_dry_run_of_recover_reads_copies_and_gives_up_no_commit(cx):
    node = cx.cluster[1]
    create_on(cx, "orders", [1])
    produce_all(cx.producer(), "orders", [(None, b"the last commit")])
    cx.cluster.kill()
    dry_run = ["cluster", "recover", "--dry-run", "--data-dir", node.data_dir]

    (log,) = (file for file in (node.data_dir / "wal").glob("*.wal") if b"the last commit" in file.read_bytes())
    before = log.read_bytes()
    refused = run(cx, log, len(before.rstrip(b"\0")) - 1, *dry_run)
    assert refused.code == FAILED and log.name in refused.error, refused
    assert log.read_bytes() == before, "the dry run has changed the write-ahead log"
    plan = recover(cx, [node], "--dry-run", says="orders 0 1 1 0 yes leads")

    with_copy = run(cx, node.data_dir / "node.properties", 0, *dry_run)
    assert with_copy.code == 0 and next(line for line in plan.splitlines() if "orders" in line) in with_copy.out, with_copy


@case(fresh=True, only_chronik=True, timeout_s=400)
def a_table_stops_for_an_unreadable_last_commit(cx):
    lose_last_commit(cx, "data")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_table_stops_for_an_unreadable_last_commit_of_a_further_disk(cx):
    lose_last_commit(cx, "data", "second")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def a_table_stops_for_an_unreadable_last_commit_of_a_sole_replica(cx):
    cluster = cx.new_cluster()
    for node in cluster.nodes:
        give(node, "second")
        node.tables["tables"] = {"url": (cx.directory / "tables").as_uri()}
    (cx.directory / "tables").mkdir()
    cluster.start()
    node, topic = cluster[1], tables.TableTopic(cx, cluster[2], "append", partitions=1, configs={"min.insync.replicas": "1"})
    reassign(node, topic.name, [1])
    eventually(lambda: cluster.partitions(topic.name)[0].replicas == [1], "one replica is left", timeout_s=60)
    topic.send().until_complete()
    topic.configure({"chronik.table": "none"})
    topic.until(state="off")
    crash_and_check(cx, node, node.directory / "second", topic, 0)


def lose_last_commit(cx, *names):
    """The last of the directories loses a record that the table has not read."""
    node = cx.new_broker("node")
    directory = give(node, *names)[-1] if len(names) > 1 else node.data_dir
    topic = tables.TableTopic(cx, cx.use(node.start()), "append", partitions=2)
    topic.send().until_complete()
    partition = layout(node, topic.name)[names[-1]][0] if len(names) > 1 else 0
    topic.configure({"chronik.table": "none"})
    # No turn is under way after it.
    node.stop()
    node.start()
    crash_and_check(cx, node, directory, topic, partition)
    assert "the end of a write-ahead log was unreadable" in node.log_path.read_text()


def crash_and_check(cx, node, directory, topic, partition):
    producer = cx.producer()
    producer.produce(topic.name, b"the last commit", partition=partition)
    equal(producer.flush(tables.WAIT_S), 0)
    node.kill()
    (log,) = (file for file in (directory / "wal").glob("*.wal") if b"the last commit" in file.read_bytes())
    set_variables(node, **bad_sector(cx, log, len(log.read_bytes().rstrip(b"\0")) - 1))
    node.start()
    topic.configure({"chronik.table": "append"})
    assert "cannot read the sector at the end" in node.log_path.read_text()
    assert "may have given up records" in topic.until(state="stopped")["reason"]
    topic.command("resume")
    topic.until_complete()
