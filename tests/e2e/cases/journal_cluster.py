"""The continuous backup while the nodes of a cluster differ, stop, or move replicas."""

import re
import time

from harness import commands
from harness.backups import Backups, destroy, fill, records
from harness.context import equal, eventually
from harness.journal import PAUSE_GAP, Journal, produce_lines, topic_values
from harness.node_log import wait_for_log
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import S3, Directory
from harness.topics import placed_topic

cluster_case = case(nodes=3, only_chronik=True, timeout_s=400)


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_cluster_that_has_not_restored_the_journal_does_not_continue_it(cx):
    journal = Journal(cx, S3(cx), restore_if_empty=True).start()
    node = cx.broker
    produce_lines(cx, cx.topic(name="orders"), "saved")
    journal.wait()
    node.stop()
    destroy(cx, [node])
    base = journal.store.fail("slow", methods=("GET",), path="/manifests/", delay_s=100)
    node.launch()
    eventually(lambda: base.hits and journal.head()["awaits_restore"], "the restore has begun", timeout_s=90)
    node.kill()
    journal.store.heal()
    # In a cluster, one node without the key is enough.
    journal.attach(node).start()
    cx.topic(name="orders")
    node.stop()
    entries = journal.keys()
    journal.attach(node, restore_if_empty=True).start()
    journal.problem("BACKUP_STOPPED", "has not restored")
    equal(journal.keys(), entries)
    # The journal lacks the time since the takeover.
    journal.backups("restore", "--prefix", "old.", code=commands.INCOMPLETE)
    equal(topic_values(cx, "old.orders"), ["saved"])
    journal.backups("take-over", "--yes", "-b", cx.bootstrap)
    journal.wait()


@breadth
@cluster_case
def a_metadata_leader_without_the_journal_leaves_a_gap(cx):
    journal = Journal(cx, Directory(cx)).start()
    cluster = cx.cluster
    journal.wait()
    odd = cluster.others(cluster.metadata_leader())[0]
    marks = [node.data_dir / "metadata/journal-at" for node in cluster.others(odd)]
    eventually(lambda: all(mark.exists() for mark in marks), "the nodes know of the journal")
    before = [mark.read_bytes() for mark in marks]
    odd.stop()
    del odd.tables["backup"]
    odd.start()
    journal.problem("BACKUP_URLS_DIFFER", f"node {odd.node_id} has none")
    while (leader := cluster.metadata_leader()) is not odd:
        leader.kill()
        cluster.come_back([leader])
    eventually(lambda: all(mark.read_bytes() != old for mark, old in zip(marks, before, strict=True)), "the others notice the pause")
    eventually(lambda: "leader without a backup" in str(journal.backups("verify", code=None)), "the journal says that it has ended", 90)
    odd.kill()
    journal.problem("BACKUP_GAP", PAUSE_GAP)


@breadth
@cluster_case
def a_stop_of_all_nodes_saves_their_last_records(cx):
    journal = Journal(cx, Directory(cx), interval="5s").start()
    topic = placed_topic(cx, [[1], [2], [3]])
    journal.wait()
    producer = cx.producer()
    for partition in range(3):
        produce_all(producer, topic, [(None, "last")], partition)
    cx.cluster.stop()
    cx.nodes = 1
    cx.use(cx.new_broker("drill")).start()
    journal.backups("restore")
    equal(len(records(cx, topic, 3)), 3)


@breadth
@cluster_case
def a_backup_during_a_move_has_the_old_replication_factor(cx):
    cluster, backups = cx.new_cluster().start(), Backups(cx, Directory(cx))
    topic = placed_topic(cx, [[1], [1]], {"min.insync.replicas": "1"})
    commands.run(cx, "cluster", "move", "--topic", topic, "--partition", "0", "--to", "1,2")
    fill(cx, topic, 16)
    commands.run(cx, "cluster", "move", "--topic", topic, "--partition", "0", "--to", "1,3", "--throttle", "10KiB/s", "--no-wait")
    eventually(lambda: len(cluster.partitions(topic)[0].replicas) == 3, "the move has begun")
    backups("create", topic)
    backups("restore", topic, "--rename", f"{topic}=copy")
    equal(len(eventually(lambda: cluster.partitions("copy"), "the node knows the copy")[0].replicas), 2)


@breadth
@cluster_case
def another_url_is_a_problem_and_a_stop_names_its_missing_point(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True).start()
    cluster = cx.cluster
    odd, other = cluster.others(cluster.metadata_leader())
    topic, _ = cx.topic(), placed_topic(cx, [[odd.node_id]], {"min.insync.replicas": "1"})
    journal.wait()
    odd.stop()
    odd.tables["backup"]["url"] = journal.store.url + "-typo"
    odd.start()
    journal.problem("BACKUP_URLS_DIFFER", "-typo")
    odd.stop()
    del odd.tables["backup"]["url"]
    # A partition has no leader now, so no point is exact.
    produce_lines(cx, topic, "late", bootstrap=other.bootstrap)
    other.stop()
    wait_for_log(other, "stops without a last exact point")
    destroy(cx, cluster.nodes)
    journal.start().wait()
    title = journal.problem("RESTORE_WARNING", "not exact")["title"]
    journal.backups.run("restore", topic, "--prefix", "late.", "--newest", "--until", re.search(r"--until ([\w:.-]+Z)", title)[1], code=None)
    equal(topic_values(cx, f"late.{topic}"), ["late"])


@cluster_case
def an_automatic_restore_reports_the_points_after_the_exact_one_and_follows_their_revocations(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True).start()
    cluster = cx.cluster
    odd, other = cluster.others(cluster.metadata_leader())
    topic, _ = cx.topic(), placed_topic(cx, [[odd.node_id]], {"min.insync.replicas": "1"})
    commands.run(cx, "user", "add", "eve", stdin="dummy-password\n")
    journal.wait()
    odd.stop()
    commands.run(cx, "user", "delete", "eve", "--yes", bootstrap=other.bootstrap)
    commands.run(cx, "user", "add", "ann", stdin="dummy-password\n", bootstrap=other.bootstrap)
    deleted_ms = time.time() * 1000

    def goes_on():
        produce_lines(cx, topic, "late", bootstrap=other.bootstrap)
        return journal.head()["newest_ms"] > max(journal.head()["exact_ms"], deleted_ms) + 4000

    eventually(goes_on, "the journal has points long after its last exact one", timeout_s=60)
    destroy(cx, cluster.nodes)
    journal.start().wait()
    journal.problem("RESTORE_INCOMPLETE", "has no exact point")
    users = commands.run(cx, "user", "list").out
    assert "ann" in users and "eve" not in users, users
