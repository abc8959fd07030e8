"""A table reports the changes of a database whose events Debezium has flattened, as it does for unwrapped ones."""

import json

from harness.context import equal
from harness.registry import case
from harness.schema_registry import Registry, framed
from harness.table_readers import Readers
from harness.tables import PLACEHOLDER, configure, resume, send, until

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}
UPSERT = {"chronik.table": "upsert", "chronik.table.interval.ms": "50"}
UNWRAP = UPSERT | {"chronik.table.unwrap": "debezium"}
ROW = "shop.public.orders.Value"
HEADERS = {"__debezium.context.connectorName": "postgresql"}


def flat(name, **row):
    fields = [{"field": column, "type": "string", "optional": True} for column in row]
    return json.dumps({"schema": {"type": "struct", "name": name, "fields": fields}, "payload": row})


def event(**after):
    return json.dumps({"op": "c", "after": after})


@case(**OWN)
def a_renamed_key_column_stops_the_table(cx):
    for value, headers, stops in [
        (flat(ROW, v="a"), None, True),
        (flat("Order", v="a", __deleted="false"), None, True),
        ('{"v":"a"}', HEADERS, True),
        ('{"before":null,"after":{"v":"a"},"source":{},"op":"c"}', None, True),
        ('{"before.v":null,"after.v":"a","source.connector":"postgresql","op":"c"}', None, True),
        ('{"before":1,"after":2,"source":"ui","op":"update"}', None, False),
        ('{"v":"a","__op":0}', None, False),
        ('{"v":"a"}', None, False),
        ('{"v":"a"}', dict.fromkeys(HEADERS, "mongodb"), False),
        (flat("Order", _id="a", __deleted="false"), None, False),
        (flat("Order", _id="a", __deleted="false"), HEADERS, True),
        ('{"__deleted":true}', None, False),
        (flat("Order", v="a"), None, False),
    ]:
        topic = cx.topic(1, UPSERT)
        send(cx, topic, [('{"id":1}', value), ('{"id":2}', value)], headers=headers)
        until(cx.broker, topic, rows=2)
        # A tombstone has no schema that could show its producer.
        send(cx, topic, [('{"order_id":1}', None), ('{"order_id":2}', value)])
        if stops:
            assert "other columns" in until(cx.broker, topic, state="stopped")["reason"]
            resume(cx.broker, topic)
        until(cx.broker, topic, state="running", rows=3, reason=None)


@case(**OWN)
def a_renamed_column_is_reported(cx):
    document, outbox = dict.fromkeys(HEADERS, "mongodb"), HEADERS | {"id": "7"}
    for name, headers, is_reported in (ROW, None, True), ("Order", None, False), ("Order", document, False), ("Order", outbox, False):
        topic = cx.topic(1, UPSERT)
        send(cx, topic, [("1", flat(name, mail="a")), ("2", flat(name, mail="b", city="c"))], headers=headers)
        equal(until(cx.broker, topic, rows=2)["reason"], None)
        send(cx, topic, [("3", flat(name, email="c", city="c"))], headers=headers)
        equal("two columns" in (until(cx.broker, topic, rows=3)["reason"] or ""), is_reported, (name, headers))


@case(**OWN)
def a_column_that_the_registered_schema_lacks_is_reported(cx):
    row = {"type": "object", "additionalProperties": False, "properties": {"id": {"type": "integer"}, "mail": {"type": "string"}}}
    envelope = {"type": "object", "properties": {"after": row, "op": {"type": "string"}}}
    for configs, schema, value, headers, is_reported in [
        (UNWRAP, envelope, event, None, True),
        (UPSERT, row, lambda **row: json.dumps(row), HEADERS, True),
        (UPSERT, row, lambda **row: json.dumps(row), None, False),
    ]:
        topic = cx.topic(1, configs)
        Registry(cx.broker).register(f"{topic}-value", json.dumps(schema), schemaType="JSON")
        send(cx, topic, [("1", value(id=1, mail="a"))], headers=headers)
        equal(until(cx.broker, topic, rows=1)["reason"], None)
        send(cx, topic, [("2", value(id=2, email="b"))], headers=headers)
        equal("`_raw`" in (until(cx.broker, topic, rows=2)["reason"] or ""), is_reported, configs)


