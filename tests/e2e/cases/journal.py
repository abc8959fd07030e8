"""The continuous backup: its page, its owner, its contents, damage, gaps and expiry."""

import json
import os
import re
import shlex
import signal
import subprocess
import time
from pathlib import Path

from confluent_kafka import TopicPartition
from harness import commands, http, share, transactions, wire
from harness.backups import Backups, assert_closed, commit, committed, destroy, fill, records, run_as
from harness.broker import free_port
from harness.browser import Browser
from harness.commands import CONFIGURATION, FAILED, REFUSED
from harness.compaction import COMPACT, compact
from harness.configs import config_values
from harness.console import drive
from harness.context import Context, OwnProcess, equal, eventually
from harness.journal import KEYS, PAGE, Journal, produce_lines, restored_values, topic_values
from harness.node_log import wait_for_log
from harness.records import produce_all
from harness.registry import breadth, case, needs
from harness.security import ADMIN, start_secured
from harness.store import S3, Directory, Proxy
from harness.topics import delete_before, wait_for_end


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_page_works_as_written(cx):
    """Only the bucket, the port of the drill and the time ten minutes ago are replaced."""
    store, drill_port = S3(cx), free_port()
    journal = Journal(cx, store)
    node, page = cx.broker, PAGE.read_text().replace("s3://my-bucket/production", store.url).replace("19092", str(drill_port))
    del node.tables["backup"], node.tables["tier"]["url"]
    node.start()
    produce_lines(cx, cx.topic(name="orders"), "before the key")
    node.stop()
    with open(node.directory / "chronik.toml", "a") as file:
        file.write(re.search(r"```toml\n(.*?)```", page, re.DOTALL)[1])
    options = {"cwd": node.directory, "env": os.environ | {"PATH": f"{Path(os.environ['E2E_SERVER']).parent}:{os.environ['PATH']}"}}

    def follow(heading, ten_minutes_ago=""):
        section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0].replace("-10m", ten_minutes_ago)
        for line in "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)).splitlines():
            if " start " in line:
                with open(node.log_path, "ab") as log:
                    process = cx.own(OwnProcess(subprocess.Popen(["env", *line.split()], stdout=log, stderr=log, **options))).process
                port, node.process = (drill_port, node.process) if "drill" in line else (node.port, process)
                eventually(lambda port=port: wire.serves(port), node.log_tail, timeout_s=90)
                continue
            if "status" in line:
                journal.wait()
            done = subprocess.run(["bash", "-c", line], capture_output=True, text=True, timeout=100, check=False, **options)
            assert done.returncode == 0, done
        return done.stdout

    assert re.search(r"\nbackup  \d+\.\d s behind, reaches back to 2", follow("Switch it on"))
    earlier = journal.wait()
    produce_lines(cx, "orders", "later")
    follow("Undo a mistake", earlier)
    equal((topic_values(cx, "before.orders"), topic_values(cx, "orders")), (["before the key"], ["before the key", "later"]))
    journal.wait()
    before = store.keys("backups/manifests/"), journal.last_with_records()
    assert "before.orders" in follow("Run a drill")
    equal((store.keys("backups/manifests/"), journal.last_with_records()), before, "a drill writes nothing")
    for heading in "Recover from the loss of all disks", "Recover by hand":
        produce_lines(cx, "orders", heading)
        journal.wait()
        before = records(cx, "orders")
        destroy(cx, [node])
        assert follow(heading).startswith("HEALTHY")
        equal(records(cx, "orders"), before)


