"""PyIceberg, DuckDB and Iceberg's Java library read every type and every change of a schema (docs/operate/table-columns.md)."""

import io
import json
import math
from datetime import UTC, date, datetime
from decimal import Decimal

from harness import commands
from harness.commands import FAILED, NOT_FOUND
from harness.context import equal, eventually
from harness.records import produce_all
from harness.registry import breadth, case, needs
from harness.schemas import Shell, record
from harness.table_readers import Readers


def logical(kind, name, **attributes):
    return {"type": kind, "logicalType": name, **attributes}


def decimal(digits):
    return logical("bytes", "decimal", precision=digits, scale=2)


def array(items):
    return {"type": "array", "items": items}


def struct(name, **kinds):
    """Returns an Avro record. A field is its type, or a pair of its type and an alias."""
    pairs = {field: kind if isinstance(kind, tuple) else (kind,) for field, kind in kinds.items()}
    return record(*({"name": field, "type": kind, "aliases": aliases} for field, (kind, *aliases) in pairs.items()), name=name)


TIMES = [datetime.fromisoformat(text) for text in ("1900-01-01", "1969-12-31T23:59:59.999", "2026-12-20T10:00", "2200-01-01")]
# Each type with four values. The first two are written to one file, and the others to a second.
PRIMITIVES = {
    "flag": ("boolean", [False, False, True, None]),
    "small": ("int", [-(2**31), -1, 0, 2**31 - 1]),
    "large": ("long", [-(2**63) + 1, 255, 2**53 + 1, 2**63 - 1]),
    "single": ("float", [-1.5, -0.0, 0.0, math.inf]),
    "measure": ("double", [1.0, math.nan, 0.1, 1e300]),
    "words": ("string", ["", "a" * 31 + "é" * 40, "\uffff" * 30, "😀" * 30]),
    "octets": ("bytes", [b"\0" * 70, b"a\\" + b"\xff" * 70, b"\x80", b"\xff" * 70]),
    "cents": (decimal(9), [Decimal(text) for text in ("-9999999.99", "-1.29", "0.00", "1.28")]),
    "amount": (decimal(18), [None, None, Decimal("-0.01"), Decimal("9" * 16 + ".99")]),
    "fortune": (decimal(38), [Decimal(text) for text in ("-" + "9" * 36 + ".99", "0.01", "2.56", "9" * 36 + ".99")]),
    "born": (logical("int", "date"), [moment.date() for moment in TIMES]),
    "instant": (logical("long", "timestamp-millis"), [moment.replace(tzinfo=UTC) for moment in TIMES]),
    "clock": (logical("long", "local-timestamp-micros"), TIMES),
}
PROTO = """syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/protobuf/empty.proto";
message Tree { uint64 %s = 1; google.protobuf.Timestamp at = 2; map<int32, Leaf> leaves = 3; repeated Tree children = 4;
  oneof choice { google.protobuf.Empty nothing = 5; Kind kind = 6; } }
message Leaf { repeated bytes parts = 1; } enum Kind { OAK = 0; }"""


@case(fresh=True, only_chronik=True)
def readers_get_all_types_and_changes(cx):
    check_types_and_changes(cx, ["pyiceberg", "duckdb"])


@breadth
@needs("iceberg")
@case(fresh=True, only_chronik=True, timeout_s=600)
def java_gets_all_types_and_changes(cx):
    check_types_and_changes(cx, ["java"])


@breadth
@case(fresh=True, only_chronik=True, timeout_s=600)
def filtered_scans_agree_with_full_ones(cx):
    table = primitives(cx)
    for name, (_, values) in PRIMITIVES.items():
        table.check_filters(name, values)
    equal(len(list(table.readers.table(table.topic).scan("words > 'b'").plan_files())), 1, "files within the bounds")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=600)
def a_merge_keeps_the_rows_of_older_schemas(cx):
    table = changes(cx)
    oldest = table.files()
    while oldest & table.files():
        assert len(table.expected) < 100, "no merge"
        table.send([None], [{}])
    table.check(["duckdb"])
    # PyIceberg drops the nulls of a list or map of structs when it projects the structs.
    table.expected = [{"lines": [], "stock": [], **row} for row in table.expected]
    table.check(["pyiceberg"])


