"""Nodes that run with Kafka's server.properties and with the variables of its images."""

import os
import subprocess

from confluent_kafka.admin import AdminClient
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12
from harness.broker import Broker, free_port
from harness.commands import DENIED, run
from harness.context import equal, eventually
from harness.identities import Authority, write_private
from harness.logins import write_properties
from harness.registry import case

OWN = {"fresh": True, "only_chronik": True}
OWN_VARIABLES = {"CHRONIK_HTTP__ENABLED": "false", "CHRONIK_LOG_FORMAT": "json"}
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"


class Node(Broker):
    """A node that has only the given variables and arguments."""

    def begin(self, *arguments, **variables):
        self.arguments, self.variables = arguments, {**OWN_VARIABLES, **variables}
        self.log_path.write_text("")
        self.launch()
        return self

    def line(self, *arguments):
        variables = (f"{name}={value}" for name, value in self.variables.items())
        return ["env", *variables, os.environ["E2E_SERVER"], *map(str, arguments)]

    def _command(self):
        return self.line("start", *self.arguments)

    def ready(self):
        eventually(lambda: '"ready"' in self.log_tail(200) or not self.running(), self.log_tail)
        assert self.running(), self.log_tail()

    def execute(self, *arguments):
        """Runs a command with the node's variables, as `docker exec` does."""
        done = subprocess.run(self.line(*arguments), cwd=self.directory, capture_output=True, text=True, check=False)
        equal(done.returncode, 0, done.stderr)
        return done


def metadata(port):
    return AdminClient({"bootstrap.servers": f"127.0.0.1:{port}", "log_level": 0}).list_topics(timeout=30)


def login(cx, port, user, password, code=0, mechanism="PLAIN", more=None):
    properties = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": user}
    file = write_properties(cx.directory / "client.properties", {**properties, "sasl.password": password, **(more or {})})
    return run(cx, "topic", "list", "--client-config", file, bootstrap=f"127.0.0.1:{port}", code=code)


def three_brokers(cx, quorum):
    nodes = [cx.own(Node(cx.directory / f"node-{index}")) for index in range(3)]
    outside, controller = ([free_port() for _ in nodes] for _ in range(2))
    for index, node in enumerate(nodes):
        node.begin(
            CHRONIK_NODE__ADDRESSES__WAL=f"127.0.0.1:{free_port()}",
            KAFKA_CFG_NODE_ID=index,
            KAFKA_CFG_PROCESS_ROLES="controller,broker",
            KAFKA_CFG_LISTENERS=f"PLAINTEXT://:{outside[index]},CONTROLLER://:{controller[index]},IN://:{node.port}",
            KAFKA_CFG_ADVERTISED_LISTENERS=f"PLAINTEXT://localhost:{outside[index]},IN://{node.bootstrap}",
            KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP="IN:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            KAFKA_CFG_INTER_BROKER_LISTENER_NAME="IN",
            **quorum([f"127.0.0.1:{port}" for port in controller]),
        )
    for node in nodes:
        node.ready()

    def brokers(port):
        return [(broker.id, broker.host, broker.port) for _, broker in sorted(metadata(port).brokers.items())]

    for host, ports in ("localhost", outside), ("127.0.0.1", [node.port for node in nodes]):
        wanted = [(index, host, port) for index, port in enumerate(ports)]
        eventually(lambda wanted=wanted: brokers(wanted[0][2]) == wanted, f"the brokers {wanted}")
    nodes[0].execute("topic", "create", "orders", "--replication-factor", 3)


@case(**OWN)
def voters_form_a_cluster_with_two_listeners(cx):
    def voters(addresses):
        return {"KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": ",".join(f"{index}@{at}" for index, at in enumerate(addresses))}

    three_brokers(cx, voters)


@case(**OWN)
def bootstrap_servers_form_a_cluster(cx):
    three_brokers(cx, lambda addresses: {"KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": ",".join(addresses)})


