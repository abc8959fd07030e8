"""The files of a table, retention and compaction that wait for it, its settings and its rights."""

import os
import subprocess
from pathlib import Path

from confluent_kafka.admin import NewPartitions
from harness import acls, backups, commands, http, tables, tiering
from harness.acls import ALTER_CONFIGS, CREATE, READ, TOPIC, Right, Secured
from harness.api import Api
from harness.backups import Backups
from harness.context import equal, eventually, files_below
from harness.messages import errors
from harness.registry import breadth, case
from harness.schema_registry import Registry, framed
from harness.store import S3, Directory, Handler, serve
from harness.table_readers import Readers
from harness.tables import WAIT_S, TableTopic

EAGER = {"log.retention.check.interval.ms": "100", "log.cleaner.backoff.ms": "100"}
ON = {"chronik.table": "append", "chronik.table.interval.ms": "50"}
CORRUPT_MESSAGE = 2
TOPIC_DENIED = 29


@case(fresh=True, only_chronik=True, timeout_s=400)
def files_are_merged_and_only_unused_ones_of_the_writer_are_deleted(cx):
    node = tables.single_node(cx, snapshot_retention="1s", threads=2)
    assert not (node.data_dir / "tables").exists() and "tables\n" not in thread_names(node)
    topics = [TableTopic(cx, node, mode) for mode in ("append", "upsert")]
    for topic in topics:
        topic.send().until_complete()
        topic.change(lambda table: table.manage_snapshots().create_tag(table.current_snapshot().snapshot_id, "early").commit())
        for name in ("theirs.parquet", f"t0-{'0' * 32}.parquet"):
            (topic.directory() / "data" / name).touch()
    for _ in range(22):
        for topic in [topic.send() for topic in topics]:
            topic.until_complete()
    for topic in topics:
        topic.until_swept()
        table, used = Readers.of(node).table(topic.name), {"theirs.parquet"}
        for snapshot in table.snapshots():
            used.add(Path(snapshot.manifest_list).name)
            for manifest in snapshot.manifests(table.io):
                paths = [manifest.manifest_path, *(entry.data_file.file_path for entry in manifest.fetch_manifest_entry(table.io))]
                used.update(Path(path).name for path in paths)
        eventually(lambda topic=topic, used=used: stored(topic) == used, lambda topic=topic, used=used: f"no difference: {stored(topic) ^ used}")
        assert table.snapshot_by_name("early") and len(table.snapshots()) <= 12, table.snapshots()
        assert len(table.scan().plan_files()) < 20 and len(list(topic.directory().glob("metadata/*.json"))) <= 20
        rows, metric = topic.check(), http.scrape(node)
        equal([metric(f"chronik_table_{name}", topic=topic.name) for name in ("rows", "bad_rows")], [len(rows), sum(row[-1] is not None for row in rows)])
        assert metric("chronik_table_lag_seconds", topic=topic.name) is not None


