//! Encodes and decodes the Kafka protocol, and lists the served APIs and versions.
//!
//! Only this crate knows the codec library. Ninety messages are the codec's own (`messages`); the two that carry records,
//! Produce and Fetch, are read and written here by hand (`produce`, `fetch`), because they decide what a byte costs.
//!
//! Nothing here touches a socket: a frame comes in as [`Bytes`], an answer goes out into a [`BytesMut`].
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `add_field`
//! - `activity`, `api`, `backup`, `build`, `catch_up_space`, `disk_silence`, `error_code`, `lost_records`, `members`, `no_space`, `offline_reason`, `old_copies`, `queue`, `reader`, `repeated_space`, `tier_status`, `writer`
//! - `clients`, `telemetry`, `unregister_controller`
//! - `messages`
//! - `decode`, `leader_silence`, `links`, `offline_coordinators`, `stored_users`, `transaction_age`
//! - `assignment`, `frame`
//! - `api_versions`, `consumer_protocol`, `produce`, `streams_describe`, `throttle`
//! - `fetch`

mod activity;
mod add_field;
mod api_versions;
#[macro_use]
mod build;
mod api;
mod assignment;
pub mod backup;
pub mod catch_up_space;
pub mod clients;
pub mod consumer_protocol;
mod decode;
mod disk_silence;
mod error_code;
pub mod fetch;
mod frame;
mod leader_silence;
pub mod links;
pub mod lost_records;
pub mod members;
pub mod messages;
pub mod no_space;
mod offline_coordinators;
pub mod offline_reason;
pub mod old_copies;
pub mod produce;
mod queue;
mod reader;
pub mod repeated_space;
pub mod stored_users;
pub mod streams_describe;
pub mod telemetry;
mod throttle;
mod tier_status;
mod transaction_age;
mod unregister_controller;
mod writer;

pub use activity::{Activity, ActivityQuery};
pub use api::{ApiKey, Versions};
pub use api_versions::{AdvertisedApi, advertise, api_versions_response, api_versions_unsupported};
pub use assignment::consumer_assignment;
pub use bytes::{Bytes, BytesMut};
pub use decode::{DecodeError, Limits};
pub use disk_silence::{disk_silence, of_disk_silence, of_thread_silence, thread_silence, with_disk_silence};
pub use error_code::ErrorCode;
pub use frame::{
    EncodeError, FrameError, Request, RequestHeader, ResponseHeader, decode_response, encode_request, encode_response,
};
pub use kafka_wire_core::{StrBytes, Uuid};
pub use leader_silence::{leader_silence, of_leader_silence};
pub use offline_coordinators::{has_offline_coordinators, of_offline_coordinators};
pub use queue::{LossAcceptance, QueueFigures};
pub use throttle::throttle_time_position;
pub use tier_status::{tier_status, with_tier_status};
pub use transaction_age::{of_transaction_age, transaction_age};
