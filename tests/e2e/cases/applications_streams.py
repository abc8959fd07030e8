"""The system test drivers of Kafka Streams, with exactly-once processing. Each run kills an instance and a node."""

from confluent_kafka import TopicPartition
from harness.applications import SOURCES, Application, kill_coordinator, long_case, read_committed
from harness.context import equal
from harness.offsets import committed_offsets

PARTITIONS = 3
SMOKE_TOPICS = ["data", "echo", "max", "min", "min-suppressed", "min-raw", "dif", "sum", "sws-raw", "sws-suppressed", "cnt", "avg", "tagg", "fk"]
EOS_TOPICS = ["data", "echo", "min", "sum", "repartition", "max", "cnt"]
SMOKE_JARS = ["smoke", "streams-fixtures", "clients-fixtures"]
EOS_JARS = ["eos", "eos-clients"]


@long_case()
def smoke_classic_protocol_one_node(cx):
    smoke(cx, "classic")


@long_case()
def smoke_streams_protocol_one_node(cx):
    smoke(cx, "streams")


@long_case(nodes=3)
def smoke_classic_protocol_three_nodes(cx):
    smoke(cx, "classic")


@long_case(nodes=3)
def smoke_streams_protocol_three_nodes(cx):
    smoke(cx, "streams")


# StreamsEosTest always asks for three replicas.
@long_case(nodes=3)
def eos_classic_protocol_three_nodes(cx):
    eos(cx, "classic")


@long_case(nodes=3)
def eos_streams_protocol_three_nodes(cx):
    eos(cx, "streams")


def smoke(cx, protocol):
    start = starter(cx, "StreamsSmokeTest", SMOKE_JARS, protocol, SMOKE_TOPICS)
    victim, survivor = start("victim", "process"), start("survivor", "process")
    for instance in (victim, survivor):
        instance.wait_for("REBALANCING -> RUNNING")
    properties = {"bootstrap.servers": cx.bootstrap}
    driver = Application(cx, "driver", SOURCES / "SmokeDriver.java", properties, drivers=SMOKE_JARS)
    inject_faults(cx, "SmokeTest", victim, survivor)
    survivor.until(lambda: "5000 records produced" in driver.output, "the driver has sent its records")
    lines = driver.finish().splitlines()
    assert {"ALL-RECORDS-DELIVERED", "SUCCESS"} <= set(lines), "\n".join(lines[-30:])[-3000:]
    assert "PROCESSED-MORE-THAN-GENERATED" not in lines
    assert "SMOKE-TEST-CLIENT-CLOSED" in survivor.stop(), survivor.output[-3000:]


def eos(cx, protocol):
    start = starter(cx, "StreamsEosTest", EOS_JARS, protocol, EOS_TOPICS)
    victim, survivor = start("victim", "process-complex"), start("survivor", "process-complex")
    driver = start("driver", "run")
    inject_faults(cx, "EosTest", victim, survivor)
    driver.stop()
    # The verifier only checks up to the committed offsets, so it would accept an application that is stuck.
    sent = len(read_committed(cx, "data", PARTITIONS))
    survivor.until(lambda: len(read_committed(cx, "cnt", PARTITIONS)) >= sent, "all records are processed")
    output = survivor.stop()
    assert "EOS-TEST-CLIENT-CLOSED" in output and "EOS-TEST-CLIENT-EXCEPTION" not in output, output[-3000:]
    start("verifier", "verify-complex").wait_for("ALL-RECORDS-DELIVERED")
    equal(len(read_committed(cx, "cnt", PARTITIONS)), sent, "results")


def starter(cx, main_class, jars, protocol, topics):
    """Creates the topics, and returns a function that starts the driver's class with a command."""
    for topic in topics:
        cx.topic(name=topic, partitions=PARTITIONS)

    def start(name, command):
        properties = {
            "bootstrap.servers": cx.bootstrap,
            "group.protocol": protocol,
            "processing.guarantee": "exactly_once_v2",
            "commit.interval.ms": 1000,
            "transaction.timeout.ms": 30_000,
            "state.dir": cx.directory / "data" / name,
            **({"session.timeout.ms": 15_000} if protocol == "classic" else {}),
        }
        return Application(cx, name, f"org.apache.kafka.streams.tests.{main_class}", properties, command, drivers=jars)

    return start


def inject_faults(cx, group, victim, survivor):
    """Kills the coordinator and then an instance, each while transactions are being committed."""
    consumer = cx.consumer(group, isolation_level="read_uncommitted")

    def committed():
        return committed_offsets(consumer, [TopicPartition("data", partition) for partition in range(PARTITIONS)])

    def wait_for_commit():
        before = [partition.offset for partition in committed()]
        survivor.until(lambda: any(now.offset > old for now, old in zip(committed(), before)), "offsets are committed")

    victim.wait_for("processed 100 records")
    wait_for_commit()
    kill_coordinator(cx, group)
    wait_for_commit()
    assert victim.running() and "-> PENDING_ERROR" not in victim.output, victim.output[-3000:]
    victim.kill()
