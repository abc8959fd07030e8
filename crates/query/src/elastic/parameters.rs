//! Reads the body of a request, and adds the parameters of its URL as the keys that mean the same.

use serde_json::{Map, Value, json};

use super::error::Error;

/// The size of the body of one search.
const BODY_BYTES_MAX: usize = 256 << 10;

/// Parameters that choose replicas, caches or the layout of the JSON.
const IGNORED: &str = "pretty human error_trace preference request_cache search_type allow_no_indices expand_wildcards \
                       ignore_throttled max_concurrent_shard_requests max_concurrent_searches batched_reduce_size \
                       pre_filter_shard_size ccs_minimize_roundtrips analyze_wildcard lenient realtime refresh";

/// The parameters that have no key in the body.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Flags {
    pub(super) ignores_unavailable: bool,
    pub(super) has_typed_keys: bool,
    pub(super) has_plain_total: bool,
    pub(super) refuses_partial: bool,
}

pub(super) fn parse_object(body: &[u8]) -> Result<Map<String, Value>, Error> {
    if body.len() > BODY_BYTES_MAX {
        return Err(Error::illegal(format!("the search is longer than {BODY_BYTES_MAX} bytes: split it into several")));
    }
    if body.trim_ascii().is_empty() {
        return Ok(Map::new());
    }
    serde_json::from_slice(body).map_err(|error| Error::parsing(format!("the body is not a JSON object: {error}")))
}

/// `parameters` are decoded. As in Elasticsearch, they take precedence over the body.
pub(super) fn merge(mut body: Map<String, Value>, parameters: &[(&str, &str)]) -> Result<(Value, Flags), Error> {
    let (mut flags, mut query, mut source) = (Flags::default(), Map::new(), Map::new());
    for &(name, text) in parameters {
        let is_on = || match text {
            "" | "true" | "false" => Ok(text != "false"),
            _ => Err(Error::illegal(format!("the parameter [{name}] must be true or false"))),
        };
        let list = || text.split(',').collect::<Value>();
        let sort_key =
            |key: &str| key.rsplit_once(':').map_or_else(|| key.into(), |(field, order)| json!({field: order}));
        let (object, key, value) = match name {
            "q" => (&mut query, "query", text.into()),
            "df" => (&mut query, "default_field", text.into()),
            "default_operator" => (&mut query, name, text.into()),
            "size" | "from" | "track_total_hits" | "timeout" => (&mut body, name, text.into()),
            "sort" => (&mut body, name, text.split(',').map(sort_key).collect()),
            "_source" => (&mut body, name, is_on().map_or_else(|_| list(), Value::Bool)),
            "_source_includes" | "_source_excludes" => (&mut source, &name["_source_".len()..], list()),
            _ => {
                match name {
                    "ignore_unavailable" => flags.ignores_unavailable = is_on()?,
                    "typed_keys" => flags.has_typed_keys = is_on()?,
                    "rest_total_hits_as_int" => flags.has_plain_total = is_on()?,
                    "allow_partial_search_results" => flags.refuses_partial = !is_on()?,
                    "scroll" => return Err(Error::illegal("[scroll] is not supported: page with [search_after]")),
                    _ if IGNORED.split(' ').any(|ignored| ignored == name) => {}
                    _ => return Err(Error::illegal(format!("the parameter [{name}] is not supported"))),
                }
                continue;
            }
        };
        object.insert(key.to_owned(), value);
    }
    if query.contains_key("query") {
        body.insert("query".to_owned(), json!({"query_string": query}));
    }
    if !source.is_empty() {
        body.insert("_source".to_owned(), source.into());
    }
    Ok((body.into(), flags))
}
