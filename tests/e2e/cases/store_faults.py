"""Short failures of the store, objects that are lost or foreign, and segments that must leave the disk."""

import json
import re
import time
from collections import Counter

from harness import commands
from harness.backups import MIB, Backups, fill, records
from harness.context import equal, eventually
from harness.registry import breadth, case
from harness.store import S3, Directory
from harness.tiering import EARLIEST_LOCAL, LATEST_TIERED, SEGMENT, SETTINGS, TieredTopic, metric, problem, single_node

tiering_case = case(SETTINGS, fresh=True, only_chronik=True, timeout_s=240)
# The HTTP client gives up after four attempts.
BEYOND_RETRIES = 5
# The pauses between retries are random, and grow with each failure.
BACKOFF_WAIT_S = 120


@breadth
@tiering_case
def a_failure_costs_one_request(cx):
    store, node = S3(cx), cx.use(cx.new_broker("node"))
    store.attach(node, request_timeout="5s")
    node.start()
    topic = TieredTopic(cx, store, {"segment.bytes": str(9 * MIB), "local.retention.bytes": "-1"})
    faults = [
        store.fail("throttled", methods=("PUT",), path="00001.part", times=BEYOND_RETRIES),
        store.fail("forbidden", methods=("PUT",), path="/index", times=1),
        store.fail("slow", methods=("PUT",), path="00002.part", times=1, delay_s=100),
    ]
    topic.write(1000)
    topic.until(LATEST_TIERED, lambda offset: offset > 0)
    equal([fault.hits for fault in faults], [fault.times for fault in faults])
    parts = Counter(path for method, path in store.requests if method == "PUT" and path.endswith(".part"))
    equal(len(parts), 3, f"the parts of all attempts, {parts}")
    eventually(lambda: not problem(node, "TIER_FAILING"), "the failure is over")

    store.fail("forbidden", methods=("POST",))
    topic.delete()
    eventually(lambda: "AccessDenied" in problem(node, "TIER_FAILING"), "the HTTP status names the refused deletion")
    status = commands.run(cx, "cluster", "status", code=None).out
    assert "AccessDenied" in status and metric(node, "failing_partitions") == 1, status
    store.heal()
    topic.until_gone()
    eventually(lambda: not problem(node, "TIER_FAILING"), "the failure is over")


@breadth
@case(SETTINGS, fresh=True, only_chronik=True, timeout_s=4 * BACKOFF_WAIT_S)
def a_throttled_partition_does_not_stop_the_others(cx):
    store = S3(cx)
    single_node(cx, store)
    throttled = TieredTopic(cx, store, {"segment.bytes": str(20 * MIB), "local.retention.bytes": "-1"})
    fault = store.fail("throttled", methods=("PUT",), path=throttled.id)
    throttled.write(2200)
    eventually(lambda: fault.hits > 3 * BEYOND_RETRIES, "the parts of the throttled partition wait for their retries", timeout_s=BACKOFF_WAIT_S)
    # The fault lasts until the other partition is uploaded, so the length of this wait proves nothing.
    other = TieredTopic(cx, store)
    other.write(150)
    other.until(LATEST_TIERED, lambda offset: offset > 0, timeout_s=BACKOFF_WAIT_S)
    other.until_tiered()
    store.heal()
    throttled.until(LATEST_TIERED, lambda offset: offset > 0, timeout_s=BACKOFF_WAIT_S)


@case(fresh=True, only_chronik=True, timeout_s=240)
def backups_outlast_failures_and_ignore_foreign_objects(cx):
    store, topic = S3(cx), cx.topic()
    backups = Backups(cx, store)
    fill(cx, topic, 1)
    for key in ("", "manifests/", "leases/", "data/", "data/notes.txt", "manifests//a", "manifests/notes.manifest"):
        store.write(f"backups/{key}", b"" if key.endswith("/") or not key else b"of another program")
    foreign = store.keys()

    def despite_throttling(*command):
        fault = store.fail("throttled", times=BEYOND_RETRIES)
        result = backups(*command)
        equal(fault.hits, fault.times)
        return result

    conflict = store.fail("conflict", methods=("PUT",), path=".manifest", times=1)
    backup = despite_throttling("create")["backup"]
    equal((conflict.hits, [listed["id"] for listed in backups("list")]), (1, [backup]))
    despite_throttling("restore", "--prefix", "copy.")
    equal(records(cx, f"copy.{topic}"), records(cx, topic))
    despite_throttling("delete", backup, "--yes")
    assert set(foreign) <= set(store.keys()) and not backups("list"), store.keys()
    store.fail("throttled")
    eventually(lambda: "SlowDown" in backups.run("list", "--timeout", "1s", code=commands.UNREACHABLE).error, "the store answers before the timeout")


@tiering_case
def a_lost_owner_is_named_with_its_contents(cx):
    store = Directory(cx)
    node, topic = single_node(cx, store), TieredTopic(cx, store)
    topic.fill(150)
    (owner,) = (key for key in store.keys("tiered/") if key.endswith("/owner"))
    store.delete(owner)
    topic.write(150)
    title = eventually(lambda: owner in (title := problem(node, "TIER_FAILING")) and title, "the status names the object")
    equal(metric(node, "owner_missing"), 1)
    store.write(owner, json.loads(re.search('contents (".*")', title)[1]).encode())
    topic.until_tiered()
    eventually(lambda: metric(node, "owner_missing") == 0, "the object is found again")


@breadth
@tiering_case
def no_segment_pins_the_disk(cx):
    store = Directory(cx)
    single_node(cx, store)
    large = TieredTopic(cx, store, {"segment.bytes": None, "local.retention.bytes": str(2 * MIB)})
    large.write(300)
    large.until(EARLIEST_LOCAL, lambda offset: offset > 200)
    large.check()

    ahead = TieredTopic(cx, store, {"local.retention.bytes": None, "local.retention.ms": "100"})
    producer = cx.producer()
    producer.produce(ahead.name, b"from a clock that is ahead", partition=0, timestamp=int(time.time() + 3000) * 1000)
    equal(producer.flush(30), 0)
    ahead.end = 1
    ahead.write(2 * SEGMENT)
    ahead.until(EARLIEST_LOCAL, lambda offset: offset == ahead.end)
