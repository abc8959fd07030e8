"""`backup delete` takes nothing that is needed, also if the store is late, refuses, or changes meanwhile."""

import os
import pty
import re
import shutil
import signal
import subprocess
import time

from harness import commands
from harness.backups import UNFINISHED, Backups, commit, committed, fill, records
from harness.commands import INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines
from harness.records import produce_all
from harness.registry import Skipped, breadth, case
from harness.store import S3, Directory, Proxy
from harness.topics import delete_before

OWN = {"fresh": True, "only_chronik": True}
MANIFESTS = "backups/manifests/"
LEASES = "backups/leases/"
AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
NOBODY = 65534
NOT_FOUND = 6
USAGE = 2


def with_records(cx, store):
    produce_lines(cx, cx.topic(name="orders"), "record")
    return Backups(cx, store)


@case(**OWN)
def an_age_with_a_plus_deletes_nothing(cx):
    backups = with_records(cx, Directory(cx))
    for _ in range(2):
        backups("create")
    assert "write -30d" in backups.run("delete", "--before", "+30d", "--yes", code=USAGE).error
    equal(len(backups.store.keys(MANIFESTS)), 2)


@case(**OWN)
def a_deletion_chooses_again_if_a_kept_backup_has_gone(cx):
    backups = with_records(cx, Directory(cx))
    _, second, third = (backups("create")["backup"] for _ in range(3))
    keyboard, device = pty.openpty()
    process, screen = backups.start("delete", "--keep", "1", stdin=device, stdout=device, stderr=device), b""
    os.close(device)
    while b"?" not in screen:
        screen += os.read(keyboard, 4096)
    backups("delete", third, "--yes")
    os.write(keyboard, b"y\n")
    equal((process.wait(60), backups.store.keys(MANIFESTS)), (0, [f"{MANIFESTS}{second}.manifest"]))


@case({"log.cleaner.backoff.ms": "100"}, **OWN)
def a_loss_that_only_its_backup_has_seen_keeps_the_earlier_one(cx):
    """The copy writes in an earlier leader epoch. Compaction empties its batch at the last saved offset, and no chunk has an empty one."""
    backups, node = Backups(cx, Directory(cx)), cx.broker
    topic = cx.topic(configs={"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"})

    def write(*keys):
        producer = cx.producer()
        for key in keys:
            produce_all(producer, topic, [(key, b"value")])

    write(b"common")
    node.stop()
    shutil.copytree(node.data_dir, (copy := cx.new_broker("copy")).data_dir)
    for key in b"lost", b"gone":
        node.start()
        write(key)
        original = backups("create")["backup"]
        node.stop()
    cx.use(copy).start()
    write(b"new", b"hot", b"hot")
    eventually(lambda: write(b"hot") or 2 not in [record.offset for record in records(cx, topic)], "compaction removes offset 2", 90)
    assert f"backup {original} has records" in backups.run("create").error
    for _ in range(2):
        assert f"backup {original} stays" in backups.run("delete", "--keep", 1, "--yes").error
        backups("create")
    said = " ".join(backups.run("restore", "--prefix", "copy.", "--dry-run").error.split())
    assert f"add --backup {original}" in said, said


@case(**OWN)
def the_chunks_of_a_lost_base_stay(cx):
    journal = Journal(cx, store := Directory(cx)).start()
    produce_lines(cx, cx.topic(), "record")
    journal.wait()
    journal.owner.stop()
    key = f"{MANIFESTS}{journal.head()['base_id']}.manifest"
    manifest = store.read(key)
    store.delete(key)
    assert key in "".join(journal.backups.run("delete", "--keep", 7, code=REFUSED).error.split())
    store.write(key, manifest)
    journal.backups("delete", "--keep", 7)


@breadth
@case(**OWN)
def a_base_stays_while_its_manifest_cannot_be_read(cx):
    journal = Journal(cx, store := S3(cx)).start()
    journal.wait()
    journal.owner.stop()
    store.fail("forbidden", methods=("GET",), path=".manifest")
    before = store.keys(MANIFESTS)
    assert journal.backups.run("delete", journal.head()["base_id"], "--yes", code=None).code
    equal(store.keys(MANIFESTS), before)


