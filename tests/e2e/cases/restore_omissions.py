"""A restore names the topics and records that it leaves out, and neither a takeover nor an empty store ends a backup unseen."""

import re
import time

from confluent_kafka import TopicPartition
from confluent_kafka.admin import OffsetSpec
from harness import clocks, commands, transactions
from harness.backups import Backups, destroy
from harness.commands import INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.journal import PAUSE_GAP, Journal, produce_lines, restored_values, topic_values
from harness.levels import set_level
from harness.records import produce_all
from harness.registry import breadth, case, needs
from harness.schema_registry import Registry, avro
from harness.starts import refuses_to_start, switch_to
from harness.store import S3, Directory


def start_with_orders(cx, store=Directory, **keys):
    journal = Journal(cx, store(cx), **keys).start()
    produce_lines(cx, cx.topic(name="orders"), "a")
    journal.wait()
    return journal


def delete(cx, journal, topic):
    commands.run(cx, "topic", "delete", topic, "--yes")
    journal.wait()


@case(fresh=True, only_chronik=True)
def topics_that_were_deleted_at_different_times_are_named(cx):
    journal = start_with_orders(cx)
    produce_lines(cx, cx.topic(name="offers"), "a")
    delete(cx, journal, "orders")
    assert "leaves out topic `orders`" in journal.backups.run("restore", "o*", "--prefix", "live.", "--dry-run").error
    produce_lines(cx, "offers", "b")
    delete(cx, journal, "offers")
    assert "later records of topic `offers`" in journal.backups.run("restore", "orders", "offers", code=REFUSED).error
    assert "`orders`" in journal.backups("restore", "o*", code=INCOMPLETE)["lacks"][0]
    equal(topic_values(cx, "offers"), ["a", "b"])


@breadth
@case(fresh=True, only_chronik=True)
def a_continued_restore_names_the_same_topics(cx):
    journal = start_with_orders(cx)
    produce_lines(cx, cx.topic(name="offers"), "unique value")
    delete(cx, journal, "orders")
    delete(cx, journal, "offers")
    objects = {key: journal.store.read(key) for key in journal.keys() + journal.store.keys("backups/data/")}
    objects = {key: data for key, data in objects.items() if b"unique value" in data}
    # The restore meets damaged records only after it has created its topic.
    for key, data in objects.items():
        journal.store.write(key, data.replace(b"unique value", b"broken value"))
    assert "stay closed" in journal.backups.run("restore", "o*", code=None).error
    for key, data in objects.items():
        journal.store.write(key, data)
    ended = journal.backups.run("restore", "o*", code=INCOMPLETE)
    assert "continuing the interrupted restore" in ended.error and "`orders`" in ended.out, ended


@breadth
@case(fresh=True, only_chronik=True)
def a_restore_of_nothing_names_the_last_point_with_topics(cx):
    journal = start_with_orders(cx)
    delete(cx, journal, "orders")
    refusal = journal.backups.run("restore", code=REFUSED).error
    journal.backups("restore", "--until", re.search(r"has topics with --until (\S+)", refusal)[1])
    equal(topic_values(cx, "orders"), ["a"])


@breadth
@case(fresh=True, only_chronik=True)
def below_level_13_a_deleted_topic_is_not_known_to_be_whole(cx):
    journal = Journal(cx, Directory(cx), interval="1m").start()
    eventually(lambda: journal.status()["backup"]["point"], "the first base is complete")
    equal(set_level(cx.broker, 12), None)
    produce_lines(cx, cx.topic(name="orders"), "a")
    cx.admin().delete_topics(["orders"])["orders"].result(30)
    assert "before the deletion" in journal.backups("restore", "orders", code=INCOMPLETE)["lacks"][0]
    equal(topic_values(cx, "orders"), ["a"])


