"""Retries with a delay and dead-letter topics (KIP-1191) in share groups, and the figures of a queue."""

import re
import time
from pathlib import Path

from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewPartitions, NewTopic
from harness import acls, http, jobs, released
from harness.acls import ALTER_CONFIGS, GROUP, READ, TOPIC, WRITE, Administrator, Right
from harness.api import Api
from harness.backups import Backups
from harness.commands import FAILED, REFUSED, document, run
from harness.console import drive
from harness.context import equal, eventually
from harness.page import Shell
from harness.records import deliver, drain, produce_all
from harness.registry import breadth, case, needs
from harness.security import start_secured
from harness.share import ACCEPT, REJECT, RELEASE, STATE_TOPIC, Group, Member
from harness.store import Directory

PAGE = Path(__file__).resolve().parents[3] / "docs/first-queue.md"
SETTINGS = {"group.share.min.record.lock.duration.ms": "1000", "share.coordinator.state.topic.num.partitions": "1"}
NAME, COPY = "errors.deadletterqueue.topic.name", "errors.deadletterqueue.copy.record.enable"
ENABLE, BACKOFF = "errors.deadletterqueue.group.enable", "chronik.share.retry.backoff.ms"
CREATE, PREFIX = "errors.deadletterqueue.auto.create.topics.enable", "errors.deadletterqueue.topic.name.prefix"
REJECTED, EXHAUSTED = "Offset rejected by client.", "Offset delivery count exceeded the threshold."
DELETED = "Offset deleted before its next delivery."
GROUP_RESOURCE, INVALID_CONFIG, UNHEALTHY = 32, 40, 10


def queue(cx, values, configs, **share_configs):
    """Returns a group with these jobs. Its dead-letter topic `group.dlq` does not exist yet."""
    topic = cx.topic()
    produce_all(cx.producer(), topic, [(b"key %d" % offset, value) for offset, value in enumerate(values)])
    group = Group(cx, topic, auto_offset_reset="earliest", **share_configs)
    group.dlq = f"dlq.{topic}"
    group.configure({NAME: group.dlq, COPY: "true"} | configs)
    return group


def create_dlq(group, partitions=1, **configs):
    group.cx.topic(partitions, {ENABLE: "true"} | {name.replace("_", "."): value for name, value in configs.items()}, group.dlq)


def records(cx, topic, partitions=1):
    consumer = cx.consumer()
    ends = [(index, consumer.get_watermark_offsets(TopicPartition(topic, index), 30)[1]) for index in range(partitions)]
    consumer.assign([TopicPartition(topic, index, 0) for index in range(partitions)])
    found = drain(consumer, ends)
    consumer.close()
    return found


def letters(group):
    """Returns the dead letters by the offset of their record, once the group has finished all records."""
    eventually(lambda: [lag for _, lag in group.offsets()] == [0], group.offsets, timeout_s=60)
    found = [(record.key(), record.value(), record.headers()) for record in records(group.cx, group.dlq)]
    return sorted(found, key=lambda letter: int(dict(letter[2])["__dlq.errors.offset"]))


def context(group, offset, count, message):
    values = {"topic": group.topic, "partition": 0, "offset": offset, "group": group.name, "delivery.count": count, "message": message}
    return [(f"__dlq.errors.{name}", str(value).encode()) for name, value in values.items()]


def figures(group, *names):
    found = document(group.cx, "group", "describe", group.name, code=None)[0]["queue"]
    return [found[name] for name in names]


def until_held(group, reason):
    def problems():
        status = run(group.cx, "cluster", "status", code=None)
        return status.code == UNHEALTHY and group.name in status.out and reason in status.out

    eventually(problems, lambda: f"the status says {reason!r}: {run(group.cx, 'cluster', 'status', code=None)}")


