"""Generates Avro schemas, changed copies of them, and records."""

import copy
import datetime
import decimal
import json

PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"]
NAMED = ["record", "enum", "fixed"]
NAMESPACES = ["", "a", "a.b", "c"]
PROPERTIES = {
    "avro.java.string": "String",
    "connect.version": 1,
    "connect.parameters": {"z": "1", "a": [1.50, None, True]},
    "big": 2**62,
    "ratio": 1.25e-7,
    "mass": 12345678.9,
    "text": 'quote " slash / \\ \t \x01 \x7f é \U0001f600',
}
LOGICAL = {
    "int": [{"logicalType": "date"}],
    "long": [{"logicalType": "timestamp-millis"}],
    "bytes": [{"scale": 2, "precision": 30, "logicalType": "decimal"}],
    "string": [{"logicalType": "uuid"}],
}
EPOCH = datetime.datetime(1970, 1, 1)


class Generator:
    """Makes the types of one schema. `defined` has the definitions by full name."""

    def __init__(self, random):
        self.random = random
        self.defined = {}

    def type(self, namespace, depth, kinds=None):
        random = self.random
        kind = random.choice(kinds or PRIMITIVES + (["array", "map", "union", "union", "use", *NAMED] * 2 if depth else []))
        if kind == "use":
            return self.use(namespace)
        if kind == "union":
            kinds = random.sample([*PRIMITIVES, "array", "map", *NAMED, "record", "use"], random.randint(1, 4))
            # Only a type that was defined before the union cannot be another branch of it.
            return [self.type(namespace, depth - 1, [kind]) for kind in sorted(kinds, key=lambda kind: kind != "use")]
        if kind in PRIMITIVES and random.random() < 0.7:
            return kind
        schema = {"type": kind, **random.choice([*LOGICAL.get(kind, []), {}])}
        if kind in ("array", "map"):
            schema["items" if kind == "array" else "values"] = self.type(namespace, max(depth - 1, 0))
        elif kind in NAMED:
            self.define(schema, namespace, max(depth, 1))
        return self.decorated(schema)

    def use(self, namespace):
        usable = [name for name in self.defined if "." in name or not namespace]
        if not usable:
            return self.type(namespace, 0, ["enum"])
        name = self.random.choice(usable)
        space, _, simple = name.rpartition(".")
        return simple if space == namespace and self.random.random() < 0.5 else name

    def define(self, schema, outer, depth):
        random = self.random
        simple, namespace = f"T{len(self.defined)}", random.choice([outer, outer, *NAMESPACES])
        full = f"{namespace}.{simple}".lstrip(".")
        self.defined[full] = schema
        if namespace and random.random() < 0.3:
            schema["name"] = full
        else:
            schema["name"] = simple
            if namespace != outer or random.random() < 0.3:
                schema["namespace"] = namespace
        if random.random() < 0.2:
            schema["aliases"] = random.sample(["Old", "a.Old", "c.T1", ".T2", "T0"], 2)
        if schema["type"] == "fixed":
            schema["size"] = random.randint(0, 3)
        elif schema["type"] == "enum":
            schema["symbols"] = random.sample("ABCD", random.randint(1, 3))
            if random.random() < 0.3:
                schema["default"] = schema["symbols"][0]
        else:
            schema["fields"] = [self.field(name, namespace, depth) for name in random.sample("uvwxyz", random.randint(0, 4))]

    def field(self, name, namespace, depth):
        random = self.random
        field = {"name": name, "type": self.type(namespace, depth - 1)}
        if random.random() < 0.5:
            field.update(default_of(field["type"]))
        if random.random() < 0.1:
            field["order"] = random.choice(["ascending", "descending", "IGNORE"])
        if random.random() < 0.1:
            field["aliases"] = random.sample("stuv", 2)
        return self.decorated(field)

    def decorated(self, schema):
        for key, value in [*PROPERTIES.items(), ("doc", "Text."), ("doc", "")]:
            if self.random.random() < 0.04:
                schema[key] = value
        members = list(schema.items())
        self.random.shuffle(members)
        shuffled = dict(members)
        schema.clear()
        schema.update(shuffled)
        return schema


def default_of(schema):
    if isinstance(schema, list):
        return default_of(schema[0])
    kind = schema if isinstance(schema, str) else schema["type"]
    if kind == "enum":
        return {"default": schema["symbols"][0]}
    values = {"null": None, "boolean": True, "int": -1, "long": 2**40, "float": 1, "double": 2.5e10, "array": [], "map": {}}
    values |= {"bytes": "ÿ", "string": "s", "fixed": "ab"}
    return {"default": values[kind]} if kind in values else {}


def pair(random):
    """Returns the references, a schema, and a copy with a few changes. Some copies are not valid."""
    generator = Generator(random)
    references = [["r", json.dumps(generator.type("", 1, NAMED))] for _ in range(random.choice([0, 0, 0, 1, 2]))]
    schema = generator.type("", 3, ["record"] * 8 + ["union", "array", "enum"])
    holder = [copy.deepcopy(schema)]
    for _ in range(random.randint(1, 3)):
        owner, key = random.choice(list(places(holder, 0)))
        change(generator, owner, key)
    return references, json.dumps(schema, indent=random.choice([None, 1])), json.dumps(holder[0], ensure_ascii=False)


