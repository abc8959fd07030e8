//! The APIs for SASL, SCRAM credentials and ACLs.

pub(crate) mod acls;
pub(crate) mod alter_user_scram_credentials;
pub(crate) mod describe_user_scram_credentials;
pub(crate) mod sasl;
mod stored_users;
