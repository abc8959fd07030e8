//! The requests behind the console's pages, on a node with many partitions and groups.

use std::time::Instant;

use anyhow::Result;
use chronik_wire::message;
use chronik_wire::messages::create_topics_request::CreatableTopic;
use chronik_wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use chronik_wire::messages::{CreateTopicsRequest, OffsetCommitRequest};
use serde_json::json;

use crate::figure::{Figure, Outcome};
use crate::http::Client;
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{Broker, free_port};
use crate::sample::Samples;
use crate::secured::chronik_command;
use crate::session::{Coordinator, Session};

pub(crate) const FIGURE: Figure = Figure {
    name: "console",
    about: "one node with 5,000 topics of ten partitions, a record in each partition, and 10,000 groups with offsets in \
            the ten partitions of one topic each: the time of each request of the console's pages, without a browser",
    run,
};

const TOPICS: usize = 5_000;
const PARTITIONS_EACH: i32 = 10;
const GROUPS_PER_TOPIC: usize = 2;
const TOPICS_PER_REQUEST: usize = 100;
const ROUNDS: usize = 11;

/// Under `/api/v1`.
const PATHS: [&str; 14] = [
    "/topics",
    "/topics?sort=-records_per_second",
    "/topics?sort=-disk_bytes",
    "/topics?sort=-lag_records",
    "/topics/topic-0",
    "/topics/topic-0/partitions",
    "/topics/topic-0/partitions/0/offsets/0/groups",
    "/groups",
    "/groups?sort=-lag_records",
    "/groups/group-0",
    "/cluster/status",
    "/partitions?limit=1000",
    "/moves",
    "/transactions",
];

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let (directory, port, http_port) = (lab.node_directory()?, free_port()?, free_port()?);
    let mut command = chronik_command(lab, &directory, port, "interval", "")?;
    command.env("CHRONIK_NODE__ADDRESSES__HTTP", format!("127.0.0.1:{http_port}"));
    let broker = Broker::start(command, port, directory)?;
    broker.wait()?;
    fill(&broker, http_port, lab.size(TOPICS, 20))?;
    broker.wait_until_idle()?;
    let mut outcome = Outcome::default();
    let mut client = Client::connect(http_port)?;
    for path in PATHS {
        let mut milliseconds = Samples::default();
        for _ in 0..lab.rounds(ROUNDS) {
            let began = Instant::now();
            client.get(&format!("/api/v1{path}"))?;
            milliseconds.add(began.elapsed().as_secs_f64() * 1e3);
        }
        outcome.row(&format!("GET {path}"), "ms", vec![(Peer::Ours.name(), milliseconds)]);
    }
    Ok(outcome)
}

fn fill(broker: &Broker, http_port: u16, topics: usize) -> Result<()> {
    let mut session = Session::to_coordinator(broker, Coordinator::Group, "group-0")?;
    let names: Vec<String> = (0..topics).map(|number| format!("topic-{number}")).collect();
    for names in names.chunks(TOPICS_PER_REQUEST) {
        let topics = names.iter().map(|name| {
            message!(CreatableTopic {
                name: name.as_str().into(),
                num_partitions: PARTITIONS_EACH,
                replication_factor: 1
            })
        });
        let request = message!(CreateTopicsRequest { topics: topics.collect(), timeout_ms: 60_000 });
        session.ask(&request, 5, |response| response.topics[0].error_code)?;
    }
    let mut client = Client::connect(http_port)?;
    let records: Vec<_> = (0..PARTITIONS_EACH).map(|index| json!({ "partition": index, "value": "record" })).collect();
    for name in &names {
        client.post(&format!("/api/v1/topics/{name}/records"), &json!({ "records": records }))?;
    }
    for group in 0..topics * GROUPS_PER_TOPIC {
        let partitions =
            (0..PARTITIONS_EACH).map(|partition_index| message!(OffsetCommitRequestPartition { partition_index }));
        let name = names[group % topics].as_str().into();
        let topics = vec![message!(OffsetCommitRequestTopic { name, partitions: partitions.collect() })];
        let request = message!(OffsetCommitRequest { group_id: format!("group-{group}").into(), topics });
        session.ask(&request, 8, |response| response.topics[0].partitions[0].error_code)?;
    }
    Ok(())
}
