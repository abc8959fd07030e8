"""`chronik-server schema`, `produce --encode` and `consume --decode`, on one node and on three."""

import base64
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import commands
from harness.broker import Chronik, free_port
from harness.commands import DENIED, FAILED, NOT_FOUND, PARTLY, REFUSED, UNREACHABLE
from harness.context import equal
from harness.registry import case
from harness.schemas import INCOMPLETE, ITEM, Shell, record

COUNT = {"name": "count", "type": "int"}
FIRST, SECOND, INCOMPATIBLE = record(ITEM), record(ITEM, {**COUNT, "default": 1}), record({**ITEM, "type": "int"})
MONEY = 'syntax = "proto3";\n// An amount.\npackage shop;\nmessage Money { int64 cents = 1; }\n'
BILL = 'syntax = "proto3";\nimport "money.proto";\nmessage Key { string id = 1; }\nmessage Bill { shop.Money total = 1; }\n'


@case(fresh=True, only_chronik=True)
def subjects_on_one_node(cx):
    subjects(Shell(cx))


@case(fresh=True, only_chronik=True)
def records_on_one_node(cx):
    records(Shell(cx))


@case(fresh=True, only_chronik=True)
def an_import_on_one_node(cx):
    an_import(Shell(cx))


@case(nodes=3, only_chronik=True)
def import_subjects_and_records_on_three_nodes(cx):
    for part in (an_import, subjects, records):
        part(Shell(cx))


def subjects(shell):
    def check(schema, *arguments, code=0):
        return shell.document("schema", "check", "orders-value", "-", *arguments, stdin=json.dumps(schema), code=code)

    def listed(*arguments):
        return [(row["version"], row["is_deleted"]) for row in shell.document("schema", "list", "orders-*", *arguments)]

    assert check(FIRST)["is_new_subject"]
    shell.run("schema", "check", "orders-value", "-", "--must-exist", stdin=json.dumps(FIRST), code=NOT_FOUND)
    equal(listed(), [], "a check registers nothing")
    first = shell.register("orders-value", FIRST)
    equal((first["version"], first["type"], first["result"]), (1, "AVRO", "registered"))
    equal(shell.register("orders-value", FIRST), {**first, "result": "unchanged"})
    assert check(SECOND)["is_compatible"]
    equal(shell.register("orders-value", SECOND)["version"], 2)
    equal(check(FIRST)["registered_version"], 1)

    verdict = check(INCOMPATIBLE, code=REFUSED)
    equal((verdict["is_compatible"], verdict["incompatible_version"]), (False, 2))
    assert verdict["reasons"][0].startswith("TYPE_MISMATCH: "), verdict
    equal(check(record(ITEM, COUNT), "--version", 1, code=REFUSED)["incompatible_version"], 1)
    said = shell.run("schema", "register", "orders-value", "-", stdin=json.dumps(INCOMPATIBLE), code=REFUSED).error
    assert "version 2 of subject `orders-value` (BACKWARD)" in said and "TYPE_MISMATCH" in said, said
    for command in ("check", "register"):
        for subject in ("orders-value", "new-value"):
            broken = json.dumps(record({"name": "a", "type": "strng"}), indent=1)
            said = shell.run("schema", command, subject, "-", stdin=broken, code=FAILED).error
            assert "is not a valid AVRO schema" in said and "line 8" in said and "strng" in said, said

    equal(json.loads(shell.run("schema", "get", "orders-value").out), SECOND)
    equal(json.loads(shell.run("schema", "get", "--id", first["id"]).out), FIRST)
    guid = shell.document("schema", "get", "orders-value", "--version", 1)["guid"]
    equal(shell.document("schema", "get", "--id", guid)["id"], first["id"])
    shell.run("schema", "get", "orders-value", "--version", 3, code=NOT_FOUND)
    equal((listed(), listed("--versions")), ([(2, False)], [(1, False), (2, False)]))

    shell.run("schema", "delete", "orders-value", "--version", 1)
    equal(listed("--versions", "--deleted"), [(1, True), (2, False)])
    shell.run("schema", "get", "--id", first["id"])
    assert "--yes" in shell.run("schema", "delete", "orders-value", "--permanent", code=REFUSED).error
    equal(listed(), [(2, False)], "an unconfirmed deletion changes nothing")
    equal(shell.document("schema", "delete", "orders-value", "--permanent", "--yes")[0]["versions"], [1, 2])
    shell.run("schema", "get", "--id", first["id"], code=NOT_FOUND)
    shell.run("schema", "delete", "orders-value", code=NOT_FOUND)
    shell.run("schema", "delete", "orders-value", "--if-exists")


