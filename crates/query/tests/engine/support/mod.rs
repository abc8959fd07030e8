//! Partitions in memory, generated records and queries, and a naive reader for them.

pub(crate) mod log;
pub(crate) mod naive;
pub(crate) mod random;
pub(crate) mod realistic;
pub(crate) mod records;

use chronik_query::{Answer, Cursor, Extent, OPEN_END, Partial, Query, Request, Source, search};

use self::log::{Log, TOPIC_ID};

/// 2026-12-20T10:15:00Z.
pub(crate) const NOW_MS: i64 = 1_797_761_700_000;

/// Runs `test` for each seed, and names the seed that fails.
pub(crate) fn for_seeds(quick: u64, test: impl Fn(&mut random::Random) + std::panic::RefUnwindSafe) {
    let count = if std::env::var_os("TEST_ALL_SEEDS").is_some() { 20 * quick } else { quick };
    let seeds = std::env::var("SEARCH_SEEDS").map_or(0..count, |text| {
        let (start, end) = text.split_once("..").expect("SEARCH_SEEDS is START..END");
        start.parse().unwrap()..end.parse().unwrap()
    });
    for seed in seeds {
        let result = std::panic::catch_unwind(|| test(&mut random::Random::new(seed)));
        assert!(result.is_ok(), "repeat with SEARCH_SEEDS={seed}..{}", seed + 1);
    }
}

pub(crate) fn request(query: &str) -> Request {
    Request::new(Query::parse(query, NOW_MS).unwrap_or_else(|error| panic!("{query}: {error}")))
}

pub(crate) fn extent_of(log: &Log) -> Extent {
    Extent { partition: log.id.clone(), topic_id: TOPIC_ID, offsets: 0..OPEN_END, at_least: 0 }
}

pub(crate) fn first_cursor(request: &Request, logs: &[Log]) -> Cursor {
    Cursor::start(request, NOW_MS, logs.iter().map(extent_of))
}

/// The budget is spent when it is asked for the `checks`th time after the first.
pub(crate) fn partial(request: &Request, cursor: &Cursor, logs: &[Log], mut checks: u64) -> Partial {
    let mut is_spent = |_: &_| {
        let is_spent = checks == 0;
        checks = checks.saturating_sub(1);
        is_spent
    };
    let mut open = |id: &_, _| Ok(Box::new(logs.iter().find(|log| log.id == *id).unwrap()) as Box<dyn Source>);
    search(request, cursor, &mut open, &mut is_spent)
}

pub(crate) fn page(request: &Request, cursor: &Cursor, logs: &[Log]) -> Answer {
    partial(request, cursor, logs, u64::MAX).finish(request, cursor)
}

pub(crate) fn answer(request: &Request, logs: &[Log]) -> Answer {
    page(request, &first_cursor(request, logs), logs)
}

pub(crate) fn offsets_of(answer: &Answer) -> Vec<i64> {
    answer.hits.iter().map(|hit| hit.place.offset).collect()
}

/// Requests in the forms that a dashboard sends for log lines and for a graph, and one with the other queries.
pub(crate) fn elastic_requests() -> [serde_json::Value; 3] {
    let (from, to) = (NOW_MS - 120_000, NOW_MS);
    let filter = |query: &str| {
        let times = serde_json::json!({"range": {"@timestamp": {"gte": from, "lte": to, "format": "epoch_millis"}}});
        serde_json::json!({"bool": {"filter": [times, {"query_string": {"analyze_wildcard": true, "query": query}}]}})
    };
    [
        serde_json::json!({
            "size": 2, "query": filter("level:error AND time*"), "script_fields": {},
            "sort": [{"@timestamp": {"order": "desc", "unmapped_type": "boolean"}}, {"_doc": {"order": "desc"}}],
            "fields": [{"field": "@timestamp", "format": "strict_date_optional_time_nanos"}], "docvalue_fields": ["level.keyword"],
            "highlight": {"fields": {"*": {}}, "pre_tags": ["@HIGHLIGHT@"], "post_tags": ["@/HIGHLIGHT@"], "fragment_size": 2147483647},
        }),
        serde_json::json!({
            "size": 0, "query": filter("*"),
            "aggs": {"3": {"terms": {"field": "level.keyword", "size": 1, "order": {"1": "desc"}, "min_doc_count": 1}, "aggs": {
                "1": {"max": {"field": "took"}},
                "2": {
                    "date_histogram": {
                        "field": "@timestamp", "fixed_interval": "1m", "min_doc_count": 0, "format": "epoch_millis",
                        "extended_bounds": {"min": from, "max": to},
                    },
                    "aggs": {"1": {"avg": {"field": "took"}}},
                },
            }}},
        }),
        serde_json::json!({
            "from": 0, "sort": "@timestamp", "search_after": [0], "_source": {"includes": ["l*"], "excludes": "x"}, "timeout": "1s",
            "query": {"bool": {"minimum_should_match": 1, "must_not": {"terms": {"a": ["card", 42]}}, "should": [
                {"match": {"message": {"query": "timeout again", "operator": "and"}}}, {"wildcard": {"a": "d?cl*"}},
                {"multi_match": {"query": "card", "fields": ["a^2", "b.*"]}}, {"exists": {"field": "took"}},
                {"range": {"@timestamp": {"gt": "2026-12-20||-1M/w", "time_zone": "+02:00"}}},
            ]}},
            "aggs": {"m": {"date_histogram": {"field": "@timestamp", "calendar_interval": "month", "offset": "+6h", "time_zone": "-05:00"}}},
        }),
    ]
}
