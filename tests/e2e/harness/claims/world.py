"""The processes, disks and store of one run, and the ways in which steps and checks reach them."""

import json
import subprocess
import time
import zlib
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace
from http.client import HTTPException

from harness import commands, frozen, http
from harness.broker import PATIENCE, free_port
from harness.claims import clients, stores
from harness.claims.machines import Machine, Member
from harness.claims.model import Model
from harness.claims.verdicts import FalseClaim, within
from harness.identities import write_private

SETTINGS = {
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "log.retention.check.interval.ms": "500",
}
# The hold is long, so that a busy machine gets exact points too.
JOURNAL = {"continuous": True, "restore_if_empty": True, "interval": "200ms", "hold": "5s", "base_interval": "3s"}
KEYS = 12
# A node reuses its answers for a quarter of a second.
REUSE_S = 0.3


@dataclass
class Trouble:
    # "store", "node" or "crowd". One of each kind can last at a time.
    kind: str
    text: str
    end: Callable
    # The steps that it outlasts.
    steps: int
    node: Machine | None = None


class Status:
    """One answer of `cluster status`. It is empty if the command had none."""

    def __init__(self, asked_at, document):
        self.asked_at, self.verdict = asked_at, document.get("verdict", "no answer")
        self.backup = document.get("backup") or {}
        # A note does not change the verdict, and so takes back no claim.
        self.problems = [problem for problem in document.get("problems", ()) if problem["severity"] != "NOTE"]

    @property
    def covered_until(self):
        """Returns the time before which the backup claims to have everything, or 0."""
        return 0 if self.backup.get("lag_ms") is None else self.asked_at - REUSE_S - self.backup["lag_ms"] / 1000

    def about(self, *words):
        """Returns the problems whose code has one of these words."""
        return [problem for problem in self.problems if any(word in problem["code"] for word in words)]

    def damage_notes(self, quantifier=all):
        """Returns the gaps whose parts only name found damage. They excuse no record that a later point lacks."""
        return [gap for gap in self.about("GAP") if quantifier("may not restore, because" in part for part in gap["title"].split("; "))]

    def __str__(self):
        return "; ".join([self.verdict, *(f"{problem['code']}: {problem['title']}" for problem in self.problems)])