@case(**OWN)
def a_further_column_in_the_text_of_a_struct_stops_the_table(cx):
    topic = cx.topic(1, UNWRAP)
    send(cx, topic, [(f"Struct{{id={key}}}", event(id=key)) for key in ("a", "a,b", "cn=a,ou=b")])
    until(cx.broker, topic, state="running", rows=3)
    send(cx, topic, [("Struct{id=a,shop=7}", event(id="a", shop=7))])
    assert "other columns" in until(cx.broker, topic, state="stopped")["reason"]
    resume(cx.broker, topic)
    until(cx.broker, topic, state="running", rows=4)
    # The migration was rolled back, or the further column takes nulls.
    send(cx, topic, [("Struct{id=b}", event(id="b"))])
    until(cx.broker, topic, state="stopped")
    resume(cx.broker, topic)
    until(cx.broker, topic, state="running", rows=5)


def json_schema(column, **more):
    return {"type": "object", "additionalProperties": False, "properties": {column: {"type": "string"}}, **more}


@case(**OWN)
def a_rename_in_a_json_schema_is_reported(cx):
    registry = Registry(cx.broker)
    registry("PUT", "/config", {"compatibility": "NONE"})
    for title, headers, has_id, is_reported in [
        (ROW, None, True, True),
        ("Order", HEADERS, True, True),
        (ROW, None, False, True),
        ("Order", None, False, False),
    ]:
        topic = cx.topic(1, UPSERT)
        for rows, column in enumerate(["mail", "email"], 1):
            optional = {"oneOf": [{"type": "null"}, json_schema(column, title=title)]}
            schema_id, value = registry.register(f"{topic}-value", json.dumps(optional), schemaType="JSON"), json.dumps({column: "a"}).encode()
            send(cx, topic, [(str(rows), framed(schema_id, value) if has_id else value)], headers=headers)
            reason = until(cx.broker, topic, rows=rows)["reason"] or ""
        equal("two columns" in reason, is_reported, (title, headers, has_id))


@case(**OWN)
def only_an_update_takes_the_value_of_an_earlier_row(cx):
    def envelope(op, body):
        return {"before": None, "after": {"body": body}, "source": {"db": "shop"}, "op": op}

    text = {"type": "string", "optional": True}
    row = {"type": "struct", "optional": True, "fields": [{"field": "body", **text}]}
    source = {"type": "struct", "field": "source", "fields": [{"field": "db", **text}]}
    schema = {"type": "struct", "fields": [{"field": "before", **row}, {"field": "after", **row}, source, {"field": "op", **text}]}
    for write, read in [
        (lambda op, body: flat("Order", body=body, __op=op), lambda row: row["body"]),
        (lambda op, body: json.dumps({"body": body, "__op": op}), lambda row: json.loads(row["_text"])["body"]),
        (lambda op, body: json.dumps({"schema": None, "payload": {"body": body, "__op": op}}), lambda row: json.loads(row["_text"])["payload"]["body"]),
        (lambda op, body: json.dumps({"schema": schema, "payload": envelope(op, body)}), lambda row: row["after"]["body"]),
        (lambda op, body: json.dumps(envelope(op, body)), lambda row: json.loads(row["_text"])["after"]["body"]),
    ]:
        topic = cx.topic(1, UPSERT)
        send(cx, topic, [(op, write("c", "old")) for op in "ucr"] + [(op, write(op, PLACEHOLDER)) for op in "ucr"])
        until(cx.broker, topic, rows=3, behind_offsets=0, bad_rows=1)
        equal({row["_key"]: read(row) for row in Readers.of(cx.broker).pyiceberg(topic)}, {b"u": "old", b"c": None, b"r": PLACEHOLDER})


@case(**OWN)
def a_header_can_show_that_a_record_creates_its_row(cx):
    for headers in {"__debezium.oldkey": "2"}, {"__op": "c"}, {"__op": '"c"'}:
        topic = cx.topic(1, UPSERT)
        send(cx, topic, [("1", flat(ROW, body="of a removed row"))])
        send(cx, topic, [("1", flat(ROW, body=PLACEHOLDER))], headers=headers)
        until(cx.broker, topic, rows=1, bad_rows=1)


