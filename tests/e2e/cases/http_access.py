"""The rules that come before every route of the API: interfaces, logins, sessions, foreign pages, switches and limits."""

import socket
import ssl
from http.client import IncompleteRead
from pathlib import Path

from harness import commands, http, machines, sasl
from harness.broker import free_port
from harness.browser import SESSION, Browser, basic
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.node_security import restart, wait_for_line
from harness.registry import breadth, case
from harness.security import ADMIN, Security, start_secured

OWN = {"fresh": True, "only_chronik": True}
TOPICS = "/api/v1/topics"
UNAUTHENTICATED, HIDDEN, NEEDS_TLS = (401, "UNAUTHENTICATED"), (403, "API_NOT_EXPOSED"), (403, "TLS_REQUIRED")
FOREIGN, UNKNOWN_HOST = (403, "FOREIGN_ORIGIN"), (421, "UNKNOWN_HOST")
# Addresses of the case's own network that are not loopback.
INNER, OUTER = "10.77.0.1", "10.77.0.2"


def reconfigure(node, **table):
    node.tables["http"] = table
    restart(node)


def threads(node):
    return [(task / "comm").read_text().strip() for task in Path(f"/proc/{node.pid}/task").iterdir()]


def with_http_on_all_interfaces(cx):
    """Returns a node that is not started, in a network with two more addresses. Its `kafka` port is on loopback."""
    machines.leave()
    machines.run("ip", "link", "set", "lo", "up")
    for address in (INNER, OUTER):
        machines.run("ip", "address", "add", f"{address}/32", "dev", "lo")
    node = cx.use(cx.new_broker("broker"))
    prepare = node.prepare

    def prepare_widely():
        prepare()
        file = node.directory / "chronik.toml"
        file.write_text(file.read_text().replace(f'"127.0.0.1:{node.http_port}"', f'"0.0.0.0:{node.http_port}"'))

    node.prepare = prepare_widely
    return node


@case(**OWN)
def the_api_is_not_served_beyond_the_listeners(cx):
    node = with_http_on_all_interfaces(cx)
    node.listeners = [{"name": "inner", "address": f"{INNER}:{free_port()}", "protocol": "PLAINTEXT"}]
    node.start()
    local, inner, outer = (Browser(node.http_port, host) for host in ("127.0.0.1", INNER, OUTER))
    equal([browser.get(TOPICS).outcome for browser in (local, inner, outer)], [200, 200, HIDDEN])
    equal([outer.get(path).status for path in (SESSION, "/api/v1/search?q=a&topic=*", "/es/_search", "/subjects")], [403] * 4)
    equal([outer.get(path).outcome for path in ("/readyz", "/metrics", "/api/v1/cluster")], [200] * 3)
    proxied = {"X-Forwarded-For": "192.0.2.1"}
    equal([local.get(path, proxied).outcome for path in (TOPICS, "/metrics")], [HIDDEN, 200])

    def outcomes():
        return [Browser(node.http_port).get(TOPICS, proxied).outcome, Browser(node.http_port, OUTER).get(TOPICS).outcome]

    reconfigure(node, public_url="https://kafka.example.com")
    equal(outcomes(), [200, HIDDEN])
    reconfigure(node, api=True)
    equal(outcomes(), [200, 200])


