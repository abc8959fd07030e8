"""Generates .proto files, and records of them in Protobuf's text format and as JSON."""

import base64
import json

# For each scalar type, values in the text format and in JSON.
SCALARS = {
    **{name: [("0", 0), ("-1", -1), ("2147483647", 2**31 - 1)] for name in ("int32", "sint32", "sfixed32")},
    **{name: [("300", 300), ("-9223372036854775808", -(2**63))] for name in ("int64", "sint64", "sfixed64")},
    **{name: [("0", 0), ("4294967295", 2**32 - 1)] for name in ("uint32", "fixed32")},
    **{name: [("7", 7), ("18446744073709551615", 2**64 - 1)] for name in ("uint64", "fixed64")},
    **{name: [("0", 0), ("-1.5", -1.5), ("inf", "Infinity")] for name in ("float", "double")},
    "bool": [("true", True), ("false", False)],
    "string": [('""', ""), ('"a\\"\\\\\\n\\001é"', 'a"\\\n\x01é')],
    "bytes": [('""', ""), ('"\\000\\377\\"x"', base64.b64encode(b'\x00\xff"x').decode())],
}
WELL_KNOWN = {
    "google.protobuf.Timestamp": [("{ seconds: 951782400 nanos: 5000 }", "2000-02-29T00:00:00.000005Z")],
    "google.protobuf.Duration": [("{ seconds: -1 nanos: -500000000 }", "-1.500s")],
    "google.protobuf.StringValue": [('{ value: "w" }', "w"), ("{}", "")],
    "google.protobuf.Struct": [('{ fields { key: "k" value { list_value { values { null_value: 0 } values { number_value: 2 } } } } }', {"k": [None, 2]})],
    "google.type.Date": [("{ year: 2026 day: 3 }", {"year": 2026, "month": 0, "day": 3})],
}
IMPORTS = [
    *(f"google/protobuf/{name}.proto" for name in ("timestamp", "duration", "wrappers", "struct")),
    "google/type/date.proto",
    "options.proto",
]
OPTIONS_FILE = """syntax = "proto3";
package custom;
import "google/protobuf/descriptor.proto";
enum Colour { RED = 0; BLUE = 1; }
message Note { string text = 1; repeated sint64 numbers = 2; map<string, Colour> colours = 3; Note next = 4; bytes raw = 5; }
extend google.protobuf.FileOptions { double weight = 50001; }
extend google.protobuf.MessageOptions { Note note = 50002; }
extend google.protobuf.FieldOptions { repeated string labels = 50003; Colour colour = 50004; }
extend google.protobuf.OneofOptions { bool needed = 50005; }
extend google.protobuf.EnumValueOptions { int32 rank = 50006; }
"""
OPTIONS = {
    "file": ['java_package = "a.b"', "optimize_for = CODE_SIZE", "java_multiple_files = true", "(custom.weight) = -2.5e-3"],
    "message": [
        "deprecated = true",
        '(custom.note) = { text: "a}" numbers: [1, -2] colours { key: "k" value: BLUE } next { raw: "\\377" } }',
    ],
    "field": ["deprecated = true", '(custom.labels) = "z"', '(custom.labels) = "a\\tb"', "(custom.colour) = BLUE"],
    "oneof": ["(custom.needed) = true"],
    "value": ["(custom.rank) = -3", "deprecated = true"],
}


class Message:
    """A message or a group. The same few names are used at each level, so that they hide each other."""

    def __init__(self, random, name, depth):
        self.name = name
        names = random.sample(["A", "B", "C", "google", "string"], random.randint(0, 2) if depth else 0)
        self.nested = [Message(random, f"{name}.{inner}", depth - 1) for inner in names]
        self.has_enum = random.random() < 0.4
        self.fields = []

    def all(self):
        return [self, *(inner for nested in self.nested for inner in nested.all())]


