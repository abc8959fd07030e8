"""A table whose topic is restored more than once, from an early backup, or after a rebuild."""

from pathlib import Path
from urllib.parse import urlparse

from harness import commands, tables, transactions
from harness.backups import Backups, destroy
from harness.compaction import compact
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines
from harness.registry import breadth, case
from harness.store import Directory
from harness.table_readers import Readers
from harness.topics import delete_before

TABLE = {"chronik.table": "append", "chronik.table.interval.ms": "50"}
table_case = case(fresh=True, only_chronik=True, timeout_s=300)


class Saved:
    """A topic with a table, and a store for its backups."""

    def __init__(self, cx):
        self.cx, self.node = cx, tables.single_node(cx, store := Directory(cx))
        self.backups, self.topic = Backups(cx, store), cx.topic(configs=TABLE)

    def write(self, *values):
        produce_lines(self.cx, self.topic, *values)
        return tables.until_complete(self.node, self.topic)

    def save(self):
        return self.backups("create")["backup"]

    def replace(self, backup):
        commands.run(self.cx, "topic", "delete", self.topic, "--yes")
        self.backups("restore", self.topic, "--backup", backup)

    def rebuild(self):
        old = tables.until_complete(self.node, self.topic)["location"]
        tables.rebuild(self.cx, self.topic)
        eventually(lambda: tables.status(self.node, self.topic).get("location") not in (None, old), "the rebuild has begun")

    def resume(self, words):
        eventually(lambda: words in (tables.status(self.node, self.topic).get("reason") or ""), lambda: tables.status(self.node, self.topic), 60)
        tables.resume(self.node, self.topic)

    def check(self, offsets, missed=0):
        tables.until(self.node, self.topic, 60, state="running", behind_offsets=0, missed_offsets=missed)
        equal(sorted(row["_offset"] for row in Readers.of(self.node).pyiceberg(self.topic)), offsets)


@table_case
def a_second_restore_doubles_no_row(cx):
    saved = Saved(cx)
    saved.write("a")
    early = saved.save()
    saved.write("b", "c")
    late = saved.save()
    for _ in range(2):
        saved.replace(late)
        saved.check([0, 1, 2])
    saved.replace(early)
    saved.resume("from offset 1 on")
    saved.write("x")
    saved.replace(late)
    saved.resume("from offset 1 on")
    saved.write("d")
    saved.check([0, 1, 1, 2, 3])


@breadth
@table_case
def offsets_stay_missed_until_a_restore_has_them(cx):
    saved = Saved(cx)
    saved.write("a")
    # The table waits, because it was written in another mode.
    tables.configure(saved.node, saved.topic, {"chronik.table": "upsert"})
    tables.until(saved.node, saved.topic, state="waiting")
    backups = []
    for values in "b", "cde":
        produce_lines(cx, saved.topic, *values)
        backups.append(saved.save())
    for backup, rows in zip(backups, (2, 5), strict=True):
        saved.replace(backup)
        tables.configure(saved.node, saved.topic, TABLE)
        saved.check(list(range(rows)), missed=5 - rows)


@breadth
@table_case
def the_rows_of_a_partition_that_a_restore_lacks_stop_the_table(cx):
    saved = Saved(cx)
    saved.write("a")
    backup = saved.save()
    commands.run(cx, "topic", "set", saved.topic, "--partitions", "2")
    tables.send(cx, saved.topic, [(None, "b")], partition=1)
    saved.check([0, 0])
    saved.replace(backup)
    saved.resume("partition 1 has lost its records from offset 0")
    saved.check([0, 0])


@breadth
@table_case
def a_restored_cluster_names_the_table_that_has_replaced_its_own(cx):
    saved = Saved(cx)
    saved.write("a")
    saved.save()
    saved.rebuild()
    new = saved.write("b")["location"]
    destroy(cx, [saved.node])
    saved.node.start()
    saved.backups("restore", "--include", "tables")
    saved.resume(new)
    saved.check([0])