@case(fresh=True, only_chronik=True)
def everything_comes_back_and_the_old_cluster_stops(cx):
    journal = Journal(cx, Directory(cx))
    old, new = cx.broker, journal.attach(cx.new_broker("new"), restore_if_empty=True)
    old.tables["acl"] = new.tables["acl"] = {"enabled": True, "super_users": ["User:ANONYMOUS"]}
    journal.start().wait()
    topic = cx.topic(configs={"retention.ms": "-1"})
    produce_lines(cx, topic, "a", "b", "c")
    delete_before(cx, topic, 1)
    commit(cx, "billing", topic, 2, "note")
    queue = share.Group(cx, topic, auto_offset_reset="earliest")
    queue.reset(2)
    commands.run(cx, "user", "create", "alice", stdin="a long password\n")
    commands.run(cx, "acl", "add", "--user", "alice", "--consumer", "--topic", topic, "--group", "billing")
    commands.run(cx, "quota", "set", "--user", "alice", "producer_byte_rate=1000000")
    Browser(old.http_port).post("/subjects/s/versions", {"schema": '"string"'})

    def state():
        listed = [commands.document(cx, kind, "list") for kind in ("user", "acl", "quota")]
        schemas = http.document(cx.broker, "/subjects/s/versions/1")
        return records(cx, topic), config_values(cx, "topic", topic), committed(cx, "billing", topic), queue.offsets(), schemas, *listed

    before = state()
    assert all(before), before
    journal.wait()
    journal.wait()

    # A missing mount is no empty store.
    old.pause()
    away = journal.store.path.rename(cx.directory / "away")
    new.prepare()
    new.launch()
    wait_for_log(new, "accepts no clients")
    assert "RESTORING" in str(http.get(new, "/readyz"))
    away.rename(journal.store.path)
    cx.use(new).wait_until_ready()
    vars(cx).pop("_admin")
    equal(state(), before)

    old.resume()
    produce_lines(cx, topic, "only in the old cluster", bootstrap=old.bootstrap)
    equal(journal.problem("BACKUP_STOPPED", "another cluster", old)["severity"], "DEGRADED")
    equal(http.scrape(old)("chronik_backup_failing"), 1)
    journal.wait(new)
    assert http.scrape(new)("chronik_backup_lag_seconds") >= 0
    equal(restored_values(cx, journal, topic), ["b", "c"])


@breadth
@case(fresh=True, only_chronik=True)
def a_second_cluster_leaves_a_growing_journal_alone(cx):
    store = S3(cx)
    journal = Journal(cx, store).start()
    topic = cx.topic()
    journal.wait()
    second = journal.attach(cx.new_broker("second"), restore_if_empty=True)
    check = store.fail("slow", path="condition-check", delay_s=100)
    second.prepare()
    second.launch()
    eventually(lambda: check.hits, "the second cluster has read the last entry")
    produce_lines(cx, topic, "a")
    journal.wait()
    store.heal()
    assert second.process.wait(60) != 0
    wait_for_log(second, "still writes it")
    journal.attach(second).start()
    journal.problem("BACKUP_STOPPED", journal.status()["cluster_id"], second)
    wait_for_log(second, "the journal of another cluster")
    equal((journal.head()["seals"], store.keys("backups/disputes/")), ([], []))


@case(fresh=True, only_chronik=True)
def a_deleted_topic_comes_back_and_damage_names_the_last_good_point(cx):
    store = Directory(cx)
    journal, times = Journal(cx, store).start(), []
    # Records from before the first point would be only in the base.
    journal.wait()
    topic = cx.topic()
    for value in "abc":
        produce_lines(cx, topic, value)
        times.append((journal.wait(), journal.last_with_records()))
    printed = commands.run(cx, "topic", "delete", topic, "--yes").error
    commands.run(cx, *shlex.split(re.search("to undo this: chronik-server (.*)", printed)[1]), bootstrap=False)
    equal(topic_values(cx, topic), list("abc"))
    [base] = journal.backups("list")[-1:]
    journal.backups.run("delete", base["id"], "--yes", code=REFUSED)

    key = times[1][1]
    intact = store.read(key)
    with journal.switched_off():
        for damaged in intact[:-1] + b"?", intact[:40], None:
            store.delete(key) if damaged is None else store.write(key, damaged)
            errors = [
                journal.backups.run(*words, code=FAILED).error for words in (["verify"], ["restore", topic, "--until", times[2][0], "--prefix", cx.name()])
            ]
            [last_good] = {re.search(r"the last good point is (\S+)", error)[1] for error in errors}
            assert all(key in error for error in errors), errors
            equal(restored_values(cx, journal, topic, "--until", last_good), ["a"])
    store.write(key, intact)
    equal(journal.backups("verify")["result"], "intact")


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def interrupted_restores_continue_at_their_point(cx):
    store = S3(cx)
    journal = Journal(cx, store, restore_if_empty=True).start()
    topic = cx.topic()
    journal.wait()
    store.fail("forbidden")
    fill(cx, topic, 36)
    store.heal()
    journal.wait()
    before, last_part = records(cx, topic), journal.entry(journal.last_with_records())["parts"][-2]["checksum"]

    def hold_last_part(start):
        fault = store.fail("slow", methods=("GET",), path=last_part, delay_s=100)
        started = start()
        eventually(lambda: fault.hits, "the restore reads the last part", timeout_s=90)
        return started

    command = ("restore", topic, "--rename", f"{topic}=copy", "--until", "-0s")
    process = hold_last_part(lambda: journal.backups.start(*command))
    wait_for_end(cx, "copy", 1)
    process.kill()
    assert_closed(cx.port, "copy")
    store.heal()
    produce_lines(cx, topic, "later")
    journal.wait()
    journal.backups(*command)
    equal(records(cx, "copy"), before)

    before = records(cx, topic)
    commands.run(cx, "topic", "delete", "copy", "--yes")
    destroy(cx, journal.nodes)
    hold_last_part(cx.broker.launch)
    cx.broker.kill()
    store.heal()
    journal.start()
    equal(records(cx, topic), before)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=600)