@case(fresh=True, only_chronik=True, timeout_s=400)
def a_rebuild_keeps_the_old_table_until_the_new_one_has_no_problem(cx):
    from pyiceberg.table import StaticTable

    node = tables.single_node(cx, snapshot_retention="1s")
    flawed, continued, sound = (cx.topic(configs=ON) for _ in range(3))
    for topic in (flawed, continued):
        send(cx, topic, [(None, framed(999_999))])
    send(cx, sound, [(None, b"value")])

    def rebuild(topic):
        place = Path(tables.until(node, topic, rows=1)["location"].removeprefix("file://"))
        assert place.name in commands.run(cx, "table", "rebuild", topic, "--yes", "--http", f"127.0.0.1:{node.http_port}").error
        tables.until(node, topic, rows=1)
        return place

    kept, expiring = [rebuild(flawed), rebuild(flawed)], rebuild(sound)
    eventually(lambda: not files_below(expiring), "the table that a sound one has replaced is deleted", WAIT_S)
    for place in kept:
        last = place / "metadata" / f"v{tables.DirectoryCatalog(place).version}.metadata.json"
        equal(len(StaticTable.from_metadata(f"file://{last}").scan().to_arrow()), 1)
    equal(Api(node).send("POST", f"/tables/{flawed}:resume").status, 204)
    eventually(lambda: not any(map(files_below, kept)), "both replaced tables are deleted", WAIT_S)
    equal([len(Readers.of(node).duckdb(topic)) for topic in (flawed, sound)], [1, 1])

    old = rebuild(continued)
    [mark] = old.parent.glob(f"{continued}-*/metadata/replaces-*")
    commit = old / "metadata" / "v999.metadata.json"
    commit.touch()
    os.utime(commit, (mark.stat().st_mtime + 1,) * 2)
    equal(Api(node).send("POST", f"/tables/{continued}:resume").status, 204)
    eventually(lambda: not mark.exists(), "the replaced table expires", WAIT_S)
    assert list(old.glob("data/*")), "a table that was written after the rebuild is deleted"


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_rebuild_keeps_the_old_table_while_the_new_one_lacks_a_file(cx):
    node, topic = tables.single_node(cx, snapshot_retention="1s"), cx.topic(configs=ON)
    # The bad row keeps the old table until the file is gone.
    send(cx, topic, [(None, framed(999_999))])
    old = Path(tables.until(node, topic, rows=1)["location"].removeprefix("file://"))
    commands.run(cx, "table", "rebuild", topic, "--yes", "--http", f"127.0.0.1:{node.http_port}")
    [file] = Path(tables.until(node, topic, rows=1)["location"].removeprefix("file://")).glob("data/*")
    away = file.rename(cx.directory / "away")
    equal(Api(node).send("POST", f"/tables/{topic}:resume").status, 204)
    assert "is missing" in tables.until(node, topic, state="waiting")["reason"]
    assert list(old.glob("data/*")), "the last copy of the rows is deleted"
    away.rename(file)
    eventually(lambda: not files_below(old), "the replaced table is deleted", WAIT_S)


@case(fresh=True, only_chronik=True, timeout_s=400)
def a_rebuild_is_refused_for_lost_schemas_and_damaged_records(cx):
    node = tables.single_node(cx)
    typed, damaged = (cx.topic(configs=ON) for _ in range(2))
    schema_id = Registry(node).register(f"{typed}-value", '{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}')
    send(cx, typed, [(None, framed(schema_id, b"\x14"))])
    tables.until(node, typed, rows=1, bad_rows=0)
    for query in ("", "?permanent=true"):
        Registry(node).answer("DELETE", f"/subjects/{typed}-value{query}")
    assert "no longer has the schemas" in tables.refused_rebuild(cx, typed)
    equal([row["a"] for row in Readers.of(node).duckdb(typed)], [10])

    Api(node).patch(f"/topics/{damaged}", {"configs": {"segment.bytes": "1048576"}})
    values = [os.urandom(600_000) for _ in range(4)]
    for value in values:
        send(cx, damaged, [(None, value)])
    tables.until(node, damaged, rows=4)
    node.stop()
    [segment] = [path for path in node.data_dir.glob("topics/*/0/*.log") if values[1] in path.read_bytes()]
    segment.write_bytes(segment.read_bytes().replace(values[1], bytes(len(values[1]))))
    node.start()
    fetch = {"ReplicaId": -1, "MaxBytes": 1, "Topics": [{"Topic": damaged, "Partitions": [{"FetchOffset": 1, "PartitionMaxBytes": 1}]}]}
    acls.anonymous(node).ask("Fetch", fetch, 11, until=lambda response: CORRUPT_MESSAGE in errors(response))
    assert "partition 0 are damaged" in tables.refused_rebuild(cx, damaged)
    equal(len(Readers.of(node).duckdb(damaged)), 4)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_rebuild_is_refused_while_the_store_is_away(cx):
    node = tables.single_node(cx, store := S3(cx))
    send(cx, topic := cx.topic(configs=ON), [(None, b"a")])
    tables.until(node, topic, rows=1)
    for kind in "away", "forbidden":
        fault = store.fail(kind)
        assert "cannot be compared with the schemas" in tables.refused_rebuild(cx, topic)
        store.faults.remove(fault)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def old_rows_expire_unless_upkeep_is_off(cx):
    node = tables.single_node(cx, upkeep="false")
    topics = [cx.topic(configs={**ON, "chronik.table": mode, "chronik.table.retention.ms": "86400000", "retention.ms": "-1"}) for mode in ("append", "upsert")]
    for topic in topics:
        for index in range(22):
            send(cx, topic, [(b"%d" % index, b"old")], timestamp=1000 + index)
            tables.until(node, topic, rows=index + 1, files=index + 1)
        send(cx, topic, [(b"0", b"new")])
        tables.until_complete(node, topic)
    restart(node, upkeep="true")
    for topic in topics:
        tables.until(node, topic, rows=1, files=1)
        send(cx, topic, [(b"1", b"new")])
        tables.until(node, topic, rows=2)
        equal([row["_text"] for row in Readers.of(node).duckdb(topic)], ["new"] * 2)


