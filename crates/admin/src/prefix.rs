//! The path below which a reverse proxy serves the port. The proxy may remove it from requests, or pass it on.

use hyper::Uri;

/// A path that begins with one of these may be a route of the node, so it is never taken for the prefix.
const OWN_SEGMENTS: [&str; 8] =
    ["api", "compatibility", "config", "console", "contexts", "mode", "schemas", "subjects"];

/// Splits `https://example.com/kafka` into its origin and its path, which may be empty.
pub(crate) fn split(url: &str) -> (&str, &str) {
    url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at))
}

/// Returns `uri` without `prefix`, if it has it.
pub(crate) fn removed(uri: &Uri, prefix: &str, accepts_html: bool) -> Option<Uri> {
    prefix.split('/').nth(1).filter(|first| !OWN_SEGMENTS.contains(first))?;
    // `/kafka` and `/kafka/_search` are also Elasticsearch's paths for a topic with the name of the prefix.
    match uri.path().strip_prefix(prefix)? {
        "" | "/" => accepts_html.then(|| Uri::from_static("/")),
        rest if rest.starts_with('/') && !rest.starts_with("/_") => {
            uri.path_and_query()?.as_str().strip_prefix(prefix)?.parse().ok()
        }
        _ => None,
    }
}
