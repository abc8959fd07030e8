//! Coordinators: state machines whose decisions are records of an internal topic.
//!
//! `runtime`, `shard` and `machine` drive any such machine. `groups`, `group` and `codec` are the group coordinator.

pub(crate) mod codec;
pub(crate) mod consumer;
mod group;
pub(crate) mod groups;
#[cfg(test)]
mod tests;
mod transactional;

use std::rc::Rc;

use chronik_state::ids::LogId;

use crate::kafka::net::reactor::Reactor;
use crate::node::Node;
pub(crate) use groups::Coordinator;

/// Runs the background work of all coordinators for as long as the node runs.
pub(crate) async fn run(reactor: Rc<Reactor>) {
    let node = &reactor.node;
    tokio::join!(
        crate::coordinator::share::coordinator::run_in_background(&reactor),
        node.transactions.run(&reactor),
        node.coordinator.run(&reactor),
        node.coordinator.forget_topics(&reactor)
    );
}

/// The node serves clients from now on.
pub(crate) fn begin(node: &Node) {
    node.shares.coordinator.begin();
    node.transactions.begin();
    node.coordinator.begin();
}

/// The role of this node in a partition may have changed, or the partition was deleted.
pub(crate) fn on_role(node: &Node, id: LogId) {
    node.shares.coordinator.on_role(id);
    node.transactions.on_role(id);
    node.coordinator.on_role(id);
}
