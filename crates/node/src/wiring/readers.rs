//! Lets DeleteTopics wait for the journal and the tables (ADR 0089), DeleteRecords and a stop for the journal (ADR 0107), and the
//! config APIs for the tables that they switch off.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use chronik_client::backup::{Action, BackupQuery, LogEnd};
use chronik_client::{Cluster, To};
use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::Metadata;
use chronik_journal::{Journal, LAST_POINT_TIMEOUT_IN_CLUSTER, warn_of_last_point};
use chronik_kafka::api::configs::TableWriters;
use chronik_kafka::api::topics::TopicReaders;
use chronik_kafka::journal::JournalService;
use chronik_kafka::net::server::SocketServer;
use chronik_operations::backup_query;
use chronik_state::backup::deletion::{Drained, FinalEnd};
use chronik_state::ids::{BrokerId, TopicId};
use chronik_state::metadata::Topic;
use chronik_state::table::TopicEnds;
use chronik_table::Tables;
use futures_util::future::{LocalBoxFuture, join_all};
use tokio::time::{Instant, sleep, timeout_at};

/// A leader may apply the closing a moment after this node.
const ASK_EVERY: Duration = Duration::from_millis(10);
/// The writer learns of a deletion also if that has no time to wait.
const ANSWER_TIME: Duration = Duration::from_millis(200);

type FinalEnds = BTreeMap<TopicId, Vec<Option<FinalEnd>>>;

#[derive(Clone)]
pub(crate) struct Readers {
    pub(crate) node_id: BrokerId,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) cluster_client: Arc<ClusterClient>,
    pub(crate) journal: Option<Arc<Journal>>,
    /// These two are weak, because the socket server holds the handlers.
    pub(crate) server: Weak<SocketServer>,
    pub(crate) tables: Weak<Tables>,
}

impl TopicReaders for Readers {
    fn has_journal(&self) -> bool {
        self.journal.is_some()
    }

    fn drain(&self, topics: Vec<Arc<Topic>>, wait: Duration) -> LocalBoxFuture<'_, Drained> {
        Box::pin(async move {
            let began = Instant::now();
            match topics.iter().all(|topic| topic.is_closed()) {
                true => self.drain_closed(&topics, began + wait / 2, began + wait).await,
                false => self.drain_open(&topics, began + wait).await,
            }
        })
    }
}

impl TableWriters for Readers {
    fn catch_up(&self, topics: Vec<String>, wait: Duration) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(tables) = self.tables.upgrade() {
                let _ = timeout_at(Instant::now() + wait, tables.await_records(&topics)).await;
            }
        })
    }
}

impl JournalService for Readers {
    fn save(&self, ends: Vec<LogEnd>, wait: Duration) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(journal) = &self.journal else { return };
            let deadline = Instant::now() + wait;
            while let Some(writer) = journal.other_leader() {
                let asked = timeout_at(deadline + ANSWER_TIME, self.ask_writer(writer, ends.clone(), deadline)).await;
                if matches!(asked, Ok(true)) || Instant::now() >= deadline {
                    return;
                }
                sleep(ANSWER_TIME).await;
            }
            journal.save(&ends, deadline).await;
        })
    }

    fn save_here(&self, ends: Vec<LogEnd>, wait: Duration) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            match &self.journal {
                // A node that stops asks for a point of all partitions.
                Some(journal) if ends.is_empty() => journal.catch_up(Instant::now() + wait).await,
                Some(journal) => journal.save(&ends, Instant::now() + wait).await,
                None => {}
            }
        })
    }
}

impl Readers {
    /// Waits for a point of the writer on another node. If that stops too, its last exact point needs this node's partitions.
    pub(crate) async fn wait_for_point(&self) {
        let journal = self.journal.as_ref().filter(|journal| journal.is_continuous());
        let Some(writer) = journal.and_then(|journal| journal.other_leader()) else { return };
        let began = Instant::now();
        let deadline = began + LAST_POINT_TIMEOUT_IN_CLUSTER;
        let _ = timeout_at(deadline, self.ask_writer(writer, Vec::new(), deadline)).await;
        // A writer before version 0.20.4 answers at once.
        let has_waited = Instant::now() >= deadline;
        // A writer that has stopped meanwhile has logged its own result.
        let ask = async { backup_query::journal_status_of(&self.connect().await?, writer).await };
        if let Ok(Some(status)) = timeout_at(Instant::now() + ANSWER_TIME, ask).await
            && status.writing_ms.is_some()
            && (has_waited || status.trouble.is_some())
            && status.lag_ms.is_none_or(|lag_ms| lag_ms > began.elapsed().as_millis() as i64)
        {
            warn_of_last_point(status.trouble);
        }
    }

