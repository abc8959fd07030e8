"""A mistake, a damaged manifest or an interruption lies between a restore and its records, and the restore says so."""

import time

from confluent_kafka import TopicPartition
from harness import commands
from harness.backups import UNFINISHED, Backups, commit, destroy, records
from harness.commands import INCOMPLETE, REFUSED
from harness.compaction import COMPACT, compact
from harness.configs import config_values
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, start_with_base, topic_values
from harness.offsets import committed_offsets
from harness.records import produce_all
from harness.registry import breadth, case
from harness.starts import refuses_to_start
from harness.store import Directory
from harness.tables import send

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}


def passed_ms():
    time_ms = int(time.time() * 1000)
    eventually(lambda: time.time() * 1000 > time_ms + 1, "the time has passed")
    return time_ms


@case(**OWN)
def until_notices_an_undone_compaction(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(configs=COMPACT | {"cleanup.policy": "delete"})
    produce_all(cx.producer(), topic, [("key", "value")] * 3)
    backups("create")
    before_ms = passed_ms()
    commands.run(cx, "topic", "set", topic, "cleanup.policy=compact")
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, topic)))[1] == 1, "the old values are gone")
    commands.run(cx, "topic", "set", topic, "cleanup.policy=delete")
    backups("create")
    after_ms = passed_ms()
    produce_lines(cx, topic, "later")
    backups("create")
    restore = ("restore", "--prefix", "old.", "--dry-run", "--until")
    assert "compacted away" in backups(*restore, before_ms, code=INCOMPLETE)["lacks"][0]
    backups(*restore, after_ms)
    backups.run("delete", "--keep", "2", "--yes")
    backups(*restore, before_ms, code=INCOMPLETE)


@case(**OWN)
def until_names_the_old_topic_of_another_job_and_a_new_group(cx):
    backups = Backups(cx, Directory(cx))
    for topic in "orders", "offers":
        produce_lines(cx, cx.topic(name=topic), "old")
    earlier, until_ms = backups("create")["backup"], passed_ms()
    commands.run(cx, "topic", "delete", "orders", "--yes")
    commit(cx, "billing", "offers", 1)
    backups("create", cx.topic(name="orders"), "offers")
    warnings = backups.run("restore", "orders", "offers", "--prefix", "old.", "--until", until_ms, code=INCOMPLETE).error
    assert f"--backup {earlier}" in warnings and "`billing`" in warnings, warnings


@case(**OWN)
def until_notices_expired_tombstones(cx):
    backups, table, log = Backups(cx, Directory(cx)), cx.topic(configs=COMPACT), cx.topic()
    for topic in table, log:
        produce_all(cx.producer(), topic, [(key, "value") for key in "ab"])
    backups("create")
    restore = ("restore", "--prefix", "old.", "--dry-run", "--until")
    before_ms = passed_ms()
    produce_all(cx.producer(), table, [("a", None)])
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, table)))[1] == 1, "the tombstone expires")
    commands.run(cx, "topic", "set", log, "cleanup.policy=compact")
    harmless = [cx.topic(configs=COMPACT), cx.topic()]
    backups("create")
    produce_all(cx.producer(linger_ms=100), harmless[0], [(key, "value") for key in "aab"])
    after_ms = passed_ms()
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, harmless[0])))[1] == 2, "the old value is gone")
    commands.run(cx, "topic", "set", harmless[1], "cleanup.policy=delete")
    backups("create")
    assert "compacted away" in backups(*restore, before_ms, table, code=INCOMPLETE)["lacks"][0]
    assert "later cleanup.policy" in backups(*restore, before_ms, log, code=INCOMPLETE)["lacks"][0]
    backups(*restore, before_ms, log, "--set", "cleanup.policy=delete")
    backups(*restore, after_ms)


