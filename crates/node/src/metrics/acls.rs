//! Metrics of access control.

use chronik_controller::metadata::Metadata;
use chronik_kafka::authorizer::Authorizer;
use chronik_state::access::acl::ResourceType::{Cluster, Group, Topic, TransactionalId};

use super::catalogue::{ACL_DENIALS, ACL_ENFORCED, ACLS};
use super::text::Text;

pub(super) fn write(text: &mut Text, metadata: &Metadata, authorizer: &Authorizer) {
    text.one(&ACLS, metadata.image().acls().len() as f64);
    text.one(&ACL_ENFORCED, f64::from(authorizer.is_enforced()));
    let mut denials = text.family(&ACL_DENIALS);
    for (label, denied) in
        [("cluster", Cluster), ("group", Group), ("topic", Topic), ("transactional_id", TransactionalId)]
    {
        denials.sample(&[label], authorizer.denial_count(denied) as f64);
    }
}
