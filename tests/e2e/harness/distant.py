"""A cluster over three distant sites. Each site is a network namespace, and this process moves to a fourth one, for the clients."""

import os
import subprocess
from typing import ClassVar

from harness import wan, wire
from harness.cluster import ChronikNode, Cluster
from harness.context import eventually
from harness.machines import leave, network_of, run
from harness.registry import Skipped

SITES = ("home", "near", "far")
# By the numbers of the sites. Clients reach each site without delay, unless it is cut off.
ROUND_TRIPS_MS = {(0, 1): 20, (0, 2): 140, (1, 2): 140}
CLIENTS = len(SITES)


class PlacedNode(ChronikNode):
    """A node in the namespace of a site."""

    namespace = None

    def move_to(self, place):
        self.place, self.site, self.host = place, SITES[place], wan.address(place, self.node_id)
        wire.HOSTS[self.port] = self.host

    def _command(self):
        return ["nsenter", f"--net={self.namespace}", *super()._command()]


class DistantNode(PlacedNode):
    """The nodes are dealt to the sites in turn."""

    def __init__(self, directory, settings, node_id, **tables):
        super().__init__(directory, settings, node_id, **tables)
        self.move_to((node_id - 1) % len(SITES))
        remotes = [site for site in SITES if site != self.site]
        self.tables["cluster.datacenters"] = {"local": self.site, "remotes": remotes, "replication_mode": "sync"}


class Namespaces:
    """The sites and the network between them. Create it before the case starts threads."""

    def __init__(self, spared=None):
        if not os.access(wan.TUN, os.R_OK | os.W_OK):
            raise Skipped(f"the delay between the sites needs permission for {wan.TUN}")
        leave()
        self.wan = wan.Wan(len(SITES) + 1, ROUND_TRIPS_MS, spared)
        self.holders = []

    def start(self, nodes):
        """Gives each node the namespace of its place."""
        connect(CLIENTS, [wan.address(CLIENTS, 1)], [])
        for place in range(len(SITES)):
            namespace, here = self._new_namespace(place), [node for node in nodes if node.place == place]
            connect(place, [node.host for node in here], ["nsenter", f"--net={namespace}"])
            for node in here:
                node.namespace = namespace
        self.wan.start()

    def kill(self):
        self.wan.kill()
        for holder in self.holders:
            holder.kill()
            holder.wait()

    def _new_namespace(self, place):
        """Returns the path of a namespace that has the device of this place."""
        holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"])
        self.holders.append(holder)
        eventually(lambda: network_of(holder.pid) != network_of("self"), "the site has a network of its own")
        run("ip", "link", "set", f"wan-{place}", "netns", holder.pid)
        return f"/proc/{holder.pid}/ns/net"


class DistantCluster(Cluster):
    node_types: ClassVar = {"chronik": DistantNode}

    def __init__(self, cx, **tables):
        self.namespaces = Namespaces()
        self.wan = self.namespaces.wan
        super().__init__(cx.against, cx.directory, cx.settings, cx.nodes, **tables)

    def start(self):
        self.namespaces.start(self.nodes)
        return super().start()

    def kill(self):
        super().kill()
        self.namespaces.kill()

    def nodes_in(self, site):
        return [node for node in self.nodes if node.site == site]


def connect(place, hosts, prefix):
    """Gives the device of a place its addresses. `prefix` runs a command in its namespace."""
    device = f"wan-{place}"
    run(*prefix, "ip", "link", "set", "lo", "up")
    for host in hosts:
        run(*prefix, "ip", "address", "add", f"{host}/16", "dev", device)
    run(*prefix, "ip", "link", "set", device, "mtu", 9000, "txqueuelen", 10_000, "up")
