"""Habits of the clouds, against mocks on loopback: token services, and the folders of Azure."""

import json
import re
import threading
from urllib.parse import parse_qsl, unquote, urlsplit

from harness.backups import Backups
from harness.commands import DENIED, UNREACHABLE
from harness.context import equal, eventually
from harness.other_stores import ACCOUNT, ACCOUNT_KEY
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import Handler, RefusingHandler, Store, check_online, isolate_from_aws, serve
from harness.tiering import SETTINGS, TieredTopic, single_node

DATE = "Thu, 01 Jan 2026 00:00:00 GMT"


class TokenService(Handler):
    """Answers with each of `statuses`, and then with the last one for ever. 0 closes the connection."""

    def answer(self):
        status = self.statuses.pop(0) if len(self.statuses) > 1 else self.statuses[0]
        if not status:
            self.close_connection = True
            return
        self.respond(status, json.dumps({"access_token": "of-instance", "expires_in": 3600, "expires_on": "4102444800"}).encode())

    do_GET = do_PUT = answer


@case(fresh=True, only_chronik=True)
def a_failing_token_service_is_an_outage(cx):
    isolate_from_aws()
    cx.directory.mkdir(parents=True, exist_ok=True)

    def requests_to_store(url, statuses, code):
        service, seen = serve(TokenService, statuses=statuses), []
        host = service.removeprefix("http://")
        # Every address of a metadata service is that of the mock.
        variables = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": service, "GCE_METADATA_HOST": host, "GCE_METADATA_IP": host}
        variables |= {"AZURE_MSI_ENDPOINT": f"{service}/metadata/identity/oauth2/token", "AZURE_STORAGE_ACCOUNT": ACCOUNT}
        variables |= {"AWS_EC2_METADATA_DISABLED": "false", "HOME": str(cx.directory)}
        check_online(cx, variables | {"CHRONIK_TIER__URL": url, "CHRONIK_TIER__ENDPOINT": serve(RefusingHandler, seen=seen)}, code)
        return seen

    for url, status, code in [
        ("s3://b", 503, UNREACHABLE),
        ("s3://b", 404, DENIED),
        ("gs://b", 429, UNREACHABLE),
        ("az://c", 0, UNREACHABLE),
        ("az://c", 410, UNREACHABLE),
        ("az://c", 400, DENIED),
    ]:
        equal(requests_to_store(url, [status], code), [], (url, status))
    equal(requests_to_store("az://c", [404, 410, 200], DENIED)[0]["authorization"], "Bearer of-instance")


class Lake(Handler):
    """Azure with a hierarchical namespace. `entries` has the bytes of each file, and None for each folder."""

    def key(self, path):
        return unquote(urlsplit(path).path).removeprefix("/c/")

    def body(self):
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def do_PUT(self):
        key, data = self.key(self.path), self.body()
        with self.lock:
            if is_new := not (self.headers.get("If-None-Match") and key in self.entries):
                self.entries.update({key[: slash.start()]: None for slash in re.finditer("/", key)} | {key: data})
        self.respond(201 if is_new else 409, b"", [("ETag", '"1"')])

    def do_POST(self):
        parts = []
        for index, path in enumerate(re.findall(r"DELETE (\S+)", self.body().decode())):
            with self.lock:
                status = self.remove(self.key(path))
            parts.append(f"--b\r\nContent-Type: application/http\r\nContent-ID: {index}\r\n\r\nHTTP/1.1 {status} Text\r\nA: b\r\n\r\n")
        self.respond(202, ("".join(parts) + "--b--\r\n").encode(), [("Content-Type", "multipart/mixed; boundary=b")])

    def remove(self, key):
        status = 409 if any(name.startswith(f"{key}/") for name in self.entries) else 202 if key in self.entries else 404
        if status == 202:
            del self.entries[key]
        return status

    def do_GET(self):
        query, entries = dict(parse_qsl(urlsplit(self.path).query)), self.entries.copy()
        if query.get("comp") != "list":
            data = entries.get(self.key(self.path))
            headers = [("ETag", '"1"'), ("Last-Modified", DATE)]
            if data and self.headers.get("Range") == "bytes=0-0":
                return self.respond(206, data[:1], [*headers, ("Content-Range", f"bytes 0-0/{len(data)}")])
            return self.respond(404 if data is None else 200, data or b"", headers)
        prefix, listed = query.get("prefix", ""), ""
        for name, data in sorted(entries.items()):
            if not name.startswith(prefix) or ("delimiter" in query and "/" in name[len(prefix) :]):
                continue
            if data is None and "delimiter" in query:
                listed += f"<BlobPrefix><Name>{name}/</Name></BlobPrefix>"
                continue
            listed += f"<Blob><Name>{name}</Name><Properties><Last-Modified>{DATE}</Last-Modified><Content-Type>a/b</Content-Type>"
            listed += f"<Content-Length>{len(data or b'')}</Content-Length>"
            listed += f"<ResourceType>{'directory' if data is None else 'file'}</ResourceType></Properties></Blob>"
        return self.respond(200, f"<EnumerationResults><Prefix>{prefix}</Prefix><Blobs>{listed}</Blobs></EnumerationResults>".encode())


