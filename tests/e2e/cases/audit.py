"""The audit trail, and the text of clients in logs, metrics and the output of commands."""

from harness import acls, commands, http, sasl
from harness.acls import DESCRIBE, TOPIC, Right, Secured, anonymous
from harness.audit import trail
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.http_logins import get_or_refusal
from harness.messages import errors
from harness.node_security import wait_for_line
from harness.registry import case
from harness.security import password_of, start_secured

OWN = {"fresh": True, "only_chronik": True}


@case(acls.SETTINGS, nodes=3, only_chronik=True)
def every_change_names_its_client_also_when_it_is_forwarded(cx):
    secured = Secured(cx)
    logs = [node.log_path for node in secured.nodes]
    secured.admin.create_topic("first")
    secured.admin.do("FindCoordinator", {"CoordinatorKeys": ["g"]})
    admin = secured.log_in("admin", secured.nodes[0], source="127.0.0.5")
    acl, first = Right(DESCRIBE, TOPIC, "t").creation("User:app"), [{"Name": "first", "Partitions": [{}]}]
    quota = {"Entity": [{"EntityType": "user", "EntityName": "app"}], "Ops": [{"Key": "producer_byte_rate", "Value": 9000}]}
    stored = {"Name": "app", "Mechanism": 1, "Iterations": 4096, "Salt": b"hidden-salt", "SaltedPassword": b"hidden-password".ljust(32)}
    secret = acls.config(TOPIC, "t", "ssl.key.pasword", "hidden-value")
    move = {"Topics": [{"Name": "t", "Partitions": [{"Replicas": [1, 2, 3]}]}]}
    feature = {"FeatureUpdates": [{"Feature": "absent", "MaxVersionLevel": 1, "UpgradeType": 1}]}
    marker = {"Markers": [{"ProducerId": 7, "Topics": [{"Name": "absent", "PartitionIndexes": [0]}]}]}
    steps = [
        ("CreateTopics", acls.new_topic("t"), "CreateTopic", "t", "partitions=1"),
        ("CreateTopics", acls.new_topic("t"), "CreateTopic", "t", "partitions=1"),
        ("Metadata", acls.metadata("auto", AllowAutoTopicCreation=True), "CreateTopic", "auto", "automatic"),
        ("CreatePartitions", {"Topics": [{"Name": "t", "Count": 2, "Assignments": None}]}, "CreatePartitions", "t", "partitions=2"),
        ("AlterConfigs", acls.config(TOPIC, "t", "retention.ms", "5"), "ReplaceConfigs", "t", "retention.ms=5"),
        ("IncrementalAlterConfigs", acls.config(TOPIC, "t", "retention.ms", "6"), "AlterConfigs", "t", "set retention.ms=6"),
        ("IncrementalAlterConfigs", secret, "AlterConfigs", "t", "set ssl.key.pasword=[hidden]"),
        ("AlterUserScramCredentials", {"Upsertions": [stored]}, "SetCredential", "app", "mechanism=SCRAM-SHA-256"),
        ("AlterUserScramCredentials", {"Deletions": [{"Name": "app", "Mechanism": 1}]}, "DeleteCredential", "app", "mechanism=SCRAM-SHA-256"),
        ("CreateAcls", {"Creations": [acl]}, "CreateAcl", "User:app", "Allow Describe from * on Topic:Literal:t"),
        ("DeleteAcls", {"Filters": [acls.EVERY_ACL]}, "DeleteAcl", "User:app", "Allow Describe from * on Topic:Literal:t"),
        ("AlterClientQuotas", {"Entries": [quota]}, "AlterQuotas", "user=app", "set producer_byte_rate=9000"),
        ("AlterPartitionReassignments", move, "Reassign", "t", "partition=0; replicas=[1, 2, 3]"),
        ("ElectLeaders", {"ElectionType": 1, "TopicPartitions": [{"Topic": "t", "Partitions": [0]}]}, "ElectUncleanLeader", "t", "partition=0"),
        ("UpdateFeatures", feature, "UpdateFeature", "absent", "level=1"),
        ("UnregisterBroker", {"BrokerId": 9}, "RemoveNode", "9", "force"),
        ("DeleteRecords", {"Topics": first}, "DeleteRecords", "first", "partition=0; before_offset=0"),
        ("WriteTxnMarkers", marker, "AbortTransaction", "absent", "partition=0; producer_id=7"),
        ("DeleteGroups", {"GroupsNames": ["g"]}, "DeleteGroup", "g", None),
        ("OffsetDelete", {"GroupId": "g", "Topics": first}, "DeleteOffsets", "g", "topic=first; partition=0"),
        ("AlterShareGroupOffsets", {"GroupId": "s", "Topics": [{"TopicName": "t", "Partitions": [{}]}]}, "ResetOffsets", "s", "topic=t; partition=0; offset=0"),
        ("DeleteShareGroupOffsets", {"GroupId": "s", "Topics": [{"TopicName": "t"}]}, "DeleteOffsets", "s", "topic=t"),
    ]
    for api, body, action, resource, details in steps:
        wanted = {"event": "change", "principal": "User:admin", "address": "127.0.0.5", "action": action, "resource": resource}
        before = trail(*logs, **wanted)
        failed = errors(admin.callers[0].call(api, body))
        (line,) = [line for line in trail(*logs, **wanted) if line not in before]
        equal(line.get("details"), details, line)
        assert api == "Metadata" or (line["result"], "error" in line) == (("failure", True) if failed else ("success", False)), (line, failed)
    equal([line.get("error") for line in trail(logs[-1], action="CreateTopic", resource="t", forwarded=True)], [None, "TOPIC_ALREADY_EXISTS"])

    topic_id = secured.admin.create_topic("by-id")
    admin.do("DeleteTopics", {"Topics": [{"Name": None, "TopicId": topic_id}]})
    admin.do("CreateTopics", acls.new_topic("checked") | {"validateOnly": True})
    assert trail(*logs, action="DeleteTopic", resource="by-id", result="success") and not trail(*logs, resource="checked")
    anonymous(secured.nodes[0]).ask("DeleteTopics", {"TopicNames": ["t"]}, 5)
    assert trail(*logs, event="denial", principal="User:ANONYMOUS", action="Delete", resource="t")
    assert trail(*logs, action="DeleteTopic", principal="User:ANONYMOUS", error="TOPIC_AUTHORIZATION_FAILED")
    login = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-256", "sasl.username=admin", f"sasl.password={password_of('admin')}"]
    options = [part for setting in login for part in ("-X", setting)]
    commands.run(cx, "cluster", "rebalance", "--cancel", *options, bootstrap=secured.security.bootstrap("SASL_PLAINTEXT"))
    assert trail(*logs, action="CancelRebalance", principal="User:admin", result="success")
    assert not any("hidden-" in path.read_text() for path in logs)


