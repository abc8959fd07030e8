//! Sends the requests of [`chronik_client::links`].

use chronik_client::links::{self, LinkCommand, LinkQuery, LinkReply, LinkReport};
use chronik_client::messages::{AlterPartitionReassignmentsRequest, DescribeClusterRequest};
use chronik_client::{Cluster, To, Versions, message};

use crate::requests::{TransferError, check, if_served};

/// Returns one node's view of the links; `None` from a broker without links.
pub async fn report(cluster: &Cluster, to: To<'_>, query: LinkQuery) -> Result<Option<LinkReport>, TransferError> {
    let request = message!(DescribeClusterRequest { unknown_tagged_fields: links::to_fields(&query) });
    let Some(response) = if_served(cluster.ask(to, &request, Versions::new(0, 2), |_| 0).await)? else {
        return Ok(None);
    };
    check("read the state of the links", response.error_code, response.error_message.as_deref())?;
    Ok(links::from_fields(&response.unknown_tagged_fields))
}

/// Sends a command to the metadata leader, perhaps twice. Returns `None` from a broker without links.
pub async fn command(cluster: &Cluster, command: &LinkCommand) -> Result<Option<LinkReply>, TransferError> {
    let request = message!(AlterPartitionReassignmentsRequest { unknown_tagged_fields: links::to_fields(command) });
    let response = cluster.ask(To::Any, &request, Versions::new(0, 1), |response| response.error_code).await?;
    check("change the mirrors", response.error_code, response.error_message.as_deref())?;
    Ok(links::from_fields(&response.unknown_tagged_fields))
}
