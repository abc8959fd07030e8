"""The routes of search on one node: the language, answers, refusals, unusual records, the tail and the export."""

import base64
import csv
import io
import json
import random

from harness import wire
from harness.context import equal, eventually
from harness.registry import breadth, case
from harness.schema_registry import Registry, framed
from harness.search_api import INCOMPLETE, START_MS, SearchApi, command, keys, orders, write

# Queries, with the keys of their hits from the oldest to the newest.
LANGUAGE = {
    "": "abcdef",
    "4711": "a",
    "declined": "bd",
    '"card declined"': "b",
    "card declined": "bd",
    "müller": "d",
    "customer.id:cust-42": "a",
    "status:paid": "acf",
    'status:="Paid"': "ac",
    "region:IN [eu us]": "abf",
    "key:c": "c",
    "headers.trace-id:ab12": "a",
    "partition:1": "be",
    "offset:[1 TO 2}": "def",
    "timestamp:>=2026-12-20T10:00:04Z": "ef",
    "decl*": "bd",
    "*cline*": "bd",
    "/ref-[0-9]+/": "b",
    "amount:>=100": "ac",
    "amount:[5 TO 100}": "bf",
    "items.sku:cup": "c",
    "coupon:*": "f",
    "coupon:null": "c",
    "value:null": "e",
    "id:9007199254740993": "f",
    "id:9007199254740992": "",
    "region:eu NOT amount:<10": "a",
    "(tea OR timeout) -key:d": "c",
}


@case(fresh=True, only_chronik=True)
def the_route_and_the_command_speak_one_language(cx):
    topic, api = orders(cx), SearchApi(cx.broker)
    for query, wanted in LANGUAGE.items():
        equal("".join(keys(api.hits(query=query, topics=[topic], order="oldest", limit=2))), wanted, query)
        equal("".join(keys(api.call("GET", f"/api/v1/topics/{topic}/search", q=query)["hits"])), wanted[::-1], query)
        equal(command(cx, topic, query, "-f", "%k").out, wanted[::-1], query)
    equal(keys(api.hits(**{"from": START_MS + 1000, "to": "2026-12-20T10:00:03Z"})), ["c", "b"])

    [hit] = api.hits(query="müller OR headers.trace-id:cd34")
    equal([hit[key] for key in ("topic", "partition", "offset", "timestamp")], [topic, 0, 1, "2026-12-20T10:00:03.000Z"])
    # The emoji has two units in UTF-16, and four bytes.
    marked = [(found["part"], found["name"], found["spans"]) for found in hit["highlights"]]
    equal(marked, [("header", "trace-id", [[0, 4]]), ("value", "", [[3, 9]])])
    [hit] = api.hits(query="key:f", value_bytes_max=23)
    equal(hit["value"], {"format": "json", "text": '{"id": 9007199254740993', "size_bytes": 95, "is_truncated": True})

    summary = api.search(limit=0, histogram={"interval_ms": 4000}, facets=["region", "amount"], facet_size=1, explain=True)
    equal((summary["count"], summary["is_count_exact"], summary["complete"]), (6, True, True))
    equal(summary["histogram"]["bars"], [{"start_ms": START_MS, "count": 4}, {"start_ms": START_MS + 4000, "count": 2}])
    region, amount = summary["facets"]
    equal((region["values"], region["other_count"]), ([{"value": "eu", "count": 2, "query": 'region:="eu"'}], 2))
    equal([keys(api.hits(query=facet["values"][0]["query"])) for facet in (region, amount)], [["f", "a"], ["f"]])
    equal(api.search(query="stauts:paid")["warnings"], ["no searched record has the field `stauts`; did you mean `status`?"])
    assert {"name": "customer.id", "types": ["text"]} in api.call("GET", f"/api/v1/topics/{topic}/fields")["fields"]

    logs = api.search(coverage="partitions")["coverage"]["partitions"]
    as_of = [{"topic": topic, "partition": log["partition"], "offset": str(log["end_offset"])} for log in logs]
    write(cx, topic, [{"key": "g", "value": "later", "timestamp": START_MS + 9000}])
    acknowledged = [{"topic": topic, "partition": 0, "offset": 2}]
    equal([keys(api.hits(query="later", **ends)) for ends in ({"as_of": as_of}, {"at_least": acknowledged})], [[], ["g"]])
    # On a busy machine, a page may run out of time before it has waited.
    unwritten = {"at_least": [{**acknowledged[0], "offset": 3}], "budget": {"time_ms": 200}}

    def waited():
        reply = api.send("POST", "/api/v1/search", unwritten)
        document = json.loads(reply.text)
        assert reply.status == 504 or not document["complete"], reply
        return reply.status == 504 and document["code"] == "NOT_STABLE"

    eventually(waited, "an offset that no producer has written gives status 504")