@case(**OWN)
def until_takes_no_namesake_for_the_topic_of_that_time(cx):
    backups = Backups(cx, Directory(cx))
    for topic in "restored", "recreated":
        produce_lines(cx, cx.topic(name=topic), "first")
    passed_ms()
    earlier = backups("create")["backup"]
    commands.run(cx, "topic", "delete", "recreated", "--yes")
    for topic in "restored", cx.topic(name="young"), cx.topic(name="recreated"):
        produce_lines(cx, topic, "second")
    restore = ("restore", "--prefix", "old.", "--dry-run", "--until", passed_ms())
    commands.run(cx, "topic", "delete", "restored", "young", "--yes")
    backups("restore", "restored")
    produce_lines(cx, cx.topic(name="young"), "third")
    backups("create")
    assert f"--backup {earlier}" in backups(*restore, "restored", code=INCOMPLETE)["lacks"][0]
    assert "deleted namesake" in backups(*restore, "young", code=INCOMPLETE)["lacks"][0]
    backups(*restore, "recreated")


@case(**OWN)
def the_point_of_an_unfinished_restore_does_not_expire(cx):
    journal = start_with_base(cx)
    store, (chunk,) = journal.store, journal.backups.chunks()
    commands.run(cx, "topic", "delete", "orders", "--yes")
    with journal.switched_off():
        whole = store.read(chunk)
        store.write(chunk, b"damaged")
        assert "stay closed" in journal.backups.run("restore", "orders", code=None).error
        store.write(chunk, whole)
    # Only the label of the topic is left to hold the point.
    store.delete(*store.keys("backups/leases/restore."))
    first, bases = set(store.keys("backups/manifests/")), set()
    cx.broker.stop()
    journal.attach(cx.broker, base_interval="1s", keep="1s").start()
    busy = cx.topic()
    eventually(lambda: produce_lines(cx, busy, "a") or bases.update(store.keys("backups/manifests/")) or len(bases) > 8, "bases follow", 90)
    journal.backups("restore", "orders")
    equal(topic_values(cx, "orders"), ["base", "journal"])
    eventually(lambda: produce_lines(cx, busy, "a") or not first & set(store.keys()), "the first base expires", 90)


@case(**OWN)
def scheduled_backups_leave_an_unfinished_restore_its_source(cx):
    backups, topics = Backups(cx, Directory(cx)), [cx.topic(), cx.topic()]
    produce_lines(cx, topics[0], "value")
    source, (chunk,) = backups("create")["backup"], backups.chunks()
    whole, restore = backups.store.read(chunk), ("restore", "--prefix", "old.")
    backups("create")
    backups.store.write(chunk, b"damaged")
    assert "stay closed" in backups.run(*restore, "--backup", source, code=None).error
    backups.store.write(chunk, whole)
    last = [backups("create", code=INCOMPLETE)["backup"] for _ in range(2)][-1]
    backups.run("delete", "--keep", "1", "--yes")
    kept = sorted(backup["id"] for backup in backups("list"))
    equal((len(kept), kept[0], kept[-1]), (3, source, last))
    assert f"choose its source with --backup {source}" in " ".join(backups.run(*restore, code=REFUSED).error.split())
    backups(*restore, "--backup", source)
    equal([topic_values(cx, f"old.{topic}") for topic in topics], [["value"], []])


@case(**OWN)
def until_before_the_oldest_base_may_lack_topics(cx):
    until_ms = passed_ms()
    [lacks] = start_with_base(cx).backups("restore", "--prefix", "old.", "--until", until_ms, code=INCOMPLETE)["lacks"]
    assert "any topics that were deleted" in lacks, lacks


