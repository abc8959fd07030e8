"""A table stays right, or says that it is not, while its topic grows, loses records, is copied or is deleted."""

import itertools
import json
import os
import random
import shutil
import threading
import time
from contextlib import contextmanager
from pathlib import Path

from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewPartitions, NewTopic
from harness import acls, backups, commands, http, released, tables, tiering, transactions
from harness.acls import ALTER_CONFIGS, CREATE, READ, TOPIC, Right, Secured
from harness.api import Api
from harness.backups import Backups
from harness.context import equal, eventually, files_below
from harness.disks import give, layout, wait_for_offline
from harness.links import Site, linked, start, wait_until_equal
from harness.messages import errors
from harness.records import produce_all
from harness.registry import breadth, case
from harness.schema_registry import Registry, framed
from harness.status import wait_for_problem
from harness.store import S3, Directory
from harness.table_readers import Readers
from harness.tables import PLACEHOLDER, WAIT_S, body, configure, rebuild, resume, send, switch_off, table_problems

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 400}
INTERVAL = "chronik.table.interval.ms"
APPEND = {"chronik.table": "append", INTERVAL: "50"}
UPSERT = {**APPEND, "chronik.table": "upsert"}
MOVING = {**UPSERT, "chronik.table.key.scope": "topic"}
HOURLY = {INTERVAL: "3600000"}
COUNTS = json.dumps({"type": "object", "properties": {"count": {"type": "integer"}}})
TOPIC_DENIED = 29


@case(**OWN)
def debezium_keeps_the_values_that_an_update_leaves_out(cx):
    node, topic = cx.broker, cx.topic(configs={**UPSERT, "chronik.table.unwrap": "debezium"})
    row = {"properties": {"n": {"type": "integer"}, "body": {"type": "string"}, "sizes": {"type": "array", "items": {"type": "integer"}}}}
    Registry(node).register(f"{topic}-value", json.dumps({"properties": {"after": row, "op": {"type": "string"}}}), schemaType="JSON")
    source, choices, placeholders = {}, random.Random(1), {"body": PLACEHOLDER, "sizes": list(PLACEHOLDER.encode())}

    def change(n):
        key, after = b"%d" % choices.randrange(25), {"n": n, "body": f"body {n}", "sizes": [n, None]}
        if choices.random() < 0.05:
            source.pop(key, None)
            return key, None
        unchanged = {name: value for name, value in placeholders.items() if key in source and choices.random() < 0.8}
        source[key] = after | {name: source[key][name] for name in unchanged}
        return key, json.dumps({"after": after | unchanged, "op": "u"})

    for turn in range(8):
        send(cx, topic, [change(100 * turn + index) for index in range(30)])
        tables.until_complete(node, topic)
        if turn == 4:
            node.kill()
            node.start()
    send(cx, topic, [(b"new", json.dumps({"after": {"n": 1, "body": PLACEHOLDER}, "op": "u"}))])
    assert "bad rows (1)" in tables.until(node, topic, rows=len(source) + 1, bad_rows=1)["reason"]
    for reader in (Readers.of(node).pyiceberg, Readers.of(node).duckdb):
        rows = sorted((row["_key"], {name: row[name] for name in ("n", "body", "sizes")}) for row in reader(topic))
        equal(rows, sorted({**source, b"new": {"n": 1, "body": None, "sizes": None}}.items()))


@case(**OWN)
def an_envelope_keeps_its_values_and_a_lost_timestamp_is_reported(cx):
    node, topic = cx.broker, cx.topic(configs={**UPSERT, "message.timestamp.after.max.ms": str(2**63 - 1)})
    fields = [{"field": "n", "type": "int32"}, {"field": "body", "type": "string"}]
    schema = {"type": "struct", "fields": [{"field": "after", "type": "struct", "optional": True, "fields": fields}]}
    for n, value in enumerate(["large", PLACEHOLDER, PLACEHOLDER]):
        event = {"after": {"n": n, "body": value}}
        send(cx, topic, [(b"typed", json.dumps({"schema": schema, "payload": event})), (b"text", json.dumps(event))])
    send(cx, topic, [(b"late", "kept")], timestamp=2**62)
    tables.until(node, topic, behind_offsets=0, rows=3, bad_rows=1)
    rows = {row["_key"]: row for row in Readers.of(node).pyiceberg(topic)}
    equal([rows[b"typed"]["after"], json.loads(rows[b"text"]["_text"])["after"]], [{"n": 2, "body": "large"}] * 2)
    equal((rows[b"late"]["_text"], rows[b"late"]["_timestamp"]), ("kept", None))
    assert "timestamp" in rows[b"late"]["_error"], rows


@case(**OWN)
def keys_follow_their_records_into_added_partitions(cx):
    node, topic = cx.broker, cx.topic(2, UPSERT)
    keys = [b"%d" % key for key in range(60)]

    def check():
        tables.until(node, topic, state="running", behind_offsets=0, rows=30, stale_rows=0, reason=None)
        equal({row["_key"]: row["_text"] for row in Readers.of(node).duckdb(topic)}, dict.fromkeys(keys[:30], "new"))

    send(cx, topic, [(key, "old") for key in keys], timestamp=1000)
    tables.until_complete(node, topic)
    configure(node, topic, HOURLY)
    send(cx, topic, [(key, "unread") for key in keys[::2]], timestamp=2000)
    grow(cx, topic, 3)
    send(cx, topic, [(key, "new" if key in keys[:30] else None) for key in keys], timestamp=3000)
    configure(node, topic, UPSERT)
    check()
    rebuild(cx, topic)
    assert "does not record their order" in tables.until_complete(node, topic)["reason"]
    equal(Api(node).send("POST", f"/tables/{topic}:resume").status, 204)
    check()
    configure(node, topic, {"chronik.table.key.scope": "auto"})
    rebuild(cx, topic)
    status = tables.until_complete(node, topic)
    assert status["stale_rows"] >= status["rows"] - 30 > 0 and "chronik.table.key.scope=topic" in status["reason"], status
    equal(http.scrape(node)("chronik_table_stale_rows", topic=topic), status["stale_rows"])
    configure(node, topic, {"chronik.table.key.scope": "partition"})
    tables.until(node, topic, stale_rows=0, reason=None)


@case(**OWN)
def a_placeholder_takes_the_preceding_value_from_any_partition(cx):
    node, topic = cx.broker, cx.topic(3, {**UPSERT, "chronik.table.key.scope": "topic"})
    producer, choices, newest = transactions.producer(cx, topic), random.Random(1), {}
    # The table commits the records of the other partitions before it can read the first.
    producer.begin_transaction()
    producer.produce(topic, body("held"), b"held", 0)
    equal(producer.flush(WAIT_S), 0)
    plain = cx.producer()
    for time_ms in range(1, 400):
        key = b"%d" % choices.randrange(40)
        value = PLACEHOLDER if newest.get(key) and choices.random() < 0.6 else choices.choice([None, *[f"at {time_ms}"] * 5])
        plain.produce(topic, value and body(value), key, choices.randrange(3), timestamp=time_ms)
        newest[key] = newest[key] if value == PLACEHOLDER else value
    equal(plain.flush(WAIT_S), 0)
    assert tables.until_complete(node, topic)["bad_rows"]
    producer.commit_transaction(WAIT_S)
    wanted = {key: value for key, value in newest.items() if value} | {b"held": "held"}
    for _ in range(2):
        tables.until(node, topic, state="running", behind_offsets=0, rows=len(wanted), bad_rows=0, stale_rows=0)
        equal({row["_key"]: row["body"] for row in Readers.of(node).duckdb(topic)}, wanted)
        rebuild(cx, topic)


