//! Builds the handlers of a single node on the layers below, without sockets.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use chronik_coordinator::testing::CoordinatorFixture;
use chronik_coordinator::thread::ThreadContext;
use chronik_replica::partition::appender::Appender;
use chronik_runtime::task::spawn_local;
use chronik_state::ids::TopicId;

use crate::authentication::{Authenticator, CredentialFiles};
use crate::authorizer::Authorizer;
use crate::context::ConnectionContext;
use crate::fetch_sessions::FetchSessions;
use crate::listeners::ClientListeners;
use crate::protections::ProtectionMonitor;
use crate::quota::QuotaManager;
use crate::request::apis::KafkaApis;

/// Opens and starts a single node on `data_dir`, and runs `test` on its first reactor, beside the task of the coordinators.
/// Changes of the metadata reach the replicas and the coordinators, but not the quotas or the dynamic configs.
pub(crate) fn on_apis(data_dir: &tempfile::TempDir, test: impl AsyncFnOnce(&Rc<KafkaApis>)) {
    let fixture = CoordinatorFixture::open(data_dir.path());
    fixture.start();
    fixture.run(async |appender| {
        let apis = apis(&fixture, Rc::clone(appender));
        spawn_local(Arc::clone(&fixture.coordinators).run(apis.thread.clone()));
        test(&apis).await;
    });
}

/// Returns the context of an anonymous client on this machine.
pub(crate) fn connection() -> ConnectionContext {
    let address = ([127, 0, 0, 1], 9092).into();
    ConnectionContext::new(address, address)
}

pub(crate) async fn create_topic(apis: &KafkaApis, name: &str, partitions: i32) -> TopicId {
    chronik_controller::testing::create_topic(&apis.metadata, &apis.thread, name, partitions).await
}

fn apis(base: &CoordinatorFixture, appender: Rc<Appender>) -> Rc<KafkaApis> {
    let (config, live, metadata) = (&base.config, &base.live, &base.metadata);
    let (audit, log_limiter) = (Arc::default(), Arc::default());
    let (listeners, files) = (Arc::new(ClientListeners::new(config).unwrap()), CredentialFiles::open(config).unwrap());
    let authenticator =
        Authenticator::new(config, files, base.directory_id, metadata, &listeners, &audit, &log_limiter);
    Rc::new_cyclic(|this| KafkaApis {
        thread: ThreadContext::new(appender, Weak::<KafkaApis>::clone(this)),
        directory_id: base.directory_id,
        config: Arc::clone(&base.config),
        settings: Arc::clone(&base.settings),
        live: Arc::clone(&base.live),
        dynamic: Arc::clone(&base.dynamic),
        storage: Arc::clone(&base.storage),
        shutdown: Arc::clone(&base.shutdown),
        blocking: Arc::clone(&base.blocking),
        metadata: Arc::clone(&base.metadata),
        cluster: None,
        cluster_client: Arc::clone(&base.cluster_client),
        versions: Arc::default(),
        partitions: Arc::clone(&base.partitions),
        replication: Arc::clone(&base.replication),
        tier: Arc::clone(&base.tier),
        internal_topics: Arc::clone(&base.internal_topics),
        group_configs: Arc::clone(&base.group_configs),
        group_coordinator: Arc::clone(&base.group_coordinator),
        transaction_coordinator: Arc::clone(&base.transaction_coordinator),
        share_coordinator: Arc::clone(&base.share_coordinator),
        share_partitions: Arc::clone(&base.share_partitions),
        fetch_sessions: Arc::new(FetchSessions::new(base.settings.fetch_session_slots)),
        listeners,
        authenticator: Arc::new(authenticator),
        authorizer: Arc::new(Authorizer::new(config, live, metadata, &audit)),
        quotas: Arc::new(QuotaManager::new(config, live, &base.dynamic, &log_limiter)),
        audit: Arc::clone(&audit),
        protections: Arc::new(ProtectionMonitor::new(config, live, &base.storage, metadata, &audit)),
        log_limiter,
    })
}
