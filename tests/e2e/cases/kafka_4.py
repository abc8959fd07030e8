"""The node answers as a Kafka 4 does: functions that are off, log levels, and the spelling of configs and messages."""

import signal

from harness import acls, wire
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.messages import Caller, errors, values_of
from harness.registry import case

TOPIC, BROKER, LOGGER = 2, 4, 8
SET, DELETE, APPEND, SUBTRACT = range(4)
INVALID_CONFIG, INVALID_REQUEST = 40, 42
TOKEN_APIS = [f"{verb}DelegationToken" for verb in ("Create", "Renew", "Expire", "Describe")]
REQUESTS = "kafka.request.logger"


@case()
def tokens_and_voters_are_refused(cx):
    caller = connect(cx)
    for api in TOKEN_APIS:
        for version in caller.versions[api]:
            equal(errors(caller.call(api, {}, version)), {64}, f"{api} v{version}")
    voter = {"VoterId": 9, "VoterDirectoryId": bytes(range(16))}
    endpoint = {"TimeoutMs": 30_000, "Listeners": [{"Name": "CONTROLLER", "Host": "127.0.0.1", "Port": cx.port}]}
    for api, body in [("AddRaftVoter", voter | endpoint), ("RemoveRaftVoter", voter)]:
        equal(errors(caller.call(api, body)), {35}, api)
        equal(errors(caller.call(api, {**body, "ClusterId": "other"})), {104}, api)


@case(acls.SETTINGS, fresh=True, only_chronik=True)
def a_user_learns_that_tokens_are_disabled(cx):
    user = acls.Secured(cx).user("alice")
    for api in TOKEN_APIS:
        equal(errors(user.ask(api, {})), {61}, api)
    response = user.ask("CreateDelegationToken", {"Renewers": [{"PrincipalType": "Group", "PrincipalName": "g"}]})
    equal((response["ErrorCode"], response["PrincipalName"]), (67, "alice"))


@case()
def config_values_are_described_as_parsed(cx):
    caller = connect(cx)
    for name, given, spelled in [
        ("preallocate", "TRUE", "true"),
        ("retention.ms", " +0600000 ", "600000"),
        ("compression.type", "lz4 ", "lz4"),
        ("cleanup.policy", "compact, delete", "compact,delete"),
        ("cleanup.policy", "delete,delete", "delete"),
        ("min.cleanable.dirty.ratio", ".50", "0.5"),
        ("min.cleanable.dirty.ratio", "1", "1.0"),
        ("min.cleanable.dirty.ratio", "0.0001", "1.0E-4"),
        ("min.cleanable.dirty.ratio", "0.00025", "2.5E-4"),
    ]:
        topic = cx.name()
        body = acls.new_topic(topic)
        body["Topics"][0]["Configs"] = [{"Name": name, "Value": given}]
        equal(errors(caller.call("CreateTopics", body)), set(), given)
        described = eventually(lambda topic=topic: by_name(describe(caller, TOPIC, topic)), "the topic is known")
        equal(described[name], spelled, f"DescribeConfigs with {given!r}")


@case()
def defaults_are_described_as_kafkas(cx):
    caller, topic = connect(cx), cx.topic(configs={"segment.ms": "900000"})
    for kind, owner, name, expected in [
        (TOPIC, topic, "retention.ms", ("604800000", 5, [])),
        (TOPIC, topic, "segment.ms", ("900000", 5, ["900000"])),
        (TOPIC, topic, "retention.bytes", ("-1", 5, ["-1"])),
        (BROKER, "1", "ssl.engine.factory.class", (None, 8, [])),
        (BROKER, "1", "authorizer.class.name", ("", 2, [""])),
    ]:
        asked = {"ResourceType": kind, "ResourceName": owner, "ConfigurationKeys": [name]}
        (config,) = caller.call("DescribeConfigs", {"Resources": [asked], "IncludeSynonyms": True})["Results"][0]["Configs"]
        equal((config["Value"], config["ConfigType"], values_of(config["Synonyms"], "Value")), expected, name)


