//! Builds the handlers of a single node on the layers below, without sockets.

use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::testing::CoordinatorFixture;
use chronik_coordinator::thread::ThreadContext;
use chronik_runtime::task::spawn_local;
use chronik_state::ids::TopicId;

use crate::api::cluster::ClusterApis;
use crate::api::configs::ConfigApis;
use crate::api::consume::ConsumeApis;
use crate::api::groups::GroupApis;
use crate::api::partitions::PartitionApis;
use crate::api::produce::ProduceApis;
use crate::api::security::SecurityApis;
use crate::api::share::ShareApis;
use crate::api::table::ApiFamilies;
use crate::api::topics::TopicApis;
use crate::api::transactions::TransactionApis;
use crate::authentication::{Authenticator, CredentialFiles};
use crate::authorizer::Authorizer;
use crate::clients::Clients;
use crate::context::ConnectionContext;
use crate::dispatch::{Dispatcher, DispatcherHandles};
use crate::fetch_sessions::FetchSessions;
use crate::holdings::Holdings;
use crate::listeners::ClientListeners;
use crate::protections::ProtectionMonitor;
use crate::quota::QuotaManager;
use crate::request::RequestPolicies;

/// A dispatcher with all families, on the parts of the layers below.
pub(crate) struct KafkaFixture<'a> {
    base: &'a CoordinatorFixture,
    pub(crate) dispatcher: Rc<Dispatcher>,
    pub(crate) thread: ThreadContext,
}

impl Deref for KafkaFixture<'_> {
    type Target = CoordinatorFixture;

    fn deref(&self) -> &CoordinatorFixture {
        self.base
    }
}