@case(settings=SETTINGS)
def letters_have_kafkas_form(cx):
    """Also passes with `--against kafka`."""
    group = queue(cx, [b"accepted", b"rejected", b"released", None, b"abandoned"], {}, delivery_count_limit=2)
    bare = Group(cx, group.topic, auto_offset_reset="earliest")
    bare.dlq = f"{group.dlq}.bare"
    bare.configure({NAME: bare.dlq})
    create_dlq(group), create_dlq(bare)
    member = Member(group)
    equal(len(eventually(member.fetch, "records arrive")), 5)
    member.acknowledge(0, ACCEPT, REJECT, RELEASE, REJECT, RELEASE)
    equal(member.fetch(), {2: 2, 4: 2})
    member.acknowledge(2, RELEASE)
    member.connection.close()
    expected = [(1, b"rejected", 1, REJECTED), (2, b"released", 2, EXHAUSTED), (3, None, 1, REJECTED), (4, b"abandoned", 2, EXHAUSTED)]
    equal(letters(group), [(b"key %d" % offset, value, context(group, offset, *end)) for offset, value, *end in expected])

    member = Member(bare)
    eventually(member.fetch, "records arrive"), member.acknowledge(0, REJECT, ACCEPT, ACCEPT, ACCEPT, ACCEPT)
    equal(letters(bare), [(None, None, context(bare, 0, 1, REJECTED))])
    refused = acls.anonymous(cx).ask("IncrementalAlterConfigs", acls.config(GROUP_RESOURCE, group.name, NAME, "__dlq"))["Responses"][0]
    equal((refused["ErrorCode"], refused["ErrorMessage"]), (INVALID_CONFIG, f"{NAME}: DLQ topic name must not start with '__'"))


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def a_record_is_held_until_its_topic_takes_the_letter_also_through_a_crash(cx):
    group = queue(cx, [b"x" * 5000, b"small", b"open"], {})
    member = Member(group)
    member.fetch(), member.acknowledge(0, REJECT, REJECT)
    until_held(group, "does not exist")
    equal(figures(group, "ready", "in_flight", "archiving", "dead"), [0, 1, 2, 0])
    assert "does not exist" in figures(group, "holds")[0][0]
    equal(http.scrape(cx.broker)("chronik_share_held_dead_letters"), 2)
    assert "DEAD_LETTERS_HELD" in str(http.document(cx.broker, "/clusterz"))
    member.acknowledge(2, ACCEPT)
    equal(group.offsets(), [(0, 2)])

    # No member fetches from here on.
    cx.broker.kill(), cx.broker.start()
    cx.topic(configs={"max.message.bytes": "1000"}, name=group.dlq)
    until_held(group, "does not accept dead letters")
    run(cx, "topic", "set", group.dlq, f"{ENABLE}=true", "cleanup.policy=compact")
    until_held(group, "is compacted")
    run(cx, "topic", "set", group.dlq, "cleanup.policy=delete")
    until_held(group, "max.message.bytes")
    equal([record.value() for record in records(cx, group.dlq)], [b"small"], "a large letter holds up no other")
    run(cx, "topic", "set", group.dlq, "max.message.bytes=10000", "chronik.read.only=true")
    until_held(group, "the topic refuses them")
    run(cx, "topic", "set", group.dlq, "chronik.read.only=false")
    equal([value for _, value, _ in letters(group)], [b"x" * 5000, b"small"])
    eventually(lambda: run(cx, "cluster", "status", code=None).code == 0, "the cluster is healthy")
    equal(http.scrape(cx.broker)("chronik_share_dead_records", group=group.name), 2)


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def commands_name_the_held_records_that_they_discard(cx):
    group = queue(cx, [b"job"] * 2, {})
    member = Member(group)
    member.fetch(), member.acknowledge(0, REJECT, REJECT), member.leave(), member.connection.close()
    until_held(group, "does not exist")
    reset, delete = ["group", "reset", group.name, "--to", "end"], ["group", "delete", group.name]
    loss = f"discard 2 held records of share group `{group.name}`"
    for command in [reset, delete, [*delete, "--topic", group.topic], ["topic", "delete", group.topic]]:
        assert loss in run(cx, *command, code=REFUSED).error, command
        assert f"would {loss}" in run(cx, *command, "--dry-run").error, command
    equal(figures(group, "archiving"), [2])
    assert f"will {loss}" in run(cx, *reset, "--yes").error
    equal(figures(group, "archiving", "holds"), [0, []])
    assert "held" not in run(cx, *delete, code=REFUSED).error


