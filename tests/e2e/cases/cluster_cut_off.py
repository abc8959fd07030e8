"""A leader that is cut off: its answers, and how long Java and librdkafka clients need to reach the new leader."""

import os
import subprocess
import threading
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from harness import commands, wire
from harness.broker import java
from harness.context import equal, eventually
from harness.machines import Machines, run
from harness.network import link
from harness.registry import breadth, case

NOT_LEADER_OR_FOLLOWER = 6
DISCONNECTS = "disconnecting clients"
NAMES = [f"node{number}.example.com" for number in (1, 2, 3)]
JAVA_CLIENTS = Path(__file__).resolve().parents[2] / "kafka" / "CutOffClients.java"
# The settings of docs/operate/client-timeouts.md.
TUNED = {
    "librdkafka": {"socket.timeout.ms": 5000, "socket.connection.setup.timeout.ms": 2000},
    "java": {
        "request.timeout.ms": 5000,
        "socket.connection.setup.timeout.ms": 2000,
        "socket.connection.setup.timeout.max.ms": 2000,
    },
}
# Below the shortest default timeout of a request, 30 s.
WAIT_MAX_S = 25


@case(nodes=3, only_chronik=True, timeout_s=240)
def an_isolated_leader_fails_only_records_that_it_cannot_commit(cx):
    cluster = cx.new_cluster(proxied=True).start()
    topic = cx.topic(partitions=1)
    cluster.wait_in_sync(topic)
    leader, network = cluster.leader(topic), cluster.network

    def produce(connection):
        body = wire.produce_body(topic, 0, wire.batch([b"x"]), timeout_ms=600_000)
        return wire.produce_error(connection.request(wire.PRODUCE, 3, body))

    def produce_anew():
        return produce(wire.Connection(leader.port, timeout_s=120))

    # Without a metadata leader, records are still replicated, and their connection stays open.
    # The nodes stand still meanwhile: two that still reach each other would fence a leader that refuses their connections.
    for node in cluster.nodes:
        node.pause()
    for a, b in network.pairs():
        network.between[frozenset((a.node_id, b.node_id))].enable(link(a, b, "raft"), False)
    for node in cluster.nodes:
        node.resume()
    connection = wire.Connection(leader.port, timeout_s=120)

    def commits_while_isolated():
        equal(produce(connection)[0], 0)
        return leader.log_path.read_text().count(DISCONNECTS) >= earlier + 2

    earlier = leader.log_path.read_text().count(DISCONNECTS)
    eventually(commits_while_isolated, "the node has disconnected clients twice", timeout_s=120)
    error, last_offset = produce(connection)
    equal(error, 0)

    # Without followers, the first record fails before its timeout, and its retries are not appended.
    network.hold(leader)
    for _ in range(3):
        equal(retrying(produce_anew)[0], NOT_LEADER_OR_FOLLOWER)
    for proxies in network.between.values():
        proxies.resume()
    offset = eventually(lambda: (answer := retrying(produce_anew))[0] == 0 and answer[1], "followers confirm", 120)
    equal(offset, last_offset + 2, "the offset after the one record that has stalled")


def retrying(request):
    """Repeats a request that the node has not read, because it was disconnecting its clients."""
    try:
        return request()
    except OSError, EOFError:
        return request()


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def clients_leave_a_leader_that_only_they_reach(cx):
    def cut(machines):
        # Frames go to an address that no machine has, so that no side gets an error.
        for other in NAMES[1:]:
            for source, target in (NAMES[0], other), (other, NAMES[0]):
                neighbour = (machines.addresses[target], "lladdr", "02:00:00:00:00:99", "dev", "cable")
                inside = ("nsenter", "--net", "--target", machines.running[source].process.pid)
                run(*inside, "ip", "neighbour", "replace", *neighbour)

    waits = measure(cx, cut)
    assert max(waits.values()) < WAIT_MAX_S, waits


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def clients_leave_a_leader_that_is_silent(cx):
    waits = measure(cx, lambda _: run("ip", "link", "set", "port-1", "nomaster"))
    assert max(wait for name, wait in waits.items() if name.endswith("tuned")) < WAIT_MAX_S, waits


