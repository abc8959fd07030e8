"""Consumer groups of KIP-848 with librdkafka: rebalances, patterns, static members, migration and failover."""

import struct
import threading
from collections import Counter

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, ResourceType
from harness import http, wire
from harness.applications import kill_coordinator
from harness.commands import REFUSED, document, run
from harness.context import equal, eventually
from harness.groups import FIND_COORDINATOR, IMPATIENT, NOT_NOW
from harness.records import produce_all
from harness.registry import breadth, case

SETTINGS = {
    # librdkafka also uses the interval as the timeout of a heartbeat.
    "group.consumer.min.heartbeat.interval.ms": "1000",
    "group.consumer.heartbeat.interval.ms": "1000",
    "group.consumer.min.session.timeout.ms": "1500",
    "group.consumer.assignment.interval.ms": "0",
    "group.initial.rebalance.delay.ms": "0",
}
RESTRICTED = {
    "group.consumer.max.size": "2",
    "group.consumer.assignors": "range",
    "group.consumer.migration.policy": "disabled",
}
CLASSIC = {"group_protocol": "classic", "heartbeat_interval_ms": 100}
UPDATE_FEATURES, HEARTBEAT = 57, 68
INVALID_REGULAR_EXPRESSION = 128


@case(settings=SETTINGS, fresh=True)
def members_keep_their_partitions_through_a_restart(cx):
    rebalance_around_a_failure(cx)


@breadth
@case(settings=SETTINGS, nodes=3)
def members_keep_their_partitions_through_a_failover(cx):
    rebalance_around_a_failure(cx)


def rebalance_around_a_failure(cx):
    group = Group(cx)
    first = group.add()
    group.add()
    group.settle(3, 3)
    before = group.grants
    kill_coordinator(cx, group.name)
    group.settle(3, 3)
    group.add()
    group.settle(2, 2, 2)
    equal(group.grants - before, 2, "partitions that moved")
    first.close()
    cx.admin().create_partitions([NewPartitions(group.topic, 8)])[group.topic].result(30)
    group.settle(4, 4)
    group.close()


@case(settings=SETTINGS)
def a_group_migrates_to_the_consumer_protocol_and_back(cx):
    for strategy in ("range", "cooperative-sticky"):
        group = Group(cx)
        first = group.add(**CLASSIC, partition_assignment_strategy=strategy)
        group.settle(6)
        new = group.add()
        group.settle(3, 3)
        group.add(**CLASSIC, partition_assignment_strategy=strategy)
        group.settle(2, 2, 2)
        equal(group.describe()["type"], "consumer")
        new.close()
        group.wait_for(type="classic", state="Stable")
        group.settle(3, 3)
        first.close()
        group.settle(6)
        group.close()


@case(settings=SETTINGS)
def a_pattern_follows_created_and_deleted_topics(cx):
    group = Group(cx)
    member = group.add(subscription=rf"^{group.topic}(-\d+)?")
    group.settle(6)
    cx.topic(name=f"{group.topic}-1x")
    added = cx.topic(name=f"{group.topic}-1")
    eventually(lambda: {topic for topic, _ in member.owned} == {group.topic, added}, "the new topic is assigned")
    cx.admin().delete_topics([added])[added].result(30)
    group.settle(6)
    group.close()


@case(settings=SETTINGS)
def a_static_member_restarts_without_a_rebalance(cx):
    group = Group(cx)
    static = group.add(group_instance_id="one", group_remote_assignor="range")
    group.add()
    group.settle(3, 3)
    equal(join(cx, group.name, instance="one"), KafkaError.UNRELEASED_INSTANCE_ID)
    before = group.grants
    static.close()
    static = group.add(group_instance_id="one", group_remote_assignor="range")
    group.settle(3, 3)
    equal((sorted(partition for _, partition in static.owned), group.grants - before), ([0, 1, 2], 3))
    group.close()


@case(settings={**SETTINGS, **RESTRICTED})
def settings_and_group_configs_limit_a_group(cx):
    name = cx.name("group")
    equal(join(cx, name, assignor="uniform"), KafkaError.UNSUPPORTED_ASSIGNOR)
    equal(join(cx, name, pattern="("), INVALID_REGULAR_EXPRESSION)
    equal([join(cx, name) for _ in range(3)], [0, 0, KafkaError.GROUP_MAX_SIZE_REACHED])
    group = Group(cx)
    entry = ConfigEntry("consumer.session.timeout.ms", "1500", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ResourceType.GROUP, group.name, incremental_configs=[entry])
    cx.admin().incremental_alter_configs([resource])[resource].result(30)
    eventually(lambda: cx.admin().describe_configs([resource])[resource].result(30)[entry.name].value == "1500", "the config is set")
    equal(join(cx, group.name), 0)
    group.wait_for(state="Empty", assignor="range")
    equal(join(cx, name), KafkaError.GROUP_MAX_SIZE_REACHED, "the older members of the other group have longer sessions")
    group.add(**CLASSIC)
    group.settle(6)
    equal(join(cx, group.name), KafkaError.GROUP_ID_NOT_FOUND, "a migration")
    group.close()


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def commands_and_metrics_show_reset_and_delete_a_group(cx):
    group = Group(cx)
    group.add()
    group.settle(6)
    group.wait_for(state="Stable", assignor="uniform", lag=0)
    equal([len(document(cx, "group", "list", "--type", kind)) for kind in ("consumer", "classic,share")], [1, 0])
    equal(http.scrape(cx.broker)("chronik_groups", type="consumer", state="Stable"), 1)
    run(cx, "group", "reset", group.name, "--to", "start", code=REFUSED)
    run(cx, "group", "delete", group.name, "--yes", code=REFUSED)
    group.close()
    group.wait_for(state="Empty")
    run(cx, "group", "reset", group.name, "--to", "start")
    equal(group.describe()["lag"], 6)
    run(cx, "group", "delete", group.name, "--yes")
    kill_coordinator(cx, group.name)
    equal(document(cx, "group", "list"), [])
    longest = "x" * 32767
    equal(join(cx, longest, instance=longest, pattern=longest[1:] + "("), INVALID_REGULAR_EXPRESSION)
    equal([join(cx, longest, instance=longest) for _ in range(2)], [0, KafkaError.UNRELEASED_INSTANCE_ID])