def a_long_journal_is_read_once(cx):
    """Two digests have commits, aborts and a quiet topic. A restarted writer completes the first."""
    journal = Journal(cx, Directory(cx), interval="10ms").start()
    journal.wait()
    topic, quiet, first = cx.topic(2), cx.topic(), len(journal.keys())
    produce_lines(cx, quiet, "once")
    for entries in 100, 512:
        producer, count = cx.producer(transactional_id="teller"), 0
        producer.init_transactions(60)
        while len(journal.keys()) < first + entries:
            count += 1
            producer.begin_transaction()
            for index in range(3):
                producer.produce(topic, f"{entries} {count}", partition=index % 2)
                producer.flush(60)
            (producer.commit_transaction if count % 3 else producer.abort_transaction)(60)
        journal.wait()
        cx.broker.stop()
        journal.start()
    last = journal.entry(journal.keys()[-1])
    planned = journal.backups("restore", "--prefix", "copy.", "--dry-run")["requests"]["get"]
    assert planned < 2 * last["head"]["number"] - 400, (planned, last)
    for name, partitions in (topic, 2), (quiet, 1):
        journal.backups("restore", name, "--prefix", "copy.")
        equal(records(cx, f"copy.{name}", partitions), records(cx, name, partitions))


@breadth
@case(fresh=True, only_chronik=True)
def histories_stay_apart(cx):
    journal = Journal(cx, Directory(cx)).start()
    node, topic, table = cx.broker, cx.topic(), cx.topic(configs=COMPACT)

    def while_switched_off(change, gap):
        keys = node.tables.pop("backup")
        node.start()
        change()
        node.stop()
        node.tables["backup"] = keys
        node.start()
        journal.problem("BACKUP_GAP", gap)
        assert http.scrape(node)("chronik_backup_gaps_total") > 0
        journal.wait()

    produce_lines(cx, topic, "a")
    produce_all(cx.producer(), table, [("gone", "1"), ("kept", "2")])
    journal.wait()
    node.stop()
    subprocess.run(["cp", "-a", node.data_dir, node.directory / "older"], check=True)
    node.start()
    produce_lines(cx, topic, "lost")
    first_history = journal.wait()
    # An older copy of the disk gives old offsets to new records. Only an operator lets it continue the journal.
    destroy(cx, [node])
    (node.directory / "older").rename(node.data_dir)
    node.start()
    produce_lines(cx, topic, "b", "c")
    journal.problem("BACKUP_STOPPED", "older copy")
    journal.backups("restore", topic, "--rename", f"{topic}=stopped", "--newest", code=commands.INCOMPLETE)
    equal([record.value for record in records(cx, "stopped")], [b"a", b"lost"])
    journal.backups("take-over", "--yes", "-b", cx.bootstrap)
    journal.wait()
    equal((restored_values(cx, journal, topic), restored_values(cx, journal, topic, "--until", first_history)), (list("abc"), ["a", "lost"]))

    def delete_unseen():
        produce_lines(cx, topic, "d", "e")
        delete_before(cx, topic, 4)
        produce_all(cx.producer(), table, [("gone", None), ("kept", "3")])
        eventually(lambda: (compact(cx, node), len(records(cx, table)))[1] == 1, "the tombstone is gone")
        # A journal that misses no point has no gap.
        time.sleep(0.4)

    node.stop()
    while_switched_off(delete_unseen, "")
    equal((restored_values(cx, journal, topic), restored_values(cx, journal, table)), (["e"], ["3"]))
    gaps = " ".join(journal.backups("verify")["gaps"])
    assert "deleted before they were copied" in gaps and "delete.retention.ms" in gaps, gaps


