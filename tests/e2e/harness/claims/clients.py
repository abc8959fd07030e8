"""The Kafka clients of a run. Each call makes a new one, which knows nothing of the cluster's past."""

import contextlib
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from harness.broker import PATIENCE
from harness.claims.model import Fetched
from harness.offsets import committed_offsets

ATTEMPT_S = 10 * PATIENCE
GUEST, GUEST_PASSWORD = "guest", "secret-of-guest"


def settings(cluster, **more):
    common = {"bootstrap.servers": cluster.bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 500, "allow.auto.create.topics": False}
    return common | {name.replace("_", "."): value for name, value in more.items()}


def consumer(cluster, group, **more):
    defaults = {"enable_auto_commit": False, "auto_offset_reset": "earliest", "fetch_wait_max_ms": 50, "socket_timeout_ms": ATTEMPT_S * 1000}
    return Consumer(settings(cluster, group_id=group, **defaults | more))


def close(client):
    """Closes a consumer without waiting: that takes long if its coordinator does not answer."""
    threading.Thread(target=client.close, daemon=True).start()


def administer(cluster, request):
    """Returns whether a request has succeeded. `request` takes an admin client, and returns its futures."""
    admin = AdminClient(settings(cluster))
    try:
        for future in request(admin).values():
            future.result(3 * ATTEMPT_S)
    except KafkaException, TimeoutError:
        return False
    return True


def write(cluster, name, records, timeout_s=ATTEMPT_S, transaction=None):
    """Returns the offsets of the acknowledged records by serial. `transaction` is "commit" or "abort"."""
    more = {"transactional_id": f"writer-{records[0].serial}", "transaction_timeout_ms": int(max(timeout_s, 60) * 1000)} if transaction else {}
    producer, offsets = Producer(settings(cluster, enable_idempotence=True, message_timeout_ms=timeout_s * 1000, retry_backoff_ms=20, **more)), {}

    def note(serial):
        return lambda error, message: error or offsets.update({serial: message.offset()})

    try:
        # Without this, the client looks the topic up only after a second.
        producer.list_topics(name, timeout_s)
        if transaction:
            producer.init_transactions(timeout_s)
            producer.begin_transaction()
        for record in records:
            producer.produce(name, record.value, record.key, record.partition, note(record.serial), headers={"serial": str(record.serial)})
        producer.flush(timeout_s + 1)
        if transaction:
            getattr(producer, f"{transaction}_transaction")(timeout_s)
    except KafkaException:
        return {}
    return offsets


def partition_counts(cluster):
    """Returns the number of partitions by topic, or `None` without an answer."""
    admin = AdminClient(settings(cluster))
    with contextlib.suppress(KafkaException):
        return {name: len(topic.partitions) for name, topic in admin.list_topics(timeout=ATTEMPT_S).topics.items()}
    return None


def seen_by_guest(node):
    """Returns the names of the topics that a node shows to the guest, or `None` if it cannot log in."""
    login = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "SCRAM-SHA-256", "sasl_username": GUEST, "sasl_password": GUEST_PASSWORD}
    admin = AdminClient(settings(node, bootstrap_servers=node.listeners[0]["address"], **login))
    with contextlib.suppress(KafkaException):
        return set(admin.list_topics(timeout=ATTEMPT_S).topics)
    return None


def read(cluster, counts):
    """Reads topics with these numbers of partitions. Returns their committed records, and the partitions whose end was not reached."""
    reader, fetched = consumer(cluster, "reader", enable_partition_eof=True, check_crcs=True), {name: [] for name in counts}
    unfinished = {(name, partition) for name, count in counts.items() for partition in range(count)}
    with contextlib.suppress(KafkaException):
        reader.list_topics(timeout=ATTEMPT_S)
    reader.assign([TopicPartition(*place, OFFSET_BEGINNING) for place in unfinished])
    deadline = time.monotonic() + ATTEMPT_S
    while unfinished and time.monotonic() < deadline:
        for message in reader.consume(1000, 0.02):
            if not message.error():
                serial = dict(message.headers() or ()).get("serial")
                fetched[message.topic()].append(Fetched(message.partition(), message.offset(), message.key(), message.value(), serial and int(serial)))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard((message.topic(), message.partition()))
    close(reader)
    return fetched, sorted(unfinished)


def joins(cluster, group, name):
    """Returns whether a new member of a group gets partitions."""
    member, deadline = consumer(cluster, group), time.monotonic() + ATTEMPT_S
    member.subscribe([name])
    while not (has_joined := bool(member.assignment())) and time.monotonic() < deadline:
        member.poll(0.02)
    close(member)
    return has_joined


def commit(cluster, group, name, offsets):
    """Commits offsets by partition, and returns whether that has succeeded."""
    client = consumer(cluster, group)
    try:
        results = client.commit(offsets=[TopicPartition(name, *place) for place in offsets.items()], asynchronous=False)
        return not any(result.error for result in results)
    except KafkaException:
        return False
    finally:
        close(client)


def committed(cluster, group, name, partition):
    client = consumer(cluster, group)
    try:
        return committed_offsets(client, [TopicPartition(name, partition)], timeout_s=6 * ATTEMPT_S)[0].offset
    finally:
        close(client)


class Application(threading.Thread):
    """A member of a group that reads and commits until the run ends."""

    def __init__(self, cluster, group, names):
        super().__init__(daemon=True)
        self.member = consumer(cluster, group, enable_auto_commit=True, auto_commit_interval_ms=300, fetch_wait_max_ms=500)
        self.is_over, self.has_read = threading.Event(), threading.Event()
        self.member.subscribe(names)
        self.start()

    def run(self):
        while not self.is_over.is_set():
            if self.member.consume(1000, 0.3):
                self.has_read.set()
        self.member.close()
