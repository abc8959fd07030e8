//! Creates the parts of `chronik-runtime`.

use std::sync::Arc;

use chronik_log::Storage;
use chronik_log::directories::Directories;
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::commit::GroupCommit;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::DynamicBrokerConfig;
use chronik_runtime::live::LiveConfig;
use chronik_runtime::maintenance::MaintenanceWaker;
use chronik_runtime::metrics::Metrics;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;

/// The settings, the storage, and the signals that all parts run on.
pub(crate) struct RuntimeLayer {
    pub(crate) config: Arc<Config>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) live: Arc<LiveConfig>,
    pub(crate) dynamic: Arc<DynamicBrokerConfig>,
    pub(crate) storage: Arc<Storage>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) maintenance: Arc<MaintenanceWaker>,
    pub(crate) commit: Arc<GroupCommit>,
    pub(crate) stores: Arc<Stores>,
    pub(crate) blocking: Arc<BlockingPool>,
}

impl RuntimeLayer {
    pub(super) fn new(config: Config, settings: Settings, directories: Directories, reactors: usize) -> Self {
        let storage = Arc::clone(&directories.open[0].storage);
        let (live, dynamic) = (Arc::new(LiveConfig::new(&config)), Arc::new(DynamicBrokerConfig::new(&config)));
        let (config, settings, blocking) = (Arc::new(config), Arc::new(settings), Arc::default());
        let (maintenance, metrics) = (Arc::<MaintenanceWaker>::default(), Arc::new(Metrics::new(reactors)));
        let shutdown = Arc::new(Shutdown::new(Arc::clone(&maintenance)));
        let commit = GroupCommit::new(
            Arc::clone(&storage),
            Arc::clone(&shutdown),
            Arc::clone(&metrics),
            Arc::clone(&maintenance),
        );
        let stores = Stores::new(directories, &commit);
        RuntimeLayer {
            config,
            settings,
            live,
            dynamic,
            storage,
            shutdown,
            metrics,
            maintenance,
            commit,
            stores,
            blocking,
        }
    }
}
