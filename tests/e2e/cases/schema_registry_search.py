"""Search decodes values by the registry, with and without an index."""

import json
import uuid

from harness import acls, wire
from harness.acls import READ, WRITE, Administrator, Right, User
from harness.context import equal, eventually
from harness.registry import breadth, case
from harness.schema_registry import Registry, avro, framed, nodes_of
from harness.schemas import Shell
from harness.search_api import SearchApi, keys, write
from harness.searched import set_index, until_indexed
from harness.security import password_of, start_secured


@case(fresh=True, only_chronik=True)
def fields_are_found_on_one_node(cx):
    check_fields(cx)


@breadth
@case(nodes=3, only_chronik=True)
def fields_are_found_on_three_nodes(cx):
    check_fields(cx)


def undecodable(answer):
    """Returns the partition and the first offset of each missing range."""
    ranges = answer["coverage"]["missing"]
    assert all(missing["reason"] == "schema_unavailable" for missing in ranges) and not answer["cursor"], answer
    return [(missing["partition"], missing["start_offset"]) for missing in ranges]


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
        """Returns the keys of the hits, and the partitions that have an undecodable record."""
        answer = api.search(topics=[topic], query=query)
        return sorted(keys(answer["hits"])), [partition for partition, _ in undecodable(answer)]

    def check():
        equal(found("item:tea"), (["guid", "header", "json", "prefix"], [0, 1]))
        # A value that cannot be decoded is searched as bytes, and is missing unless they decide.
        equal((found("leftover"), found("unknown"), found("note:unknown")), ((["broken"], [1]), (["later"], [0]), ([], [0, 1])))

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
    equal(found("item:tea note:unknown"), (["later"], [0]))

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


@case(acls.SETTINGS, fresh=True, only_chronik=True)
def a_foreign_id_shows_no_fields_on_one_node(cx):
    check_foreign_id(cx)


@breadth
@case(acls.SETTINGS, nodes=3, only_chronik=True)
def a_foreign_id_shows_no_fields_on_three_nodes(cx):
    check_foreign_id(cx)


def check_foreign_id(cx):
    security = start_secured(cx, acl={"enabled": True}, http={"tls": False})
    security.add_user("app")
    nodes, topic, user = nodes_of(cx), cx.topic(), User("User:app", [])
    # With three nodes, the leader searches for the node that has the request.
    node = cx.cluster.others(cx.cluster.leader(topic))[0] if cx.nodes > 1 else cx.broker
    admin, app, registry = SearchApi(node, "admin"), SearchApi(node, "app"), Registry(node, ("admin", password_of("admin")))
    own, foreign = registry.register(f"{topic}-value", avro("Own", "item")), registry.register("wages-value", avro("Wage", "salary"))
    payload = wire.varint(3) + b" ab"
    write(cx, topic, [{"key": framed(number, payload), "value": framed(number, payload)} for number in (own, foreign)])

    def check(may_read):
        def offsets(query):
            answer = app.search(topics=[topic], query=query)
            equal(undecodable(answer), [] if may_read or query == "ab" else [(0, 1)], query)
            return sorted(hit["offset"] for hit in answer["hits"])

        equal((offsets("item:ab"), offsets("salary:ab"), offsets("ab")), ([0], [1] if may_read else [], [0, 1]))
        for path in ("/api/v1/topics/{}/search?q=ab", "/api/v1/topics/{}/fields", "/es/{}/_search", "/es/{}/_mapping"):
            shown = json.dumps(app.call("GET", path.format(topic)))
            equal(("item" in shown, "salary" in shown), (True, may_read), path)

    def is_indexed():
        return admin.call("GET", f"/api/v1/topics/{topic}/index")["indexed_records"] == 2

    on_topic = [Right(operation, acls.TOPIC, topic) for operation in (READ, WRITE)]
    for has_index in (False, True):
        if has_index:
            set_index(cx, topic)
            eventually(is_indexed, "the topic is indexed")
        for more in ([], [Right(WRITE, acls.TOPIC, "wages")]):
            Administrator(nodes).give(user, *on_topic, *more)
            check(bool(more))


@breadth
@case(fresh=True, only_chronik=True)
def the_other_formats_are_found_on_one_node(cx):
    check_formats(cx)


@breadth
@case(nodes=3, only_chronik=True)
def the_other_formats_are_found_on_three_nodes(cx):
    check_formats(cx)


def check_formats(cx):
    nodes, shell = nodes_of(cx), Shell(cx)
    for kind, schema in (("protobuf", 'syntax = "proto3"; message M { string item = 1; }'), ("json", '{"type":"object"}')):
        topic = cx.topic()
        shell.register(f"{topic}-value", schema, "--type", kind)
        shell.run("produce", topic, "--encode", "-v", '{"item":"tea"}', "-v", '{"item":"jam"}')
        for is_indexed in (False, True):
            if is_indexed:
                set_index(cx, topic)
                until_indexed(nodes[-1], topic)
            (hit,) = SearchApi(nodes[-1]).hits(topics=[topic], query="item:jam")
            equal((hit["value"]["text"], hit["value"]["schema"]["type"]), ('{"item":"jam"}', kind.upper()))
