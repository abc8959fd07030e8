"""Sends the same records and the same requests to Chronik and to OpenSearch, and prints the responses that differ.

Called by `cargo xtask opensearch`, which names the server in E2E_SERVER and the installation of OpenSearch in E2E_OPENSEARCH.
The requests avoid the differences that docs/operate/search-elasticsearch.md lists.
"""

import argparse
import json
import math
import os
import random
import shutil
import subprocess
import sys
import tempfile
from datetime import UTC, datetime
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent))

from harness.broker import free_port
from harness.context import Context, eventually
from harness.process import Process
from harness.search_api import START_MS, write
from opensearchpy import OpenSearch, TransportError

INDEX, RECORDS, PARTITIONS = "orders", 400, 3
DAY_MS = 86_400_000
WORDS = ["card", "declined", "timeout", "gift", "wrap", "Müller", "door", "call", "delivery", "second", "attempt", "REFUND", "refunded", "404", "retry"]
WORDS += ["card_declined", "192.0.2.1", "192.0.2.10", "gift.example", "北京"]
STATUSES = ["Paid", "paid", "Shipped", "In Transit", "cancelled"]
SKUS = [f"SKU-{number}" for number in range(12)]
# The types that Chronik reports for these fields. Dynamic mapping would choose by the first value.
MAPPING = {"@timestamp": "date", "due": "date", "amount": "double", "_key": "keyword"}
COUNTS = Path(__file__).resolve().parents[2] / "crates/query/tests/engine/elastic-counts.json"
SORT = [{"@timestamp": "desc"}]


class OpenSearchServer(Process):
    """One node on loopback, which looks for no other."""

    def __init__(self, directory):
        prefix, self.port = Path(os.environ["E2E_OPENSEARCH"]), free_port()
        home = prefix / "libexec/opensearch"
        # The package lacks this empty directory, and the user of the server may not create it.
        (home / "plugins").mkdir(exist_ok=True)
        shutil.copytree(home / "config", directory / "config")
        settings = {
            "discovery.type": "single-node",
            "network.host": "127.0.0.1",
            "http.port": self.port,
            "transport.port": free_port(),
            "path.data": str(directory / "data"),
            "path.logs": str(directory),
            "cluster.routing.allocation.disk.threshold_enabled": False,
        }
        (directory / "config/opensearch.yml").write_text(json.dumps(settings))
        options = directory / "config/jvm.options"
        options.write_text(options.read_text().replace("logs/", f"{directory}/"))
        # OpenSearch does not run as root.
        user = "nobody" if os.geteuid() == 0 else None
        for path in [directory, *directory.rglob("*")] if user else []:
            shutil.chown(path, user)
        variables = {
            "PATH": os.environ["PATH"],
            "OPENSEARCH_JAVA_HOME": str(prefix / "lib/jvm"),
            "OPENSEARCH_PATH_CONF": str(directory / "config"),
            "OPENSEARCH_TMPDIR": str(directory),
            "OPENSEARCH_JAVA_OPTS": "-Xms512m -Xmx512m -XX:TieredStopAtLevel=1",
        }
        self.log = directory / "output.log"
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen([home / "bin/opensearch"], env=variables, user=user, cwd=directory, stdout=log, stderr=log)

    def client(self):
        client = OpenSearch(f"http://127.0.0.1:{self.port}", timeout=120)

        def is_up():
            assert self.running(), self.log.read_text()[-3000:]
            return client.ping()

        eventually(is_up, "OpenSearch answers", timeout_s=600)
        return client


