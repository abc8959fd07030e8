//! Serves a request of the REST API: catches up, decides, and appends if the log still ends where the decision saw it end.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use chronik_log::records::BatchBuilder;
use chronik_runtime::clock::now_ms;
use chronik_runtime::ids::random_u32;
use chronik_schema_registry::{
    Access, Code, Operation, Outcome, Record, Registry, Request, Resource, Response, Rights,
};
use tokio::time::{Instant, sleep, timeout_at};
use tracing::info;

use crate::copy::Position;
use crate::error::StoreError;
use crate::messages::{Action, Status};
use crate::store::SchemaStore;
use crate::topic;

/// The time for one request, with all attempts.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a conflict, in which the node whose turn it is can append.
const CONFLICT_PAUSE: Duration = Duration::from_millis(1);

/// Answers whether the ACLs allow the caller an operation, on any thread.
pub type SharedRights = Arc<dyn Fn(Operation, Resource<'_>) -> bool + Send + Sync>;

/// A [`Request`] that can move to another thread.
pub struct OwnedRequest {
    pub method: String,
    pub path: String,
    pub query: String,
    pub content_type: Option<String>,
    pub accept: Option<String>,
    pub body: Bytes,
    pub rights: SharedRights,
    /// The node refuses all changes over HTTP.
    pub is_read_only: bool,
}

pub struct Served {
    pub response: Response,
    pub effect: Effect,
}

/// Whether a request has changed the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    None,
    Changed,
    /// An append was sent, and not confirmed.
    Unknown,
}

impl OwnedRequest {
    pub fn borrowed(&self) -> Request<'_> {
        Request {
            method: &self.method,
            path: &self.path,
            query: &self.query,
            content_type: self.content_type.as_deref(),
            accept: self.accept.as_deref(),
            body: &self.body,
            is_below_level_10: false,
        }
    }
}

impl SchemaStore {
    /// Answers the requests that need neither the leader nor another thread: known ids, and those that show no subject.
    pub fn serve_at_once(&self, owned: &OwnedRequest) -> Option<Response> {
        let (request, rights) = (owned.borrowed(), Rights(&*owned.rights));
        let response = match request.target().map(|target| target.route.access) {
            Err(error) => request.refuse(&error),
            Ok(Access::Open) => match Registry::new(self.0.options.clone()).handle(&request, rights, 0) {
                Outcome::Answer(response) | Outcome::Append { response, .. } => response,
            },
            Ok(Access::ById) if !request.needs_parsed_schema() => {
                let topic = topic::find(&self.0.handles.metadata.image()).ok()?;
                let copy = self.0.follower.copy.try_read()?;
                copy.as_ref().filter(|copy| copy.topic() == topic)?.registry.handle_known_id(&request, rights)?
            }
            Ok(_) => return None,
        };
        Some(self.count(response))
    }

    /// Answers any request. If the future is dropped, a change may still take effect.
    pub async fn serve(&self, request: &Arc<OwnedRequest>) -> Served {
        let mut effect = Effect::None;
        let served = self.decide_and_append(request, Instant::now() + REQUEST_TIMEOUT, &mut effect).await;
        let response = served.unwrap_or_else(|error| request.borrowed().refuse(&error.into()));
        Served { response: self.count(response), effect }
    }

    /// Returns the reason why the registry forbids a downgrade below level 10, with the steps to take.
    pub async fn objection_to_level_9(self) -> Option<String> {
        if !topic::exists(&self.0.handles.metadata.image()) {
            return None;
        }
        let found = match self.catch_up(Instant::now() + REQUEST_TIMEOUT).await {
            Ok(()) => self.with_copy(|copy| copy.registry.id_that_needs_level_10()).await,
            Err(_) => None,
        };
        let Some(found) = found else {
            return Some(
                "The schema registry cannot be read, and its schemas may need level 10. Try again.".to_owned(),
            );
        };
        found.map(|id| {
            format!("The Protobuf schema with the id {id} needs level 10. Delete its versions permanently first.")
        })
    }

