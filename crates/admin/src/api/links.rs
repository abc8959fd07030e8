//! The links from other clusters, and their topics.

use chronik_operations::links;
use chronik_state::access::acl::{Operation, Resource};

use super::{Answer, Problem, Request, Route, response, route};

pub(super) const ROUTES: &[Route] = &[route!(GET "/api/v1/links", Reads, status)];

/// Asks all nodes, as `link status` does.
async fn status(request: Request) -> Result<Answer, Problem> {
    request.check(Operation::Describe, Resource::Cluster)?;
    let cluster = request.kafka().await?;
    let status = Box::pin(links::gather(&cluster)).await.map_err(|error| Problem::unavailable(error.to_string()))?;
    Ok(response::json(&status.to_json()))
}
