//! The socket: who listens, which thread owns a connection, and how bytes come in and go out.

pub(crate) mod advertised_check;
pub(crate) mod buffer;
pub(crate) mod examiner;
pub(crate) mod connection;
pub(crate) mod listener;
mod login;
pub(crate) mod memory;
pub(crate) mod output;
pub(crate) mod reactor;
mod spare;
pub(crate) mod tls;