@case(fresh=True, only_chronik=True)
def json_is_text_until_it_gets_a_proposed_schema(cx):
    table = Table(cx)
    commands.run(cx, "schema", "propose", "absent", code=NOT_FOUND)
    assert "no committed values" in commands.run(cx, "schema", "propose", table.topic, code=FAILED).error
    texts = ['{"page":"/a","ms":3,"day":"2026-12-20"}', "oops", '{"page":"/a","ms":4.5}']
    table.send(texts, [{"_text": text} for text in texts])
    query = f"SELECT _text->>'page', count(*) FROM chronik.topics.\"{table.topic}\" WHERE json_valid(_text) GROUP BY 1"
    equal(table.readers.sql(query), [("/a", 2)])

    equal(list(json.loads(commands.run(cx, "schema", "propose", table.topic, "--last", "1").out)["properties"]), ["page", "ms"])
    proposed = commands.run(cx, "schema", "propose", table.topic)
    assert "1 value left out, first at offset 1 of partition 0" in proposed.error, proposed
    table.register(proposed.out)
    table.shell.run("table", "rebuild", table.topic, "--yes")
    bad = {"_raw": b"oops", "_error": "the record is not JSON: expected a value at byte 0"}
    table.expected = [{"page": "/a", "ms": 3.0, "day": date(2026, 12, 20)}, bad, {"page": "/a", "ms": 4.5}]
    table.send(["{}"], [{}])
    table.check(["pyiceberg", "duckdb"])
    assert "no single type" not in proposed.error, proposed
    commands.run(cx, "produce", other := cx.topic(), stdin='{"coupon":null,"tags":[],"n":[1]}\n')
    assert "no single type for 2 fields (`coupon`, `tags[]`)" in " ".join(commands.run(cx, "schema", "propose", other).error.split())


def check_types_and_changes(cx, readers):
    for write in (primitives, protobuf, json_schema, changes):
        table = write(cx)
        table.check(readers)
    # The first file has the bounds of the narrower types.
    for name in ("total", "ratio", "price"):
        table.check_filters(name, [table.expected[0][name]])


def primitives(cx):
    table, schema = Table(cx), struct("All", **{name: ["null", kind] for name, (kind, _) in PRIMITIVES.items()})
    rows = [{name: values[index] for name, (_, values) in PRIMITIVES.items()} for index in range(4)]
    encoded = table.avro(schema, *rows)
    table.send(encoded[:2], rows[:2])
    table.send(encoded[2:], rows[2:])
    return table


def protobuf(cx):
    table = Table(cx)
    common = {"at": "2026-12-20T10:00:00Z", "leaves": {"7": {"parts": ["/w=="]}, "8": {}}, "children": [{}], "nothing": {}}
    for name, value in [("size", {"size": 2**64 - 1, **common}), ("height", {"kind": "OAK"})]:
        table.register(PROTO % name)
        table.shell.run("produce", table.topic, "--encode", "-v", json.dumps(value))
    first = {"height": Decimal(2**64 - 1), "at": TIMES[2].replace(tzinfo=UTC), "nothing": "{}"}
    first |= {"leaves": [(7, {"parts": [b"\xff"]}), (8, {"parts": []})], "children": ['{"size":0,"leaves":{},"children":[]}']}
    table.send([], [first, {"height": Decimal(0), "leaves": [], "children": [], "kind": "OAK"}])
    return table


def json_schema(cx):
    """Has odd names, and the greatest depth."""
    table, integer = Table(cx), {"type": "integer"}
    deep, value = integer, 1
    for level in range(23):
        deep, value = (array(deep), [value, None]) if level % 2 else ({"properties": {"a": deep}}, {"a": value})
    names = {"id": "id", "ID": "ID_2", "deep.a": "deep_a", "_pos": "_pos_2", "1st größe \"'": "1st größe \"'", "": "_"}
    table.register({"type": "object", "properties": {"deep": deep, "either": {"type": ["integer", "string"]}, **dict.fromkeys(names, integer)}})
    sent = {"deep": value, "either": "x", **{name: index for index, name in enumerate(names)}}
    stored = {"deep": value, "either": {"string": "x"}, **{name: index for index, name in enumerate(names.values())}}
    bad = {"_raw": b'{"id":"1"}', "_error": '/id: expected an integer of at most 64 bits, found "1"'}
    table.send([json.dumps(sent), bad["_raw"]], [stored, bad])
    return table


