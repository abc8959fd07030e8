"""Java applications of Apache Kafka as processes of a case, and the topics that they write."""

import os
import subprocess
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, KafkaError, KafkaException, TopicPartition

from harness.broker import java
from harness.context import eventually
from harness.groups import OFFSETS_TOPIC, coordinator, other_than
from harness.process import Process
from harness.registry import case

SOURCES = Path(__file__).resolve().parents[2] / "kafka"
WAIT_S = 240
SETTINGS = {
    "auto.create.topics.enable": "false",
    "transaction.state.log.num.partitions": "4",
    "group.streams.min.heartbeat.interval.ms": "200",
    "group.streams.heartbeat.interval.ms": "200",
    "group.streams.min.session.timeout.ms": "15000",
    "group.streams.session.timeout.ms": "15000",
    "group.streams.initial.rebalance.delay.ms": "0",
    "group.streams.assignment.interval.ms": "0",
    "group.streams.num.standby.replicas": "1",
}


def long_case(nodes=1):
    """Registers a case for `cargo xtask faults` only."""
    if not os.environ.get("E2E_WHOLE"):
        return lambda function: function
    return case(settings=SETTINGS, fresh=True, nodes=nodes, timeout_s=900)


class Application(Process):
    """A JVM whose first argument is a properties file. `drivers` names the test jars that it needs."""

    def __init__(self, cx, name, main_class, properties, *arguments, drivers=()):
        self.name = name
        self.log_path = cx.directory / f"{name}.log"
        path = cx.directory / f"{name}.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        command = java("-Xmx512m", f"-Djava.io.tmpdir={cx.directory}")
        command[-1] += "".join(f":{os.environ['E2E_KAFKA_JARS']}/drivers/{jar}.jar" for jar in drivers)
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen([*command, main_class, path, *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        cx.end_with_case(self)

    @property
    def output(self):
        return self.log_path.read_text(errors="replace")

    def until(self, condition, what):
        """Waits for a condition, and fails early if the application ends before it holds."""

        def holds():
            was_running, value = self.running(), condition()
            assert value or was_running, f"{self.name} ended before {what}:\n{self.output[-3000:]}"
            return value

        return eventually(holds, lambda: f"{what}; {self.name} printed:\n{self.output[-3000:]}", WAIT_S)

    def wait_for(self, text):
        self.until(lambda: text in self.output, f"it prints {text!r}")

    def finish(self):
        """Waits for the end of the process and returns its output."""
        self.until(lambda: not self.running(), "it ends")
        return self.output

    def stop(self):
        self.process.terminate()
        return self.finish()


def read_committed(cx, topic, partitions):
    """Returns the committed records of a topic, ordered by partition and offset."""
    consumer = cx.consumer(isolation_level="read_committed", enable_partition_eof=True)
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])
    records, ended = [], set()

    def is_read():
        for message in consumer.consume(10_000, timeout=0.2):
            if message.error() is None:
                records.append(message)
            elif message.error().code() == KafkaError._PARTITION_EOF:
                ended.add(message.partition())
            else:
                raise KafkaException(message.error())
        return len(ended) == partitions

    eventually(is_read, f"{topic} is read to its end", WAIT_S)
    consumer.close()
    return sorted(records, key=lambda record: (record.partition(), record.offset()))


def kill_coordinator(cx, group):
    """Kills the node that coordinates a group and starts it again; in a cluster after another node has taken over."""
    node = cx.broker if cx.nodes == 1 else coordinator(cx, group)
    if cx.nodes > 1:
        cx.cluster.wait_in_sync(OFFSETS_TOPIC)
    node.kill()
    if cx.nodes > 1:
        eventually(lambda: other_than(cx, group, node), f"another node coordinates {group}", WAIT_S)
    node.start()
