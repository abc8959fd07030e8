"""`docker compose up` on the engine of the tests, for the services that have Chronik's image."""

import graphlib
import re
import shlex

from confluent_kafka.admin import AdminClient

from harness.containers import documents
from harness.context import equal, eventually
from harness.engine import Engine


class Compose:
    """A Compose file. Its volumes and relative paths are in the directory of the case; `shell` has the caller's variables."""

    def __init__(self, cx, text, shell=None):
        self.shell = shell or {}
        (content,) = documents(re.sub(r"\$\$|\$\{(\w+)(?::?-([^}]*))?\}|\$(\w+)", self._substitute, text))
        self.services = {name: service for name, service in content["services"].items() if service.get("image") == "chronik"}
        aliases = {service[key]: name for name, service in self.services.items() for key in ("hostname", "container_name") if key in service}
        self.engine = cx.use(cx.use_cluster(Engine(cx.directory, list(self.services), aliases)))

    def up(self):
        """Starts the services in the order of their dependencies, and waits for the health checks."""
        needs = {name: self._conditions(service) for name, service in self.services.items()}
        for name in graphlib.TopologicalSorter(needs).static_order():
            for other, condition in needs[name].items():
                if condition == "service_healthy":
                    self._wait_until_healthy(other)
                elif condition == "service_completed_successfully":
                    self.completed(other)
            self.start(name)
        for name, service in self.services.items():
            if "healthcheck" in service:
                self._wait_until_healthy(name)
        return self

    def start(self, name):
        """Runs a new container of the service."""
        service = self.services[name]
        mounts = [volume.split(":") for volume in service.get("volumes", [])]
        self.engine.run(
            name,
            self._environment(service.get("environment", {})),
            words(service.get("command")),
            words(service.get("entrypoint")),
            {target: self.engine.directory / source.lstrip("/") for source, target, *_ in mounts},
            dict(map(int, port.split(":")[-2:]) for port in service.get("ports", [])),
        )

    def completed(self, name):
        """Waits for the success of a set-up step. Returns its output."""
        equal(self.engine.wait(name), 0, self.engine.log(name))
        return self.engine.log(name)

    def _wait_until_healthy(self, name):
        test = self.services[name]["healthcheck"]["test"]
        kind, *command = ["CMD-SHELL", test] if isinstance(test, str) else test
        command = command if kind == "CMD" else ["/bin/sh", "-c", *command]
        eventually(lambda: self.engine.execute(name, *command).returncode == 0, f"{name} is healthy", timeout_s=60)

    def _conditions(self, service):
        given = service.get("depends_on", [])
        return {name: isinstance(given, dict) and given[name]["condition"] for name in given if name in self.services}

    def _environment(self, given):
        if isinstance(given, list):
            given = dict(item.split("=", 1) if "=" in item else (item, self.shell.get(item)) for item in given)
        return {name: str(value).lower() if isinstance(value, bool) else str(value) for name, value in given.items() if value is not None}

    def _substitute(self, match):
        return "$" if match[0] == "$$" else self.shell.get(match[1] or match[3]) or match[2] or ""


def words(command):
    return shlex.split(command) if isinstance(command, str) else command


def serves_the_host(cx, engine, *ports):
    """Checks that the brokers advertise exactly these published ports, as Docker Desktop needs it, and sends a record through a group.
    Returns the topic."""
    addresses = {f"localhost:{port}" for port in ports}
    engine.bootstrap = ",".join(addresses)
    admin = AdminClient({"bootstrap.servers": engine.bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 200})

    def advertised():
        return {f"{broker.host}:{broker.port}" for broker in admin.list_topics(timeout=60).brokers.values()}

    eventually(lambda: advertised() == addresses, lambda: f"{advertised()} are {addresses}")
    return one_record(cx)


def one_record(cx):
    """Produces a record to a new topic that is on all nodes, and consumes it. The topic."""
    topic = cx.topic(partitions=3)
    failed = []
    producer = cx.producer(acks="all")
    producer.produce(topic, "a record", on_delivery=lambda error, _: error and failed.append(error))
    equal((producer.flush(60), failed), (0, []), "records that were not acknowledged")
    consumer = cx.consumer()
    consumer.subscribe([topic])
    read = eventually(lambda: consumer.poll(1), "a record is read", timeout_s=60)
    equal((read.error(), read.value()), (None, b"a record"))
    consumer.close()
    return topic
