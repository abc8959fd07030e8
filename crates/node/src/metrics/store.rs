//! Requests and bytes that this node has exchanged with the object store.

use chronik_runtime::config::Config;
use chronik_tier::{Operation, Usage};

use super::catalogue::{STORE_BYTES, STORE_FAILURES, STORE_REQUESTS};
use super::text::Text;

pub(super) fn write(text: &mut Text, config: &Config) {
    let operations = if config.tier.store.is_some() || config.backup.is_some() { &Operation::ALL[..] } else { &[] };
    let mut write = |metric, count: fn(Usage) -> u64| {
        let mut family = text.family(metric);
        operations.iter().for_each(|operation| family.sample(&[operation.name()], count(operation.usage()) as f64));
    };
    write(&STORE_REQUESTS, |usage| usage.requests);
    write(&STORE_BYTES, |usage| usage.bytes);
    write(&STORE_FAILURES, |usage| usage.failures);
}
