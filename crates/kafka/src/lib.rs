//! Accepts client connections and answers Kafka requests.
//!
//! A request passes through `net` (the socket), `dispatch` (which handler, on which node) and `api` (one file per Kafka API).
//! `dispatch` and the modules before it need no socket to serve a request.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `audit`, `context`, `errors`, `fetch_sessions`, `log_limiter`, `reply`, `sockets`
//! - `authorizer`, `listeners`, `protections`
//! - `authentication`, `quota`
//! - `request`
//! - `api`
//! - `dispatch`
//! - `net`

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
#[cfg(test)]
mod testing;
