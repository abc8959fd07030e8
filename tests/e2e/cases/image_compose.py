"""Compose files of the kinds that are written for Kafka's images, with Chronik's image in their place."""

import re

from harness.compose import Compose, serves_the_host
from harness.containers import ROOT
from harness.context import equal, eventually
from harness.engine import Engine
from harness.registry import breadth, case

FILES = ROOT / "tests/e2e/compose"


@case(only_chronik=True)
def confluent_with_zookeeper(cx):
    one_broker(cx, (FILES / "confluent-zookeeper.yaml").read_text())


@case(only_chronik=True)
def bitnami(cx):
    one_broker(cx, (FILES / "bitnami.yaml").read_text())


@case(only_chronik=True)
def wurstmeister(cx):
    one_broker(cx, (FILES / "wurstmeister.yaml").read_text())


@case(only_chronik=True)
def a_start_script_with_properties(cx):
    one_broker(cx, (FILES / "properties.yaml").read_text())


@case(only_chronik=True)
def the_file_of_the_manual(cx):
    page = (ROOT / "docs/operate/development.md").read_text()
    one_broker(cx, re.search(r"```yaml\n(services:.*?)```", page, re.DOTALL)[1], "kafka")


@breadth
@case(nodes=3, only_chronik=True)
def three_brokers(cx):
    compose = Compose(cx, (FILES / "three-brokers.yaml").read_text()).up()
    compose.completed("setup")
    serves_the_host(cx, compose.engine, 10000, 10001, 10002)
    equal(compose.engine.stop("broker-0"), 0)
    equal(compose.engine.shell("broker-2", "chronik-server consume copies-3 --exit"), "first\n")
    compose.engine.shell("broker-2", "cub kafka-ready -b localhost:10002 2 60")
    compose.engine.pull_the_plug("broker-1")
    eventually(lambda: compose.engine.execute("broker-2", "cub", "kafka-ready", "2", "2").returncode == 1, "a dead broker is not counted")


@case(only_chronik=True)
def a_volume_with_data_of_kafka_stays_untouched(cx):
    compose = Compose(cx, (FILES / "confluent-zookeeper.yaml").read_text())
    volume = compose.engine.directory / "records"
    volume.mkdir()
    (volume / "meta.properties").write_text("version=0\nbroker.id=1\ncluster.id=q1Sh-9_ISia_zwGINzRvyQ\n")
    compose.start("broker")
    assert compose.engine.wait("broker") != 0
    assert "/var/lib/kafka/data" in compose.engine.log("broker"), compose.engine.log("broker")
    equal([path.name for path in volume.iterdir()], ["meta.properties"])


@case(only_chronik=True)
def earlier_uses_of_the_image_work(cx):
    engine = cx.use(cx.use_cluster(Engine(cx.directory, ["node"])))
    volumes = {engine.image.volume: engine.directory / "own"}
    engine.run("node", {"KAFKA_PORT": "tcp://10.77.0.1:9092"}, volumes=volumes)
    engine.shell("node", "kafka-topics --create --topic kept")
    for command in ("link", "groups", "users", "topic list", "-d data start", "chronik-server"):
        assert "Usage: chronik-server" in engine.shell("node", f"chronik-entrypoint {command} --help"), command
    assert "unrecognized subcommand" in engine.execute("node", "chronik-entrypoint", "strat").stderr
    equal(engine.stop("node"), 0)
    assert "KafkaServer" not in engine.log("node")

    engine.run("node", volumes=volumes | {"/var/lib/kafka/data": engine.directory / "other"})
    equal(engine.shell("node", "kafka-topics --list --exclude-internal"), "kept\n", "a node with data keeps its directory")
    equal(engine.stop("node"), 0)
    assert "KafkaServer" not in engine.log("node")


@case(only_chronik=True)
def files_in_the_home_directory_do_not_move_the_node(cx):
    engine = cx.use(cx.use_cluster(Engine(cx.directory, ["node"])))
    volumes = {engine.image.volume: engine.directory / "home", "/records": engine.directory / "records"}
    engine.run("node", {"KAFKA_LOG_DIRS": "/records"}, volumes=volumes)
    engine.shell("node", "kafka-topics --create --topic kept; test -e /records/node.properties; touch /var/lib/chronik/{.bash_history,notes}")
    equal(engine.stop("node"), 0)
    engine.run("node", {"KAFKA_LOG_DIRS": "/records"}, volumes=volumes)
    equal(engine.shell("node", "kafka-topics --list --exclude-internal"), "kept\n")


@case(only_chronik=True)
def properties_in_a_mounted_directory_apply(cx):
    engine = cx.use(cx.use_cluster(Engine(cx.directory, ["node"])))
    config = engine.directory / "config"
    config.mkdir()
    (config / "server.properties").write_text("num.partitions=5\n")
    own = engine.directory / "own"

    def check(topic, partitions, **variables):
        engine.run("node", variables, volumes={"/opt/kafka/config": config, engine.image.volume: own})
        described = engine.shell("node", f"kafka-topics --create --topic {topic}; kafka-topics --describe --topic {topic}")
        assert f"PartitionCount: {partitions}" in described, described
        equal(engine.stop("node"), 0)

    check("new", 5)
    check("restarted", 5)
    # The directory of an earlier release lacks this file.
    (own / "kafka-variables").unlink()
    check("upgraded", 1)
    check("requested", 5, CHRONIK_KAFKA_VARIABLES="true")


def one_broker(cx, text, name="broker"):
    """The file creates `orders` with three partitions, publishes port 9092, and has a volume that outlives the container."""
    compose = Compose(cx, text).up()
    if "setup" in compose.services:
        assert "Created topic orders.\n" in compose.completed("setup")
    topic = serves_the_host(cx, compose.engine, 9092)
    equal(len(cx.admin().list_topics(timeout=30).topics["orders"].partitions), 3, "partitions")
    equal(compose.engine.stop(name), 0, "exit code after SIGTERM")
    compose.start(name)
    assert topic in compose.engine.shell(name, "kafka-topics --list").split()
    equal(compose.engine.shell(name, f"chronik-server consume {topic} --exit"), "a record\n")
