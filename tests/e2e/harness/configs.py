"""Reads and changes the configs of topics and brokers."""

from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

from harness.context import equal
from harness.messages import call

DELETE = 1
SET = 0
BROKER = 4
RESTORE_NOTES = ("chronik.restore.origin", "chronik.restore.open.transactions")


def config_values(cx, kind, name):
    [described] = cx.admin().describe_configs([ConfigResource(kind, name)]).values()
    return {key: entry.value for key, entry in described.result(30).items() if key not in RESTORE_NOTES}


def try_change_broker(node, configs, broker="1"):
    """Sets configs of a broker, or deletes those whose value is `None`. Returns the error message, if any."""
    changes = [{"Name": name, "ConfigOperation": DELETE if value is None else SET, "Value": value} for name, value in configs.items()]
    resource = {"ResourceType": BROKER, "ResourceName": broker, "Configs": changes}
    (response,) = call(node, "IncrementalAlterConfigs", {"Resources": [resource]})["Responses"]
    return response["ErrorCode"] and (response["ErrorMessage"] or f"error {response['ErrorCode']}")


def change_broker(node, configs, broker="1"):
    equal(try_change_broker(node, configs, broker), 0)


def describe_configs(cx, kind, name):
    resource = ConfigResource(kind, name)
    return cx.admin().describe_configs([resource])[resource].result(20)


def alter_topic(cx, topic, changes):
    alteration(cx, topic, changes).result(20)


def set_topic_configs(cx, topic, configs):
    alter_topic(cx, topic, [(name, value, AlterConfigOpType.SET) for name, value in configs.items()])


def alteration(cx, topic, changes):
    entries = [ConfigEntry(name, value, incremental_operation=operation) for name, value, operation in changes]
    resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=entries)
    return cx.admin().incremental_alter_configs([resource])[resource]
