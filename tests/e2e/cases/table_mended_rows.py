"""A table is reported exactly while it has wrong rows that no operator has seen and acknowledged."""

import time

from harness.context import equal, eventually
from harness.registry import case
from harness.tables import WAIT_S, body, configure, resume, send, single_node, table_problems, until, until_complete

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 300}
UPSERT = {"chronik.table": "upsert", "chronik.table.interval.ms": "50"}
# It names a schema that the registry lacks.
BAD = b"\0\0\0\0\x63value"


def until_reported(cx, *lines):
    eventually(lambda: table_problems(cx) == list(lines), lambda: f"{lines}, not {table_problems(cx)}", WAIT_S)


def commit_often(cx, topic, prefix):
    """Makes the writer merge its files. After that, it has also looked at the rows of all earlier commits."""
    for number in range(12):
        send(cx, topic, [(f"{prefix}{number}", body("good"))], partition=0)
        until_complete(cx.broker, topic)


@case(**OWN)
def a_replaced_bad_row_ends_the_report_and_a_remaining_one_does_not(cx):
    node, topic = single_node(cx), cx.topic(configs=UPSERT)
    send(cx, topic, [("old", BAD), ("older", BAD)])
    until_reported(cx, f"{topic} has bad rows (2)")
    resume(node, topic)
    until_reported(cx)
    send(cx, topic, [("new", BAD)])
    until_reported(cx, f"{topic} has bad rows (3)")
    send(cx, topic, [("old", body("good"))])
    commit_often(cx, topic, "a")
    node.stop()
    node.start()
    commit_often(cx, topic, "b")
    equal(table_problems(cx), [f"{topic} has bad rows (2)"])
    send(cx, topic, [("new", body("good"))])
    until_reported(cx)
    until(node, topic, bad_rows=1)
    send(cx, topic, [("older", BAD)])
    until_reported(cx, f"{topic} has bad rows (1)")
    send(cx, topic, [("older", None), ("last", BAD)])
    commit_often(cx, topic, "c")
    equal(table_problems(cx), [f"{topic} has bad rows (1)"])


@case(**OWN)
def a_mended_doubled_key_ends_the_report_and_a_remaining_one_does_not(cx):
    node, topic = single_node(cx), cx.topic(2, UPSERT)

    def double(*keys):
        for partition in (0, 1):
            send(cx, topic, [(key, body("value")) for key in keys], partition=partition)
            until_complete(node, topic)

    double("old", "older")
    until_reported(cx, f"{topic} has doubled or stale rows (up to 2)")
    resume(node, topic)
    until_reported(cx)
    double("new")
    until_reported(cx, f"{topic} has doubled or stale rows (up to 3)")
    configure(node, topic, {"chronik.table.key.scope": "topic"})
    send(cx, topic, [("old", body("again"))], partition=1)
    commit_often(cx, topic, "a")
    equal(table_problems(cx), [f"{topic} has doubled or stale rows (up to 2)"])
    send(cx, topic, [("new", body("again"))], partition=1)
    until_reported(cx)
    until(node, topic, stale_rows=1)


@case(**OWN)
def an_expired_bad_row_ends_the_report(cx):
    node, topic = single_node(cx), cx.topic(configs=UPSERT | {"chronik.table": "append"})
    send(cx, topic, [(None, BAD)])
    until_reported(cx, f"{topic} has bad rows (1)")
    resume(node, topic)
    until_reported(cx)
    send(cx, topic, [(None, BAD)], timestamp=int(time.time() * 1000) - 2 * 86_400_000)
    until_reported(cx, f"{topic} has bad rows (2)")
    configure(node, topic, {"chronik.table.retention.ms": "86400000"})
    until_reported(cx)
    until(node, topic, bad_rows=1)


@case(**OWN)
def a_resume_acknowledges_no_stale_rows_that_the_key_scope_hides(cx):
    node, topic = single_node(cx), cx.topic(2, UPSERT | {"chronik.table.key.scope": "partition"})
    send(cx, topic, [("key", body("value"))], partition=0)
    send(cx, topic, [("key", body("value")), ("other", BAD)], partition=1)
    until(node, topic, rows=3)
    until_reported(cx, f"{topic} has bad rows (1)")
    resume(node, topic)
    until_reported(cx)
    node.stop()
    node.start()
    configure(node, topic, {"chronik.table.key.scope": "topic"})
    until_reported(cx, f"{topic} has doubled or stale rows (up to 1)")
    resume(node, topic)
    until_reported(cx)