@case(fresh=True, only_chronik=True)
def old_points_expire(cx):
    journal = Journal(cx, Directory(cx), base_interval="1s", keep="1s").start()
    topic = cx.topic()
    journal.wait()
    first, own = {journal.keys()[0], *journal.store.keys("backups/manifests/")}, journal.backups("create")["backup"]
    eventually(lambda: produce_lines(cx, topic, "a") or not first & set(journal.store.keys()), "the first entry and base expire", 90)
    journal.wait()
    cx.broker.stop()
    del cx.broker.tables["backup"]
    journal.start()
    equal(restored_values(cx, journal, topic), topic_values(cx, topic))
    equal(journal.backups("verify")["result"], "intact")
    assert own in [backup["id"] for backup in journal.backups("list")]


@breadth
@case(fresh=True, only_chronik=True)
def a_stopping_node_stores_a_last_point(cx):
    journal = Journal(cx, Directory(cx), interval="1m").start()
    eventually(lambda: journal.status()["backup"]["point"], "the first base is complete")
    topic = cx.topic()
    produce_lines(cx, topic, "last")
    equal(cx.broker.stop(), 0)
    cx.use(cx.new_broker("drill")).start()
    equal(restored_values(cx, journal, topic), ["last"])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def an_offline_partition_makes_points_inexact_and_stops_no_other(cx):
    journal = Journal(cx, Directory(cx)).start()
    topic = cx.topic()
    commands.run(cx, "topic", "create", "single", "--partitions", "1", "--replication-factor", "1")
    produce_lines(cx, topic, "exact")
    journal.wait()
    cx.cluster.leader("single").kill()
    journal.problem("BACKUP_BEHIND", "single-0 has no confirmed leader")
    produce_lines(cx, topic, "inexact")
    eventually(lambda: restored_values(cx, journal, topic, "--newest") == ["exact", "inexact"], "the journal goes on")
    assert not journal.backups("restore", topic, "--prefix", "newest.", "--newest")["exact"]
    equal(restored_values(cx, journal, topic), ["exact", "inexact"], "the topic has had no transaction")
    time.sleep(12)
    refusal = journal.backups.run("restore", "--prefix", "exact.", code=REFUSED).error
    assert "add --newest" in refusal, refusal
    journal.backups("restore", "--prefix", "exact.", "--until", re.search(r"before them with --until (\S+)", refusal)[1])
    equal(topic_values(cx, f"exact.{topic}"), ["exact"])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def a_later_point_moves_no_group_whose_output_may_be_missing(cx):
    journal = Journal(cx, Directory(cx)).start()
    source, output = cx.topic(name="source"), cx.topic(name="output")
    commands.run(cx, "topic", "create", "single", "--partitions", "1", "--replication-factor", "1")
    produce_lines(cx, source, "one", "two")
    writer, group = transactions.producer(cx), cx.consumer(group_id="job").consumer_group_metadata()

    def process(offset):
        transactions.begin(writer, output, b"done")
        writer.send_offsets_to_transaction([TopicPartition(source, 0, offset + 1)], group, 60)
        writer.commit_transaction(60)

    process(0)
    journal.wait()
    cx.cluster.leader("single").stop()
    process(1)
    produce_lines(cx, source, "three")
    eventually(lambda: journal.backups.run("restore", source, "--prefix", "copy.", "--dry-run", code=None).code == 0, "the journal goes on", timeout_s=60)
    journal.backups("restore", source, "--prefix", "copy.")
    equal(topic_values(cx, "copy.source"), ["one", "two", "three"])
    # A restore meets damaged records only after it has created its topic.
    chunks = {key: data for key in journal.store.keys("backups/") if b"three" in (data := journal.store.read(key))}
    for key, data in chunks.items():
        journal.store.write(key, data.replace(b"three", b"wrong"))
    assert "stay closed" in journal.backups.run("restore", source, "--prefix", "again.", code=None).error
    for key, data in chunks.items():
        journal.store.write(key, data)
    assert "continuing the interrupted restore" in journal.backups.run("restore", source, "--prefix", "again.").error
    for prefix in "copy.", "again.":
        equal([found.offset for found in cx.consumer(group_id=f"{prefix}job").committed([TopicPartition(f"{prefix}source", 0)], 30)], [1], prefix)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def a_secured_cluster_comes_back_with_its_users(cx):
    store = Directory(cx)
    security = start_secured(cx, acl={"enabled": True}, backup=KEYS | {"url": store.url, "restore_if_empty": True})
    security.add_user("alice")
    run_as(cx, security, ADMIN, "topic create orders --partitions 3")
    run_as(cx, security, ADMIN, "produce orders", stdin="record\n")
    run_as(cx, security, ADMIN, "acl add --user alice --consumer --topic orders --group g")
    began = time.time()

    def is_stored():
        waited_ms = (time.time() - began) * 1000
        lag_ms = json.loads(run_as(cx, security, ADMIN, "cluster status -o json", code=None).out)["backup"]["lag_ms"]
        return lag_ms is not None and lag_ms < waited_ms

    eventually(is_stored, "the backup catches up", timeout_s=90)
    assert not any("ExportCredentials" in node.log_path.read_text() for node in security.nodes)
    destroy(cx, security.nodes)
    cx.cluster.start()
    equal(run_as(cx, security, "alice", "consume orders --exit").out, "record\n")


