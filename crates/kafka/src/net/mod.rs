//! The socket: who listens, which thread owns a connection, and how bytes come in and go out.

mod advertised_check;
pub(crate) mod buffer;
pub(crate) mod examiner;
mod connection;
mod listener;
mod login;
mod memory;
pub(crate) mod output;
pub(crate) mod processor;
pub(crate) mod reactor;
pub(crate) mod server;
mod spare;
pub(crate) mod tls;