class FlatAccount(Lake):
    """Azure without a hierarchical namespace: a name may be an object and the prefix of others."""

    def do_PUT(self):
        key, data = self.key(self.path), self.body()
        with self.lock:
            if is_new := not (self.headers.get("If-None-Match") and key in self.entries):
                self.entries[key] = data
        self.respond(201 if is_new else 409, b"", [("ETag", '"1"')])

    def do_HEAD(self):
        self.do_GET()

    def remove(self, key):
        return 404 if self.entries.pop(key, None) is None else 202

    def respond(self, status, body, headers=()):
        super().respond(status, re.sub(rb"<ResourceType>\w+</ResourceType>", b"", body), headers)


class LakeStore(Store):
    def __init__(self, cx, handler=Lake):
        isolate_from_aws()
        cx.directory.mkdir(parents=True, exist_ok=True)
        self.entries, credentials = {}, cx.directory.resolve() / "connection-string"
        endpoint = serve(handler, entries=self.entries, lock=threading.Lock())
        credentials.write_text(f"AccountName={ACCOUNT};AccountKey={ACCOUNT_KEY};BlobEndpoint={endpoint}")
        credentials.chmod(0o600)
        self.table = {"url": "az://c", "credentials_file": str(credentials)}

    def keys(self, prefix=""):
        return sorted(name for name, data in self.entries.copy().items() if data is not None and name.startswith(prefix))


@case(SETTINGS, fresh=True, only_chronik=True)
def azure_keeps_no_folder_of_a_deleted_topic(cx):
    store = LakeStore(cx)
    single_node(cx, store)
    topic = TieredTopic(cx, store)
    topic.fill(250)
    segment = eventually(lambda: next((key for key in store.keys("") if topic.id in key), None), "an upload").rpartition("/")[0]
    # As version 0.13 left them.
    store.entries.update({f"{segment}-empty": None, f"{segment}-empty/deeper": None})
    topic.delete()
    eventually(lambda: not [name for name in store.entries.copy() if topic.id in name], "the folders are deleted", timeout_s=60)


@breadth
@case(only_chronik=True)
def a_flat_azure_account_keeps_objects_with_the_names_of_folders(cx):
    store, topic = LakeStore(cx, FlatAccount), cx.topic()
    backups = Backups(cx, store)
    produce_all(cx.producer(), topic, [(None, "a")])
    backup = backups("create", topic)["backup"]
    [chunk] = backups.chunks()
    foreign = dict.fromkeys((chunk[: slash.start()] for slash in re.finditer("/", chunk)), b"of another program")
    store.entries.update(foreign)
    backups("delete", backup, "--yes")
    equal({name: data for name, data in store.entries.items() if name in (chunk, *foreign)}, foreign)
