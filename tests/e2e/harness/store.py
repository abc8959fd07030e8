"""Object stores for a case: a directory, or an S3 server behind a proxy that injects faults.

The S3 server is moto. `E2E_SEAWEEDFS` or `E2E_MINIO` names the program of a real one, which checks signatures and checksums.
"""

import contextlib
import http.client
import json
import os
import socket
import subprocess
import sys
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from unittest import mock

from harness import commands
from harness.broker import free_port
from harness.commands import DONE
from harness.context import OwnProcess, eventually

BUCKET, PREFIX = "chronik-test", "cluster"
KEY_ID, SECRET = "test-key-id", "test-secret-key"
REFUSALS = {
    "full": (507, "StorageFull", "The disks of the store are full."),
    "forbidden": (403, "AccessDenied", "Access Denied"),
    "throttled": (503, "SlowDown", "Please reduce your request rate."),
    "conflict": (409, "ConditionalRequestConflict", "A conflicting operation occurred."),
}


class Store:
    """`table` has the keys of `[tier]`."""

    @property
    def environment(self):
        return {f"CHRONIK_TIER__{name.upper()}": value for name, value in self.table.items()}

    def attach(self, *nodes, **keys):
        """Configures nodes that have not started yet. `keys` are further keys of `[tier]`."""
        for node in nodes:
            node.tables["tier"] = {**self.table, **keys}


class Directory(Store):
    def __init__(self, cx):
        self.path = cx.directory.resolve() / "store"
        self.path.mkdir(parents=True)
        self.url = f"file://{self.path}"
        self.table = {"url": self.url}

    def keys(self, prefix=""):
        paths = (Path(directory, name) for directory, _, names in os.walk(self.path) for name in names)
        return sorted(key for path in paths if (key := str(path.relative_to(self.path))).startswith(prefix))

    def read(self, key):
        return (self.path / key).read_bytes()

    def write(self, key, data):
        (self.path / key).parent.mkdir(parents=True, exist_ok=True)
        (self.path / key).write_bytes(data)

    def delete(self, key):
        (self.path / key).unlink()


@dataclass
class Fault:
    kind: str
    methods: tuple | None = None
    times: int | None = None
    # Applies to requests whose path or query contains this.
    path: str = ""
    # So many matching requests pass first.
    after: int = 0
    # If not None, the paths that have passed. Their retries pass too: a real server has failures of its own.
    passed: set | None = None
    # Of "slow". `heal` ends the delay.
    delay_s: float = 1.0
    # The delay also ends when so many requests have arrived.
    together: int | None = None
    hits: int = 0
    has_expired: bool = False
    healed: threading.Event = field(default_factory=threading.Event)

    def strikes(self, method, path):
        if (self.methods and method not in self.methods) or self.path not in path or self.hits == self.times:
            return False
        if self.passed is not None and path in self.passed:
            return False
        self.after -= 1
        if self.passed is not None and self.after >= 0:
            self.passed.add(path)
        self.hits += self.after < 0
        if self.hits == self.together:
            self.healed.set()
        return self.after < 0