@case(settings=SETTINGS, only_chronik=True)
def ready_counts_the_records_of_transactions_that_a_fetch_can_get(cx):
    topic, producer = cx.topic(), cx.producer(transactional_id=cx.name("producer"))
    committed = Group(cx, topic, isolation_level="read_committed")
    uncommitted = Group(cx, topic)
    for group in (committed, uncommitted):
        run(cx, "group", "reset", group.name, "--share", "--topic", topic, "--to", "start")
    producer.init_transactions(30)
    for count, end in [(5, producer.abort_transaction), (1, producer.commit_transaction), (2, producer.abort_transaction), (7, producer.flush)]:
        producer.begin_transaction()
        produce_all(producer, topic, [(None, b"job")] * count)
        end(30)
    eventually(lambda: figures(committed, "ready") == [1], lambda: figures(committed, "ready"))
    eventually(lambda: figures(uncommitted, "ready") == [15], lambda: figures(uncommitted, "ready"))
    producer.commit_transaction(30)
    eventually(lambda: figures(committed, "ready") == [8], lambda: figures(committed, "ready"))


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def the_broker_configs_and_the_feature_decide_where_letters_go(cx):
    group = queue(cx, [b"job"] * 3, {NAME: "failed"})
    group.dlq, member = "failed", Member(group)
    member.fetch(), member.acknowledge(0, REJECT)
    until_held(group, "does not begin with `dlq.`")
    run(cx, "setting", "set", "--cluster", f"{CREATE}=true", f"{PREFIX}=")
    eventually(lambda: figures(group, "dead") == [1], "the topic is created, and gets the letter")
    group.configure({NAME: group.topic}), member.acknowledge(1, REJECT)
    until_held(group, "the group reads this topic")
    assert NAME in run(cx, "cluster", "downgrade", "--level", 12, code=REFUSED).error
    for action, argument in [("unset", NAME), ("set", f"{NAME}=")]:
        assert "discard 1 held record" in run(cx, "setting", action, "--group", group.name, argument, code=REFUSED).error
    equal(figures(group, "archiving", "dead"), [1, 1])
    run(cx, "setting", "unset", "--group", group.name, NAME, "--yes")
    eventually(lambda: figures(group, "archiving", "dead") == [0, 2], "a group without a topic archives its held records")
    group.configure({NAME: group.dlq})
    run(cx, "cluster", "downgrade", "--feature", "share.version", "--level", 1)
    member.acknowledge(2, REJECT)
    equal([headers for *_, headers in letters(group)], [context(group, 0, 1, REJECTED)])


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def an_automatic_topic_counts_for_the_team_of_its_source(cx):
    group = queue(cx, [b"job"], {})
    run(cx, "topic", "set", group.topic, "chronik.team=shop")
    run(cx, "team", "set", "shop", "users=shop", "max.partitions=1")
    run(cx, "setting", "set", "--cluster", f"{CREATE}=true")
    member = Member(group)
    eventually(member.fetch, "records arrive"), member.acknowledge(0, REJECT)
    until_held(group, "it cannot be created")
    run(cx, "team", "set", "shop", "max.partitions=100")
    equal([value for _, value, _ in letters(group)], [b"job"])


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def a_held_record_outlasts_retention_but_not_its_group(cx):
    group = queue(cx, [b"deleted", b"accepted", b"kept", b"open"], {})
    member, other, admin = Member(group), Group(cx, group.topic, auto_offset_reset="earliest"), cx.admin()
    member.fetch(), member.acknowledge(0, REJECT, ACCEPT, REJECT)
    until_held(group, "does not exist")
    [deleted] = admin.delete_records([TopicPartition(group.topic, 0, 2)]).values()
    deleted.result(30)
    equal(group.offsets(), [(0, 3)])
    member.acknowledge(3, ACCEPT), create_dlq(group)
    equal(letters(group), [(None, None, context(group, 0, 1, REJECTED)), (b"key 2", b"kept", context(group, 2, 1, REJECTED))])
    until_held(group, "1 unfinished record was deleted")
    run(cx, "group", "accept-loss", group.name)

    other.configure({NAME: "dlq.missing"})
    member = Member(other)
    member.fetch(), member.acknowledge(2, REJECT)
    until_held(other, "does not exist")
    member.leave(), member.connection.close(), other.delete()
    eventually(lambda: run(cx, "cluster", "status", code=None).code == 0, "the deleted group holds nothing")


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def failed_records_that_retention_deletes_get_letters_and_are_counted(cx):
    group = queue(cx, [b"waits", b"rejected", b"accepted", b"undelivered"], {BACKOFF: 3_600_000}, record_lock_duration_ms=60_000)
    create_dlq(group)
    member, admin = Member(group), cx.admin()
    equal(list(member.fetch(3)), [0, 1, 2])
    member.acknowledge(0, RELEASE)
    [deleted] = admin.delete_records([TopicPartition(group.topic, 0, 4)]).values()
    deleted.result(30)
    member.acknowledge(1, REJECT, ACCEPT)
    eventually(lambda: figures(group, "dead") == [2], "both letters are written")
    equal(letters(group), [(None, None, context(group, offset, 1, message)) for offset, message in enumerate([DELETED, REJECTED])])
    equal(http.scrape(cx.broker)("chronik_share_records_total", event="deleted"), 3)
    until_held(group, "3 unfinished records were deleted")
    address = f"127.0.0.1:{cx.broker.http_port}"
    refused = run(cx, "resend", f"{group.dlq}/0@0", "--to-origin", "-y", "--http", address, bootstrap=False, code=REFUSED)
    assert f"{group.topic}/0@0 is deleted" in refused.error, refused


