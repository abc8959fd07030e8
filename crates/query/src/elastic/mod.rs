//! The subset of Elasticsearch's API, as a translation: a path to an [`Endpoint`], a body to a [`Search`], and an
//! answer to the JSON of the response (`docs/operate/search-elasticsearch.md`).
//!
//! A topic is an index, a partition a shard, and a record a document. A key that would change the hits is either
//! translated or refused by name, never ignored.

mod aggregations;
mod buckets;
mod catalogue;
mod dates;
mod document;
mod error;
mod names;
mod node;
mod parameters;
mod queries;
mod request;
mod response;
mod route;

pub use self::catalogue::{IndexSummary, IndexTable, cluster_health, field_caps, info, mapping, wanted_fields};
pub use self::error::Error;
pub use self::request::{Search, Subsearch};
pub use self::response::multi_response;
pub use self::route::Endpoint;