def iso(time_ms):
    return datetime.fromtimestamp(time_ms / 1000, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.pick = self.random.choice
        # No two records have the same time, so that both servers sort them alike.
        self.times = sorted(self.random.sample(range(START_MS - 70 * DAY_MS, START_MS), RECORDS))

    def words(self, most):
        return [self.pick(WORDS) for _ in range(self.random.randint(1, most))]

    def amount(self):
        return self.pick([self.random.randint(-5, 60), self.random.randint(0, 240) / 4])

    def value(self):
        value = {
            "note": "".join(word + self.pick([" ", " ", ", ", " - ", "! "]) for word in self.words(6)).strip(),
            "status": self.pick(STATUSES),
            "amount": self.amount(),
            "count": self.random.randint(0, 9),
            "express": self.random.random() < 0.3,
            "due": iso(self.pick(self.times)),
            "customer": {"name": " ".join(self.words(2)), "tier": self.random.randint(1, 3)},
            "items": [{"sku": self.pick(SKUS), "quantity": self.random.randint(1, 4)} for _ in range(self.random.randint(0, 3))],
            "tags": self.random.sample(WORDS, self.random.randint(0, 3)),
        }
        for field in self.random.sample(sorted(value), self.random.randint(0, 2)):
            value[field] = None
            if self.random.random() < 0.5:
                del value[field]
        return value

    def limits(self, value):
        names = self.pick([["gt"], ["gte"], ["lt"], ["lte"], ["gte", "lt"], ["gt", "lte"]])
        return dict(zip(names, sorted(value() for _ in names)))

    def time_range(self):
        def time():
            return self.pick(self.times)

        return self.pick([
            self.limits(time) | {"format": "epoch_millis"},
            self.limits(lambda: time() // 1000) | {"format": "epoch_second"},
            self.limits(time),
            self.limits(lambda: iso(time())),
            self.limits(lambda: iso(time())[:10]),
            self.limits(lambda: iso(time())[:16]),
            self.limits(lambda: iso(time())[:19]) | {"time_zone": "+02:00"},
            self.limits(lambda: iso(time()) + self.pick(["||/d", "||-1w/w", "||+3h/h", "||-1M/M", "||-2d"])),
        ])  # fmt: skip

    def lucene(self, depth=0):
        def term():
            word, low = self.pick(WORDS[:-1]), self.random.randint(0, 40)
            return self.pick([
                word, f"note:{word}", f'"{" ".join(self.words(2))}"', f'customer.name:"{word}"', f"note:{word[:3]}*",
                f"tags:{word[0]}?{word[2:]}", f'status.keyword:"{self.pick(STATUSES)}"', f"count:{low % 10}", "express:true",
                f"amount:[{low} TO {low + 9}}}", f"amount:>={low}", f"count:[* TO {low % 10}]", "_exists_:due", "tags:*",
                f"note:({word} OR {self.pick(WORDS[:-1])})", f"due:{iso(self.pick(self.times))[:10]}",
            ])  # fmt: skip

        parts = [f"({self.lucene(depth + 1)})" if depth < 1 and self.random.random() < 0.2 else term() for _ in range(self.random.randint(1, 3))]
        parts = [self.pick(["", "", "", "", "+", "-", "NOT "]) + part for part in parts]
        return parts[0] + "".join(self.pick([" ", " AND ", " OR "]) + part for part in parts[1:])

    def leaf(self):
        text_field, word = self.pick(["note", "customer.name", "tags", "status"]), self.pick(WORDS[:-1]).lower()
        text, operator, status = " ".join(self.words(3)), self.pick(["or", "and"]), self.pick(STATUSES)
        return self.pick([
            {"match_all": {}},
            {"match_none": {}},
            {"match": {text_field: text}},
            {"match": {text_field: {"query": text, "operator": operator}}},
            {"match": {self.pick(["count", "amount"]): self.random.randint(0, 9)}},
            {"match": {"status.keyword": status}},
            {"match_phrase": {text_field: " ".join(self.words(2))}},
            {"multi_match": {"query": text, "fields": ["note^2", "customer.name"], "operator": operator}},
            {"multi_match": {"query": " ".join(self.words(2)), "fields": ["note", "tags"], "type": "phrase"}},
            {"term": {"status.keyword": status}},
            {"term": {"status.keyword": {"value": status.upper(), "case_insensitive": True}}},
            {"term": {"express": self.pick([True, False, "true"])}},
            {"term": {"amount": self.amount()}},
            {"term": {"_key": f"key-{self.random.randint(0, 20)}"}},
            {"terms": {"items.sku.keyword": self.random.sample(SKUS, self.random.randint(0, 3))}},
            {"terms": {"count": [1, "2", 3.0]}},
            {"range": {self.pick(["amount", "items.quantity", "customer.tier"]): self.limits(self.amount)}},
            {"range": {"status.keyword": self.limits(lambda: self.pick(STATUSES))}},
            {"range": {self.pick(["@timestamp", "due"]): self.time_range()}},
            {"prefix": {text_field: word[:3]}},
            {"prefix": {"status.keyword": status[:2]}},
            {"wildcard": {text_field: self.pick([f"*{word[1:]}", f"{word[0]}?{word[2:]}", f"{word[0]}*{word[-1]}"])}},
            {"wildcard": {"items.sku.keyword": self.pick(["SKU-1*", "SKU-?", "*-3", "sku*"])}},
            {"exists": {"field": self.pick(["note", "tags", "items", "customer", "due", "absent"])}},
            {"query_string": {"query": self.lucene(), "default_field": "note", "default_operator": operator}},
            {"query_string": {"query": self.lucene(), "fields": ["note", "tags"], "default_operator": operator}},
        ])  # fmt: skip

    def query(self, depth=0):
        if depth > 1 or self.random.random() < 0.7:
            return self.leaf()
        kinds = self.random.sample(["must", "filter", "should", "must_not"], self.random.randint(0, 3))
        clauses = {kind: [self.query(depth + 1) for _ in range(self.random.randint(1, 3))] for kind in kinds}
        if "should" in clauses and self.random.random() < 0.4:
            clauses["minimum_should_match"] = self.pick([0, 1, len(clauses["should"])])
        return self.pick([{"bool": clauses}, {"constant_score": {"filter": {"bool": clauses}}}])

    def aggregation(self, depth=0):
        kind = self.pick(["min", "max", "sum", "avg", "value_count"])
        metric = {kind: {"field": self.pick(["amount", "count", "items.quantity", *(["@timestamp"] if kind in ("min", "max") else [])])}}
        field = self.pick(["status.keyword", "tags.keyword", "count", "express", "customer.tier", "_key"])
        order = self.pick([{}, {"order": {"_key": "desc"}}, {"order": {"_count": "desc"}}, {"min_doc_count": 3}])
        interval = self.pick([{"fixed_interval": "7d"}, {"fixed_interval": "36h"}, *({"calendar_interval": unit} for unit in ("1d", "week", "month"))])
        bounds = {"min": START_MS - 80 * DAY_MS, "max": START_MS + DAY_MS}
        options = self.pick([{}, {"min_doc_count": 1}, {"time_zone": "-05:00"}, {"format": "epoch_millis", "min_doc_count": 0, "extended_bounds": bounds}])
        terms = {"terms": {"field": field, "size": self.pick([2, 50]), "shard_size": 100, **order}}
        buckets = self.pick([terms, {"date_histogram": {"field": self.pick(["@timestamp", "due"]), **interval, **options}}])
        if depth == 2 or self.random.random() < 0.3:
            return metric
        return buckets | ({"aggs": {"inner": self.aggregation(depth + 1)}} if self.random.random() < 0.5 else {})

    def body(self):
        body = {"query": self.query(), "size": RECORDS, "sort": SORT, "_source": False}
        # Without a total, OpenSearch 3.5 lets `search_after` replace the end of a lone range of times, and returns hits beyond it.
        tracks = [True, "@timestamp" in json.dumps(body["query"])]
        return body | self.pick([
            {}, {}, {},
            {"size": 0, "aggs": {"outer": self.aggregation()}},
            {"size": 0, "aggs": {"outer": self.aggregation()}},
            {"size": 5, "from": self.random.randint(0, 9), "sort": [{"@timestamp": {"order": "asc"}}], "_source": True},
            {"size": 3, "search_after": [self.pick(self.times)], "track_total_hits": self.pick(tracks)},
            {"size": 3, "_source": self.pick([["customer.*", "note"], {"includes": ["items"], "excludes": ["*.sku"]}, "status"])},
            {"size": 3, "fields": ["note", "customer.*", "items.quantity", {"field": "@timestamp", "format": "epoch_millis"}]},
        ])  # fmt: skip


def load(cx, generator, opensearch):
    """Writes the same documents, with the same ids, to both servers."""
    properties = {name: {"type": kind} for name, kind in MAPPING.items()}
    opensearch.indices.create(index=INDEX, body={"settings": {"number_of_replicas": 0}, "mappings": {"properties": properties}})
    records, lines = [], []
    for number, time_ms in enumerate(generator.times):
        offset, partition = divmod(number, PARTITIONS)
        key, value = f"key-{number % 23}", generator.value()
        records.append({"key": key, "value": value, "partition": partition, "timestamp": time_ms})
        lines += [{"index": {"_id": f"{partition}-{offset}"}}, value | {"_key": key, "@timestamp": iso(time_ms)}]
    write(cx, cx.topic(PARTITIONS, {"retention.ms": "-1"}, INDEX), records)
    assert not opensearch.bulk(index=INDEX, body=lines, refresh=True)["errors"]


def response(client, body):
    """Returns the parts of a response that both servers promise."""
    try:
        found = client.search(index=INDEX, body=body)
    except TransportError as error:
        return {"status": error.status_code}
    hits = [{key: hit.get(key) for key in ("_id", "_index", "_source", "fields", "sort")} for hit in found["hits"]["hits"]]
    return {"total": found["hits"].get("total"), "hits": hits, "aggregations": found.get("aggregations"), "timed_out": found["timed_out"]}


def difference(ours, theirs, path=""):
    """Returns the first difference as a sentence, or None."""
    if isinstance(ours, dict) and isinstance(theirs, dict) and ours.keys() == theirs.keys():
        return next(filter(None, (difference(ours[key], theirs[key], f"{path}.{key}") for key in ours)), None)
    if isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        return next(filter(None, (difference(*pair, f"{path}[{index}]") for index, pair in enumerate(zip(ours, theirs)))), None)
    is_close = isinstance(ours, float) and isinstance(theirs, float) and math.isclose(ours, theirs, rel_tol=1e-13)
    return None if ours == theirs or is_close else f"{path}: Chronik {str(ours)[:300]}, OpenSearch {str(theirs)[:300]}"


def wrong_counts(opensearch):
    """Returns the counts of the engine's tests that OpenSearch, with dynamic mapping, does not confirm."""
    cases, wrong = json.loads(COUNTS.read_text()), []
    for document in cases["documents"]:
        opensearch.index(index="counts", body=document, refresh=True)
    for expected, query in cases["counts"]:
        count = opensearch.count(index="counts", body={"query": {"query_string": {"query": query}} if isinstance(query, str) else query})["count"]
        if count != expected:
            wrong.append(f"{query}\n    {COUNTS.name} has {expected}, OpenSearch {count}")
    return wrong


def compare(cx, server, options):
    generator, opensearch = Generator(options.seed), server.client()
    load(cx, generator, opensearch)
    chronik = OpenSearch(f"http://127.0.0.1:{cx.broker.http_port}/es", timeout=120)
    known = {"query": {"term": {"status": "Paid"}}, "size": 0}
    assert difference(response(chronik, known), response(opensearch, known)), "a documented difference goes unnoticed"
    differences, selective, refused = wrong_counts(opensearch), 0, 0
    for _ in range(options.requests):
        body = generator.body()
        ours, theirs = response(chronik, body), response(opensearch, body)
        selective += 0 < (theirs.get("total") or {"value": 0})["value"] < RECORDS
        refused += "status" in theirs
        if found := difference(ours, theirs):
            differences.append(f"{json.dumps(body, ensure_ascii=False)}\n    {found}")
    print(*sorted(differences, key=len)[: options.show], sep="\n")
    print(f"OpenSearch {opensearch.info()['version']['number']}, {RECORDS} records, seed {options.seed}:", end=" ")
    print(f"{len(differences)} of {options.requests} responses differ; {selective} requests found some records but not all, and {refused} were refused")
    return not differences and selective > 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--requests", type=int, default=2000)
    parser.add_argument("--show", type=int, default=20, help="the number of differences to print, shortest first")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as ours, tempfile.TemporaryDirectory() as theirs:
        cx = Context("chronik", ours, {})
        try:
            return 0 if compare(cx, cx.own(OpenSearchServer(Path(theirs))), options) else 1
        finally:
            cx.close()


if __name__ == "__main__":
    sys.exit(main())
