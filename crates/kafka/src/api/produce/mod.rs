//! Produce (key 0): takes record batches. Versions 3 to 13; advertised from 0 because librdkafka turns compression off otherwise
//! (KAFKA-18659), and 0 to 2 are refused as Kafka does.
//!
//! A batch is checked before it is stored (`partition/validate.rs`). Where that takes long, because much has to be decompressed or
//! compressed anew, the request is begun, looked into on another thread (`net/examiner.rs`), and gone on with.
//!
//! The request is a view over the socket's buffer; the one copy is into the log's memory. The answer is encoded at once and
//! leaves when the log is durable up to the furthest batch. With acks=all and more replicas than one it waits for the high
//! watermark instead: see `committing.rs`. acks=0 has no answer: an error closes the connection, which is all such a client can
//! notice.
//!
//! KIP-98 (idempotence), KIP-467 (record errors, messages), KIP-516 (topic ids, v13), KIP-951 (current leader, v10),
//! KIP-890 (transactions: `produce/verify.rs`).

mod clients;
pub(crate) mod committing;
mod refused;
mod schemas;
mod stalled;
mod verify;

use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use chronik_controller::metadata::{Metadata, SubmitError};
use chronik_coordinator::thread::ThreadContext;
use chronik_coordinator::transaction::TransactionCoordinator;
use chronik_log::batch::BatchView;
use chronik_log::records::AcceptedIds;
use chronik_log::Admission;
use chronik_replica::partition::Waiter;
use chronik_replica::partition::append::{AppendInfo, ProduceError};
use chronik_replica::partition::appender::Appends;
use chronik_replica::partition::pending::PendingReplication;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::partition::validate::{self, INLINE_VALIDATION_BYTES, ProduceParams, Validated, ValidationBudget};
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::DynamicBrokerConfig;
use chronik_runtime::reactor::Position;
use chronik_runtime::settings::Settings;
use chronik_runtime::stores::{FIRST_STORE, StoreIndex, Stores};
use chronik_runtime::turn::Turns;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::{self, Image, topic_name};
use chronik_wire::produce::{PartitionResponse, ProduceRequest, RecordError, Topic, TopicRef};
use chronik_wire::{ErrorCode, Request, RequestHeader};
use tokio::time::Instant;

use crate::authorizer::{Access, Authorizer, Operation, Resource};
use crate::context::ConnectionContext;
use crate::errors::{self, BadRequest};
use crate::holdings::Holdings;
use crate::listeners::ClientListeners;
use crate::quota::QuotaManager;
use crate::quota::teams::BatchLimits;
use clients::Accepted;
use committing::{Committing, Open, Unwritten, Waits};
pub use schemas::SchemaSource;
use schemas::{Refresh, SchemaDoubt};
pub use stalled::StalledPartitions;
use verify::Verified;

/// The parts that the handler of Produce uses.
pub struct ProduceApis {
    /// The configuration at the start.
    pub config: Arc<Config>,
    /// The Kafka settings that a running node does not change.
    pub settings: Arc<Settings>,
    /// The broker configs that are stored in the metadata.
    pub dynamic: Arc<DynamicBrokerConfig>,
    /// Validates large compressed batches.
    pub blocking: Arc<BlockingPool>,
    /// The metadata of the cluster.
    pub metadata: Arc<Metadata>,
    /// The replicas on this node.
    pub partitions: Arc<PartitionRegistry>,
    /// Keeps the transactions.
    pub transaction_coordinator: Arc<TransactionCoordinator>,
    /// The advertised addresses and SASL mechanisms.
    pub listeners: Arc<ClientListeners>,
    /// Checks the ACLs.
    pub authorizer: Arc<Authorizer>,
    /// Charges the produced bytes to the quotas.
    pub quotas: Arc<QuotaManager>,
    /// Knows the owners of producer ids.
    pub holdings: Arc<Holdings>,
    /// The partitions that cannot commit while this node is isolated.
    pub stalled: StalledPartitions,
    /// Has the ids for topics that demand schemas. Without it, they accept no record.
    pub schemas: Option<Arc<dyn SchemaSource>>,
}

