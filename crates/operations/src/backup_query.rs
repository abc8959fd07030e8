//! Asks a node for its part of a backup's point, or for the state of the continuous backup.

use std::collections::BTreeMap;

use chronik_client::backup::{self, Action, BackupQuery, BackupReply, JournalStatus, LogEnd};
use chronik_client::messages::ListTransactionsRequest;
use chronik_client::{ApiKey, Cluster, ClusterError, ErrorCode, NodeClient, To, Topics, Versions, message};
use chronik_state::partition::compaction::Expiry;
use chronik_units::time::now_ms;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};

use crate::{OperationError, if_served};

/// The reply of a node, or the reason why it gives none.
pub type Answer = Result<BackupReply, &'static str>;

/// The expiries of a node's replicas, by topic ID and partition, with times of this process's clock.
pub type Expiries = BTreeMap<(u128, i32), Expiry>;

/// Follows the journal's URL in the trouble of a writer that misses it. Released nodes tell that only by these words.
pub const DISAPPEARED: &str = "has disappeared";
pub const MOUNT: &str =
    "Mount its file system. If the journal is lost, `chronik-server backup take-over` begins a new one";
const UNSUPPORTED: &str = "a broker is not Chronik 0.13 or later, and cannot hold its transactions";
const DENIED: &str = "the user lacks ClusterAction on the cluster, which a hold of the transactions needs";

pub async fn ask(cluster: &Cluster, to: To<'_>, query: BackupQuery) -> Result<Answer, OperationError> {
    Ok(match if_served(cluster.ask(to, &request(query), Versions::new(0, 0), |_| 0).await)? {
        Some(response) if response.error_code == ErrorCode::ClusterAuthorizationFailed.code() => Err(DENIED),
        response => {
            response.and_then(|response| backup::from_fields(&response.unknown_tagged_fields)).ok_or(UNSUPPORTED)
        }
    })
}

/// Returns the status of the node that writes the journal, or else that of another node. None without a continuous backup.
pub async fn journal_status(cluster: &Cluster) -> Option<JournalStatus> {
    reply_of_writer(cluster).await?.status
}

pub fn has_disappeared(status: &JournalStatus) -> bool {
    status.trouble.as_ref().is_some_and(|trouble| trouble.contains(DISAPPEARED))
}

async fn reply_of_writer(cluster: &Cluster) -> Option<BackupReply> {
    let reply_at = async |to| ask(cluster, to, status_query()).await.ok()?.ok().filter(|reply| reply.status.is_some());
    let is_writer = |reply: &BackupReply| reply.status.as_ref().is_some_and(|status| status.writing_ms.is_some());
    let first = reply_at(To::Any).await?;
    let brokers = cluster.metadata(Topics::None).await.ok()?.brokers;
    let mut others: FuturesUnordered<_> = brokers.keys().map(|id| reply_at(To::Broker(*id))).collect();
    while !is_writer(&first)
        && let Some(other) = others.next().await
    {
        if other.as_ref().is_some_and(is_writer) {
            return other;
        }
    }
    Some(first)
}

/// Returns the status that one node has, if it answers.
pub async fn journal_status_of(cluster: &Cluster, node_id: i32) -> Option<JournalStatus> {
    ask(cluster, To::Broker(node_id), status_query()).await.ok()?.ok()?.status
}

/// Returns how far the clock of each node is at least ahead of this machine's, or behind it if negative. Leaves out the brokers
/// that do not tell their time, which is all of them if the user may not describe the cluster.
pub async fn clock_offsets_ms(cluster: &Cluster) -> Vec<i64> {
    let brokers = cluster.metadata(Topics::None).await.unwrap_or_default().brokers;
    let asked = brokers.into_keys().map(|id| async move {
        let asked_ms = now_ms();
        offset_ms(&ask(cluster, To::Broker(id), status_query()).await.ok()?.ok()?, asked_ms)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns the status of the journal at `url`, and that offset if the node which has answered writes the journal.
pub async fn journal_status_at(cluster: &Cluster, url: &str) -> Option<(JournalStatus, Option<i64>)> {
    let asked_ms = now_ms();
    let reply = reply_of_writer(cluster).await?;
    let offset_ms = offset_ms(&reply, asked_ms);
    let status = reply.status.filter(|status| status.url == url)?;
    let offset_ms = status.writing_ms.and(offset_ms);
    Some((status, offset_ms))
}

fn offset_ms(reply: &BackupReply, asked_ms: i64) -> Option<i64> {
    reply.now_ms.map(|node_ms| node_ms.saturating_sub(node_ms.max(asked_ms).min(now_ms())))
}

/// Asks for the expiries of these partitions. Returns none if the broker keeps none, or the user may not describe the cluster.
pub async fn expiries(cluster: &Cluster, to: To<'_>, logs: &[(u128, i32)]) -> Result<Option<Expiries>, OperationError> {
    Ok(ask(cluster, to, expiries_query(logs.iter().map(|log| (*log, 0)))).await?.ok().map(expiries_in))
}

/// The same over one connection, each with the end of its copy. The answer lacks a restored log that cannot tell for that offset.
pub async fn expiries_of(node: &mut NodeClient, logs: &[((u128, i32), i64)]) -> Result<Option<Expiries>, ClusterError> {
    if node.version(ApiKey::ListTransactions, Versions::new(0, 0)).is_err() {
        return Ok(None);
    }
    let response = node.ask(&request(expiries_query(logs.iter().copied())), Versions::new(0, 0)).await?;
    Ok(backup::from_fields::<BackupReply>(&response.unknown_tagged_fields).map(expiries_in))
}

fn expiries_query(logs: impl Iterator<Item = ((u128, i32), i64)>) -> BackupQuery {
    let logs = logs.map(|((id, index), end_offset)| LogEnd { topic_id: id.to_be_bytes().to_vec(), index, end_offset });
    BackupQuery { action: Action::Expiries.into(), logs: logs.collect(), ..BackupQuery::default() }
}

fn expiries_in(reply: BackupReply) -> Expiries {
    let now_ms = now_ms();
    let expiries = reply.expiries.into_iter().map(|found| {
        let expiry = Expiry {
            end_offset: found.end_offset,
            removed_ms: now_ms.saturating_sub(found.removed_age_ms),
            retention_ms: found.retention_ms,
            earlier_retention_ms: found.earlier_retention_ms,
            raised_ms: now_ms.saturating_sub(found.raised_age_ms),
        };
        ((u128::from_be_bytes(found.topic_id[..].try_into().unwrap_or_default()), found.index), expiry)
    });
    expiries.collect()
}

pub fn status_query() -> BackupQuery {
    BackupQuery { action: Action::Status.into(), ..BackupQuery::default() }
}

pub(crate) fn request(query: BackupQuery) -> ListTransactionsRequest {
    // A broker that ignores the query lists nothing.
    message!(ListTransactionsRequest {
        state_filters: vec!["Dead".into()],
        unknown_tagged_fields: backup::to_fields(&query)
    })
}
