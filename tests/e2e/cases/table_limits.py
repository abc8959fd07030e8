"""A small compressed batch can have a record that would take gigabytes to decode. It becomes a bad row, in little memory."""

import gzip
import json
import random

from harness import tables, wire
from harness.context import equal
from harness.crowds import MIB, peak_bytes
from harness.registry import breadth, case
from harness.schema_registry import Registry, framed, produce
from harness.table_readers import Readers

GZIP = 1
ON = {"chronik.table": "append", "chronik.table.interval.ms": "50"}
NODE = 'syntax = "proto3"; message Node { Node next = 1; int32 n = 2; bytes data = 3; }'


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def millions_of_headers(cx):
    check(cx, b"text", "headers", headers=3_000_000)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def millions_of_protobuf_fields(cx):
    check(cx, b"\0" + b"\x10\x01" * 3_000_000, "too many fields", NODE, schemaType="PROTOBUF")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_protobuf_message_in_two_parts_at_each_level(cx):
    value = b"\x1a" + wire.uvarint(MIB) + bytes(MIB)
    for _ in range(200):
        value = b"\x0a\0\x0a" + wire.uvarint(len(value)) + value
    check(cx, b"\0" + value, "too many fields", NODE, schemaType="PROTOBUF")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def the_first_record_of_a_schema_repeats_a_long_name(cx):
    schema = {"type": "array", "items": {"type": "enum", "name": "E", "symbols": ["A" * 1000]}}
    check(cx, wire.varint(MIB) + bytes(MIB + 1), "more than 8 MiB", json.dumps(schema))


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_huge_batch_replaces_and_deletes_the_rows_of_its_keys(cx):
    node, topic = tables.single_node(cx, memory="16MiB"), cx.topic(configs={**ON, "chronik.table": "upsert"})
    send(node, topic, [(key, b"old", 0) for key in (b"a", b"b", b"c", b"d")])
    tables.until(node, topic, rows=4)
    before = peak_bytes(node)
    send(node, topic, [(b"a", b"new", 0), (b"b", bytes(70 * MIB), 0), (b"c", None, 6 * MIB), (b"d", b"new", 0)])
    tables.until(node, topic, state="running", rows=3, bad_rows=1)
    grown = peak_bytes(node) - before
    assert grown < 60 * MIB, f"the node has grown by {grown // MIB} MiB"
    rows = sorted((row["_offset"], row["_key"], row["_text"], row["_raw"], row["_error"]) for row in Readers.of(node).duckdb(topic))
    reason = "the record has more than 10 MiB, so only the topic has its value and headers"
    equal(rows, [(4, b"a", "new", None, None), (5, b"b", None, None, reason), (7, b"d", "new", None, None)])


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_batch_that_fills_several_files_takes_several_commits(cx):
    node, topic = tables.single_node(cx, memory="16MiB"), cx.topic(configs={**ON, "max.message.bytes": str(10 * MIB)})
    values = [random.Random(seed).randbytes(100_000) for seed in range(70)]
    send(node, topic, [(None, value, 0) for value in values])
    tables.until(node, topic, rows=len(values), missed_offsets=0)
    assert sorted((row["_offset"], row["_raw"]) for row in Readers.of(node).duckdb(topic)) == list(enumerate(values))
    added = [int(snapshot.summary["added-records"] or 0) for snapshot in Readers.of(node).table(topic).snapshots()]
    assert max(added) < len(values) / 2, added


def send(node, topic, records):
    """Sends one batch. Each record is a key, a value and a number of empty headers."""

    def sized(data):
        return wire.varint(-1) if data is None else wire.varint(len(data)) + data

    payload = b"".join(
        sized(b"\0\0" + wire.varint(index) + sized(key) + sized(value) + wire.varint(headers) + b"\0\0" * headers)
        for index, (key, value, headers) in enumerate(records)
    )
    equal(produce(node, topic, wire.batch([], payload=gzip.compress(payload), count=len(records), attributes=GZIP)), (0, {}))


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def a_protobuf_number_beyond_its_field_has_the_value_that_consumers_get(cx):
    node, topic = cx.broker, cx.topic(configs=ON)
    schema = 'syntax = "proto3"; enum E { A = 0; B = 5; } message M { int32 i = 1; uint32 u = 2; sint32 s = 3; E e = 4; bool b = 5; int32 n = 6; }'
    wide, minus_one = b"\x85\x80\x80\x80\x10", b"\xff" * 9 + b"\x01"
    fields = b"".join(bytes([number << 3]) + value for number, value in enumerate([wide] * 5 + [minus_one], 1))
    send(node, topic, [(b"k", framed(Registry(node).register(f"{topic}-value", schema, schemaType="PROTOBUF"), b"\0" + fields), 0)])
    tables.until(node, topic, rows=1)
    (row,) = Readers.of(node).duckdb(topic)
    equal([row[name] for name in [*"iusebn", "_error"]], [5, 5, -3, "B", True, -1, None])


def check(cx, value, reason, schema=None, headers=0, **fields):
    node, topic = cx.broker, cx.topic(configs=ON)
    if schema:
        value = framed(Registry(node).register(f"{topic}-value", schema, **fields), value)
    tables.until_complete(node, topic)
    before = peak_bytes(node)
    send(node, topic, [(b"k", value, headers)])
    tables.until(node, topic, rows=1)
    grown = peak_bytes(node) - before
    assert grown < 100 * MIB, f"the node has grown by {grown // MIB} MiB"
    (row,) = Readers.of(node).duckdb(topic)
    assert reason in row["_error"], row["_error"]
    assert (row["_key"], row["_raw"]) == (b"k", value)
