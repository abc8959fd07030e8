"""Nodes with a listener for each secure protocol. Their `kafka` port stays plain, for the rest of the harness."""

import ssl

from harness import sasl, wire
from harness.broker import free_port
from harness.context import equal, eventually
from harness.identities import AUDIENCE, ISSUER, Authority, TokenIssuer, write_private

PROTOCOLS = ("SSL", "SASL_PLAINTEXT", "SASL_SSL")
ADMIN = "admin"


def password_of(user):
    return f"secret-of-{user}"


class Security:
    """The files of a case. A certificate with CN=NAME is User:NAME. The SSL listener requires one."""

    def __init__(self, cx):
        self.directory, self.nodes = cx.directory / "security", []
        self.authority, self.issuer = Authority(self.directory), TokenIssuer()
        self.node_file, self.jwks_file = self.authority.issue("node"), self.directory / "jwks.json"
        self.jwks_file.write_text(self.issuer.jwks())
        self.password_file = write_private(self.directory / "admin.password", password_of(ADMIN).encode())

    def attach(self, *nodes, **tables):
        """Configures nodes before their start. `tables` add to their files or override keys."""
        files = {"cert_file": self.node_file, "ca_file": self.authority.ca_file, "crl_file": self.authority.crl_file}
        defaults = {
            "tls": {**files, "principal_mapping_rules": "RULE:^CN=([^,]+)$/$1/"},
            "sasl": {"admin_user": ADMIN, "admin_password_file": self.password_file},
            "acl": {"enabled": False},
            "oauth": {"jwks": self.jwks_file, "issuer": ISSUER, "audience": AUDIENCE},
        }
        for node in nodes:
            for name, values in [*defaults.items(), *tables.items()]:
                node.tables[name] = {**node.tables.get(name, {}), **values}
            node.ports = {"PLAINTEXT": node.port, **{protocol: free_port() for protocol in PROTOCOLS}}
            node.listeners = [{"name": name, "address": f"127.0.0.1:{node.ports[name]}", "protocol": name} for name in PROTOCOLS]
            node.listeners[0]["client_certificates"] = "required"
        self.nodes += nodes
        return self

    def bootstrap(self, protocol):
        return ",".join(f"127.0.0.1:{node.ports[protocol]}" for node in self.nodes)

    def tls_context(self, certificate=None):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.authority.ca_file)
        if certificate:
            context.load_cert_chain(certificate)
        return context

    def connect(self, protocol="SASL_SSL", node=None, certificate=None, context=None):
        """Returns a connection after its TLS handshake, if the protocol has one."""
        connection = wire.Connection((node or self.nodes[0]).ports[protocol])
        if protocol.endswith("SSL"):
            context = context or self.tls_context(certificate)
            connection.socket = context.wrap_socket(connection.socket, server_hostname="localhost")
        return connection

    def secret(self, user, mechanism):
        return self.issuer.token(user) if mechanism == "OAUTHBEARER" else password_of(user)

    def log_in(self, user=ADMIN, mechanism="SCRAM-SHA-256", node=None, secret=None):
        """Returns a connection of this user. The mechanism "SSL" is a client certificate."""
        if mechanism == "SSL":
            return self.connect("SSL", node, self.authority.issue(user))
        connection = self.connect("SASL_SSL", node)
        sasl.Exchange(connection, mechanism).log_in(user, secret or self.secret(user, mechanism))
        return connection

    def accepts(self, *arguments, **named):
        """Tells whether `log_in` succeeds."""
        try:
            self.log_in(*arguments, **named).close()
        except sasl.Refused:
            return False
        return True

    def add_user(self, user):
        """Creates a user with `password_of(user)`, and waits until every running node knows it."""
        with self.log_in() as connection:
            equal(sasl.alter_user(connection, user, password_of(user)), 0)
        running = [node for node in self.nodes if node.running()]
        eventually(lambda: all(self.accepts(user, node=node) for node in running), f"{user} can log in")

    def librdkafka(self, user=ADMIN, mechanism="SCRAM-SHA-256"):
        """Returns settings for `cx.producer`, `cx.consumer` and AdminClient, for a mechanism with a password."""
        return {
            "bootstrap.servers": self.bootstrap("SASL_SSL"),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.authority.ca_file),
            "sasl.mechanism": mechanism,
            "sasl.username": user,
            "sasl.password": password_of(user),
        }


def start_secured(cx, **tables):
    """Starts the broker or the cluster of a case, and returns its `Security`."""
    started = cx.new_cluster() if cx.nodes > 1 else cx.use(cx.new_broker("broker"))
    security = Security(cx).attach(*(started.nodes if cx.nodes > 1 else [started]), **tables)
    started.start()
    return security


def is_served(connection):
    """Tells whether the node answers a Metadata request, or ends the connection."""
    try:
        return bool(connection.request(wire.METADATA, 1, bytes(4)))
    except ConnectionError, ssl.SSLError, EOFError:
        return False