/// Opens and starts a single node on `data_dir`, and runs `test` on its first reactor, beside the task of the coordinators.
/// Changes of the metadata reach the replicas and the coordinators, but not the quotas or the dynamic configs.
pub(crate) fn on_fixture(data_dir: &tempfile::TempDir, test: impl AsyncFnOnce(&KafkaFixture<'_>)) {
    let fixture = CoordinatorFixture::open(data_dir.path());
    fixture.start();
    fixture.run(async |appender| {
        let dispatcher = Dispatcher::new(Arc::new(handles(&fixture)), Rc::clone(appender));
        let thread = dispatcher.thread().clone();
        spawn_local(Arc::clone(&fixture.coordinators).run(thread.clone()));
        test(&KafkaFixture { base: &fixture, dispatcher, thread }).await;
    });
}

/// Returns the context of an anonymous client on this machine.
pub(crate) fn connection() -> ConnectionContext {
    let address = ([127, 0, 0, 1], 9092).into();
    ConnectionContext::new(address, address)
}

pub(crate) async fn create_topic(fixture: &KafkaFixture<'_>, name: &str, partitions: i32) -> TopicId {
    chronik_controller::testing::create_topic(&fixture.metadata, &fixture.thread, name, partitions).await
}

fn handles(base: &CoordinatorFixture) -> DispatcherHandles {
    let (config, live, metadata) = (&base.config, &base.live, &base.metadata);
    let (audit, log_limiter) = (Arc::default(), Arc::default());
    let (listeners, files) = (Arc::new(ClientListeners::new(config).unwrap()), CredentialFiles::open(config).unwrap());
    let authenticator =
        Authenticator::new(config, files, base.directory_id, metadata, &listeners, &audit, &log_limiter);
    let authenticator = Arc::new(authenticator);
    let authorizer = Arc::new(Authorizer::new(config, live, metadata, &audit));
    let quotas = Arc::new(QuotaManager::new(config, live, &base.dynamic, &log_limiter));
    let holdings = Holdings::new(
        config,
        metadata,
        &base.partitions,
        &base.group_coordinator,
        &base.transaction_coordinator,
        &base.share_coordinator,
    );
    DispatcherHandles {
        config: Arc::clone(config),
        settings: Arc::clone(&base.settings),
        live: Arc::clone(live),
        shutdown: Arc::clone(&base.shutdown),
        metadata: Arc::clone(metadata),
        cluster_client: Arc::clone(&base.cluster_client),
        replication: Arc::clone(&base.replication),
        policies: RequestPolicies {
            authorizer: Arc::clone(&authorizer),
            quotas: Arc::clone(&quotas),
            audit: Arc::clone(&audit),
            clients: Arc::new(Clients::new(config)),
            holdings: Arc::clone(&holdings),
        },
        families: ApiFamilies {
            cluster: ClusterApis {
                links: None,
                schema_objection: Arc::new(|| Box::pin(async { None })),
                directory_id: base.directory_id,
                config: Arc::clone(config),
                metadata: Arc::clone(metadata),
                cluster: None,
                disk: Arc::default(),
                cluster_client: Arc::clone(&base.cluster_client),
                versions: Arc::default(),
                replication: Arc::clone(&base.replication),
                listeners: Arc::clone(&listeners),
            },
            configs: ConfigApis {
                table_writers: Default::default(),
                storage: Arc::clone(&base.storage),
                config: Arc::clone(config),
                live: Arc::clone(live),
                metadata: Arc::clone(metadata),
                tier: Arc::clone(&base.tier),
                group_configs: Arc::clone(&base.group_configs),
                listeners: Arc::clone(&listeners),
                protections: Arc::new(ProtectionMonitor::new(config, live, &base.storage, metadata, &audit)),
                share_partitions: Arc::clone(&base.share_partitions),
                schema_failure: Arc::new(|| None),
                log_levels: Default::default(),
                reached_limits: Default::default(),
            },
            consume: ConsumeApis {
                config: Arc::clone(config),
                settings: Arc::clone(&base.settings),
                dynamic: Arc::clone(&base.dynamic),
                shutdown: Arc::clone(&base.shutdown),
                metadata: Arc::clone(metadata),
                partitions: Arc::clone(&base.partitions),
                replication: Arc::clone(&base.replication),
                tier: Arc::clone(&base.tier),
                fetch_sessions: Arc::new(FetchSessions::new(base.settings.fetch_session_slots)),
                listeners: Arc::clone(&listeners),
            },
            groups: GroupApis {
                config: Arc::clone(config),
                metadata: Arc::clone(metadata),
                cluster_client: Arc::clone(&base.cluster_client),
                internal_topics: Arc::clone(&base.internal_topics),
                group_configs: Arc::clone(&base.group_configs),
                group_coordinator: Arc::clone(&base.group_coordinator),
                share_coordinator: Arc::clone(&base.share_coordinator),
                listeners: Arc::clone(&listeners),
            },
            partitions: PartitionApis {
                journal: Default::default(),
                links: None,
                config: Arc::clone(config),
                shutdown: Arc::clone(&base.shutdown),
                metadata: Arc::clone(metadata),
                cluster_client: Arc::clone(&base.cluster_client),
                partitions: Arc::clone(&base.partitions),
            },
            produce: ProduceApis {
                config: Arc::clone(config),
                settings: Arc::clone(&base.settings),
                dynamic: Arc::clone(&base.dynamic),
                blocking: Arc::clone(&base.blocking),
                metadata: Arc::clone(metadata),
                partitions: Arc::clone(&base.partitions),
                transaction_coordinator: Arc::clone(&base.transaction_coordinator),
                listeners: Arc::clone(&listeners),
                authorizer: Arc::clone(&authorizer),
                quotas: Arc::clone(&quotas),
                holdings,
                stalled: Default::default(),
                schemas: None,
            },
            security: SecurityApis {
                config: Arc::clone(config),
                metadata: Arc::clone(metadata),
                listeners: Arc::clone(&listeners),
                authenticator: Arc::clone(&authenticator),
                authorizer: Arc::clone(&authorizer),
                log_limiter: Arc::clone(&log_limiter),
            },
            share: ShareApis {
                config: Arc::clone(config),
                settings: Arc::clone(&base.settings),
                metadata: Arc::clone(metadata),
                partitions: Arc::clone(&base.partitions),
                internal_topics: Arc::clone(&base.internal_topics),
                group_configs: Arc::clone(&base.group_configs),
                group_coordinator: Arc::clone(&base.group_coordinator),
                share_coordinator: Arc::clone(&base.share_coordinator),
                share_partitions: Arc::clone(&base.share_partitions),
                listeners: Arc::clone(&listeners),
            },
            topics: TopicApis {
                config: Arc::clone(config),
                settings: Arc::clone(&base.settings),
                live: Arc::clone(live),
                shutdown: Arc::clone(&base.shutdown),
                metadata: Arc::clone(metadata),
                cluster_client: Arc::clone(&base.cluster_client),
                internal_topics: Arc::clone(&base.internal_topics),
                listeners: Arc::clone(&listeners),
                readers: Default::default(),
            },
            transactions: TransactionApis {
                journal: Default::default(),
                journal_status: Default::default(),
                given_up_offsets: Box::new(Vec::new),
                restore_outcome: Default::default(),
                config: Arc::clone(config),
                shutdown: Arc::clone(&base.shutdown),
                metadata: Arc::clone(metadata),
                partitions: Arc::clone(&base.partitions),
                internal_topics: Arc::clone(&base.internal_topics),
                group_coordinator: Arc::clone(&base.group_coordinator),
                transaction_coordinator: Arc::clone(&base.transaction_coordinator),
            },
        },
    }
}
