"""`schema import` from registries that limit their rate, shorten their lists, or withhold a part."""

import itertools
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

from harness.broker import free_port
from harness.commands import PARTLY
from harness.context import equal
from harness.links import UNHEALTHY
from harness.registry import case
from harness.schema_registry import Registry, avro
from harness.schemas import Shell

PAGE = 2
SUBJECTS, NUMBERS, LIVE = ["a", "b", "c"], [1, 2, 3, 4, 5], [1, 2, 4, 5]
IDS = {key: schema_id for schema_id, key in enumerate(itertools.product(SUBJECTS, NUMBERS), 70)}


@case(fresh=True, only_chronik=True)
def short_pages_and_refused_requests_lose_no_version(cx):
    refusals = itertools.cycle([(429, "0"), *[None] * 15, (429, None), (503, "0"), *[None] * 15])
    shell = Shell(cx)
    shell.run("schema", "import", serve(lambda _: next(refusals)))
    found = [(row["subject"], row["version"], row["id"], row["is_deleted"]) for row in shell.document("schema", "list", "--versions", "--deleted")]
    equal(found, [(subject, number, schema_id, number not in LIVE) for (subject, number), schema_id in IDS.items()])


@case(fresh=True, only_chronik=True)
def a_part_that_was_not_read_is_named(cx):
    shell = Shell(cx)
    assert "--timeout" in shell.run("schema", "import", serve(lambda _: (429, "3600")), code=UNHEALTHY).error
    withheld = {"/a/versions/2": 404, "/b/versions": 404, "subjectPrefix": 403}
    url = serve(lambda path: next(((status, None) for part, status in withheld.items() if part in path), None))
    errors = {row["subject"]: row.get("error") for row in shell.document("schema", "import", url, code=PARTLY)}
    assert "version 2" in errors["a"] and "none of its versions" in errors["b"] and "contexts" in errors[":*:"] and not errors["c"], errors


@case(fresh=True, only_chronik=True)
def the_id_of_a_version_that_was_not_copied_is_not_given_again(cx):
    shell, registry = Shell(cx), Registry(cx.broker)
    for number in NUMBERS:
        registry.register("c", json.dumps({"type": "enum", "name": "Own", "symbols": list("ABCDE"[:number])}))
    shell.run("schema", "import", serve(lambda _: None), code=PARTLY)
    equal(registry.register("new", avro("New", "a")), max(IDS.values()) + 1)
    shell.run("schema", "import", serve(lambda path: (404, None) if "/c/versions/5" in path else None), code=PARTLY)
    assert registry.register("later", avro("Later", "a")) > 100_000, "the id of a withheld version is unknown"


def serve(refusal):
    """Returns the URL of a registry. `refusal` returns the status and `Retry-After` for a path that it does not serve."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            answer = document(self.path)
            status, retry_after = refusal(self.path) or (404 if answer is None else 200, None)
            self.send_response_only(status)
            if retry_after:
                self.send_header("Retry-After", retry_after)
            self.end_headers()
            self.wfile.write(json.dumps(answer if status == 200 else {"error_code": status * 100 + 1, "message": "refused"}).encode())

    server = ThreadingHTTPServer(("127.0.0.1", free_port()), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def document(target):
    path, _, query = target.partition("?")
    asked = dict(parse_qsl(query))
    offset = int(asked.get("offset", 0))
    lists = {"/subjects": SUBJECTS} | {f"/subjects/{name}/versions": NUMBERS if asked.get("deleted") == "true" else LIVE for name in SUBJECTS}
    versions = {f"/subjects/{name}/versions/{number}": {"id": given, "schema": avro(name, f"f{number}")} for (name, number), given in IDS.items()}
    return lists[path][offset : offset + PAGE] if path in lists else versions.get(path)