@case(**OWN)
def the_api_demands_what_the_listener_on_its_interface_demands(cx):
    """The HTTP port is as open as an operator has made it for a scraper."""
    node = with_http_on_all_interfaces(cx)
    security = Security(cx).attach(node, http={"tls": False, "authentication": False})
    node.listeners[0]["address"] = f"{INNER}:{node.ports['SSL']}"
    node.start()
    equal([Browser(node.http_port, INNER).get(path, basic(ADMIN)).outcome for path in (TOPICS, "/metrics")], [NEEDS_TLS, 200])

    reconfigure(node, tls=True, authentication=False)

    def visitor(host, certificate=None):
        context = security.tls_context(certificate)
        context.check_hostname = False
        return Browser(node.http_port, host, context)

    # The only listener at this address demands a certificate, and takes no password.
    equal(visitor(INNER).get(SESSION).json["login_methods"], ["certificate"])
    equal([visitor(INNER).get(TOPICS, headers).outcome for headers in ({}, basic(ADMIN))], [UNAUTHENTICATED] * 2)
    logged_in, elsewhere = visitor("127.0.0.1"), visitor(INNER)
    cookie = logged_in.log_in(ADMIN).headers["Set-Cookie"]
    assert cookie.startswith("__Host-chronik_session") and cookie.endswith("; Secure"), cookie
    elsewhere.cookies = logged_in.cookies
    equal([logged_in.principal(), elsewhere.principal()], [f"User:{ADMIN}", None])
    certificate = security.authority.issue("alice")
    certified = visitor(INNER, certificate)
    equal([certified.principal(), visitor(OUTER, certificate).get(TOPICS).outcome], ["User:alice", HIDDEN])

    def is_cut_off():
        try:
            return not certified.principal()
        except ConnectionError, ssl.SSLError:
            return True

    security.authority.revoke(certificate)
    eventually(is_cut_off, "the open connection of a revoked certificate ends")


@breadth
@case(**OWN)
def records_and_passwords_need_tls_where_the_listener_does(cx):
    node = with_http_on_all_interfaces(cx)
    Security(cx).attach(node, http={"tls": False})
    node.listeners = [{"name": "inner", "address": f"{INNER}:{free_port()}", "protocol": "SSL"}]
    node.start()
    equal([Browser(node.http_port, host).get(TOPICS).outcome for host in ("127.0.0.1", INNER)], [200, NEEDS_TLS])
    node.listeners[0]["protocol"] = "SASL_PLAINTEXT"
    restart(node)
    refused = Browser(node.http_port, INNER).get(TOPICS)
    equal((refused.outcome, refused.headers["WWW-Authenticate"]), (NEEDS_TLS, None), "no challenge for a password in the clear")
    equal(Browser(node.http_port, INNER).log_in(ADMIN).outcome, NEEDS_TLS)
    node.tables["sasl"]["allow_plain_without_tls"] = True
    restart(node)
    equal(Browser(node.http_port, INNER).get(TOPICS, basic(ADMIN)).outcome, 200)


@case(**OWN)
def one_listener_with_a_login_closes_the_api(cx):
    """The node also has a plain listener, and its HTTP port is on loopback."""
    security = start_secured(cx)
    node, browser = cx.broker, Browser(cx.broker.http_port)
    equal([browser.get(path).outcome for path in ("/metrics", "/api/v1/cluster", "/console/", TOPICS)], [200, 200, 200, UNAUTHENTICATED])
    equal(browser.get("/es/_search").json["error"]["type"], "security_exception")
    equal(browser.get("/subjects").json["error_code"], 401)
    session = browser.get(SESSION).json
    equal([session[key] for key in ("principal", "login_required", "login_methods")], [None, True, ["password", "token"]])
    challenges = [browser.get(TOPICS, headers).headers.get_all("WWW-Authenticate") for headers in ({}, {"X-Requested-With": "chronik-console"})]
    equal([[challenge.split()[0] for challenge in found] for found in challenges], [["Basic", "Bearer"], ["Bearer"]])

    bearer = {"Authorization": f"Bearer {security.issuer.token('service')}"}
    equal([browser.principal(headers) for headers in (basic(ADMIN), bearer, {})], [f"User:{ADMIN}", "User:service", None])
    expired = {"Authorization": f"Bearer {security.issuer.token('service', lifetime_s=-60)}"}
    for headers in (basic(ADMIN, "wrong"), expired, {"Authorization": "Basic !"}):
        equal(browser.get(TOPICS, headers).outcome, UNAUTHENTICATED, headers)

    reconfigure(node, authentication=True)
    browser, linked = Browser(node.http_port), {"Sec-Fetch-Site": "cross-site"}
    equal([browser.get("/metrics", headers).outcome for headers in (basic(ADMIN), linked, basic(ADMIN) | linked)], [200, FOREIGN, FOREIGN])

    reconfigure(node, anonymous=True)
    browser = Browser(node.http_port)
    equal([browser.principal(), browser.get(TOPICS).outcome, browser.principal(basic(ADMIN))], ["User:ANONYMOUS", 200, f"User:{ADMIN}"])
    wait_for_line(node, "has ended this protection: the HTTP API demands a login")


