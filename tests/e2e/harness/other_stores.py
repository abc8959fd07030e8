"""Google Cloud Storage and Azure Blob Storage for a case.

Google's XML API is that of S3 with other headers, so a proxy checks and translates those in front of moto. Azure is Azurite, whose
program `azurite-blob` the variable `E2E_AZURITE` names.
"""

import base64
import hashlib
import hmac
import http.client
import json
import os
import subprocess
from email.utils import formatdate
from urllib.parse import unquote
from xml.etree import ElementTree

from harness.broker import free_port
from harness.context import OwnProcess, equal, eventually
from harness.registry import Skipped
from harness.store import BUCKET, KEY_ID, PREFIX, S3, SECRET, Proxy, Store, isolate_from_aws, listens

ACCOUNT, ACCOUNT_KEY = "testaccount", base64.b64encode(SECRET.encode()).decode()
CRC32C_POLYNOMIAL = 0x82F63B78
# Python takes a second for each MB.
CHECKED_BYTES_MAX = 4096


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ CRC32C_POLYNOMIAL * (crc & 1)
    return crc ^ 0xFFFFFFFF


class GoogleProxy(Proxy):
    def translated(self, body):
        headers = {name.lower(): value for name, value in self.headers.items()}
        assert headers["authorization"].startswith("Bearer ") and self.command != "POST", (self.command, headers)
        if self.command == "PUT":
            checksum = base64.b64decode(headers["x-goog-hash"].removeprefix("crc32c="))
            assert len(body) > CHECKED_BYTES_MAX or checksum == crc32c(body).to_bytes(4, "big"), headers
        if headers.pop("x-goog-if-generation-match", None) == "0":
            headers["if-none-match"] = "*"
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={KEY_ID}/20260101/us-east-1/s3/aws4_request"
        path, mark, query = self.path.partition("?")
        return unquote(path) + mark + query, headers


class Google(S3):
    def __init__(self, cx):
        super().__init__(cx, GoogleProxy)
        key = subprocess.run(["openssl", "genpkey", "-algorithm", "RSA"], capture_output=True, text=True, check=True).stdout
        account = {"type": "service_account", "private_key": key, "private_key_id": KEY_ID, "client_email": "test@example.com"}
        credentials = cx.directory.resolve() / "service-account.json"
        credentials.write_text(json.dumps(account))
        credentials.chmod(0o600)
        self.url = f"gs://{BUCKET}/{PREFIX}"
        self.table |= {"url": self.url, "credentials_file": str(credentials)}


class Azure(Store):
    def __init__(self, cx):
        if not (program := os.environ.get("E2E_AZURITE")):
            raise Skipped("set E2E_AZURITE to the program azurite-blob of the npm package azurite")
        isolate_from_aws()
        directory, self.port = cx.directory.resolve(), free_port()
        directory.mkdir(parents=True, exist_ok=True)
        flags = ["--blobHost", "127.0.0.1", "--blobPort", str(self.port), "--inMemoryPersistence", "--disableTelemetry"]
        variables = os.environ | {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{ACCOUNT_KEY}"}
        with open(directory / "azurite.log", "ab") as log:
            server = subprocess.Popen([program, *flags], stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=directory, env=variables)
        cx.own(OwnProcess(server))
        eventually(lambda: server.poll() is not None or listens(self.port), "Azurite listens", timeout_s=90)
        assert server.poll() is None, (directory / "azurite.log").read_text()
        self.request("PUT", restype="container")
        credentials = directory / "connection-string"
        credentials.write_text(f"AccountName={ACCOUNT};AccountKey={ACCOUNT_KEY};BlobEndpoint=http://127.0.0.1:{self.port}/{ACCOUNT}\n")
        credentials.chmod(0o600)
        self.url = f"az://{BUCKET}/{PREFIX}"
        self.table = {"url": self.url, "credentials_file": str(credentials)}

    def keys(self, prefix=""):
        listing = ElementTree.fromstring(self.request("GET", comp="list", prefix=f"{PREFIX}/{prefix}", restype="container"))
        return [name.text.removeprefix(f"{PREFIX}/") for name in listing.iterfind("Blobs/Blob/Name")]

    def request(self, method, **query):
        """Sends a request for the container, signed with the shared key."""
        path, headers = f"/{ACCOUNT}/{BUCKET}", {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        lines = [method, *[""] * 11, *map(":".join, headers.items()), f"/{ACCOUNT}{path}", *map(":".join, sorted(query.items()))]
        signature = hmac.digest(SECRET.encode(), "\n".join(lines).encode(), hashlib.sha256)
        headers["authorization"] = f"SharedKey {ACCOUNT}:{base64.b64encode(signature).decode()}"
        server = http.client.HTTPConnection("127.0.0.1", self.port)
        server.request(method, f"{path}?{'&'.join(map('='.join, query.items()))}", headers=headers)
        response = server.getresponse()
        body = response.read()
        server.close()
        equal(response.status // 100, 2, body)
        return body
