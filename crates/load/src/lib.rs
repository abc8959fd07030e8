//! Generates load for any Kafka broker and measures it, for the command bench and the benchmarks.
//!
//! ```text
//! Cluster ── create_topic ──> Target ──┬── produce ─────> Produced
//!                                      ├── consume ─────> Consumed
//!                                      └── end_to_end ──> both
//! ```
//! Batches are made before a run and sent as they are; a thread turns one loop over all of its connections. What the load
//! itself costs is mostly the kernel's part of it.
//!
//! Not here: a client for applications (no retries, no groups, no transactions), and any notion of which broker is better.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `errors`, `latency`, `pace`, `tls`, `turn`
//! - `batch`, `delivery`, `socket`, `target`
//! - `frames`, `secured`
//! - `consume`, `produce`
//! - `cluster`, `end_to_end`

mod batch;
mod cluster;
mod consume;
mod delivery;
mod end_to_end;
mod errors;
mod frames;
mod latency;
mod pace;
mod produce;
mod secured;
mod socket;
mod target;
mod tls;
mod turn;

pub use batch::BatchShape;
pub use chronik_client::records::Compression;
pub use cluster::Cluster;
pub use consume::{ConsumeLoad, Consumed, Offsets, consume};
pub use end_to_end::end_to_end;
pub use errors::LoadError;
pub use latency::Latencies;
pub use produce::{ProduceLoad, Produced, Rhythm, produce};
pub use target::{CLIENT_ID, Target, Until};