def delete_records(group, offset, partition=0):
    admin = group.cx.admin()
    # A new client finds no leader for DeleteRecords until it has the topic's metadata.
    admin.list_topics(group.topic, 30)
    [deleted] = admin.delete_records([TopicPartition(group.topic, partition, offset)]).values()
    deleted.result(30)


def stopped_group(cx, topic):
    """Returns a group without queue configs that has finished the first job, and whose only member has left."""
    group = Group(cx, topic, auto_offset_reset="earliest")
    member = Member(group)
    eventually(lambda: member.fetch(1), "a record arrives")
    member.acknowledge(0, ACCEPT), member.leave(), member.connection.close()
    return group


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def deleted_jobs_are_a_problem_until_the_loss_is_accepted(cx):
    topic = cx.topic()
    produce_all(cx.producer(), topic, [(None, b"job")] * 10)
    group = stopped_group(cx, topic)
    # The restarted leader knows the group only from its coordinator.
    cx.broker.kill(), cx.broker.start()
    eventually(lambda: group.offsets() == [(1, 9)], "the partition has its leader")
    delete_records(group, 4)
    until_held(group, "3 unfinished records were deleted")
    cx.broker.kill(), cx.broker.start()
    until_held(group, "3 unfinished records were deleted")
    assert "JOBS_DELETED" in str(http.document(cx.broker, "/clusterz"))
    equal((figures(group, "deleted"), http.scrape(cx.broker)("chronik_share_deleted_records")), ([3], 3))
    backups = Backups(cx, Directory(cx))
    backups("create")
    warned = " ".join(backups.run("restore", topic, "--prefix", "copy.", "--dry-run").error.split())
    assert "unfinished records were deleted before the backup (3)" in warned, warned

    member = Member(group)
    equal(eventually(lambda: member.fetch(1), "a record arrives"), {4: 1})
    equal([(row["result"], row["records"]) for row in document(cx, "group", "accept-loss", group.name)], [("accepted", 3)])
    member.acknowledge(4, ACCEPT)
    run(cx, "cluster", "status")
    equal((figures(group, "deleted"), http.scrape(cx.broker)("chronik_share_deleted_records")), ([0], 0))
    delete_records(group, 7)
    until_held(group, "2 unfinished records were deleted")


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def jobs_in_a_partition_that_is_added_to_a_stopped_group_are_shown_and_missed(cx):
    topic, admin = cx.topic(), cx.admin()
    produce_all(cx.producer(), topic, [(None, b"job")])
    group = stopped_group(cx, topic)
    admin.create_partitions([NewPartitions(topic, 2)])[topic].result(30)
    producer = cx.producer()
    for _ in range(4):
        deliver(producer, topic, value=b"job", partition=1)
    eventually(lambda: figures(group, "ready") == [4], "the jobs are ready")
    assert "lag 4" in run(cx, "group", "describe", group.name).out
    equal(group.offsets(), [(1, 0)], "Kafka's clients get only the partition that the group has read")
    delete_records(group, 2, partition=1)
    until_held(group, "2 unfinished records were deleted")


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def a_deleted_commit_marker_is_no_lost_job(cx):
    topic, producer = cx.topic(), cx.producer(transactional_id=cx.name("producer"))
    producer.init_transactions(30), producer.begin_transaction()
    deliver(producer, topic, value=b"job")
    group = stopped_group(cx, topic)
    producer.commit_transaction(30)
    consumer = cx.consumer()
    eventually(lambda: consumer.get_watermark_offsets(TopicPartition(topic, 0), 30)[1] == 2, "the marker is written")
    consumer.close()
    delete_records(group, 2)
    eventually(lambda: group.offsets() == [(2, 0)], "the leader has seen the deletion", timeout_s=60)
    equal(figures(group, "deleted"), [0])


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def version_0_14_reads_the_progress_of_a_queue_and_loses_no_record(cx):
    old, group = released.program(released.V0_14), queue(cx, [b"job"] * 4, {BACKOFF: 3_600_000})
    create_dlq(group)
    member = Member(group)
    member.fetch(), member.acknowledge(0, REJECT, RELEASE, ACCEPT)
    eventually(lambda: figures(group, "waiting", "dead") == [1, 1], "the letter is written")
    run(cx, "setting", "unset", "--group", group.name, NAME, COPY, BACKOFF)
    run(cx, "cluster", "downgrade", "--level", 12)
    assert "chronik.version 13" in run(cx, "setting", "set", "--group", group.name, f"{BACKOFF}=1", code=FAILED).error
    cx.broker.stop()
    cx.broker.binary = old
    cx.broker.start(), member.connect()
    equal(list(eventually(member.fetch, "records arrive")), [1, 2, 3], "all from the waiting record on")


