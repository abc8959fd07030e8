"""The deletion of a topic or of records waits for the journal and the table, or counts what they lack."""

import re
import shlex
import signal
import threading
import time

from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions
from harness import commands, tables, transactions
from harness.backups import Backups, destroy, records
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, restored_values, topic_values
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import S3, Directory
from harness.topics import delete_before, placed_topic, wait_for_end

INCOMPLETE = 11
PARTITIONS = 3
# No point is due by itself during a case.
SLOW = {"interval": "1m"}
HOURLY_TABLE = {"chronik.table": "append", "chronik.table.interval.ms": "3600000"}


class Traffic(threading.Thread):
    """Writes to a topic until its block ends, and keeps the places of the acknowledged records."""

    def __init__(self, cx, topic):
        super().__init__()
        self.topic, self.acknowledged, self.is_over = topic, set(), threading.Event()
        self.producer = cx.producer(allow_auto_create_topics=False, linger_ms=0, enable_idempotence=True)

    def run(self):
        def note(error, message):
            if not error:
                self.acknowledged.add((message.partition(), message.offset()))

        while not self.is_over.wait(0.002):
            try:
                self.producer.produce(self.topic, "x", on_delivery=note)
            except KafkaException, BufferError:
                break
            self.producer.poll(0)

    def __enter__(self):
        self.start()
        eventually(lambda: len(self.acknowledged) > 100, "the producer writes", 90)
        return self

    def __exit__(self, *_):
        self.is_over.set()
        self.join()
        self.producer.purge()
        self.producer.flush(30)


def start(cx, store=Directory, **keys):
    journal = Journal(cx, store(cx), **keys)
    for node in journal.nodes:
        node.settings["auto.create.topics.enable"] = "false"
    journal.start()
    eventually(lambda: (journal.status().get("backup") or {}).get("point"), "the first base is complete", 90)
    return journal


def delete(cx, topic):
    cx.admin().delete_topics([topic])[topic].result(60)


def places(cx, topic):
    return {(record.partition, record.offset) for record in records(cx, topic, PARTITIONS)}


def is_closed(cx, topic):
    [described] = cx.admin().describe_configs([ConfigResource("topic", topic)]).values()
    return "chronik.deleting" in described.result(30)


def check_busy_deletion(cx, journal):
    """A busy machine may end the wait, so a counted loss is accepted where the restore names it."""
    topic = cx.topic(PARTITIONS, HOURLY_TABLE)
    tables.until_complete(journal.nodes[0], topic)
    with Traffic(cx, topic) as traffic:
        delete(cx, topic)
    table = tables.until(journal.nodes[0], topic, behind_ms=None)
    ended = journal.backups.run("restore", topic, "--set", "chronik.table=none", code=None)
    if ended.code != commands.DONE:
        assert re.search(r"which lacks (at least )?\d+ offsets", journal.problem("BACKUP_GAP", topic)["title"]), ended
        return
    restored = places(cx, topic)
    equal((traffic.acknowledged - restored, "warning" in ended.error), (set(), False), str(ended))
    equal(table["rows"] + table["missed_offsets"], len(restored), str(table))


@case(fresh=True, only_chronik=True)
def a_busy_topic_comes_back_with_every_acknowledged_record(cx):
    check_busy_deletion(cx, start(cx, **SLOW))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def a_cluster_drains_the_partitions_of_all_its_nodes(cx):
    journal = start(cx, **SLOW)
    for _ in range(3):
        check_busy_deletion(cx, journal)