    async fn decide_and_append(
        &self,
        request: &Arc<OwnedRequest>,
        deadline: Instant,
        effect: &mut Effect,
    ) -> Result<Response, StoreError> {
        if let Some(response) = self.catch_up_unless_known(request, deadline).await? {
            return Ok(response);
        }
        let (mut turn, mut has_skipped) = (None, false);
        loop {
            let shared = Arc::clone(request);
            let is_below_level_10 = !self.0.handles.metadata.image().is_level_10();
            let decide = self.with_copy(move |copy| {
                let request = Request { is_below_level_10, ..shared.borrowed() };
                (copy.registry.handle(&request, Rights(&*shared.rights), now_ms()), copy.position)
            });
            match decide.await {
                Some((Outcome::Answer(response), _)) => return Ok(response),
                Some(_) if request.is_read_only => {
                    let message = "This node refuses all changes over HTTP, because http.read_only is set.";
                    return Ok(request.borrowed().refuse(&Code::Forbidden.because(message)));
                }
                Some(_) if self.0.handles.config.follows() => {
                    let message =
                        "This node is a read-only follower. Send changes to the schema registry of its leader.";
                    return Ok(request.borrowed().refuse(&Code::Forbidden.because(message)));
                }
                Some((Outcome::Append { records, response, .. }, position)) => {
                    if turn.is_none() {
                        let waited = timeout_at(deadline, self.0.writer.lock()).await;
                        turn = Some(waited.map_err(|_| self.last_failure("other changes are still waiting"))?);
                        if position.map_or(0, |at| at.end_offset) != self.0.follower.end_offset.load(Ordering::Relaxed)
                        {
                            continue;
                        }
                    }
                    match position {
                        None => self.create_topic(deadline).await?,
                        Some(position) if !has_skipped && self.needs_gap(position).await => {
                            has_skipped = self.skip_ids(position, deadline).await?;
                        }
                        Some(position) if self.append(position, &records, false, deadline, effect).await? => {
                            // Known ids are answered from the copy alone, and the client may have deleted one.
                            let _ = self.0.follower.catch_up(deadline).await;
                            return Ok(response);
                        }
                        Some(_) => sleep(CONFLICT_PAUSE).await,
                    }
                }
                // The topic was deleted or replaced a moment ago.
                None => {}
            }
            if Instant::now() >= deadline {
                return Err(StoreError::unavailable("other changes kept coming first"));
            }
            self.catch_up(deadline).await?;
        }
    }

    /// Catches up, or returns the response to the lookup of an id that the copy has, if that needs no leader or there is none.
    async fn catch_up_unless_known(
        &self,
        request: &Arc<OwnedRequest>,
        deadline: Instant,
    ) -> Result<Option<Response>, StoreError> {
        let target = request.borrowed().target();
        if !target.is_ok_and(|target| target.route.access == Access::ById) {
            return self.catch_up(deadline).await.map(|()| None);
        }
        let mut failure = None;
        loop {
            let (shared, has_failed) = (Arc::clone(request), failure.is_some());
            let topic = topic::find(&self.0.handles.metadata.image())?;
            let look_up = self.with_copy(move |copy| {
                let (request, rights) = (shared.borrowed(), Rights(&*shared.rights));
                match (copy.topic() == topic, has_failed) {
                    (false, _) => None,
                    (true, false) => copy.registry.handle_known_id(&request, rights),
                    (true, true) => copy.registry.handle_id_without_leader(&request, rights),
                }
            });
            if let Some(response) = look_up.await.flatten() {
                return Ok(Some(response));
            }
            if let Some(error) = failure {
                self.pause_after(error, deadline).await?;
            }
            let Err(error) = self.0.follower.catch_up(deadline).await else { return Ok(None) };
            failure = Some(error);
        }
    }