@breadth
@case(settings=SETTINGS, nodes=3, only_chronik=True)
def the_level_is_not_lowered_while_a_consumer_group_exists(cx):
    def lower():
        update = wire.compact_string("chronik.version") + struct.pack(">hbx", 3, 2)
        with wire.Connection(cx.cluster.running()[0].port) as connection:
            return connection.request(UPDATE_FEATURES, 1, struct.pack(">xib", 30_000, 2) + update + bytes(2))[5:]

    run(cx, "setting", "set", "--cluster", "chronik.commit=in-sync")
    group = Group(cx)
    new = group.add()
    group.settle(6)
    new.close()
    eventually(lambda: f"{group.name} needs level 4".encode() in lower(), "the downgrade is refused")
    group.add(**CLASSIC)
    group.settle(6)
    eventually(lambda: lower()[:2] == bytes(2), "the level is lowered")
    group.close()


class Group:
    """The consumers of a topic with six partitions. No partition may have two owners, and no record two readers."""

    def __init__(self, cx):
        self.cx, self.name, self.topic = cx, cx.name("group"), cx.topic(partitions=6)
        self.members, self.faults, self.sent, self.committed = [], [], [], []
        self.grants = 0
        self.lock = threading.Lock()
        self.producer = cx.producer(enable_idempotence=True, **IMPATIENT)

    def add(self, subscription=None, **settings):
        consumer = self.cx.consumer(self.name, **{"group_protocol": "consumer", **IMPATIENT, **settings})
        return Member(self, consumer, subscription or self.topic)

    def settle(self, *shares):
        """Waits until the members own so many partitions, and have committed a new record of each of the first six."""

        def owned():
            return tuple(len(member.owned) for member in self.members)

        eventually(lambda: self.faults or owned() == shares, lambda: f"the shares {owned()} become {shares}", timeout_s=60)
        for partition in range(6):
            self.sent.append(b"%d" % len(self.sent))
            produce_all(self.producer, self.topic, [(None, self.sent[-1])], partition)
        eventually(lambda: self.faults or set(self.committed) == set(self.sent), "all records are committed", timeout_s=60)
        equal((self.faults, Counter(self.committed)), ([], Counter(self.sent)))

    def describe(self):
        return document(self.cx, "group", "describe", self.name)[0]

    def wait_for(self, **fields):
        eventually(lambda: fields.items() <= self.describe().items(), lambda: f"{fields} in {self.describe()}")

    def close(self):
        for member in list(self.members):
            member.close()


class Member:
    def __init__(self, group, consumer, subscription):
        self.group, self.consumer, self.owned, self.is_closing = group, consumer, frozenset(), False
        group.members.append(self)
        consumer.subscribe([subscription], on_assign=self.on_assign, on_revoke=self.on_revoke, on_lost=self.on_lost)
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self):
        while not self.is_closing:
            record = self.consumer.poll(0.05)
            if record is not None and not record.error():
                self.commit(record)
        self.consumer.close()

    def commit(self, record):
        def answered():
            try:
                self.consumer.commit(record, asynchronous=False)
            except KafkaException as error:
                if error.args[0].code() in NOT_NOW:
                    return False
                self.group.faults.append(error)
            return True

        eventually(answered, "the coordinator answers a commit", timeout_s=60)
        self.group.committed.append(record.value())

    def on_assign(self, _, partitions):
        granted = {(one.topic, one.partition) for one in partitions}
        with self.group.lock:
            self.group.faults += [f"two owners of {twice}" for other in self.group.members for twice in other.owned & granted]
            self.group.grants += len(granted)
            self.owned |= granted

    def on_revoke(self, _, partitions):
        self.owned -= {(one.topic, one.partition) for one in partitions}

    def on_lost(self, _, partitions):
        self.group.faults.append(f"a member was fenced and lost {partitions}")

    def close(self):
        self.is_closing = True
        self.thread.join(60)
        with self.group.lock:
            self.group.members.remove(self)


def join(cx, group, instance=None, pattern="none", assignor=None):
    """Joins as a new member that sends no further heartbeat. Returns the error code."""

    def texts(*values):
        return b"".join(b"\0" if value is None else wire.compact_string(value) for value in values)

    body = texts(group, cx.name("member")) + struct.pack(">i", 0) + texts(instance, None) + struct.pack(">i", 60_000)
    body += texts(None, pattern, assignor) + b"\1"

    def answered():
        with wire.Connection(cx.port) as connection:
            connection.request(FIND_COORDINATOR, 0, wire.string(group))
            code = struct.unpack_from(">5xh", connection.request(HEARTBEAT, 1, b"\0" + body + b"\0"))
        return code[0] not in NOT_NOW and code

    return eventually(answered, "the coordinator is loaded")[0]
