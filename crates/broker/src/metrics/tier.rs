//! Tiered storage. A node without a store and without tiered topics has none of these series.

use super::catalogue::*;
use super::text::Text;
use crate::node::Node;
use crate::tier::status::{self, Work};

pub(super) fn write(text: &mut Text, node: &Node) {
    let replicas = crate::tier::replicas(node);
    if node.tier.is_none() && replicas.is_empty() {
        return;
    }
    let statuses: Vec<_> = replicas.iter().filter_map(|partition| status::of(node, partition)).collect();
    text.one(&TIER_LAG_BYTES, statuses.iter().map(|status| status.lag_bytes).sum::<u64>() as f64);
    text.one(&TIER_LAG_SECONDS, statuses.iter().map(|status| status.lag_ms).max().unwrap_or(0) as f64 / 1e3);
    text.one(&TIER_FAILING, statuses.iter().filter(|status| status.error.is_some()).count() as f64);
    let led =
        || replicas.iter().filter(|partition| partition.leads_in().is_some()).map(|partition| partition.tiered_log());
    text.one(&TIER_STORED_BYTES, led().map(|log| log.bytes()).sum::<u64>() as f64);
    text.one(&TIER_SEGMENTS, led().map(|log| log.segment_count()).sum::<usize>() as f64);
    let Some(tier) = &node.tier else { return };
    text.one(&TIER_CACHE_BYTES, tier.loads.cache_bytes() as f64);
    text.one(&TIER_COPIED_BYTES, tier.copied_bytes.value() as f64);
    let mut failures = text.family(&TIER_FAILURES);
    for work in Work::ALL {
        failures.sample(&[work.as_str()], tier.board.failure_counts[work as usize].value() as f64);
    }
}
