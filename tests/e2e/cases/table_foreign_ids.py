"""The table of a mirror takes no schema from a registry that its source does not use."""

from harness import commands, tables
from harness.backups import Backups, destroy
from harness.context import equal
from harness.links import linked, wait_until_equal
from harness.records import produce_all
from harness.registry import case
from harness.schema_registry import Registry, framed
from harness.store import Directory
from harness.table_readers import Readers

COUNTS = '{"type":"object","properties":{"count":{"type":"integer"}}}'


@case(fresh=True, only_chronik=True, timeout_s=300)
def the_table_waits_until_an_operator_names_the_subject(cx):
    waits_for_the_operator(*linked(cx, skip=["schemas"]))


@case(fresh=True, only_chronik=True, timeout_s=300)
def the_table_waits_also_if_the_source_has_no_registry(cx):
    waits_for_the_operator(*linked(cx))


def waits_for_the_operator(east, west):
    schema_id = Registry(west.broker).register("orders-value", COUNTS, schemaType="JSON")
    for topic, is_opened in ("orders", False), ("opened", True):
        produce_all(east.producer(), east.topic(name=topic), [(None, framed(schema_id, b'{"count":1}'))])
        wait_until_equal(east, west, topic)
        if is_opened:
            west.link("failover", topic, "--yes")
        tables.configure(west.broker, topic, {"chronik.table": "append", "chronik.table.interval.ms": "50"})
        assert "without the schema registry of their producers" in tables.until(west.broker, topic, state="waiting", rows=0)["reason"]
        tables.configure(west.broker, topic, {"chronik.table.subjects": ":.:orders-value"})
        tables.until(west.broker, topic, state="running", rows=1, bad_rows=0)
        equal([row["count"] for row in Readers.of(west.broker).pyiceberg(topic)], [1])


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_promoted_topic_waits_for_the_copy_of_its_schema(cx):
    east, west = linked(cx)
    Registry(east.broker).register("other-value", '{"type":"object"}', schemaType="JSON")
    west.wait_for_state("__schemas", "COPYING")
    west.link("pause", "__schemas")
    west.wait_for_state("__schemas", "PAUSED")
    schema_id = Registry(east.broker).register("orders-value", COUNTS, schemaType="JSON")
    produce_all(east.producer(), east.topic(name="orders"), [(None, framed(schema_id, b'{"count":1}'))])
    wait_until_equal(east, west, "orders")
    west.link("promote", "orders")
    tables.configure(west.broker, "orders", {"chronik.table": "append", "chronik.table.interval.ms": "50"})
    assert "has not copied the schemas" in tables.until(west.broker, "orders", state="waiting", rows=0)["reason"]
    west.link("resume", "__schemas")
    tables.until(west.broker, "orders", state="running", rows=1, bad_rows=0)


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_table_goes_on_when_its_topic_follows_the_former_mirror(cx):
    """The other cluster still has a copy of this one's registry."""
    east, west = linked(cx, both_ways=True)
    record = (None, framed(Registry(east.broker).register("orders-value", COUNTS, schemaType="JSON"), b'{"count":1}'))
    produce_all(east.producer(), east.topic(name="orders"), [record])
    tables.configure(east.broker, "orders", {"chronik.table": "append", "chronik.table.interval.ms": "50"})
    wait_until_equal(east, west, "orders")
    west.wait_for_state("__schemas", "COPYING")
    west.link("promote", "orders")
    produce_all(west.producer(), "orders", [record])
    east.wait_for_state("orders", "REVERSIBLE")
    east.link("reverse", "orders")
    tables.until(east.broker, "orders", state="running", rows=2, bad_rows=0)


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restored_copy_of_such_a_mirror_gets_no_table(cx):
    east, west = linked(cx, skip=["schemas"])
    schema_id = Registry(west.broker).register("orders-value", COUNTS, schemaType="JSON")
    for topic, value in ("orders", framed(schema_id, b'{"count":1}')), ("plain", b'{"count":1}'):
        produce_all(east.producer(), east.topic(name=topic), [(None, value)])
        wait_until_equal(east, west, topic)
        tables.configure(west.broker, topic, {"chronik.table": "append", "chronik.table.interval.ms": "50"})
    backups = Backups(west, Directory(cx))
    backups("create")
    [line] = backups("restore", "orders", "plain", "--prefix", "copy.", code=commands.INCOMPLETE)["lacks"]
    assert "`copy.orders`" in line and "copy.plain" not in line, line
    tables.until(west.broker, "copy.plain", state="running", rows=1)
    assert "chronik.table" not in commands.document(west, "topic", "describe", "copy.orders")[0]["configs"]


