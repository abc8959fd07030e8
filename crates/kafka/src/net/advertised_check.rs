//! Clients that were told where to go, and never came: what a wrong `--advertise` looks like from here. A client asks its first connection where
//! the brokers are, and does everything else on connections to the addresses that it is told.
//!
//! Only a node on its own can tell: the clients of one of several may have gone to the others. And only where clients are told a fixed address: they are
//! there already where they are told the one that they came to.

use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::time::{Duration, Instant};

use chronik_runtime::config::{Advertise, Config};
use chronik_runtime::metrics::Counter;
use chronik_wire::ApiKey;

/// Addresses share a slot by chance, and then one that works speaks for the others.
const SLOTS: usize = 256;
/// Whoever leaves earlier only wanted to know.
const STAYS: Duration = Duration::from_secs(5);

/// Tracks, by address, whether clients do more than read the metadata.
pub(crate) struct ClientTracker {
    began: Instant,
    /// Empty where the advertised address cannot be wrong, or the node cannot tell.
    slots: Box<[Slot]>,
    pub(crate) dangling: Counter,
}

#[derive(Default)]
struct Slot {
    /// Connections that do more than ask the way.
    working: AtomicU32,
    /// When the last of them ended, in milliseconds since the node began.
    worked_ms: AtomicU64,
}

/// The activity of one connection. Dropping it records the end of the connection.
pub(crate) struct ConnectionUse<'a> {
    tracker: &'a ClientTracker,
    slot: Option<&'a Slot>,
    came: Instant,
    activity: Activity,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    Unknown,
    ReadsMetadata,
    Works,
}

impl ClientTracker {
    pub(crate) fn new(config: &Config) -> Self {
        let may_be_lost = config.cluster.is_none() && matches!(config.advertise, Advertise::Fixed { .. });
        let slots = (0..if may_be_lost { SLOTS } else { 0 }).map(|_| Slot::default()).collect();
        ClientTracker { began: Instant::now(), slots, dangling: Counter::default() }
    }

    pub(crate) fn track(&self, from: IpAddr) -> ConnectionUse<'_> {
        let mixed = match from.to_canonical() {
            IpAddr::V4(ip) => u64::from(ip.to_bits()),
            IpAddr::V6(ip) => (ip.to_bits() >> 64) as u64 ^ ip.to_bits() as u64,
        };
        let index = mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let slot = (!self.slots.is_empty()).then(|| &self.slots[index as usize % self.slots.len()]);
        ConnectionUse { tracker: self, slot, came: Instant::now(), activity: Activity::Unknown }
    }

    /// For a connection that says nothing about the advertised address.
    pub(crate) fn ignore(&self) -> ConnectionUse<'_> {
        ConnectionUse { tracker: self, slot: None, came: self.began, activity: Activity::Unknown }
    }

    fn ms(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.began).as_millis() as u64
    }
}

impl ConnectionUse<'_> {
    /// Records a request of the client.
    pub(crate) fn on_request(&mut self, api_key: ApiKey) {
        use ApiKey::{ApiVersions, DescribeCluster, FindCoordinator, GetTelemetrySubscriptions, InitProducerId, Metadata};
        if self.activity == Activity::Works {
            return;
        }
        match (api_key, self.slot) {
            // Any broker will do for these: they come before a client goes where it is told.
            (ApiVersions | InitProducerId | GetTelemetrySubscriptions, _) => {}
            (Metadata | DescribeCluster | FindCoordinator, _) => self.activity = Activity::ReadsMetadata,
            (_, slot) => {
                self.activity = Activity::Works;
                if let Some(slot) = slot {
                    slot.working.fetch_add(1, Relaxed);
                }
            }
        }
    }

    fn is_dangling(&self, slot: &Slot, now: Instant) -> bool {
        let nobody_works = slot.working.load(Relaxed) == 0 && slot.worked_ms.load(Relaxed) < self.tracker.ms(self.came).max(1);
        self.activity == Activity::ReadsMetadata && now.saturating_duration_since(self.came) >= STAYS && nobody_works
    }

    fn end(&self, now: Instant) {
        let Some(slot) = self.slot else { return };
        if self.activity == Activity::Works {
            slot.worked_ms.fetch_max(self.tracker.ms(now).max(1), Relaxed);
            slot.working.fetch_sub(1, Relaxed);
        } else if self.is_dangling(slot, now) {
            self.tracker.dangling.add(1);
        }
    }
}

impl Drop for ConnectionUse<'_> {
    fn drop(&mut self) {
        self.end(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tracker(advertise: Advertise) -> ClientTracker {
        ClientTracker::new(&Config { advertise, ..Config::default() })
    }

    fn fixed() -> Advertise {
        Advertise::Fixed { host: "elsewhere".to_owned(), port: 9092 }
    }

    /// A connection that has lasted for so long, and ends.
    fn visit(tracker: &ClientTracker, last: u8, asked: &[ApiKey], lasted: Duration) {
        let mut visit = tracker.track(IpAddr::from([10, 0, 0, last]));
        asked.iter().for_each(|api| visit.on_request(*api));
        visit.end(Instant::now() + lasted);
        visit.slot = None;
    }

    #[test]
    fn who_asks_the_way_and_is_not_seen_again_dangles() {
        let tracker = tracker(fixed());
        let way = [ApiKey::ApiVersions, ApiKey::Metadata];
        visit(&tracker, 1, &way, STAYS);
        assert_eq!(tracker.dangling.value(), 1);
        visit(&tracker, 1, &way, STAYS / 2);
        visit(&tracker, 1, &[ApiKey::ApiVersions], STAYS);
        assert_eq!(tracker.dangling.value(), 1, "a look is no more than that");
        let mut working = tracker.track(IpAddr::from([10, 0, 0, 1]));
        working.on_request(ApiKey::Fetch);
        visit(&tracker, 1, &way, STAYS);
        assert_eq!(tracker.dangling.value(), 1, "it has come where it was told");
        visit(&tracker, 2, &way, STAYS);
        assert_eq!(tracker.dangling.value(), 2, "another has not");
        drop(working);
    }

    #[test]
    fn who_is_told_where_it_is_cannot_be_lost() {
        let tracker = tracker(Advertise::FollowConnection);
        visit(&tracker, 1, &[ApiKey::Metadata], STAYS);
        assert_eq!((tracker.dangling.value(), tracker.slots.len()), (0, 0));
    }
}
