//! The schema registry: lookups, registrations, memory and start with few and with many versions, and the cost of
//! validation.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
use chronik_client::records::{BatchBuilder, Compression};
use chronik_wire::ErrorCode;
use chronik_wire::messages::{ProduceRequest, ProduceResponse};
use serde_json::json;

use crate::figure::{Figure, Outcome};
use crate::http::{self, Client};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{Broker, free_port};
use crate::sample::Samples;
use crate::secured::chronik_command;
use crate::session::{PRODUCE, Resource, Session, produce_code, produce_request, record, succeeded, wait_until};
use crate::topic::{Topic, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "schemas",
    about: "single nodes with 100 and with 100,000 versions of Avro schemas of about 400 bytes, ten in each subject: \
            lookups of random ids over four connections, and registrations one after the other, beside Apicurio \
            Registry with 1,000 versions and a server that sends one fixed response; starts after a clean stop; and \
            batches of 100 KiB to topics with and without chronik.schema.validate, with sync = interval",
    run,
};

const FEW: usize = 100;
const MANY: usize = 100_000;
const VERSIONS_IN_SUBJECT: usize = 10;
const CONNECTIONS: usize = 4;
const LOOKUP_ROUNDS: usize = 21;
const STARTS: usize = 21;
const VALIDATION_ROUNDS: usize = 41;
const BATCH_BYTES: usize = 100 << 10;
const IN_FLIGHT: usize = 4;
const APICURIO_PREFIX: &str = "/apis/ccompat/v6";

struct Node {
    broker: Broker,
    http_port: u16,
    /// Stands before each path of Confluent's API.
    prefix: &'static str,
    /// The ids from 1 to this number are looked up.
    versions: usize,
}

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let mut outcome = Outcome::default();
    let many = lab.size(MANY, 3 * FEW);
    let mut nodes = [Node::with(lab, 0)?, Node::with(lab, FEW)?, Node::with(lab, many)?];
    starts(lab, &mut nodes, &mut outcome)?;
    for record_bytes in [1024, 100] {
        let node = Node::with(lab, 0)?;
        validation(lab, &node, record_bytes, &mut outcome)?;
    }
    let synced = Node::start(lab, "commit")?;
    let mut columns = vec![(Peer::Ours.name(), registrations(lab, &synced)?)];
    let apicurio = lab.programs.apicurio.clone().map(|jar| Node::apicurio(lab, &jar)).transpose()?;
    if let Some(node) = &apicurio {
        columns.push((node.name(), registrations(lab, node)?));
    }
    outcome.row("registration of a new version", "ms", columns);
    let all: Vec<&Node> = nodes.iter().chain(&apicurio).collect();
    lookups(lab, &all[1..], &mut outcome)?;
    let resident = all.iter().map(|node| {
        let mut samples = Samples::default();
        samples.add(node.broker.resident_mib()?);
        Ok((node.name(), samples))
    });
    outcome.row("resident memory after the lookups", "MiB", resident.collect::<Result<_>>()?);
    Ok(outcome)
}

/// Returns the milliseconds of each registration. The first half warms the server up.
fn registrations(lab: &Lab, node: &Node) -> Result<Samples> {
    let (mut client, mut milliseconds, count) = (node.client()?, Samples::default(), lab.size(1_000, FEW));
    for index in 0..count {
        let began = Instant::now();
        let id = register(&mut client, node.prefix, index)?;
        ensure!(id == index as u64 + 1, "version {index} got the id {id}");
        if index >= count / 2 {
            milliseconds.add(began.elapsed().as_secs_f64() * 1e3);
        }
    }
    Ok(milliseconds)
}

fn starts(lab: &Lab, nodes: &mut [Node; 3], outcome: &mut Outcome) -> Result<()> {
    let [mut to_record, mut to_schema] = [(); 2].map(|()| [(); 3].map(|()| Samples::default()));
    let topics = nodes.each_ref().map(|node| Topic::create(&node.broker, Peer::OursUnsynced, "first", 1));
    let topics = topics.into_iter().collect::<Result<Vec<_>>>()?;
    for round in 0..=lab.rounds(STARTS) {
        for index in (0..3).map(|step| (round + step) % 3) {
            let node = &mut nodes[index];
            node.broker.terminate()?;
            node.broker.launch_again()?;
            node.broker.wait()?;
            topics[index].produce(&batches(1, 1, 1))?;
            let record_ms = node.broker.launched().elapsed().as_secs_f64() * 1e3;
            if node.versions > 0 {
                node.client()?.get(&format!("/schemas/ids/{}", node.versions))?;
            }
            if round > 0 {
                to_record[index].add(record_ms);
                if node.versions > 0 {
                    to_schema[index].add(node.broker.launched().elapsed().as_secs_f64() * 1e3);
                }
            }
        }
    }
    let what = "start to first acknowledged record with 100,000 schema versions, relative to none";
    outcome.ratio(what, to_record[2].over(&to_record[0]));
    let names = || nodes.iter().map(Node::name);
    outcome.row("start to first acknowledged record", "ms", names().zip(to_record).collect());
    outcome.row("start to first schema", "ms", names().zip(to_schema).collect());
    Ok(())
}

