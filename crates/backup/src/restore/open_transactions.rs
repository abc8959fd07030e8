//! Notes in each restored topic where its dropped transactions begin, for the mirrors and the table of the saved one.
//!
//! An offset is noted before the log passes it, because a continued restore does not read the earlier chunks again.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, ErrorCode};
use chronik_state::backup::{LINEAGE_CONFIG, OPEN_TRANSACTIONS_CONFIG, OpenTransactions};
use chronik_tier::backup::Topic;
use chronik_units::text::{harmless, listed};
use tokio::sync::Mutex;

use crate::configs::{self, TOPIC};
use crate::error::Error;
use crate::progress::Observer;
use crate::requests::patiently;

/// The notes of one run of a restore.
pub(super) struct Notes<'a> {
    cluster: &'a Cluster,
    /// It is locked while a request is under way, since all partitions of a topic share one config.
    topics: Mutex<BTreeMap<&'a str, TopicNotes>>,
}

struct TopicNotes {
    open: OpenTransactions,
    is_refused: bool,
}

impl<'a> Notes<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Notes<'a> {
        Notes { cluster, topics: Mutex::default() }
    }

    /// Returns when the cluster has stored or refused these first offsets, each with its topic and partition.
    pub(super) async fn add(&self, found: Vec<(&'a Topic, i32, i64)>) -> Result<(), Error> {
        if found.is_empty() {
            return Ok(());
        }
        let (mut topics, mut changed) = (self.topics.lock().await, BTreeSet::new());
        // No mirror or table follows a topic without a lineage.
        for (topic, index, offset) in found.into_iter().filter(|(topic, ..)| topic.configs.contains_key(LINEAGE_CONFIG))
        {
            let name = topic.name.as_str();
            if !topics.contains_key(name) {
                topics.insert(name, TopicNotes { open: self.read(name).await?, is_refused: false });
            }
            let is_new = topics.get_mut(name).is_some_and(|notes| notes.open.insert(index as usize, offset));
            changed.extend(is_new.then_some(name));
        }
        for name in changed {
            if let Some(notes) = topics.get_mut(name).filter(|notes| !notes.is_refused) {
                notes.is_refused = !self.write(name, &notes.open).await?;
            }
        }
        Ok(())
    }

    /// Names the topics whose notes the cluster lacks.
    pub(super) async fn warn(&self, observer: &dyn Observer) {
        let topics = self.topics.lock().await;
        let refused = Vec::from_iter(topics.iter().filter(|(_, notes)| notes.is_refused).map(|(name, _)| *name));
        if !refused.is_empty() {
            observer.remark(&harmless(&format!(
                "warning: {}: the transactions that were open at the point are dropped, and a mirror or a table may keep them without \
                 a report. The cluster is below chronik.version 14, or they lie in too many partitions. Run `link verify` where the \
                 mirrors are, and `table rebuild` for a continued table",
                listed("topic", &refused)
            )));
        }
    }

    /// Returns the notes of an earlier run.
    async fn read(&self, topic: &str) -> Result<OpenTransactions, Error> {
        let described =
            patiently(self.cluster, async || configs::describe(self.cluster, TOPIC, &[topic]).await).await?;
        Ok(described.into_iter().next().map(|found| found.open_transactions).unwrap_or_default())
    }

    /// Returns false if the cluster cannot store the notes.
    async fn write(&self, topic: &str, open: &OpenTransactions) -> Result<bool, Error> {
        let Some(value) = open.to_config() else { return Ok(false) };
        let change = [(topic, vec![(OPEN_TRANSACTIONS_CONFIG, Some(value.as_str()))])];
        match configs::alter(self.cluster, TOPIC, &change).await {
            Err(Error::Cluster(error)) if error.code() == Some(ErrorCode::InvalidConfig) => Ok(false),
            written => written.map(|()| true),
        }
    }
}