@breadth
@table_case
def a_table_that_began_late_stops_only_for_restored_records_before_its_first(cx):
    saved = Saved(cx)
    saved.write("a", "b", "c")
    whole = saved.save()
    delete_before(cx, saved.topic, 2)
    saved.replace(rest := saved.save())
    saved.rebuild()
    saved.check([2])
    saved.replace(rest)
    saved.check([2])
    saved.replace(whole)
    saved.resume("before offset 2 of partition 0")
    saved.check([2])
    saved.replace(whole)
    saved.check([2])


@breadth
@table_case
def a_transaction_that_only_the_second_restore_has_stops_the_table(cx):
    saved = Saved(cx)
    saved.write("a")
    tables.switch_off(saved.node, saved.topic)
    transactions.begin(producer := transactions.producer(cx), saved.topic, b"open")
    produce_lines(cx, saved.topic, "b")
    early = saved.save()
    producer.commit_transaction(30)
    eventually(lambda: transactions.replica_view(saved.node, saved.topic)[0] == 4, "the marker is written")
    late = saved.save()
    saved.replace(early)
    tables.configure(saved.node, saved.topic, TABLE)
    # The deleted topic had a further offset, that of the marker.
    saved.check([0, 2], missed=1)
    saved.replace(late)
    tables.configure(saved.node, saved.topic, TABLE)
    saved.resume("an earlier restore lacked them")


@breadth
@table_case
def a_restore_that_is_to_continue_a_table_refuses_another_of_its_name(cx):
    saved = Saved(cx)
    saved.write("a", "b")
    delete_before(cx, saved.topic, 1)
    saved.save()
    destroy(cx, [saved.node])
    saved.node.start()
    cx.topic(name=saved.topic, configs=TABLE)
    saved.write("new")
    commands.run(cx, "topic", "delete", saved.topic, "--yes")
    assert "table delete" in " ".join(saved.backups.run("restore", "--include", "tables", code=commands.REFUSED).error.split())
    assert "deleted" in commands.run(cx, "table", "delete", saved.topic, "--yes", "--http", f"127.0.0.1:{saved.node.http_port}").out
    eventually(lambda: not tables.status(saved.node, saved.topic), "the table is deleted")
    saved.backups("restore", "--include", "tables")
    saved.check([0, 1])


@breadth
@table_case
def a_table_that_stops_in_a_restored_cluster_shows_its_rows_from_after_the_backup(cx):
    saved = Saved(cx)
    saved.write("a")
    saved.replace(saved.save())
    saved.write("b", "c")
    destroy(cx, [saved.node])
    saved.node.start()
    saved.backups("restore", "--include", "tables")
    equal(tables.until(saved.node, saved.topic, state="stopped")["rows"], 3)
    saved.resume("from offset 1 on")
    saved.check([0, 1, 2])


@breadth
@table_case
def a_restored_cluster_deletes_no_table_with_rows_from_after_the_backup(cx):
    saved = Saved(cx)
    saved.write("a")
    saved.replace(saved.save())
    last = Path(urlparse(saved.write("b", "c")["metadata_location"]).path)
    destroy(cx, [saved.node])
    saved.node.start()
    saved.backups("restore", "--include", "tables")
    tables.until(saved.node, saved.topic, state="stopped")
    commands.run(cx, "topic", "delete", saved.topic, "--yes")
    deletion = commands.run(cx, "table", "delete", saved.topic, "--yes", "--http", f"127.0.0.1:{saved.node.http_port}")
    assert "files kept" in deletion.out and str(last.parents[1]) in deletion.error, deletion
    eventually(lambda: not tables.status(saved.node, saved.topic), "the cluster has given the table up")
    assert last.exists(), "the original may only be down"