def measure(cx, cut):
    """Cuts off node 1, which leads all partitions. Returns the seconds until each client has handled a later record."""
    machines = cx.use_cluster(Machines(cx.directory, NAMES, bootstrap=",".join(f"{name}:9092" for name in NAMES)))
    for number, name in enumerate(NAMES, 1):
        peers = ",".join(f"{peer}:9092:9291:5001" for peer in NAMES)
        variables = {"CHRONIK_NODE_ID": str(number), "CHRONIK_CLUSTER_PEERS": peers}
        machines.switch_on(name, [os.environ["E2E_SERVER"], "start", "--data-dir", name], variables)
    eventually(lambda: commands.run(cx, "cluster", "status", code=None).code == 0, "the cluster is healthy", 60)
    admin = AdminClient({"bootstrap.servers": machines.bootstrap})
    topics = [NewTopic(name, 1, replica_assignment=[[1, 2, 3]]) for name in ("producer", "consumer")]
    for created in admin.create_topics(topics).values():
        created.result(60)
    feed(machines.bootstrap)
    clients = Clients(cx, machines.bootstrap)
    eventually(lambda: clients.all_have(0), "all clients work", timeout_s=120)
    time.sleep(2)

    survivors = ",".join(f"{name}:9092" for name in NAMES[1:])
    cut(machines)
    began_ms = now_ms()
    eventually(lambda: leader_at(survivors) in (2, 3), "another node leads", timeout_s=60)
    print(f"another node leads after {(now_ms() - began_ms) / 1000:.1f} s")
    feed(survivors)
    eventually(lambda: clients.all_have(began_ms), "all clients use the new leader", timeout_s=150)
    clients.stopped.set()
    waits = {name: (clients.first_after(name, began_ms) - began_ms) / 1000 for name in clients.handled}
    for name, wait in waits.items():
        print(f"{name}: {wait:.1f} s")
    return waits


def leader_at(brokers):
    described = AdminClient({"bootstrap.servers": brokers, "log_level": 0}).list_topics("consumer", timeout=30)
    return described.topics["consumer"].partitions[0].leader


def feed(brokers):
    """Writes a record for the consumers."""
    producer = Producer({"bootstrap.servers": brokers, "log_level": 0})
    producer.produce("consumer", str(now_ms()))
    equal(producer.flush(60), 0)


def now_ms():
    return time.time_ns() // 1_000_000


class Clients:
    """Producers and consumers of both libraries, with default and with tuned settings. A record holds the time of its creation."""

    def __init__(self, cx, brokers):
        self.handled, self.stopped = {}, threading.Event()
        arguments = []
        for role in "producer", "consumer":
            for tuning in "default", "tuned":
                of_java, of_c = (TUNED[library] if tuning == "tuned" else {} for library in ("java", "librdkafka"))
                self.handled |= {f"{library} {role} {tuning}": [] for library in TUNED}
                pairs = [f"{key}={value}" for key, value in of_java.items()]
                arguments.append(",".join([f"java {role} {tuning}", role, role, *pairs]))
                settings = {"bootstrap.servers": brokers, "log_level": 0, **of_c}
                self.spawn(getattr(self, role), f"librdkafka {role} {tuning}", settings)
        with open(cx.directory / "java.log", "wb") as log:
            command = [*java(), JAVA_CLIENTS, brokers, *arguments]
            self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
        cx.end_with_case(self.process)
        self.spawn(self.read_java)

    def spawn(self, target, *arguments):
        threading.Thread(target=target, args=arguments, daemon=True).start()

    def note(self, name, value):
        self.handled[name].append((int(value), now_ms()))

    def first_after(self, name, moment_ms):
        return next((at for created, at in list(self.handled[name]) if created > moment_ms), None)

    def all_have(self, moment_ms):
        return all(self.first_after(name, moment_ms) for name in self.handled)

    def read_java(self):
        for line in self.process.stdout:
            name, _, value = line.partition(",")
            if name in self.handled:
                self.note(name, value)

    def producer(self, name, settings):
        def delivered(error, message):
            if error is None:
                self.note(name, message.value())

        producer = Producer({**settings, "enable.idempotence": True})
        while not self.stopped.wait(0.1):
            producer.produce("producer", str(now_ms()), on_delivery=delivered)
            producer.poll(0)

    def consumer(self, name, settings):
        consumer = Consumer({**settings, "group.id": name, "enable.auto.commit": False})
        consumer.assign([TopicPartition("consumer", 0, 0)])
        while not self.stopped.is_set():
            if (message := consumer.poll(0.1)) is not None and not message.error():
                self.note(name, message.value())
