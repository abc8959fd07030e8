//! The thread of the API's handlers. It starts with the first request, and a busy handler delays no probe.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::{Body, Incoming};
use hyper::http::request::Parts;
use parking_lot::Mutex;
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use crate::admission::Admission;
use crate::api::{Answer, Effect, Parameters, Problem, Request, Route};

const BODY_BYTES_MAX: usize = 8 << 20;
/// For routes that need no login.
const OPEN_BODY_BYTES_MAX: usize = 16 << 10;
/// The bodies of all requests together.
const BODIES_BYTES_MAX: usize = 64 << 20;
const BODY_WITHIN: Duration = Duration::from_secs(30);
/// Includes the changes whose clients have left.
const HANDLERS_MAX: usize = 512;
const BLOCKING_THREADS_MAX: usize = 4;
/// The parsers of schemas and queries recurse.
const STACK_BYTES: usize = 8 << 20;

/// Passes requests to the thread `http-api`.
pub(crate) struct Worker {
    jobs: Mutex<Option<mpsc::UnboundedSender<Job>>>,
    handlers: Arc<Semaphore>,
    body_bytes: Arc<Semaphore>,
}

/// An admitted request whose body is not read yet.
pub(crate) struct Call {
    pub(crate) route: &'static Route,
    pub(crate) parameters: Parameters,
    pub(crate) head: Parts,
    pub(crate) body: Incoming,
    /// Becomes false when the body has been read.
    pub(crate) is_unread: Arc<AtomicBool>,
    pub(crate) admission: Admission,
}

struct Job {
    call: Call,
    body_bytes: Arc<Semaphore>,
    answer: oneshot::Sender<Result<Answer, Problem>>,
    _turn: OwnedSemaphorePermit,
}

impl Default for Worker {
    fn default() -> Worker {
        let [handlers, body_bytes] = [HANDLERS_MAX, BODIES_BYTES_MAX].map(|permits| Arc::new(Semaphore::new(permits)));
        Worker { jobs: Mutex::default(), handlers, body_bytes }
    }
}

impl Worker {
    /// Runs the handler. Dropping the future cancels it, unless it changes something.
    pub(crate) async fn run(&self, call: Call) -> Result<Answer, Problem> {
        let turn = Arc::clone(&self.handlers).try_acquire_owned().map_err(|_| busy("requests"))?;
        let (answer, answered) = oneshot::channel();
        self.send(Job { call, body_bytes: Arc::clone(&self.body_bytes), answer, _turn: turn })?;
        answered.await.unwrap_or_else(|_| {
            Err(Problem::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "INTERNAL",
                "the handler failed; the node's log has the cause",
            ))
        })
    }

    fn send(&self, job: Job) -> Result<(), Problem> {
        let mut jobs = self.jobs.lock();
        if jobs.as_ref().is_none_or(mpsc::UnboundedSender::is_closed) {
            let (sender, receiver) = mpsc::unbounded_channel();
            let thread = std::thread::Builder::new().name("http-api".to_owned()).stack_size(STACK_BYTES);
            thread
                .spawn(move || serve(receiver))
                .map_err(|error| Problem::unavailable(format!("the system could not create a thread: {error}")))?;
            *jobs = Some(sender);
        }
        // A job that is not taken drops its sender, which fails the request.
        _ = jobs.as_ref().map(|jobs| jobs.send(job).is_ok());
        Ok(())
    }
}

/// Returns the refusal of a request beyond a limit of the API.
pub(crate) fn busy(resource: &str) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "BUSY", format!("the API has reached its limit of {resource}"))
        .fix("retry later, or use another node")
}

fn serve(mut jobs: mpsc::UnboundedReceiver<Job>) {
    let runtime = Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .thread_name("http-work")
        .thread_stack_size(STACK_BYTES)
        .build_local(LocalOptions::default());
    match runtime {
        Ok(runtime) => runtime.block_on(async {
            while let Some(job) = jobs.recv().await {
                tokio::task::spawn_local(run(job));
            }
        }),
        Err(error) => tracing::warn!("the thread of the HTTP API could not start: {error}"),
    }
}

async fn run(Job { call, body_bytes, mut answer, _turn }: Job) {
    let Call { route, parameters, head, body, is_unread, admission } = call;
    let handling = async {
        let reading = timeout(BODY_WITHIN, read(body, route.effect, &body_bytes));
        let late = |_| Problem::new(StatusCode::REQUEST_TIMEOUT, "BODY_TIMEOUT", "the body did not arrive within 30 s");
        let (body, _share) = reading.await.map_err(late)??;
        is_unread.store(false, Ordering::Relaxed);
        (route.handle)(Request::new(head, parameters, body, admission)).await
    };
    let result = tokio::select! {
        result = handling => result,
        () = answer.closed(), if route.effect != Effect::Changes => return,
    };
    _ = answer.send(result);
}

/// Returns the body with its share of `budget`. Memory grows with the bytes received, not with the announced length.
async fn read(
    mut body: Incoming,
    effect: Effect,
    budget: &Arc<Semaphore>,
) -> Result<(Bytes, OwnedSemaphorePermit), Problem> {
    let bytes_max = if effect == Effect::Open { OPEN_BODY_BYTES_MAX } else { BODY_BYTES_MAX };
    let take =
        |bytes: usize| Arc::clone(budget).try_acquire_many_owned(bytes as u32).map_err(|_| busy("memory for bodies"));
    let too_large = || {
        Problem::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "BODY_TOO_LARGE",
            format!("the body has more than {bytes_max} bytes"),
        )
        .fix("split the request")
    };
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(too_large());
    }
    let (mut whole, mut share) = (BytesMut::new(), take(0)?);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Problem::bad_request(format!("the body is incomplete: {error}")))?;
        let Some(piece) = frame.data_ref() else { continue };
        if whole.len() + piece.len() > bytes_max {
            return Err(too_large());
        }
        share.merge(take(piece.len())?);
        whole.extend_from_slice(piece);
    }
    Ok((whole.freeze(), share))
}
