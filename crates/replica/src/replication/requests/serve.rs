//! The side that serves requests.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;

use bytes::Bytes;
use chronik_runtime::config::HostPort;
use chronik_runtime::task::spawn_local;
use chronik_security::nodes::NodeStream;
use chronik_state::ids::BrokerId;
use chronik_wire::ApiKey;
use rustc_hash::FxHashMap;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tracing::debug;

use super::{Call, Hub, Parted, exchange, open};
use crate::kafka::dispatch::{self, Caller, Connection, Gone, Reply, of_groups};
use crate::kafka::net::output::Run;
use crate::replica::replication::connect::Pause;

/// Unanswered calls of a follower. Each of its clients has at most one.
const CALLS_MAX: usize = 1 << 16;
/// Room for the origin beside a request.
const ORIGIN_BYTES_MAX: usize = 64 << 10;

/// The task in which a configured leader serves one follower. It ends when this is dropped.
pub(in crate::replica::replication) struct Offer(JoinHandle<()>);

impl Offer {
    pub(in crate::replica::replication) fn begin(hub: &Rc<Hub>, follower: BrokerId, address: &HostPort) -> Offer {
        let (hub, address) = (Rc::clone(hub), address.clone());
        Offer(spawn_local(async move {
            let mut pause = Pause::new();
            loop {
                let Err(ended) = async { serve(&hub, open(&hub.node, follower, &address, true).await?).await }.await;
                debug!(node = follower, "the connection for the requests of a follower ended: {ended}");
                tokio::time::sleep(pause.next()).await;
            }
        }))
    }
}

impl Drop for Offer {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The calls whose responses are not written yet. Their tasks are never aborted, because one may be changing metadata.
#[derive(Default)]
struct Running(Rc<RefCell<FxHashMap<u64, Rc<Gone>>>>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.borrow().values().for_each(|gone| gone.set());
    }
}

/// Keeps a call in [`Running`].
struct Entry {
    running: Rc<RefCell<FxHashMap<u64, Rc<Gone>>>>,
    id: u64,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.running.borrow_mut().remove(&self.id);
    }
}

/// Serves the calls of one connection, each in its own task: a JoinGroup waits for those of other members.
pub(super) async fn serve(hub: &Rc<Hub>, stream: NodeStream) -> Result<Infallible, Parted> {
    let ((responses, outgoing), running) = (mpsc::unbounded_channel(), Running::default());
    let is_leader = !hub.node.config.followers().is_empty();
    let (calls_max, request_bytes_max) =
        if is_leader { (CALLS_MAX, hub.node.settings.request_bytes_max) } else { (1, 0) };
    let on_call = |Call { id, frame, origin }| {
        let mut calls = running.0.borrow_mut();
        if frame.is_empty() {
            calls.get(&id).into_iter().for_each(|gone| gone.set());
            return Ok(());
        }
        let connection = crate::kafka::dispatch::origin::connection_of(&origin.unwrap_or_default());
        if calls.len() >= calls_max || calls.insert(id, connection.gone()).is_some() {
            return Err(Parted::OutOfPlace);
        }
        let (hub, responses, entry) = (Rc::clone(hub), responses.clone(), Entry { running: Rc::clone(&running.0), id });
        drop(calls);
        spawn_local(async move {
            let frame = respond(&hub, connection, frame, is_leader).await.unwrap_or_default();
            let _ = responses.send((Call { id, frame, origin: None }, entry));
        });
        Ok(())
    };
    exchange(stream, hub.times, request_bytes_max + ORIGIN_BYTES_MAX, outgoing, on_call).await
}

async fn respond(hub: &Hub, mut connection: Connection, frame: Bytes, is_leader: bool) -> Option<Bytes> {
    let api = chronik_wire::Request::split(&frame).ok()?.0.api_key;
    let is_served = match connection.caller {
        Caller::Node => api == ApiKey::Fetch,
        Caller::Client(_) => is_leader && of_groups::is_for_coordinator(api),
    };
    if !is_served {
        return None;
    }
    match dispatch::serve_here(&hub.reactor, &mut connection, frame).await.ok()? {
        Reply::Bytes(frame) => Some(frame),
        Reply::Runs(runs) => joined(&runs),
    }
}

fn joined(runs: &[Run]) -> Option<Bytes> {
    let mut frame = Vec::new();
    for run in runs {
        if let Run::File(range) = run {
            let start = frame.len();
            frame.resize(start + range.length, 0);
            range.read_into(&mut frame[start..]).ok()?;
        } else {
            frame.extend_from_slice(run.memory()?);
        }
    }
    Some(frame.into())
}