@case()
def heartbeats_are_answered_in_kafkas_words(cx):
    client, absent = group_client(cx), cx.name()
    for kind, join in [
        ("Consumer", acls.consumer_heartbeat(cx.name(), SubscribedTopicNames=[absent])),
        ("Share", {"GroupId": cx.name(), "MemberId": "m", "SubscribedTopicNames": [absent]}),
        ("Streams", acls.streams_heartbeat(cx.name(), SourceTopics=[absent])),
    ]:
        api, later = f"{kind}GroupHeartbeat", {"GroupId": join["GroupId"], "MemberId": join["MemberId"], "MemberEpoch": 77}
        joined = client.do(api, join)
        for body, message in [
            (later, f"The {kind.lower()} group member has a greater member epoch (77) than the one known"),
            (later | {"MemberId": "other"}, f"Member other is not a member of group {join['GroupId']}."),
            (join | {"RackId": ""}, "RackId can't be empty."),
        ]:
            equal(client.ask(api, body)["ErrorMessage"][: len(message)], message, api)
    assert f"Source topics {absent} are missing." in values_of(joined, "StatusDetail"), joined


@case()
def offsets_of_an_unknown_topic_create_no_share_group(cx):
    client, group = group_client(cx), cx.name()
    body = {"GroupId": group, "Topics": [{"TopicName": cx.name(), "Partitions": [{}]}]}
    refused = client.ask("AlterShareGroupOffsets", body)
    equal((errors(refused), values_of(refused, "ErrorMessage")[-1]), ({3}, "This server does not host this topic-partition."))
    equal(errors(client.ask("ShareGroupDescribe", {"GroupIds": [group]})), {69})
    body["Topics"][0]["TopicName"] = cx.topic()
    client.do("AlterShareGroupOffsets", body)
    equal(errors(client.ask("ShareGroupDescribe", {"GroupIds": [group]})), set())


@case()
def wrong_log_levels_are_refused_in_kafkas_words(cx):
    caller = connect(cx)
    before = levels(caller)
    valid = "Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN"
    for change, code, message in [
        (("absent", SET, "INFO"), INVALID_CONFIG, "Logger absent does not exist!"),
        (("absent", DELETE, None), INVALID_CONFIG, "Logger absent does not exist!"),
        (("root", SET, "info"), INVALID_CONFIG, f"Cannot set the log level of root to info as it is not a supported log level. {valid}"),
        (("root", SET, None), INVALID_REQUEST, "Null value not supported for : root"),
        (("root", DELETE, None), INVALID_REQUEST, "Removing the log level of the root logger is not allowed"),
        (("root", APPEND, "INFO"), INVALID_REQUEST, "APPEND operation is not allowed for the BROKER_LOGGER resource"),
        (("root", SUBTRACT, "INFO"), INVALID_REQUEST, "SUBTRACT operation is not allowed for the BROKER_LOGGER resource"),
        ((REQUESTS, SET, "INFO"), INVALID_REQUEST, "Error due to duplicate config keys"),
    ]:
        (result,) = alter(caller, resource(LOGGER, 1, (REQUESTS, SET, "TRACE"), change))
        equal((result["ErrorCode"], result["ErrorMessage"]), (code, message))
    for node in ("", "x", 9):
        equal(errors(alter(caller, resource(LOGGER, node, ("root", SET, "TRACE")))), {INVALID_REQUEST})
        equal(errors(describe(caller, LOGGER, node)), {INVALID_REQUEST})
    trace = resource(LOGGER, 1, (REQUESTS, SET, "TRACE"))
    equal(errors(alter(caller, trace, trace)), {INVALID_REQUEST})
    equal(errors(alter(caller, trace, ValidateOnly=True)), set())
    (logger,) = describe(caller, LOGGER, 1, ConfigurationKeys=[REQUESTS])["Configs"]
    equal((logger["Value"], logger["ConfigSource"]), (before[REQUESTS], 6))
    equal(values_of(caller.call("ListConfigResources", {"ResourceTypes": [LOGGER]}), "ResourceName"), ["1"])


