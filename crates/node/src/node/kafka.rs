//! Creates the parts of `chronik-kafka`.

use std::sync::Arc;

use chronik_kafka::audit::Audit;
use chronik_kafka::authentication::{Authenticator, CredentialFiles};
use chronik_kafka::authorizer::Authorizer;
use chronik_kafka::fetch_sessions::FetchSessions;
use chronik_kafka::listeners::ClientListeners;
use chronik_kafka::log_limiter::LogLimiter;
use chronik_kafka::net::server::{SocketServer, SocketServerHandles};
use chronik_kafka::protections::ProtectionMonitor;
use chronik_kafka::quota::QuotaManager;
use chronik_kafka::sockets::OpenSockets;

use super::controller::ControllerLayer;
use super::runtime::RuntimeLayer;

/// The client connections, and their identities, rights and quotas.
pub(crate) struct KafkaLayer {
    pub(crate) listeners: Arc<ClientListeners>,
    pub(crate) audit: Arc<Audit>,
    pub(crate) log_limiter: Arc<LogLimiter>,
    pub(crate) sockets: Arc<OpenSockets>,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) protections: Arc<ProtectionMonitor>,
    pub(crate) quotas: Arc<QuotaManager>,
    pub(crate) fetch_sessions: Arc<FetchSessions>,
    pub(crate) socket_server: Arc<SocketServer>,
}

impl KafkaLayer {
    pub(super) fn new(
        runtime: &RuntimeLayer,
        controller: &ControllerLayer,
        listeners: Arc<ClientListeners>,
        credentials: CredentialFiles,
    ) -> Self {
        let (audit, log_limiter, sockets) = (Arc::default(), Arc::default(), Arc::default());
        let authenticator = Arc::new(Authenticator::new(
            &runtime.config,
            credentials,
            controller.directory_id,
            &controller.metadata,
            &listeners,
            &audit,
            &log_limiter,
        ));
        let authorizer = Arc::new(Authorizer::new(&runtime.config, &runtime.live, &controller.metadata, &audit));
        let protections = Arc::new(ProtectionMonitor::new(
            &runtime.config,
            &runtime.live,
            &runtime.storage,
            &controller.metadata,
            &audit,
        ));
        let quotas = Arc::new(QuotaManager::new(&runtime.config, &runtime.live, &runtime.dynamic, &log_limiter));
        let socket_server = Arc::new(SocketServer::new(&SocketServerHandles {
            config: &runtime.config,
            live: &runtime.live,
            dynamic: &runtime.dynamic,
            settings: &runtime.settings,
            shutdown: &runtime.shutdown,
            commit: &runtime.commit,
            metadata: &controller.metadata,
            disk: &controller.disk,
            authenticator: &authenticator,
            quotas: &quotas,
            log_limiter: &log_limiter,
            sockets: &sockets,
            cluster: controller.cluster.as_ref(),
            listeners: &listeners,
        }));
        let fetch_sessions = Arc::new(FetchSessions::new(runtime.settings.fetch_session_slots));
        KafkaLayer {
            listeners,
            audit,
            log_limiter,
            sockets,
            authenticator,
            authorizer,
            protections,
            quotas,
            fetch_sessions,
            socket_server,
        }
    }
}
