//! The connection of a tool. Set-up steps start together with the broker, and rely on Kafka's tools to wait for it.

use std::path::PathBuf;
use std::pin::Pin;
use std::time::{Duration, Instant};

use chronik_client::{Cluster, ClusterError, Settings, Topics};
use clap::Args;

use super::usage;
use crate::arguments::OldFlags;
use crate::connection::{BrokerArguments, Failure, Properties};
use crate::exit::Exit;
use crate::print;

/// Kafka's `default.api.timeout.ms`.
const TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const PAUSE: Duration = Duration::from_millis(200);

#[derive(Args)]
pub(super) struct Bootstrap {
    /// Brokers to connect to [default: the node of this container]
    #[arg(short, long, alias = "broker-list", value_name = "HOST:PORT,…", value_delimiter = ',')]
    bootstrap_server: Vec<String>,
    /// File with client properties
    #[arg(short, long, aliases = ["producer.config", "consumer.config"], value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// One client property (repeatable)
    #[arg(long, aliases = ["producer-property", "consumer-property"], value_name = "NAME=VALUE")]
    command_property: Vec<String>,
    /// Stands for the node of this container, if it equals KAFKA_ZOOKEEPER_CONNECT
    #[arg(long, value_name = "HOST:PORT")]
    zookeeper: Option<String>,
}

impl Bootstrap {
    /// Waits for a broker, and runs `work`. Errors are printed here.
    pub(super) fn run(&self, work: impl AsyncFnOnce(&Cluster) -> Result<(), Failure>) -> Exit {
        self.run_within(None, work)
    }

    /// The same, with a limit for the wait and for each request.
    pub(super) fn run_within(
        &self,
        timeout: Option<Duration>,
        work: impl AsyncFnOnce(&Cluster) -> Result<(), Failure>,
    ) -> Exit {
        match self.settings(timeout) {
            Ok(settings) => block_on(Box::pin(async move { work(&connect(settings).await?).await })),
            Err(exit) => exit,
        }
    }

    /// Returns the value of a client property on the command line or in the file. [`Self::run`] reports an unreadable file.
    pub(super) fn property(&self, name: &str) -> Option<String> {
        Properties::read(self.command_config.as_deref(), &self.command_property).ok()?.value(name).map(str::to_owned)
    }

    /// Returns the same connection as options of `chronik-server`.
    pub(super) fn own_options(&self) -> Vec<String> {
        let brokers = self.bootstrap_server.iter().map(|address| format!("--bootstrap-server={address}"));
        let file = self.command_config.iter().map(|file| format!("--client-config={}", file.display()));
        brokers.chain(file).chain(self.connection_properties().map(|property| format!("-X{property}"))).collect()
    }

    /// Leaves out the properties that the console consumer translates itself.
    fn connection_properties(&self) -> impl Iterator<Item = &String> {
        let is_translated = |text: &str| text.starts_with("group.id=") || text.starts_with("auto.offset.reset=");
        self.command_property.iter().filter(move |property| !is_translated(property))
    }

    fn settings(&self, timeout: Option<Duration>) -> Result<Settings, Exit> {
        if self.zookeeper.is_some() && self.zookeeper != std::env::var("KAFKA_ZOOKEEPER_CONNECT").ok() {
            let fix = "replace --zookeeper by --bootstrap-server HOST:PORT of a broker";
            return Err(usage("Chronik stores nothing in ZooKeeper", fix).print());
        }
        let brokers = BrokerArguments {
            bootstrap_server: self.bootstrap_server.clone(),
            client_config: self.command_config.clone(),
            property: self.connection_properties().cloned().collect(),
            timeout: timeout.or(self.property("default.api.timeout.ms").is_none().then_some(TIMEOUT)),
        };
        brokers.settings(None, &OldFlags::default()).map(|(settings, _)| settings).map_err(|problems| {
            print::problems(&problems);
            Exit::Configuration
        })
    }
}

fn block_on(work: Pin<Box<dyn Future<Output = Result<(), Failure>> + '_>>) -> Exit {
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(work).map_or_else(Failure::print, |()| Exit::Done),
        Err(error) => Failure::machine(&error).print(),
    }
}

/// Returns when a broker serves metadata. A refused login is not repeated.
async fn connect(settings: Settings) -> Result<Cluster, ClusterError> {
    let (began, mut is_first) = (Instant::now(), true);
    loop {
        let error = match Cluster::connect(settings.clone()).await {
            Ok(cluster) => {
                cluster.metadata(Topics::None).await?;
                return Ok(cluster);
            }
            Err(error) => error,
        };
        if began.elapsed() >= settings.total_timeout || error.is_locked_out() {
            return Err(error);
        }
        if std::mem::take(&mut is_first) {
            print::remark(&format!("waiting up to {} s for a broker: {error}", settings.total_timeout.as_secs()));
        }
        tokio::time::sleep(PAUSE).await;
    }
}
