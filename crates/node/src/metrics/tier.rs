//! Tiered storage. A node without a store and without tiered topics declares these metrics, and has no series of them.

use chronik_replica::tier::TierManager;

use super::catalogue::*;
use super::text::Text;

pub(super) fn write(text: &mut Text, tier: &TierManager) {
    let (replicas, counters) = (tier.replicas(), tier.counters());
    let is_used = counters.is_some() || !replicas.is_empty();
    let mut one = |metric, value: f64| {
        let mut family = text.family(metric);
        if is_used {
            family.sample(&[], value);
        }
    };
    let statuses: Vec<_> = replicas.iter().filter_map(|partition| tier.status(partition)).collect();
    one(&TIER_LAG_BYTES, statuses.iter().map(|status| status.lag_bytes).sum::<u64>() as f64);
    one(&TIER_LAG_SECONDS, statuses.iter().map(|status| status.lag_ms).max().unwrap_or(0) as f64 / 1e3);
    let failing = statuses.iter().filter(|status| status.error.is_some()).count();
    one(&TIER_FAILING, failing.max(tier.topic_deletion_failure().is_some().into()) as f64);
    one(&TIER_OWNER_MISSING, counters.as_ref().is_some_and(|tier| tier.is_owner_missing).into());
    let led = || {
        replicas
            .iter()
            .filter(|partition| partition.epoch_as_leader().is_some())
            .map(|partition| partition.tiered_log())
    };
    one(&TIER_STORED_BYTES, led().map(|log| log.bytes()).sum::<u64>() as f64);
    one(&TIER_SEGMENTS, led().map(|log| log.segment_count()).sum::<usize>() as f64);
    one(&TIER_CACHE_BYTES, counters.as_ref().map_or(0.0, |tier| tier.cache_bytes as f64));
    one(&TIER_COPIED_BYTES, counters.as_ref().map_or(0.0, |tier| tier.copied_bytes as f64));
    let mut failures = text.family(&TIER_FAILURES);
    for (work, count) in counters.into_iter().flat_map(|tier| tier.failures) {
        failures.sample(&[work.as_str()], count as f64);
    }
}
