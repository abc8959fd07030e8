"""SASL on raw connections: users, tokens, sessions, and exchanges that must fail."""

import hmac
import os
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

from harness import commands, http, sasl, wire
from harness.context import equal, eventually
from harness.identities import TokenIssuer
from harness.registry import breadth, case
from harness.sasl import Exchange
from harness.security import ADMIN, is_served, password_of, start_secured

OWN = {"fresh": True, "only_chronik": True}
SCRAM = "SCRAM-SHA-256"


def refusal(action, *arguments, **named):
    try:
        action(*arguments, **named)
    except sasl.Refused as refused:
        return refused.args
    raise AssertionError(f"accepted: {arguments} {named}")


@case(**OWN)
def every_mechanism_logs_in_and_no_secret_is_shown(cx):
    security = start_secured(cx, sasl={"allow_plain_without_tls": True}, acl={"super_users": f"User:{ADMIN}"})
    cx.broker.stop()
    os.environ["CHRONIK_LOG_LEVEL"] = "trace"
    cx.broker.start()
    security.add_user("älice,=")
    secrets = ["secret-of-", security.node_file.read_text().splitlines()[1]]
    for user in (ADMIN, "älice,="):
        for mechanism in sasl.MECHANISMS:
            secrets.append(security.secret(user, mechanism))
            for protocol, version in [("SASL_SSL", 1), ("SASL_SSL", 0), ("SASL_PLAINTEXT", 1), ("SASL_PLAINTEXT", 0)]:
                with security.connect(protocol) as connection:
                    Exchange(connection, mechanism, version).log_in(user, secrets[-1])
                    assert is_served(connection), (user, mechanism, protocol, version)
            assert not security.accepts(user, mechanism, secret=secrets[-1] + "x")
    metrics = http.scrape(cx.broker)
    equal(metrics("chronik_authentications_total", listener="SASL_PLAINTEXT", result="ok"), 16)
    equal(metrics("chronik_authentications_total", listener="SASL_SSL", result="error"), 8)
    shown = commands.run(cx, "config", "show", "-c", cx.broker.directory / "chronik.toml", bootstrap=False).out
    log = cx.broker.log_path.read_text()
    assert "listeners[SASL_SSL].protocol" in shown and "TRACE" in log
    equal([secret for secret in secrets if secret in log + shown + metrics.text], [])


@case(**OWN)
def no_api_is_served_before_a_login(cx):
    security = start_secured(cx)
    with security.connect("SASL_PLAINTEXT") as connection:
        answer = wire.Reader(connection.request(wire.API_VERSIONS, 0, b"")[2:])
    apis = answer.array(lambda: (answer.int16(), answer.int16(), answer.int16()))
    assert len(apis) > 50
    refused = 0
    for key, _, version in apis:
        for is_exchanging in (False, True):
            if key in ((sasl.SASL_AUTHENTICATE,) if is_exchanging else (wire.API_VERSIONS, sasl.SASL_HANDSHAKE)):
                continue
            with security.connect("SASL_PLAINTEXT") as connection:
                if is_exchanging:
                    Exchange(connection, SCRAM).name(ADMIN)
                connection.send_request(key, version, b"")
                equal(connection.socket.recv(1), b"", f"API {key}")
                refused += 1
    equal(http.scrape(cx.broker)("chronik_authentications_total", listener="SASL_PLAINTEXT", result="error"), refused)
    assert not is_served(security.connect())
    log = [line for line in cx.broker.log_path.read_text().splitlines() if "authentication failed" in line]
    assert 0 < len(log) < refused and all("without a completed SASL login" in line for line in log), log


@case(**OWN)
def only_the_configured_mechanisms_are_offered(cx):
    security = start_secured(cx, sasl={"mechanisms": "SCRAM-SHA-512,PLAIN"})
    for protocol, mechanism, offered in [
        ("SASL_PLAINTEXT", "PLAIN", ["SCRAM-SHA-512"]),
        ("SASL_SSL", SCRAM, ["SCRAM-SHA-512", "PLAIN"]),
        ("SASL_SSL", "GSSAPI", ["SCRAM-SHA-512", "PLAIN"]),
    ]:
        with security.connect(protocol) as connection:
            equal(refusal(Exchange, connection, mechanism), (sasl.UNSUPPORTED_SASL_MECHANISM, offered))
            assert connection.closed_by_peer()
    assert security.accepts(ADMIN, "PLAIN")


@case(**OWN)
def a_recorded_scram_exchange_is_refused(cx):
    security = start_secured(cx)
    first, proof = Exchange(security.connect("SASL_PLAINTEXT"), SCRAM).log_in(ADMIN, password_of(ADMIN)).sent
    for adapts_nonce in (False, True):
        replay = Exchange(security.connect("SASL_PLAINTEXT"), SCRAM)
        nonce = replay.send(first).split(",")[0]
        message = proof.replace(proof.split(",")[1], nonce) if adapts_nonce else proof
        equal(refusal(replay.send, message)[0], sasl.SASL_AUTHENTICATION_FAILED)
        assert not is_served(replay.connection)