@case(**OWN)
def any_record_can_show_its_producer(cx):
    for has_schema in False, True:
        topic = cx.topic(1, UPSERT)
        if has_schema:
            Registry(cx.broker).register(f"{topic}-value", json.dumps(json_schema("v")), schemaType="JSON")
        marked = '{"v":"a","__deleted":"false"}'
        send(cx, topic, [('{"id":1}', '{"v":"a"}'), ('{"id":2}', marked), ('{"no":2}', marked)])
        assert "other columns" in until(cx.broker, topic, state="stopped")["reason"]


@case(**OWN)
def a_key_without_a_schema_in_its_envelope_is_compared_too(cx):
    check_envelope(cx, lambda **columns: json.dumps({"schema": None, "payload": columns}, separators=(",", ":")))
    check_envelope(cx, lambda **columns: json.dumps({"payload": columns, "schema": None}))


def check_envelope(cx, key):
    for changed in key(order_id=1, shop=7), key(id="1", shop=7), key(id=1, shop=7, line=1):
        topic = cx.topic(1, UNWRAP)
        send(cx, topic, [(key(id=1, shop=None), event(v="a")), (key(id=1, shop=7), event(v="a")), (key(id=2, shop=None), event(v="a"))])
        until(cx.broker, topic, state="running", rows=3)
        send(cx, topic, [(changed, event(v="b"))])
        until(cx.broker, topic, state="stopped", rows=3)
        resume(cx.broker, topic)
        until(cx.broker, topic, state="running", rows=4, reason=None)


def joined(delimiter, op, before, after, source="connector"):
    """Returns a change event as Connect's transformation Flatten writes it."""
    return {f"before{delimiter}body": before, f"after{delimiter}body": after, f"source{delimiter}{source}": "postgresql", "op": op}


def bodies(row):
    columns = json.loads(row["_text"]) if row.get("_text") else row
    return [value for name, value in columns.items() if name.endswith("body")]


@case(**OWN)
def a_joined_name_shows_the_parts_of_a_change_event(cx):
    for write in json.dumps, lambda row: flat("Order", **row):
        for delimiter in ".", "_":
            topic = cx.topic(1, UPSERT)
            send(cx, topic, [(key, write(joined(delimiter, "u", "first", "second"))) for key in "abc"])
            later = {"a": ("u", PLACEHOLDER, "third"), "b": ("u", None, PLACEHOLDER), "c": ("c", None, PLACEHOLDER)}
            send(cx, topic, [(key, write(joined(delimiter, *values))) for key, values in later.items()])
            until(cx.broker, topic, rows=3, behind_offsets=0, bad_rows=2)
            found = {row["_key"]: bodies(row) for row in Readers.of(cx.broker).pyiceberg(topic)}
            equal(found, {b"a": [None, "third"], b"b": [None, "second"], b"c": [None, None]}, delimiter)


@case(**OWN)
def a_column_of_the_database_may_begin_with_before(cx):
    topic = cx.topic(1, UPSERT)
    versions = [("first", "second"), (PLACEHOLDER, "third")]
    send(cx, topic, [("1", flat(ROW, **joined("_", "u", *values, source="url"))) for values in versions] + [("2", flat(ROW, op="end"))])
    until(cx.broker, topic, rows=2, bad_rows=0)
    equal([bodies(row) for row in Readers.of(cx.broker).pyiceberg(topic) if row["_key"] == b"1"], [["first", "third"]])


@case(**OWN)
def later_headers_outweigh_a_column_id_in_a_first_copy(cx):
    topic, value = cx.topic(), flat(ROW, _id="a")
    send(cx, topic, [('{"id":1}', value)])
    send(cx, topic, [('{"id":2}', value), ('{"order_id":2}', value)], headers=HEADERS)
    configure(cx.broker, topic, UPSERT)
    assert "other columns" in until(cx.broker, topic, state="stopped")["reason"]