@breadth
@case(fresh=True, only_chronik=True)
def the_printed_command_has_the_last_records_beside_a_new_namesake(cx):
    start(cx, **SLOW)
    topic = cx.topic(PARTITIONS)
    with Traffic(cx, topic) as traffic:
        printed = commands.run(cx, "topic", "delete", topic, "--yes").error
    cx.topic(name=topic)
    undo = shlex.split(re.search("to undo this: chronik-server (.*)", printed)[1])
    commands.run(cx, *undo, "--prefix", "old.", bootstrap=False)
    equal(traffic.acknowledged - places(cx, f"old.{topic}"), set())


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_deletion_during_an_outage_is_counted_also_after_a_restart(cx):
    journal = start(cx, S3)
    topic = cx.topic(PARTITIONS)
    produce_all(cx.producer(), topic, [(None, "stored")] * 2, partition=1)
    journal.wait()
    journal.store.fail("forbidden", methods=("PUT",))
    unknown = cx.topic()
    for name, partition in (topic, 1), (unknown, 0):
        produce_all(cx.producer(), name, [(None, "lost")] * 5, partition=partition)
    lacks = "which lacks 5 offsets: 2 to 6 of partition 1"
    assert lacks in commands.run(cx, "topic", "delete", topic, "--yes").error
    journal.problem("BACKUP_GAP", lacks)
    delete(cx, unknown)
    cx.broker.kill()
    journal.store.heal()
    journal.start().wait()
    gaps = " ".join(journal.backups("verify")["gaps"])
    assert lacks in gaps and f"`{unknown}` was deleted while the journal was behind, which lacks 5 offsets: 0 to 4" in gaps, gaps
    assert lacks in journal.backups("restore", topic, code=INCOMPLETE)["lacks"][0]
    equal(places(cx, topic), {(1, 0), (1, 1)})


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restart_finishes_a_deletion_that_no_client_can_begin_or_undo(cx):
    journal = start(cx, S3)
    topic, other = cx.topic(PARTITIONS), cx.topic()

    def is_refused(name, value, operation):
        entry = ConfigEntry("chronik.deleting", value, incremental_operation=operation)
        [altered] = cx.admin().incremental_alter_configs([ConfigResource("topic", name, incremental_configs=[entry])]).values()
        return (error := altered.exception(30)) and error.args[0].code() == KafkaError.INVALID_CONFIG

    assert is_refused(other, "true", AlterConfigOpType.SET)
    journal.store.fail("forbidden", methods=("PUT",))
    produce_all(cx.producer(), topic, [(None, "last")], partition=0)
    # The request holds up its connection.
    deleter = AdminClient({"bootstrap.servers": cx.bootstrap})
    request = deleter.delete_topics([topic], request_timeout=10)
    eventually(lambda: is_closed(cx, topic), "the topic is closed")
    assert is_refused(topic, None, AlterConfigOpType.DELETE)
    cx.broker.kill()
    request[topic].exception(90)
    journal.store.heal()
    journal.start()
    eventually(lambda: topic not in commands.run(cx, "topic", "list").out, "the topic is removed", 90)
    journal.backups("restore", topic)
    equal((places(cx, topic), is_closed(cx, topic)), ({(0, 0)}, False))


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def topics_that_no_point_has_are_named(cx):
    journal = start(cx, S3)
    produce_lines(cx, cx.topic(name="orders"), "old")
    journal.wait()
    delete(cx, "orders")
    journal.wait()
    journal.store.fail("forbidden", methods=("PUT",))
    for name in "orders", "offers":
        produce_lines(cx, cx.topic(name=name), "new")
    commands.run(cx, "topic", "delete", "orders", "offers", "--yes")
    journal.store.heal()
    journal.wait()
    assert "`orders`" in journal.problem("BACKUP_GAP", "`offers`")["title"]
    assert "a later topic of that name" in journal.backups("restore", "orders", "--dry-run", code=INCOMPLETE)["lacks"][0]
    assert "`offers` was deleted" in " ".join(journal.backups("restore", "o*", code=INCOMPLETE)["lacks"])


@breadth
@case(fresh=True, only_chronik=True)
def a_deletion_before_the_takeover_is_named(cx):
    journal = start(cx)
    produce_lines(cx, cx.topic(name="orders"), "a")
    journal.wait()
    destroy(cx, journal.nodes)
    journal.start().backups("restore")
    produce_lines(cx, "orders", "b")
    delete(cx, "orders")
    assert "`orders` was deleted" in journal.backups("restore", "orders", code=INCOMPLETE)["lacks"][0]


@breadth
@case(fresh=True, only_chronik=True)
def a_transaction_that_outlives_one_of_its_topics_is_named(cx):
    journal = start(cx)
    deleted, kept = cx.topic(), cx.topic()
    producer = cx.producer(transactional_id=cx.name("writer"))
    producer.init_transactions(60)
    producer.begin_transaction()
    for topic in deleted, kept:
        produce_all(producer, topic, [(None, "late")])
    printed = commands.run(cx, "topic", "delete", deleted, "--yes").error
    producer.commit_transaction(60)
    journal.wait()
    undo = shlex.split(re.search("to undo this: chronik-server (.*)", printed)[1])
    assert "transaction" in commands.run(cx, *undo, "--dry-run", bootstrap=False, code=INCOMPLETE).out
    assert "transaction" in journal.backups("restore", deleted, code=INCOMPLETE)["lacks"][0]


@case(fresh=True, only_chronik=True)
def a_transaction_that_outlives_its_input_is_named(cx):
    journal = start(cx)
    source, settled, output = cx.topic(), cx.topic(), cx.topic()
    producer, group = transactions.producer(cx), cx.consumer().consumer_group_metadata()
    for topic in settled, source:
        produce_lines(cx, topic, "a")
        transactions.begin(producer, output, "A")
        producer.send_offsets_to_transaction([TopicPartition(topic, 0, 1)], group, 60)
        if topic == settled:
            producer.commit_transaction(60)
    transactions.shows(cx, output, [b"A"])
    for topic in settled, source:
        delete(cx, topic)
    producer.commit_transaction(60)
    journal.wait()
    assert "group offsets of any transaction" in journal.backups("restore", source, code=INCOMPLETE)["lacks"][0]
    journal.backups("restore", settled)