@case(settings=SETTINGS | acls.SETTINGS, fresh=True, only_chronik=True)
def dead_letters_grant_no_right(cx):
    security = start_secured(cx, acl={"enabled": True})
    security.add_user("alice")
    administrator, alice = Administrator([cx.broker]), acls.User("User:alice", [security.log_in("alice", "PLAIN", cx.broker)])
    group = queue(cx, [b"secret"], {})
    create_dlq(group)
    of_group = Right(ALTER_CONFIGS, GROUP, group.name)
    for rights, expected in [([of_group], {acls.DENIED[TOPIC]}), ([of_group, Right(WRITE, TOPIC, group.dlq)], set())]:
        administrator.give(alice, *rights)
        for name, value in [(NAME, group.dlq), (COPY, "true")]:
            equal(acls.errors(alice.ask("IncrementalAlterConfigs", acls.config(GROUP_RESOURCE, group.name, name, value))), expected, name)

    administrator.give(alice, Right(READ, TOPIC, group.dlq))
    member = Member(group)
    member.fetch(), member.acknowledge(0, REJECT)
    until_held(group, "may read the topic but not the source")
    equal(records(cx, group.dlq), [])
    administrator.do("CreateAcls", {"Creations": [Right(READ, TOPIC, group.topic).creation(alice.principal)]})
    equal([value for _, value, _ in letters(group)], [b"secret"])


