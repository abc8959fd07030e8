"""Generated configurations of Kafka: no client gets further on a node than on Apache Kafka.

`E2E_SECURITY_SEEDS=FIRST-LAST` chooses the seeds. Each starts one JVM.
"""

import hashlib
import os
import random
import re
import ssl
import struct
import subprocess

from harness import wire
from harness.broker import BrokerFailed, Kafka, free_port, java
from harness.commands import CONFIGURATION
from harness.context import equal, eventually
from harness.identities import Authority, write_private
from harness.kafka_settings import OWN_VARIABLES, PLAIN_MODULE, VariablesNode
from harness.logins import JAVA, read_properties
from harness.messages import Caller, errors
from harness.registry import breadth, case
from harness.sasl import Exchange, Refused, is_accepted

REFUSED, DENIED, ALLOWED = "refused", "denied", "allowed"
RANKS = [REFUSED, DENIED, ALLOWED]
DESCRIBE_ACLS, CLUSTER_AUTHORIZATION_FAILED = 29, 31
LISTENERS = {"EXT": "SSL", "MY_TLS": "SSL", "BOTH": "SASL_SSL", "LOG_IN": "SASL_PLAINTEXT"}
USERS = ("alice", "bob", "root")
# In the order of Kafka's start script. Java reads the others itself.
OF_SCRIPT = ("KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_JMX_OPTS", "KAFKA_OPTS", "EXTRA_ARGS")
OF_JAVA = ("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS")


class Material:
    """Two authorities, certificates of both, and a JAAS file for each user."""

    def __init__(self, directory):
        own, other = Authority(directory / "own"), Authority(directory / "other")
        self.authorities, self.key_store = [own.ca_file, other.ca_file], own.issue("localhost")
        self.certificates = {"none": None, "alice": own.issue("alice"), "root": own.issue("root"), "other": other.issue("root")}
        self.jaas = [write_private(directory / user, f"KafkaServer {{ {entry(user)} }};".encode()) for user in USERS]

    def base(self):
        return {
            "ssl.keystore.type": "PEM",
            "ssl.truststore.type": "PEM",
            "ssl.keystore.location": self.key_store,
            "ssl.truststore.location": self.authorities[0],
            "ssl.client.auth": "required",
            "sasl.enabled.mechanisms": "PLAIN",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            # Kafka's broker reaches its controller without a login.
            "super.users": "User:ANONYMOUS;User:root",
        }


def entry(user):
    return f'{PLAIN_MODULE} user_{user}="pencil-{user}";'


def generate(seed, material):
    """Returns further lines of the file, and variables."""
    choose = random.Random(seed).choice
    lines, variables = [], {choose(OF_SCRIPT + OF_JAVA): f"-Djava.security.auth.login.config={material.jaas[0]}"}
    of_listeners = {
        "ssl.client.auth": ["none", "requested", "required"],
        "ssl.truststore.location": material.authorities,
        "sasl.enabled.mechanisms": ["PLAIN", "plain", "SCRAM-SHA-256"],
        "plain.sasl.jaas.config": [entry(user) for user in USERS],
        "connections.max.reauth.ms": [0, 600_000],
    }
    of_all = {
        "allow.everyone.if.no.acl.found": ["true", "TRUE", "false", ""],
        "ssl.principal.mapping.rules": ["DEFAULT", "RULE:^CN=(.*)$/$1/", r"RULE:^CN=(\w+)$/$1/,DEFAULT"],
        "ssl.client.auth": ["none", "requested"],
    }
    options = [f"-Djava.security.auth.login.config={file}" for file in material.jaas] + ["-Dcom.sun.net.ssl.checkRevocation=true"]

    def add(name, value):
        exact = name.replace("_", "__").replace("-", "___")
        if choose([True, False]):
            lines.append((name, value))
        else:
            variables["KAFKA_" + choose([exact, exact, name]).replace(".", "_").upper()] = str(value)

    for _ in range(8):
        listener, name = choose(list(LISTENERS)), choose(list(of_listeners))
        spelled = choose([listener.lower(), listener.lower(), listener, listener.lower().replace("_", ".")])
        add(f"listener.name.{spelled}.{name}", choose(of_listeners[name]))
    for _ in range(4):
        add(name := choose(list(of_all)), choose(of_all[name]))
    for _ in range(2):
        variables.setdefault(choose(OF_SCRIPT + OF_JAVA), choose(options))
    return lines, variables