@case(fresh=True, only_chronik=True)
def a_wrong_request_is_refused_with_its_reason(cx):
    topic, api = orders(cx), SearchApi(cx.broker)
    problem = api.search(400, query="😀x region:[eu us]")
    equal((problem["code"], problem["detail"], problem["position"]["character"]), ("INVALID_QUERY", "`TO` is missing", 15))
    equal(problem["position"]["start"], 15, "in UTF-16")
    assert "IN [a b]" in problem["fix"], problem
    for query in ('"open', "(a", "a OR", "/(/", "partition:x", "a " * 257, "(" * 33 + "a" + ")" * 33, "x" * 17_000):
        problem = api.search(400, query=query)
        assert problem["code"] == "INVALID_QUERY" and problem["fix"] and problem["position"]["character"] >= 1, problem

    cursor = api.search(limit=1)["cursor"]
    position = {"topic": topic, "partition": 0, "offset": 0}
    for body, status, code, words in [
        ({"limit": 1001}, 400, "INVALID_REQUEST", "at most 1000 hits"),
        ({"limit": 2**40}, 400, "INVALID_REQUEST", "at most 1000 hits"),
        ({"facets": [f"f{index}" for index in range(33)]}, 400, "INVALID_REQUEST", "at most 32"),
        ({"facet_size": 0}, 400, "INVALID_REQUEST", "facet_size"),
        ({"histogram": {"interval_ms": 0}}, 400, "INVALID_REQUEST", "histogram"),
        ({"qurey": "x"}, 400, "INVALID_REQUEST", "qurey"),
        ({"from": "yesterday"}, 400, "INVALID_REQUEST", "`from` is not a time"),
        ({"topics": ["t"] * 257}, 400, "INVALID_REQUEST", "at most 256"),
        ({"as_of": [{**position, "offset": -1}]}, 400, "INVALID_REQUEST", "offset"),
        ({"follow": True, "facets": ["a"]}, 400, "INVALID_REQUEST", "`facets` does not apply"),
        ({"follow": True, "rate_max": 1001}, 400, "INVALID_REQUEST", "rate_max"),
        ({"cursor": cursor[:-2]}, 400, "INVALID_CURSOR", "damaged"),
        ({"cursor": cursor, "query": "other"}, 400, "INVALID_CURSOR", "another search"),
        ({"topics": ["absent"]}, 404, "UNKNOWN_TOPIC", "absent"),
        ({"at_least": [{**position, "partition": 3}]}, 404, "UNKNOWN_PARTITION", "partition 3"),
    ]:
        problem = api.search(status, **body)
        assert problem["code"] == code and words in problem["detail"], (body, problem)
    for path, parameters in [
        ("search", {"query": "x"}),
        ("search", {"limit": "many"}),
        ("search", {"q": ["a", "b"]}),
        ("search/export", {"format": "xlsx"}),
        ("search/export", {"limit": 1_000_001}),
        (f"topics/{topic}/records", {"partition": 0}),
        (f"topics/{topic}/records", {"partition": 0, "offset": 0, "before": 101}),
    ]:
        api.call("GET", f"/api/v1/{path}", status=400, **parameters)
    for body in (b"{", b"[]", b"[" * 100_000):
        api.call("POST", "/api/v1/search", body, 400)


