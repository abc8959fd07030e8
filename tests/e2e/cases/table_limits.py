"""A small compressed batch can have a record that would take gigabytes to decode. It becomes a bad row, in little memory."""

import gzip
import json

from harness import tables, wire
from harness.context import equal
from harness.crowds import MIB, peak_bytes
from harness.registry import breadth, case
from harness.schema_registry import Registry, framed, produce
from harness.table_readers import Readers

GZIP = 1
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


def check(cx, value, reason, schema=None, headers=0, **fields):
    node, topic = cx.broker, cx.topic(configs={"chronik.table": "append", "chronik.table.interval.ms": "50"})
    if schema:
        value = framed(Registry(node).register(f"{topic}-value", schema, **fields), value)
    tables.until_complete(node, topic)
    before = peak_bytes(node)
    body = b"\0\0\0\x02k" + wire.varint(len(value)) + value + wire.varint(headers) + b"\0\0" * headers
    equal(produce(node, topic, wire.batch([], payload=gzip.compress(wire.varint(len(body)) + body), count=1, attributes=GZIP)), (0, {}))
    tables.until(node, topic, rows=1)
    grown = peak_bytes(node) - before
    assert grown < 100 * MIB, f"the node has grown by {grown // MIB} MiB"
    (row,) = Readers.of(node).duckdb(topic)
    assert reason in row["_error"], row["_error"]
    assert (row["_key"], row["_raw"]) == (b"k", value)