@case(settings=SETTINGS, only_chronik=True)
def resend_returns_a_letter_with_its_headers_and_refuses_one_without_content(cx):
    group = queue(cx, [], {}, delivery_count_limit=2)
    own = [("trace", b"7"), ("null", None)]
    deliver(cx.producer(compression_type="zstd"), group.topic, key=b"k", value=b"job " * 500, headers=own)
    create_dlq(group)
    member = Member(group)

    def resend(offset, *arguments, target=("--to-origin",), **options):
        address = f"127.0.0.1:{cx.broker.http_port}"
        return run(cx, "resend", f"{group.dlq}/0@{offset}", *target, "-y", "--http", address, *arguments, bootstrap=False, **options)

    member.fetch(), member.acknowledge(0, REJECT), letters(group)
    resend(0)
    equal(member.fetch(), {1: 1})
    member.acknowledge(1, REJECT)
    equal(letters(group), [(b"k", b"job " * 500, own + context(group, offset, 1, REJECTED)) for offset in (0, 1)])
    resend(1, "--drop-error-headers")
    equal(records(cx, group.topic)[2].headers(), own)
    group.configure({COPY: "false"}), member.fetch(), member.acknowledge(2, REJECT), letters(group)
    assert f"resend {group.topic}/0@2" in resend(2, code=REFUSED).error
    assert "without the content" in resend(2, "--drop-error-headers", target=("--to-topic", group.topic), code=REFUSED).error
    assert "without the content" in resend(2, "--key", "k", code=REFUSED).error
    resend(2, "--key", "k", "--tombstone"), resend(2, "--key", "k", "--value", "v")
    equal([(record.key(), record.value()) for record in records(cx, group.topic)[3:]], [(b"k", None), (b"k", b"v")])
    run(cx, "topic", "delete", group.topic, "--yes"), cx.topic(name=group.topic)
    produce_all(cx.producer(), group.topic, [(None, b"another job")] * 3)
    error = resend(2, code=REFUSED).error
    assert "newer than the letter" in error and "chronik-server resend" not in error, error


@case(settings=SETTINGS, fresh=True, only_chronik=True)
def a_waiting_record_holds_up_no_other_and_waits_through_a_crash(cx):
    group = queue(cx, [b"job"] * 400, {BACKOFF: 3_600_000}, partition_max_record_locks=100)
    member = Member(group)
    equal(member.fetch(1), {0: 1})
    member.acknowledge(0, RELEASE)
    for first in range(1, 301, 100):
        equal(list(member.fetch(100)), list(range(first, first + 100)))
        member.acknowledge(first, *[ACCEPT] * 100)
    equal(len(member.fetch(9)), 9)
    expected = {"ready": 90, "in_flight": 9, "waiting": 1, "archiving": 0}
    equal(figures(group, *expected), list(expected.values()))
    described, metrics = Api(cx.broker).get(f"/groups/{group.name}")["queue"], http.scrape(cx.broker)
    equal({state: described[state] for state in expected}, expected)
    equal({state: metrics("chronik_share_queue_records", group=group.name, state=state) for state in expected}, expected)
    equal((described["dead_letter_topic"], described["oldest_ms"] > 0), (group.dlq, True))

    cx.broker.kill(), cx.broker.start(), member.connect()
    equal(list(member.fetch()), list(range(301, 400)))
    member.acknowledge(301, *[ACCEPT] * 99)
    equal(group.offsets(), [(0, 1)])
    group.configure({BACKOFF: 300})
    equal(member.fetch(), {0: 2}, "after the backoff was lowered")
    released = time.monotonic()
    member.acknowledge(0, RELEASE)
    # Longer than the timeout of the connection, so the end of the wait has to end the fetch.
    equal(member.fetch(wait_ms=100_000), {0: 3})
    assert time.monotonic() - released >= 0.599, "the second delay is twice the first"


