//! Lets tables catch up before their topics are deleted, or they are switched off.

use std::sync::Arc;
use std::time::Duration;

use chronik_client::OffsetQuery;
use chronik_state::ids::{Offset, TopicId};
use chronik_state::metadata::Topic;
use chronik_state::table::{Phase, TopicEnds};
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, sleep, timeout_at};

use crate::requests::Request;
use crate::tables::Tables;

const ENDS_TIMEOUT: Duration = Duration::from_millis(750);
/// Below level 13, producers that go on would never let the table catch up.
const ROUNDS_MAX: usize = 3;
const LEADER_POLL: Duration = Duration::from_millis(100);
const PARALLEL_TOPICS: usize = 64;

impl Tables {
    /// Asks the writers of these topics for a turn, and waits for it. Returns the high watermarks, as far as they are known.
    pub async fn drain(&self, topics: &[Arc<Topic>], turns_end: Instant) -> TopicEnds {
        let deadline = turns_end + ENDS_TIMEOUT;
        let drains = Vec::from_iter(topics.iter().map(|topic| self.drain_one(topic, turns_end, deadline)));
        stream::iter(drains).buffer_unordered(PARALLEL_TOPICS).collect().await
    }

    /// Waits until the tables of these topics have their records, also across an election. The caller limits the time.
    pub async fn await_records(&self, names: &[String]) {
        let waits = Vec::from_iter(names.iter().map(|name| self.await_records_of(name)));
        stream::iter(waits).buffer_unordered(PARALLEL_TOPICS).collect().await
    }

    async fn await_records_of(&self, name: &str) {
        let enabled = || {
            let image = self.handles.metadata.image();
            image.topic(name).filter(|_| image.tables().is_enabled(name)).cloned()
        };
        while let Some(topic) = enabled() {
            let has_leaders = self.source.offsets(&topic, OffsetQuery::LATEST).await.iter().all(Result::is_ok);
            self.catch_up(&topic).await;
            if has_leaders {
                return;
            }
            sleep(LEADER_POLL).await;
        }
    }

    async fn drain_one(&self, topic: &Topic, turns_end: Instant, deadline: Instant) -> (TopicId, Vec<Option<Offset>>) {
        let _ = timeout_at(turns_end, self.catch_up(topic)).await;
        // The table cannot read the acknowledged records behind an open transaction, and yet lacks them.
        let ends = timeout_at(deadline, self.source.high_watermarks(topic)).await.unwrap_or_default();
        (topic.id, ends.into_iter().map(Result::ok).collect())
    }

    async fn catch_up(&self, topic: &Topic) {
        let mut images = self.handles.metadata.subscribe();
        for _ in 0..ROUNDS_MAX {
            let stable = self.source.offsets(topic, OffsetQuery::LATEST).await;
            let ends = Vec::from_iter(stable.into_iter().map(|end| end.ok().or(Some(0))));
            // A table that is not recorded yet is about to be.
            let is_over = |_: &()| {
                self.record(&topic.name).is_some_and(|table| {
                    // A table that waits may still get rows, or its trouble may have ended.
                    table.phase == Phase::Stopped || table.after_deletion(topic.id, &ends).is_none()
                })
            };
            let writer = self.handles.metadata.image().table_writer(&topic.name);
            let Some(writer) = writer.filter(|_| !is_over(&())) else { return };
            self.ask(writer, Request::of_turn(&topic.name)).await;
            let _ = images.wait_for(is_over).await;
        }
    }
}
