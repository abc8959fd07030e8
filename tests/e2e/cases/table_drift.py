"""The records of a topic drift away from what its table expects, and the table says so."""

import json
import time
import uuid

from harness import commands
from harness.backups import Backups, records
from harness.commands import REFUSED
from harness.context import equal, eventually
from harness.registry import case
from harness.schema_registry import Registry, framed
from harness.status import wait_for_problem
from harness.store import Directory
from harness.table_readers import Readers
from harness.tables import PLACEHOLDER, body, configure, rebuild, resume, send, until

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}
UPSERT = {"chronik.table": "upsert", "chronik.table.interval.ms": "50"}


@case(**OWN)
def a_renamed_key_column_stops_a_table_of_debezium(cx):
    topics = unwrapped, plain = cx.topic(1, UPSERT | {"chronik.table.unwrap": "debezium"}), cx.topic(1, UPSERT)

    def insert(*keys):
        for topic in topics:
            send(cx, topic, [(json.dumps(key), json.dumps({"op": "c", "after": key})) for key in keys])

    insert({"id": 1}, {"id": 2})
    until(cx.broker, unwrapped, rows=2)
    cx.broker.stop()
    cx.broker.start()
    insert({"order_id": 1})
    assert "another schema than earlier keys" in until(cx.broker, unwrapped, state="stopped")["reason"]
    until(cx.broker, plain, state="running", rows=3)
    resume(cx.broker, unwrapped)
    until(cx.broker, unwrapped, state="running", rows=3)


@case(**OWN)
def a_value_beside_its_schema_is_a_bad_row(cx):
    topic, schema = cx.topic(1, UPSERT), {"type": "object", "properties": {"n": {"type": "integer"}}}
    Registry(cx.broker).register(f"{topic}-value", json.dumps(schema), schemaType="JSON")
    values = {"other": '{"body":"text"}', "empty": "{}", "unchanged": json.dumps({"n": 1, "more": PLACEHOLDER}), "wider": '{"n":2,"more":"text"}'}
    send(cx, topic, values.items())
    equal(until(cx.broker, topic, rows=4)["bad_rows"], 2)
    rows = {row["_key"]: (row["n"], bool(row["_error"])) for row in Readers.of(cx.broker).pyiceberg(topic)}
    equal(rows, {b"other": (None, True), b"empty": (None, False), b"unchanged": (1, True), b"wider": (2, False)})
    # Connect's JSON has a schema of its own.
    send(cx, topic, [("wrapped", body("text"))])
    equal(until(cx.broker, topic, rows=5)["bad_rows"], 2)
    equal([row["body"] for row in Readers.of(cx.broker).pyiceberg(topic) if row["_key"] == b"wrapped"], ["text"])


@case(**OWN)
def a_rebuild_warns_of_compacted_history(cx):
    for mode, policy, warns in ("append", "compact", True), ("append", "delete", False), ("upsert", "compact", False):
        topic = cx.topic(1, UPSERT | {"chronik.table": mode, "cleanup.policy": policy})
        send(cx, topic, [("key", "value")])
        until(cx.broker, topic, rows=1)
        asked = commands.run(cx, "table", "rebuild", topic, "--http", f"127.0.0.1:{cx.broker.http_port}", code=REFUSED).error
        equal("lose the history" in asked, warns, asked)


@case(**OWN)
def debezium_changes_the_order_or_the_type_of_its_key_or_all_its_columns(cx):
    after = {"type": ["object", "null"], "properties": {"n": {"type": "integer"}}}
    schema = {"type": "object", "properties": {"op": {"type": "string"}, "after": after}}
    good, other = (json.dumps({"op": "c", "after": {name: 1, "more": 2}}) for name in "nN")
    for key in '{"b":2,"a":"1"}', '{"a":1,"b":2}':
        topic = cx.topic(1, UPSERT | {"chronik.table.unwrap": "debezium"})
        Registry(cx.broker).register(f"{topic}-value", json.dumps(schema), schemaType="JSON")
        send(cx, topic, [('{"a":"1","b":2}', good), ('{"a":null,"b":2}', other)])
        equal(until(cx.broker, topic, rows=2)["bad_rows"], 1)
        send(cx, topic, [(key, good)])
        until(cx.broker, topic, state="stopped")


