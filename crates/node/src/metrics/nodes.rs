//! Metrics of the connections between nodes, and of HTTP logins.

use chronik_kafka::authentication::Authenticator;
use chronik_security::nodes::{Direction, Reason, Transport};

use super::catalogue::{HTTP_FAILED_LOGINS, NODE_CERTIFICATE_EXPIRY, NODE_CONNECTIONS, NODE_REFUSALS};
use super::text::Text;

pub(super) fn nodes(text: &mut Text, transport: &Transport, authenticator: &Authenticator) {
    let mut connections = text.family(&NODE_CONNECTIONS);
    for (is_secured, name) in [(false, "plain"), (true, "secured")] {
        connections.sample(&[name], transport.connections(is_secured) as f64);
    }
    let mut refusals = text.family(&NODE_REFUSALS);
    for (direction, side) in [(Direction::Incoming, "in"), (Direction::Outgoing, "out")] {
        for (reason, name) in Reason::NAMED {
            refusals.sample(&[side, name], transport.refusals(direction, reason) as f64);
        }
    }
    let mut expiry = text.family(&NODE_CERTIFICATE_EXPIRY);
    if let Some(unix_seconds) = transport.certificate_expiry_unix_seconds() {
        expiry.sample(&[], unix_seconds as f64);
    }
    text.one(&HTTP_FAILED_LOGINS, authenticator.failed_http_logins() as f64);
}