/// `nodes` begins with those that have few and many versions.
fn lookups(lab: &Lab, nodes: &[&Node], outcome: &mut Outcome) -> Result<()> {
    let (count, rounds) = (lab.size(5_000, 50), lab.rounds(LOOKUP_ROUNDS));
    let static_port = http::serve_static(&nodes[0].client()?.get("/schemas/ids/5")?, CONNECTIONS * (rounds + 1))?;
    let servers = nodes.iter().map(|node| (node.http_port, node.prefix, node.versions));
    let servers: Vec<_> = servers.chain([(static_port, "", FEW)]).collect();
    let mut rates = vec![Samples::default(); servers.len()];
    for round in 0..=rounds {
        for index in (0..servers.len()).map(|step| (round + step) % servers.len()) {
            let server = servers[index];
            // The rounds of all servers take about equally long.
            let count = if server.1 == APICURIO_PREFIX { count / 5 } else { count };
            let began = Instant::now();
            side_by_side(|thread| look_up(server, (round * CONNECTIONS + thread) * count, count))?;
            if round > 0 {
                rates[index].add((CONNECTIONS * count) as f64 / began.elapsed().as_secs_f64());
            }
        }
    }
    let what = "a lookup by id among 100,000 schema versions: time relative to 100";
    outcome.ratio(what, rates[0].over(&rates[1]));
    outcome.row(
        "lookups by id",
        "1/s",
        nodes.iter().map(|node| node.name()).chain(["static HTTP server"]).zip(rates).collect(),
    );
    Ok(())
}

/// Runs `client` on a thread for each connection.
fn side_by_side(client: impl Fn(usize) -> Result<()> + Sync) -> Result<()> {
    let client = &client;
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..CONNECTIONS).map(|thread| scope.spawn(move || client(thread))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| anyhow!("a client has panicked"))?)
    })
}

fn look_up((port, prefix, versions): (u16, &str, usize), first: usize, count: usize) -> Result<()> {
    let mut client = Client::connect(port)?;
    // A large prime spreads consecutive numbers over all ids.
    (first..first + count)
        .try_for_each(|number| client.get(&format!("{prefix}/schemas/ids/{}", 1 + number * 7919 % versions)).map(drop))
}

fn validation(lab: &mut Lab, node: &Node, record_bytes: usize, outcome: &mut Outcome) -> Result<()> {
    let names = [lab.topic_name("plain"), lab.topic_name("validated")];
    let create = |name: &String| Topic::create(&node.broker, Peer::OursUnsynced, name, 1);
    let topics = [create(&names[0])?, create(&names[1])?];
    let path = format!("/subjects/{}-value/versions", names[1]);
    let id = node.client()?.post(&path, &json!({ "schema": "\"bytes\"" }))?["id"].as_i64().context("no id")?;
    let mut session = Session::open(&node.broker)?;
    session.configure(Resource::Topic, &names[1], "chronik.schema.validate", "true")?;
    wait_until("the refusal of a record with another id", || {
        session.send(&request(&names[1], id + 1, record_bytes), PRODUCE)?;
        Ok(produce_code(&session.receive(PRODUCE)?) == ErrorCode::InvalidRecord.code())
    })?;
    let requests = names.each_ref().map(|name| request(name, id, record_bytes));
    let (count, mut samples) = (lab.size(200, 8), [Samples::default(), Samples::default()]);
    let gigabytes = (count * (BATCH_BYTES / record_bytes) * record_bytes) as f64 / 1e9;
    for round in 0..=lab.rounds(VALIDATION_ROUNDS) {
        for index in [round % 2, 1 - round % 2] {
            let before = node.broker.cpu_seconds()?;
            produce(&mut session, &requests[index], count)?;
            if round > 0 {
                samples[index].add((node.broker.cpu_seconds()? - before) / gigabytes);
            }
        }
    }
    let [without, with] = samples;
    let what =
        format!("records of {record_bytes} bytes with validation of their schema id: CPU per GB relative to none");
    outcome.ratio(&what, with.over(&without));
    let what = format!("broker, records of {record_bytes} bytes");
    outcome.row(&what, "CPU-s per GB", vec![("no validation", without), ("validation", with)]);
    topics.into_iter().try_for_each(Topic::delete)
}

