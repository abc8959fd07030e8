"""Group configs and client metrics subscriptions (KIP-714) in a cluster."""

import logging
import logging.handlers

from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.conversation import Connection
from harness.registry import case
from kafka.protocol.admin.configs import AlterConfigsRequest, DescribeConfigsRequest

CLIENT_METRICS, GROUP = 16, 32


@case(nodes=3)
def configs_reach_every_node_and_survive_a_crash(cx):
    cluster = cx.cluster
    configs = [(GROUP, "share.auto.offset.reset", "earliest"), (CLIENT_METRICS, "interval.ms", "1234")]
    follower, absent = cluster.others(cluster.metadata_leader())
    absent.kill()
    for kind, name, value in configs:
        alter(follower.port, kind, {name: value})
    cluster.kill()
    cluster.come_back()

    def known_everywhere():
        return all(describe(node.port, kind, name) == value for node in cluster.nodes for kind, name, value in configs)

    eventually(tolerant(known_everywhere), "every node describes the configs")


@case(nodes=3, only_chronik=True)
def a_client_pushes_the_subscribed_metrics(cx):
    alter(cx.cluster[1].port, CLIENT_METRICS, {"metrics": "*", "interval.ms": "100", "match": "client_software_name=confluent.*"})
    eventually(
        lambda: all(describe(node.port, CLIENT_METRICS, "metrics") == "*" for node in cx.cluster.nodes),
        "every node has the subscription",
    )
    logger, lines = logging.getLogger("client"), logging.handlers.BufferingHandler(100_000)
    logger.addHandler(lines)
    logger.setLevel(logging.DEBUG)
    producer = cx.producer(debug="telemetry", logger=logger)

    def pushed_twice():
        producer.poll(0.1)
        return sum("PushTelemetryRequest succeeded" in line.getMessage() for line in lines.buffer) >= 2

    eventually(pushed_twice, "the node accepts two pushes")


def alter(port, kind, configs):
    resource = AlterConfigsRequest.AlterConfigsResource
    configs = [resource.AlterableConfig(name=name, value=value) for name, value in configs.items()]
    request = AlterConfigsRequest(resources=[resource(resource_type=kind, resource_name="r", configs=configs)])
    equal(Connection(port, "c").call(request, 2)["responses"][0]["error_code"], 0)


def describe(port, kind, name):
    resource = DescribeConfigsRequest.DescribeConfigsResource(resource_type=kind, resource_name="r", configuration_keys=[name])
    return Connection(port, "c").call(DescribeConfigsRequest(resources=[resource]), 4)["results"][0]["configs"][0]["value"]