@breadth
@table_case
def the_restore_of_a_topic_that_the_table_never_read_ends_only_its_own_missed_offsets(cx):
    saved = Saved(cx)
    saved.write("a")
    commands.run(cx, "topic", "delete", saved.topic, "--yes")
    produce_lines(cx, cx.topic(name=saved.topic, configs=TABLE), "b", "c")
    tables.until(saved.node, saved.topic, state="stopped")
    backup = saved.save()
    produce_lines(cx, saved.topic, "lost")
    saved.replace(backup)
    saved.resume("would double")
    saved.check([0, 0, 1], missed=1)


def delete_table_of_original(cx, rebuilds):
    saved = Saved(cx)
    place = Path(urlparse(saved.write("a")["location"]).path)
    (beat,) = eventually(lambda: [path for path in place.parent.glob("writers/*") if "#" not in path.name], "the original has a heartbeat")
    saved.save()
    destroy(cx, [saved.node])
    saved.node.start()
    saved.backups("restore", "--include", "tables")
    saved.write("b")
    if rebuilds:
        saved.rebuild()
    saved.check([0, 1])
    tables.switch_off(saved.node, saved.topic)
    commands.run(cx, "table", "delete", saved.topic, "--yes", "--no-wait", "--http", f"127.0.0.1:{saved.node.http_port}")
    eventually(lambda: not place.exists() or beat.name in str(tables.status(saved.node, saved.topic)), "the deletion waits", 60)
    assert list(place.rglob("*.parquet")), "the original may only be down"
    beat.unlink()
    eventually(lambda: not place.exists() and not tables.status(saved.node, saved.topic), "the table is deleted", 60)


@table_case
def a_restored_cluster_deletes_the_table_of_its_original_only_without_that_heartbeat(cx):
    delete_table_of_original(cx, rebuilds=False)


@breadth
@table_case
def a_rebuilt_table_of_the_original_is_deleted_only_without_that_heartbeat(cx):
    delete_table_of_original(cx, rebuilds=True)


@breadth
@table_case
def a_recovered_cluster_guards_a_table_that_is_switched_off(cx):
    saved = Saved(cx)
    place = Path(urlparse(saved.write("a")["location"]).path)
    tables.switch_off(saved.node, saved.topic)
    saved.save()
    destroy(cx, [saved.node])
    for beat in place.parent.glob("writers/*"):
        beat.unlink()
    saved.node.start()
    saved.backups("restore", "--include", "tables")
    (mark,) = eventually(lambda: [path.name for path in place.glob("metadata/holder-*") if "#" not in path.name], "the table has a mark")
    beat = place.parent / "writers" / mark.removeprefix("holder-")
    eventually(beat.exists, "the recovered cluster has a heartbeat")
    destroy(cx, [saved.node])
    saved.node.start()
    saved.backups("restore", "--include", "tables")
    eventually(lambda: len([path for path in place.glob("metadata/holder-*") if "#" not in path.name]) == 2, "both have marked the table")
    commands.run(cx, "table", "delete", saved.topic, "--yes", "--no-wait", "--http", f"127.0.0.1:{saved.node.http_port}")
    eventually(lambda: beat.name in str(tables.status(saved.node, saved.topic)), "the deletion waits", 60)
    assert list(place.rglob("*.parquet"))
    equal([path.name for path in place.glob("metadata/holder-*")], [mark], "the marks after the last cluster has given the table up")


@table_case
def a_restore_asks_before_it_leaves_the_rows_of_an_earlier_topic(cx):
    saved = Saved(cx)
    saved.write("a", "b")
    commands.run(cx, "topic", "delete", saved.topic, "--yes")
    produce_lines(cx, cx.topic(name=saved.topic, configs=TABLE), "c")
    saved.resume("earlier topic")
    saved.check([0, 0, 1])
    saved.save()
    destroy(cx, [saved.node])
    saved.node.start()
    assert "--include tables" in saved.backups.run("restore", code=commands.REFUSED).error


