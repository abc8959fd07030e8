"""Search decodes values by the registry, with and without an index."""

import uuid

from harness import wire
from harness.context import equal
from harness.registry import breadth, case
from harness.schema_registry import Registry, avro, framed, nodes_of
from harness.search_api import SearchApi, keys, write
from harness.searched import set_index, until_indexed


@case(fresh=True, only_chronik=True)
def fields_are_found_on_one_node(cx):
    check_fields(cx)


@breadth
@case(nodes=3, only_chronik=True)
def fields_are_found_on_three_nodes(cx):
    check_fields(cx)


def check_fields(cx):
    nodes, topic = nodes_of(cx), cx.topic(2)
    registry, api = Registry(nodes[0]), SearchApi(nodes[-1])
    schema_id = registry.register(f"{topic}-value", avro("Order", "item"))
    guid = b"\1" + uuid.UUID(registry("GET", f"/schemas/ids/{schema_id}")["guid"]).bytes
    tea = wire.varint(3) + b"tea"
    records = [
        {"key": "prefix", "value": framed(schema_id, tea)},
        {"key": "guid", "value": guid + tea},
        {"key": "header", "value": tea, "headers": {"__value_schema_id": guid}},
        {"key": "jam", "value": framed(schema_id, wire.varint(3) + b"jam")},
        {"key": "json", "value": {"item": "tea"}},
        {"key": "broken", "value": framed(schema_id, b"\x7e leftover")},
        # Alone in its partition, so that the index of the other one is complete.
        {"key": "later", "value": framed(77, tea + wire.varint(8) + b" unknown"), "partition": 1},
    ]
    write(cx, topic, records)

    def found(query):
        return sorted(keys(api.hits(topics=[topic], query=query)))

    def check():
        equal(found("item:tea"), ["guid", "header", "json", "prefix"])
        # A value that cannot be decoded is searched as bytes.
        equal((found("leftover"), found("unknown"), found("note:unknown")), (["broken"], ["later"], []))

    check()
    set_index(cx, topic)
    until_indexed(nodes[-1], topic)
    check()
    assert api.search(topics=[topic], query="item:jam")["cost"]["runs"] > 0

    # The index was built before the schema came.
    registry("PUT", "/mode/imported", {"mode": "IMPORT"})
    registry.register("imported", avro("Later", "item", "note"), id=77, version=1)
    for node in nodes:
        Registry(node)("GET", "/subjects")
    equal(found("item:tea note:unknown"), ["later"])

    # An id is that of the context in which the topic's subject has it.
    staged = cx.topic()
    equal(registry.register(f":.staging:{staged}-value", avro("Other", "drink")), schema_id)
    for node in nodes:
        Registry(node)("GET", "/subjects")
    write(cx, staged, records[:1])
    for is_indexed in (False, True):
        if is_indexed:
            set_index(cx, staged)
            until_indexed(nodes[-1], staged)
        (hit,) = api.hits(topics=[staged], query="drink:tea")
        equal((hit["value"]["text"], hit["highlights"][0]["name"]), ('{"drink":"tea"}', "drink"))