def changes(cx):
    table = Table(cx)
    old = {"count": "int", "ratio": "float", "price": decimal(5), "code": "int", "gone": "string", "sizes": array("int")}
    old |= {"lines": array(["null", struct("Line", sku="int")]), "stock": {"type": "map", "values": "Line"}, "first": "Line"}
    new = {"total": ("long", "count"), "ratio": "double", "price": decimal(30), "code": "string", "sizes": array("long")}
    new |= {"lines": array(struct("Line", notes=array("string"), item=("long", "sku"))), "added": struct("Added", flag="boolean")}
    kept = {"ratio": 0.5, "price": Decimal("-1.50"), "code": 7, "gone": "x", "sizes": [1]}
    older = table.avro(struct("Order", **old), {**kept, "count": -1, "lines": [{"sku": 1}, None], "stock": {"a": {"sku": 2}}, "first": {"sku": 3}})
    older_row = {**kept, "total": -1, "lines": [{"item": 1}, None], "stock": [("a", {"item": 2})], "first": {"item": 3}}
    line = {"notes": ["n"], "item": 2**40}
    row = {"total": 2**40, "ratio": 0.1, "price": Decimal("1" * 25 + ".00"), "sizes": [2**40], "lines": [line], "added": {"flag": True}, "first": line}
    newer = table.avro(struct("Order", **new, stock=old["stock"], first="Line"), {**row, "code": "seven", "stock": {}})
    table.send(older + newer + older, [older_row, {**row, "code_string": "seven", "stock": []}, older_row])
    return table


class Table:
    """A topic with an append table, and the rows that it has to have."""

    def __init__(self, cx):
        self.shell, self.readers, self.producer, self.expected = Shell(cx), Readers.of(cx.broker), cx.producer(linger_ms=1000), []
        self.topic = cx.topic(configs={"chronik.table": "append", "chronik.table.interval.ms": "1000"})

    def register(self, schema):
        self.shell.call("PUT", "/config", {"compatibility": "NONE"})
        return self.shell.register(f"{self.topic}-value", schema)["id"]

    def avro(self, schema, *values):
        """Registers the schema, and returns the values as fastavro encodes them."""
        from fastavro import schemaless_writer

        prefix, encoded = self.register(schema).to_bytes(5, "big"), []
        for value in values:
            schemaless_writer(out := io.BytesIO(), schema, value)
            encoded.append(prefix + out.getvalue())
        return encoded

    def send(self, values, rows):
        """Produces the values, and waits for the commit."""
        from pyiceberg.exceptions import NoSuchTableError

        def is_committed():
            try:
                snapshot = self.readers.table(self.topic).current_snapshot()
            except NoSuchTableError:
                return False
            return snapshot and snapshot.summary["total-records"] == str(len(self.expected))

        produce_all(self.producer, self.topic, [(None, value) for value in values])
        self.expected += rows
        eventually(is_committed, "the table has the rows", 100)

    def files(self):
        return {task.file.file_path for task in self.readers.table(self.topic).scan().plan_files()}

    def check(self, readers):
        expected = [comparable({**row, "_partition_id": 0, "_offset": offset, "_headers": []}) for offset, row in enumerate(self.expected)]
        for reader in readers:
            rows = sorted(getattr(self.readers, reader)(self.topic), key=lambda row: row["_offset"])
            equal([comparable({**row, "_timestamp": None, "_schema_id": None}) for row in rows], expected, reader)

    def check_filters(self, name, values):
        """Compares each reader with its own filter on a copy in memory, because they differ on NaN."""
        from pyiceberg import expressions as e
        from pyiceberg.io.pyarrow import expression_to_pyarrow

        duckdb, table, source = self.readers.attached(), self.readers.table(self.topic), f'chronik.topics."{self.topic}"'
        duckdb.execute(f"CREATE OR REPLACE TEMP TABLE whole AS FROM {source}")
        whole = table.scan().to_arrow()
        filters = [("IS NULL", [], e.IsNull(name)), ("IS NOT NULL", [], e.NotNull(name))]
        for value in values:
            if value is not None and not (isinstance(value, float) and not math.isfinite(value)):
                filters += [(f"{sign} ?", [value], kind(name, value)) for sign, kind in {"=": e.EqualTo, "<": e.LessThan, ">": e.GreaterThan}.items()]
        for sql, parameters, expression in filters:
            found = [duckdb.execute(f"SELECT _offset FROM {rows} WHERE {name} {sql} ORDER BY 1", parameters).fetchall() for rows in (source, "whole")]
            equal(*found, f"DuckDB: {expression}")
            found = [table.scan(expression).to_arrow(), whole.filter(expression_to_pyarrow(expression.bind(table.schema())))]
            equal(*(sorted(rows["_offset"].to_pylist()) for rows in found), f"PyIceberg: {expression}")


def comparable(value):
    """Drops the null fields of structs, and makes NaN equal to itself."""
    if isinstance(value, dict):
        return {name: comparable(inner) for name, inner in value.items() if inner is not None}
    if isinstance(value, list | tuple):
        return [comparable(inner) for inner in value]
    return ("float", repr(value)) if isinstance(value, float) else value
