//! Metrics of access control.

use chronik_state::access::acl::ResourceType::{Cluster, Group, Topic, TransactionalId};

use super::catalogue::{ACL_DENIALS, ACL_ENFORCED, ACLS};
use super::text::Text;
use crate::node::Node;

pub(super) fn write(text: &mut Text, node: &Node) {
    text.one(&ACLS, node.metadata.image().acls().len() as f64);
    text.one(&ACL_ENFORCED, f64::from(node.authorizer.is_enforced()));
    let mut denials = text.family(&ACL_DENIALS);
    for (label, denied) in
        [("cluster", Cluster), ("group", Group), ("topic", Topic), ("transactional_id", TransactionalId)]
    {
        denials.sample(&[label], node.authorizer.denial_count(denied) as f64);
    }
}
