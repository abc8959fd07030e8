"""A link between two single nodes: what it copies, and the commands that open a mirror."""

from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import NewPartitions
from harness import commands, transactions
from harness.backups import commit, committed
from harness.commands import FAILED, NOT_FOUND, REFUSED, USAGE
from harness.compaction import compact
from harness.configs import config_values
from harness.context import equal, eventually
from harness.links import CLEANER_OFF, MIRROR, ORIGIN, OWN, POLICY_VIOLATION, READ_ONLY, Site, linked, wait_for_offset, wait_for_round, wait_until_equal
from harness.records import deliver
from harness.registry import case
from harness.topics import delete_before


def refusal(futures):
    """Returns the error of an admin request for one resource."""
    [future] = futures.values()
    try:
        future.result(30)
    except KafkaException as error:
        return error.args[0]
    raise AssertionError("the request has succeeded")


@case(CLEANER_OFF, **OWN)
def offsets_are_kept(cx):
    east = Site(cx, "east")
    west = Site(cx, "west").link_to(east)
    east.start()
    plain, emptied, table = east.topic(), east.topic(), east.topic(configs={"cleanup.policy": "compact"})
    for codec in ("gzip", "snappy", "lz4", "zstd", "none"):
        producer = east.producer(compression_type=codec, linger_ms=50)
        for topic in (plain, emptied, table):
            producer.list_topics(topic, 30)
            for key in ("a", codec, "b", "c"):
                producer.produce(topic, codec * 50, key, headers=[("codec", codec)])
        equal(producer.flush(60), 0)
    delete_before(east, plain, 2)
    delete_before(east, emptied, 20)
    eventually(lambda: (compact(east, east.broker), len(east.records(table)))[1] == 8, "one record of each key is left")

    west.start()
    equal([len(wait_until_equal(east, west, topic)) for topic in (plain, emptied, table)], [18, 0, 8])
    writer = transactions.producer(east)
    for value, end in (("aborted", writer.abort_transaction), ("kept", writer.commit_transaction)) * 2:
        transactions.begin(writer, emptied, value)
        end(60)
    transactions.shows(east, emptied, [b"kept"] * 2)
    equal([record.offset for record in wait_until_equal(east, west, emptied)], [22, 26])
    delete_before(east, plain, 9)
    equal(len(wait_until_equal(east, west, plain)), 11)
    for topic in (plain, emptied, table):
        west.wait_for_state(topic, "COPYING", lag_records=0, missed_offsets=0)
    west.link("verify", "*")


@case(**OWN)
def a_mirror_follows_and_refuses_writes(cx):
    east, west = linked(cx, exclude=["private*"])
    east.topic(name="private")
    topic = east.topic(2, {"retention.ms": "-1", "max.message.bytes": "5000"})
    east.write(topic, "a", "b", "c")
    commit(east, "billing", topic, 2, "note")
    wait_until_equal(east, west, topic)
    wait_for_offset(west, "billing", topic, 2, "note")
    assert {MIRROR: "east", "retention.ms": "-1", "max.message.bytes": "5000"}.items() <= config_values(west, "topic", topic).items()
    equal(west.partition_count("private"), 0)

    equal(west.offer(topic), POLICY_VIOLATION)
    admin = west.admin()
    equal(refusal(admin.delete_records([TopicPartition(topic, 0, 1)])).code(), POLICY_VIOLATION)
    error = refusal(admin.create_partitions([NewPartitions(topic, 5)]))
    assert error.code() == POLICY_VIOLATION and "east" in error.str(), error
    assert "link promote" in commands.run(west, "topic", "set", topic, f"{MIRROR}=other", code=FAILED).error

    east.admin().create_partitions([NewPartitions(topic, 3)])[topic].result(30)
    east.wait_for_topic(topic, 3)
    east.write(topic, "d", partition=2)
    commands.run(east, "topic", "set", topic, "retention.ms=86400000")
    commit(east, "billing", topic, 1)
    equal(len(wait_until_equal(east, west, topic)), 4)
    eventually(lambda: config_values(west, "topic", topic)["retention.ms"] == "86400000", "the config follows")
    wait_for_offset(west, "billing", topic, 1)

    commands.run(west, "topic", "delete", topic, "--yes")
    equal(len(wait_until_equal(east, west, topic)), 4)