    async fn connect(&self) -> Option<Cluster> {
        let (server, client) = (self.server.upgrade()?, Arc::clone(&self.cluster_client));
        Cluster::connect(chronik_link::local_settings("chronik-deletion", self.node_id, server, client)).await.ok()
    }

    /// Returns whether the node has answered. One of version 0.15 does so at once.
    async fn ask_writer(&self, writer: BrokerId, logs: Vec<LogEnd>, deadline: Instant) -> bool {
        let Some(cluster) = self.connect().await else { return false };
        let hold_ms = deadline.saturating_duration_since(Instant::now()).as_millis() as i64;
        let query = BackupQuery { action: Action::Save.into(), hold_ms, logs, ..BackupQuery::default() };
        backup_query::ask(&cluster, To::Broker(writer), query).await.is_ok()
    }

    async fn drain_closed(&self, topics: &[Arc<Topic>], ends_deadline: Instant, deadline: Instant) -> Drained {
        let mut ends = FinalEnds::from_iter(topics.iter().map(|topic| (topic.id, vec![None; topic.partitions.len()])));
        let _ = timeout_at(ends_deadline, self.ask_leaders(&mut ends)).await;
        let journal = async {
            match &self.journal {
                Some(journal) => journal.drain(&ends, deadline).await,
                None => Vec::new(),
            }
        };
        let (unsaved, _) = tokio::join!(journal, self.drain_tables(topics, deadline));
        let offsets = |ends: Vec<Option<FinalEnd>>| Vec::from_iter(ends.into_iter().map(|end| Some(end?.offset)));
        Drained { ends: ends.into_iter().map(|(id, ends)| (id, offsets(ends))).collect(), unsaved }
    }

    /// Below level 13 the producers go on, so nothing is proven.
    async fn drain_open(&self, topics: &[Arc<Topic>], deadline: Instant) -> Drained {
        let ends = self.drain_tables(topics, deadline).await;
        if let Some(journal) = &self.journal {
            journal.catch_up(deadline).await;
        }
        Drained { ends, unsaved: Vec::new() }
    }

    async fn drain_tables(&self, topics: &[Arc<Topic>], deadline: Instant) -> TopicEnds {
        let image = self.metadata.image();
        let topics = Vec::from_iter(topics.iter().filter(|topic| image.tables().is_enabled(&topic.name)).cloned());
        match self.tables.upgrade() {
            Some(tables) => tables.drain(&topics, deadline).await,
            None => TopicEnds::new(),
        }
    }

    /// Fills `ends`, and returns when each partition has its end. The caller limits the time.
    async fn ask_leaders(&self, ends: &mut FinalEnds) {
        let Some(cluster) = self.connect().await else { return };
        let ends = std::cell::RefCell::new(ends);
        let query = BackupQuery { action: Action::FinalEnds.into(), ..BackupQuery::default() };
        loop {
            let (image, mut leaders) = (self.metadata.image(), BTreeSet::new());
            for (id, known) in ends.borrow().iter() {
                let missing = (0..).zip(known).filter(|(_, end)| end.is_none());
                leaders.extend(missing.filter_map(|(index, _)| Some(image.partition(*id, index)?.leader)));
            }
            if leaders.is_empty() {
                return;
            }
            // A silent leader must not cost the answers of the others.
            let ask = async |leader: BrokerId| {
                let Ok(Ok(reply)) = backup_query::ask(&cluster, To::Broker(leader), query.clone()).await else {
                    return;
                };
                let mut ends = ends.borrow_mut();
                for topic in reply.topics {
                    let id = TopicId(topic.id[..].try_into().unwrap_or_default());
                    for found in topic.partitions {
                        let is_current =
                            image.partition(id, found.index).is_some_and(|it| it.leader_epoch <= found.leader_epoch);
                        let place = ends.get_mut(&id).and_then(|ends| ends.get_mut(found.index as usize));
                        if let Some(end) = place.filter(|_| is_current) {
                            let has_open_transaction = found.start_offset < found.end_offset;
                            end.get_or_insert(FinalEnd { offset: found.end_offset, has_open_transaction });
                        }
                    }
                }
            };
            join_all(leaders.into_iter().filter(|leader| *leader >= 0).map(ask)).await;
            if ends.borrow().values().flatten().any(Option::is_none) {
                sleep(ASK_EVERY).await;
            }
        }
    }
}
