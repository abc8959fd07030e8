"""The kind of commit of a topic: how it is switched, and the voters that its leaders report."""

from harness import commands, http
from harness.cluster import tolerant
from harness.context import eventually

COMMIT = "chronik.commit"
QUORUM, IN_SYNC = {COMMIT: "quorum"}, {COMMIT: "in-sync"}


def switch(cx, topic, kind, node):
    """Sets the kind of commit through this node."""
    commands.run(cx, "topic", "set", topic, f"{COMMIT}={kind}", bootstrap=node.bootstrap)


def wait_until_all_vote(cluster, topic):
    """Waits until the leader of each partition reports all replicas as voters."""
    counts = {}

    def all_vote():
        known = cluster.partitions(topic)
        leaders = {partition.leader for partition in known.values()}
        if not known or -1 in leaders:
            return False
        scrapes = {leader: http.scrape(cluster[leader]) for leader in leaders}
        for index, partition in known.items():
            counts[index] = scrapes[partition.leader]("chronik_partition_voters", topic=topic, partition=index)
        return all(counts[index] == len(partition.replicas) for index, partition in known.items())

    eventually(tolerant(all_vote), lambda: f"all replicas of {topic} are voters: {counts}", timeout_s=90)


def lacks_committed(leader, follower, topic, partition):
    """Returns whether the follower lacks committed records of a partition, as its leader knows."""
    labels = {"topic": topic, "partition": partition, "follower": follower.node_id}
    return bool(http.scrape(leader)("chronik_replica_lag_committed_records", **labels))