@case(fresh=True, only_chronik=True, settings={"message.max.bytes": "8000000"})
def unusual_records_are_searched_or_reported(cx):
    topic, api = cx.topic(), SearchApi(cx.broker)
    values = {
        "binary": b"\xff\xfe needle \x00\x01",
        "broken": b'{"first": "needle", "second": ',
        "deep": b'{"a":' * 20_000 + b'"needle"' + b"}" * 20_000,
        "empty": b"",
        "huge": b"hay " * 300_000 + b"needle",
        "escape": b"\x1b[2J needle",
    }
    records = [{"key": key, "value": value, "timestamp": START_MS + index} for index, (key, value) in enumerate(values.items())]
    records[0]["headers"] = [("raw", b"\x80"), ("none", None)]
    write(cx, topic, records, cx.producer(message_max_bytes=8_000_000))
    hits = {hit["key"]["text"]: hit for hit in api.hits(query="needle")}
    formats = {"binary": "binary", "broken": "text", "deep": "json", "huge": "text", "escape": "text"}
    equal({key: hit["value"]["format"] for key, hit in hits.items()}, formats)
    equal(base64.b64decode(hits["binary"]["value"]["base64"]), values["binary"])
    raw, none = hits["binary"]["headers"]
    equal((raw["value"]["base64"], none), ("gA==", {"name": "none", "value": None}))
    equal(keys(api.hits(query="first:needle")), ["broken"])
    [excerpt] = hits["huge"]["highlights"]
    [[start, end]] = excerpt["spans"]
    equal((excerpt["text"][start:end], excerpt["start"] + start, len(excerpt["text"]) <= 1024), ("needle", 1_200_000, True))
    equal(json.loads(command(cx, topic, "key:binary", "-o", "json").out)["offset"], 0)
    equal(command(cx, topic, "key:binary OR key:empty", "-f", "%S ").out, f"0 {len(values['binary'])} ")

    # A pattern is not applied to a value above 1 MiB, and each kind of answer says so.
    missing = {"topic": topic, "partition": 0, "start_offset": 4, "end_offset": 5, "reason": "too_large", "is_retried": False}
    pages = api.pages(query="/ne+dle/")
    equal([entry for page in pages for entry in page["coverage"]["missing"] if not entry["is_retried"]], [missing])
    assert not any(page["is_count_exact"] for page in pages[-1:]), pages[-1]
    ended = command(cx, topic, "/ne+dle/", "-f", "%k ", code=INCOMPLETE)
    assert ended.out == "escape deep broken binary " and f"{topic}/0, 4 to 4: a batch is too large" in ended.error, ended
    equal(command(cx, topic, "/ne+dle/", "--offsets", code=INCOMPLETE).out, "")
    lines = [json.loads(line) for line in api.send("GET", "/api/v1/search/export", q="/ne+dle/").text.splitlines()]
    equal([line["missing"] for line in lines if "missing" in line], [missing])
    assert "too_large: the offsets from here to before 5" in api.send("GET", "/api/v1/search/export", q="/ne+dle/", format="csv").text


