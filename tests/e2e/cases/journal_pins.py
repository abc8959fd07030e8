"""The writer of a journal keeps the point that another cluster is restoring."""

import os
import re
import subprocess
import time

from harness import clocks, commands
from harness.backups import Backups
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, set_variables, start_with_base, topic_values
from harness.links import Site
from harness.registry import breadth, case, needs
from harness.store import S3, Directory

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 300}
MANIFESTS = "backups/manifests/"
NOT_FOUND = 6
PINS = "backups/leases/restore."


def interrupted_restore(cx, prepare_start=lambda: None):
    """Returns a journal that keeps its points for a second, another cluster with an unfinished restore of one, and its arguments."""
    journal, other = start_with_base(cx), Site(cx, "other").start()
    store, (chunk,), restore = journal.store, journal.backups.chunks(), ("restore", "orders", "--until", journal.wait())
    commands.run(cx, "topic", "delete", "orders", "--yes")
    cx.broker.stop()
    whole = store.read(chunk)
    store.write(chunk, b"damaged")
    assert "stay closed" in Backups(other, store).run(*restore, code=None).error
    store.write(chunk, whole)
    prepare_start()
    journal.attach(cx.broker, base_interval="1s", keep="1s").start()
    cx.topic(name="busy")
    return journal, other, restore


def wait_for_bases(cx, store, is_done, what):
    seen = set()
    eventually(lambda: produce_lines(cx, "busy", "a") or seen.update(store.keys(MANIFESTS)) or is_done(seen), what, 90)


def wait_for_expiry(cx, journal):
    first = min(journal.store.keys(MANIFESTS))
    wait_for_bases(cx, journal.store, lambda _: first not in journal.store.keys(MANIFESTS), "the first base expires")
    equal(journal.store.keys(PINS), [])


@case(**OWN)
def the_point_of_a_restore_into_another_cluster_does_not_expire(cx):
    journal, other, restore = interrupted_restore(cx)
    wait_for_bases(cx, journal.store, lambda seen: len(seen) > 8, "bases follow")
    Backups(other, journal.store)(*restore)
    equal(topic_values(other, "orders"), ["base", "journal"])
    wait_for_expiry(cx, journal)


@case(**OWN)
def the_pin_of_an_abandoned_restore_is_reported_and_ends_after_a_day(cx):
    journal, other, restore = interrupted_restore(cx)
    [pin] = journal.store.keys(PINS)
    os.utime(journal.store.path / pin, (time.time() - 23 * 3600,) * 2)
    wait_for_bases(cx, journal.store, lambda seen: len(seen) > 8, "bases follow")
    journal.problem("BACKUP_NOT_EXPIRED", pin)
    base = journal.backups("list")[0]["id"]
    assert pin in "".join(journal.backups.run("delete", base, "--dry-run", code=commands.REFUSED).error.split())
    os.utime(journal.store.path / pin, (time.time() - 25 * 3600,) * 2)
    wait_for_expiry(cx, journal)
    equal([problem for problem in journal.status().get("problems", []) if problem["code"] == "BACKUP_NOT_EXPIRED"], [])
    ended = Backups(other, journal.store).run(*restore, code=None)
    assert ended.code and "its point has expired" in " ".join(ended.error.split()), ended


@breadth
@needs("faketime")
@case(**OWN)
def a_writer_whose_date_is_ahead_keeps_a_pin(cx):
    variables = {"LD_PRELOAD": clocks.library(), "FAKETIME": "+2d", "NO_FAKE_STAT": 1}
    journal, other, restore = interrupted_restore(cx, lambda: set_variables(cx.broker, **variables))
    wait_for_bases(cx, journal.store, lambda seen: len(seen) > 8, "bases follow")
    Backups(other, journal.store)(*restore)
    equal(topic_values(other, "orders"), ["base", "journal"])


@breadth
@case(**OWN)
def a_point_that_expires_under_a_restore_is_no_damage(cx):
    """The store refuses the pin."""
    journal, other = Journal(cx, store := S3(cx)).start(), Site(cx, "other").start()
    produce_lines(cx, cx.topic(name="orders"), "record")
    cx.topic(name="busy")
    until = journal.wait()
    first, last_key = min(store.keys(MANIFESTS)), journal.keys()[-1]
    store.fail("forbidden", methods=("PUT",), path=PINS)
    cx.broker.stop()
    fault = store.fail("slow", methods=("GET",), path=f"{MANIFESTS}", times=1, delay_s=200)
    restore = Backups(other, store).start("restore", "orders", "--until", until, "--timeout", "200s", stderr=subprocess.PIPE, text=True)
    eventually(lambda: fault.hits, "the restore reads its base", 60)
    journal.attach(cx.broker, base_interval="1s", keep="1s").start()
    wait_for_bases(cx, store, lambda _: not {first, last_key} & set(store.keys()), "the point expires")
    store.heal()
    said = " ".join(restore.communicate(timeout=60)[1].split())
    assert restore.returncode == NOT_FOUND and "has expired" in said and "broken" not in said, said


@case(**OWN)
def the_status_forgets_a_deleted_base(cx):
    journal = Journal(cx, store := Directory(cx), base_interval="1s").start()
    cx.topic(name="busy")
    wait_for_bases(cx, store, lambda seen: len(seen) > 2, "bases follow")
    journal.wait()
    oldest, following, *_ = journal.backups("list")
    store.delete(f"{MANIFESTS}{oldest['id']}.manifest")
    eventually(lambda: re.sub("[-:]", "", journal.status()["backup"]["oldest_point"]) == following["id"], "the status has the next base")


@case(**OWN)
def the_points_before_a_pinned_one_expire(cx):
    journal = Journal(cx, store := Directory(cx), base_interval="1s").start()
    cx.topic(name="busy")
    wait_for_bases(cx, store, lambda seen: len(seen) > 3, "bases follow")
    journal.wait()
    first, pinned, before = min(store.keys(MANIFESTS)), journal.head(), len(store.keys(MANIFESTS))
    store.write(pin := f"{PINS}entry.{pinned['exact_number']}.{'0' * 32}", b"")
    # The pin holds the first expiry already.
    wait_for_bases(cx, store, lambda seen: len(seen) > before + 4, "further bases follow")
    cx.broker.stop()
    journal.attach(cx.broker, base_interval="1s", keep="1s").start()
    wait_for_bases(cx, store, lambda _: first not in store.keys(MANIFESTS), "the first base expires")
    journal.problem("BACKUP_NOT_EXPIRED", pin)
    assert f"{MANIFESTS}{pinned['base_id']}.manifest" in store.keys(MANIFESTS)