@case(**OWN)
def a_session_ends_with_its_password(cx):
    security = start_secured(cx, http={"authentication": True})
    security.add_user("alice")
    node, browser, topic = cx.broker, Browser(cx.broker.http_port), cx.topic()
    equal((browser.log_in("alice", "wrong").outcome, browser.cookies), (UNAUTHENTICATED, {}))
    invalid = browser.post(SESSION, {"user": "alice", "password": 4711})
    assert invalid.status == 400 and b"4711" not in invalid.body, invalid
    reply = browser.log_in("alice")
    equal([reply.json[key] for key in ("principal", "authenticated_by", "has_session")], ["User:alice", "password", True])
    assert reply.headers["Set-Cookie"].endswith("; Path=/; Max-Age=28800; HttpOnly; SameSite=Strict"), reply.headers
    equal([browser.get(path).outcome for path in (TOPICS, "/api/v1/cluster", "/metrics")], [200] * 3)

    ((name, value),) = browser.cookies.items()
    changed = value[:20] + ("A" if value[20] != "A" else "B") + value[21:]
    for text, principal in [(value, "User:alice"), (changed, None), (value[:-4], None), ("", None)]:
        equal(Browser(node.http_port).principal({"Cookie": f"other=\xe4; {name}={text}"}), principal, text)

    follower = Browser(node.http_port, headers={"Cookie": f"{name}={value}"})
    tail = follower.start("GET", f"/api/v1/search?follow=true&topic={topic}&q=hidden")
    equal(tail.readline(), b"event: ready\n")
    with security.log_in() as admin:
        equal(sasl.alter_user(admin, "alice", "changed"), 0)
    equal([browser.get(path).outcome for path in (TOPICS, "/api/v1/cluster")], [UNAUTHENTICATED] * 2)
    commands.run(cx, "produce", topic, stdin="hidden\n")
    try:
        rest = tail.read()
    except IncompleteRead as aborted:
        rest = aborted.partial
    assert b"hidden" not in rest, rest

    equal(browser.log_in("alice", "changed").outcome, 200)
    equal((browser.send("DELETE", SESSION).outcome, browser.cookies), (204, {}))


@breadth
@case(**OWN)
def a_session_expires_and_the_form_limits_guessing(cx):
    start_secured(cx, sasl={"session_max": "2s"})
    browser = Browser(cx.broker.http_port)
    equal(browser.log_in(ADMIN).outcome, 200)
    eventually(lambda: browser.get(TOPICS).outcome == UNAUTHENTICATED, "the session expires")
    assert browser.cookies
    eventually(lambda: browser.log_in(ADMIN, "wrong").outcome == (429, "TOO_MANY_FAILURES"), "the address is limited")
    equal(Browser(cx.broker.http_port, source="127.0.0.2").log_in(ADMIN).outcome, 200)