@breadth
@case(**OWN)
def unread_offsets_leave_a_placeholder_unknown(cx):
    node = cx.broker
    topics = compacted, deleted = [cx.topic(configs={**UPSERT, "cleanup.policy": policy}) for policy in ("compact", "delete")]
    for topic in topics:
        send(cx, topic, [(key, body("old")) for key in (b"changed", b"same")])
        tables.until(node, topic, rows=2)
        configure(node, topic, {"chronik.table": "none"})
    # No turn is under way after it.
    node.stop()
    node.start()
    for topic in topics:
        send(cx, topic, [(b"changed", body(value)) for value in ("new", PLACEHOLDER)])
    eventually(lambda: commands.run(cx, "compact", "-d", node.data_dir, bootstrap=False, code=None).code == 0, "the node compacts")
    acls.anonymous(node).do("DeleteRecords", {"Topics": [{"Name": deleted, "Partitions": [{"Offset": 3}]}], "TimeoutMs": 30_000})
    for topic in topics:
        configure(node, topic, UPSERT)
        tables.until(node, topic, state="stopped")
        Api(node).send("POST", f"/tables/{topic}:resume")
    # A compacted record of this key would have left a later one.
    for topic, same in [(compacted, "old"), (deleted, None)]:
        tables.until(node, topic, state="running", behind_offsets=0, bad_rows=1)
        send(cx, topic, [(b"same", body(PLACEHOLDER))])
        tables.until_complete(node, topic)
        equal({row["_key"]: row["body"] for row in Readers.of(node).duckdb(topic)}, {b"changed": None, b"same": same})


@breadth
@case(**OWN)
def lost_records_leave_a_placeholder_unknown(cx):
    node = cx.new_broker("node")
    _, second = give(node, "data", "second")
    cx.use(node.start())
    topics = truncated, given_up, recreated = [cx.topic(2, configs) for configs in (UPSERT, MOVING, UPSERT)]
    lost = {topic: layout(node, topic)["second"][0] for topic in topics}
    # This table has no row in the partition that loses the new value.
    used = {**lost, given_up: 1 - lost[given_up]}
    for topic in topics:
        send(cx, topic, [(b"changed", body("old"))], partition=used[topic])
        tables.until(node, topic, rows=1)
        configure(node, topic, {"chronik.table": "none"})
    # No turn is under way after it.
    node.stop()
    node.start()
    for topic in topics:
        send(cx, topic, [(b"changed", body("new"))], partition=lost[topic])
    Api(node).delete(f"/topics/{recreated}")
    node.stop()
    shutil.rmtree(second)
    second.mkdir()
    (second / "accept-disk").touch()
    wait_for_offline(node.start(), truncated, [lost[truncated]])
    for name in truncated, given_up:
        commands.run(cx, "cluster", "elect", "--unclean", "--topic", name, "--yes")
    configure(node, truncated, UPSERT)
    configure(node, given_up, MOVING)
    cx.admin().create_topics([NewTopic(recreated, 2, config=UPSERT)])[recreated].result(WAIT_S)
    for topic, cause in zip(topics, ["has lost its records", "given up records", "earlier topic"], strict=True):
        eventually(lambda topic=topic, cause=cause: cause in str(tables.status(node, topic)["reason"]), cause, WAIT_S)
        resume(node, topic)
        tables.until_complete(node, topic)
    # The doubt is stored in the table.
    node.stop()
    node.start()
    found = {}
    for topic in topics:
        send(cx, topic, [(b"changed", body(PLACEHOLDER)), (b"later", body("later")), (b"later", body(PLACEHOLDER))], partition=used[topic])
        tables.until(node, topic, behind_offsets=0, rows=2)
        found[topic] = {row["_key"]: (row["body"], bool(row["_error"])) for row in Readers.of(node).duckdb(topic)}
    equal(found, {topic: {b"changed": (None, True), b"later": ("later", False)} for topic in topics})


@breadth
@case(**OWN)
def missed_offsets_in_a_third_partition_leave_a_placeholder_unknown(cx):
    node, topic = cx.broker, cx.topic(3, MOVING)
    send(cx, topic, [(b"moved", body("old"))], partition=0)
    tables.until(node, topic, rows=1)
    switch_off(node, topic)
    send(cx, topic, [(b"moved", body("new"))], partition=1)
    send(cx, topic, [(b"moved", body(PLACEHOLDER))], partition=2)
    acls.anonymous(node).do("DeleteRecords", {"Topics": [{"Name": topic, "Partitions": [{"PartitionIndex": 1, "Offset": 1}]}], "TimeoutMs": 30_000})
    configure(node, topic, UPSERT)
    tables.until(node, topic, state="stopped")
    resume(node, topic)
    tables.until(node, topic, state="running", behind_offsets=0, bad_rows=1)
    for partition, value in (0, "later"), (2, PLACEHOLDER):
        send(cx, topic, [(b"later", body(value))], partition=partition)
    tables.until(node, topic, behind_offsets=0, rows=2)
    equal({row["_key"]: row["body"] for row in Readers.of(node).duckdb(topic)}, {b"moved": None, b"later": "later"})


@case(**OWN)
def wrong_rows_are_a_problem_until_they_are_gone_or_acknowledged(cx):
    node, topic = cx.broker, cx.topic(2, UPSERT)
    Registry(node).register(f"{topic}-value", COUNTS, schemaType="JSON")

    def after(records, **options):
        send(cx, topic, records, **{"partition": 0, **options})
        tables.until_complete(node, topic)
        return table_problems(cx)

    equal(after([(b"a", "bad")]), [f"{topic} has bad rows (1)"])
    equal(after([(b"a", "{}")]), [])
    assert after([(b"a", "bad")])
    resume(node, topic)
    node.kill()
    node.start()
    equal(after([(b"b", "{}")]), [])
    equal(after([(b"a", "{}"), (b"b", "bad")]), [f"{topic} has bad rows (1)"], "another row, with the same count")
    resume(node, topic)
    equal(after([(b"a", "{}")], partition=1), [f"{topic} has doubled or stale rows (up to 1)"])
    configure(node, topic, {"chronik.table.key.scope": "partition"})
    equal(commands.document(cx, "cluster", "status")["verdict"], "HEALTHY")
    # Level 12 could not store an acknowledgement.
    assert after([(b"c", "bad")])
    commands.run(cx, "cluster", "downgrade", "--level", 12)
    equal(after([(b"d", "bad")]), [])
    commands.run(cx, "cluster", "upgrade")
    equal(table_problems(cx), [f"{topic} has bad rows (3)"])


@case(**OWN)
def a_flipped_bit_in_the_metadata_file_is_reported(cx):
    node, topic = cx.broker, cx.topic(configs=APPEND)
    send(cx, topic, [(None, "value")])
    tables.until(node, topic, rows=1)
    switch_off(node, topic)
    directory = Path(tables.status(node, topic)["location"].removeprefix("file://"))
    for path in directory.glob("metadata/v*.metadata.json"):
        path.write_bytes(path.read_bytes().replace(b'"_offset"', b'"_offseu"', 1))
    eventually(lambda: f"{topic} has a damaged file" in str(table_problems(cx)), "the status reports the damage", WAIT_S)
    configure(node, topic, APPEND)
    rebuild(cx, topic)
    tables.until(node, topic, state="running", rows=1)


