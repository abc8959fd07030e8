//! Metrics of quotas and connection limits.

use chronik_kafka::quota::{QuotaManager, QuotaMetrics};
use chronik_state::access::quota::{AddressRefusal, QuotaKind};

use super::catalogue::{QUOTA_BUCKETS, QUOTA_REFUSED_CONNECTIONS, QUOTA_THROTTLE_TIME, QUOTA_THROTTLES};
use super::text::Text;

const REFUSALS: [AddressRefusal; 2] = [AddressRefusal::Count, AddressRefusal::Rate];

pub(super) fn quotas(text: &mut Text, quotas: &QuotaManager) {
    let QuotaMetrics { throttles, throttle_ms, refusals } = quotas.metrics();
    for (metric, counters, divisor) in [(&QUOTA_THROTTLES, throttles, 1.0), (&QUOTA_THROTTLE_TIME, throttle_ms, 1000.0)]
    {
        let mut family = text.family(metric);
        for kind in QuotaKind::ALL {
            family.sample(&[kind.name()], counters[kind as usize].value() as f64 / divisor);
        }
    }
    let mut family = text.family(&QUOTA_REFUSED_CONNECTIONS);
    for refusal in REFUSALS {
        family.sample(&[refusal.name()], refusals[refusal as usize].value() as f64);
    }
    text.one(&QUOTA_BUCKETS, quotas.bucket_count() as f64);
}
