//! The connections of one thread.

use std::cell::Cell;
use std::net::SocketAddr;
use std::ops::Deref;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use chronik_runtime::task::{contained, spawn_local};
use tokio::sync::Notify;
use tokio::sync::mpsc::UnboundedReceiver;
use tracing::error;

use super::buffer::BufferPool;
use super::connection;
use crate::node::Node;
use crate::replica::partition::appender::Appender;

/// A thread's own state: never shared, so never locked.
pub(crate) struct Reactor {
    pub(crate) node: Arc<Node>,
    pub(crate) buffers: BufferPool,
    pub(crate) appender: Rc<Appender>,
    connections: Cell<usize>,
}

impl Deref for Reactor {
    type Target = Appender;

    fn deref(&self) -> &Appender {
        &self.appender
    }
}

/// A connection that was accepted for a reactor.
pub(crate) struct Accepted {
    pub(crate) stream: std::net::TcpStream,
    pub(crate) peer: SocketAddr,
    /// Where the peer reached us.
    pub(crate) local: SocketAddr,
    /// The index of its listener.
    pub(crate) listener: usize,
    /// Counts it for its address; none in tests without a listener.
    pub(crate) permit: Option<crate::kafka::quota::connections::AddressPermit>,
}

impl Reactor {
    pub(crate) fn new(node: Arc<Node>, index: usize) -> Rc<Self> {
        Self::on(Appender::new(Arc::clone(&node.commit), index), node)
    }

    pub(crate) fn on(appender: Rc<Appender>, node: Arc<Node>) -> Rc<Self> {
        Rc::new(Reactor { node, buffers: BufferPool::default(), appender, connections: Cell::new(0) })
    }

    /// Serves what it is dealt until the node stops and the last connection has ended.
    pub(crate) async fn run(self: Rc<Self>, mut accepted: UnboundedReceiver<Accepted>) {
        let committer = self.appender.spawn_commit_task();
        if self.index() == 0 {
            spawn_local(run_coordinators(Rc::clone(&self)));
        }
        let ended = Rc::new(Notify::new());
        while let Some(accepted) = accepted.recv().await {
            self.spawn_connection(accepted, &ended);
        }
        while self.connections.get() > 0 {
            ended.notified().await;
        }
        committer.abort();
    }

    fn spawn_connection(self: &Rc<Self>, accepted: Accepted, ended: &Rc<Notify>) {
        self.connections.set(self.connections.get() + 1);
        let (reactor, ended) = (Rc::clone(self), Rc::clone(ended));
        spawn_local(async move {
            let peer = accepted.peer;
            let serving = pin!(connection::serve(Rc::clone(&reactor), accepted));
            if let Err(reason) = contained(serving).await {
                error!(%peer, reason, "connection closed: the connection handler panicked; this is a bug");
            }
            reactor.connections.set(reactor.connections.get() - 1);
            reactor.node.connection_ended();
            if reactor.connections.get() == 0 {
                reactor.buffers.clear();
                ended.notify_one();
            }
        });
    }
}

/// One task of the node, on its first thread.
async fn run_coordinators(reactor: Rc<Reactor>) {
    let task = spawn_local(crate::coordinator::groups::run(Rc::clone(&reactor)));
    if task.await.is_err_and(|error| error.is_panic()) {
        reactor
            .node
            .shutdown
            .fail(&"the task of the coordinators panicked; this is a bug, and the lines above show where");
    }
}

#[cfg(test)]
mod tests;
