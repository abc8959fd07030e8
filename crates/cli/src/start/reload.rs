//! Reads the configuration again on SIGHUP: takes over what a running node can change, and names what needs a restart.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fs, io, thread};

use chronik_config::schema::{KEYS, Key, LOG_LEVEL};
use chronik_config::{LoadedConfig, Place, Problem, Settings, Severity};
use chronik_node::Observer;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tracing::{error, info, warn};

use super::descriptors;
use super::logging::LogLevel;
use crate::arguments::{NodeArguments, OldFlags};

/// Between looks whether the node is up, which takes over nothing before.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The configuration file, and what it said when the node took it over.
pub(crate) struct ConfigFile {
    path: PathBuf,
    taken: Mutex<Option<Vec<u8>>>,
}

impl ConfigFile {
    /// None for a pipe: it can be read once.
    pub(crate) fn open(path: PathBuf) -> Option<ConfigFile> {
        path.is_file().then(|| ConfigFile { taken: Mutex::new(fs::read(&path).ok()), path })
    }

    /// Whether it says something else by now. A file that is gone, or cannot be read, does not.
    pub(crate) fn has_changed(&self) -> bool {
        fs::read(&self.path).is_ok_and(|now| Some(now) != *self.taken.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn take(&self, text: Option<Vec<u8>>) {
        *self.taken.lock().unwrap_or_else(PoisonError::into_inner) = text;
    }
}

/// All that it takes to read the configuration again.
pub(crate) struct Reload {
    pub(crate) node: NodeArguments,
    pub(crate) old: OldFlags,
    /// The settings that the node runs with.
    pub(crate) running: Settings,
    pub(crate) file: Option<Arc<ConfigFile>>,
    pub(crate) log_level: LogLevel,
    pub(crate) observer: Observer,
}

impl Reload {
    /// Reads it again at each SIGHUP from here on, on a thread of its own.
    pub(crate) fn spawn(mut self) -> io::Result<()> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let mut hangup = {
            let _entered = runtime.enter();
            signal(SignalKind::hangup())?
        };
        let listen = move || {
            runtime.block_on(async {
                while hangup.recv().await.is_some() {
                    self.reload().await;
                }
            });
        };
        thread::Builder::new().name("reload".to_owned()).spawn(listen).map(drop)
    }

    async fn reload(&mut self) {
        // Before it is parsed: what is written in between counts as a change yet to come.
        let text = self.file.as_ref().and_then(|file| fs::read(&file.path).ok());
        let is_empty = text.as_ref().is_some_and(|text| text.trim_ascii().is_empty());
        if let Some(file) = self.file.as_ref().filter(|file| is_empty && file.has_changed()) {
            // An editor that writes it at this moment, or one that failed: the defaults are not what its owner wants.
            error!("SIGHUP: the configuration file {} is empty; the settings stay unchanged", file.path.display());
            return;
        }
        let loaded = match crate::configuration::read(&self.node, &self.old, &chronik_config::process_variables()) {
            Ok(loaded) => loaded,
            Err(problems) => {
                for problem in problems.iter().filter(|problem| problem.severity == Severity::Error) {
                    error!(
                        "SIGHUP: the configuration is invalid; the settings stay unchanged: {}",
                        in_one_line(problem)
                    );
                }
                return;
            }
        };
        let needs_restart = self.take_over(&loaded).await;
        if let Some(file) = self.file.as_ref().filter(|_| !needs_restart) {
            file.take(text);
        }
    }

    /// True if something changed that the node reads only at its start.
    async fn take_over(&mut self, loaded: &LoadedConfig) -> bool {
        let is_changed = |key: &&&Key| self.running.entry(key).value != loaded.settings.entry(key).value;
        let changed: Vec<&'static Key> = KEYS.iter().filter(is_changed).copied().collect();
        let (live, fixed): (Vec<&Key>, Vec<&Key>) = changed.into_iter().partition(|key| key.is_reloadable());
        // The line about the level itself is written while the log has the lower of the two.
        let says_more = verbosity(&loaded.settings) > verbosity(&self.running);
        if says_more {
            self.log_level.change(&loaded.settings);
        }
        let peers = |settings: &Settings| settings.peers.as_deref().map(chronik_config::peers_as_toml);
        let has_other_peers = peers(&self.running) != peers(&loaded.settings);
        let has_other_listeners = chronik_config::listeners_as_toml(&self.running.listeners) != chronik_config::listeners_as_toml(&loaded.settings.listeners);
        let has_other_links = chronik_config::links_as_toml(&self.running.links) != chronik_config::links_as_toml(&loaded.settings.links);
        let needs_restart = !fixed.is_empty() || has_other_peers || has_other_listeners || has_other_links;
        if live.is_empty() && !needs_restart {
            info!("SIGHUP: configuration reloaded, no changes");
        }
        for key in &live {
            info!(
                "SIGHUP: `{}` changed to {}, it was {}",
                key.toml_path(),
                text(&loaded.settings, key),
                text(&self.running, key)
            );
        }
        for key in &fixed {
            let (now, new) = (text(&self.running, key), text(&loaded.settings, key));
            warn!(
                "SIGHUP: `{}` stays {now} until the node restarts; the new value is {new}",
                key.toml_path()
            );
        }
        if has_other_peers {
            warn!("SIGHUP: [[peers]] differ in the configuration; the change takes effect when the node restarts");
        }
        if has_other_listeners {
            warn!("SIGHUP: [[listeners]] differ in the configuration; the change takes effect when the node restarts");
        }
        if has_other_links {
            warn!("SIGHUP: [cluster.datacenters.links] differ in the configuration; the change takes effect when the node restarts");
        }
        if !says_more {
            self.log_level.change(&loaded.settings);
        }
        live.iter().for_each(|key| self.running.copy_key(key, &loaded.settings));
        let mut config = loaded.node.clone();
        // `sasl.admin_user` stays a super user until the restart that replaces it.
        config.acl = chronik_config::acl_settings(&self.running, &mut Vec::new());
        config.security.reserved_user = chronik_config::reserved_user(&self.running);
        config.connections_max = descriptors::raise_limit(&loaded.settings).connections;
        while !self.observer.reconfigure(&config).await {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        needs_restart
    }
}

/// The rank of the log level; the highest for a filter of `RUST_LOG`.
fn verbosity(settings: &Settings) -> usize {
    let level = settings.text(&LOG_LEVEL);
    ["error", "warn", "info", "debug", "trace"].iter().position(|known| *known == level).unwrap_or(usize::MAX)
}

fn text(settings: &Settings, key: &Key) -> String {
    settings.entry(key).value.as_ref().map_or_else(|| "unset".to_owned(), ToString::to_string)
}

/// What is wrong, where, and the fix: a log has no room for the picture.
fn in_one_line(problem: &Problem) -> String {
    let places = problem.places.iter().map(|place| match place {
        Place::File(place) => format!("{}:{}: ", place.file, place.line),
        Place::Given(given) => format!("{given}: "),
    });
    let fix = problem.fix.replace('\n', " ");
    format!("{}{} (fix: {fix})", places.collect::<String>(), problem.what)
}