@breadth
@needs("faketime")
@case(fresh=True, only_chronik=True)
def a_backup_from_a_wrong_clock_is_judged_by_its_offsets(cx):
    journal = start_with_orders(cx)
    journal.backups.run("create", variables=clocks.shifted("+2h"), code=INCOMPLETE)
    produce_lines(cx, "orders", "b")
    equal(restored_values(cx, journal, "orders"), ["a", "b"])
    cx.broker.kill()
    switch_to(cx, cx.new_broker("drill")).start()
    equal(restored_values(cx, journal, "orders"), ["a", "b"])


@breadth
@needs("faketime")
@case(fresh=True, only_chronik=True)
def a_backup_with_a_later_time_and_fewer_records_is_named(cx):
    backups = Backups(cx, Directory(cx))
    produce_lines(cx, cx.topic(name="orders"), "a")
    backups.run("create", variables=clocks.shifted("+2h"), code=INCOMPLETE)
    produce_lines(cx, "orders", "b")
    assert f"add --backup {backups('create')['backup']}" in backups.run("restore", "--prefix", "copy.", code=INCOMPLETE).error


@breadth
@case(fresh=True, only_chronik=True)
def a_copy_that_outlasts_the_tombstones_is_incomplete(cx):
    store = S3(cx)
    backups, compact = Backups(cx, store), {"cleanup.policy": "compact"}
    brief, lasting = cx.topic(configs=compact | {"delete.retention.ms": "5000"}), cx.topic(configs=compact)
    for topic in brief, lasting:
        produce_all(cx.producer(), topic, [("key", "value")])
    store.fail("slow", methods=("PUT",), path="/backups/data/", times=2, delay_s=6)
    [lacks] = backups("create", "--parallel", "1", code=INCOMPLETE)["lacks"]
    assert f"tombstones of topic `{brief}`" in lacks and lasting not in lacks, lacks


@breadth
@case(fresh=True, only_chronik=True)
def a_damaged_older_backup_does_not_block_the_journal(cx):
    journal = start_with_orders(cx)
    bases = set(journal.store.keys("backups/manifests/"))
    journal.backups("create")
    (manifest,) = set(journal.store.keys("backups/manifests/")) - bases
    journal.store.write(manifest, journal.store.read(manifest)[:-10])
    produce_lines(cx, "orders", "b")
    journal.wait()
    cx.broker.kill()
    switch_to(cx, cx.new_broker("drill")).start()
    equal(restored_values(cx, journal, "orders"), ["a", "b"])


@breadth
@case(fresh=True, only_chronik=True)
def an_empty_mount_point_gets_no_journal_unasked(cx):
    journal = start_with_orders(cx)
    eventually((cx.broker.data_dir / "metadata/journal-at").exists, "the node knows of its journal")
    cx.broker.stop()
    journal.store.path.rename(cx.directory / "away")
    journal.store.path.mkdir()
    assert "Mount its file system" in journal.start().problem("BACKUP_STOPPED", "has disappeared")["fix"]
    equal(journal.store.keys(), [])
    journal.backups("take-over", "--yes", "-b", cx.bootstrap)
    journal.wait()
    equal((restored_values(cx, journal, "orders"), journal.backups("verify")["result"]), (["a"], "intact"))


@breadth
@case(fresh=True, only_chronik=True)
def a_bucket_that_was_emptied_during_a_stop_is_a_gap(cx):
    journal = start_with_orders(cx, S3)
    eventually((cx.broker.data_dir / "metadata/journal-at").exists, "the node knows of its journal")
    cx.broker.stop()
    for key in journal.store.keys("backups/"):
        journal.store.delete(key)
    journal.start().problem("BACKUP_GAP", "has disappeared")
    journal.wait()
    equal(restored_values(cx, journal, "orders"), ["a"])


