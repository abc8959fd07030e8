//! The limits for records that a leader has sent and a follower has not confirmed.
//!
//! They cost the leader no memory of its own: the records are in its log, and on their way only in socket buffers.

use chronik_runtime::config::Config;

const NEAR_BYTES: usize = 4 << 20;
/// Three times the bytes that 100 MB/s keep on a link with a round trip of 140 ms. The rest covers the follower's delay.
const REMOTE_BYTES: usize = 48 << 20;
const CONNECTION_BYTES_MIN: usize = 64 << 20;
/// The largest send buffer of a socket, by Linux's default of `net.ipv4.tcp_wmem`.
const SOCKET_BYTES: usize = 4 << 20;
pub(super) const STRIPES_MAX: usize = 32;

/// The limits towards one follower.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    /// The follower is in another site.
    pub(super) is_remote: bool,
    pub(super) partition_bytes: usize,
}

impl Window {
    pub(super) fn of(config: &Config, is_remote: bool) -> Self {
        let configured = config.cluster.as_ref().and_then(|cluster| cluster.window_bytes);
        let default = if is_remote { REMOTE_BYTES } else { NEAR_BYTES };
        Window { is_remote, partition_bytes: configured.map_or(default, |bytes| bytes as usize) }
    }

    /// Returns the limit for all partitions together. One partition cannot use it up.
    pub(super) fn connection_bytes(self) -> usize {
        CONNECTION_BYTES_MIN.max(2 * self.partition_bytes)
    }

    /// Returns the most lanes. Each needs all stripes, because one partition may fill the window.
    pub(super) fn lanes_max(self) -> u8 {
        (STRIPES_MAX / self.stripes()) as u8
    }

    /// Returns the number of TCP connections whose buffers hold the window.
    pub(super) fn stripes(self) -> usize {
        if self.is_remote { self.partition_bytes.div_ceil(SOCKET_BYTES).min(STRIPES_MAX) } else { 1 }
    }
}
