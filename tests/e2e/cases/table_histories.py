"""The rows of an upsert table do not depend on where its commits fall between the records of a key."""

import itertools
import json
import time

from harness import tables
from harness.context import equal
from harness.records import produce_all
from harness.registry import case
from harness.table_readers import Readers
from harness.topics import delete_before

PLACEHOLDER = "__debezium_unavailable_value"
STEPS = {
    "full": lambda value: {"doc": {"a": {"x": value, "y": value}, "b": value}},
    "whole": lambda _: {"doc": PLACEHOLDER},
    "part": lambda value: {"doc": {"a": PLACEHOLDER, "b": value}},
    "inner": lambda value: {"doc": {"a": {"x": PLACEHOLDER, "y": value}, "b": value}},
    "deleted": lambda _: {"doc": PLACEHOLDER, "__deleted": "true"},
}
FIELDS = [{"field": name, "type": "string", "optional": True} for name in ("doc", "__deleted")]


def as_connect(row):
    doc = row["doc"] if row["doc"] == PLACEHOLDER else json.dumps(row["doc"])
    return {"schema": {"type": "struct", "fields": FIELDS}, "payload": row | {"doc": doc}}


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_rebuild_fills_placeholders_as_single_commits_do(cx):
    node, histories = tables.single_node(cx), [("full", *steps) for steps in itertools.product(STEPS, repeat=3)]
    for column, encode in ("_text", dict), ("doc", as_connect):
        topic = cx.topic(configs={"chronik.table": "upsert", "chronik.table.interval.ms": "50"}, name=f"of{column}")

        def rows(topic=topic, column=column):
            tables.until_complete(node, topic)
            found = Readers.of(node).catalog().load_table(("topics", topic)).scan().to_arrow().to_pylist()
            return {row["_key"].decode(): (json.loads(row[column] or "null"), bool(row["_error"])) for row in found}

        for step in range(4):
            produce_all(cx.producer(), topic, [(" ".join(history), json.dumps(encode(STEPS[history[step]](f"v{step}")))) for history in histories])
            apart = rows()
        doc = {"a": {"x": "v0", "y": "v1"}, "b": "v2"}
        equal(apart["full inner part whole"], ({"doc": doc} if column == "_text" else doc, False))
        assert apart["full full deleted whole"][1]
        tables.rebuild(cx, topic)
        together = rows()
        equal({key: (row, together[key]) for key, row in apart.items() if together[key] != row}, {})


@case(fresh=True, only_chronik=True)
def a_first_copy_takes_no_value_across_deleted_offsets(cx):
    node, topic, producer = tables.single_node(cx), cx.topic(2), cx.producer()
    sent = [(1, "moved", "old"), (0, "moved", "new"), (0, "moved", PLACEHOLDER), (0, "stays", "own"), (0, "stays", PLACEHOLDER)]
    for time_ms, (partition, key, doc) in enumerate(sent, int(time.time() * 1000)):
        producer.produce(topic, json.dumps({"doc": doc}), key, partition, timestamp=time_ms)
        equal(producer.flush(60), 0)
    delete_before(cx, topic, 1)
    tables.configure(node, topic, {"chronik.table": "upsert", "chronik.table.key.scope": "topic", "chronik.table.interval.ms": "50"})
    tables.until_complete(node, topic)
    found = Readers.of(node).catalog().load_table(("topics", topic)).scan().to_arrow().to_pylist()
    equal({row["_key"]: (json.loads(row["_text"])["doc"], bool(row["_error"])) for row in found}, {b"moved": (None, True), b"stays": ("own", False)})