@case(**OWN)
def logins_are_recorded_and_a_flood_of_denials_is_counted(cx):
    security = start_secured(cx, acl={"enabled": True})
    log = cx.broker.log_path
    for mechanism in (*sasl.MECHANISMS, "SSL"):
        with security.log_in("admin" if mechanism in sasl.DIGESTS or mechanism == "PLAIN" else "app", mechanism):
            name = "certificate" if mechanism == "SSL" else mechanism
            eventually(lambda name=name: trail(log, event="login", result="success", mechanism=name, address="127.0.0.1"), name)
    assert not security.accepts("admin", "PLAIN", secret="hidden-guess")
    (failed,) = trail(log, event="login", result="failure", claimed_user="admin", listener="SASL_SSL")
    assert "principal" not in failed and "hidden-guess" not in log.read_text() and password_of("admin") not in log.read_text()

    client = anonymous(cx.broker)
    client.ask("Metadata", {"Topics": [{"Name": f"t{number}"} for number in range(5000)], "AllowAutoTopicCreation": False})
    cx.broker.stop()
    written = len(trail(log, event="denial", principal="User:ANONYMOUS", action="Describe", resource_type="Topic"))
    left_out = sum(line["count"] for line in trail(log, event="left_out", action="denial", principal="User:ANONYMOUS"))
    assert 0 < written < 1000 and written + left_out == 5000, (written, left_out)


@case(**OWN)
def a_request_cannot_multiply_its_lines(cx):
    client, log, group = anonymous(cx.broker), cx.broker.log_path, "g" * 30_000
    client.do("CreateTopics", {"Topics": [{"Name": "t", "NumPartitions": 3, "ReplicationFactor": 1}]})
    client.do("FindCoordinator", {"CoordinatorKeys": [group]})
    client.do("OffsetCommit", {"GroupId": group, "GenerationIdOrMemberEpoch": -1, "Topics": [{"Name": "t", "Partitions": [{}]}]}, 8)
    partitions = [{"PartitionIndex": number % 3} for number in range(300)]
    client.do("OffsetDelete", {"GroupId": group, "Topics": [{"Name": "t", "Partitions": partitions}]})
    equal([len(line["resource"]) for line in trail(log, action="DeleteOffsets", result="success")], [30_000, 1024, 1024])
    client.do("DeleteRecords", {"Topics": [{"Name": "t", "Partitions": partitions}]})
    equal(len(trail(log, action="DeleteRecords", result="success")), 3)
    starts = [{"StartOffset": offset} for offset in range(100)]
    client.do("FindCoordinator", {"CoordinatorKeys": ["s"]})
    client.do("AlterShareGroupOffsets", {"GroupId": "s", "Topics": [{"TopicName": "t", "Partitions": starts}]})
    equal([line["details"] for line in trail(log, action="ResetOffsets", result="success")], ["topic=t; partition=0; offset=99"])


