"""Tables while their store fails or is silent, and while their writer is cut off."""

from harness import commands, tables, tiering
from harness.api import Api
from harness.context import equal, eventually
from harness.node_log import wait_for_log
from harness.registry import breadth, case
from harness.store import S3, Directory
from harness.table_readers import Readers
from harness.tables import WAIT_S, send, table_problems

APPEND = {"chronik.table": "append", "chronik.table.interval.ms": "50"}
own_node = case(fresh=True, only_chronik=True, timeout_s=300)


def with_rows(cx, node, configs=None):
    topic = cx.topic(configs=APPEND | (configs or {}))
    send(cx, topic, [(None, "value")] * 3)
    tables.until(node, topic, rows=3)
    return topic


@own_node
def a_pending_rebuild_deletes_no_table_that_is_switched_off(cx):
    store = S3(cx)
    node = tables.single_node(cx, store)
    topics = switched_off, deleted = with_rows(cx, node), with_rows(cx, node)
    files = {key for key in store.keys("tables/") if key.endswith(".parquet")}
    store.fail("forbidden")
    equal(Api(node).send("POST", f"/tables/{deleted}:rebuild").status, 409, "its schemas cannot be compared")
    store.heal()
    store.fail("forbidden", methods=("PUT", "DELETE"))
    for topic in topics:
        equal(Api(node).send("POST", f"/tables/{topic}:rebuild").status, 204)
    tables.configure(node, switched_off, {"chronik.table": "none"})
    commands.run(cx, "topic", "delete", deleted, "--yes")
    store.heal()
    for topic in topics:
        assert "before its rebuild began" in tables.until(node, topic, 30, state="stopped")["reason"]
        equal(len(Readers.of(node, s3=store).pyiceberg(topic)), 3)
    assert tiering.problem(node, "INCOMPLETE_TABLES") and files <= set(store.keys("tables/"))
    tables.resume(node, deleted)
    tables.until(node, deleted, state="off", rows=3)
    tables.configure(node, switched_off, APPEND)
    tables.rebuild(cx, switched_off)
    tables.until(node, switched_off, state="running", rows=3)


@breadth
@own_node
def a_deletion_gives_a_waiting_table_its_turn(cx):
    store = S3(cx)
    node = tables.single_node(cx, store)
    topic = with_rows(cx, node)
    store.fail("forbidden")
    send(cx, topic, [(None, "value")] * 4)
    tables.until(node, topic, state="waiting")
    deletion = cx.admin().delete_topics([topic])[topic]
    wait_for_log(node, "chronik.deleting")
    store.heal()
    deletion.result(WAIT_S)
    tables.until(node, topic, 30, state="off", rows=7, missed_offsets=0)


@breadth
@own_node
def a_silent_store_is_reported_before_its_requests_are_given_up(cx):
    store = S3(cx)
    node = cx.use(cx.new_broker("node"))
    store.attach(node, request_timeout="5s")
    topic = with_rows(cx, node.start(), {"chronik.table.interval.ms": "1000"})
    store.fail("slow", delay_s=200)
    send(cx, topic, [(None, "value")])
    assert "has answered no request" in tables.until(node, topic, state="waiting")["reason"]
    store.heal()
    tables.until(node, topic, state="running", rows=4)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def a_writer_that_is_cut_off_does_not_call_its_table_current(cx):
    cluster = cx.new_cluster(proxied=True)
    Directory(cx).attach(*cluster.nodes)
    topic = with_rows(cx, cluster.start()[1])
    writer = cluster.leader(topic)
    other = cluster.others(writer)[0]
    cluster.network.hold(writer)
    eventually(lambda: cluster.leader(topic, of=other) is not writer, "another node leads")
    commands.run(cx, "produce", topic, stdin="later\n", bootstrap=other.bootstrap)
    tables.until(other, topic, rows=4)
    found = tables.until(writer, topic, 30, state="waiting")
    assert "Ask another node" in found["reason"] and found["behind_offsets"] is None and found["behind_ms"] > 0, found
    equal(len(Readers.of(writer).pyiceberg(topic)), 4)


@own_node
def a_rebuild_waits_until_the_store_takes_writes(cx):
    store = S3(cx)
    node = tables.single_node(cx, store)
    topic = with_rows(cx, node)
    refusal = store.fail("forbidden", methods=("PUT",), path="replaces-")
    equal(Api(node).send("POST", f"/tables/{topic}:rebuild").status, 204)
    eventually(lambda: refusal.hits, "the rebuild begins")
    tables.configure(node, topic, {"chronik.table": "none"})
    store.heal()
    tables.until(node, topic, 30, state="stopped", rows=3)
    equal(Api(node).send("DELETE", f"/tables/{topic}").status, 204)
    eventually(lambda: not any(key.endswith(".parquet") for key in store.keys("tables/")), "the table is deleted")


@breadth
@own_node
def a_running_table_gets_more_time_than_the_request_of_a_deletion(cx):
    store = S3(cx)
    node = tables.single_node(cx, store)
    topic = with_rows(cx, node)
    store.fail("slow", methods=("PUT",), path=".parquet", delay_s=10)
    send(cx, topic, [(None, "value")] * 4)
    assert "lacks" not in commands.run(cx, "topic", "delete", topic, "--yes").error
    found = tables.status(node, topic)
    equal((found["state"], found["rows"], found["missed_offsets"]), ("off", 7, 0))


@breadth
@own_node
def a_deletion_of_many_topics_waits_while_their_tables_take_turns(cx):
    store = S3(cx)
    node = tables.single_node(cx, store, threads=1)
    topics = [with_rows(cx, node) for _ in range(7)]
    store.fail("slow", methods=("PUT",), path=".parquet", delay_s=10)
    for topic in topics:
        send(cx, topic, [(None, "value")] * 4)
    cx.admin().delete_topics(topics)[topics[0]].result(WAIT_S)
    for topic in topics:
        tables.until(node, topic, state="off", rows=7, missed_offsets=0)


@case(nodes=3, only_chronik=True, timeout_s=300)
def the_status_names_a_node_with_another_url(cx):
    cluster, places = cx.new_cluster(), [cx.directory.resolve() / name for name in ("lake", "lake2")]
    for place in places:
        place.mkdir(parents=True)
    for node in cluster.nodes:
        node.tables["tables"] = {"url": f"file://{places[0]}"}
    cluster.start()
    topic = cx.topic(configs={"chronik.table": "append", "chronik.table.interval.ms": "50"})
    send(cx, topic, [(None, "value")])
    writer = cluster[tables.until(cluster[1], topic, rows=1)["writer"]]
    other = cluster.others(writer)[0]
    for place, examples in (places[1], [f"{topic} on node {other.node_id} lies outside `tables.url`"]), (places[0], []):
        other.stop()
        other.tables["tables"] = {"url": f"file://{place}"}
        other.prepare()
        other.start()
        cluster.wait_in_sync(topic)
        eventually(lambda examples=examples: table_problems(cx) == examples, lambda: f"the status has changed from {table_problems(cx)}")


@breadth
@own_node
def a_table_in_a_bucket_reports_the_file_that_the_background_check_misses(cx):
    store = S3(cx)
    node = tables.single_node(cx, store)
    topic = with_rows(cx, node)
    eventually(lambda: tables.status(node, topic)["checked_ms"], "the files are checked", WAIT_S)
    store.delete(next(key for key in store.keys("tables/") if key.endswith(".parquet")))
    # The writer's own next look is five minutes away.
    assert "is missing" in tables.until(node, topic, timeout_s=200, state="waiting")["reason"]