def undo_of_deletion(cx, topic):
    printed = commands.run(cx, "topic", "delete", topic, "--yes").error
    return shlex.split(re.search("to undo this: chronik-server (.*)", printed)[1])


@case(fresh=True, only_chronik=True)
def the_undo_has_the_last_value_after_a_compaction(cx):
    start(cx, **SLOW)
    topic = cx.topic(configs={"cleanup.policy": "compact"})
    for value in "old", "new":
        produce_all(cx.producer(), topic, [("key", value)])
    commands.run(cx, "compact", "-d", cx.broker.data_dir, bootstrap=False)
    undo = undo_of_deletion(cx, topic)
    assert "--newest" not in undo, undo
    commands.run(cx, *undo, bootstrap=False)
    equal(topic_values(cx, topic), ["new"])


@breadth
@case(nodes=3, only_chronik=True)
def the_undo_has_the_last_transaction_while_another_topic_is_offline(cx):
    journal = start(cx)
    leader = cx.admin().list_topics(timeout=30).controller_id
    away = next(number for number in (1, 2, 3) if number != leader)
    topic, writer = placed_topic(cx, [[leader]]), transactions.producer(cx)
    placed_topic(cx, [[away]])
    transactions.begin(writer, topic, "first")
    writer.commit_transaction(60)
    journal.wait()
    cx.cluster[away].stop()
    transactions.begin(writer, topic, "second")
    writer.commit_transaction(60)
    transactions.shows(cx, topic, [b"first", b"second"])
    undo = undo_of_deletion(cx, topic)
    commands.run(cx, *[word for word in undo if word != "--newest"], bootstrap=False, code=commands.REFUSED)
    commands.run(cx, *undo, bootstrap=False)
    equal(topic_values(cx, topic), ["first", "second"])


@breadth
@case(fresh=True, only_chronik=True)
def a_partition_that_was_added_to_a_restored_topic_has_gaps_too(cx):
    journal = start(cx)
    produce_lines(cx, topic := cx.topic(), "a")
    delete(cx, topic)
    journal.backups("restore", topic)
    journal.wait()
    with journal.switched_off():
        cx.admin().create_partitions([NewPartitions(topic, 2)])[topic].result(60)
        produce_all(cx.producer(), topic, [(None, "b")], partition=1)
        # The other client still has the metadata from before.
        admin = AdminClient({"bootstrap.servers": cx.bootstrap})
        for deleted in admin.delete_records([TopicPartition(topic, 1, 1)]).values():
            deleted.result(60)
    cx.broker.stop()
    journal.start().wait()
    [gap] = journal.gaps_besides_pause()
    assert f"offsets 0 to 0 of {topic}-1 were deleted" in gap, gap


@breadth
@case(fresh=True, only_chronik=True)
def records_that_were_deleted_between_two_points_are_named(cx):
    journal = start(cx)
    topic = cx.topic()
    produce_lines(cx, topic, "a")
    journal.wait()
    # The writer's next point comes after the deletion, however slow the machine is.
    with journal.switched_off():
        produce_lines(cx, topic, "b")
        wait_for_end(cx, topic, 2)
        delete_before(cx, topic, 2)
        cx.broker.stop()
        last_ms = journal.head()["time_ms"]
    journal.start().wait()
    [lacks] = journal.backups("restore", topic, "--prefix", "old.", "--until", str(last_ms + 50), code=INCOMPLETE)["lacks"]
    assert "written and deleted" in lacks, lacks
    equal(topic_values(cx, f"old.{topic}"), ["a"])


def check_purge(cx, journal, topic):
    """A busy machine may end the wait, so a loss is accepted where the status names it."""
    before = set(journal.keys())
    produce_lines(cx, topic, "a", "b")
    delete_before(cx, topic, 2)
    entries = map(journal.entry, sorted(set(journal.keys()) - before))
    saved = [entry for entry in entries if any(part["size_bytes"] for part in entry["parts"])]
    if not saved:
        journal.problem("BACKUP_GAP", f"of {topic}-0 were deleted before they were copied")
        return
    until = str(saved[-1]["head"]["time_ms"])
    equal(restored_values(cx, journal, topic, "--newest", "--until", until), ["a", "b"])


@case(fresh=True, only_chronik=True)
def delete_records_waits_for_the_journal(cx):
    check_purge(cx, start(cx, **SLOW), cx.topic())


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def delete_records_waits_for_the_writer_on_another_node(cx):
    journal = start(cx, **SLOW)
    for _ in range(4):
        check_purge(cx, journal, cx.topic())


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def records_of_a_new_topic_that_were_deleted_in_an_outage_are_a_gap(cx):
    journal = start(cx, S3)
    journal.store.fail("forbidden", methods=("PUT",))
    topic = cx.topic()
    produce_lines(cx, topic, "a", "b")
    delete_before(cx, topic, 2)
    journal.store.heal()
    journal.problem("BACKUP_GAP", f"offsets 0 to 1 of {topic}-0 were deleted before they were copied")


