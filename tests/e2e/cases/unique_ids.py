"""A cluster that takes the place of another gives no producer id and no schema id that clients still have."""

import shutil

from harness import commands, wire
from harness.backups import Backups, destroy
from harness.configs import config_values
from harness.context import equal, eventually
from harness.followers import leader_and_followers, wait_in_sync
from harness.journal import Journal
from harness.links import OWN, linked, wait_until_equal
from harness.members import ElasticCluster
from harness.messages import call
from harness.producer_ids import GAP_MIN, producer_id
from harness.recovery import ACCEPT_DATA_LOSS, recover
from harness.registry import breadth, case
from harness.schema_registry import TOPIC, Registry, avro, framed, produce
from harness.store import Directory

INVALID_RECORD = 87


@case(**OWN)
def a_failover_reuses_no_id_of_its_source(cx):
    east, west = linked(cx)
    topic, running = east.topic(), producer_id(east.broker)
    register(east.broker, "Copied")
    send(east.broker, topic, running, 0, "before")
    for name in topic, TOPIC:
        wait_until_equal(east, west, name)
    lost = fail_over_behind(east, west)

    restarted = producer_id(west.broker)
    for sequence in 0, 1:
        send(west.broker, topic, restarted, sequence, "restarted")
    send(west.broker, topic, running, 1, "running")
    equal(west.values(topic), ["before", "restarted", "restarted", "running"])
    # Two clusters that count from 0 have both given the id 7.
    first, other = (wire.batch([b"old id"], producer_id=7, producer_epoch=0, base_sequence=0, timestamp_ms=ms) for ms in (1000, 2000))
    equal([produce(west.broker, topic, batch)[0] for batch in (first, other, first)], [0, INVALID_RECORD, 0])
    equal(register(west.broker, "Copied"), 1)
    new = check_gap(west.broker, lost)
    west.restart()
    equal(register(west.broker, "Later"), new + 1, "one failover leaves one gap")


@case(**OWN)
def a_shared_old_id_loses_no_record_and_duplicates_no_retry(cx):
    east, west = linked(cx)
    kinds = {}, {"message.timestamp.type": "LogAppendTime"}, {"compression.type": "gzip"}
    topics = [east.topic(configs=configs) for configs in kinds]
    for topic in topics:
        wait_until_equal(east, west, topic)
    east.kill()
    west.link("failover", "*", "--yes")
    topics.append(west.topic(name="never-a-mirror"))

    def answer(topic, value, **fields):
        return produce(west.broker, topic, wire.batch([value], producer_id=7, producer_epoch=0, base_sequence=0, **fields))[0]

    def check(topic):
        send(west.broker, topic, 7, 0, "first")
        send(west.broker, topic, 7, 1, "next")
        equal(answer(topic, b"other"), INVALID_RECORD, "other records with the same timestamp")
        equal(answer(topic, b"first", timestamp_ms=1000), INVALID_RECORD, "the same records with another timestamp")
        equal(answer(topic, b"first"), 0, "a retry")
        equal(west.values(topic), ["first", "next"])

    for topic in topics:
        check(topic)
    west.restart()
    for topic in topics:
        check(topic)
    deleted = [{"Name": topics[0], "Partitions": [{"PartitionIndex": 0, "Offset": 1}]}]
    call(west.broker, "DeleteRecords", {"Topics": deleted, "TimeoutMs": 30_000}, 2)
    equal([answer(topics[0], value) for value in (b"other", b"first")], [INVALID_RECORD] * 2, "the stored batch is deleted")


@case(**OWN)
def a_failover_without_the_registry_reuses_no_schema_id(cx):
    east, west = linked(cx)
    wait_until_equal(east, west, east.topic())
    check_gap(west.broker, fail_over_behind(east, west))