fn request(topic: &str, id: i64, record_bytes: usize) -> ProduceRequest {
    let mut value = vec![b'A'; record_bytes];
    value[..5].copy_from_slice(&id.to_be_bytes()[3..]);
    let mut batch = BatchBuilder::default();
    (0..BATCH_BYTES / record_bytes).for_each(|_| batch.push(&record(None, &value)));
    produce_request(topic, batch.seal(Compression::None).finish(-1, -1, -1))
}

fn produce(session: &mut Session, request: &ProduceRequest, count: usize) -> Result<()> {
    for step in 0..count + IN_FLIGHT {
        if step >= IN_FLIGHT {
            succeeded(produce_code(&session.receive::<ProduceResponse>(PRODUCE)?))?;
        }
        if step < count {
            session.send(request, PRODUCE)?;
        }
    }
    Ok(())
}

/// Registers a new version and returns its id. Each version of a subject renames a field that has a default.
fn register(client: &mut Client, prefix: &str, index: usize) -> Result<u64> {
    let subject = index / VERSIONS_IN_SUBJECT;
    let field =
        |number: usize| json!({ "name": format!("field_{number:06}"), "type": ["null", "string"], "default": null });
    let fields: Vec<_> = (0..5).chain([index + 5]).map(field).collect();
    let schema = json!({ "type": "record", "name": format!("Record{subject:05}"), "fields": fields });
    let answer = client
        .post(&format!("{prefix}/subjects/topic-{subject}-value/versions"), &json!({ "schema": schema.to_string() }))?;
    answer["id"].as_u64().with_context(|| format!("version {index} got {answer}"))
}

impl Node {
    fn with(lab: &mut Lab, versions: usize) -> Result<Node> {
        let node = Node { versions, ..Node::start(lab, "interval")? };
        if versions > 0 {
            let port = node.http_port;
            side_by_side(|thread| {
                let mut client = Client::connect(port)?;
                let mut own = (0..versions).filter(|index| index / VERSIONS_IN_SUBJECT % CONNECTIONS == thread);
                own.try_for_each(|index| register(&mut client, "", index).map(drop))
            })?;
        }
        Ok(node)
    }

    fn start(lab: &mut Lab, sync: &str) -> Result<Node> {
        let (directory, port, http_port) = (lab.node_directory()?, free_port()?, free_port()?);
        let mut command = chronik_command(lab, &directory, port, sync, "")?;
        command.env("CHRONIK_NODE__ADDRESSES__HTTP", format!("127.0.0.1:{http_port}"));
        let broker = Broker::start(command, port, directory)?;
        broker.wait()?;
        // A node that has created a topic has finished its start.
        Topic::create(&broker, Peer::OursUnsynced, "started", 1)?;
        Ok(Node { broker, http_port, prefix: "", versions: 0 })
    }

    fn apicurio(lab: &mut Lab, jar: &Path) -> Result<Node> {
        let (directory, port) = (lab.node_directory()?, free_port()?);
        let mut java = Command::new("java");
        java.args(["-Dquarkus.http.host=127.0.0.1", &format!("-Dquarkus.http.port={port}"), "-jar"]).arg(jar);
        let broker = Broker::start(java, port, directory)?;
        broker.wait()?;
        let node = Node { broker, http_port: port, prefix: APICURIO_PREFIX, versions: FEW };
        // By default it compares no versions.
        node.client()?.send("PUT", &format!("{APICURIO_PREFIX}/config"), &json!({ "compatibility": "BACKWARD" }))?;
        Ok(node)
    }

    fn client(&self) -> Result<Client> {
        Client::connect(self.http_port)
    }

    fn name(&self) -> &'static str {
        match self.versions {
            _ if self.prefix == APICURIO_PREFIX => "Apicurio Registry 2.3, in memory",
            0 => "no schemas",
            FEW => "100 versions",
            _ => "100,000 versions",
        }
    }
}
