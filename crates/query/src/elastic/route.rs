//! The paths of the subset.

use super::error::Error;

/// The operation of a method and a path. Each list has the names for [`select_topics`](crate::select_topics).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Endpoint {
    /// `/`: see [`info`](super::info).
    Info,
    /// `_search`: see [`Search::parse`](super::Search::parse).
    Search(Vec<String>),
    /// `_msearch`: see [`Search::parse_many`](super::Search::parse_many).
    MultiSearch(Vec<String>),
    /// `_count`: see [`Search::count`](super::Search::count).
    Count(Vec<String>),
    /// `HEAD` of an index: whether it exists.
    Exists(Vec<String>),
    /// `_mapping`: see [`mapping`](super::mapping).
    Mapping(Vec<String>),
    /// `_field_caps`: see [`field_caps`](super::field_caps).
    FieldCaps(Vec<String>),
    /// `_cat/indices`: see [`IndexTable`](super::IndexTable).
    CatIndices(Vec<String>),
    /// `_cluster/health`: see [`cluster_health`](super::cluster_health).
    ClusterHealth,
    /// `_doc/{id}`: see [`Search::document`](super::Search::document).
    Document {
        /// The topic.
        index: String,
        /// `partition-offset`.
        id: String,
    },
}

impl Endpoint {
    /// Resolves a decoded path without its prefix. Apart from [`Endpoint::Exists`], `HEAD` counts as `GET`.
    ///
    /// # Errors
    ///
    /// The request writes, or the path is not in the subset.
    pub fn of(method: &str, path: &str) -> Result<Self, Error> {
        let segments: Vec<&str> = path.split('/').filter(|segment| !segment.is_empty()).collect();
        let (is_get, is_post) = (matches!(method, "GET" | "HEAD"), method == "POST");
        let (names, rest) = match segments.as_slice() {
            [.., "_search", "scroll"] | ["_search", "scroll", _] | [.., "_pit"] => {
                return Err(Error::illegal("[scroll] and [_pit] are not supported: page with [search_after]"));
            }
            ["_cluster", "health", ..] if is_get => return Ok(Self::ClusterHealth),
            ["_cat", "indices", names @ ..] if is_get => return Ok(Self::CatIndices(index_names(&names.join(",")))),
            [index, "_doc", id] if is_get => {
                return Ok(Self::Document { index: (*index).to_owned(), id: (*id).to_owned() });
            }
            [names] if method == "HEAD" && !names.starts_with('_') => return Ok(Self::Exists(index_names(names))),
            [names, last] => (index_names(names), *last),
            [last] => (Vec::new(), *last),
            [] if is_get => return Ok(Self::Info),
            _ => (Vec::new(), ""),
        };
        let writes = ["_doc", "_create", "_update", "_bulk", "_delete_by_query", "_update_by_query", "_reindex"];
        match rest {
            "_search" if is_get || is_post => Ok(Self::Search(names)),
            "_msearch" if is_get || is_post => Ok(Self::MultiSearch(names)),
            "_count" if is_get || is_post => Ok(Self::Count(names)),
            "_field_caps" if is_get || is_post => Ok(Self::FieldCaps(names)),
            "_mapping" if is_get => Ok(Self::Mapping(names)),
            _ if !is_get && (!is_post || segments.iter().any(|segment| writes.contains(segment))) => {
                let reason =
                    format!("[{method} {path}] writes, and this API only reads: use a Kafka producer or admin client");
                Err(Error { status: 405, ..Error::illegal(reason) })
            }
            _ => Err(Error::illegal(format!(
                "[{method} {path}] is not supported; the paths are: _search, _msearch, _count, _mapping, _field_caps, \
                 _doc/{{id}}, _cat/indices, _cluster/health"
            ))),
        }
    }
}

pub(super) fn index_names(list: &str) -> Vec<String> {
    list.split(',')
        .filter(|name| !name.is_empty())
        .map(|name| if name == "_all" { "*" } else { name }.to_owned())
        .collect()
}
