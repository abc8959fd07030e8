//! Fetches the partitions that one broker of the source leads, over one connection.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use chronik_client::records::{BatchError, modernize};
use chronik_client::{ClusterError, NodeClient, OffsetQuery, Partition};
use chronik_operations::backup_query::expiries_of;
use chronik_operations::epochs::{self, Question};
use chronik_operations::old_kafka::{FETCH_BY_ID, FETCH_BY_NAME};
use chronik_operations::{OperationError, check};
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_state::link::{Report, SourceBatch, Step};
use chronik_state::partition::epochs::EpochEnd;
use chronik_wire::links::Cause;
use chronik_wire::messages::fetch_response::PartitionData;
use chronik_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_wire::messages::{FetchRequest, FetchResponse, ListOffsetsRequest};
use chronik_wire::{ApiKey, ErrorCode, Versions, message};
use rustc_hash::FxHashMap;
use tokio::time::{Instant, sleep};

use crate::batches::Batches;
use crate::copy::{Asked, PartitionCopy, SourceOffsets};
use crate::identity::{self, Verdict, may_lack_epochs, records};
use crate::link::{Link, source_trouble};
use crate::observation::trouble;
use crate::session::{Key, Names, Position, Session};
use crate::window::Window;

/// These versions carry the leader epoch.
const LIST_OFFSETS: Versions = Versions::new(4, 7);
/// The time for which the source holds a fetch without records.
const WAIT_MS: i32 = 500;
/// The same while a partition is left out that may soon be ready.
const SHORT_WAIT_MS: i32 = 50;
/// A partition that a session leaves out of its responses counts as answered at this interval.
const UNCHANGED_EVERY: Duration = Duration::from_millis(250);
const RECONNECT_PAUSE: Duration = Duration::from_millis(250);
const IDLE_PAUSE: Duration = Duration::from_millis(20);

/// A copy, with its partition as the source's metadata describes it.
pub(crate) type Assigned = (Rc<PartitionCopy>, Partition);
type Work<'a> = (&'a Assigned, Asked);
/// The records of an answer, in message format 2.
type Converted = Result<bytes::Bytes, BatchError>;

/// The work for one broker of the source.
pub(crate) struct Fetcher {
    pub(crate) link: Rc<Link>,
    pub(crate) address: String,
    /// The supervisor replaces it.
    pub(crate) assigned: RefCell<Rc<[Assigned]>>,
}

struct Connection {
    node: NodeClient,
    session: Session,
    /// `None` while the session fetches by topic ids.
    names: Option<Names>,
    window: Window,
    unchanged_at: Instant,
    /// False once the broker has answered without them.
    tells_expiries: bool,
}