@case(EAGER, fresh=True, only_chronik=True, timeout_s=400)
def retention_and_compaction_wait_for_a_table_whose_store_is_away(cx):
    # A disk of its own, because nothing waits on one that is nearly full.
    node, lake = cx.use(cx.new_broker("node", disk_mib=400, storage={"disk_reserve": "16MiB", "wal_file_size": "8MiB"})), cx.directory.resolve() / "lake"
    Directory(cx).attach(node)
    node.tables["tables"] = {"url": f"file://{lake}"}
    node.start()
    compacted = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1", "delete.retention.ms": "0"}
    kinds = [{"retention.ms": "1"}, {"retention.ms": "1", "remote.storage.enable": "true"}, compacted]
    held, free = ([cx.topic(configs=configs | more) for configs in kinds] for more in (ON, {}))
    for topic in held + free:
        send(cx, topic, [(b"key", b"%d" % index) for index in range(50)])

    def until_cleaned(topics):
        eventually(lambda: [len(backups.records(cx, topic)) for topic in topics] == [0, 0, 1], "the old records are gone", WAIT_S)

    until_cleaned(free)
    for topic in held:
        assert str(lake) in tables.until(node, topic, state="waiting")["reason"]
    assert tiering.problem(node, "INCOMPLETE_TABLES").startswith("3 tables")
    lake.mkdir()
    for topic in held:
        tables.until(node, topic, state="running", rows=50, missed_offsets=0)
    until_cleaned(held)
    equal(tiering.problem(node, "INCOMPLETE_TABLES"), "")


@breadth
@case(EAGER, fresh=True, only_chronik=True, timeout_s=400)
def a_filling_disk_ends_the_wait(cx):
    node = cx.use(cx.new_broker("node", disk_mib=200, storage={"disk_reserve": "110MiB", "wal_file_size": "8MiB"})).start()
    topic = cx.topic(configs={**ON, "retention.ms": "1"})
    tables.until_complete(node, topic)
    send(cx, topic, [(None, b"value")])
    assert "Free some space" in tables.until(node, topic, state="waiting")["reason"]
    eventually(lambda: not backups.records(cx, topic), "retention deletes the record", WAIT_S)


