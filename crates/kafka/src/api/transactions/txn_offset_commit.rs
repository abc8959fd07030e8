//! TxnOffsetCommit (key 28): commits the offsets of a group as a part of a transaction. Versions 0 to 6.
//!
//! KIP-447 (the group fences old members, v3), KIP-890 (TRANSACTION_ABORTABLE, v4; no AddOffsetsToTxn, v5),
//! KIP-1319 (topic IDs, GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH, v6).

use chronik_state::group::{CommitPartition, CommitRequest};
use chronik_state::ids::TopicId;
use chronik_state::metadata::{Image, Topic};
use chronik_state::transaction::Producer;
use chronik_wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use chronik_wire::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use chronik_wire::{ErrorCode, message};

use super::TransactionApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{self, BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(TxnOffsetCommit, TransactionApis, InHandler);

const LOAD_IN_PROGRESS_VERSION: i16 = 2;
const ABORTABLE_VERSION: i16 = 4;
const ADDS_PARTITION_VERSION: i16 = 5;
const TOPIC_IDS_VERSION: i16 = 6;

async fn handle(request: Request<'_, TransactionApis>) -> Result<Reply, BadRequest> {
    let mut body: TxnOffsetCommitRequest = request.decode_large().await?;
    let image = request.apis.metadata.image();
    let mut access = check_access(&request, &body.transactional_id, &body.group_id);
    if access.is_ok() {
        let admitted = request.admit_group(&request.apis.metadata, &request.apis.group_coordinator, &body.group_id);
        access = admitted.await.map_err(|failure| failure.code);
    }
    let mut unknown = Vec::new();
    if access.is_ok() && request.version() >= TOPIC_IDS_VERSION {
        let lacks_name = body.topics.extract_if(.., |topic| {
            let found = image.topic_by_id(TopicId(*topic.topic_id.as_bytes()));
            found.inspect(|found| topic.name = found.name.to_string().into()).is_none()
        });
        unknown = lacks_name.collect();
    }
    let (denied, denial) = match access {
        Ok(()) => (
            request.access().take_denied(Operation::Read, &mut body.topics, |topic| &topic.name),
            ErrorCode::TopicAuthorizationFailed,
        ),
        Err(code) => (std::mem::take(&mut body.topics), code),
    };
    let mut codes = commit(&request, &body, &commit_request(&body, &image, request.version())).await.into_iter();
    let mut response = message!(TxnOffsetCommitResponse {});
    let allowed =
        body.topics.iter().map(|topic| (topic, open_topic(&image, &topic.name), ErrorCode::UnknownTopicOrPartition));
    let unknown = unknown.iter().map(|topic| (topic, None, ErrorCode::UnknownTopicId));
    for (topic, found, refusal) in allowed.chain(denied.iter().map(|topic| (topic, None, denial))).chain(unknown) {
        let partitions = topic.partitions.iter().map(|partition| {
            let partition_index = partition.partition_index;
            let code = found.filter(|found| found.partitions.contains_key(&partition_index)).and_then(|_| codes.next());
            let error_code = code.unwrap_or(refusal).code();
            message!(TxnOffsetCommitResponsePartition { partition_index, error_code })
        });
        response.topics.push(message!(TxnOffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect()
        }));
    }
    request.reply_large(response, body.topics.iter().map(|topic| topic.partitions.len()).sum()).await
}

/// Checks that the client may commit offsets of the group in this transaction.
pub(super) fn check_access(
    request: &Request<'_, TransactionApis>,
    transactional_id: &str,
    group_id: &str,
) -> Result<(), ErrorCode> {
    request.check(Operation::Write, Resource::TransactionalId(transactional_id))?;
    request.check(Operation::Read, Resource::Group(group_id))
}

/// A topic that is being deleted takes no offsets of a transaction, as it takes no records: its last backup would lack them.
fn open_topic<'a>(image: &'a Image, name: &str) -> Option<&'a Topic> {
    image.topic(name).map(|topic| &**topic).filter(|topic| !topic.is_closed())
}

/// Leaves out the partitions that do not exist.
fn commit_request(body: &TxnOffsetCommitRequest, image: &Image, version: i16) -> CommitRequest {
    let topics = body.topics.iter().filter_map(|topic| {
        let found = open_topic(image, &topic.name)?;
        let known = topic.partitions.iter().filter(|asked| found.partitions.contains_key(&asked.partition_index));
        let partitions = known.map(|asked| CommitPartition {
            partition: asked.partition_index,
            offset: asked.committed_offset,
            leader_epoch: asked.committed_leader_epoch,
            metadata: asked.committed_metadata.as_deref().map(str::to_owned),
        });
        Some((found.id, (found.name.to_string(), partitions.collect())))
    });
    let (topic_ids, topics) = topics.unzip();
    CommitRequest {
        group_id: body.group_id.to_string(),
        generation_id: body.generation_id_or_member_epoch,
        member_id: body.member_id.to_string(),
        group_instance_id: body.group_instance_id.as_deref().map(str::to_owned),
        retention_time_ms: None,
        knows_group_id_not_found: version >= TOPIC_IDS_VERSION,
        is_transactional: true,
        topic_ids,
        topics,
    }
}

/// Returns one code for each partition of `commit`.
async fn commit(
    request: &Request<'_, TransactionApis>,
    body: &TxnOffsetCommitRequest,
    commit: &CommitRequest,
) -> Vec<ErrorCode> {
    let count = commit.topics.iter().map(|(_, partitions)| partitions.len()).sum();
    if count == 0 || commit.group_id.is_empty() {
        return vec![ErrorCode::InvalidGroupId; count];
    }
    if let Err(error) = request.admit_commit(commit) {
        return vec![error; count];
    }
    let (version, producer) = (request.version(), Producer { id: body.producer_id, epoch: body.producer_epoch });
    let (coordinator, adds_partition) = (&request.apis.group_coordinator, version >= ADDS_PARTITION_VERSION);
    let code = match coordinator
        .commit_in_transaction(request.thread(), &body.transactional_id, producer, adds_partition, commit)
        .await
        .map_err(|error| Failure::from(error).code)
    {
        Ok(results) => {
            let results = results.into_iter().flat_map(|(_, partitions)| partitions);
            return results.map(|(_, error)| error.map_or(ErrorCode::None, errors::group)).collect();
        }
        Err(ErrorCode::CoordinatorLoadInProgress) if version < LOAD_IN_PROGRESS_VERSION => {
            ErrorCode::CoordinatorNotAvailable
        }
        Err(ErrorCode::TransactionAbortable) if version < ABORTABLE_VERSION => ErrorCode::InvalidTxnState,
        Err(code) => code,
    };
    vec![code; count]
}
