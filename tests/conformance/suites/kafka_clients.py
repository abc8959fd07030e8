"""Apache Kafka's integration tests of its own Java clients. They speak to an interface that stands for a cluster; a class of ours,
first on the class path, gives each test a fresh broker as a process (kafka-clients/src)."""

import json
import os
import subprocess
import xml.etree.ElementTree as xml
from pathlib import Path

from core import registry
from core.outcome import FAIL, Outcome

HERE = Path(__file__).resolve().parents[1] / "kafka-clients"
SOURCES = sorted((HERE / "src").rglob("*.java"))

TITLE = "Apache Kafka's client integration tests"
VERSION = xml.parse(HERE / "pom.xml").find("{*}properties/{*}kafka.version").text
ABOUT = (
    "The tests of Apache Kafka for its own consumer, producer and admin client, from Maven Central "
    "(`kafka-clients-integration-tests`, classifier `test`). Each test gets a new broker in a separate process, also for "
    "Apache Kafka. Tests that access objects inside the broker, or load a Java class into it, are skipped on both. Tests that "
    "need several brokers or read the broker's Java metrics fail on both. `GroupAuthorizerIntegrationTest` runs with users in the "
    "place of its principal type `Group`, through the relay of the security tests below."
)
SETTINGS = {}
PINS = [HERE / "pom.xml", *SOURCES]
# Two minutes of it: the classes whose tests do not wait for time-outs.
SUBSET = [
    f"{name}Test.*"
    for name in (
        "AdminFenceProducers AutoTopicCreation ClientTelemetry ConcurrentListOffsetsRequest ConsumerIntegration DescribeProducersWithBrokerId "
        "ListOffsetsIntegration MetadataVersionIntegration PlaintextConsumerAssign PlaintextConsumerClose "
        "PlaintextConsumerCommit PlaintextConsumerFetch PlaintextConsumerSubscription ProducerSendWhileDeletion"
    ).split()
] + [
    "PlaintextConsumerTest.testClassic*",
    "DescribeAuthorizedOperationsTest.*",
    "DynamicGroupConfigIntegrationTest.*",
    "ProducerIntegrationTest.testTransactionWithAndWithoutSend*",
    "ShareConsumerTest.testExplicitAcknowledgeReleasePollAccept",
    "ShareConsumerTest.testReadCommittedIsolationLevel",
]
# Most of these wait for several heartbeats of a KIP-848 group, five seconds each.
SUBSET_EXCEPT = [
    "PlaintextConsumerSubscriptionTest.testAsync*",
    "*.testRe2JPatternSubscriptionAndTopicSubscription*",
    "*.testAsyncConsumerAutoCommitIntercept",
    "*.testAsyncConsumerAutoCommitOnRebalance",
    "*.testAsyncConsumerCloseWithDefault*",
    "*.testAsyncConsumerLowMaxFetchSize*",
    "*AlwaysFailedListenerWithGroupProtocolConsumer*",
]

# Below the range that the system takes outgoing ports from, and beside the one of the other suites' brokers. CONFORMANCE_PORTS
# (`FIRST-LAST`) moves it, for two runs on one machine that shall not meet.
FIRST_PORT, LAST_PORT = map(int, os.environ.get("CONFORMANCE_PORTS", "22600-22699").split("-"))
SUITE_TIMEOUT_S = 3 * 3600
# Three minutes for a start of the machine; a test that hangs ends it earlier by itself.
LIST_TIMEOUT_S = 180
JAVA = ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx512m"]


def prepare(cache):
    lib = cache / "lib"
    maven = ["mvn", "-q", "-B", "-f", HERE / "pom.xml", "dependency:copy-dependencies", f"-DoutputDirectory={lib}"]
    subprocess.run(maven, check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["javac", "-nowarn", "-d", cache / "classes", "-cp", f"{lib}/*", *SOURCES], check=True)


def tests(cx):
    """Each test is begun and given up at once: how often it is called, and with which settings, only it knows."""
    return [outcome.test for outcome in machine(cx, "list", None, LIST_TIMEOUT_S)]


def run(cx, names):
    """Distributes the tests over `cx.parallel` JVMs. All invocations of a method run in the same one."""
    methods = sorted({method_of(name) for name in names})
    lanes = [set(methods[lane :: cx.parallel]) for lane in range(cx.parallel)]
    return cx.in_parallel(run_lane(cx, lane, {name for name in names if method_of(name) in own}) for lane, own in enumerate(lanes))


def method_of(name):
    return name.partition("[")[0]


def run_lane(cx, lane, remaining):
    """Runs the tests in one JVM. If a test hangs and ends the JVM, another JVM runs the rest."""
    while remaining:
        before = len(remaining)
        for outcome in machine(cx, cx.against, remaining, SUITE_TIMEOUT_S, lane):
            if outcome.test in remaining:
                remaining.discard(outcome.test)
                yield outcome
        if len(remaining) == before:
            for name in sorted(remaining):
                yield Outcome(name, FAIL, 0, "the machine that runs the tests ended without telling of it")
            return


def machine(cx, against, names, timeout_s, lane=0):
    """Outcomes as a Java machine tells them. Its class path begins with the classes of ours that replace the suite's."""
    cache, arguments = registry.cache_of("kafka-clients"), []
    if names is not None:
        (cx.directory / f"names-{lane}").write_text("".join(f"{name}\n" for name in sorted(names)))
        arguments = [cx.directory / f"names-{lane}"]
    ports = (LAST_PORT + 1 - FIRST_PORT) // cx.parallel
    settings = {
        "conformance.against": against,
        "conformance.classes": ",".join(getattr(cx.module, "CLASSES", [])),
        "conformance.directory": cx.directory,
        "conformance.server": os.environ["E2E_SERVER"],
        "conformance.kafka.path": f"{cache / 'classes'}:{os.environ['E2E_KAFKA_JARS']}/*",
        "conformance.port.first": FIRST_PORT + lane * ports,
        "conformance.port.last": FIRST_PORT + (lane + 1) * ports - 1,
        "log4j2.configurationFile": HERE.parents[1] / "kafka" / "log4j2.properties",
    }
    command = [*JAVA, *(f"-D{key}={value}" for key, value in settings.items())]
    jars = [str(path) for path in sorted((cache / "lib").glob("*.jar"))]
    command += ["-cp", ":".join([str(cache / "classes"), *jars]), "chronik.conformance.Run", *arguments]
    for line in cx.lines(command, timeout_s, log=f"machine-{against}-{lane}"):
        if line.startswith('{"test":'):
            told = json.loads(line)
            yield Outcome(told["test"], told["outcome"], told["seconds"], told["note"])
