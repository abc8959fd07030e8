"""Brokers with an authorizer, and with listeners for TLS and SASL beside the plain one. Both kinds are set up alike."""

import os
import subprocess

from confluent_kafka.admin import AdminClient, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion
from harness.broker import Chronik, Kafka, free_port
from harness.cluster import ChronikNode, Cluster, KafkaNode
from harness.context import eventually

# kafka-python's tests log in as this user.
USER, PASSWORD = "alice", "alice-secret"
MECHANISMS = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"
SESSION_MAX_MS = 5000


class Secured:
    """`ports` has a listener for each of `protocols`. A resource without ACLs is open to all clients."""

    def __init__(self, *arguments, protocols=()):
        super().__init__(*arguments)
        self.ports = {protocol: free_port() for protocol in protocols}
        self.certificates = self.directory.parent / "certs"
        self.ca_file = self.certificates / "ca.crt"
        if self.ports and not self.certificates.exists():
            subprocess.run([os.environ["E2E_SERVER"], "certs", "create", "--dir", self.certificates], check=True, capture_output=True)

    def start(self):
        super().start()
        if self.ports:
            self.add_user()
        return self

    def add_user(self):
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        for mechanism in (ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512):
            credential = UserScramCredentialUpsertion(USER, ScramCredentialInfo(mechanism, 4096), PASSWORD.encode())
            admin.alter_user_scram_credentials([credential])[USER].result(30)
        eventually(
            lambda: sum(len(user.scram_credential_infos) for user in admin.describe_user_scram_credentials().result(30).values()) == 2,
            "the broker has both credentials",
        )


class SecuredChronik(Secured, Chronik):
    def prepare(self):
        self.tables["acl"] = {"enabled": True, "allow_everyone_if_no_acl_found": True}
        if self.ports:
            self.tables["tls"] = {"cert_file": self.certificates / "node.crt", "key_file": self.certificates / "node.key"}
            self.tables["sasl"] = {"mechanisms": MECHANISMS, "allow_plain_without_tls": True, "session_max": f"{SESSION_MAX_MS}ms"}
        self.listeners = [{"name": name, "address": f"127.0.0.1:{port}", "protocol": name} for name, port in self.ports.items()]
        super().prepare()


class SecuredKafka(Secured, Kafka):
    def prepare(self):
        super().prepare()
        listeners = {"PLAINTEXT": self.port, **self.ports}
        addresses = ",".join(f"{protocol}://127.0.0.1:{port}" for protocol, port in listeners.items())
        properties = {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found": "true",
            "listeners": f"{addresses},CONTROLLER://127.0.0.1:{self.controller_port}",
            "advertised.listeners": addresses,
            "listener.security.protocol.map": "".join(f"{protocol}:{protocol}," for protocol in listeners) + "CONTROLLER:PLAINTEXT",
            **(self._authentication() if self.ports else {}),
        }
        # In a properties file, the last value of a name counts.
        with open(self.directory / "server.properties", "a") as file:
            file.writelines(f"{name}={value}\n" for name, value in properties.items())

    def _authentication(self):
        keystore = self.directory / "keystore.pem"
        keystore.write_text("".join((self.certificates / name).read_text() for name in ("node.key", "node.crt")))
        properties = {
            # The broker asks its own controller under this name, also while a test has ACLs on the cluster.
            "super.users": "User:ANONYMOUS",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": keystore,
            "sasl.enabled.mechanisms": MECHANISMS,
            "connections.max.reauth.ms": SESSION_MAX_MS,
        }
        for protocol in self.ports:
            for mechanism in MECHANISMS.split(","):
                module = f'plain.PlainLoginModule required user_{USER}="{PASSWORD}"' if mechanism == "PLAIN" else "scram.ScramLoginModule required"
                properties[f"listener.name.{protocol}.{mechanism}.sasl.jaas.config".lower()] = f"org.apache.kafka.common.security.{module};"
        return properties


class SecuredChronikNode(SecuredChronik, ChronikNode):
    pass


class SecuredKafkaNode(SecuredKafka, KafkaNode):
    pass


SECURED_NODES = {"chronik": SecuredChronikNode, "kafka": SecuredKafkaNode}


class SecuredCluster(Cluster):
    """`ports` and `ca_file` are those of the first node."""

    node_types = SECURED_NODES

    def start(self):
        super().start()
        self[1].add_user()
        self.ports, self.ca_file = self[1].ports, self[1].ca_file
        return self


SECURED = {"chronik": SecuredChronik, "kafka": SecuredKafka}