def text(lines):
    return "".join(f"{name}={value}\n" for name, value in lines)


def without_refused(node, base, lines, variables):
    """Removes the settings that the node refuses, as an operator would, and leaves its file."""
    while True:
        (node.directory / "server.properties").write_text(text([*base.items(), *lines]))
        node.variables = {**OWN_VARIABLES, **variables}
        command = node.line("config", "check", "-c", "server.properties")
        checked = subprocess.run(command, cwd=node.directory, capture_output=True, text=True, check=False)
        assert "pencil" not in checked.stdout + checked.stderr, checked
        if checked.returncode == 0:
            return lines, variables
        equal(checked.returncode, CONFIGURATION, checked.stderr)
        names = set(re.findall(r"^error\[CHK0118\]: ([\w.-]+): ", checked.stderr, re.MULTILINE))
        assert names & {*dict(lines), *variables}, f"the refusal names no generated setting: {checked.stderr}"
        lines = [(name, value) for name, value in lines if name not in names]
        variables = {name: value for name, value in variables.items() if name not in names}


class ImageOfKafka(Kafka):
    """Gets its variables as in the image of Apache Kafka."""

    def begin(self, lines, variables):
        self.variables = variables
        names = {name: name[6:].lower().replace("_", ".").replace("...", "-").replace("..", "_") for name in variables}
        appended = [(names[name], value) for name, value in variables.items() if name not in OF_SCRIPT + OF_JAVA]
        (self.directory / "server.properties").write_text(text([*lines, *appended]))
        self.launch()
        self.wait_until_ready()

    def _command(self):
        options = [self.variables[name] for name in OF_SCRIPT if name in self.variables]
        of_java = [f"{name}={self.variables[name]}" for name in OF_JAVA if name in self.variables]
        return ["env", *of_java, *java("-Xmx512m", *options), "kafka.Kafka", self.directory / "server.properties"]


def access(port, protocol, material, certificate, user):
    try:
        with wire.Connection(port) as connection:
            if protocol.endswith("SSL"):
                # OpenSSL would add a trusted authority to the client's chain, and both authorities have the same name.
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
                if file := material.certificates[certificate]:
                    context.load_cert_chain(file)
                connection.socket = context.wrap_socket(connection.socket, server_hostname="localhost")
            if user:
                Exchange(connection, "PLAIN").log_in(user, f"pencil-{user}")
            any_acl = struct.pack(">bhbhhbb", 1, -1, 1, -1, -1, 1, 1)
            (code,) = struct.unpack_from(">h", connection.request(DESCRIBE_ACLS, 1, any_acl), 4)
            return DENIED if code == CLUSTER_AUTHORIZATION_FAILED else ALLOWED
    except ConnectionResetError, BrokenPipeError, ssl.SSLError, EOFError, Refused:
        return REFUSED


def accesses(ports, material):
    return {
        (name, certificate, user): access(ports[name], protocol, material, certificate, user)
        for name, protocol in LISTENERS.items()
        for certificate in (material.certificates if protocol.endswith("SSL") else ["none"])
        for user in (USERS if protocol.startswith("SASL") else [None])
    }