def records(shell):
    cx = shell.cx
    topic = cx.topic()
    said = shell.run("produce", "absent", "--encode", "-v", "{}", code=NOT_FOUND).error
    assert "schema register absent-value" in said, said
    decimal = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
    fields = [ITEM, {"name": "price", "type": decimal}]
    value_id = shell.register(f"{topic}-value", record(*fields))["id"]
    key_id = shell.register(f"{topic}-key", '"long"')["id"]
    # Neither number is a double.
    key, value = "9007199254740993", '{"item":"tea","price":1234567890123456789012.25}'
    shell.run("produce", topic, "--encode", "--encode-key", "-K", "=", stdin=f"{key}={value}\r\n\n")
    shell.register(f"{topic}-value", record(*fields, {**COUNT, "default": 1}))
    shell.run("produce", topic, "--encode", "-v", '{"item":"jam","price":2}')
    shell.run("produce", topic, "--encode-key", "-k", 7, "--tombstone")
    shell.run("produce", topic, "-v", "plain")

    def printed(topic, *arguments, **options):
        return shell.run("consume", topic, "-f", r"%k %v\n", "--decode", "--decode-key", *arguments, **options).out.splitlines()

    lines = [f"{key} {value}", ' {"item":"jam","price":2.00,"count":1}', "7 ", " plain"]
    equal(printed(topic, "-e"), lines)
    equal(printed(topic, "--last", 4), lines)
    equal(printed(topic, "-e", "--grep", '"item":"jam"'), lines[1:2])
    equal(printed(topic, "-n", 1, "--key", key, "--group", cx.name("group")), lines[:1])
    stored = shell.records(topic)
    assert base64.b64decode(stored[0]["value_base64"]).startswith(bytes([0, 0, 0, 0, value_id, 6]) + b"tea"), stored
    first = shell.records(topic, "--decode", "--decode-key")[0]
    equal((first["key"], first["key_schema_id"], first["value_schema_id"]), (int(key), key_id, value_id))

    copy = cx.topic()
    documents = shell.run("consume", topic, "-n", 1, "-o", "json", "--decode", "--decode-key").out
    assert "--encode-key" in shell.run("produce", copy, "--json", stdin=documents, code=FAILED).error
    schemas = ["--subject", f"{topic}-value", "--schema-version", 1, "--key-subject", f"{topic}-key"]
    shell.run("produce", copy, "--json", "--encode", "--encode-key", *schemas, stdin=documents)
    equal(shell.records(copy), [{**stored[0], "topic": copy}], "the copy has the same bytes")

    said = shell.run("produce", topic, "--encode", stdin=f'{value}\n{{"item":1,"price":2}}\n', code=PARTLY).error
    assert "line 2" in said and "/item" in said and "version 2 of subject" in said, said
    undecodable = [bytes([0, 0, 1, 0, 0]), bytes([0, 0, 0, 0, value_id, 99])]
    shell.run("produce", copy, "--json", stdin="".join(f'{{"value_base64":"{base64.b64encode(data).decode()}"}}\n' for data in undecodable))
    ended = shell.run("consume", copy, "-e", "--from", 1, "--decode", code=INCOMPLETE)
    equal(ended.out.encode(), b"".join(data + b"\n" for data in undecodable))
    assert "has no schema 65536" in ended.error and "offset 2" in ended.error, ended
    nowhere = ["--http", f"http://127.0.0.1:{free_port()}"]
    for where in (["-e"], ["--last", 3]):
        equal(commands.run(cx, "consume", copy, *where, "--decode", *nowhere, code=UNREACHABLE).out, "")
    commands.run(cx, "consume", copy, "-e", "-o", "json", *nowhere)

    bills = cx.topic()
    shell.register("money", MONEY)
    equal(shell.register(f"{bills}-value", BILL, "--reference", "money.proto=money")["type"], "PROTOBUF")
    shell.run("produce", bills, "--encode", "--message", "Bill", "-v", '{"total":{"cents":250}}')
    equal(shell.values(bills), [{"total": {"cents": 250}}])