/// What became of a produce request.
pub(crate) enum Produced {
    /// The answer is encoded; it may leave once the log has come to this position, or at once.
    Answered { position: Option<Position> },
    /// It is not known yet what the answer is: the records have to come to other nodes.
    Committing(Box<Committing>),
    /// acks=0: there is none.
    NoAnswer,
    /// Nothing was taken, or nothing more: this store has no memory for this log at the moment.
    NoRoom(Option<Box<PartialProduce>>, StoreIndex, LogId),
    /// Some of its batches have to be looked into on another thread ([`examine_rest`]); then it is to be served again.
    TakesLong(Box<PartialProduce>),
}

/// A request that was served in part: its first partitions have their answer.
pub(crate) struct PartialProduce {
    /// When it was taken up.
    pub(crate) since: Instant,
    /// Results of the checks of the partitions that follow.
    pub(crate) examined: VecDeque<Result<Validated, ProduceError>>,
    verified: Option<Box<Verified>>,
    refresh: Refresh,
    accepted: Accepted,
    position: Option<Position>,
    open: Vec<Open>,
    unwritten: Vec<Unwritten>,
    partitions: Vec<PartitionResponse>,
}

impl PartialProduce {
    /// How many partitions have their answer.
    pub(crate) fn answered(&self) -> usize {
        self.partitions.len()
    }
}

/// Where one search through a request stops for the time being, so that batches that were compressed anew take no more memory.
const REBUILT_BYTES_MAX: usize = 16 << 20;

/// Looks into the batches of a request from the one behind the first `answered` on, for as long as `is_wanted`, and returns what it
/// found of one or more of them.
pub(crate) fn examine_rest(
    metadata: &Metadata,
    partitions: &PartitionRegistry,
    schemas: Option<&dyn SchemaSource>,
    frame: &[u8],
    answered: usize,
    is_wanted: impl Fn() -> bool,
) -> VecDeque<Result<Validated, ProduceError>> {
    let mut examined = VecDeque::new();
    let Ok((header, body)) = Request::split(frame) else { return examined };
    let Ok(request) = ProduceRequest::parse(body, header.api_version) else { return examined };
    let image = metadata.image();
    let origin = ProduceParams { version: header.api_version, all_replicas: false, now_ms: now_ms(), budget: ValidationBudget::Unlimited };
    let batches = request.topics().flat_map(|topic| {
        let id = topic_id(&image, &topic);
        topic.partitions().map(move |partition| (id, partition))
    });
    let mut rebuilt_bytes = 0;
    for (topic, sent) in batches.skip(answered) {
        let partition = topic.ok().and_then(|topic| partitions.partition(LogId { topic, partition: sent.index }));
        // A batch for a partition that is not here is refused before anything else is checked.
        let sound = partition.zip(sent.records).ok_or(ProduceError::NotLeader).and_then(|(partition, records)| {
            if let Some(restored) = chronik_replica::partition::restore::validate(records, &partition.settings()) {
                return restored;
            }
            let settings = partition.settings();
            let schemas = schemas.filter(|_| settings.validates_keys || settings.validates_values);
            let accepted = schemas.and_then(|schemas| schemas.accepted(partition.id.topic, &settings));
            let sound = validate::validate_with_ids(records, origin, &settings, accepted.as_deref())?;
            Ok(sound.expect("there is time for anything").1)
        });
        rebuilt_bytes += sound.as_ref().map_or(0, Validated::bytes);
        examined.push_back(sound);
        if rebuilt_bytes > REBUILT_BYTES_MAX || !is_wanted() {
            break;
        }
    }
    examined
}