@case(fresh=True, only_chronik=True)
def a_restore_reports_the_ids_that_a_replaced_registry_gives_other_meanings(cx):
    node, backups = cx.broker, Backups(cx, Directory(cx))
    cx.topic(name="orders", configs={"chronik.table": "append"})
    Registry(node).register("com.shop.Order", avro("Order", "a"))
    backups("create")
    commands.run(cx, "topic", "delete", TOPIC, "--yes")
    eventually(lambda: Registry(node).register("users-value", avro("User", "a")) == 1, "a new registry counts from 1")
    assert "name other schemas in this cluster" in backups.run("restore", "orders", "--prefix", "copy.", code=commands.INCOMPLETE).out
    assert "chronik.table" not in commands.run(cx, "topic", "describe", "copy.orders").out.replace("chronik.table.", "")
    destroy(cx, [node])
    node.start()
    cx.topic(name="users")
    assert "records of topic `users` have schema ids" in " ".join(backups.run("restore").error.split())


@case(fresh=True, only_chronik=True)
def a_restored_topic_gets_no_table_from_the_schemas_of_another_cluster(cx):
    node, backups = cx.broker, Backups(cx, Directory(cx))
    for name in "same", "other":
        cx.topic(name=name, configs={"chronik.table": "append"})
        Registry(node).register(f"{name}-value", avro(name, "a"))
    backups("create")
    destroy(cx, [node])
    node.start()
    assert "which this restore leaves out" in " ".join(backups.run("restore", "same", "--dry-run", code=commands.INCOMPLETE).error.split())
    for name in "same", "users":
        Registry(node).register(f"{name}-value", avro(name, "a"))
    backups("restore", "same")
    assert "name other schemas in this cluster" in backups.run("restore", "other", code=commands.INCOMPLETE).out
    equal([config_values(cx, "topic", name).get("chronik.table") == "append" for name in ("same", "other")], [True, False])


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_restore_finds_foreign_ids_in_topics_without_a_subject(cx):
    journal = Journal(cx, Directory(cx)).start()
    journal.wait()
    schema_id, producer = Registry(cx.broker).register("orders-value", avro("Order", "a")), cx.producer(compression_type="zstd")
    for name, record in {
        "in.value": {"value": framed(schema_id)},
        "in.key": {"key": framed(schema_id), "value": b"text"},
        "in.header": {"value": b"\0", "headers": [("__value_schema_id", framed(schema_id, b""))]},
        "in.short": {"value": framed(schema_id, b"123")},
        "in.number": {"key": framed(schema_id, b"123"), "value": b"text"},
    }.items():
        producer.produce(cx.topic(name=name, configs={"chronik.table": "append"}), **record)
    equal(producer.flush(60), 0)
    sources = {"journal.": ("--until", journal.wait()), "backup.": ("--backup", journal.backups("create")["backup"])}
    commands.run(cx, "topic", "delete", TOPIC, "--yes")
    eventually(lambda: register(cx.broker, "users") == schema_id, "a new registry counts from 1")
    for prefix, source in sources.items():
        [line] = journal.backups("restore", "in.*", "--prefix", prefix, *source, code=commands.INCOMPLETE)["lacks"]
        for name, is_foreign in ("value", True), ("key", True), ("header", True), ("short", True), ("number", False):
            topic = f"{prefix}in.{name}"
            equal((f"`{topic}`" in line, config_values(cx, "topic", topic).get("chronik.table") != "append"), (is_foreign, is_foreign), line)


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_continued_restore_finds_foreign_ids_that_its_first_run_has_copied(cx):
    def write(topic, *values):
        producer = cx.producer()
        for value in values:
            producer.produce(topic, value)
        equal(producer.flush(60), 0)

    journal = Journal(cx, Directory(cx))
    keys = cx.broker.tables.pop("backup")
    journal.start()
    schema_id = Registry(cx.broker).register("orders-value", avro("Order", "a"))
    write(cx.topic(name="in.base", configs={"chronik.table": "append"}), framed(schema_id))
    cx.broker.stop()
    cx.broker.tables["backup"] = keys
    journal.start().wait()
    # A restore writes the records of the journal once it has collected 16 MiB.
    write(cx.topic(name="in.journal"), framed(schema_id), *[b"x" * 900_000] * 20)
    journal.wait()
    write("in.base", b"unique value")
    restore = ("restore", "in.*", "--prefix", "old.", "--until", journal.wait())
    commands.run(cx, "topic", "delete", TOPIC, "--yes")
    eventually(lambda: register(cx.broker, "users") == schema_id, "a new registry counts from 1")
    objects = [(key, journal.store.read(key)) for key in journal.keys() + journal.store.keys("backups/data/")]
    [(key, part)] = [(key, part) for key, part in objects if b"unique value" in part]
    journal.store.write(key, part.replace(b"unique value", b"broken value"))
    assert "stay closed" in journal.backups.run(*restore, code=None).error
    assert config_values(cx, "topic", "old.in.base").get("chronik.table") != "append", "an operator may open the topic"
    journal.store.write(key, part)
    [line] = journal.backups(*restore, code=commands.INCOMPLETE)["lacks"]
    assert "`old.in.base`, `old.in.journal`" in line, line


