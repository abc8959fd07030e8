//! The connections of one thread.

use std::ops::Deref;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use crate::coordinator::thread::ThreadContext;
use crate::node::Node;
use crate::replica::partition::appender::Appender;

/// A thread's own state: never shared, so never locked.
pub(crate) struct Reactor {
    pub(crate) node: Arc<Node>,
    pub(crate) thread: ThreadContext,
}

impl Deref for Reactor {
    type Target = ThreadContext;

    fn deref(&self) -> &ThreadContext {
        &self.thread
    }
}

impl Reactor {
    pub(crate) fn new(node: Arc<Node>, index: usize) -> Rc<Self> {
        Self::on(Appender::new(Arc::clone(&node.commit), index), node)
    }

    pub(crate) fn on(appender: Rc<Appender>, node: Arc<Node>) -> Rc<Self> {
        Rc::new_cyclic(|this: &Weak<Self>| Reactor {
            node,
            thread: ThreadContext::new(appender, Weak::<Self>::clone(this)),
        })
    }
}

#[cfg(test)]
mod tests;