def work_while_leaders_are_killed(cx, count, kinds, kills):
    topic, cluster, backoff_ms = cx.topic(partitions=3), cx.cluster, 400
    group = Group(cx, topic, auto_offset_reset="earliest", delivery_count_limit=3, record_lock_duration_ms=60_000)
    group.dlq = f"dlq.{topic}"
    group.configure({NAME: group.dlq, COPY: "true", BACKOFF: backoff_ms})
    # The letters of a partition go to another node than its leader.
    ids = [cluster.leader(topic, index).node_id for index in range(2)]
    others = [[node.node_id for node in cluster.others(cluster[leader])] + [leader] for leader in ids]
    cx.admin().create_topics([NewTopic(group.dlq, 2, replica_assignment=others, config={ENABLE: "true"})])[group.dlq].result(30)
    workers, producer = [kind(cx, group) for kind in kinds], cx.producer(enable_idempotence=True)
    for turn in range(kills + 1):
        first, end = count * turn // (kills + 1), count * (turn + 1) // (kills + 1)
        for index in range(3):
            produce_all(producer, topic, [(None, b"%d" % number) for number in range(first, end) if number // 30 % 3 == index], index, 300)
        if turn < kills:

            def is_halfway(enough=(first + end) // 2):
                time.sleep(0.2)
                return len({attempt.number for worker in workers for attempt in worker.seen("stored")}) > enough

            eventually(is_halfway, "the group makes progress", timeout_s=600)
            node = cluster.leader(*[(topic, 0), (group.dlq, 1), (STATE_TOPIC, 0)][turn % 3])
            node.kill()
            eventually(lambda node=node: all(cluster.leader(topic, index) is not node for index in range(3)), "new leaders", 60)
            node.start()
            for name in (topic, group.dlq, STATE_TOPIC, "__consumer_offsets"):
                cluster.wait_in_sync(name)
    eventually(lambda: time.sleep(0.2) or [lag for _, lag in group.offsets()] == [0] * 3, group.offsets, timeout_s=900)
    for worker in workers:
        assert worker.seen("stored"), f"{type(worker).__name__} got no job"
        worker.stop()
    found = records(cx, group.dlq, 2)
    dead = {int(letter.value()) for letter in found}
    for letter in found:
        equal(letter.partition(), int(dict(letter.headers())["__dlq.errors.partition"]) % 2, "the partition of a letter")
    retries = jobs.audit(count, workers, dead, backoff_ms)
    assert retries > count // 30, f"only {retries} delays were checked"
    equal(figures(group, "ready", "in_flight", "waiting", "archiving", "dead"), [0, 0, 0, 0, len(dead)])
    print(f"{count} jobs, {kills} kills: {len(dead)} dead, {len(found) - len(dead)} repeated letters, {retries} delays checked")


@case(settings=SETTINGS, nodes=3, only_chronik=True, timeout_s=400)
def each_job_is_accepted_or_dead_when_its_leader_is_killed(cx):
    work_while_leaders_are_killed(cx, 1200, [jobs.Worker], kills=1)


@breadth
@case(settings=SETTINGS, nodes=3, only_chronik=True, timeout_s=1800)
def java_and_librdkafka_finish_100_000_jobs_while_leaders_are_killed(cx):
    work_while_leaders_are_killed(cx, 100_000, [jobs.JavaWorker, jobs.Worker], kills=4)


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_newcomer_gets_from_start_to_a_job_that_is_sent_again(cx):
    """Runs docs/first-queue.md as it is written. Only the ports differ."""
    shell = Shell(cx)
    start, *steps = re.findall(r"```sh\n(.*?)```\n(?:\n```text\n(.*?)```)?", PAGE.read_text(), re.DOTALL)
    equal([bool(shown) for _, shown in steps], [False, False, True, True, False, True])
    shell.start(start[0])
    for script, shown in steps:
        if "describe" in script:
            eventually(lambda script=script, shown=shown: shell.run(script) == shown, lambda script=script: shell.run(script))
        else:
            printed = shell.run(script.replace("localhost:9092", shell.bootstrap))
            equal(printed if shown else "", shown, script)


@breadth
@needs("browser")
@case(settings=SETTINGS, fresh=True, only_chronik=True, timeout_s=600)
def the_console_shows_a_queue(cx):
    group = queue(cx, [b"job"] * 30, {BACKOFF: 3_600_000}, record_lock_duration_ms=60_000)
    member = Member(group)
    member.fetch(5), member.acknowledge(0, RELEASE, RELEASE, RELEASE, REJECT, REJECT)
    until_held(group, "does not exist")
    drive(cx.broker, "showQueue", arguments=(group.name, group.topic, group.dlq))