@case(**OWN)
def debeziums_keys_change_and_return_in_several_partitions(cx):
    ids = [Registry(cx.broker).register(f"{kind}-key", f'"{kind}"') for kind in ("int", "long")]
    framed = [b"\0" + schema_id.to_bytes(4, "big") + b"\2" for schema_id in ids]
    for old, new in ('{"id":1,"site":null}', '{"no":1,"site":null}'), ("1", '{"id":1}'), ("1", '"1"'), framed:
        topic = cx.topic(2, UPSERT | {"chronik.table.unwrap": "debezium"})

        def insert(key, *partitions, topic=topic):
            for partition in partitions:
                send(cx, topic, [(key, '{"op":"c","after":{}}')], partition=partition)

        insert(old, 0, 1)
        until(cx.broker, topic, rows=2)
        insert(new, 0)
        until(cx.broker, topic, state="stopped")
        resume(cx.broker, topic)
        until(cx.broker, topic, state="running", rows=3)
        insert(new, 1)
        until(cx.broker, topic, state="running", rows=4)
        insert(old, 1)
        until(cx.broker, topic, state="stopped")


@case(**OWN)
def a_table_that_is_off_names_its_wrong_rows_and_a_new_topic(cx):
    topic = cx.topic(2, UPSERT)
    for partition in 0, 1:
        send(cx, topic, [("key", "value"), (None, "value")], partition=partition)
    until(cx.broker, topic, rows=4)
    commands.run(cx, "topic", "delete", topic, "--yes")
    status = until(cx.broker, topic, state="off")
    equal((status["stale_rows"], status["reason"]), (1, "the table has bad rows (2), and doubled or stale rows (up to 1)"))
    cx.topic(name=topic)
    assert "an earlier topic of this name" in until(cx.broker, topic, state="off")["reason"]


@case(**OWN)
def a_wrong_clock_neither_repeats_nor_hides_a_change_of_keys(cx):
    topic, event = cx.topic(2, UPSERT | {"chronik.table.unwrap": "debezium"}), '{"op":"c","after":{}}'
    send(cx, topic, [('{"id":0}', event)], partition=1, timestamp=int(time.time() + 1800) * 1000)
    until(cx.broker, topic, rows=1)
    for rows, (column, stops) in enumerate([("no", True), ("no", False), ("id", True), ("id", False)], 2):
        send(cx, topic, [(json.dumps({column: rows}), event)], partition=0)
        if stops:
            until(cx.broker, topic, state="stopped")
            resume(cx.broker, topic)
        until(cx.broker, topic, state="running", rows=rows)


@case(**OWN)
def keys_that_gain_a_schema_in_a_header_or_in_json_stop_a_table(cx):
    header = {"__key_schema_id": b"\0" + Registry(cx.broker).register("shop-key", '"long"').to_bytes(4, "big")}
    wrapped = json.dumps({"payload": 10, "schema": {"type": "int32"}})
    for old, new, headers in ("10", b"\x14", header), ("10", wrapped, {}), (b"\x14", b"\x14", header):
        topic = cx.topic(1, UPSERT)
        send(cx, topic, [("1", "old"), ("1", None), (old, "old")])
        until(cx.broker, topic, rows=1, behind_offsets=0)
        send(cx, topic, [(new, "new")], headers=headers)
        until(cx.broker, topic, rows=1, **({"state": "running", "behind_offsets": 0} if old == new else {"state": "stopped"}))


@case(**OWN)
def keys_that_name_another_schema_by_its_guid_stop_a_table(cx):
    registry, topic = Registry(cx.broker), cx.topic(1, UPSERT)
    for kind, state in ("int", "running"), ("long", "stopped"):
        registry.register(f"{topic}-key", json.dumps(kind))
        guid = uuid.UUID(registry("GET", f"/subjects/{topic}-key/versions/latest")["guid"])
        send(cx, topic, [(b"\1" + guid.bytes + b"\2", kind)])
        until(cx.broker, topic, rows=1, state=state)


@case(**OWN)
def a_lost_file_is_reported_before_the_next_interval(cx):
    send(cx, topic := cx.topic(1, UPSERT), [("key", "value")])
    until(cx.broker, topic, rows=1)
    configure(cx.broker, topic, {"chronik.table.interval.ms": "3600000"})
    cx.broker.stop()
    cx.broker.start()
    eventually(lambda: until(cx.broker, topic, state="running")["checked_ms"], "the files are checked", timeout_s=90)
    for file in (cx.broker.data_dir / "tables").rglob("*.parquet"):
        file.unlink()
    assert "is missing" in until(cx.broker, topic, state="waiting")["reason"]


@case(**OWN)
def the_scope_partition_outlasts_its_topic(cx):
    topic = cx.topic(2, UPSERT | {"chronik.table.key.scope": "partition"})
    for partition in 0, 1:
        send(cx, topic, [("key", "value")], partition=partition)
    until(cx.broker, topic, rows=2)
    commands.run(cx, "topic", "delete", topic, "--yes")
    status = until(cx.broker, topic, state="off")
    equal((status["stale_rows"], status["reason"]), (0, None))