@case(nodes=3, only_chronik=True)
def users_outlive_a_crash_and_unknown_ones_look_the_same(cx):
    security = start_secured(cx)
    security.add_user("alice")

    def salts(user):
        return {Exchange(security.connect(node=node), SCRAM).name(user).split(",", 1)[1] for node in security.nodes}

    before = {user: salts(user) for user in ("alice", ADMIN, "unknown")}
    cx.cluster.kill()
    cx.cluster.start()
    equal({user: salts(user) for user in before}, before)
    distinct = set.union(*before.values())
    equal((len(distinct), len(set(map(len, distinct)))), (3, 1), "one salt for each name, all of one length")
    for mechanism in (*sasl.DIGESTS, "PLAIN"):
        equal(len({refusal(security.log_in, user, mechanism, secret="wrong") for user in before}), 1)
        assert all(security.accepts("alice", mechanism, node) for node in security.nodes)
    follower = cx.cluster.others(cx.cluster.metadata_leader())[0]
    begun = Exchange(security.connect(node=follower), SCRAM)
    challenge = begun.name("alice")
    with security.log_in(node=follower) as admin:
        equal((sasl.alter_user(admin, "alice", None), sasl.alter_user(admin, ADMIN, "changed")), (0, 0))
    eventually(lambda: all(security.accepts(node=node, secret="changed") for node in security.nodes), "a new password")
    assert not security.accepts(ADMIN) and not security.accepts("alice")
    refusal(begun.prove, challenge, password_of("alice"))


@breadth
@case(**OWN)
def a_session_ends_unless_the_same_user_logs_in_again(cx):
    security = start_secured(cx, sasl={"session_max": "3s"})
    security.add_user("alice")
    renewing, other_user, other_mechanism, expiring = [security.log_in("alice") for _ in range(4)]
    assert "keep its principal" in refusal(Exchange(other_user, SCRAM).log_in, ADMIN, password_of(ADMIN))[1]
    equal(refusal(Exchange, other_mechanism, "PLAIN")[0], sasl.ILLEGAL_SASL_STATE)
    assert other_user.closed_by_peer() and other_mechanism.closed_by_peer()
    eventually(lambda: not is_served(expiring), "the session ends")
    equal(Exchange(renewing, SCRAM).log_in("alice", password_of("alice")).lifetime_ms, 3000)
    assert is_served(renewing)
    Exchange(renewing, SCRAM)
    assert not is_served(renewing), "a request in the middle of a login"


@case(**OWN)
def invalid_tokens_are_refused_with_their_cause_in_the_log(cx):
    security = start_secured(cx, oauth={"subject_claim": "client_id"})

    def token(issuer=security.issuer, client_id="alice", **claims):
        return issuer.token("unused", client_id=client_id, **claims)

    public_key = security.issuer.jwks().encode()
    for invalid, cause in [
        (token(lifetime_s=-1), "has expired"),
        (token(nbf=int(time.time()) + 300), "not valid yet"),
        (token(iss="https://other.example.com"), "oauth.issuer"),
        (token(aud="other"), "oauth.audience"),
        *[(token(**{claim: None}), "it lacks") for claim in ("exp", "iss", "aud", "client_id")],
        (token(algorithm="none", sign=lambda _: b""), "not a signed"),
        (token(algorithm="HS256", sign=lambda raw: hmac.digest(public_key, raw, "sha256")), "does not fit the key"),
        (token(TokenIssuer()), "does not fit the key"),
    ]:
        assert not security.accepts("alice", "OAUTHBEARER", secret=invalid), cause
        assert cause in cx.broker.log_path.read_text().rsplit("authentication failed", 1)[1], cx.broker.log_tail()
    refusal(Exchange(security.connect(), "OAUTHBEARER").send, f"n,a={ADMIN},\1auth=Bearer {token()}\1\1")
    valid = Exchange(security.connect(), "OAUTHBEARER").log_in("alice", token(aud=["other", "chronik"]))
    assert is_served(valid.connection) and 0 < valid.lifetime_ms <= 600_000
    security.jwks_file.write_text(TokenIssuer().jwks())
    eventually(lambda: not security.accepts("alice", "OAUTHBEARER", secret=token()), "the old key is withdrawn")


@breadth
@case(**OWN)
def keys_from_a_url_follow_the_provider_and_outlast_its_outage(cx):
    published = []

    class Provider(BaseHTTPRequestHandler):
        def do_GET(self):
            body = "".join(published).encode()
            self.send_response(200 if body else 503)
            self.end_headers()
            self.wfile.write(body)

    server = HTTPServer(("127.0.0.1", 0), Provider)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    security = start_secured(cx, oauth={"jwks": f"http://127.0.0.1:{server.server_port}/keys"})
    eventually(lambda: "503 Service Unavailable" in cx.broker.log_tail(), "the log names the provider's answer")
    first = security.issuer
    for security.issuer in (first, TokenIssuer("second")):
        published[:] = [security.issuer.jwks()]
        eventually(lambda: security.accepts("alice", "OAUTHBEARER"), "the node has the new key")
    published.clear()
    assert not security.accepts("alice", "OAUTHBEARER", secret=first.token("alice"))
    assert security.accepts("alice", "OAUTHBEARER")
