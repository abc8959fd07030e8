"""Clusters that copy each other's topics through links.

east, west = Site(cx, "east"), Site(cx, "west")
west.link_to(east, topics=["orders"])
start(east, west)
wait_until_equal(east, west, east.topic(name="orders"))
"""

import json
import struct

from harness import commands, wire
from harness.backups import committed, records
from harness.cluster import Cluster, tolerant
from harness.commands import REFUSED, STILL_RUNNING
from harness.configs import config_values
from harness.context import Context, equal, eventually, short
from harness.records import produce_all

UNHEALTHY = 10
POLICY_VIOLATION = 44
EARLIEST, LATEST = -2, -1
MIRROR, ORIGIN, READ_ONLY = "chronik.mirror.link", "chronik.mirror.origin", "chronik.read.only"
SYNC_INTERVAL = "200ms"
# A client that asks for a mirror too early would take its name.
SETTINGS = {"auto.create.topics.enable": "false", "offsets.topic.num.partitions": "1"}
OWN = {"fresh": True, "only_chronik": True}
CLEANER_OFF = {"log.cleaner.enable": "false"}


class Site(Context):
    """One cluster of a case, not started yet. It can stand for `cx` in the rest of the harness."""

    def __init__(self, cx, name, nodes=1, settings=None, against="chronik", cluster_type=Cluster):
        super().__init__(against, cx.directory / name, {**SETTINGS, **cx.settings, **(settings or {})}, nodes=nodes)
        self.site = name
        self._producer = None
        if nodes > 1:
            self.members = self.use_cluster(cluster_type(against, self.directory, self.settings, nodes)).nodes
        else:
            self.members = [self.use(self.new_broker(""))]
        cx.own(self)

    def link_to(self, source, **keys):
        """Adds or replaces the link from another `Site`, for the next start. `keys` are those of its table."""
        link = {"bootstrap": source.bootstrap.split(","), "sync_interval": SYNC_INTERVAL, **keys}
        for node in self.members:
            sites = node.tables.setdefault("cluster.datacenters", {"local": self.site, "remotes": [], "replication_mode": "async"})
            sites["remotes"] = sorted({*sites["remotes"], source.site})
            node.tables[f"cluster.datacenters.links.{source.site}"] = link
        return self

    def start(self):
        start(self)
        return self

    def stop(self):
        if self.nodes > 1:
            self.cluster.stop()
        else:
            self.broker.stop()
        self.forget_clients()

    def restart(self):
        self.stop()
        return self.start()

    def kill(self):
        self.close()
        self.forget_clients()

    def forget_clients(self):
        vars(self).pop("_admin", None)
        self._producer = None

    # Commands

    def link(self, *arguments, **options):
        """Runs `chronik-server link` against this site. `options` are those of `commands.run`."""
        return commands.run(self, "link", *arguments, **options)

    def status(self):
        """Returns the JSON of `link status`."""
        ended = self.link("status", "-o", "json", code=None)
        assert ended.code in (commands.DONE, UNHEALTHY), ended
        return json.loads(ended.out)

    def wait_for_state(self, topic, state, timeout_s=60, **fields):
        """Waits until `link status` has a row of the topic with this state and these fields, and returns it."""
        return self._wait_for_row("topics", {"name": topic, "state": state, **fields}, timeout_s)

    def wait_for_link(self, name, state, timeout_s=60):
        return self._wait_for_row("links", {"name": name, "state": state}, timeout_s)

    def _wait_for_row(self, table, wanted, timeout_s):
        def row():
            return next((row for row in self.status()[table] if wanted.items() <= row.items()), None)

        return eventually(row, lambda: f"{self.site} has {wanted}: {self.status()}", timeout_s)

    def link_problems(self):
        """Returns the problems of `cluster status` that concern links."""
        problems = commands.document(self, "cluster", "status", code=None)["problems"]
        return [problem for problem in problems if problem["code"].startswith(("LINK_", "MIRROR_"))]

    # Records

    def write(self, topic, *values, partition=0):
        """Produces values, or pairs of a key and a value."""
        self._producer = self._producer or self.producer(enable_idempotence=True, linger_ms=1, reconnect_backoff_max_ms=200)
        self._producer.list_topics(topic, 30)
        produce_all(self._producer, topic, [value if isinstance(value, tuple) else (None, value) for value in values], partition)

    def offer(self, topic, value=b"offered"):
        """Offers partition 0 one record without a client, and returns the error code."""
        leader = self.cluster.leader(topic) if self.nodes > 1 else self.broker
        with wire.Connection(leader.port) as connection:
            return wire.produce_error(connection.request(wire.PRODUCE, 3, wire.produce_body(topic, 0, wire.batch([value]))))[0]

    def partition_count(self, topic):
        """Returns 0 for a topic that is absent."""
        node = next(node for node in self.members if node.running())
        return len(wire.metadata(node.port, [topic]).topics[topic][1])

    def bounds(self, topic):
        """Returns the start and the end offset of each partition, or None while one has no leader that answers."""
        nodes = {node.node_id: node for node in self.members if node.running()}
        partitions = wire.metadata(next(iter(nodes.values())).port, [topic]).topics[topic][1]
        if any(partition.leader not in nodes for partition in partitions.values()):
            return None
        leaders = [nodes[partitions[index].leader] for index in sorted(partitions)]
        found = [tuple(list_offset(node, topic, index, at) for at in (EARLIEST, LATEST)) for index, node in enumerate(leaders)]
        return None if any(None in pair for pair in found) else found

    def records(self, topic, **settings):
        return records(self, topic, self.partition_count(topic), **settings)

    def values(self, topic):
        """Returns the committed values as text, by partition and offset."""
        return [record.value.decode() for record in self.records(topic)]


