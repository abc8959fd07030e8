"""A reverse proxy on loopback that serves the HTTP port of a node below a path, and nothing beside it."""

import contextlib
import threading
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PREFIX = "/tools/Kafka"
HOP_HEADERS = {"host", "connection", "transfer-encoding"}


class ReverseProxy:
    """Replaces `Host` by the node's address, as nginx does by default, and rewrites no response."""

    def __init__(self, cx):
        self.removes_prefix = True
        self.added_headers = {"X-Forwarded-For": "127.0.0.1"}
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            def forward(self):
                if not self.path.startswith(PREFIX):
                    self.send_error(404)
                    return
                path = (self.path.removeprefix(PREFIX) or "/") if proxy.removes_prefix else self.path
                headers = {name: value for name, value in self.headers.items() if name.lower() not in HOP_HEADERS}
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                node = HTTPConnection("127.0.0.1", cx.broker.http_port, timeout=120)
                with contextlib.closing(node), contextlib.suppress(OSError, HTTPException):
                    node.request(self.command, path, body or None, headers | proxy.added_headers)
                    self.relay(node.getresponse())

            def relay(self, response):
                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in HOP_HEADERS:
                        self.send_header(name, value)
                self.end_headers()
                while piece := response.read1():
                    self.wfile.write(piece)

            do_GET = do_POST = do_DELETE = forward

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.socket.listen(128)
        self.http_port = self.server.server_port
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        cx.own(self)

    def kill(self):
        self.server.shutdown()
        self.server.server_close()