@case(**OWN)
def a_json_schema_in_a_header_hides_no_renamed_column(cx):
    topic = cx.topic(1, UPSERT | {"chronik.table.unwrap": "debezium"})
    for number, (column, rows, stops) in enumerate([("order_id", 1, False), ("id", 2, True), ("id", 2, False)]):
        schema_id = Registry(cx.broker).register(f"shop{number}-key", json.dumps({"type": "object", "title": f"Key{number}"}), schemaType="JSON")
        send(cx, topic, [(json.dumps({column: 1}), '{"op":"c","after":{}}')], headers={"__key_schema_id": b"\0" + schema_id.to_bytes(4, "big")})
        if stops:
            until(cx.broker, topic, state="stopped")
            resume(cx.broker, topic)
        until(cx.broker, topic, state="running", behind_offsets=0, rows=rows)


@case(**OWN)
def an_outdated_hint_is_replaced_and_a_rebuild_warns_of_placeholders(cx):
    topic = cx.topic(1, UPSERT | {"cleanup.policy": "compact"})
    for rows, key in enumerate("ab", 1):
        send(cx, topic, [(key, "value")])
        until(cx.broker, topic, rows=rows)
    (hint,) = cx.broker.data_dir.glob("tables/*/metadata/version-hint.text")

    def is_current():
        return int(hint.read_text()) == len(list(hint.parent.glob("v*.metadata.json")))

    eventually(is_current, "the commit is published")
    hint.write_text("1")
    eventually(is_current, "the hint is replaced", timeout_s=90)
    assert "placeholder" in commands.run(cx, "table", "rebuild", topic, "--yes", "--http", f"127.0.0.1:{cx.broker.http_port}").error


@case(**OWN)
def a_number_is_no_record_of_another_topic(cx):
    def three_ints(subject, name):
        schema = {"type": "record", "name": name, "fields": [{"name": field, "type": "int"} for field in "xyz"]}
        return framed(Registry(cx.broker).register(subject, json.dumps(schema)), b"\2\4\6")

    numbers, events = cx.topic(1, UPSERT), cx.topic(1, UPSERT)
    values = {b"time": (1_700_000_000_000).to_bytes(8), b"doubtful": three_ints("other-value", "Other")}
    send(cx, numbers, values.items())
    send(cx, events, [("key", three_ints("Event", "Event"))])
    equal([until(cx.broker, numbers, rows=2)["bad_rows"], until(cx.broker, events, rows=1)["bad_rows"]], [1, 0])
    rows = {row["_key"]: (row["_raw"], bool(row["_error"])) for row in Readers.of(cx.broker).pyiceberg(numbers)}
    equal(rows, {key: (value, key == b"doubtful") for key, value in values.items()})
    equal([row["z"] for row in Readers.of(cx.broker).pyiceberg(events)], [3])


@case(**OWN)
def a_rebuild_keeps_the_columns_of_a_reused_number_and_of_two_types(cx):
    topic, registry = cx.topic(2, {"chronik.table": "append", "chronik.table.interval.ms": "50"}), Registry(cx.broker)
    subject = f"{topic}-value"
    registry("PUT", f"/config/{subject}", {"compatibility": "NONE"})
    versions = "int32 price = 1; string email = 2;", "int32 price = 1;", "string price = 1; string phone = 2;"
    first, _, last = (registry.register(subject, f'syntax = "proto3"; message M {{ {fields} }}', schemaType="PROTOBUF") for fields in versions)
    registry("DELETE", f"/subjects/{subject}/versions/2")
    now_ms = int(time.time() * 1000)
    # The record of the later schema has the earlier timestamp.
    for rows, (value, time_ms) in enumerate([(framed(first, b"\0\x08\x03\x12\1e"), now_ms), (framed(last, b"\0\x0a\1x\x12\1p"), now_ms - 60_000)], 1):
        send(cx, topic, [(None, value)], partition=0, timestamp=time_ms)
        location = until(cx.broker, topic, rows=rows, behind_offsets=0)["location"]
    rebuild(cx, topic)
    assert until(cx.broker, topic, rows=2, behind_offsets=0)["location"] != location
    rows = sorted(Readers.of(cx.broker).duckdb(topic), key=lambda row: row["_offset"])
    equal([[row[name] for name in ("price", "email", "price_string", "phone")] for row in rows], [[3, "e", None, None], [None, None, "x", "p"]])


