//! Serves the OpenAPI document of the routes under `/api/v1`. It is written by hand; `tests/openapi.rs` compares it with the routes.

use hyper::StatusCode;

use super::{Answer, Problem, Request, Route, response, route};

pub(super) const ROUTES: &[Route] = &[route!(GET "/api/v1/openapi.json", Open, document)];

async fn document(_: Request) -> Result<Answer, Problem> {
    Ok(response::with(StatusCode::OK, "application/json", include_str!("../../openapi.json")))
}