@case(**OWN)
def foreign_pages_cannot_use_the_api(cx):
    node = cx.use(cx.new_broker("broker"))
    node.tables["http"] = {"allowed_hosts": "Kafka.example.com, .example.org"}
    browser, own = Browser(node.start().http_port), f"http://127.0.0.1:{node.http_port}"
    foreign = [{"Sec-Fetch-Site": site, "Origin": own} for site in ("cross-site", "same-site")]
    foreign += [{"Origin": origin} for origin in ("http://foreign.example", "http://127.0.0.1:1", "null")]
    for headers in [*foreign, {"Sec-Fetch-Site": "none"}]:
        equal(browser.post(TOPICS, {"name": "foreign"}, headers).outcome, FOREIGN, headers)
        equal(browser.send("DELETE", SESSION, None, headers).outcome, FOREIGN, headers)
    for headers in foreign:
        equal([browser.get(path, headers).outcome for path in (TOPICS, "/console/")], [FOREIGN, 200], headers)
    # A browser's GET over plain HTTP to another host than localhost.
    plain = {"User-Agent": "Mozilla/5.0 (X11; Linux x86_64)", "Accept-Language": "en"}
    referrers = [{}, {"Referer": f"http://foreign.example/{own}/"}, {"Referer": f"{own}/console/"}]
    equal([browser.get(TOPICS, {**plain, **referrer}).outcome for referrer in referrers], [FOREIGN, FOREIGN, 200])
    equal([browser.get("/console/", plain).outcome, browser.get(TOPICS, {"User-Agent": "Mozilla/5.0 PowerShell/7.5"}).outcome], [200, 200])
    for kind in ("text/plain", "application/x-www-form-urlencoded", "text/plain; application/json"):
        equal(browser.post(TOPICS, {"name": "foreign"}, {"Content-Type": kind}).status, 415, kind)
    equal(browser.post("/subjects/s/versions", {"schema": '"int"'}, {"Content-Type": "text/plain", "Origin": own}).status, 415)
    for number, headers in enumerate([{}, {"Origin": own}, {"Sec-Fetch-Site": "same-origin", "Origin": "https://proxy.example"}]):
        equal(browser.post(TOPICS, {"name": f"own-{number}"}, headers).outcome, 201, headers)
    listed = browser.get(TOPICS, {"Sec-Fetch-Site": "none"})
    equal([topic["name"] for topic in listed.json["items"]], ["own-0", "own-1", "own-2"])
    preflight = browser.send("OPTIONS", TOPICS, None, {"Origin": "http://foreign.example", "Access-Control-Request-Method": "POST"})
    equal((preflight.status, preflight.headers["Allow"]), (405, "GET, HEAD, POST"))
    for reply in (listed, preflight, browser.get("/console/")):
        assert not [name for name in reply.headers if name.lower().startswith("access-control")], reply.headers
        assert all(f"{rule} 'none'" in reply.headers["Content-Security-Policy"] for rule in ("default-src", "frame-ancestors"))
        equal(reply.headers["X-Content-Type-Options"], "nosniff")
    equal(listed.headers["Cache-Control"], "no-store")

    for host in ("localhost:6092", "[::1]:6092", "10.0.0.1", "node1", "a.localhost", "a.data.svc", "a.internal.", "KAFKA.example.com:80", "a.example.org"):
        equal(browser.get(TOPICS, {"Host": host}).outcome, 200, host)
    for host in ("foreign.example", "localhost.foreign.example", "127.0.0.1.foreign.example", "a.kafka.example.com", "anexample.org", "example."):
        for headers in ({"Host": host}, {"Host": host, "Cookie": "a=b", **basic("any")}):
            equal([browser.get(path, headers).outcome for path in (TOPICS, SESSION, "/console/")], [UNKNOWN_HOST] * 3, headers)
    assert "http.allowed_hosts" in browser.get(TOPICS, {"Host": "foreign.example"}).json["fix"]
    equal([browser.get(path, {"Host": "foreign.example"}).outcome for path in ("/livez", "/metrics", "/api/v1/cluster")], [200] * 3)
    by_any_name = {"Host": "foreign.example", "Accept-Language": "en"}
    equal([browser.get(path, by_any_name).outcome for path in ("/livez", "/metrics", "/api/v1/cluster")], [200] * 3)
    policies = [browser.get("/console/", headers).headers["Cross-Origin-Opener-Policy"] for headers in ({"Sec-Fetch-Site": "cross-site"}, {})]
    equal(policies, ["same-origin", None])