class File:
    def __init__(self, random, package):
        self.random, self.package = random, package
        self.is_proto3 = random.random() < 0.6
        self.messages = [Message(random, f"{package}.{name}", 2) for name in random.sample("ABC", random.randint(1, 3))]
        self.by_name = {message.name: message for top in self.messages for message in top.all()}
        self.enums = [f"{name}.E" for name, message in self.by_name.items() if message.has_enum]
        self.text = self.source()

    def source(self):
        random = self.random
        lines = [f'syntax = "proto{3 if self.is_proto3 else 2}"; // A comment.', f"package {self.package};"]
        lines += [f'import "{name}";' for name in random.sample(IMPORTS, len(IMPORTS))]
        lines += [*self.options("file"), *(self.message(message) for message in self.messages)]
        first = self.messages[0].name
        if random.random() < 0.3:
            lines.append(f"service S {{ rpc Z(stream .{first}) returns (.{first}) {{ option deprecated = true; }}")
            lines.append(f"rpc A(.{first}) returns (stream .google.type.Date); }}")
        if not self.is_proto3 and random.random() < 0.5:
            lines.insert(-1 if "service" not in "".join(lines) else 8, f"extend .{first} {{ repeated string more = 1000; }}")
        return "\n".join(lines)

    def chosen(self, element):
        return [option for option in OPTIONS[element] if self.random.random() < 0.1]

    def options(self, element):
        return [f"option {option};" for option in self.chosen(element)]

    def message(self, message):
        random = self.random
        numbers = random.sample([*range(1, 20), 500, 2**29 - 1], 12)
        parts = [self.message(nested) for nested in message.nested] + self.options("message")
        parts += [self.field(message, numbers.pop(), None) for _ in range(random.randint(0, 5))]
        for oneof in random.sample(["one", "other"], random.choice([0, 0, 1, 2])):
            fields = [self.field(message, numbers.pop(), oneof) for _ in range(random.randint(1, 3))]
            parts.append(f"oneof {oneof} {{ {' '.join(self.options('oneof') + fields)} }}")
        if message.has_enum:
            parts.append(f"enum E {{ ZERO = 0; TWO = 2{brackets(self.chosen('value'))}; LESS = -1; reserved 9 to max; }}")
        if random.random() < 0.2:
            parts += ["reserved 40 to 45, 30;", 'reserved "old", "gone";']
        if not self.is_proto3:
            parts.append("extensions 1000 to 1999, 900;")
        random.shuffle(parts)
        return f"message {message.name.rpartition('.')[2]} {{\n" + "\n".join(parts) + "\n}"

    def field(self, message, number, oneof):
        random = self.random
        kind = random.choice([*SCALARS, *WELL_KNOWN, *self.by_name, *self.enums * 2])
        written = kind if kind in SCALARS else f".{kind}"
        labels = ["", "optional", "repeated", "map"] if self.is_proto3 else ["optional", "repeated", "map", "group"]
        label = "" if oneof else random.choice(labels + (["required"] if kind in SCALARS and not self.is_proto3 else []))
        field = {"name": f"f_{number}x", "kind": kind, "label": label, "oneof": oneof, "key": random.choice(["string", "sint64", "bool"])}
        message.fields.append(field)
        options = self.chosen("field") + ([f'json_name = "j{number}"'] if random.random() < 0.1 else [])
        if label == "repeated" and kind in SCALARS and kind not in ("string", "bytes") and random.random() < 0.5:
            options.append(f"packed = {random.choice(['true', 'false'])}")
        if label == "optional" and not self.is_proto3 and kind in (*SCALARS, *self.enums) and random.random() < 0.5:
            options.append(f"default = {self.value(kind, 0)[0]}")
        if label == "group":
            field["name"] = f"g{number}"
            return f"optional group G{number} = {number} {{ optional {written} inner = 1; }}"
        head = f"map<{field['key']}, {written}>" if label == "map" else f"{label} {written}"
        return f"{head} {field['name']} = {number}{brackets(options)};"

    def value(self, kind, depth):
        """Returns a value in the text format, and in the JSON of `decode`."""
        if kind in self.enums:
            return (self.random.choice(["ZERO", "TWO", "LESS"]),) * 2
        if kind not in self.by_name:
            return self.random.choice(SCALARS.get(kind) or WELL_KNOWN[kind])
        text, value = self.record(self.by_name[kind], depth + 1)
        return f"{{ {text} }}", value

    def record(self, message, depth=0):
        text, value, set_oneofs = [], {}, set()
        for field in message.fields:
            name, kind, label, oneof = (field[key] for key in ("name", "kind", "label", "oneof"))
            is_implicit = not label and not oneof and kind in (*SCALARS, *self.enums)
            is_set = is_implicit or label == "required" or (depth < 3 and self.random.random() < 0.7 and oneof not in set_oneofs)
            values = [self.value(kind, depth) for _ in range(2 if label == "repeated" else 1) if is_set]
            if label == "repeated":
                value[name] = [item for _, item in values]
            elif label == "map":
                key_text, key = self.value(field["key"], depth)
                value[name] = {key if isinstance(key, str) else json.dumps(key): item for _, item in values}
                values = [(f"{{ key: {key_text} value: {item} }}", None) for item, _ in values]
            elif values and label == "group":
                value[name], values = {"inner": values[0][1]}, [(f"{{ inner: {values[0][0]} }}", None)]
            elif values:
                value[name] = values[0][1]
            set_oneofs |= {oneof} if oneof and values else set()
            text += [f"{name.upper() if label == 'group' else name}: {item}" for item, _ in values]
        return " ".join(text), value


def brackets(options):
    return f" [{', '.join(options)}]" if options else ""
