"""The writer of a journal keeps the point that another cluster is restoring."""

import os
import time

from harness import commands
from harness.backups import Backups
from harness.context import equal, eventually
from harness.journal import produce_lines, start_with_base, topic_values
from harness.links import Site
from harness.registry import case

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 300}
MANIFESTS = "backups/manifests/"
PINS = "backups/leases/restore."


def interrupted_restore(cx):
    """Returns a journal that keeps its points for a second, another cluster with an unfinished restore of one, and its arguments."""
    journal, other = start_with_base(cx), Site(cx, "other").start()
    store, (chunk,), restore = journal.store, journal.backups.chunks(), ("restore", "orders", "--until", journal.wait())
    commands.run(cx, "topic", "delete", "orders", "--yes")
    cx.broker.stop()
    whole = store.read(chunk)
    store.write(chunk, b"damaged")
    assert "stay closed" in Backups(other, store).run(*restore, code=None).error
    store.write(chunk, whole)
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
    journal, _, _ = interrupted_restore(cx)
    [pin] = journal.store.keys(PINS)
    os.utime(journal.store.path / pin, (time.time() - 23 * 3600,) * 2)
    wait_for_bases(cx, journal.store, lambda seen: len(seen) > 8, "bases follow")
    journal.problem("BACKUP_NOT_EXPIRED", pin)
    os.utime(journal.store.path / pin, (time.time() - 25 * 3600,) * 2)
    wait_for_expiry(cx, journal)
    equal([problem for problem in journal.status().get("problems", []) if problem["code"] == "BACKUP_NOT_EXPIRED"], [])