/// Serves one produce request out of `frame`; the answer goes behind what is in `answers`. `waiter` is the connection's, made when
/// it is first needed: it is woken when something becomes of records that are to be committed. `partial` is what became of the same
/// frame before.
pub(crate) async fn serve(
    apis: &ProduceApis,
    thread: &ThreadContext,
    connection: &mut ConnectionContext,
    frame: &[u8],
    answers: &mut BytesMut,
    waiter: &mut Option<Arc<Waiter>>,
    partial: Option<Box<PartialProduce>>,
) -> Result<Produced, BadRequest> {
    let (header, body) = Request::split(frame)?;
    if !header.is_supported() {
        return Err(BadRequest::from(chronik_wire::FrameError::UnsupportedVersion {
            api_key: header.api_key,
            api_version: header.api_version,
        }));
    }
    let request = ProduceRequest::parse(body, header.api_version)?;
    if let Some((store, log)) = log_without_room(apis, thread.stores(), &request, frame.len()) {
        return Ok(Produced::NoRoom(partial, store, log));
    }
    // The verification and the appends must see the same partitions.
    let image = apis.metadata.image();
    let access = apis.authorizer.access(connection);
    let refusal = refusal(access, &request, &image);
    let verified = match request.transactional_id() {
        Some(id) if partial.is_none() && refusal.is_none() => {
            Some(Box::pin(Verified::ask(apis, thread, access, &image, &request, id, header.api_version)).await)
        }
        _ => None,
    };
    clients::admit(apis, thread.stores(), connection, &image, &request);
    let short_bytes = Cell::new(INLINE_VALIDATION_BYTES);
    let origin = ProduceParams {
        version: header.api_version,
        all_replicas: request.acks() == -1,
        now_ms: now_ms(),
        budget: ValidationBudget::Limited(&short_bytes),
    };
    let mut work = Work {
        apis,
        thread,
        connection: &*connection,
        image: &image,
        team_limits: None,
        accepted: Accepted::new(request.acks()),
        verified,
        refresh: Refresh::NotAsked,
        origin,
        examined: VecDeque::new(),
        position: None,
        open: Vec::new(),
        unwritten: Vec::new(),
        partitions: Vec::new(),
        replication: PendingReplication::default(),
        appends: thread.appends(),
        turns: Turns::default(),
    };
    let mut since = None;
    match partial {
        None => work.partitions.reserve_exact(request.partition_count()),
        Some(partial) => {
            let partial = *partial;
            since = Some(partial.since);
            (work.refresh, work.unwritten, work.accepted) = (partial.refresh, partial.unwritten, partial.accepted);
            (work.examined, work.verified) = (partial.examined, partial.verified);
            (work.position, work.open, work.partitions) = (partial.position, partial.open, partial.partitions);
        }
    }
    if !work.take_all(access, &request, refusal).await {
        let Work { examined, verified, refresh, accepted, position, open, unwritten, partitions, .. } = work;
        let since = since.unwrap_or_else(Instant::now);
        let partial = PartialProduce { since, examined, verified, refresh, accepted, position, open, unwritten, partitions };
        return Ok(Produced::TakesLong(Box::new(partial)));
    }
    tracing::trace!(peer = %connection.peer, version = header.api_version, partitions = work.partitions.len(), "produce");
    clients::count_request(apis, connection, work.accepted, &work.partitions, frame.len());
    let throttle_time_ms = apis.quotas.charge_produce(connection, &header, frame.len());
    work.answer(connection, &request, &header, throttle_time_ms, answers, waiter)
}

/// Returns a log that the request has to wait for. A slow disk or a stalled call holds up only the requests for its partitions.
fn log_without_room(apis: &ProduceApis, stores: &Stores, request: &ProduceRequest<'_>, bytes: usize) -> Option<(StoreIndex, LogId)> {
    stores.iter().find(|store| !store.storage.has_room(bytes))?;
    let image = apis.metadata.image();
    request.topics().find_map(|sent| {
        let topic = topic_id(&image, &sent).ok()?;
        let held = sent.partitions().filter_map(|sent| apis.partitions.partition(LogId { topic, partition: sent.index }));
        held.map(|partition| (partition.store, partition.id)).find(|(store, log)| stores.at(*store).lacks_room(*log, bytes))
    })
}

/// Why a partition took nothing, and which records were at fault (KIP-467).
struct NotTaken {
    failure: errors::Failure,
    record_errors: Vec<RecordError>,
    doubt: SchemaDoubt,
}

