"""Kafka Connect in distributed mode, and MirrorMaker 2 between this server and Apache Kafka."""

import json
from http.client import HTTPConnection

from confluent_kafka.admin import ConfigResource
from harness.applications import SETTINGS, Application, kill_coordinator, long_case, read_committed
from harness.broker import Kafka, free_port
from harness.context import Context, equal
from harness.groups import commit, committed_offset

STORES = ("config", "offset", "status")
PARTITIONS = 3
RECORDS = 3000


@long_case()
def exactly_once_source_one_node(cx):
    exactly_once_source(cx)


@long_case(nodes=3)
def exactly_once_source_three_nodes(cx):
    exactly_once_source(cx)


@long_case(nodes=3)
def mirror_maker_from_and_to_apache_kafka(cx):
    kafka = Context("kafka", cx.directory, SETTINGS)
    kafka.use(cx.end_with_case(Kafka(cx.directory / "kafka", SETTINGS))).start()
    flows = [("kafka", kafka, cx), ("chronik", cx, kafka)]
    for _, source, _ in flows:
        source.topic(name="orders", partitions=PARTITIONS, configs={"retention.ms": "-1"})
        send_orders(source, 0)
    mirror = Application(cx, "mirror", "org.apache.kafka.connect.mirror.MirrorMaker", mirror_properties(cx, kafka))
    for flow in flows:
        compare_topics(mirror, *flow, RECORDS)
    for _, source, _ in flows:
        send_orders(source, RECORDS)
    for flow in flows:
        compare_topics(mirror, *flow, 2 * RECORDS)
    for flow in flows:
        compare_group_offsets(mirror, *flow)


def exactly_once_source(cx):
    """A file grows while the worker of its task and a node are killed. The topic has each line once, in order."""
    workers = {port: start_worker(cx, port) for port in (free_port(), free_port())}
    for port, worker in workers.items():
        worker.until(lambda port=port: rest(port, "GET", "/health"), "the worker is ready")
    path, lines = cx.directory / "lines.in", []
    path.touch()
    cx.topic(name="lines")
    source = {"connector.class": "FileStreamSource", "file": str(path), "topic": "lines", "batch.size": "30", "exactly.once.support": "required"}
    worker.until(lambda: rest(port, "PUT", "/connectors/source/config", source), "the connector is created")

    def append_lines(worker):
        """Returns when the first of the new lines are committed, so that the next fault meets a running copy."""
        before = len(lines)
        # After a full batch the connector keeps further lines in its buffer of 1 KiB until the file grows again.
        lines.extend(b"%0600d" % number for number in range(before, before + RECORDS))
        with open(path, "ab") as file:
            file.write(b"".join(line + b"\n" for line in lines[before:]))
        worker.until(lambda: len(read_committed(cx, "lines", 1)) > before, "the task copies lines")

    tasks = worker.until(lambda: rest(port, "GET", "/connectors/source/status").get("tasks"), "the task has a worker")
    victim = workers.pop(int(tasks[0]["worker_id"].split(":")[1]))
    ((port, survivor),) = workers.items()
    append_lines(victim)
    victim.kill()
    append_lines(survivor)
    kill_coordinator(cx, "connect")
    append_lines(survivor)
    copy = cx.directory / "lines.out"
    copy.touch()
    sink = {"connector.class": "FileStreamSink", "file": str(copy), "topics": "lines"}
    survivor.until(lambda: rest(port, "PUT", "/connectors/sink/config", sink), "the sink is created")
    survivor.until(lambda: lines[-1] + b"\n" in copy.read_bytes(), "the sink has the last line")
    equal([record.value() for record in read_committed(cx, "lines", 1)], lines, "the topic")
    equal(set(copy.read_bytes().splitlines()), set(lines), "the file of the sink")
    offsets = survivor.until(lambda: rest(port, "GET", "/connectors/source/offsets"), "the offsets are read")
    equal(offsets["offsets"][0]["offset"]["position"], path.stat().st_size, "the stored position")