@breadth
@case(fresh=True, only_chronik=True)
def a_store_without_conditional_writes_is_refused(cx):
    class Unconditional(Proxy):
        def translated(self, _body):
            return self.path, {name: value for name, value in self.headers.items() if name.lower() != "if-none-match"}

    journal = Journal(cx, S3(cx, proxy=Unconditional)).start()
    produce_lines(cx, cx.topic(), "producers do not wait")
    journal.problem("BACKUP_BEHIND", "ignores the condition")
    equal(journal.keys(), [])


@case(only_chronik=True)
def incomplete_keys_are_refused(cx):
    cx.directory.mkdir(parents=True, exist_ok=True)
    file = cx.directory / "chronik.toml"
    for key, text in (
        ("continuous = true", "no object store"),
        ("restore_if_empty = true", "needs"),
        ('url = "ftp://a"', "malformed"),
        ("never_start_empty = true", "needs"),
        ('continuous = true\nurl = "s3://a/b"\nrestore_from = "s3://a/b"', "own journal"),
    ):
        file.write_text(f"[backup]\n{key}\n")
        assert text in commands.run(cx, "config", "check", "-c", file, bootstrap=False, code=CONFIGURATION).error


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def the_command_follows_apache_kafka(cx):
    store, kafka = Directory(cx), Context("kafka", cx.directory / "kafka", {})
    kafka.use(cx.own(kafka.new_broker("broker"))).start()
    topic, backups = kafka.topic(), Backups(cx, store)
    produce_lines(kafka, topic, "in the base")
    process = backups.start("follow", "-b", kafka.bootstrap)
    eventually(lambda: store.keys("backups/manifests/"), "the base is stored", 90)
    produce_lines(kafka, topic, "in the journal")
    commit(kafka, "billing", topic, 2)
    process.send_signal(signal.SIGINT)
    equal(process.wait(90), 0)
    assert not backups("restore")["exact"]
    equal((records(cx, topic), committed(cx, "billing", topic)), (records(kafka, topic), (2, "")))


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=400)
def the_console_shows_the_lag(cx):
    Journal(cx, Directory(cx)).start().wait()
    drive(cx.broker, "backupLag")