@case(fresh=True, only_chronik=True)
def a_record_has_the_neighbours_that_a_consumer_sees(cx):
    topic, api = cx.topic(), SearchApi(cx.broker)
    producer = cx.producer(transactional_id="writer")
    producer.init_transactions(30)
    # Timestamps fall, so that only the offsets give the order.
    for name, count, commits in [("a", 3, True), ("aborted", 300, False), ("b", 1500, True)]:
        producer.begin_transaction()
        write(cx, topic, [{"key": f"{name}{index}", "value": "x", "timestamp": START_MS - index} for index in range(count)], producer)
        producer.commit_transaction(30) if commits else producer.abort_transaction(30)
    api.search(limit=1, at_least=[{"topic": topic, "partition": 0, "offset": 1804}])

    def around(offset, **counts):
        found = api.call("GET", f"/api/v1/topics/{topic}/records", partition=0, offset=offset, **counts)
        assert found["complete"], found
        return keys(found["before"]), found["record"] and found["record"]["key"]["text"], keys(found["after"])

    equal(around(2, before=5, after=2), (["a0", "a1"], "a2", ["b0", "b1"]))
    equal(around(100, before=1, after=1), (["a2"], None, ["b0"]))
    equal(around(306, before=2), (["a2", "b0"], "b1", []))
    equal(around(3, after=100)[2], [f"b{index}" for index in range(100)])
    equal(around(10**17, before=1, after=1), (["b1499"], None, []))
    equal(command(cx, topic, "--offsets").out, f"topic,partition,offset\n{topic},0,0\n")
    equal(command(cx, topic, "key:b*", "--offsets").out, f"topic,partition,offset\n{topic},0,305\n")


@case(fresh=True, only_chronik=True)
def the_tail_sends_new_hits_and_counts_those_that_it_skips(cx):
    topic, api = cx.topic(2, name="logs-a"), SearchApi(cx.broker)
    write(cx, topic, [{"key": "old", "value": "needle"}])
    whole, limited = api.follow(query="needle", topics=["logs-*"], rate_max=0), api.follow(query="needle", topics=[topic], rate_max=2)
    resumed = api.follow(query="key:old", as_of=[{"topic": topic, "partition": 0, "offset": 0}])
    equal(keys([resumed.next()[1]]), ["old"])
    write(cx, topic, [{"key": f"k{index}", "value": "hay" if index % 5 == 4 else "needle", "partition": index % 2} for index in range(1500)])
    write(cx, cx.topic(name="logs-b"), [{"key": "new topic", "value": "needle"}])

    wanted = [f"k{index}" for index in range(1500) if index % 5 != 4] + ["new topic"]
    hits = [data for name, data in whole.until(lambda events: sum(name == "hit" for name, _ in events) == len(wanted)) if name == "hit"]
    equal(sorted(keys(hits)), sorted(wanted))

    def accounted(events):
        return sum(data["count"] if name == "skipped" else name == "hit" for name, data in events)

    events = limited.until(lambda events: accounted(events) >= 1200)
    skipped = [data for name, data in events if name == "skipped"]
    equal((accounted(events), skipped[-1]["total"]), (1200, sum(data["count"] for data in skipped)))

    cx.admin().delete_topics([topic])[topic].result(30)
    events = limited.until(lambda events: events and events[-1][0] == "problem")
    equal((events[-1][1]["code"], limited.next()), ("UNKNOWN_TOPIC", (None, None)))