@case(**OWN)
def a_lost_metadata_file_is_reported_and_ends_the_wait_of_resume(cx):
    node = cx.broker
    topics = running, off = [cx.topic(configs=APPEND) for _ in range(2)]
    for topic in topics:
        send(cx, topic, [(None, "value")])
    places = [Path(tables.until(node, topic, rows=1)["location"].removeprefix("file://")) for topic in topics]
    configure(node, off, {"chronik.table": "none"})
    node.stop()
    for place in places:
        (place / "metadata").rename(place / "away")
    node.start()
    assert "metadata.json is missing" in tables.until(node, running, state="stopped")["reason"]
    command = "table", "resume", running, "--http", f"127.0.0.1:{node.http_port}"
    assert "metadata.json is missing" in " ".join(commands.run(cx, *command, code=10).error.split())
    assert "is missing" in tables.until(node, off, state="waiting")["reason"]
    equal(sorted(table_problems(cx)), sorted([f"{running} has stopped", f"{off} has a damaged file"]))
    for place in places:
        (place / "away").rename(place / "metadata")
    commands.run(cx, *command)
    tables.until(node, off, state="off")


@breadth
@case(**OWN)
def a_table_that_is_off_is_reported_while_its_store_stays_away(cx):
    (lake := cx.directory.resolve() / "lake").mkdir(parents=True)
    node, topic = tables.single_node(cx, url=f"file://{lake}"), cx.topic(configs=APPEND)
    send(cx, topic, [(None, "value")])
    tables.until(node, topic, rows=1)
    configure(node, topic, {"chronik.table": "none"})
    node.stop()
    away = lake.rename(lake.with_name("away"))
    node.start()
    assert "checks in a row have failed" in tables.until(node, topic, 240, state="waiting")["reason"]
    equal(table_problems(cx), [f"{topic} has files that cannot be checked"])
    away.rename(lake)
    tables.until(node, topic, state="off")


@breadth
@case(**{**OWN, "timeout_s": 600})
def a_store_that_lists_a_file_but_fails_to_return_it_shows_no_damage(cx):
    node, topic = tables.single_node(cx, store := S3(cx)), cx.topic(configs=APPEND)
    store.fail("forbidden", methods=("GET",), path=".parquet")
    send(cx, topic, [(None, "value")])
    assert "reads of" in tables.until(node, topic, 300, state="waiting")["reason"]
    send(cx, topic, [(None, "later")])
    tables.until(node, topic, state="waiting", rows=2)
    equal(table_problems(cx), [f"{topic} has files that cannot be checked"])
    equal(http.document(node, f"/iceberg/v1/namespaces/topics/tables/{topic}")[0], 200)
    store.heal()
    tables.until(node, topic, state="running")


@breadth
@case(**OWN)
def a_rebuild_revives_no_deleted_key(cx):
    node, compacted = cx.broker, {"cleanup.policy": "compact", "delete.retention.ms": "0"}
    topic, without_table = cx.topic(1, UPSERT | compacted), cx.topic(1, compacted)
    for name in topic, without_table:
        send(cx, name, [(b"deleted", "old"), (b"kept", "old")], timestamp=1000)
        grow(cx, name, 2)
        send(cx, name, [(b"deleted", None), (b"other", "new")], partition=1, timestamp=2000)
    tables.until(node, topic, state="running", behind_offsets=0, rows=2)
    stale = cx.topic(2, UPSERT | compacted)
    send(cx, stale, [(b"deleted", "old")], partition=0, timestamp=1000)
    send(cx, stale, [(b"deleted", None), (b"other", "new")], partition=1, timestamp=2000)
    tables.until(node, stale, behind_offsets=0, stale_rows=1)

    def has_lost_its_tombstone():
        commands.run(cx, "compact", "-d", node.data_dir, bootstrap=False, code=None)
        return len(backups.records(cx, without_table, 2)) == 3

    eventually(has_lost_its_tombstone, "compaction removes the tombstone of a topic without a table")
    rebuild(cx, stale)
    equal(tables.until_complete(node, stale)["stale_rows"], 1)
    resume(node, stale)
    rebuild(cx, topic)
    equal(tables.until_complete(node, topic)["guessed_rows"], 1)
    equal(sorted(row["_key"] for row in Readers.of(node).duckdb(topic)), [b"kept", b"other"])
    equal(table_problems(cx), [f"{topic} has rows whose order is a guess (up to 1)"])


@case(**OWN)
def a_rebuild_reports_the_stale_rows_whose_proof_is_deleted(cx):
    node, topic = cx.broker, cx.topic(2, UPSERT)
    send(cx, topic, [(b"deleted", "old"), (b"kept", "old")], partition=0, timestamp=1000)
    send(cx, topic, [(b"deleted", None)], partition=1, timestamp=2000)
    tables.until(node, topic, behind_offsets=0, stale_rows=1)
    rebuild(cx, topic)
    tables.until(node, topic, state="running", behind_offsets=0, stale_rows=1, guessed_rows=0)
    for deleted in cx.admin().delete_records([TopicPartition(topic, 1, 1)]).values():
        deleted.result(WAIT_S)
    for _ in range(2):
        rebuild(cx, topic)
        tables.until(node, topic, state="running", behind_offsets=0, rows=2, stale_rows=0)
        equal(table_problems(cx), [f"{topic} has rows whose order is a guess (up to 1)"])
    resume(node, topic)
    rebuild(cx, topic)
    equal((tables.until_complete(node, topic)["guessed_rows"], table_problems(cx)), (0, []))


def rebuild_without_a_tombstone(cx, *detours):
    node, topic = cx.broker, cx.topic(2, MOVING)
    send(cx, topic, [(b"deleted", "old"), (b"kept", "old")], partition=0, timestamp=1000)
    tables.until(node, topic, behind_offsets=0, rows=2)
    send(cx, topic, [(b"deleted", None)], partition=1, timestamp=2000)
    tables.until(node, topic, behind_offsets=0, rows=1)
    configure(node, topic, {"chronik.table.key.scope": "auto"})
    for deleted in cx.admin().delete_records([TopicPartition(topic, 1, 1)]).values():
        deleted.result(WAIT_S)
    for configs in *detours, {"chronik.table": "upsert", "chronik.table.key.scope": "auto"}:
        configure(node, topic, configs)
        rebuild(cx, topic)
        tables.until(node, topic, state="running", behind_offsets=0, rows=2)
    equal(table_problems(cx), [f"{topic} has rows whose order is a guess (up to 1)"])


@case(**OWN)
def a_rebuild_with_the_scope_auto_reports_a_key_that_the_scope_topic_had_deleted(cx):
    rebuild_without_a_tombstone(cx)


@case(**OWN)
def that_report_outlasts_rebuilds_in_another_scope_and_mode(cx):
    rebuild_without_a_tombstone(cx, {"chronik.table.key.scope": "partition"}, {"chronik.table": "append"})


@breadth
@case(**OWN)
def a_new_writer_orders_moved_keys_or_counts_their_rows(cx):
    node, topic = cx.broker, cx.topic(3, MOVING)
    send(cx, topic, [(b"moved", "old")], partition=1, timestamp=500)
    tables.until_complete(node, topic)
    producer = transactions.producer(cx, topic)
    producer.begin_transaction()
    producer.produce(topic, "held", b"deleted", 0, timestamp=1000)
    equal(producer.flush(WAIT_S), 0)
    send(cx, topic, [(b"deleted", None)], partition=1, timestamp=2000)
    tables.until_complete(node, topic)
    node.kill()
    node.start()
    send(cx, topic, [(b"moved", "new")], partition=2, timestamp=3000)
    equal((tables.until_complete(node, topic)["rows"], table_problems(cx)), (1, []), "a record after all recent ones has its order")
    producer.commit_transaction(WAIT_S)
    tables.until(node, topic, behind_offsets=0, rows=2, stale_rows=1)
    equal(table_problems(cx), [f"{topic} has doubled or stale rows (up to 1)"])
    rebuild(cx, topic)
    tables.until(node, topic, state="running", behind_offsets=0, stale_rows=0)
    equal([row["_text"] for row in Readers.of(node).duckdb(topic)], ["new"])