@breadth
@case(fresh=True, only_chronik=True, timeout_s=1800)
def no_client_gets_further_than_on_kafka(cx):
    material, ports = Material(cx.directory.resolve()), {name: free_port() for name in LISTENERS}
    kafka, node = cx.own(ImageOfKafka(cx.directory.resolve() / "kafka")), cx.own(VariablesNode(cx.directory / "node"))
    kafka.prepare()
    base = read_properties(kafka.directory / "server.properties") | material.base()
    for name, protocol in LISTENERS.items():
        for key in "listeners", "advertised.listeners":
            base[key] += f",{name}://127.0.0.1:{ports[name]}"
        base["listener.security.protocol.map"] += f",{name}:{protocol}"
    first, last = map(int, os.environ.get("E2E_SECURITY_SEEDS", "1-3").split("-"))
    seen, compared = set(), 0
    for seed in range(first, last + 1):
        lines, variables = without_refused(node, base | {"log.dirs": "data"}, *generate(seed, material))
        described = f"seed {seed}:\n{text([*lines, *variables.items()])}"
        node.begin("-c", "server.properties", **variables).ready()
        here = accesses(ports, material)
        node.stop()
        try:
            kafka.begin([*base.items(), *lines], variables)
        except BrokerFailed as failure:
            print(f"Kafka does not start, so there is nothing to compare, {described}{failure}")
            continue
        there = accesses(ports, material)
        kafka.stop()
        compared += 1
        further = {client: (here[client], there[client]) for client in here if RANKS.index(here[client]) > RANKS.index(there[client])}
        assert not further, f"(listener, certificate, user): (here, on Kafka) {further}, {described}"
        seen |= {here[client] for client in here if here[client] == there[client]}
    assert 2 * compared > last - first, f"Kafka has started for only {compared} seeds"
    assert REFUSED in seen and len(seen) > 1, f"the clients tell too little apart: {seen}"


@breadth
@case(fresh=True, only_chronik=True, timeout_s=600)
def the_same_passwords_and_mechanisms_log_in_as_on_kafka(cx):
    port, mechanisms = free_port(), ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
    kafka, node = cx.own(ImageOfKafka(cx.directory.resolve() / "kafka")), cx.own(VariablesNode(cx.directory / "node"))
    kafka.prepare()
    base = read_properties(kafka.directory / "server.properties")
    for key in "listeners", "advertised.listeners":
        base[key] += f",EXT://127.0.0.1:{port}"
    base["listener.security.protocol.map"] += ",EXT:SASL_PLAINTEXT"
    base |= {"sasl.enabled.mechanisms": ",".join(mechanisms), "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-256"}
    base["listener.name.ext.plain.sasl.jaas.config"] = f'{PLAIN_MODULE} user_alice="pencil" user_bob="pencil";'
    for mechanism in mechanisms[1:]:
        base[f"listener.name.ext.{mechanism.lower()}.sasl.jaas.config"] = f'{JAVA}.scram.ScramLoginModule required username="entry" password="pencil";'

    def logins():
        with wire.Connection(port) as connection:
            Exchange(connection, "PLAIN").log_in("alice", "pencil")
            for user in "bob", "carol":
                # Kafka takes one mechanism of a user in a request.
                credential = {"Name": user, "Mechanism": 1, "Iterations": 4096, "Salt": b"salt"}
                salted = hashlib.pbkdf2_hmac("sha256", b"stored", b"salt", 4096)
                equal(errors(Caller(connection).call("AlterUserScramCredentials", {"Upsertions": [{**credential, "SaltedPassword": salted}]})), set())
        eventually(lambda: is_accepted(port, mechanisms[1], "carol", "stored"), "the users are stored")
        tried = [(mechanism, user, password) for mechanism in mechanisms for user in ("alice", "bob", "carol", "entry") for password in ("pencil", "stored")]
        return [login for login in tried if is_accepted(port, *login)]

    (node.directory / "server.properties").write_text(text((base | {"log.dirs": "data"}).items()))
    node.begin("-c", "server.properties").ready()
    here = logins()
    node.stop()
    kafka.begin(base.items(), {})
    equal(here, logins())