@case(**OWN)
def the_variables_of_the_images_give_users_and_a_cluster_id(cx):
    node, secured = cx.own(Node(cx.directory / "node")), free_port()
    jaas = f'\ufeff// Users\r\nKafkaServer {{\r\n {PLAIN}\r\n user_alice="a;}}1";\r\n}};\r\n'
    jaas += f'Client {{ {PLAIN} user_eve="e"; }};'
    node.begin(
        CLUSTER_ID="MkU3OEVBNTcwNTJENDM2Qk",
        KAFKA_ADVERTISED_LISTENERS=f"PLAINTEXT://{node.bootstrap},SASL_PLAINTEXT://127.0.0.1:{secured}",
        KAFKA_OPTS=f"-Da=b -Djava.security.auth.login.config={write_private(cx.directory / 'jaas', jaas.encode())}",
        KAFKA_CLIENT_USERS="bob,carol",
        KAFKA_CLIENT_PASSWORDS="b,c",
    ).ready()
    equal(metadata(node.port).cluster_id, "MkU3OEVBNTcwNTJENDM2Qk")
    login(cx, secured, "alice", "a;}1")
    login(cx, secured, "carol", "c", mechanism="SCRAM-SHA-512")
    login(cx, secured, "bob", "c", code=DENIED)
    login(cx, secured, "eve", "e", code=DENIED)


@case(**OWN)
def users_and_key_stores_apply_before_and_after_an_import(cx):
    node, mutual, authority = cx.own(Node(cx.directory / "node")), free_port(), Authority(cx.directory / "ca")
    pem = authority.issue("localhost").read_bytes()
    key, certificate = serialization.load_pem_private_key(pem, None), x509.load_pem_x509_certificate(pem)
    store = pkcs12.serialize_key_and_certificates(b"a", key, certificate, [], serialization.BestAvailableEncryption(b"pencil"))
    (node.directory / "server.properties").write_text(f"""
        listeners=LOG_IN://{node.bootstrap},SSL://127.0.0.1:{mutual}
        listener.security.protocol.map=LOG_IN:SASL_SSL,SSL:SSL
        sasl.enabled.mechanisms=PLAIN
        listener.name.log_in.plain.sasl.jaas.config={PLAIN} \\
            user_root="pencil-r" user_alice="pencil-a";
        ssl.keystore.location={write_private(cx.directory / "node.p12", store)}
        ssl.keystore.password=pencil
        ssl.truststore.certificates={" ".join(authority.ca_file.read_text().splitlines())}
        ssl.client.auth=required
        authorizer.class.name=kafka.security.authorizer.AclAuthorizer
        super.users=User:root
    """)
    trust = {"security.protocol": "SASL_SSL", "ssl.truststore.location": authority.ca_file}

    def is_admitted(more):
        file = write_properties(cx.directory / "tls.properties", {**trust, "security.protocol": "SSL", **more})
        return run(cx, "topic", "list", "--client-config", file, bootstrap=f"127.0.0.1:{mutual}", code=None).code == 0

    def check(file, topic):
        node.begin("-c", file, CHRONIK_CONFIG=file).ready()
        node.execute("topic", "create", topic)
        assert topic in login(cx, node.port, "root", "pencil-r", more=trust).out
        assert topic not in login(cx, node.port, "alice", "pencil-a", code=None, more=trust).out
        login(cx, node.port, "alice", "pencil-r", code=DENIED, more=trust)
        equal([is_admitted({"ssl.keystore.location": authority.issue(topic)}), is_admitted({})], [True, False])
        assert "pencil" not in node.log_tail(500) + node.execute("config", "show").stdout
        node.stop()

    check("server.properties", "before")
    imported = node.execute("config", "import", "server.properties", "--secrets-dir", "secrets")
    assert "pencil" not in imported.stdout + imported.stderr
    equal({file.stat().st_mode & 0o777 for file in (node.directory / "secrets").iterdir()}, {0o600})
    (node.directory / "chronik.toml").write_text(imported.stdout)
    check("chronik.toml", "after")
