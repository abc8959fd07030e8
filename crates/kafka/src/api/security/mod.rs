//! The APIs for SASL, SCRAM credentials, ACLs and delegation tokens.

pub(crate) mod acls;
pub(crate) mod alter_user_scram_credentials;
pub(crate) mod delegation_tokens;
pub(crate) mod describe_user_scram_credentials;
pub(crate) mod sasl;
mod stored_users;

use std::sync::Arc;

use chronik_controller::metadata::Metadata;
use chronik_runtime::config::Config;

use crate::authentication::Authenticator;
use crate::authorizer::Authorizer;
use crate::listeners::ClientListeners;
use crate::log_limiter::LogLimiter;

/// The parts that the handlers of the security APIs use.
pub struct SecurityApis {
    /// The configuration at the start.
    pub config: Arc<Config>,
    /// The metadata of the cluster.
    pub metadata: Arc<Metadata>,
    /// The advertised addresses and SASL mechanisms.
    pub listeners: Arc<ClientListeners>,
    /// Runs the SASL exchanges.
    pub authenticator: Arc<Authenticator>,
    /// Checks the ACLs.
    pub authorizer: Arc<Authorizer>,
    /// Limits the warnings about misconfigured clients.
    pub log_limiter: Arc<LogLimiter>,
}
