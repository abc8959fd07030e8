"""Under faults, the readers of a table get exactly what a read_committed consumer gets; for upserts, its last value of each key."""

import shutil

from harness import tables
from harness.context import equal, eventually
from harness.registry import breadth, case, needs
from harness.store import S3, Directory
from harness.tables import WAIT_S, TableTopic

MODES = ("append", "upsert")


@case(fresh=True, only_chronik=True, timeout_s=400)
def kills_aborted_transactions_and_changing_schemas(cx):
    for topic in written_under_kills(cx, rounds=2):
        topic.check()


@breadth
@needs("iceberg")
@case(fresh=True, only_chronik=True, timeout_s=900)
def many_kills_and_the_java_library(cx):
    for topic in written_under_kills(cx, rounds=8):
        topic.check(readers=("pyiceberg", "duckdb", "java"))


def written_under_kills(cx, rounds):
    topics = [TableTopic(cx, cx.broker, mode) for mode in MODES]
    for _ in range(rounds):
        for topic in topics:
            topic.transact().evolve()
            for _ in range(4):
                topic.send().until_complete()
        for topic in topics:
            topic.send(300)
        cx.broker.kill()
        cx.broker.start()
    return [topic.send() for topic in topics]


@breadth
@case(fresh=True, only_chronik=True, timeout_s=900)
def lost_responses_and_commits_that_outlive_their_node(cx):
    node = tables.single_node(cx, store := S3(cx))
    for mode in MODES:
        topic = TableTopic(cx, node, mode, s3=store)
        for kind, path, is_killed in [
            ("lose", "metadata.json", False),
            ("cut", ".parquet", False),
            ("lose", "metadata.json", True),
            ("slow", "metadata.json", True),
        ]:
            topic.send().until_complete()
            fault = store.fail(kind, methods=("PUT",), path=path, delay_s=WAIT_S, times=1 if kind == "slow" else None)
            topic.send().evolve()
            eventually(lambda fault=fault: fault.hits, "the writer meets the fault", WAIT_S)
            if is_killed:
                node.kill()
                node.start()
            else:
                topic.until(state="waiting")
            store.heal()
        topic.send().check()
        topic.configure({"chronik.table": "none"})


@breadth
@case(nodes=3, only_chronik=True, timeout_s=900)
def a_paused_writer_commits_a_version_that_was_deleted_meanwhile(cx):
    cluster, store = cx.new_cluster(), S3(cx)
    store.attach(*cluster.nodes)
    cluster.start()
    for mode in MODES:
        topic = TableTopic(cx, cluster[1], mode, s3=store)
        cluster.wait_in_sync(topic.name)
        writer = cluster[topic.transact().until_complete()["writer"]]
        topic.node = cluster.others(writer)[0]
        fault = store.fail("slow", methods=("PUT",), path="metadata.json", times=1, delay_s=600)
        topic.send()
        eventually(lambda fault=fault: fault.hits, "the writer commits", WAIT_S)
        writer.pause()
        held = next(path for method, path in reversed(store.requests) if method == "PUT" and "metadata.json" in path)
        held = held[held.index("tables/") :]
        topic.until_complete()
        topic.producer = cx.producer(bootstrap_servers=topic.node.bootstrap)
        eventually(lambda topic=topic, held=held: topic.send().until_complete() and not store.keys(held), "the held version is deleted", 400)
        store.heal()
        writer.resume()
        cluster.wait_in_sync(topic.name)
        topic.send().check()
        topic.configure({"chronik.table": "none"})


@breadth
@case(nodes=3, only_chronik=True, timeout_s=900)
def each_node_is_killed_while_files_are_merged_and_deleted(cx):
    cluster = cx.new_cluster()
    Directory(cx).attach(*cluster.nodes)
    for node in cluster.nodes:
        node.tables["tables"] = {"snapshot_retention": "1s", "threads": 2}
    cluster.start()
    topics = [TableTopic(cx, cluster[1], mode, partitions=6) for mode in MODES]
    for node in cluster.nodes:
        for topic in topics:
            topic.transact().evolve()
            topic.node = cluster.others(node)[0]
        node.kill()
        for topic in topics * 6:
            topic.send().until_complete()
        cluster.come_back([node])
        for name in (*MODES, "__transaction_state", "__schemas"):
            cluster.wait_in_sync(name)
    for topic in topics:
        topic.until_swept()
        topic.check()
        equal(topic.until()["missed_offsets"], 0)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=600)
def another_program_rewrites_the_files_and_rolls_back(cx):
    def roll_back(table):
        table.manage_snapshots().set_current_snapshot(ref_name="early").commit()

    for mode in MODES:
        topic = TableTopic(cx, cx.broker, mode)
        topic.send().until_complete()
        topic.change(lambda table: table.manage_snapshots().create_tag(table.current_snapshot().snapshot_id, "early").commit())
        for _ in range(3):
            topic.change(lambda table: table.overwrite(table.scan().to_arrow().sort_by("_key")))
            topic.evolve()
            for _ in range(4):
                topic.send(10).until_complete()
            topic.check()
        topic.change(roll_back)
        assert "rolled the table back" in topic.send().until(state="stopped")["reason"]
        topic.command("resume")
        topic.check()


@breadth
@case(fresh=True, only_chronik=True, timeout_s=600)
def a_truncated_log_and_a_restored_store_stop_the_table(cx):
    node = tables.single_node(cx, store := Directory(cx))
    topic = TableTopic(cx, node, "append", partitions=1)

    def go_back(directory):
        """Returns the rows before the directory is replaced by its earlier copy."""
        topic.send().until_complete()
        node.stop()
        shutil.copytree(directory, cx.directory / "copy")
        node.start()
        rows = topic.send().check()
        node.stop()
        shutil.rmtree(directory)
        shutil.move(cx.directory / "copy", directory)
        node.start()
        return rows

    go_back(store.path)
    assert "is missing" in topic.until(state="stopped")["reason"]
    topic.command("resume")
    rows, topic.producer = go_back(node.data_dir), None
    assert "lost its records from offset 90" in topic.until(state="stopped")["reason"]
    topic.send(50).command("resume")
    topic.check(rows + topic.consumed()[90:])