def an_import(shell):
    cx = shell.cx
    source = Shell(cx, [cx.end_with_case(Chronik(cx.directory / "source")).start()])
    url, everything = source.url(), "/schemas?subjectPrefix=:*:&deleted=true"

    def run(*arguments, code=0):
        return {row["subject"]: (row["copied"], row["result"]) for row in shell.document("schema", "import", url, *arguments, code=code)}

    # The ids have a gap, and `a/bill` sorts before the subject that it refers to.
    source.register("gone", '"int"')
    source.run("schema", "delete", "gone", "--permanent", "--yes")
    source.register("z-money", MONEY)
    source.register("a/bill", BILL, "--reference", "money.proto=z-money:1")
    source.call("PUT", "/config/old", {"compatibility": "NONE"})
    for schema in (FIRST, INCOMPATIBLE):
        source.register("old", schema | {"name": "Old"})
    source.run("schema", "delete", "old", "--version", 1)
    source.register(":.staging:old", {"type": "object"})
    source.call("PUT", "/mode/z-money", {"mode": "READONLY"})
    source.call("PUT", "/config", {"compatibility": "BACKWARD", "normalize": False})
    counts = {":.staging:old": 1, "a/bill": 1, "old": 2, "z-money": 1}

    equal(run("--dry-run"), {":.:": (0, "settings would be copied")} | {name: (count, "would be copied") for name, count in counts.items()})
    equal(shell.call("GET", everything), [])
    equal(run(), {":.:": (0, "settings copied")} | {name: (count, "copied") for name, count in counts.items()})
    for path in (everything, "/config", "/config/old", "/mode/z-money", "/mode/old?defaultToGlobal=true"):
        equal(shell.call("GET", path), source.call("GET", path), path)
    equal(run(), {name: (0, "unchanged") for name in counts})

    # A repetition copies a new version, and ends the mode that an interrupted run has left.
    source.register("old", '"double"')
    shell.call("PUT", "/mode/a%2Fbill?force=true", {"mode": "IMPORT"})
    equal(run()["old"], (1, "copied"))
    equal(shell.call("GET", everything), source.call("GET", everything))
    equal(shell.call("GET", "/mode/a%2Fbill?defaultToGlobal=true"), {"mode": "READWRITE"})

    # Both registries give the next id to different schemas.
    own = shell.register("shared", MONEY.replace("cents", "yen"))
    equal(source.register("shared", MONEY.replace("cents", "pence"))["id"], own["id"])
    source.register("user", BILL, "--reference", "money.proto=shared:1")
    source.register("other", '"boolean"')
    rows = run(code=PARTLY)
    equal([rows[name] for name in ("shared", "user", "other")], [(0, "failed"), (0, "failed"), (1, "copied")])
    assert "yen" in shell.run("schema", "get", "--id", own["id"]).out
    assert "READONLY" in shell.run("schema", "check", "z-money", "-", stdin=MONEY + " message More {}", code=REFUSED).error

    # A dry run finds an id that another subject has, and other metadata under the same text.
    equal(shell.register("mine", '"bytes"')["id"], source.register("theirs", '"float"')["id"])
    for registry, owner in ((shell, "us"), (source, "them")):
        registry.call("POST", "/subjects/owned/versions", {"schema": '"string"', "metadata": {"properties": {"owner": owner}}})
    source.call("PUT", "/config/short", {"alias": "other"})
    rows = run("--dry-run", code=PARTLY)
    equal([rows[name][1] for name in ("theirs", "owned", "short")], ["failed", "failed", "settings would be copied"])
    shell.run("schema", "import", f"http://127.0.0.1:{free_port()}", code=UNREACHABLE)


@case(fresh=True, only_chronik=True)
def nested_messages_keep_their_indexes_across_levels(cx):
    shell, old, new = Shell(cx), cx.topic(), cx.topic()
    text = 'syntax = "proto3"; message M { map<int32, bool> m = 1; message A { int32 a = 1; } message B { int32 b = 1; } }'
    commands.run(cx, "cluster", "downgrade", "--level", 9)
    first = shell.register(f"{old}-value", text)["id"]
    commands.run(cx, "cluster", "upgrade")
    equal(shell.register(f"{old}-value", text)["id"], first)
    commands.run(cx, "cluster", "downgrade", "--level", 9, "--dry-run")
    second = shell.register(f"{new}-value", text)["id"]
    for topic, number, value in ((old, first, {"a": 0}), (new, second, {"b": 0})):
        data = base64.b64encode(bytes([0, 0, 0, 0, number, 4, 0, 2])).decode()
        shell.run("produce", topic, "--json", stdin=json.dumps({"value_base64": data}))
        equal(shell.values(topic), [value])
    assert f"the id {second} needs level 10" in commands.run(cx, "cluster", "downgrade", "--level", 9, code=REFUSED).error


