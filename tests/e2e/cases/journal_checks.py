"""The age of the continuous backup is that of a point that restores: with damage, outages, strict buckets and wrong clocks."""

import io
import time

from harness import clocks, commands, http
from harness.backups import fill, records
from harness.commands import DENIED
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, restored_values, set_variables, start_with_base, topic_values
from harness.node_log import wait_for_log
from harness.records import produce_all
from harness.registry import breadth, case, needs
from harness.store import S3, Directory, Proxy, refusing


def wait_until_healed(cx, journal, key):
    wait_for_log(cx.broker, f"the backup begins a base, because the object {key}")
    eventually(lambda: journal.status()["backup"]["checked"], "the new base is checked", 90)
    journal.wait()


@case(fresh=True, only_chronik=True)
def damage_is_found_and_healed(cx):
    journal = start_with_base(cx)
    cx.broker.stop()
    journal.attach(cx.broker, check_interval="1s")
    journal.start()
    [topic_directory] = {chunk.rsplit("/", 1)[0] for chunk in journal.backups.chunks()}
    for find in journal.last_with_records, lambda: max(journal.store.keys(topic_directory)):
        key = find()
        intact = journal.store.read(key)
        journal.store.write(key, intact[:-1] + bytes([intact[-1] ^ 1]))
        wait_until_healed(cx, journal, key)
        journal.problem("BACKUP_GAP", key)
        equal(restored_values(cx, journal, "orders"), ["base", "journal"])
    assert http.scrape(cx.broker)("chronik_backup_checked_timestamp_seconds") > 0


@case(fresh=True, only_chronik=True)
def no_entry_follows_one_that_the_store_has_lost(cx):
    marker, lost = b"acknowledged and lost", []

    class Forgetting(Proxy):
        def forward(self):
            if self.command != "PUT" or "/journal/" not in self.path or lost:
                return super().forward()
            connection, body = self.rfile, self.rfile.read(int(self.headers["Content-Length"]))
            if marker in body:
                lost.append(self.path)
                return self.respond(200, b"", [("ETag", '"lost"')])
            self.rfile = io.BytesIO(body)
            try:
                return super().forward()
            finally:
                self.rfile = connection

    # The periodic look at the last entry comes after ten intervals.
    journal = Journal(cx, S3(cx, proxy=Forgetting), interval="500ms").start()
    cx.topic(name="orders")
    journal.wait()
    produce_all(cx.producer(compression_type="none"), "orders", [(None, marker)])
    eventually(lambda: lost, "the store loses an entry", 90)
    produce_lines(cx, "orders", "later")
    journal.problem("BACKUP_GAP", "were deleted from the store")
    journal.wait()
    equal(restored_values(cx, journal, "orders"), [marker.decode(), "later"])


@case(fresh=True, only_chronik=True)
def the_settings_of_lost_disks_are_not_restored(cx):
    journal = Journal(cx, Directory(cx)).start()
    produce_lines(cx, cx.topic(name="orders"), "a")
    commands.run(cx, "setting", "set", "cordoned.log.dirs=*", "max.connection.creation.rate=4321", "--broker", 1)
    journal.wait()
    equal(cx.broker.stop(), 0)
    cx.use(journal.attach(cx.new_broker("new"), restore_if_empty=True).start())
    equal(topic_values(cx, "orders"), ["a"])
    settings = commands.run(cx, "setting", "list", "--broker", 1).out
    assert "4321" in settings and "cordoned" not in settings, settings


@breadth
@case(fresh=True, only_chronik=True)
def archived_chunks_are_reported_until_they_are_replaced(cx):
    archived, is_read_only = set(), False

    def refusal(request, key):
        if request.command == "PUT" and "/data/" in key:
            return "AccessDenied" if is_read_only else archived.discard(key)
        return request.command == "GET" and key in archived and "InvalidObjectState"

    journal = Journal(cx, S3(cx, proxy=refusing(refusal)), check_interval="1s")
    journal.start()
    with journal.switched_off():
        produce_lines(cx, cx.topic(name="orders"), "a")
    cx.broker.stop()
    journal.start().backups("take-over", "--yes", "-b", cx.bootstrap)
    [chunk] = eventually(lambda: journal.head()["base_id"] and journal.backups.chunks(), "a base has the record", 90)
    is_read_only = True
    archived.add(chunk)
    for _ in range(2):
        equal(journal.problem("BACKUP_DAMAGED", "archived")["severity"], "DEGRADED")
        equal(http.scrape(cx.broker)("chronik_backup_failing"), 1)
        cx.broker.stop()
        journal.start()
    is_read_only = False
    wait_until_healed(cx, journal, chunk)
    equal(restored_values(cx, journal, "orders"), ["a"])