def save_one_id_in_two_contexts(cx):
    backups, registry, producer = Backups(cx, Directory(cx)), Registry(cx.broker), cx.producer()
    for name, subject in ("users", "users-value"), ("orders", ":.eu:orders-value"):
        equal(registry.register(subject, avro(name.title(), "a")), 1)
        producer.produce(cx.topic(name=name, configs={"chronik.table": "append"}), framed(1))
    equal(producer.flush(60), 0)
    backups("create")
    return backups, registry


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_renamed_topic_does_not_take_the_schema_of_its_new_name(cx):
    backups, _ = save_one_id_in_two_contexts(cx)
    backups("restore", "orders", "--prefix", "old.")
    commands.run(cx, "topic", "delete", "users", "--yes")
    assert "`users`" in backups("restore", "orders", "--rename", "orders=users", code=commands.INCOMPLETE)["lacks"][0]


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_restore_tells_the_contexts_of_an_id_apart(cx):
    backups, registry = save_one_id_in_two_contexts(cx)
    commands.run(cx, "topic", "delete", TOPIC, "--yes")
    eventually(lambda: registry.register("users-value", avro("Users", "a")) == 1, "a new registry counts from 1")
    backups("restore", "users", "--prefix", "old.")
    equal(config_values(cx, "topic", "old.users")["chronik.table"], "append")
    assert "`old.orders`" in backups("restore", "orders", "--prefix", "old.", "--dry-run", code=commands.INCOMPLETE)["lacks"][0]


@case(fresh=True, only_chronik=True, timeout_s=200)
def a_backup_without_schemas_switches_on_no_table_with_another_registry(cx):
    backups, topic, producer = Backups(cx, Directory(cx)), cx.topic(configs={"chronik.table": "append"}), cx.producer(allow_auto_create_topics=False)
    producer.produce(topic, framed(register(cx.broker, "orders"), b"unique value"))
    equal(producer.flush(60), 0)
    plain = cx.topic(configs={"chronik.table": "append"})
    backups("create", "--skip", "schemas")
    commands.run(cx, "topic", "delete", TOPIC, "--yes")
    eventually(lambda: register(cx.broker, "users") == 1, "a new registry counts from 1")
    assert "name other schemas" in backups("restore", topic, "--prefix", "new.", code=commands.INCOMPLETE)["lacks"][0]
    destroy(cx, [cx.broker])
    cx.broker.start()
    register(cx.broker, "users")
    # The first run does not compare, and is interrupted.
    (chunk,) = backups.chunks()
    whole = backups.store.read(chunk)
    backups.store.write(chunk, b"damaged")
    assert "stay closed" in backups.run("restore", topic, "--skip", "schemas", code=None).error
    backups.store.write(chunk, whole)
    assert "cannot be compared" in backups("restore", topic, code=commands.INCOMPLETE)["lacks"][0]
    backups("restore", plain)
    equal([config_values(cx, "topic", name).get("chronik.table") == "append" for name in (topic, plain)], [False, True])