@case(fresh=True, only_chronik=True)
def the_gaps_of_many_partitions_are_found_and_shown_after_a_restart(cx):
    """The journal is not late, and the topic has no retention."""
    journal, partitions = start(cx, interval="10s"), range(22)
    topic = cx.topic(len(partitions), {"retention.ms": "-1"})
    with journal.switched_off():
        producer = cx.producer()
        for partition in partitions:
            produce_all(producer, topic, [(None, "lost")], partition=partition)
        # The client has lost its connection in the restart, and only this call waits for a new one.
        cx.admin().list_topics(topic, timeout=60)
        for deleted in cx.admin().delete_records([TopicPartition(topic, partition, 1) for partition in partitions]).values():
            deleted.result(60)
    for _ in range(2):
        cx.broker.stop()
        journal.start().problem("BACKUP_GAP", f"offsets 0 to 0 of {topic}-21 were deleted")
    equal(len(journal.gaps_besides_pause()), len(partitions))


@breadth
@case({"log.retention.check.interval.ms": "100"}, fresh=True, only_chronik=True)
def records_that_expire_between_points_are_a_gap(cx):
    journal, topic, other = start(cx, **SLOW), cx.topic(), cx.topic()
    produce_lines(cx, topic, "saved")
    delete_before(cx, topic, 1)
    commands.run(cx, "topic", "set", topic, "retention.ms=1")
    produce_lines(cx, topic, "lost")
    consumer = cx.consumer()
    eventually(lambda: consumer.get_watermark_offsets(TopicPartition(topic, 0), 30) == (2, 2), "the record has expired", 60)
    # The deletion asks for the next point.
    produce_lines(cx, other, "a")
    delete_before(cx, other, 1)
    gap = f"to 1 of {topic}-0 were deleted before they were copied"
    journal.problem("BACKUP_GAP", gap)
    assert gap in journal.backups.run("restore", topic, "--prefix", "copy.", "--newest").error


@case(fresh=True, only_chronik=True)
def a_purge_under_follow_is_a_gap_except_in_a_repartition_topic(cx):
    """The journal is punctual: its next point is the one with which the command ends."""
    backups, forever = Backups(cx, Directory(cx)), {"retention.ms": "-1"}
    topics = [cx.topic(configs=forever, name=name) for name in ("old", "app-counts-repartition")]
    process = backups.start("follow", "-b", cx.bootstrap, "--interval", "1m")

    def has_base():
        keys = [key for key in backups.store.keys("backups/journal/") if re.search(r"/\d{15}$", key)]
        return keys and re.search(rb'"base_id": ?"', backups.store.read(keys[-1]))

    eventually(has_base, "the journal has a point", 90)
    for topic in [*topics, cx.topic(configs=forever, name="new")]:
        produce_lines(cx, topic, "a", "b")
        delete_before(cx, topic, 2)
    # The restore raises the log start of its topic between two points.
    other = cx.directory / "other"
    other.mkdir()
    commands.run(cx, "backup", "create", "old", "--store", other)
    commands.run(cx, "backup", "restore", "old", "--prefix", "copy.", "--store", other)
    process.send_signal(signal.SIGINT)
    equal(process.wait(90), 0)
    gaps = str(backups("verify", code=None)["gaps"])
    equal(sorted(re.findall(r"offsets 0 to 1 of (\S+) were deleted", gaps)), ["new-0", "old-0"])


@case(fresh=True, only_chronik=True)
def a_time_just_before_a_deletion_names_the_point_with_the_last_records(cx):
    journal = Journal(cx, Directory(cx), **SLOW).start()
    purged, deleted = cx.topic(), cx.topic()
    eventually(lambda: journal.status().get("backup", {}).get("point"), "the journal has its first point", 90)
    for topic, delete in (purged, lambda: delete_before(cx, purged, 2)), (deleted, lambda: commands.run(cx, "topic", "delete", deleted, "--yes")):
        produce_lines(cx, topic, "early")
        delete_before(cx, topic, 1)
        produce_lines(cx, topic, "late")
        time.sleep(0.01)
        until_ms = time.time_ns() // 1_000_000
        time.sleep(0.01)
        delete()
        [lacks] = journal.backups("restore", topic, "--until", until_ms, "--prefix", "short.", code=INCOMPLETE)["lacks"]
        equal(restored_values(cx, journal, topic, "--until", re.search(r"--until (\S+)", lacks)[1]), ["late"])