@breadth
@case(**OWN)
def the_status_names_the_tables_whose_rows_0_13_may_have_written_wrongly(cx):
    node = cx.use(cx.new_broker("node"))
    node.binary = released.program(released.V0_13)
    node.start()
    upsert, append = cx.topic(2, UPSERT), cx.topic(configs=APPEND)
    for topic, partition in (upsert, 0), (upsert, 1), (append, 0):
        send(cx, topic, [(b"key", "value")], partition=partition)
        tables.until_complete(node, topic)
    node.stop()
    node.binary = os.environ["E2E_SERVER"]
    node.start()
    send(cx, new := cx.topic(configs=UPSERT), [(b"key", "value")])
    tables.until_complete(node, new)
    assert "version 0.13" in tables.until(node, upsert, stale_rows=1)["reason"]
    equal(table_problems(cx), [f"{upsert} has doubled or stale rows (up to 1), and rows that version 0.13 may have written wrongly"])
    resume(node, upsert)
    send(cx, upsert, [(b"other", "value")])
    tables.until_complete(node, upsert)
    equal(table_problems(cx), [])
    send(cx, upsert, [(b'{"schema":{"type":"int32"},"payload":1}', "value")])
    assert "another schema" in tables.until(node, upsert, state="stopped")["reason"]


@breadth
@case(**OWN)
def a_deletion_counts_the_records_behind_an_open_transaction(cx):
    node, topic = cx.broker, cx.topic(configs=APPEND)
    producer = transactions.producer(cx, topic)
    producer.begin_transaction()
    producer.produce(topic, "open")
    equal(producer.flush(WAIT_S), 0)
    send(cx, topic, [(None, "acknowledged")] * 5)
    tables.until_complete(node, topic)
    cx.admin().delete_topics([topic])[topic].result(WAIT_S)
    tables.until(node, topic, state="stopped", rows=0, missed_offsets=6)


@breadth
@case(**OWN)
def a_lost_data_file_is_reported_until_it_returns(cx):
    node, topic = cx.broker, cx.topic(configs=APPEND)
    send(cx, topic, [(None, "value")])
    file = next(Path(tables.until(node, topic, rows=1)["location"].removeprefix("file://")).glob("data/*.parquet"))
    file.rename(away := cx.directory / "away")
    assert f"{file.name} is missing" in tables.until(node, topic, state="waiting")["reason"]
    assert tiering.problem(node, "INCOMPLETE_TABLES")
    away.rename(file)
    tables.until(node, topic, state="running", reason=None)


@breadth
@case(**OWN)
def a_first_copy_claims_no_age(cx):
    node, topic = cx.broker, cx.topic()
    # Each change of the columns ends a file, so these need many commits. The last key stops the table before it is complete.
    columns = [{"type": "struct", "fields": [{"field": f"c{n}", "type": "int32", "optional": True}]} for n in range(40)]
    send(cx, topic, [(b"key", json.dumps({"schema": schema, "payload": {}})) for schema in columns])
    send(cx, topic, [(b'{"schema":{"type":"int32"},"payload":1}', "value")])
    configure(node, topic, UPSERT)
    equal(tables.until(node, topic, state="stopped", rows=1)["behind_ms"], None)
    Api(node).send("POST", f"/tables/{topic}:resume")
    tables.until(node, topic, state="running", behind_ms=0)


@breadth
@case(**OWN)
def a_record_that_a_transaction_holds_back_replaces_no_later_one(cx):
    node, topic = cx.broker, cx.topic(2, {**UPSERT, "chronik.table.key.scope": "topic"})
    producer = transactions.producer(cx, topic)
    producer.begin_transaction()
    producer.produce(topic, "held", b"key", 0, timestamp=1000)
    equal(producer.flush(WAIT_S), 0)
    for rows, key in enumerate([b"key", b"other"], 1):
        send(cx, topic, [(key, "later")], partition=1, timestamp=2000)
        tables.until(node, topic, rows=rows)
    producer.commit_transaction(WAIT_S)
    send(cx, topic, [(b"last", "later")], partition=0)
    tables.until(node, topic, rows=3, stale_rows=0)
    equal([row["_text"] for row in Readers.of(node).duckdb(topic)], ["later"] * 3)


@case(**OWN)
def a_deleted_topic_gives_its_table_all_records_or_their_number(cx):
    node = tables.single_node(cx, url=f"file://{(lake := cx.directory.resolve() / 'lake')}")
    waiting = cx.topic(configs=APPEND)
    tables.until(node, waiting, state="waiting")
    send(cx, waiting, [(None, "value")] * 7)
    assert "lacks records of the topic" in commands.run(cx, "topic", "delete", waiting, "--yes").error
    assert "lacked at least 7 offsets" in tables.until(node, waiting, state="stopped", missed_offsets=7)["reason"]
    assert tiering.problem(node, "INCOMPLETE_TABLES")
    equal(Api(node).send("POST", f"/tables/{waiting}:resume").status, 204)
    tables.until(node, waiting, state="off", missed_offsets=0)
    equal(tiering.problem(node, "INCOMPLETE_TABLES"), "")
    lake.mkdir()
    check_deletion(cx, node)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=600)
def a_deletion_waits_for_the_writer_on_each_node(cx):
    cluster = cx.new_cluster()
    Directory(cx).attach(*cluster.nodes)
    cluster.start()
    for node in cluster.nodes:
        check_deletion(cx, node)


def check_deletion(cx, node):
    """A busy machine may end the wait before the writer has committed."""
    topic = cx.topic(3, APPEND | HOURLY)
    tables.until_complete(node, topic)
    send(cx, topic, [(b"%d" % key, "value") for key in range(20)])
    cx.admin().delete_topics([topic])[topic].result(WAIT_S)
    status = tables.until(node, topic, behind_ms=None)
    assert (status["state"], status["rows"], status["missed_offsets"]) in [("off", 20, 0), ("stopped", 0, 20)], status


@breadth
@case(**OWN)
def offsets_are_missed_in_an_added_partition_and_before_the_first_commit(cx):
    node = tables.single_node(cx, url=f"file://{(lake := cx.directory.resolve() / 'lake')}")

    def lose(partition):
        send(cx, topic, [(None, "value")] * 5, partition=partition)
        acls.anonymous(node).do("DeleteRecords", {"Topics": [{"Name": topic, "Partitions": [{"PartitionIndex": partition, "Offset": 3}]}], "TimeoutMs": 30_000})

    topic = cx.topic(configs=APPEND | HOURLY)
    tables.until(node, topic, state="waiting")
    lose(0)
    lake.mkdir()
    tables.until(node, topic, state="running", rows=2, missed_offsets=3)
    grow(cx, topic, 2)
    lose(1)
    configure(node, topic, APPEND)
    tables.until(node, topic, rows=4, missed_offsets=6)


