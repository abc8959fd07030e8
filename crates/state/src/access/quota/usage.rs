//! Measures clients against their quotas with leaky buckets, and computes their throttle times (ADR 0036).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hash::BuildHasher;

use super::{Quota, QuotaKind, QuotaSettings};

/// The most buckets of one [`Usage`]: about 4 MiB.
pub(super) const BUCKETS_MAX: usize = 65_536;
/// Fewer buckets than this are not searched for empty ones.
const SWEEP_MIN: usize = 256;
/// A fetch may always take the quota of this period, so that a throttled consumer does not fetch batch by batch.
const ALLOWANCE_MS_MIN: f64 = 100.0;

/// The usage of one quota, as the time that the quota needs to pay for it.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Bucket {
    level_ms: f64,
    updated_ms: i64,
    rate: f64,
}

impl Bucket {
    /// Adds `amount` under a quota of `rate` per second. Returns the milliseconds until the usage is within the burst.
    pub fn charge(&mut self, amount: f64, rate: f64, burst_ms: f64, now_ms: i64) -> u32 {
        self.drain(rate, now_ms);
        self.level_ms = (self.level_ms + amount * 1000.0 / rate).min(burst_ms + f64::from(i32::MAX));
        (self.level_ms - burst_ms) as u32
    }

    fn drain(&mut self, rate: f64, now_ms: i64) {
        // Threads read the clock before they take the lock, so the time can step back.
        let now_ms = now_ms.max(self.updated_ms);
        let level_ms = (self.level_ms - (now_ms - self.updated_ms) as f64).max(0.0);
        // A raised quota pays for earlier usage sooner. A lowered quota does not apply to earlier usage.
        *self = Bucket { level_ms: level_ms * (self.rate / rate).min(1.0), updated_ms: now_ms, rate };
    }
}

/// The buckets of the clients of one node. Clients choose their ids, so a bucket is found by a hash of the names, and
/// `S` must have a secret key.
#[derive(Debug, Default)]
pub struct Usage<S> {
    hasher: S,
    buckets: BTreeMap<u64, Bucket>,
    sweep_at: usize,
}

impl<S: BuildHasher> Usage<S> {
    /// Counts `amount` in the unit of the quota times seconds. Returns the throttle time in milliseconds.
    pub fn charge(&mut self, quota: &Quota<'_>, amount: f64, settings: &QuotaSettings, now_ms: i64) -> u32 {
        let burst_ms = if quota.kind == QuotaKind::Mutations { settings.mutation_burst_ms } else { settings.burst_ms };
        let bucket = self.bucket(quota, now_ms);
        let throttle_ms = bucket.charge(amount, quota.rate, burst_ms, now_ms);
        if quota.kind != QuotaKind::RequestTime {
            return throttle_ms;
        }
        // Heartbeats count too, and a pause of the node looks like request time: neither may end a member's session.
        bucket.level_ms = bucket.level_ms.min(2.0 * burst_ms);
        throttle_ms.min(settings.window_ms as u32)
    }

    /// Counts `amount` unless the quota is exceeded already. The error is the throttle time in milliseconds.
    pub fn try_charge(
        &mut self,
        quota: &Quota<'_>,
        amount: f64,
        settings: &QuotaSettings,
        now_ms: i64,
    ) -> Result<(), u32> {
        match self.charge(quota, 0.0, settings, now_ms) {
            0 => {
                self.charge(quota, amount, settings, now_ms);
                Ok(())
            }
            throttle_ms => Err(throttle_ms),
        }
    }

    /// Returns the bytes that the next fetch may take, which keeps its throttle time short.
    pub fn allowance(&mut self, quota: &Quota<'_>, settings: &QuotaSettings, now_ms: i64) -> usize {
        let bucket = self.bucket(quota, now_ms);
        bucket.drain(quota.rate, now_ms);
        let unused_ms = (settings.burst_ms - bucket.level_ms).max(ALLOWANCE_MS_MIN);
        ((unused_ms * quota.rate / 1000.0) as usize).max(1)
    }

    /// Returns the number of buckets in memory.
    pub fn bucket_count(&self) -> usize {
        self.buckets.len()
    }

    fn bucket(&mut self, quota: &Quota<'_>, now_ms: i64) -> &mut Bucket {
        if self.buckets.len() >= self.sweep_at {
            self.sweep(now_ms);
        }
        self.buckets.entry(self.hasher.hash_one((quota.kind, quota.shared_by))).or_default()
    }

    /// Removes the empty buckets. If too many remain, only the fullest stay.
    fn sweep(&mut self, now_ms: i64) {
        self.buckets.retain(|_, bucket| {
            bucket.drain(bucket.rate, now_ms);
            bucket.level_ms > 0.0
        });
        if let Some(excess) = self.buckets.len().checked_sub(BUCKETS_MAX / 2) {
            let mut levels: Vec<_> = self.buckets.iter().map(|(key, bucket)| (bucket.level_ms as u64, *key)).collect();
            let lowest_kept = *levels.select_nth_unstable(excess).1;
            self.buckets.retain(|key, bucket| (bucket.level_ms as u64, *key) >= lowest_kept);
        }
        self.sweep_at = (2 * self.buckets.len()).max(SWEEP_MIN);
    }
}
