"""A cluster changes `backup.url`, and the journal at the former one does not pass for current."""

import shutil

from harness import commands
from harness.backups import destroy
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, topic_values
from harness.registry import breadth, case
from harness.starts import refuses_to_start
from harness.store import S3, Directory

NOTES = "backups/successors/"


def start(cx, store):
    journal = Journal(cx, store, restore_if_empty=True).start()
    produce_lines(cx, cx.topic(name="orders"), "early")
    journal.wait()
    eventually(lambda: all((node.data_dir / "metadata/journal-at").exists() for node in journal.nodes), "the nodes know of the journal")
    return journal


def restart(node, url):
    node.stop()
    node.tables["backup"]["url"] = url
    node.start()


def new_directory(cx):
    (path := cx.directory.resolve() / "new store").mkdir()
    return f"file://{path}"


def until_settled(node, url):
    eventually(lambda: (node.data_dir / "metadata/journal-urls").read_text().split(" ", 1)[-1] == f"{url}\n", "the node has only its present URL", 90)


@case(fresh=True, only_chronik=True, timeout_s=300)
def a_former_url_restores_no_cluster_and_names_the_new_one(cx):
    journal, url = start(cx, Directory(cx)), new_directory(cx)
    produce_lines(cx, cx.topic(name="deleted"), "whole")
    commands.run(cx, "topic", "delete", "deleted", "--yes")
    node, before = cx.broker, journal.wait()
    restart(node, url)
    produce_lines(cx, "orders", "late")
    journal.wait()
    eventually(lambda: journal.store.keys(NOTES), "the former journal has its note")
    for command in ["verify"], ["restore", "orders", "--prefix", "last."], ["restore", "orders", "deleted", "--prefix", "both."]:
        assert url in str(journal.backups(*command, code=commands.INCOMPLETE))
    journal.backups("restore", "orders", "--prefix", "earlier.", "--until", before)
    assert url in str(journal.backups("restore", "del*", "--prefix", "pattern.", code=commands.INCOMPLETE))
    journal.backups("restore", "deleted")
    destroy(cx, [node])
    node.tables["backup"]["url"] = journal.store.url
    refuses_to_start(node, "moved its backup to")
    node.tables["backup"]["url"] = url
    node.start()
    equal(topic_values(cx, "orders"), ["early", "late"])
    journal.backups("take-over", "--yes", "--force", "-b", cx.bootstrap)
    assert url in str(journal.backups("verify", code=commands.INCOMPLETE))


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_refused_note_is_reported_and_a_return_ends_the_note(cx):
    journal = start(cx, store := S3(cx))
    node, url = cx.broker, store.url + "-new"
    store.fail("forbidden", methods=("PUT",), path="/successors/")
    restart(node, url)
    journal.problem("BACKUP_FORMER_URL", store.url)
    store.heal()
    until_settled(node, url)
    eventually(lambda: "BACKUP_FORMER_URL" not in str(journal.status()), "the report ends", 90)
    journal.backups("verify", code=commands.INCOMPLETE)
    restart(node, store.url)
    journal.wait()
    gaps = journal.backups("verify")["gaps"]
    # The node cannot tell another name of the service from another service.
    node.tables["tier"]["endpoint"] = store.table["endpoint"].replace("127.0.0.1", "localhost")
    restart(node, store.url)
    journal.problem("BACKUP_FORMER_URL", "no longer has the endpoint")
    journal.wait()
    equal(len(journal.backups("verify")["gaps"]), len(gaps) + 1)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_copy_with_another_url_leaves_the_journal_of_its_running_original_alone(cx):
    journal, url = start(cx, Directory(cx)), new_directory(cx)
    original, copy = cx.broker, journal.attach(cx.new_broker("copy"), url=url)
    original.stop()
    shutil.copytree(original.data_dir, copy.data_dir, dirs_exist_ok=True)
    original.start()
    journal.wait()
    until_settled(copy.start(), url)
    journal.wait()
    journal.backups("verify")
    destroy(cx, [original])
    original.start()
    equal(topic_values(cx, "orders"), ["early"])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def a_rolling_restart_leaves_the_note_at_the_last_entry(cx):
    journal, url = start(cx, Directory(cx)), new_directory(cx)
    leader = cx.cluster.metadata_leader()
    first, last = cx.cluster.others(leader)
    for node in first, leader, last:
        restart(node, url)
        journal.wait()
    for node in journal.nodes:
        until_settled(node, url)
    assert url in str(journal.backups("verify", code=commands.INCOMPLETE))


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_note_of_a_copy_does_not_hide_that_of_its_original(cx):
    journal = start(cx, store := S3(cx))
    original, copy = cx.broker, journal.attach(cx.new_broker("copy"), url=store.url + "-copy")
    original.stop()
    shutil.copytree(original.data_dir, copy.data_dir, dirs_exist_ok=True)
    until_settled(copy.start(), store.url + "-copy")
    journal.attach(original, url=store.url + "-new")
    until_settled(original.start(), store.url + "-new")
    assert f"{store.url}-copy and {store.url}-new" in str(journal.backups("verify", code=commands.INCOMPLETE))
