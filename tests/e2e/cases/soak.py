"""Three nodes with a small memory budget, while topics, groups, producers and connections come and go and nodes restart.

`cargo xtask soak --minutes N` sets `E2E_SOAK_MINUTES`. Node 1 never restarts, so that a leak adds up in it.
"""

import contextlib
import itertools
import os
import statistics
import threading
import time

from confluent_kafka import TopicPartition
from harness import wire
from harness.context import equal, eventually
from harness.crowds import MIB, Session, crowd, peak_bytes, request
from harness.records import consume, produce_all
from harness.registry import breadth, case

from cases.hostile import open_files

SECONDS = int(60 * float(os.environ.get("E2E_SOAK_MINUTES", "0.3")))
BUDGET_BYTES = 192 * MIB
PARTITIONS = 6
ROUND_S = 5
RESTART_INTERVAL_S = min(60, SECONDS / 4)
# In a shorter run, the caches still fill and the partitions of the internal topics are still being opened.
LEVEL_SECONDS_MIN = 1200
SETTINGS = {"group.initial.rebalance.delay.ms": "0", "auto.create.topics.enable": "false", "offsets.topic.num.partitions": "6"}


@breadth
@case(nodes=3, only_chronik=True, settings=SETTINGS, timeout_s=SECONDS + 600)
def memory_and_descriptors_level_off_and_no_record_is_lost(cx):
    cluster = cx.new_cluster(limits={"memory": f"{BUDGET_BYTES}B", "threads": 2})
    cluster.start()
    ledger, batch = Ledger(cx), wire.batch([bytes(600_000)])
    restarts = itertools.cycle([(2, "kill"), (3, "stop"), (2, "stop"), (3, "kill")])
    samples, peak, restarted, began = [], 0, 0, time.monotonic()
    while (round_began := time.monotonic()) < began + SECONDS:
        churn(cx, batch, len(samples))
        time.sleep(max(0, round_began + ROUND_S - time.monotonic()))
        equal(len(cluster.running()), 3, "running nodes")
        samples.append((cluster[1].resident_bytes() / MIB, open_files(cluster[1].pid)))
        peak = max(peak, *map(peak_bytes, cluster.nodes))
        if time.monotonic() > began + (restarted + 1) * RESTART_INTERVAL_S:
            restart(cluster, ledger.topic, *next(restarts))
            restarted += 1
    print(f"{SECONDS} s, {len(samples)} rounds, {restarted} restarts")
    print(f"records: {ledger.verify(cx)} acknowledged, 0 lost, 0 doubled, 0 reordered")
    peak = max(peak, *map(peak_bytes, cluster.nodes))
    print(f"peak memory of any node: {peak // MIB} MiB, {peak / BUDGET_BYTES:.2f} of the budget")
    memory, descriptors = zip(*samples, strict=True)
    growing = [report_growth("memory in MiB", memory), report_growth("descriptors", descriptors)]
    assert peak <= BUDGET_BYTES and not any(growing)


def report_growth(name, values):
    """Returns whether the last quarter of the run is more than a tenth above the second."""
    quarters = [statistics.median(values[len(values) * n // 4 : len(values) * (n + 1) // 4] or values) for n in range(4)]
    is_judged, grows = SECONDS >= LEVEL_SECONDS_MIN, quarters[3] > 1.1 * quarters[1]
    verdict = ("GROWS" if grows else "levels off") if is_judged else f"not judged below {LEVEL_SECONDS_MIN // 60} minutes"
    print(f"{name} of node 1, median of each quarter: {', '.join(f'{value:.0f}' for value in quarters)}: {verdict}")
    return is_judged and grows


def restart(cluster, topic, node_id, how):
    node = cluster[node_id]
    if how == "kill":
        node.kill()
    else:
        equal(node.stop(), 0)
    cluster.come_back([node])
    cluster.wait_for_nodes()
    cluster.wait_in_sync(topic)


def churn(cx, batch, number):
    """Creates a topic, a producer, a group, fetch sessions and connections, uses them, and ends them."""
    topic, group = cx.topic(PARTITIONS), cx.name("group")
    produce_all(cx.producer(enable_idempotence=True), topic, [(b"%d" % key, bytes(1000)) for key in range(200)])
    with contextlib.closing(cx.consumer(group, group_protocol=("classic", "consumer")[number % 2])) as consumer:
        consume(consumer, topic, 200)
        consumer.commit(asynchronous=False)
    large = request(wire.PRODUCE, 3, wire.produce_body(topic, 0, batch))
    # Every twelfth crowd needs more than the memory for requests.
    crowd(cx.cluster.leader(topic).port, large, 3 if number % 12 else 80)
    for node in cx.cluster.nodes:
        with wire.Connection(node.port) as connection:
            Session(connection, topic, PARTITIONS).fetch()
        for abandoned in [b"", large[:70_000], request(wire.FETCH, 4, wire.fetch_body(topic, 0, 0, 8 * MIB))] * 5:
            with wire.Connection(node.port) as connection:
                connection.send(abandoned)
    eventually(lambda: not cx.admin().delete_consumer_groups([group])[group].exception(60), "the group is deleted", 120)
    cx.admin().delete_topics([topic])[topic].result(60)


class Ledger:
    """Produces the numbers from 0 on to each partition of a topic, throughout the run."""

    def __init__(self, cx):
        self.topic, self.count, self.errors, self.ends = cx.topic(PARTITIONS), 0, [], threading.Event()
        self.producer = cx.producer(enable_idempotence=True, message_timeout_ms=0)
        self.thread = threading.Thread(target=self.produce, daemon=True)
        self.thread.start()

    def produce(self):
        while not self.ends.wait(0.1):
            for partition in range(PARTITIONS):
                self.producer.produce(self.topic, b"%200d" % self.count, partition=partition, on_delivery=self.on_delivery)
            self.count += 1
            self.producer.poll(0)

    def on_delivery(self, error, _):
        if error:
            self.errors.append(error)

    def verify(self, cx):
        """Stops the producer, and reads all records back. Returns their number."""
        assert self.thread.is_alive(), "the producer has failed"
        self.ends.set()
        self.thread.join()
        equal((self.producer.flush(120), self.errors), (0, []), "records without acknowledgement")
        partitions = [TopicPartition(self.topic, partition, 0) for partition in range(PARTITIONS)]
        with contextlib.closing(cx.consumer()) as consumer:
            equal([consumer.get_watermark_offsets(partition, 60) for partition in partitions], [(0, self.count)] * PARTITIONS)
            consumer.assign(partitions)
            messages = consume(consumer, None, self.count * PARTITIONS, timeout_s=300)
        for partition in range(PARTITIONS):
            equal([int(message.value()) for message in messages if message.partition() == partition], list(range(self.count)))
        return len(messages)
