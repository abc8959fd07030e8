"""Several schemas have one ID, and a table reads each record by its own schema or reports it."""

import json
import uuid

from harness.context import equal
from harness.registry import case
from harness.schema_registry import Registry, framed
from harness.table_readers import Readers
from harness.tables import body, refused_rebuild, send, until

own_node = case(fresh=True, only_chronik=True, timeout_s=200)
APPEND = {"chronik.table": "append", "chronik.table.interval.ms": "50"}
# The first field is 1, and the second 2.
PAYLOAD = b"\2\4"


def register(cx, subject, fields):
    schema = {"type": "record", "name": "Event", "fields": [{"name": field, "type": "int"} for field in fields]}
    equal(Registry(cx.broker).register(subject, json.dumps(schema)), 1)


def column_a(cx, topic, *values):
    send(cx, topic, [(None, value) for value in values], partition=0)
    until(cx.broker, topic, rows=len(values))
    rows = sorted(Readers.of(cx.broker).pyiceberg(topic), key=lambda row: row["_offset"])
    return ["bad" if row["_error"] else row.get("a") for row in rows]


@own_node
def the_closest_subject_chooses_the_context(cx):
    registry = Registry(cx.broker)
    for subject in "both-value", "chosen-value":
        register(cx, subject, "ab")
    for subject in "both-value", "chosen-value", "events-Event":
        register(cx, f":.eu:{subject}", "ba")
    registry("PUT", "/config/aliased-value", {"alias": ":.eu:both-value"})
    cx.topic(1, APPEND | {"chronik.table.subjects": ":.:chosen-value"}, "chosen")
    topics = [cx.topic(1, APPEND, name) for name in ("aliased", "events", "both")]
    equal([column_a(cx, topic, framed(1, PAYLOAD)) for topic in [*topics, "chosen"]], [[2], [2], ["bad"], [1]])
    guids = [registry("GET", f"/subjects/{subject}/versions/1")["guid"] for subject in ("both-value", ":.eu:both-value")]
    equal(column_a(cx, cx.topic(1, APPEND), *(b"\1" + uuid.UUID(guid).bytes + PAYLOAD for guid in guids * 2)), [1, 2, 1, 2])


@own_node
def an_id_that_has_passed_to_another_topic_changes_no_value(cx):
    topic = cx.topic(1, APPEND)
    register(cx, "other-value", "ab")
    register(cx, f":.eu:{topic}-value", "ba")
    equal(column_a(cx, topic, framed(1, PAYLOAD)), [2])
    for query in "", "?permanent=true":
        Registry(cx.broker)("DELETE", f"/subjects/:.eu:{topic}-value{query}")
    assert "wrong values" in refused_rebuild(cx, topic)
    cx.broker.stop()
    cx.broker.start()
    send(cx, topic, [(None, framed(1, PAYLOAD))])
    equal(until(cx.broker, topic, rows=2)["bad_rows"], 1)


@own_node
def json_follows_an_alias_and_a_cut_envelope_is_bad(cx):
    registry, topic = Registry(cx.broker), cx.topic(1, APPEND)
    registry.register("real-value", json.dumps({"type": "object", "properties": {"a": {"type": "integer"}}}), schemaType="JSON")
    registry("PUT", f"/config/{topic}-value", {"alias": "real-value"})
    equal(column_a(cx, topic, '{"a":7}'), [7])
    envelope = body("text").replace(" ", "")
    equal(column_a(cx, cx.topic(1, APPEND), envelope, envelope[:-5]), [None, "bad"])