@case(fresh=True, only_chronik=True)
def an_export_has_all_hits_and_no_formula(cx):
    topic, api = cx.topic(2), SearchApi(cx.broker)
    formulas = ["=1+1", "+1", "-1", "@SUM(A1)", " \t=1", "＝1", 'a;=1\n"=2']
    values = [*formulas, 'say "a,b"', b"\xff", *(f"filler {index}" for index in range(1200))]
    write(
        cx,
        topic,
        [{"key": "=key", "value": value, "timestamp": START_MS + index, "partition": index % 2, "headers": {"=h": "v"}} for index, value in enumerate(values)],
    )

    reply = api.send("GET", "/api/v1/search/export", format="csv", order="oldest", topic=topic)
    assert "attachment" in reply.headers["Content-Disposition"] and reply.headers["X-Content-Type-Options"] == "nosniff", reply.headers
    rows = list(csv.DictReader(io.StringIO(reply.text, newline="")))
    safe = ["'=1+1", "'+1", "'-1", "'@SUM(A1)", " \t'=1", "'＝1", "a;'=1\n\"'=2", 'say "a,b"', "base64:/w=="]
    equal([row["value"] for row in rows], safe + values[len(safe) :])
    equal({(row["key"], row["headers"], row["missing"]) for row in rows}, {("'=key", "'=h=v", "")})

    def exported(**body):
        return [json.loads(line) for line in api.send("POST", "/api/v1/search/export", {"query": "filler", **body}).text.splitlines()]

    equal([line["value"]["text"] for line in exported(limit=1200)], values[: len(safe) - 1 : -1])
    for limit in (1, 1000):
        lines = exported(limit=limit)
        equal((len(lines), lines[-1]), (limit + 1, {"missing": {"reason": "limit"}}), limit)

    # Some spreadsheets drop control characters.
    write(cx, topic, [{"key": "control", "value": "v", "headers": {"\x01=h": "v"}}])
    assert "\x01'=h=v" in api.send("GET", "/api/v1/search/export", q="key:control", format="csv").text


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300, settings={"message.max.bytes": "100000000"})
def large_records_are_paged_and_a_batch_above_the_limit_is_missing(cx):
    topic, api = cx.topic(), SearchApi(cx.broker)
    producer, words = cx.producer(message_max_bytes=100_000_000), random.Random(1)
    write(cx, topic, [{"key": f"k{index}", "value": "needle " + words.randbytes(1_500_000).hex()} for index in range(5)], producer)
    pages = api.pages(query="needle", order="oldest")
    assert len(pages) >= 3, len(pages)
    equal([key for page in pages for key in keys(page["hits"])], [f"k{index}" for index in range(5)])
    equal(command(cx, topic, "needle", "--oldest", "-f", "%k ").out, "k0 k1 k2 k3 k4 ")

    write(cx, topic, [{"key": "large", "value": b"needle " * 10_000_000}], cx.producer(message_max_bytes=100_000_000, compression_type="zstd"))
    ended = command(cx, topic, "needle", "--count", code=INCOMPLETE)
    assert ended.out == "5\n" and f"{topic}/0, 5 to 5: a batch" in ended.error, ended


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_page_decodes_a_limited_number_of_bytes(cx):
    topic, api, symbol = cx.topic(), SearchApi(cx.broker), "S" * 200
    schema = {"type": "array", "items": {"type": "enum", "name": "Long", "symbols": [symbol]}}
    schema_id = Registry(cx.broker).register(f"{topic}-value", json.dumps(schema))
    # Each byte stands for one symbol, so each record for about 1 MB of JSON.
    write(cx, topic, [{"value": framed(schema_id, wire.varint(5000) + bytes(5001))} for _ in range(100)])
    hits = api.search(limit=100, value_bytes_max=4)["hits"]
    decoded = [hit["value"]["text"] for hit in hits if "schema" in hit["value"]]
    assert len(hits) == 100 and 1 <= len(decoded) <= 67 and set(decoded) == {'["SS'}, decoded
    sources = [hit["_source"]["_value"] for hit in api.call("GET", f"/es/{topic}/_search", size=100)["hits"]["hits"]]
    assert len(sources) == 100 and 1 <= sources.count([symbol] * 5000) <= 16, [len(source) for source in sources]


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def the_tail_loses_and_repeats_no_hit_when_a_leader_is_killed(cx):
    topic, producer = cx.topic(6), cx.producer(enable_idempotence=True)
    lost = cx.cluster.metadata_leader()
    asked = next(node for node in cx.cluster.nodes if node is not lost)
    api, wanted = SearchApi(asked), []
    api.hits(topics=[topic])
    tail = api.follow(topics=[topic], rate_max=0)
    for number in range(12):
        if number == 4:
            lost.kill()
        records = [{"key": f"{number}-{partition}", "value": "x", "partition": partition} for partition in range(6)]
        write(cx, topic, records, producer)
        wanted += [record["key"] for record in records]
    events = tail.until(lambda events: {data["key"]["text"] for name, data in events if name == "hit"} == set(wanted))
    equal(sorted(keys(data for name, data in events if name == "hit")), sorted(wanted))
