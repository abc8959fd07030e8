//! Metrics of log compaction.

use std::sync::Arc;

use chronik_replica::cleaner::LogCleaner;

use super::catalogue::{
    COMPACTION_BYTES, COMPACTION_FAILING, COMPACTION_PASSES, COMPACTION_REMOVED_BYTES, COMPACTION_SECONDS,
};
use super::text::Text;

pub(super) fn compaction(text: &mut Text, cleaner: &Arc<LogCleaner>) {
    let all = Vec::from_iter(cleaner.all().map(|cleaner| cleaner.status()));
    let partitions = || all.iter().flat_map(|status| status.partitions.values());
    let mut bytes = text.family(&COMPACTION_BYTES);
    bytes.sample(&["clean"], partitions().map(|partition| partition.clean_bytes).sum::<u64>() as f64);
    bytes.sample(&["dirty"], partitions().map(|partition| partition.dirty_bytes).sum::<u64>() as f64);
    text.one(&COMPACTION_FAILING, partitions().filter(|partition| partition.failed_at.is_some()).count() as f64);
    text.one(&COMPACTION_PASSES, all.iter().map(|status| status.passes).sum::<u64>() as f64);
    text.one(&COMPACTION_REMOVED_BYTES, all.iter().map(|status| status.removed_bytes).sum::<u64>() as f64);
    text.one(&COMPACTION_SECONDS, all.iter().map(|status| status.busy.as_secs_f64()).sum::<f64>());
}
