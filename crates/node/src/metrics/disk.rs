//! The use of the disk by each class of work, and the choices that the node has made from its measurements.

use chronik_log::disk::{ClassUsage, IoClass};
use chronik_runtime::stores::{DirectoryState, Stores};

use super::catalogue::{
    DATA_DIR_FREE, DATA_DIR_OFFLINE, DATA_DIR_TOTAL, DISK_COMMIT_DEPTH, DISK_COMMIT_LATENCY, DISK_COMMITS_INLINE,
    DISK_IO_BYTES, DISK_IO_REQUESTS, DISK_IO_WAIT, DISK_WINDOW, DISK_WRITE_ONCE, RECORDS_LOST,
};
use super::text::Text;

pub(super) fn write(text: &mut Text, stores: &Stores) {
    text.one(&RECORDS_LOST, stores.lost_records().is_some().into());
    directories(text, stores);
    let storage = &stores.first().storage;
    let usages = Vec::from_iter(stores.iter().filter_map(|store| Some(store.storage.disk().scheduler()?.usage())));
    let Some(usage) = usages.first() else { return };
    let mut write = |metric, value: fn(&ClassUsage) -> f64| {
        let mut family = text.family(metric);
        for (index, class) in IoClass::ALL.iter().enumerate() {
            family.sample(&[class.name()], usages.iter().map(|usage| value(&usage.classes[index])).sum::<f64>());
        }
    };
    write(&DISK_IO_BYTES, |used| used.bytes as f64);
    write(&DISK_IO_REQUESTS, |used| used.requests as f64);
    write(&DISK_IO_WAIT, |used| used.waited.as_secs_f64());
    text.one(&DISK_WINDOW, usage.window_bytes as f64);
    text.one(&DISK_COMMIT_LATENCY, usage.commit_latency.unwrap_or_default().as_secs_f64());
    text.one(&DISK_COMMITS_INLINE, f64::from(usage.plan.is_inline));
    text.one(&DISK_COMMIT_DEPTH, usage.plan.depth as f64);
    text.one(&DISK_WRITE_ONCE, storage.write_once_bytes() as f64);
}

fn directories(text: &mut Text, stores: &Stores) {
    let states = if stores.directories.has_ledger() { stores.states() } else { Vec::new() };
    let mut write = |metric, value: fn(&DirectoryState<'_>) -> Option<u64>| {
        let mut family = text.family(metric);
        for (state, value) in states.iter().filter_map(|state| Some((state, value(state)?))) {
            family.sample(&[&state.name], value as f64);
        }
    };
    write(&DATA_DIR_OFFLINE, |state| Some(state.store.is_err().into()));
    write(&DATA_DIR_FREE, |state| Some(state.space?.usable_bytes));
    write(&DATA_DIR_TOTAL, |state| Some(state.space?.total_bytes));
}