@case(fresh=True, only_chronik=True, timeout_s=200)
def the_id_of_a_deleted_schema_types_no_table_in_another_cluster(cx):
    backups, topic, producer = Backups(cx, Directory(cx)), cx.topic(configs={"chronik.table": "append"}), cx.producer(allow_auto_create_topics=False)
    producer.produce(topic, framed(register(cx.broker, "orders")))
    equal(producer.flush(60), 0)
    for path in "/subjects/orders", "/subjects/orders?permanent=true":
        Registry(cx.broker)("DELETE", path)
    backups("create")
    destroy(cx, [cx.broker])
    cx.broker.start()
    register(cx.broker, "users")
    assert "name other schemas" in backups("restore", topic, code=commands.INCOMPLETE)["lacks"][0]
    assert "only under its old name" in backups.run("restore", topic, "--prefix", "new.", "--include", "tables", "--skip", "schemas").error


@case(fresh=True, only_chronik=True)
def a_restore_without_the_registry_reuses_no_schema_id(cx):
    node, backups, topic = cx.broker, Backups(cx, Directory(cx)), cx.topic()
    register(node, "First")
    lost = register(node, "Lost")
    backups("create", "--skip", "schemas")
    assert "other schemas" not in backups.run("restore", topic, "--prefix", "own.").error
    for has_registry in False, True:
        destroy(cx, [node])
        node.start()
        if has_registry:
            equal(register(node, "Earlier"), 1)
        equal("can name other schemas" in backups.run("restore").error, has_registry)
        node.stop()
        highest = check_gap(node.start(), lost)
        backups("restore", "--prefix", "again.")
        equal(register(node, "Later"), highest + 1, "one gap serves all restores")
    Registry(node)("PUT", "/mode/Lost", {"mode": "IMPORT"})
    equal(Registry(node).register("Lost", avro("Lost", "a"), id=lost, version=1), lost)


@case(fresh=True, only_chronik=True)
def an_earlier_copy_of_a_directory_gives_other_producer_ids(cx):
    node, copy = cx.broker, cx.directory / "copy"
    node.stop()
    shutil.copytree(node.data_dir, copy)
    given = producer_id(node.start())
    node.stop()
    shutil.rmtree(node.data_dir)
    copy.rename(node.data_dir)
    assert producer_id(node.start()) != given


@breadth
@case({"chronik.commit": "in-sync"}, nodes=3, only_chronik=True, timeout_s=200)
def a_recovered_cluster_reuses_no_id(cx):
    cluster = ElasticCluster(cx).start()
    register(cluster[1], "Copied")
    cluster.wait_in_sync(TOPIC)
    cluster[1].stop()
    lost, given = register(cluster[2], "Lost"), producer_id(cluster[2])
    cluster.kill()
    recover(cx, [cluster[1]], ACCEPT_DATA_LOSS)
    cluster[1].start()
    commands.run(cx, "topic", "set", TOPIC, "min.insync.replicas=1")
    check_gap(cluster[1], lost)
    assert abs(producer_id(cluster[1]) - given) > 2**31


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def a_promoted_follower_reuses_no_schema_id(cx):
    leader, first, second, _ = leader_and_followers(cx)
    commands.until_it_says(cx, "", "cluster", "upgrade", code=commands.DONE)
    register(leader, "Copied")
    wait_in_sync(leader, TOPIC, 3)
    for node in first, second:
        node.stop()
    lost = register(leader, "Lost")
    leader.kill()
    first.leads(second).start()
    check_gap(first, lost)


def fail_over_behind(east, west):
    """Returns the id of a schema that west has not received."""
    west.stop()
    lost = register(east.broker, "Lost")
    east.kill()
    west.start().link("failover", "*", "--yes")
    return lost


def check_gap(node, lost):
    """Returns the highest id afterwards."""
    new = register(node, "New")
    assert new >= lost + GAP_MIN, (new, lost)
    equal(Registry(node).refusal("GET", f"/schemas/ids/{lost}"), 40403)
    equal(register(node, "Next"), new + 1)
    return new + 1


def register(node, name):
    return Registry(node).register(name, avro(name, "a"))


def send(node, topic, producer, sequence, value):
    batch = wire.batch([value.encode()], producer_id=producer, producer_epoch=0, base_sequence=sequence)
    eventually(lambda: produce(node, topic, batch)[0] == 0, f"{value} is acknowledged")
