//! The text of `/metrics`: the counters of `chronik-runtime`, and values that are read from the parts of the node at each [`scrape`].

mod acls;
mod catalogue;
mod compaction;
mod exporters;
mod lags;
mod members;
mod nodes;
mod process;
pub(crate) mod quotas;
mod scrape;
mod security;
mod shares;
mod store;
mod text;
mod tier;
pub(crate) mod transactions;

pub use catalogue::{Detail, Kind, METRICS, Metric, Stability};
pub use process::ProcessUsage;
pub(crate) use scrape::scrape;
