"""Without any configured limit, a full share of memory costs the application that fills it, and not the next one."""

import itertools

from harness import acls, commands, http, sasl, share, wire
from harness.context import equal, eventually
from harness.messages import errors, values_of
from harness.named_clients import Named, described
from harness.registry import breadth, case
from harness.security import is_served, start_secured

COORDINATOR_NOT_AVAILABLE, NOT_ENOUGH_REPLICAS, POLICY_VIOLATION = 15, 19, 44
SETTINGS = {"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "group.initial.rebalance.delay.ms": "0"}
CONNECTIONS, WIDE = 100, 200


class Node:
    """A node with the smallest budget, on which `flood` and `other` log in with tokens."""

    def __init__(self, cx):
        self.cx, self.security = cx, start_secured(cx, limits={"memory": "128MiB", "max_connections": CONNECTIONS})
        self.node, self.names = self.security.nodes[0], (f"name{number}" for number in itertools.count())
        self.tokens = {user: self.security.issuer.token(user) for user in ("flood", "other")}
        self.flood = self.client("flood")
        for topic, partitions in ("wide", WIDE), ("own", 1):
            equal(self.flood.create(topic, partitions)["ErrorCode"], 0)
        self.flood.wait_for_coordinator("any")

    def client(self, user):
        """Each connection has another client id, which helps no user."""
        connection = self.security.connect("SASL_PLAINTEXT")
        sasl.Exchange(connection, "OAUTHBEARER").log_in(user, self.tokens[user])
        return Named(connection, next(self.names))

    def check_other_user(self):
        """Its first attempt works, even in the topic that was flooded, and its producer is idempotent."""
        with self.client("other") as other:
            producer_id, group, topic = other.new_producer_id(), next(self.names), next(self.names)
            equal(other.create(topic, 3)["ErrorCode"], 0)
            for name in topic, "wide", topic:
                equal(other.produce(name, 3, producer_id), set())
            end = other.call("ListOffsets", {"ReplicaId": -1, "Topics": [{"Name": topic, "Partitions": [{"Timestamp": -1}]}]}, 2)
            equal(end["Topics"][0]["Partitions"][0]["Offset"], 1, "records after a batch and its retry")
            equal(other.commit(group, topic, 3), set())
            equal(errors(other.join(group, bytes(20_000))), set())
            equal(errors(eventually(lambda: self.begin(other), "the coordinator answers")), set())

    def begin(self, client):
        client.call("FindCoordinator", {"Key": "any", "KeyType": 1}, 2)
        answer = client.call("InitProducerId", {"TransactionalId": next(self.names), "TransactionTimeoutMs": 60_000}, 1)
        return not errors(answer) & {14, 16} and answer

    def assert_reached(self, limit):
        equal(http.scrape(self.node)("chronik_limit_reached", limit=limit), 1)

    def assert_holds_most(self):
        def first():
            return commands.document(self.cx, "client", "list", "--sort", "memory", code=None)[0]

        eventually(lambda: first()["user"] == "flood" and first()["memory_bytes"] > 20 << 20, lambda: f"the list names it: {first()}")

    def flood_producers(self):
        first_id = self.flood.new_producer_id()
        equal(self.flood.produce("own", 1, first_id), set())
        equal(until_refused(lambda: self.flood.produce("wide", WIDE, self.flood.new_producer_id()), 1000), {NOT_ENOUGH_REPLICAS})
        # Partitions with few producers have a reserve of their own.
        equal(self.flood.create("fresh", WIDE)["ErrorCode"], 0)
        equal(until_refused(lambda: self.flood.produce("fresh", WIDE, self.flood.new_producer_id()), 99), {NOT_ENOUGH_REPLICAS})
        equal(self.flood.produce("own", 1, first_id), set(), "the retry of a known producer")
        self.assert_reached("producer_memory")

    def flood_groups(self):
        eventually(lambda: not self.flood.commit("old", "wide", WIDE), "the first commit")
        eventually(lambda: not self.flood.commit("narrow", "wide"), "the commit of one partition")
        member = eventually(lambda: not errors(joined := self.flood.join("idle")) and joined, "a group without offsets")
        equal(errors(self.flood.call("LeaveGroup", {"GroupId": "idle", "MemberId": member["MemberId"]}, 1)), set())
        equal(until_refused(lambda: self.flood.commit(next(self.names), "wide", WIDE, "m" * 4000), 60), {COORDINATOR_NOT_AVAILABLE})
        # Members that left would make room again.
        equal(until_refused(lambda: errors(self.flood.join(next(self.names), bytes(4000), 600_000)), 300), {COORDINATOR_NOT_AVAILABLE})
        with self.client("flood") as again:
            equal(until_refused(lambda: errors(eventually(lambda: self.begin(again), "an answer")), 50), {COORDINATOR_NOT_AVAILABLE})
            equal(again.commit("old", "wide", WIDE), set(), "a commit that adds nothing")
            equal(errors(again.join("old")), set(), "the member of a group that it has")
            equal(errors(again.join("idle", bytes(4000))), set(), "the first member of a group without offsets")
            offsets = [{"PartitionIndex": index, "CommittedOffset": 2, "CommittedMetadata": "m" * 4000 if index else ""} for index in range(WIDE)]
            answer = again.call("OffsetCommit", {"GroupId": "narrow", "Topics": [{"Name": "wide", "Partitions": offsets}]}, 8)
            codes = [partition["ErrorCode"] for partition in answer["Topics"][0]["Partitions"]]
            equal(codes, [0] + [COORDINATOR_NOT_AVAILABLE] * (WIDE - 1), "a commit of an old offset and new ones")
            until_refused(lambda: "memory for groups is full" in str(start_share_group(again, next(self.names), "wide", WIDE)), 100)
        self.assert_reached("group_memory")

    def flood_topics(self):
        created = []

        def create():
            created.append(self.flood.create(next(self.names), 1000))
            return created[-1]["ErrorCode"]

        equal(until_refused(create, 10), POLICY_VIOLATION)
        assert "may take 32 MiB" in created[-1]["ErrorMessage"], created[-1]
        grown = self.flood.call("CreatePartitions", {"Topics": [{"Name": "own", "Count": 1000, "Assignments": None}]}, 1)
        equal(errors(grown), {POLICY_VIOLATION})
        equal(errors(self.flood.call("DeleteTopics", {"TopicNames": [created[0]["Name"]], "TimeoutMs": 60_000}, 3)), set())
        equal(create(), 0, "a creation right after a deletion")
        until_refused(lambda: self.flood.create(next(self.names), 100)["ErrorCode"], 11)
        until_refused(lambda: self.flood.create(next(self.names), 3)["ErrorCode"], 40)
        self.assert_reached("partition_memory")

    def flood_connections(self):
        opened = []

        def connect():
            try:
                opened.append(self.client("flood").connection)
            except ConnectionError, EOFError:
                return True

        until_refused(connect, CONNECTIONS + 1)
        with self.client("other"):
            assert not is_served(opened[-1]) and is_served(opened[0]), "the newest connection of the flood gives way"
        self.assert_reached("connections")
        until_refused(connect, 5)
        return opened


def start_share_group(client, group, topic, partitions):
    offsets = [{"PartitionIndex": index} for index in range(partitions)]
    return client.call("AlterShareGroupOffsets", {"GroupId": group, "Topics": [{"TopicName": topic, "Partitions": offsets}]})


def until_refused(attempt, attempts_max):
    """Returns the first result that is an error."""
    refusal = next((result for _ in range(attempts_max) if (result := attempt())), None)
    assert refusal, f"{attempts_max} attempts were not refused"
    return refusal


@case(SETTINGS, only_chronik=True, timeout_s=300)
def a_flood_of_groups_or_connections_costs_only_its_user(cx):
    node = Node(cx)
    node.flood_groups()
    node.assert_holds_most()
    opened = node.flood_connections()
    node.check_other_user()
    assert is_served(opened[0])


@breadth
@case(SETTINGS, only_chronik=True, timeout_s=900)
def floods_of_producers_groups_topics_and_connections_cost_only_their_user(cx):
    node, kept = Node(cx), []
    for flood in node.flood_producers, node.flood_groups, node.flood_topics, node.flood_connections:
        kept.append(flood())
        node.check_other_user()
        node.assert_holds_most()
    producer = cx.producer(**node.security.librdkafka(), enable_idempotence=True)
    consumer = cx.consumer(**node.security.librdkafka())
    producer.produce("own", b"of another user")
    equal(producer.flush(60), 0)
    consumer.subscribe(["own"])
    eventually(lambda: (record := consumer.poll(0.2)) and record.value() == b"of another user", "its new group reads it", 60)
    consumer.commit(asynchronous=False)


@breadth
@case(SETTINGS, only_chronik=True, timeout_s=300)
def the_flood_of_one_anonymous_client_spares_the_others_also_after_a_restart(cx):
    node = cx.use(cx.new_broker("small", limits={"memory": "128MiB"}).start())
    topic, names = cx.topic(WIDE), (f"name{number}" for number in itertools.count())
    for attempts_max in 60, 30:
        with Named(wire.Connection(node.port), "flood") as flood, Named(wire.Connection(node.port), "other") as other:
            flood.wait_for_coordinator("any")
            eventually(lambda: not flood.commit("first", topic) and not flood.commit("second", topic), "the groups are loaded")
            refusal = until_refused(lambda: flood.commit(next(names), topic, WIDE, "m" * 4000) - {14}, attempts_max)
            equal(refusal, {COORDINATOR_NOT_AVAILABLE})
            equal(other.commit(next(names), topic, WIDE), set())
        node.stop()
        node.start()


@breadth
@case(SETTINGS, only_chronik=True, timeout_s=300)
def ever_new_client_ids_lock_out_no_other_anonymous_client(cx):
    node = cx.use(cx.new_broker("small", limits={"memory": "128MiB"}).start())
    topic, names = cx.topic(WIDE), ("".join(letters) for letters in itertools.product("ghijklmnop", repeat=4))

    def commit(address, client_id, partitions, metadata=""):
        """Commits to a new group."""
        with Named(wire.Connection(node.port, source=address), client_id) as client:
            return client.commit(next(names), topic, partitions, metadata) - {14}

    with Named(wire.Connection(node.port), "first") as first:
        first.wait_for_coordinator("any")
        eventually(lambda: not first.commit("first", topic) and not first.commit("second", topic), "the groups are loaded")
    # Java's default id spares even its own address. An id without a fixed part spares the other addresses.
    for pattern, spared in ("consumer-{}-1", "127.0.0.2"), ("{}", "127.0.0.3"):
        for partitions in 50, 1:
            refusal = until_refused(lambda: commit("127.0.0.2", pattern.format(next(names)), partitions, "m" * 4000), 400)  # noqa: B023
            equal(refusal, {COORDINATOR_NOT_AVAILABLE})
        equal(commit(spared, "other", WIDE), set(), f"a new group after a flood of {pattern}")


@breadth
@case(SETTINGS, only_chronik=True, timeout_s=300)
def a_flood_from_many_addresses_spares_other_ids_and_the_groups_that_it_has_touched(cx):
    node = cx.use(cx.new_broker("small", limits={"memory": "128MiB"}).start())
    topic, names = cx.topic(WIDE), (f"name{number}" for number in itertools.count())

    def client(host, client_id):
        return Named(wire.Connection(node.port, source=f"127.0.0.{host}"), client_id)

    with client(2, "worker") as first:
        first.wait_for_coordinator("any")
        eventually(lambda: not first.commit("billing", topic), "the flood sets the first offset of another group")
    for host in range(2, 52):
        with client(host, "worker") as pod:
            for partitions in (WIDE, 20, 1) if host < 5 else (20, 1):
                refusal = until_refused(lambda: pod.commit(next(names), topic, partitions, "m" * 4000) - {14}, 60)  # noqa: B023
                equal(refusal, {COORDINATOR_NOT_AVAILABLE})
    with client(200, "billing") as other:
        equal(other.commit("billing", topic, WIDE), set(), "new offsets in the group that the flood has created")
        equal(errors(other.join("fresh")), set())
    with client(201, "worker") as namesake:
        equal(namesake.commit("small", topic), set(), "another program with the same id")


@breadth
@case({**share.SETTINGS, **SETTINGS}, only_chronik=True, timeout_s=300)
def a_share_fetch_of_the_flood_gets_an_error_and_no_new_start_offsets(cx):
    node = cx.use(cx.new_broker("small", limits={"memory": "128MiB"}).start())
    topic, names = cx.topic(WIDE), (f"name{number}" for number in itertools.count())

    def starts(client, group, wanted=frozenset()):
        """Fetches from all partitions as a member. Returns whether the group has start offsets afterwards."""
        member = {"GroupId": group, "MemberId": "m"}
        # An existing group always gets its first member, so the flood leaves and joins again.
        for epoch in -1, 0:
            joined = client.call("ShareGroupHeartbeat", {**member, "MemberEpoch": epoch, "SubscribedTopicNames": [topic]})
        if errors(joined):
            return None
        topic_id = values_of(client.call("Metadata", {"Topics": [{"Name": topic}]}), "TopicId")[0]
        topics = [{"TopicId": topic_id, "Partitions": [{"PartitionIndex": index} for index in range(WIDE)]}]
        fetch = {**member, "MaxRecords": 9, "BatchSize": 9, "Topics": topics}
        # Java's consumer spends a poll on each error, so a member gets one for all partitions, and none in its next fetch.
        equal([code for code in values_of(client.call("ShareFetch", fetch), "ErrorCode") if code], list(wanted))
        equal(errors(client.call("ShareFetch", {**fetch, "ShareSessionEpoch": 1})), set())
        found = client.call("DescribeShareGroupOffsets", {"Groups": [{"GroupId": group, "Topics": None}]})
        return None if errors(found) else bool(values_of(found, "PartitionIndex"))

    with Named(wire.Connection(node.port), "flood") as flood, Named(wire.Connection(node.port), "other") as other:
        flood.wait_for_coordinator("any")
        eventually(lambda: starts(flood, "early"), "a share group starts before the flood")
        idle = {"GroupId": "late", "MemberId": "m", "SubscribedTopicNames": [topic]}
        eventually(lambda: not errors(flood.call("ShareGroupHeartbeat", idle)), "a share group has not fetched yet")
        for partitions in WIDE, 5:
            equal(until_refused(lambda: flood.commit(next(names), topic, partitions, "m" * 4000) - {14}, 60), {COORDINATOR_NOT_AVAILABLE})  # noqa: B023
        equal(starts(flood, "late", {POLICY_VIOLATION}), False)
        equal(http.scrape(node)("chronik_limit_reached", limit="group_memory"), 1)
        described(cx, "flood", lambda client: "POLICY_VIOLATION" in [error["error"] for error in client["errors"]], "the refusal is listed")
        assert starts(flood, "early"), "a group with start offsets reads on"
        eventually(lambda: starts(other, "late"), "another application starts the same group")


@case({"share.coordinator.state.topic.num.partitions": "1", **SETTINGS}, fresh=True, only_chronik=True)
def the_start_offsets_of_a_share_group_count_for_their_client(cx):
    topic = cx.topic(50)
    with Named(wire.Connection(cx.broker.port), "starter") as client:
        client.wait_for_coordinator("shared")
        eventually(lambda: not errors(start_share_group(client, "shared", topic, 50)), "the group has its start offsets")
    described(cx, "starter", lambda client: client["memory"]["groups"] > 50 * 200, "it holds the group and its offsets")


@breadth
@case({**acls.SETTINGS, **SETTINGS}, only_chronik=True, timeout_s=600)
def a_restore_takes_no_memory_of_producers_and_passes_when_that_is_full(cx):
    """The log stores restored batches without their producer ids."""
    secured = acls.Secured(cx, limits={"memory": "128MiB"})
    user, ids = secured.user("flood"), itertools.count()
    secured.admin.give(user, acls.Right(2, acls.TOPIC, "*"))
    flood = Named(user.callers[0].connection, "flood")
    equal(flood.create("wide", WIDE)["ErrorCode"], 0)
    eventually(lambda: not flood.produce("wide", WIDE), "the partitions have a leader")
    equal(until_refused(lambda: flood.produce("wide", WIDE, next(ids)), 1000), {NOT_ENOUGH_REPLICAS})

    def used_bytes():
        return http.scrape(secured.nodes[0])("chronik_memory_used_bytes", part="producers")

    before, unfinished = used_bytes(), [{"Name": "chronik.restore.unfinished", "Value": "restored"}]
    assert before > 20 << 20, before
    wanted = {"Name": "restored", "NumPartitions": 1, "ReplicationFactor": 1, "Configs": unfinished}
    body = acls.produce("restored", values_of(user.do("CreateTopics", {"Topics": [wanted], "timeoutMs": 60_000}), "TopicId")[0])
    batches = [wire.batch([b"x"], base_offset=number, producer_id=next(ids), producer_epoch=0, base_sequence=0) for number in range(100)]
    body["TopicData"][0]["PartitionData"][0]["Records"] = b"chronik restore 1" + b"".join(batches)
    user.do("Produce", body)
    equal(used_bytes(), before)
