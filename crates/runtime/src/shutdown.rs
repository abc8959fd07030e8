//! The stop signal of a node, or of one of its stores.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::error;

use crate::maintenance::MaintenanceWaker;

/// Tells all tasks and threads that the node stops, and keeps the reason if it failed.
pub struct Shutdown {
    stopping: watch::Sender<bool>,
    failure: OnceLock<String>,
    /// The maintenance thread does not wait on a channel.
    maintenance: Arc<MaintenanceWaker>,
    /// The directory of the store that this signal stops; `None` for the node's signal.
    directory: Option<PathBuf>,
    stores: Mutex<Vec<Arc<Shutdown>>>,
}

impl Shutdown {
    /// Creates the signal of a node that runs.
    pub fn new(maintenance: Arc<MaintenanceWaker>) -> Self {
        Shutdown {
            stopping: watch::Sender::new(false),
            failure: OnceLock::new(),
            maintenance,
            directory: None,
            stores: Mutex::default(),
        }
    }

    /// Creates the signal of a store. It stops with the node, and the node survives its failure.
    pub(crate) fn for_store(&self, directory: PathBuf, maintenance: Arc<MaintenanceWaker>) -> Arc<Self> {
        let shutdown = Arc::new(Shutdown { directory: Some(directory), ..Shutdown::new(maintenance) });
        self.stores.lock().push(Arc::clone(&shutdown));
        shutdown
    }

    /// Returns a receiver that changes to true once the node stops.
    pub fn stopping(&self) -> watch::Receiver<bool> {
        self.stopping.subscribe()
    }

    /// Returns whether the node stops.
    pub fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    /// Asks the node to stop in good order.
    pub fn stop(&self) {
        self.stopping.send_replace(true);
        self.maintenance.wake();
        self.stores.lock().iter().for_each(|store| store.stop());
    }

    /// Stops the node or the store after a fatal error. No request is acknowledged from here on.
    pub fn fail(&self, why: &dyn Display) {
        match &self.directory {
            None => error!("the node stops because of an error: {why}"),
            Some(_) if self.has_failed() => {}
            Some(directory) => error!(
                "the directory {} is offline until the node restarts: {}. See docs/operate/disks.md",
                directory.display(),
                why.to_string().lines().next().unwrap_or_default()
            ),
        }
        // Later reasons follow from the first.
        let _ = self.failure.set(why.to_string());
        self.stop();
    }

    /// Returns once [`Shutdown::fail`] was called.
    pub async fn failed(&self) {
        let mut stopping = self.stopping();
        while !self.has_failed() {
            // The sender lives as long as `self`.
            let _ = stopping.changed().await;
        }
    }

    /// Returns whether [`Shutdown::fail`] was called.
    pub fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Returns the first reason given to [`Shutdown::fail`].
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }
}
