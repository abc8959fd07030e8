//! The routes of search (`docs/operate/search-api.md`). None of them tells a topic that the caller may not read from one that
//! does not exist.

mod csv;
mod decoding;
mod export;
mod follow;
mod neighbours;
mod page;
mod parameters;
mod pasted;
mod record;
mod resend;
mod searcher;
mod topic;

pub(super) use self::decoding::{Decoding, SchemaReader};
use self::parameters::Parameters;
pub(super) use self::record::blocking;
pub(super) use self::searcher::{Searcher, now_ms};
pub(super) use self::topic::sample_fields;
use super::{Answer, Problem, Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route!(GET "/api/v1/search", Reads, search),
    route!(POST "/api/v1/search", Reads, search),
    route!(GET "/api/v1/search/export", Reads, export::answer),
    route!(POST "/api/v1/search/export", Reads, export::answer),
    route!(GET "/api/v1/topics/{topic}/search", Reads, search_topic),
    route!(POST "/api/v1/topics/{topic}/search", Reads, search_topic),
    route!(GET "/api/v1/topics/{topic}/records", Reads, neighbours::answer),
    route!(GET "/api/v1/topics/{topic}/fields", Reads, topic::fields),
    route!(GET "/api/v1/topics/{topic}/index", Reads, topic::index),
    route!(POST "/api/v1/records:resend", Changes, resend::answer),
];

async fn search(request: Request) -> Result<Answer, Problem> {
    page_or_follow(&request, None).await
}

async fn search_topic(request: Request) -> Result<Answer, Problem> {
    page_or_follow(&request, Some(request.param("topic"))).await
}

async fn page_or_follow(request: &Request, topic: Option<&str>) -> Result<Answer, Problem> {
    let parameters = Parameters::of(request, topic)?;
    if parameters.follow { follow::answer(request, parameters).await } else { page::answer(request, parameters).await }
}
