"""Secures nodes as an operator does: with the files of `chronik-server certs`, and by rolling restarts."""

from harness import commands, http
from harness.broker import free_port
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.identities import write_private
from harness.security import ADMIN, password_of


class Operator:
    """Has an authority with a certificate for each of `names`, and the administrator's login."""

    def __init__(self, cx, *names):
        self.cx, self.certs = cx, cx.directory / "certs"
        self.run("certs", "create", "--dir", self.certs, *(f"--node={name}" for name in names))
        self.secret_file = self.certs / "cluster.secret"
        self.password_file = write_private(cx.directory / "admin.password", password_of(ADMIN).encode())
        lines = "".join(f"{name}={value}\n" for name, value in self.login(ADMIN).items())
        self.properties = write_private(cx.directory / "admin.properties", lines.encode())

    def run(self, *arguments, **options):
        return commands.run(self.cx, *arguments, bootstrap=False, **options)

    def administer(self, bootstrap, *arguments, **options):
        return self.run(*arguments, "-b", bootstrap, "--client-config", self.properties, **options)

    def login(self, user):
        """Returns settings for librdkafka and for our commands."""
        tls = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(self.certs / "ca.crt")}
        return {**tls, "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": user, "sasl.password": password_of(user)}

    def secure(self, node, **security):
        name = f"node{node.node_id}"
        files = {"cert_file": f"{name}.crt", "key_file": f"{name}.key", "ca_file": "ca.crt", "crl_file": "ca.crl"}
        node.tables["tls"] = {key: self.certs / file for key, file in files.items()}
        node.tables["security"] = {"cluster_secret_file": self.secret_file, **security}

    def add_listener(self, node, **acl):
        node.listeners = [{"name": "secure", "address": f"127.0.0.1:{free_port()}", "protocol": "SASL_SSL"}]
        node.tables["sasl"] = {"admin_user": ADMIN, "admin_password_file": self.password_file}
        node.tables["acl"] = {"enabled": True, **acl}


def secure_bootstrap(nodes):
    return ",".join(node.listeners[0]["address"] for node in nodes)


def restart(*nodes):
    """Starts nodes with their present settings, and waits for them without using a client port."""
    for node in nodes:
        if node.running():
            equal(node.stop(), 0, "the exit code")
        node.prepare()
        node.launch()
    for node in nodes:
        wait_until_ready(node)


def wait_until_ready(node):
    def is_ready():
        assert node.running(), node.log_tail()
        return http.get(node, "/readyz").status == 200

    eventually(tolerant(is_ready), lambda: f"the node is ready:\n{node.log_tail()}", timeout_s=60)


def wait_for_line(node, text, count=1):
    eventually(lambda: node.log_path.read_text().count(text) >= count, lambda: f"{text!r} in\n{node.log_tail()}")