@case(fresh=True, only_chronik=True, timeout_s=300)
def the_table_waits_after_the_source_has_replaced_its_registry(cx):
    east, west = linked(cx)
    registry = Registry(east.broker)
    first = registry.register("orders-value", COUNTS, schemaType="JSON")
    produce_all(east.producer(), east.topic(name="orders"), [(None, framed(first, b'{"count":1}'))])
    wait_until_equal(east, west, "orders")
    tables.configure(west.broker, "orders", {"chronik.table": "append", "chronik.table.interval.ms": "50"})
    tables.until(west.broker, "orders", state="running", rows=1)
    commands.run(east, "topic", "delete", "__schemas", "--yes")
    equal(registry.register("orders-value", COUNTS.replace("count", "price"), schemaType="JSON"), first)
    # The round that creates this mirror has seen the new registry.
    east.topic(name="later")
    west.wait_for_state("later", "COPYING")
    produce_all(east.producer(), "orders", [(None, framed(first, b'{"price":1}'))])
    assert "may name another schema" in tables.until(west.broker, "orders", state="waiting", rows=1)["reason"]


def saved_and_lost(cx, value, configs):
    """Returns the backups of a cluster that had the topic `orders` with a JSON Schema, and is now empty."""
    schema_id = Registry(cx.broker).register("orders-value", COUNTS, schemaType="JSON")
    produce_all(cx.producer(), cx.topic(1, configs, name="orders"), [(None, value(schema_id))])
    backups = Backups(cx, Directory(cx))
    backups("create")
    destroy(cx, [cx.broker])
    cx.broker.start()
    return backups


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_table_that_is_switched_on_after_a_restore_waits_at_a_foreign_id(cx):
    backups = saved_and_lost(cx, lambda schema_id: framed(schema_id, b'{"count":1}'), {})
    Registry(cx.broker).register("people-value", COUNTS.replace("count", "age"), schemaType="JSON")
    backups("restore", "orders", code=commands.INCOMPLETE)
    tables.configure(cx.broker, "orders", {"chronik.table": "append", "chronik.table.interval.ms": "50"})
    assert "may name another schema" in tables.until(cx.broker, "orders", state="waiting", rows=0)["reason"]
    tables.configure(cx.broker, "orders", {"chronik.table.subjects": "(foreign-ids),:.:people-value"})
    tables.until(cx.broker, "orders", state="running", rows=1)


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restore_leaves_off_the_table_whose_json_schema_is_missing(cx):
    backups = saved_and_lost(cx, lambda _: b'{"count":1}', {"chronik.table": "append", "chronik.table.interval.ms": "50"})
    [line] = backups("restore", "orders", code=commands.INCOMPLETE)["lacks"]
    assert "the table of topic `orders`" in line and "lacks the schemas" in line, line
    assert "chronik.table" not in commands.document(cx, "topic", "describe", "orders")[0]["configs"]
    Registry(cx.broker).register("orders-value", COUNTS, schemaType="JSON")
    backups("restore", "orders", "--prefix", "copy.")
    tables.until(cx.broker, "copy.orders", state="running", rows=1)
    equal([row["count"] for row in Readers.of(cx.broker).pyiceberg("copy.orders")], [1])
