//! Proves identities: TLS, certificates, SASL mechanisms and tokens.
//!
//! The server and the client share this crate. All cryptography is that of rustls and aws-lc. The rights of an
//! identity are decided elsewhere, in `chronik_state::access`.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `clock`, `principal_rules`, `protocol`
//! - `file`
//! - `secret`
//! - `authority`, `password_file`, `scram_hash`, `seal`
//! - `sasl`, `tls`
//! - `nodes`, `oauth`, `scram`

pub mod authority;
mod clock;
mod file;
pub mod nodes;
pub mod oauth;
mod password_file;
pub mod principal_rules;
mod protocol;
pub mod sasl;
pub mod scram;
mod scram_hash;
pub mod seal;
mod secret;
pub mod tls;

pub use file::{FileError, is_readable_by_others};
pub use password_file::PasswordFile;
pub use protocol::Protocol;
pub use secret::{Secret, is_equal_in_constant_time, random_bytes};
pub use {rustls, tokio_rustls};
