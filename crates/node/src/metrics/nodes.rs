//! Metrics of the connections between nodes, and of HTTP logins.

use chronik_security::nodes::{Direction, Reason};

use super::catalogue::{HTTP_FAILED_LOGINS, NODE_CERTIFICATE_EXPIRY, NODE_CONNECTIONS, NODE_REFUSALS};
use super::text::Text;
use crate::node::Node;

pub(super) fn nodes(text: &mut Text, node: &Node) {
    let mut connections = text.family(&NODE_CONNECTIONS);
    for (is_secured, name) in [(false, "plain"), (true, "secured")] {
        connections.sample(&[name], node.transport.connections(is_secured) as f64);
    }
    let mut refusals = text.family(&NODE_REFUSALS);
    for (direction, side) in [(Direction::Incoming, "in"), (Direction::Outgoing, "out")] {
        for (reason, name) in Reason::NAMED {
            refusals.sample(&[side, name], node.transport.refusals(direction, reason) as f64);
        }
    }
    let mut expiry = text.family(&NODE_CERTIFICATE_EXPIRY);
    if let Some(unix_seconds) = node.transport.certificate_expiry_unix_seconds() {
        expiry.sample(&[], unix_seconds as f64);
    }
    text.one(&HTTP_FAILED_LOGINS, node.authenticator.failed_http_logins() as f64);
}
