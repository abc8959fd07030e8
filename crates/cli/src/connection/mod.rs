//! How every command that talks to brokers finds them: addresses, Kafka's properties, else the configuration of a node.
//!
//! ```text
//! ConnectionArguments ── connect ──> Session { cluster, properties }
//! ```

mod access;
mod brokers;
mod dev;
pub(crate) mod failure;
pub(crate) mod link;
pub(crate) mod node_login;
mod properties;
pub(crate) mod security;
pub(crate) mod settings;
pub(crate) mod shell;
mod spelling;
pub(crate) mod targets;
pub(crate) mod tls;

use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use chronik_client::{Cluster, Settings};
use chronik_config::{CLIENT_CONFIG_VARIABLE, Problem};
use chronik_operations::status::Target;
use clap::Args;

use crate::arguments::{NodeArguments, OldFlags};
use crate::exit::Exit;
use crate::print;

pub(crate) use failure::Failure;
pub(crate) use properties::Properties;

/// The connection options of a command, flattened into its arguments.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ConnectionArguments {
    #[command(flatten)]
    pub(crate) brokers: BrokerArguments,
    /// Configuration file of a node. The command connects to its cluster as its administrator, unless brokers are given [env: CHRONIK_CONFIG]
    #[arg(short, long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}

/// The same without `--config`, for commands where that word means a setting of a topic.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct BrokerArguments {
    /// Brokers to connect to first. The first that answers names all others [default: the nodes in the configuration, else
    /// localhost:9092]
    #[arg(short, long, visible_alias = "brokers", value_name = "HOST:PORT,…", value_delimiter = ',')]
    pub(crate) bootstrap_server: Vec<String>,
    /// File with Kafka's client properties, also for TLS and SASL [env: CHRONIK_CLIENT_CONFIG]
    #[arg(long, visible_alias = "command-config", value_name = "FILE")]
    pub(crate) client_config: Option<PathBuf>,
    /// One client property, for example client.id=tool (repeatable). It overrides the file
    #[arg(short = 'X', value_name = "NAME=VALUE")]
    pub(crate) property: Vec<String>,
    /// Longest time for the command; for produce, consume, backup and bench, the longest time without progress
    /// [default: 30s for each request with its retries]
    #[arg(long, value_name = "TIME", value_parser = settings::time)]
    pub(crate) timeout: Option<Duration>,
}

/// A cluster that answers, and the properties that the user gave.
pub(crate) struct Session {
    pub(crate) cluster: Cluster,
    /// For settings beyond the connection, such as `acks` or `group.id`.
    pub(crate) properties: Properties,
}

impl ConnectionArguments {
    /// Takes the configuration file that was given before the command.
    pub(crate) fn complete(&mut self, before: &mut NodeArguments) {
        self.config = self.config.take().or(before.config.take());
    }

    /// Connects, and runs `work` to its end. Errors are printed here.
    pub(crate) fn run(&self, old: &OldFlags, work: impl AsyncFnOnce(Session) -> Result<Exit, Failure>) -> Exit {
        self.brokers.run(self.config.as_ref(), old, work)
    }

    /// The same for work whose duration depends on the amount of data: `--timeout` applies to each of its requests.
    pub(crate) fn transfer(&self, old: &OldFlags, work: impl AsyncFnOnce(Session) -> Result<Exit, Failure>) -> Exit {
        self.run(old, async |session| {
            session.cluster.lift_deadline();
            work(session).await
        })
    }
}

impl BrokerArguments {
    /// The same, with the configuration file of a node from elsewhere.
    pub(crate) fn run(
        &self,
        config: Option<&PathBuf>,
        old: &OldFlags,
        work: impl AsyncFnOnce(Session) -> Result<Exit, Failure>,
    ) -> Exit {
        let (settings, properties) = match self.settings(config, old) {
            Ok(settings) => settings,
            Err(problems) => {
                print::problems(&problems);
                return Exit::Configuration;
            }
        };
        let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return Failure::machine(&error).print(),
        };
        // Boxed, so that the runtime's loop is compiled once for all commands.
        let command: Pin<Box<dyn Future<Output = Result<Exit, Failure>>>> = Box::pin(async {
            let began = tokio::time::Instant::now();
            let cluster = Cluster::connect(settings).await?;
            if self.timeout.is_some() {
                cluster.set_deadline(began);
            }
            work(Session { cluster, properties }).await
        });
        runtime.block_on(command).unwrap_or_else(|failure| failure.print())
    }

    /// Where and how to connect. Warnings are printed.
    pub(crate) fn settings(
        &self,
        config: Option<&PathBuf>,
        old: &OldFlags,
    ) -> Result<(Settings, Properties), Vec<Problem>> {
        let (_, settings, properties) = self.targets(config, old)?;
        Ok((settings, properties))
    }

    /// The same, with the ids of the nodes that a configuration lists.
    pub(crate) fn targets(
        &self,
        config: Option<&PathBuf>,
        old: &OldFlags,
    ) -> Result<(Vec<Target>, Settings, Properties), Vec<Problem>> {
        let from_environment =
            std::env::var_os(CLIENT_CONFIG_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from);
        let file = self.client_config.clone().or(from_environment);
        let mut properties = Properties::read(file.as_deref(), &self.property)?;
        print::problems(&security::warnings(&properties, file.as_deref()));
        print::problems(&spelling::warnings(&properties));
        print::problems(spelling::empty_file(&properties, file.as_deref()).as_slice());
        let address = |item: &String| brokers::without_listener(item, &properties).map(str::to_owned);
        let given = match self.bootstrap_server.is_empty() {
            true => brokers::of(&properties),
            false => self.bootstrap_server.iter().map(address).collect(),
        };
        let given = given.map_err(|problem| vec![problem])?;
        let (targets, node) = targets::of(&given, config, old)?;
        if let Some(node) = node {
            print::problems(&node.warnings);
            if !security::is_configured(&properties) {
                node_login::complete(&mut properties, &node.settings).map_err(|problem| vec![problem])?;
            }
        }
        let mut settings = settings::of(&properties)?;
        settings.bootstrap_servers = targets.iter().map(|target| target.address.clone()).collect();
        settings.total_timeout = self.timeout.unwrap_or(settings.total_timeout);
        settings.connect_timeout = settings.connect_timeout.min(settings.total_timeout);
        settings.request_timeout = settings.request_timeout.min(settings.total_timeout);
        Ok((targets, settings, properties))
    }
}
