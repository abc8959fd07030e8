//! The probes, the metrics and the node's view of its cluster. They are served on the thread of the connections.

use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_node::{ClusterReport, Observer};
use hyper::header::{ALLOW, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use serde::Serialize;
use tokio::sync::Mutex;

use crate::Surface;
use crate::answers::{self, Cluster};
use crate::body::{Answer, with};
use crate::problem::{Dialect, Problem};

/// How long threads may take to say that they live. A disk that makes a thread wait for longer is worth a restart.
const LIFE_WITHIN: Duration = Duration::from_secs(5);

const JSON: &str = "application/json";
/// What Prometheus calls its text.
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) const PATHS: &[&str] = &["/livez", "/readyz", "/clusterz", "/metrics", "/version", "/api/v1/cluster"];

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

/// Answers a request that has passed the check of its credentials.
pub(crate) async fn answer(
    head: &Parts,
    has_body: bool,
    surface: Surface,
    observer: &Observer,
    shelf: &Shelf,
) -> Answer {
    match check(head, has_body, surface) {
        Some(problem) => refused(&problem),
        None => look(head.uri.path(), observer, shelf).await,
    }
}

/// Why a request is not looked at.
fn check(head: &Parts, has_body: bool, surface: Surface) -> Option<Problem> {
    let path = head.uri.path();
    let (is_there, fix) = match surface {
        Surface::Whole => (PATHS.contains(&path), format!("use one of {}", PATHS.join(", "))),
        Surface::Metrics => (path == "/metrics", "use /metrics: this port serves no other page".to_owned()),
        Surface::Search => {
            (false, "use the HTTP port: this port serves only searches, and only while the API is on".to_owned())
        }
        Surface::SchemaRegistry => (false, "remove `api = false` from [http]".to_owned()),
    };
    if !is_there {
        return Some(Problem::not_found("this path does not exist").fix(fix));
    }
    if head.method != Method::GET && head.method != Method::HEAD {
        return Some(
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED", "this path is read-only").fix("use GET"),
        );
    }
    has_body.then(|| {
        let detail = "the request has a body, which the server does not read";
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "BODY_NOT_ALLOWED", detail)
            .title("request body not allowed")
            .fix("send the request without a body")
    })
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
    let mut answer = problem.answer(Dialect::Native, true);
    if problem.status() == StatusCode::METHOD_NOT_ALLOWED {
        answer.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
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
