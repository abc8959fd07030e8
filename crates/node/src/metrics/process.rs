//! The operating system's figures for this process, under the names that Prometheus's own clients use.

use super::catalogue::*;
use super::text::Text;

/// Resources that a process uses. The broker gets them from outside, as it opens no files itself.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProcessUsage {
    /// Processor time of user and system since the start, in seconds.
    pub cpu_seconds: f64,
    /// Memory that is in use.
    pub resident_memory_bytes: u64,
    /// Address space that is in use.
    pub virtual_memory_bytes: u64,
    /// File descriptors that are open.
    pub open_fds: u64,
    /// The limit of open file descriptors, if there is one.
    pub max_fds: Option<u64>,
    /// The start of the process, in seconds since the Unix epoch.
    pub start_time_seconds: f64,
}

pub(super) fn process(text: &mut Text, usage: &ProcessUsage) {
    text.one(&PROCESS_CPU, usage.cpu_seconds);
    text.one(&PROCESS_RESIDENT, usage.resident_memory_bytes as f64);
    text.one(&PROCESS_VIRTUAL, usage.virtual_memory_bytes as f64);
    text.one(&PROCESS_OPEN_FDS, usage.open_fds as f64);
    text.one(&PROCESS_MAX_FDS, usage.max_fds.map_or(f64::INFINITY, |max| max as f64));
    text.one(&PROCESS_START, usage.start_time_seconds);
}
