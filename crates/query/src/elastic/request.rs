//! Translates the requests of `_search`, `_count`, `_msearch` and `_doc`.

use serde_json::{Map, Value};

use super::aggregations::{self, Shape};
use super::document::{self, Layout};
use super::error::Error;
use super::names;
use super::node::Node;
use super::parameters::{self, Flags};
use super::queries::Translator;
use super::route;
use crate::hit::{HitKey, Order, PartitionId};
use crate::limits::HITS_MAX;
use crate::query::{Coordinate, Expr, Query};
use crate::request::Request;
use crate::time;

/// The searches of one `_msearch`.
const SUBSEARCHES_MAX: usize = 64;
/// Elasticsearch counts this many hits unless the request says otherwise.
const TOTAL_DEFAULT: u64 = 10_000;

/// A request for the engine, with what its response needs.
#[derive(Debug, Clone)]
pub struct Search {
    /// The request for [`search`](crate::search).
    pub request: Request,
    /// The time that the client allows, if it names one.
    pub timeout_ms: Option<i64>,
    pub(super) kind: Kind,
    pub(super) flags: Flags,
    /// The first hits of the answer that the response leaves out.
    pub(super) from: usize,
    /// The highest total that the response states; `None` for no total.
    pub(super) total_max: Option<u64>,
    pub(super) layout: Layout,
    pub(super) shapes: Vec<Shape>,
}

#[derive(Debug, Clone)]
pub(super) enum Kind {
    Search,
    Count,
    Document { index: String, id: String },
}

/// One search of an `_msearch`.
#[derive(Debug, Clone)]
pub struct Subsearch {
    /// The names for [`select_topics`](crate::select_topics).
    pub indices: Vec<String>,
    /// A search that is refused does not affect the others.
    pub search: Result<Search, Error>,
}

impl Search {
    /// Translates a request to `_search`. `parameters` are those of the URL, decoded.
    ///
    /// # Errors
    ///
    /// The request is malformed, is not in the subset, or exceeds a limit. The same holds for the functions below.
    pub fn parse(body: &[u8], parameters: &[(&str, &str)], now_ms: i64) -> Result<Self, Error> {
        let (body, flags) = parameters::merge(parameters::parse_object(body)?, parameters)?;
        Self::translate(&Node::root(&body), flags, now_ms)
    }

    /// Translates a request to `_count`.
    pub fn count(body: &[u8], parameters: &[(&str, &str)], now_ms: i64) -> Result<Self, Error> {
        let (body, flags) = parameters::merge(parameters::parse_object(body)?, parameters)?;
        Node::root(&body).check_keys("query", "timeout")?;
        let search = Self::translate(&Node::root(&body), flags, now_ms)?;
        Ok(Self { kind: Kind::Count, request: Request { limit: 0, count_up_to: u64::MAX, ..search.request }, ..search })
    }

    /// Translates a request for the document `partition-offset`.
    pub fn document(index: &str, id: &str, parameters: &[(&str, &str)]) -> Result<Self, Error> {
        let (body, flags) = parameters::merge(Map::new(), parameters)?;
        Node::root(&body).check_keys("_source", "")?;
        let search = Self::translate(&Node::root(&body), flags, 0)?;
        let at = |coordinate, text: &str| {
            text.parse().map_or(Expr::NOTHING, |value| Expr::Position(coordinate, value..=value))
        };
        let (partition, offset) = id.split_once('-').unwrap_or_default();
        let root = Expr::all(vec![at(Coordinate::Partition, partition), at(Coordinate::Offset, offset)]);
        let request = Request { limit: 1, ..Request::new(Query { root, warnings: Vec::new() }) };
        Ok(Self { kind: Kind::Document { index: index.to_owned(), id: id.to_owned() }, request, ..search })
    }

    /// Translates the lines of an `_msearch`. `indices` are those of the path.
    pub fn parse_many(
        body: &[u8],
        indices: &[String],
        parameters: &[(&str, &str)],
        now_ms: i64,
    ) -> Result<Vec<Subsearch>, Error> {
        let lines: Vec<&[u8]> =
            body.trim_ascii_end().split(|&byte| byte == b'\n').take(2 * SUBSEARCHES_MAX + 2).collect();
        let (pairs, []) = lines.as_chunks::<2>() else {
            return Err(Error::illegal(
                "each search of [_msearch] needs a line with its header and a line with its body",
            ));
        };
        if pairs.len() > SUBSEARCHES_MAX {
            return Err(Error::illegal(format!("[_msearch] has more than {SUBSEARCHES_MAX} searches: split it")));
        }
        let subsearch = |[header, body]: &[&[u8]; 2]| {
            let header = parameters::parse_object(header)?.into();
            let (mut indices, mut texts) = (indices.to_vec(), Vec::new());
            for (key, node) in Node::root(&header).members()? {
                match key {
                    "index" => indices = route::index_names(&node.texts()?.join(",")),
                    _ => texts.push((key, node.texts()?.join(","))),
                }
            }
            let own = texts.iter().map(|(key, text)| (*key, text.as_str()));
            let search = Self::parse(body, &parameters.iter().copied().chain(own).collect::<Vec<_>>(), now_ms);
            Ok(Subsearch { indices, search })
        };
        pairs.iter().map(subsearch).collect()
    }