def worker_properties(cx):
    return {
        "bootstrap.servers": cx.bootstrap,
        "exactly.once.source.support": "enabled",
        "offset.storage.partitions": 2,
        "status.storage.partitions": 2,
        "scheduled.rebalance.max.delay.ms": 0,
        "plugin.discovery": "service_load",
        **{f"{store}.storage.replication.factor": -1 for store in STORES},
    }


def start_worker(cx, port):
    properties = {
        **worker_properties(cx),
        **{f"{store}.storage.topic": f"connect-{store}" for store in STORES},
        **{f"{part}.converter": "org.apache.kafka.connect.storage.StringConverter" for part in ("key", "value")},
        "group.id": "connect",
        "listeners": f"http://127.0.0.1:{port}",
        "consumer.isolation.level": "read_committed",
    }
    return Application(cx, f"worker-{port}", "org.apache.kafka.connect.cli.ConnectDistributed", properties)


def rest(port, method, path, body=None):
    """Returns the worker's answer, or an empty one while the worker starts or rebalances."""
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        assert response.status != 400, response.read()
        return json.load(response) if response.status < 300 else {}
    except OSError:
        return {}
    finally:
        connection.close()


def mirror_properties(cx, kafka):
    intervals = ("refresh.topics", "refresh.groups", "emit.checkpoints", "sync.group.offsets")
    properties = {
        "clusters": "kafka, chronik",
        "kafka->chronik.enabled": "true",
        "chronik->kafka.enabled": "true",
        "topics": "orders",
        "groups": "billing",
        "sync.group.offsets.enabled": "true",
        "offset.lag.max": 0,
        "dedicated.mode.enable.internal.rest": "true",
        "listeners": f"http://127.0.0.1:{free_port()}",
        "plugin.discovery": "service_load",
        "replication.factor": -1,
        **{f"{topic}.topic.replication.factor": -1 for topic in ("checkpoints", "heartbeats", "offset-syncs")},
        **{f"{task}.interval.seconds": 2 for task in intervals},
    }
    for name, side in (("kafka", kafka), ("chronik", cx)):
        properties |= {f"{name}.{key}": value for key, value in worker_properties(side).items()}
        properties[f"{name}.consumer.isolation.level"] = "read_committed"
    return properties


def send_orders(cx, first):
    """Sends the same records in an aborted and then in a committed transaction."""
    producer = cx.producer(transactional_id="orders", compression_type="lz4")
    producer.init_transactions(60)
    for end in (producer.abort_transaction, producer.commit_transaction):
        producer.begin_transaction()
        for number in range(first, first + RECORDS):
            value = f"{cx.against} {number}" if number % 10 else None
            producer.produce("orders", value, f"key {number}", number % PARTITIONS, headers={"number": str(number)})
        equal(producer.flush(60), 0, "unsent records")
        end(60)


def compare_topics(mirror, name, source, target, count):
    def content(cx, topic):
        records = read_committed(cx, topic, PARTITIONS)
        return [(r.partition(), r.key(), r.value(), r.headers(), r.timestamp()) for r in records]

    copy = f"{name}.orders"
    mirror.until(lambda: copy in target.admin().list_topics(timeout=60).topics, f"{copy} is created")
    target.wait_for_topic(copy, PARTITIONS)
    mirror.until(lambda: len(content(target, copy)) >= count, f"{copy} has {count} records")
    original = content(source, "orders")
    equal(len(original), count, f"committed records of {name}")
    equal(content(target, copy), original, copy)
    (configs,) = target.admin().describe_configs([ConfigResource("topic", copy)]).values()
    equal(configs.result(60)["retention.ms"].value, "-1", f"retention of {copy}")


def compare_group_offsets(mirror, name, source, target):
    """The translated offset may repeat records, but must not skip the first unread one."""

    def last_offset(cx, topic):
        return read_committed(cx, topic, 1)[-1].offset()

    copy, consumer = f"{name}.orders", source.consumer("billing")
    mirror.until(lambda: commit(consumer, "orders", last_offset(source, "orders")), "the group has committed")
    mirror.until(lambda: committed_offset(target, "billing", copy) > 0, f"the group has an offset in {copy}")
    assert committed_offset(target, "billing", copy) <= last_offset(target, copy)
