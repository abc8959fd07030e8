"""A configured leader with read-only followers."""

from confluent_kafka import TopicPartition

from harness import wire
from harness.broker import Chronik, free_port
from harness.cluster import tolerant
from harness.context import eventually
from harness.flow import end_offset, read_all
from harness.offsets import committed_offsets

PARTITIONS = 3
LAG_MAX_MS = 2000


class Node(Chronik):
    """A node without a file and without a number that somebody gave it."""

    def __init__(self, cx, name):
        super().__init__(cx.directory / name)
        cx._own.append(self)
        self.cx = cx
        self.wal_port = free_port()
        self.variables = {}

    def leads(self, *followers):
        listed = ",".join(f"127.0.0.1:{follower.wal_port}" for follower in followers)
        self.variables = {"CHRONIK_REPLICATION_FOLLOWERS": listed, "CHRONIK_REPLICATION__REPLICA_LAG_MAX_MS": LAG_MAX_MS}
        return self

    def follows(self):
        self.variables = {"CHRONIK_WAL_RECEIVER_ADDR": f"127.0.0.1:{self.wal_port}"}
        return self

    def alone(self):
        self.variables = {}
        return self

    def prepare(self):
        pass

    def _command(self):
        variables = {
            # The name that released versions know, too.
            "CHRONIK_NODE__ADDRESSES__SEARCH": f"127.0.0.1:{self.http_port}",
            "CHRONIK_KAFKA__OFFSETS__TOPIC__NUM__PARTITIONS": 4,
            "CHRONIK_KAFKA__GROUP__INITIAL__REBALANCE__DELAY__MS": 0,
            **self.variables,
        }
        told = [f"{name}={value}" for name, value in variables.items()]
        return ["env", *told, self.binary, "standalone", "--bind", self.bootstrap, "--data-dir", self.data_dir]

    def says(self, text):
        """Waits until its log has these words."""
        eventually(lambda: text in self.log_path.read_text(errors="replace"), f"{text!r} in {self.log_path}", timeout_s=60)

    def read(self, topic, partitions=PARTITIONS, count=0):
        """All that clients of this node see of a topic, once that is at least `count` records. A follower learns of a
        commit after the producer, and with acks=1 the producer does not wait for the commit."""
        self.cx.use(self)
        if count:
            consumer, places = self.cx.consumer(), [TopicPartition(topic, n) for n in range(partitions)]
            shown = f"{self.directory.name} shows {count} records"
            eventually(lambda: sum(end_offset(consumer, place) for place in places) >= count, shown)
            consumer.close()
        return read_all(self.cx, topic, partitions)

    def committed(self, group, topic):
        """How many records the group has behind it, in all partitions: a client need not send any to one of them."""
        consumer = self.cx.use(self) and self.cx.consumer(group)
        found = committed_offsets(consumer, [TopicPartition(topic, partition) for partition in range(PARTITIONS)], timeout_s=30)
        consumer.close()
        return sum(max(partition.offset, 0) for partition in found)


def leader_and_followers(cx):
    """A leader with two followers, all with empty directories, and a topic that all of them have."""
    leader, first, second = (Node(cx, name) for name in ("leader", "first", "second"))
    for node in (leader.leads(first, second), first.follows(), second.follows()):
        node.launch()
    for node in (leader, first, second):
        node.wait_until_ready()
    cx.use(leader)
    topic = cx.topic(partitions=PARTITIONS)
    wait_in_sync(leader, topic, 3)
    return leader, first, second, topic


def wait_in_sync(leader, topic, count):
    def is_so():
        error, partitions = wire.metadata(leader.port, [topic]).topics[topic]
        return error == 0 and partitions and all(len(p.in_sync) == count for p in partitions.values())

    eventually(tolerant(is_so), f"{count} nodes are in sync with {topic}", timeout_s=60)
