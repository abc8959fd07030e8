//! Accepts client connections and answers Kafka requests.

pub(crate) mod api;
pub(crate) mod audit;
pub(crate) mod dispatch;
pub(crate) mod net;
pub(crate) mod quota;
pub(crate) mod security;
