"""A store whose listings are wrong, although their status is 200."""

import re
import signal
import subprocess

from harness import commands
from harness.backups import Backups
from harness.context import equal, eventually
from harness.journal import produce_lines
from harness.registry import breadth, case
from harness.store import S3, Proxy

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 300}
PAGE = b"<html><body>Maintenance</body></html>"
EMPTY = b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"
TRUNCATED = EMPTY.replace(b"false", b"true")


def with_answers(cx):
    """Returns backups, and a dict from a folder to the answers for its next listings. `None` stands for the true one."""
    answers = {}

    class Wrong(Proxy):
        def forward(self):
            folder = re.search(r"manifests|leases", self.path) if "list-type=" in self.path else None
            answer = answers[folder[0]].pop(0) if folder and answers.get(folder[0]) else None
            return self.respond(200, answer) if answer else super().forward()

    produce_lines(cx, cx.topic(name="orders"), "record")
    return Backups(cx, S3(cx, Wrong)), answers


@case(**OWN)
def no_wrong_listing_frees_the_chunks_of_a_kept_backup(cx):
    backups, answers = with_answers(cx)
    for answer in PAGE, EMPTY:
        for earlier in range(1, 4):
            produce_lines(cx, "orders", "more")
            backups("create")
            answers["manifests"] = [None] * earlier + [answer]
            backups.run("delete", "--keep", 1, "--yes", code=None)
            answers.clear()
            backups("verify")


@breadth
@case(**OWN)
def a_restore_takes_no_other_document_or_half_listing_for_an_empty_store(cx):
    backups, answers = with_answers(cx)
    backups("create")
    for answer, cause in (PAGE, "no listing"), (TRUNCATED, "truncated"):
        answers["manifests"] = [answer] * 1000
        ended = backups.run("restore", "orders", "--prefix", "copy.", "--timeout", "2s", code=None)
        assert ended.code != commands.DONE and cause in ended.error, ended


@breadth
@case(**OWN)
def a_listing_without_its_own_lease_lets_no_deletion_begin(cx):
    backups, answers = with_answers(cx)
    for _ in range(2):
        backups("create")
    backups.store.write("backups/leases/create-0123456789abcdef", b"")
    answers["leases"] = [EMPTY] * 3
    backups.run("delete", "--keep", 1, "--yes", code=commands.REFUSED)
    equal(len(backups.store.keys("backups/manifests/")), 2)


@breadth
@case(**OWN)
def no_wrong_listing_hides_a_pin_from_a_deletion(cx):
    backups, answers = with_answers(cx)
    for _ in range(2):
        backups("create")
    oldest = min(backups.store.keys("backups/manifests/")).rsplit("/", 1)[1].removesuffix(".manifest")
    # The restore begins between the choice of the backups and the lease.
    answers["leases"] = [EMPTY, None, EMPTY]
    backups.store.write(f"backups/leases/restore.{oldest}.0", b"")
    assert "has not ended" in backups.run("delete", "--keep", 1, "--yes").error
    equal((answers["leases"], len(backups.store.keys("backups/manifests/"))), ([], 2))


@breadth
@case(**OWN)
def no_wrong_listing_hides_a_deletion_from_a_restore(cx):
    backups, answers = with_answers(cx)
    backups("create")
    answers["leases"] = [EMPTY] * 1000
    assert "cannot see whether a `backup delete` is running" in " ".join(backups.run("restore", "orders", "--prefix", "copy.").error.split())


@breadth
@case(**OWN)
def an_interrupted_backup_leaves_no_lease_that_the_store_has_not_listed_yet(cx):
    backups, answers = with_answers(cx)
    answers["leases"] = [EMPTY] * 1000
    process = backups.start("create", stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    eventually(lambda: len(answers["leases"]) < 1000, "the backup looks for its lease")
    process.send_signal(signal.SIGINT)
    assert process.wait(timeout=60) != commands.DONE
    answers.clear()
    equal(list(backups.store.keys("backups/leases/")), [])


@breadth
@case(**OWN)
def a_backup_fails_if_the_store_drops_its_manifest(cx):
    class Dropping(Proxy):
        def forward(self):
            if self.command != "PUT" or ".manifest" not in self.path:
                return super().forward()
            self.rfile.read(int(self.headers["Content-Length"]))
            return self.respond(200, b"", [("ETag", '"dropped"'), ("content-length", 0)])

    produce_lines(cx, cx.topic(name="orders"), "record")
    ended = Backups(cx, S3(cx, Dropping)).run("create", code=None)
    assert ended.code != commands.DONE and ".manifest" in ended.error, ended
