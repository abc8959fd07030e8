"""The registry no longer shows a subject's history as it was, and a table puts no value under the name of another field."""

import itertools

from harness import commands
from harness.context import equal
from harness.registry import breadth, case
from harness.schema_registry import Registry, framed
from harness.table_readers import Readers
from harness.tables import rebuild, send, until

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}
APPEND = {"chronik.table": "append", "chronik.table.interval.ms": "50"}
# Each table gets new schema IDs.
PACKAGES = itertools.count()
REUSED = "string ssn = 2;", "", "string nick = 2;"


def register(cx, subject, fields, **more):
    return Registry(cx.broker).register(subject, f'syntax = "proto3"; {fields}', schemaType="PROTOBUF", **more)


def person(fields):
    return f"message Person {{ string id = 1; {fields} }}"


def write(cx, topic, values):
    for rows, value in enumerate(values, 1):
        send(cx, topic, [(None, value)])
        found = until(cx.broker, topic, rows=rows, behind_offsets=0)
    return found


def rows(cx, topic):
    return sorted(Readers.of(cx.broker).duckdb(topic), key=lambda row: row["_offset"])


def assert_apart(found):
    equal([(row.get("ssn"), row.get("nick")) for row in found], [("s", None), (None, "n")])


def keeps_fields_apart(cx, change):
    """One table reads the records before the `change` and is rebuilt. Another reads them afterwards."""
    registry = Registry(cx.broker)
    for is_rebuilt in True, False:
        topic = cx.topic(1, APPEND)
        subject = f"{topic}-value"
        package = next(PACKAGES)
        texts = [f"package p{package}; {person(fields)}" for fields in REUSED]
        first, _, last = (register(cx, subject, text) for text in texts)
        values = framed(first, b"\0\x12\1s"), framed(last, b"\0\x12\1n")
        if is_rebuilt:
            write(cx, topic, values)
        change(registry, subject, texts)
        if is_rebuilt:
            rebuild(cx, topic)
            until(cx.broker, topic, rows=2, behind_offsets=0)
        else:
            write(cx, topic, values)
        assert_apart(rows(cx, topic))


@case(**OWN)
def a_number_renames_nothing_across_a_permanently_deleted_version(cx):
    def delete(registry, subject, _):
        for query in "", "?permanent=true":
            registry("DELETE", f"/subjects/{subject}/versions/2{query}")

    keeps_fields_apart(cx, delete)


@breadth
@case(**OWN)
def nor_after_a_deleted_version_was_registered_again(cx):
    for number in 1, 2:

        def repeat(registry, subject, texts, number=number):
            registry("DELETE", f"/subjects/{subject}/versions/{number}")
            register(cx, subject, texts[number - 1])

        keeps_fields_apart(cx, repeat)


@case(**OWN)
def nor_across_a_skipped_version_of_an_import(cx):
    topic, user = cx.topic(1, APPEND), 'import "person.proto"; message User { Person person = 1; }'
    for fields in REUSED:
        register(cx, "person", person(fields))
    imports = ([{"name": "person.proto", "subject": "person", "version": number}] for number in (1, 3))
    first, last = (register(cx, f"{topic}-value", user, references=references) for references in imports)
    found = write(cx, topic, [framed(first, b"\0\x0a\3\x12\1s"), framed(last, b"\0\x0a\3\x12\1n")])
    assert_apart(row["person"] for row in rows(cx, topic))
    assert "may lie in two columns" in found["reason"], found


@breadth
@case(**OWN)
def nor_across_a_rollback(cx):
    topic = cx.topic(1, APPEND)
    subject = f"{topic}-value"
    first, second = (register(cx, subject, person(fields)) for fields in ("", REUSED[0]))
    write(cx, topic, [framed(first, b"\0\x0a\1i"), framed(second, b"\0\x12\1s")])
    Registry(cx.broker)("DELETE", f"/subjects/{subject}/versions/1")
    register(cx, subject, person(""))
    send(cx, topic, [(None, framed(register(cx, subject, person(REUSED[2])), b"\0\x12\1n"))])
    until(cx.broker, topic, rows=3, behind_offsets=0)
    assert_apart(rows(cx, topic)[1:])


@breadth
@case(**OWN)
def a_skipped_version_of_an_import_hides_no_rename_of_the_schema_itself(cx):
    topic, ids = cx.topic(1, APPEND), []
    for fields in REUSED:
        register(cx, "person", person(fields))
    for name, number in ("mail", 1), ("email", 3):
        references = [{"name": "person.proto", "subject": "person", "version": number}]
        ids.append(register(cx, f"{topic}-value", f'import "person.proto"; message User {{ string {name} = 1; }}', references=references))
    found = write(cx, topic, [framed(schema_id, b"\0\x0a\1m") for schema_id in ids])
    equal(([row["email"] for row in rows(cx, topic)], found["reason"]), (["m", "m"], None))


@case(**OWN)
def a_rebuild_stops_at_a_new_key_schema_although_the_registry_has_lost_the_old_one(cx):
    topic, registry = cx.topic(1, APPEND | {"chronik.table": "upsert"}), Registry(cx.broker)
    old = registry.register(f"{topic}-key", '"int"')
    send(cx, topic, [(framed(old, b"\2"), "1")])
    until(cx.broker, topic, rows=1, behind_offsets=0)
    for query in "", "?permanent=true":
        registry("DELETE", f"/subjects/{topic}-key{query}")
    send(cx, topic, [(framed(registry.register(f"{topic}-key", '"long"'), b"\2"), "2")])
    until(cx.broker, topic, state="stopped")
    ended = commands.run(cx, "table", "rebuild", topic, "--yes", "--http", f"127.0.0.1:{cx.broker.http_port}", code=10)
    assert "another schema than earlier keys" in " ".join(ended.error.split()), ended