@table_case
def a_table_without_a_writer_outlasts_a_restore_with_a_wrong_url(cx):
    saved = Saved(cx)
    saved.write("a")
    commands.run(cx, "topic", "delete", saved.topic, "--yes")
    saved.save()
    destroy(cx, [saved.node])
    (wrong := cx.directory.resolve() / "wrong").mkdir()
    saved.node.tables["tables"] = {"url": f"file://{wrong}"}
    saved.node.start()
    saved.backups("restore", "--include", "tables")
    saved.node.stop()
    saved.node.tables["tables"] = {}
    saved.node.start()
    tables.until(saved.node, saved.topic, 60, state="off", rows=1)


@table_case
def a_restore_hides_no_compaction_from_an_append_table_that_was_off(cx):
    saved = Saved(cx)
    tables.send(cx, saved.topic, [("first", "a")])
    tables.until(saved.node, saved.topic, state="running", rows=1)
    commands.run(cx, "topic", "set", saved.topic, "chronik.table=none", "cleanup.policy=compact")
    tables.send(cx, saved.topic, [("key", value) for value in "bcd"])
    compact(cx, saved.node)
    commands.run(cx, "topic", "set", saved.topic, "cleanup.policy=delete")
    saved.replace(saved.save())
    commands.run(cx, "topic", "set", saved.topic, "chronik.table=append")
    saved.check([0, 3], missed=2)


def local_tables(cx):
    """Starts a node with a journal. Without `[tier]`, its tables lie in the data directory."""
    journal = Journal(cx, Directory(cx), restore_if_empty=True)
    journal.owner.tables["backup"]["url"] = journal.owner.tables.pop("tier")["url"]
    return journal.start()


def recover(cx, journal):
    journal.wait()
    destroy(cx, journal.nodes)
    journal.start()


@breadth
@table_case
def a_recovery_reports_the_lost_tables_whose_history_has_left_older_rows(cx):
    journal = local_tables(cx)
    node = journal.owner
    for name in "recreated", "off", "compacted", "plain":
        tables.send(cx, cx.topic(name=name, configs=TABLE), [("key", value) for value in "abc"])
        tables.until(node, name, rows=3)
    commands.run(cx, "topic", "delete", "recreated", "off", "--yes")
    cx.topic(name="off")
    produce_lines(cx, cx.topic(name="recreated", configs=TABLE), *"defg")
    tables.until(node, "recreated", state="stopped")
    tables.resume(node, "recreated")
    tables.until(node, "recreated", rows=7)
    for policy in "compact", "delete":
        commands.run(cx, "topic", "set", "compacted", f"cleanup.policy={policy}")
    recover(cx, journal)
    tables.until(node, "plain", state="running", rows=3)
    for name in "recreated", "off", "compacted":
        await_missing_file(node, name)


def await_missing_file(node, name):
    eventually(lambda: "missing" in (tables.status(node, name).get("reason") or ""), lambda: tables.status(node, name), 60)


@breadth
@table_case
def the_only_table_can_be_rebuilt_after_the_loss_of_its_data_directory(cx):
    journal = local_tables(cx)
    produce_lines(cx, topic := cx.topic(configs=TABLE), "a", "b")
    tables.until(journal.owner, topic, rows=2)
    delete_before(cx, topic, 1)
    recover(cx, journal)
    await_missing_file(journal.owner, topic)
    commands.run(cx, "table", "rebuild", topic, "--yes", "--http", f"http://127.0.0.1:{journal.owner.http_port}", bootstrap=False)
    tables.until(journal.owner, topic, state="running", rows=1)


@table_case
def a_recovered_table_shows_no_snapshot_of_its_backup(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True).start()
    topic = cx.topic(configs=TABLE)
    for rows in 1, 2:
        produce_lines(cx, topic, "value")
        tables.until(cx.broker, topic, rows=rows)
        journal.wait()
    destroy(cx, journal.nodes)
    journal.start()
    status = eventually(lambda: tables.status(cx.broker, topic), "the table is restored", 90)
    assert status["rows"] == 2 or status["state"] != "running", status
    equal(len(Readers.of(cx.broker).pyiceberg(topic)), 2)
    tables.until(cx.broker, topic, rows=2, state="running", reason=None)