@case(fresh=True, only_chronik=True)
def a_schema_file_is_read_however_it_was_saved(cx):
    shell = Shell(cx)
    avro = json.dumps({**FIRST, "doc": "Bestellung für 🍵"}, indent=2, ensure_ascii=False)
    json_schema = json.dumps({"type": "object", "title": "für"}, indent=2, ensure_ascii=False)

    def register(subject, name, data, code=0):
        (cx.directory / name).write_bytes(data)
        return shell.run("schema", "register", subject, cx.directory / name, code=code)

    for subject, name, text in (("a", "a.AVSC", avro), ("b", "b.txt", MONEY), ("c", "c.json", json_schema)):
        assert "registered" in register(subject, name, text.encode()).out
        windows = text.replace("\n", "\r\n")
        forms = [windows.encode(encoding) for encoding in ("utf-8-sig", "utf-16", "utf-16-le", "utf-16-be")]
        for data in [*forms, text.replace("\n", "\r").encode()]:
            assert "unchanged" in register(subject, name, data).out, data
    for data, cause in (
        (json_schema.encode("cp1252"), "line 3 contains the byte 0xFC"),
        (json_schema.encode("utf-32"), "zero bytes"),
        (b"\xef\xbb\xbf\r\n", "is empty"),
        (b'{"type": "string"}', "--type"),
        (b'{\n"type": "record",\n}', "line 3"),
        (json.dumps({"schema": avro}).encode(), "jq -r .schema"),
    ):
        said = register("d", "d.json", data, code=FAILED).error
        assert cause in said and "d.json" in said, said


@case(fresh=True, only_chronik=True)
def an_older_registry_with_a_login_is_imported(cx):
    """It has no paging, contexts or modes, leaves out Avro's type, and prints schemas in its own way."""
    edition = 'edition = "2099"; message M {}'
    answers = {
        "/subjects": ["a", "b"],
        "/subjects/a/versions": [3],
        "/subjects/a/versions/3": {"id": 41, "schema": json.dumps(FIRST, indent=2)},
        "/subjects/b/versions": [1],
        "/subjects/b/versions/1": {"id": 42, "schemaType": "PROTOBUF", "schema": edition},
        "/config": {"compatibilityLevel": "FULL"},
    }

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            answer = answers.get(self.path.partition("?")[0])
            is_logged_in = self.headers["Authorization"] == "Basic " + base64.b64encode(b"me:p@ss:/word").decode()
            self.send_response(401 if not is_logged_in else 200 if answer else 404)
            self.end_headers()
            self.wfile.write(json.dumps(answer if is_logged_in else None).encode())

        def log_message(self, *_):
            pass

    server = ThreadingHTTPServer(("127.0.0.1", free_port()), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    shell, url, password = Shell(cx), f"http://me@127.0.0.1:{server.server_port}", cx.directory / "password"
    assert "--password-file" in shell.run("schema", "import", url, code=DENIED).error
    password.write_bytes(b"p@ss:/word\r\n")
    for result in ("copied", "unchanged"):
        rows = {row["subject"]: row for row in shell.document("schema", "import", url, "--password-file", password, code=PARTLY)}
        equal(rows["a"]["result"], result)
        assert "edition" in rows["b"]["error"], rows
    equal([(row["subject"], row["version"], row["id"]) for row in shell.document("schema", "list")], [("a", 3, 41), ("b", 1, 42)])
    equal([shell.call("GET", f"/schemas/ids/{number}")["schema"] for number in (41, 42)], [json.dumps(FIRST, indent=2), edition])
    equal(shell.call("GET", "/config")["compatibilityLevel"], "FULL")
    assert "cannot be compared" in shell.run("schema", "check", "b", "-", stdin=MONEY, code=REFUSED).error
    shell.call("PUT", "/config/b", {"compatibility": "NONE"})
    assert "was not compared" in shell.run("schema", "check", "b", "-", stdin=MONEY).out
    equal(shell.register("b", MONEY)["id"], 43, "the subject that failed takes new schemas")