def places(owner, key):
    """Yields the container and the key of each type."""
    yield owner, key
    schema = owner[key]
    if isinstance(schema, list):
        for index in range(len(schema)):
            yield from places(schema, index)
    elif isinstance(schema, dict):
        for inner in ("items", "values"):
            if inner in schema:
                yield from places(schema, inner)
        for field in schema.get("fields", []):
            yield from places(field, "type")


def change(generator, owner, key):
    random, schema = generator.random, owner[key]
    if isinstance(schema, dict) and schema["type"] in NAMED and random.random() < 0.85:
        change_named(generator, schema)
        return
    if isinstance(schema, list) and random.random() < 0.8:
        choices = [schema[1:], schema[::-1], [*schema, random.choice(PRIMITIVES)], *schema[:1]]
    else:
        choices = [random.choice(PRIMITIVES), "long", "double", "bytes", ["null", schema], [schema, "string"]]
    owner[key] = random.choice(choices)
    if isinstance(owner, dict) and key == "type" and random.random() < 0.9:
        owner.pop("default", None)


def change_named(generator, schema):
    random = generator.random
    fields = schema.get("fields")
    if random.random() < 0.25:
        if random.random() < 0.6:
            schema["aliases"] = [schema["name"]]
        schema.update(random.choice([{"name": schema["name"] + "x"}, {"namespace": "d"}, {"name": "1-bad"}]))
    elif schema["type"] == "fixed":
        schema["size"] += random.choice([1, -1])
    elif schema["type"] == "enum":
        schema["symbols"] = random.sample("ABCD", random.randint(1, 4))
    elif not fields or random.random() < 0.4:
        fields.insert(random.randint(0, len(fields)), generator.field(random.choice("stu"), "unknown", 2))
    elif random.random() < 0.5:
        fields.remove(random.choice(fields))
    else:
        field = random.choice(fields)
        field.update(random.choice([{"name": "n", "aliases": [field["name"]]}, {"name": "n"}, {"default": 0.5}]))


def record(random):
    """Returns a schema and one value: in Avro's JSON, as the input of `encode`, and as the output of `decode`."""
    while True:
        generator = Generator(random)
        schema = generator.type("", 3, ["record"])
        try:
            return json.dumps(schema), *Values(random, generator.defined).of(schema, 0)
        except RecursionError:
            continue


class Values:
    def __init__(self, random, defined):
        self.random = random
        self.by_simple_name = {name.rpartition(".")[2]: (name, schema) for name, schema in defined.items()}

    def resolve(self, schema):
        """Returns the name of a type in a union, and its definition."""
        name = schema if isinstance(schema, str) else schema.get("name", schema["type"])
        definition = {"type": schema} if isinstance(schema, str) else schema
        return self.by_simple_name.get(name.rpartition(".")[2], (name, definition))

    def of(self, schema, depth):
        if depth > 12:
            raise RecursionError
        random = self.random
        if isinstance(schema, list):
            branch = random.choice(schema)
            name, (java, given, decoded) = self.resolve(branch)[0], self.of(branch, depth + 1)
            return (None, None, None) if name == "null" else ({name: java}, {name: given}, decoded)
        schema = self.resolve(schema)[1]
        if schema["type"] == "array":
            items = [self.of(schema["items"], depth + 1) for _ in range(random.randint(0, 2))]
            return tuple([item[form] for item in items] for form in range(3))
        if schema["type"] == "map":
            # Java writes several entries in the order of its hash table.
            members = {key: self.of(schema["values"], depth + 1) for key in random.choice([[], ["ké"]])}
        elif schema["type"] == "record":
            members = {field["name"]: self.of(field["type"], depth + 1) for field in schema["fields"]}
        else:
            return self.scalar(schema)
        return tuple({name: value[form] for name, value in members.items()} for form in range(3))

    def scalar(self, schema):
        random, logical = self.random, schema.get("logicalType")
        if logical == "decimal":
            unscaled = random.choice([0, 127, 128, -128, -129, random.randint(-(10**29), 10**29)])
            data = unscaled.to_bytes((unscaled + (unscaled < 0)).bit_length() // 8 + 1, "big", signed=True)
            return data.decode("latin-1"), f"{unscaled}e-2", decimal.Decimal(f"{unscaled}e-2")
        if logical == "date":
            days = random.randint(-700_000, 2_900_000)
            text = (EPOCH + datetime.timedelta(days=days)).date().isoformat()
            return days, text, text
        if logical == "timestamp-millis":
            millis = random.randint(-(10**13), 10**14) | 1
            text = (EPOCH + datetime.timedelta(milliseconds=millis)).isoformat(timespec="milliseconds") + "Z"
            return millis, text, text
        choices = {
            "null": [None],
            "boolean": [True, False],
            "int": [0, -1, 64, 2**31 - 1, -(2**31)],
            "long": [300, 2**63 - 1, -(2**63)],
            "float": [0.5, -1024.25],
            "double": [0.125, -3.0e15],
            "bytes": ["", "\x00\xff"],
            "string": ["", PROPERTIES["text"]],
            "enum": schema.get("symbols"),
            "fixed": ["\x80a\n"[: schema.get("size", 0)]],
        }
        return (random.choice(choices[schema["type"]]),) * 3