@breadth
@case(**OWN)
def an_older_copy_of_the_data_stops_the_table_although_its_log_has_grown(cx):
    node = tables.single_node(cx, Directory(cx))
    topic = cx.topic(configs=APPEND)
    send(cx, topic, [(None, "shared")])
    tables.until_complete(node, topic)
    configure(node, topic, {"chronik.table": "none"})
    node.stop()
    shutil.copytree(node.data_dir, copy := cx.directory / "copy")
    node.start()
    send(cx, topic, [(None, "lost")] * 2, timestamp=1000)
    configure(node, topic, APPEND)
    tables.until(node, topic, rows=3)
    node.stop()
    shutil.rmtree(node.data_dir)
    shutil.move(copy, node.data_dir)
    node.start()
    # Only the values tell the two histories apart.
    send(cx, topic, [(None, "new")] * 4, timestamp=1000)
    configure(node, topic, APPEND)
    assert "lost its records from offset 1" in tables.until(node, topic, state="stopped")["reason"]
    Api(node).send("POST", f"/tables/{topic}:resume")
    tables.until(node, topic, state="running", behind_offsets=0)
    equal(sorted(row["_text"] for row in Readers.of(node).duckdb(topic)), ["lost"] * 2 + ["new"] * 4 + ["shared"])


@case(**OWN)
def a_copy_of_the_data_deletes_no_table_that_the_original_has_continued(cx):
    node = tables.single_node(cx, Directory(cx))
    topics = rebuilt, deleted = [cx.topic(configs=APPEND) for _ in range(2)]

    def write(rows):
        for topic in topics:
            send(cx, topic, [(None, "value")])
        return [Path(tables.until(node, topic, rows=rows)["metadata_location"].removeprefix("file://")) for topic in topics]

    write(1)
    node.stop()
    shutil.copytree(node.data_dir, copy := cx.directory / "copy")
    node.start()
    originals = write(2)
    node.stop()
    shutil.rmtree(node.data_dir)
    shutil.move(copy, node.data_dir)
    node.start()
    for topic in topics:
        assert "another `tables.url`" in tables.until(node, topic, state="stopped")["reason"]
    rebuild(cx, rebuilt)
    configure(node, deleted, {"chronik.table": "none"})
    commands.run(cx, "table", "delete", deleted, "--yes", "--http", f"127.0.0.1:{node.http_port}")
    own = Path(tables.until(node, rebuilt, state="running", rows=1)["location"].removeprefix("file://"))
    rebuild(cx, rebuilt)
    tables.until(node, rebuilt, state="running", rows=1)
    tables.delete(node, rebuilt)
    equal([path.exists() for path in originals], [True, True])
    equal(list(own.glob("data/*")), [])


@case(**OWN)
def a_copy_with_all_records_neither_writes_nor_deletes_the_tables_of_the_original(cx):
    node = tables.single_node(cx, Directory(cx))
    topics = moved, rebuilt, deleted = [cx.topic(configs=APPEND) for _ in range(3)]
    for topic in topics:
        send(cx, topic, [(None, "value")])
    places = {topic: Path(tables.until(node, topic, rows=1)["location"].removeprefix("file://")) for topic in topics}
    configure(node, deleted, {"chronik.table": "none"})
    node.stop()
    shutil.copytree(node.data_dir.rename(cx.directory / "original"), node.data_dir)
    node.start()
    for topic in moved, rebuilt:
        assert "another copy of this node's data directory" in tables.until(node, topic, state="stopped")["reason"]
    rebuild(cx, rebuilt)
    Api(node).send("DELETE", f"/tables/{deleted}")
    reason = eventually(lambda: tables.status(node, deleted)["reason"], "the deletion waits", WAIT_S)
    equal([len(list(place.glob("data/*"))) for place in places.values()], [1, 1, 1])
    Path(reason.rpartition("delete file://")[2]).unlink()
    resume(node, moved)
    tables.until(node, moved, state="running")
    rebuild(cx, moved)
    tables.delete(node, moved)
    eventually(lambda: not tables.status(node, deleted), "the table is deleted", WAIT_S)
    equal([len(list(place.glob("data/*"))) for place in places.values()], [0, 1, 0])


@case(**OWN)
def a_clone_of_the_disk_changes_no_table_while_the_original_runs(cx):
    clone = tables.single_node(cx, store := Directory(cx))
    topics = written, rebuilt, deleted = [cx.topic(configs=APPEND) for _ in range(3)]
    for topic in topics:
        send(cx, topic, [(None, "value")])
    places = [Path(tables.until(clone, topic, rows=1)["location"].removeprefix("file://")) for topic in topics]
    configure(clone, deleted, {"chronik.table": "none"})
    clone.stop()
    # Both nodes use one directory in turn, so that it has the same time of creation.
    shutil.copytree(clone.data_dir, snapshot := cx.directory / "snapshot")
    beats = places[0].parent / "writers"
    before = [path.read_text() for path in beats.glob("*") if "#" not in path.name]
    clone.start()
    [beat] = eventually(lambda: [path for path in beats.glob("*") if "#" not in path.name and path.read_text() not in before], "a heartbeat", WAIT_S)
    clone.stop()
    for path in clone.data_dir.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    for path in snapshot.iterdir():
        path.rename(clone.data_dir / path.name)

    def files():
        return sorted(key for key in store.keys("") if any(place.name in key for place in places))

    originals = files()
    with beating(beat):
        clone.start()
        send(cx, written, [(None, "staging")])
        for topic in written, rebuilt:
            assert "another copy of this node's disk" in tables.until(clone, topic, state="stopped")["reason"]
        resume(clone, written)
        assert "is running" in tables.until(clone, written, state="stopped")["reason"]
        Api(clone).send("DELETE", f"/tables/{deleted}")
        assert beat.name in eventually(lambda: tables.status(clone, deleted)["reason"], "the deletion waits", WAIT_S)
        rebuild(cx, rebuilt)
        tables.until(clone, rebuilt, state="running", rows=1)
        equal(files(), originals)
    resume(clone, written)
    tables.until(clone, written, state="running", rows=2)


@breadth
@case(**OWN)
def an_original_reports_the_clone_that_has_started_first(cx):
    node = tables.single_node(cx, Directory(cx))
    topics = written, deleted = [cx.topic(configs=APPEND) for _ in range(2)]
    for topic in topics:
        send(cx, topic, [(None, "real")])
        tables.until(node, topic, rows=1)
    node.stop()
    # Both nodes use one directory in turn, so that it has the same time of creation.
    shutil.copytree(node.data_dir, original := cx.directory / "original")
    node.start()
    send(cx, written, [(None, "staging")])
    place = Path(tables.until(node, deleted, rows=1)["location"].removeprefix("file://"))
    tables.delete(node, deleted)
    tables.until(node, written, rows=2)
    eventually(lambda: not files_below(place), "the clone deletes the table", WAIT_S)
    node.stop()
    for path in node.data_dir.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    for path in original.iterdir():
        path.rename(node.data_dir / path.name)

    node.start()
    for topic in topics:
        eventually(lambda topic=topic: "another copy of this node's disk" in (tables.status(node, topic)["reason"] or ""), "the cause is named", WAIT_S)
    assert "a clone of the writer's disk" in wait_for_problem(cx, "INCOMPLETE_TABLES")["title"]
    for topic in topics:
        rebuild(cx, topic)
        tables.until(node, topic, state="running", rows=1)


