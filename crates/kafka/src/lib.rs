//! Accepts client connections and answers Kafka requests.

pub(crate) mod api;
pub(crate) mod audit;
pub(crate) mod authentication;
pub(crate) mod authorizer;
pub(crate) mod context;
pub(crate) mod dispatch;
pub(crate) mod errors;
pub(crate) mod fetch_sessions;
pub(crate) mod listeners;
pub(crate) mod log_limiter;
pub(crate) mod net;
pub(crate) mod protections;
pub(crate) mod quota;
pub(crate) mod reply;
pub(crate) mod request;
pub(crate) mod sockets;
