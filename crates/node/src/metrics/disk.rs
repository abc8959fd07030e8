//! The use of the disk by each class of work, and the choices that the node has made from its measurements.

use chronik_log::Storage;
use chronik_log::disk::{ClassUsage, IoClass};

use super::catalogue::{
    DISK_COMMIT_DEPTH, DISK_COMMIT_LATENCY, DISK_COMMITS_INLINE, DISK_IO_BYTES, DISK_IO_REQUESTS, DISK_IO_WAIT,
    DISK_WINDOW, DISK_WRITE_ONCE,
};
use super::text::Text;

pub(super) fn write(text: &mut Text, storage: &Storage) {
    let Some(usage) = storage.disk().scheduler().map(|scheduler| scheduler.usage()) else { return };
    let mut write = |metric, value: fn(&ClassUsage) -> f64| {
        let mut family = text.family(metric);
        IoClass::ALL.iter().zip(&usage.classes).for_each(|(class, used)| family.sample(&[class.name()], value(used)));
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