@case(**OWN)
def the_clone_of_a_stopped_node_deletes_no_file_of_its_original(cx):
    node = tables.single_node(cx, Directory(cx), snapshot_retention="1s")
    topics = written, rebuilt, deleted = [cx.topic(configs=UPSERT) for _ in range(3)]
    for topic in topics:
        send(cx, topic, [(b"key", "real")])
    places = [Path(tables.until(node, topic, rows=1)["location"].removeprefix("file://")) for topic in topics]
    node.stop()
    originals = [[path for pattern in ("data/*.parquet", "metadata/*.avro") for path in place.glob(pattern)] for place in places]
    # The disk was last used on another machine.
    (machine := node.data_dir / "table-machine").write_text("00000000 0\n")
    node.start()
    send(cx, written, [(b"key", "staging")])
    rebuild(cx, rebuilt)
    tables.until(node, rebuilt, state="running", rows=1)
    configure(node, deleted, {"chronik.table": "none"})
    Api(node).send("DELETE", f"/tables/{deleted}")
    eventually(lambda: machine.name in (tables.status(node, deleted).get("reason") or ""), "the deletion waits", WAIT_S)
    tables.until_complete(node, written)
    equal([path for paths in originals for path in paths if not path.exists()], [])
    machine.unlink()
    eventually(lambda: not any(map(files_below, places[1:])), "the replaced and the deleted table are gone", WAIT_S)
    eventually(lambda: not any(path.exists() for path in originals[0] if path.suffix == ".parquet"), "the sweep goes on", WAIT_S)


@case(**OWN)
def a_node_under_a_new_name_deletes_its_tables(cx):
    node = tables.single_node(cx, store := Directory(cx))
    topics = running, off = [cx.topic(configs=APPEND) for _ in range(2)]
    for topic in topics:
        send(cx, topic, [(None, "value")])
        tables.until(node, topic, rows=1)
    configure(node, off, {"chronik.table": "none"})
    node.stop()
    node.tables["node.advertise"] = {"kafka": node.bootstrap.replace("127.0.0.1", "localhost")}
    node.start()
    send(cx, running, [(None, "later")])
    tables.until(node, running, rows=2)
    equal(sum("/owner-" in key for key in store.keys("")), 2)
    Api(node).send("DELETE", f"/tables/{off}")
    eventually(lambda: not tables.status(node, off), "the table is deleted", WAIT_S)
    equal([key for key in store.keys("") if off in key], [])


@breadth
@case(**OWN)
def a_moved_node_resumes_its_table_in_a_bucket_that_denies_deletions(cx):
    node = tables.single_node(cx, store := S3(cx))
    topic = cx.topic(configs=APPEND)
    send(cx, topic, [(None, "value")])
    tables.until(node, topic, rows=1)
    node.stop()
    shutil.copytree(node.data_dir.rename(cx.directory / "original"), node.data_dir)
    node.start()
    tables.until(node, topic, state="stopped")
    store.fail("forbidden", methods=("DELETE", "POST"))
    resume(node, topic)
    send(cx, topic, [(None, "later")])
    tables.until(node, topic, rows=2)
    marks = [key for key in store.keys("") if "/owner-" in key]
    equal(len(marks), 2)
    store.heal()
    reason = eventually(lambda: "kept the mark" in (found := tables.status(node, topic)["reason"] or "") and found, "the mark is reported", WAIT_S)
    [old] = [key for key in marks if reason.endswith(key)]
    store.delete(old)
    tables.until(node, topic, state="running")


@breadth
@case(**OWN)
def a_bucket_that_refuses_the_heartbeat_is_a_problem_and_holds_up_no_rows(cx):
    node = tables.single_node(cx, store := S3(cx))
    topic = cx.topic(configs=APPEND)
    store.fail("forbidden", methods=("PUT",), path="/writers/")
    send(cx, topic, [(None, "value")])
    eventually(lambda: "cannot write its heartbeat" in (tables.status(node, topic)["reason"] or ""), "the heartbeat is reported", 2 * WAIT_S)
    send(cx, topic, [(None, "later")])
    tables.until(node, topic, rows=2)
    equal(table_problems(cx), [f"{topic} gets its rows, but a copy of its writer's disk could change it"])
    store.heal()
    tables.until(node, topic, state="running")


@case(**OWN)
def a_flipped_bit_is_reported_and_keeps_readers_out_until_the_file_is_restored(cx):
    node, wholes = cx.broker, {}
    topics = running, off = [cx.topic(configs=APPEND) for _ in range(2)]
    for topic in topics:
        send(cx, topic, [(None, "value")])
        tables.until(node, topic, rows=1)
    configure(node, off, {"chronik.table": "none"})
    eventually(lambda: tables.status(node, off)["checked_ms"], "the files are checked", WAIT_S)
    for topic, pattern in (running, "data/*"), (off, "manifests/*"):
        for file in Path(tables.status(node, topic)["location"].removeprefix("file://")).glob(pattern):
            wholes[file] = whole = file.read_bytes()
            file.write_bytes(whole[:40] + bytes([whole[40] ^ 1]) + whole[41:])

    def loads():
        return [http.document(node, f"/iceberg/v1/namespaces/topics/tables/{topic}")[0] for topic in topics]

    eventually(lambda: loads() == [409, 409], "the catalog refuses both tables", WAIT_S)
    node.stop()
    node.start()
    send(cx, running, [(None, "later")])
    assert "checksum does not match" in tables.until(node, running, state="waiting", rows=2)["reason"]
    equal((loads(), sorted(table_problems(cx))), ([409, 409], sorted(f"{topic} has a damaged file" for topic in topics)))
    for file, whole in wholes.items():
        file.write_bytes(whole)
    tables.until(node, running, state="running")
    tables.until(node, off, state="off")
    equal((loads(), table_problems(cx)), ([200, 200], []))


@breadth
@case(**OWN)
def a_zeroed_manifest_is_reported_and_a_damaged_table_gets_the_last_records_of_its_topic(cx):
    node = cx.broker
    topics = running, off = [cx.topic(configs=APPEND) for _ in range(2)]
    for topic in topics:
        send(cx, topic, [(None, "value")])
        tables.until(node, topic, rows=1)
    configure(node, running, HOURLY)
    configure(node, off, {"chronik.table": "none"})
    for topic, pattern in (running, "data/*"), (off, "manifests/*"):
        for file in Path(tables.status(node, topic)["location"].removeprefix("file://")).glob(pattern):
            file.write_bytes(bytes(file.stat().st_size))
    damaged = sorted(f"{topic} has a damaged file" for topic in topics)
    eventually(lambda: sorted(table_problems(cx)) == damaged, "both tables are reported", WAIT_S)
    send(cx, running, [(None, "last")])
    commands.run(cx, "topic", "delete", running, "--yes")
    tables.until(node, running, rows=2, missed_offsets=0)


@breadth
@case(**OWN)
def a_tombstone_that_was_read_before_an_older_record_counts_its_row_as_stale(cx):
    node = cx.broker
    for restarts in False, True:
        topic = cx.topic(2, UPSERT)
        producer = transactions.producer(cx, topic)
        producer.begin_transaction()
        producer.produce(topic, "held", b"key", 0, timestamp=1000)
        equal(producer.flush(WAIT_S), 0)
        send(cx, topic, [(b"key", None)], partition=1, timestamp=2000)
        tables.until_complete(node, topic)
        if restarts:
            node.kill()
            node.start()
        producer.commit_transaction(WAIT_S)
        equal(tables.until(node, topic, rows=1)["stale_rows"], 1, f"with a restart: {restarts}")


@case(**OWN)
def a_restart_makes_only_the_rows_of_deleted_keys_stale(cx):
    node, now_ms, held = cx.broker, int(time.time() * 1000), []
    for configs in UPSERT, MOVING:
        for deleted, stale_rows in (b"other", 0), (b"key", 1):
            topic = cx.topic(2, configs)
            send(cx, topic, [(b"first", "value")], partition=1, timestamp=now_ms)
            tables.until_complete(node, topic)
            producer = transactions.producer(cx, topic)
            producer.begin_transaction()
            for key in b"key", b"further":
                producer.produce(topic, "held", key, 0, timestamp=now_ms + 1)
            equal(producer.flush(WAIT_S), 0)
            send(cx, topic, [(deleted, None), (b"last", "value")], partition=1, timestamp=now_ms + 2)
            tables.until(node, topic, rows=2)
            held.append((topic, producer, stale_rows))
    node.stop()
    node.start()
    for topic, producer, stale_rows in held:
        producer.commit_transaction(WAIT_S)
        equal(tables.until(node, topic, rows=4)["stale_rows"], stale_rows, topic)


