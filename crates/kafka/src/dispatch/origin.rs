//! The sender of a request that one node passes to another, as Kafka's envelope names it (KIP-590).

use std::net::SocketAddr;

use chronik_state::access::Principal;
use chronik_state::access::acl::AclSettings;

use crate::kafka::authorizer;
use crate::kafka::context::{Caller, Connection};
use crate::node::Node;

/// The default is an anonymous client: nodes before version 0.7 have no others, and send no origin.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Origin {
    /// The node sends the request for its own work.
    #[prost(bool, tag = "1")]
    is_node: bool,
    #[prost(string, optional, tag = "2")]
    user: Option<String>,
    /// The client's IP address and port.
    #[prost(string, tag = "3")]
    address: String,
    /// The forwarding node enforces ACLs on this user. The serving node has to, whatever its own settings are.
    #[prost(bool, tag = "4")]
    enforces_acls: bool,
    /// The setting of the forwarding node.
    #[prost(bool, tag = "5")]
    allow_everyone_if_no_acl_found: bool,
}

impl Origin {
    pub(crate) fn of_node() -> Origin {
        Origin { is_node: true, ..Origin::default() }
    }

    pub(crate) fn of(node: &Node, connection: &Connection) -> Origin {
        let Caller::Client(principal) = &connection.caller else { return Origin::of_node() };
        Origin {
            is_node: false,
            user: Some(principal.name().to_owned()),
            address: connection.peer.to_string(),
            enforces_acls: authorizer::is_enforced(node) && !authorizer::is_super_user(node, principal),
            allow_everyone_if_no_acl_found: node.live.load().acl.allow_everyone_if_no_acl_found,
        }
    }

    /// Tells whether the request may be denied, so that a node before version 0.7 must not get it.
    pub(crate) fn needs_acls(&self, node: &Node) -> bool {
        // Below level 5 no ACL exists.
        self.enforces_acls && (!self.allow_everyone_if_no_acl_found || node.metadata.image().is_level_5())
    }

    /// Returns the connection on which the serving node handles the request.
    pub(crate) fn connection(&self) -> Connection {
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
        let mut connection = Connection::new(self.address.parse().unwrap_or(nowhere), nowhere);
        connection.caller = match self.is_node {
            true => Caller::Node,
            false => Caller::Client(self.user.as_deref().map(Principal::user).unwrap_or_default()),
        };
        let allow_everyone_if_no_acl_found = self.allow_everyone_if_no_acl_found;
        let settings = || AclSettings { enabled: true, allow_everyone_if_no_acl_found, ..AclSettings::default() };
        connection.forwarder_acl = self.enforces_acls.then(settings).map(Box::new);
        connection
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_without_an_origin_does_not_run_as_a_node() {
        assert_eq!(Origin::default().connection().caller, Caller::Client(Principal::anonymous()));
        assert_eq!(Origin::of_node().connection().caller, Caller::Node);
    }
}
