//! Starts the thread `tables` with the node's first table, and a task for each table that the node writes.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_runtime::task::spawn_local;
use chronik_runtime::thread::spawn_event_loop;
use tokio::task::JoinHandle;
use tracing::warn;

use crate::context::Context;
use crate::heartbeat;
use crate::scrub;
use crate::tables::Tables;
use crate::writer::{Assignment, Writer};

const SPAWN_PAUSE: Duration = Duration::from_secs(10);

impl Tables {
    /// Waits for the first table of this node, and starts the thread. Call it once the node accepts local connections.
    ///
    /// A stopping node does not wait for the thread: a writer may end at any point.
    pub async fn start_when_needed(self: Arc<Self>) {
        if self.handles.config.follows() {
            return;
        }
        self.handles.metadata.until_current().await;
        // The sender lives as long as the metadata.
        let has_work = |_: &()| !self.assigned().is_empty() || !self.scrubbed().is_empty() || self.has_shared_tables();
        let _ = self.handles.metadata.subscribe().wait_for(has_work).await;
        loop {
            let (tables, subject) = (Arc::clone(&self), "the thread of the tables");
            match spawn_event_loop("tables".to_owned(), subject, &self.handles.shutdown, async move || {
                supervise(tables).await
            }) {
                Ok(_) => return,
                Err(error) => warn!("{subject} cannot be started: {error}"),
            }
            tokio::time::sleep(SPAWN_PAUSE).await;
        }
    }

    fn assigned(&self) -> Vec<Arc<str>> {
        let image = self.handles.metadata.image();
        image.tables().names().into_iter().filter(|name| Assignment::of(self, name).is_some()).cloned().collect()
    }
}

async fn supervise(tables: Arc<Tables>) {
    let (mut images, mut stopping) = (tables.handles.metadata.subscribe(), tables.handles.shutdown.stopping());
    let context = Rc::new(Context::new(tables));
    spawn_local(heartbeat::run(Rc::clone(&context)));
    spawn_local(heartbeat::guard_idle_tables(Rc::clone(&context)));
    spawn_local(scrub::run(Rc::clone(&context)));
    let mut writers: BTreeMap<Arc<str>, JoinHandle<()>> = BTreeMap::new();
    loop {
        writers.retain(|_, task| !task.is_finished());
        for name in context.tables.assigned() {
            writers
                .entry(name)
                .or_insert_with_key(|name| spawn_local(Writer::run(Rc::clone(&context), Arc::clone(name))));
        }
        tokio::select! {
            _ = images.changed() => {}
            _ = stopping.wait_for(|stopping| *stopping) => return,
        }
    }
}