    pub(crate) async fn catch_up(&self, deadline: Instant) -> Result<(), StoreError> {
        while let Err(error) = self.0.follower.catch_up(deadline).await {
            self.pause_after(error, deadline).await?;
        }
        Ok(())
    }

    async fn create_topic(&self, deadline: Instant) -> Result<(), StoreError> {
        let image = self.0.handles.metadata.image();
        if !image.is_level_8() {
            return Err(StoreError::Unusable(format!(
                "it needs chronik.version 8, and the cluster is at {}; upgrade all nodes, then run chronik-server cluster upgrade",
                image.chronik_version()
            )));
        }
        while let Err(error) = self.0.follower.link.ask(Action::Create, None, Bytes::new()).await {
            self.pause_after(error, deadline).await?;
        }
        Ok(())
    }

    /// One gap serves all restores of other topics: the ids after it are random, unlike those of another registry.
    async fn needs_gap(&self, position: Position) -> bool {
        let has_restored_records = self.0.handles.metadata.image().has_restored_records();
        self.may_lack_ids(position)
            || (has_restored_records && self.with_copy(|copy| copy.registry.has_gap()).await != Some(true))
    }

    fn may_lack_ids(&self, position: Position) -> bool {
        self.0.handles.metadata.image().may_lack_schema_ids(position.last_epoch)
    }

    /// Appends a gap in the ids after `position`. Returns false if the log has other records there.
    async fn skip_ids(&self, position: Position, deadline: Instant) -> Result<bool, StoreError> {
        let decide =
            self.with_copy(move |copy| (copy.position == Some(position)).then(|| copy.registry.skip_ids(random_u32())));
        let Some(records) = decide.await.flatten() else { return Ok(false) };
        let is_appended = self.append(position, &records, true, deadline, &mut Effect::None).await?;
        if is_appended {
            info!("new schema ids continue after a gap: records may carry ids that __schemas lacks");
        }
        Ok(is_appended)
    }

    /// Returns true when the records are committed after `position`. Returns false if the log has other records there, or
    /// needs a gap in the ids first.
    async fn append(
        &self,
        position: Position,
        records: &[Record],
        is_gap: bool,
        deadline: Instant,
        effect: &mut Effect,
    ) -> Result<bool, StoreError> {
        topic::check_writable(&self.0.handles.metadata.image())?;
        let (mut builder, timestamp_ms) = (BatchBuilder::new(), now_ms());
        records.iter().for_each(|record| builder.record(timestamp_ms, Some(&record.key), record.value.as_deref(), &[]));
        let batch = Bytes::copy_from_slice(builder.build().bytes());
        let mut action = Action::Append;
        loop {
            if !is_gap && self.may_lack_ids(position) {
                return Ok(false);
            }
            match self.0.follower.link.ask(action, Some(position), batch.clone()).await {
                Ok(response) if response.status() == Status::Done => {
                    self.0.counters.changes.fetch_add(1, Ordering::Relaxed);
                    *effect = Effect::Changed;
                    return Ok(true);
                }
                Ok(_) => {
                    self.0.counters.conflicts.fetch_add(1, Ordering::Relaxed);
                    return Ok(false);
                }
                Err(error) => {
                    // The condition makes the same batch safe to send again: the log takes it at most once.
                    (action, *effect) = (Action::AppendAgain, Effect::Unknown);
                    self.pause_after(error, deadline).await?;
                    if topic::find(&self.0.handles.metadata.image())? != Some(position.topic) {
                        return Ok(false);
                    }
                }
            }
        }
    }

    fn last_failure(&self, otherwise: &str) -> StoreError {
        self.0.follower.rounds.borrow().result.clone().err().unwrap_or_else(|| StoreError::unavailable(otherwise))
    }

    fn count(&self, response: Response) -> Response {
        let index = usize::from(response.status >= 400) + usize::from(response.status >= 500);
        self.0.counters.requests[index].fetch_add(1, Ordering::Relaxed);
        response
    }
}