impl From<ErrorCode> for NotTaken {
    fn from(code: ErrorCode) -> Self {
        NotTaken { failure: code.into(), record_errors: Vec::new(), doubt: SchemaDoubt::None }
    }
}

impl From<errors::Failure> for NotTaken {
    fn from(failure: errors::Failure) -> Self {
        NotTaken { failure, record_errors: Vec::new(), doubt: SchemaDoubt::None }
    }
}

impl From<ProduceError> for NotTaken {
    fn from(refused: ProduceError) -> Self {
        let mut record_errors = Vec::new();
        if let ProduceError::Records { faults, timestamps } = &refused {
            record_errors.extend(faults.named.iter().map(|fault| {
                let message = validate::describe_fault(*fault, timestamps);
                RecordError { batch_index: fault.index, message: Some(message.into_boxed_str()) }
            }));
        }
        let doubt = match &refused {
            ProduceError::NeedsSchemaIds => SchemaDoubt::NeedsIds,
            ProduceError::Records { faults, .. } if validate::has_unknown_schema_id(faults) => SchemaDoubt::UnknownId,
            _ => SchemaDoubt::None,
        };
        NotTaken { failure: refused.into(), record_errors, doubt }
    }
}

/// The error for all partitions of a request, if there is one.
fn refusal(access: Access<'_>, request: &ProduceRequest<'_>, image: &Image) -> Option<ErrorCode> {
    if let Some(id) = request.transactional_id().filter(|_| access.principal().is_some() && is_transactional(request))
        && let Err(error) = access.check(Operation::Write, Resource::TransactionalId(id))
    {
        return Some(error);
    }
    if !matches!(request.acks(), -1..=1) {
        return Some(ErrorCode::InvalidRequiredAcks);
    }
    (request.transactional_id().is_some() && !image.allows_transactions()).then_some(ErrorCode::InvalidTxnState)
}

fn is_transactional(request: &ProduceRequest<'_>) -> bool {
    let mut batches = request.topics().flat_map(|topic| topic.partitions()).filter_map(|sent| sent.records);
    batches.any(|records| BatchView::parse(records).is_ok_and(|batch| batch.is_transactional()))
}

/// Returns the topic if this client may write to it.
fn writable_topic<'i>(access: Access<'_>, image: &'i Image, topic: &Topic<'_>) -> Result<&'i metadata::Topic, ErrorCode> {
    unless_internal(match topic.key() {
        TopicRef::Name(name) => access.topic(Operation::Write, image, name)?,
        TopicRef::Id(id) => access.topic_by_id(Operation::Write, image, TopicId(id))?,
    })
}

/// The topic that is meant, if clients may write to it.
fn topic_id(image: &Image, topic: &Topic<'_>) -> Result<TopicId, ErrorCode> {
    let found = match topic.key() {
        TopicRef::Name(name) => image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition)?,
        TopicRef::Id(id) => image.topic_by_id(TopicId(id)).ok_or(ErrorCode::UnknownTopicId)?,
    };
    unless_internal(found).map(|found| found.id)
}

fn unless_internal(found: &metadata::Topic) -> Result<&metadata::Topic, ErrorCode> {
    // Kafka lets in every client that calls itself `__admin_client`; what it wrote could keep groups from being read again.
    match topic_name::is_internal(&found.name) {
        true => Err(ErrorCode::InvalidTopicException),
        false => Ok(found),
    }
}

/// How many of the topic's partitions are among the first `answered` of the request; these are taken off.
fn skipped(topic: &Topic<'_>, answered: &mut usize) -> usize {
    if *answered == 0 {
        return 0;
    }
    let skipped = topic.partitions().count().min(*answered);
    *answered -= skipped;
    skipped
}

