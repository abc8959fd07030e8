"""Sources for links and backups that lack topic ids: Apache Kafka with ZooKeeper, and a node behind a proxy that hides them."""

import contextlib
import os
import socket
import struct
import subprocess
import threading
from pathlib import Path

from confluent_kafka import TIMESTAMP_CREATE_TIME, TIMESTAMP_NOT_AVAILABLE

from harness.broker import Broker, free_port
from harness.context import OwnProcess
from harness.links import Site

FETCH, METADATA, API_VERSIONS = 1, 3, 18
UNKNOWN_API = 20_000
# The highest versions of the APIs that carry topic ids.
WITHOUT_IDS = {FETCH: 11, METADATA: 9}
IDS_IN_METADATA = {FETCH: 12, METADATA: 11}


class OldSite(Site):
    """One broker, not started yet. Its ZooKeeper runs. The case needs `@needs("old-kafka")`."""

    def __init__(self, cx, version, settings):
        super().__init__(cx, "kafka", settings=settings, against="kafka")
        self.members = [self.use(self.own(OldKafka(self.directory, self.settings, version)))]
        self.own(OwnProcess(self.broker.start_zookeeper()))

    def records(self, topic, **settings):
        """A record of format 0 has no timestamp. Format 2 says that with the create time -1."""
        found, none = super().records(topic, **settings), (TIMESTAMP_CREATE_TIME, -1)
        return [record._replace(timestamp=none) if record.timestamp[0] == TIMESTAMP_NOT_AVAILABLE else record for record in found]


class OldKafka(Broker):
    kind = "kafka"

    def __init__(self, directory, settings, version):
        super().__init__(directory, settings)
        self.jars, self.zookeeper_port = Path(os.environ["E2E_OLD_KAFKA"]) / version, free_port()

    def start_zookeeper(self):
        properties = {"dataDir": "zookeeper", "clientPortAddress": self.host, "clientPort": self.zookeeper_port}
        self._write("zookeeper.properties", {**properties, "admin.enableServer": "false", "forceSync": "no"})
        command = self._java("org.apache.zookeeper.server.ZooKeeperServerMain", "zookeeper.properties")
        with open(self.directory / "zookeeper.log", "ab") as log:
            return subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL, cwd=self.directory)

    def prepare(self):
        properties = {
            "broker.id": self.node_id,
            "listeners": f"PLAINTEXT://{self.bootstrap}",
            "zookeeper.connect": f"{self.host}:{self.zookeeper_port}",
            "zookeeper.connection.timeout.ms": 120_000,
            "zookeeper.session.timeout.ms": 60_000,
            "log.dirs": self.data_dir,
            "log.cleaner.dedupe.buffer.size": 4 << 20,
            "offsets.topic.replication.factor": 1,
            "transaction.state.log.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
        }
        self._write("server.properties", {**properties, **self.settings})

    def _command(self):
        return self._java("kafka.Kafka", "server.properties")

    def _java(self, main_class, file):
        options = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx512m"]
        return ["java", *options, "-cp", f"{self.jars}/*", main_class, self.directory / file]

    def _write(self, file, properties):
        (self.directory / file).write_text("".join(f"{name}={value}\n" for name, value in properties.items()))


class OldVersions:
    """The advertised address of a single node. It shows Chronik's own clients only the versions up to `highest`."""

    def __init__(self, site, highest):
        self.node, self.highest = site.broker, highest
        # With APIs in this set, the node looks like a Kafka from before them.
        self.lacking = set()
        self._hold, self._holding = None, threading.Lock()
        self.listener = socket.create_server((self.node.host, free_port()))
        self.address = f"{self.node.host}:{self.listener.getsockname()[1]}"
        self.node.tables["node.advertise"] = {"kafka": self.address}
        site.own(self)
        threading.Thread(target=self._accept, daemon=True).start()

    def kill(self):
        self.listener.close()

    @contextlib.contextmanager
    def holding(self, part=b"", api=FETCH):
        """Holds back the requests of those clients that contain `part`. Yields an event that is set when one waits."""
        with self._holding:
            self._hold = part, threading.Event(), api
            yield self._hold[1]
            self._hold = None

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self.listener.accept()[0],), daemon=True).start()

    def _serve(self, client):
        with client, contextlib.suppress(OSError, struct.error), socket.create_connection((self.node.host, self.node.port)) as node:
            while True:
                request = read_frame(client)
                api, is_ours = struct.unpack_from(">h", request, 4)[0], request[14:].startswith(b"chronik")
                if is_ours and (hold := self._hold) and api == hold[2] and hold[0] in request:
                    hold[1].set()
                    with self._holding:
                        pass
                node.sendall(request)
                response = read_frame(node)
                client.sendall(self._lower(response) if is_ours and api == API_VERSIONS else response)

    def _lower(self, response):
        """An entry of ApiVersions v3 has 7 bytes. The length, the correlation id, the error code and the count precede the first."""
        for at in range(11, 11 + 7 * (response[10] - 1), 7):
            api, lowest, highest = struct.unpack_from(">hhh", response, at)
            shown = api + UNKNOWN_API if api in self.lacking else api
            lowest = 0 if self.lacking and api == FETCH else lowest
            struct.pack_into(">hhh", response, at, shown, lowest, self.highest.get(api, highest))
        return response


def read_frame(connection):
    length = connection.recv(4, socket.MSG_WAITALL)
    return bytearray(length + connection.recv(struct.unpack(">i", length)[0], socket.MSG_WAITALL))
