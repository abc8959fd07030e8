//! Charges created and deleted partitions to `controller_mutation_rate` (KIP-599).

use chronik_runtime::clock::steady_ms;
use chronik_state::access::quota::{QuotaKind, limit_mutations};
use chronik_state::metadata::{Controller, Decision, MetadataError};
use chronik_wire::{ApiKey, RequestHeader};

use super::{Client, QuotaManager};
use crate::context::ConnectionContext;

/// The mutations of one request.
pub(crate) struct Mutations<'a> {
    client: Option<Client<'a>>,
    /// False for versions without THROTTLING_QUOTA_EXCEEDED, which are served and then muted.
    refuses: bool,
    throttle_ms: u32,
}

impl<'a> Mutations<'a> {
    pub(crate) fn new(manager: &'a QuotaManager, connection: &'a ConnectionContext, header: &'a RequestHeader) -> Self {
        let is_old = matches!(
            (header.api_key, header.api_version),
            (ApiKey::CreateTopics, ..6) | (ApiKey::DeleteTopics, ..5) | (ApiKey::CreatePartitions, ..3)
        );
        let client = Client::of(manager, connection, header.client_id.as_deref());
        Mutations { client, refuses: !is_old, throttle_ms: 0 }
    }

    /// Charges the topics of a decision of `controller`, and takes those out that exceed the quota.
    pub(crate) fn limit<T>(
        &mut self,
        controller: &Controller,
        mut decision: Decision<Vec<Result<T, MetadataError>>>,
    ) -> Decision<Vec<Result<T, MetadataError>>> {
        limit_mutations(&mut decision, controller.image(), &mut |partitions| self.admit(partitions));
        decision
    }

    /// Charges the partitions of one topic. Returns false if the topic has to wait.
    pub(crate) fn admit(&mut self, partitions: usize) -> bool {
        let Some(client) = &self.client else { return true };
        let (amount, now_ms) = (partitions as f64, steady_ms());
        let throttle_ms = client.with_usage(QuotaKind::Mutations, |usage, quota, settings| match self.refuses {
            true => usage.try_charge(quota, amount, settings, now_ms).err().unwrap_or(0),
            false => usage.charge(quota, amount, settings, now_ms),
        });
        self.throttle_ms = self.throttle_ms.max(throttle_ms.unwrap_or(0));
        !self.refuses || throttle_ms.unwrap_or(0) == 0
    }

    /// Returns the throttle time for the response. The node that has the client's connection mutes it.
    pub(crate) fn throttle_time_ms(&self) -> i32 {
        i32::try_from(self.throttle_ms).unwrap_or(i32::MAX)
    }
}

impl Drop for Mutations<'_> {
    fn drop(&mut self) {
        if let Some(client) = &self.client {
            client.report(QuotaKind::Mutations, self.throttle_ms);
        }
    }
}
