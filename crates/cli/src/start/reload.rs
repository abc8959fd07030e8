//! Reads the configuration again on SIGHUP: takes over what a running node can change, and names what needs a restart.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fs, io, thread};

use chronik_config::schema::{KEYS, Key};
use chronik_config::{
    LoadedConfig, Place, Problem, Settings, Severity, links_as_toml, listeners_as_toml, peers_as_toml,
};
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
    pub(crate) log_level: Arc<LogLevel>,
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
        let changes = Changes::between(&self.running, &loaded.settings);
        // The report is written at the more verbose of the two levels.
        self.log_level.change_except(&loaded.settings, module_path!());
        self.apply(&loaded, &changes).await;
        if let Some(file) = self.file.as_ref().filter(|_| changes.after_restart.is_empty()) {
            file.take(text);
        }
        // Last, so that a change holds when the log names it.
        changes.report();
        self.log_level.change(&loaded.settings);
    }

    /// Returns when the node runs with the changed reloadable keys.
    async fn apply(&mut self, loaded: &LoadedConfig, changes: &Changes) {
        changes.reloadable.iter().for_each(|(key, _)| self.running.copy_key(key, &loaded.settings));
        let mut config = loaded.node.clone();
        // `sasl.admin_user` stays a super user until the restart that replaces it.
        config.acl = chronik_config::acl_settings(&self.running, &mut Vec::new());
        config.security.reserved_user = chronik_config::reserved_user(&self.running);
        config.connections_max = descriptors::raise_limit(&loaded.settings).connections;
        if self.observer.reconfigure(&config).await {
            return;
        }
        info!("SIGHUP: the node is still starting; `log_level` applies now, and the other keys when it has started");
        while !self.observer.reconfigure(&config).await {
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// The differences between the running settings and those of the file, as log lines.
struct Changes {
    reloadable: Vec<(&'static Key, String)>,
    /// Changes of settings that the node reads only at its start.
    after_restart: Vec<String>,
}

impl Changes {
    fn between(running: &Settings, new: &Settings) -> Changes {
        let mut changes = Changes { reloadable: Vec::new(), after_restart: Vec::new() };
        for &key in KEYS.iter().filter(|key| running.entry(key).value != new.entry(key).value) {
            let (name, before, after) = (key.toml_path(), text(running, key), text(new, key));
            if key.is_reloadable() {
                changes.reloadable.push((key, format!("`{name}` changed to {after}, it was {before}")));
            } else {
                let line = format!("`{name}` stays {before} until the node restarts; the new value is {after}");
                changes.after_restart.push(line);
            }
        }
        let peers = |settings: &Settings| settings.peers.as_deref().map(peers_as_toml);
        let tables = [
            ("[[peers]]", peers(running) != peers(new)),
            ("[[listeners]]", listeners_as_toml(&running.listeners) != listeners_as_toml(&new.listeners)),
            ("[cluster.datacenters.links]", links_as_toml(&running.links) != links_as_toml(&new.links)),
        ];
        for (table, _) in tables.into_iter().filter(|(_, differs)| *differs) {
            let line = format!("{table} differ in the configuration; the change takes effect when the node restarts");
            changes.after_restart.push(line);
        }
        changes
    }

    fn report(&self) {
        if self.reloadable.is_empty() && self.after_restart.is_empty() {
            info!("SIGHUP: configuration reloaded, no changes");
        }
        self.reloadable.iter().for_each(|(_, line)| info!("SIGHUP: {line}"));
        self.after_restart.iter().for_each(|line| warn!("SIGHUP: {line}"));
    }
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