def list_offset(node, topic, partition, timestamp):
    """Returns None for an error (ListOffsets v1)."""
    body = struct.pack(">ii", -1, 1) + wire.string(topic) + struct.pack(">iiq", 1, partition, timestamp)
    with wire.Connection(node.port) as connection:
        error, _, offset = struct.unpack(">hqq", connection.request(wire.LIST_OFFSETS, 1, body)[-18:])
    return None if error else offset


def start(*sites):
    """Starts all nodes at once."""
    nodes = [node for site in sites for node in site.members]
    for node in nodes:
        node.prepare()
        node.launch()
    for node in nodes:
        node.wait_until_ready()
    for site in sites:
        if site.nodes > 1:
            site.cluster.wait_for_nodes()
            site.cluster.wait_for_leaders()


def linked(cx, both_ways=False, **keys):
    """Starts the single nodes `east` and `west`. West copies east, with these keys of the link."""
    east, west = Site(cx, "east"), Site(cx, "west")
    west.link_to(east, **keys)
    if both_ways:
        east.link_to(west, **keys)
    start(east, west)
    return east, west


def wait_until_equal(source, copy, topic, mirror=None, timeout_s=60):
    """Waits until the mirror has the bounds of its source, and compares the records, which it returns. The mirror is read
    with read_uncommitted, so it must lack the aborted ones."""
    mirror, seen = mirror or topic, []

    def has_same_bounds():
        seen[:] = source.bounds(topic), copy.bounds(mirror)
        return seen[0] and seen[0] == seen[1]

    def failure():
        return f"{mirror} in {copy.site} has the bounds of its source: {short(seen)}\n{copy.status()}"

    eventually(tolerant(has_same_bounds), failure, timeout_s)
    wanted = source.records(topic)
    equal(copy.records(mirror, isolation_level="read_uncommitted"), wanted, f"the records of {mirror} in {copy.site}")
    return wanted


def wait_for_round(source, copy):
    """Waits until the link has copied a new topic. What the link would do to an older one, it has had time to do."""
    topic = source.topic()
    source.write(topic, "later")
    wait_until_equal(source, copy, topic)


def wait_for_offset(site, group, topic, offset, metadata=""):
    def found():
        return committed(site, group, topic)

    eventually(lambda: found() == (offset, metadata), lambda: f"{group} is at {offset} in {site.site}, and not at {found()}")


def shows_trouble(site, topic, state, fix):
    """Waits for a trouble, and checks that both status commands name it and its way out. Returns the topic's row."""
    row = site.wait_for_state(topic, state)
    assert row["detail"] and fix in row["fix"], row
    assert state in site.link("status", code=UNHEALTHY).out
    problems = site.link_problems()
    assert any(state in str(problem) and fix in str(problem) for problem in problems), problems
    return row


def wait_for_obstacle(site, text):
    eventually(lambda: any(text in (row.get("obstacle") or "") for row in site.status()["topics"]), site.status, 60)


def wait_until_well(site, topic, state="COPYING"):
    site.wait_for_state(topic, state)
    eventually(lambda: not site.link_problems(), lambda: f"the problems end: {site.link_problems()}")
    eventually(lambda: site.link("status", code=None).code == commands.DONE, lambda: f"the link is well: {site.status()}")


def refuses_promote(source, site, topic, state):
    """A promotion does not begin, so the source stays open."""
    for options in ("--dry-run",), ("--timeout", "30s"):
        assert f"is {state}" in site.link("promote", topic, *options, code=REFUSED).error
    equal([row["phase"] for row in site.status()["topics"] if row["name"] == topic], ["COPYING"])
    assert config_values(source, "topic", topic).get(READ_ONLY) != "true"


def blocks_promote(site, topic):
    """A promotion does not end, and is cancelled by a pause."""
    site.link("promote", topic, "--despite-problems", "--timeout", "3s", code=STILL_RUNNING)
    equal([row["phase"] for row in site.status()["topics"] if row["name"] == topic], ["PROMOTING"])
    site.link("pause", topic)
