//! The connections of one thread.

use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use crate::node::Node;
use crate::replica::partition::appender::Appender;

/// A thread's own state: never shared, so never locked.
pub(crate) struct Reactor {
    pub(crate) node: Arc<Node>,
    pub(crate) appender: Rc<Appender>,
}

impl Deref for Reactor {
    type Target = Appender;

    fn deref(&self) -> &Appender {
        &self.appender
    }
}

impl Reactor {
    pub(crate) fn new(node: Arc<Node>, index: usize) -> Rc<Self> {
        Self::on(Appender::new(Arc::clone(&node.commit), index), node)
    }

    pub(crate) fn on(appender: Rc<Appender>, node: Arc<Node>) -> Rc<Self> {
        Rc::new(Reactor { node, appender })
    }
}

#[cfg(test)]
mod tests;
