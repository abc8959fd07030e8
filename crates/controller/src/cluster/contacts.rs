//! Tracks this node's own contact with the other members of the Raft group. It decides on liveness only while there is
//! no metadata leader.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// When each member was heard last.
pub(crate) struct Contacts {
    members: BTreeMap<u64, Heard>,
    /// Since when this node has known of no metadata leader.
    leaderless_since: Option<Instant>,
}

#[derive(Clone, Copy)]
struct Heard {
    at: Instant,
    /// Nothing listens at its address any more.
    has_ended: bool,
}

/// Contact of this node with another one, without the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contact {
    /// It was heard lately.
    pub is_heard: bool,
    /// Its process has ended: connections are refused.
    pub has_ended: bool,
    /// The time since the last message from it; none if there never was one.
    pub silent: Option<Duration>,
}

impl Contacts {
    pub(crate) fn since(now: Instant) -> Self {
        Contacts { members: BTreeMap::new(), leaderless_since: Some(now) }
    }

    /// A message of `member` came.
    pub(crate) fn heard(&mut self, member: u64, now: Instant) {
        self.members.insert(member, Heard { at: now, has_ended: false });
    }

    /// Connections to `member` are refused.
    pub(crate) fn ended(&mut self, member: u64) {
        if let Some(heard) = self.members.get_mut(&member) {
            heard.has_ended = true;
        }
    }

    /// Returns whether `member` was heard within `within`, and has not ended since.
    pub(crate) fn has_heard(&self, member: u64, within: Duration, now: Instant) -> bool {
        self.members
            .get(&member)
            .is_some_and(|heard| !heard.has_ended && now.saturating_duration_since(heard.at) < within)
    }

    /// A metadata leader is known, or none is.
    pub(crate) fn led(&mut self, is_led: bool, now: Instant) {
        self.leaderless_since = if is_led { None } else { self.leaderless_since.or(Some(now)) };
    }

    /// For how long no metadata leader has been known.
    pub(crate) fn leaderless(&self, now: Instant) -> Option<Duration> {
        Some(now.saturating_duration_since(self.leaderless_since?))
    }

    /// Members that only follow do not talk to each other, so each has `patience` from the moment on in which the leader is lost.
    pub(crate) fn contact(&self, member: u64, patience: Duration, now: Instant) -> Contact {
        let known = self.members.get(&member);
        let has_ended = known.is_some_and(|heard| heard.has_ended);
        let latest = known.map(|heard| heard.at).max(self.leaderless_since);
        Contact {
            is_heard: !has_ended && latest.is_some_and(|latest| now.saturating_duration_since(latest) < patience),
            has_ended,
            silent: known.map(|heard| now.saturating_duration_since(heard.at)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_secs(3);

    fn after(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn without_a_leader_a_member_counts_while_it_is_heard() {
        let begun = Instant::now();
        let mut contacts = Contacts::since(begun);
        contacts.led(true, begun);
        assert_eq!(contacts.leaderless(begun + after(9)), None);
        contacts.heard(2, begun);
        contacts.led(false, begun + after(10));
        contacts.led(false, begun + after(12));
        assert_eq!(
            contacts.leaderless(begun + after(13)),
            Some(after(3)),
            "since the leader was lost, not since the last look"
        );
        let is_heard =
            |contacts: &Contacts, member, seconds| contacts.contact(member, PATIENCE, begun + after(seconds)).is_heard;
        assert_eq!([2, 3].map(|member| is_heard(&contacts, member, 12)), [true, true], "both have their time");
        contacts.heard(3, begun + after(12));
        assert_eq!([2, 3].map(|member| is_heard(&contacts, member, 14)), [false, true]);
        assert_eq!(contacts.contact(2, PATIENCE, begun + after(14)).silent, Some(after(14)));
        assert_eq!([2, 3].map(|member| is_heard(&contacts, member, 15)), [false, false]);
    }

    #[test]
    fn a_member_that_refuses_connections_is_gone_at_once_and_back_with_its_first_message() {
        let begun = Instant::now();
        let mut contacts = Contacts::since(begun);
        contacts.heard(2, begun);
        contacts.ended(2);
        let gone = contacts.contact(2, PATIENCE, begun);
        assert!(gone.has_ended && !gone.is_heard, "{gone:?}");
        contacts.heard(2, begun);
        assert!(contacts.contact(2, PATIENCE, begun).is_heard);
    }
}