@breadth
@case(fresh=True, only_chronik=True)
def staging_is_neither_advised_nor_allowed_to_take_over(cx):
    journal = start_with_orders(cx)
    cx.topic(configs={"remote.storage.enable": "true"})
    journal.wait()
    staging = cx.new_broker("staging")
    staging.tables["backup"] = {"restore_from": journal.store.url}
    refuses_to_start(staging, "correct `backup.restore_from`")
    assert "take-over" not in staging.log_path.read_text()

    def refusal():
        return journal.backups.run("take-over", "--yes", "-b", staging.bootstrap, code=REFUSED).error

    del staging.tables["backup"]
    staging.start()
    commands.run(cx, "topic", "create", "orders", bootstrap=staging.bootstrap)
    assert "not set to continue" in refusal()
    staging.stop()
    journal.attach(staging).start()
    assert "still writes it" in refusal()
    equal(journal.head()["seals"], [])
    journal.backups("take-over", "--yes", "--force", "-b", staging.bootstrap)
    journal.problem("BACKUP_STOPPED", "another cluster")


@breadth
@case(fresh=True, only_chronik=True)
def an_empty_cluster_restores_before_it_takes_over(cx):
    journal = start_with_orders(cx)
    destroy(cx, journal.nodes)
    journal.start()
    take_over = ("take-over", "--yes", "-b", cx.bootstrap)
    assert "lacks its topic `orders`" in journal.backups.run(*take_over, code=REFUSED).error
    journal.backups(*take_over, "--force")
    journal.wait()
    assert "the last point that has topics" in journal.backups.run("restore", code=REFUSED).error
    equal(restored_values(cx, journal, "orders"), ["a"])


@case(fresh=True, only_chronik=True)
def a_restore_names_the_schemas_that_the_registry_has_lost(cx):
    journal = start_with_orders(cx)
    registry = Registry(cx.broker)
    for subject in ("orders-value", "other-value"):
        registry.register(subject, avro("Record", subject[:5]))
    restore = ("restore", "orders", "--until", journal.wait(), "--include", "schemas", "--prefix")
    equal(journal.backups(*restore, "whole.")["lacks"], [])
    for query in ("", "?permanent=true"):
        registry("DELETE", f"/subjects/orders-value{query}")
    [line] = journal.backups(*restore, "bare.", code=INCOMPLETE)["lacks"]
    assert "schemas of subject `orders-value`," in line, line
    unasked = (*restore[:4], "--prefix", "unasked.", "--dry-run")
    eventually(lambda: "`orders-value`" in journal.backups.run(*unasked).error, "a restore without the schemas warns", 90)


@breadth
@case(fresh=True, only_chronik=True)
def a_pause_of_the_journal_is_a_gap_and_a_restart_is_none(cx):
    journal = start_with_orders(cx)
    cx.broker.stop()
    journal.start().wait()
    equal(journal.backups("verify")["gaps"], [])
    with journal.switched_off():
        produce_lines(cx, "orders", "b")
        commands.run(cx, "topic", "delete", "orders", "--yes")
        cx.broker.stop()
        until = str(journal.head()["time_ms"])
    journal.start().wait()
    journal.problem("BACKUP_GAP", PAUSE_GAP)
    assert "before the deletion" in journal.backups("restore", "orders", "--prefix", "old.", "--until", until, code=INCOMPLETE)["lacks"][0]
    assert PAUSE_GAP in " ".join(journal.backups("restore", "orders", code=INCOMPLETE)["lacks"])


@breadth
@case(fresh=True, only_chronik=True)
def a_restore_names_each_deleted_namesake(cx):
    journal = start_with_orders(cx)
    for _ in range(2):
        commands.run(cx, "topic", "delete", "orders", "--yes")
        journal.wait()
        commands.run(cx, "topic", "create", "orders")
        journal.wait()
    error = journal.backups.run("restore", "orders", "--prefix", "new.").error
    empty, first = re.findall(r"add --until (\S+)", error)
    assert first in journal.backups.run("restore", "orders", "--prefix", "empty.", "--until", empty).error
    equal(restored_values(cx, journal, "orders", "--until", first), ["a"])