impl Connection {
    /// Changes to names if the broker or a topic lacks ids. A session cannot have both.
    fn choose_naming(&mut self, fetches: &[Work<'_>]) {
        let lacks_ids = self.node.version(ApiKey::Fetch, FETCH_BY_ID).is_err()
            || fetches.iter().any(|((copy, _), _)| copy.has_derived_id);
        if lacks_ids && self.names.is_none() {
            (self.session, self.names) = (Session::default(), Some(Names::default()));
        }
    }

    async fn ask(&mut self, request: &mut FetchRequest, fetches: &[Work<'_>]) -> Result<FetchResponse, ClusterError> {
        let Some(names) = &mut self.names else { return self.node.ask(&*request, FETCH_BY_ID).await };
        let topics: FxHashMap<&str, [u8; 16]> =
            fetches.iter().map(|((copy, _), _)| (copy.source.topic.as_str(), copy.source.topic_id.0)).collect();
        names.name(request, &topics);
        let mut response = self.node.ask(&*request, FETCH_BY_NAME).await?;
        Names::identify(&mut response, &topics);
        Ok(response)
    }

    /// Asks which tombstones have expired in the partitions whose batches have gaps.
    async fn add_expiries(&mut self, read: &mut [(&PartitionCopy, Asked, Batches<'_>)]) -> Result<(), ClusterError> {
        let log = |copy: &PartitionCopy| (u128::from_be_bytes(copy.source.topic_id.0), copy.partition.id.partition);
        let mut logs = Vec::new();
        for (copy, asked, batches) in read.iter() {
            if let Step::Fetch(offset) = asked.step
                && SourceBatch::shows_gaps(&batches.described, offset)
            {
                logs.push((log(copy), offset));
            }
        }
        if logs.is_empty() || !self.tells_expiries {
            return Ok(());
        }
        let Some(expiries) = expiries_of(&mut self.node, &logs).await? else {
            self.tells_expiries = false;
            return Ok(());
        };
        for (copy, _, batches) in read {
            batches.expiry = expiries.get(&log(copy)).copied();
        }
        Ok(())
    }
}

impl Fetcher {
    /// Runs until its task is aborted.
    pub(crate) async fn run(self: Rc<Self>) {
        loop {
            let Err(error) = self.connect_and_fetch().await;
            tracing::debug!(link = self.link.config().name, "the connection to the source has ended: {error}");
            let (pause, failure) =
                (if error.is_denied() { 8 * RECONNECT_PAUSE } else { RECONNECT_PAUSE }, source_trouble(error));
            self.assigned().iter().for_each(|(copy, _)| copy.fail(failure.clone()));
            self.link.leaders_changed.notify_one();
            sleep(pause).await;
        }
    }

    fn assigned(&self) -> Rc<[Assigned]> {
        Rc::clone(&self.assigned.borrow())
    }

    async fn connect_and_fetch(&self) -> Result<std::convert::Infallible, OperationError> {
        self.assigned().iter().for_each(|(copy, _)| copy.on_disconnect());
        let began = Instant::now();
        let connected = NodeClient::connect(&self.address, &self.link.source.settings).await;
        let node =
            connected.map_err(|error| ClusterError::NoBroker { tried: vec![(self.address.clone(), error.into())] })?;
        let window = Window::new(self.link.config().throttle_bytes_per_second);
        let mut connection = Connection {
            node,
            session: Session::default(),
            names: None,
            window,
            unchanged_at: began,
            tells_expiries: true,
        };
        loop {
            self.exchange(&mut connection).await?;
        }
    }

    /// Sends each partition's next request.
    async fn exchange(&self, connection: &mut Connection) -> Result<(), OperationError> {
        let (assigned, image, now) = (self.assigned(), self.link.image(), (Instant::now(), now_ms()));
        let (mut checks, mut starts, mut fetches, mut reports, mut stopped) =
            (Vec::new(), Vec::new(), Vec::new(), Vec::new(), 0);
        let mut older: Vec<&PartitionCopy> = Vec::new();
        for entry @ (copy, partition) in assigned.iter() {
            let Some(asked) = copy.next(&image, partition.leader_epoch, now) else { continue };
            match asked.step {
                Step::Stop => stopped += 1,
                Step::AwaitSourceLeader => {
                    copy.fail(trouble(
                        Cause::Unreachable,
                        "the source's leader has an older leader epoch than the copy",
                    ));
                    self.link.leaders_changed.notify_one();
                    // The epochs of a topic that is created again begin at 0.
                    older.extend(copy.has_derived_id.then_some(&**copy));
                }
                Step::Diverged(offset) => reports.push(copy.diverged(&image, offset)),
                Step::CheckEpoch(_) => checks.push((entry, asked)),
                Step::FindStart => starts.push((entry, asked)),
                Step::Fetch(_) => fetches.push((entry, asked)),
            }
        }
        drop(image);
        for (copy, verdict) in older.iter().zip(identity::compare(&self.link, &older).await) {
            reports.extend(self.on_verdict(copy, verdict));
        }
        if !checks.is_empty() {
            reports.extend(self.check_epochs(&mut connection.node, &checks).await?);
        }
        if !starts.is_empty() {
            self.find_starts(&mut connection.node, &starts).await?;
        }
        self.commit(&reports).await;
        if !fetches.is_empty() {
            let wait_ms = if fetches.len() + stopped == assigned.len() { WAIT_MS } else { SHORT_WAIT_MS };
            self.fetch(connection, &fetches, wait_ms).await?;
        } else if checks.is_empty() && starts.is_empty() {
            sleep(if stopped == assigned.len() { RECONNECT_PAUSE } else { IDLE_PAUSE }).await;
        }
        Ok(())
    }

    async fn check_epochs(&self, node: &mut NodeClient, checks: &[Work<'_>]) -> Result<Vec<Report>, OperationError> {
        let questions = checks.iter().map(|((copy, partition), asked)| {
            let Step::CheckEpoch(epoch) = asked.step else { unreachable!("the caller has sorted the steps") };
            Question { topic: &copy.source.topic, partition, epoch }
        });
        let questions: Vec<_> = questions.collect();
        let response = node.ask(&epochs::request(&questions), epochs::VERSIONS).await?;
        let mut reports = Vec::new();
        // That request has only names, so a later topic or another cluster may have answered it.
        let ids = identity::listed_ids(node, &Vec::from_iter(checks.iter().map(|((copy, _), _)| &**copy))).await?;
        let answers = questions.iter().zip(epochs::answers(&questions, &response));
        for (((copy, _), asked), (question, answer)) in checks.iter().zip(answers) {
            let mut answer = answer.and_then(|end| identity::check_listed(copy, &ids).map(|()| end));
            // A partition forgets its epochs while it has an old message format.
            if matches!(answer, Ok(None)) && may_lack_epochs(node) {
                let divergence = identity::compare(&self.link, &[&**copy]).await.remove(0);
                let end = EpochEnd { epoch: question.epoch, end_offset: i64::MAX };
                answer = divergence.map(|offset| offset.is_none().then_some(end));
            }
            let reaches_copy = matches!(answer, Ok(Some(end)) if end.end_offset >= copy.partition.log.log_end_offset());
            if reaches_copy && copy.is_doubted(&self.link.image()) {
                let verdict = identity::find_dropped(&self.link, copy).await;
                if !matches!(verdict, Ok(None)) {
                    if copy.expects(&self.link.image(), *asked) {
                        reports.extend(self.on_verdict(copy, verdict));
                    }
                    continue;
                }
            }
            let image = self.link.image();
            match answer {
                Ok(end) if copy.expects(&image, *asked) => reports.extend(copy.on_epoch_end(&image, *asked, end)),
                Ok(_) => {}
                Err(error) => self.refused(copy, error),
            }
        }
        Ok(reports)
    }

    async fn find_starts(&self, node: &mut NodeClient, starts: &[Work<'_>]) -> Result<(), OperationError> {
        let topics = starts.chunk_by(|((a, _), _), ((b, _), _)| a.source.topic == b.source.topic).map(|works| {
            let partitions = works.iter().map(|((_, partition), _)| {
                message!(ListOffsetsPartition {
                    partition_index: partition.index,
                    current_leader_epoch: partition.leader_epoch,
                    timestamp: OffsetQuery::EARLIEST.0
                })
            });
            let ((copy, _), _) = works[0];
            message!(ListOffsetsTopic { name: copy.source.topic.as_str().into(), partitions: partitions.collect() })
        });
        let response =
            node.ask(&message!(ListOffsetsRequest { replica_id: -1, topics: topics.collect() }), LIST_OFFSETS).await?;
        let found = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|found| ((topic.name.as_str(), found.partition_index), found))
        });
        let found: FxHashMap<_, _> = found.collect();
        for ((copy, partition), _) in starts {
            let (code, offset) = found
                .get(&(&*copy.source.topic, partition.index))
                .map_or((-1, 0), |found| (found.error_code, found.offset));
            match check("read the log start", code, None) {
                Ok(()) => copy.on_start(offset),
                Err(error) => self.refused(copy, error),
            }
        }
        Ok(())
    }

    async fn fetch(
        &self,
        connection: &mut Connection,
        fetches: &[Work<'_>],
        wait_ms: i32,
    ) -> Result<(), OperationError> {
        connection.choose_naming(fetches);
        let unanswered = fetches.iter().filter(|((copy, _), _)| copy.source_offsets.get().is_none());
        unanswered.for_each(|work| connection.session.ask_again_for(key(work)));
        let bytes_max = connection.window.bytes() as i32;
        let wanted = fetches.iter().map(|work @ (_, asked)| {
            let Step::Fetch(offset) = asked.step else { unreachable!("the caller has sorted the steps") };
            (key(work), Position { offset, leader_epoch: asked.source_epoch, bytes_max })
        });
        let (mut request, began) =
            (connection.session.request(&wanted.collect::<Vec<_>>(), bytes_max, wait_ms), Instant::now());
        let response = connection.ask(&mut request, fetches).await?;
        connection.session.on_response(if response.error_code == 0 { response.session_id } else { 0 });
        if response.error_code != 0 && request.session_id != 0 {
            sleep(IDLE_PAUSE).await;
            return Ok(());
        }
        check("fetch", response.error_code, None)?;
        let mut answers = by_key(&response);
        let bytes = answers.values().map(|answer| records(answer).len()).sum();
        connection.window.on_response(bytes, began.elapsed());
        if connection.names.is_some() || may_lack_epochs(&connection.node) {
            self.confirm(connection, fetches, &mut answers).await?;
        }
        let notes_unchanged = connection.unchanged_at.elapsed() >= UNCHANGED_EVERY;
        if notes_unchanged {
            connection.unchanged_at = Instant::now();
        }
        let answered = fetches.iter().map(|work| (work, answers.get(&key(work)).copied()));
        self.take(connection, answered.filter(|(_, answer)| answer.is_some() || notes_unchanged).collect()).await?;
        if let Some(pause) = self.link.throttle(bytes, began) {
            let until_ms = steady_ms().saturating_add(pause.as_millis() as i64);
            self.assigned().iter().for_each(|(copy, _)| copy.observation.lock().throttled_until_ms = until_ms);
            sleep(pause).await;
        }
        Ok(())
    }

    /// Removes the answers that may come from another topic of the same name, or from a log that has diverged.
    async fn confirm(
        &self,
        connection: &mut Connection,
        fetches: &[Work<'_>],
        answers: &mut FxHashMap<Key, &PartitionData>,
    ) -> Result<(), OperationError> {
        let answered = fetches.iter().filter_map(|work @ ((copy, _), _)| Some((&**copy, *answers.get(&key(work))?)));
        let (answered, is_by_name, mut reports) = (answered.collect(), connection.names.is_some(), Vec::new());
        for (copy, verdict) in identity::reject(&self.link, &mut connection.node, answered, is_by_name).await? {
            answers.remove(&(copy.source.topic_id.0, copy.partition.id.partition));
            // The partition must not count as unchanged.
            copy.source_offsets.set(None);
            copy.on_disconnect();
            reports.extend(self.on_verdict(copy, verdict));
        }
        self.commit(&reports).await;
        Ok(())
    }

    fn on_verdict(&self, copy: &PartitionCopy, verdict: Verdict) -> Option<Report> {
        let offset = verdict.map_err(|error| self.refused(copy, error)).ok()??;
        Some(copy.diverged(&self.link.image(), offset))
    }

    /// Appends the records of a response. A partition without an answer has not changed since its last one.
    async fn take(
        &self,
        connection: &mut Connection,
        answered: Vec<(&Work<'_>, Option<&PartitionData>)>,
    ) -> Result<(), OperationError> {
        let convert = |answer: &PartitionData| modernize(&answer.records.clone().unwrap_or_default());
        let converted: Vec<Option<Converted>> = answered.iter().map(|(_, answer)| answer.map(convert)).collect();
        let (mut read, mut waiting, mut reports) = (Vec::new(), Vec::new(), Vec::new());
        for ((((copy, _), asked), answer), records) in answered.into_iter().zip(&converted) {
            let batches = match answer.zip(records.as_ref()) {
                Some((answer, records)) => self.read(copy, *asked, answer, records),
                None => Some(Batches::default()),
            };
            read.extend(batches.map(|batches| (&**copy, *asked, batches)));
        }
        connection.add_expiries(&mut read).await?;
        for (copy, asked, batches) in read {
            if let Some(report) = self.append(copy, asked, &batches).await {
                reports.push(report);
                waiting.push((copy, asked, batches));
            }
        }
        let failure = self.commit(&reports).await;
        for (copy, asked, batches) in waiting {
            if self.append(copy, asked, &batches).await.is_none() {
                continue;
            }
            copy.pause();
            if let Some(error) = &failure {
                copy.fail(trouble(
                    Cause::Refused,
                    format_args!("the metadata leader does not store the state of the copy: {error}"),
                ));
            }
        }
        Ok(())
    }

    /// Returns the batches of an answer; `None` after an error.
    fn read<'a>(
        &self,
        copy: &PartitionCopy,
        asked: Asked,
        answer: &PartitionData,
        records: &'a Converted,
    ) -> Option<Batches<'a>> {
        let Step::Fetch(offset) = asked.step else { return None };
        if answer.error_code == ErrorCode::OffsetOutOfRange.code() {
            copy.on_out_of_range();
        }
        check(&format!("fetch at offset {offset}"), answer.error_code, None)
            .map_err(|error| self.refused(copy, error))
            .ok()?;
        if !copy.expects(&self.link.image(), asked) {
            return None;
        }
        let PartitionData { log_start_offset, last_stable_offset, high_watermark, .. } = *answer;
        copy.source_offsets.set(Some(SourceOffsets { log_start_offset, last_stable_offset, high_watermark }));
        let aborted =
            answer.aborted_transactions.iter().flatten().map(|aborted| (aborted.first_offset, aborted.producer_id));
        Some(match records {
            Ok(records) => {
                Batches::read(records, offset, aborted.collect(), copy.partition.settings().max_unpacked_bytes)
            }
            Err(error) => Batches::unconverted(error),
        })
    }

    async fn append(&self, copy: &PartitionCopy, asked: Asked, batches: &Batches<'_>) -> Option<Report> {
        if batches.bytes() > 0 {
            let (store, bytes) = (self.link.appender.store(copy.partition.store), batches.bytes().min(1 << 20));
            store.wait_for_room_or_stall(copy.partition.id, bytes).await;
            if store.lacks_room(copy.partition.id, bytes) {
                // The other partitions go on, and this one is fetched again.
                copy.pause();
                return None;
            }
        }
        let image = self.link.image();
        copy.expects(&image, asked).then(|| copy.on_fetched(&self.link, &image, asked, batches))?
    }

    async fn commit(&self, reports: &[Report]) -> Option<OperationError> {
        self.link.report(reports).await.err()
    }

    fn refused(&self, copy: &PartitionCopy, error: OperationError) {
        if !error.is_denied() {
            self.link.leaders_changed.notify_one();
        }
        copy.fail(source_trouble(error));
    }
}

fn key(((copy, partition), _): &Work<'_>) -> Key {
    (copy.source.topic_id.0, partition.index)
}

fn by_key(response: &FetchResponse) -> FxHashMap<Key, &PartitionData> {
    let topics = response.responses.iter();
    topics
        .flat_map(|topic| {
            topic.partitions.iter().map(|answer| ((topic.topic_id.to_bytes(), answer.partition_index), answer))
        })
        .collect()
}
