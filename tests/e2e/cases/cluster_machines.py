"""Three machines with the same file and the same ports: set up as the pages for operators say, and where only DNS knows where they are."""

import json
import os
import subprocess
import time
from pathlib import Path

from harness.context import equal, eventually
from harness.machines import OWN_ADDRESS, Machines
from harness.names import Names
from harness.registry import breadth, case

PAGES = Path(__file__).resolve().parents[3] / "docs" / "operate"
NAMES = [f"node{number}.example.com" for number in (1, 2, 3)]
SERVICE = "chronik-headless.default.svc.cluster.local"
PODS = [f"chronik-{ordinal}.{SERVICE}" for ordinal in (0, 1, 2)]
PORTS = {"wal": 9291, "raft": 5001}
RECORDS = 500
HEALTHY, DEGRADED = 0, 10


@case(nodes=3, only_chronik=True, timeout_s=240)
def three_machines_as_the_pages_say(cx):
    """A node is a machine here: one that is gone answers nothing, not even that nobody listens."""
    file = cx.directory / "chronik.toml"
    file.write_text(file_of_the_page())
    machines = cx.use_cluster(Machines(cx.directory, NAMES, bootstrap=f"{NAMES[0]}:9092"))
    for name in NAMES:
        switch_on(machines, name, file)
    eventually(lambda: status(file)[0] == HEALTHY, "the cluster is healthy", timeout_s=60)
    topic = cx.topic(partitions=3)
    sent = produce(cx, topic, "together")
    equal({node["kafka"] for node in status(file)[1]["nodes"]}, {f"{name}:9092" for name in NAMES}, "where clients are sent")

    lost = NAMES[2]
    machines.pull_the_plug(lost)
    sent |= produce(cx, topic, "one is gone")
    eventually(lambda: status(file)[0] == DEGRADED, "one is missed", timeout_s=60)
    switch_on(machines, lost, file)
    eventually(lambda: status(file)[0] == HEALTHY, "it is back, with everything", timeout_s=60)
    equal(consume(cx, topic, len(sent)), sent, "records")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240)
def nodes_that_dns_knows(cx):
    """As in Kubernetes: the list says who there is, a headless service where; a pod that comes back has another address."""
    file = cx.directory / "chronik.toml"
    file.write_text(file_with_dns())
    machines = cx.use_cluster(Machines(cx.directory, PODS, bootstrap=f"{PODS[0]}:9092"))
    names = Names(OWN_ADDRESS)
    names.services = {f"_{port}._tcp.{SERVICE}": [(pod, number) for pod in PODS] for port, number in PORTS.items()}
    names.addresses = dict(machines.addresses)
    for pod in PODS:
        switch_on(machines, pod, file, PODS)
    eventually(lambda: status(file)[0] == HEALTHY, "the cluster is healthy", timeout_s=60)
    topic = cx.topic(partitions=3)
    sent = produce(cx, topic, "at first")

    moved = PODS[2]
    machines.pull_the_plug(moved)
    machines.move(moved, 33)
    names.addresses = dict(machines.addresses)
    switch_on(machines, moved, file, PODS)
    sent |= produce(cx, topic, "while one moves")
    eventually(lambda: status(file)[0] == HEALTHY, "the one that has moved has everything", timeout_s=60)
    equal(consume(cx, topic, len(sent)), sent, "records")
    asked = names.asked
    time.sleep(3)
    equal(names.asked, asked, "questions while all stay connected")


def file_with_dns():
    """Where the list has the ports between nodes, nobody is."""
    lines = ["[cluster.discovery]", 'mode = "dns"', f'dns_service = "{SERVICE}"']
    for number, pod in enumerate(PODS, 1):
        lines += ["[[peers]]", f"id = {number}", f'kafka = "{pod}:9092"']
        lines += [f'{port} = "nowhere-{number}.invalid:{port_number}"' for port, port_number in PORTS.items()]
    return "\n".join(lines) + "\n"


def file_of_the_page():
    """The file of `configuration.md`, as one that serves all nodes."""
    page = (PAGES / "configuration.md").read_text()
    block = page.split("\n## A cluster\n")[1].split("```toml\n")[1].split("```")[0]
    assert block.startswith("node_id = 1\n"), block
    return block.partition("\n")[2]


def switch_on(machines, name, file, names=NAMES):
    command = [os.environ["E2E_SERVER"], "start", "--config", file, "--data-dir", machines.directory / name]
    machines.switch_on(name, command, {"CHRONIK_NODE_ID": str(names.index(name) + 1)})


def status(file):
    """What the command says that the page names, asked from a machine that is no node."""
    command = [os.environ["E2E_SERVER"], "cluster", "status", "--config", file, "-o", "json"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    return done.returncode, json.loads(done.stdout or "null")


def produce(cx, topic, what):
    values, failed = {f"{what} {number}" for number in range(RECORDS)}, []
    producer = cx.producer(enable_idempotence=True)
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: error and failed.append(error))
    left = producer.flush(60)
    equal((left, failed[:5]), (0, []), f"records that were not acknowledged ({what})")
    return values


def consume(cx, topic, count):
    consumer = cx.consumer()
    consumer.subscribe([topic])
    read = []

    def more():
        read.extend(message.value().decode() for message in consumer.consume(1000, 1) if message.error() is None)
        return len(read) >= count

    eventually(more, f"{count} records are read", timeout_s=60)
    consumer.close()
    equal(len(read), len(set(read)), "records that were read once")
    return set(read)
