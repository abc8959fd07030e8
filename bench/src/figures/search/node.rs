//! A node with the generated topics: its searches, its index, and `kcat | grep` against it.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chronik_client::records::{BatchBuilder, Compression, Record};
use chronik_wire::messages::ProduceResponse;
use serde_json::{Value as Json, json};

use super::records::Records;
use crate::http::Client;
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{Broker, free_port};
use crate::secured::chronik_command;
use crate::session::{PRODUCE, Resource, Session, produce_code, produce_request, succeeded, wait_until};
use crate::topic::Topic;

pub(super) const TOPICS: [&str; 2] = ["logs", "orders"];
const PARTITIONS: usize = 4;
/// The default `batch.size` of Kafka's producer.
const BATCH_BYTES: usize = 16 << 10;
const IN_FLIGHT: usize = 64;
const INDEX_POLL: Duration = Duration::from_millis(250);
const INDEX_STALL: Duration = Duration::from_secs(120);

pub(super) struct Node {
    pub(super) broker: Broker,
    pub(super) api: Api,
}

/// The HTTP port of the node.
#[derive(Clone, Copy)]
pub(super) struct Api(u16);

impl Node {
    pub(super) fn start(lab: &mut Lab) -> Result<Node> {
        let (directory, port, http_port) = (lab.node_directory()?, free_port()?, free_port()?);
        let mut command = chronik_command(lab, &directory, port, "commit", "")?;
        command.env("CHRONIK_NODE__ADDRESSES__HTTP", format!("127.0.0.1:{http_port}"));
        let broker = Broker::start(command, port, directory)?;
        broker.wait()?;
        Ok(Node { broker, api: Api(http_port) })
    }

    /// Writes the records without compression, and returns the bytes of their keys and values.
    pub(super) fn fill(&self, records: &Records) -> Result<usize> {
        Topic::create(&self.broker, Peer::Ours, records.topic(), PARTITIONS)?;
        let (mut session, mut batch) = (Session::open(&self.broker)?, BatchBuilder::default());
        let (mut bytes, mut sent) = (0, 0);
        let receive = |session: &mut Session| succeeded(produce_code(&session.receive::<ProduceResponse>(PRODUCE)?));
        for (number, record) in records.iter().enumerate() {
            let (key, value) = (record.key.as_deref().map(str::as_bytes), record.value.as_bytes());
            bytes += key.map_or(0, <[u8]>::len) + value.len();
            batch.push(&Record { timestamp_ms: record.timestamp_ms, key, value: Some(value), ..Record::default() });
            if batch.bytes() < BATCH_BYTES && number + 1 < records.count {
                continue;
            }
            let mut request = produce_request(records.topic(), batch.seal(Compression::None).finish(-1, -1, -1));
            request.topic_data[0].partition_data[0].index = (sent % PARTITIONS) as i32;
            session.send(&request, PRODUCE)?;
            sent += 1;
            if sent > IN_FLIGHT {
                receive(&mut session)?;
            }
        }
        (0..sent.min(IN_FLIGHT)).try_for_each(|_| receive(&mut session))?;
        Ok(bytes)
    }

    /// Starts to build the index, or waits until it is deleted.
    pub(super) fn set_index(&self, is_enabled: bool) -> Result<()> {
        let mut session = Session::open(&self.broker)?;
        for topic in TOPICS {
            session.configure(Resource::Topic, topic, "chronik.search.enable", &is_enabled.to_string())?;
        }
        let files = self.broker.directory().join("data/search");
        wait_until("the removal of the index", || {
            Ok(is_enabled || !files.exists() || crate::disk::allocated_bytes(&files) == 0)
        })
    }

    /// Returns the size of the index once it covers all records.
    pub(super) fn wait_for_index(&self) -> Result<u64> {
        let mut last = (u64::MAX, Instant::now());
        loop {
            let [left, size_bytes] = self.api.index()?;
            if left == 0 {
                return Ok(size_bytes);
            }
            last = if left < last.0 { (left, Instant::now()) } else { last };
            ensure!(
                last.1.elapsed() < INDEX_STALL,
                "the index has not grown for {INDEX_STALL:?}; is the disk almost full?"
            );
            std::thread::sleep(INDEX_POLL);
        }
    }

    /// Returns the CPU seconds that kcat and grep need to find the one record with `text`.
    pub(super) fn kcat_and_grep(&self, text: &str) -> Result<f64> {
        let (before, mut found) = (children_cpu_seconds()?, 0);
        for topic in TOPICS {
            let mut kcat = Command::new("kcat");
            kcat.args(["-b", &self.broker.address().to_string(), "-C", "-t", topic, "-o", "beginning", "-e", "-q"]);
            let mut kcat = kcat.stdout(Stdio::piped()).spawn().context("kcat does not start")?;
            let lines = kcat.stdout.take().context("kcat has no output")?;
            let grep = Command::new("grep").env("LC_ALL", "C").args(["-c", "-F", text]).stdin(lines).output()?;
            ensure!(kcat.wait()?.success(), "kcat has failed");
            found += String::from_utf8(grep.stdout)?.trim().parse::<u64>()?;
        }
        ensure!(found == 1, "grep has found {found} records with {text}");
        Ok(children_cpu_seconds()? - before)
    }
}

impl Api {
    /// Follows the cursors until the answer is complete, and returns its count.
    pub(super) fn search(self, query: &str, limit: usize) -> Result<u64> {
        self.search_while(query, limit, || true)
    }

    /// The same, but ends early when `goes_on` returns false.
    pub(super) fn search_while(self, query: &str, limit: usize, goes_on: impl Fn() -> bool) -> Result<u64> {
        let (mut client, mut request) =
            (Client::connect(self.0)?, json!({"query": query, "topics": TOPICS, "limit": limit}));
        loop {
            let mut page = client.post("/api/v1/search", &request)?;
            if page["complete"] == true || !goes_on() {
                return page["count"].as_u64().context("the answer has no count");
            }
            let mut reasons = page["coverage"]["missing"].as_array().into_iter().flatten();
            ensure!(
                reasons.all(|missing| missing["reason"] == "budget"),
                "the search has failed: {}",
                page["coverage"]
            );
            request["cursor"] = page["cursor"].take();
        }
    }

    /// Returns the records that the index lacks, and its size in bytes.
    pub(super) fn index(self) -> Result<[u64; 2]> {
        let (mut client, [mut left, mut size_bytes]) = (Client::connect(self.0)?, [0, 0]);
        for topic in TOPICS {
            let index: Json = serde_json::from_slice(&client.get(&format!("/api/v1/topics/{topic}/index"))?)?;
            ensure!(index["complete"] == true, "the node does not report the index of `{topic}`");
            let number = |key: &str| index[key].as_u64().unwrap_or_default();
            left += number("records").saturating_sub(number("indexed_records"));
            size_bytes += number("size_bytes");
        }
        Ok([left, size_bytes])
    }
}

/// Returns the processor time of the child processes that have ended.
fn children_cpu_seconds() -> Result<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let (_, after_name) = stat.rsplit_once(')').context("malformed stat")?;
    Ok(after_name.split_whitespace().skip(13).take(2).map(str::parse::<f64>).sum::<Result<f64, _>>()? / 100.0)
}
