//! The Elasticsearch subset: requests to queries, answers to responses, and refusals.

use chronik_query::elastic::{self, Endpoint, Error, IndexSummary, Search};
use chronik_query::{Reason, Request, RunOptions};
use serde_json::{Value, json};

use crate::support::log::{Log, Produced};
use crate::support::{NOW_MS, answer, elastic_requests, request};

fn logs() -> [Log; 2] {
    let mut logs = [Log::new("logs", 0), Log::new("logs", 1)];
    let line = |seconds_ago: i64, value: Value| Produced::new(NOW_MS - 1000 * seconds_ago, value.to_string());
    logs[0].append(&[
        line(100, json!({"level": "error", "message": "Timeout after retry", "took": 30})),
        line(90, json!({"level": "info", "message": "started", "took": 1.5, "host": {"name": "a", "zone": "b"}})),
        line(10, json!({"level": "error", "message": "refused", "took": 10})),
    ]);
    let headers = vec![("trace".to_owned(), Some(b"ab".to_vec()))];
    logs[1].append(&[Produced { key: Some(b"k".to_vec()), headers, ..Produced::new(NOW_MS - 10_000, "plain text") }]);
    logs
}

fn respond(search: &Search, logs: &[Log]) -> Value {
    search.response(&answer(&search.request, logs), 5, None).unwrap().1
}

fn parse(body: &Value) -> Result<Search, Error> {
    Search::parse(body.to_string().as_bytes(), &[], NOW_MS)
}

fn ids_of(response: &Value) -> Vec<&str> {
    response["hits"]["hits"].as_array().unwrap().iter().map(|hit| hit["_id"].as_str().unwrap()).collect()
}