class World:
    def __init__(self, setup, directory):
        self.setup, self.directory, self.model = setup, directory, Model()
        self.store = stores.Bucket(self) if setup.store == "bucket" else stores.Directory(self)
        self.nodes, self.machines, self.troubles, self.applications = [], [], {}, []
        self.source, self.is_mixed = None, False
        # How often a claim of each kind was made and held against a fact. A product that claims nothing would pass every check.
        self.compared = Counter()
        self.began, self.history = time.monotonic(), []

    def note(self, text):
        self.history.append(f"{time.monotonic() - self.began:6.1f} s  {text}")

    def close(self):
        self.stop_applications()
        for machine in self.machines:
            machine.discard()
        self.store.close()

    def stop_applications(self):
        while self.applications:
            self.applications.pop().is_over.set()

    # Nodes

    def new_machine(self, stem):
        """Returns a single node without features, not started."""
        self.machines.append(Machine(self.directory / self.model.new_name(stem), SETTINGS))
        return self.machines[-1]

    def replace_nodes(self):
        """Sets the cluster up on empty machines, and does not start it."""
        for node in self.nodes:
            node.discard()
        if self.setup.nodes == 1:
            self.nodes = [self.new_machine("node")]
        else:
            settings = SETTINGS | {"default.replication.factor": "3"}
            self.nodes = [Member(self.directory / self.model.new_name("node"), settings, number) for number in (1, 2, 3)]
            self.machines += self.nodes
        for node in self.nodes:
            node.nodes = self.nodes
            self.configure(node)
            if self.setup.disks:
                node.give_disks(self.setup.disks, can_fail=node is self.nodes[0] and frozen.available())

    def configure(self, node):
        self.store.attach(node)
        node.tables["metrics"] = {"detail": self.setup.metrics_detail}
        node.tables["backup"] = dict(JOURNAL) if self.setup.journal else {}
        node.tables["tables"] = {"url": f"{self.store.url}/tables"} if self.setup.tables else {}
        node.tables["limits"] = {"memory": f"{self.setup.memory_mib}MiB"} if self.setup.memory_mib else {}
        self.admit_guests(node)
        if self.source:
            node.tables["cluster.datacenters"] = {"local": "here", "remotes": ["there"], "replication_mode": "async"}
            node.tables["cluster.datacenters.links.there"] = {"bootstrap": [self.source.bootstrap], "sync_interval": "1s"}

    def login(self):
        """Returns the administrator's name and password, if the setup has logins."""
        return ("admin", "secret-of-admin") if self.setup.acls else None

    def admit_guests(self, node):
        """Adds a listener with logins and ACLs, if the setup has them. The other clients stay anonymous, and may do everything."""
        if login := self.login():
            password_file = write_private(node.directory / "admin.password", login[1].encode())
            node.tables["sasl"] = {"admin_user": login[0], "admin_password_file": password_file}
            node.tables["acl"] = {"enabled": True, "super_users": ["User:ANONYMOUS"]}
            node.tables["http"] = {**node.tables.get("http", {}), "anonymous": True}
            node.listeners = [{"name": "GUESTS", "address": f"127.0.0.1:{free_port()}", "protocol": "SASL_PLAINTEXT"}]

    def try_start(self, nodes, seconds):
        """Returns whether the nodes become ready."""
        for node in nodes:
            node.launch()
        within(seconds, lambda: not all(node.running() for node in nodes) or all(node.is_ready() for node in nodes))
        return all(node.running() and node.is_ready() for node in nodes)

    def start(self, nodes):
        if not self.try_start(nodes, 90) and not within(10, lambda: all(node.is_ready() for node in nodes)):
            logs = "\n".join(node.log_tail(6) for node in nodes if not node.is_ready())
            raise FalseClaim("a node does not start", "a node with working disks starts", f"it is not ready:\n{logs}")

    def sound_nodes(self):
        """Returns the nodes without a trouble, or else all."""
        troubled = [trouble.node for trouble in self.troubles.values()]
        return [node for node in self.nodes if node not in troubled] or self.nodes

    @property
    def bootstrap(self):
        return ",".join(node.bootstrap for node in self.sound_nodes())

    # Claims

    def run(self, *arguments, bootstrap=None, file=None):
        """Runs a command with the file of a node, another `file`, or none if that is `False`."""
        arguments += () if file is False else ("-c", file or self.sound_nodes()[0].file)
        # With brokers, a command ignores the HTTP address in the file, and would ask the default port.
        bootstrap = False if arguments[0] == "table" else bootstrap
        try:
            return commands.run(self, *arguments, code=None, bootstrap=bootstrap, timeout_s=150 * PATIENCE)
        except subprocess.TimeoutExpired:
            raise FalseClaim("a command hangs", "a command ends by its timeout", f"{arguments} still runs") from None

    def status(self, stranger=None):
        """Returns the status of the cluster, or of a single node outside it."""
        asked_at = time.time()
        ended = self.run("cluster", "status", "-o", "json", "--timeout", "10s", bootstrap=stranger and stranger.bootstrap, file=False)
        return Status(asked_at, json.loads(ended.out or "{}"))

    def get(self, path, node=None):
        """Returns the text of a successful response, or `None`."""
        try:
            answer = http.get(node or self.sound_nodes()[0], path)
        except OSError, HTTPException:
            return None
        assert answer.status not in (401, 403), f"the checker may not read {path}: {answer.text}"
        return answer.text if answer.status == 200 else None

    def document(self, path):
        return json.loads(self.get(path) or "{}")

    def samples(self, prefix):
        """Returns the values of the metrics with this prefix on all nodes by name and labels, or `None` if a node does not answer."""
        texts = [self.get("/metrics", node) for node in self.sound_nodes()]
        if None in texts:
            return None
        lines = (line.rpartition(" ") for text in texts for line in text.splitlines() if line.startswith(prefix))
        return [(series, float(value)) for series, _, value in lines]

    # Records

    def reachable_topics(self):
        """Returns the topics that a step can write to under the present troubles."""
        return [topic for topic in self.model.own_topics() if (topic.replicas == 3 or "node" not in self.troubles) and not topic.is_fenced]

    def new_records(self, topic, draw, count):
        """Each key has its partition, as with a client's partitioner. Some records are tombstones."""
        keys = [b"key%d" % draw.randrange(KEYS) for _ in range(count)]
        values = [(None, {}) if draw.random() < 0.1 else topic.format.value(draw) for _ in keys]
        return [self.model.new_record(zlib.crc32(key) % topic.partitions, key, *value) for key, value in zip(keys, values)]

    def write(self, topic, records, cluster=None, **options):
        """Returns the records that were not acknowledged."""
        offsets = clients.write(cluster or self, topic.name, records, **options)
        for record in records:
            if record.serial in offsets:
                topic.records[record.serial] = replace(record, offset=offsets[record.serial], acknowledged_at=time.time())
            else:
                topic.uncertain[record.serial] = record
        topic.is_dense &= len(offsets) == len(records) and not options.get("transaction")
        return [record for record in records if record.serial not in offsets]

    def write_to_each_partition(self, topic, **options):
        return self.write(topic, [self.model.new_record(partition, b"probe", b"x", {"_text": "x"}) for partition in range(topic.partitions)], **options)


def has_warned(ended):
    """Returns whether a command has failed, or has said that its result may not be the wanted one."""
    return ended.code != 0 or "warning" in (ended.out + ended.error).lower()


def said(ended):
    return f"exit code {ended.code}: {' '.join((ended.error + ended.out).split())[:600]}"
