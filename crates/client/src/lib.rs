//! A Kafka client, for commands, the HTTP API, links, backups and tests.
//!
//! ```no_run
//! # use chronik_client::{Cluster, Settings, To, Versions, message, messages::ListGroupsRequest};
//! # async fn example() -> Result<(), chronik_client::ClusterError> {
//! let cluster = Cluster::connect(Settings::new(["localhost:9092"])).await?;
//! let orders = cluster.topic("orders").await?;
//! let request = message!(ListGroupsRequest {});
//! let groups = cluster.ask(To::Any, &request, Versions::new(0, 5), |response| response.error_code).await?;
//! # Ok(()) }
//! ```
//!
//! - [`Cluster`] asks the broker in charge and retries: what an operator's command needs.
//! - [`NodeClient`] is a connection to one broker, with several requests in flight where throughput counts;
//!   [`Cluster::open`] opens one.
//! - [`producer`], [`consumer`] and [`group`] write and read records, with retries, and [`records`] holds the batches.
//! - [`Connection`] sends exactly the bytes that a test means.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `local`, `records`, `retry`
//! - `backoff`, `error`
//! - `response`, `stream`
//! - `login`
//! - `security`
//! - `connection`, `settings`
//! - `node`
//! - `cluster`
//! - `group`, `leaders`
//! - `consumer`, `producer`

mod backoff;
mod cluster;
mod connection;
pub mod consumer;
mod error;
pub mod group;
mod leaders;
pub mod local;
mod login;
mod node;
pub mod producer;
pub mod records;
mod response;
mod retry;
mod security;
mod settings;
mod stream;

pub use chronik_wire::{
    Activity, ActivityQuery, ApiKey, ErrorCode, LossAcceptance, QueueFigures, Uuid, Versions, backup, catch_up_space,
    clients, consumer_assignment, decode_response, disk_silence, has_offline_coordinators, leader_silence, links,
    lost_records, members, message, messages, no_space, offline_reason, old_copies, repeated_space, stored_users,
    thread_silence, tier_status, transaction_age,
};
pub use cluster::{Broker, Cluster, ListedOffset, Metadata, OffsetQuery, Partition, To, Topic, Topics};
pub use connection::Connection;
pub use error::{AccessError, ClientError, ClusterError, code_text};
pub use login::{Login, SaltedPassword, Sasl};
pub use node::{InFlight, NodeClient};
pub use retry::Retry;
pub use security::{Security, server_name};
pub use settings::Settings;
