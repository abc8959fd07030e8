//! What there is to ask for.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_node::{ClusterReport, Observer};
use http_body_util::Full;
use hyper::body::{Body, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response, StatusCode};
use serde::Serialize;
use tokio::sync::Mutex;

use crate::Surface;
use crate::access::{Access, Peer};
use crate::answers::{self, Cluster, Problem};

/// An answer, whole.
type Answer = Response<Full<Bytes>>;

/// How long threads may take to say that they live. A disk that makes a thread wait for longer is worth a restart.
const LIFE_WITHIN: Duration = Duration::from_secs(5);

const JSON: &str = "application/json";
const PROBLEM: &str = "application/problem+json";
/// What Prometheus calls its text.
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

const PATHS: &[&str] = &["/livez", "/readyz", "/clusterz", "/metrics", "/version", "/api/v1/cluster"];

/// How long an answer that took a walk over all partitions is given again: whoever asks in a loop keeps neither the node busy nor the
/// probes waiting.
const SHELF_LIFE: Duration = Duration::from_millis(250);

/// Answers that took long to make.
#[derive(Default)]
pub(crate) struct Shelf {
    metrics: Mutex<Option<(Instant, Bytes)>>,
    cluster: Mutex<Option<(Instant, Document)>>,
}

/// A cluster, as text.
#[derive(Clone)]
struct Document {
    is_unavailable: bool,
    text: Bytes,
}

/// Returns the kept answer if it is fresh, or else makes one; nothing if `make` gives nothing. Requests that come meanwhile wait for the same
/// answer.
async fn fresh<T: Clone>(place: &Mutex<Option<(Instant, T)>>, make: impl Future<Output = Option<T>>) -> Option<T> {
    let mut place = place.lock().await;
    if let Some((made, answer)) = &*place
        && made.elapsed() < SHELF_LIFE
    {
        return Some(answer.clone());
    }
    // In between nothing old is kept: the next one may be long in coming.
    *place = None;
    let answer = make.await?;
    *place = Some((Instant::now(), answer.clone()));
    Some(answer)
}

/// The state that the connections of one port share.
pub(crate) struct Site {
    pub(crate) surface: Surface,
    pub(crate) access: Access,
    pub(crate) observer: Observer,
    pub(crate) shelf: Arc<Shelf>,
}

/// Answers a request; there is always an answer. Sets `is_admitted` once the request has passed the check of its credentials.
pub(crate) async fn answer(
    request: Request<Incoming>,
    peer: Peer,
    site: Arc<Site>,
    is_admitted: Arc<AtomicBool>,
) -> Result<Answer, Infallible> {
    let refusal = site.access.check(&request, peer, &site.observer).await.err();
    is_admitted.store(refusal.is_none(), Ordering::Relaxed);
    Ok(match refusal.or_else(|| check(&request, site.surface)) {
        Some(problem) => refused(&problem),
        None => look(request.uri().path(), &site.observer, &site.shelf).await,
    })
}

/// Why a request is not looked at.
fn check(request: &Request<Incoming>, surface: Surface) -> Option<Problem> {
    let path = request.uri().path();
    let is_there = match surface {
        Surface::Whole => PATHS.contains(&path),
        Surface::Metrics => path == "/metrics",
    };
    if !is_there {
        return Some(Problem::not_found(surface, PATHS));
    }
    if request.method() != Method::GET && request.method() != Method::HEAD {
        return Some(Problem::method());
    }
    (!request.body().is_end_stream()).then(Problem::body)
}

async fn look(path: &str, observer: &Observer, shelf: &Shelf) -> Answer {
    match path {
        "/livez" => match observer.silent_threads(LIFE_WITHIN).await {
            silent if silent.is_empty() => json(StatusCode::OK, &answers::alive()),
            silent => json(StatusCode::SERVICE_UNAVAILABLE, &answers::silent(&silent)),
        },
        "/readyz" => match observer.unready() {
            reasons if reasons.is_empty() => {
                json(StatusCode::OK, &answers::ready(observer.is_read_only(), &observer.warnings()))
            }
            reasons => json(StatusCode::SERVICE_UNAVAILABLE, &answers::unready(&reasons)),
        },
        "/version" => json(StatusCode::OK, &answers::version()),
        "/metrics" => {
            let text = fresh(&shelf.metrics, async { observer.metrics().await.map(Bytes::from) }).await;
            text.map_or_else(|| starting(observer), |text| with(StatusCode::OK, METRICS, text))
        }
        _ => match fresh(&shelf.cluster, async { observer.cluster().as_ref().map(document) }).await {
            None => starting(observer),
            Some(Document { is_unavailable, text }) => {
                let is_bad = is_unavailable && path == "/clusterz";
                with(if is_bad { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK }, JSON, text)
            }
        },
    }
}

/// There is nothing to tell yet.
fn starting(observer: &Observer) -> Answer {
    refused(&Problem::starting(&observer.unready()))
}

fn refused(problem: &Problem) -> Answer {
    let mut answer = with(problem.status, PROBLEM, problem.to_json().to_string());
    if problem.status == StatusCode::METHOD_NOT_ALLOWED {
        answer.headers_mut().insert(hyper::header::ALLOW, HeaderValue::from_static("GET, HEAD"));
    }
    if problem.status == StatusCode::TOO_MANY_REQUESTS {
        answer.headers_mut().insert(hyper::header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
    if problem.status == StatusCode::UNAUTHORIZED {
        for challenge in [r#"Basic realm="chronik", charset="UTF-8""#, r#"Bearer realm="chronik""#] {
            answer.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
    }
    answer
}

fn json(status: StatusCode, document: &impl Serialize) -> Answer {
    with(status, JSON, text_of(document))
}

/// Also read by people.
fn text_of(document: &impl Serialize) -> String {
    let text = serde_json::to_string_pretty(document).expect("names and numbers can always be written");
    text + "\n"
}

fn document(report: &ClusterReport) -> Document {
    Document { is_unavailable: answers::is_unavailable(report), text: text_of(&Cluster::of(report)).into() }
}

fn with(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Answer {
    let mut answer = Response::new(Full::new(body.into()));
    *answer.status_mut() = status;
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_that_is_fresh_is_given_again_and_an_old_one_is_not() {
        let place = Mutex::default();
        assert_eq!(fresh(&place, async { Some(1) }).await, Some(1));
        assert_eq!(fresh(&place, async { panic!("made again") }).await, Some(1));
        place.lock().await.as_mut().unwrap().0 -= SHELF_LIFE;
        assert_eq!(fresh(&place, async { None }).await, None);
        assert_eq!(fresh(&place, async { Some(2) }).await, Some(2));
    }
}