@case(**OWN)
def switches_limit_the_api(cx):
    node, registry_port = cx.use(cx.new_broker("broker")), free_port()
    node._addresses = lambda: [f'schema_registry = "127.0.0.1:{registry_port}"']
    browser, registry, page = Browser(node.start().http_port), Browser(registry_port), {"Accept": "text/html"}
    wait_for_line(node, f"http://localhost:{node.http_port}/console/")
    equal([browser.get("/", page).headers["Location"], browser.get("/").outcome], ["/console/", (404, "NOT_FOUND")])
    equal([registry.get(path).status for path in ("/subjects", TOPICS, "/console/", "/metrics", "/livez")], [200, 404, 404, 404, 404])
    equal(browser.post(TOPICS, {"name": "kept"}).outcome, 201)

    reconfigure(node, read_only=True, console=False)
    browser = Browser(node.http_port)
    changes = [("POST", TOPICS, {"name": "new"}), ("DELETE", f"{TOPICS}/kept", None), ("POST", f"{TOPICS}/kept/records", {"records": [{}]})]
    equal([browser.send(*change).outcome for change in changes], [(403, "READ_ONLY")] * 3)
    equal([browser.get(SESSION).json["read_only"], browser.post("/api/v1/search", {"topics": ["kept"]}).outcome], [True, 200])
    equal([browser.get(path, page).status for path in ("/", "/console/")], [404, 404])

    reconfigure(node, api=False)
    paths = (SESSION, TOPICS, "/es/_search", "/subjects", "/console/", "/api/v1/cluster")
    equal([Browser(node.http_port).get(path).status for path in paths], [404] * 5 + [200])
    equal(Browser(registry_port).get("/subjects").status, 404)


@case(**OWN)
def the_limits_of_the_api_spare_the_probes(cx):
    node = cx.broker
    browser = Browser(node.http_port)
    equal([browser.get(path).outcome for path in ("/readyz", "/metrics", "/console/")], [200] * 3)
    assert "http-api" not in threads(node), "the thread starts with the first handler"
    first = browser.connection.sock
    equal([browser.get(TOPICS).outcome, browser.connection.sock], [200, first], "the connection stays open")
    assert "http-api" in threads(node)

    def announce(path, length):
        """Starts a request whose handler waits for its body."""
        waiting = socket.create_connection(("127.0.0.1", node.http_port), 60)
        head = f"Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nExpect: 100-continue"
        waiting.sendall(f"POST {path} HTTP/1.1\r\n{head}\r\n\r\n".encode())
        return waiting, int(waiting.recv(4096).split()[1])

    equal([announce(TOPICS, (8 << 20) + 1)[1], announce(SESSION, (16 << 10) + 1)[1]], [413, 413])
    equal(browser.post(TOPICS, b'{"name":"padded"}'.ljust(8 << 20), {"Content-Type": "application/json"}).outcome, 201)
    refused = browser.post(TOPICS, bytes(4 << 20), {"Content-Type": "text/plain"})
    equal((refused.status, refused.headers["Connection"]), (415, "close"), "the client reads the refusal of a body that it still sends")
    equal(browser.get(TOPICS).outcome, 200)
    busy = [announce(TOPICS, 2) for _ in range(256)]
    equal({status for _, status in busy}, {100}, "idle connections make room")
    equal(Browser(node.http_port).get(TOPICS).outcome, (503, "BUSY"))
    equal([http.get(node, path).status for path in ("/livez", "/readyz", "/metrics")], [200] * 3)
    busy.pop()[0].close()
    eventually(tolerant(lambda: Browser(node.http_port).get(TOPICS).outcome == 200), "a connection is free")


@breadth
@case({"max.connections.per.ip": "0", "max.connections.per.ip.overrides": "127.0.0.1:100"}, **OWN)
def an_address_that_may_not_connect_to_kafka_may_not_use_the_api(cx):
    allowed, other = (Browser(cx.broker.http_port, source=source) for source in ("127.0.0.1", "127.0.0.2"))
    equal([allowed.get(TOPICS).outcome, other.get(TOPICS).outcome, other.get("/metrics").outcome], [200, (429, "TOO_MANY_CONNECTIONS"), 200])
    reconfigure(cx.broker, authentication=True)
    other = Browser(cx.broker.http_port, source="127.0.0.2")
    equal([other.log_in("alice", "guess").outcome, other.get(TOPICS, basic("alice", "guess")).outcome], [(429, "TOO_MANY_CONNECTIONS")] * 2)
