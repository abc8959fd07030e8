"""One journal has one writer: beside staging, a copy of the disks, and a cluster that was wrongly taken for lost."""

import shutil
import signal
import subprocess

from harness import commands, http
from harness.backups import destroy
from harness.context import equal, eventually
from harness.journal import KEYS, Journal, produce_lines, restored_values, topic_values
from harness.registry import breadth, case
from harness.starts import refuses_to_start, switch_to
from harness.store import S3, Directory
from harness.topics import delete_before


def start_production(cx, **keys):
    journal = Journal(cx, Directory(cx), restore_if_empty=True, **keys).start()
    produce_lines(cx, cx.topic(name="orders"), "real")
    journal.wait()
    return journal


@case(fresh=True, only_chronik=True)
def staging_leaves_an_idle_journal_alone(cx):
    journal = start_production(cx)
    production, staging = cx.broker, journal.attach(cx.new_broker("staging"), restore_if_empty=True)
    refuses_to_start(staging, "still writes it")
    staging.tables["backup"] = {"restore_from": staging.tables.pop("tier")["url"]}
    switch_to(cx, staging).start()
    produce_lines(cx, "orders", "test")
    equal((topic_values(cx, "orders"), journal.status()["backup"]), (["real", "test"], None))
    commands.run(cx, "topic", "delete", "orders", "--yes")
    staging.stop(), staging.start()
    equal(commands.document(cx, "topic", "list"), [], "the topics after a restart")
    switch_to(cx, production)
    journal.wait()
    equal((journal.head()["seals"], restored_values(cx, journal, "orders")), ([], ["real"]))


@case(fresh=True, only_chronik=True)
def staging_restores_a_source_without_topics_once(cx):
    journal = Journal(cx, Directory(cx)).start()
    commands.run(cx, "quota", "set", "--user", "leaver", "consumer_byte_rate=100000")
    journal.wait()
    staging = journal.attach(cx.new_broker("staging"))
    staging.tables["backup"] = {"restore_from": staging.tables.pop("tier")["url"]}
    switch_to(cx, staging).start()
    equal(len(commands.document(cx, "quota", "list")), 1)
    commands.run(cx, "quota", "delete", "--user", "leaver")
    staging.stop(), staging.start()
    equal(commands.document(cx, "quota", "list"), [], "the quotas after a restart")


@breadth
@case(fresh=True, only_chronik=True)
def a_stopped_cluster_disputes_the_takeover(cx):
    journal = start_production(cx)
    production, staging = cx.broker, journal.attach(cx.new_broker("staging"), restore_if_empty=True)
    production.stop()
    staging.start()
    produce_lines(cx, "orders", "test", bootstrap=staging.bootstrap)
    journal.wait(staging)
    production.start()
    journal.problem("BACKUP_STOPPED", "another cluster")
    equal(journal.problem("BACKUP_DISPUTED", journal.status()["cluster_id"], staging)["severity"], "DEGRADED")
    equal(http.scrape(staging)("chronik_backup_failing"), 1)
    staging.kill()
    refuses_to_start(journal.attach(cx.new_broker("third"), restore_if_empty=True), "was taken for lost")
    assert "disputed" in journal.backups.run("restore", "--prefix", "copy.").error

    journal.backups("take-over", "--yes", "-b", cx.bootstrap)
    journal.wait()
    destroy(cx, [production])
    journal.start()
    equal(topic_values(cx, "orders"), ["real"])


@breadth
@case(fresh=True, only_chronik=True)
def a_copy_of_the_disk_leaves_the_journal_to_the_idle_original(cx):
    journal = start_production(cx)
    original, copy = cx.broker, journal.attach(cx.new_broker("copy"), restore_if_empty=True)
    original.stop()
    shutil.copytree(original.data_dir, copy.data_dir)
    journal.start().wait()
    writer_id = journal.head()["writer_id"]
    copy.start()
    journal.problem("BACKUP_STOPPED", "a copy of this cluster", copy)
    produce_lines(cx, "orders", "later")
    journal.wait()
    equal(journal.head()["writer_id"], writer_id)

    original.stop()
    copy.stop()
    copy.start()
    journal.problem("BACKUP_STOPPED", "older copy", copy)
    journal.start().wait()
    equal(restored_values(cx, journal, "orders"), ["real", "later"])


