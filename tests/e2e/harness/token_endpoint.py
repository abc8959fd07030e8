"""An OAuth provider on loopback: a key set in a file, signed tokens, and an endpoint for client credentials."""

import base64
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness.identities import TokenIssuer

CLIENT_ID, CLIENT_SECRET = "service", "service-secret"


class Provider(TokenIssuer):
    def __init__(self, directory):
        super().__init__()
        self.jwks_file, self.forms = directory / "jwks.json", []
        self.jwks_file.write_text(self.jwks())

    def serve(self):
        """Starts the token endpoint, and returns its URL. `forms` collects the bodies of its requests."""
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                provider.forms.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
                is_known = base64.b64decode(self.headers["Authorization"].split()[1]).decode() == f"{CLIENT_ID}:{CLIENT_SECRET}"
                answer = {"access_token": provider.token(CLIENT_ID), "expires_in": 600} if is_known else {"error": "invalid_client"}
                self.send_response(200 if is_known else 401)
                self.end_headers()
                self.wfile.write(json.dumps(answer).encode())

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return f"http://127.0.0.1:{server.server_port}/token"
