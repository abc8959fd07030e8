"""Measures the tables of one node, beside Iceberg's sink for Kafka Connect. It prints the figures, and has no limits."""

import argparse
import json
import os
import random
import re
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from harness import tables
from harness.api import Api
from harness.broker import free_port
from harness.context import Context, OwnProcess
from harness.schema_registry import Registry
from harness.table_readers import Readers

FIELDS = {"id": "integer", "customer": "string", "item": "string", "count": "integer", "price": "number", "paid": "boolean", "note": "string"}
SCHEMA = json.dumps({"type": "object", "properties": {name: {"type": kind} for name, kind in FIELDS.items()}})
WORDS = [f"{word}{number}" for word in ("tea", "jam", "bread", "butter") for number in range(250)]
PARTITIONS, WAIT_S = 4, 3600


def main():
    figures = {figure.__name__: figure for figure in (cpu, memory, delay, files)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=figures, action="append")
    parser.add_argument("--records", type=int, default=2_000_000)
    parser.add_argument("--tables", type=int, default=100)
    parser.add_argument("--commits", type=int, default=1000)
    parser.add_argument("--interval-s", type=int, default=5)
    options = parser.parse_args()
    for name in options.only or figures:
        with tempfile.TemporaryDirectory() as directory:
            cx = Context("chronik", directory, {})
            try:
                figures[name](cx, cx.use(cx.new_broker("node", limits={"memory": "1GiB"})).start(), options)
            finally:
                cx.close()