@case({"group.initial.rebalance.delay.ms": 0}, **OWN)
def a_reset_is_recorded_but_not_the_commits_of_consumers(cx):
    client, log, topic = anonymous(cx.broker), cx.broker.log_path, cx.topic(partitions=1)
    client.do("FindCoordinator", {"CoordinatorKeys": ["g"]})
    topics = [{"Name": topic, "Partitions": [{"CommittedOffset": 5}]}]
    for _ in range(30):
        client.do("OffsetCommit", {"GroupId": "g", "GenerationIdOrMemberEpoch": -1, "Topics": topics}, 8)
    commands.run(cx, "group", "reset", "g", "--topic", topic, "--to", "earliest")
    lines = trail(log, action="SetOffsets", resource="g", principal="User:ANONYMOUS", address="127.0.0.1", result="success")
    equal([line["details"] for line in lines], [f"{topic}:0=5"] * 10 + [f"{topic}:0=0"])

    join = {"GroupId": "m", "SessionTimeoutMs": 60_000, "RebalanceTimeoutMs": 1000, "ProtocolType": "any", "Protocols": [{"Name": "any"}]}
    member = client.do("JoinGroup", join, 3)
    identity = {"GroupId": "m", "MemberId": member["MemberId"]}
    client.do("SyncGroup", {**identity, "GenerationId": member["GenerationId"]}, 2)
    client.do("OffsetCommit", {**identity, "GenerationIdOrMemberEpoch": member["GenerationId"], "Topics": topics}, 8)
    assert not trail(log, resource="m")


@case(**OWN)
def a_refused_certificate_on_http_and_the_end_of_the_trail_are_recorded(cx):
    security, node = start_secured(cx, http={"tls": True, "authentication": True}), cx.broker
    certificate = security.authority.issue("alice")
    security.authority.revoke(certificate)

    def is_recorded():
        tolerant(lambda: get_or_refusal(f"127.0.0.1:{node.http_port}", "/version", security.tls_context(certificate)))()
        return trail(node.log_path, event="login", result="failure", listener="HTTP", address="127.0.0.1")

    eventually(is_recorded, "the failed handshake has a line")
    node.stop()
    node.tables["audit"] = {"enabled": False}
    wait_for_line(node.start(), "has ended this protection: the audit trail is written")


@case(**OWN)
def the_audit_file_follows_its_name(cx):
    node, path = cx.use(cx.new_broker("broker")), cx.directory / "trail" / "audit.log"
    node.tables["audit"] = {"file": path}
    node.prepare()
    refused = commands.run(cx, "start", "-c", node.directory / "chronik.toml", "-d", node.data_dir, bootstrap=False, code=commands.FAILED)
    assert "cannot open the audit file" in refused.error, refused
    path.parent.mkdir()
    node.start()
    cx.topic(name="before")
    rotated = path.rename(path.with_suffix(".1"))
    cx.topic(name="after")
    equal([[line["resource"] for line in trail(file)] for file in (rotated, path, node.log_path)], [["before"], ["after"], []])
    equal(path.stat().st_mode & 0o777, 0o600)
    path.parent.rename(cx.directory / "moved")
    cx.topic(name="spilled")
    # The thread of the audit file does not wait for that of standard error.
    eventually(lambda: trail(node.log_path, resource="spilled"), "the line reaches standard error")
    assert "Audit lines go to standard error" in node.log_path.read_text()

    node.stop()
    node.tables["audit"] = {"enabled": False}
    node.start()
    cx.topic(name="silent")
    assert not trail(node.log_path, resource="silent")


@case({"group.initial.rebalance.delay.ms": 0}, **OWN)
def the_name_of_a_group_stays_text(cx):
    name, client, topic = "g\nforged\r\x1b[2J\x9b\u2028\u202e", anonymous(cx.broker), cx.topic()
    client.do("FindCoordinator", {"CoordinatorKeys": [name]})
    client.do("OffsetCommit", {"GroupId": name, "GenerationIdOrMemberEpoch": -1, "Topics": [{"Name": topic, "Partitions": [{}]}]}, 8)
    join = {"GroupId": name, "SessionTimeoutMs": 60_000, "RebalanceTimeoutMs": 1000, "ProtocolType": name, "Protocols": [{"Name": name}]}
    member = client.do("JoinGroup", join, 3)
    client.do("SyncGroup", {"GroupId": name, "GenerationId": member["GenerationId"], "MemberId": member["MemberId"]}, 2)
    client.ask("DeleteGroups", {"GroupsNames": [name]})
    outputs = [["list"], ["list", "-o", "wide"], ["list", "-o", "yaml"], ["describe", name], ["describe", name, "-o", "json"], ["delete", name, "--yes"]]
    texts = [repr(commands.run(cx, "group", *arguments, code=None)) for arguments in outputs]
    texts += [eventually(lambda: "forged" in (text := http.scrape(cx.broker).text) and text, "the group has metrics")]
    for text in [*texts, cx.broker.log_path.read_bytes().decode()]:
        assert "forged" in text and "\nforged" not in text and not set(text) & set("\r\x1b\x9b\u2028\u202e"), ascii(text[-3000:])
    assert trail(cx.broker.log_path, resource=name)
    assert name in commands.document(cx, "group", "list")[0].values()