@case(**OWN)
def a_protobuf_name_that_may_have_passed_to_a_new_field_is_a_problem(cx):
    topic, registry = cx.topic(1, {"chronik.table": "append", "chronik.table.interval.ms": "50"}), Registry(cx.broker)
    for rows, fields in enumerate(["int64 price = 1;", "int64 price_cents = 1; int64 price = 2;"], 1):
        commands.run(cx, "cluster", "status")
        schema_id = registry.register(f"{topic}-value", f'syntax = "proto3"; message Order {{ {fields} }}', schemaType="PROTOBUF")
        send(cx, topic, [(None, framed(schema_id, b"\0\x08\x03"))])
        found = until(cx.broker, topic, rows=rows, state="running")
    assert "Protobuf name has had two numbers" in found["reason"], found
    flaws = f"{topic} has a column that may mix two fields, and two columns for one field"
    equal(wait_for_problem(cx, "INCOMPLETE_TABLES")["examples"], [flaws])
    resume(cx.broker, topic)
    commands.run(cx, "cluster", "status")


@case(**OWN)
def a_field_with_two_columns_is_a_problem_until_it_is_acknowledged(cx):
    topic, registry = cx.topic(1, {"chronik.table": "append", "chronik.table.interval.ms": "50"}), Registry(cx.broker)
    subject = f"{topic}-value"
    for rows, name in enumerate(["email", "phone"], 1):
        commands.run(cx, "cluster", "status")
        schema_id = registry.register(subject, f'syntax = "proto3"; message User {{ string {name} = 1; }}', schemaType="PROTOBUF")
        send(cx, topic, [(None, framed(schema_id, b"\0\x0a\1" + name[:1].encode()))])
        found = until(cx.broker, topic, rows=rows, state="running")
        registry("DELETE", f"/subjects/{subject}")
    rows = sorted(Readers.of(cx.broker).duckdb(topic), key=lambda row: row["_offset"])
    equal([[row.get("email"), row["phone"]] for row in rows], [["e", None], [None, "p"]])
    assert "may lie in two columns" in found["reason"], found
    equal(wait_for_problem(cx, "INCOMPLETE_TABLES")["examples"], [f"{topic} has two columns for one field"])
    resume(cx.broker, topic)
    commands.run(cx, "cluster", "status")


@case(**OWN)
def an_append_table_stops_when_a_restore_undoes_a_compaction(cx):
    topic, backups = cx.topic(), Backups(cx, Directory(cx))
    send(cx, topic, [(b"key", b"%d" % number) for number in range(10)])
    backups("create")
    configure(cx.broker, topic, {"cleanup.policy": "compact", "max.compaction.lag.ms": "100"})
    eventually(lambda: len(records(cx, topic)) == 1, "the topic is compacted", timeout_s=100)
    configure(cx.broker, topic, {"cleanup.policy": "delete", "chronik.table": "append", "chronik.table.interval.ms": "50"})
    until(cx.broker, topic, rows=1, behind_offsets=0)
    commands.run(cx, "topic", "delete", topic, "--yes")
    backups("restore", topic, "--set", "chronik.table=append")
    assert "may have brought back records" in until(cx.broker, topic, state="stopped")["reason"]
    rebuild(cx, topic)
    until(cx.broker, topic, rows=10)


@case(**OWN)
def a_new_topic_neither_renames_the_old_rows_nor_needs_their_schemas(cx):
    names, registry = ("resumed", "rebuilt"), Registry(cx.broker)

    def create(name, field):
        cx.topic(name=name, configs={"chronik.table": "append", "chronik.table.interval.ms": "50"})
        schema_id = registry.register(f"{name}-value", f'syntax = "proto3"; package {name}; message M {{ string {field} = 1; }}', schemaType="PROTOBUF")
        send(cx, name, [(None, framed(schema_id, b"\0\x0a\1" + field[:1].encode()))])

    for name in names:
        create(name, "customer")
        until(cx.broker, name, rows=1)
        commands.run(cx, "topic", "delete", name, "--yes")
        for query in "", "?permanent=true":
            registry("DELETE", f"/subjects/{name}-value{query}")
        create(name, "sku")
        until(cx.broker, name, state="stopped")
    resume(cx.broker, "resumed")
    until(cx.broker, "resumed", rows=2)
    equal({(row["customer"], row["sku"]) for row in Readers.of(cx.broker).duckdb("resumed")}, {("c", None), (None, "s")})
    assert "loses all 1 row" in commands.run(cx, "table", "rebuild", "rebuilt", "--yes", "--http", f"127.0.0.1:{cx.broker.http_port}").error
