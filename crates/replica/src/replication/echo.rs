//! The probes that a follower has received on one connection and not echoed yet.

use std::cell::RefCell;
use std::rc::Rc;

use chronik_runtime::task::spawn_local;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::partition::leader::Probe;
use chronik_state::partition::stream::SessionId;
use rustc_hash::FxHashMap;

use super::frame::Message;
use super::thread::ReplicationThread;
use crate::partition::probe::Readiness;

/// The latest probe of each partition: its echo covers the earlier ones.
#[derive(Default)]
pub(super) struct Echoes(RefCell<FxHashMap<LogId, (SessionId, Probe)>>);

impl Echoes {
    pub(super) fn on_probe(&self, id: LogId, session: SessionId, probe: Probe) {
        self.0.borrow_mut().insert(id, (session, probe));
    }

    /// Returns the echo that `peer` can get now.
    pub(super) fn next(&self, thread: &ReplicationThread, peer: BrokerId, id: LogId) -> Option<Message<'static>> {
        if self.0.borrow().is_empty() {
            return None;
        }
        let (session, probe) = self.0.borrow_mut().remove(&id)?;
        let partition = thread.partition(id)?;
        match partition.prepare_echo(peer, session, probe.log_start_offset) {
            Readiness::SessionOver => return None,
            Readiness::Later => {}
            Readiness::At(position) if !thread.appender.reached(position) => {
                let reactor = Rc::clone(thread.appender.reactor());
                spawn_local(async move {
                    if reactor.until_synced(position).await.is_ok() {
                        partition.on_log_start();
                    }
                });
            }
            Readiness::Ready | Readiness::At(_) => return Some(Message::Echo(id, session, probe.number)),
        }
        self.on_probe(id, session, probe);
        None
    }
}