@case(fresh=True, only_chronik=True)
def an_older_copy_cannot_grow_into_the_journal(cx):
    journal = start_production(cx)
    original, copy = cx.broker, journal.attach(cx.new_broker("copy"))
    original.stop()
    shutil.copytree(original.data_dir, copy.data_dir)
    journal.start()
    produce_lines(cx, "orders", "later")
    journal.wait()
    original.stop()
    entries, keys = journal.keys(), copy.tables.pop("backup")

    # Neither its log nor its metadata show any more what it lacks.
    switch_to(cx, copy).start()
    produce_lines(cx, "orders", "a", "b", "c")
    delete_before(cx, "orders", 3)
    for _ in range(5):
        cx.topic()
    copy.tables["backup"] = keys
    for _ in range(2):
        copy.stop()
        copy.start()
        journal.problem("BACKUP_STOPPED", "older copy")
    copy.stop()
    equal(journal.keys(), entries)
    switch_to(cx, original).start()
    journal.wait()
    equal(restored_values(cx, journal, "orders"), ["real", "later"])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def three_older_disks_leave_the_journal_to_the_newer_ones(cx):
    journal = Journal(cx, Directory(cx)).start()
    journal.wait()

    def restart(change=lambda _node: None):
        for node in journal.nodes:
            node.kill()
        entries = journal.keys()
        for node in journal.nodes:
            change(node)
        journal.start()
        return entries

    def swap(node):
        aside = node.data_dir.rename(node.directory / "aside")
        (node.directory / "other").rename(node.data_dir)
        aside.rename(node.directory / "other")

    restart(lambda node: subprocess.run(["cp", "-a", node.data_dir, node.directory / "other"], check=True))
    produce_lines(cx, cx.topic(name="orders"), "real")
    journal.wait()
    entries = restart(swap)
    # Each start raises the term and the metadata index.
    for _ in range(3):
        journal.problem("BACKUP_STOPPED", "has a journal")
        restart()
    journal.problem("BACKUP_STOPPED", "has a journal")
    equal(restart(swap), entries)
    journal.wait()
    equal(restored_values(cx, journal, "orders"), ["real"])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def a_node_that_returns_with_an_older_note_disputes_the_journal(cx):
    journal = Journal(cx, Directory(cx)).start()
    journal.wait()
    first = journal.head()
    [writer] = [node for node in journal.nodes if node.node_id == first["noted_node_id"]]
    others, note = [node for node in journal.nodes if node is not writer], writer.data_dir / "metadata/journal-note"
    older, number = note.read_bytes(), journal.head()["number"]
    eventually(lambda: journal.head()["noted_number"] > number + 1, "a later note")
    for node in [*others, writer]:
        node.kill()
    note.write_bytes(older)
    for node in others:
        node.launch()
    eventually(lambda: journal.head()["writer_id"] != first["writer_id"], "the others continue the journal", timeout_s=120)
    writer.launch()
    writer.wait_until_ready()
    journal.problem("BACKUP_DISPUTED", f"while node {writer.node_id} was away")
    journal.backups("take-over", "--yes", "--force", "-b", cx.bootstrap)
    journal.wait()
    eventually(lambda: all(problem["code"] != "BACKUP_DISPUTED" for problem in journal.status()["problems"]), "the dispute ends")


@breadth
@case(fresh=True, only_chronik=True)
def production_never_starts_empty(cx):
    journal = start_production(cx)
    node = journal.attach(cx.broker, restore_if_empty=True, never_start_empty=True)
    destroy(cx, [node])
    away = (journal.store.path / "backups").rename(cx.directory / "away")
    refuses_to_start(node, "has no journal")
    equal(journal.store.keys(), [])
    away.rename(journal.store.path / "backups")
    journal.start()
    equal(topic_values(cx, "orders"), ["real"])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def three_nodes_start_from_a_growing_journal(cx):
    store = Directory(cx)
    production, staging = cx.new_broker("production"), cx.new_cluster()
    production.tables["backup"] = KEYS | {"url": store.url}
    production.start()
    commands.run(cx, "topic", "create", "orders", "--partitions", "1", bootstrap=production.bootstrap)
    produce_lines(cx, "orders", "real", bootstrap=production.bootstrap)
    production.stop()
    production.start()
    for node in staging.nodes:
        node.tables["backup"] = {"restore_from": store.url}
    staging.start()
    equal(topic_values(cx, "orders"), ["real"])


@breadth
@case(fresh=True, only_chronik=True)
def the_base_after_a_writer_without_notes_outlasts_a_restart(cx):
    journal = Journal(cx, S3(cx))
    keys = cx.broker.tables.pop("backup")
    journal.start()
    produce_lines(cx, cx.topic(name="orders"), "real")
    follow = journal.backups.start("follow", "-b", cx.bootstrap)
    first = eventually(lambda: journal.keys() and journal.head()["base_id"], "the first base is adopted", timeout_s=90)
    follow.send_signal(signal.SIGINT)
    equal(follow.wait(90), 0)
    cx.broker.stop()
    cx.broker.tables["backup"] = keys
    journal.store.fail("forbidden", methods=("PUT",), path="/manifests/")
    for _ in range(2):
        journal.start().wait()
        cx.broker.stop()
        assert journal.entry(journal.keys()[-1])["due_base"]["compares_chunks"]
    journal.store.heal()
    journal.start()
    eventually(lambda: journal.head()["base_id"] != first, "the next writer makes the base", timeout_s=90)
    assert "due_base" not in journal.entry(journal.keys()[-1])