@case(**OWN)
def pauses_and_restarts_lose_nothing(cx):
    east, west = linked(cx)
    topic = east.topic(name="orders")
    east.write(topic, "before")
    wait_until_equal(east, west, topic)
    west.link("pause", code=USAGE)
    west.link("pause", "absent", code=NOT_FOUND)
    west.link("pause", "ord*", "--dry-run")
    west.wait_for_state(topic, "COPYING")
    west.link("pause", "ord*")
    west.kill()
    east.write(topic, "paused")
    west.start()
    wait_for_round(east, west)
    west.wait_for_state(topic, "PAUSED")
    equal(west.values(topic), ["before"])
    west.link("resume", topic)
    wait_until_equal(east, west, topic)

    east.kill()
    equal(west.values(topic), ["before", "paused"])
    east.start().write(topic, "after")
    equal(len(wait_until_equal(east, west, topic)), 3)
    west.wait_for_state(topic, "COPYING")


@case(**OWN)
def promote_closes_the_source(cx):
    east, west = linked(cx)
    topic = east.topic(2)
    east.write(topic, "a", "b")
    wait_until_equal(east, west, topic)
    west.link("pause", topic)
    # The promotion has to fetch these itself.
    east.write(topic, "c")
    east.write(topic, "d", partition=1)
    commit(east, "billing", topic, 3)
    west.link("promote", topic, "--dry-run")
    equal(config_values(east, "topic", topic).get(READ_ONLY, "false"), "false")

    west.link("promote", topic)
    equal(west.records(topic), east.records(topic))
    equal(committed(west, "billing", topic), (3, ""))
    equal(east.offer(topic), POLICY_VIOLATION)
    west.wait_for_state(topic, "PROMOTED")
    opened = config_values(west, "topic", topic)
    assert opened[ORIGIN] and not opened.get(MIRROR), opened
    west.link("verify", topic)
    equal(deliver(west.producer(enable_idempotence=True), topic, value="e", partition=0).offset(), 3)
    west.link("promote", topic)

    # The source's topic is opened again by hand, and gets another record at the same offset.
    commands.run(east, "topic", "set", topic, f"{READ_ONLY}=false")
    east.write(topic, "other")
    commit(west, "billing", topic, 4)
    west.restart()
    wait_for_round(east, west)
    equal((west.values(topic), committed(west, "billing", topic)), (["a", "b", "c", "e", "d"], (4, "")))


@case(**OWN)
def failover_and_the_way_back(cx):
    east, west = linked(cx, both_ways=True)
    topic = east.topic(name="orders")
    east.write(topic, "a", "b")
    wait_until_equal(east, west, topic)
    west.stop()
    east.write(topic, "lost 1", "lost 2", "lost 3")
    east.kill()
    west.start()
    assert "--yes" in west.link("failover", topic, code=REFUSED).error
    equal(west.offer(topic), POLICY_VIOLATION)
    west.link("failover", topic, "--yes")
    west.wait_for_state(topic, "FAILED_OVER")
    west.write(topic, "c")

    east.start().wait_for_state(topic, "REVERSIBLE")
    east.link("reverse", topic, "--dry-run")
    assert "--accept-data-loss" in east.link("reverse", topic, code=REFUSED).error
    equal(east.values(topic), ["a", "b", "lost 1", "lost 2", "lost 3"])
    equal(config_values(east, "topic", topic).get(READ_ONLY, "false"), "false")
    west.link("verify", topic, code=FAILED)
    east.link("reverse", topic, "--accept-data-loss")
    west.write(topic, "d")
    wait_until_equal(west, east, topic)
    equal((east.values(topic), east.offer(topic)), (["a", "b", "c", "d"], POLICY_VIOLATION))
    east.kill()
    equal(east.start().values(topic), ["a", "b", "c", "d"])

    commit(west, "billing", topic, 4)
    east.link("promote", topic)
    equal(committed(east, "billing", topic), (4, ""))
    east.write(topic, "e")
    west.wait_for_state(topic, "REVERSIBLE")
    west.link("reverse", topic)
    east.write(topic, "f")
    wait_until_equal(east, west, topic)
    equal(west.values(topic), list("abcdef"))
    east.wait_for_state(topic, "PROMOTED")
    west.wait_for_state(topic, "COPYING")


@case({"log.retention.check.interval.ms": "3600000"}, **OWN)
def a_failover_names_the_mirrors_whose_records_have_expired(cx):
    east, west = linked(cx)
    topics = expired, young = [east.topic(configs={"retention.ms": value}) for value in ("1", "3600000")]
    for topic in topics:
        east.write(topic, "a")
        wait_until_equal(east, west, topic)
    warned = " ".join(west.link("failover", *topics, "--dry-run").error.split())
    assert f"topic `{expired}`: all records" in warned and f"`{young}`: all records" not in warned, warned
    assert f"topic `{expired}`: all records" in " ".join(west.link("promote", *topics, "--dry-run").error.split())
