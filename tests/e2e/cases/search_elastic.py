"""The Elasticsearch subset, through OpenSearch's Python client."""

from harness.context import equal
from harness.registry import case
from harness.search_api import START_MS, SearchApi, orders


def refusal(call, *arguments, **named):
    from opensearchpy import TransportError

    try:
        call(*arguments, **named)
    except TransportError as error:
        return error.status_code, error.info["error"]["reason"]
    raise AssertionError(f"{call.__name__} has succeeded")


def keys(response):
    return "".join(hit["_source"]["_key"] for hit in response["hits"]["hits"])


@case(fresh=True, only_chronik=True)
def the_python_client_of_opensearch_reads_topics(cx):
    from opensearchpy import OpenSearch, Q, Search

    topic = orders(cx, name="orders")
    client = OpenSearch(f"http://127.0.0.1:{cx.broker.http_port}/es", timeout=60)
    assert client.ping() and client.info()["version"]["number"] == "8.0.0"
    equal((client.indices.exists(index=topic), client.indices.exists(index="absent")), (True, False))
    equal(client.cluster.health()["status"], "green")
    equal(client.cat.indices(format="json", h="index,pri,docs.count"), [{"index": topic, "pri": "3", "docs.count": "6"}])
    equal(client.indices.get_mapping(index=topic)[topic]["mappings"]["properties"]["amount"], {"type": "double"})
    equal(list(client.field_caps(index="ord*", fields="reg*")["fields"]), ["region", "region.keyword"])

    for query, wanted in [
        ({"match_all": {}}, "fedcba"),
        ({"match": {"note": "wrap declined"}}, "ba"),
        ({"match_phrase": {"note": "card declined"}}, "b"),
        ({"term": {"status.keyword": "Paid"}}, "ca"),
        ({"range": {"@timestamp": {"gte": START_MS + 4000}}}, "fe"),
        ({"bool": {"filter": [{"range": {"amount": {"gte": 80}}}], "must_not": [{"terms": {"region": ["us"]}}]}}, "ca"),
        ({"query_string": {"query": "region:eu AND amount:<10"}}, "f"),
    ]:
        equal(keys(client.search(index=topic, body={"query": query})), wanted, query)
        equal(client.count(index=topic, body={"query": query})["count"], len(wanted), query)
    equal(client.get(index=topic, id="0-0")["_source"]["customer"], {"id": "cust-42"})
    equal((client.exists(index=topic, id="0-0"), client.exists(index=topic, id="0-9")), (True, False))

    paged, body = "", {"size": 4, "sort": [{"@timestamp": "asc"}, "_doc"]}
    while hits := (response := client.search(index=topic, body=body))["hits"]["hits"]:
        paged, body["search_after"] = paged + keys(response), hits[-1]["sort"]
    equal(paged, "abcdef")

    search = Search(using=client, index=topic).query(Q("exists", field="amount")).highlight("*").extra(size=0)
    search.aggs.bucket("regions", "terms", field="region.keyword").metric("total", "sum", field="amount")
    buckets = search.execute().aggregations.regions.buckets
    equal([(bucket.key, bucket.doc_count, bucket.total.value) for bucket in buckets], [("eu", 2, 125.5), ("apac", 1, 100), ("us", 1, 80)])

    lines = [{"index": topic}, {"query": {"term": {"id": 4711}}}, {"index": "absent"}, {}, {}, {"size": 1}]
    first, absent, last = client.msearch(body=lines)["responses"]
    equal((keys(first), absent["status"], keys(last)), ("a", 404, "f"))

    status, reason = refusal(client.search, index=topic, body={"query": {"bool": {"must": [{"fuzzy": {"note": "crad"}}]}}})
    assert status == 400 and "[query.bool.must[0].fuzzy] is not supported" in reason, reason
    equal(refusal(client.search, index=topic, scroll="1m")[0], 400)
    equal(refusal(client.search, index="absent"), (404, "no such index [absent]"))
    equal([refusal(client.index, index=topic, body={})[0], refusal(client.indices.delete, index=topic)[0]], [405, 405])

    api = SearchApi(cx.broker)
    equal([keys(api.call("GET", path, q="tea")) for path in ("/_search", f"/{topic}/_search")], ["c", "c"])
    assert "X-Elastic-Product" not in api.send("GET", "/es/").headers


@case(fresh=True, only_chronik=True)
def the_product_header_is_a_setting(cx):
    broker = cx.use(cx.new_broker("broker"))
    broker.tables["http"] = {"elastic_product_header": True}
    api = SearchApi(broker.start())
    content_type = "application/vnd.elasticsearch+json; compatible-with=9"
    replies = [api.send("GET", "/es"), api.send("POST", "/es/_search", {}, content_type=content_type), api.send("GET", "/es/absent/_count")]
    equal([(reply.status, reply.headers["X-Elastic-Product"]) for reply in replies], [(status, "Elasticsearch") for status in (200, 200, 404)])
