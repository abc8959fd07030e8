"""Commands that use the schema registry, run against the nodes of a case in turn."""

import itertools
import json
from http.client import HTTPConnection

from harness import commands
from harness.commands import DONE

INCOMPLETE = 11
ITEM = {"name": "item", "type": "string"}


class Shell:
    """Each command goes to the next node, so a change must be visible on another node at once."""

    def __init__(self, cx, nodes=None):
        self.cx = cx
        self.nodes = nodes or (cx.cluster.nodes if cx.nodes > 1 else [cx.broker])
        self._turns = itertools.cycle(self.nodes)

    def url(self):
        return f"http://127.0.0.1:{next(self._turns).http_port}"

    def run(self, *arguments, code=DONE, stdin=None):
        bootstrap = ",".join(node.bootstrap for node in self.nodes)
        return commands.run(self.cx, *arguments, "--http", self.url(), code=code, stdin=stdin, bootstrap=bootstrap)

    def document(self, *arguments, **options):
        return json.loads(self.run(*arguments, "-o", "json", **options).out)

    def register(self, subject, schema, *arguments):
        """Returns the command's row. `schema` is a text or a document."""
        text = schema if isinstance(schema, str) else json.dumps(schema)
        return self.document("schema", "register", subject, "-", *arguments, stdin=text)[0]

    def records(self, topic, *arguments, **options):
        lines = self.run("consume", topic, "-e", "-o", "json", *arguments, **options).out.splitlines()
        return [json.loads(line) for line in lines]

    def values(self, topic):
        return [record["value"] for record in self.records(topic, "--decode")]

    def call(self, method, path, body=None):
        """Returns the registry's answer to a request that no command sends."""
        connection = HTTPConnection("127.0.0.1", next(self._turns).http_port, timeout=60)
        connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        answer = json.load(response)
        connection.close()
        assert response.status == 200, f"{method} {path}: {answer}"
        return answer


def record(*fields, name="Order"):
    """Returns an Avro schema."""
    return {"type": "record", "name": name, "namespace": "shop", "fields": list(fields)}