    /// Whether an index that does not exist is left out instead of refused.
    pub fn ignores_unavailable(&self) -> bool {
        self.flags.ignores_unavailable
    }

    fn translate(body: &Node<'_>, flags: Flags, now_ms: i64) -> Result<Self, Error> {
        let supported = "query size from sort search_after aggs aggregations track_total_hits timeout _source fields docvalue_fields highlight";
        body.check_keys(
            supported,
            "script_fields runtime_mappings stored_fields version explain track_scores seq_no_primary_term",
        )?;
        for (key, neutral) in
            [("script_fields", "{}"), ("runtime_mappings", "{}"), ("explain", "false"), ("stored_fields", r#"["*"]"#)]
        {
            body.check_neutral(key, &[neutral])?;
        }
        let root = body.read("query", |query| Translator::translate(query, now_ms))?.unwrap_or(Expr::EVERYTHING);
        let from = body.read("from", Node::count)?.unwrap_or(0);
        let limit = from.saturating_add(body.read("size", Node::count)?.unwrap_or(10));
        if limit > HITS_MAX {
            return Err(Error::illegal(format!("[from] + [size] is more than {HITS_MAX}: page with [search_after]")));
        }
        let (order, sort_keys) = body.read("sort", sort)?.unwrap_or_default();
        let total_default = if flags.has_plain_total { u64::MAX } else { TOTAL_DEFAULT };
        let total_max = body.read("track_total_hits", total_max)?.unwrap_or(Some(total_default));
        let (aggregations, shapes) = aggregations::translate(body, 0, now_ms)?;
        let request = Request {
            order,
            limit,
            // One more shows whether the total is exact.
            count_up_to: total_max.map_or(0, |total| total.saturating_add(1)),
            aggregations,
            after: body.read("search_after", |node| search_after(node, order, sort_keys))?,
            ..Request::new(Query { root, warnings: Vec::new() })
        };
        request.check().map_err(|error| Error::illegal(error.to_string()))?;
        let timeout = |node: &Node<'_>| {
            time::duration_ms(&node.text()?).ok_or_else(|| node.error("must be a duration such as 2s"))
        };
        let (timeout_ms, layout) = (body.read("timeout", timeout)?, Layout::of(body, sort_keys)?);
        Ok(Self { request, timeout_ms, kind: Kind::Search, flags, from, total_max, layout, shapes })
    }
}

fn total_max(node: &Node<'_>) -> Result<Option<u64>, Error> {
    match node.boolean() {
        Ok(tracks) => Ok(tracks.then_some(u64::MAX)),
        Err(_) if node.text()? == "-1" => Ok(None),
        Err(_) => Ok(Some(node.count()? as u64)),
    }
}

/// Returns the order, and the number of values in the `sort` of a hit: its time, and its place as a tiebreaker.
fn sort(node: &Node<'_>) -> Result<(Order, usize), Error> {
    let (mut order, mut keys) = (Order::Newest, 0);
    let mut fields = Vec::new();
    for element in node.elements() {
        match element.value {
            Value::String(field) => fields.push((field.as_str(), None, element)),
            // The members come in the order of their names, which puts the time before its tiebreakers.
            _ => fields
                .extend(element.members()?.into_iter().map(|(field, options)| (field, Some(options), element.clone()))),
        }
    }
    for (field, options, element) in fields {
        let direction = match options {
            Some(options) if options.value.is_object() => {
                options.check_keys("order", "unmapped_type missing mode numeric_type format")?;
                options.get("order")
            }
            plain => plain,
        };
        let ascends = direction.map_or(Ok(field != "_score"), |direction| direction.choice("asc", "desc"))?;
        match (keys, field) {
            // All scores are equal.
            (_, "_score") => continue,
            (0, names::TIMESTAMP | "_doc") => order = if ascends { Order::Oldest } else { Order::Newest },
            (1, "_doc" | "_shard_doc" | "_id") => {}
            _ => {
                return Err(element.error(format!(
                    "is not supported: hits are sorted by [{}], and then by [_doc]",
                    names::TIMESTAMP
                )));
            }
        }
        keys += 1;
    }
    Ok((order, keys))
}

fn search_after(node: &Node<'_>, order: Order, sort_keys: usize) -> Result<HitKey, Error> {
    let key = || {
        let values = node.texts().ok().filter(|values| values.len() == sort_keys.max(1))?;
        let timestamp = values[0].parse().ok().or_else(|| time::absolute(&values[0]))?;
        // Without a tiebreaker, all hits of that millisecond are behind. `~` sorts after every topic.
        let beyond = || PartitionId { topic: if order == Order::Newest { "" } else { "~" }.into(), partition: 0 };
        let (partition, offset) =
            values.get(1).map_or_else(|| Some((beyond(), 0)), |text| document::parse_tiebreaker(text))?;
        Some(HitKey { timestamp, partition, offset })
    };
    key().ok_or_else(|| node.error("must be the [sort] of a hit of the same search"))
}
