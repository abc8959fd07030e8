"""A table reports a Protobuf number that its rows show in two ways, and no other change of the schema."""

from harness.context import equal
from harness.registry import case
from harness.schema_registry import Registry, framed
from harness.tables import resume, send, table_problems, until

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}
APPEND = {"chronik.table": "append", "chronik.table.interval.ms": "50"}


class Versions:
    """A topic with a table, and versions of its schema."""

    def __init__(self, cx, *texts):
        self.cx, self.topic, self.rows, registry = cx, cx.topic(1, APPEND), 0, Registry(cx.broker)
        self.ids = [registry.register(f"{self.topic}-value", f'syntax = "proto3"; {text}', schemaType="PROTOBUF") for text in texts]

    def reports(self, *records):
        """Sends each version and payload, and returns for each whether the table is a problem after it."""
        found = []
        for version, payload in records:
            self.rows += 1
            send(self.cx, self.topic, [(None, framed(self.ids[version], b"\0" + payload))])
            until(self.cx.broker, self.topic, rows=self.rows, bad_rows=0, state="running")
            found.append(any(line.startswith(f"{self.topic} ") for line in table_problems(self.cx)))
        return found


@case(**OWN)
def an_enum_value_under_two_names_is_a_problem(cx):
    def versions(field, *values):
        return Versions(cx, *(f"message M {{ {field} = 1; }} enum E {{ NONE = 0; {value} }}" for value in values))

    renamed = versions("E state", "SENT = 1;", "SHIPPED = 1;", "POSTED = 1;")
    equal(renamed.reports((0, b"\x08\1"), (1, b""), (0, b"")), [False] * 3, "no row has the new name")
    cx.broker.stop()
    cx.broker.start()
    equal(renamed.reports((1, b"\x08\1")), [True])
    assert "under two names" in until(cx.broker, renamed.topic)["reason"]
    resume(cx.broker, renamed.topic)
    equal(renamed.reports((0, b"\x08\1"), (1, b"\x08\1"), (2, b"\x08\1")), [False, False, True])
    moved = Versions(cx, "message M { E state = 1; } enum E { NONE = 0; SENT = 1; }", "message M { F state = 1; } enum F { F_NONE = 0; F_SENT = 1; }")
    equal(moved.reports((0, b"\x08\1"), (1, b"\x08\1")), [False, True], "the enum has another name too")
    added = versions("repeated E states", "", "SENT = 1;")
    equal(added.reports((0, b"\x08\0"), (1, b"\x0a\2\0\1"), (0, b"\x08\1")), [False, False, True], "a value without a name is its number")


@case(**OWN)
def a_field_that_json_text_lacks_or_renames_is_a_problem(cx):
    empty = "message Ping {}", "message Ping { string note = 3; }"
    recursive = [f"message Node {{ int32 id = 1; Node child = 2; {note} }}" for note in ("", "string note = 3;", "string remark = 3;")]
    note, child = b"\x1a\1a", b"\x12\3\x1a\1a"
    for texts, unknown in (empty, note), (recursive[:2], child):
        equal(Versions(cx, *texts).reports((0, unknown), (1, note)), [False, True], texts)
        equal(Versions(cx, *texts).reports((1, note), (0, b""), (0, unknown)), [False, False, True], texts)
    equal(Versions(cx, *recursive).reports((0, b"\x12\0"), (1, child), (2, note), (2, child)), [False, False, False, True])
