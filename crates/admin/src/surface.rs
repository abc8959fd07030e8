//! The sets of routes that a port can serve.

/// The service on a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Surface {
    /// Everything.
    Whole,
    /// `/metrics`, and nothing else.
    Metrics,
    /// The paths of the schema registry, and nothing else.
    SchemaRegistry,
    /// The routes of search and the Elasticsearch subset, and nothing else.
    Search,
}