@case(**OWN)
def a_change_of_the_key_scope_reports_the_keys_that_were_deleted_before(cx):
    node, topic = cx.broker, cx.topic(2, {**UPSERT, "chronik.table.key.scope": "partition"})
    for partition, value in enumerate(["value", None]):
        send(cx, topic, [(b"key", value)], partition=partition)
    equal((tables.until_complete(node, topic)["stale_rows"], table_problems(cx)), (0, []))
    configure(node, topic, MOVING)
    equal(table_problems(cx), [f"{topic} has doubled or stale rows (up to 1)"])


@case(**OWN)
def records_behind_an_open_transaction_count_as_lag(cx):
    node, topic = cx.broker, cx.topic(configs=APPEND)
    tables.until(node, topic, behind_ms=0)
    producer = transactions.producer(cx, topic)
    producer.begin_transaction()
    producer.produce(topic, "open")
    equal(producer.flush(WAIT_S), 0)
    send(cx, topic, [(None, "acknowledged")])
    eventually(lambda: http.scrape(node)("chronik_table_lag_seconds", topic=topic) > 1, "the lag rises", WAIT_S)
    assert tables.status(node, topic)["behind_ms"] > 1000
    producer.commit_transaction(WAIT_S)
    tables.until(node, topic, rows=2, behind_ms=0)


@breadth
@case(**OWN)
def another_schema_of_keys_stops_an_upsert_table(cx):
    node, registry = cx.broker, Registry(cx.broker)
    with_id, embedded, gained, lost, numbered = (cx.topic(configs=UPSERT) for _ in range(5))
    ids = [registry.register(f"{with_id}-key", json.dumps(kind)) for kind in ("int", "long")]
    connect = [b'{"schema":{"type":"int%d"},"payload":1}' % bits for bits in (32, 64)]
    for topic, keys in [(with_id, map(framed, ids)), (embedded, connect), (gained, [b"1", connect[0]]), (lost, [connect[0], b"1"])]:
        send(cx, topic, [(key, "value") for key in keys])
        assert "offset 1 of partition 0 has another schema" in tables.until(node, topic, state="stopped")["reason"]
        Api(node).send("POST", f"/tables/{topic}:resume")
        tables.until(node, topic, state="running", rows=2)
    for subject in "{}-Key", "shop.Key":
        topic = cx.topic(configs=UPSERT)
        enums = [{"type": "enum", "name": "Key", "symbols": symbols} for symbols in (["A"], ["A", "B"])]
        send(cx, topic, [(framed(registry.register(subject.format(topic), json.dumps(enum)), b"\0"), "value") for enum in enums])
        assert "has another schema" in tables.until(node, topic, state="stopped")["reason"]
    send(cx, numbered, [((number << 24).to_bytes(8, "big"), "value") for number in ids])
    tables.until(node, numbered, state="running", rows=2)


@case(**OWN)
def numbers_that_begin_with_the_id_of_a_schema_stop_no_table(cx):
    node, registry = cx.broker, Registry(cx.broker)
    for subject in "{}-key", "{}-shop.Order", "{}-eu-key":
        topic = cx.topic(configs=UPSERT)
        first = registry.register(subject.format(topic), json.dumps("long")) << 24
        # The last three bytes of the third number are an Avro long.
        send(cx, topic, [(number.to_bytes(8, "big"), "value") for number in (7, first, first + 0x808001, 8)])
        found = eventually(lambda topic=topic: (it := tables.status(node, topic)) and (it["reason"] or it["rows"] == 4) and it, "the table is written", WAIT_S)
        equal((found["state"], found["rows"]), ("running", 4), subject)


