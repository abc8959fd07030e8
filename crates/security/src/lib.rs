//! Proves identities: TLS, certificates, SASL mechanisms and tokens.

pub mod authority;