#[test]
fn queries_become_those_of_the_language() {
    let lucene = |text: &str| json!({"query_string": {"query": text}});
    for (query, expected) in [
        (json!({"match_all": {}}), "*"),
        (json!({"match": {"note": "Card declined"}}), r#"note:"card" OR note:"declined""#),
        (json!({"match": {"note": {"query": "a b", "operator": "AND"}}}), r#"note:"a" AND note:"b""#),
        (json!({"match": {"amount": 12.5}}), r#"amount:"12.5""#),
        (json!({"match": {"note": "->"}}), "NOT *"),
        (json!({"match": {"status.keyword": "Paid late"}}), r#"status:="Paid late""#),
        (json!({"match_phrase": {"note": "a b*"}}), r#"note:"a b*""#),
        (
            json!({"multi_match": {"query": "a b", "type": "phrase", "fields": ["x^2", "y.*"]}}),
            r#"x:"a b" OR y.*:"a b""#,
        ),
        (json!({"term": {"key": {"value": 7, "boost": 2}}}), r#"value.key:="7""#),
        (json!({"term": {"a": {"value": "Paid", "case_insensitive": true}}}), r#"a:="paid" (any case)"#),
        (json!({"terms": {"_key": ["a", true], "boost": 1}}), r#"key:="a" OR key:="true""#),
        (json!({"prefix": {"note": "decl"}}), "note:decl*"),
        (json!({"prefix": {"id": "cust-4"}}), "id:=cust-4*"),
        (json!({"wildcard": {"_headers.h": {"value": "a?\\**"}}}), r"headers.h:=a?\**"),
        (json!({"exists": {"field": "customer"}}), "customer.*:*"),
        (json!({"range": {"amount": {"gt": 1, "lte": "5"}}}), "amount:{1 TO 5]"),
        (json!({"range": {"_offset": {"from": 1, "to": null, "include_lower": false}}}), "offset:[2 TO *]"),
        (json!({"range": {"due": {"lt": 1, "format": "epoch_second"}}}), "due:[* TO 1970-01-01T00:00:01.000Z}"),
        (
            json!({"range": {"@timestamp": {"gte": "now-1d/d", "lte": "now/M"}}}),
            "timestamp:[2026-12-19T00:00:00.000Z TO 2026-12-31T23:59:59.999Z]",
        ),
        (
            json!({"range": {"@timestamp": {"gt": "2026-01-31||+1M/d", "lt": "now/w"}}}),
            "timestamp:[2026-03-01T00:00:00.000Z TO 2026-12-13T23:59:59.999Z]",
        ),
        (
            json!({"range": {"@timestamp": {"lte": "2026-12-20", "time_zone": "+02:00"}}}),
            "timestamp:[* TO 2026-12-20T21:59:59.999Z]",
        ),
        (
            json!({"bool": {"must": lucene("a"), "should": [lucene("b")], "must_not": [lucene("c")]}}),
            r#""a" AND NOT "c""#,
        ),
        (
            json!({"bool": {"filter": lucene("a"), "should": [lucene("b"), lucene("c")], "minimum_should_match": 1}}),
            r#""a" AND ("b" OR "c")"#,
        ),
        (
            json!({"bool": {"should": [lucene("b"), lucene("c")], "must_not": lucene("d")}}),
            r#"("b" OR "c") AND NOT "d""#,
        ),
        (lucene("a b -c"), r#"("a" OR "b") AND NOT "c""#),
        (lucene("+a b^2 !c"), r#""a" AND NOT "c""#),
        (lucene("a AND b OR c"), r#""a" AND "b""#),
        (lucene("(a && b) || x:(c d)"), r#"("a" AND "b") OR x:"c" OR x:"d""#),
        (
            lucene(r#"s.keyword: Paid AND n:>=5 AND _exists_:e AND m:"a b""#),
            r#"s:="Paid" AND n:[5 TO *] AND e.*:* AND m:"a b""#,
        ),
        (
            json!({"query_string": {"query": "a b-c", "default_field": "m", "default_operator": "and"}}),
            r#"m:"a" AND m:"b" AND m:"c""#,
        ),
    ] {
        assert_eq!(parse(&json!({"query": query})).unwrap().request.query.to_string(), expected, "{query}");
    }
}

/// `cargo xtask opensearch` confirms the counts of the same file.
#[test]
fn tokens_and_dates_are_counted_as_by_opensearch() {
    let cases: Value = serde_json::from_str(include_str!("elastic-counts.json")).unwrap();
    let log = Log::of_values(cases["documents"].as_array().unwrap().iter().map(Value::to_string));
    for logs in [[log.clone()], [log.indexed(RunOptions { block_bytes: 1, hash_bits: 32 })]] {
        for case in cases["counts"].as_array().unwrap() {
            let query = if case[1].is_string() { json!({"query_string": {"query": case[1]}}) } else { case[1].clone() };
            assert_eq!(
                respond(&parse(&json!({"query": query})).unwrap(), &logs)["hits"]["total"]["value"],
                case[0],
                "{query}"
            );
        }
    }
}

#[test]
fn one_object_may_hold_several_keys_of_a_sort() {
    let (time, place) = (json!({"order": "asc", "unmapped_type": "boolean"}), json!({"order": "asc"}));
    let response = |sort: Value| respond(&parse(&json!({"sort": sort})).unwrap(), &logs());
    assert_eq!(
        response(json!({"@timestamp": time, "_doc": place})),
        response(json!([{"@timestamp": time}, {"_doc": place}]))
    );
    assert!(parse(&json!({"sort": {"@timestamp": "asc", "took": "asc"}})).is_err());
}

#[test]
fn what_is_outside_the_subset_is_refused_by_name_and_position() {
    let nested = (0..33).fold(json!({"match_all": {}}), |inner, _| json!({"bool": {"must": inner}}));
    let terms = |inner: Value| json!({"t": {"terms": {"field": "a"}, "aggs": inner}});
    for (body, expected) in [
        (
            json!({"query": {"bool": {"must": [{"match_all": {}}, {"fuzzy": {"a": "b"}}]}}}),
            "[query.bool.must[1].fuzzy] is not supported; the queries are",
        ),
        (
            json!({"query": {"match": {"a": {"query": "b", "fuzziness": "AUTO"}}}}),
            "[query.match.a.fuzziness] is not supported, except as 0",
        ),
        (
            json!({"query": {"match": {"a": {"query": "b", "analyzer": "x"}}}}),
            "[query.match.a.analyzer] is not supported",
        ),
        (
            json!({"query": {"query_string": {"query": "a b~2"}}}),
            "[query.query_string.query] fuzzy and proximity queries are not supported (at character 4)",
        ),
        (json!({"query": {"term": {"a": 1, "b": 2}}}), "[query.term] must have one key, and has 2"),
        (json!({"query": {"term": {"_id": "0-1"}}}), "the field [_id] is not supported"),
        (json!({"query": {"terms": {"a": vec![1; 257]}}}), "more than 256 conditions"),
        (json!({"query": {"range": {"@timestamp": {"gte": "soon"}}}}), "[query.range.@timestamp] `soon` is not a time"),
        (json!({"query": nested}), "more than 32 levels"),
        (json!({"script_fields": {"a": {}}}), "[script_fields] is not supported"),
        (json!({"collapse": {"field": "a"}}), "[collapse] is not supported"),
        (json!({"sort": [{"amount": "desc"}]}), "[sort[0]] is not supported: hits are sorted by [@timestamp]"),
        (json!({"from": 995}), "[from] + [size] is more than 1000"),
        (json!({"search_after": [1, 2]}), "[search_after] must be the [sort] of a hit"),
        (json!({"aggs": {"c": {"cardinality": {"field": "a"}}}}), "[aggs.c.cardinality] is not supported"),
        (json!({"aggs": {"s": {"sum": {"script": "1"}}}}), "[aggs.s.sum.script] is not supported"),
        (json!({"aggs": terms(terms(terms(json!({}))))}), "[aggs.t.aggs.t.aggs.t.terms] is too deep"),
        (
            json!({"aggs": {"h": {"date_histogram": {"field": "@timestamp", "interval": "day", "time_zone": "Europe/Berlin"}}}}),
            "zones by name",
        ),
        (json!([]), "the body is not a JSON object"),
    ] {
        let error = parse(&body).unwrap_err();
        assert!(error.status == 400 && error.reason.contains(expected), "{error}");
    }
    let error = Search::parse(b"", &[("scroll", "1m")], 0).unwrap_err();
    let cause =
        json!({"type": "illegal_argument_exception", "reason": "[scroll] is not supported: page with [search_after]"});
    assert_eq!(
        error.body(),
        json!({"error": {"root_cause": [cause], "type": cause["type"], "reason": cause["reason"]}, "status": 400})
    );
}

#[test]
fn a_dashboard_gets_its_log_lines() {
    let time = "2026-12-20T10:13:20.000Z";
    let hit = json!({
        "_index": "logs", "_id": "0-0", "_score": null, "sort": [NOW_MS - 100_000, "logs/0/0"],
        "_source": {"@timestamp": time, "level": "error", "message": "Timeout after retry", "took": 30},
        "fields": {"@timestamp": [time], "level.keyword": ["error"]},
        "highlight": {"level": ["@HIGHLIGHT@error@/HIGHLIGHT@"], "message": ["@HIGHLIGHT@Timeout@/HIGHLIGHT@ after retry"]},
    });
    let expected = json!({
        "took": 5, "timed_out": false, "_shards": {"total": 2, "successful": 2, "skipped": 0, "failed": 0},
        "hits": {"total": {"value": 1, "relation": "eq"}, "max_score": null, "hits": [hit]},
    });
    assert_eq!(respond(&parse(&elastic_requests()[0]).unwrap(), &logs()), expected);
}

#[test]
fn a_dashboard_gets_its_graph_with_empty_bars() {
    let bar = |minutes_ago: i64, hits: u64, average: Value| {
        let key = NOW_MS - 60_000 * minutes_ago;
        json!({"key": key, "key_as_string": key.to_string(), "doc_count": hits, "1": {"value": average}})
    };
    let bars = [bar(2, 1, json!(30.0)), bar(1, 1, json!(10.0)), bar(0, 0, json!(null))];
    let errors = json!({"key": "error", "doc_count": 2, "1": {"value": 30.0}, "2": {"buckets": bars}});
    let expected = json!({"3": {"doc_count_error_upper_bound": 0, "sum_other_doc_count": 1, "buckets": [errors]}});
    assert_eq!(respond(&parse(&elastic_requests()[1]).unwrap(), &logs())["aggregations"], expected);
}

#[test]
fn metrics_and_calendar_bars_have_their_values_and_typed_names() {
    let aggregations = json!({
        "sum": {"sum": {"field": "took"}}, "count": {"value_count": {"field": "level"}}, "first": {"min": {"field": "@timestamp"}},
        "months": {"date_histogram": {"field": "@timestamp", "calendar_interval": "1q", "time_zone": "+02:00"}},
        "took": {"terms": {"field": "took", "size": 2, "order": {"_key": "asc"}}},
    });
    let search =
        Search::parse(json!({"aggs": aggregations}).to_string().as_bytes(), &[("typed_keys", "true")], NOW_MS).unwrap();
    let expected = json!({
        "sum#sum": {"value": 41.5}, "value_count#count": {"value": 3},
        "min#first": {"value": (NOW_MS - 100_000) as f64, "value_as_string": "2026-12-20T10:13:20.000Z"},
        "date_histogram#months": {"buckets": [{"key": 1_790_805_600_000_i64, "key_as_string": "2026-10-01T00:00:00.000+02:00", "doc_count": 4}]},
        "dterms#took": {"doc_count_error_upper_bound": 0, "sum_other_doc_count": 1, "buckets": [{"key": 1.5, "doc_count": 1}, {"key": 10, "doc_count": 1}]},
    });
    assert_eq!(respond(&search, &logs())["aggregations"], expected);
    let fine =
        parse(&json!({"aggs": {"h": {"date_histogram": {"field": "@timestamp", "fixed_interval": "1ms"}}}})).unwrap();
    assert_eq!(fine.response(&answer(&fine.request, &logs()), 0, None).unwrap_err().kind, "too_many_buckets_exception");
}

#[test]
fn search_after_pages_through_equal_timestamps_in_both_orders() {
    for (order, expected) in [("desc", ["1-0", "0-2", "0-1", "0-0"]), ("asc", ["0-0", "0-1", "0-2", "1-0"])] {
        let mut body = json!({"size": 1, "sort": [{"@timestamp": order}, "_doc"]});
        for id in expected {
            let response = respond(&parse(&body).unwrap(), &logs());
            assert_eq!(
                (ids_of(&response), &response["hits"]["total"]),
                (vec![id], &json!({"value": 4, "relation": "eq"}))
            );
            body["search_after"] = response["hits"]["hits"][0]["sort"].clone();
        }
        assert_eq!(ids_of(&respond(&parse(&body).unwrap(), &logs())), [""; 0]);
    }
    let after_time = |order| json!({"sort": {"@timestamp": order}, "search_after": [NOW_MS - 90_000]});
    assert_eq!(ids_of(&respond(&parse(&after_time("desc")).unwrap(), &logs())), ["0-0"]);
    assert_eq!(ids_of(&respond(&parse(&after_time("asc")).unwrap(), &logs())), ["0-2", "1-0"]);
}

#[test]
fn parameters_of_the_url_shape_the_response() {
    let parameters = [
        ("q", "level:*"),
        ("from", "1"),
        ("size", "1"),
        ("track_total_hits", "2"),
        ("_source_includes", "host,took"),
        ("_source_excludes", "*.zone"),
    ];
    let hits = &respond(&Search::parse(b"", &parameters, NOW_MS).unwrap(), &logs())["hits"];
    assert_eq!(hits["total"], json!({"value": 2, "relation": "gte"}));
    assert_eq!(
        hits["hits"],
        json!([{"_index": "logs", "_id": "0-1", "_score": null, "_source": {"host": {"name": "a"}, "took": 1.5}}])
    );
}

#[test]
fn an_incomplete_answer_fails_its_shard() {
    let mut logs = logs();
    logs[0].batches[0].failure = Some(Reason::Damaged);
    let response = respond(&parse(&json!({})).unwrap(), &logs);
    let reason = json!({"type": "damaged", "reason": "the offsets 0 to 2 of logs-0 were not searched: damaged"});
    let shards = json!({"total": 2, "successful": 1, "skipped": 0, "failed": 1, "failures": [{"shard": 0, "index": "logs", "reason": reason}]});
    assert_eq!(
        (&response["timed_out"], &response["_shards"], &response["hits"]["total"]["relation"]),
        (&json!(true), &shards, &json!("gte"))
    );
    for search in
        [Search::parse(b"", &[("allow_partial_search_results", "false")], 0), Search::document("logs", "0-1", &[])]
    {
        let search = search.unwrap();
        assert_eq!(search.response(&answer(&search.request, &logs), 0, None).unwrap_err().status, 503);
    }
}

#[test]
fn count_document_and_msearch_have_their_responses() {
    assert_eq!(respond(&Search::count(b"", &[("q", "error")], 0).unwrap(), &logs())["count"], 2);
    let source = json!({"@timestamp": "2026-12-20T10:14:50.000Z", "_key": "k", "_headers": {"trace": "ab"}, "_value": "plain text"});
    let found = json!({"_index": "logs", "_id": "1-0", "_version": 1, "found": true, "_source": source});
    assert_eq!(respond(&Search::document("logs", "1-0", &[]).unwrap(), &logs()), found);
    for id in ["1-1", "x"] {
        assert_eq!(
            respond(&Search::document("logs", id, &[]).unwrap(), &logs()),
            json!({"_index": "logs", "_id": id, "found": false})
        );
    }
    let body = b"{\"index\":[\"a\",\"b*\"],\"ignore_unavailable\":true,\"search_type\":\"query_then_fetch\"}\n{\"size\":0}\n\n{\"pit\":{}}\n";
    let searches = Search::parse_many(body, &["logs".to_owned()], &[], 0).unwrap();
    assert_eq!([searches[0].indices.join(","), searches[1].indices.join(",")], ["a,b*", "logs"]);
    assert!(searches[0].search.as_ref().unwrap().ignores_unavailable());
    let respond = |search: Search| search.response(&answer(&search.request, &logs()), 0, None);
    let responses = &elastic::multi_response(searches.into_iter().map(|one| one.search.and_then(respond)).collect(), 1)
        ["responses"];
    assert_eq!(
        [&responses[0]["status"], &responses[0]["hits"]["total"]["value"], &responses[1]["status"]],
        [200, 4, 400]
    );
}

#[test]
fn paths_are_resolved_and_writes_are_refused() {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    for (method, path, expected) in [
        ("HEAD", "/", Ok(Endpoint::Info)),
        ("POST", "/a,b*/_search", Ok(Endpoint::Search(names(&["a", "b*"])))),
        ("GET", "/_all/_count", Ok(Endpoint::Count(names(&["*"])))),
        ("HEAD", "/a", Ok(Endpoint::Exists(names(&["a"])))),
        ("POST", "/_msearch", Ok(Endpoint::MultiSearch(Vec::new()))),
        ("GET", "/a/_mapping", Ok(Endpoint::Mapping(names(&["a"])))),
        ("POST", "/a/_field_caps", Ok(Endpoint::FieldCaps(names(&["a"])))),
        ("GET", "/_cat/indices/a", Ok(Endpoint::CatIndices(names(&["a"])))),
        ("GET", "/_cluster/health", Ok(Endpoint::ClusterHealth)),
        ("GET", "/a/_doc/0-1", Ok(Endpoint::Document { index: "a".to_owned(), id: "0-1".to_owned() })),
        ("PUT", "/a/_doc/0-1", Err(405)),
        ("PUT", "/a/_mapping", Err(405)),
        ("POST", "/_bulk", Err(405)),
        ("DELETE", "/a", Err(405)),
        ("POST", "/_search/scroll", Err(400)),
        ("GET", "/_nodes", Err(400)),
    ] {
        assert_eq!(Endpoint::of(method, path).map_err(|error| error.status), expected, "{method} {path}");
    }
}

#[test]
fn the_catalogue_describes_topics_and_their_fields() {
    let fields = answer(&Request { lists_fields: true, ..request("") }, &logs()).fields;
    let other = answer(&Request { lists_fields: true, ..request("") }, &[Log::of_values([r#"{"took":1}"#])]).fields;
    let indices = [("logs", &fields), ("other", &other)];
    let properties = &elastic::mapping(&indices)["logs"]["mappings"]["properties"];
    assert_eq!(
        properties["host"]["properties"]["name"],
        json!({"type": "text", "fields": {"keyword": {"type": "keyword"}}})
    );
    assert_eq!([&properties["took"]["type"], &properties["@timestamp"]["type"]], ["double", "date"]);
    let capabilities = &elastic::field_caps(&indices, "lev*,took")["fields"];
    assert_eq!(capabilities.as_object().unwrap().keys().collect::<Vec<_>>(), ["level", "level.keyword", "took"]);
    assert_eq!(capabilities["took"]["long"]["indices"], json!(["other"]));
    let topics = [IndexSummary {
        name: "logs".into(),
        id: "x".into(),
        health: "yellow",
        partitions: 2,
        replicas: 3,
        records: 4,
        size_bytes: 5,
    }];
    let table = |parameters: &[(&str, &str)]| elastic::IndexTable::new(&topics, parameters);
    assert_eq!(table(&[]).unwrap().text(), "yellow open logs x 2 2 4 0 15b 5b\n");
    assert_eq!(table(&[]).unwrap().json()[0]["docs.count"], "4");
    let chosen = table(&[("h", "index,store.size"), ("bytes", "b"), ("v", "")]);
    assert_eq!(chosen.unwrap().text(), "index store.size\nlogs  15\n");
    assert_eq!(table(&[("s", "size")]).unwrap_err().status, 400);
    assert_eq!(elastic::cluster_health("c", 3, &topics)["status"], "yellow");
    assert_eq!(elastic::info("n", "c")["version"]["number"], "8.0.0");
}