@breadth
@case(**OWN)
def the_table_of_a_mirror_waits_for_the_schemas_of_its_source(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    start(east, west.link_to(east, sync_interval="3s"))
    topics = plain, with_id = [east.topic(name=name) for name in ("plain", "framed")]
    for topic in topics:
        wait_until_equal(east, west, topic)
        configure(west.broker, topic, APPEND)
        tables.until_complete(west.broker, topic)
    ids = [Registry(east.broker).register(f"{topic}-value", COUNTS, schemaType="JSON") for topic in topics]
    east.write(plain, '{"count":1}')
    produce_all(east.producer(), with_id, [(None, framed(number, b'{"count":1}')) for number in (ids[1], 999_999)])
    tables.until(west.broker, plain, rows=1, bad_rows=0)
    tables.until(west.broker, with_id, rows=2, bad_rows=1)
    equal([[row.get("count") for row in Readers.of(west.broker).duckdb(topic)] for topic in topics], [[1], [1, None]])


@breadth
@case(**OWN)
def the_keys_of_a_mirror_follow_the_partitions_of_its_source(cx):
    east, west = linked(cx)
    topic, keys = east.topic(), [b"%d" % key for key in range(20)]
    send(east, topic, [(key, "old") for key in keys], timestamp=2000)
    wait_until_equal(east, west, topic)
    configure(west.broker, topic, UPSERT)
    tables.until(west.broker, topic, rows=20)
    grow(east, topic, 3)
    send(east, topic, [(key, "new") for key in keys], timestamp=3000)
    wait_until_equal(east, west, topic)
    tables.until(west.broker, topic, behind_offsets=0, rows=20, stale_rows=0)
    equal([row["_text"] for row in Readers.of(west.broker).duckdb(topic)], ["new"] * 20)


@breadth
@case(**OWN)
def a_lagging_partition_of_a_mirror_replaces_no_later_row(cx):
    east, west = linked(cx)
    topic, node = east.topic(2), west.broker
    east.write(topic, (b"first", "later"))
    wait_until_equal(east, west, topic)
    configure(node, topic, MOVING)
    tables.until(node, topic, rows=1, behind_offsets=0)
    # The link cannot copy partition 0 beyond an open transaction, so the mirror alone looks complete.
    producer = transactions.producer(east, topic)
    producer.begin_transaction()
    for key in b"changed", b"deleted":
        producer.produce(topic, "earlier", key, 0, timestamp=1000)
    equal(producer.flush(WAIT_S), 0)
    for rows, records in enumerate([[(b"deleted", None), (b"changed", "later")], [(b"second", "later")], [(b"third", "later")]], 2):
        send(east, topic, records, partition=1, timestamp=2000)
        tables.until(node, topic, rows=rows, behind_offsets=0)
    producer.commit_transaction(WAIT_S)
    send(east, topic, [(b"last", "later")], partition=0)
    wait_until_equal(east, west, topic)
    equal(tables.until_complete(node, topic)["stale_rows"], 0)
    wanted = dict.fromkeys([b"first", b"changed", b"second", b"third", b"last"], "later")
    equal(sorted((row["_key"], row["_text"]) for row in Readers.of(node).duckdb(topic)), sorted(wanted.items()))


@breadth
@case(**OWN)
def a_topic_that_is_restored_under_another_name_has_the_columns_of_the_original(cx):
    node, backup = cx.broker, Backups(cx, Directory(cx))
    topic = cx.topic(configs=APPEND)
    Registry(node).register(f"{topic}-value", COUNTS, schemaType="JSON")
    send(cx, topic, [(None, '{"count":1}')])
    backup("create")
    backup("restore", topic, "--prefix", "copy.")
    tables.until(node, f"copy.{topic}", rows=1)
    equal([row.get("count") for row in Readers.of(node).duckdb(f"copy.{topic}")], [1])


@breadth
@case(acls.SETTINGS, fresh=True, only_chronik=True)
def naming_a_subject_needs_the_right_to_read_its_topic(cx):
    secured = Secured(cx)
    user, change, creation = secured.user("ann"), acls.config(TOPIC, "old", "chronik.table.subjects", "old-key, secret-value"), acls.new_topic("new")
    creation["Topics"][0]["Configs"] = [{"Name": "chronik.table.subjects", "Value": "secret-value"}]
    secured.admin.create_topic("old")
    for readable, wanted in [(["old", "new"], {TOPIC_DENIED}), (["old", "secret"], set())]:
        secured.admin.give(user, Right(CREATE, TOPIC, "*"), Right(ALTER_CONFIGS, TOPIC, "*"), *(Right(READ, TOPIC, name) for name in readable))
        for api, request in [("AlterConfigs", change), ("IncrementalAlterConfigs", change), ("CreateTopics", creation)]:
            equal(errors(user.ask(api, request)), wanted, (api, readable))


@contextmanager
def beating(path):
    """Continues the heartbeat of a node, as if it still ran."""
    (run, count, pulse, _cluster), ended = path.read_text().split(), threading.Event()

    def beat():
        for later in itertools.count(int(count, 16) + 1):
            (staged := path.parent.with_name("beat")).write_text(f"{run} {later:016x} {pulse}\n")
            staged.rename(path)
            if ended.wait(0.1):
                return

    (thread := threading.Thread(target=beat)).start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@case(**OWN)
def the_key_scope_covers_the_partitions_of_an_earlier_topic(cx):
    node, topic = cx.broker, cx.topic(3, MOVING)
    send(cx, topic, [(b"deleted", "old"), (b"replaced", "old")], partition=2)
    tables.until(node, topic, rows=2)
    Api(node).delete(f"/topics/{topic}")
    cx.admin().create_topics([NewTopic(topic, 1, config=MOVING)])[topic].result(WAIT_S)
    eventually(lambda: "earlier topic" in str(tables.status(node, topic)["reason"]), "the table stops", WAIT_S)
    resume(node, topic)
    send(cx, topic, [(b"deleted", None), (b"replaced", "new")])
    tables.until_complete(node, topic)
    equal([(row["_key"], row["_text"]) for row in Readers.of(node).duckdb(topic)], [(b"replaced", "new")])


@case(**OWN)
def a_table_stops_for_the_subject_that_has_typed_its_values(cx):
    node, topic = cx.broker, cx.topic(configs=UPSERT)
    Registry(node).register(f"{topic}-value", COUNTS, schemaType="JSON")
    send(cx, topic, [(b"key", '{"count":1}')])
    tables.until(node, topic, rows=1)
    Registry(node).answer("DELETE", f"/subjects/{topic}-value")
    send(cx, topic, [(b"key", '{"count":2}')])
    assert "Register the schema again" in tables.until(node, topic, state="stopped")["reason"]
    assert "no longer has the schemas" in tables.refused_rebuild(cx, topic)
    equal([row["count"] for row in Readers.of(node).duckdb(topic)], [1])
    Registry(node).register(f"{topic}-value", '"string"')
    assert "no longer has the schemas" in tables.refused_rebuild(cx, topic)
    Registry(node).answer("DELETE", f"/subjects/{topic}-value")
    Registry(node).register(f"{topic}-value", COUNTS, schemaType="JSON")
    resume(node, topic)
    tables.until_complete(node, topic)
    equal([row["count"] for row in Readers.of(node).duckdb(topic)], [2])


@breadth
@case(**OWN)
def a_schema_of_keys_counts_in_a_header_and_in_any_spelling(cx):
    topics = in_header, same_bytes, spaced = [cx.topic(configs=UPSERT) for _ in range(3)]
    for number, state in (1, "running"), (2, "stopped"):
        for topic, count in (in_header, number), (same_bytes, 1):
            fields = [{"name": f"field{index}", "type": "int", "default": number} for index in range(count)]
            schema_id = Registry(cx.broker).register(f"{topic}-key", json.dumps({"type": "record", "name": "Key", "fields": fields}))
            send(cx, topic, [(b"\2" * count, "value")], headers={"__key_schema_id": framed(schema_id, b"")})
        send(cx, spaced, [(json.dumps({"payload": 1, "schema": {"type": f"int{32 * number}"}}), "value")])
        tables.until_complete(cx.broker, same_bytes)
        for topic in topics:
            tables.until(cx.broker, topic, state="running" if topic == same_bytes else state, rows=1)


@case(**OWN)
def an_older_timestamp_in_an_added_partition_is_a_guess(cx):
    node, topic = cx.broker, cx.topic(1, UPSERT)
    send(cx, topic, [(b"first", "value")])
    tables.until(node, topic, rows=1)
    grow(cx, topic, 2)
    for key, timestamp, rows, guessed_rows in (b"right clock", 3000, 2, 0), (b"slow clock", 1000, 3, 3):
        switch_off(node, topic)
        send(cx, topic, [(key, "old")], partition=0, timestamp=2000)
        send(cx, topic, [(key, "new")], partition=1, timestamp=timestamp)
        configure(node, topic, UPSERT)
        equal(tables.until(node, topic, rows=rows, behind_offsets=0)["guessed_rows"], guessed_rows)


@breadth
@case(**OWN)
def equal_timestamps_in_two_partitions_are_a_guess(cx):
    node, topic = cx.broker, cx.topic(2, MOVING)
    send(cx, topic, [(b"first", "value")])
    tables.until(node, topic, rows=1)
    switch_off(node, topic)
    for partition in 1, 0:
        send(cx, topic, [(b"moved", "value")], partition=partition, timestamp=1000)
    configure(node, topic, UPSERT)
    equal(tables.until(node, topic, rows=2, behind_offsets=0)["guessed_rows"], 1)


@breadth
@case(**OWN)
def a_table_with_rows_misses_the_deleted_offsets_of_a_new_topic(cx):
    node, topic = cx.broker, cx.topic(configs=APPEND)
    send(cx, topic, [(None, "old")])
    tables.until(node, topic, rows=1)
    Api(node).delete(f"/topics/{topic}")
    cx.admin().create_topics([NewTopic(topic, 1, config=APPEND)])[topic].result(WAIT_S)
    send(cx, topic, [(None, "new")] * 3)
    acls.anonymous(node).do("DeleteRecords", {"Topics": [{"Name": topic, "Partitions": [{"Offset": 2}]}], "TimeoutMs": 30_000})
    tables.until(node, topic, state="stopped")
    resume(node, topic)
    equal(tables.until(node, topic, rows=2)["missed_offsets"], 2)


def grow(cx, topic, count):
    cx.admin().create_partitions([NewPartitions(topic, count)])[topic].result(WAIT_S)


@case(**OWN)
def a_created_row_takes_no_value_from_a_row_that_a_truncation_has_left(cx):
    topic = cx.topic(configs={**UPSERT, "chronik.table.unwrap": "debezium"})
    for key, operations in ("1", "c"), ("2", "cu"), ("3", "u"):
        events = [("c", "large"), *((operation, PLACEHOLDER) for operation in operations)]
        send(cx, topic, [(key, json.dumps({"after": {"body": body}, "op": operation})) for operation, body in events])
    tables.until_complete(cx.broker, topic)
    tables.until(cx.broker, topic, rows=3, bad_rows=2)
