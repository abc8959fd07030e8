"""The values of a topic: their schemas, how these change, and the fields that each value must give its row."""

import io
import json
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal

import fastavro

from harness import wire
from harness.schema_registry import framed

NAMES = ("city", "email", "nick", "phone", "street", "title", "team", "zone")


class Text:
    """Values without a schema."""

    kind, has_moved_field = None, False

    def value(self, draw):
        text = f"text {draw.getrandbits(40)}"
        return text.encode(), {"_text": text}


class Typed:
    """`fields` has the names and types of the newest version, which producers use, and `schema_id` its ID."""

    def __init__(self):
        self.fields, self.schema_id, self.has_moved_field = list(self.first_fields), None, False

    def moves_field(self, fields):
        """Returns whether a next version gives a table a reason to report its columns."""
        return any(dict(fields)[name] == "double" != kind for name, kind in self.fields)

    def evolved(self, draw):
        """Returns the fields of a next version, with one more at any position."""
        fields = list(self.fields)
        unused = [name for name in NAMES if name not in dict(fields)] or [f"extra{len(fields)}"]
        fields.insert(draw.randint(0, len(fields)), (draw.choice(unused), "string"))
        return fields

    def value(self, draw):
        fields = {name: self.drawn(name, kind, draw) for name, kind in self.fields}
        return framed(self.schema_id, self.encoded(fields)), fields

    def drawn(self, name, kind, draw):
        if kind == "string":
            return f"{name} {draw.getrandbits(30)}"
        return draw.randrange(1 << 20) + 0.5 if kind == "double" else draw.getrandbits(31 if kind == "int" else 63)


class Avro(Typed):
    kind, first_fields = "AVRO", (("count", "int"), ("email", "string"))

    def evolved(self, draw):
        wider = {"int": draw.choice(("long", "double")), "long": "double"}
        return super().evolved(draw) if draw.random() < 0.4 else [(name, wider.get(kind, kind)) for name, kind in self.fields]

    def schema(self, fields):
        members = [{"name": name, "type": kind, "default": "" if kind == "string" else 0} for name, kind in fields]
        return json.dumps({"type": "record", "name": "Event", "fields": members})

    def encoded(self, fields):
        encoded = io.BytesIO()
        fastavro.schemaless_writer(encoded, json.loads(self.schema(self.fields)), fields)
        return encoded.getvalue()


class Protobuf(Typed):
    """Numbers its fields by their position, as Kafka Connect does."""

    kind, first_fields = "PROTOBUF", (("email", "string"), ("phone", "string"))

    def schema(self, fields):
        members = " ".join(f"{kind} {name} = {number};" for number, (name, kind) in enumerate(fields, 1))
        return f'syntax = "proto3"; message Event {{ {members} }}'

    def moves_field(self, fields):
        return fields[: len(self.fields)] != self.fields

    def encoded(self, fields):
        members = (wire.uvarint(number << 3 | 2) + wire.uvarint(len(text)) + text.encode() for number, text in enumerate(fields.values(), 1))
        return b"\0" + b"".join(members)


class Json(Typed):
    kind, first_fields = "JSON", (("amount", "number"), ("time", "date-time"), ("email", "string"))

    def __init__(self, draw):
        """A producer has its own precision of numbers and times."""
        super().__init__()
        self.digits, self.second_digits = draw.choice((6, 15, 20)), draw.choice((3, 6, 9, 12))

    def schema(self, fields):
        properties = {name: {"type": "string", "format": kind} if kind == "date-time" else {"type": kind} for name, kind in fields}
        return json.dumps({"type": "object", "properties": properties, "additionalProperties": False})

    def drawn(self, name, kind, draw):
        if kind == "number":
            return Decimal(draw.randrange(10**self.digits)).scaleb(-draw.randrange(4))
        if kind == "date-time":
            time = datetime(2020, 1, 1, tzinfo=UTC) + timedelta(milliseconds=draw.getrandbits(36))
            return time.astimezone(timezone(timedelta(minutes=30 * draw.randint(-20, 20))))
        return super().drawn(name, kind, draw)

    def encoded(self, fields):
        return ("{" + ",".join(f'"{name}":{self.literal(value)}' for name, value in fields.items()) + "}").encode()

    def literal(self, value):
        if isinstance(value, datetime):
            text = value.isoformat(timespec="milliseconds")
            return f'"{text[:23]}{"0" * (self.second_digits - 3)}{text[23:]}"'
        return str(value) if isinstance(value, Decimal) else json.dumps(value)


def drawn(draw):
    return draw.choice((Text(), Avro(), Protobuf(), Json(draw)))