class S3(Store):
    def __init__(self, cx, proxy=None):
        """Another `proxy` than that for S3 gets moto, because it cannot sign."""
        import botocore.session

        directory = cx.directory.resolve()
        directory.mkdir(parents=True, exist_ok=True)
        credentials = directory / "s3-credentials"
        credentials.write_text(f"[default]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
        credentials.chmod(0o600)
        isolate_from_aws()
        self.port = free_port()
        server = cx.own(OwnProcess(start_server(directory, self.port, is_real=not proxy))).process
        # (method, path) of each request to the proxy, the last Authorization header, and the headers of the last PUT.
        self.requests, self.authorization, self.put_headers = [], "", {}
        self.in_flight = self.in_flight_max = 0
        self.faults, self.lock = [], threading.Lock()
        self.endpoint = serve(proxy or Proxy, store=self)
        self.direct_endpoint = f"http://127.0.0.1:{self.port}"
        self.url = f"s3://{BUCKET}/{PREFIX}"
        self.table = {"url": self.url, "endpoint": self.endpoint, "credentials_file": str(credentials)}
        self.client = botocore.session.Session().create_client(
            "s3", "us-east-1", endpoint_url=self.direct_endpoint, aws_access_key_id=KEY_ID, aws_secret_access_key=SECRET
        )
        eventually(lambda: server.poll() is not None or listens(self.port), "the S3 server listens", timeout_s=90)
        assert server.poll() is None, (directory / "s3.log").read_text()
        self.client.create_bucket(Bucket=BUCKET)

    def fail(self, kind, **conditions):
        """Adds a fault and returns it. "away" closes the connection, "cut" does so in the middle of the body, and "lose"
        after the server has carried out the request. "full" refuses only PUT."""
        assert kind in ("slow", "away", "cut", "lose", *REFUSALS), kind
        fault = Fault(kind, **{"methods": ("PUT",) if kind == "full" else None, **conditions})
        self.faults.append(fault)
        return fault

    @contextlib.contextmanager
    def overlapping(self, count, **conditions):
        """Holds back the matching requests until `count` of them are in flight, and fails the block if they never are."""
        fault = self.fail("slow", together=count, times=count, delay_s=25, **conditions)
        yield
        assert fault.hits == count and not fault.has_expired, f"no {count} requests at a time: {fault}"

    def heal(self):
        faults, self.faults = self.faults, []
        for fault in faults:
            fault.healed.set()

    def keys(self, prefix=""):
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=f"{PREFIX}/{prefix}")
        return sorted(item["Key"].removeprefix(f"{PREFIX}/") for page in pages for item in page.get("Contents", []))

    def read(self, key):
        return self.client.get_object(Bucket=BUCKET, Key=f"{PREFIX}/{key}")["Body"].read()

    def write(self, key, data):
        self.client.put_object(Bucket=BUCKET, Key=f"{PREFIX}/{key}", Body=data)

    def delete(self, key):
        self.client.delete_object(Bucket=BUCKET, Key=f"{PREFIX}/{key}")


def refusing(refusal):
    """Returns a proxy that answers 403 with the code that `refusal(request, key)` returns."""

    class Refusing(Proxy):
        def forward(self):
            code = refusal(self, self.path.split("?")[0].removeprefix(f"/{BUCKET}/{PREFIX}/"))
            if not code:
                return super().forward()
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            return self.respond(403, f"<Error><Code>{code}</Code></Error>".encode())

    return Refusing


def isolate_from_aws():
    """Keeps this case and its children away from the developer's cloud accounts and the machine's metadata service."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "GOOGLE_", "AZURE_"))]:
        del os.environ[name]
    os.environ.update(AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)
    os.environ.update(AWS_EC2_METADATA_DISABLED="true", NO_PROXY="127.0.0.1", no_proxy="127.0.0.1")


def start_server(directory, port, is_real):
    command, variables = [sys.executable, "-I", Path(__file__).with_name("s3_server.py"), str(port)], {}
    if weed := is_real and os.environ.get("E2E_SEAWEEDFS"):
        command, variables = seaweedfs(weed, directory / "seaweedfs", port), {"HOME": str(directory)}
    elif minio := is_real and os.environ.get("E2E_MINIO"):
        command = [minio, "server", "--address", f"127.0.0.1:{port}", directory / "minio"]
        variables = {"MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": SECRET, "HOME": str(directory)}
        variables |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    with open(directory / "s3.log", "ab") as log:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=os.environ | variables)


def seaweedfs(program, directory, port):
    directory.mkdir()
    # The PUT of an administrator of all buckets would create a missing bucket.
    actions = ["Read", "Write", "List", f"Admin:{BUCKET}"]
    identities = [{"name": "test", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": actions}]
    (directory / "s3.json").write_text(json.dumps({"identities": identities}))
    flags = {"dir": directory, "ip": "127.0.0.1", "ip.bind": "127.0.0.1", "master.telemetry": "false"}
    flags |= {"master.volumeSizeLimitMB": 256, "volume.max": 32, "volume.minFreeSpace": 0, "master.electionTimeout": "1s"}
    flags |= {f"{part}.port{kind}": free_port() for part in ("master", "volume", "filer") for kind in ("", ".grpc")}
    flags |= {"s3.port": port, "s3.port.grpc": free_port(), "s3.port.iceberg": 0, "s3.config": directory / "s3.json"}
    return [program, "server", "-s3", *(f"-{name}={value}" for name, value in flags.items())]


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def serve(handler, **attributes):
    """Serves HTTP on loopback until the case ends. Returns the URL."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), type(handler.__name__, (handler,), attributes))
    server.socket.listen(128)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        # Cases kill clients.
        with contextlib.suppress(OSError):
            super().handle()

    def log_message(self, *_):
        pass

    def respond(self, status, body, headers=()):
        self.send_response_only(status)
        for name, value in {"content-length": len(body), **{name.lower(): value for name, value in headers}}.items():
            if name not in ("connection", "transfer-encoding"):
                self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


