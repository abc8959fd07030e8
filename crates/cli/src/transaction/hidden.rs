//! Transactional ids that ACLs hide from the user. Their running transactions would look like hanging ones.

use chronik_client::messages::{DescribeAclsRequest, DescribeTransactionsRequest};
use chronik_client::{Cluster, ErrorCode, To, Versions, message};
use chronik_config::{Code, Problem};

use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::text::escaped;

const DESCRIBE_ACLS: Versions = Versions::new(1, 3);
const DESCRIBE_TRANSACTIONS: Versions = Versions::new(0, 0);
/// Kafka's codes in a filter of ACLs.
const ANY: i8 = 1;
const PREFIXED: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
/// Makes an id of a prefix that no other ACL is likely to name.
const SUFFIX: &str = "\u{1}probe";

/// Tries an id of each pattern that has an ACL. A denial hides such ids, and so does an ACL for another user on a cluster
/// that allows everything without an ACL. Without the right to list ACLs, only a search that changes nothing goes on.
pub(super) async fn require_none(cluster: &Cluster, aborts: bool) -> Result<(), Failure> {
    let request = message!(DescribeAclsRequest {
        resource_type_filter: TRANSACTIONAL_ID,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    });
    let acls = cluster.ask(To::Any, &request, DESCRIBE_ACLS, |_| 0).await?;
    if aborts && acls.error_code != 0 && acls.error_code != ErrorCode::SecurityDisabled.code() {
        let what = "the ACLs, which may hide running transactions, cannot be listed".to_owned();
        return Err(refusal(what, acls.error_code, acls.error_message.as_deref()));
    }
    if acls.resources.is_empty() {
        return Ok(());
    }
    let ids = acls.resources.iter().map(|pattern| {
        let suffix = if pattern.pattern_type == PREFIXED { SUFFIX } else { "" };
        format!("{}{suffix}", pattern.resource_name.as_str()).as_str().into()
    });
    let request = message!(DescribeTransactionsRequest { transactional_ids: ids.collect() });
    let states = cluster.ask(To::Any, &request, DESCRIBE_TRANSACTIONS, |_| 0).await?.transaction_states;
    let denial = ErrorCode::TransactionalIdAuthorizationFailed.code();
    let Some(hidden) = states.iter().find(|state| state.error_code == denial) else { return Ok(()) };
    let id = escaped(&hidden.transactional_id.as_str().replace(SUFFIX, "*"));
    let problem = Problem::error(Code::Forbidden, format!("ACLs hide the transactional id `{id}` from this user"))
        .why("its running transactions would be taken for hanging ones")
        .fix("repeat the command as a super user, or allow this user Describe on that id");
    Err(Failure::new(problem, Exit::Denied))
}
