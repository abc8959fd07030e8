"""An OpenID Connect provider on loopback. It checks the client, the redirect URI and PKCE, and a case can make it misbehave."""

import base64
import hashlib
import json
import secrets
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote_plus, urlencode, urlsplit

from harness.identities import AUDIENCE, TokenIssuer, base64url, write_private

CLIENT_ID, CLIENT_SECRET = "console", "secret with+sign:s"


class IdentityProvider:
    """Logs every browser in as `user`. `access_claims` and `id_claims` override those of the next tokens."""

    def __init__(self, directory, user="alice"):
        self.keys, self.user, self.codes, self.requests = TokenIssuer(), user, {}, []
        self.access_claims, self.id_claims, self.id_keys, self.description = {}, {}, self.keys, {}
        self.secret_file = write_private(directory / "client.secret", CLIENT_SECRET.encode())
        self.secret = CLIENT_SECRET
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                url = urlsplit(self.path)
                provider.requests.append(url.path)
                if url.path == "/authorize":
                    self.answer(302, {}, provider.authorize(dict(parse_qsl(url.query))))
                else:
                    self.answer(200, json.loads(provider.keys.jwks()) if url.path == "/keys" else provider.describe())

            def do_POST(self):
                form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
                self.answer(*provider.redeem(form, self.headers["Authorization"]))

            def answer(self, status, document, location=None):
                self.send_response(status)
                if location:
                    self.send_header("Location", location)
                self.end_headers()
                self.wfile.write(json.dumps(document).encode())

            def log_message(self, *_):
                pass

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.issuer = f"http://127.0.0.1:{server.server_port}"

    def table(self):
        """Returns the `[oauth]` of a node."""
        client = {"client_id": CLIENT_ID, "client_secret_file": self.secret_file}
        return {"jwks": f"{self.issuer}/keys", "issuer": self.issuer, "audience": AUDIENCE, **client}

    def visit(self, url):
        """Follows a node's redirect, and returns the path and query at which the browser returns to the node."""
        assert url.startswith(f"{self.issuer}/authorize?"), url
        connection = HTTPConnection(urlsplit(url).netloc, timeout=30)
        connection.request("GET", url.removeprefix(self.issuer))
        back = urlsplit(connection.getresponse().getheader("Location"))
        return f"{back.path}?{back.query}"

    def describe(self):
        endpoints = {"authorization_endpoint": f"{self.issuer}/authorize", "token_endpoint": f"{self.issuer}/token"}
        return {"issuer": self.issuer, **endpoints, **self.description}

    def authorize(self, asked):
        assert (asked["response_type"], asked["client_id"], asked["code_challenge_method"]) == ("code", CLIENT_ID, "S256"), asked
        code = secrets.token_hex(8)
        self.codes[code] = asked
        return f"{asked['redirect_uri']}?{urlencode({'code': code, 'state': asked['state']})}"

    def redeem(self, form, authorization):
        client = [form.get("client_id"), form.get("client_secret")]
        if authorization:
            client = [unquote_plus(part) for part in base64.b64decode(authorization.split()[1]).decode().split(":")]
        in_body = self.description.get("token_endpoint_auth_methods_supported") == ["client_secret_post"]
        if client != [CLIENT_ID, self.secret] or bool(authorization) == (in_body or not self.secret):
            return 401, {"error": "invalid_client"}
        asked = self.codes.pop(form["code"], {})
        challenge = base64url(hashlib.sha256(form["code_verifier"].encode()).digest())
        if (asked.get("code_challenge"), asked.get("redirect_uri")) != (challenge, form["redirect_uri"]):
            return 400, {"error": "invalid_grant"}
        access = self.keys.token(self.user, **{"iss": self.issuer, **self.access_claims})
        identity = self.id_keys.token(self.user, **{"iss": self.issuer, "aud": CLIENT_ID, "nonce": asked["nonce"], **self.id_claims})
        return 200, {"access_token": access, "id_token": identity, "token_type": "Bearer"}
