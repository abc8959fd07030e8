"""A user without Read on a topic learns nothing about it from any route of search."""

import json
import re

from harness.acls import DESCRIBE, READ, SETTINGS, TOPIC, WRITE, Administrator, Right, User
from harness.context import equal
from harness.registry import case
from harness.search_api import SearchApi, keys, orders, write
from harness.security import ADMIN, start_secured

SECRET = "payroll"


def requests(cursor):
    """Returns a request to each route that names the topic, or could select it."""
    position = [{"topic": SECRET, "partition": 0, "offset": 1}]
    summary = {"count": "exact", "facets": ["key"], "histogram": True, "fields": True, "explain": True, "coverage": "partitions"}
    lines = "".join(json.dumps(line) + "\n" for line in ({"index": SECRET}, {}, {"index": "pay*"}, {})).encode()
    named = [
        ("POST", "/api/v1/search", {"topics": [SECRET]}),
        ("POST", "/api/v1/search", {"topics": [SECRET], "follow": True}),
        ("POST", "/api/v1/search", {"at_least": position}),
        ("POST", "/api/v1/search", {"as_of": position, "follow": True}),
        ("POST", "/api/v1/search", {"cursor": cursor, "limit": 1}),
        ("POST", "/api/v1/search/export", {"topics": [SECRET]}),
        *(("GET", f"/api/v1/topics/{SECRET}/{rest}", None) for rest in ("search", "fields", "index", "records?partition=0&offset=0")),
        *(("GET", f"/es/{SECRET}/{rest}", None) for rest in ("_search", "_count", "_mapping", "_field_caps?fields=*", "_doc/0-0")),
        ("GET", f"/es/_cat/indices/{SECRET}", None),
        ("HEAD", f"/es/{SECRET}", None),
        ("GET", f"/{SECRET}/_search", None),
        ("POST", "/es/_msearch", lines),
    ]
    unnamed = [
        ("POST", "/api/v1/search", summary),
        ("POST", "/api/v1/search", {"query": "salray:1", "topics": ["*", "pay*", "__*"]}),
        ("GET", "/api/v1/search/export?format=csv", None),
        *(("GET", f"/es/{rest}", None) for rest in ("", "_search", "_count", "_mapping", "_field_caps?fields=*", "_cat/indices", "_cluster/health")),
    ]
    return named + unnamed


def observe(api, cursor):
    replies = [(method, path, api.send(method, path, body)) for method, path, body in requests(cursor)]
    return [(method, path, reply.status, re.sub(r'"took(_ms)?": ?\d+', "", reply.text)) for method, path, reply in replies]


@case(fresh=True, only_chronik=True, settings={**SETTINGS, "auto.create.topics.enable": "false"})
def a_denied_topic_looks_like_one_that_does_not_exist(cx):
    security = start_secured(cx, acl={"enabled": True})
    security.add_user("alice")
    administrator, alice = Administrator([cx.broker]), User("User:alice", [])
    administrator.give(alice, Right(READ, TOPIC, "orders"), Right(DESCRIBE, TOPIC, SECRET), Right(WRITE, TOPIC, SECRET))
    api, all_seeing = SearchApi(cx.broker, "alice"), SearchApi(cx.broker, ADMIN)
    cx.topic(name=SECRET, configs={"chronik.search.enable": "true"})
    orders(cx, name="orders")
    write(cx, SECRET, [{"key": f"person{index}", "value": {"salary": index}} for index in range(5)])
    cursor = all_seeing.search(topics=[SECRET], limit=1)["cursor"]
    equal(keys(all_seeing.search(cursor=cursor, limit=1)["hits"]), ["person3"])
    for method, path, body in requests(cursor):
        equal(SearchApi(cx.broker).send(method, path, body).status, 401, path)
    equal(len(api.hits()), 6)

    denied = observe(api, cursor)
    assert not any("person" in text or "salary" in text for *_, text in denied), denied
    tail = api.follow(topics=["*"])
    write(cx, SECRET, [{"key": "person", "value": "x"}])
    cx.admin().delete_topics([SECRET])[SECRET].result(30)
    all_seeing.search(404, topics=[SECRET])
    for before, after in zip(denied, observe(api, cursor)):
        equal(before, after)

    write(cx, "orders", [{"key": "visible", "value": "x"}])
    equal(keys([tail.next()[1]]), ["visible"])
    tail = api.follow(topics=["orders"])
    administrator.give(alice, Right(DESCRIBE, TOPIC, "orders"))
    write(cx, "orders", [{"key": "too late", "value": "x"}])
    events = tail.until(lambda events: events and events[-1][0] == "problem")
    equal(([name for name, _ in events if name == "hit"], events[-1][1]["code"]), ([], "UNKNOWN_TOPIC"))