@case(fresh=True, only_chronik=True)
def a_log_level_changes_the_log(cx):
    node, caller = cx.broker, connect(cx)
    for change, is_logged in [
        (("kafka.controller", SET, "TRACE"), False),
        ((REQUESTS, SET, "TRACE"), True),
        (("root", SET, "FATAL"), True),
        ((REQUESTS, DELETE, None), False),
        (("root", SET, "TRACE"), True),
        (("kafka", SET, "INFO"), False),
        ((REQUESTS, SET, "TRACE"), True),
    ]:
        equal(errors(alter(caller, resource(LOGGER, 1, change))), set())
        equal(levels(caller)[change[0]], change[2] or levels(caller)["root"])
        equal(logs_requests(node), is_logged, change)
    assert f"delete {REQUESTS}" in node.log_path.read_text(), "the audit trail ignores the levels"

    node.process.send_signal(signal.SIGHUP)
    eventually(lambda: "reloaded, no changes" in node.log_path.read_text(), "the node reloads")
    assert logs_requests(node)
    file = node.directory / "chronik.toml"
    file.write_text('log_level = "warn"\n' + file.read_text())
    node.process.send_signal(signal.SIGHUP)
    eventually(lambda: set(levels(caller).values()) == {"WARN"}, "a new log_level applies to all loggers")


@case(nodes=3, only_chronik=True)
def a_log_level_belongs_to_one_node(cx):
    topic, leader = cx.topic(), cx.cluster.metadata_leader()
    node, other = cx.cluster.others(leader)
    caller = connect(node)
    mixed = [
        resource(TOPIC, topic, ("retention.ms", SET, "777777")),
        resource(LOGGER, node.node_id, (REQUESTS, SET, "TRACE")),
        resource(TOPIC, "absent", ("retention.ms", SET, "1")),
        resource(LOGGER, leader.node_id, (REQUESTS, SET, "TRACE")),
    ]
    results = acls.anonymous(node).ask("IncrementalAlterConfigs", {"Resources": mixed})
    equal(values_of(results, "ErrorCode"), [0, 0, 3, INVALID_REQUEST])
    eventually(lambda: by_name(describe(caller, TOPIC, topic)).get("retention.ms") == "777777", "the topic has changed")
    equal([logs_requests(each) for each in (node, other, leader)], [True, False, False])

    leader.kill()
    other.kill()
    # A node without a majority disconnects its clients once.
    debug = resource(LOGGER, node.node_id, ("root", SET, "DEBUG"))
    eventually(tolerant(lambda: not errors(alter(connect(node), debug))), "a level changes without a metadata leader")


def connect(node):
    return Caller(wire.Connection(node.port))


def group_client(cx):
    client = acls.anonymous(cx)
    client.do("FindCoordinator", {"CoordinatorKeys": ["any"]})
    return client


def resource(kind, name, *changes):
    configs = [dict(zip(("Name", "ConfigOperation", "Value"), change)) for change in changes]
    return {"ResourceType": kind, "ResourceName": str(name), "Configs": configs}


def alter(caller, *resources, **fields):
    return caller.call("IncrementalAlterConfigs", {"Resources": resources, **fields})["Responses"]


def describe(caller, kind, name, **fields):
    body = {"Resources": [{"ResourceType": kind, "ResourceName": str(name), **fields}]}
    return caller.call("DescribeConfigs", body)["Results"][0]


def by_name(result):
    return {config["Name"]: config["Value"] for config in result["Configs"]}


def levels(caller):
    return by_name(describe(caller, LOGGER, 1))


def logs_requests(node):
    start = node.log_path.stat().st_size
    connect(node).call("DescribeDelegationToken", {})
    return b"DescribeDelegationToken" in node.log_path.read_bytes()[start:]
