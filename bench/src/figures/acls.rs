//! The cost of the ACL check, on the cheapest requests that have one.

use std::fs;

use anyhow::{Result, ensure};
use chronik_load::LoadError;
use chronik_wire::messages::CreateAclsRequest;
use chronik_wire::messages::create_acls_request::AclCreation;
use chronik_wire::{ErrorCode, message};

use crate::figure::{Figure, Outcome};
use crate::lab::Lab;
use crate::peer::Peer;
use crate::process::{Broker, free_port};
use crate::sample::Samples;
use crate::secured::chronik_command;
use crate::session::Session;
use crate::topic::{Topic, batches};

pub(crate) const FIGURE: Figure = Figure {
    name: "acls",
    about: "requests that produce one record of 1 KiB, four in flight, without a sync, on a node without ACLs and on \
            one with 10,000: a third each for other topics, for prefixes, and for other users of the same topic. \
            The connection needs the same right each time, so only its first request searches the ACLs",
    run,
};

const RULES: usize = 10_000;
/// Many short rounds: the speed of a machine drifts within seconds by more than the cost in question.
const ROUNDS: usize = 101;
const TOPIC: &str = "orders";
const CLIENT: &str = "User:ANONYMOUS";
/// Kafka's codes in an ACL.
const TOPIC_RESOURCE: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const WRITE: i8 = 4;
const ALLOW: i8 = 3;

fn run(lab: &mut Lab) -> Result<Outcome> {
    lab.stop_all();
    let nodes = [start(lab, "")?, start(lab, "[acl]\nenabled = true\nallow_everyone_if_no_acl_found = true\n")?];
    create_rules(&nodes[1].0)?;
    let (requests, mut samples) = (lab.size(6_000, 200), [Samples::default(), Samples::default()]);
    for round in 0..=lab.rounds(ROUNDS) {
        for index in [round % 2, 1 - round % 2] {
            let (broker, topic) = &nodes[index];
            let before = broker.cpu_seconds()?;
            topic.produce(&batches(1, requests, 4))?;
            if round > 0 {
                samples[index].add((broker.cpu_seconds()? - before) * 1e6 / requests as f64);
            }
        }
    }
    let (mut outcome, [without, with]) = (Outcome::default(), samples);
    let what = "a produce request with 10,000 ACLs: CPU time relative to a node without ACLs";
    outcome.ratio(what, with.over(&without));
    outcome.row("broker", "CPU-µs per request", vec![("no ACLs", without), ("10,000 ACLs", with)]);
    Ok(outcome)
}

fn start(lab: &mut Lab, tables: &str) -> Result<(Broker, Topic)> {
    let (directory, port) = (lab.scratch("acls"), free_port()?);
    fs::create_dir_all(&directory)?;
    let broker = Broker::start(chronik_command(lab, &directory, port, "interval", tables)?, port, directory)?;
    broker.wait()?;
    let topic = Topic::create(&broker, Peer::OursUnsynced, TOPIC, 1)?;
    Ok((broker, topic))
}

fn create_rules(broker: &Broker) -> Result<()> {
    let forbidden = Topic::create(broker, Peer::OursUnsynced, "forbidden", 1)?;
    let others = (2..RULES).map(|number| match number % 3 {
        0 => rule(CLIENT, LITERAL, &format!("{TOPIC}-{number}")),
        1 => rule(CLIENT, PREFIXED, &format!("order-{number}")),
        _ => rule(&format!("User:user-{number}"), LITERAL, TOPIC),
    });
    let rules: Vec<_> =
        others.chain([rule(CLIENT, LITERAL, TOPIC), rule("User:other", LITERAL, "forbidden")]).collect();
    for part in rules.chunks(1_000) {
        Session::open(broker)?.ask(&message!(CreateAclsRequest { creations: part.to_vec() }), 2, |response| {
            response.results.iter().map(|result| result.error_code).find(|code| *code != 0).unwrap_or_default()
        })?;
    }
    let denied = ErrorCode::TopicAuthorizationFailed.code();
    let attempt = chronik_load::produce(&forbidden.target, &batches(1, 1_000, 1));
    ensure!(
        matches!(attempt, Err(LoadError::Refused { code, .. }) if code == denied),
        "the node does not check its ACLs"
    );
    Ok(())
}

fn rule(principal: &str, resource_pattern_type: i8, name: &str) -> AclCreation {
    message!(AclCreation {
        resource_type: TOPIC_RESOURCE,
        resource_name: name.into(),
        resource_pattern_type,
        principal: principal.into(),
        host: "*".into(),
        operation: WRITE,
        permission_type: ALLOW,
    })
}