@breadth
@case(fresh=True, only_chronik=True)
def a_deleted_base_leaves_no_age_until_the_next(cx):
    store = S3(cx)
    journal = Journal(cx, store).start()
    produce_lines(cx, cx.topic(name="orders"), "a")
    journal.wait()
    store.fail("forbidden", methods=("PUT",), path="/manifests/")
    [base] = store.keys("backups/manifests/")
    store.delete(base)
    journal.problem("BACKUP_DAMAGED", base)
    equal(journal.status()["backup"]["lag_ms"], None)
    store.heal()
    wait_until_healed(cx, journal, base)
    equal(restored_values(cx, journal, "orders"), ["a"])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def the_age_goes_on_with_a_new_leader_and_after_a_restart(cx):
    journal = Journal(cx, Directory(cx)).start()
    journal.wait()
    journal.store.path.rename(cx.directory / "away")
    began = time.time()

    def check_age():
        def age():
            leader, least_s = cx.cluster.metadata_leader(), time.time() - began
            metric = http.scrape(leader)
            return metric("chronik_backup_writer") and (metric("chronik_backup_lag_seconds"), least_s)

        age_s, least_s = eventually(age, "a node is the writer", 90)
        assert age_s > least_s - 1, (age_s, least_s)
        equal(journal.problem("BACKUP_BEHIND")["severity"], "DEGRADED")
        assert "is known yet" not in commands.run(cx, "cluster", "status", code=None).out

    eventually(lambda: journal.problem("BACKUP_BEHIND")["severity"] == "DEGRADED", "the backup is behind", 90)
    cx.cluster.metadata_leader().stop()
    check_age()
    for node in journal.nodes:
        node.kill()
    journal.start()
    check_age()


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_bucket_may_forbid_overwriting_and_deleting(cx):
    written = set()

    def refusal(request, key):
        if request.command == "PUT" and key not in written:
            return None if "/journal/" in key and "-" not in key else written.add(key)
        return request.command in ("PUT", "DELETE", "POST") and "RetentionPolicyNotMet"

    store = S3(cx, proxy=refusing(refusal))
    journal = Journal(cx, store, base_interval="1s", keep="1s").start()
    topic = cx.topic()
    journal.wait()
    store.fail("forbidden", methods=("GET", "HEAD"))
    lost = store.fail("lose", methods=("PUT",), path="/journal/")
    fill(cx, topic, 20)
    store.faults[:] = [lost]
    eventually(lambda: any("-" in key for key in store.keys("backups/journal/")), "a part is stored without its response", 90)
    store.heal()
    journal.wait()
    eventually(lambda: produce_lines(cx, topic, "a") or "BACKUP_NOT_EXPIRED" in str(journal.status()), "an expiry is refused", 90)
    bases = len(store.keys("backups/manifests/"))
    eventually(lambda: produce_lines(cx, topic, "a") or len(store.keys("backups/manifests/")) > bases + 1, "the bases go on", 90)
    journal.wait()
    eventually(lambda: journal.status()["verdict"] == "HEALTHY", lambda: f"only a note is left: {journal.status()}", 90)
    journal.backups("restore", topic, "--prefix", "copy.")
    equal(records(cx, f"copy.{topic}"), records(cx, topic))


@breadth
@case(fresh=True, only_chronik=True)
def the_check_of_a_store_asks_for_a_missing_key(cx):
    def refusal(request, key):
        return request.command in ("GET", "HEAD") and key.startswith("backups/") and key not in store.keys(key) and "AccessDenied"

    store = S3(cx, proxy=refusing(refusal))
    Journal(cx, store)
    cx.broker.prepare()
    done = commands.run(cx, "config", "check", "--online", "-c", cx.broker.directory / "chronik.toml", bootstrap=False, code=DENIED)
    assert "missing key: failed" in done.out and "s3:ListBucket" in done.error, done


@breadth
@needs("faketime")
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_wrong_clock_expires_nothing_and_hides_no_point(cx):
    journal, points = Journal(cx, Directory(cx), base_interval="1s"), {}
    node = cx.broker
    for offset in None, "+8d", None, "-8d", None:
        wrong = {"LD_PRELOAD": clocks.library(), "FAKETIME": offset, "DONT_FAKE_MONOTONIC": "1"}
        set_variables(node, **(wrong if offset else {}))
        journal.start()
        if not points:
            cx.topic(name="orders", configs={"retention.ms": "-1", "message.timestamp.type": "LogAppendTime"})
        bases = set(journal.store.keys("backups/manifests/"))
        eventually(
            lambda bases=bases: produce_lines(cx, "orders", "a") or len(set(journal.store.keys("backups/manifests/")) - bases) > 2,
            "three more bases are made",
            90,
        )
        assert bases <= set(journal.store.keys("backups/manifests/"))
        point = journal.wait()
        if not offset:
            points[point] = topic_values(cx, "orders")
        node.stop()
    journal.start()
    equal({point: restored_values(cx, journal, "orders", "--until", point) for point in points}, points)


@breadth
@case(fresh=True, only_chronik=True)
def a_check_needs_the_listings_of_a_restore(cx):
    denied = []
    store = S3(cx, proxy=refusing(lambda request, _: "list-type=" in request.path and any(name in request.path for name in denied) and "AccessDenied"))
    journal = Journal(cx, store, check_interval="1s").start()
    journal.wait()
    for folder in "journal", "manifests":
        denied.append(folder)
        journal.problem("BACKUP_UNREADABLE")
        denied.clear()
        eventually(lambda: "BACKUP_UNREADABLE" not in str(journal.status()), "the check passes again", 90)
