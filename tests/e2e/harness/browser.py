"""An HTTP client that keeps its connection and its cookies, as a browser does, and sends any header that a case wants."""

import base64
import json
from http.client import HTTPConnection, HTTPSConnection

from harness.security import password_of

SESSION = "/api/v1/session"


def basic(user, password=None):
    """Returns the header of a login with a password."""
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password or password_of(user)}".encode()).decode()}


class Reply:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()
        self.json = json.loads(self.body) if self.body and "json" in self.headers.get("Content-Type", "") else None

    @property
    def outcome(self):
        """The status of a success, or the status and the code of a problem."""
        return self.status if self.status < 400 else (self.status, self.json.get("code"))

    def __repr__(self):
        return f"{self.status} {self.body[:1000]!r}"


class Browser:
    def __init__(self, port, host="127.0.0.1", tls=None, source=None, headers=None):
        """`tls` is an `ssl.SSLContext`, `source` the own IP address, and `headers` go with every request."""
        options = {"timeout": 60, "source_address": source and (source, 0)}
        self.connection = HTTPSConnection(host, port, context=tls, **options) if tls else HTTPConnection(host, port, **options)
        self.headers, self.cookies = headers or {}, {}

    def start(self, method, path, body=None, headers=None):
        """Returns the response before its body is read. A `body` that is not bytes is sent as JSON."""
        own = {"Cookie": "; ".join(f"{name}={value}" for name, value in self.cookies.items())} if self.cookies else {}
        if body is not None and not isinstance(body, bytes):
            body, own["Content-Type"] = json.dumps(body).encode(), "application/json"
        self.connection.request(method, path, body, {**own, **self.headers, **(headers or {})})
        return self.connection.getresponse()

    def send(self, method, path, body=None, headers=None):
        reply = Reply(self.start(method, path, body, headers))
        # It keeps an expired cookie, so that the node has to refuse it.
        for cookie in reply.headers.get_all("Set-Cookie", []):
            name, _, value = cookie.split(";")[0].partition("=")
            self.cookies = {name: value for name, value in {**self.cookies, name: value}.items() if value}
        return reply

    def get(self, path, headers=None):
        return self.send("GET", path, headers=headers)

    def post(self, path, body, headers=None):
        return self.send("POST", path, body, headers)

    def log_in(self, user, password=None):
        return self.post(SESSION, {"user": user, "password": password or password_of(user)})

    def principal(self, headers=None):
        reply = self.get(SESSION, headers)
        assert reply.status == 200, reply
        return reply.json["principal"]