@case(**OWN)
def a_continued_restore_keeps_the_retention_of_its_first_run(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic()
    produce_lines(cx, topic, "value")
    backups("create")
    (chunk,) = backups.chunks()
    whole, restore = backups.store.read(chunk), ("restore", "--prefix", "old.")
    backups.store.write(chunk, b"damaged")
    assert "stay closed" in backups.run(*restore, "--set", "retention.ms=-1", code=None).error
    backups.store.write(chunk, whole)
    assert "has retention.ms=-1" in backups.run(*restore, code=REFUSED).error
    backups(*restore, "--set", "retention.ms=-1")
    equal(config_values(cx, "topic", f"old.{topic}")["retention.ms"], "-1")


@case(**OWN)
def a_point_names_an_unfinished_topic_and_an_empty_later_manifest(cx):
    journal = Journal(cx, Directory(cx)).start()
    produce_lines(cx, cx.topic(name="orders"), "value")
    for name in "closed", "a.copy":
        cx.topic(name=name, configs={UNFINISHED: "closed --backup 20260101T000000.000Z"})
    journal.wait()
    restore = ("restore", "--prefix", "old.", "--dry-run")
    equal(journal.backups(*restore, code=INCOMPLETE)["lacks"], ["topic `closed`, whose restore is not complete"])
    journal.backups(*restore, "orders")
    assert "`closed`" in journal.backups.run("verify").error
    journal.store.write("backups/manifests/20990101T000000.000Z.manifest", b"")
    assert "cannot be read" in journal.backups(*restore, "orders", code=INCOMPLETE)["lacks"][0]


@breadth
@case(**OWN)
def verify_warns_of_a_silent_journal(cx):
    journal = Journal(cx, Directory(cx)).start()
    journal.wait()
    destroy(cx, [cx.broker])
    eventually(lambda: "has had no entry since" in journal.backups.run("verify").error, "verify warns", timeout_s=60)


@breadth
@case(**OWN)
def an_unreadable_backup_does_not_pass_for_an_empty_store(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True)
    (journal.store.path / "backups/manifests").mkdir(parents=True)
    journal.store.write("backups/manifests/20260101T000000.000Z.manifest", b"damaged")
    refuses_to_start(cx.broker, "has no journal, and its backup")


@case(**OWN)
def until_names_a_moved_group_and_an_unseen_topic_of_a_pattern(cx):
    backups = Backups(cx, Directory(cx))
    produce_lines(cx, cx.topic(name="orders"), "old")
    commit(cx, "billing", "orders", 1)
    backups("create")
    until_ms = passed_ms()
    produce_lines(cx, "orders", "new")
    commit(cx, "billing", "orders", 2)
    cx.topic(name="offers")
    backups("create")
    warnings = backups.run("restore", "o*", "--prefix", "old.", "--until", until_ms).error
    assert "`billing`" in warnings and "namesake of topic `offers`" in warnings, warnings


@case(**OWN)
def until_takes_a_group_back_also_in_a_partition_that_it_had_not_read(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(2)
    commit(cx, "billing", topic, 0)
    backups("create")
    send(cx, topic, [(None, b"old")], partition=1)
    until_ms = passed_ms()
    send(cx, topic, [(None, b"new")], partition=1)
    commit(cx, "billing", topic, 2, partition=1)
    backups("create")
    warnings = backups.run("restore", topic, "--prefix", "old.", "--until", until_ms).error
    assert "moved back" in warnings and "may skip records" not in " ".join(warnings.split()), warnings
    equal([found.offset for found in committed_offsets(cx.consumer("old.billing"), [TopicPartition(f"old.{topic}", 1)])], [0])


@breadth
@case(**OWN)
def a_longer_interval_hides_no_earlier_pause(cx):
    journal = start_with_base(cx)
    produce_lines(cx, topic := cx.topic(), "saved")
    journal.wait()
    with journal.switched_off():
        produce_lines(cx, topic, "in the pause")
        # Longer than a restore tolerates at the first interval, and shorter than the second.
        time.sleep(15)
        until_ms = passed_ms()
        keys = set(journal.keys())
    cx.broker.stop()
    journal.attach(cx.broker, interval="1m").start()
    eventually(lambda: set(journal.keys()) - keys, "the journal has a further entry", timeout_s=150)
    refused = journal.backups.run("restore", topic, "--prefix", "old.", "--until", until_ms, code=REFUSED)
    assert "may lack the changes" in " ".join(refused.error.split()), refused


def lose_records_in_a_pause(cx):
    """Only a backup has the topic `offers`, and without its last record."""
    journal = start_with_base(cx)
    with journal.switched_off():
        produce_lines(cx, cx.topic(name="offers"), "saved")
        journal.backups("create")
        produce_lines(cx, "offers", "lost")
        commands.run(cx, "topic", "delete", "offers", "--yes")
    cx.broker.stop()
    journal.start().wait()
    return journal


@case(**OWN)
def a_backup_does_not_hide_a_later_pause_of_the_journal(cx):
    restored = lose_records_in_a_pause(cx).backups.run("restore", "offers", "--set", "cleanup.policy=compact", code=INCOMPLETE)
    assert "after this backup" in restored.out and "without a key" in restored.error, restored


@case(**OWN)
def a_lost_entry_does_not_hide_its_gap(cx):
    journal = lose_records_in_a_pause(cx)
    [key] = filter(lambda key: journal.entry(key)["gaps"], journal.keys())
    number = journal.entry(key)["head"]["number"]
    cx.broker.stop()
    journal.attach(cx.broker, base_interval="1s").start()
    eventually(lambda: produce_lines(cx, "orders", "a") or journal.entry(journal.keys()[-1])["full_number"] > number, "a full entry follows", 90)
    with journal.switched_off():
        journal.store.delete(key)
        assert key in journal.backups.run("restore", "offers", code=INCOMPLETE).out


@case(**OWN)
def a_late_record_hides_no_expired_tombstone(cx):
    backups, topic, producer = Backups(cx, Directory(cx)), cx.topic(configs=COMPACT), cx.producer()
    produce_all(producer, topic, [("a", "value")])
    backups("create")
    until_ms = passed_ms()
    produce_all(producer, topic, [("a", None)])
    producer.produce(topic, "late", "b", timestamp=until_ms)
    equal(producer.flush(60), 0)
    eventually(lambda: (compact(cx, cx.broker), len(records(cx, topic)))[1] == 1, "the tombstone expires")
    backups("create")
    assert "compacted away" in backups("restore", "--prefix", "old.", "--until", until_ms, code=INCOMPLETE)["lacks"][0]


@case(**OWN)
def a_later_base_shows_that_the_journal_has_lost_its_end(cx):
    journal = start_with_base(cx)
    cx.broker.stop()
    store, entries = journal.store, set(journal.keys())
    journal.attach(cx.broker, base_interval="1s").start()
    produce_lines(cx, "orders", "later")
    busy, count = cx.topic(), len(store.keys("backups/manifests/"))
    eventually(lambda: produce_lines(cx, busy, "a") or len(store.keys("backups/manifests/")) > count + 2, "bases follow", 90)
    with journal.switched_off():
        for key in set(journal.keys()) - entries:
            store.delete(key)
        assert "went on" in str(journal.backups.run("verify", code=1))
        journal.backups("restore", "orders", "--prefix", "old.", code=INCOMPLETE)
        equal(topic_values(cx, "old.orders"), ["base", "journal", "later"])


@case(**OWN)
def an_undone_compaction_of_uncopied_records_is_a_gap(cx):
    journal = start_with_base(cx)
    topic = cx.topic(configs=COMPACT | {"cleanup.policy": "delete"})
    journal.wait()
    with journal.switched_off():
        produce_all(cx.producer(), topic, [("key", "value")] * 3)
        commands.run(cx, "topic", "set", topic, "cleanup.policy=compact")
        eventually(lambda: (compact(cx, cx.broker), len(records(cx, topic)))[1] == 1, "the old values are gone")
        commands.run(cx, "topic", "set", topic, "cleanup.policy=delete")
    cx.broker.stop()
    journal.start().wait()
    [gap] = journal.gaps_besides_pause()
    assert "policy compact" in gap, gap


@case(**OWN)
def until_notices_an_early_end_within_a_batch_and_records_without_timestamps(cx):
    backups, producer, until_ms = Backups(cx, Directory(cx)), cx.producer(linger_ms=1000), passed_ms()
    findings = {"that follow one with a later": [until_ms - 60_000, until_ms + 8000, until_ms - 60_000], "no timestamps": [-1]}
    for finding, times_ms in findings.items():
        topic = cx.topic()
        producer.list_topics(topic)
        for time_ms in times_ms:
            producer.produce(topic, "value", timestamp=time_ms)
        equal(producer.flush(60), 0)
        backups("create", topic)
        assert finding in str(backups("restore", topic, "--prefix", "old.", "--until", until_ms, code=INCOMPLETE)["lacks"])


@case(**OWN)
def a_later_backup_has_an_empty_topic(cx):
    backups = Backups(cx, Directory(cx))
    produce_lines(cx, cx.topic(), "a")
    backups("create")
    backups("create", cx.topic(name="state"))
    assert "`state`" in str(backups("restore", "--prefix", "old.", code=INCOMPLETE)["lacks"])


@case(**OWN)
def limits_were_lowered_below_the_saved_records_and_offsets(cx):
    backups, topic, consumer = Backups(cx, Directory(cx)), cx.topic(), cx.consumer("billing")
    produce_all(cx.producer(compression_type="gzip"), topic, [("key", "x" * 5000)])
    consumer.commit(offsets=[TopicPartition(topic, 0, 1, "x" * 100)], asynchronous=False)
    commands.run(cx, "topic", "set", topic, "max.decompressed.message.bytes=2000")
    backups("create")
    backups("restore", topic, "--prefix", "old.")
    cx.broker.stop()
    cx.broker.settings = cx.broker.settings | {"offset.metadata.max.bytes": 10}
    cx.broker.start()
    assert "offset.metadata.max.bytes" in backups.run("restore", topic, "--prefix", "new.", "--dry-run", code=REFUSED).error


@case(**OWN)
def a_topic_is_not_compacted_during_its_restore(cx):
    store, topic = Directory(cx), cx.topic(configs=COMPACT | {"cleanup.policy": "delete"})
    backups = Backups(cx, store)
    produce_all(cx.producer(), topic, [("key", "value")] * 3)
    produce_lines(cx, cx.topic(name="zzz"), "last chunk")
    backups("create")
    ((key, data),) = [(key, store.read(key)) for key in store.keys("backups/data/") if b"last chunk" in store.read(key)]
    store.write(key, data.replace(b"last", b"lost"))
    restore = ("restore", "--prefix", "old.", "--parallel", 1, "--set")
    assert "stay closed" in backups.run(*restore, "cleanup.policy=compact", code=None).error
    compact(cx, cx.broker)
    store.write(key, data)
    assert "factor 1, and not 3" in backups.run(*restore, "cleanup.policy=delete", "--replication-factor", 3, code=REFUSED).error
    backups(*restore, "cleanup.policy=delete")
    equal(len(records(cx, f"old.{topic}")), 3)


@case(**OWN)
def a_deleted_topic_hides_no_change_in_a_later_backup(cx):
    backups, restore = Backups(cx, Directory(cx)), ("restore", "--prefix", "old.", "--include", "settings", "--dry-run")
    for name in "shop.a", "shop.b":
        produce_lines(cx, cx.topic(name=name), "first")
    backups("create")
    produce_lines(cx, "shop.a", "second")
    backups("create", "shop.*")
    commands.run(cx, "topic", "delete", "shop.a", "--yes")
    commands.run(cx, "topic", "set", "shop.b", "retention.ms=-1")
    commands.run(cx, "setting", "set", "max.connections=5000", "--broker", 1)
    backups("create", "shop.*")
    lacks = str(backups(*restore, code=INCOMPLETE)["lacks"])
    assert all(part in lacks for part in ("records of topic `shop.a`", "retention.ms of topic `shop.b`", "max.connections")), lacks
    commands.run(cx, "topic", "delete", "shop.b", "--yes")
    backups("create")
    assert "all topics" in str(backups(*restore, code=INCOMPLETE)["lacks"])


@case(**OWN)
def the_advice_for_two_damaged_manifests_works(cx):
    backups = Backups(cx, Directory(cx))
    produce_lines(cx, cx.topic(), "value")
    *damaged, whole = [backups("create")["backup"] for _ in range(3)]
    for name in damaged:
        backups.store.write(f"backups/manifests/{name}.manifest", b"")
    advice = " ".join(backups.run("list", code=INCOMPLETE).error.split())
    backups.run("delete", *advice.partition("run `backup delete ")[2].partition("`")[0].split(), "--yes")
    equal([row["id"] for row in backups("list")], [whole])


@case(**OWN)
def a_renamed_topic_that_demands_a_schema_is_named(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(configs={"chronik.schema.validate": "true"})
    backups("create")
    assert "`new` refuses records" in backups.run("restore", topic, "--rename", f"{topic}=new").error
