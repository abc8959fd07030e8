"""The table of a mirror takes no schema from a registry that its source does not use."""

from harness import tables
from harness.context import equal
from harness.links import linked, wait_until_equal
from harness.records import produce_all
from harness.registry import case
from harness.schema_registry import Registry, framed
from harness.table_readers import Readers

COUNTS = '{"type":"object","properties":{"count":{"type":"integer"}}}'


@case(fresh=True, only_chronik=True, timeout_s=300)
def the_table_waits_until_an_operator_names_the_subject(cx):
    east, west = linked(cx, skip=["schemas"])
    schema_id = Registry(west.broker).register("orders-value", COUNTS, schemaType="JSON")
    for topic, is_opened in ("orders", False), ("opened", True):
        produce_all(east.producer(), east.topic(name=topic), [(None, framed(schema_id, b'{"count":1}'))])
        wait_until_equal(east, west, topic)
        if is_opened:
            west.link("failover", topic, "--yes")
        tables.configure(west.broker, topic, {"chronik.table": "append", "chronik.table.interval.ms": "50"})
        assert "does not copy the schema registry" in tables.until(west.broker, topic, state="waiting", rows=0)["reason"]
        tables.configure(west.broker, topic, {"chronik.table.subjects": ":.:orders-value"})
        tables.until(west.broker, topic, state="running", rows=1, bad_rows=0)
        equal([row["count"] for row in Readers.of(west.broker).pyiceberg(topic)], [1])