@breadth
@case(**OWN)
def no_deletion_begins_while_a_manifest_may_arrive(cx):
    backups = with_records(cx, store := S3(cx))
    fault = store.fail("slow", methods=("PUT",), path=".manifest", delay_s=100)
    process = backups.start("create")
    eventually(lambda: fault.hits, "the manifest is on its way", 60)
    process.send_signal(signal.SIGTERM)
    equal(process.wait(60), 130)
    backups.run("delete", "--keep", 7, code=REFUSED)
    store.heal()
    eventually(lambda: store.keys(MANIFESTS), "the manifest arrives")
    backups("verify")


@breadth
@case(**OWN)
def a_backup_ends_when_the_store_lists_it(cx):
    hidden = []

    class Late(Proxy):
        def forward(self):
            if self.command == "PUT" and ".manifest" in self.path:
                hidden.extend([True] * 2)
            if hidden and "list-type=" in self.path and "manifests" in self.path and hidden.pop():
                return self.respond(200, b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>")
            return super().forward()

    backups = with_records(cx, S3(cx, Late))
    backups("create")
    backups("delete", "--keep", 7)
    backups("verify")


@breadth
@case(**OWN)
def any_refusal_to_delete_a_lease_ends_it(cx):
    class Locked(Proxy):
        def forward(self):
            if self.command not in ("POST", "DELETE"):
                return super().forward()
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            return self.respond(405, b"<Error><Code>MethodNotAllowed</Code></Error>")

    backups = with_records(cx, S3(cx, Locked))
    backups("create")
    backups("delete", "--keep", 7)
    backups("create")


@breadth
@case(**OWN)
def a_backup_waits_for_a_short_deletion(cx):
    backups = with_records(cx, store := S3(cx))
    store.write(lease := "backups/leases/delete-0123456789abcdef", b"")
    second_attempt = store.fail("slow", methods=("PUT",), path="/leases/", after=1, times=1, delay_s=100)
    process = backups.start("create")
    eventually(lambda: second_attempt.hits or process.poll() is not None, "the command tries again", 60)
    store.delete(lease)
    store.heal()
    equal(process.wait(60), 0)


@breadth
@case(**OWN)
def a_backup_that_is_deleted_during_its_verification_is_not_damaged(cx):
    backups = with_records(cx, store := S3(cx))
    backup = backups("create")["backup"]
    fault = store.fail("slow", methods=("GET",), path="/backups/data/", delay_s=100)
    process = backups.start("verify", backup, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    eventually(lambda: fault.hits, "the chunk is asked for", 60)
    backups("delete", backup, "--yes")
    store.heal()
    said = " ".join(process.communicate(timeout=60)[0].split())
    assert process.returncode and "deleted during the verification" in said and "damaged" not in said.replace(cx.directory.name, ""), said


@case(**OWN)
def the_backup_of_an_unfinished_restore_stays(cx):
    """No backup of the job has seen the restore."""
    backups = Backups(cx, S3(cx))
    fill(cx, topic := cx.topic(), 9)
    needed, _ = (backups("create", topic)["backup"] for _ in range(2))
    restore = ("restore", "--backup", needed, "--prefix", "old.")
    process = backups.start_held("GET", *restore)
    assert f"backup {needed} stays" in backups.run("delete", "--keep", 1, "--yes").error
    process.kill()
    backups.store.heal()
    backups(*restore[:-1], "other.")
    equal(backups("delete", "--keep", 1, "--yes")["backups"], [], "another restore has removed only its own pin")
    assert "cannot go on" in " ".join(backups.run("delete", needed, "--dry-run").error.split())
    backups(*restore)
    equal(records(cx, f"old.{topic}"), records(cx, topic))
    equal((backups("delete", "--keep", 1, "--yes")["backups"], backups.store.keys(LEASES)), ([needed], []))


@case(**OWN)
def the_pin_of_an_abandoned_restore_expires(cx):
    backups = with_records(cx, store := Directory(cx))
    old, _ = (backups("create")["backup"] for _ in range(2))
    store.write(pin := f"{LEASES}restore.{old}.{'0' * 32}", b"")
    for days, deleted in (6.9, []), (7.1, [old]):
        os.utime(store.path / pin, (time.time() - days * 86400,) * 2)
        equal(backups("delete", "--keep", 1, "--yes")["backups"], deleted)
    equal(store.keys(LEASES), [])


@breadth
@case(**OWN)
def a_restore_needs_no_right_to_write(cx):
    backups = with_records(cx, store := S3(cx))
    backups("create")
    store.fail("forbidden", methods=("PUT", "POST", "DELETE"))
    assert "cannot pin" in backups.run("restore", "--prefix", "old.").error
    equal(records(cx, "old.orders"), records(cx, "orders"))


@case(**OWN)
def only_a_whole_backup_replaces_an_incomplete_one(cx):
    backups = with_records(cx, store := Directory(cx))
    closed = cx.topic(configs={UNFINISHED: "of a restore"})
    incomplete = backups("create", code=INCOMPLETE)["backup"]
    commands.run(cx, "topic", "delete", closed, "--yes")
    produce_lines(cx, "orders", "later")
    before = backups.chunks()
    backups("create")
    [chunk] = set(backups.chunks()) - set(before)
    saved = store.read(chunk)
    store.delete(chunk)
    equal(backups("delete", "--keep", 1, "--yes")["backups"], [])
    store.write(chunk, saved)
    equal(backups("delete", "--keep", 2, "--yes")["backups"], [])
    equal(backups("delete", "--keep", 1, "--yes")["backups"], [incomplete])


@case(**OWN)
def a_restore_writes_into_no_directory_of_another_user(cx):
    """That user could not take a lease in a directory that root has made."""
    if os.geteuid() != 0:
        raise Skipped("only root can give the store to another user")
    backups = with_records(cx, store := Directory(cx))
    backups("create")
    os.chown(store.path / "backups", NOBODY, NOBODY)
    assert "belongs to another user" in " ".join(backups.run("restore", "--prefix", "old.").error.split())


@case(**OWN)
def a_restore_to_a_time_keeps_the_backup_before_it(cx):
    backups = Backups(cx, S3(cx))
    produce_lines(cx, topic := cx.topic(), "first", "second")
    commit(cx, "billing", topic, 1)
    backups("create", topic)
    fill(cx, topic, 9)
    until_ms = int(time.time() * 1000) + 1
    time.sleep(0.01)
    produce_lines(cx, topic, "later")
    commit(cx, "billing", topic, 39)
    backups("create", topic)
    restore = ("restore", "--until", until_ms, "--prefix", "old.")
    fault = backups.store.fail("forbidden", methods=("DELETE", "POST"))
    assert "stays pinned" in " ".join(backups.run(*restore).error.split()) and fault.hits
    backups.store.heal()
    equal(committed(cx, "old.billing", f"old.{topic}")[0], 1)
    backups("create", topic)
    equal(backups("delete", "--keep", 1, "--yes")["backups"], [])


@breadth
@case(**OWN)
def a_restore_creates_nothing_from_a_backup_that_is_being_deleted(cx):
    backups = with_records(cx, store := S3(cx))
    old, _ = (backups("create")["backup"] for _ in range(2))
    fault = store.fail("slow", methods=("DELETE", "POST"), delay_s=100, times=1)
    deletion = backups.start("delete", "--keep", "1", "--yes")
    eventually(lambda: fault.hits, "the deletion is on its way", 60)
    restore = backups.start("restore", "--backup", old, "--prefix", "old.")
    eventually(lambda: store.keys(f"{LEASES}restore."), "the restore has written its pin", 60)
    store.heal()
    equal((deletion.wait(60), restore.wait(60), store.keys(LEASES)), (0, NOT_FOUND, []))
    assert "old.orders" not in commands.run(cx, "topic", "list").out


@case(**OWN)
def an_older_backup_does_not_stand_for_the_last_one_of_a_topic(cx):
    backups = with_records(cx, Directory(cx))
    backups("create")
    cx.topic(configs={UNFINISHED: "of a restore"})
    produce_lines(cx, "orders", "later")
    backups("create", code=INCOMPLETE)
    commands.run(cx, "topic", "delete", "orders", "--yes")
    backups("create", code=INCOMPLETE)
    assert "last backups of topic `orders`" in backups.run("delete", "--keep", 1, "--dry-run").error


@case(**OWN)
def an_incomplete_backup_proves_a_loss(cx):
    backups, node = with_records(cx, Directory(cx)), cx.broker
    node.stop()
    shutil.copytree(node.data_dir, (copy := cx.new_broker("copy")).data_dir)
    node.start()
    produce_lines(cx, "orders", "lost")
    original = backups("create")["backup"]
    node.stop()
    cx.use(copy).start()
    vars(cx).pop("_admin")
    closed = cx.topic(configs={UNFINISHED: "of a restore"})
    backups("create", code=INCOMPLETE)
    commands.run(cx, "topic", "delete", closed, "--yes")
    produce_lines(cx, "orders", *"abcd")
    delete_before(cx, "orders", 4)
    backups("create")
    for _ in range(2):
        assert f"backup {original} stays" in backups.run("delete", "--keep", 1, "--yes").error


@case({"authorizer.class.name": AUTHORIZER, "allow.everyone.if.no.acl.found": "true"}, **OWN)
def the_last_backup_of_a_hidden_topic_stays(cx):
    backups, made = with_records(cx, Directory(cx)), []
    for hidden in cx.topic(), "orders":
        commands.run(cx, "acl", "add", "--user", "ann", "--operation", "read", "--topic", hidden)
        made.append(backups("create", code=INCOMPLETE)["backup"])
    assert f"backup {made[0]} stays" in backups.run("delete", "--keep", 1, "--yes").error


@case(**OWN)
def the_last_whole_copy_of_a_deleted_topic_stays(cx):
    keeps_last_whole_copy(cx, lambda: commands.run(cx, "topic", "delete", "orders", "--yes"))


@case(**OWN)
def the_last_whole_copy_of_an_emptied_partition_stays(cx):
    keeps_last_whole_copy(cx, lambda: delete_before(cx, "orders", 2))


def keeps_last_whole_copy(cx, remove_records):
    backups = with_records(cx, store := Directory(cx))
    whole, before = backups("create")["backup"], backups.chunks()
    produce_lines(cx, "orders", "later")
    backups("create")
    [chunk] = set(backups.chunks()) - set(before)
    remove_records()
    backups("create")
    equal(backups("delete", "--keep", 2, "--dry-run")["backups"], [whole])
    store.write(chunk, store.read(chunk)[::-1])
    assert f"backup {whole} stays" in backups.run("delete", "--keep", 2, "--yes").error
    backups("restore", "orders", "--backup", whole, "--prefix", "old.")
    equal([record.value for record in records(cx, "old.orders")], [b"record"])


@breadth
@case(**OWN)
def a_damaged_chunk_in_a_bucket_stands_for_no_earlier_one(cx):
    """Only the comparison of the two backups reads it."""
    backups = with_records(cx, store := S3(cx))
    earlier, before = backups("create")["backup"], backups.chunks()
    produce_lines(cx, "orders", "later")
    backups("create")
    [chunk] = set(backups.chunks()) - set(before)
    store.write(chunk, store.read(chunk)[::-1])
    assert f"backup {earlier} stays" in backups.run("delete", "--keep", 1, "--yes").error


@case(**OWN)
def a_deletion_by_id_names_the_records_of_no_other_backup(cx):
    backups = with_records(cx, store := Directory(cx))

    def named(*ids):
        said = " ".join(backups.run("delete", *ids, "--dry-run").error.split())
        return re.findall(r"no other backup .* of topic `orders`, as among the offsets (\d+ to \d+)", said)

    first, before = backups("create")["backup"], backups.chunks()
    produce_lines(cx, "orders", "second", "third")
    second = backups("create")["backup"]
    [chunk] = set(backups.chunks()) - set(before)
    equal((named(first), named(second)), ([], ["1 to 2"]))
    saved = store.read(chunk)
    store.delete(chunk)
    equal(named(first), ["0 to 0"], "the later backup is damaged")
    store.write(chunk, saved)
    delete_before(cx, "orders", 2)
    backups("create")
    equal((named(first), named(second), named(first, second)), ([], ["1 to 1"], ["0 to 1"]))


@case(**OWN)
def a_backup_of_an_older_disk_stands_for_no_deleted_one(cx):
    backups, node = with_records(cx, Directory(cx)), cx.broker
    node.stop()
    shutil.copytree(node.data_dir, (copy := cx.new_broker("copy")).data_dir)
    node.start()
    produce_lines(cx, "orders", "lost")
    original = backups("create")["backup"]
    node.stop()
    cx.use(copy).start()
    produce_lines(cx, "orders", "other")
    backups("create")
    assert "no other backup" in backups.run("delete", original, "--dry-run").error


@case(**OWN)
def a_deletion_names_all_damaged_manifests(cx):
    backups = with_records(cx, store := Directory(cx))
    *damaged, _ = (backups("create")["backup"] for _ in range(3))
    for backup in damaged:
        store.write(key := f"{MANIFESTS}{backup}.manifest", store.read(key)[:-9])
    for arguments in ("--yes",), ("--dry-run",):
        assert f"backup delete {' '.join(damaged)}" in " ".join(backups.run("delete", damaged[0], *arguments, code=1).error.split())
    assert "may have records that no other has" in " ".join(backups.run("delete", *damaged, "--yes").error.split())
    equal(len(store.keys(MANIFESTS)), 1)


@case(**OWN)
def a_pin_ends_by_the_clock_of_the_store(cx):
    class LateClock(Proxy):
        def respond(self, status, body, headers=()):
            # The calendar repeats after 28 years.
            def late(text):
                return re.sub(r"(?<=<LastModified>)\d{4}|\d{4}(?= [\d:]{8} GMT)", lambda year: str(int(year[0]) - 28), text)

            super().respond(status, late(body.decode("latin-1")).encode("latin-1"), [(name, late(str(value))) for name, value in headers])

    backups = with_records(cx, store := S3(cx, LateClock))
    old, _ = (backups("create")["backup"] for _ in range(2))
    store.write(f"{LEASES}restore.{old}.{'0' * 32}", b"")
    equal(backups("delete", "--keep", 1, "--yes")["backups"], [])


@case({"log.cleaner.backoff.ms": "100"}, **OWN)
def a_backup_after_a_compaction_by_mistake_stands_for_no_deleted_one(cx):
    backups, topic = Backups(cx, Directory(cx)), cx.topic(configs={"segment.ms": "100", "min.cleanable.dirty.ratio": "0.01"})
    produce_all(producer := cx.producer(), topic, [(b"key", bytes(1000))] * 100)
    whole = backups("create")["backup"]
    commands.run(cx, "topic", "set", topic, "cleanup.policy=compact")

    def is_compacted():
        produce_all(producer, topic, [(b"other", b"")])
        return records(cx, topic)[0].offset == 99

    eventually(is_compacted, "compaction leaves the last record of the key", 90)
    commands.run(cx, "topic", "set", topic, "cleanup.policy=delete")
    produce_all(producer, topic, [(b"later", bytes(1000))] * 200)
    backups("create", "--full")
    assert "no other backup" in backups.run("delete", whole, "--dry-run").error
    assert "before the compaction" in backups.run("delete", "--keep", 1, "--dry-run").error