@breadth
@case(EAGER, fresh=True, only_chronik=True, timeout_s=400)
def missed_offsets_are_reported_and_stop_an_upsert_table(cx):
    node = cx.broker
    for mode in ("append", "upsert"):
        topic = TableTopic(cx, node, mode, partitions=1)
        rows = topic.send().check()
        topic.configure({"chronik.table": "none"})
        # No turn is under way after it.
        restart(node)
        topic.send()
        acls.anonymous(node).do("DeleteRecords", {"Topics": [{"Name": topic.name, "Partitions": [{"Offset": 40}]}], "TimeoutMs": 30_000})
        topic.configure({"chronik.table": mode})
        if mode == "append":
            topic.check(rows + topic.consumed())
            equal(http.scrape(node)("chronik_table_missed_offsets", topic=mode), 10)
        else:
            assert "rows of deleted keys" in topic.until(state="stopped")["reason"]
            topic.command("resume")
            topic.until(state="running", missed_offsets=10)
        assert tiering.problem(node, "INCOMPLETE_TABLES")
        topic.command("resume")
        topic.until(state="running", missed_offsets=0, behind_offsets=0)
        equal(tiering.problem(node, "INCOMPLETE_TABLES"), "")
    topic.configure({"chronik.table": "append"})
    assert "written as upsert" in topic.until(state="waiting")["reason"]
    topic.command("rebuild")
    cx.admin().create_partitions([NewPartitions(topic.name, 2)])[topic.name].result(WAIT_S)
    topic.mode, topic.partitions, topic.producer = "append", 2, None
    topic.send().check()


@breadth
@case(EAGER, fresh=True, only_chronik=True, timeout_s=400)
def a_table_begins_with_tiered_compacted_and_restored_records(cx):
    node = tables.single_node(cx, store := Directory(cx), memory="16MiB")
    tiered = tiering.TieredTopic(cx, store)
    tiered.fill(600)
    tiered.alter(ON)
    assert tables.until(node, tiered.name, rows=600)["files"] > 2
    equal({row["_offset"]: row["_raw"] for row in Readers.of(node).duckdb(tiered.name)}, {offset: tiering.value(offset) for offset in range(600)})
    tiered.delete()

    topic = TableTopic(
        cx, node, "upsert", configs={"chronik.table": "none", "cleanup.policy": "compact", "max.compaction.lag.ms": "1", "delete.retention.ms": "0"}
    )
    topic.send(600).transact()
    eventually(lambda: len(backups.records(cx, topic.name, 3)) <= 120, "the topic is compacted", WAIT_S)
    topic.configure({"chronik.table": "upsert"})
    rows, first = topic.check(), topic.directory()
    (backup := Backups(cx, store))("create")
    backups.destroy(cx, [node])
    node.start()
    backup("restore", "--skip", "tables")
    topic.check(rows)
    assert topic.directory() != first and first.exists() and topic.until()["missed_offsets"] == 0
    topic.producer = None
    topic.send().check()


@breadth
@case(fresh=True, only_chronik=True, timeout_s=900)
def keys_beyond_the_memory_stop_a_table(cx):
    node = tables.single_node(cx, memory="16MiB")
    first, second = (cx.topic(configs={**ON, "chronik.table": "upsert"}) for _ in range(2))
    for topic, count in [(first, 130_000), (second, 130_000), (first, 10)]:
        send(cx, topic, ((b"%d" % key, b"") for key in range(count)))
        tables.until(node, topic, 400, rows=130_000, behind_offsets=0)
        assert http.scrape(node)("chronik_table_key_memory_bytes") <= 8 << 20
    send(cx, first, ((b"%d" % key, b"") for key in range(130_000, 250_000)))
    assert "Raise `memory`" in tables.until(node, first, 400, state="stopped")["reason"]
    restart(node, memory="64MiB")
    Api(node).send("POST", f"/tables/{first}:resume")
    tables.until(node, first, 400, rows=250_000)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_second_thread_writes_while_one_table_waits_for_the_store(cx):
    node = tables.single_node(cx, store := S3(cx), threads=2)
    with store.overlapping(2, methods=("PUT",), path="v1.metadata.json"):
        for topic in [cx.topic(configs=ON) for _ in range(2)]:
            tables.until_complete(node, topic)