def cpu(cx, node, options):
    """The sink first copies a fifth as many records, which do not count. The node's time includes its fetches; the sink's does not."""
    producer, topic = cx.producer(), new_topic(cx, node, PARTITIONS)
    size_gb = send(producer, topic, options.records) / 1e9
    began_s = cpu_seconds(node.pid)
    switch_on(node, topic, 1000 * options.interval_s)
    wait(lambda: checked(tables.status(node, topic))["rows"] == options.records)
    ours_s = cpu_seconds(node.pid) - began_s
    print(f"{options.records} JSON records, {size_gb * 1000:.0f} MB")
    print(f"Chronik:      {ours_s / size_gb:.1f} CPU-s per GB, {memory_mib(node.pid, 'VmHWM')} MiB at most for the whole node")

    sink = Sink(cx, topic := cx.topic(PARTITIONS), options.interval_s)
    for count in (options.records // 5, options.records):
        began_s, rows = cpu_seconds(sink.process.pid), sink.rows() + count
        send(producer, topic, count)
        wait(lambda rows=rows: sink.rows() >= rows)
    theirs_s = cpu_seconds(sink.process.pid) - began_s
    print(f"Connect sink: {theirs_s / size_gb:.1f} CPU-s per GB, {memory_mib(sink.process.pid, 'VmHWM')} MiB at most")
    print(f"CPU of Chronik / CPU of the sink: {ours_s / theirs_s:.2f}")


def memory(cx, node, options):
    """One table gets as many records as all the others together. Every second one is an upsert table."""
    producer, topics = cx.producer(), [new_topic(cx, node, 1) for _ in range(options.tables)]
    for index, topic in enumerate(topics):
        send(producer, topic, options.records // (len(topics) if index else 1))
    node.stop()
    before_mib = memory_mib(node.start().pid, "VmRSS")
    for index, topic in enumerate(topics):
        switch_on(node, topic, 1000 * options.interval_s, ("append", "upsert")[index % 2])
    wait(lambda: all(checked(table)["behind_offsets"] == 0 for table in Api(node).items("/tables", limit=len(topics))))
    print(f"{len(topics)} tables: the node grows by at most {memory_mib(node.pid, 'VmHWM') - before_mib} MiB; their share of 1 GiB is 204 MiB")


def delay(cx, node, options):
    """The time from sending a record until the catalog has its row, for twelve intervals."""
    producer, topic, sent, delays = cx.producer(), new_topic(cx, node, 1), [], []
    switch_on(node, topic, 1000 * options.interval_s)
    count = 12 * options.interval_s * 100

    def keep_sending():
        for _ in range(count):
            sent.append(time.monotonic())
            send(producer, topic, 1)
            time.sleep(0.01)

    threading.Thread(target=keep_sending, daemon=True).start()
    while len(delays) < count:
        rows = checked(tables.status(node, topic))["rows"]
        delays += [time.monotonic() - at for at in sent[len(delays) : rows]]
        time.sleep(0.05)
    print(f"from a record to its row, p99: {sorted(delays)[count * 99 // 100]:.2f} s at an interval of {options.interval_s} s")


def files(cx, node, options):
    producer, topic, most = cx.producer(), new_topic(cx, node, 100), 0
    switch_on(node, topic, 10)
    for commit in range(1, options.commits + 1):
        send(producer, topic, 500)
        most = max(most, checked(tables.until(node, topic, rows=500 * commit))["files"])
    table = Readers.of(node).table(topic)
    print(
        f"after at least {options.commits} commits on 100 partitions: {len(table.scan().plan_files())} files, and never more than {most}; {len(table.snapshots())} snapshots"
    )


class Sink:
    """One task in a standalone worker, with the JVM options of Kafka's start script and a catalog in a directory."""

    def __init__(self, cx, topic, interval_s):
        self.lake, self.log = cx.directory / "lake", cx.directory / "connect.log"
        worker = {
            "bootstrap.servers": cx.bootstrap,
            "listeners": f"http://127.0.0.1:{free_port()}",
            "plugin.discovery": "service_load",
            # An idle task answers its coordinator only so often.
            "offset.flush.interval.ms": 500 * interval_s,
            "offset.storage.file.filename": cx.directory / "offsets",
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": "false",
        }
        connector = {
            "name": "sink",
            "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
            "topics": topic,
            "iceberg.tables": "topics.sink",
            "iceberg.tables.auto-create-enabled": "true",
            "iceberg.catalog.type": "hadoop",
            "iceberg.catalog.warehouse": f"file://{self.lake}",
            "iceberg.control.topic": cx.topic(),
            "iceberg.control.commit.interval-ms": 1000 * interval_s,
        }
        paths = [cx.directory / f"{name}.properties" for name in ("worker", "connector")]
        for path, properties in zip(paths, (worker, connector), strict=True):
            path.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        jars = f"{os.environ['E2E_KAFKA_JARS']}/*:{os.environ['E2E_ICEBERG']}/*"
        command = ["java", "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-cp", jars, "org.apache.kafka.connect.cli.ConnectStandalone", *paths]
        with self.log.open("wb") as log:
            self.process = cx.own(OwnProcess(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log))).process

    def rows(self):
        assert self.process.poll() is None and "unrecoverable exception" not in self.log.read_text(), self.log.read_text()[-3000:]
        texts = (path.read_text() for path in self.lake.glob("topics/sink/metadata/v*.metadata.json"))
        return max((int(snapshot["summary"]["total-records"]) for text in texts for snapshot in json.loads(text)["snapshots"]), default=0)


def new_topic(cx, node, partitions):
    Registry(node).register(f"{(topic := cx.topic(partitions))}-value", SCHEMA, schemaType="JSON")
    return topic


def switch_on(node, topic, interval_ms, mode="append"):
    Api(node).patch(f"/topics/{topic}", {"configs": {"chronik.table": mode, "chronik.table.interval.ms": str(interval_ms)}})


def send(producer, topic, count):
    """Returns the bytes of the values."""
    size = 0
    for index in range(count):
        number, (item, *note) = random.getrandbits(40), random.choices(WORDS, k=8)
        values = number, f"customer-{number % 100_000}", item, number % 9, number % 9999 / 100, number % 2 == 0, " ".join(note)
        value = json.dumps(dict(zip(FIELDS, values, strict=True)))
        producer.produce(topic, value, str(number))
        size += len(value)
        if index % 50_000 == 49_999:
            producer.flush()
    producer.flush()
    return size


def checked(status):
    """A stopped table would be waited for in vain, and bad rows cost less than converted ones."""
    assert status["state"] != "stopped" and status["bad_rows"] == 0, status
    return status


def wait(condition):
    """Asks rarely, because the node's answers count as its CPU time."""
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline, "the rows do not arrive"
        time.sleep(0.5)


def cpu_seconds(pid):
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def memory_mib(pid, name):
    return int(re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) >> 10


if __name__ == "__main__":
    main()