@case(fresh=True, only_chronik=True)
def a_restore_that_lacks_a_few_seconds_is_incomplete(cx):
    journal = start_with_orders(cx)
    with journal.switched_off():
        until_ms = journal.head()["time_ms"] + 4000
        restored = journal.backups("restore", "orders", "--rename", "orders=copy", "--until", str(until_ms), code=INCOMPLETE)
    assert "the journal ends before them" in str(restored["lacks"]), restored
    equal(topic_values(cx, "copy"), ["a"])


@case(fresh=True, only_chronik=True)
def old_records_have_expired_unless_their_marker_is_young(cx):
    journal, old_ms = start_with_orders(cx), int(time.time() - 30 * 86400) * 1000
    topics = [cx.topic(name=name, configs={"retention.ms": "86400000"}) for name in ("plain", "committed")]
    producers = cx.producer(), transactions.producer(cx)
    producers[1].begin_transaction()
    for topic, producer in zip(topics, producers, strict=True):
        producer.produce(topic, b"old", timestamp=old_ms)
        equal(producer.flush(60), 0)
    producers[1].commit_transaction()
    journal.wait()
    assert "have expired" in str(journal.backups("restore", "plain", "--prefix", "a.", code=INCOMPLETE)["lacks"])
    admin = cx.admin()
    for topic in "committed", "a.committed", "a.a.committed":
        journal.wait()
        source = ("--backup", journal.backups("create", topic)["backup"]) if topic == "a.a.committed" else ()
        journal.backups("restore", topic, "--prefix", "a.", *source)
        (newest,) = admin.list_offsets({TopicPartition(f"a.{topic}", 0): OffsetSpec.max_timestamp()}).values()
        assert newest.result().timestamp > old_ms


@case(fresh=True, only_chronik=True)
def a_common_point_names_later_configs_and_nothing_else(cx):
    journal = start_with_orders(cx)
    for name in "offers", "prices":
        produce_lines(cx, cx.topic(name=name), "a")
    delete(cx, journal, "orders")
    commands.run(cx, "topic", "set", "prices", "retention.ms=-1")
    for name in "offers", "prices":
        delete(cx, journal, name)
    journal.backups("restore", "orders", "offers", "--dry-run")
    assert "`prices`" in str(journal.backups("restore", "orders", "prices", code=INCOMPLETE)["lacks"])


@case(fresh=True, only_chronik=True)
def a_chosen_backup_names_the_other_topics_and_a_later_journal(cx):
    journal = start_with_orders(cx)
    produce_lines(cx, cx.topic(name="payments"), "a")
    whole, partial = (journal.backups("create", *topics)["backup"] for topics in ((), ("orders",)))
    produce_lines(cx, "orders", "b")
    journal.wait()
    destroy(cx, [cx.broker])
    del cx.broker.tables["backup"]
    cx.broker.start()
    for backup, lacks_topic in (whole, False), (partial, True):
        error = " ".join(journal.backups.run("restore", "--backup", backup, "--dry-run").error.split())
        equal(["journal of this backup's cluster goes on" in error, "topic `payments`" in error], [True, lacks_topic], error)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def the_configs_of_a_stopped_node_stay_in_the_journal(cx):
    journal = Journal(cx, Directory(cx)).start()
    commands.run(cx, "topic", "create", "orders", "--replication-factor", 3)
    commands.run(cx, "setting", "set", "--node", 3, "max.connections=777")
    journal.wait()
    cx.cluster[3].stop()
    commands.run(cx, "topic", "create", "later", "--replication-factor", 2)
    until = journal.wait()
    assert "warning: node 3 is down" in journal.backups.run("create", "orders").error
    cx.cluster[3].start()
    commands.run(cx, "setting", "unset", "--node", 3, "max.connections")
    journal.backups("restore", "orders", "--prefix", "copy.", "--until", until, "--include", "settings")
    eventually(lambda: "777" in commands.run(cx, "setting", "list", "--node", 3).out, "the setting is back")