@case(fresh=True, only_chronik=True)
def the_settings_of_a_catalog_reach_it(cx):
    class Catalog(Handler):
        def do_GET(self):
            seen.append(f"{self.path} {self.headers['Authorization']}")
            self.respond(200 if "/config" in self.path else 503, b"{}")

        def do_POST(self):
            seen.append(f"{self.path} {self.rfile.read(int(self.headers['Content-Length'])).decode()}")
            self.respond(200, b'{"access_token": "issued"}')

    def until_seen(*texts):
        eventually(lambda: all(text in str(seen) for text in texts), lambda: f"{texts} in {seen}")

    seen, url, secret = [], serve(Catalog), cx.directory.resolve() / "secret"
    secret.parent.mkdir(parents=True, exist_ok=True)
    secret.write_text("hush\n")
    node = tables.single_node(cx, catalog=url, catalog_warehouse="lake", catalog_namespace="shop", catalog_token_file=secret)
    cx.topic(configs=ON, name="orders")
    until_seen("/v1/config?warehouse=lake Bearer hush", "/namespaces/shop/tables/orders")
    restart(node, catalog=url, catalog_client_id="me", catalog_client_secret_file=secret, catalog_oauth_url=f"{url}/login", catalog_scope="all")
    until_seen("/login grant_type=client_credentials&client_id=me&client_secret=hush&scope=all", "Bearer issued")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=900)
def a_topic_with_many_partitions_keeps_fewer_snapshots(cx):
    node, topic, producer = cx.broker, cx.topic(2500, ON), cx.producer()
    for count in range(1, 46):
        producer.produce(topic, b"value", partition=50 * count)
        producer.flush(WAIT_S)
        tables.until(node, topic, rows=count)
    readers = Readers.of(node)
    assert len(readers.table(topic).snapshots()) <= 43
    equal(len(readers.duckdb(topic)), 45)


@case(acls.SETTINGS, fresh=True, only_chronik=True)
def switching_on_needs_the_right_to_read(cx):
    secured = Secured(cx)
    user, change, creation = secured.user("ann"), acls.config(TOPIC, "old", "chronik.table", " append"), acls.new_topic("new")
    creation["Topics"][0]["Configs"] = [{"Name": "chronik.table", "Value": "upsert"}]
    secured.admin.create_topic("old")
    for operations, wanted in [([ALTER_CONFIGS], {TOPIC_DENIED}), ([READ], {TOPIC_DENIED}), ([READ, ALTER_CONFIGS], set())]:
        secured.admin.give(user, *(Right(operation, TOPIC, "*") for operation in [CREATE, *operations]))
        for api, body in [("AlterConfigs", change), ("IncrementalAlterConfigs", change), ("CreateTopics", creation)]:
            equal(errors(user.ask(api, body)), wanted, (api, operations))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def a_cluster_needs_a_store_and_a_downgrade_needs_no_tables(cx):
    node, plain = cx.cluster[1], cx.topic()
    assert "Set `url` in [tables]" in str(Api(node).patch(f"/topics/{plain}", {"configs": ON}, 400))
    topic = cx.topic(configs=ON)
    assert "Set `url` in [tables]" in tables.until(node, topic, state="waiting")["reason"]
    Api(node).delete(f"/topics/{topic}")
    downgrade = "cluster", "downgrade", "--level", "10"
    assert "Tables need level 11" in commands.run(cx, *downgrade, code=commands.REFUSED).error
    Api(node).delete(f"/tables/{topic}")
    eventually(lambda: not tables.status(node, topic), "the table is gone")
    commands.run(cx, *downgrade)
    assert "needs chronik.version 11" in str(Api(node).post("/topics", {"name": "new", "configs": ON}, 400))


def send(cx, topic, records, **options):
    producer = cx.producer(compression_type="zstd", message_max_bytes=100 << 20, queue_buffering_max_messages=1 << 20)
    for key, value in records:
        producer.produce(topic, value, key, **options)
    equal(producer.flush(WAIT_S), 0)


def restart(node, **keys):
    node.stop()
    node.tables["tables"] = keys
    node.prepare()
    node.start()


def stored(topic):
    return {name for folder in ("data", "manifests") for name in os.listdir(topic.directory() / folder)}


def thread_names(node):
    return subprocess.run(["sh", "-c", f"cat /proc/{node.pid}/task/*/comm"], capture_output=True, text=True, check=False).stdout
