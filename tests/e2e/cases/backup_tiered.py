"""Backups of tiered topics."""

from harness import http, tiering
from harness.backups import MIB, Backups, destroy
from harness.context import equal, eventually
from harness.registry import breadth, case
from harness.store import Directory


@case(tiering.SETTINGS, fresh=True, only_chronik=True)
def a_backup_outlives_its_topic(cx):
    store = Directory(cx)
    node, backups = tiering.single_node(cx, store), Backups(cx, store)
    topic = tiering.TieredTopic(cx, store)
    topic.fill(400)
    topic.delete_before(15)
    backups("create")
    metrics = http.scrape(node)
    for kind in ("put", "get"):
        assert metrics("chronik_store_requests_total", type=kind) > 0
        assert metrics("chronik_store_bytes_total", type=kind) > 2 * MIB
    topic.delete()
    eventually(lambda: not topic.keys(), "the segments are deleted")
    destroy(cx, [node])
    node.start()
    backups("restore")
    topic.seal()
    topic.until(tiering.EARLIEST_LOCAL, lambda offset: offset > 200)
    equal(topic.offset(tiering.EARLIEST), 15)
    topic.check(start=15)


@breadth
@case(tiering.SETTINGS, fresh=True, only_chronik=True)
def a_backup_names_the_partition_of_a_lost_segment(cx):
    store = Directory(cx)
    node, backups = tiering.single_node(cx, store), Backups(cx, store)
    topic = tiering.TieredTopic(cx, store)
    topic.fill(400)
    node.stop()
    for key in list(topic.keys()):
        store.delete(key)
    node.start()
    ended = backups.run("create", "--timeout", "5s", code=None)
    assert ended.code != 0 and f"{topic.name}-0 at offset 0" in ended.error, ended
