//! An incremental fetch session (KIP-227): a request names only the partitions whose offset has changed.

use chronik_wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use chronik_wire::messages::{FetchRequest, FetchResponse};
use chronik_wire::{Uuid, message};
use rustc_hash::FxHashMap;

const READ_COMMITTED: i8 = 1;

/// A partition of the source, by the id of its topic and its index.
pub(crate) type Key = ([u8; 16], i32);

/// The position of a fetch in one partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) bytes_max: i32,
}

/// The session of one connection.
#[derive(Default)]
pub(crate) struct Session {
    /// 0 while the source has granted none.
    id: i32,
    epoch: i32,
    sent: FxHashMap<Key, Position>,
    /// Without a session, the partitions take turns at the start of the request.
    turn: usize,
}

/// Translates the ids of a session for the versions of Fetch that have names.
#[derive(Default)]
pub(crate) struct Names {
    /// The topics of the last request, which the next one may have to forget.
    by_id: FxHashMap<[u8; 16], String>,
}

impl Names {
    /// Replaces the ids in a request by names. `topics` has the id of each topic in the session.
    pub(crate) fn name(&mut self, request: &mut FetchRequest, topics: &FxHashMap<&str, [u8; 16]>) {
        let now = topics.iter().map(|(name, id)| (*id, (*name).to_owned())).collect();
        let before = std::mem::replace(&mut self.by_id, now);
        let take = |id: &mut Uuid| std::mem::replace(id, Uuid::from_bytes([0; 16])).to_bytes();
        for topic in &mut request.topics {
            topic.topic = self.by_id.get(&take(&mut topic.topic_id)).map_or("", String::as_str).into();
        }
        for topic in &mut request.forgotten_topics_data {
            topic.topic = before.get(&take(&mut topic.topic_id)).map_or("", String::as_str).into();
        }
    }

    /// Gives the topics of a response their ids.
    pub(crate) fn identify(response: &mut FetchResponse, topics: &FxHashMap<&str, [u8; 16]>) {
        for topic in &mut response.responses {
            topic.topic_id = Uuid::from_bytes(topics.get(topic.topic.as_str()).copied().unwrap_or_default());
        }
    }
}

impl Session {
    /// Returns the request for exactly these partitions.
    pub(crate) fn request(&mut self, wanted: &[(Key, Position)], max_bytes: i32, max_wait_ms: i32) -> FetchRequest {
        let mut before = std::mem::replace(&mut self.sent, wanted.iter().copied().collect());
        if self.epoch == 0 {
            before.clear();
        }
        self.turn += 1;
        let (last, first) = wanted.split_at(self.turn % wanted.len().max(1));
        let mut topics: Vec<FetchTopic> = Vec::new();
        for ((topic, index), position) in
            first.iter().chain(last).filter(|(key, position)| before.remove(key) != Some(*position))
        {
            let partition = message!(FetchPartition {
                partition: *index,
                current_leader_epoch: position.leader_epoch,
                fetch_offset: position.offset,
                last_fetched_epoch: -1,
                log_start_offset: -1,
                partition_max_bytes: position.bytes_max,
            });
            let topic_id = Uuid::from_bytes(*topic);
            match topics.last_mut() {
                Some(topic) if topic.topic_id == topic_id => topic.partitions.push(partition),
                _ => topics.push(message!(FetchTopic { topic_id, partitions: vec![partition] })),
            }
        }
        let forget =
            |(topic, index)| message!(ForgottenTopic { topic_id: Uuid::from_bytes(topic), partitions: vec![index] });
        message!(FetchRequest {
            replica_id: -1,
            max_wait_ms,
            min_bytes: 1,
            max_bytes,
            isolation_level: READ_COMMITTED,
            session_id: self.id,
            session_epoch: self.epoch,
            topics,
            forgotten_topics_data: before.into_keys().map(forget).collect(),
        })
    }

    /// Makes sure that the next response describes this partition. A session omits the partitions that have not changed, so
    /// a new one has to replace it.
    pub(crate) fn ask_again_for(&mut self, key: Key) {
        if self.sent.contains_key(&key) {
            self.epoch = 0;
        }
    }

    /// Takes the session id of a response; 0 after an error.
    pub(crate) fn on_response(&mut self, session_id: i32) {
        self.epoch = if session_id == 0 { 0 } else { self.epoch % i32::MAX + 1 };
        self.id = session_id;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_in_a_session_names_only_the_changes() {
        let at = |index, offset| (([1; 16], index), Position { offset, leader_epoch: 0, bytes_max: 1 });
        let named = |request: &FetchRequest| request.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>();
        let mut session = Session::default();
        assert_eq!(named(&session.request(&[at(0, 0), at(1, 0), at(2, 0)], 1, 1)), 3);
        session.on_response(9);
        let second = session.request(&[at(0, 0), at(1, 5)], 1, 1);
        assert_eq!((second.session_id, second.session_epoch, named(&second)), (9, 1, 1));
        assert_eq!(second.forgotten_topics_data[0].partitions, [2]);
        session.on_response(0);
        let third = session.request(&[at(0, 0), at(1, 5)], 1, 1);
        assert_eq!((third.session_epoch, named(&third)), (0, 2));
        session.on_response(10);
        session.ask_again_for(([1; 16], 1));
        let fourth = session.request(&[at(0, 0), at(1, 5)], 1, 1);
        assert_eq!((fourth.session_id, fourth.session_epoch, named(&fourth)), (10, 0, 2));
    }
}
