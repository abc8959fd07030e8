//! The operating system's figures for this process, under the names that Prometheus's own clients use.

pub use chronik_platform::ProcessUsage;

use super::catalogue::*;
use super::text::Text;

pub(super) fn process(text: &mut Text, usage: &ProcessUsage) {
    text.one(&PROCESS_CPU, usage.cpu_seconds);
    text.one(&PROCESS_RESIDENT, usage.resident_memory_bytes as f64);
    text.one(&PROCESS_VIRTUAL, usage.virtual_memory_bytes as f64);
    text.one(&PROCESS_OPEN_FDS, usage.open_fds as f64);
    text.one(&PROCESS_MAX_FDS, usage.max_fds.map_or(f64::INFINITY, |max| max as f64));
    text.one(&PROCESS_START, usage.start_time_seconds);
}