/// One request under way.
struct Work<'a> {
    apis: &'a ProduceApis,
    thread: &'a ThreadContext,
    connection: &'a ConnectionContext,
    image: &'a Image,
    /// The limits for the topic whose batches are being taken.
    team_limits: Option<BatchLimits<'a>>,
    accepted: Accepted,
    /// Present if the request has a transactional id.
    verified: Option<Box<Verified>>,
    refresh: Refresh,
    origin: ProduceParams<'a>,
    /// Results of another thread's checks of the next partitions.
    examined: VecDeque<Result<Validated, ProduceError>>,
    /// The furthest that any batch of the request waits for.
    position: Option<Position>,
    /// What waits for other nodes.
    open: Vec<Open>,
    unwritten: Vec<Unwritten>,
    partitions: Vec<PartitionResponse>,
    replication: PendingReplication,
    appends: Appends<'a>,
    turns: Turns,
}

impl Work<'_> {
    /// Takes the batches of all partitions that have no answer yet; false if it stopped at one that takes long.
    async fn take_all(&mut self, access: Access<'_>, request: &ProduceRequest<'_>, refusal: Option<ErrorCode>) -> bool {
        let mut answered = self.partitions.len();
        for topic in request.topics() {
            let image = self.image;
            match refusal.map_or_else(|| writable_topic(access, image, &topic), Err) {
                Ok(found) => {
                    self.team_limits = self.apis.quotas.batch_limits(image, &self.connection.caller, found);
                    let (first, results_before) = (skipped(&topic, &mut answered), self.partitions.len());
                    let is_whole = self.take_topic(&topic, found.id, first).await;
                    let results = &self.partitions[results_before..];
                    clients::count_topic(self.connection, &mut self.accepted, found.id, &topic, first, results);
                    if !is_whole {
                        return false;
                    }
                }
                Err(error) => {
                    for partition in topic.partitions().skip(skipped(&topic, &mut answered)) {
                        self.examined.pop_front();
                        self.partitions.push(PartitionResponse::failed(partition.index, error));
                    }
                }
            }
        }
        true
    }

    /// As [`Work::take_all`], for the partitions of one topic from the `first` on.
    async fn take_topic(&mut self, topic: &Topic<'_>, id: TopicId, first: usize) -> bool {
        for partition in topic.partitions().skip(first) {
            let mut response = PartitionResponse::new(partition.index);
            let (log, examined) = (LogId { topic: id, partition: partition.index }, self.examined.pop_front());
            let mut taken = match self.take(log, partition.records, examined, None) {
                Err(refused) if refused.doubt != SchemaDoubt::None => {
                    Box::pin(self.take_with_schemas(log, partition.records, refused)).await
                }
                taken => taken,
            };
            if let Ok(Some((appended, _))) = taken
                && appended.duplicate
                && let Err(error) = Box::pin(self.verify_duplicate(log, partition.records.unwrap_or_default(), appended)).await
            {
                self.open.retain(|open| open.index != self.partitions.len());
                taken = Err(error.into());
            }
            match taken {
                Ok(None) => return false,
                Ok(Some((taken, log_start_offset))) => {
                    response.base_offset = taken.base_offset;
                    response.log_append_time_ms = taken.log_append_time_ms;
                    response.log_start_offset = log_start_offset;
                }
                Err(NotTaken { failure, record_errors, .. }) => {
                    let failure = refused::settle(self.connection, log, partition.records, failure);
                    response.error = failure.code;
                    response.error_message = failure.message.map(String::into_boxed_str);
                    response.record_errors = record_errors;
                }
            }
            self.partitions.push(response);
            self.turns.step().await;
        }
        true
    }

    /// Takes what was sent for one partition. None if that takes long, and nothing happened.
    fn take(
        &mut self,
        id: LogId,
        records: Option<&[u8]>,
        examined: Option<Result<Validated, ProduceError>>,
        accepted: Option<&AcceptedIds>,
    ) -> Result<Option<(AppendInfo, i64)>, NotTaken> {
        if self.apis.config.follows() {
            return Err(errors::Failure::from(SubmitError::ReadOnly).into());
        }
        let partition = self.apis.partitions.partition(id).ok_or_else(|| self.not_held(id))?;
        if self.origin.all_replicas && self.apis.stalled.contains(&partition) {
            return Err(stalled::failure().into());
        }
        let records = records.ok_or_else(|| ProduceError::Invalid("a produce request must have records".to_owned()))?;
        if let Some(limits) = self.team_limits {
            self.apis.quotas.admit_team_batch(limits, self.connection, records, self.origin.now_ms)?;
        }
        let admission = self.verified.as_ref().map(|verified| verified.guard(id).map(Admission::Guarded)).transpose()?;
        let taken = partition.append_with_ids(records, self.origin, examined.transpose()?, admission, accepted, &mut self.replication)?;
        let Some(taken) = taken else { return Ok(None) };
        if !taken.duplicate {
            let (bytes, count) = (records.len() as u64, (taken.end_offset - taken.base_offset).unsigned_abs());
            self.thread.metrics().count_produced(bytes, count);
            let traffic = partition.traffic();
            traffic.bytes_in.add(bytes);
            traffic.records_in.add(count);
            self.appends.confirm_at(taken.position, &partition, taken.end_offset);
        }
        let log_start_offset = partition.start_offset();
        let AppendInfo { end_offset, leader_epoch, .. } = taken;
        let needs_commit = self.origin.all_replicas && partition.is_replicated();
        if !needs_commit {
            self.wait_for(taken.position);
        }
        if needs_commit || !partition.acknowledge_alone(end_offset) {
            if self.open.is_empty() {
                self.open.reserve_exact(self.partitions.capacity() - self.partitions.len());
            }
            self.open.push(Open { index: self.partitions.len(), partition, end_offset, leader_epoch, needs_commit });
        }
        Ok(Some((taken, log_start_offset)))
    }

    /// Fails if a duplicate may be the batch of another producer with the same id (ADR 0061).
    async fn verify_duplicate(&mut self, id: LogId, records: &[u8], duplicate: AppendInfo) -> Result<(), ProduceError> {
        let partition = self.apis.partitions.partition(id).ok_or(ProduceError::NotLeader)?;
        if !partition.may_share_producer_id(records, self.image) {
            return Ok(());
        }
        self.flush();
        partition.verify_duplicate(records, duplicate).await
    }

    /// Lets the batches so far be replicated and committed while the request waits.
    fn flush(&mut self) {
        self.replication.flush();
        self.appends = self.thread.appends();
    }

    /// Another node may hold it.
    fn not_held(&self, id: LogId) -> ErrorCode {
        match self.image.partition(id.topic, id.partition) {
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        }
    }

    /// Adds a batch's position to those that the response waits for.
    fn wait_for(&mut self, position: Position) {
        if position.store != FIRST_STORE {
            let store = Arc::clone(self.thread.store(position.store));
            return self.unwritten.push(Unwritten { index: self.partitions.len(), store, position });
        }
        self.position = Some(self.position.map_or(position, |before| before.and_separately(position)));
    }

    fn answer(
        self,
        connection: &ConnectionContext,
        request: &ProduceRequest<'_>,
        header: &RequestHeader,
        throttle_time_ms: i32,
        answers: &mut BytesMut,
        waiter: &mut Option<Arc<Waiter>>,
    ) -> Result<Produced, BadRequest> {
        if request.acks() == 0 {
            let failed = self.partitions.iter().find(|partition| partition.error != ErrorCode::None);
            return match failed {
                Some(partition) => Err(BadRequest::ProduceWithoutAcks(partition.error.name().to_owned())),
                None => Ok(Produced::NoAnswer),
            };
        }
        let mut response = request.response();
        response.partitions = self.partitions;
        response.throttle_time_ms = throttle_time_ms;
        if !self.open.is_empty() || !self.unwritten.is_empty() {
            let patience = Duration::from_millis(request.timeout_ms().max(0).unsigned_abs().into());
            // Who has gone is noticed when the answer is due.
            let patience = patience.min(self.apis.settings.connection_idle_max);
            let waits = Waits {
                open: self.open,
                unwritten: self.unwritten,
                position: self.position,
                deadline: Instant::now() + patience,
                waiter: Arc::clone(waiter.get_or_insert_default()),
            };
            return Ok(Produced::Committing(Committing::begin(response, header.clone(), waits)));
        }
        committing::encode(response, header, self.apis, connection, answers)?;
        Ok(Produced::Answered { position: self.position })
    }
}
