"""An external catalog: that of Iceberg's Java library, behind a gateway that checks logins and injects faults."""

import json
import secrets
import subprocess
from http.client import HTTPConnection
from urllib.parse import parse_qsl

from harness.broker import free_port
from harness.context import OwnProcess, eventually
from harness.store import Handler, listens, serve
from harness.table_readers import Readers, java_command

CLIENT_ID, CLIENT_SECRET = "writer", "s3cret & more"


class JavaCatalog:
    """Needs `@needs("iceberg")`, and tables in a directory. `url` needs no login; `gateway_url` needs one of `tokens`."""

    def __init__(self, cx):
        self.directory, self.port = cx.directory.resolve() / "catalog", free_port()
        self.directory.mkdir(parents=True)
        log = self.directory / "catalog.log"
        with log.open("ab") as output:
            command = java_command("CatalogServer", self.port, self.directory)
            server = cx.own(OwnProcess(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output))).process
        eventually(lambda: server.poll() is not None or listens(self.port), "the catalog listens", timeout_s=240)
        assert server.poll() is None, log.read_text()
        self.url, self.gateway_url = f"http://127.0.0.1:{self.port}", serve(Gateway, catalog=self)
        self.readers, self.tokens = Readers(self.url), set()
        # Each handles one commit that appends rows. It gets a function that passes the commit on, and returns the status
        # and the body of the response, or nothing to close the connection.
        self.faults = []

    def attach(self, node, token=None):
        """Configures a node that has not started yet: with this token, or else with client credentials."""
        file = self.directory / f"secret-{secrets.token_hex(4)}"
        file.touch(0o600)
        file.write_text(f"{token or CLIENT_SECRET}\n")
        login = {"catalog_token_file": file} if token else {"catalog_client_id": CLIENT_ID, "catalog_client_secret_file": file}
        node.tables.setdefault("tables", {}).update(catalog=self.gateway_url, **login)

    def send(self, method, path, body):
        connection = HTTPConnection("127.0.0.1", self.port, timeout=120)
        connection.request(method, path, body, {"Content-Type": "application/json"})
        with connection.getresponse() as response:
            return response.status, response.read()


class Gateway(Handler):
    def relay(self):
        self.close_connection = True
        if response := self.response_to(self.rfile.read(int(self.headers.get("Content-Length", 0)))):
            self.respond(*response)

    do_GET = do_POST = do_DELETE = relay

    def response_to(self, body):
        catalog, request = self.catalog, (self.command, self.path, body)
        if self.path == "/v1/oauth/tokens":
            return self.new_token(dict(parse_qsl(body.decode())))
        if (token := self.headers.get("Authorization", "").removeprefix("Bearer ")) not in catalog.tokens:
            return 401, json.dumps({"error": {"message": f"{token} is not valid", "type": "NotAuthorizedException", "code": 401}}).encode()
        if catalog.faults and b"added-records" in body and b'"operation":"append"' in body:
            return catalog.faults.pop(0)(lambda: catalog.send(*request))
        return catalog.send(*request)

    def new_token(self, form):
        if form != {"grant_type": "client_credentials", "client_id": CLIENT_ID, "client_secret": CLIENT_SECRET, "scope": "catalog"}:
            return 401, b'{"error": "invalid_client"}'
        self.catalog.tokens.add(token := secrets.token_hex(8))
        return 200, json.dumps({"access_token": token, "token_type": "bearer", "expires_in": 3600}).encode()