class Proxy(Handler):
    is_counted = False

    def relay(self):
        try:
            self.forward()
        finally:
            self.count(False)

    def count(self, is_counted):
        with self.store.lock:
            self.store.in_flight += is_counted - self.is_counted
            self.store.in_flight_max = max(self.store.in_flight_max, self.store.in_flight)
        self.is_counted = is_counted

    def respond(self, *response):
        # The client may send its next request as soon as it has this response.
        self.count(False)
        super().respond(*response)

    def translated(self, _body):
        """Returns the path and the headers for the server."""
        return self.path, dict(self.headers)

    def forward(self):
        store = self.store
        self.count(True)
        with store.lock:
            store.put_headers = self.headers if self.command == "PUT" else store.put_headers
            # A node reads one byte to tell an archived part, at times that no case controls.
            store.requests.append((self.command, self.path + ("#probe" if self.headers.get("Range") == "bytes=0-0" else "")))
            store.authorization = self.headers.get("Authorization", "")
            fault = next((fault for fault in store.faults if fault.strikes(self.command, self.path)), None)
        kind = fault and fault.kind
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length // 2 if kind == "cut" else length)
        self.close_connection = kind in ("away", "cut", "lose") or len(body) < length
        if kind == "away" or len(body) < length:
            return
        if kind in REFUSALS:
            status, code, message = REFUSALS[kind]
            # Like S3, which repeats parts of the request.
            details = f"<CanonicalRequest>{self.headers}</CanonicalRequest>"
            self.respond(status, f"<Error><Code>{code}</Code><Message>{message}</Message>{details}</Error>".encode())
            return
        if kind == "slow" and not fault.healed.wait(fault.delay_s):
            fault.has_expired = True
        path, headers = self.translated(body)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", store.port)) as server:
            server.request(self.command, path, body or None, headers)
            response = server.getresponse()
            body = response.read()
        if kind != "lose":
            headers = [("content-length", len(body)), *response.getheaders()]
            self.respond(response.status, body[: len(body) // 2] if kind == "cut" else body, headers)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = relay


def check_online(cx, variables, code=DONE):
    with mock.patch.dict(os.environ, variables):
        ended = commands.run(cx, "config", "check", "--online", code=code, bootstrap=False)
    assert KEY_ID not in repr(ended) and SECRET not in repr(ended), ended
    return ended


class RefusingHandler(Handler):
    """A store that refuses everything, and keeps the headers."""

    def refuse(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.seen.append(self.headers)
        self.respond(403, b"<Error><Code>AccessDenied</Code></Error>")

    do_GET = do_PUT = do_POST = do_DELETE = refuse
