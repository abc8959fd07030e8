//! Asks the transaction coordinator about the partitions in which a produce request opens a transaction (KIP-890).
//!
//! All partitions of a request share one question. The connection serves no later request meanwhile, so batches keep their order.

use chronik_coordinator::thread::ThreadContext;
use chronik_log::batch::BatchView;
use chronik_runtime::turn::Turns;
use chronik_state::ids::{LogId, ProducerEpoch, ProducerId};
use chronik_state::metadata::{Image, TRANSACTION_VERSION};
use chronik_state::partition::producers::Guard;
use chronik_wire::ErrorCode;
use chronik_wire::produce::ProduceRequest;
use rustc_hash::FxHashMap;

use super::{ProduceApis, topic_id};
use crate::authorizer::{Access, Operation, Resource};
use crate::errors::Failure;

/// Clients know TRANSACTION_ABORTABLE from this version of Produce on.
const ABORTABLE_VERSION: i16 = 11;
/// From this version on, the leader adds the partitions to the transaction.
const ADDING_VERSION: i16 = 12;

/// The guard or the error for each partition that has no open transaction of the producer.
#[derive(Default)]
pub(super) struct Verified {
    partitions: FxHashMap<LogId, Result<Guard, Failure>>,
    producer: Option<(ProducerId, ProducerEpoch)>,
}

impl Verified {
    pub(super) async fn ask(
        apis: &ProduceApis,
        thread: &ThreadContext,
        access: Access<'_>,
        image: &Image,
        request: &ProduceRequest<'_>,
        transactional_id: &str,
        version: i16,
    ) -> Box<Self> {
        let adds = version >= ADDING_VERSION;
        let mut verified = Box::<Verified>::default();
        verified.take_guards(apis, access, image, request, adds && image.feature_level(TRANSACTION_VERSION) >= 2).await;
        let guarded = verified.partitions.iter().filter(|(_, guard)| guard.is_ok());
        let named =
            guarded.filter_map(|(id, _)| Some((*id, (image.topic_by_id(id.topic)?.name.to_string(), id.partition))));
        let (ids, names): (Vec<_>, Vec<_>) = named.unzip();
        let must_ask = !ids.is_empty() && (adds || apis.dynamic.load().verifies_transactions);
        if let Some((producer_id, producer_epoch)) = verified.producer.filter(|_| must_ask) {
            let codes = apis
                .transaction_coordinator
                .add_or_verify(thread, transactional_id, producer_id, producer_epoch, &names, !adds)
                .await;
            let refused = ids.into_iter().zip(codes).filter(|(_, code)| *code != ErrorCode::None);
            verified.partitions.extend(refused.map(|(id, code)| (id, Err(failure(code, version)))));
        }
        verified
    }

    pub(super) fn guard(&self, id: LogId) -> Result<Option<Guard>, Failure> {
        self.partitions.get(&id).cloned().transpose()
    }

    /// Skips denied topics, unknown partitions and malformed batches: the append refuses them.
    async fn take_guards(
        &mut self,
        apis: &ProduceApis,
        access: Access<'_>,
        image: &Image,
        request: &ProduceRequest<'_>,
        bumps_epoch: bool,
    ) {
        let mut turns = Turns::default();
        for topic in request.topics() {
            let Ok(topic_id) = topic_id(image, &topic) else { continue };
            if !image
                .topic_by_id(topic_id)
                .is_some_and(|found| access.allows(Operation::Write, Resource::Topic(&found.name)))
            {
                continue;
            }
            for sent in topic.partitions() {
                turns.step().await;
                let id = LogId { topic: topic_id, partition: sent.index };
                let batch = sent.records.and_then(|records| BatchView::parse(records).ok());
                let batch = batch.filter(|batch| batch.is_transactional() && batch.producer_id() >= 0);
                if let Some(batch) = batch.filter(|_| image.partition(id.topic, id.partition).is_some()) {
                    let guard = self.take_guard(apis, id, &batch, bumps_epoch).transpose();
                    self.partitions.extend(guard.map(|guard| (id, guard)));
                }
            }
        }
    }

    fn take_guard(
        &mut self,
        apis: &ProduceApis,
        id: LogId,
        batch: &BatchView<'_>,
        bumps_epoch: bool,
    ) -> Result<Option<Guard>, Failure> {
        let producer = (batch.producer_id(), batch.producer_epoch());
        if *self.producer.get_or_insert(producer) != producer {
            let message = "the transactional batches of a request must have the same producer id and epoch";
            return Err(Failure { code: ErrorCode::InvalidProducerIdMapping, message: Some(message.to_owned()) });
        }
        let partition = apis.partitions.partition(id).ok_or(ErrorCode::NotLeaderOrFollower)?;
        Ok(partition.begin_verification(producer.0, producer.1, batch.base_sequence(), bumps_epoch)?)
    }
}

/// Translates the coordinator's error into one that a producer of this version handles.
fn failure(code: ErrorCode, version: i16) -> Failure {
    // Every client retries this code, and without a metadata request.
    let retry = ErrorCode::NotEnoughReplicas;
    let translated = match code {
        ErrorCode::ConcurrentTransactions if version < ADDING_VERSION => retry,
        ErrorCode::NetworkException
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator
        | ErrorCode::OperationNotAttempted => retry,
        ErrorCode::TransactionAbortable if version < ABORTABLE_VERSION => ErrorCode::InvalidTxnState,
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        code => code,
    };
    let message =
        format!("the coordinator did not confirm that the partition is part of the transaction: {}", code.name());
    Failure { code: translated, message: Some(message) }
}
